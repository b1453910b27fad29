//! The screen, the log, `jobs show` and the JSON summary tell the same story about a job, and hints are short and work.

use elysiactl::sandbox::{Activity, Fault, Rule, Settings, When, sample_definition};
use serde_json::{Value, json};
use support::program::{Ended, Exit, Moment, Pty, World, schema, start};

const WRITES: (&str, &str) = ("POST", "/v1/batch/objects");
const PAGES: (&str, &str) = ("GET", "/v1/objects?class=Article&limit=10");
const SLOW_BACKUP: &str = "col backup Article -o adhoc --batch-size 10 --workers 1";

/// Runs a command as a person does, with a terminal as its input.
fn typed(world: &World, words: &str) -> Ended {
    let pty = Pty::open();
    let mut command = world.command(words);
    command.stdin(pty.end());
    start(command).wait()
}

/// A world with an unfinished backup into `adhoc`, and the id of its job.
fn interrupted() -> (World, String) {
    let world = World::with_objects(50);
    world.run_killed(SLOW_BACKUP, 3, PAGES, Moment::Before);
    let job = world.unfinished().unwrap();
    (world, job)
}

/// Adds the collection `Shop`, whose only tenant `north` has three objects and is inactive.
fn add_sleeping_shop(world: &World) {
    let mut schema = sample_definition("Shop");
    schema["multiTenancyConfig"] = json!({"enabled": true});
    world.store().create(&schema).unwrap();
    world.store().add_tenant("Shop", "north", Activity::Hot);
    world.store().fill("Shop", 3, 4, 1);
    world.store().set_activity("Shop", "north", Activity::Cold);
}

fn job_of_restore(world: &World) -> String {
    let job = world
        .jobs()
        .into_iter()
        .find(|it| it.collection() != "Article");
    job.unwrap().job.to_string()
}

fn summary(ended: &Ended) -> Value {
    let line = ended.json().pop().unwrap();
    schema::check_line(&schema::schema(), &line);
    line
}

/// These members of each collection in a summary.
fn results(summary: &Value, members: &[&str]) -> Value {
    let all = summary["collections"].as_array().unwrap().iter();
    all.map(|it| Value::from_iter(members.iter().map(|name| it[name].clone())))
        .collect()
}

#[test]
fn at_a_terminal_the_only_job_needs_no_id() {
    let (world, job) = interrupted();
    world.run("jobs resume").exits(Exit::Usage);
    for words in [
        "jobs resume --json",
        "jobs resume --restart",
        "jobs show --json",
    ] {
        typed(&world, words).exits(Exit::Usage);
    }
    assert!(
        typed(&world, "jobs show")
            .succeeds()
            .stdout
            .contains("unfinished")
    );
    let said = typed(&world, "jobs resume --workers 2").succeeds().stderr;
    assert!(
        said.starts_with(&format!("note: continuing job {job}")),
        "{said}"
    );
    assert_eq!(world.archives("adhoc").len(), 1);
    world.run("jobs show").exits(Exit::Usage);
    let shown = typed(&world, "jobs show").succeeds().stdout;
    assert!(shown.contains(&job) && shown.contains("done"), "{shown}");
}

#[test]
fn a_clear_is_resumed_only_by_its_id() {
    let world = World::with_objects(50);
    let clear = "col clear Article --force --method by-id --batch-size 10 --workers 1";
    world.run_killed(clear, 2, ("DELETE", WRITES.1), Moment::Before);
    let job = world.unfinished().unwrap();
    let left = world.store().count("Article");
    let said = typed(&world, "jobs resume").exits(Exit::Usage).stderr;
    assert!(
        said.contains(&format!("jobs resume {job}")) && said.contains("deletes objects"),
        "{said}"
    );
    assert_eq!(world.store().count("Article"), left);
}

#[test]
fn a_backup_names_the_unfinished_one_that_it_leaves() {
    let (world, job) = interrupted();
    let said = world.run("col backup --all --resume").succeeds().stderr;
    assert!(
        said.contains("adhoc` is still unfinished") && said.contains(&format!("jobs resume {job}")),
        "{said}"
    );
    let said = world
        .run(&format!("{SLOW_BACKUP} --resume"))
        .succeeds()
        .stderr;
    assert!(!said.contains("unfinished"), "{said}");
}

#[test]
fn a_hint_names_the_state_folder_only_if_somebody_has_chosen_it() {
    let world = World::with_objects(0);
    let mut command = world.command("jobs show ffffffff");
    command.env_remove("XDG_STATE_HOME");
    let said = start(command).wait().exits(Exit::NotFound).stderr;
    assert!(said.contains("`elysiactl jobs ls`"), "{said}");
    let said = world.run("jobs show ffffffff").exits(Exit::NotFound).stderr;
    assert!(said.contains("`elysiactl jobs ls --state-dir "), "{said}");
}

#[test]
fn every_view_of_a_restore_names_its_target_and_the_log_has_the_outage_and_the_result() {
    let world = World::with_objects(20);
    world.run("col backup Article").succeeds();
    let rule = Rule::new(WRITES.0, WRITES.1, When::Nth(1..=3), Fault::ResetBefore);
    world.sandbox.faults().add(rule);
    let restore = "col restore latest --name Night --verify --log-file log --report html -v";
    let said = world.run(restore).succeeds().stderr;
    let log = std::fs::read_to_string(world.at("log")).unwrap();
    let job = job_of_restore(&world);
    let report =
        std::fs::read_to_string(world.state_dir().join(format!("jobs/{job}/report.json"))).unwrap();
    for view in [&said, &log, &report] {
        assert!(
            view.contains("objects of `Night`") && !view.contains("objects of `Article`"),
            "{view}"
        );
    }
    for label in ["outage: ", "recovered: ", "done: ", "report: "] {
        let line = said
            .lines()
            .find_map(|it| it.split_once(label))
            .expect(&said);
        assert!(log.contains(&format!("{label}{}", line.1)), "{label}{log}");
    }
    let shown = world.run(&format!("jobs show {job}")).succeeds().stdout;
    let names = Vec::from_iter(shown.lines().map(|it| it.split("  ").next().unwrap()));
    assert_eq!(
        names[..5],
        ["job", "status", "result", "verification", "attempt 1"],
        "{shown}"
    );
    for usual in ["data", "merge", "on conflict", "archive hash"] {
        assert!(!names.contains(&usual), "{shown}");
    }
}

#[test]
fn jobs_are_listed_by_their_own_noun_and_show_only_unusual_settings() {
    let world = World::with_objects(3);
    world
        .run("col backup Article --skip-vectors --workers 2")
        .succeeds();
    let shown = world
        .run(&format!("jobs show {}", world.jobs()[0].job))
        .succeeds()
        .stdout;
    assert!(
        shown.contains("\nvectors ") && shown.contains("\nworkers ") && !shown.contains("conflict"),
        "{shown}"
    );
    world.run("col rm Article --force").succeeds();
    let listed = world.run("jobs ls").succeeds().stdout;
    let row = listed
        .lines()
        .find(|it| it.contains(" deletion "))
        .expect(&listed);
    assert!(listed.contains(" took\n") && row.ends_with('s'), "{listed}");
    assert!(
        typed(&world, "jobs show")
            .stdout
            .contains("deletion of `Article`")
    );
}

#[test]
fn a_single_lost_connection_is_no_news() {
    let world = World::with_objects(3);
    let rule = Rule::new(
        "GET",
        "/v1/schema/Article/shards",
        When::Nth(1..=1),
        Fault::ResetBefore,
    );
    let rule = world.sandbox.faults().add(rule);
    let said = world.run("col backup Article").succeeds().stderr;
    assert_eq!(world.sandbox.faults().struck(rule), 1);
    assert!(
        said.contains("Z done: ") && said.lines().count() == 1,
        "{said}"
    );
}

#[test]
fn objects_of_inactive_tenants_are_not_counted_as_none() {
    let world = World::with_objects(0);
    add_sleeping_shop(&world);
    std::fs::write(
        world.at("flat.json"),
        r#"{"multiTenancyConfig": {"enabled": false}}"#,
    )
    .unwrap();
    for words in [
        "col copy Shop Flat --tenant north --activate-tenants --schema-patch flat.json",
        "col backup Shop --activate-tenants",
        "col clear Shop --with-inactive",
    ] {
        let plan = world.run(&format!("{words} --dry-run")).succeeds().stdout;
        let line = plan
            .lines()
            .find(|it| it.starts_with("  objects  "))
            .expect(&plan);
        assert!(
            line.contains("unknown") && !plan.contains("the schema only"),
            "{plan}"
        );
    }
}

#[test]
fn a_tenant_that_gets_a_new_name_is_created_active() {
    let world = World::with_objects(0);
    add_sleeping_shop(&world);
    world.run("col backup Shop --activate-tenants").succeeds();
    world
        .run("col restore latest --tenant north --tenant-for-all arctic --merge --force")
        .succeeds();
    let states = Vec::from_iter(world.store().tenants("Shop").into_values());
    assert_eq!(states, [Activity::Hot, Activity::Cold]);
}

#[test]
fn the_summary_has_every_collection_and_a_failed_run_is_nowhere_unfinished() {
    let world = World::with_objects(3);
    add_sleeping_shop(&world);
    let summary = summary(
        &world
            .run("col backup --all --verify --json")
            .exits(Exit::SourceRefused),
    );
    assert_eq!(
        results(
            &summary,
            &["collection", "exit_code", "archive", "is_verified"]
        ),
        json!([
            ["Article", 0, summary["archives"][0], true],
            ["Shop", 6, null, null]
        ])
    );
    let [saved, refused] = [0, 1].map(|at| &summary["collections"][at]);
    assert_eq!(
        [&saved["error"], &saved["job"]],
        [&Value::Null, &summary["jobs"][0]["job"]]
    );
    assert_eq!(refused["error"]["message"], summary["error"]["message"]);
    assert_eq!(summary["jobs"].as_array().unwrap().len(), 1);
    let run = summary["run"].as_str().unwrap();
    assert!(world.run("jobs ls").succeeds().stdout.contains(run));

    assert!(
        !world
            .run("jobs ls --unfinished")
            .succeeds()
            .stdout
            .contains(run)
    );
    assert!(world.run("status").stdout.contains("none is unfinished"));
    assert!(
        world
            .run("jobs resume")
            .exits(Exit::Usage)
            .stderr
            .contains("no unfinished job")
    );
}

#[test]
fn the_summary_has_collections_that_were_not_reached_and_those_of_one_restore() {
    let world = World::with_objects(3);
    add_sleeping_shop(&world);
    let stopped = summary(
        &world
            .run("col backup Shop Article --fail-fast --json")
            .exits(Exit::SourceRefused),
    );
    assert_eq!(
        results(&stopped, &["collection", "exit_code"]),
        json!([["Shop", 6], ["Article", null]])
    );

    world.run("col backup --all --skip-inactive");
    let restore = "col restore --latest Article,Shop --name-suffix 2 --verify --json";
    let restored = summary(&world.run(restore).exits(Exit::Incomplete));
    assert_eq!(
        results(&restored, &["collection", "exit_code"]),
        json!([["Article2", 0], ["Shop2", 3]])
    );
    let first = &restored["collections"][0];
    assert!(
        first["is_verified"] == true
            && first["archive"].as_str().unwrap().contains("Article_full_"),
        "{first}"
    );
}

#[test]
fn the_hint_for_a_missing_key_names_a_place_that_is_read() {
    let world = World::new(Settings {
        api_key: Some("s3cret".to_owned()),
        ..Settings::default()
    });
    assert!(
        world
            .run("col ls")
            .exits(Exit::Unauthorised)
            .stderr
            .contains("or WEAVIATE_API_KEY")
    );
    std::fs::create_dir_all(world.at("config/elysiactl")).unwrap();
    let profile = format!(
        "[profile.default]\nurl = '{}'\ngrpc_url = '{}'\n",
        world.sandbox.url(),
        world.sandbox.grpc_url()
    );
    let run = |profile: &str| {
        std::fs::write(world.at("config/elysiactl/config.toml"), profile).unwrap();
        let mut command = world.command("col ls");
        command
            .env_remove("WEAVIATE_URL")
            .env_remove("WEAVIATE_GRPC_URL")
            .env("WEAVIATE_API_KEY", "s3cret");
        start(command).wait()
    };
    let said = run(&profile).exits(Exit::Unauthorised).stderr;
    assert!(
        said.ends_with(
            "hint: no key was sent; set `api_key_file` in profile `default` to a file with a valid key\n"
        ),
        "{said}"
    );
    std::fs::write(world.at("key"), "s3cret").unwrap();
    run(&format!("{profile}api_key_file = '{}'\n", world.at("key"))).succeeds();
}

#[test]
fn latest_is_in_the_usual_folder_for_every_command_that_takes_only_archives() {
    let world = World::with_objects(1);
    world.run("col backup Article").succeeds();
    for words in [
        "col verify latest",
        "col create latest:Article --name Empty",
        "col restore latest --name Copy",
    ] {
        world.run(words).succeeds();
    }
}

#[test]
fn words_of_other_programs_get_a_hint() {
    support::budget::raise_to(14);
    let world = World::with_objects(1);
    for (words, hint) in [
        ("col ls -o json", "pass --json"),
        ("health --host localhost", "--url http://"),
        ("col ls --port 8080", "--url http://"),
        ("col restore latest --target New", "--name sets"),
        ("col backup Article --incremental", "--differential"),
        ("backups check --read-data", "`elysiactl col verify`"),
        ("backups forget", "`elysiactl backups prune --dry-run`"),
        ("col count Article", "`elysiactl col ls`"),
        ("col rename Article New", "`elysiactl col copy "),
        ("get collections", "`elysiactl col ls`"),
        ("config get url", "`elysiactl config show`"),
        ("tenants ls", "`elysiactl col show <NAME>`"),
        ("col restore --as New", "--name sets"),
    ] {
        let said = world.run(words).exits(Exit::Usage).stderr;
        assert!(said.contains(hint), "{said}");
    }
    assert!(
        world
            .run("col backup Article -o json")
            .succeeds()
            .stderr
            .contains("pass --json")
    );
}

#[test]
fn a_changed_object_is_a_sentence_in_the_result_and_in_jobs_show() {
    let world = World::with_objects(12);
    world.run("col backup Article").succeeds();
    let store = world.store().clone();
    let id = world.store().dump("Article")[0].id;
    let other = store.object("Article", "", store.dump("Article")[1].id);
    // Another client overwrites an object of the first batch.
    world.at_request(5, WRITES, move || {
        store.put("Copy", "", id, other.as_deref().cloned());
    });
    let said = world
        .run("col restore latest --name Copy --verify --batch-size 2 --workers 1")
        .exits(Exit::Difference)
        .stderr;
    let job = job_of_restore(&world);
    let shown = world.run(&format!("jobs show {job}")).succeeds().stdout;
    let sentence = format!("object {id} differs between the archive and the collection: `");
    assert!(
        said.contains(&sentence) && shown.contains(&sentence),
        "{said}{shown}"
    );
}

#[test]
fn status_says_when_lost_objects_are_back_and_its_first_commands_end_the_alarm() {
    let world = World::with_objects(6);
    let before = world.run("col backup Article --verify").succeeds().path();
    world
        .run("col clear Article --method by-id --force")
        .succeeds();
    world.run("col backup Article --verify").succeeds();
    world
        .run(&format!("col restore {} --merge --force", before.display()))
        .succeeds();
    let said = world.run("status").exits(Exit::Difference).stdout;
    assert!(
        said.lines()
            .next()
            .unwrap()
            .ends_with("`Article` has its size again: 6 objects"),
        "{said}"
    );
    let (ending, _) = said.split_once("if the lost objects").expect(&said);
    for command in ending
        .split('`')
        .filter_map(|it| it.strip_prefix("elysiactl "))
    {
        world.run(command).succeeds();
    }
    world.run("status").succeeds();
}

#[test]
fn the_summary_of_a_repeated_restore_has_the_collections_that_it_skips() {
    let world = World::with_objects(3);
    world.run("col backup --all").succeeds();
    world.run("col rm Article --force").succeeds();
    let [first, second] =
        [(); 2].map(|()| summary(&world.run("col restore --all --resume --json").succeeds()));
    let members = ["collection", "exit_code", "job"];
    assert_eq!(
        results(&second, &members),
        json!([["Article", 0, first["job"]]])
    );
}

#[test]
fn a_restore_that_was_resumed_by_its_id_names_the_command_that_starts_it_over() {
    let world = World::with_objects(50);
    world.run("col backup Article").succeeds();
    let restore = "col restore latest --name Night --batch-size 10 --workers 1";
    world.run_killed(restore, 4, WRITES, Moment::Before);
    let job = world.unfinished().unwrap();
    let folder = world.state_dir().join("jobs").join(&job);
    // Only a state that names a commit shows that a journal is missing.
    let mut state: Value =
        serde_json::from_slice(&std::fs::read(folder.join("state.json")).unwrap()).unwrap();
    state["commit_number"] = json!(state["commit_number"].as_u64().unwrap().max(1));
    std::fs::write(folder.join("state.json"), state.to_string()).unwrap();
    std::fs::remove_dir_all(folder.join("journal")).unwrap();
    let restart = format!("jobs resume {job} --restart");
    let said = world
        .run(&format!("jobs resume {job}"))
        .exits(Exit::JournalDamaged)
        .stderr;
    let hint = format!("start over with `elysiactl {restart}");
    assert!(said.contains(&hint), "{said}");
    world.run(&format!("{restart} --force")).succeeds();
    assert_eq!(world.store().count("Night"), 50);
}
