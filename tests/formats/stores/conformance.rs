//! One suite for every layout, compression and kind of destination.

use elysiactl::sandbox::{Fault, Rule, Settings, When};
use support::program::{Ended, Exit, World, start};

use crate::stores::desk::Desk;
use crate::stores::object_store::ObjectStore;

const OBJECTS: usize = 230;
const CODECS: [&str; 4] = ["none", "gzip", "zstd", "lz4"];

/// Backup, kill and resume, verify, restore, diff and new checksums, by one layout at one destination.
fn conforms(desk: &Desk, destination: &str, format: &str, codec: &str) {
    let backup = format!(
        "col backup Article -o {destination} --format {format} --compression {codec} --batch-size 40 --resume"
    );
    desk.run_killed(&backup, 3, ("GET", "/v1/objects?class=Article&limit=40"));
    let archive = desk.run(&backup).succeeds().path();
    let archive = archive.to_str().unwrap();
    assert!(archive.contains(destination), "{archive}");
    desk.run(&format!("col verify {archive}")).succeeds();

    let restore = format!("col restore {archive} --name Copy --batch-size 40 --resume");
    desk.run_killed(&restore, 3, ("POST", "/v1/batch/objects"));
    desk.run(&restore).succeeds();
    desk.world.assert_equal("Article", "Copy");

    desk.run(&format!("col diff Copy {archive}")).succeeds();
    desk.run(&format!("col verify {archive} --reseal"))
        .succeeds();
    desk.run(&format!("col verify {archive} --live Copy"))
        .succeeds();
    desk.run("col rm Copy --force").succeeds();
}

/// A row of the table: one layout at one kind of destination, by its `own` compression. The whole sweep
/// takes every compression.
fn row(format: &str, own: &str, destination: &str) {
    let desk = Desk::with(OBJECTS);
    for codec in support::sample::size(&[own][..], &CODECS) {
        conforms(&desk, destination, format, codec);
    }
    let left = desk.store.keys();
    let is_left_over = |key: &&String| {
        let ends = ["_UNFINISHED", ".lease", ".writer", "probe"];
        ends.iter().any(|end| key.ends_with(end))
    };
    assert_eq!(left.iter().find(is_left_over), None);
}

macro_rules! table {
    ($($(#[$mark:meta])* $name:ident: $format:literal by $codec:literal at $destination:literal;)*) => {
        $(#[test]
        $(#[$mark])*
        fn $name() {
            row($format, $codec, $destination);
        })*
    };
}

table! {
    json_conforms_on_a_local_disk: "json" by "gzip" at "out";
    jsonl_conforms_on_a_local_disk: "jsonl" by "lz4" at "out";
    parquet_conforms_on_a_local_disk: "parquet" by "none" at "out";
    #[ignore = "thorough"]
    jsonl_conforms_in_an_object_store: "jsonl" by "zstd" at "s3://backups/nightly";
    #[ignore = "thorough"]
    parquet_conforms_in_an_object_store: "parquet" by "zstd" at "s3://backups/nightly";
}

/// Every format that a store takes, with every compression.
fn layouts() -> impl Iterator<Item = (&'static str, &'static str)> {
    let with_codecs = |format| CODECS.map(|codec| (format, codec));
    ["jsonl", "parquet"].into_iter().flat_map(with_codecs)
}

/// Backs up these collections to the store, and returns their archives.
fn back_up(desk: &Desk, what: &str, format: &str, codec: &str) -> String {
    let words = format!(
        "col backup {what} -o s3://backups/{format}-{codec} --activate-tenants --format {format} --compression {codec} --state-dir {format}-{codec}"
    );
    desk.run(&words).succeeds().stdout.replace('\n', " ")
}

/// On a local disk, the table of `roundtrip` does the same.
#[test]
#[ignore = "thorough"]
fn every_kind_of_collection_comes_back_from_an_object_store() {
    let desk = Desk::with(0);
    let runtime = tokio::runtime::Runtime::new().unwrap();
    let connection = desk.world.sandbox.connection();
    let kinds = runtime.block_on(support::matrix::make_all(&connection, "Kind"));
    for ((format, codec), kinds) in support::sample::table(layouts().count(), layouts(), kinds) {
        let names = kinds.concat();
        let other = World::new(Settings::default());
        let archives = back_up(&desk, &names.join(" "), format, codec);
        let mut restore = other.command(&format!("col restore {archives}"));
        restore.envs(desk.store.environment());
        start(restore).wait().succeeds();
        for name in &names {
            let from = desk.world.store();
            let to = other.store();
            assert!(from.dump(name) == to.dump(name), "{name} of {archives}");
            assert_eq!(from.definition(name), to.definition(name));
        }
    }
}

#[test]
#[ignore = "needs a server: set ELYSIACTL_TEST_URL"]
fn every_kind_of_a_real_server_comes_back_from_an_object_store() {
    let desk = Desk::with(0);
    let server = support::real_server("ELYSIACTL_TEST_URL", "ELYSIACTL_TEST_GRPC_URL");
    let at = format!(
        "--url {} --grpc-url {} --transport auto",
        server.url,
        server.grpc_url.as_ref().unwrap()
    );
    let runtime = tokio::runtime::Runtime::new().unwrap();
    let names = runtime
        .block_on(support::matrix::make_all(&server, "ElysiactlLiveStore"))
        .concat();
    let originals = names.join(" ");
    let copies = names.join("Back ") + "Back";
    for (format, codec) in layouts() {
        let archives = back_up(&desk, &format!("{originals} --verify {at}"), format, codec);
        desk.run(&format!(
            "col restore {archives} --name-suffix Back --verify {at}"
        ))
        .succeeds();
        desk.run(&format!("col rm {copies} --force {at}"))
            .succeeds();
    }
    desk.run(&format!("col rm {originals} --force {at}"))
        .succeeds();
}

#[test]
#[ignore = "thorough"]
fn the_requests_for_google_cloud_storage_conform() {
    let mut desk = Desk::with(OBJECTS);
    let key = r#"{"private_key":"","private_key_id":"","client_email":"","disable_oauth":true}"#;
    let (_, url) = &desk.store.environment()[0];
    let variables = [
        ("BASE_URL", url.as_str()),
        ("ALLOW_HTTP", "true"),
        ("SERVICE_ACCOUNT_KEY", key),
    ];
    desk.variables = variables
        .map(|(name, value)| (format!("GOOGLE_{name}"), value.to_owned()))
        .into();
    conforms(&desk, "gs://backups/nightly", "parquet", "zstd");
    let ended = desk
        .run("col backup Article -o gs://backups/nightly")
        .succeeds();
    assert!(!ended.stderr.contains("warning"), "{ended:#?}");
}

/// For Azure Blob Storage and Google Cloud Storage, or their emulators. Their variables are passed on.
#[test]
#[ignore = "needs a store: set ELYSIACTL_TEST_STORE to an address such as az://CONTAINER/FOLDER"]
fn another_object_store_conforms() {
    let destination = std::env::var("ELYSIACTL_TEST_STORE").unwrap();
    let is_of_store = |name: &str| ["AZUR", "GOOGLE_"].iter().any(|it| name.starts_with(it));
    let desk = Desk {
        variables: std::env::vars()
            .filter(|(name, _)| is_of_store(name))
            .collect(),
        ..Desk::with(OBJECTS)
    };
    for format in ["jsonl", "parquet"] {
        conforms(&desk, &destination, format, "zstd");
    }
    desk.run(&format!(
        "col backup Article -o {destination} --verify --keep-last 1"
    ))
    .succeeds();
    let listed = desk
        .run(&format!("backups ls --from {destination}"))
        .succeeds();
    assert_eq!(listed.stdout.matches("Article").count(), 1, "{listed:#?}");
}

#[test]
#[ignore = "thorough"]
fn the_recipes_of_the_manual_work() {
    let desk = Desk::with(30);
    let lines = include_str!("../../../docs/storage.md").lines();
    let commands =
        lines.filter_map(|line| line.trim_start_matches("$ ").strip_prefix("elysiactl "));
    for words in commands.filter(|words| words.contains("s3://")) {
        desk.run(&words.replace("my-bucket", "backups")).succeeds();
    }
    desk.world.assert_equal("Article", "Restored");
}

#[test]
fn an_object_store_takes_jsonl_unless_told_otherwise_and_refuses_documents() {
    let desk = Desk::with(3);
    let archive = desk
        .run("col backup Article -o s3://backups")
        .succeeds()
        .path();
    let name = archive.file_name().unwrap().to_str().unwrap();
    let keys = desk.store.keys();
    assert!(keys.contains(&format!("{name}/manifest.json")), "{keys:?}");

    desk.store.requests();
    let refused = desk.run("col backup Article -o s3://backups --format json");
    assert!(refused.exits(Exit::Usage).stderr.contains("jsonl"));
    assert_eq!(desk.store.requests(), []);
}

#[test]
#[ignore = "thorough"]
fn a_clear_saves_its_backup_in_an_object_store() {
    let desk = Desk::with(50);
    desk.run("col clear Article --force --backup-to s3://backups/before")
        .succeeds();
    assert_eq!(desk.world.store().count("Article"), 0);
    let keys = desk.store.keys();
    let manifest = keys.iter().find(|key| key.ends_with("/manifest.json"));
    let archive = manifest.unwrap().trim_end_matches("/manifest.json");
    desk.run(&format!(
        "col restore s3://backups/{archive} --merge --force"
    ))
    .succeeds();
    assert_eq!(desk.world.store().count("Article"), 50);
}

#[test]
#[ignore = "thorough"]
fn parts_are_as_large_as_was_asked_for() {
    let desk = Desk::with(3_000);
    let parts = |size: &str| {
        let words = format!(
            "col backup Article -o out{size} --format jsonl --workers 1 --part-size {size}"
        );
        let archive = desk.run(&words).succeeds().path();
        let objects = std::fs::read_dir(desk.world.path().join(archive).join("objects"));
        objects.unwrap().count()
    };
    let many = parts("20kB");
    let few = parts("4MB");
    assert!(many > few, "{many} and {few} parts");
    desk.run("col backup Article -o out --format jsonl --part-size 1GB")
        .exits(Exit::Usage);
}

/// Neither reads anything before the other one has given way.
fn two_hosts(desk: &Desk) -> Ended {
    let pages = ("GET", "/v1/objects?class=Article");
    let stall = Rule::new(pages.0, pages.1, When::Always, Fault::Stall(None));
    desk.world.sandbox.faults().add(stall);
    let (over, ended) = std::sync::mpsc::channel();
    for host in ["one", "two"] {
        let words =
            format!("col backup Article -o s3://backups --state-dir {host} --transport rest");
        let running = start(desk.command(&words));
        let over = over.clone();
        std::thread::spawn(move || over.send(running.wait()));
    }
    let loser = ended.recv().unwrap().exits(Exit::Locked);
    let said = "another process is backing up `Article` into `s3://backups`: job ";
    assert!(loser.stderr.contains(said), "{loser:#?}");
    desk.world.sandbox.faults().clear();
    let winner = ended.recv().unwrap().succeeds();
    desk.assert_whole(winner.path().to_str().unwrap());
    let keys = desk.store.keys();
    let manifests = keys.iter().filter(|key| key.ends_with("/manifest.json"));
    assert_eq!(manifests.count(), 1, "{keys:#?}");
    winner
}

#[test]
#[ignore = "thorough"]
fn of_two_hosts_that_start_at_once_one_backs_up_and_one_ends_with_11() {
    for _ in 0..support::sample::size(2, 5) {
        let winner = two_hosts(&Desk::with(130));
        assert!(!winner.stderr.contains("warning"), "{winner:#?}");
    }
}

#[test]
#[ignore = "thorough"]
fn a_store_that_ignores_conditions_is_named_and_still_takes_one_of_two_hosts() {
    let desk = Desk {
        store: ObjectStore::without_conditions(),
        ..Desk::with(130)
    };
    let winner = two_hosts(&desk);
    let said = "warning: `s3://backups` ignores conditions on writes";
    assert!(winner.stderr.contains(said), "{winner:#?}");
}
