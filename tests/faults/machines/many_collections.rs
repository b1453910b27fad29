//! A restore of many collections, whose checkpoint keeps the job's files in packs.

use rustix::process::Signal;

use super::site::{CHECKPOINT, Site};
use super::*;

const COLLECTIONS: u64 = 32;

/// True if the checkpoint has a record with this version of the format.
fn has_record_of_version(site: &Site, version: u8) -> bool {
    let start = [b"elysiactl checkpoint\n".as_slice(), &[version]].concat();
    site.bucket()
        .iter()
        .any(|(_, bytes)| bytes.starts_with(&start))
}

#[test]
#[ignore = "thorough"]
fn a_restore_of_many_collections_continues_on_any_machine() {
    for (key, version) in [("", 3), ("--index-key a.key", 4)] {
        let site = Site::of(World::new(Settings::default()));
        let store = site.world.store();
        for number in 0..COLLECTIONS {
            store.fill(&format!("Shelf{number}"), 3, 4, number);
        }
        let contents = || Vec::from_iter(store.collections().iter().map(|it| store.dump(it)));
        let expected = contents();
        site.run("key new a.key").succeeds();
        site.run("col backup --all -o all").succeeds();
        store.restore(&Store::new().snapshot());

        let restore = format!("col restore --all --from all --verify --resume {CHECKPOINT} {key}");
        let mut kills_with_packs = 0;
        for request in (600..).step_by(300) {
            let ended = site.run_until(&restore, request, Signal::KILL);
            if ended.code.is_some() {
                ended.succeeds();
                break;
            }
            kills_with_packs += usize::from(has_record_of_version(&site, version));
        }
        assert!(kills_with_packs > 0);
        assert_eq!(contents(), expected);
        // Only the packs of the finished job can identify the collections.
        site.run(&restore)
            .succeeds()
            .assert_says("everything is restored");
    }
}
