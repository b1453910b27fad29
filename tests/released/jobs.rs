//! Jobs that a release left unfinished reach the end that the release itself reached, or are cancelled.

use std::io::Read;
use std::path::{Path, PathBuf};

use serde_json::Value;
use support::program::{Ended, World};

use crate::{Collection, copy_folder, entries, id, read, released, server};

/// A killed job, with its files and its server as they were.
struct KilledJob {
    world: World,
    id: String,
    /// The command line that started it.
    words: String,
    /// The folder with the recording.
    folder: PathBuf,
}

impl KilledJob {
    fn of(folder: &Path) -> KilledJob {
        let world = server(&folder.join("killed.json"));
        let replacements = replacements(&world, &Collection::all_in(&folder.join("killed.json")));
        let state = world.state_dir();
        copy_folder(&folder.join("files"), world.path(), &|path, content| {
            let ending = path.extension().unwrap_or_default();
            if ending == "packed" {
                let packed = std::mem::take(content);
                let mut reader = flate2::read::GzDecoder::new(packed.as_slice());
                reader.read_to_end(content).unwrap();
                path.set_extension("");
            } else if ending == "lease" || ending == "json" && path.starts_with(&state) {
                let mut text = String::from_utf8(std::mem::take(content)).unwrap();
                for (then, now) in &replacements {
                    text = text.replace(then, now);
                }
                *content = text.into_bytes();
            }
        });
        KilledJob {
            id: world.unfinished().expect("an unfinished job"),
            words: read(&folder.join("command.txt")),
            folder: folder.to_owned(),
            world,
        }
    }

    fn is_backup(&self) -> bool {
        self.words.starts_with("col backup")
    }

    /// Requires that nothing is left to finish or to undo.
    fn assert_nothing_is_left(&self) {
        assert_eq!(self.world.unfinished(), None);
        assert_eq!(self.world.hidden("out"), [""; 0]);
        for name in self.world.store().collections() {
            assert_eq!(self.world.store().read_only_shards(&name), [""; 0]);
        }
    }

    /// Requires the server that the release left at the end, and a complete archive.
    fn assert_is_finished(&self) {
        self.assert_nothing_is_left();
        let finished = server(&self.folder.join("finished.json"));
        let (store, expected) = (self.world.store(), finished.store());
        assert_eq!(store.collections(), expected.collections());
        for name in expected.collections() {
            assert_eq!(store.definition(&name), expected.definition(&name));
            assert_eq!(store.tenants(&name), expected.tenants(&name));
            assert_eq!(store.dump(&name), expected.dump(&name));
        }
        if self.is_backup() {
            let archives = self.world.archives("out");
            assert_eq!(archives.len(), 1, "{archives:?}");
            let restore = format!("col restore out/{} --name Copy", archives[0]);
            self.world.run(&restore).with(0);
            self.world.assert_equal(&expected.collections()[0], "Copy");
        }
    }

    /// Requires that the run continued this job and kept its work.
    fn assert_was_continued(&self, ended: &Ended) {
        let summary = ended.json().pop().unwrap();
        let job = &summary["jobs"][0];
        assert_eq!(job["job"], self.id.as_str(), "{ended:#?}");
        assert_eq!(job["resumed"], Value::Bool(true), "{ended:#?}");
    }
}

/// What differs between the recording and this world: placeholders, names of shards and creation times.
fn replacements(world: &World, collections: &[Collection]) -> Vec<(String, String)> {
    let now = jiff::Timestamp::now();
    let mut all = Vec::new();
    for collection in collections {
        let name = collection.name();
        let shards = world.store().shards(name);
        all.extend(collection.shards.iter().cloned().zip(shards));
        for objects in &collection.objects {
            let first = id(objects.numbers[0]);
            let object = world.store().object(name, &objects.tenant, first).unwrap();
            all.push((objects.created.to_string(), object.created.to_string()));
        }
    }
    let placeholders = [
        ("{root}", world.path().display().to_string()),
        ("{url}", world.sandbox.url()),
        ("{grpc}", world.sandbox.grpc_url()),
        ("{now}", now.strftime("%Y-%m-%dT%H:%M:%SZ").to_string()),
        ("{seconds}", now.as_second().to_string()),
    ];
    all.extend(placeholders.map(|(name, value)| (name.to_owned(), value)));
    all
}

/// Runs the check on every job of a release, and names those that fail.
fn for_each_job(release: &str, check: impl Fn(&KilledJob) + std::panic::RefUnwindSafe) {
    let mut folders = entries(&released(release).join("jobs"));
    assert!(folders.len() >= 10, "{folders:?}");
    folders.retain(|folder| std::panic::catch_unwind(|| check(&KilledJob::of(folder))).is_err());
    assert!(folders.is_empty(), "failed: {folders:#?}");
}

fn cancel(job: &KilledJob) {
    let words = format!("jobs cancel {} --force", job.id);
    job.world.run(&words).with(0);
    job.assert_nothing_is_left();
    assert_eq!(job.world.archives("out"), [""; 0]);
    // No collection is lost, also if a clear had deleted it. A source is as it was before the job.
    let finished = server(&job.folder.join("finished.json"));
    let (store, expected) = (job.world.store(), finished.store());
    assert_eq!(store.collections(), expected.collections());
    for name in expected.collections().iter().filter(|_| job.is_backup()) {
        assert_eq!(store.definition(name), expected.definition(name));
        assert_eq!(store.tenants(name), expected.tenants(name));
    }
}

#[test]
fn jobs_of_74c35ea_are_continued_by_their_id() {
    for_each_job("74c35ea", |job| {
        let ended = job.world.run(&format!("jobs resume {} --json", job.id));
        job.assert_was_continued(&ended.with(0));
        job.assert_is_finished();
    });
}

#[test]
fn jobs_of_74c35ea_are_continued_by_their_command() {
    for_each_job("74c35ea", |job| {
        let ended = job.world.run(&format!("{} --resume --json", job.words));
        job.assert_was_continued(&ended.with(0));
        job.assert_is_finished();
    });
}

#[test]
fn jobs_of_74c35ea_are_cancelled() {
    for_each_job("74c35ea", cancel);
}
