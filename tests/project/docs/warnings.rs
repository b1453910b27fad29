//! A healthy command prints no warning. The manual's commands may print only the true ones that are declared here.

use std::path::Path;

use elysiactl::sandbox::{Activity, Settings, Store, sample_definition};
use serde_json::json;
use support::object_store::{BUCKET, ObjectStore};
use support::program::{World, start};

use crate::docs::recipes::{after, read};

/// Each true warning of the manual's commands: the page, and a part of the text.
const EXPECTED: &[(&str, &str)] = &[
    ("copy.md", "certificates of the profile are not used"),
    ("recover.md", "the retention of the profile also applies"),
    ("import.md", "has no checksums"),
    ("import.md", "`id` is stored nowhere"),
    ("import.md", "are restored as properties"),
];

pub fn expected_on(page: &Path) -> Vec<&'static str> {
    let own = EXPECTED.iter().filter(|(name, _)| page.ends_with(name));
    own.map(|(_, warning)| *warning).collect()
}

/// The lines of `output` with a warning, as text or in a JSON summary, that contain none of the `expected` texts.
fn unexpected<'a>(expected: &[&str], output: &'a str) -> Vec<&'a str> {
    let is_warning = |line: &&str| line.contains("warning: ") || line.contains(r#""warnings":[""#);
    let is_unexpected = |line: &&str| !expected.iter().any(|it| line.contains(it));
    let warnings = output.lines().filter(is_warning);
    warnings.filter(is_unexpected).collect()
}

#[track_caller]
pub fn assert_only(expected: &[&str], output: &str, command: &str) {
    let found = unexpected(expected, output);
    assert!(
        found.is_empty(),
        "{command}\nfix these warnings, or declare them as expected if they are true: {found:#?}"
    );
}

#[test]
fn a_warning_is_found_with_a_time_and_in_a_summary_unless_it_is_expected() {
    let lines = [
        "warning: one",
        "2026-02-03T09:00:00Z warning: two",
        r#"{"warnings":["three"]}"#,
        r#"{"warnings":[]}"#,
        "warning: true",
    ];
    assert_eq!(unexpected(&["true"], &lines.join("\n")), lines[..3]);
}

/// Runs the nights, the checks and the recovery of the manual, with roles and an inactive tenant. The servers
/// have this `version`, and a node for each of the `replicas`.
fn assert_routine_warns_only(expected: &[&str], destination: &str, version: &str, replicas: usize) {
    let settings = || Settings {
        version: version.to_owned(),
        ..Settings::default()
    };
    let server = || {
        let world = World::over(settings(), Store::cluster(replicas));
        world.store().enable_roles();
        world
    };
    let main = server();
    let spare = server();
    let bucket = ObjectStore::start();
    for (name, has_tenants) in [("Article", false), ("Shop", true)] {
        let mut definition = sample_definition(name);
        definition["multiTenancyConfig"] = json!({"enabled": has_tenants});
        definition["replicationConfig"] = json!({"factor": replicas});
        main.store().create(&definition).unwrap();
        for tenant in ["north", "south"] {
            main.store().add_tenant(name, tenant, Activity::Hot);
        }
        main.store().fill(name, 20, 4, 1);
    }
    main.store().set_activity("Shop", "south", Activity::Cold);

    let folder = main.at("backups");
    let destination = destination.replace("FOLDER", &folder);
    let run = |world: &World, words: &str| {
        let mut command = world.command("");
        let place = |word: &str| word.replace("s3://my-bucket/weaviate", &destination);
        command.args(words.split_whitespace().map(place));
        command.envs(bucket.environment());
        let ended = start(command).wait().succeeds();
        assert_only(expected, &(ended.stdout + &ended.stderr), words);
    };
    let needs_nodes = replicas > 1 && version < "1.37";
    let nodes = 1..=if needs_nodes { replicas } else { 0 };
    let nodes = Vec::from_iter(nodes.map(|it| World::over(settings(), main.store().node(it))));
    let node_urls = String::from_iter(
        nodes
            .iter()
            .map(|it| format!(" --node-url {}", it.sandbox.url())),
    );
    let runbook = read("docs/recover.md");
    let (_, simplest) = runbook.split_once("### The simplest case").unwrap();
    let restore = after(simplest, "$ elysiactl ");

    run(&main, "config init --output s3://my-bucket/weaviate");
    run(
        &main,
        &format!(
            "col backup --all -o s3://my-bucket/weaviate --activate-tenants --with-access --resume --verify --keep-last 7{node_urls}"
        ),
    );
    main.store().fill("Article", 5, 4, 2);
    run(&main, &format!("col backup{node_urls}"));
    let prune = "backups prune --from s3://my-bucket/weaviate --keep-last 1 --force";
    run(&main, prune);
    run(&spare, "backups drill --from s3://my-bucket/weaviate");
    run(&main, "status --max-drill-age 8d");
    run(
        &spare,
        &format!("{restore} --with-access --new-keys-to keys.json"),
    );
    for name in ["Article", "Shop"] {
        assert_eq!(spare.store().dump(name), main.store().dump(name));
    }
}

#[test]
#[ignore = "thorough"]
fn the_routine_in_a_folder_has_no_warning() {
    assert_routine_warns_only(&[], "FOLDER", "1.41.3", 1);
}

#[test]
#[ignore = "thorough"]
fn the_routine_in_a_bucket_warns_only_that_cron_lacks_the_credentials() {
    let expected = ["cron has none of this shell's variables"];
    assert_routine_warns_only(&expected, &format!("s3://{BUCKET}/weaviate"), "1.41.3", 1);
}

/// An old cluster needs the addresses of its nodes. The spare one has none, and so compares its replicas slowly.
#[test]
#[ignore = "thorough"]
fn the_routine_on_an_old_cluster_warns_only_of_slow_reads() {
    let expected = ["takes a request for each object"];
    assert_routine_warns_only(&expected, "FOLDER", "1.32.0", 3);
}
