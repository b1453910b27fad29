//! Servers that are older, upgraded, hosted or behind a load balancer: a job asks of each only what it can give.

use elysiactl::sandbox::{Fault, Rule, Settings, Store, When, sample_definition};
use serde_json::{Value, json};
use support::program::{Ended, Exit, World};

const RESTORE: &str = "col restore latest --from out";

fn of_version(version: &str) -> Settings {
    Settings {
        version: version.to_owned(),
        ..Settings::default()
    }
}

/// Creates a sample collection with these further settings, and with 20 objects.
fn create(world: &World, name: &str, settings: &Value) {
    let mut definition = sample_definition(name);
    for (member, value) in settings.as_object().unwrap() {
        definition[member] = value.clone();
    }
    world.store().create(&definition).unwrap();
    world.store().fill(name, 20, 4, 1);
}

fn answer(world: &World, (method, path): (&str, &str), when: When, (status, body): (u16, Value)) {
    let reply = Fault::Status {
        status,
        retry_after: None,
        body: body.to_string(),
    };
    world
        .sandbox
        .faults()
        .add(Rule::new(method, path, when, reply));
}

#[track_caller]
fn assert_said(ended: &Ended, words: &str) {
    assert!(
        format!("{}{}", ended.stdout, ended.stderr).contains(words),
        "{ended:#?}"
    );
}

#[test]
fn the_repair_of_replicas_is_kept_and_compared_and_stops_no_merge() {
    let world = World::over(of_version("1.33.18"), Store::cluster(3));
    let replication = |flag| json!({"replicationConfig": {"factor": 3, "asyncEnabled": flag}});
    create(&world, "Article", &replication(true));
    // The limit shortens the wait for a round of the server's repairs.
    let run = |words: &str| world.run(&format!("{words} --retry-for 200ms"));
    // Such a server needs the addresses of a majority of its nodes.
    let second = World::over(of_version("1.33.18"), world.store().node(2));
    let urls = [&world, &second].map(|it| format!("--node-url {}", it.sandbox.url()));
    let nodes = urls.join(" ");
    run(&format!("col backup Article -o out {nodes}")).succeeds();
    run(&format!("{RESTORE} --name Restored")).succeeds();
    run(&format!("col copy Article Copied {nodes}")).succeeds();
    for name in ["Restored", "Copied"] {
        let made = world.store().definition(name).unwrap();
        assert_eq!(made["replicationConfig"]["asyncEnabled"], true, "{name}");
    }
    create(&world, "Lost", &replication(false));
    assert_said(
        &run("col diff Article Lost").exits(Exit::Difference),
        "asyncEnabled",
    );
    run(&format!("col copy Article Lost --merge --force {nodes}")).succeeds();
}

#[test]
fn a_module_is_found_under_its_earlier_name() {
    let world = World::new(Settings {
        modules: vec!["text2vec-google".to_owned()],
        ..Settings::default()
    });
    world
        .run("col create --name Article --vectorizer text2vec-palm")
        .succeeds();
    world
        .run("col copy Article Copy --revectorize --force")
        .succeeds();
    assert_eq!(
        world.store().definition("Copy").unwrap()["vectorizer"],
        "text2vec-palm"
    );
}

#[test]
fn a_version_without_aliases_needs_no_permission_for_them() {
    for (version, code) in [("1.31.22", Exit::Done), ("1.32.27", Exit::Incomplete)] {
        let world = World::new(Settings {
            hides_aliases: true,
            ..of_version(version)
        });
        create(&world, "Article", &json!({}));
        world.run("col backup Article -o out").exits(code);
        let init = world.run("config init -o vault");
        assert_eq!(init.code == Some(0), code == Exit::Done, "{init:#?}");
    }
}

#[test]
fn the_profile_of_init_saves_roles_only_where_the_backup_can() {
    for (version, saves_roles) in [("1.31.22", false), ("1.32.27", true)] {
        let world = World::new(of_version(version));
        world.store().enable_roles();
        create(&world, "Article", &json!({}));
        world.run("config init -o vault").succeeds();
        let saved = world.run("col backup").succeeds();
        assert_eq!(
            saved.stderr.contains("the backup includes"),
            saves_roles,
            "{saved:#?}"
        );
    }
}

#[test]
fn a_name_that_the_server_now_reserves_is_refused_beforehand_with_its_patch() {
    let world = World::new(of_version("1.36.15"));
    create(&world, "Article", &json!({}));
    // The sandbox cannot create such a property either.
    let saved = world
        .run("col backup Article -o out --format json")
        .succeeds();
    let archive = world.path().join(saved.path());
    let text = std::fs::read_to_string(&archive).unwrap();
    std::fs::write(&archive, text.replace(r#""score""#, r#""max_temp""#)).unwrap();
    world
        .run(&format!("col verify {} --reseal", archive.display()))
        .succeeds();
    let patch = r#"{"properties":{"max_temp":{"name":"max_temp_value"}}}"#;
    let status = world.run("status --from out");
    assert_ne!(status.code, Some(0));
    assert_said(&status, patch);
    assert_said(
        &world
            .run(&format!("{RESTORE} --name Copy --dry-run"))
            .exits(Exit::Incompatible),
        patch,
    );
    std::fs::write(world.at("patch.json"), patch).unwrap();
    world
        .run(&format!("{RESTORE} --name Copy --schema-patch patch.json"))
        .succeeds();
}

#[test]
fn the_hint_for_a_forbidden_type_of_index_has_a_patch_that_works() {
    let index = json!({"vectorizer": {"none": {}}, "vectorIndexType": "hnsw"});
    let named = json!({"class": "Article", "vectorConfig": {"one": index, "two": index}});
    for definition in [sample_definition("Article"), named] {
        let laptop = World::new(Settings::default());
        laptop.store().create(&definition).unwrap();
        laptop.run("col backup Article -o out").succeeds();
        let cloud = World::new(Settings {
            allowed_vector_index_types: vec!["hfresh".to_owned()],
            ..Settings::default()
        });
        let restore = format!("col restore latest --from {}", laptop.at("out"));
        let refused = cloud.run(&restore).exits(Exit::TargetRefused);
        let (_, patch) = refused.stderr.split_once("a file that holds ").unwrap();
        std::fs::write(cloud.at("patch.json"), patch.lines().next().unwrap()).unwrap();
        cloud
            .run(&format!("{restore} --schema-patch patch.json"))
            .succeeds();
    }
}

#[test]
fn an_empty_collection_is_counted_without_graphql_and_without_a_warning() {
    let world = World::new(Settings {
        graphql: false,
        ..Settings::default()
    });
    world.store().create(&sample_definition("Article")).unwrap();
    let saved = world.run("col backup Article -o out").succeeds();
    assert!(!saved.stderr.contains("warning"), "{saved:#?}");
}

#[test]
fn a_merge_notes_other_replication_and_tuning_and_refuses_another_distance() {
    let world = World::over(Settings::default(), Store::cluster(3));
    create(&world, "Article", &json!({}));
    let tuned = json!({"replicationConfig": {"factor": 3}, "vectorIndexConfig": {"ef": 200}});
    create(&world, "Tuned", &tuned);
    create(
        &world,
        "Other",
        &json!({"vectorIndexConfig": {"distance": "dot"}}),
    );
    let before = world.store().definition("Tuned");
    world.run("col backup Article -o out").succeeds();
    for words in [
        "col copy Article Tuned --merge",
        "col restore latest --from out --name Tuned --merge --replication-factor 2",
        "col restore latest --from out --name Tuned --replace",
    ] {
        let merged = world.run(&format!("{words} --verify --force")).succeeds();
        assert_said(&merged, "keeps its settings");
        assert_eq!(world.store().definition("Tuned"), before);
    }
    world
        .run("col copy Article Other --merge --force")
        .exits(Exit::Incompatible);
}

#[test]
fn a_refusal_of_a_loading_node_is_retried_although_another_node_is_ready() {
    let node = |ready| json!({"status": "HEALTHY", "ready": ready, "dbLoaded": ready});
    let loading = json!({"statistics": [node(true), node(false)]});
    for (said, statistics, words) in [
        ("shard not found", (200, loading), "is not ready"),
        (
            "tried to browse non-existing index for Article",
            (403, json!({})),
            "has not loaded",
        ),
    ] {
        let world = World::with_objects(20).over_rest();
        let refusal = json!({"errors": [{"message": said}]});
        answer(
            &world,
            ("POST", "/v1/graphql"),
            When::Nth(1..=2),
            (200, refusal),
        );
        answer(
            &world,
            ("GET", "/v1/cluster/statistics"),
            When::Always,
            statistics,
        );
        assert_said(&world.run("col backup Article -o out").succeeds(), words);
    }
}
