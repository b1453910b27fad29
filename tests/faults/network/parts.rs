//! A link to an object store that never carries the upload of a whole part.

use support::object_store::ObjectStore;
use support::program::{World, start};

use crate::network::relay::Relay;

#[test]
#[ignore = "thorough"]
fn parts_shrink_until_they_pass_between_two_cuts() {
    for flags in [
        "--differential --encrypt-to @public",
        "--checkpoint s3://backups/jobs",
        "--format parquet --append-only",
    ] {
        let world = World::with_objects(0);
        let store = ObjectStore::start();
        world.store().fill("Wide", 100, 512, 1);
        let public = world.run("key new key").succeeds().stdout;
        std::fs::write(world.at("public"), public).unwrap();
        let run = |words: &str, url: &str| {
            let mut command = world.command(words);
            command
                .envs(store.environment())
                .env("AWS_ENDPOINT_URL", url);
            start(command).wait().succeeds()
        };
        let url = store.environment()[0].1.clone();
        let backup = format!(
            "col backup Wide -o s3://backups/out --compression none --retry-for 60s {flags}"
        );
        let archive = run(&backup, &Relay::to(&url, 100_000).url).path();
        run(
            &format!(
                "col restore {} --name Copy --verify --decrypt-with key",
                archive.display()
            ),
            &url,
        );
        world.assert_equal("Wide", "Copy");
    }
}
