//! The disasters of `docs/recover.md`, with the commands of that page.

use elysiactl::sandbox::{Settings, sample_id};
use jiff::Timestamp;
use serde_json::json;
use support::program::{Ended, Exit, World, start};

use crate::recovery::deleted::{catalogue, delete_product, write_product};
use crate::recovery::shop::{contents, flip, follow_hint_with, shop};
use support::object_store::{BUCKET, ObjectStore};

/// The flags that the page adds to a restore if the server had roles.
const WITH_ROLES: &str = "--with-access --new-keys-to keys.json";

/// A server with a role and a user, and the bucket of its backups.
struct Site {
    server: World,
    bucket: ObjectStore,
}

/// The commands in the section whose heading has these words.
fn commands(heading: &str) -> Vec<String> {
    let page = include_str!("../../../docs/recover.md");
    let mut sections = page.split("\n## ");
    let section = sections.find(|it| it.lines().next().unwrap().contains(heading));
    let lines = section
        .unwrap()
        .lines()
        .map(|line| line.split("  # ").next().unwrap().trim_start());
    let commands =
        lines.filter_map(|line| line.trim_start_matches("$ ").strip_prefix("elysiactl "));
    commands.map(|it| it.replace("my-bucket", BUCKET)).collect()
}

fn empty_server() -> World {
    let world = World::new(Settings::default());
    world.store().enable_roles();
    world
}

impl Site {
    fn after_a_night() -> Site {
        let server = shop();
        server.store().enable_roles();
        let permission = json!({"action": "read_data", "data": {"collection": "Note"}});
        for (path, body) in [
            (
                "authz/roles",
                json!({"name": "reader", "permissions": [permission]}),
            ),
            ("users/db/app", json!({})),
            (
                "authz/users/app/assign",
                json!({"roles": ["reader"], "userType": "db"}),
            ),
        ] {
            let reply = support::post(
                server.sandbox.addr(),
                &format!("/v1/{path}"),
                &body.to_string(),
            );
            assert!(reply.starts_with("HTTP/1.1 20"), "{reply}");
        }
        let bucket = ObjectStore::start();
        let site = Site { server, bucket };
        site.night();
        site
    }

    fn night(&self) -> Ended {
        let backup = format!(
            "col backup --all -o s3://{BUCKET}/weaviate --activate-tenants --with-access --resume --verify --keep-last 7"
        );
        self.run(&self.server, &backup).succeeds()
    }

    fn run(&self, machine: &World, line: &str) -> Ended {
        let mut command = machine.command("");
        command
            .args(shlex::split(line).unwrap())
            .envs(self.bucket.environment());
        start(command).wait()
    }

    /// Runs the last command of a section on a new machine with an empty server.
    fn restore(&self, heading: &str) -> (World, Ended) {
        let new = empty_server();
        let restore = commands(heading).pop().unwrap();
        let ended = self.run(&new, &format!("{restore} {WITH_ROLES}"));
        (new, ended)
    }

    #[track_caller]
    fn assert_is_back_on(&self, new: &World) {
        assert_eq!(contents(new), contents(&self.server));
        let keys = std::fs::read_to_string(new.at("keys.json")).unwrap();
        assert!(keys.contains(&new.store().key_of("app").unwrap()));
        let url = new.sandbox.url();
        let grpc = new.sandbox.grpc_url();
        let diff =
            format!("col diff Note Note --with-access --target-url {url} --target-grpc-url {grpc}");
        self.server.run(&diff).succeeds();
    }
}

#[test]
#[ignore = "thorough"]
fn the_server_and_the_state_folder_are_gone() {
    let site = Site::after_a_night();
    let (new, ended) = site.restore("are gone");
    ended.succeeds();
    site.assert_is_back_on(&new);
}

#[test]
#[ignore = "thorough"]
fn one_collection_was_emptied_last_tuesday() {
    let site = Site::after_a_night();
    let server = &site.server;
    let tuesday = Timestamp::now();
    // The time of an archive has whole seconds.
    while Timestamp::now().as_second() == tuesday.as_second() {
        std::thread::sleep(std::time::Duration::from_millis(10));
    }
    server.store().fill("Note", 1, 4, 2);
    let expected = contents(server);
    server
        .run("col clear Note --force --method by-id")
        .succeeds();
    server.store().fill("Note", 1, 4, 2);
    site.night().assert_says("`Note` has shrunk");
    let adapted = |line: &String| {
        line.replace("Article", "Note")
            .replace("2026-02-03 09:00", &tuesday.to_string())
    };
    let commands: Vec<String> = commands("emptied").iter().map(adapted).collect();
    let [list, restore] = &commands[..] else {
        panic!("{commands:?}");
    };
    assert_eq!(site.run(server, list).succeeds().stdout.lines().count(), 3);
    site.run(server, &format!("{restore} --force")).succeeds();
    assert_eq!(contents(server), expected);
}

/// The commands of the section on a deleted collection, for `Product` and the archives in `out`.
fn commands_for_product() -> [String; 4] {
    let adapted = |line: &String| {
        line.replace("Article", "Product")
            .replace(&format!("s3://{BUCKET}/weaviate"), "out")
    };
    let all = Vec::from_iter(commands("was deleted").iter().map(adapted));
    all.try_into().unwrap()
}

#[test]
fn one_collection_was_deleted_and_is_gone() {
    let world = catalogue(None);
    let expected = contents(&world);
    delete_product(&world);
    let [restore, ..] = commands_for_product();
    world.run(&restore).succeeds();
    assert_eq!(contents(&world), expected);
}

#[test]
#[ignore = "thorough"]
fn one_collection_was_deleted_and_created_again() {
    let page = include_str!("../../../docs/recover.md");
    let (before, _) = page.split_once("' > default-vector.json").unwrap();
    let (_, patch) = before.rsplit_once("echo '").unwrap();
    let (_, other) = page.split_once("`unnamed`, write `").unwrap();
    let (other_patch, _) = other.split_once('`').unwrap();
    let [_, clear, restore, merge] = commands_for_product();
    for (vector, patch) in [(Some("default"), patch), (None, other_patch)] {
        let world = catalogue(vector);
        let store = world.store();
        let schema = store.definition("Product");
        let reviews = store.dump("Review");
        delete_product(&world);
        write_product(&world, 0, "edited");
        write_product(&world, 99, "added");

        std::fs::write(world.at("default-vector.json"), patch).unwrap();
        for line in [&clear, &restore, &merge] {
            world.run(&format!("{line} --force")).succeeds();
        }

        assert_eq!(store.definition("Product"), schema);
        assert_eq!(store.count("Product"), 5);
        for (nth, sku) in [(0, "edited"), (1, "saved"), (99, "added")] {
            let object = store.object("Product", "", sample_id("Product", 1, nth));
            assert!(object.unwrap().properties.contains(sku), "{sku}");
        }
        assert_eq!(store.dump("Review"), reviews);
        assert_eq!(store.aliases()["Live"], "Product");
        world.run("col backup").succeeds();
        world.run("status").succeeds();
    }
}

#[test]
#[ignore = "thorough"]
fn the_newest_archive_is_damaged() {
    let site = Site::after_a_night();
    site.night();
    let is_part = |key: &&String| key.starts_with("weaviate/Order_") && key.contains("/objects/");
    flip(
        &site
            .bucket
            .file(site.bucket.keys().iter().rfind(is_part).unwrap()),
    );
    let (new, failed) = site.restore("is damaged");
    follow_hint_with(
        &new,
        &failed.exits(Exit::Difference),
        &site.bucket.environment(),
    )
    .succeeds();
    site.assert_is_back_on(&new);
}

#[test]
#[ignore = "thorough"]
fn the_bucket_was_wiped_and_undeleted() {
    let site = Site::after_a_night();
    // Without its delete markers, the bucket also has what the backup had deleted.
    for key in site.bucket.keys() {
        if let Some(archive) = key.strip_suffix("manifest.json") {
            std::fs::write(
                site.bucket.file(&format!("{archive}_UNFINISHED")),
                "unfinished",
            )
            .unwrap();
        }
    }
    let (new, ended) = site.restore("undeleted");
    ended.succeeds();
    site.assert_is_back_on(&new);
}
