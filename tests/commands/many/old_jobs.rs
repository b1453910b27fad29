//! Finished jobs are not opened again, and nothing that another program adds is missed.
#![cfg(target_os = "linux")]

use std::fs;
use std::mem::MaybeUninit;
use std::path::{Path, PathBuf};

use rustix::fs::inotify::{self, CreateFlags, WatchFlags};
use support::program::{Exit, World};

use super::world_of;

const NIGHT: &str = "col backup --all -o b --verify --keep-last 2 --resume --report html";

/// Makes a folder with an older copy of the file of a job or a run, as a program without an index would.
fn copy(file: &Path, id: &str) -> PathBuf {
    let from = file.parent().unwrap();
    let text = fs::read_to_string(file).unwrap();
    let text = text.replace(from.file_name().unwrap().to_str().unwrap(), id);
    let to = from.with_file_name(id).join(file.file_name().unwrap());
    fs::create_dir(to.parent().unwrap()).unwrap();
    fs::write(
        &to,
        text.replace("\"started\": \"20", "\"started\": \"19")
            .replace("-02-29T", "-02-28T"),
    )
    .unwrap();
    to
}

fn make_unfinished(state: &Path) {
    let text = fs::read_to_string(state).unwrap();
    fs::write(
        state,
        text.replace("\"is_done\": true", "\"is_done\": false"),
    )
    .unwrap();
}

/// Adds 100 finished jobs of the last collection and 100 runs. Returns their files, those of the jobs first.
fn add_history(world: &World) -> Vec<PathBuf> {
    world.run(NIGHT).succeeds();
    let job = world
        .jobs()
        .into_iter()
        .max_by_key(|it| it.collection().to_owned());
    let job = world
        .state_dir()
        .join(format!("jobs/{}/state.json", job.unwrap().job));
    let run = fs::read_dir(world.state_dir().join("runs")).unwrap().next();
    let files = [job, run.unwrap().unwrap().path().join("run.json")];
    (0..200)
        .map(|at| copy(&files[at / 100], &format!("{at:08x}")))
        .collect()
}

/// True if a night opens one of these files.
fn night_opens(world: &World, files: &[PathBuf]) -> bool {
    let queue = inotify::init(CreateFlags::NONBLOCK | CreateFlags::CLOEXEC).unwrap();
    for file in files {
        inotify::add_watch(&queue, file, WatchFlags::OPEN).unwrap();
    }
    world.run(NIGHT).succeeds();
    let mut buffer = [MaybeUninit::uninit(); 1024];
    inotify::Reader::new(&queue, &mut buffer).next().is_ok()
}

#[test]
#[ignore = "thorough"]
fn a_finished_job_or_run_is_opened_once_and_again_after_damage_to_the_index() {
    let world = world_of(1);
    let files = add_history(&world);
    for _ in 0..2 {
        assert!(night_opens(&world, &files));
        assert!(!night_opens(&world, &files));
        fs::write(world.state_dir().join("jobs.index"), b"00000001 \xff\0 1\n").unwrap();
    }
    assert_eq!(world.jobs().len(), 105);
}

#[test]
fn another_folder_with_the_id_of_a_finished_job_is_opened() {
    let world = world_of(1);
    let files = add_history(&world);
    world.run(NIGHT).succeeds();
    fs::rename(files[0].parent().unwrap(), world.path().join("aside")).unwrap();
    make_unfinished(&copy(&files[1], "00000000"));
    let ended = world.run("col backup C0 -o b").exits(Exit::Mismatch);
    assert!(
        ended.stderr.contains("is unfinished (job 00000000)"),
        "{ended:#?}"
    );
}

#[test]
#[ignore = "thorough"]
fn a_job_and_an_archive_that_appear_during_a_run_are_found() {
    let world = world_of(3);
    let files = add_history(&world);
    let folder = world.path().join("b");
    for number in 0..100 {
        fs::write(folder.join(format!(".other-{number}")), "").unwrap();
    }
    world.at_request(1, ("GET", "/v1/schema/C1"), move || {
        make_unfinished(&copy(&files[0], "abcdef01"));
        fs::write(folder.join(".C1_full_20200101_000000.json.partial"), "").unwrap();
    });
    let ended = world.run("col backup --all -o b").exits(Exit::Mismatch);
    for words in [
        "is unfinished (job abcdef01)",
        "is an unfinished archive of an unknown job",
    ] {
        assert!(ended.stderr.contains(words), "{ended:#?}");
    }
}
