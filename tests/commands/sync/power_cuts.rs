//! A power cut of the standby's server undoes writes of a later sync. The sync copies them again, and blames nobody.

use elysiactl::sandbox::{Fault, Rule, When};
use serde_json::json;
use support::program::{Exit, Moment};

use crate::sync::sites::{Sites, delete, update};

const BATCH: (&str, &str) = ("POST", "/v1/batch/objects");
const SMALL: &str = "--batch-size 5";
const LOST: &str = "has lost the last change of";

/// A standby whose source has since edited 10 objects, deleted 2 and added 10.
fn sites_with_changes() -> Sites {
    let sites = Sites::synced(30, &[]);
    let source = sites.source.store();
    let objects = source.dump("Article");
    for object in &objects[..10] {
        update(source, object, &json!({"title": "new"}), 1);
    }
    objects[10..12].iter().for_each(|it| delete(source, it));
    source.fill("Article", 10, 4, 2);
    sites.pass_time();
    sites
}

/// Returns an action that starts the standby's server from the files that it has now.
fn power_cut(sites: &Sites, shows_restart: bool) -> impl FnOnce() + Send + use<> {
    let store = sites.standby.store().clone();
    let files = store.snapshot();
    move || {
        store.restore(&files);
        if shows_restart {
            store.crash(1);
        }
    }
}

fn cut_connection_at_batch(sites: &Sites, number: u64) {
    let cut = Rule::new(
        BATCH.0,
        BATCH.1,
        When::Nth(number..=number),
        Fault::ResetBefore,
    );
    sites.standby.sandbox.faults().add(cut);
}

#[test]
fn a_sync_copies_again_what_a_power_cut_has_undone() {
    // The outage shows in the server's uptime, or only in a failed request.
    for shows_restart in [true, false] {
        let sites = sites_with_changes();
        let cut = power_cut(&sites, shows_restart);
        sites.standby.at_request(3, BATCH, cut);
        if !shows_restart {
            cut_connection_at_batch(&sites, 3);
        }
        sites.sync(SMALL).succeeds().assert_has(LOST);
        sites.assert_equal("Article", "after the power cut");
        sites.sync_without_writes("", Exit::Done, "0 objects copied, 0 deleted");
    }
}

#[test]
#[ignore = "thorough"]
fn the_sync_after_a_killed_one_copies_again_what_a_power_cut_has_undone() {
    let sites = sites_with_changes();
    let cut = power_cut(&sites, true);
    let words = sites.words("Article", SMALL);
    sites.standby.run_killed(&words, 4, BATCH, Moment::Before);
    cut();
    sites.sync("--dry-run").succeeds();
    sites.sync("").succeeds().assert_has(LOST);
    sites.assert_equal("Article", "after the power cut");
}

#[test]
#[ignore = "thorough"]
fn an_earlier_update_time_is_no_write_of_an_application() {
    let sites = Sites::synced(30, &["a", "b"]);
    let standby = sites.standby.store();
    let object = &standby.dump("Article")[0];
    update(standby, object, &json!({"title": "old"}), -1);
    let plan = &sites.sync("--dry-run --json").succeeds().json()[0];
    assert_eq!(plan["objects_to_compare"], 1, "{plan}");
    sites.sync("").succeeds().assert_has("1 object copied");
    sites.assert_equal("Article", "");
}

#[test]
#[ignore = "thorough"]
fn an_orderly_restart_is_no_fault_and_excuses_no_application() {
    for write in ["none", "edit", "deletion"] {
        let sites = sites_with_changes();
        let standby = sites.standby.store().clone();
        let untouched = standby.dump("Article")[29].clone();
        cut_connection_at_batch(&sites, 3);
        sites.standby.at_request(3, BATCH, move || {
            standby.crash(1);
            match write {
                "edit" => update(&standby, &untouched, &json!({"title": "mine"}), 1),
                "deletion" => delete(&standby, &untouched),
                _ => {}
            }
        });
        let ended = sites.sync(SMALL);
        if write == "none" {
            assert!(!ended.has(LOST), "{ended:#?}");
            ended.succeeds().assert_has("20 objects copied, 2 deleted");
        } else {
            ended
                .exits(Exit::Mismatch)
                .assert_has("no longer a standby");
        }
    }
}

#[test]
#[ignore = "thorough"]
fn a_restart_after_a_complete_sync_excuses_no_deletion_of_a_new_object() {
    let sites = Sites::synced(30, &[]);
    let standby = sites.standby.store();
    let old = standby.dump("Article");
    sites.source.store().fill("Article", 1, 4, 2);
    sites.sync("").succeeds();
    standby.crash(1);
    let all = standby.dump("Article");
    delete(standby, all.iter().find(|it| !old.contains(it)).unwrap());
    sites.sync_without_writes("", Exit::Mismatch, "was deleted");
}
