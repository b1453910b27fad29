//! Commands other than `col backup`, `col restore` and `col clear`.

use elysiactl::sandbox::{Fault, Rule, Store, When, sample_definition};
use support::program::words::named;
use support::program::{Exit, Moment, World, start};

#[test]
#[ignore = "thorough"]
fn help_of_every_command_has_an_example_before_its_flags() {
    let world = World::with_objects(0);
    for command in [
        "",
        "col",
        "col ls",
        "col show",
        "col create",
        "col rm",
        "col backup",
        "col restore",
        "col clear",
        "col verify",
        "col diff",
        "jobs",
        "jobs ls",
        "jobs show",
        "jobs resume",
        "jobs cancel",
        "jobs prune",
        "health",
        "config",
        "config show",
        "completions",
        "man",
        "sandbox",
        "demo",
    ] {
        let ended = world.run(&format!("{command} --help")).succeeds();
        let (before, _) = ended.stdout.split_once("\n\nUsage:").unwrap();
        assert!(before.contains(":\n  elysiactl "), "`{command}`: {before}");
        assert_eq!(ended.stderr, "");
    }

    for command in ["", "col", "jobs", "config"] {
        let ended = world.run(command).exits(Exit::Usage);
        assert!(
            ended.stdout.is_empty() && ended.stderr.contains("Usage: elysiactl"),
            "{ended:#?}"
        );
    }
    assert_eq!(world.sandbox.requests().len(), 0);

    let number = concat!("elysiactl ", env!("CARGO_PKG_VERSION"), "\n");
    assert_eq!(world.run("-V").succeeds().stdout, number);
    let version = world.run("--version").succeeds().stdout;
    let more = version.strip_prefix(number).expect("the number first");
    let names: Vec<&str> = more
        .lines()
        .filter_map(|line| line.split(':').next())
        .collect();
    assert_eq!(names, ["commit", "target", "features"], "{version}");
}

#[test]
#[ignore = "thorough"]
fn collections_are_listed_shown_created_and_removed() {
    let world = World::with_objects(1250);
    let mut tenants = sample_definition("Tenanted");
    tenants["multiTenancyConfig"] = serde_json::json!({"enabled": true});
    world.store().create(&tenants).unwrap();
    world
        .store()
        .add_tenant("Tenanted", "a", elysiactl::sandbox::Activity::Hot);
    world
        .store()
        .add_tenant("Tenanted", "b", elysiactl::sandbox::Activity::Hot);
    world.store().fill("Tenanted", 10, 4, 1);

    assert_eq!(
        world.run("col ls").succeeds().stdout,
        "collection  objects  tenants  vectors\n\
         Article       1,250        -  unnamed\n\
         Tenanted         10        2  unnamed\n"
    );

    let missing = world.run("col ls Articel Tenanted").exits(Exit::NotFound);
    assert!(missing.stdout.contains("Tenanted"), "{missing:#?}");
    assert!(
        missing
            .stderr
            .ends_with("  hint: did you mean `Article`?\n"),
        "{missing:#?}"
    );
    assert_eq!(
        world.run("col show Articel").exits(Exit::NotFound).stderr,
        missing.stderr
    );

    let one = world.run("col ls Ten*").succeeds().stdout;
    assert!(
        !one.contains("Article") && one.contains("Tenanted"),
        "{one}"
    );

    let shown: serde_json::Value =
        serde_json::from_str(&world.run("col show Article").succeeds().stdout).unwrap();
    assert_eq!(shown, world.store().definition("Article").unwrap());

    let schema = sample_definition("Book").to_string();
    std::fs::write(world.path().join("schema.json"), schema).unwrap();
    let ended = world.run("col create schema.json").succeeds();
    assert_eq!(ended.stderr, "note: collection `Book` is created\n");
    world
        .run("col create schema.json")
        .exits(Exit::TargetRefused);
    world.run("col create schema.json --name Tome").succeeds();
    world
        .run("col create schema.json --name Leaf --dry-run")
        .succeeds();
    world.store().fill("Leaf", 3, 4, 1);

    world.run("col delete Book Leaf --force").succeeds();
    world.run("col clear Article,Tome --force").succeeds();
    assert_eq!(world.store().count("Article"), 0);
    assert_eq!(world.store().collections(), ["Article", "Tenanted", "Tome"]);
}

#[test]
fn a_collection_is_created_from_flags_and_shown_with_its_replicas_and_shards() {
    let world = World::with_objects(3);
    world.run("col create").exits(Exit::Usage);
    world
        .run("col create schema.json --shards 2")
        .exits(Exit::Usage);
    world.run("col create --name Trial --dry-run").succeeds();
    world
        .run("col create --name book --replication 1 --shards 2 --vectorizer none")
        .succeeds();
    // The variable is meant for restores.
    let mut plain = world.command("col create --name Plain");
    plain.env("ELYSIACTL_SHARDS", "5");
    start(plain).wait().succeeds();
    assert_eq!(
        world.run("col ls -v").succeeds().stdout,
        "collection  objects  tenants  vectors  replicas  shards\n\
         Article           3  -        unnamed         1       1\n\
         Book              0  -        unnamed         1       2\n\
         Plain             0  -        unnamed         1       1\n"
    );
    assert_eq!(
        world.run("col show Book").succeeds().stderr,
        "collection `Book`\n  replication factor  1\n  shards              2\n  \
         vector              index hnsw, distance cosine, vectorizer none\n"
    );
    let summary = world.run("col show Article").succeeds().stderr;
    assert!(
        summary.contains("\n  property title      text\n"),
        "{summary}"
    );
    world.run("col backup Article --include-vectors").succeeds();
    world
        .run("col backup Article --include-vectors --skip-vectors")
        .exits(Exit::Usage);
}

#[test]
fn a_count_without_inactive_tenants_has_a_mark() {
    use elysiactl::sandbox::Activity;
    let world = World::with_objects(0);
    let mut definition = sample_definition("Tenanted");
    definition["multiTenancyConfig"] = serde_json::json!({"enabled": true});
    world.store().create(&definition).unwrap();
    world.store().add_tenant("Tenanted", "a", Activity::Hot);
    world.store().fill("Tenanted", 10, 4, 1);
    world.store().add_tenant("Tenanted", "b", Activity::Cold);
    let table = world.run("col ls Tenanted").succeeds().stdout;
    assert!(
        table.ends_with("10+      2 (1 inactive)  unnamed\n"),
        "{table}"
    );
    let line = &world.run("col ls Tenanted --json").succeeds().json()[0];
    let figures = ["objects", "tenants", "inactive_tenants", "shards"].map(|name| &line[name]);
    assert_eq!(figures, [10, 2, 1, 2]);
}

#[test]
#[ignore = "thorough"]
fn jobs_are_listed_shown_cancelled_and_pruned() {
    let world = World::with_objects(230);
    let words = "col backup Article -o out --batch-size 40 --workers 1";
    let pages = ("GET", "/v1/objects?class=Article&limit=40");
    world.run_killed(words, 3, pages, Moment::Before);
    let job = world.unfinished().unwrap();

    let listed = world.run("jobs ls --unfinished").succeeds().stdout;
    assert!(
        listed.contains(&job) && listed.contains("unfinished"),
        "{listed}"
    );
    for line in listed.lines() {
        assert!(line.chars().count() <= 80, "{line}");
    }

    let shown = named(
        &world,
        &world
            .run(&format!("jobs show {}", &job[..4]))
            .succeeds()
            .stdout,
    );
    for line in ["\nstatus       unfinished\n", "\nserver       URL\n"] {
        assert!(shown.contains(line), "{shown}");
    }

    // Unfinished jobs are never pruned.
    world.run("jobs prune --older-than 0s").succeeds();
    assert_eq!(world.unfinished(), Some(job.clone()));
    world.run(&format!("jobs cancel {job}")).succeeds();
    assert_eq!((world.jobs().len(), world.hidden("out").len()), (0, 0));

    world.run(words).succeeds();
    let done = world.jobs()[0].job.to_string();
    world.run(&format!("jobs cancel {done}")).exits(Exit::Usage);
    let dry = world.run("jobs prune --older-than 0s --dry-run").succeeds();
    assert_eq!((dry.stdout, world.jobs().len()), (format!("{done}\n"), 1));
    world.run("jobs prune --older-than 0s").succeeds();
    assert_eq!((world.jobs().len(), world.archives("out").len()), (0, 1));

    for command in ["show", "resume", "cancel"] {
        world
            .run(&format!("jobs {command} ffffffff"))
            .exits(Exit::NotFound);
    }
}

#[test]
#[ignore = "thorough"]
fn cancelling_a_restore_keeps_its_collection_by_default() {
    for (flags, left) in [("", 2), ("--remove-target --force", 1)] {
        let world = World::with_objects(230);
        let archive = world.run("col backup Article -o out").succeeds().path();
        let words = format!(
            "col restore {} --name Copy --batch-size 40",
            archive.display()
        );
        let ended = world.run_killed(&words, 3, ("POST", "/v1/batch/objects"), Moment::After);
        assert_eq!(ended.signal, Some(9));
        let job = world.unfinished().unwrap();
        world.run(&format!("jobs cancel {job} {flags}")).succeeds();
        assert_eq!(
            (world.store().collections().len(), world.unfinished()),
            (left, None),
            "{flags}"
        );
    }
}

#[test]
fn cancelling_a_restore_never_deletes_objects_that_the_job_did_not_write() {
    let world = World::with_objects(230);
    let archive = world.run("col backup Article -o out").succeeds().path();
    world.store().restore(&Store::new().snapshot());
    let words = format!("col restore {}", archive.display());
    // The job knows nothing that identifies the collection.
    world.run_killed(&words, 1, ("POST", "/v1/schema"), Moment::After);
    world.store().restore(&Store::new().snapshot());
    world.store().fill("Article", 5, 4, 9);
    let job = world.unfinished().unwrap();
    for moved in ["", "--moved"] {
        let words = format!("jobs cancel {job} --remove-target --force {moved}");
        world.run(&words).exits(Exit::Mismatch);
        assert_eq!(world.store().count("Article"), 5, "{moved}");
    }
    world.run(&format!("jobs cancel {job}")).succeeds();
    assert_eq!(world.store().count("Article"), 5);
}

#[test]
fn cancelling_a_clear_after_the_deletion_creates_the_collection_again() {
    let world = World::with_objects(230);
    let definition = world.store().definition("Article");
    world.run_killed(
        "col clear Article --force",
        2,
        ("POST", "/v1/schema"),
        Moment::Before,
    );
    assert_eq!(world.store().collections(), [""; 0]);
    let job = world.unfinished().unwrap();
    world.run(&format!("jobs cancel {job}")).succeeds();
    assert_eq!(
        (world.store().definition("Article"), world.unfinished()),
        (definition, None)
    );
}

#[test]
fn config_shows_each_setting_with_its_origin_and_no_secret() {
    let world = World::with_objects(0);
    std::fs::write(world.path().join("key"), "secret-4711").unwrap();
    let mut command = world.command("config show --api-key-file key --header X-Token=hidden-0815");
    command
        .env("ELYSIACTL_TIMEOUT", "45s")
        .env_remove("ELYSIACTL_TRANSPORT");
    let ended = start(command).wait().succeeds();
    let shown = named(&world, &ended.stdout);
    for (setting, origin) in [
        ("url ", "environment WEAVIATE_URL"),
        ("api-key-file ", "flag --api-key-file"),
        ("header X-Token", "flag --header"),
        ("timeout ", "ELYSIACTL_TIMEOUT"),
        ("transport ", "default"),
        ("state-dir ", "XDG_STATE_HOME"),
    ] {
        let row = shown.lines().find(|line| line.starts_with(setting));
        assert!(
            row.is_some_and(|row| row.contains(origin)),
            "{setting}: {shown}"
        );
    }
    assert!(
        !format!("{ended:?}").contains("4711") && !format!("{ended:?}").contains("0815"),
        "{shown}"
    );
}

#[test]
fn health_shows_version_nodes_and_readiness() {
    let world = World::with_objects(0);
    assert_eq!(
        named(&world, &world.run("health").succeeds().stdout),
        "server        URL\naddress from  environment WEAVIATE_URL\nversion       1.41.3\n\
         ready         yes\ngrpc          yes\nnode node1    HEALTHY\n"
    );
    let shown = world.run("health --transport auto").succeeds().stdout;
    assert!(shown.contains("grpc          yes\n"), "{shown}");
    let unreachable = "health --transport auto --grpc-url http://127.0.0.1:1";
    let shown = world.run(unreachable).succeeds().stdout;
    assert!(shown.contains("grpc          no: "), "{shown}");
}

#[test]
fn health_names_a_node_that_the_server_no_longer_lists() {
    let world = World::over(Default::default(), elysiactl::sandbox::Store::cluster(3));
    let nodes = || world.run("health --json").succeeds().json()[0]["nodes"].clone();
    assert!(!nodes().to_string().contains("MISSING"));
    world.store().set_down(3, true);
    assert_eq!(nodes()["node3"], "MISSING");
    assert_eq!(nodes()["node1"], "HEALTHY");
    let shown = world.run("health").succeeds().stdout;
    assert!(shown.contains("node node3    MISSING\n"), "{shown}");
}

#[test]
#[ignore = "thorough"]
fn health_names_the_check_that_gets_no_answer() {
    let world = World::with_objects(0);
    let rule = Rule::new("GET", "/v1/nodes", When::Always, Fault::Stall(None));
    world.sandbox.faults().add(rule);
    let ended = world.run("health").exits(Exit::Exhausted);
    assert!(
        ended
            .stderr
            .contains("the list of nodes: no answer within "),
        "{ended:#?}"
    );
}

#[test]
fn manual_pages_are_printed_and_written() {
    let world = World::with_objects(0);
    assert!(
        world
            .run("man col backup")
            .succeeds()
            .stdout
            .starts_with(".ie")
    );
    world.run("man --output-dir pages").succeeds();
    assert!(
        world
            .archives("pages")
            .contains(&"elysiactl-col-restore.1".to_owned())
    );
    assert_eq!(world.sandbox.requests().len(), 0);
}

#[test]
fn the_sandbox_prints_its_address_serves_and_ends_at_a_signal() {
    let world = World::with_objects(0);
    let running = world.start("sandbox --port 0 --objects 250 --dims 3");
    let said = running.prints();
    let url = said.lines().next().unwrap_or_default();
    assert!(url.starts_with("http://127.0.0.1:"), "{said}");
    let listed = world.run(&format!("col ls --url {url}")).succeeds().stdout;
    assert!(
        listed.contains("Article") && listed.contains(" 250 "),
        "{listed}"
    );
    let archive = world
        .run(&format!("col backup Article -o out --url {url}"))
        .succeeds()
        .path();
    world
        .run(&format!("col verify {}", archive.display()))
        .succeeds();
    running.signal(rustix::process::Signal::TERM);
    running.wait().succeeds();
}
