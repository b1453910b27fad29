//! Jobs in a state directory: locks, states, obligations, and what remains after a crash.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;

use crate::error::{Error, Kind};
use crate::job::{JobId, JobKind};
use crate::journal::tests::fixture::{copy_all, spec};
use crate::journal::{JobFolder, Obligation, StateDir, StoreKind};

fn state_dir() -> (tempfile::TempDir, StateDir) {
    let temp = tempfile::tempdir().unwrap();
    let dir = StateDir::open(&temp.path().join("deep/state")).unwrap();
    (temp, dir)
}

fn create(dir: &StateDir) -> JobFolder {
    dir.create(&spec(JobKind::Backup), StoreKind::File).unwrap()
}

fn woken(tenant: &str) -> Obligation {
    Obligation::WokenTenants {
        url: "http://localhost:8080".into(),
        collection: "Article".into(),
        tenants: vec![tenant.into()],
    }
}

#[test]
fn a_job_is_open_once_and_the_error_names_who_holds_it() {
    let (_temp, dir) = state_dir();
    let folder = create(&dir);
    let id = folder.id().clone();
    let error = dir.open_job(&id).unwrap_err();
    assert_eq!(error.kind(), Kind::Locked);
    let process = format!("process {}", std::process::id());
    assert!(error.message().contains(&process), "{error}");
    drop(folder);
    assert_eq!(dir.open_job(&id).unwrap().id(), &id);
}

#[test]
fn a_job_runs_only_while_its_lock_is_held() {
    let (_temp, dir) = state_dir();
    let folder = create(&dir);
    let listed = &dir.jobs().unwrap()[0];
    assert!(listed.is_running);
    assert_eq!(listed.holder.as_ref().unwrap().pid, std::process::id());
    // A killed process leaves a lock file that names it.
    drop(folder);
    assert!(!dir.jobs().unwrap()[0].is_running);
}

#[test]
fn an_unknown_job_is_not_found_and_not_created() {
    let (_temp, dir) = state_dir();
    let id = JobId::random();
    assert_eq!(dir.open_job(&id).unwrap_err().kind(), Kind::NotFound);
    assert!(!dir.folder(&id).exists());
}

#[test]
fn the_state_can_be_read_back_with_its_time_of_writing() {
    let (_temp, dir) = state_dir();
    let folder = create(&dir);
    let mut state = folder.state().unwrap();
    assert_eq!(state.spec, spec(JobKind::Backup));
    state.commit_number = 7;
    state.stopped = Some(crate::journal::Stopped::now(&Error::new(
        Kind::Interrupted,
        "stopped",
    )));
    state.extra.insert("method".into(), "by-id".into());
    state.updated = "never".into();
    folder.write_state(&state).unwrap();
    let found = folder.state().unwrap();
    assert!(found.updated.parse::<jiff::Timestamp>().is_ok() && found.started_at().is_ok());
    state.updated.clone_from(&found.updated);
    assert_eq!(found, state);
}

#[test]
fn a_state_that_cannot_be_read_is_listed_with_its_reason() {
    let (_temp, dir) = state_dir();
    let good = create(&dir);
    let broken = create(&dir);
    let newer = create(&dir);
    let missing = create(&dir);
    let path = |folder: &JobFolder| folder.path().join("state.json");
    fs::write(path(&broken), "{\"version\":1").unwrap();
    let text = fs::read_to_string(path(&newer)).unwrap();
    fs::write(
        path(&newer),
        text.replace("\"version\": 1", "\"version\": 8"),
    )
    .unwrap();
    fs::remove_file(path(&missing)).unwrap();
    let jobs = dir.jobs().unwrap();
    assert_eq!((jobs.len(), &jobs[0].id), (4, good.id()));
    let kind_of = |folder: &JobFolder| {
        let listed = jobs.iter().find(|job| &job.id == folder.id()).unwrap();
        listed.state.as_ref().unwrap_err().kind()
    };
    assert_eq!(kind_of(&broken), Kind::JournalDamaged);
    assert_eq!(kind_of(&newer), Kind::Incompatible);
    assert_eq!(kind_of(&missing), Kind::JournalDamaged);
    assert!(newer.state().unwrap_err().message().contains("version 8"));
    assert!(missing.open_store().is_err(), "never taken for a new job");
}

#[test]
fn the_jobs_of_one_second_are_listed_in_the_order_of_their_starts() {
    let (_temp, dir) = state_dir();
    let mut folders = [create(&dir), create(&dir)];
    folders.sort_by(|one, two| two.id().cmp(one.id()));
    for (millisecond, folder) in (0..).zip(&folders) {
        folder
            .update_state(|state| {
                state.started = "1970-01-01T00:00:00Z".to_owned();
                crate::journal::LOCAL_START_TIME.set(state, &millisecond);
            })
            .unwrap();
    }
    let listed = Vec::from_iter(dir.jobs().unwrap().into_iter().map(|it| it.id));
    assert_eq!(listed, folders.map(|it| it.id().clone()));
}

#[test]
fn the_state_of_another_job_is_refused() {
    let (_temp, dir) = state_dir();
    let one = create(&dir);
    let two = create(&dir);
    fs::copy(one.path().join("state.json"), two.path().join("state.json")).unwrap();
    assert_eq!(two.state().unwrap_err().kind(), Kind::JournalDamaged);
}

#[test]
fn everything_is_private_to_its_owner() {
    let (temp, dir) = state_dir();
    let folder = create(&dir);
    let other = dir.create(&spec(JobKind::Backup), StoreKind::Sled).unwrap();
    drop(other.open_store().unwrap());
    folder.save_definition("{}").unwrap();
    folder.save_obligation(&woken("a")).unwrap();
    folder.write_report("{}").unwrap();
    drop((folder.rejects().unwrap(), folder.open_store().unwrap()));
    check_private(&temp.path().join("deep"));
}

fn check_private(path: &Path) {
    let metadata = fs::metadata(path).unwrap();
    let wanted = if metadata.is_dir() { 0o700 } else { 0o600 };
    let mode = metadata.permissions().mode() & 0o777;
    assert_eq!(mode, wanted, "{}", path.display());
    if metadata.is_dir() {
        for entry in fs::read_dir(path).unwrap() {
            check_private(&entry.unwrap().path());
        }
    }
}

#[test]
fn a_job_with_obligations_cannot_be_deleted() {
    let (_temp, dir) = state_dir();
    let folder = create(&dir);
    let id = folder.id().clone();
    for obligation in [woken("a"), woken("b"), woken("a")] {
        folder.save_obligation(&obligation).unwrap();
    }
    drop(folder);
    let folder = dir.open_job(&id).unwrap();
    assert_eq!(folder.obligations().unwrap(), [woken("a"), woken("b")]);
    folder.discharge(&woken("a")).unwrap();
    let error = folder.remove().unwrap_err();
    assert!(error.hint().unwrap().contains("obligations.json"));
    let folder = dir.open_job(&id).unwrap();
    folder.discharge(&woken("b")).unwrap();
    folder.remove().unwrap();
    assert!(dir.jobs().unwrap().is_empty() && !dir.folder(&id).exists());
}

#[test]
fn a_step_for_one_of_many_created_collections_rewrites_one_small_file() {
    let created = |number: usize, shards: &[&str]| Obligation::CreatedCollection {
        url: "http://h".to_owned(),
        name: format!("C{number:03}"),
        shards: shards.iter().map(ToString::to_string).collect(),
    };
    let (_temp, dir) = state_dir();
    let folder = create(&dir);
    let names = [
        "obligations.json",
        "obligations.1.json",
        "obligations.2.json",
    ];
    let contents = || names.map(|it| fs::read_to_string(folder.path().join(it)).unwrap());
    let lengths = || contents().map(|it| it.matches("created_collection").count());
    for number in 0..130 {
        folder.save_obligation(&created(number, &[])).unwrap();
    }
    assert_eq!(lengths(), [64, 64, 2]);
    let before = contents();
    let left = Some(created(70, &["s"]));
    folder
        .replace_obligations(&[created(70, &[])], left)
        .unwrap();
    let after = contents();
    assert!(before[0] == after[0] && before[1] != after[1] && before[2] == after[2]);
    folder.save_obligation(&woken("a")).unwrap();
    assert!(contents()[0].contains("woken_tenants"));
    let mut fulfilled = Vec::from_iter((0..129).map(|it| created(it, &[])));
    fulfilled.push(woken("a"));
    folder.replace_obligations(&fulfilled, None).unwrap();
    assert_eq!(lengths(), [0, 1, 1]);
    let id = folder.id().clone();
    drop(folder);
    let folder = dir.open_job(&id).unwrap();
    assert_eq!(
        folder.obligations().unwrap(),
        [created(70, &["s"]), created(129, &[])]
    );
    assert!(folder.remove().is_err());
}

#[test]
fn a_job_with_unreadable_obligations_cannot_be_deleted() {
    let (_temp, dir) = state_dir();
    let folder = create(&dir);
    fs::write(folder.path().join("obligations.json"), "[").unwrap();
    let path = folder.path().to_owned();
    assert!(folder.save_obligation(&woken("a")).is_err());
    assert!(folder.remove().is_err() && path.exists());
}

#[test]
fn obligations_of_several_threads_are_all_kept() {
    let (_temp, dir) = state_dir();
    let folder = create(&dir);
    std::thread::scope(|scope| {
        for tenant in ["a", "b", "c", "d"] {
            let folder = &folder;
            scope.spawn(move || folder.save_obligation(&woken(tenant)).unwrap());
        }
    });
    assert_eq!(folder.obligations().unwrap().len(), 4);
}

#[test]
fn a_definition_and_a_report_can_be_read_back() {
    let (_temp, dir) = state_dir();
    let folder = create(&dir);
    assert_eq!(
        (folder.definition().unwrap(), folder.report().unwrap()),
        (None, None)
    );
    folder.save_definition("{\"class\":\"A\"}").unwrap();
    folder.write_report("{}").unwrap();
    assert_eq!(folder.definition().unwrap().unwrap(), "{\"class\":\"A\"}");
    assert_eq!(folder.report().unwrap().unwrap(), "{}");
}

#[test]
fn a_finished_job_keeps_its_state_without_its_journal() {
    let (_temp, dir) = state_dir();
    let folder = create(&dir);
    drop(folder.open_store().unwrap());
    let mut state = folder.state().unwrap();
    state.is_done = true;
    state.exit_code = Some(0);
    folder.write_state(&state).unwrap();
    folder.delete_journal().unwrap();
    let error = folder.open_store().err().unwrap();
    assert!(error.message().contains("is done"), "{error}");
    assert!(dir.jobs().unwrap()[0].state.as_ref().unwrap().is_done);
}

#[test]
fn folders_that_a_crash_left_incomplete_are_not_listed() {
    let (temp, dir) = state_dir();
    let jobs = temp.path().join("deep/state/jobs");
    for name in [".new-00000001", ".removed-00000002"] {
        fs::create_dir(jobs.join(name)).unwrap();
    }
    let removed_run = jobs.with_file_name("runs/.removed-00000003");
    fs::create_dir_all(&removed_run).unwrap();
    assert!(dir.jobs().unwrap().is_empty());
    StateDir::open(&temp.path().join("deep/state")).unwrap();
    assert!(!removed_run.exists());
    // A folder that is being created right now looks the same, so only old ones are deleted.
    assert!(jobs.join(".new-00000001").exists() && !jobs.join(".removed-00000002").exists());
}

#[test]
fn a_state_directory_that_cannot_be_created_is_an_error_with_a_hint() {
    let temp = tempfile::tempdir().unwrap();
    let file = temp.path().join("file");
    fs::write(&file, "").unwrap();
    let error = StateDir::open(&file.join("state")).unwrap_err();
    assert!(error.message().contains("state directory"), "{error}");
    assert!(error.hint().unwrap().contains("--state-dir"));
}

#[test]
fn a_job_whose_lock_cannot_be_read_does_not_hide_the_others() {
    let (temp, dir) = state_dir();
    let one = create(&dir);
    let two = create(&dir);
    let broken = two.id().clone();
    let path = two.path().join("lock");
    drop(two);
    fs::remove_file(&path).unwrap();
    // A link to itself cannot be opened, even by root.
    std::os::unix::fs::symlink("lock", &path).unwrap();
    let jobs = dir.jobs().unwrap();
    assert_eq!(jobs.len(), 2);
    assert!(
        jobs.iter()
            .any(|job| &job.id == one.id() && job.state.is_ok())
    );
    assert!(
        jobs.iter()
            .any(|job| job.id == broken && job.state.is_err())
    );
    let names = fs::read_dir(temp.path().join("deep/state/jobs")).unwrap();
    let names = names.map(|entry| entry.unwrap().file_name().into_string().unwrap());
    assert!(names.into_iter().all(|name| !name.starts_with(".probe")));
}

#[test]
fn a_lock_is_not_taken_through_a_link() {
    let (temp, dir) = state_dir();
    let folder = create(&dir);
    let id = folder.id().clone();
    let lock = folder.path().join("lock");
    drop(folder);
    let victim = temp.path().join("victim");
    fs::write(&victim, "victim").unwrap();
    fs::remove_file(&lock).unwrap();
    std::os::unix::fs::symlink(&victim, &lock).unwrap();
    assert!(dir.open_job(&id).is_err());
    assert_eq!(fs::read(&victim).unwrap(), b"victim");
}

#[test]
fn a_test_can_replace_the_free_space_of_the_file_system() {
    let (_temp, dir) = state_dir();
    create(&dir).check_space().unwrap();
    let full = dir.measuring(|| (64 << 20) - 1);
    assert_eq!(
        create(&full).check_space().unwrap_err().kind(),
        Kind::Exhausted
    );
}

#[test]
fn a_journal_of_the_previous_version_is_refused() {
    let earlier = Path::new(env!("CARGO_MANIFEST_DIR")).join("src/journal/tests/version_2");
    let temp = tempfile::tempdir().unwrap();
    let dir = StateDir::open(temp.path()).unwrap();
    let id = JobId::parse("8d2eca7d").unwrap();
    copy_all(&earlier, &dir.folder(&id));
    let folder = dir.open_job(&id).unwrap();
    // The summary of the job can still be read.
    assert_eq!(folder.state().unwrap().tally.accepted, 300);
    let error = folder.open_store().map(drop).unwrap_err();
    assert_eq!(error.kind(), Kind::Incompatible, "{error}");
    assert_eq!(
        error.message(),
        "journal records have version 2; this program reads version 4"
    );
    assert!(error.hint().unwrap().contains("--restart"));
}
