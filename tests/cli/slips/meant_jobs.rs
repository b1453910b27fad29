//! A command with `--resume` that is refused for a slip names the unfinished job that it may have meant, and no other.

use serde_json::Value;
use support::program::{Exit, Moment, World};

use super::{filled, hint, printed, send};

const WRITE: (&str, &str) = ("POST", "/v1/batch/objects");
const READ: (&str, &str) = ("GET", "/v1/objects");
const DELETE: (&str, &str) = ("DELETE", "/v1/batch/objects");

/// Kills the command at the third of these requests, and returns the id of its job.
fn interrupt(world: &World, words: &str, request: (&str, &str)) -> String {
    let slowly = format!("{words} --batch-size 1 --workers 1");
    world.run_killed(&slowly, 3, request, Moment::After);
    world.unfinished().unwrap()
}

/// Requires that the command is refused, and that the first advice is to resume the `job`. Returns the hint.
#[track_caller]
fn assert_leads_to(world: &World, words: &str, code: Exit, job: &str) -> String {
    let writes = world.writes().len();
    let hint = hint(world, words, code);
    let (first, _) = hint.split_once("; otherwise, ").expect(&hint);
    assert!(first.contains("is unfinished"), "{words}: {hint}");
    assert!(printed(first, "jobs resume").contains(job), "{hint}");
    assert_eq!(world.writes().len(), writes, "{words}");
    hint
}

/// The exit code for an id in the place of a collection, which depends on whether the id is a valid name.
fn code_for_id(id: &str) -> Exit {
    if id.starts_with(char::is_alphabetic) {
        Exit::NotFound
    } else {
        Exit::Usage
    }
}

fn stopped_restore() -> (World, String) {
    let world = filled(&["Article", "Author"]);
    world.run("col backup --all").succeeds();
    let job = interrupt(&world, "col restore --latest Article --name R", WRITE);
    (world, job)
}

#[test]
fn a_slip_in_a_restore_leads_to_its_job() {
    let (world, job) = stopped_restore();
    let by_id = format!("col restore --resume {job}");
    assert_leads_to(&world, &by_id, Exit::NotFound, &job);
    assert_leads_to(&world, "col restore --resume R", Exit::NotFound, &job);
    let unnamed = "col restore --latest Article --resume";
    let hint = assert_leads_to(&world, unnamed, Exit::TargetRefused, &job);
    assert!(hint.starts_with("the restore into `R` is"), "{hint}");

    world.run(&printed(&hint, "jobs resume")).succeeds();
    world.assert_equal("Article", "R");
    assert!(!world.run(unnamed).has("jobs resume"));
}

#[test]
#[ignore = "thorough"]
fn every_word_for_the_archive_of_a_restore_leads_to_its_job() {
    let (world, job) = stopped_restore();
    let file = world.archives("backups").remove(0);
    let listed = world.run("backups ls Article --json").succeeds().json();
    let id = listed[0]["id"].as_str().unwrap();
    for (words, code) in [
        (format!("backups/{file}"), Exit::TargetRefused),
        (file, Exit::TargetRefused),
        (id.to_owned(), Exit::TargetRefused),
        ("latest:Article".to_owned(), Exit::TargetRefused),
        ("--latest Art*".to_owned(), Exit::TargetRefused),
        ("--latest R".to_owned(), Exit::NotFound),
        ("--latest Typo --name R".to_owned(), Exit::NotFound),
        (job[..5].to_owned(), Exit::NotFound),
    ] {
        assert_leads_to(&world, &format!("col restore --resume {words}"), code, &job);
    }
}

#[test]
fn a_job_is_not_named_without_its_words_its_verb_its_server_and_resume() {
    let (world, _) = stopped_restore();
    let other = filled(&["Article"]);
    let elsewhere = format!(
        "col restore --latest Article --resume --url {}",
        other.sandbox.url()
    );
    for (words, code) in [
        ("col restore --latest Author --resume", Exit::TargetRefused),
        ("col restore --resume Typo", Exit::NotFound),
        ("col restore --latest Article", Exit::TargetRefused),
        ("col copy R --resume", Exit::Usage),
        (&elsewhere, Exit::TargetRefused),
    ] {
        let hint = hint(&world, words, code);
        assert!(!hint.contains("jobs resume"), "{words}: {hint}");
    }
}

#[test]
fn a_slip_in_a_backup_leads_to_its_job() {
    let world = filled(&["Article"]);
    let job = interrupt(&world, "col backup Article -o vault", READ);
    assert_leads_to(&world, "col backup --resume ./vault", Exit::Usage, &job);
    let by_id = format!("col backup --resume {job}");
    let hint = assert_leads_to(&world, &by_id, code_for_id(&job), &job);
    world.run(&printed(&hint, "jobs resume")).succeeds();
    assert_eq!(world.archives("vault").len(), 1);
}

#[test]
fn the_id_of_a_run_leads_to_that_run() {
    let world = filled(&["Article", "Author"]);
    interrupt(&world, "col backup --all", READ);
    let listed = world.run("jobs ls --json").succeeds().json();
    let run = listed.iter().find(|it| it["type"] == "run").unwrap();
    let run = run["run"].as_str().unwrap();
    let by_id = format!("col backup --resume {run}");
    let hint = assert_leads_to(&world, &by_id, code_for_id(run), run);
    world.run(&printed(&hint, "jobs resume")).succeeds();
    assert_eq!(world.archives("backups").len(), 2);
}

#[test]
fn a_slip_in_a_copy_leads_to_its_job() {
    let world = filled(&["Article"]);
    let job = interrupt(&world, "col copy Article Twin", WRITE);
    let swapped = "col copy Twin Article --resume";
    assert_leads_to(&world, swapped, Exit::TargetRefused, &job);
    for word in ["Article", "Twin"] {
        let words = format!("col copy {word} --resume");
        assert_leads_to(&world, &words, Exit::Usage, &job);
    }
    let by_id = format!("col copy --resume {job}");
    let hint = assert_leads_to(&world, &by_id, Exit::Usage, &job);
    world.run(&printed(&hint, "jobs resume")).succeeds();
    world.assert_equal("Article", "Twin");
}

#[test]
fn a_copy_whose_source_is_gone_is_not_offered() {
    let world = filled(&["Article"]);
    interrupt(&world, "col backup Article", READ);
    let copy = "col copy Article Twin --batch-size 1 --workers 1";
    world.run_killed(copy, 3, WRITE, Moment::After);
    send(&world, "DELETE", "schema/Article", &Value::Null);
    let hint = hint(&world, &format!("{copy} --resume"), Exit::NotFound);
    assert!(!hint.contains("jobs resume"), "{hint}");
}

#[test]
fn a_slip_in_a_clear_leads_to_its_job() {
    let world = filled(&["Article"]);
    let job = interrupt(&world, "col clear Article --method by-id --force", DELETE);
    let for_pattern = hint(&world, "col clear Art* --resume", Exit::Usage);
    assert!(!for_pattern.contains(&job), "{for_pattern}");

    let by_id = format!("col clear --resume {job}");
    let hint = assert_leads_to(&world, &by_id, code_for_id(&job), &job);
    assert!(hint.starts_with("the clear of `Article` is"), "{hint}");
    world.run(&printed(&hint, "jobs resume")).succeeds();
    assert_eq!(world.store().count("Article"), 0);
}
