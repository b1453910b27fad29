//! Checks of the server, the archives and the jobs of a fixture.

use std::path::Path;

use elysiactl::api::Outcome;
use elysiactl::sandbox::Store;
use elysiactl::testing::compare::verify;
use uuid::Uuid;

use crate::api::restore;
use crate::{COLLECTION, Fixture};

/// Requires that every index of every replica has each object of a collection.
#[track_caller]
pub fn assert_findable(store: &Store, name: &str, what: &str) {
    let missed = store.unfindable(name);
    assert!(
        missed.is_empty(),
        "{what}: no search finds {} objects of {name}, such as {:?}",
        missed.len(),
        missed[0]
    );
}

impl Fixture {
    /// Removes all faults, then requires that the archive is intact and equals the collection except for the ids in
    /// `missing`.
    pub async fn assert_archived(&self, saved: &Outcome, missing: &[Uuid], what: &str) {
        self.sandbox.faults().clear();
        let archive = saved.archive.as_ref().unwrap();
        assert!(verify(archive).is_ok(), "{what}: {:?}", verify(archive));
        let request = self.restore_request(archive, "Check");
        let restored = restore(&self.session("check"), &request).await;
        assert_eq!(restored.unwrap().exit_code, 0, "{what}");
        self.assert_equal("Check", missing, what);
    }

    /// Requires that collection `name` equals `Article` except for the ids in `missing`.
    #[track_caller]
    pub fn assert_equal(&self, name: &str, missing: &[Uuid], what: &str) {
        let mut expected = self.store().dump(COLLECTION);
        expected.retain(|object| !missing.contains(&object.id));
        let found = self.store().dump(name);
        assert!(
            found == expected,
            "{what}: {} objects instead of {}, or others",
            found.len(),
            expected.len()
        );
        assert_findable(self.store(), name, what);
    }

    /// True if the destination has no file or folder that looks like an archive.
    pub fn has_no_archive(&self) -> bool {
        let entries = std::fs::read_dir(self.path().join("out")).unwrap();
        let mut names = entries.map(|entry| entry.unwrap().file_name());
        names.all(|name| name.to_string_lossy().starts_with('.'))
    }

    /// The ids of the collection, in the order in which the server lists them.
    pub fn ids(&self) -> Vec<Uuid> {
        let objects = self.store().dump(COLLECTION);
        objects.into_iter().map(|object| object.id).collect()
    }

    /// The ids and reasons in every `rejects.jsonl` of the jobs in the folder `state`.
    pub fn rejects(&self, state: &str) -> Vec<(String, String)> {
        let mut found = Vec::new();
        collect_rejects(&self.path().join(state), &mut found);
        found
    }
}

fn collect_rejects(folder: &Path, found: &mut Vec<(String, String)>) {
    for entry in std::fs::read_dir(folder).unwrap() {
        let path = entry.unwrap().path();
        if path.is_dir() {
            collect_rejects(&path, found);
        } else if path.ends_with("rejects.jsonl") {
            for line in std::fs::read_to_string(path).unwrap().lines() {
                let line: serde_json::Value = serde_json::from_str(line).unwrap();
                let text = |name: &str| line[name].as_str().unwrap().to_owned();
                found.push((text("id"), text("reason")));
            }
        }
    }
}

/// Says that the running test is skipped, because it lacks what it `needs`. The test harness would hide `eprintln!`.
pub fn report_skipped(needs: &str) {
    let test = std::thread::current();
    let line = format!(
        "skipped: {} needs {needs}\n",
        test.name().unwrap_or("a test")
    );
    std::io::Write::write_all(&mut std::io::stderr(), line.as_bytes()).unwrap();
}
