//! Marks, notes of archives and JSON members that `9c684dd9` was the first release to store.

use serde_json::{Value, json};
use support::program::{Ended, Exit, World};

use crate::released::jobs::KilledJob;
use crate::released::remains::recorded_by;
use crate::released::{entries, id, read, released};

const RELEASE: &str = "9c684dd9";
const PRUNE: &str = "backups prune --from vault --keep-last 1 --force";

fn killed(name: &str) -> KilledJob {
    KilledJob::of(&released(RELEASE).join("findings").join(name))
}

fn resume(job: &KilledJob) -> Ended {
    job.world.run(&format!("jobs resume {}", job.id))
}

/// The body of the server's reply.
fn send(world: &World, method: &str, path: &str, body: &Value) -> Value {
    let path = format!("/v1/{path}");
    let body = if body.is_null() {
        String::new()
    } else {
        body.to_string()
    };
    let reply = support::send(world.sandbox.addr(), method, &path, &body);
    assert!(reply.starts_with("HTTP/1.1 20"), "{reply}");
    let (_, body) = reply.split_once("\r\n\r\n").unwrap();
    serde_json::from_str(body).unwrap_or_default()
}

/// True if the object was written with this spelling of its id, which only a filter shows.
fn has_id(world: &World, collection: &str, spelled: &str) -> bool {
    let filter = json!({"path": ["id"], "operator": "ContainsAny", "valueTextArray": [spelled]});
    let body = json!({"dryRun": true, "match": {"class": collection, "where": filter}});
    send(world, "DELETE", "batch/objects", &body)["results"]["matches"] == 1
}

/// The seals of these documents cover `options.include_data`.
#[test]
fn released_documents_are_restored_with_the_spelling_of_their_ids() {
    let world = recorded_by(RELEASE, "documents");
    for (name, spelled) in [
        ("Upper", "00000000-0000-0000-0000-00000000000A"),
        ("Bare", "0000000000000000000000000000000a"),
        ("UpperBare", "0000000000000000000000000000000A"),
    ] {
        world.run(&format!("col restore in/{name}.json")).succeeds();
        assert!(has_id(&world, name, spelled), "{name}");
    }
    world.run("col restore in/Schema.json").succeeds();
    assert!(world.store().definition("Article").is_some());
    assert_eq!(world.store().count("Article"), 0);
}

/// This server has the usual spelling, so only the job knows the other one.
#[test]
fn a_released_backup_remembers_the_spelling_of_its_ids() {
    let job = killed("spelled");
    let archive = resume(&job).succeeds().path();
    let text = read(&job.world.path().join(archive));
    assert!(text.contains("\"spelling of ids: upper case\""), "{text}");
}

/// The first of two encrypted archives has a vector that was then dropped, and that loss was accepted.
#[test]
fn a_released_archive_with_a_dropped_vector_stays_unless_it_is_marked_as_released() {
    let key = read(&released("91d56b5f/differentials/test.key"));
    let recipient = key.split_whitespace().find(|it| it.starts_with("age1"));
    let backup = format!(
        "col backup Memo -o vault --cluster-label example --encrypt-to {}",
        recipient.unwrap()
    );
    for is_marked in [true, false] {
        let world = recorded_by(RELEASE, "dropped");
        for path in entries(&world.path().join("vault")) {
            if !is_marked && path.extension().is_some_and(|it| it == "released") {
                std::fs::remove_file(path).unwrap();
            }
        }
        // With another hash of its name, the remaining vector would seem to be dropped after the second archive.
        world.run(&backup).succeeds();
        let archives = world.archives("vault");
        let expected = &archives[usize::from(!is_marked)..2];
        let deleted = world.run(PRUNE).succeeds().stdout;
        assert_eq!(Vec::from_iter(deleted.lines()), expected);
    }
}

/// A prune reads only the summaries of these archives, because they have many tenants.
#[test]
#[ignore = "thorough"]
fn released_summaries_show_a_dropped_vector() {
    let world = recorded_by(RELEASE, "summarised");
    let before = world.archives("vault");
    assert_eq!(before.len(), 2);
    world.run(PRUNE).succeeds();
    assert_eq!(world.archives("vault"), before);
}

/// `Article` had 14 objects, was created again with 9, and has 6. The archive with 9 is pruned.
#[test]
fn later_counts_are_not_compared_with_an_archive_that_a_release_has_spared() {
    let world = recorded_by(RELEASE, "spared");
    world
        .run("status --from vault --cluster-label example --max-age 36500d")
        .succeeds();
    world.run(PRUNE).succeeds();
    assert_eq!(world.archives("vault").len(), 2);
}

/// The last run has saved `Author`, too.
#[test]
fn a_collection_that_a_release_has_retired_is_not_expected() {
    let world = recorded_by(RELEASE, "retired");
    world
        .run("col restore --all --from vault --name-suffix Copy")
        .succeeds();
    world.assert_equal("Article", "ArticleCopy");
}

#[test]
fn a_released_restore_stays_incomplete_without_its_roles_which_keep_their_limits() {
    let job = killed("without-roles");
    let world = &job.world;
    world.store().enable_roles();
    world.store().enable_licence();
    resume(&job)
        .exits(Exit::Incomplete)
        .assert_says("the target lacks roles or users");
    job.assert_is_finished();

    world
        .run("col restore --from vault --run latest --exclude * --with-access --new-keys-to keys.json")
        .succeeds();
    let role = send(world, "GET", "authz/roles/shop", &Value::Null);
    assert_eq!(role["permissions"][0]["data"]["collection"], "Art..*");
    let user = send(world, "GET", "users/db/guest", &Value::Null);
    assert_eq!(user["expiresAt"], "2999-01-02T03:04:05.678Z");
}

#[test]
fn a_released_backup_with_an_unreadable_limit_still_deletes_no_archive() {
    let job = killed("unreadable-limit");
    resume(&job)
        .exits(Exit::Incomplete)
        .assert_says("this backup deletes no old archives");
    assert_eq!(job.world.archives("vault").len(), 2);
}

/// The change was undone before the kill.
#[test]
fn a_released_restore_still_names_the_change_of_the_schema_that_it_has_accepted() {
    let job = killed("changed-schema");
    resume(&job)
        .succeeds()
        .assert_says("the schema was changed during the job");
    job.assert_is_finished();
}

/// Only the first row of the file has `shelf`. The last row equals its object in all else.
#[test]
fn a_released_merge_remembers_the_properties_that_other_rows_name() {
    let job = killed("named");
    let world = &job.world;
    let path = format!("objects/Article/{}", id(14));
    let shelved = json!({"class": "Article", "properties": {"shelf": "low"}});
    send(world, "PATCH", &path, &shelved);
    resume(&job).exits(Exit::Incomplete);
    let object = send(world, "GET", &path, &Value::Null);
    assert_eq!(object["properties"]["shelf"], "low");
}

/// Each sync has deleted the object 1 and created 91. One has met a restart, and the other's uptime proves one.
#[test]
fn a_released_sync_repeats_the_writes_that_a_power_cut_has_undone() {
    for name in ["met-outage", "unconfirmed"] {
        let job = killed(name);
        let store = job.world.store();
        let mut deleted = (*store.object("Copy", "", id(2)).unwrap()).clone();
        deleted.updated -= 1_000;
        deleted.created = deleted.updated;
        store.put("Copy", "", id(1), Some(deleted));
        store.put("Copy", "", id(91), None);
        resume(&job).succeeds();
        job.world.assert_equal("Article", "Copy");
    }
}
