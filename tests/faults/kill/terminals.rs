//! Jobs at a pseudoterminal that is closed or takes no output, and pairs of signals that mean one stop.

use std::process::{Child, Command};
use std::time::{Duration, Instant};

use elysiactl::sandbox::{Fault, Rule, When};
use rustix::process::{Pid, Signal, kill_process};
use support::program::{Exit, Pty, World};

const PAGES: (&str, &str) = ("GET", "/v1/objects?class=Article&limit=40");
const BACKUP: &str = "col backup Article -o out --batch-size 40 --workers 1";

/// A process at a terminal, which is killed if the test fails.
struct Job(Child);

impl Job {
    fn start(mut command: Command, pty: &Pty) -> Job {
        command.stdin(pty.end()).stdout(pty.end()).stderr(pty.end());
        Job(command.env("TERM", "xterm").spawn().unwrap())
    }

    fn signal(&self, signal: Signal) {
        kill_process(Pid::from_child(&self.0), signal).unwrap();
    }

    fn has_ended(&mut self) -> bool {
        self.0.try_wait().unwrap().is_some()
    }

    #[track_caller]
    fn exit_code(&mut self) -> Option<i32> {
        wait_until(|| self.has_ended());
        self.0.wait().unwrap().code()
    }
}

impl Drop for Job {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

#[track_caller]
fn wait_until(mut is_met: impl FnMut() -> bool) {
    let since = Instant::now();
    while !is_met() {
        assert!(since.elapsed().as_secs() < 120, "the job is stuck");
        std::thread::sleep(Duration::from_millis(10));
    }
}

/// A backup whose hooks create the file `good` or `bad`.
fn backup(world: &World, flags: &str) -> Command {
    let mut command = world.command(&format!("{BACKUP} {flags}"));
    command.args(["--on-success", "/bin/sh -c ': > good'"]);
    command.args(["--on-failure", "/bin/sh -c ': > bad'"]);
    command
}

/// Starts a job, and returns when it waits for the reply to this request.
#[track_caller]
fn start_held(world: &World, command: Command, pty: &Pty, (method, path): (&str, &str)) -> Job {
    let faults = world.sandbox.faults();
    let rule = faults.add(Rule::new(
        method,
        path,
        When::Nth(1..=1),
        Fault::Stall(None),
    ));
    let job = Job::start(command, pty);
    wait_until(|| faults.struck(rule) > 0);
    job
}

fn has_file(world: &World, name: &str) -> bool {
    world.path().join(name).exists()
}

fn is_blocked(world: &World) -> bool {
    !world.store().read_only_shards("Article").is_empty()
}

#[test]
fn a_closed_terminal_and_a_pair_of_signals_are_one_stop() {
    for second in [Signal::HUP, Signal::INT] {
        let world = World::with_objects(90);
        let pty = Pty::open();
        let command = backup(&world, "--block-writes --rate 10/s");
        let mut job = Job::start(command, &pty);
        wait_until(|| is_blocked(&world));
        drop(pty);
        // The job gets both signals at the same moment, however slow this test is.
        for signal in [Signal::STOP, Signal::TERM, second, Signal::CONT] {
            job.signal(signal);
        }
        assert_eq!(job.exit_code(), Some(4));
        assert!(!is_blocked(&world) && has_file(&world, "bad"));
    }
}

#[test]
fn a_closed_terminal_does_not_fail_a_backup() {
    for flags in ["--verify", "--json"] {
        let world = World::with_objects(90);
        let pty = Pty::open();
        let mut job = start_held(&world, backup(&world, flags), &pty, PAGES);
        drop(pty);
        world.sandbox.faults().clear();
        assert_eq!(job.exit_code(), Some(0));
        assert!(has_file(&world, "good") && !has_file(&world, "bad"));
    }
}

#[cfg(target_os = "linux")]
#[test]
fn a_paused_terminal_holds_up_no_work_and_gets_every_line_in_order() {
    for flags in ["", "--json --log-file /dev/stderr"] {
        let world = World::with_objects(90);
        let pty = Pty::open();
        pty.set_paused(true);
        let mut job = Job::start(backup(&world, &format!("--block-writes {flags}")), &pty);
        wait_until(|| has_file(&world, "good"));
        assert!(!is_blocked(&world) && !job.has_ended());
        pty.set_paused(false);
        let shown = pty.shows();
        let lines = [
            "are blocked now",
            "are allowed again",
            "done:",
            "out/Article_full_",
        ];
        let places = lines.map(|it| shown.rfind(it).expect(&shown));
        assert!(places.is_sorted(), "{shown}");
        assert_eq!(job.exit_code(), Some(0));
    }
}

#[cfg(target_os = "linux")]
#[test]
#[ignore = "thorough"]
fn a_paused_terminal_extends_neither_a_block_nor_the_grace_period() {
    let world = World::with_objects(400);
    let pty = Pty::open();
    pty.set_paused(true);
    let flags = "--block-writes --block-writes-at-most 1s --grace 50ms";
    let slow = Fault::Stall(Some(Duration::from_millis(300)));
    world
        .sandbox
        .faults()
        .add(Rule::new(PAGES.0, PAGES.1, When::Always, slow));
    let mut job = Job::start(backup(&world, flags), &pty);
    wait_until(|| has_file(&world, "bad"));
    assert!(!is_blocked(&world) && world.sandbox.count("PUT", "/v1/schema/Article/shards") > 0);
    job.signal(Signal::TERM);
    assert_eq!(job.exit_code(), Some(5));
}

#[cfg(target_os = "linux")]
#[test]
#[ignore = "thorough"]
fn a_second_signal_does_not_wait_for_a_paused_terminal() {
    let world = World::with_objects(90);
    let pty = Pty::open();
    let mut job = start_held(&world, backup(&world, "--grace 10m"), &pty, PAGES);
    pty.set_paused(true);
    wait_until(|| {
        job.signal(Signal::INT);
        job.has_ended()
    });
    assert_eq!(job.exit_code(), Some(130));
}

#[test]
#[ignore = "thorough"]
fn hangups_neither_end_the_process_nor_kill_its_hook() {
    let world = World::with_objects(90);
    let mut command = world.command(&format!("{BACKUP} --rate 10/s -v"));
    command.args(["--on-failure", "/bin/sh -c '/bin/sleep 1; : > bad'"]);
    let running = support::program::start(command);
    running.says("started:");
    running.insist(Signal::HUP);
    running.wait().exits(Exit::Interrupted);
    assert!(has_file(&world, "bad"));
}
