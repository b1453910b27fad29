//! Centroids that are computed from other centroids reach a standby as the source has them, or the sync says so.

use elysiactl::sandbox::{Activity, Fault, Rule, Settings, When};
use serde_json::{Value, json};
use support::post;
use support::program::{Ended, Exit, Moment, World};
use uuid::Uuid;

use crate::sync::sites::Sites;

const BATCH: (&str, &str) = ("POST", "/v1/batch/objects");

/// The vector of a `Folder` is the centroid of its files and of its subfolders.
struct Drive {
    sites: Sites,
    tenant: &'static str,
}

impl Drive {
    /// Creates both collections, the files 101 to 103, and a folder that never changes.
    fn new(indexes_times: bool, tenant: &'static str) -> Self {
        let [source, standby] = [(); 2].map(|()| {
            World::new(Settings {
                modules: vec!["ref2vec-centroid".to_owned()],
                ..Settings::default()
            })
        });
        let sites = Sites { source, standby };
        let drive = Drive { sites, tenant };
        drive.create(json!({"class": "File", "vectorizer": "none"}));
        drive.create(json!({
            "class": "Folder", "vectorizer": "ref2vec-centroid",
            "invertedIndexConfig": {"indexTimestamps": indexes_times},
            "moduleConfig": {"ref2vec-centroid": {"referenceProperties": ["files", "folders"]}},
            "properties": [{"name": "files", "dataType": ["File"]}, {"name": "folders", "dataType": ["Folder"]}],
        }));
        for id in 101..=103 {
            drive.write(id, json!({"class": "File", "vector": [id, id * id]}));
        }
        drive.write_folder(9, &[101], &[]);
        drive
    }

    fn post(&self, path: &str, body: &Value) {
        let reply = post(self.sites.source.sandbox.addr(), path, &body.to_string());
        let is_accepted = reply.starts_with("HTTP/1.1 200") && !reply.contains("FAILED");
        assert!(is_accepted, "{reply}");
    }

    fn create(&self, mut schema: Value) {
        schema["multiTenancyConfig"] = json!({"enabled": !self.tenant.is_empty()});
        self.post("/v1/schema", &schema);
        let class = schema["class"].as_str().unwrap();
        let store = self.sites.source.store();
        store.add_tenant(class, self.tenant, Activity::Hot);
    }

    fn write(&self, id: u128, mut object: Value) {
        object["id"] = json!(Uuid::from_u128(id));
        object["tenant"] = json!(self.tenant);
        self.post("/v1/batch/objects", &json!({"objects": [object]}));
    }

    fn write_folder(&self, id: u128, files: &[u128], folders: &[u128]) {
        let mut object = json!({"class": "Folder"});
        for (name, class, ids) in [("files", "File", files), ("folders", "Folder", folders)] {
            let beacon = |id: &u128| json!({"beacon": format!("weaviate://localhost/{class}/{}", Uuid::from_u128(*id))});
            if !ids.is_empty() {
                object["properties"][name] = ids.iter().map(beacon).collect();
            }
        }
        self.write(id, object);
    }

    /// Writes the folders 1 to 3, each of which contains the next one. The last one has this `file`.
    fn write_chain(&self, file: u128) {
        self.write_folder(3, &[file], &[]);
        self.write_folder(2, &[101], &[3]);
        self.write_folder(1, &[], &[2]);
    }

    fn words(&self) -> String {
        self.sites.words("*", "--batch-size 1 --workers 1")
    }

    fn sync(&self) -> Ended {
        self.sites.pass_time();
        self.sites.standby.run(&self.words())
    }

    #[track_caller]
    fn assert_equal(&self) {
        let standby = self.sites.standby.store();
        assert_eq!(
            standby.dump("Folder"),
            self.sites.source.store().dump("Folder")
        );
        assert_eq!(standby.unfindable("Folder"), []);
    }
}

fn check_new_and_changed_chain(indexes_times: bool, tenant: &'static str) {
    let drive = Drive::new(indexes_times, tenant);
    drive.sync().succeeds();
    for file in [102, 103] {
        drive.write_chain(file);
        drive.sync().succeeds().assert_has("3 objects copied");
        drive.assert_equal();
    }
}

#[test]
fn a_parent_gets_its_centroid_after_its_child_in_a_later_batch() {
    check_new_and_changed_chain(true, "");
}

#[test]
#[ignore = "thorough"]
fn a_parent_waits_for_its_child_with_tenants_and_without_indexed_times() {
    for (indexes_times, tenant) in [(false, ""), (false, "a"), (true, "a")] {
        check_new_and_changed_chain(indexes_times, tenant);
    }
}

#[test]
#[ignore = "thorough"]
fn the_first_sync_corrects_the_centroids_of_parents() {
    let drive = Drive::new(false, "");
    drive.write_chain(102);
    drive.sync().succeeds();
    drive.assert_equal();
}

#[test]
#[ignore = "thorough"]
fn centroids_in_a_circle_make_each_sync_incomplete_until_they_agree() {
    let drive = Drive::new(true, "");
    drive.sync().succeeds();
    drive.write_folder(2, &[103], &[]);
    drive.write_folder(1, &[101], &[2]);
    drive.write_folder(2, &[102], &[1]);
    for _ in 0..2 {
        let ended = drive.sync().exits(Exit::Incomplete);
        ended.assert_has("its centroid differs");
    }

    drive.write_folder(2, &[102], &[]);
    drive.write_folder(1, &[101], &[2]);
    drive.sync().succeeds();
    drive.assert_equal();
}

#[test]
#[ignore = "thorough"]
fn a_centroid_that_is_outdated_in_the_source_fails_no_sync() {
    let drive = Drive::new(true, "");
    drive.sync().succeeds();
    drive.write_chain(102);
    drive.write_folder(3, &[103], &[]);
    drive.sync().succeeds();
    drive.write_chain(103);
    drive.assert_equal();
}

#[test]
#[ignore = "thorough"]
fn an_overwritten_centroid_is_indexed_after_a_lost_reply_or_a_kill() {
    for is_killed in [false, true] {
        let drive = Drive::new(false, "");
        drive.write_chain(102);
        drive.sync().succeeds();
        drive.write_chain(103);
        let standby = &drive.sites.standby;
        if is_killed {
            standby.run_killed(&drive.words(), 1, BATCH, Moment::After);
        } else {
            let rule = Rule::new(BATCH.0, BATCH.1, When::Nth(1..=1), Fault::ResetAfter);
            standby.sandbox.faults().add(rule);
        }
        drive.sync().succeeds();
        drive.assert_equal();
    }
}
