//! Which steps a later attempt sees.

use super::*;
use crate::job::{Identity, JobKind, Spec, Tuning};
use crate::journal::{StateDir, StoreKind};

pub(crate) fn job() -> (tempfile::TempDir, Arc<JobFolder>) {
    let state = tempfile::tempdir().unwrap();
    let spec = Spec {
        identity: Identity::of(JobKind::Restore, "/a", "A"),
        tuning: Tuning::default(),
    };
    let jobs = StateDir::open(state.path()).unwrap();
    let folder = jobs.create(&spec, StoreKind::File).unwrap();
    (state, Arc::new(folder))
}

fn key(tenant: &str, id: u128) -> Key {
    Key::of(ObjectId::from_u128(id)).in_tenant(&Tenant::named(tenant))
}

/// The findings that an attempt replays, and the walk that it continues.
fn resumed(progress: &StageProgress) -> (Vec<String>, KeyWalk) {
    let mut found = Vec::new();
    let walk = progress.resume_key_walk(|it| found.push(it)).unwrap();
    (found, walk)
}

/// Records one step for each of these tenants, with its name as the finding.
fn walk_through(progress: &StageProgress, tenants: &[&str]) {
    let (_, mut walk) = resumed(progress);
    for tenant in tenants {
        walk.record_keys_done_through(Some(&key(tenant, u128::MAX)), tenant)
            .unwrap();
    }
}

#[test]
fn an_attempt_continues_after_the_steps_of_its_stage_and_basis() {
    let (_state, folder) = job();
    let of = |collection, stage, basis: u32| {
        let progress = StageProgress::for_collection(&folder, collection, stage);
        progress.with_basis(&basis).unwrap()
    };
    let many = Vec::from_iter((0..500).map(|it| format!("t{it:03}")));
    let names = Vec::from_iter(many.iter().map(String::as_str));
    walk_through(&of("A", "verify", 1), &names);
    let (found, mut walk) = resumed(&of("A", "verify", 1));
    assert_eq!(found, many);
    assert_eq!(walk.cursor(), Some(&key("t499", u128::MAX)));
    for other in [
        of("B", "verify", 1),
        of("A", "count", 1),
        of("A", "verify", 2),
    ] {
        assert!(!resumed(&other).1.is_resumed());
    }
    walk.record_keys_done_through(None, &"end").unwrap();
    assert_eq!(resumed(&of("A", "verify", 1)).1.remaining_keys(), None);
}

#[test]
fn a_write_makes_the_steps_void_from_its_tenant_on() {
    let (_state, folder) = job();
    let check = StageProgress::for_collection(&folder, "A", "verify");
    let writer =
        StageProgress::for_collection(&folder, "A", "spread").with_steps_surviving_writes();
    for progress in [&check, &writer] {
        walk_through(progress, &["a", "b", "c"]);
    }
    StageProgress::invalidate_steps_of_tenants(&folder, "A", [&Tenant::named("b")]).unwrap();
    assert_eq!(resumed(&check).0, ["a"]);
    assert_eq!(resumed(&writer).0, ["a", "b", "c"]);
    walk_through(&check, &["b", "d"]);
    assert_eq!(resumed(&check).0, ["a", "b", "d"]);
    check.start_over().unwrap();
    assert!(resumed(&check).0.is_empty());
    assert_eq!(resumed(&writer).0.len(), 3);
}

#[test]
fn a_tenant_that_was_left_out_is_not_done() {
    let (_state, folder) = job();
    let progress = StageProgress::for_collection(&folder, "A", "verify");
    let cover = |names: &[&str]| {
        let tenants = names.iter().map(|it| Tenant::named(it)).collect();
        progress.record_tenants_of_attempt(&tenants).unwrap();
    };
    cover(&["a", "c", "d"]);
    walk_through(&progress, &["a", "c", "d"]);
    cover(&["a", "c"]);
    assert_eq!(resumed(&progress).0, ["a", "c", "d"]);
    cover(&["a", "b", "c"]);
    assert_eq!(resumed(&progress).0, ["a"]);
}

#[test]
fn a_torn_line_loses_one_step_and_damage_loses_all_before_it() {
    let (_state, folder) = job();
    let progress = StageProgress::for_collection(&folder, "A", "verify");
    walk_through(&progress, &["a", "b"]);
    let mut files = std::fs::read_dir(folder.path().join("facts")).unwrap();
    let path = files.next().unwrap().unwrap().path();
    let change = |edit: fn(&mut Vec<u8>)| {
        let mut bytes = std::fs::read(&path).unwrap();
        edit(&mut bytes);
        std::fs::write(&path, bytes).unwrap();
    };
    change(|bytes| bytes.truncate(bytes.len() - 5));
    walk_through(&progress, &["c"]);
    assert_eq!(resumed(&progress).0, ["a", "c"]);
    StageProgress::invalidate_steps_of_tenants(&folder, "A", [&Tenant::named("c")]).unwrap();
    change(|bytes| *bytes.iter_mut().rfind(|it| **it == b'c').unwrap() = b'x');
    assert!(resumed(&progress).0.is_empty());
}

#[test]
fn units_continue_without_a_gap_and_start_again_after_damage() {
    let (_state, folder) = job();
    let progress = StageProgress::for_collection(&folder, "A", "check");
    let resume = || {
        let mut found = Vec::<u64>::new();
        let walk = progress.resume_unit_walk(9, |it| found.push(it)).unwrap();
        (found, walk)
    };
    let (_, mut walk) = resume();
    walk.record_units_done_before(2, &20).unwrap();
    walk.record_units_done_before(5, &50).unwrap();
    progress
        .record_step(&Bounds::Frames { from: 6, to: 7 }, &70)
        .unwrap();
    let fail = |kind| walk.reset_progress_if_damaged::<()>(Err(Error::new(kind, "no")));
    fail(Kind::Interrupted).unwrap_err();
    let (found, later) = resume();
    assert_eq!((found, later.remaining_units()), (vec![20, 50], 5..9));
    fail(Kind::Difference).unwrap_err();
    assert_eq!(resume().1.remaining_units(), 0..9);
}

#[test]
fn tenants_continue_in_any_order() {
    let (_state, folder) = job();
    let progress = StageProgress::for_collection(&folder, "A", "list");
    let [a, b] = ["a", "b"].map(Tenant::named);
    progress
        .new_tenant_walk(&b)
        .record_keys_done_through(None, &1)
        .unwrap();
    let mut walk = progress.new_tenant_walk(&a);
    walk.record_keys_done_through(Some(&key("a", 0)), &2)
        .unwrap();
    walk.record_keys_done_through(Some(&key("a", 7)), &3)
        .unwrap();
    let mut found = Vec::<u64>::new();
    let walks = progress.resume_tenant_walks(|it| found.push(it)).unwrap();
    assert_eq!(found, [1, 2, 3]);
    assert_eq!(walks[&a].cursor(), Some(&key("a", 7)));
    assert_eq!(walks[&b].remaining_keys(), None);
}
