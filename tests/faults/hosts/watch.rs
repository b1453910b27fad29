//! Waits for a run on another host, of which only the lease is known. Its clock is not trusted.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use elysiactl::api::Outcome;
use elysiactl::error::{Kind, Result};
use elysiactl::event::{Event, Reporter};
use elysiactl::testing::session::Session;
use jiff::{SignedDuration, Timestamp};
use serde_json::json;
use support::api::backup;
use support::program::{Exit, World};

use crate::hosts::leases::{BACKUP, from_elsewhere, leases, lost, write_lease};

/// Clocks that are slow, correct, fast, or in another time zone.
const SKEWS: [i64; 6] = [-23 * 3600, -3600, -360, 0, 360, 14 * 3600];

/// Runs an action when the run starts to watch a lease.
struct WhenWatched<F>(Mutex<Option<F>>);

impl<F: FnOnce() + Send> Reporter for WhenWatched<F> {
    fn event(&self, event: &Event<'_>) {
        if matches!(event, Event::Warning(text) if text.contains(" may be backing up ")) {
            let deed = self.0.lock().unwrap().take();
            deed.into_iter().for_each(|deed| deed());
        }
    }
}

/// A backup in this process with this lease time; `deed` runs when it starts to watch.
fn back_up(
    world: &World,
    silence: Duration,
    deed: impl FnOnce() + Send + 'static,
) -> Result<Outcome> {
    let reporter = Arc::new(WhenWatched(Mutex::new(Some(deed))));
    let session = Session {
        silence,
        ..support::session_reporting_to(&world.path().join("here"), reporter)
    };
    let connection = support::rest(&world.sandbox);
    let request = support::backup_request(&connection, "Article", &world.path().join("out"));
    let runtime = tokio::runtime::Runtime::new().unwrap();
    runtime.block_on(backup(&session, &request))
}

fn ago(seconds: i64) -> String {
    (Timestamp::now() + SignedDuration::from_secs(seconds)).to_string()
}

#[test]
#[ignore = "thorough"]
fn the_remains_of_a_lost_run_are_deleted_after_the_lease_time_whatever_its_clock_said() {
    for skew in SKEWS {
        let world = lost(BACKUP, 3);
        write_lease(&world, &from_elsewhere(&ago(skew)));
        back_up(&world, Duration::ZERO, || ()).unwrap();
        assert_eq!(world.hidden("out"), [""; 0], "{skew}");
        assert_eq!(world.archives("out").len(), 1, "{skew}");
    }
}

#[test]
#[ignore = "thorough"]
fn a_run_that_renews_its_lease_is_active_whatever_its_clock_says() {
    for skew in SKEWS {
        let world = lost(BACKUP, 3);
        write_lease(&world, &from_elsewhere(&ago(skew)));
        let left = world.hidden("out");
        let path = world
            .path()
            .join("out")
            .join(left.iter().find(|name| name.ends_with(".lease")).unwrap());
        let mut lease = leases(&world).remove(0);
        lease["heartbeat"] = json!(ago(skew + 30));
        let beat = move || std::fs::write(path, lease.to_string()).unwrap();
        // The renewal is noticed at once, long before this time has passed.
        let error = back_up(&world, Duration::from_secs(3600), beat).unwrap_err();
        assert_eq!(error.kind(), Kind::Locked, "{error}");
        assert_eq!(world.hidden("out"), left, "{skew}");
    }
}

#[test]
fn a_run_that_ends_while_it_is_watched_does_not_block_others() {
    let world = lost(BACKUP, 3);
    write_lease(&world, &from_elsewhere(&ago(0)));
    let names = world.hidden("out");
    let out = world.path().join("out");
    let ends = move || {
        names
            .iter()
            .for_each(|name| std::fs::remove_file(out.join(name)).unwrap())
    };
    back_up(&world, Duration::from_secs(3600), ends).unwrap();
    assert_eq!(world.hidden("out"), [""; 0]);
}

#[test]
fn a_signal_ends_the_watch_without_creating_a_job() {
    let world = lost(BACKUP, 3);
    write_lease(&world, &from_elsewhere(&ago(0)));
    let left = world.hidden("out");
    let running = world.start(BACKUP);
    running.says("may be backing up `Article` into `out`");
    running.signal(rustix::process::Signal::TERM);
    running.wait().exits(Exit::Interrupted);
    assert_eq!((world.hidden("out"), world.jobs().len()), (left, 0));
}
