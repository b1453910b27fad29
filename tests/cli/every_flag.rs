//! Every flag of backup, restore, copy and clear has its effect after a kill and `jobs resume ID` alone.
//!
//! Each case runs without interruption, which gives the expected effects. It is then killed and resumed from another
//! folder, without variables. A sample of the cases is also started over, and runs without some of its flags in turn,
//! which shows that the effects include those of the flag.

use std::collections::BTreeSet;
use std::os::unix::fs::PermissionsExt;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::Path;
use std::process::Command;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};

use elysiactl::sandbox::{Activity, Settings, Store, sample_definition, sample_id};
use elysiactl::testing::live::state_at_source;
use rustix::process::{Pid, Signal, kill_process};
use serde_json::{Value, json};
use support::program::{World, start};
use support::sample;

/// The flags that no case has, with the reason.
const NOT_RESUMED: &[(&str, &str)] = &[
    ("help dry-run", "no job starts"),
    ("resume restart moved", "about an earlier job"),
    (
        "json quiet verbose color no-input",
        "for the terminal of one process",
    ),
    ("include-data include-vectors keep-schema", "the default"),
    (
        "passphrase-file",
        "recorded as --decrypt-with is, and slow on purpose; see the tests of archives",
    ),
    ("ping-url", "a secret; the resume warns"),
    ("url grpc-url", "every case has them as variables"),
    ("api-key target-api-key", "a secret; the resume asks for it"),
    ("state-dir", "the printed command has it"),
    (
        "all run at use-archive exclude cluster-label",
        "a restore chooses archives by them, whose paths the job records; see tests/commands/recovery",
    ),
    (
        "with-access new-keys-to",
        "they need a server with roles; see tests/commands/drill",
    ),
    ("retry-rejects", "needs an earlier job; see `rejects`"),
    (
        "checkpoint index-key partition run-id",
        "they say where the job is; see tests/faults/machines",
    ),
];

/// A command line, and the flags whose effects it shows. `~` is a space inside an argument.
type Case = (&'static str, &'static [&'static str]);

/// The flags that all four verbs have.
const SHARED: &[&str] = &[
    "--batch-size 7",
    "--workers 1",
    "--rate 90000/s",
    "--max-memory 300MiB",
    "--retry-for 33s",
    "--grace 9s",
    "--allow-degraded",
    "--report html",
    "--metrics-listen 127.0.0.1:0",
    "--metrics-file job.prom",
    "--on-success /bin/sh~-c~:>succeeded",
    "--on-failure /bin/sh~-c~:>failed",
    "--hook-timeout 44s",
    "--api-key-file key",
    "--header X-Team=@key",
    "--ca-cert {pem}/authority.pem",
    "--client-cert {pem}/signed.pem",
    "--client-key {pem}/signed.key",
    "--insecure-skip-verify",
    "--timeout 55s",
    "--wait-for-server 22s",
    "--transport rest",
    "--env-file variables",
    "--log-file job.log",
    "--log-format json",
    "--node-url {url}",
    "--consistency one",
];

const BACKUP: &[Case] = &[
    ("Article -o out", &["--append-only"]),
    (
        "Article -o out",
        &[
            "--format jsonl",
            "--compression lz4",
            "--skip-vectors",
            "--part-size 1MiB",
            "--group-readable",
        ],
    ),
    (
        "Article",
        &[
            "--output out",
            "--compress",
            "--tag a",
            "--note b",
            "--cluster-label c",
            "--verify",
            "--keep-last 1",
            "--keep-tag d",
        ],
    ),
    (
        "Article -o out",
        &[
            "--where views>=0",
            "--property title",
            "--resume-within 7d",
            "--profile other",
        ],
    ),
    (
        "Article -o out",
        &[
            "--ids @ids",
            "--block-writes",
            "--block-writes-at-most 5m",
            "--token-file key",
        ],
    ),
    ("Shop -o out", &["--tenant cold", "--activate-tenants"]),
    ("Shop -o out", &["--activate-every 7d"]),
    // With a second collection, the moment of the kill in its job would be left to chance.
    (
        "Shop -o out",
        &["--schema-only", "--parallel-collections 2"],
    ),
    (
        "-o out",
        &["--all", "--exclude Book", "--skip-inactive", "--fail-fast"],
    ),
    ("Book -o out", &["--with-references"]),
    (
        "Article -o out --format jsonl",
        &["--differential", "--full-every 3d", "--compare content"],
    ),
    (
        "Article -o out --format jsonl",
        &[
            "--encrypt-to @{keys}/public",
            "--index-key {keys}/index",
            "--decrypt-with {keys}/private",
        ],
    ),
];

const RESTORE: &[Case] = &[
    (
        "Article",
        &[
            "--from {in}",
            "--latest",
            "--name New",
            "--verify",
            "--skip-vectors",
            "--where views>=0",
            "--property title",
        ],
    ),
    (
        "--from {in} latest:Article",
        &[
            "--name-suffix New",
            "--ids @ids",
            "--schema-patch patch.json",
            "--shards 2",
            "--replication-factor 1",
            "--vectorizer none",
        ],
    ),
    (
        "--from {keys} latest:Article --name New",
        &["--decrypt-with {keys}/private"],
    ),
    (
        "--from {in} latest:Shop --name New",
        &["--tenant warm", "--no-wait-for-index"],
    ),
    ("--from {in} latest:Shop --name New", &["--skip-data"]),
    (
        "--from {in} latest:Article --name New",
        &["--switch-alias Current"],
    ),
    (
        "--from {in} latest:Article --name Author --batch-size 1 --workers 1 --force --decrypt-with {keys}/private",
        &[
            "--replace",
            "--backup-to out",
            "--append-only",
            "--encrypt-to @{keys}/public",
        ],
    ),
    (
        "--from {in} latest:Book --name New",
        &["--skip-references", "--revectorize"],
    ),
    (
        "--from {in} latest:Article",
        &["--merge", "--force", "--on-conflict skip", "--force-schema"],
    ),
    (
        "flat.jsonl --name New",
        &[
            "--schema shop.json",
            "--flat",
            "--derive-ids",
            "--tenant-for-all one",
            "--coerce-dates",
            "--id-column key",
            "--vector-column embedding",
        ],
    ),
    (
        "dump.jsonl --name New --schema shop.json --tenant-for-all one",
        &[
            "--properties-from payload",
            "--column name=title",
            "--vector-type i8",
        ],
    ),
];

const COPY: &[Case] = &[
    (
        "Article New",
        &[
            "--verify",
            "--where views>=0",
            "--property title",
            "--skip-vectors",
            "--schema-patch patch.json",
            "--shards 2",
            "--replication-factor 1",
            "--vectorizer none",
        ],
    ),
    (
        "Article New --api-key-file key",
        &[
            "--ids @ids",
            "--revectorize",
            "--target-url {url}",
            "--target-node-url {url}",
            "--target-grpc-url {grpc}",
            "--target-api-key-file key",
            "--target-header X-Target=@key",
            "--target-client-cert {pem}/signed.pem",
            "--target-client-key {pem}/signed.key",
        ],
    ),
    (
        "Article New",
        &[
            "--block-writes",
            "--block-writes-at-most 5m",
            "--switch-alias Current",
            "--drain 1ms",
        ],
    ),
    ("Article New --block-writes", &["--leave-blocked"]),
    ("Article New --verify", &["--tenant-for-all one"]),
    ("Days New --schema-patch dates.json", &["--coerce-dates"]),
    ("Article New", &["--sync"]),
    ("Article New --sync", &["--max-deletes 5", "--adopt"]),
    ("Article New", &["--no-wait-for-index"]),
    ("Article --to :", &["--catch-up", "--name Article=New"]),
    (
        "Article Author",
        &["--merge", "--force", "--on-conflict skip", "--force-schema"],
    ),
    ("Shop New", &["--tenant cold", "--activate-tenants"]),
    (
        "Book --token-file key",
        &[
            "--to other:",
            "--with-references",
            "--name-suffix New",
            "--target-token-file key",
        ],
    ),
    (
        "*o* --to : --name-suffix New",
        &["--exclude Book", "--skip-inactive", "--skip-references"],
    ),
];

const CLEAR: &[Case] = &[
    ("Article", &["--force", "--backup-to out", "--block-writes"]),
    (
        "Article --force --backup-to out",
        &[
            "--encrypt-to @{keys}/public",
            "--decrypt-with {keys}/private",
        ],
    ),
    ("Article --force --backup-to out", &["--append-only"]),
    ("Article Book --force", &["--delete-schema"]),
    ("Article --force", &["--method by-id"]),
    ("Article --force", &["--with-new"]),
    ("Article --force", &["--where views>=0"]),
    ("Article --force", &["--ids @ids"]),
    ("Shop --force", &["--tenant warm"]),
    ("Shop --force --method by-id", &["--activate-tenants"]),
    ("Shop --force", &["--skip-inactive"]),
    ("Shop --force", &["--with-inactive"]),
];

const VERBS: [(&str, &[Case]); 4] = [
    ("backup", BACKUP),
    ("restore", RESTORE),
    ("copy", COPY),
    ("clear", CLEAR),
];

#[test]
fn every_flag_has_a_case_or_a_reason() {
    let mut program = elysiactl::testing::cli::command();
    program.build();
    let excused: BTreeSet<&str> = NOT_RESUMED
        .iter()
        .flat_map(|(flags, _)| flags.split(' '))
        .collect();
    let long = |flag: &&'static str| flag[2..].split(' ').next().unwrap();
    // Global flags take one way through the program, so one verb is enough.
    let global = program.get_arguments().filter_map(|flag| flag.get_long());
    let of_backup: BTreeSet<&str> = BACKUP
        .iter()
        .flat_map(|(_, flags)| flags.iter().map(long))
        .collect();
    let global: BTreeSet<&str> = global.filter(|flag| of_backup.contains(flag)).collect();
    for (verb, cases) in VERBS {
        let command = program
            .find_subcommand("col")
            .unwrap()
            .find_subcommand(verb)
            .unwrap();
        let tried = cases.iter().flat_map(|(_, flags)| *flags).chain(SHARED);
        let known: BTreeSet<&str> = tried.map(long).chain(&excused | &global).collect();
        let flags = command.get_arguments().filter_map(|flag| flag.get_long());
        let missing: Vec<&str> = flags.filter(|flag| !known.contains(flag)).collect();
        assert_eq!(missing, [""; 0], "flags of `col {verb}` without a case");
    }
}

#[test]
#[ignore = "thorough"]
fn the_shared_flags_are_resumed() {
    let inputs = archives();
    check(&inputs, "backup", &("Article -o out", SHARED), true);
    for words in [
        "restore --from {in} latest:Article --name New",
        "copy Article New",
        "clear Article --force",
    ] {
        let line = format!("col {words} {}", SHARED.join(" "));
        let whole = Stage::new(&inputs, &line).run();
        assert_resumed_alike(&inputs, &line, &whole, true);
    }
}

#[test]
#[ignore = "thorough"]
fn the_flags_of_a_backup_are_resumed() {
    walk("backup", BACKUP);
}

#[test]
#[ignore = "thorough"]
fn the_flags_of_a_restore_are_resumed() {
    walk("restore", RESTORE);
}

#[test]
#[ignore = "thorough"]
fn the_flags_of_a_copy_are_resumed() {
    walk("copy", COPY);
}

#[test]
#[ignore = "thorough"]
fn the_flags_of_a_clear_are_resumed() {
    walk("clear", CLEAR);
}

/// Reports every case that fails.
fn walk(verb: &str, cases: &[Case]) {
    let inputs = archives();
    // Every case is killed and resumed. Only the further checks are a sample.
    let sampled = Vec::from_iter(sample::one_in(5, 0..cases.len()).map(|at| &cases[at]));
    let fails = |case: &&Case| {
        let is_sampled = sampled.contains(case);
        catch_unwind(AssertUnwindSafe(|| check(&inputs, verb, case, is_sampled))).is_err()
    };
    assert_eq!(cases.iter().filter(fails).count(), 0);
}

fn check(inputs: &World, verb: &str, (words, flags): &Case, is_sampled: bool) {
    let without = |left_out: &str| {
        let flags: Vec<&str> = flags
            .iter()
            .copied()
            .filter(|flag| *flag != left_out)
            .collect();
        format!("col {verb} {words} {}", flags.join(" "))
    };
    let line = without("");
    let whole = Stage::new(inputs, &line).run();
    assert_resumed_alike(inputs, &line, &whole, is_sampled);
    if !is_sampled {
        return;
    }
    let is_unseen =
        |flag: &&&str| Stage::new(inputs, &without(flag)).run().effects == whole.effects;
    let left_out = sample::one_in(4, 0..flags.len()).map(|at| &flags[at]);
    let unseen: Vec<&&str> = left_out.filter(is_unseen).collect();
    assert!(unseen.is_empty(), "{line}: no effect of {unseen:?} is seen");
}

fn assert_resumed_alike(inputs: &World, line: &str, whole: &Whole, with_restart: bool) {
    assert_eq!(whole.code, Some(0), "{line}: {}", whole.stderr);
    assert!(whole.requests > 0, "{line} cannot be interrupted");
    let resume = (whole.requests.div_ceil(2), "");
    let restart = with_restart.then_some((1, "--restart --force"));
    for (request, more) in std::iter::once(resume).chain(restart) {
        let stage = Stage::new(inputs, line);
        stage.kill(request);
        let effects = stage.resume(more);
        // A restart is confirmed again.
        let applies = |effect: &&String| more.is_empty() || !effect.contains("is_forced");
        let differing: Vec<&String> = effects
            .symmetric_difference(&whole.effects)
            .filter(applies)
            .collect();
        assert!(
            differing.is_empty(),
            "{line}, resumed with `{more}`: {differing:#?}"
        );
    }
}

fn data() -> Store {
    let store = Store::new();
    store.fill("Article", 30, 4, 1);
    store.fill("Author", 5, 4, 2);
    let mut book = sample_definition("Book");
    let reference = json!({"name": "by", "dataType": ["Author"]});
    book["properties"].as_array_mut().unwrap().push(reference);
    store.create(&book).unwrap();
    store.fill("Book", 5, 4, 3);
    store.create(&shop()).unwrap();
    for tenant in ["warm", "cold"] {
        store.add_tenant("Shop", tenant, Activity::Hot);
    }
    store.fill("Shop", 10, 4, 4);
    store.set_activity("Shop", "cold", Activity::Cold);
    store
}

fn shop() -> Value {
    let mut shop = sample_definition("Shop");
    shop["multiTenancyConfig"] = json!({"enabled": true});
    shop
}

/// A world with an archive of every collection in `in`.
fn archives() -> World {
    let world = World::over(Settings::default(), data());
    world
        .run("col backup --all --activate-tenants -o in")
        .succeeds();
    std::fs::create_dir(world.at("keys")).unwrap();
    world.run("key new keys/index").succeeds();
    let public = world.run("key new keys/private").succeeds().stdout;
    std::fs::write(world.at("keys/public"), public).unwrap();
    world
        .run("col backup Article -o keys --encrypt-to @keys/public")
        .succeeds();
    world
}

/// The result of a command that was not interrupted.
struct Whole {
    code: Option<i32>,
    stderr: String,
    /// The number of requests while a job existed.
    requests: u64,
    effects: BTreeSet<String>,
}

/// A fresh server, and a folder with the files that the cases name.
struct Stage<'a> {
    world: World,
    inputs: &'a World,
    line: &'a str,
}

impl<'a> Stage<'a> {
    fn new(inputs: &'a World, line: &'a str) -> Self {
        let settings = Settings {
            api_key: line.contains("-file key").then(|| "secret".to_owned()),
            ..Settings::default()
        };
        let world = World::over(settings, data());
        if line.contains("Days") {
            let days = json!({"class": "Days", "vectorizer": "none", "properties": [{"name": "day", "dataType": ["text"]}]});
            support::post(world.sandbox.addr(), "/v1/schema", &days.to_string());
            for number in 0..20 {
                let id = sample_id("Days", 1, number).to_string();
                let day = json!({"class": "Days", "id": id, "properties": {"day": "2020-01-02"}, "vector": [1, number]});
                support::post(world.sandbox.addr(), "/v1/objects", &day.to_string());
            }
        }

        let ids: Vec<String> = (0..20)
            .map(|at| sample_id("Article", 1, at).to_string())
            .collect();
        let flat = (0..20).map(|number| {
            json!({"key": number.to_string(), "title": "a", "published": "2020-01-02", "embedding": [1, number]}).to_string() + "\n"
        });
        let dump = ids.iter().map(|id| {
            json!({"id": id, "payload": {"name": "a"}, "vector": "AQIDBA=="}).to_string() + "\n"
        });
        let dump: String = dump.collect();
        let profile = format!("[profile.other]\nurl = \"{}\"\n", world.sandbox.url());

        for folder in ["config/elysiactl", "elsewhere"] {
            std::fs::create_dir_all(world.at(folder)).unwrap();
        }
        for (name, text) in [
            ("key", "secret".to_owned()),
            ("variables", "ELYSIACTL_COLOR=never\n".to_owned()),
            ("ids", ids.join("\n")),
            ("patch.json", json!({"description": "patched"}).to_string()),
            (
                "dates.json",
                json!({"properties": {"day": {"dataType": ["date"]}}}).to_string(),
            ),
            ("shop.json", shop().to_string()),
            ("flat.jsonl", flat.collect()),
            ("dump.jsonl", dump),
            ("config/elysiactl/config.toml", profile),
        ] {
            std::fs::write(world.at(name), text).unwrap();
            std::fs::set_permissions(world.at(name), PermissionsExt::from_mode(0o600)).unwrap();
        }

        Stage {
            world,
            inputs,
            line,
        }
    }

    fn command(&self) -> Command {
        let line = self
            .line
            .replace("{in}", &self.inputs.at("in"))
            .replace("{keys}", &self.inputs.at("keys"))
            .replace("{url}", &self.world.sandbox.url())
            .replace("{grpc}", &self.world.sandbox.grpc_url());
        let mut command = self.world.command("");
        // The path of the clone may have spaces.
        let pem = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/cli/certificates");
        let words = line.split_whitespace();
        command.args(words.map(|word| word.replace('~', " ").replace("{pem}", pem)));
        command.env_remove("ELYSIACTL_TRANSPORT");
        command
    }

    /// Calls `action` with the number of each request that arrives while the id of a job can be resumed. Between the
    /// backup of a clear and its own job, only the same command continues it.
    fn count_requests(&self, action: impl Fn(u64) + Send + Sync + 'static) -> Arc<AtomicU64> {
        let jobs = self.world.state_dir().join("jobs");
        let count = Arc::<AtomicU64>::default();
        let counted = count.clone();
        self.world.sandbox.on_request(move |_| {
            let mut folders = std::fs::read_dir(&jobs).into_iter().flatten().flatten();
            let is_run = jobs.with_file_name("runs").exists();
            let can_be_resumed = |folder: std::fs::DirEntry| {
                let state = std::fs::read_to_string(folder.path().join("state.json"));
                !folder.file_name().to_string_lossy().starts_with('.')
                    && (is_run || state.is_ok_and(|it| it.contains("\"is_done\": false")))
            };
            if folders.any(can_be_resumed) {
                action(counted.fetch_add(1, Ordering::Relaxed) + 1);
            }
        });
        count
    }

    fn run(&self) -> Whole {
        let requests = self.count_requests(|_| {});
        let ended = start(self.command()).wait();
        Whole {
            code: ended.code,
            stderr: ended.stderr,
            requests: requests.load(Ordering::Relaxed),
            effects: self.effects(ended.code),
        }
    }

    fn kill(&self, request: u64) {
        let line = self.line;
        let victim: Arc<Mutex<Option<Pid>>> = Arc::default();
        let mut pid = victim.lock().unwrap();
        let known = victim.clone();
        self.count_requests(move |number| {
            if number == request {
                kill_process(known.lock().unwrap().unwrap(), Signal::KILL).unwrap();
            }
        });
        let running = start(self.command());
        *pid = Pid::from_raw(running.pid());
        drop(pid);
        let ended = running.wait();
        assert_eq!(ended.signal, Some(9), "{line}: {ended:#?}");
        self.world.wait_until_idle();
        // The resume must write them again.
        for name in ["job.prom", "job.log"] {
            let _ = std::fs::remove_file(self.world.at(name));
        }
    }

    fn resume(&self, more: &str) -> BTreeSet<String> {
        let line = self.line;
        let jobs = self.world.jobs();
        let job = &jobs.iter().min_by_key(|job| job.is_done).unwrap().job;
        let state = self.world.state_dir();
        let mut command = self.world.command(&format!(
            "jobs resume {job} --state-dir {} {more}",
            state.display()
        ));
        command
            .env_clear()
            .envs(std::env::vars_os().filter(|(name, _)| name == "LLVM_PROFILE_FILE"))
            .env("HOME", self.world.at("elsewhere"))
            .current_dir(self.world.at("elsewhere"));
        let ended = start(command).wait();
        assert_eq!(
            ended.code,
            Some(0),
            "{line}, resumed with `{more}`: {}",
            ended.stderr
        );
        self.effects(ended.code)
    }

    /// What is on the server and in the folder, and the settings that each job has worked with last.
    fn effects(&self, code: Option<i32>) -> BTreeSet<String> {
        let world = &self.world;
        let store = self.world.store();
        let mut all = BTreeSet::from([format!("exit {code:?}"), format!("{:?}", store.aliases())]);

        for name in store.collections() {
            let objects = blake3::hash(format!("{:?}", store.dump(&name)).as_bytes());
            let blocked = store.read_only_shards(&name).len();
            all.insert(format!(
                "{name}: {} objects {objects}, {blocked} blocked, {:?}",
                store.count(&name),
                store.tenants(&name)
            ));
            leaves(&name, &store.definition(&name).unwrap(), &mut all);
        }

        for folder in ["", "out", "elsewhere"] {
            for entry in std::fs::read_dir(world.at(folder))
                .into_iter()
                .flatten()
                .flatten()
            {
                // Without the time, and without the number of a second archive in the same second.
                let name = entry
                    .file_name()
                    .into_string()
                    .unwrap()
                    .replace(|it: char| it.is_numeric() || it == '_', "");
                // An append-only destination keeps the leases of all jobs, and marks those that were started over.
                let is_of_a_job = name.ends_with(".lease") || name.ends_with(".deleted");
                if is_of_a_job && entry.path().with_file_name(".append-only").exists() {
                    continue;
                }
                let mode = entry.metadata().unwrap().permissions().mode();
                all.insert(format!("file {folder}/{name} {mode:o}"));
            }
        }

        for job in world.jobs() {
            let name = format!("{} of {}", job.spec.identity.kind, job.collection());
            let request = world
                .state_dir()
                .join(format!("jobs/{}/request.json", job.job));
            let source = state_at_source(&job).ok().map(|source| source.reached);
            let facts = json!({"request": read(&request), "reached": job.reached, "source": source, "exit": job.exit_code});
            leaves(&name, &facts, &mut all);
        }

        // Where a setting was read from differs by design.
        all.retain(|effect| !effect.contains(".origin = "));
        let general = |effect: &String| {
            let effect = effect
                .replace(&world.at(""), "")
                .replace(world.path().to_str().unwrap(), "");
            effect
                .replace(&world.sandbox.url(), "URL")
                .replace(&world.sandbox.grpc_url(), "GRPC")
        };
        all.iter().map(general).collect()
    }
}

fn read(path: &Path) -> Value {
    serde_json::from_slice(&std::fs::read(path).unwrap()).unwrap()
}

/// Adds a line for each plain value.
fn leaves(path: &str, value: &Value, all: &mut BTreeSet<String>) {
    match value {
        Value::Object(members) => {
            for (name, value) in members {
                leaves(&format!("{path}.{name}"), value, all);
            }
        }
        Value::Array(items) => {
            for (at, value) in items.iter().enumerate() {
                leaves(&format!("{path}.{at}"), value, all);
            }
        }
        plain => drop(all.insert(format!("{path} = {plain}"))),
    }
}
