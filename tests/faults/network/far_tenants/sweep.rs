//! A job on the small tenants of a remote server is killed, cut or refused at one request after another. It must leave
//! what it leaves on a local server without a fault.

use elysiactl::sandbox::{Fault, Rule, Settings, When};
use support::program::{Moment, World};
use support::{sample, status};

use super::{assert_archived, make_copy, world_with};

/// More than the eight that wait together anywhere.
const TENANTS: usize = 10;

#[derive(Clone, Debug)]
pub enum Interruption {
    Kill,
    Fault(Fault),
}

/// Runs the job once for each request and interruption in the sample. `{archive}` in `words` stands for an archive of
/// `Article`. `Copy` has lost one object in each tenant, and has gained another.
fn sweep(words: &str) {
    let base = world_with(Settings::default(), TENANTS, 3);
    make_copy(&base);
    for object in base.store().dump("Copy").into_iter().step_by(3) {
        base.store().put("Copy", &object.tenant, object.id, None);
    }
    base.store().fill("Copy", TENANTS, 4, 2);
    let archive = base.at(&format!("backups/{}", base.archives("backups")[0]));
    let words = words.replace("{archive}", &archive);
    let snapshot = base.store().snapshot();
    let clean = World::like(&snapshot);
    clean.run(&words).succeeds();

    let interruptions = [
        Interruption::Kill,
        Interruption::Fault(Fault::ResetAfter),
        Interruption::Fault(status(503)),
        Interruption::Fault(status(429)),
    ];
    for (row, interruption) in interruptions.iter().enumerate() {
        let mut struck = 0;
        for request in sample::of_row(row * 13, 53, 1..) {
            let mut world = World::like(&snapshot).far_away();
            if request % 2 == 1 {
                world = world.over_rest();
            }
            if !run_interrupted(&world, &words, request, interruption) {
                break;
            }
            struck += 1;
            let what = format!("{interruption:?} at request {request}");
            assert_eq!(
                world.store().collections(),
                clean.store().collections(),
                "{what}"
            );
            for name in clean.store().collections() {
                assert!(
                    world.store().dump(&name) == clean.store().dump(&name),
                    "{what}: `{name}`"
                );
                support::assert_findable(world.store(), &name, &what);
            }
            if words.contains("backup Article") {
                assert_archived(&world);
            }
        }
        assert!(struck > 0, "{interruption:?} has met no request");
    }
}

/// Runs the job to its end, with a resume after a kill. Returns false if it has fewer requests.
pub fn run_interrupted(
    world: &World,
    words: &str,
    request: u64,
    interruption: &Interruption,
) -> bool {
    let Interruption::Fault(fault) = interruption else {
        let ended = world.run_killed(words, request, ("", ""), Moment::After);
        if ended.signal.is_none() {
            ended.succeeds();
            return false;
        }
        let again = world
            .unfinished()
            .map(|job| format!("jobs resume {job} --force"));
        world.run(again.as_deref().unwrap_or(words)).succeeds();
        return true;
    };
    let faults = world.sandbox.faults();
    let rule = faults.add(Rule::any(When::Nth(request..=request), fault.clone()));
    world.run(words).succeeds();
    faults.struck(rule) > 0
}

#[test]
#[ignore = "thorough"]
fn a_verified_backup_is_exact() {
    sweep("col backup Article --verify");
}

#[test]
#[ignore = "thorough"]
fn a_merge_is_exact() {
    sweep("col restore {archive} --name Copy --merge --on-conflict skip --force");
}

#[test]
#[ignore = "thorough"]
fn a_replace_is_exact() {
    sweep("col restore {archive} --name Copy --replace --force");
}

#[test]
#[ignore = "thorough"]
fn a_copy_is_exact() {
    sweep("col copy Article New");
}

#[test]
#[ignore = "thorough"]
fn a_check_finds_nothing() {
    sweep("col check Article");
}

#[test]
#[ignore = "thorough"]
fn a_filtered_clear_is_exact() {
    sweep("col clear Article --where score>50 --force");
}
