//! Archives and catalogues of each release are opened whole.

use elysiactl::testing::catalog;
use elysiactl::testing::storage::Local;

use crate::released::{copy_folder, entries, id, released, server};

#[test]
fn archives_of_every_release_are_verified_and_restored() {
    support::budget::raise_to(50);
    let mut count = 0;
    // The later releases wrote the formats of `91d56b5f`.
    for release in ["791078a", "74c35ea", "91d56b5f"] {
        let world = server(&released("server.json"));
        let folder = world.path().join(release);
        copy_folder(&released(release).join("archives"), &folder, &|_, _| {});
        for archive in entries(&folder) {
            let archive = archive.display();
            count += 1;
            let verified = world.run(&format!("col verify {archive}")).succeeds();
            assert!(!verified.stderr.contains("warning"), "{verified:#?}");
            let restore = format!("col restore {archive} --name Copy{count}");
            world.run(&restore).succeeds();
            world.assert_equal("Article", &format!("Copy{count}"));
        }
    }
    assert_eq!(count, 22);
}

#[test]
fn released_bases_and_differentials_are_restored_plain_and_encrypted() {
    for folder in ["plain", "encrypted"] {
        let world = server(&released("server.json"));
        copy_folder(
            &released("91d56b5f/differentials"),
            world.path(),
            &|_, _| {},
        );
        let archives = world.archives(folder);
        assert_eq!(archives.len(), 2, "{archives:?}");
        for archive in archives {
            let name = if archive.contains("_diff") {
                "Copy"
            } else {
                "Base"
            };
            let archive = format!("{folder}/{archive} --decrypt-with test.key");
            world.run(&format!("col verify {archive}")).succeeds();
            world
                .run(&format!("col restore {archive} --name {name}"))
                .succeeds();
        }
        world.assert_equal("Article", "Copy");
        let has = |number| world.store().object("Base", "", id(number)).is_some();
        assert!(has(99) && !has(1));
    }
}

#[test]
fn an_archive_from_a_pipe_is_restored_from_a_pipe() {
    let world = server(&released("server.json"));
    let mut command = world.command("col restore - --name Copy");
    command.stdin(std::fs::File::open(released("74c35ea/archives/pipe.json")).unwrap());
    support::program::start(command).wait().succeeds();
    world.assert_equal("Article", "Copy");
}

#[test]
fn a_released_catalogue_is_read_and_extended() {
    let world = server(&released("server.json"));
    let folder = world.path().join("out");
    copy_folder(&released("74c35ea/catalogue"), &folder, &|_, _| {});
    // The program would read the archives again if it could not read the catalogue.
    assert_eq!(catalog::cached(&Local::at(&folder)).unwrap().len(), 1);
    world
        .run("col restore latest:Article --from out --name Copy")
        .succeeds();
    world.assert_equal("Article", "Copy");

    world.run("col backup Author -o out").succeeds();
    let lines = world.run("backups ls --from out --json").succeeds().json();
    let listed = |name: &str| lines.iter().find(|line| line["collection"] == name);
    assert_eq!(listed("Author").unwrap()["objects"], 7);
    let article = listed("Article").unwrap();
    assert_eq!(article["objects"], 14);
    assert_eq!(article["status"], "verified");
    assert_eq!(article["cluster"], "example");
    assert_eq!(article["tags"][0], "nightly");
}
