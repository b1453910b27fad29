//! Downloads from an object store.

use support::object_store::ObjectStore;
use support::program::{World, start};

use crate::network::relay::Relay;

#[test]
fn a_download_continues_at_its_offset() {
    let world = World::with_objects(0);
    let store = ObjectStore::start();
    world.store().fill("Wide", 100, 512, 1);
    let run = |words: &str, url: &str| {
        let mut command = world.command(words);
        command
            .envs(store.environment())
            .env("AWS_ENDPOINT_URL", url);
        start(command).wait().succeeds()
    };
    let url = store.environment()[0].1.clone();
    let archive = run("col backup Wide -o s3://backups --compression none", &url).path();
    let relay = Relay::to(&url, 100_000);
    run(
        &format!(
            "col restore {} --name Copy --retry-for 30s",
            archive.display()
        ),
        &relay.url,
    );
    world.assert_equal("Wide", "Copy");
    assert!(relay.connections() > 2);
}

#[test]
#[ignore = "thorough"]
fn a_verified_restore_downloads_each_part_once() {
    let world = World::with_objects(30);
    let store = ObjectStore::start();
    let run = |words: &str| {
        let mut command = world.command(words);
        command.envs(store.environment());
        start(command).wait().succeeds()
    };
    let archive = run("col backup Article -o s3://backups --batch-size 10").path();
    store.requests();
    run(&format!(
        "col restore {} --name Copy --verify",
        archive.display()
    ));
    world.assert_equal("Article", "Copy");
    let mut downloads = store.requests();
    downloads.retain(|(method, path)| method == "GET" && path.contains("/part-"));
    assert_eq!(downloads.len(), 3, "{downloads:?}");
}
