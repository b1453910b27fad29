//! SIGINT and SIGTERM. The first signal waits for running requests and prints how to continue; the second one exits
//! at once. No progress may be lost.

use elysiactl::sandbox::{Fault, Rule, When};
use rustix::process::Signal;
use support::program::{Ended, Exit, World, start};

const STOPPING: &str = "stopping: waiting for running requests; a second signal exits at once\n";
const PAGES: (&str, &str) = ("GET", "/v1/objects?class=Article&limit=40");
const BATCHES: (&str, &str) = ("POST", "/v1/batch/objects");
const DELETIONS: (&str, &str) = ("DELETE", "/v1/batch/objects");

/// The command in the hint of the error.
fn hinted(ended: &Ended) -> String {
    let hint = ended.stderr.rsplit_once("run `elysiactl ");
    let (_, hint) = hint.unwrap_or_else(|| panic!("no hint: {ended:#?}"));
    let (command, rest) = hint.split_once('`').unwrap();
    assert!(rest.starts_with('\n'), "{ended:#?}");
    command.to_owned()
}

/// Each verb with the request at which it is stopped, and the text about what is kept.
fn verbs(world: &World) -> [(String, (&'static str, &'static str), &'static str); 3] {
    let ended = world.run("col backup Article -o first").succeeds();
    let archive = ended.path().display().to_string();
    [
        (
            "col backup Article -o out".to_owned(),
            PAGES,
            "objects in the unfinished archive",
        ),
        (
            format!("col restore {archive} --name Copy"),
            BATCHES,
            "objects in the target collection",
        ),
        (
            "col clear Article --force --method by-id".to_owned(),
            DELETIONS,
            "objects deleted so far",
        ),
    ]
}

#[track_caller]
fn finish(world: &World, command: &str, verb: &str) {
    let untouched = World::with_objects(230);
    let ended = world.run(command).succeeds();
    match verb.split(' ').nth(1).unwrap() {
        "backup" => {
            world
                .run(&format!("col verify {}", ended.path().display()))
                .succeeds();
            let copied = format!("col restore {} --name Again", ended.path().display());
            world.run(&copied).succeeds();
            world.assert_equal("Article", "Again");
        }
        "restore" => world.assert_equal("Article", "Copy"),
        _ => {
            assert_eq!(world.store().count("Article"), 0);
            let definition = untouched.store().definition("Article");
            assert_eq!(world.store().definition("Article"), definition);
        }
    }
    assert_eq!(world.unfinished(), None);
}

#[test]
#[ignore = "thorough"]
fn the_first_signal_waits_for_running_requests_and_names_the_command_that_resumes() {
    for signal in [Signal::INT, Signal::TERM, Signal::HUP] {
        let world = World::with_objects(230);
        for (verb, kind, kept) in verbs(&world) {
            let words = format!("{verb} --batch-size 40 --workers 2");
            let running = world.start_held(&words, 3, kind);
            running.signal(signal);
            running.says("stopping");
            world.sandbox.faults().clear();
            let ended = running.wait().exits(Exit::Interrupted);
            assert_eq!(ended.stdout, "");
            let begin = ended.stderr.find(STOPPING).unwrap() + STOPPING.len();
            let last: Vec<&str> = ended.stderr[begin..].lines().collect();
            let job = world.unfinished().unwrap();
            assert_eq!(last.len(), 3, "{ended:#?}");
            assert!(last[0].ends_with("Z error: interrupted"), "{last:?}");
            assert!(last[1].starts_with("  kept: ") && last[1].ends_with(kept));
            assert!(
                !last[1].contains(" 0 of"),
                "what was in flight is kept: {last:?}"
            );
            assert_eq!(
                last[2],
                format!(
                    "  hint: to continue, run `elysiactl jobs resume {job} --state-dir {}`",
                    world.state_dir().display()
                )
            );
            finish(&world, &hinted(&ended), &verb);
        }
    }
}

#[test]
#[ignore = "thorough"]
fn the_second_signal_exits_at_once_and_a_resume_finishes() {
    for (signal, code) in [
        (Signal::INT, Exit::SecondInterrupt),
        (Signal::TERM, Exit::SecondTerminate),
    ] {
        let world = World::with_objects(230);
        for (verb, kind, _) in verbs(&world) {
            // A stop does not wait for a page or its probe of ids, but for the count after the data.
            let (number, kind) = if kind == PAGES {
                (3, ("POST", "/v1/graphql"))
            } else {
                (3, kind)
            };
            let words = format!("{verb} --batch-size 40 --workers 2 --grace 5m");
            let running = world.start_held(&words, number, kind);
            running.signal(signal);
            running.says("stopping");
            running.insist(signal);
            let ended = running.wait().exits(code);
            world.sandbox.faults().clear();
            assert!(ended.stderr.ends_with(STOPPING), "{ended:#?}");
            let job = world.unfinished().unwrap();
            finish(&world, &format!("jobs resume {job}"), &verb);
        }
    }
}

#[test]
fn a_hangup_is_ignored_under_nohup() {
    let world = World::with_objects(230);
    let plain = world.command("col backup Article -o out --batch-size 40 --workers 1");
    let mut command = world.command("");
    let program = plain.get_program().to_owned();
    let words: Vec<_> = plain.get_args().map(ToOwned::to_owned).collect();
    // Like `nohup`.
    let shell = "trap '' HUP; exec \"$0\" \"$@\"";
    let mut shielded = std::process::Command::new("/bin/sh");
    shielded.arg("-c").arg(shell).arg(program).args(words);
    shielded.env_clear();
    for (name, value) in command.get_envs() {
        shielded.env(name, value.unwrap());
    }
    shielded.current_dir(command.current_dir(world.path()).get_current_dir().unwrap());
    shielded.stdin(std::process::Stdio::null());
    shielded.stdout(std::process::Stdio::piped());
    shielded.stderr(std::process::Stdio::piped());
    let (arrived, arrival) = std::sync::mpsc::channel();
    let held = Rule::new(PAGES.0, PAGES.1, When::Nth(3..=3), Fault::Stall(None));
    world.sandbox.faults().add(held);
    world.at_request(3, PAGES, move || arrived.send(()).unwrap());
    let running = start(shielded);
    arrival
        .recv_timeout(std::time::Duration::from_secs(60))
        .unwrap();
    running.signal(Signal::HUP);
    world.sandbox.faults().clear();
    let ended = running.wait().succeeds();
    assert!(!ended.stderr.contains("stopping"), "{ended:#?}");
}

#[cfg(target_os = "linux")]
#[test]
#[ignore = "thorough"]
fn a_job_can_be_resumed_after_reaching_the_limit_on_file_sizes() {
    use rustix::process::{Pid, Resource, Rlimit, prlimit};
    for flags in ["", "--compression zstd"] {
        let world = World::new(elysiactl::sandbox::Settings::default());
        world.store().fill("Article", 6_000, 64, 1);
        let words = format!("col backup Article -o out --batch-size 40 --workers 1 {flags}");
        let running = world.start_held(&words, 3, PAGES);
        let limit = Rlimit {
            current: Some(1 << 20),
            maximum: None,
        };
        prlimit(Pid::from_raw(running.pid()), Resource::Fsize, limit).unwrap();
        world.sandbox.faults().clear();
        let ended = running.wait().exits(Exit::Exhausted);
        assert!(ended.stderr.contains("file too large"), "{ended:#?}");
        assert!(ended.stderr.contains("limit on file sizes"), "{ended:#?}");
        let job = world.unfinished().unwrap();
        finish(&world, &format!("jobs resume {job}"), "col backup");
    }
}

#[test]
fn the_limit_on_file_sizes_does_not_kill_a_run_that_fetches_its_checkpoint() {
    let world = World::with_objects(230);
    let words = "col backup Article -o out --batch-size 40 --checkpoint shared";
    world.run_killed(words, 3, PAGES, support::program::Moment::After);
    let listed = world
        .run("jobs ls --json --checkpoint shared")
        .succeeds()
        .json();
    let usual = world.command("");
    let mut limited = world.command_of("/bin/sh");
    limited
        .args(["-c", r#"ulimit -f 0 && exec "$@""#, "sh"])
        .arg(usual.get_program())
        .args([
            "jobs",
            "resume",
            listed[0]["job"].as_str().unwrap(),
            "--checkpoint",
            "shared",
        ]);
    let output = limited.output().unwrap();
    let text = String::from_utf8_lossy(&output.stderr);
    assert!(
        output.status.code().is_some() && text.contains("file too large"),
        "{output:?}"
    );
}

#[test]
#[ignore = "thorough"]
fn requests_that_exceed_the_grace_period_are_abandoned() {
    let world = World::with_objects(230);
    for (verb, kind, _) in verbs(&world) {
        let words = format!("{verb} --batch-size 40 --workers 2 --grace 50ms");
        let running = world.start_held(&words, 3, kind);
        running.signal(Signal::TERM);
        let ended = running.wait().exits(Exit::Interrupted);
        world.sandbox.faults().clear();
        finish(&world, &hinted(&ended), &verb);
    }
}

#[test]
fn a_signal_is_handled_before_the_job_exists() {
    let world = World::with_objects(230);
    for words in [
        "col backup Article -o out",
        "col clear Article --force",
        "col ls",
    ] {
        let grace = if words == "col ls" {
            ""
        } else {
            "--grace 50ms"
        };
        let running = world.start_held(&format!("{words} {grace}"), 1, ("GET", "/v1/meta"));
        running.signal(Signal::INT);
        let ended = running.wait().exits(Exit::Interrupted);
        assert!(ended.stderr.contains("error: interrupted"), "{ended:#?}");
        world.sandbox.faults().clear();
        assert_eq!(world.unfinished(), None);
        assert_eq!(world.store().count("Article"), 230);
    }
}

#[test]
#[ignore = "thorough"]
fn a_signal_is_handled_after_the_data() {
    let world = World::with_objects(230);
    // The count after the data; the plan's count and the probe of ids come first.
    let words = "col backup Article -o out --grace 50ms";
    let running = world.start_held(words, 3, ("POST", "/v1/graphql"));
    running.signal(Signal::INT);
    let ended = running.wait().exits(Exit::Interrupted);
    world.sandbox.faults().clear();
    finish(&world, &hinted(&ended), "col backup");
}

#[test]
#[ignore = "thorough"]
fn a_signal_ends_the_wait_for_an_unavailable_server() {
    let world = World::with_objects(230);
    let away = Fault::Status {
        status: 503,
        retry_after: Some(600),
        body: String::new(),
    };
    world
        .sandbox
        .faults()
        .add(Rule::new(PAGES.0, PAGES.1, When::Nth(3..=u64::MAX), away));
    let running = world.start("col backup Article -o out --batch-size 40 --workers 1 -vv");
    running.says("outage: ");
    // Pages are read ahead, so the outage may begin before anything is written.
    running.says("batch 0 is committed");
    running.signal(Signal::TERM);
    let ended = running.wait().exits(Exit::Interrupted);
    // The third page is requested while the second one is being written, and the signal may arrive before that is
    // finished.
    let kept = |objects: &str| {
        ended
            .stderr
            .contains(&format!("kept: {objects} of 230 objects"))
    };
    assert!(kept("40") || kept("80"), "{ended:#?}");
    world.sandbox.faults().clear();
    finish(&world, &hinted(&ended), "col backup");
}

/// Looking for the archive has no grace period.
#[test]
fn a_restore_that_has_looked_for_its_archive_stops_once() {
    let world = World::with_objects(230);
    world.run("col backup Article -o out").succeeds();
    let running = world.start_held(
        "col restore --from out latest --name Copy --batch-size 40",
        3,
        BATCHES,
    );
    running.signal(Signal::TERM);
    running.says("stopping");
    world.sandbox.faults().clear();
    let ended = running.wait().exits(Exit::Interrupted);
    assert_eq!(ended.stderr.matches(STOPPING).count(), 1, "{ended:#?}");
}
