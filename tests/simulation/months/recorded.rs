//! Begins a month with a destination that release 0.1.5 has written, from `tests/released/1d5e8d88/points`.

use std::collections::BTreeMap;
use std::path::Path;

use elysiactl::sandbox::Activity;
use serde_json::Value;

use super::ledger::{Attempt, Treatment};
use super::month::Month;
use super::server::{COLLECTIONS, Contents, Object, Place, letter_of, list};
use super::vault::{copy_folder, entries};

/// The objects and the activities in a recorded state of the server.
fn state_in(collections: &Value) -> (Contents, BTreeMap<Place, Activity>) {
    let mut contents = Contents::new();
    let mut activities = BTreeMap::new();
    // The server lists its collections by their names.
    for (name, collection) in COLLECTIONS.into_iter().rev().zip(list(collections)) {
        for tenant in list(&collection["tenants"]) {
            let is_inactive = list(&collection["inactive"]).any(|it| it == tenant);
            let place = (name, letter_of(tenant));
            activities.insert(
                place,
                if is_inactive {
                    Activity::Cold
                } else {
                    Activity::Hot
                },
            );
            contents.entry(place).or_default();
        }
        for batch in list(&collection["objects"]) {
            let objects = contents
                .entry((name, letter_of(&batch["tenant"])))
                .or_default();
            for title in list(&batch["numbers"]).filter_map(Value::as_i64) {
                objects.insert(
                    title as u32,
                    Object {
                        title,
                        has_reference: batch["references"].is_object(),
                    },
                );
            }
        }
    }
    (contents, activities)
}

/// The start of the last of the recorded `nights` that began by the time in the name of an archive.
fn night_that_made(archive: &str, nights: &Value) -> i64 {
    let stamp = archive.splitn(3, '_').last().unwrap();
    let starts = list(nights).map(|it| it["started"].as_i64().unwrap());
    let has_begun = |start: &i64| {
        let start = jiff::Timestamp::from_second(*start).unwrap();
        start.strftime("%Y%m%d_%H%M%S").to_string().as_str() <= stamp
    };
    starts.filter(has_begun).max().unwrap()
}

impl Month {
    /// Sets the destination, the server, the ledger and the clock to the end of a recording.
    pub fn load_recording(&mut self, name: &str) {
        let folder = Path::new(env!("CARGO_MANIFEST_DIR"))
            .join("tests/released/1d5e8d88/points")
            .join(name);
        let nights: Value =
            serde_json::from_slice(&std::fs::read(folder.join("nights.json")).unwrap()).unwrap();

        let (mut time, mut state) = Default::default();
        for night in list(&nights) {
            time = night["started"].as_i64().unwrap();
            state = state_in(&night["server"]);
            self.ledger.record_all(time, &state.0);
            let treatment = Treatment::Skip;
            let before = &state.1;
            let after = &state.1;
            for name in COLLECTIONS {
                self.ledger.record_backup(
                    name,
                    &Attempt {
                        time,
                        treatment,
                        is_finished: true,
                        before,
                        after,
                    },
                );
            }
        }

        self.site.pass(time + 60 - self.site.now());
        self.site.label = Some("example".to_owned());
        self.site.write_profile();

        copy_folder(&folder.join("files/vault"), &self.site.vault.folder);
        for path in entries(&self.site.vault.folder)
            .iter()
            .filter(|path| path.extension().is_some_and(|it| it == "awaited"))
        {
            let text = std::fs::read_to_string(path).unwrap();
            self.is_troubled |= text.contains("{url}");
            std::fs::write(path, text.replace("{url}", &self.site.url())).unwrap();
        }
        self.site.vault.refresh();
        for name in self.site.vault.names() {
            self.made
                .insert(name.clone(), night_that_made(&name, &nights));
        }

        let server = &self.site.home;
        let (contents, activities) = state;
        server.create_collections();
        for (place, objects) in contents.iter().rev() {
            server.create_tenant(*place);
            server.write(*place, objects);
        }
        activities
            .into_iter()
            .for_each(|(place, activity)| server.set_activity(place, activity));
    }
}
