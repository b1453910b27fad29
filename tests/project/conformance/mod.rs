//! Checks that the sandbox answers recorded requests like the real server.
//!
//! Each file in `tests/data/transcripts` is one session, which is replayed on a new sandbox with the settings
//! of its profile. A small set of our own exchanges in `exchanges` is replayed too, in the quick
//! tier. The status, the content type, selected headers and the body are compared: numbers by
//! value, and vectors also as text. For gRPC calls, the code, its text and the message are compared. The messages are
//! decoded with a separate table of fields, which does not use code of the sandbox.

#![allow(clippy::print_stdout)] // the numbers of replayed exchanges are what a reader of this test wants to see

mod calls;
mod canonical;
mod client;
mod compare;
mod detection;
mod mangled;
mod recording;
mod replicas;
mod session;

use std::path::Path;

use canonical::Canonical;
use compare::{difference, erase};
use elysiactl::sandbox::{Settings, Store};
use recording::{Exchange, settings};
use serde_json::Value;
use session::{Outcome, parts, replay, replay_over};

/// The minimum number of replayed exchanges; with fewer, this test fails.
const REPLAYED: usize = 1398;

#[test]
#[ignore = "thorough"]
fn the_sandbox_answers_the_recorded_exchanges_as_the_real_server_did() {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/data/transcripts");
    let manifest = std::fs::read_to_string(folder.join("manifest.json")).expect("the recordings");
    let manifest: Value = serde_json::from_str(&manifest).expect("manifest.json is JSON");
    let files = manifest["files"]
        .as_object()
        .expect("manifest.json names files");
    let mut total = Outcome::default();
    let mut recorded = 0;
    for (file, entry) in files {
        let settings = settings(&[&manifest["environment"], &entry["environment"]]);
        let name = file.trim_end_matches(".jsonl");
        let text =
            std::fs::read_to_string(folder.join(file)).expect("a file of the manifest can be read");
        let count = text.lines().count();
        let outcome = replay(name, &text, settings);
        println!(
            "{name}: replayed {} of {count} recorded exchanges{}",
            outcome.replayed,
            left_out(&outcome)
        );
        recorded += count;
        total.add(outcome);
    }
    println!(
        "replayed {} of {recorded} recorded exchanges{}",
        total.replayed,
        left_out(&total)
    );
    assert!(
        total.failures.is_empty(),
        "{} exchanges differ:\n{}",
        total.failures.len(),
        total.failures.join("\n")
    );
    assert!(
        total.replayed >= REPLAYED,
        "only {} exchanges were replayed, not {REPLAYED}",
        total.replayed
    );
}

#[test]
fn the_sandbox_answers_exchanges_of_our_own() {
    let without_graphql = Settings {
        graphql: false,
        ..Settings::default()
    };
    let sessions = [
        (
            "basics",
            include_str!("exchanges/basics.jsonl"),
            Settings::default(),
        ),
        (
            "calls",
            include_str!("exchanges/calls.jsonl"),
            Settings::default(),
        ),
        (
            "references",
            include_str!("exchanges/references.jsonl"),
            Settings::default(),
        ),
        (
            "no_graphql",
            include_str!("exchanges/no_graphql.jsonl"),
            without_graphql,
        ),
    ];
    for (name, text, settings) in sessions {
        let outcome = replay(name, text, settings);
        let count = text.lines().count();
        println!(
            "{name}: replayed {} of {count} exchanges of our own",
            outcome.replayed
        );
        assert_eq!(outcome.replayed, count);
        assert!(
            outcome.failures.is_empty(),
            "{}",
            outcome.failures.join("\n")
        );
    }
}

/// `tests/scripts/unloaded.py --record` has recorded these on Weaviate 1.39.
#[test]
fn the_sandbox_answers_like_a_server_with_a_damaged_shard() {
    for (text, is_lazy) in [
        (include_str!("exchanges/no_index.jsonl"), false),
        (include_str!("exchanges/unloaded_shard.jsonl"), true),
    ] {
        let store = Store::new();
        let definition =
            serde_json::json!({"class": "Crate", "multiTenancyConfig": {"enabled": true}});
        store.create(&definition).unwrap();
        for tenant in ["east", "west"] {
            store.add_tenant("Crate", tenant, elysiactl::sandbox::Activity::Hot);
        }
        store.damage("Crate", "west", is_lazy);
        let outcome = replay_over("damaged", text, Settings::default(), store);
        assert!(
            outcome.failures.is_empty(),
            "{}",
            outcome.failures.join("\n")
        );
        assert_eq!(outcome.replayed, text.lines().count());
    }
}

/// `tests/scripts/record_exchanges.py` has recorded these on Weaviate 1.41.3.
#[test]
fn the_sandbox_knows_roles_users_and_vector_searches() {
    let with_roles = Store::new();
    with_roles.enable_roles();
    let sessions = [
        ("access", include_str!("exchanges/access.jsonl"), with_roles),
        (
            "no_access",
            include_str!("exchanges/no_access.jsonl"),
            Store::new(),
        ),
        (
            "nearest",
            include_str!("exchanges/nearest.jsonl"),
            Store::new(),
        ),
    ];
    let mut total = Outcome::default();
    for (name, text, store) in sessions {
        total.add(replay_over(name, text, Settings::default(), store));
    }
    assert!(total.failures.is_empty(), "{}", total.failures.join("\n"));
    assert!(total.replayed > 30, "{}", total.replayed);
}

#[test]
#[ignore = "thorough"]
fn recorded_calls_read_as_their_recorded_form() {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/data/transcripts");
    let files = std::fs::read_dir(folder).expect("the recordings");
    let canonical = Canonical::new();
    for file in files.map(|file| file.expect("a file").path()) {
        let text = std::fs::read_to_string(&file).expect("a recording can be read");
        if file.extension().is_none_or(|kind| kind != "jsonl") {
            continue;
        }
        for line in text.lines().filter(|line| line.contains("\"grpc\"")) {
            let exchange: Exchange = serde_json::from_str(line).expect("an exchange");
            let (request, response) = exchange.call();
            let Some(base64) = response["base64"].as_str() else {
                continue;
            };
            let read = canonical.reply(&request.method, &calls::decode(base64));
            let found = difference(&response["message"], &read, &mut Vec::new(), &[]);
            assert_eq!(found, None, "{} {}", file.display(), exchange.seq);
        }
    }
}

fn left_out(outcome: &Outcome) -> String {
    match outcome.left_out {
        0 => String::new(),
        count => format!(", left out: {count}"),
    }
}

impl Exchange {
    fn erase_volatile(&self, side: &mut Value) {
        self.volatile
            .iter()
            .for_each(|path| erase(side, &parts(path)));
    }
}
