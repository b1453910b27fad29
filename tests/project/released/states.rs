//! Runs, checkpoints, partitioned jobs and standbys of `91d56b5f` continue, a checkpoint of `5044785b` with packs, and a
//! run of `17170989` that began in the middle of its list.

use std::path::PathBuf;

use serde_json::{Value, json};
use support::program::{Ended, Exit, World, start};

use crate::released::jobs::replacements;
use crate::released::{Collection, entries, id, read, released, server, unpack};

/// As in `record.py`.
pub const ROOT_LENGTH: usize = 120;

/// The files and the server that a command of the release has left.
struct Recorded {
    world: World,
    root: PathBuf,
    words: String,
}

impl Recorded {
    fn named(name: &str) -> Recorded {
        Recorded::of_release("91d56b5f", name)
    }

    fn of_release(release: &str, name: &str) -> Recorded {
        let folder = released(release).join("states").join(name);
        let world = server(&folder.join("server.json"));
        let collections = Collection::all_in(&folder.join("server.json"));
        for collection in &collections {
            for objects in &collection.objects {
                objects.set_times(&world, collection.name(), objects.created);
            }
        }
        let root = format!("{:_<ROOT_LENGTH$}", world.at("_"));
        let mut replacements = replacements(&world, &collections);
        replacements.insert(0, ("{root}".to_owned(), root.clone()));
        let root = PathBuf::from(root);
        let words = read(&folder.join("command.txt"));
        unpack(&folder.join("files"), &root, &replacements);
        Recorded { world, root, words }
    }

    fn run(&self, words: &str) -> Ended {
        let mut command = self.world.command(words);
        command
            .current_dir(&self.root)
            .env("XDG_STATE_HOME", self.root.join("state"));
        start(command).wait()
    }

    /// Continues the run by its command, which must recognise it. Hashes of an address or a path are computed again, as the
    /// release did and from the options that it wrote. The hash of the options of a clear stays as it is.
    fn continue_run(&self) {
        let runs = || entries(&self.root.join("state/elysiactl/runs"));
        let folder = runs().into_iter().find(|it| it.is_dir()).unwrap();
        let file =
            |name: &str| -> Value { serde_json::from_str(&read(&folder.join(name))).unwrap() };
        let hash = |of: &Value| json!(blake3::hash(of.to_string().as_bytes()).to_hex()[..32]);
        let mut run = file("run.json");
        let request = file("request.json");
        let mut backup = request["work"]["backup"][0].clone();
        let names = request["selector"].is_null().then_some(&run["collections"]);
        run["key"] = hash(&json!([
            run["kind"],
            run["address"],
            backup["destination"],
            request["selector"],
            names
        ]));
        if !backup.is_null() {
            backup["collection"].take();
            run["options"] = hash(&backup);
        }
        std::fs::write(folder.join("run.json"), run.to_string()).unwrap();
        let ended = self.run(&format!("{} --resume", self.words)).succeeds();
        assert_eq!(file("run.json")["exit_code"], 0, "{ended:#?}");
        assert_eq!(runs().iter().filter(|it| it.is_dir()).count(), 1);
    }

    fn assert_is_archived(&self, name: &str) {
        self.run(&format!(
            "col restore latest:{name} --from out --name {name}Copy"
        ))
        .succeeds();
        self.world.assert_equal(name, &format!("{name}Copy"));
    }
}

#[test]
fn a_run_of_backups_is_recognised_by_its_released_hash() {
    let recorded = Recorded::named("backup-run");
    recorded.continue_run();
    recorded.assert_is_archived("Article");
    recorded.assert_is_archived("Author");
}

#[test]
fn a_run_of_clears_is_recognised_by_its_released_hash() {
    let recorded = Recorded::named("clear-run");
    recorded.continue_run();
    let store = recorded.world.store();
    assert_eq!(store.count("Article") + store.count("Author"), 0);
}

#[test]
fn a_run_keeps_the_collection_that_it_began_with() {
    let recorded = Recorded::of_release("17170989", "turned-run");
    let ended = recorded.run("jobs resume 0282c3b8").succeeds();
    let results = ended.stderr.split("done: backup of `").skip(1);
    let order = Vec::from_iter(results.filter_map(|it| it.split('`').next()));
    assert_eq!(order, ["Author", "Book", "Article"], "{ended:#?}");
    recorded.assert_is_archived("Author");
}

#[test]
fn a_job_continues_from_its_checkpoint() {
    let recorded = Recorded::named("checkpoint");
    let ended = recorded.run(&format!("{} --resume --json", recorded.words));
    assert_eq!(
        ended.succeeds().json().pop().unwrap()["jobs"][0]["resumed"],
        true
    );
    recorded.world.assert_equal("Article", "Copy");
}

#[test]
#[ignore = "thorough"]
fn a_restore_of_many_collections_continues_from_its_packs() {
    let recorded = Recorded::of_release("5044785b", "packs");
    // The packs keep the time of their recording, and only its id continues a restore that is over a week old.
    let by_id = "jobs resume 4de433b7";
    let again = format!("{} --resume", recorded.words);
    let refused = recorded.run(&again).exits(Exit::Mismatch);
    assert!(refused.stderr.contains(by_id), "{refused:#?}");

    let ended = recorded.run(&format!("{by_id} --checkpoint shared --json"));
    assert_eq!(
        ended.succeeds().json().pop().unwrap()["jobs"][0]["resumed"],
        true
    );
    for number in 1..=32 {
        let objects = recorded.world.store().dump(&format!("Shelf{}", number - 1));
        assert_eq!(Vec::from_iter(objects.iter().map(|it| it.id)), [id(number)]);
    }
}

#[test]
fn a_partitioned_job_is_finished_by_its_missing_share() {
    let recorded = Recorded::named("partitioned");
    let words = recorded.words.replace("0/2", "1/2");
    recorded
        .run(&format!("{words} --resume-within 36500d"))
        .succeeds();
    recorded
        .run("jobs finish --run-id night --checkpoint shared")
        .succeeds();
    recorded.assert_is_archived("Article");
}

#[test]
fn a_standby_gets_only_what_has_changed() {
    let recorded = Recorded::named("standby");
    recorded.world.store().put("Article", "", id(1), None);
    let ended = recorded.run(&recorded.words).succeeds();
    assert!(
        ended.stderr.contains("0 objects copied, 1 deleted"),
        "{ended:#?}"
    );
    recorded.world.assert_equal("Article", "Copy");
}
