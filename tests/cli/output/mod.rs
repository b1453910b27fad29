//! `--json`, `-q` and `--log-file`: the output that scripts rely on.

mod one_story;
mod results;

use elysiactl::sandbox::{Fault, Rule, When};
use serde_json::Value;
use support::program::schema::{check_line, schema, types};
use support::program::{Ended, Exit, Moment, World};

/// Requires that every line is JSON with the common members, and that the last one is the summary with the exit code.
#[track_caller]
fn checked_lines(ended: &Ended) -> Vec<Value> {
    let lines = ended.json();
    assert!(!lines.is_empty(), "{ended:#?}");
    let schema = schema();
    lines.iter().for_each(|line| check_line(&schema, line));
    let summary = lines.last().unwrap();
    assert_eq!(summary["type"], "summary");
    assert_eq!(summary["exit_code"], ended.code.unwrap(), "{ended:#?}");
    assert_eq!(
        lines
            .iter()
            .filter(|line| line["type"] == "summary")
            .count(),
        1
    );
    lines
}

#[test]
#[ignore = "thorough"]
fn with_json_every_command_prints_json_lines_and_ends_with_a_summary() {
    let world = World::with_objects(230);
    let archive = world.run("col backup Article -o first").succeeds().path();
    let archive = archive.display();
    let job = world.jobs()[0].job.to_string();

    for (words, code) in [
        ("col backup Article -o out".to_owned(), 0),
        (format!("col restore {archive} --name Copy"), 0),
        ("col clear Copy --force".to_owned(), 0),
        ("col rm Copy --force".to_owned(), 0),
        (format!("col create {archive} --name Made"), 0),
        (format!("col verify {archive}"), 0),
        ("col ls".to_owned(), 0),
        ("col show Article".to_owned(), 0),
        ("health".to_owned(), 0),
        ("config show".to_owned(), 0),
        ("jobs ls".to_owned(), 0),
        (format!("jobs show {job}"), 0),
        ("jobs prune --older-than 0s".to_owned(), 0),
        ("completions zsh".to_owned(), 0),
        ("man col backup".to_owned(), 0),
        ("col backup Nothing".to_owned(), 10),
        ("col clear Article".to_owned(), 15),
        ("col backup Article --batch-size 0".to_owned(), 2),
        ("col backup Article --nonsense".to_owned(), 2),
        ("col backup Article --where x".to_owned(), 2),
        (format!("col restore {archive}"), 7),
        ("col verify nothing.json".to_owned(), 10),
    ] {
        let ended = world.run(&format!("{words} --json"));
        assert_eq!(ended.code, Some(code), "`{words}`: {ended:#?}");
        let lines = checked_lines(&ended);
        let error = lines.iter().find(|line| line["type"] == "error");
        assert_eq!(error.is_some(), code != 0, "`{words}`: {lines:#?}");
        if let Some(error) = error {
            assert_eq!(error["exit_code"], code);
            assert!(
                error["message"]
                    .as_str()
                    .is_some_and(|text| !text.is_empty())
            );
        }
    }
}

#[test]
#[ignore = "thorough"]
fn every_type_of_line_is_printed_as_the_schema_says() {
    let world = World::with_objects(230);
    let id = world.store().dump("Article")[7].id;
    world.sandbox.faults().make_unreadable(id);
    let away = Fault::Status {
        status: 503,
        retry_after: None,
        body: String::new(),
    };
    let pages = "/v1/objects?class=Article";
    let rule = Rule::new("GET", pages, When::Nth(1..=1), away);
    world.sandbox.faults().add(rule);

    let incomplete = world
        .run("col backup Article -o out --json")
        .exits(Exit::Incomplete);
    world.sandbox.faults().clear();
    let summary = incomplete.json().pop().unwrap();
    let rejects = summary["rejects_files"][0].as_str().expect("a path");
    let rejects = std::fs::read_to_string(world.at(rejects)).unwrap();
    assert!(rejects.contains(&id.to_string()), "{rejects}");

    let archive = world.run("col backup Article -o whole").succeeds().path();
    let archive = archive.display().to_string();
    let words = "col backup Article -o killed --batch-size 40 --workers 1 --tag a --note b --cluster-label c";
    let page = ("GET", "/v1/objects?class=Article&limit=40");
    world.run_killed(words, 3, page, Moment::Before);
    let job = world.unfinished().unwrap();
    world.store().fill("Other", 3, 4, 1);
    std::fs::write(world.at("phrase"), "a long phrase of several words").unwrap();
    let recipient = world.run("key new other").succeeds().stdout;
    let recipient = recipient.trim();

    let mut ends = vec![incomplete];
    for words in [
        "col backup Article Other -o both".to_owned(),
        "jobs ls".to_owned(),
        format!("jobs show {job}"),
        format!("{words} --resume -z"),
        format!("{words} --resume"),
        "jobs prune --older-than 0s".to_owned(),
        format!("col restore {archive} --name Copy --dry-run"),
        format!("col restore {archive} --name Copy"),
        "col clear Copy --dry-run".to_owned(),
        "col clear Copy --method by-id --dry-run".to_owned(),
        format!("col verify {archive} --live"),
        "col diff Article Copy".to_owned(),
        "col diff Article Other".to_owned(),
        "backups ls --from whole".to_owned(),
        "backups show latest --from whole".to_owned(),
        "backups ls --runs --from both".to_owned(),
        "backups check --from whole".to_owned(),
        "backups prune --from whole --dry-run".to_owned(),
        "backups drill --from whole --same-cluster".to_owned(),
        "key new key".to_owned(),
        "col backup Other -o hidden --passphrase-file phrase".to_owned(),
        format!("backups rekey --from hidden --passphrase-file phrase --encrypt-to {recipient}"),
        "col backup Other -o shared --partition 0/2 --run-id x --checkpoint kept".to_owned(),
        "jobs ls --checkpoint kept".to_owned(),
        "jobs show x --checkpoint kept".to_owned(),
        "col ls".to_owned(),
        "col show Article Other".to_owned(),
        "health".to_owned(),
        "config show".to_owned(),
        "config init -P nights -o whole".to_owned(),
        "status -P nights".to_owned(),
        "completions zsh".to_owned(),
    ] {
        ends.push(world.run(&format!("{words} --json")));
    }

    world.store().unindex("Article", "", &[id], None);
    world
        .store()
        .advance_clock(std::time::Duration::from_mins(10));
    ends.push(
        world
            .run("col check Article --json")
            .exits(Exit::Difference),
    );

    let sandbox = world.start("sandbox --port 0 --json");
    sandbox.prints();
    sandbox.signal(rustix::process::Signal::TERM);
    ends.push(sandbox.wait().succeeds());

    let lines = ends.iter().flat_map(checked_lines);
    let seen: std::collections::BTreeSet<String> = lines
        .map(|line| line["type"].as_str().unwrap().to_owned())
        .collect();
    let schema = schema();
    let known: std::collections::BTreeSet<String> =
        types(&schema).into_iter().map(str::to_owned).collect();
    assert_eq!(seen, known);
}

#[test]
fn with_json_the_archive_is_in_the_summary_and_rows_have_numbers() {
    let world = World::with_objects(1230);
    let lines = checked_lines(&world.run("col backup Article -o out --json").succeeds());
    let archive = lines.last().unwrap()["archives"][0]
        .as_str()
        .unwrap()
        .to_owned();
    world.run(&format!("col verify {archive}")).succeeds();

    let rows = checked_lines(&world.run("col ls --json").succeeds());
    assert_eq!(
        (
            &rows[0]["collection"],
            &rows[0]["objects"],
            &rows[0]["tenants"]
        ),
        (&"Article".into(), &1230.into(), &Value::Null)
    );

    let rows = checked_lines(&world.run("jobs ls --json").succeeds());
    assert_eq!(
        (
            &rows[0]["kind"],
            &rows[0]["status"],
            &rows[0]["objects_done"],
            &rows[0]["objects_total"],
            &rows[0]["exit_code"]
        ),
        (
            &"backup".into(),
            &"done".into(),
            &1230.into(),
            &1230.into(),
            &0.into()
        )
    );

    let shown = checked_lines(&world.run("col show Article --json").succeeds());
    assert_eq!(
        shown[0]["definition"],
        world.store().definition("Article").unwrap()
    );

    let health = checked_lines(&world.run("health --json").succeeds());
    assert_eq!(health[0]["ready"], true);

    let plan = checked_lines(&world.run("col backup Article --dry-run --json").succeeds());
    assert_eq!(plan[0]["type"], "plan");
    assert_eq!(
        (&plan[0]["objects"], &plan[0]["exists"]),
        (&1230.into(), &true.into())
    );
}

#[test]
#[ignore = "thorough"]
fn quiet_prints_only_data_after_a_success_and_everything_after_a_failure() {
    let world = World::with_objects(30);
    let archive = world.run("col backup Article -o first").succeeds().path();
    for words in [
        "col backup Article -o out".to_owned(),
        format!("col restore {} --name Copy", archive.display()),
        "col clear Copy --force".to_owned(),
        format!("col verify {}", archive.display()),
        "jobs prune".to_owned(),
    ] {
        let ended = world.run(&format!("{words} -q")).succeeds();
        // The path of an archive and the result of a check are data.
        let is_data = ["col verify", "col backup"]
            .iter()
            .any(|data| words.starts_with(data));
        assert_eq!(ended.stderr, "", "`{words}`");
        assert_eq!(is_data, !ended.stdout.is_empty(), "`{words}`: {ended:#?}");
    }
    let ended = world.run("col backup Nothing -q").exits(Exit::NotFound);
    assert!(
        ended
            .stderr
            .starts_with("error: there is no collection `Nothing`"),
        "{ended:#?}"
    );
}

#[test]
fn a_log_file_is_appended_to_and_has_the_events_of_every_run() {
    let world = World::with_objects(30);
    world
        .run("col backup Article -o out --log-file logs/run.log")
        .exits(Exit::Failed);
    std::fs::create_dir(world.path().join("logs")).unwrap();
    world
        .run("col backup Article -o out --log-file logs/run.log")
        .succeeds();
    world
        .run("col backup Nothing -o out --log-file logs/run.log")
        .exits(Exit::NotFound);
    let log = std::fs::read_to_string(world.path().join("logs/run.log")).unwrap();
    assert!(
        log.contains("Article") && log.contains("there is no collection `Nothing`"),
        "{log}"
    );
    let words = "col backup Article -o other --log-file logs/run.json --log-format json";
    world.run(words).succeeds();
    let log = std::fs::read_to_string(world.path().join("logs/run.json")).unwrap();
    assert!(log.lines().count() > 1);
    for line in log.lines() {
        serde_json::from_str::<Value>(line).unwrap();
    }
}

#[test]
#[ignore = "thorough"]
fn messages_name_what_happens_and_say_it_once() {
    let world = World::with_objects(5);
    let id = world.store().dump("Article")[3].id.to_string();
    let selected = world
        .run(&format!("col backup Article --ids {id}"))
        .succeeds();
    assert!(
        !selected.stderr.contains("earlier attempt"),
        "{selected:#?}"
    );

    let archive = world.run("col backup Article").succeeds().path();
    let text = std::fs::read(world.path().join(archive)).unwrap();
    let mut document: serde_json::Value = serde_json::from_slice(&text).unwrap();
    document["objects"][3]["vector"] = serde_json::json!([1, 2]);
    let file = serde_json::json!({"schema": document["schema"], "objects": document["objects"]});
    std::fs::write(world.at("odd.json"), file.to_string()).unwrap();
    let said = world
        .run("col restore odd.json --name Copy")
        .exits(Exit::Incomplete)
        .stderr;
    assert_eq!(said.matches("has 2 dimensions").count(), 1, "{said}");
    assert_eq!(said.matches("rejects.jsonl").count(), 1, "{said}");
    let said = world
        .run("col restore odd.json --name Other -v")
        .exits(Exit::Incomplete)
        .stderr;
    assert!(
        said.contains("checking the archive of `Article`\n"),
        "{said}"
    );

    let said = world.run("col rm Copy --force").succeeds().stderr;
    assert!(
        said.contains("done: deletion of `Copy`") && !said.contains("clear"),
        "{said}"
    );
}

#[test]
fn a_printed_listing_names_the_destination() {
    let world = World::with_objects(3);
    world.run("col backup Article -o elsewhere").succeeds();
    for words in [
        "col restore --latest Typo",
        "col verify latest:Typo",
        "backups show 0x",
    ] {
        let ended = world
            .run(&format!("{words} --from elsewhere"))
            .exits(Exit::NotFound);
        let hint = "`elysiactl backups ls --from elsewhere`";
        assert!(ended.stderr.contains(hint), "{ended:#?}");
    }
}

#[test]
#[ignore = "thorough"]
fn one_file_of_a_folder_is_not_taken_for_its_archive() {
    let world = World::with_objects(3);
    let archive = world
        .run("col backup Article -o b --format jsonl")
        .succeeds()
        .path();
    let archive = archive.display();
    let part = format!(
        "objects/{}",
        world.archives(&format!("{archive}/objects"))[0]
    );
    let ended = world.run(&format!("col verify {archive}/{part}"));
    assert!(
        ended.stderr.contains("this is one part of an archive"),
        "{ended:#?}"
    );
    let hint = format!("name its folder, `{archive}");
    for verb in ["verify", "restore --name Copy"] {
        let ended = world
            .run(&format!("col {verb} {archive}/objects"))
            .exits(Exit::Incompatible);
        assert!(ended.stderr.contains(&hint), "{ended:#?}");
    }
    for file in ["metadata.json", "manifest.json", "schema.json", &part] {
        let ended = world
            .run(&format!("col verify --reseal {archive}/{file}"))
            .exits(Exit::Usage);
        assert!(ended.stderr.contains(&hint), "{ended:#?}");
        let ended = world.run(&format!("col verify {archive}/{file}"));
        assert!(file == part || ended.stderr.contains(&hint), "{ended:#?}");
    }
    world.run(&format!("col verify {archive}")).succeeds();
}

#[test]
#[ignore = "thorough"]
fn a_command_over_many_collections_prints_a_line_for_each_and_a_refusal_once() {
    let world = World::with_objects(0);
    for name in ["A", "B", "C"] {
        world.store().fill(name, 5, 4, 1);
    }
    let plans = world
        .run("col backup A B C -o out --dry-run")
        .succeeds()
        .stdout;
    assert_eq!(plans.matches(": 5 objects, about ").count(), 3, "{plans}");
    assert_eq!(plans.matches("  output ").count(), 1, "{plans}");
    assert!(plans.contains("\ntotal: 3 plans, 15 objects;"), "{plans}");

    let said = world
        .run("col backup A B C -o out --verify")
        .succeeds()
        .stderr;
    assert_eq!(said.matches("done: backup of").count(), 3, "{said}");
    assert!(
        said.contains("Z total: 3 jobs done, 15 objects, "),
        "{said}"
    );

    let refused = world.run("backups drill --from out");
    let said = &refused.stderr;
    assert_ne!(refused.code, Some(0));
    assert_eq!(
        said.matches("would hold a second copy").count(),
        1,
        "{said}"
    );
    assert!(said.starts_with("error: "), "{said}");
}

#[test]
fn an_unknown_distance_in_a_file_is_refused_before_a_collection_is_created() {
    let world = World::with_objects(0);
    let schema = serde_json::json!({"class": "Odd", "vectorIndexConfig": {"distance": "euclid"}});
    let file = serde_json::json!({"schema": schema, "objects": []});
    std::fs::write(world.at("odd.json"), file.to_string()).unwrap();
    let said = world.run("col restore odd.json").exits(Exit::Usage).stderr;
    assert!(
        said.contains("the distance `euclid` does not exist"),
        "{said}"
    );
    assert_eq!(world.writes(), Vec::<String>::new());
}
