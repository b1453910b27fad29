//! Jobs that a release left unfinished reach the end that the release itself reached, or are cancelled.

use std::path::{Path, PathBuf};

use elysiactl::sandbox::Store;
use serde_json::Value;
use support::program::{Ended, Exit, World};
use support::sample;

use crate::released::{Collection, entries, id, read, released, server, unpack};

/// A killed job, with its files and its server as they were.
pub struct KilledJob {
    pub world: World,
    pub id: String,
    /// The command line that started it.
    pub words: String,
    /// The folder with the recording.
    pub folder: PathBuf,
}

impl KilledJob {
    pub fn of(folder: &Path) -> KilledJob {
        let world = server(&folder.join("killed.json"));
        let replacements = replacements(&world, &Collection::all_in(&folder.join("killed.json")));
        unpack(&folder.join("files"), world.path(), &replacements);
        KilledJob {
            id: world.unfinished().expect("an unfinished job"),
            words: read(&folder.join("command.txt")),
            folder: folder.to_owned(),
            world,
        }
    }

    /// Runs a command that needs proof that the collection is the job's. In the jobs in `unidentified`, only the journal
    /// had that proof: the command changes nothing until the user vouches for the collection.
    fn run_vouching(&self, words: &str, unidentified: &[&str]) -> Ended {
        if !unidentified.iter().any(|name| self.folder.ends_with(name)) {
            return self.world.run(words);
        }
        let writes = self.world.writes();
        let refused = self.world.run(words).exits(Exit::Mismatch);
        let said = format!("{}{}", refused.stdout, refused.stderr);
        assert!(said.contains("pass --moved"), "{said}");
        assert_eq!(self.world.writes(), writes);
        self.world.run(&format!("{words} --moved"))
    }

    fn is_backup(&self) -> bool {
        self.words.starts_with("col backup")
    }

    /// Requires that nothing is left to finish or to undo.
    pub fn assert_nothing_is_left(&self) {
        assert_eq!(self.world.unfinished(), None);
        assert_eq!(self.world.hidden("out"), [""; 0]);
        for name in self.world.store().collections() {
            assert_eq!(self.world.store().read_only_shards(&name), [""; 0]);
        }
    }

    /// Requires the server that the release left at the end, and a complete archive.
    pub fn assert_is_finished(&self) {
        self.assert_nothing_is_left();
        let finished = server(&self.folder.join("finished.json"));
        let store = self.world.store();
        let expected = finished.store();
        assert_eq!(store.collections(), expected.collections());
        assert_eq!(store.aliases(), expected.aliases());
        for name in expected.collections() {
            assert_eq!(store.definition(&name), expected.definition(&name));
            assert_eq!(store.tenants(&name), expected.tenants(&name));
            assert_eq!(store.dump(&name), expected.dump(&name));
        }
        if self.is_backup() {
            let archives = self.world.archives("out");
            assert_eq!(archives.len(), 1, "{archives:?}");
            let restore = format!("col restore out/{} --name Copy", archives[0]);
            self.world.run(&restore).succeeds();
            self.world.assert_equal(&expected.collections()[0], "Copy");
        }
    }

    /// Requires that the run continued this job and kept its work.
    pub fn assert_was_continued(&self, ended: &Ended) {
        let summary = ended.json().pop().unwrap();
        let job = &summary["jobs"][0];
        assert_eq!(job["job"], self.id.as_str(), "{ended:#?}");
        assert_eq!(job["resumed"], Value::Bool(true), "{ended:#?}");
    }
}

/// What differs between the recording and this world: placeholders, names of shards and creation times.
pub fn replacements(world: &World, collections: &[Collection]) -> Vec<(String, String)> {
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

/// `791078a` restored each archive as a job of its own, so this command is not one job.
const TWO_JOBS: &str = "791078a/jobs/restore-two";

/// Runs the check on every job of a release, and names those that fail.
fn for_each_job(release: &str, check: impl Fn(&KilledJob) + std::panic::RefUnwindSafe) {
    for_one_job_in(1, release, check);
}

/// The same for one job in `step`. Only for a quick test whose thorough counterpart continues every job.
fn for_one_job_in(
    step: usize,
    release: &str,
    check: impl Fn(&KilledJob) + std::panic::RefUnwindSafe,
) {
    let mut folders = entries(&released(release).join("jobs"));
    folders.retain(|folder| !folder.ends_with(TWO_JOBS));
    assert!(folders.len() >= 10, "{folders:?}");
    let mut folders = Vec::from_iter(folders.into_iter().step_by(sample::size(step, 1)));
    folders.retain(|folder| std::panic::catch_unwind(|| check(&KilledJob::of(folder))).is_err());
    assert!(folders.is_empty(), "failed: {folders:#?}");
}

fn cancel(job: &KilledJob, unidentified: &[&str]) {
    let words = format!("jobs cancel {} --force", job.id);
    job.run_vouching(&words, unidentified).succeeds();
    job.assert_nothing_is_left();
    assert_eq!(job.world.archives("out"), [""; 0]);
    // No collection is lost, also if a clear had deleted it. A source is as it was before the job.
    let finished = server(&job.folder.join("finished.json"));
    let store = job.world.store();
    let expected = finished.store();
    assert_eq!(store.collections(), expected.collections());
    if job.is_backup() {
        for name in &expected.collections() {
            assert_eq!(store.definition(name), expected.definition(name));
            assert_eq!(store.tenants(name), expected.tenants(name));
        }
    }
}

#[test]
fn jobs_of_74c35ea_are_continued_by_their_id() {
    for_one_job_in(3, "74c35ea", |job| {
        let ended = job.world.run(&format!("jobs resume {} --json", job.id));
        job.assert_was_continued(&ended.succeeds());
        job.assert_is_finished();
    });
}

#[test]
#[ignore = "thorough"]
fn jobs_of_74c35ea_are_continued_by_their_command() {
    for_each_job("74c35ea", |job| {
        let ended = job.world.run(&format!("{} --resume --json", job.words));
        job.assert_was_continued(&ended.succeeds());
        job.assert_is_finished();
    });
}

#[test]
#[ignore = "thorough"]
fn jobs_of_74c35ea_are_cancelled() {
    for_each_job("74c35ea", |job| cancel(job, &[]));
}

#[test]
fn jobs_of_91d56b5f_are_continued_by_their_id() {
    for_one_job_in(3, "91d56b5f", |job| {
        let ended = job.world.run(&format!("jobs resume {} --json", job.id));
        job.assert_was_continued(&ended.succeeds());
        job.assert_is_finished();
    });
}

#[test]
#[ignore = "thorough"]
fn jobs_of_91d56b5f_are_continued_by_their_command() {
    for_each_job("91d56b5f", |job| {
        let ended = job.world.run(&format!("{} --resume --json", job.words));
        job.assert_was_continued(&ended.succeeds());
        job.assert_is_finished();
    });
}

#[test]
#[ignore = "thorough"]
fn jobs_of_91d56b5f_are_cancelled() {
    for_each_job("91d56b5f", |job| cancel(job, &[]));
}

/// Finishes a job of `f60ddd8b`. Nobody has confirmed a replace that was still comparing, so a new job takes its place.
fn finish(job: &KilledJob, words: &str) {
    let ended = job.world.run(words).succeeds();
    if !job.folder.ends_with("replace-comparing") {
        job.assert_was_continued(&ended);
    }
    job.assert_is_finished();
}

#[test]
fn jobs_of_f60ddd8b_are_continued_by_their_id() {
    for_one_job_in(3, "f60ddd8b", |job| {
        finish(job, &format!("jobs resume {} --json", job.id));
    });
}

#[test]
#[ignore = "thorough"]
fn jobs_of_f60ddd8b_are_continued_by_their_command() {
    for_each_job("f60ddd8b", |job| {
        finish(job, &format!("{} --resume --json", job.words));
    });
}

#[test]
#[ignore = "thorough"]
fn jobs_of_f60ddd8b_are_cancelled_and_their_temporary_changes_undone() {
    for_each_job("f60ddd8b", |job| {
        let store = job.world.store();
        let aliases = job.world.store().aliases();
        cancel(job, &[]);
        assert_eq!(store.aliases(), aliases);
        let finished = server(&job.folder.join("finished.json"));
        assert_eq!(store.tenants("Note"), finished.store().tenants("Note"));
        if job.folder.ends_with("repair") {
            assert_eq!(store.dump("Note"), finished.store().dump("Note"));
        }
    });
}

/// Finishes a job of `791078a`, whose journal cannot be read.
fn finish_without_journal(job: &KilledJob, words: &str) {
    if job.folder.ends_with("clear-not-yet") {
        // That release deleted inactive tenants without a flag. Nothing is deleted yet, so today's rule applies.
        let refused = job.world.run(words).exits(Exit::TargetRefused);
        assert!(refused.stdout.contains("--with-inactive"), "{refused:#?}");
        let again = format!("{} --with-inactive --restart", job.words);
        job.world.run(&again).succeeds();
    } else {
        let ended = job.run_vouching(words, &["restore-merge-tenant", "clear-whole-tenant"]);
        let summary = ended.succeeds().json().pop().unwrap();
        let is_same_job = summary["jobs"][0]["job"] == job.id.as_str();
        assert_eq!(is_same_job, !job.is_backup(), "{summary}");
    }
    job.assert_is_finished();
}

#[test]
fn jobs_of_791078a_are_finished_by_their_id() {
    for_one_job_in(3, "791078a", |job| {
        finish_without_journal(job, &format!("jobs resume {} --json", job.id));
    });
}

#[test]
#[ignore = "thorough"]
fn jobs_of_791078a_are_finished_by_their_command() {
    for_each_job("791078a", |job| {
        finish_without_journal(job, &format!("{} --resume --json", job.words));
    });
}

#[test]
fn a_restore_of_two_archives_by_791078a_is_finished_one_archive_at_a_time() {
    let job = KilledJob::of(&released(TWO_JOBS));
    let resume = format!("jobs resume {}", job.id);
    let refused = job
        .world
        .run(&format!("{} --resume", job.words))
        .exits(Exit::TargetRefused);
    assert!(refused.stderr.contains(&resume), "{refused:#?}");
    job.world.run(&resume).succeeds();
    let rest = job.words.replace("in/Article.json.zst", "");
    job.world.run(&rest).succeeds();
    job.assert_is_finished();
}

#[test]
#[ignore = "thorough"]
fn jobs_of_791078a_are_cancelled() {
    for_each_job("791078a", |job| {
        cancel(job, &["restore-tenants", "restore-merge-tenant"]);
    });
}

#[test]
#[ignore = "thorough"]
fn a_job_of_791078a_does_not_change_a_collection_of_somebody_else() {
    for name in [
        "restore",
        "restore-tenants",
        "restore-merge",
        "clear-by-id",
        "clear-one-tenant",
    ] {
        let job = KilledJob::of(&released("791078a/jobs").join(name));
        let world = &job.world;
        let store = job.world.store();
        let mut other = Collection::all_in(&job.folder.join("killed.json")).remove(0);
        other.objects[0].numbers = vec![-1];
        other.objects.truncate(1);
        store.restore(&Store::new().snapshot());
        other.create(world);
        other.set_states(world);
        let before = store.dump(other.name());
        world
            .run(&format!("jobs resume {}", job.id))
            .exits(Exit::Mismatch);
        assert_eq!(store.dump(other.name()), before, "{name}");
    }
}

#[test]
fn only_a_run_that_continues_a_job_of_791078a_sets_its_journal_aside() {
    let job = KilledJob::of(&released("791078a/jobs/restore"));
    let state = job
        .world
        .state_dir()
        .join("jobs")
        .join(&job.id)
        .join("state.json");
    let before = read(&state);
    job.world.run(&job.words).exits(Exit::Mismatch);
    job.world
        .run(&format!("{} --resume --dry-run", job.words))
        .succeeds();
    assert_eq!(read(&state), before);
}
