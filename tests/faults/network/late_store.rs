//! An object store that goes away before a request, for longer than the short retry limits. A job waits for it, and a
//! command that only looks does not.

use std::process::Command;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use rustix::process::Signal;
use support::object_store::{DENIED, ObjectStore, StoreFault};
use support::program::{Ended, Exit, Moment, Pty, World, start};
use support::sample;

/// The store refuses this many requests in a row. A request with a short limit gives up at its first refusal.
const OUTAGE: usize = 5;

const SAVE: &str = "col backup Article -o s3://backups/a --verify";
const BACKUP: &str =
    "col backup Article -o s3://backups/CASE --verify --keep-last 7 --batch-size 5 --resume";
const RESTORE: &str = "col restore --from s3://backups/a --latest Article --name Article2 --verify --batch-size 5 --resume";
const CHECK: &str = "col restore --from s3://backups/CASE --latest Article --name Article2";
const PAGE: (&str, &str) = ("GET", "/v1/objects");
const BATCH: (&str, &str) = ("POST", "/v1/batch/objects");

struct Site {
    world: World,
    store: ObjectStore,
}

impl Site {
    fn new() -> Site {
        Site {
            world: World::with_objects(20),
            store: ObjectStore::start(),
        }
    }

    fn command(&self, words: &str) -> Command {
        let mut command = self.world.command(words);
        command
            .envs(self.store.environment())
            .env("ELYSIACTL_JOURNAL_STORE", "file")
            .env("ELYSIACTL_TEST_RETRY_DELAY", "1ms")
            .env("ELYSIACTL_TEST_SHORT_LIMIT", "0s");
        command
    }

    fn run(&self, words: &str) -> Ended {
        start(self.command(words)).wait()
    }

    /// Refuses `length` requests, from number `first` on. Returns the count of refusals.
    fn go_away(&self, first: usize, length: usize) -> Arc<AtomicUsize> {
        let seen = AtomicUsize::new(0);
        let refused = Arc::<AtomicUsize>::default();
        let count = refused.clone();
        self.store.fail(move |_, _| {
            let since = seen.fetch_add(1, Ordering::SeqCst).checked_sub(first);
            since.filter(|it| *it < length)?;
            count.fetch_add(1, Ordering::SeqCst);
            Some(StoreFault::SlowDown)
        });
        refused
    }
}

/// A command that meets the outage. In all commands, `CASE` is a folder of one case, and `ID` the unfinished job.
#[derive(Clone, Copy, Debug, Default)]
struct Job {
    /// The commands that run once, before all cases. The file `printed0` has the output of the first.
    setup: &'static [&'static str],
    /// The command that is killed before each case, at the third request of this kind.
    killed: Option<(&'static str, (&'static str, &'static str))>,
    words: &'static str,
    /// The command that restores the result as `Article2`, if the job does not.
    check: Option<&'static str>,
}

/// Takes the store away before each of the `first` requests of the job, and before one in `step` of the others. With
/// `is_stopped`, the store stays away until a signal has ended the command, which is then repeated.
fn sweep(job: Job, first: usize, step: usize, is_stopped: bool) {
    let site = Site::new();
    let world = &site.world;
    let server = site.world.store();
    for (number, words) in job.setup.iter().enumerate() {
        let printed = site.run(words).succeeds().stdout;
        std::fs::write(world.at(&format!("printed{number}")), printed).unwrap();
    }
    let snapshot = server.snapshot();
    let objects = server.dump("Article");

    for at in (0..first).chain(sample::one_in(step, first..)) {
        server.restore(&snapshot);
        let _ = std::fs::remove_dir_all(world.state_dir());
        let of_case = |words: &str| words.replace("CASE", &format!("case{at}"));
        let mut words = of_case(job.words) + " --retry-for 0";
        if let Some((killed, request)) = job.killed {
            let command = site.command(&of_case(killed));
            world.kill_command(command, 3, request, Moment::Before);
            site.store.wait_until_idle();
            words = words.replace("ID", &world.unfinished().unwrap());
        }

        let refused = site.go_away(at, if is_stopped { usize::MAX } else { OUTAGE });
        let running = start(site.command(&words));
        while is_stopped && !running.ends_within(Duration::from_millis(5)) {
            if refused.load(Ordering::SeqCst) > OUTAGE {
                running.signal(Signal::TERM);
                break;
            }
        }
        let mut ended = running.wait();
        site.store.heal();
        if is_stopped && ended.code == Some(4) {
            ended = site.run(&words);
        }

        assert_eq!(ended.code, Some(0), "request {at} of `{words}`: {ended:#?}");
        if let Some(check) = job.check {
            site.run(&of_case(check)).succeeds();
        }
        assert!(
            server.dump("Article2") == objects,
            "request {at} of `{words}`"
        );

        if refused.load(Ordering::SeqCst) == 0 {
            assert!(at > 0, "`{words}` needs no store");
            return;
        }
    }
}

fn backup(words: &'static str) -> Job {
    Job {
        words,
        check: Some(CHECK),
        ..Job::default()
    }
}

fn restore(words: &'static str) -> Job {
    Job {
        setup: &[SAVE],
        words,
        ..Job::default()
    }
}

#[test]
#[ignore = "thorough"]
fn a_backup_and_its_resume_wait_at_every_request() {
    for killed in [None, Some((BACKUP, PAGE))] {
        sweep(
            Job {
                killed,
                ..backup(BACKUP)
            },
            3,
            40,
            false,
        );
    }
}

#[test]
#[ignore = "thorough"]
fn a_restore_and_its_resume_wait_at_every_request() {
    for killed in [None, Some((RESTORE, BATCH))] {
        sweep(
            Job {
                killed,
                ..restore(RESTORE)
            },
            8,
            25,
            false,
        );
    }
}

/// The other ways to a store. The sample has their first request, and the whole sweep also stops them by signals.
fn other_jobs() -> Vec<Job> {
    const EMPTY_TARGET: &[&str] = &[
        SAVE,
        "col restore --from s3://backups/a latest --name Article2 --skip-data",
    ];
    const ENCRYPTED_CHAIN: &[&str] = &[
        "key new key",
        "col backup Article -o s3://backups/a --differential --encrypt-to @printed0",
        "col backup Article -o s3://backups/a --differential --encrypt-to @printed0",
    ];
    const OF_A: &str = "col restore --from s3://backups/a latest --name Article2";
    let into_empty = |words| Job {
        setup: EMPTY_TARGET,
        ..restore(words)
    };

    vec![
        Job {
            setup: ENCRYPTED_CHAIN,
            ..restore(
                "col restore --from s3://backups/a --latest Article --name Article2 --decrypt-with key --resume",
            )
        },
        into_empty(
            "col restore --from s3://backups/a --latest Article --name Article2 --merge --force --resume",
        ),
        restore("col restore --from s3://backups/a latest --name Article2 --resume"),
        restore("col restore --from s3://backups/a --all --name-suffix 2 --resume"),
        into_empty(
            "col restore --from s3://backups/a latest --name Article2 --replace --force --resume",
        ),
        Job {
            check: Some(OF_A),
            ..restore("backups drill --from s3://backups/a --same-cluster --resume")
        },
        Job {
            killed: Some((RESTORE, BATCH)),
            ..restore("jobs resume ID")
        },
        Job {
            killed: Some((BACKUP, PAGE)),
            ..backup("col backup Article -o s3://backups/CASE --restart")
        },
        backup(
            "col backup Article -o s3://backups/CASE --checkpoint s3://backups/jobs-CASE --resume",
        ),
        backup("col clear Article --backup-to s3://backups/CASE --force --resume"),
    ]
}

#[test]
#[ignore = "thorough"]
fn other_jobs_wait_from_their_first_request() {
    for job in other_jobs() {
        sweep(job, 1, 100, false);
        if sample::is_whole() {
            sweep(job, 1, 100, true);
        }
    }
}

#[test]
#[ignore = "thorough"]
fn a_signal_ends_every_wait_with_4() {
    let killed = Some((RESTORE, BATCH));
    for job in [
        backup(BACKUP),
        Job {
            killed,
            ..restore(RESTORE)
        },
    ] {
        sweep(job, 1, 50, true);
    }
}

#[test]
fn a_restore_waits_for_a_store_that_comes_late() {
    let site = Site::new();
    site.run(SAVE).succeeds();
    site.go_away(0, OUTAGE);
    let said = site
        .run(&format!("{RESTORE} --retry-for 0"))
        .succeeds()
        .stderr;
    for words in ["retrying without a time limit", "recovered: after"] {
        assert!(said.contains(words), "{said}");
    }
    site.world.assert_equal("Article", "Article2");
}

#[test]
fn a_backup_that_waits_for_its_store_is_interrupted_and_not_refused() {
    let site = Site::new();
    site.go_away(0, usize::MAX);
    let running = start(site.command(BACKUP));
    running.says("outage:");
    running.signal(Signal::TERM);
    running.wait().exits(Exit::Interrupted);
}

#[test]
fn the_log_has_the_wait_for_a_checkpoint_before_the_job_is_known() {
    let site = Site::new();
    site.go_away(0, OUTAGE);
    let resume = "col backup --resume --checkpoint s3://backups/jobs --log-file log";
    site.run(resume).assert_says("outage:");
    let log = std::fs::read_to_string(site.world.at("log")).unwrap();
    assert!(log.contains("outage") && log.contains("recovered"), "{log}");
}

#[test]
fn nobody_at_a_terminal_waits_for_the_limit_of_a_job_and_a_refusal_is_final() {
    let site = Site::new();
    let terminal = Pty::open();
    let named = "col restore s3://backups/a/Article_full_20260201_103000 --retry-for 0";
    let latest = "col restore --from s3://backups/a --latest Article --retry-for 0";
    site.go_away(0, usize::MAX);
    for restore in [named, latest] {
        for flag in ["--dry-run", "--replace"] {
            let mut command = site.command(&format!("{restore} {flag}"));
            command.stdin(terminal.end());
            start(command).wait().exits(Exit::Exhausted);
        }
    }
    site.run("col verify latest --from s3://backups/a")
        .exits(Exit::Exhausted);
    for (refusal, code) in [
        (DENIED, Exit::Unauthorised),
        (StoreFault::NoSuchBucket, Exit::NotFound),
    ] {
        site.store.fail(move |_, _| Some(refusal));
        site.run(latest).exits(code);
    }
}
