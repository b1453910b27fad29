//! What partitions and shards cost the client, the server and the object store.
//!
//! These rows run the program itself, against an S3 API in this process. The tasks of a job run one after the other, each
//! with an empty state folder. The figures of the server need `--server-metrics`.

use std::process::{Command, Stdio};
use std::time::Duration;

use elysiactl::model::CollectionName;
use elysiactl::testing::weaviate::GrpcMethod;
use serde_json::json;
use support::object_store::ObjectStore;

use crate::data::{DataSet, Ids};
use crate::measure::{self, Measured, median};
use crate::table::Table;
use crate::{Failure, JSON_LINES, Run, ceiling, set, wire};

/// Backups and restores in 8 shares against one process; backups in up to 100 shares; backups of one shard and of eight.
pub const SUBJECTS: [&str; 4] = ["partitions", "partitioned-restores", "shares", "shards"];

const RESTORED: &str = "BenchRestored";
const COLLECTIONS: [&str; 6] = [
    "BenchRandom",
    "BenchSequence",
    "BenchSkewed",
    "BenchOneShard",
    "BenchEightShards",
    RESTORED,
];
const RUN: &str = "--run-id bench --checkpoint s3://backups/jobs";

/// The columns of a job's cost. A figure that is not known is NaN.
const COSTS: [&str; 5] = [
    "client CPU s",
    "server CPU s",
    "server requests",
    "store requests",
    "largest / smallest share",
];

/// A command, and the number of its shares; `None` for one process without a checkpoint.
struct Job {
    name: String,
    words: String,
    shares: Option<u32>,
}

fn job(name: &str, words: &str, shares: Option<u32>) -> Job {
    Job {
        name: match shares {
            Some(count) => format!("{name}, N = {count}"),
            None => format!("{name}, one process"),
        },
        words: words.to_owned(),
        shares,
    }
}

fn backup(collection: &str, shares: Option<u32>) -> Job {
    let words = format!("col backup {collection} --format jsonl --output s3://backups/archives");
    job(&format!("backup of {collection}"), &words, shares)
}

impl Run {
    /// Measures what `--only` names of [`SUBJECTS`].
    pub async fn partitions(&self, table: &mut Table) -> Result<(), Failure> {
        let wanted = SUBJECTS.map(|subject| self.args.only.iter().any(|only| only == subject));
        let [backups, restores, shares, shards] = wanted;
        if !wanted.contains(&true) {
            return Ok(());
        }
        let [random, sequence, skewed, one, eight, _] = COLLECTIONS;
        let objects = self.args.d1;
        let rounds = self.args.rounds;
        if backups || restores || shares {
            self.fill(&set(random, objects, 384), 1, &[]).await?;
        }
        if shares {
            let mut sequential = set(sequence, objects, 4);
            sequential.ids = Ids::Sequential;
            self.fill(&sequential, 1, &[]).await?;
            // One tenant has nine objects in ten, and its name lies among those of the others.
            let mut tenants = vec!["t100-large".to_owned(); 1_800];
            tenants.extend((0..200).map(|number| format!("t{number:03}")));
            self.fill(&set(skewed, objects, 4), 1, &tenants).await?;
        }
        if shards {
            self.fill(&set(one, self.args.d2, 1536), 1, &[]).await?;
            self.fill(&set(eight, self.args.d2, 1536), 8, &[]).await?;
        }
        tokio::time::sleep(Duration::from_secs(self.settle)).await;
        if backups {
            let jobs = [None, Some(8)].map(|count| backup(random, count));
            self.compare(table, &jobs, rounds).await?;
        }
        if shards {
            let jobs = [backup(one, None), backup(eight, None), backup(one, Some(1))];
            self.compare(table, &jobs, rounds).await?;
        }
        if shares {
            let mut jobs = Vec::from([1, 10, 25, 50, 100].map(|count| backup(random, Some(count))));
            jobs.extend([sequence, skewed].map(|name| backup(name, Some(100))));
            self.compare(table, &jobs, 1).await?;
        }
        if restores {
            let archive = self.archive(random, JSON_LINES).await?;
            let words = format!("col restore {} --name {RESTORED}", archive.display());
            let jobs = [None, Some(8)].map(|count| job("restore", &words, count));
            self.compare(table, &jobs, rounds).await?;
        }
        for name in COLLECTIONS {
            self.server.drop_collection(name).await?;
        }
        Ok(())
    }

    /// Loads a collection without any index, which no cursor needs. Its objects go to the `tenants` in turn.
    async fn fill(&self, set: &DataSet, shards: u32, tenants: &[String]) -> Result<(), Failure> {
        eprintln!("loading {} objects into {}", set.objects, set.collection);
        let client = self.server.client().await?;
        let mut definition = set.definition();
        for property in definition["properties"]
            .as_array_mut()
            .into_iter()
            .flatten()
        {
            property["indexFilterable"] = false.into();
            property["indexSearchable"] = false.into();
        }
        match tenants {
            [] => definition["shardingConfig"] = json!({"desiredCount": shards}),
            _ => definition["multiTenancyConfig"] = json!({"enabled": true}),
        }
        self.server.drop_collection(&set.collection).await?;
        client.create(&definition).await?;
        let name = CollectionName::parse(&set.collection)?;
        let mut distinct = tenants.to_vec();
        distinct.dedup();
        for tenant in distinct {
            let state = serde_json::from_value(json!({"name": tenant}))?;
            client.tenants().create(&name, &[state]).await?;
        }
        let mut tenants = Vec::from(tenants).into_iter().cycle();
        let batches = set.batches(1_000);
        let batches = batches.map(move |batch| wire::in_tenants(&batch, &mut tenants));
        Ok(ceiling::send(client, GrpcMethod::BatchObjects, batches, 4).await?)
    }

    /// Runs the jobs in an order that changes with the round. Prints their median costs, and the ratios to the first job.
    async fn compare(&self, table: &mut Table, jobs: &[Job], rounds: usize) -> Result<(), Failure> {
        let mut costs = vec![Vec::new(); jobs.len()];
        for round in 0..rounds {
            for at in (0..jobs.len()).map(|at| (at + round) % jobs.len()) {
                self.server.drop_collection(RESTORED).await?;
                let (measured, cost) = self.cost_of(&jobs[at]).await?;
                table.add(&jobs[at].name, &jobs[0].name, 0.0, measured);
                eprintln!("    {cost:.2?}");
                costs[at].push(cost);
            }
        }
        println!("| | {} |\n|---|---|---|---|---|---|", COSTS.join(" | "));
        for (job, own) in jobs.iter().zip(&costs) {
            let cells = (0..COSTS.len()).map(|column| {
                let [own, first] =
                    [own, &costs[0]].map(|rounds| median(rounds.iter().map(|it| it[column])));
                format!("{own:.2} ({:.2})", own / first)
            });
            println!("| {} | {} |", job.name, Vec::from_iter(cells).join(" | "));
        }
        println!();
        Ok(())
    }

    /// All processes of a job together, and its [`COSTS`].
    async fn cost_of(&self, job: &Job) -> Result<(Measured, [f64; 5]), Failure> {
        let words = &job.words;
        let count = job.shares.unwrap_or(1);
        let commands = match job.shares {
            None => vec![words.clone()],
            Some(_) => (0..count)
                .map(|index| format!("{words} --partition {index}/{count} {RUN}"))
                .collect(),
        };
        let store = tokio::task::block_in_place(ObjectStore::start);
        let before = self.server_counters().await?;
        let runs = commands.iter().map(|words| self.run_with(&store, words));
        let runs = runs.collect::<Result<Vec<_>, _>>()?;
        let after = self.server_counters().await?;

        // The last task finishes the job, and reports the objects of all.
        let mut shares = Vec::from_iter(runs.iter().map(|it| it.objects));
        let objects = shares.pop().ok_or("a job has no task")?;
        shares.push(objects - shares.iter().sum::<u64>());
        shares.sort_unstable();
        let files = store.keys().into_iter().map(|key| store.file(&key));
        let bytes: u64 = files.flat_map(std::fs::metadata).map(|it| it.len()).sum();
        let all = Measured {
            seconds: runs.iter().map(|it| it.seconds).sum(),
            cpu_seconds: runs.iter().map(|it| it.cpu_seconds).sum(),
            peak_mb: runs.iter().map(|it| it.peak_mb).fold(0.0, f64::max),
            objects,
            disk_mb: bytes as f64 / 1e6,
        };
        let cost = [
            all.cpu_seconds,
            after[0] - before[0],
            after[1] - before[1],
            store.requests().len() as f64,
            shares[shares.len() - 1] as f64 / shares[0] as f64,
        ];
        Ok((all, cost))
    }

    fn run_with(&self, store: &ObjectStore, words: &str) -> Result<Measured, Failure> {
        let folder = tempfile::tempdir_in(&self.folder)?;
        let mut command = Command::new(self.args.program.canonicalize()?);
        command
            .args(words.split(' '))
            .args(["--url", &self.server.url, "--grpc-url", &self.server.grpc])
            .args(["--quiet", "--state-dir", "state"])
            .env_clear()
            .envs(store.environment())
            .current_dir(folder.path())
            .stdout(Stdio::null());
        measure::program(command, &folder.path().join("metrics.prom"))
    }

    /// The CPU seconds of the server so far, and the requests of its clients over REST and gRPC.
    async fn server_counters(&self) -> Result<[f64; 2], Failure> {
        let Some(url) = &self.args.server_metrics else {
            return Ok([f64::NAN; 2]);
        };
        // There may be one already.
        let _ = rustls::crypto::ring::default_provider().install_default();
        let text = reqwest::get(url).await?.error_for_status()?.text().await?;
        let sum = |start: &str| -> f64 {
            let lines = text.lines().filter(|line| line.starts_with(start));
            let lines = lines.filter(|line| !line.contains("weaviate.internal"));
            let values = lines.filter_map(|line| line.rsplit(' ').next()?.parse::<f64>().ok());
            values.sum()
        };
        let requests = sum("weaviate_http_request_duration_seconds_count")
            + sum("weaviate_grpc_server_request_duration_seconds_count");
        Ok([sum("process_cpu_seconds_total"), requests])
    }
}
