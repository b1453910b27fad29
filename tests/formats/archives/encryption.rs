//! Who can read an encrypted archive, what a writer can do with the public key, and what the destination shows.

use std::os::unix::fs::PermissionsExt as _;

use elysiactl::sandbox::{Activity, Settings, Store, sample_definition};
use elysiactl::testing::archive::Archive;
use serde_json::json;
use support::program::World;

use super::*;

/// A collection whose tenants, properties and values contain `SECRET`, and the key pair `a`.
pub fn secret_world(objects: usize) -> World {
    let store = Store::new();
    let mut definition = sample_definition(ARTICLE);
    definition["multiTenancyConfig"] = json!({"enabled": true});
    definition["description"] = "SECRET".into();
    store.create(&definition).unwrap();
    for tenant in ["SECRET1", "SECRET2", "SECRET3"] {
        store.add_tenant(ARTICLE, tenant, Activity::Hot);
    }
    store.fill(ARTICLE, objects, 4, 1);
    for old in store.dump(ARTICLE) {
        rewrite(&store, &old, "SECRET", -5_000);
    }
    store.add_alias("SECRETalias", ARTICLE);
    let world = World::over(Settings::default(), store);
    new_key(&world, "a");
    world
}

/// Requires that no file in `b` shows a value, an id, or the name of a tenant or a property.
#[track_caller]
pub fn assert_hidden(world: &World) {
    let ids: Vec<_> = world.store().dump(ARTICLE).iter().map(|it| it.id).collect();
    let mut secrets: Vec<Vec<u8>> = ["SECRET", "title", "published"].map(Vec::from).into();
    secrets.extend(
        ids.iter()
            .flat_map(|id| [id.to_string().into(), id.as_bytes().to_vec()]),
    );
    for file in files_below(&world.path().join("b")) {
        let bytes = [std::fs::read(&file).unwrap(), name_of(&file).into()].concat();
        let shown = secrets
            .iter()
            .find(|it| memchr::memmem::find(&bytes, it).is_some());
        assert_eq!(
            shown.map(|it| String::from_utf8_lossy(it)),
            None,
            "{file:?}"
        );
    }
}

#[test]
#[ignore = "thorough"]
fn the_public_key_is_enough_to_write_check_and_prune_and_only_the_private_one_reads() {
    let world = secret_world(100);
    let mode = std::fs::metadata(world.at("a.key"))
        .unwrap()
        .permissions()
        .mode();
    assert_eq!(mode & 0o777, 0o600);
    world
        .run("key new a.key")
        .exits(Exit::Usage)
        .assert_says("is not replaced");
    new_key(&world, "wrong");
    let night = format!(
        "{NIGHT} --encrypt-to @a.pub --compression none --report html --verify --keep-last 1"
    );
    let mut path = PathBuf::new();
    for seed in 0..3 {
        change(world.store(), seed);
        let made = world
            .run(&format!(
                "{night} --tenant SECRET* --where title!=\"SECRETx\""
            ))
            .succeeds();
        made.assert_says("decryption was not tried");
        path = made.path();
    }
    assert!(name_of(&path).contains("_diff_") && listed(&world).len() == 2);
    assert_hidden(&world);
    world
        .run(&format!("col verify {}", path.display()))
        .succeeds()
        .assert_says("decryption was not tried");

    let before = world.writes();
    for (flags, says) in [
        ("", "no key was passed"),
        ("--decrypt-with wrong.key", "does not open it"),
    ] {
        let refused = world
            .run(&format!(
                "col restore {} --name New {flags}",
                path.display()
            ))
            .exits(Exit::Unauthorised);
        refused.assert_says(says);
        refused.assert_says(std::fs::read_to_string(world.at("a.pub")).unwrap().trim());
    }
    let public = world.run(&format!(
        "col restore {} --decrypt-with a.pub",
        path.display()
    ));
    public.exits(Exit::Usage).assert_says("has a public key");
    assert_eq!(world.writes(), before);
    let keys = "--decrypt-with {}/wrong.key --decrypt-with {}/a.key --verify";
    assert!(restored(&world, &path, keys) == world.store().dump(ARTICLE));

    world
        .run(&format!(
            "col verify {} --decrypt-with a.key --salvage b/saved",
            path.display()
        ))
        .succeeds();
    assert_hidden(&world);
    let secret = std::fs::read_to_string(world.at("a.key")).unwrap();
    for file in files_below(&world.state_dir()) {
        let bytes = std::fs::read(&file).unwrap();
        assert!(
            memchr::memmem::find(&bytes, b"AGE-SECRET-KEY").is_none(),
            "{file:?}"
        );
    }
    let refused = world
        .run("col backup Article -o b --encrypt-to @a.key")
        .exits(Exit::Usage);
    assert!(
        !refused.stderr.contains(secret.lines().last().unwrap()),
        "{refused:#?}"
    );
}

#[test]
#[ignore = "thorough"]
fn a_verification_without_the_private_key_finds_a_difference() {
    let world = secret_world(40);
    let night = format!("{NIGHT} --encrypt-to @a.pub --verify --activate-tenants");
    world.run(&night).succeeds();
    let old = &world.store().dump(ARTICLE)[3];
    rewrite(world.store(), old, "silent", 0);
    // The sample of a differential leaves inactive tenants out.
    world
        .store()
        .set_activity(ARTICLE, &old.tenant, Activity::Cold);
    let made = world.run(&night).succeeds();
    made.assert_says("the archive differs from the collection");
    assert!(
        restored(&world, &made.path(), "--decrypt-with {}/a.key") == world.store().dump(ARTICLE)
    );
}

#[test]
fn rejects_are_encrypted_too() {
    let world = secret_world(20);
    let id = world.store().dump(ARTICLE)[4].id;
    world.sandbox.faults().make_unreadable(id);
    world
        .run("col backup Article -o b --encrypt-to @a.pub")
        .exits(Exit::Incomplete);
    let names = files_below(&world.path().join("b"));
    assert!(
        names
            .iter()
            .any(|it| name_of(it).ends_with(".rejects.jsonl.age")),
        "{names:?}"
    );
    assert_hidden(&world);
    assert_eq!(listed(&world)[0]["status"], "incomplete");
}

#[test]
#[ignore = "thorough"]
fn a_writer_without_its_state_folder_needs_the_index_key_which_opens_no_object() {
    let world = secret_world(60);
    new_key(&world, "index");
    let night = |state: &str, flags: &str| {
        world
            .run(&format!(
                "{NIGHT} --encrypt-to @a.pub --state-dir {state} {flags}"
            ))
            .succeeds()
    };
    night("1", "");
    night("2", "").assert_says("the state directory has no copy of it");
    night("3", "--decrypt-with a.key").assert_says("0 objects stored");
    night("4", "--index-key index.key");
    change(world.store(), 1);
    let made = night("5", "--index-key index.key");
    made.assert_says("7 objects stored");
    world
        .run(&format!(
            "col restore {} --name New --decrypt-with index.key",
            made.path().display()
        ))
        .exits(Exit::Unauthorised);
    assert!(
        restored(&world, &made.path(), "--decrypt-with {}/a.key") == world.store().dump(ARTICLE)
    );
}

#[test]
#[ignore = "thorough"]
fn a_mistyped_recipient_does_not_cost_the_history_and_rekey_adds_a_key() {
    let world = secret_world(10);
    new_key(&world, "b");
    let night = |flags: &str| {
        world
            .run(&format!(
                "col backup Article -o b --verify --keep-last 1 {flags}"
            ))
            .succeeds()
    };
    let files = || {
        Vec::from_iter(
            listed(&world)
                .iter()
                .map(|it| it["file"].as_str().unwrap().to_owned()),
        )
    };
    let clear = name_of(&night("--format jsonl").path());
    let tried = night("--encrypt-to @a.pub").path();
    assert_eq!(files(), [clear, name_of(&tried)]);
    world
        .run(&format!(
            "col verify {} --decrypt-with a.key",
            tried.display()
        ))
        .succeeds();
    let last_of_a = night("--encrypt-to @a.pub").path();
    night("--encrypt-to @b.pub").assert_says("the new archive is encrypted for age1");
    let newest = night("--encrypt-to @b.pub").path();
    assert_eq!(files(), [&tried, &last_of_a, &newest].map(|it| name_of(it)));

    let rekey = "backups rekey --from b --encrypt-to @b.pub";
    let seal = digest(&world, &tried, "");
    world.run(rekey).exits(Exit::Unauthorised);
    assert_eq!(
        world
            .run(&format!("{rekey} --decrypt-with a.key"))
            .succeeds()
            .stdout
            .lines()
            .count(),
        2
    );
    for key in ["a", "b"] {
        assert_eq!(
            digest(&world, &tried, &format!("--decrypt-with {key}.key")),
            seal
        );
    }
    // Nobody has shown the new key yet.
    let newest = night("--encrypt-to @b.pub").path();
    assert_eq!(files(), [&tried, &last_of_a, &newest].map(|it| name_of(it)));
    let newest = night("--encrypt-to @b.pub --decrypt-with b.key").path();
    assert_eq!(files(), [name_of(&newest)]);
    let plain = world.run("col backup Article -o b --verify --keep-last 1");
    plain.exits(Exit::Usage).assert_says("not be encrypted");
    assert_eq!(files(), [name_of(&newest)]);
}

#[test]
#[ignore = "thorough"]
fn a_passphrase_from_a_profile_encrypts_and_another_one_is_noticed() {
    let world = secret_world(30);
    std::fs::create_dir_all(world.at("config/elysiactl")).unwrap();
    for (name, text) in [
        (
            "config/elysiactl/config.toml",
            "[profile.default]\npassphrase_file = \"words\"\n",
        ),
        ("config/elysiactl/words", "\u{feff}correct horse\r\n"),
        ("same", "correct horse"),
        ("other", "correct house\n"),
    ] {
        std::fs::write(world.at(name), text).unwrap();
    }
    world.run(NIGHT).succeeds();
    let made = world
        .run(&format!("{NIGHT} --passphrase-file same"))
        .succeeds();
    made.assert_says("0 objects stored");
    assert!(
        restored(&world, &made.path(), "--decrypt-with {}/same") == world.store().dump(ARTICLE)
    );
    let other = world
        .run("col backup Article -o b --passphrase-file other")
        .succeeds();
    other.assert_says("another passphrase");
    world
        .run("col backup Article -o -")
        .exits(Exit::Usage)
        .assert_says("an encrypted archive is a folder");
    assert_hidden(&world);
}

#[test]
#[ignore = "thorough"]
fn a_clear_deletes_only_after_its_encrypted_backup_was_decrypted() {
    let world = secret_world(20);
    new_key(&world, "wrong");
    let clear = "col clear Article --force --backup-to b --encrypt-to @a.pub";
    let before = world.store().dump(ARTICLE);
    world.run(clear).exits(Exit::Usage);
    assert_ne!(
        world.run(&format!("{clear} --decrypt-with wrong.key")).code,
        Some(0)
    );
    assert_eq!(world.store().count(ARTICLE), 20);
    assert_hidden(&world);
    world
        .run(&format!("{clear} --decrypt-with a.key --resume"))
        .succeeds();
    assert_eq!(world.store().count(ARTICLE), 0);
    let last = Path::new("b").join(listed(&world).pop().unwrap()["file"].as_str().unwrap());
    assert!(restored(&world, &last, "--decrypt-with {}/a.key") == before);
}

/// In this process, which has no key.
#[test]
#[ignore = "thorough"]
fn no_changed_byte_of_a_base_or_a_differential_is_accepted_without_a_key() {
    for flags in ["", "--encrypt-to @a.pub"] {
        let world = secret_world(9);
        let base = world.run(&format!("{NIGHT} {flags}")).succeeds().path();
        let all = world.store().dump(ARTICLE);
        rewrite(world.store(), &all[0], "new", 1);
        world.store().put(ARTICLE, &all[1].tenant, all[1].id, None);
        let differential = world.run(&format!("{NIGHT} {flags}")).succeeds().path();
        assert!(name_of(&differential).contains("_diff_"));
        let storage: std::sync::Arc<dyn elysiactl::testing::storage::Storage> =
            std::sync::Arc::new(elysiactl::testing::storage::Local::at(world.at("b")));
        for archive in [base, differential].map(|it| world.path().join(it)) {
            let is_accepted = || {
                let found = Archive::find_ours(&storage, &name_of(&archive));
                found.is_ok_and(|opened| opened.is_some_and(|it| it.verify().is_ok()))
            };
            assert!(is_accepted());
            let mut flips = 0;
            for file in files_below(&archive) {
                let length = std::fs::metadata(&file).unwrap().len() as usize;
                for at in (0..length).step_by(if is_whole_run() { 1 } else { 11 }) {
                    flip(&file, at);
                    assert!(!is_accepted(), "byte {at} of {file:?}");
                    flip(&file, at);
                    flips += 1;
                }
            }
            let name = name_of(&archive);
            println!("{flips} of {flips} changed bytes refused: `{name}` {flags}");
        }
    }
}
