//! Finds the archives at the destination, and reads them by restoring them to a server without faults.

use elysiactl::sandbox::Activity;
use serde_json::Value;
use support::program::{is_lasting, start};

use crate::application::SHORT_LIVED;
use crate::judge::{Finding, Verdict, held};
use crate::model::{Contents, Tenants};
use crate::plan::Place;
use crate::sites::{Site, Sites};

#[derive(Clone, Debug, Default)]
pub struct Archive {
    /// That of its job.
    pub id: String,
    pub file: String,
    pub collection: String,
    /// Its start, which a simulated pause moves back. Archives of different formats have no order within a second.
    pub second: String,
    /// The step in which it has appeared.
    pub day: usize,
    pub is_complete: bool,
    pub is_verified: bool,
    pub is_unproven: bool,
    pub is_differential: bool,
    /// Empty until it is read.
    pub contents: Contents,
    pub tenants: Tenants,
}

impl Archive {
    pub fn path(&self, sites: &Sites) -> String {
        format!("{}/{}", sites.destination(), self.file)
    }

    pub fn has_active_objects(&self) -> bool {
        let is_active = |tenant| self.tenants.get(tenant) != Some(&Activity::Cold);
        self.contents.keys().any(|(tenant, _)| is_active(tenant))
    }

    /// Fills in the contents and the tenants.
    pub fn read(&mut self, sites: &Sites) -> Verdict {
        let store = sites.store(Site::Reader);
        let empty = store.snapshot();
        let path = self.path(sites);
        let state = sites.path("reader");
        let mut line = format!("col restore {path} --name Read --replication-factor 1");
        if sites.setup.is_encrypted {
            line += " --decrypt-with backup.key";
        }
        let mut command = sites.command(Site::Reader, &line);
        command
            .env("XDG_STATE_HOME", &state)
            .env("ELYSIACTL_JOURNAL_STORE", "file");
        let ended = start(command).wait();
        if ended.code != Some(0) {
            let what = "a complete archive cannot be restored";
            return Err(Finding::new(what, format!("{path}: {}", ended.stderr)));
        }
        self.contents = held(store, "Read")?;
        self.tenants = store.tenants("Read");
        store.restore(&empty);
        std::fs::remove_dir_all(state).unwrap();
        Ok(())
    }
}

/// The archives as `backups ls` shows them, oldest first.
pub fn list(sites: &Sites, day: usize) -> Verdict<Vec<Archive>> {
    if sites.setup.place == Place::Folder && !sites.path("backups").exists() {
        return Ok(Vec::new());
    }
    let line = format!("backups ls --json --from {}", sites.destination());
    let ended = sites.run(Site::Reader, &line);
    // An empty prefix of a bucket is not found.
    if !matches!(ended.code, Some(0 | 10)) {
        return Err(Finding::new("the archives cannot be listed", ended.stderr));
    }
    let archive = |line: &Value| Archive {
        id: line["id"].as_str().unwrap().to_owned(),
        file: line["file"].as_str().unwrap().to_owned(),
        collection: line["collection"].as_str().unwrap().to_owned(),
        second: line["started"].as_str().unwrap().to_owned(),
        day,
        is_complete: line["status"] == "complete" || line["status"] == "verified",
        is_verified: line["status"] == "verified",
        is_unproven: line["tags"].to_string().contains("replicas:unproven"),
        is_differential: line["differential"].is_object(),
        ..Archive::default()
    };
    let lines = ended.json();
    let lines = lines
        .iter()
        .filter(|it| it["type"] == "backup" && it["collection"] != SHORT_LIVED);
    Ok(lines.map(archive).collect())
}

/// The leases and the unfinished archives at the destination. A write-once bucket keeps them until a prune.
pub fn leftovers(sites: &Sites) -> Vec<String> {
    match sites.setup.place {
        Place::Folder => {
            let stays = |name: &str| {
                let endings = [
                    ".deleted",
                    ".drilled.json",
                    ".readers",
                    ".repeated",
                    ".spared",
                    ".released",
                ];
                // A kill may leave the five bytes with which a run tries the folder, or the draft of a lease.
                let is_probe = name.starts_with(".probe-") || name.ends_with(".lease.tmp");
                is_probe || is_lasting(name) || endings.iter().any(|it| name.ends_with(it))
            };
            let mut hidden = sites.world(Site::Main).hidden("backups");
            hidden.retain(|name| !stays(name));
            hidden
        }
        Place::Bucket => {
            let mut keys = sites.bucket.keys();
            keys.retain(|key| key.starts_with("backups/"));
            keys.retain(|key| key.ends_with(".lease") || key.ends_with("_UNFINISHED"));
            keys
        }
        Place::WriteOnceBucket => Vec::new(),
    }
}
