//! What a server can give and take, and how much of that this program uses, measured side by side.
//!
//! `cargo run --release -p benches --example bench -- --url http://localhost:8080 --grpc http://localhost:50051` makes its own
//! collections (`Bench…`, deleted at the end), measures clients that do as little as possible (the ceilings) and this
//! program's own jobs in turn, several rounds, each in a process of its own, and prints a table of ratios. Without an address
//! it starts the sandbox. Quote ratios: client and server share the machine.

#![allow(
    clippy::print_stdout,
    clippy::print_stderr,
    reason = "a table is what this program is for"
)]

mod backups;
mod ceiling;
mod child;
mod data;
mod formats;
mod measure;
mod minimal;
mod nights;
mod ours;
mod own_backup;
mod partitions;
mod program;
mod reads;
mod references;
mod replace;
mod replicas;
mod searches;
mod table;
mod wire;

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use clap::Parser;
use elysiactl::api::{Codec, Connection, Format};
use elysiactl::model::CollectionName;
use elysiactl::sandbox::{Sandbox, Settings};
use elysiactl::testing::model::Tenant;
use elysiactl::testing::weaviate::{Client, GrpcMethod, Role};

use data::{DataSet, Ids};
use measure::Measured;
use table::Table;

#[derive(Parser)]
struct Args {
    /// The server's REST address; without it a sandbox is measured
    #[arg(long, requires = "grpc")]
    url: Option<String>,
    /// The server's gRPC address
    #[arg(long)]
    grpc: Option<String>,
    /// The address of the server's Prometheus metrics, for its CPU time and requests in `partitions`
    #[arg(long)]
    server_metrics: Option<String>,
    /// The process id of a local server; `backups` then also runs with one core for it and one for the client
    #[arg(long)]
    server_pid: Option<u32>,
    /// A Python with the package `weaviate-client`; `backups` then also measures its iterator
    #[arg(long)]
    python: Option<PathBuf>,
    /// The REST address of another server that `copies` copies to
    #[arg(long, requires = "target_grpc")]
    target_url: Option<String>,
    /// The gRPC address of that server
    #[arg(long, requires = "target_url")]
    target_grpc: Option<String>,
    /// Times that each thing is measured
    #[arg(long, default_value_t = 3)]
    rounds: usize,
    /// Objects of 384 dimensions
    #[arg(long, default_value_t = 100_000)]
    d1: u64,
    /// Objects of 1536 dimensions
    #[arg(long, default_value_t = 20_000)]
    d2: u64,
    /// Objects in the sandbox of `catch-up` and `long-night`
    #[arg(long, default_value_t = 5_000_000)]
    many: u64,
    /// The program that `searches`, `replicas`, `catch-up`, `nights` and `long-night` run
    #[arg(long, default_value = "target/release/elysiactl")]
    program: PathBuf,
    /// Seconds to wait after loading, until the server has written its memory to segments (it does after 60)
    #[arg(long, default_value_t = 65)]
    settle: u64,
    /// What to measure: read, backups, formats, restores, copies, codecs, ids, load, index, searches, replace,
    /// references, replicas, catch-up, nights, long-night, partitions, partitioned-restores, shares, shards
    /// (comma-separated)
    #[arg(
        long,
        value_delimiter = ',',
        default_value = "read,ids,load,index,references"
    )]
    only: Vec<String>,
}

type Failure = Box<dyn std::error::Error + Send + Sync>;

fn main() -> Result<(), Failure> {
    let words: Vec<String> = std::env::args().skip(1).collect();
    let runtime = elysiactl::testing::engine::threads()?;
    match words.split_first() {
        Some((first, rest)) if first == "child" => runtime.block_on(child::one(rest)),
        _ => runtime.block_on(all(Args::parse())),
    }
}

/// A server to measure.
#[derive(Clone)]
struct Server {
    url: String,
    grpc: String,
}

impl Server {
    fn connection(&self) -> Connection {
        Connection {
            grpc_url: Some(self.grpc.clone()),
            ..Connection::to(&self.url)
        }
    }

    async fn client(&self) -> Result<Arc<Client>, Failure> {
        let client = Client::new(&self.connection(), Role::Target)?;
        client
            .reach_grpc(client.meta().await?.grpc_max_message_size)
            .await?;
        Ok(Arc::new(client))
    }

    async fn create(&self, set: &DataSet) -> Result<(), Failure> {
        self.drop_collection(&set.collection).await?;
        self.client().await?.create(&set.definition()).await?;
        Ok(())
    }

    #[allow(
        clippy::disallowed_methods,
        reason = "the benchmark has created the collection"
    )]
    async fn drop_collection(&self, name: &str) -> Result<(), Failure> {
        Ok(self
            .client()
            .await?
            .delete(&CollectionName::parse(name)?)
            .await?)
    }

    /// Runs a measurement in a process of its own.
    fn measure(&self, words: &[&str]) -> Measured {
        let mut all = vec![self.url.clone(), self.grpc.clone()];
        all.extend(words.iter().map(|word| (*word).to_owned()));
        measure::child(&all)
    }
}

async fn all(args: Args) -> Result<(), Failure> {
    let sandbox = match &args.url {
        Some(_) => None,
        None => Some(Sandbox::start(Settings::default()).await?),
    };
    let server = match &sandbox {
        Some(sandbox) => Server {
            url: sandbox.url(),
            grpc: sandbox.grpc_url(),
        },
        None => Server {
            url: args.url.clone().unwrap_or_default(),
            grpc: args.grpc.clone().unwrap_or_default(),
        },
    };
    let settle = if sandbox.is_some() { 0 } else { args.settle };
    let folder = tempfile::tempdir()?;
    let run = Run {
        args,
        server,
        folder: folder.path().to_owned(),
        settle,
    };
    let mut table = Table::default();
    // Not in a task: a worker that waits for a child may be the one that would serve the sandbox.
    let worked = run.everything(&mut table).await;
    run.clean_up().await?;
    worked?;
    println!("{table}");
    Ok(())
}

struct Run {
    args: Args,
    server: Server,
    folder: PathBuf,
    settle: u64,
}

const JSON_LINES: (Format, Codec) = (Format::Jsonl, Codec::Zstd);

const COLLECTIONS: [&str; 14] = [
    searches::COLLECTION,
    replace::COLLECTION,
    "BenchReplicas",
    "BenchRefs",
    "BenchRefsCopy",
    "BenchFewRefs",
    "BenchD1",
    "BenchD2",
    "BenchSeq",
    "BenchSecond",
    "BenchLoad",
    "BenchCopy",
    "BenchIndexLoad",
    "BenchIndexCopy",
];

fn set(collection: &str, objects: u64, dimensions: usize) -> DataSet {
    DataSet {
        collection: collection.to_owned(),
        objects,
        dimensions,
        ids: Ids::Random,
        has_index: false,
        is_clustered: false,
        replicas: 1,
        revision: 0,
    }
}

impl Run {
    async fn everything(&self, table: &mut Table) -> Result<(), Failure> {
        let wants = |what: &str| self.args.only.iter().any(|only| only == what);
        self.partitions(table).await?;
        if wants("searches") {
            self.restore_and_check(table).await?;
        }
        if wants("replace") {
            self.restore_and_replace(table).await?;
        }
        // Those have their own collections.
        let is_done = |only: &String| {
            only == "searches" || only == "replace" || partitions::SUBJECTS.contains(&only.as_str())
        };
        if self.args.only.iter().all(is_done) {
            return Ok(());
        }
        let d1 = set("BenchD1", self.args.d1, 384);
        let d2 = set("BenchD2", self.args.d2, 1536);
        self.load(&d1).await?;
        if wants("read") || wants("formats") || wants("codecs") {
            self.load(&d2).await?;
        }
        if wants("replicas") {
            self.load(&replicas::replicated(d1.objects)).await?;
        }
        if wants("ids") {
            self.load(&DataSet {
                ids: Ids::Sequential,
                ..set("BenchSeq", d1.objects, 384)
            })
            .await?;
            self.load(&DataSet {
                ids: Ids::OneSecond,
                ..set("BenchSecond", d1.objects, 384)
            })
            .await?;
        }
        eprintln!("waiting {} s for the server to settle", self.settle);
        tokio::time::sleep(Duration::from_secs(self.settle)).await;
        if wants("nights") {
            self.begin_nights(table).await?;
        }
        for round in 1..=self.args.rounds {
            eprintln!("round {round} of {}", self.args.rounds);
            if wants("read") {
                self.read(table);
            }
            if wants("backups") {
                self.save_in_turns(table, round)?;
                self.check_archives(table).await?;
                // It takes as long as all the others together.
                if round % 3 == 1
                    && let Some(python) = &self.args.python
                {
                    self.iterate(table, python);
                }
            }
            if wants("formats") {
                self.save_by_format(table);
            }
            if wants("ids") {
                self.clustered_ids(table);
            }
            if wants("replicas") {
                self.save_replicas(table, round)?;
            }
            if wants("catch-up") {
                self.catch_up(table)?;
            }
            if wants("nights") {
                self.nights(table, round)?;
            }
            if wants("long-night") {
                self.long_night(table).await?;
            }
        }
        // Apart: what is read while a server still sorts what was written is no measure of reading.
        for round in 1..=self.args.rounds {
            eprintln!("writing, round {round} of {}", self.args.rounds);
            if wants("restores") {
                self.restore_by_format(table, round).await?;
            }
            if wants("copies") {
                self.copy_in_turns(table, round).await?;
            }
            if wants("codecs") {
                self.restore_by_codec(table, round).await?;
            }
            if wants("load") {
                self.write(
                    table,
                    "index skipped",
                    "BenchLoad",
                    "BenchCopy",
                    "BenchD1",
                    round,
                )
                .await?;
            }
            if wants("index") {
                self.write_indexed(table).await?;
            }
            if wants("references") {
                self.references(table).await?;
            }
        }
        self.clear(table);
        Ok(())
    }

    /// Loads, and deletes by id, each in both ways; the one way's objects are deleted the other way.
    async fn write(
        &self,
        table: &mut Table,
        what: &str,
        by_hand: &str,
        by_us: &str,
        from: &str,
        round: usize,
    ) -> Result<(), Failure> {
        let objects = self.args.d1.to_string();
        let archive = self.archive(from, JSON_LINES).await?;
        let archive = archive.to_str().unwrap_or_default();
        let ceiling = format!("load, {what}, encoded before");
        self.server.create(&set(by_hand, self.args.d1, 384)).await?;
        self.server.drop_collection(by_us).await?;
        let load = || self.server.measure(&["load", by_hand, &objects, "384"]);
        let restore = || self.server.measure(&["restore", by_us, archive]);
        // Whoever comes second meets a server that still sorts what the first has written: they take turns.
        let (loaded, restored) = match round % 2 {
            1 => (load(), restore()),
            _ => {
                let restored = restore();
                (load(), restored)
            }
        };
        table.add(&ceiling, "", 0.0, loaded);
        table.add(&format!("restore jsonl, {what}"), &ceiling, 0.92, restored);
        let bare = self.server.measure(&["delete", by_us]);
        table.add("delete by ids, bare loop", "", 0.0, bare);
        let ours = self.server.measure(&["clear", by_hand, "by-id", &objects]);
        table.add("clear by id", "delete by ids, bare loop", 0.95, ours);
        Ok(())
    }

    /// A tenth of the objects: the index is what takes the time.
    async fn write_indexed(&self, table: &mut Table) -> Result<(), Failure> {
        let objects = (self.args.d1 / 10).max(1);
        let source = DataSet {
            has_index: true,
            ..set("BenchIndexLoad", objects, 384)
        };
        self.server.create(&source).await?;
        let words = [
            "load-clusters",
            "BenchIndexLoad",
            &objects.to_string(),
            "384",
        ];
        table.add(
            "load, indexed, encoded before",
            "",
            0.0,
            self.server.measure(&words),
        );
        let archive = self.archive("BenchIndexLoad", JSON_LINES).await?;
        self.server.drop_collection("BenchIndexCopy").await?;
        let words = [
            "restore",
            "BenchIndexCopy",
            archive.to_str().unwrap_or_default(),
        ];
        let restored = self.server.measure(&words);
        table.add(
            "restore jsonl, indexed",
            "load, indexed, encoded before",
            0.95,
            restored,
        );
        Ok(())
    }

    fn clear(&self, table: &mut Table) {
        let objects = self.args.d1.to_string();
        let measured = self
            .server
            .measure(&["clear", "BenchD1", "recreate", &objects]);
        table.add("clear by re-creation", "", 0.0, measured);
    }

    async fn archive(&self, collection: &str, format: (Format, Codec)) -> Result<PathBuf, Failure> {
        let folder = tempfile::tempdir_in(&self.folder)?.keep();
        let session = ours::session(&folder, None, true)?;
        let output = folder.join("out");
        ours::backup(
            &session,
            &self.server.connection(),
            collection,
            &output,
            format,
            None,
            false,
        )
        .await?;
        let mut entries = std::fs::read_dir(output)?
            .filter_map(Result::ok)
            .map(|entry| entry.path());
        let visible = |path: &PathBuf| {
            let name = path.file_name().unwrap_or_default();
            !name.as_encoded_bytes().starts_with(b".")
        };
        Ok(entries.find(visible).ok_or("the backup left no archive")?)
    }

    async fn load(&self, set: &DataSet) -> Result<(), Failure> {
        eprintln!("loading {} objects into {}", set.objects, set.collection);
        self.server.create(set).await?;
        let client = self.server.client().await?;
        ceiling::send(
            client.clone(),
            GrpcMethod::BatchObjects,
            set.batches(1_000),
            4,
        )
        .await?;
        let name = CollectionName::parse(&set.collection)?;
        let count = client.counts().of(&name, &Tenant::NONE).await?;
        if count != set.objects {
            return Err(format!(
                "`{name}` holds {count} objects after loading {}",
                set.objects
            )
            .into());
        }
        Ok(())
    }

    async fn clean_up(&self) -> Result<(), Failure> {
        for name in COLLECTIONS {
            self.server.drop_collection(name).await?;
        }
        Ok(())
    }
}
