//! The first advice that a new operator gets works when it is followed.

use std::path::Path;

use elysiactl::sandbox::{Activity, sample_id};
use jiff::SignedDuration;
use jiff::civil::DateTime;
use serde_json::json;
use support::program::{Exit, Moment, World};

use super::{create_with_tenants, filled, hint, printed, send, use_profile};

const WRITE: (&str, &str) = ("POST", "/v1/batch/objects");
const DELETE: (&str, &str) = ("DELETE", "/v1/batch/objects");

/// Kills the command at the third of these requests, and returns the id of its job.
fn interrupt(world: &World, words: &str, request: (&str, &str)) -> String {
    let slowly = format!("{words} --batch-size 1 --workers 1");
    world.run_killed(&slowly, 3, request, Moment::After);
    world.unfinished().unwrap()
}

/// A backup of `Document`, and of `Chunk`, whose tenant `globex` refers to three documents. The tenant is deleted.
/// `backups` are the commands that save them.
fn deleted_customer(backups: &[&str]) -> World {
    let world = filled(&["Document"]);
    let of = json!({"name": "of", "dataType": ["Document"]});
    let schema = json!({"class": "Chunk", "vectorizer": "none", "properties": [of], "multiTenancyConfig": {"enabled": true}});
    send(&world, "POST", "schema", &schema);
    world.store().add_tenant("Chunk", "globex", Activity::Hot);
    let objects = Vec::from_iter((0..3).map(|nth| {
        let beacon = format!("weaviate://localhost/Document/{}", sample_id("Document", 1, nth));
        let id = sample_id("Chunk", 1, nth);
        json!({"class": "Chunk", "id": id, "tenant": "globex", "properties": {"of": [{"beacon": beacon}]}})
    }));
    send(
        &world,
        "POST",
        "batch/objects",
        &json!({"objects": objects}),
    );
    for backup in backups {
        world.run(backup).succeeds();
    }
    world.store().remove_tenant("Chunk", "globex");
    world
}

/// Deletes two documents that the customer refers to, and one other.
fn delete_documents(world: &World) {
    for nth in [0, 1, 7] {
        let id = sample_id("Document", 1, nth);
        world.store().put("Document", "", id, None);
    }
}

/// The path of the only archive of a collection.
fn only_archive(world: &World, collection: &str) -> String {
    let mut names = world.archives("backups");
    names.retain(|it| it.starts_with(collection));
    assert_eq!(names.len(), 1, "{names:?}");
    format!("backups/{}", names[0])
}

/// Runs a `restore` of the customer that lacks documents, and then the two commands that it prints, in their order.
#[track_caller]
fn restore_and_follow_advice(world: &World, restore: &str) {
    let said = world.run(restore).exits(Exit::Incomplete).stderr;
    let (_, advice) = said.split_once("`Document` lacks objects").expect(&said);
    let documents = printed(advice, "col restore");
    let retry = printed(advice, "col restore --retry-rejects");

    world.run(&format!("{documents} --force")).succeeds();
    assert_eq!(world.store().count("Document"), 9);
    let retried = world.run(&retry).succeeds();
    retried.assert_has_words("references are now complete in 2 objects");
}

const RESTORE_CUSTOMER: &str =
    "col restore --latest Chunk --tenant globex --merge --on-conflict skip --force";

#[test]
fn missing_shared_objects_are_restored_before_the_retry() {
    let world = deleted_customer(&["col backup Chunk", "col backup Document"]);
    delete_documents(&world);
    restore_and_follow_advice(&world, RESTORE_CUSTOMER);
    world.run("col verify latest:Chunk --live").succeeds();
}

#[test]
fn missing_shared_objects_do_not_come_from_a_backup_after_their_deletion() {
    let world = deleted_customer(&["col backup --all"]);
    let chunks = only_archive(&world, "Chunk");
    delete_documents(&world);
    world.run("col backup Document").succeeds();
    let restore = format!("{RESTORE_CUSTOMER} --use-archive {chunks}");
    restore_and_follow_advice(&world, &restore);
}

#[test]
fn without_an_archive_of_the_shared_objects_their_time_and_place_are_left_open() {
    let world = deleted_customer(&["col backup Chunk"]);
    delete_documents(&world);
    let ended = world.run(RESTORE_CUSTOMER).exits(Exit::Incomplete);
    ended.assert_has_words("col restore Document --at <TIME> --from <DEST> --merge");
}

#[test]
fn a_customer_whose_shared_objects_exist_needs_no_other_restore() {
    let world = deleted_customer(&["col backup --all"]);
    let ended = world.run(RESTORE_CUSTOMER).succeeds();
    assert!(!ended.has("`Document` lacks objects"), "{ended:#?}");
}

#[test]
fn a_time_with_seconds_gets_no_warning_of_a_backup_that_began_after_it() {
    let world = filled(&["Lamps"]);
    world.run("col backup Lamps").succeeds();
    let archive = only_archive(&world, "Lamps");
    let started = DateTime::strptime("backups/Lamps_full_%Y%m%d_%H%M%S.json", &archive).unwrap();
    let warns = |time: DateTime| {
        let ended = world.run(&format!("col restore Lamps --name Copy --at {time}"));
        ended.exits(Exit::NotFound).has("to use it, pass --at")
    };
    assert!(warns(started));
    // In the first second of a minute, the time is that of a list.
    assert_eq!(
        warns(started - SignedDuration::from_secs(1)),
        started.second() == 1
    );
}

#[test]
fn the_dry_run_of_a_resume_names_its_job() {
    let world = filled(&["Article"]);
    world.run("col backup Article").succeeds();
    let restore = "col restore --latest Article --name R";
    let job = interrupt(&world, restore, WRITE);
    let plan = world
        .run(&format!("{restore} --resume --dry-run"))
        .succeeds();
    plan.assert_has_words(&format!("continues job {job}, at least"));
    assert!(!plan.has("--merge"), "{plan:#?}");
}

#[test]
fn verify_without_an_argument_notices_missing_archives() {
    let world = filled(&["Lamps", "Orders"]);
    world.run("col backup --all -o n").succeeds();
    let mut archives = world.archives("n").into_iter();
    let orders = archives.find(|it| it.starts_with("Orders")).unwrap();
    std::fs::remove_file(world.path().join("n").join(orders)).unwrap();
    let checked = world.run("col verify --from n").exits(Exit::Difference);
    checked.assert_says("no older archive is left");

    let backup = |label: &str| {
        let command = format!("col backup Lamps -o shared --cluster-label {label}");
        world.run(&command).succeeds().path()
    };
    backup("one");
    backup("two");
    let newest = backup("one");
    world.run("col verify --from shared").succeeds();
    std::fs::remove_file(world.path().join(newest)).unwrap();
    let checked = world
        .run("col verify --from shared")
        .exits(Exit::Difference);
    checked.assert_says("the newest archive of `Lamps` is lost");
}

#[test]
fn verify_without_an_argument_checks_the_newest_archive_of_each_collection() {
    let world = filled(&["Lamps", "Orders"]);
    use_profile(&world, "keep_last = 5");
    world.run("col backup").succeeds();
    let newest = world.run("col backup Lamps").succeeds().path();
    let advice = hint(&world, "backups check --read-data", Exit::Usage);
    let verify = printed(&advice, "col verify");
    let checked = world.run(&verify).succeeds();
    checked
        .assert_has(newest.to_str().unwrap())
        .assert_has("Orders_full");
    assert_eq!(checked.stdout.matches("verdict").count(), 2, "{checked:#?}");

    // The only archive of a collection must not be passed over if it cannot be opened.
    let orders = world
        .archives("n")
        .into_iter()
        .find(|it| it.starts_with("Orders"));
    std::fs::write(world.path().join("n").join(orders.unwrap()), "damaged").unwrap();
    world
        .run(&verify)
        .exits(Exit::Difference)
        .assert_has("Lamps_full");
    world.run("col verify --reseal").exits(Exit::Usage);
    std::fs::create_dir(world.at("empty")).unwrap();
    world.run("col verify --from empty").exits(Exit::NotFound);
}

#[test]
fn an_empty_list_of_archives_is_refused() {
    let world = filled(&["Lamps"]);
    std::fs::write(world.path().join("list"), "# nothing\n").unwrap();
    for command in ["col verify @list", "col restore @list --resume"] {
        let refused = world.run(command).exits(Exit::Usage);
        refused.assert_says("the list of archives is empty");
    }
}

#[test]
fn a_pattern_skips_pruned_archives_but_no_unfinished_one() {
    let world = filled(&["Lamps"]);
    let backup = "col backup Lamps -o n --format jsonl";
    world.run(backup).succeeds();
    let kept = world.run(backup).succeeds().path();
    world
        .run("backups prune --from n --keep-last 1 --force")
        .succeeds();
    let checked = world.run("col verify n/*").succeeds();
    checked.assert_says("skipped: 1 archive that a prune has marked as deleted");

    world.run(backup).succeeds();
    std::fs::remove_file(world.path().join(kept).join("manifest.json")).unwrap();
    world.run("col verify n/*").exits(Exit::Difference);
}

/// A server with `Lamps`, and with `Chunk_v1`, which has two tenants and the alias `Chunk`.
fn with_alias() -> World {
    let world = filled(&["Lamps"]);
    create_with_tenants(&world, "Chunk_v1", &["north", "south"]);
    world.store().add_alias("Chunk", "Chunk_v1");
    world
}

#[test]
fn ls_and_show_know_aliases() {
    let world = with_alias();
    let table = world.run("col ls").succeeds();
    table
        .assert_has_words("vectors aliases")
        .assert_has(" Chunk\n");
    let rows = world.run("col ls Chunk --json").succeeds().json();
    assert_eq!(rows[0]["collection"], "Chunk_v1");
    assert_eq!(rows[0]["aliases"], json!(["Chunk"]));
    assert!(!world.run("col ls Lamps").succeeds().has("aliases"));
    world.run("col ls Chun?").exits(Exit::NotFound);
    let shown = world.run("col show Chunk --json").succeeds();
    assert!(shown.json().iter().any(|it| it["collection"] == "Chunk_v1"));
}

#[test]
fn archives_show_their_aliases_and_tenants() {
    let world = with_alias();
    world
        .store()
        .set_activity("Chunk_v1", "south", Activity::Cold);
    for (from, flags) in [("one", ""), ("two", "--format jsonl --differential")] {
        let backup = format!("col backup Chunk_v1 -o {from} --activate-tenants {flags}");
        world.run(&backup).succeeds();
        world.run(&backup).succeeds();
        let listed = world.run(&format!("backups ls Chunk --from {from}"));
        listed.succeeds().assert_has("Chunk_v1");
        let shown = world
            .run(&format!("backups show latest -v --from {from}"))
            .succeeds();
        shown.assert_has_words("aliases Chunk tenant north 3 objects tenant south 3 objects");
    }
    world
        .run("backups ls Other --from one")
        .exits(Exit::NotFound);

    let partial = world.run("col backup Chunk_v1 --skip-inactive").path();
    let shown = world.run(&format!("backups show {} -v --json", partial.display()));
    let lines = shown.succeeds().json();
    let line = lines.iter().find(|it| it["type"] == "backup").unwrap();
    let tenants = json!([{"name": "north", "objects": 3}, {"name": "south", "objects": null}]);
    assert_eq!(line["tenants"], tenants);
}

#[test]
fn a_backup_of_another_address_says_that_the_profile_does_not_apply() {
    let world = filled(&["Lamps"]);
    use_profile(&world, "keep_last = 1");
    let note = "the profile's backup settings do not apply";
    assert!(!world.run("col backup Lamps").succeeds().has(note));
    let url = world.sandbox.url().replace("127.0.0.1", "localhost");
    let ended = world
        .run(&format!("col backup Lamps --url {url}"))
        .succeeds();
    ended
        .assert_has_words(note)
        .assert_has_words(&format!("the command uses {url}"));
}

/// The lines of all pages in this folder and below it.
fn lines_of_pages(folder: &Path) -> Vec<String> {
    let mut lines = Vec::new();
    for path in std::fs::read_dir(folder)
        .unwrap()
        .map(|it| it.unwrap().path())
    {
        if path.is_dir() {
            lines.extend(lines_of_pages(&path));
        } else if path.extension().is_some_and(|it| it == "md") {
            lines.extend(
                std::fs::read_to_string(path)
                    .unwrap()
                    .lines()
                    .map(str::to_owned),
            );
        }
    }
    lines
}

#[test]
fn the_manual_brings_a_tenant_back_without_undoing_edits() {
    let mut lines = lines_of_pages(&Path::new(env!("CARGO_MANIFEST_DIR")).join("docs"));
    lines.retain(|it| it.contains("--all --tenant north --merge"));
    assert!(!lines.is_empty());
    lines.retain(|it| !it.contains("--on-conflict skip"));
    assert_eq!(lines, [""; 0]);
}

#[test]
fn prune_says_which_rules_apply() {
    let world = filled(&["Lamps"]);
    let help = world.run("backups prune --help").succeeds();
    help.assert_has_words("the profile's rules apply too");
    world.run("col backup Lamps").succeeds();
    let plan = world
        .run("backups prune --keep-within 5m --dry-run")
        .succeeds();
    plan.assert_has_words("archives are kept for months");
}

#[test]
fn an_offered_job_says_that_it_replaces_or_deletes() {
    let replace = "col restore --latest Article --replace --force";
    for (words, request, slip, remark) in [
        (
            replace,
            WRITE,
            "col restore --resume",
            "(it replaces objects, and deletes",
        ),
        (
            "col clear Article --method by-id --force",
            DELETE,
            "col clear --resume",
            "(it deletes objects)",
        ),
    ] {
        let world = filled(&["Article"]);
        world.run("col backup Article").succeeds();
        world.store().fill("Article", 10, 4, 2);
        for nth in 0..5 {
            world
                .store()
                .put("Article", "", sample_id("Article", 1, nth), None);
        }
        let job = interrupt(&world, words, request);
        world.run(&format!("{slip} {job}")).assert_has_words(remark);
        world.run("status").assert_has_words(remark);
    }

    let world = filled(&["Article"]);
    world.run("col backup Article").succeeds();
    let job = interrupt(&world, "col restore --latest Article --name R", WRITE);
    let advice = hint(
        &world,
        &format!("col restore --resume {job}"),
        Exit::NotFound,
    );
    assert!(advice.contains("is unfinished; to continue"), "{advice}");
}
