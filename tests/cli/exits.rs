//! Every exit code (`docs/scripts.md`), how it is reached, and the exact error text.

use std::collections::BTreeSet;

use elysiactl::sandbox::{Fault, Rule, Settings, Store, When};
use elysiactl::testing::cli::ExitCode;
use rustix::process::Signal;
use support::program::words::{is_like, named};
use support::program::{Ended, Moment, World};

use crate::questions::answered;

const PAGES: (&str, &str) = ("GET", "/v1/objects?class=Article&limit=40");
const BATCHES: (&str, &str) = ("POST", "/v1/batch/objects");
const BACKUP: &str = "col backup Article -o out --batch-size 40 --workers 1";
const STOPPING: &str = "stopping: waiting for running requests; a second signal exits at once\n";

struct Row {
    code: i32,
    how: &'static str,
    reach: fn() -> (World, Ended),
    /// Compared with the output from the first line that begins like this; `*` matches a number, a size or a time.
    says: &'static str,
}

const ROWS: [Row; 19] = [
    Row {
        code: 0,
        how: "a backup",
        reach: || run(World::with_objects(230), BACKUP),
        says: "done: backup of `Article`: 230 objects, * kB, *\n",
    },
    Row {
        code: 1,
        how: "a state directory that cannot be made",
        reach: || {
            run(
                World::with_objects(3),
                "col backup Article --state-dir /dev/null/state",
            )
        },
        says: "error: cannot use the state directory `/dev/null/state`: cannot create `/dev/null/state/jobs`: not a directory\n  \
               hint: use another one with `--state-dir`, or set `XDG_STATE_HOME`\n",
    },
    Row {
        code: 2,
        how: "a job that is done already",
        reach: done_already,
        says: "error: job JOB is finished; there is nothing to cancel\n",
    },
    Row {
        code: 3,
        how: "an object that the source cannot give",
        reach: unreadable_object,
        says: "incomplete: backup of `Article`: 229 objects, 1 rejected, * kB, *, 1 outage, * retries\n  \
               note: 1 object could not be read; see rejects.jsonl\n\
               rejected objects: out/.Article_full_*.json.rejects.jsonl\n",
    },
    Row {
        code: 4,
        how: "a signal",
        reach: || signalled(Signal::TERM, 1),
        says: "stopping: waiting for running requests; a second signal exits at once\n\
               error: interrupted\n  \
               kept: 0 of 230 objects in the unfinished archive\n  \
               hint: to continue, run `elysiactl jobs resume JOB --state-dir STATE`\n",
    },
    Row {
        code: 5,
        how: "a server that is not there",
        reach: || {
            let words = "col backup Article --retry-for 1ms --url http://127.0.0.1:1";
            let (world, ended) = run(World::with_objects(3), words);
            assert_eq!(world.jobs().len(), 0, "no job was begun");
            (world, ended)
        },
        says: "error: cannot reach Weaviate at http://127.0.0.1:1 after * retr* in *: connection refused\n  \
               hint: start the server or check --url, then resume\n",
    },
    Row {
        code: 5,
        how: "a server that goes away",
        reach: server_gone,
        says: "error: * is not available after * retr* in *: connection reset\n  \
               kept: 0 of 230 objects in the unfinished archive\n  \
               hint: start the server or check --grpc-url, then resume; to continue, run `elysiactl jobs resume JOB --state-dir STATE`\n",
    },
    Row {
        code: 6,
        how: "a source that is dropped while it is read",
        reach: source_dropped,
        says: "error: collection `Article` no longer exists\n  \
               kept: nothing was written, and the job is deleted\n  \
               hint: it was deleted while it was read\n",
    },
    Row {
        code: 7,
        how: "a target that is dropped while it is written",
        reach: target_dropped,
        says: "error: collection `Copy` was deleted and re-created after the start of the job\n  \
               kept: the job stopped when it noticed this\n  \
               hint: to keep what the collection holds and add the missing objects, run `elysiactl jobs cancel JOB --state-dir STATE`, \
               and repeat the restore with --merge --on-conflict skip --force-schema; \
               if the server has re-created it for this job's writes, and it holds nothing else, delete it and start over with --restart\n",
    },
    Row {
        code: 8,
        how: "an unfinished job",
        reach: || run(killed(), BACKUP),
        says: "error: an earlier backup of `Article` into `DIR/out` is unfinished (job JOB)\n  \
               kept: 0 of 230 objects in the unfinished archive\n  \
               hint: pass --resume to continue, or --restart to start over\n",
    },
    Row {
        code: 9,
        how: "a journal that is gone",
        reach: journal_gone,
        says: "error: the journal is damaged: it lacks * commit*\n  \
               hint: start the backup over with `--restart`\n",
    },
    Row {
        code: 10,
        how: "a job that does not exist",
        reach: || run(World::with_objects(0), "jobs show ffffffff"),
        says: "error: there is no job `ffffffff`\n  hint: run `elysiactl jobs ls --state-dir STATE` for a list of jobs\n",
    },
    Row {
        code: 11,
        how: "the same job in another process",
        reach: at_work,
        says: "error: the backup of `Article` into `*` is in use by process * on * since *\n  \
               hint: wait until that process ends, or stop it; `elysiactl jobs watch --state-dir STATE` shows its progress\n",
    },
    Row {
        code: 12,
        how: "a wrong key",
        reach: wrong_key,
        says: "error: URL does not accept the credentials: 401 Unauthorized, it says: unauthorized: invalid api key\n  \
               hint: correct the key in the file of --api-key-file\n",
    },
    Row {
        code: 13,
        how: "an archive with one flipped bit",
        reach: flipped_bit,
        says: "error: frame * of `flipped` is damaged: its checksum is *, expected *\n  \
               hint: replace it with an undamaged copy and run `elysiactl col verify *, or save what is intact with `elysiactl col verify <ARCHIVE> --salvage <DEST>`\n",
    },
    Row {
        code: 14,
        how: "an archive of a version to come",
        reach: newer_version,
        says: "error: `future.json`: the archive has version `2.0`; this program reads versions 1.0 and 1.1, and folders of version 2.0\n  \
               hint: use the version of elysiactl that wrote it, or a newer one\n",
    },
    Row {
        code: 15,
        how: "another answer than the name",
        reach: another_answer,
        says: "error: not confirmed: the answer was not `Article`\n  \
               kept: nothing was changed\n  \
               hint: type the full name of the collection, or pass --force\n",
    },
    Row {
        code: 130,
        how: "a second SIGINT",
        reach: || signalled(Signal::INT, 2),
        says: STOPPING,
    },
    Row {
        code: 143,
        how: "a second SIGTERM",
        reach: || signalled(Signal::TERM, 2),
        says: STOPPING,
    },
];

#[test]
#[ignore = "thorough"]
fn every_exit_code_is_reached_with_its_error_text() {
    for row in ROWS {
        let (world, ended) = (row.reach)();
        let how = format!("{}, {}: {ended:#?}", row.code, row.how);
        assert_eq!(ended.code, Some(row.code), "{how}");
        let text = named(&world, &ended.stderr);
        let (first, _) = row.says.split_once(": ").unwrap_or_default();
        // The output before that tells the running task and the number of retries, which differ from run to run.
        let said = text.find(first).map_or("", |at| &text[at..]);
        assert!(is_like(said, row.says), "{how}");
    }
}

#[test]
fn every_exit_code_has_a_row() {
    // Numbers without a meaning of their own have that of a failure.
    let failed = ExitCode::FAILED.meaning();
    let codes = (0..=255).map(ExitCode);
    let named = codes.filter(|code| *code == ExitCode::FAILED || code.meaning() != failed);
    let named: BTreeSet<i32> = named.map(|code| i32::from(code.0)).collect();
    let reached: BTreeSet<i32> = ROWS.iter().map(|row| row.code).collect();
    assert_eq!(named, reached);
}

fn run(world: World, words: &str) -> (World, Ended) {
    let ended = world.run(words);
    (world, ended)
}

fn killed() -> World {
    let world = World::with_objects(230);
    let ended = world.run_killed(BACKUP, 1, PAGES, Moment::Before);
    assert_eq!(ended.signal, Some(9), "{ended:#?}");
    world
}

fn unreadable_object() -> (World, Ended) {
    let world = World::with_objects(230);
    let id = world.store().dump("Article")[7].id;
    world.sandbox.faults().make_unreadable(id);
    run(world, BACKUP)
}

fn signalled(signal: Signal, times: usize) -> (World, Ended) {
    let world = World::with_objects(230);
    let running = if times == 1 {
        world.start_held(&format!("{BACKUP} --grace 50ms"), 1, PAGES)
    } else {
        // A stop does not wait for a page or its probe of ids, but for the count after the data.
        world.start_held(&format!("{BACKUP} --grace 5m"), 3, ("POST", "/v1/graphql"))
    };
    running.signal(signal);
    running.says("stopping");
    if times > 1 {
        running.insist(signal);
    }
    (world, running.wait())
}

fn server_gone() -> (World, Ended) {
    let world = World::with_objects(230);
    let gone = When::Nth(1..=u64::MAX);
    let rule = Rule::new(PAGES.0, PAGES.1, gone, Fault::ResetBefore);
    world.sandbox.faults().add(rule);
    run(world, &format!("{BACKUP} --retry-for 1ms"))
}

fn source_dropped() -> (World, Ended) {
    let world = World::with_objects(230);
    let store = world.store().clone();
    let nothing = Store::new().snapshot();
    world.at_request(1, PAGES, move || store.restore(&nothing));
    let (world, ended) = run(world, BACKUP);
    assert_eq!((world.jobs().len(), world.hidden("out").len()), (0, 0));
    (world, ended)
}

fn target_dropped() -> (World, Ended) {
    let world = World::with_objects(230);
    let archive = world
        .run("col backup Article -o first")
        .exits_with_code(0)
        .path();
    let store = world.store().clone();
    let nothing = Store::new().snapshot();
    world.at_request(1, BATCHES, move || store.restore(&nothing));
    let archive = archive.display();
    let words = format!("col restore {archive} --name Copy --batch-size 40 --workers 1");
    run(world, &words)
}

fn journal_gone() -> (World, Ended) {
    let world = killed();
    let job = world
        .state_dir()
        .join("jobs")
        .join(world.unfinished().unwrap());
    std::fs::remove_dir_all(job.join("journal")).unwrap();
    run(world, &format!("{BACKUP} --resume"))
}

fn at_work() -> (World, Ended) {
    let world = World::with_objects(230);
    let _running = world.start_held(BACKUP, 1, PAGES);
    let ended = world.run(&format!("{BACKUP} --resume"));
    (world, ended)
}

fn wrong_key() -> (World, Ended) {
    let world = World::new(Settings {
        api_key: Some("right-key".to_owned()),
        ..Settings::default()
    });
    std::fs::write(world.path().join("key"), "wrong-key\n").unwrap();
    run(world, "col backup Article --api-key-file key")
}

fn flipped_bit() -> (World, Ended) {
    let world = World::with_objects(230);
    let path = world.at(&world
        .run(BACKUP)
        .exits_with_code(0)
        .path()
        .display()
        .to_string());
    let mut bytes = std::fs::read(&path).unwrap();
    let middle = bytes.len() / 2;
    bytes[middle] ^= 1;
    std::fs::write(world.at("flipped"), bytes).unwrap();
    run(world, "col verify flipped")
}

fn newer_version() -> (World, Ended) {
    let world = World::with_objects(0);
    let document = r#"{"metadata":{"version":"2.0","collection":"A","sealed":true},"schema":{"class":"A"},"objects":[]}"#;
    std::fs::write(world.at("future.json"), document).unwrap();
    run(world, "col verify future.json")
}

fn another_answer() -> (World, Ended) {
    let world = World::with_objects(3);
    let ended = answered(&world, "col clear Article", "article\n");
    (world, ended)
}

fn done_already() -> (World, Ended) {
    let world = World::with_objects(3);
    world.run("col backup Article").exits_with_code(0);
    let job = world.jobs()[0].job.clone();
    run(world, &format!("jobs cancel {job}"))
}
