//! A profile that holds its backups, `config init`, and `backups rm`.

use elysiactl::sandbox::{Settings, Store, sample_definition};
use serde_json::json;
use support::program::{Exit, Moment, Pty, World, start};

const FILE: &str = "config/elysiactl/config.toml";

fn write(world: &World, text: &str) {
    std::fs::create_dir_all(world.at("config/elysiactl")).unwrap();
    std::fs::write(world.at(FILE), text).unwrap();
}

/// The lines of `keys` start at line 6.
fn world_with(keys: &str) -> World {
    let world = World::with_objects(3);
    let url = world.sandbox.url();
    write(
        &world,
        &format!(
            "[profile.default]\nurl = '{url}'\n[profile.default.backup]\noutput = '~/vault'\nverify = true\n{keys}"
        ),
    );
    world
}

#[test]
#[ignore = "thorough"]
fn every_command_finds_the_archives_of_the_profile() {
    let world = world_with(
        "collections = ['A*']\nexclude = 'Aside'\ncluster_label = 'prod'\ndifferential = true\nfull_every = '3d'\nmax_drill_age = '8d'",
    );
    for name in ["Aside", "Other"] {
        world.store().fill(name, 1, 4, 1);
    }
    world.run("col backup").succeeds();
    assert_eq!(world.archives("vault").len(), 1);
    let listed = world.run("backups ls --json").succeeds().json().remove(0);
    assert!(
        listed["cluster"] == "prod" && listed["status"] == "verified" && listed["is_base"] == true,
        "{listed}"
    );
    world.run("backups check").exits(Exit::Difference);
    for words in [
        "backups drill --same-cluster",
        "backups check",
        "status",
        "backups prune",
        "col verify latest",
        "col restore --latest --name Copy",
        "col backup --help",
        "col backup Other --format json",
        "col backup Other --schema-only",
    ] {
        world.run(words).succeeds();
    }
    world.assert_equal("Article", "Copy");
    world
        .run("backups prune --retire --force")
        .exits(Exit::Usage);
    world.run("backups ls -P typo").exits(Exit::Usage);
}

#[test]
#[ignore = "thorough"]
fn retention_holds_only_for_its_own_server_and_destination() {
    let world = world_with("keep_last = 1\nkeep_tags = ['hold']");
    let other = World::with_objects(3);
    world.run("col backup --tag hold").succeeds();
    for words in [
        "col backup",
        "col backup -o ./vault/",
        "col backup -o aside",
        "col backup -o aside",
        "backups prune --from aside --force",
    ] {
        world.run(words).succeeds();
    }
    assert_eq!(
        ["vault", "aside"].map(|it| world.archives(it).len()),
        [2, 2]
    );
    let url = other.sandbox.url();
    world
        .run(&format!("col backup --url {url}"))
        .exits(Exit::Usage);
    world
        .run(&format!("col backup Article --url {url}"))
        .succeeds();
    assert_eq!(world.archives("backups").len(), 1);
    world.run("col backup --keep-last 2").succeeds();
    world
        .run("col clear Article --backup-to vault --force")
        .succeeds();
    assert_eq!(world.archives("vault").len(), 4);
}

#[test]
#[ignore = "thorough"]
fn a_resumed_night_keeps_what_every_rule_keeps_and_old_jobs_go() {
    let world = world_with("keep_last = 1\nkeep_within = '9d'\nkeep_jobs = '2d'");
    world.run("col backup").succeeds();
    world.run_killed(
        "col backup --batch-size 2 --workers 1",
        2,
        ("GET", "/v1/objects?class=Article&limit=2"),
        Moment::Before,
    );
    world
        .run(&format!("jobs resume {}", world.unfinished().unwrap()))
        .succeeds();
    world.pass_hours(72);
    world.run("col backup").succeeds();
    assert_eq!((world.archives("vault").len(), world.jobs().len()), (3, 1));
}

#[test]
#[ignore = "thorough"]
fn a_night_fails_while_the_destination_of_the_profile_is_not_mounted() {
    for mount_point in ["no folder", "empty", "with a placeholder"] {
        let world = world_with("keep_jobs = '1s'");
        let vault = world.at("vault");
        let share = world.at("share");
        world.run("col backup -q").succeeds();
        std::fs::rename(&vault, &share).unwrap();
        if mount_point != "no folder" {
            std::fs::create_dir(&vault).unwrap();
        }
        if mount_point == "with a placeholder" {
            std::fs::write(world.at("vault/NOT_MOUNTED"), "").unwrap();
        }
        let before = world.archives("vault");
        for words in [
            "backups ls",
            "backups check",
            "backups prune --force",
            "status",
        ] {
            world.run(words);
        }
        for words in [
            "col backup -q",
            "col backup Article",
            "col backup --dry-run",
        ] {
            let ended = world.run(words).exits(Exit::NotFound);
            assert!(
                ended.stderr.contains("is gone with its archives"),
                "{ended:#?}"
            );
        }
        world.run("config init --force").exits(Exit::NotFound);
        assert_eq!(world.archives("vault"), before);
        assert_eq!(
            world.path().join("vault").exists(),
            mount_point != "no folder"
        );
        world.run("col backup -o elsewhere").succeeds();

        let _ = std::fs::remove_dir_all(&vault);
        std::fs::rename(&share, &vault).unwrap();
        world.run("col backup -q").succeeds();
        assert_eq!(world.archives("vault").len(), 2);
    }
}

#[test]
#[ignore = "thorough"]
fn a_destination_starts_over_on_purpose_or_with_a_new_state_directory() {
    let world = world_with("");
    let lose = |folder| std::fs::remove_dir_all(world.at(folder)).unwrap();
    world.run("col backup").succeeds();
    lose("vault");
    let refused = world.run("col backup").exits(Exit::NotFound).stderr;
    let (_, hint) = refused.split_once("run `elysiactl ").unwrap();
    world.run(hint.split('`').next().unwrap()).succeeds();
    world.run("col backup").succeeds();

    lose("vault");
    let ended = world.run("config init --force -o vault").succeeds();
    assert!(ended.stderr.contains("start over"), "{ended:#?}");
    world.run("col backup").succeeds();

    lose("vault");
    lose("state");
    world.run("col backup").succeeds();
}

#[test]
#[ignore = "thorough"]
fn a_destination_that_was_copied_or_emptied_by_a_prune_is_not_gone() {
    let world = world_with("collections = 'Article'");
    world.run("col backup").succeeds();
    world
        .run("backups prune Article --retire --force")
        .succeeds();
    assert_eq!(world.archives("vault"), [""; 0]);
    world.run("col backup").succeeds();
    std::fs::remove_dir_all(world.at("vault/.runs")).unwrap();
    world.run("col backup").succeeds();
}

#[test]
fn variables_win_and_are_shown_as_origins() {
    let world = world_with("keep_last = 1");
    let run = |words, verify| {
        let mut command = world.command(words);
        command.env("ELYSIACTL_VERIFY", verify);
        start(command).wait().succeeds()
    };
    run("col backup", "1");
    assert!(run("col backup", "0").stderr.contains("deletes nothing"));
    assert_eq!(world.archives("vault").len(), 2);
    let rows = run("config show --json", "0").json();
    let origin = |key: &str| rows.iter().find(|it| it["setting"] == key).unwrap()["origin"].clone();
    assert_eq!(origin("backup.verify"), "environment ELYSIACTL_VERIFY");
    assert_eq!(origin("backup.keep_last"), "profile default");
}

#[test]
fn a_mistake_in_the_table_stops_the_commands_that_would_use_it() {
    for (keys, said) in [
        (
            "keep_lats = 9",
            "`keep_lats` in `backup` (line 6)\n  hint: did you mean `keep_last`?",
        ),
        ("keep_last = 0", "at least 1 (line 6)"),
        ("keep_tags = 'a'", "no rule for the other archives"),
    ] {
        let world = world_with(keys);
        for words in ["col backup", "col backup Article", "backups prune --force"] {
            let ended = world.run(words).exits(Exit::Usage);
            assert!(ended.stderr.contains(said), "{ended:#?}");
        }
    }
}

#[test]
fn init_keeps_the_file_stores_no_secret_and_gives_a_verified_night() {
    let world = World::with_objects(3);
    let before = "# Mine\n[profile.other]\naccess = 'read'  # careful\n#protect = []\n";
    write(&world, before);
    std::fs::write(world.at("header"), "hush").unwrap();
    let public = world.run("key new key").succeeds().stdout;
    let ended = world.run(&format!("config init -P prod -o vault --header X-A=@header --decrypt-with key --encrypt-to {public}")).succeeds();
    let cron = ended.stdout.lines().last().unwrap();
    assert!(
        cron.starts_with("30 2 * * * ") && cron.contains(" col backup --profile prod "),
        "{cron}"
    );
    let text = std::fs::read_to_string(world.at(FILE)).unwrap();
    assert!(
        text.starts_with(before) && !text.contains("hush") && !text.contains("SECRET"),
        "{text}"
    );
    world.run("status -P prod").exits(Exit::Difference);
    let night = std::process::Command::new("/bin/sh")
        .args(["-c", &cron[11..]])
        .env_clear()
        .output()
        .unwrap();
    assert!(night.status.success(), "{night:?}");
    world.run("-P prod status").succeeds();
    assert!(world.run("backups ls -P prod").stdout.contains("encrypted"));
    world.run("config init -P prod -o moved").exits(Exit::Usage);
    world.run("config init -P prod -o moved --force").succeeds();
    assert_eq!(
        std::fs::read_to_string(world.at(FILE)).unwrap(),
        text.replace("/vault", "/moved")
    );
}

#[test]
fn init_names_every_failure_and_writes_nothing() {
    let world = World::with_objects(3);
    std::fs::write(world.at("file"), "").unwrap();
    let ended = world
        .run("config init -o file/below --encrypt-to nobody --header X-A=hush --json")
        .exits(Exit::Usage);
    let mut lines = ended.json();
    lines.retain(|it| it["is_problem"] == true && it["remedy"].is_string());
    assert_eq!(
        Vec::from_iter(lines.iter().map(|it| it["topic"].as_str().unwrap())),
        ["rest", "destination", "keys"]
    );
    assert!(!world.path().join(FILE).exists() && !ended.stdout.contains("hush"));
}

#[test]
fn init_asks_only_at_a_terminal() {
    let world = World::with_objects(3);
    let mut terminal = Pty::open();
    world.run("config init").exits(Exit::Usage);
    let mut command = world.command("config init");
    command.env_remove("WEAVIATE_URL").stdin(terminal.end());
    terminal.types(&format!("{}\n\n~/vault\n", world.sandbox.url()));
    start(command).wait().succeeds();
    world.run("col backup").succeeds();
    assert_eq!(world.archives("vault").len(), 1);
}

#[test]
#[ignore = "thorough"]
fn rm_deletes_one_archive_and_none_that_is_protected() {
    let world = world_with("differential = true\nkeep_last = 9\nkeep_tags = 'hold'");
    let [base, held, spare, _, last] = ["a", "hold", "b", "c", "d"].map(|tag| {
        let path = world
            .run(&format!("col backup --tag {tag}"))
            .succeeds()
            .path();
        format!("backups rm {}", path.file_name().unwrap().display())
    });
    for (words, why) in [
        (base, "the base of"),
        (held, "a tag"),
        (last, "the last complete"),
    ] {
        let ended = world.run(&format!("{words} --force")).exits(Exit::Usage);
        assert!(ended.stderr.contains(why), "{ended:#?}");
    }
    world.run(&spare).exits(Exit::Declined);
    for (flag, code) in [
        ("--dry-run", Exit::Done),
        ("--force", Exit::Done),
        ("--force", Exit::NotFound),
    ] {
        world.run(&format!("{spare} {flag}")).exits(code);
    }
    assert_eq!(
        world.run("backups ls").stdout.matches("verified").count(),
        4
    );
}

/// Three nodes with a replica of `Article` each. The profiles `default` and `prod` are for the first, and name all.
fn nodes_in_profile() -> Vec<World> {
    let store = Store::cluster(3);
    let mut definition = sample_definition("Article");
    definition["replicationConfig"] = json!({"factor": 3});
    store.create(&definition).unwrap();
    store.fill("Article", 6, 4, 1);
    let node = |number| World::over(Settings::default(), store.node(number));
    let nodes = Vec::from_iter((1..=3).map(node));
    let urls = Vec::from_iter(nodes.iter().map(|it| it.sandbox.url()));
    let grpc_url = nodes[0].sandbox.grpc_url();
    let keys = format!(
        "url = '{}'\ngrpc_url = '{grpc_url}'\nnode_urls = {urls:?}",
        urls[0]
    );
    write(
        &nodes[0],
        &format!("[profile.default]\n{keys}\n[profile.prod]\n{keys}"),
    );
    nodes
}

/// Runs a command that must succeed, and returns whether it has sent a request to the third node.
#[track_caller]
fn asks_third_node(nodes: &[World], words: &str) -> bool {
    let before = nodes[2].sandbox.requests().len();
    nodes[0].run(words).succeeds();
    nodes[2].sandbox.requests().len() > before
}

#[test]
fn the_nodes_of_a_profile_stand_in_for_the_flag_at_its_own_server() {
    let nodes = nodes_in_profile();
    let shown = nodes[0].run("config show").succeeds();
    shown
        .assert_has("node-urls")
        .assert_has(&nodes[2].sandbox.url());
    assert!(asks_third_node(&nodes, "col backup Article"));

    let [first, second] = [0, 1].map(|at| nodes[at].sandbox.url());
    let typed = format!("col backup Article --node-url {first},{second}");
    assert!(!asks_third_node(&nodes, &typed));
    let grpc_url = nodes[1].sandbox.grpc_url();
    let elsewhere = format!("col backup Article --url {second} --grpc-url {grpc_url}");
    assert!(!asks_third_node(&nodes, &elsewhere));
}

#[test]
#[ignore = "thorough"]
fn the_nodes_of_a_profile_hold_for_each_command_with_the_flag_and_for_a_target() {
    let nodes = nodes_in_profile();
    let archive = nodes[0].run("col backup Article").succeeds().path();
    let archive = archive.display();
    let other = World::with_objects(3);
    let source = format!(
        "--url {} --grpc-url {}",
        other.sandbox.url(),
        other.sandbox.grpc_url()
    );
    for words in [
        "col check Article".to_owned(),
        format!("col verify {archive} --live"),
        format!("col diff {archive} prod:Article"),
        format!("col restore {archive} --name Restored --verify"),
        "col diff Article Restored".to_owned(),
        format!("col copy Article prod:Copy --replication-factor 3 {source}"),
        "col clear Restored --force --method by-id".to_owned(),
    ] {
        assert!(asks_third_node(&nodes, &words), "{words}");
    }
}
