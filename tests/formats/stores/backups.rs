//! `elysiactl backups`: which archives are listed, found and deleted, in folders and in object stores.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use elysiactl::api::{Codec, Format};
use elysiactl::model::Definition;
use elysiactl::sandbox::{Fault, Rule, When};
use elysiactl::testing::archive::{Contents, Ending, Header, SinkOptions, UnfinishedArchive};
use elysiactl::testing::storage::Local;
use jiff::{SignedDuration, Timestamp};
use serde_json::Value;
use support::program::Exit;

use crate::stores::desk::Desk;

/// A destination, with the folder in which its files are.
pub struct Place {
    pub address: &'static str,
    pub folder: PathBuf,
}

pub fn places(desk: &Desk) -> [Place; 2] {
    let of_store = desk.store.file("nightly");
    std::fs::create_dir(&of_store).unwrap();
    std::fs::create_dir(desk.world.path().join("backups")).unwrap();
    [
        Place {
            address: "./backups",
            folder: desk.world.path().join("backups"),
        },
        Place {
            address: "s3://backups/nightly",
            folder: of_store,
        },
    ]
}

impl Place {
    /// Makes an archive without objects that looks like a backup of `collection` from this time.
    pub fn add(
        &self,
        collection: &str,
        started: &str,
        change: impl FnOnce(&mut Header, &mut Ending),
    ) -> String {
        let started: Timestamp = started.parse().unwrap();
        let definition = Definition::parse(format!(r#"{{"class":"{collection}"}}"#)).unwrap();
        let mut header = Header::new(definition, Contents::Full, started).unwrap();
        header.options.job = format!("{:08x}", fastrand::u32(..));
        header.options.cluster = "prod".to_owned();
        let mut ending = Ending {
            finished: started,
            ..Ending::default()
        };
        change(&mut header, &mut ending);
        let storage = Arc::new(Local::at(&self.folder));
        let archive = UnfinishedArchive::new(storage, header, Format::Jsonl, Codec::Zstd);
        archive.create(SinkOptions::default()).unwrap();
        archive.seal(&[], &ending, true).unwrap();
        archive.publish().unwrap();
        archive.name().to_owned()
    }

    /// The times of the archives, as day and hour.
    fn archives(&self, prefix: &str) -> BTreeSet<String> {
        let entries = std::fs::read_dir(&self.folder).unwrap();
        let names = entries.map(|entry| entry.unwrap().file_name().into_string().unwrap());
        let folder = &self.folder;
        let is_archive = |name: &String| folder.join(name).join("manifest.json").exists();
        let archives = names.filter(is_archive);
        let day = |name: String| {
            let rest = name.strip_prefix(prefix)?.strip_prefix("202601")?;
            Some(rest[..5].to_owned())
        };
        archives.filter_map(day).collect()
    }

    /// Lets two hours pass for the deletions that have begun.
    pub fn age_deletions(&self) {
        for entry in std::fs::read_dir(&self.folder).unwrap() {
            let path = entry.unwrap().path();
            if path.extension().is_some_and(|end| end == "deleted") {
                let text = std::fs::read_to_string(&path).unwrap();
                let mut mark: Value = serde_json::from_str(&text).unwrap();
                let Some(time) = mark["time"].as_str() else {
                    continue;
                };
                let time: Timestamp = time.parse().unwrap();
                mark["time"] = (time - SignedDuration::from_hours(2)).to_string().into();
                std::fs::write(&path, mark.to_string()).unwrap();
            }
        }
    }

    /// What is left at the destination. The object store is a folder, too, in which empty folders stay.
    fn names(&self) -> Vec<String> {
        let entries = std::fs::read_dir(&self.folder).unwrap();
        let paths = entries.map(|entry| entry.unwrap().path());
        let paths = paths.filter(|path| has_files(path));
        let mut names: Vec<String> = paths.map(|path| file_name(&path)).collect();
        names.sort();
        names
    }
}

fn has_files(path: &Path) -> bool {
    match std::fs::read_dir(path) {
        Ok(mut entries) => entries.any(|entry| has_files(&entry.unwrap().path())),
        Err(_) => true,
    }
}

#[test]
#[ignore = "thorough"]
fn thirty_nights_with_a_prune_after_each_leave_what_the_table_says() {
    let desk = Desk::with(0);
    for place in places(&desk) {
        for night in 1..=30 {
            let at = |hour: u32| format!("2026-01-{night:02}T{hour:02}:00:00Z");
            place.add("Article", &at(2), |_, _| {});
            if night % 10 == 0 {
                place.add("Article", &at(3), |_, ending| ending.lost = 1);
            }
            if night % 5 == 0 {
                place.add("Article", &at(4), |header, _| {
                    header.options.vectors = false;
                });
            }
            if night == 7 {
                place.add("Article", &at(5), |header, _| {
                    header.options.tags = vec!["release".to_owned()];
                });
            }
            let prune = format!(
                "backups prune --from {} --keep-daily 5 --keep-weekly 3 --keep-tag release --force",
                place.address
            );
            desk.run(&prune).succeeds();
            place.age_deletions();
        }

        let expected = [
            // The tag.
            "07_05", // Without vectors: a group of its own.
            "10_04", "15_04", "20_04", "25_04", "30_04",
            // Three weeks, five days, and the incomplete one of the last day.
            "18_02", "25_02", "26_02", "27_02", "28_02", "29_02", "30_02", "30_03",
        ];
        let expected: BTreeSet<String> = expected.map(str::to_owned).into();
        assert_eq!(
            place.archives("Article_full_"),
            expected,
            "{}",
            place.address
        );

        // The next prune removes the last remains.
        let prune = format!(
            "backups prune --from {} --keep-last 99 --force",
            place.address
        );
        desk.run(&prune).succeeds();
        let count = place.names().len();
        assert_eq!(count, expected.len() + 1, "{:#?}", place.names());
    }
}

/// Starts a restore and waits until it sends objects, which get no answer.
fn restore_held(desk: &Desk, words: &str) -> support::program::Running {
    let batches = ("POST", "/v1/batch/objects");
    let stall = Rule::new(batches.0, batches.1, When::Nth(2..=2), Fault::Stall(None));
    desk.world.sandbox.faults().add(stall);
    let (arrived, arrival) = std::sync::mpsc::channel();
    desk.world
        .at_request(2, batches, move || arrived.send(()).unwrap());
    let running = support::program::start(desk.command(words));
    arrival
        .recv_timeout(std::time::Duration::from_secs(60))
        .unwrap();
    running
}

#[test]
#[ignore = "thorough"]
fn an_archive_that_is_being_restored_survives_the_prunes_of_other_hosts() {
    for destination in ["backups", "s3://backups/nightly"] {
        let desk = Desk::with(130);
        let backup = format!("col backup Article -o {destination} --format jsonl --batch-size 40");
        let archive = desk.run(&backup).succeeds().path();
        let name = archive.file_name().unwrap().to_str().unwrap().to_owned();
        std::thread::sleep(std::time::Duration::from_millis(1100));
        desk.run(&backup).succeeds();

        let prune = format!("backups prune --from {destination} --keep-last 1 --force");
        let other_host = format!("{prune} --state-dir other");
        let restore = format!(
            "col restore {name} --from {destination} --name Copy --batch-size 40 --workers 1 --resume"
        );
        let running = restore_held(&desk, &restore);
        for words in [&prune, &other_host] {
            assert_eq!(desk.run(words).succeeds().stdout, "");
        }
        // Killed, it still needs the archive.
        running.signal(rustix::process::Signal::KILL);
        running.wait();
        desk.world.sandbox.faults().clear();
        assert_eq!(desk.run(&other_host).succeeds().stdout, "");
        desk.run(&restore).succeeds();
        desk.world.assert_equal("Article", "Copy");
        let pruned = desk.run(&other_host).succeeds();
        assert_eq!(pruned.stdout.trim(), name);
        desk.run(&format!("col restore {name} --from {destination}"))
            .exits(Exit::NotFound);
    }
}

#[test]
#[ignore = "thorough"]
fn no_decision_depends_on_the_catalogue_file() {
    let desk = Desk::with(0);
    for place in places(&desk) {
        let nights = [
            "2026-01-01T02:00:00Z",
            "2026-01-02T02:00:00Z",
            "2026-01-03T02:00:00Z",
        ];
        let names = nights.map(|night| place.add("Article", night, |_, _| {}));
        let from = place.address;
        let catalogue = place.folder.join(".backup_catalog.json");
        let list = || {
            desk.run(&format!("backups ls --from {from}"))
                .succeeds()
                .stdout
        };
        let listed = list();
        let whole = std::fs::read_to_string(&catalogue).unwrap();

        // Two runs that wrote at once, an archive that does not exist, and one that is missing.
        let stale = whole
            .replace(&names[2], "Article_full_20270101_020000")
            .replace("2026-01-03", "2027-01-01");
        // Only a list believes this.
        let wrong = whole.replace("2026-01-01T02", "2030-01-01T02");
        for (what, text) in [
            ("missing", None),
            ("damaged", Some(&whole[..whole.len() / 2])),
            ("empty", Some("")),
            ("stale", Some(&*stale)),
            ("wrong", Some(&*wrong)),
            (
                "written by two at once",
                Some(&*format!("{whole}{}", &whole[40..])),
            ),
        ] {
            let spoil = || match text {
                Some(text) => std::fs::write(&catalogue, text).unwrap(),
                None => drop(std::fs::remove_file(&catalogue)),
            };

            spoil();
            let plan = desk.run(&format!(
                "backups prune --keep-last 1 --dry-run --json --from {from}"
            ));
            let deleted = plan.succeeds().json();
            let deleted: Vec<&str> = deleted
                .iter()
                .filter(|line| line["fate"] == "delete")
                .map(|line| line["file"].as_str().unwrap())
                .collect();
            assert_eq!(deleted, names[..2], "{what} at {from}");
            let shown = desk
                .run(&format!("backups show latest --json --from {from}"))
                .succeeds();
            assert_eq!(shown.json()[0]["file"], *names[2], "{what} at {from}");
            desk.run(&format!("backups check --from {from}"))
                .exits(Exit::Difference);
            desk.run(&format!("col verify latest --from {from}"))
                .succeeds();
            std::fs::remove_file(place.folder.join(format!(".{}.verified.json", names[2])))
                .unwrap();
            if what == "wrong" {
                continue;
            }

            spoil();
            assert_eq!(list(), listed, "{what} at {from}");
            assert_eq!(
                std::fs::read_to_string(&catalogue).unwrap(),
                whole,
                "{what} at {from}"
            );
        }
    }
}

pub fn file_name(path: &Path) -> String {
    path.file_name().unwrap().to_str().unwrap().to_owned()
}

#[test]
fn a_verified_backup_deletes_older_archives_of_its_group_only() {
    let desk = Desk::with(30);
    for place in places(&desk) {
        let address = desk.world.sandbox.url();
        let add = |night: &str, collection: &str| {
            place.add(collection, night, |header, _| {
                header.options.cluster = address.clone()
            })
        };
        for night in 1..=3 {
            let started = format!("2026-01-0{night}T02:00:00Z");
            add(&started, "Article");
            add(&started, "Other");
        }
        let backup = format!(
            "col backup Article -o {} --format jsonl --keep-last 2",
            place.address
        );
        assert!(
            desk.run(&backup)
                .exits(Exit::Usage)
                .stderr
                .contains("--verify")
        );
        let made = desk.run(&format!("{backup} --verify")).succeeds();
        assert!(
            made.stderr.contains("2 archives deleted, 2 kept"),
            "{made:#?}"
        );
        assert_eq!(made.stdout.lines().count(), 1, "{made:#?}");
        assert_eq!(
            place.archives("Article_full_"),
            BTreeSet::from(["03_02".to_owned()])
        );
        assert_eq!(place.archives("Other_full_").len(), 3);
        let latest = desk.run(&format!(
            "backups show latest:Article --json --from {}",
            place.address
        ));
        let latest = &latest.succeeds().json()[0];
        assert_eq!(latest["file"], *file_name(&made.path()));
        assert_eq!(latest["status"], "verified");
    }
}

#[test]
#[ignore = "thorough"]
fn two_prunes_at_once_delete_old_archives_and_nothing_else() {
    let desk = Desk::with(0);
    for place in places(&desk) {
        let night = |night: u32| format!("2026-01-{night:02}T02:00:00Z");
        let names: Vec<String> = (1..=12)
            .map(|number| place.add("Article", &night(number), |_, _| {}))
            .collect();
        let path = |name: &str| place.folder.join(name);
        std::fs::rename(path(&names[0]), path("golden")).unwrap();
        std::fs::write(path("notes.json"), "{\"metadata\":{}}").unwrap();
        std::fs::create_dir(path("photos")).unwrap();
        std::fs::write(path("photos/manifest.json"), "{}").unwrap();
        // Not written by a prune.
        std::fs::write(path(".photos.deleted"), "{}").unwrap();
        let words = format!(
            "backups prune --from {} --keep-last 3 --force",
            place.address
        );
        let both = [(), ()].map(|()| support::program::start(desk.command(&words)));
        for running in both {
            running.wait().succeeds();
        }
        place.age_deletions();
        desk.run(&words).succeeds();
        let left = place.names();
        let mut expected = vec![".backup_catalog.json", ".photos.deleted"];
        expected.extend(names[9..].iter().map(String::as_str));
        expected.extend(["golden", "notes.json", "photos"]);
        assert_eq!(left, expected, "{}", place.address);
    }
}

#[test]
#[ignore = "thorough"]
fn the_last_complete_archive_of_each_collection_is_restored() {
    let desk = Desk::with(30);
    desk.world.store().fill("Other", 20, 4, 1);
    for place in places(&desk) {
        let from = place.address;
        let backup = |what: &str| {
            let words = format!("col backup {what} -o {from} --format jsonl");
            desk.run(&words).succeeds().path()
        };
        backup("Other");
        backup("Article");
        // Newer, but each holds only a part of the collection.
        let address = desk.world.sandbox.url();
        place.add("Article", "2999-01-01T00:00:00Z", |header, ending| {
            header.options.cluster = address;
            ending.lost = 1;
        });
        backup("Article --skip-vectors");
        backup("Article --schema-only");

        let restore = |words: &str| desk.run(&format!("col restore {words} --from {from}"));
        let both = restore("--latest --name-suffix Copy").succeeds();
        let said = "`Article_full_29990101_000000` is incomplete";
        assert!(both.stderr.contains(said), "{both:#?}");
        assert!(both.stderr.contains("holds only a part"), "{both:#?}");
        for name in ["Article", "Other"] {
            desk.world.assert_equal(name, &format!("{name}Copy"));
        }
        restore("--latest other --name One").succeeds();
        desk.world.assert_equal("Other", "One");
        let ambiguous = restore("latest --name Two").exits(Exit::Usage);
        assert!(
            ambiguous.stderr.contains("latest:Article"),
            "{ambiguous:#?}"
        );
        restore("latest:Missing").exits(Exit::NotFound);
        for name in ["ArticleCopy", "OtherCopy", "One"] {
            desk.run(&format!("col rm {name} --force")).succeeds();
        }
    }
}
