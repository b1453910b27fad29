//! The queries, over a state directory with jobs that were never run.

use std::collections::BTreeSet;

use super::continued::{self, FirstCommand, NeedsId, NotContinued};
use super::notes::{
    ARCHIVE, DAMAGED, HAS_ITS_ARCHIVE, LOCAL_START_TIME, REPLACED_JOB, RUN, RUN_ID,
};
use super::{
    ExactKind, InactiveTenants, JobList, JobSettings, RecordedJob, named, past, unfinished,
};
use crate::job::{Identity, JobId, JobKind, Spec, Tuning};
use crate::journal::{Obligation, Reached, State, StateDir, StoreKind, VERIFY};
use crate::model::address::Address;

const HERE: &str = "http://here:8080";
const THERE: &str = "http://there:8080";
const LONG_AGO: &str = "2020-01-01T00:00:00Z";

/// Each kind of job as the releases store it: its stored kind, the setting that marks it, and its noun.
const STORED_KINDS: [(ExactKind, JobKind, &str, &str); 8] = [
    (ExactKind::Backup, JobKind::Backup, "note", "backup"),
    (
        ExactKind::Restore,
        JobKind::Restore,
        "definition",
        "restore",
    ),
    (ExactKind::Drill, JobKind::Restore, "drill", "drill"),
    (ExactKind::Repair, JobKind::Restore, "repair", "repair"),
    (ExactKind::Copy, JobKind::Copy, "definition", "copy"),
    (ExactKind::Sync, JobKind::Copy, "sync", "copy"),
    (ExactKind::Clear, JobKind::Clear, "method", "clear"),
    (
        ExactKind::Deletion,
        JobKind::Clear,
        "definition",
        "deletion",
    ),
];

/// The identity of a job of this kind for the collection `Doc`.
fn identity_of(kind: ExactKind) -> Identity {
    let (_, stored, setting, _) = STORED_KINDS
        .into_iter()
        .find(|(exact, ..)| *exact == kind)
        .unwrap();
    let mut identity = match stored {
        JobKind::Backup => Identity::of(stored, "Doc", "/vault"),
        JobKind::Restore => Identity::of(stored, "/vault/Doc.json", "Doc"),
        JobKind::Copy => Identity::of(stored, "Old", "Doc"),
        JobKind::Clear => Identity::of(stored, "Doc", ""),
    };
    identity.collections = vec!["Doc".to_owned()];
    identity.add_setting(setting, "yes");
    identity
}

struct Jobs {
    dir: StateDir,
    count: i64,
    _folder: tempfile::TempDir,
}

impl Jobs {
    fn new() -> Self {
        let folder = tempfile::tempdir().unwrap();
        Jobs {
            dir: StateDir::open(folder.path()).unwrap(),
            count: 0,
            _folder: folder,
        }
    }

    /// One job of each kind, all changed in the same way.
    fn of_each_kind(change: fn(&mut State)) -> Self {
        let mut jobs = Jobs::new();
        for (kind, ..) in STORED_KINDS {
            jobs.add_with(kind, change);
        }
        jobs
    }

    /// Adds an unfinished job at [`HERE`].
    fn add(&mut self, kind: ExactKind) -> State {
        self.add_with(kind, |_| ())
    }

    fn add_with(&mut self, kind: ExactKind, change: impl FnOnce(&mut State)) -> State {
        self.count += 1;
        let spec = Spec {
            identity: identity_of(kind),
            tuning: Tuning::default(),
        };
        let prepare = |state: &mut State| {
            state.address = Some(HERE.to_owned());
            LOCAL_START_TIME.set(state, &self.count);
            change(state);
        };
        let folder = self
            .dir
            .create_job_with_notes(&spec, StoreKind::File, prepare, |_| Ok(()));
        folder.unwrap().state().unwrap()
    }

    fn add_unreadable(&mut self) -> JobId {
        let id = self.add(ExactKind::Restore).job;
        std::fs::write(self.dir.folder(&id).join("state.json"), "{").unwrap();
        id
    }

    fn resume_bare(&self, kind: Option<JobKind>) -> Result<State, NotContinued> {
        let read = |_: &StateDir, job: &State| FirstCommand {
            kind: job.spec.identity.kind,
            is_trusted: true,
        };
        continued::without_arguments(&self.dir, kind, &server(), read).unwrap()
    }
}

fn server() -> Address {
    Address::parse(HERE).unwrap()
}

fn finish(state: &mut State) {
    state.is_done = true;
    state.exit_code = Some(0);
}

fn move_away(state: &mut State) {
    state.address = Some(THERE.to_owned());
}

fn kinds(jobs: Vec<State>) -> Vec<ExactKind> {
    jobs.iter().map(|job| RecordedJob::of(job).kind()).collect()
}

#[test]
fn each_kind_is_told_from_its_stored_form() {
    for (kind, _, _, noun) in STORED_KINDS {
        assert_eq!(ExactKind::of(&identity_of(kind)), kind);
        assert_eq!(kind.noun(), noun);
    }
}

#[test]
fn the_four_rules_for_addresses_differ_as_their_table_says() {
    let mut jobs = Jobs::new();
    let mut answers = |kind, change: fn(&mut State)| {
        let state = jobs.add_with(kind, change);
        let job = RecordedJob::of(&state);
        [
            job.is_at(HERE),
            job.may_be_at(HERE),
            job.is_at_host_and_port(&server()),
            job.concerns(HERE),
        ]
    };
    assert_eq!(answers(ExactKind::Copy, |_| ()), [true; 4]);
    assert_eq!(answers(ExactKind::Copy, move_away), [false; 4]);
    assert_eq!(
        answers(ExactKind::Copy, |job| job.address = None),
        [false, true, false, true]
    );
    assert_eq!(
        answers(ExactKind::Copy, |job| job.address =
            Some(format!("{HERE}/a"))),
        [false, false, true, false]
    );
    assert_eq!(
        answers(ExactKind::Drill, move_away),
        [false, false, false, true]
    );
    let copy_from_here = |job: &mut State| {
        move_away(job);
        job.source_reached = Some(Reached::at(HERE, "flag --url"));
    };
    assert_eq!(
        answers(ExactKind::Copy, copy_from_here),
        [false, false, false, true]
    );
}

#[test]
fn a_member_pairs_its_target_with_its_own_archive() {
    let state = Jobs::new().add_with(ExactKind::Restore, |job| {
        job.spec.identity.target = "Doc, User".to_owned();
        job.spec.identity.archive_hash = "aa, bb".to_owned();
        DAMAGED.of_member(1).set(job, &true);
    });
    let job = RecordedJob::of(&state);
    assert_eq!(job.member_restoring("bb", "User"), Some(1));
    assert_eq!(job.member_restoring("aa", "User"), None);
    let with_hashes = |hashes: &str| Identity {
        archive_hash: hashes.to_owned(),
        ..state.spec.identity.clone()
    };
    assert!(job.shares_intact_archives_with(&with_hashes("aa, cc")));
    assert!(!job.shares_intact_archives_with(&with_hashes("cc, bb")));
}

#[test]
fn every_stored_word_for_inactive_tenants_is_read() {
    for (word, expected) in [
        ("activated", InactiveTenants::Activated),
        ("activated when due", InactiveTenants::ActivatedWhenDue),
        ("woken", InactiveTenants::Woken),
        ("left as they are", InactiveTenants::Kept),
        ("left out", InactiveTenants::Unread),
        ("deleted uncounted", InactiveTenants::Unread),
    ] {
        let mut identity = identity_of(ExactKind::Backup);
        identity.add_setting("inactive tenants", word);
        assert_eq!(JobSettings::of(&identity).inactive_tenants(), expected);
    }
}

#[test]
fn a_bare_resume_takes_the_only_restore_of_its_server() {
    let mut jobs = Jobs::new();
    let restore = Some(JobKind::Restore);
    jobs.add(ExactKind::Drill);
    jobs.add(ExactKind::Repair);
    jobs.add_with(ExactKind::Restore, finish);
    jobs.add_unreadable();
    assert_eq!(jobs.resume_bare(restore), Err(NotContinued::NoneAtServer));
    jobs.add_with(ExactKind::Restore, move_away);
    assert_eq!(
        jobs.resume_bare(restore),
        Err(NotContinued::OnlyAtOtherServers)
    );
    let own = jobs.add(ExactKind::Restore);
    assert_eq!(jobs.resume_bare(restore), Ok(own));
    jobs.add(ExactKind::Restore);
    assert_eq!(jobs.resume_bare(restore), Err(NotContinued::Several(2)));
}

#[test]
fn a_bare_resume_counts_the_jobs_of_a_run_once() {
    let mut jobs = Jobs::new();
    let join_run = |job: &mut State| RUN.set(job, &"0123abcd".to_owned());
    let first = jobs.add_with(ExactKind::Backup, join_run);
    jobs.add_with(ExactKind::Backup, join_run);
    assert_eq!(jobs.resume_bare(None), Ok(first));
}

#[test]
fn a_bare_resume_never_guesses_a_risky_job() {
    let mut jobs = Jobs::new();
    let needs_id = |job: &State, why| Err(NotContinued::NeedsId(job.job.clone(), why));
    let deletion = jobs.add(ExactKind::Deletion);
    assert_eq!(
        jobs.resume_bare(None),
        needs_id(&deletion, NeedsId::DeletesObjects)
    );
    assert_eq!(
        jobs.resume_bare(Some(JobKind::Clear)),
        Err(NotContinued::NeverGuessed)
    );
    assert_eq!(
        jobs.resume_bare(Some(JobKind::Copy)),
        Err(NotContinued::NoneAnywhere)
    );
    let old = jobs.add_with(ExactKind::Restore, |job| job.updated = LONG_AGO.to_owned());
    assert_eq!(
        jobs.resume_bare(Some(JobKind::Restore)),
        needs_id(&old, NeedsId::NotRecent)
    );

    let mut jobs = Jobs::new();
    let backup = jobs.add(ExactKind::Backup);
    let find = |read| continued::without_arguments(&jobs.dir, None, &server(), read).unwrap();
    assert_eq!(
        find(|_, _| FirstCommand {
            kind: JobKind::Clear,
            is_trusted: true
        }),
        needs_id(&backup, NeedsId::PrecedesDeletion)
    );
    assert_eq!(
        find(|_, _| FirstCommand {
            kind: JobKind::Backup,
            is_trusted: false
        }),
        needs_id(&backup, NeedsId::NotTrusted)
    );
}

#[test]
fn a_selection_finds_the_newest_restore_with_intact_archives() {
    let mut jobs = Jobs::new();
    jobs.add(ExactKind::Restore);
    let newest = jobs.add(ExactKind::Restore);
    jobs.add(ExactKind::Drill);
    jobs.add_with(ExactKind::Restore, move_away);
    let damaged = jobs.add_with(ExactKind::Restore, |job| {
        DAMAGED.of_member(0).set(job, &true)
    });
    let find = |selection| {
        continued::by_selection(&jobs.dir, selection, &server(), |_| {
            Some(("a".to_owned(), ()))
        })
        .unwrap()
    };
    assert_eq!(find("a"), Some((newest, ())));
    assert_eq!(find("b"), None);
    assert_eq!(unfinished::awaiting_other_archive(&jobs.dir), [damaged]);
}

#[test]
fn a_restore_of_everything_is_found_by_its_destination_at_any_server() {
    let mut jobs = Jobs::of_each_kind(|_| ());
    let own = jobs.add_with(ExactKind::Restore, |job| {
        move_away(job);
        job.spec.identity.add_setting("everything of", "/vault");
    });
    assert_eq!(
        continued::by_destination(&jobs.dir, "/vault").unwrap(),
        Some(own)
    );
    assert_eq!(
        continued::by_destination(&jobs.dir, "/other").unwrap(),
        None
    );
}

#[test]
fn the_job_with_the_same_ends_is_locked_and_an_unreadable_one_is_reported() {
    let mut jobs = Jobs::new();
    let wanted = identity_of(ExactKind::Backup);
    jobs.add_with(ExactKind::Backup, finish);
    let unreadable = jobs.add_unreadable();
    let mut reported = Vec::new();
    let found = continued::lock_by_ends(&jobs.dir, &wanted, |id, _| reported.push(id.clone()));
    assert!(found.unwrap().is_none());
    assert_eq!(reported, [unreadable]);

    let own = jobs.add(ExactKind::Backup);
    let (_lock, found) = continued::lock_by_ends(&jobs.dir, &wanted, |_, _| ())
        .unwrap()
        .unwrap();
    assert_eq!(found, own);
    assert_eq!(named::running(&jobs.dir).unwrap()[0].id, own.job);
    assert_eq!(
        unfinished::stopped_with_same_ends(&jobs.dir, &wanted).unwrap(),
        []
    );

    assert_eq!(
        continued::replaced_by_restart(&jobs.dir, &wanted).unwrap(),
        None
    );
    jobs.add_with(ExactKind::Backup, |job| {
        REPLACED_JOB.set(job, &own.job.to_string())
    });
    assert_eq!(
        continued::replaced_by_restart(&jobs.dir, &wanted).unwrap(),
        Some(own)
    );
}

#[test]
fn each_question_about_unfinished_jobs_finds_its_kinds() {
    use ExactKind::{Backup, Clear, Copy, Deletion, Drill, Repair, Restore, Sync};
    let mut jobs = Jobs::of_each_kind(|_| ());
    jobs.add_with(Restore, finish);
    jobs.add_unreadable();
    let dir = &jobs.dir;
    assert_eq!(
        kinds(unfinished::users_of(dir, "Doc").unwrap()),
        [Backup, Restore, Repair, Copy, Sync, Clear, Deletion]
    );
    assert_eq!(
        kinds(unfinished::fillers_of(dir, "Doc", None).unwrap()),
        [Restore, Copy, Sync]
    );
    assert_eq!(
        kinds(unfinished::repairs_of(dir, "Doc", HERE).unwrap()),
        [Repair]
    );
    assert_eq!(unfinished::repairs_of(dir, "Doc", THERE).unwrap(), []);
    assert_eq!(
        kinds(unfinished::syncs_to(dir, &identity_of(Copy), HERE).unwrap()),
        [Sync]
    );
    assert_eq!(
        kinds(unfinished::stopped_archive_readers(dir)),
        [Restore, Drill]
    );
    assert_eq!(
        kinds(unfinished::backups_into(dir, "/vault").unwrap()),
        [Backup]
    );
    assert_eq!(
        unfinished::idle_backups_with_work_left(dir).unwrap().len(),
        1
    );
}

#[test]
fn backups_are_told_apart_by_their_settings() {
    let mut jobs = Jobs::new();
    let piped = jobs.add_with(ExactKind::Backup, |job| {
        job.spec.identity.add_setting("output", "pipe")
    });
    jobs.add_with(ExactKind::Backup, |job| {
        RUN_ID.set(job, &"night".to_owned())
    });
    let plain = jobs.add_with(ExactKind::Backup, |job| {
        ARCHIVE.set(job, &"Doc.json".to_owned());
        job.spec.identity.add_setting("destination", "append-only");
        job.spec
            .identity
            .add_setting("tags", "weekly,by-alias:Live");
    });
    let dir = &jobs.dir;
    assert_eq!(RecordedJob::of(&plain).requested_name(), "Live");
    assert_eq!(
        unfinished::stopped_piped_backups(dir, "Doc", HERE).unwrap(),
        [piped]
    );
    assert_eq!(
        unfinished::resumable_backups(dir, &server()).unwrap(),
        [plain]
    );
    assert_eq!(
        unfinished::append_only_destinations(dir).unwrap(),
        ["/vault"]
    );
    assert!(unfinished::any_writes_archive(dir, "Doc.json").unwrap());
    assert!(!unfinished::any_writes_archive(dir, "User.json").unwrap());
}

#[test]
fn a_merge_of_another_archive_is_a_rival_unless_the_command_has_its_own() {
    let mut jobs = Jobs::new();
    let wanted = identity_of(ExactKind::Restore);
    let rival = jobs.add_with(ExactKind::Restore, |job| {
        job.spec.identity.merge = true;
        job.spec.identity.source = "/vault/older.json".to_owned();
    });
    assert_eq!(
        unfinished::rival_merge(&jobs.dir, &wanted, HERE).unwrap(),
        Some(rival)
    );
    assert_eq!(
        unfinished::rival_merge(&jobs.dir, &wanted, THERE).unwrap(),
        None
    );
    jobs.add_with(ExactKind::Restore, |job| job.spec.identity.merge = true);
    assert_eq!(
        unfinished::rival_merge(&jobs.dir, &wanted, HERE).unwrap(),
        None
    );
}

#[test]
fn an_unreadable_job_may_need_any_file_and_is_shown() {
    let mut jobs = Jobs::of_each_kind(finish);
    assert!(!unfinished::any_may_need(&jobs.dir, |_| true).unwrap());
    let id = jobs.add_unreadable();
    assert!(unfinished::any_may_need(&jobs.dir, |_| false).unwrap());
    assert_eq!(named::job_to_show(&jobs.dir).unwrap().as_ref(), Some(&id));
    assert_eq!(named::find_job(&jobs.dir, id.as_str()).unwrap(), id);
    assert_eq!(
        JobList::with_work_left(&jobs.dir)
            .unwrap()
            .concerning(THERE)
            .len(),
        1
    );
    assert_eq!(unfinished::ids_with_unreadable(&jobs.dir).unwrap(), [id]);
}

#[test]
fn each_question_about_the_past_finds_its_kinds() {
    use ExactKind::{Backup, Copy, Drill, Repair, Restore, Sync};
    let jobs = Jobs::of_each_kind(finish);
    let dir = &jobs.dir;
    for (kind, ..) in STORED_KINDS {
        assert_eq!(
            past::reusable_job(dir, &identity_of(kind))
                .unwrap()
                .is_some(),
            kind != Backup
        );
    }
    assert_eq!(
        kinds(past::finished_restores(dir).unwrap()),
        [Drill, Restore]
    );
    assert_eq!(
        kinds(past::restores_and_repairs_without_difference(dir)),
        [Restore, Drill, Repair]
    );
    assert_eq!(
        kinds(past::of_server(dir, HERE).writers),
        [Restore, Drill, Repair, Copy, Sync]
    );
    assert_eq!(past::of_server(dir, THERE).writers, []);
    assert_eq!(
        past::restores_since(dir, LONG_AGO.parse().unwrap())
            .unwrap()
            .len(),
        2
    );
    assert!(past::last_backup_into(dir, "/vault").unwrap().is_some());
    assert!(past::last_backup_into(dir, "Doc").unwrap().is_none());
}

#[test]
fn a_recovery_counts_its_own_restores_and_verified_merges() {
    let mut jobs = Jobs::new();
    let end_incomplete = |job: &mut State| {
        finish(job);
        job.exit_code = Some(3);
    };
    let merge = |job: &mut State| {
        finish(job);
        job.spec.identity.source = "/vault/older.json".to_owned();
        job.spec.identity.merge = true;
    };
    jobs.add_with(ExactKind::Restore, end_incomplete);
    jobs.add_with(ExactKind::Restore, merge);
    let partly_done = jobs.add_with(ExactKind::Restore, |job| {
        end_incomplete(job);
        HAS_ITS_ARCHIVE.of_member(0).set(job, &true);
    });
    let verified = jobs.add_with(ExactKind::Restore, |job| {
        merge(job);
        VERIFY.set(job);
    });
    let wanted = identity_of(ExactKind::Restore);
    let find = |address| {
        past::recoveries_of(&jobs.dir, &wanted, &BTreeSet::from(["Doc"]), address).unwrap()
    };
    assert_eq!(find(HERE), [verified, partly_done]);
    assert_eq!(find(THERE), []);
}

#[test]
fn earlier_successes_have_the_same_ends_and_exit_code_0() {
    let mut jobs = Jobs::new();
    let success = jobs.add_with(ExactKind::Backup, finish);
    jobs.add_with(ExactKind::Backup, |job| {
        finish(job);
        job.exit_code = Some(3);
    });
    jobs.add_with(ExactKind::Clear, finish);
    let mut later = jobs.add(ExactKind::Backup);
    let wanted = identity_of(ExactKind::Backup);
    let finished = past::finished_with_same_ends(&jobs.dir, &wanted).unwrap();
    assert_eq!(kinds(finished), [ExactKind::Backup; 2]);
    let before = |later: &State| past::successes_before(&jobs.dir, &wanted, later).unwrap();
    assert_eq!(before(&later), [success]);
    later.started = LONG_AGO.to_owned();
    assert_eq!(before(&later), []);
}

#[test]
fn a_backup_takes_up_the_unfinished_jobs_of_its_collections_and_destination() {
    let mut jobs = Jobs::of_each_kind(finish);
    let backup = jobs.add(ExactKind::Backup);
    let listed = JobList::all(&jobs.dir).unwrap();
    let taken =
        |destination, name| continued::backups_taken_up(&listed, destination, &[name], None);
    assert_eq!(taken("/vault", "Doc"), [&backup]);
    assert!(taken("/vault", "Other").is_empty());
    assert!(taken("/other", "Doc").is_empty());
    assert!(listed.has_unfinished_unlabelled_backup(HERE));
    assert!(!listed.has_unfinished_unlabelled_backup(THERE));
}

#[test]
fn a_stopped_drill_concerns_every_server() {
    let jobs = Jobs::of_each_kind(move_away);
    let drill = unfinished::stopped_drill(&jobs.dir).unwrap();
    assert_eq!(RecordedJob::of(&drill).kind(), ExactKind::Drill);
    let listed = JobList::all(&jobs.dir).unwrap();
    assert_eq!(listed.stopped_concerning(HERE), [&drill]);
    assert_eq!(listed.stopped_concerning(THERE).len(), STORED_KINDS.len());
}

#[test]
fn a_path_is_in_use_by_an_unfinished_job_that_names_it_or_cannot_be_read() {
    let mut jobs = Jobs::of_each_kind(finish);
    let is_used = |jobs: &Jobs, path| unfinished::any_may_use_path(&jobs.dir, path).unwrap();
    assert!(!is_used(&jobs, "/vault/Doc.json"));
    jobs.add(ExactKind::Restore);
    assert!(is_used(&jobs, "/vault/Doc.json"));
    assert!(!is_used(&jobs, "/other"));
    jobs.add_unreadable();
    assert!(is_used(&jobs, "/other"));
}

#[test]
fn a_run_has_only_the_jobs_that_it_has_started() {
    let mut jobs = Jobs::new();
    let run = jobs.add(ExactKind::Backup).job;
    let other_run = jobs.add(ExactKind::Backup).job;
    let started = [&run, &other_run, &run]
        .map(|run| jobs.add_with(ExactKind::Backup, |job| RUN.set(job, &run.to_string())));
    let [first, _, second] = started;
    assert_eq!(past::started_by_run(&jobs.dir, &run), [first, second]);
}

#[test]
fn an_id_selects_one_job_and_no_id_all_that_can_be_read() {
    let mut jobs = Jobs::new();
    let all = [
        jobs.add_with(ExactKind::Clear, finish),
        jobs.add(ExactKind::Copy),
    ];
    let unreadable = jobs.add_unreadable();
    let find = |id| named::one_or_all(&jobs.dir, id).unwrap();
    assert_eq!(find(None), all);
    assert_eq!(find(Some(&all[1].job)), all[1..]);
    assert_eq!(find(Some(&unreadable)), []);
}

#[test]
fn an_unfinished_job_with_the_same_ends_is_found_at_any_server() {
    let mut jobs = Jobs::of_each_kind(finish);
    jobs.add(ExactKind::Clear);
    let elsewhere = jobs.add_with(ExactKind::Backup, move_away);
    let wanted = identity_of(ExactKind::Backup);
    assert_eq!(
        unfinished::with_same_ends(&jobs.dir, &wanted).unwrap(),
        [elsewhere]
    );
}

#[test]
fn a_finished_job_has_work_left_while_it_owes_a_change() {
    let mut jobs = Jobs::of_each_kind(finish);
    let owing = jobs.add_with(ExactKind::Backup, finish).job;
    let unreadable = jobs.add_unreadable();
    let woken = Obligation::WokenTenants {
        url: HERE.to_owned(),
        collection: "Doc".to_owned(),
        tenants: vec!["north".to_owned()],
    };
    let folder = jobs.dir.open_job(&owing).unwrap();
    folder.save_obligation(&woken).unwrap();
    let listed = unfinished::not_run_elsewhere(&jobs.dir).unwrap();
    let ids = Vec::from_iter(listed.into_iter().map(|job| job.id));
    assert_eq!(ids, [owing.clone(), unreadable]);
    assert_eq!(unfinished::with_obligations(&jobs.dir), [owing]);
}
