//! A wrong word in a command gets a hint that leads to what was meant, and never to a larger deletion.

use serde_json::json;
use support::program::{Exit, World};

use super::{create_with_tenants, filled, hint, send, use_profile};

#[test]
fn a_target_after_an_archive_is_refused_in_any_spelling_before_a_write() {
    let world = filled(&["Article"]);
    let archive = world.run("col backup Article").succeeds().path();
    let merge = format!("col restore --merge --force {}", archive.display());
    for name in ["staging", "Staging", "cafe", "my_full_copy"] {
        let hint = hint(&world, &format!("{merge} {name}"), Exit::NotFound);
        assert!(hint.contains(&format!("--name {name}")), "{hint}");
        assert_eq!(world.writes(), [""; 0]);
    }
    for invalid in ["my-copy", "2nd"] {
        let hint = hint(&world, &format!("{merge} {invalid}"), Exit::NotFound);
        assert!(hint.contains("--name <NEW>"), "{hint}");
        assert_eq!(world.writes(), [""; 0]);
    }
    assert!(
        !hint(
            &world,
            &format!("{merge} cafe --from backups"),
            Exit::NotFound
        )
        .contains("--name")
    );
    let others = world
        .run(&format!("{merge} gone.json"))
        .exits(Exit::NotFound);
    others.assert_says("done: restore of `Article`");
}

#[test]
fn a_merge_is_refused_if_a_folder_or_a_file_has_the_name_of_its_target() {
    let world = filled(&["Article"]);
    let archive = world.run("col backup Article").succeeds().path();
    let merge = format!("col restore --merge --force {}", archive.display());
    std::fs::create_dir(world.at("staging")).unwrap();
    std::fs::write(world.at("Notes"), "ask about the seeds").unwrap();
    for name in ["staging", "Notes"] {
        let hint = hint(&world, &format!("{merge} {name}"), Exit::Incompatible);
        assert!(hint.contains(&format!("--name {name}")), "{hint}");
        assert_eq!(world.writes(), [""; 0]);
    }
    let with_own_hint = hint(&world, &format!("{merge} staging"), Exit::Incompatible);
    assert!(
        with_own_hint.starts_with("if it holds archives"),
        "{with_own_hint}"
    );
    assert!(with_own_hint.contains("leave it out"), "{with_own_hint}");
    assert!(
        !hint(
            &world,
            "col restore --merge --force staging Notes",
            Exit::Incompatible
        )
        .contains("as the target")
    );
    let others = world
        .run(&format!("{merge} ./staging"))
        .exits(Exit::Incompatible);
    others.assert_says("done: restore of `Article`");
}

#[test]
fn an_empty_list_is_not_answered_with_the_advice_to_select_everything() {
    let world = filled(&["Article"]);
    std::fs::write(world.at("none"), "").unwrap();
    for words in [
        "col clear Article --ids",
        "col clear Article --tenant",
        "col restore --latest Article --replace --tenant",
        "col restore --latest Article --merge --property",
        "col rm",
        "backups prune",
    ] {
        assert_eq!(
            hint(&world, &format!("{words} @none --force"), Exit::Usage),
            "check the command or the variable that wrote the list\n"
        );
    }
}

#[test]
fn no_hint_drops_a_flag_that_limits_a_deletion() {
    let world = filled(&[]);
    create_with_tenants(&world, "Shop", &["north", "south"]);
    let cold = elysiactl::sandbox::Activity::Cold;
    world.store().set_activity("Shop", "south", cold);
    for (words, harmful) in [
        ("col clear Shop --tenant north --delete-schema", "--tenant"),
        ("col clear Shop --skip-inactive --delete-schema", "--skip"),
        ("col clear Shop --skip-inactive --method recreate", "--skip"),
        ("col rm Shop --tenant north", "col rm"),
        ("backups prune --keep-last 1O", "leave"),
        ("backups prune --keep-within 0d", "leave"),
    ] {
        let hint = hint(&world, words, Exit::Usage);
        assert!(!hint.contains(harmful), "{words}: {hint}");
    }
}

#[test]
fn a_replacement_of_one_tenant_is_not_told_to_delete_the_collection() {
    let world = filled(&[]);
    create_with_tenants(&world, "Shop", &["north", "south"]);
    world.run("col backup --all").succeeds();
    world.run("col rm Shop --force").succeeds();
    let schema =
        json!({"class": "Shop", "vectorizer": "none", "multiTenancyConfig": {"enabled": true}});
    send(&world, "POST", "schema", &schema);
    let replace = "col restore --all --replace --force";
    assert!(hint(&world, replace, Exit::Incompatible).contains("col rm Shop"));
    let hint = hint(
        &world,
        &format!("{replace} --tenant north"),
        Exit::Incompatible,
    );
    assert!(!hint.contains("col rm"), "{hint}");
}

#[test]
fn a_replacement_of_named_collections_is_not_told_to_take_all() {
    let world = filled(&["Article", "Author"]);
    world.run("col backup Article").succeeds();
    world.run("col backup Author").succeeds();
    let ended = world.run("col restore --run latest Article Author --replace");
    assert!(ended.has("hint: ") && !ended.has("--all"), "{ended:#?}");
}

#[test]
fn a_key_in_the_wrong_table_is_sent_to_its_own() {
    let world = World::with_objects(0);
    std::fs::create_dir_all(world.at("config/elysiactl")).unwrap();
    for (key, table) in [("cluster_label", "backup"), ("on_failure", "hooks")] {
        let text = format!("[profile.default]\n{key} = 'x'\n");
        std::fs::write(world.at("config/elysiactl/config.toml"), text).unwrap();
        let hint = hint(&world, "col ls", Exit::Usage);
        assert!(
            hint.contains(&format!("`[profile.default.{table}]`")),
            "{hint}"
        );
    }
}

#[test]
fn the_output_flag_of_a_backup_leads_a_restore_to_from() {
    let hint = hint(
        &World::with_objects(0),
        "col restore --latest Author -o vault",
        Exit::Usage,
    );
    assert!(hint.starts_with("--from "), "{hint}");
}

#[test]
fn a_flag_that_needs_another_is_named_without_those_of_the_profile() {
    let world = filled(&[]);
    use_profile(&world, "keep_last = 1\ncluster_label = 'prod'");
    for (words, expected) in [
        (
            "restore --latest A --on-conflict skip --verify",
            "--on-conflict needs --merge",
        ),
        ("copy --on-conflict=skip A B", "--on-conflict needs --merge"),
        (
            "clear A --force --block-writes",
            "--block-writes needs --backup-to",
        ),
    ] {
        let ended = world.run(&format!("col {words}")).exits(Exit::Usage);
        assert!(ended.has(expected) && !ended.has("--from"), "{ended:#?}");
    }
}

#[test]
fn a_collection_without_archives_gets_a_suggestion_unless_the_command_deletes() {
    let world = filled(&["Article", "Author"]);
    world.run("col backup --all").succeeds();
    for (words, expected) in [
        ("--latest Articel", "did you mean `Article`?"),
        ("latest:Articel", "did you mean `Article`?"),
        ("--latest Author Articel", "did you mean `Article`?"),
        (
            "--latest Author Author2",
            "to restore `Author` under that name, write --name Author2",
        ),
        ("--latest Articel --replace", "run `elysiactl backups ls"),
    ] {
        let hint = hint(&world, &format!("col restore {words}"), Exit::NotFound);
        assert!(hint.starts_with(expected), "{words}: {hint}");
    }
}

#[test]
fn a_misspelt_tenant_gets_a_suggestion_unless_the_command_deletes() {
    let world = filled(&[]);
    create_with_tenants(&world, "Shop", &["north", "south"]);
    world.run("col backup Shop").succeeds();
    for (flag, is_suggested) in [("--name S2", true), ("--replace", false)] {
        let hint = hint(
            &world,
            &format!("col restore --latest Shop --tenant North {flag}"),
            Exit::NotFound,
        );
        assert_eq!(hint.contains("`north`"), is_suggested, "{hint}");
    }
}

#[test]
fn a_check_of_an_archive_is_sent_to_verify() {
    let world = filled(&["Author", "Latest"]);
    for archive in ["latest:Author", "backups/a.json"] {
        let ended = world.run(&format!("col check {archive}"));
        ended.assert_says(&format!("`elysiactl col verify {archive}"));
    }
    world.run("col check latest").succeeds();
}

#[test]
fn a_flag_of_another_command_leads_to_the_words_of_this_one() {
    let world = World::with_objects(0);
    for (words, expected) in [
        ("restore vault --all", "write --from vault;"),
        ("restore --all s3://b/f --verify", "write --from s3://b/f;"),
        ("restore --latest Note --to N3", "--name sets"),
        ("backup Note --to vault", "--output sets"),
        ("copy Note --name Note3", "col copy Note Note3`"),
        (
            "copy --name Note=Note3 old:Note",
            "col copy old:Note old:Note3`",
        ),
        ("copy A B --name A=C", "add --to <SERVER>"),
        (
            "rm Note --backup-to vault",
            "col clear --delete-schema --backup-to",
        ),
    ] {
        let hint = hint(&world, &format!("col {words}"), Exit::Usage);
        assert!(hint.contains(expected), "{words}: {hint}");
    }
}

#[test]
fn a_slip_in_a_time_gets_its_correction() {
    let world = filled(&["Note"]);
    world.run("col backup Note").succeeds();
    let quotes = "put the time in quotes: --at \"2999-02-03 09:00\"";
    for (words, code, expected) in [
        ("--all --at 2999-02-03 09:00", Exit::Usage, quotes),
        ("Note --at 2999-02-03 09:00", Exit::NotFound, quotes),
        ("vault --all --at 2999-02-03", Exit::Usage, "--from vault"),
        ("--latest Note --at 1h", Exit::Usage, "leave out --latest"),
        ("--latest --run latest", Exit::Usage, "leave out --latest"),
        ("--all --retry-for forever", Exit::Usage, "0 has no limit"),
        ("--all --wait-for-server x", Exit::Usage, "0 has no limit"),
    ] {
        let hint = hint(&world, &format!("col restore {words}"), code);
        assert!(hint.contains(expected), "{words}: {hint}");
    }
    let hint = hint(&world, "col restore --all --grace forever", Exit::Usage);
    assert!(!hint.contains("no limit"), "{hint}");
}

#[test]
fn a_folder_with_a_subfolder_for_each_night_leads_to_the_last_one() {
    let world = filled(&["Article"]);
    for folder in [
        "backups/2026-03-01",
        "backups/2026-03-02",
        "deep/2026/03/02",
    ] {
        world
            .run(&format!("col backup --all -o {folder}"))
            .succeeds();
    }
    std::fs::create_dir(world.at("backups/2026-03-03")).unwrap();
    let last = "--from backups/2026-03-02";
    for (words, expected) in [
        ("col restore --all --from backups", last),
        ("col restore --latest Article --from backups", last),
        ("col restore latest:Article --from backups", last),
        ("col restore --all --from deep", "--from deep/2026/03/02"),
    ] {
        let hint = hint(&world, words, Exit::NotFound);
        assert!(hint.trim_end().ends_with(expected), "{words}: {hint}");
    }
    world
        .run("backups ls --from backups")
        .succeeds()
        .assert_says(last);
    let check = world
        .run("backups check Article --from backups --max-age 1d")
        .exits(Exit::Difference);
    check.assert_says(last);

    world.run("col backup --all -o backups").succeeds();
    assert!(!world.run("backups ls").succeeds().has("subfolder"));
}
