//! A link to an object store that never carries a whole file.

use support::object_store::ObjectStore;
use support::program::{World, start};

use crate::network::relay::Relay;

#[test]
fn a_download_continues_at_its_offset() {
    let (world, store) = (World::with(0), ObjectStore::start());
    world.store().fill("Wide", 100, 512, 1);
    let run = |words: &str, url: &str| {
        let mut command = world.command(words);
        command
            .envs(store.environment())
            .env("AWS_ENDPOINT_URL", url);
        start(command).wait().with(0)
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
