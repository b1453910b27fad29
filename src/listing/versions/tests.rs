//! Holds [`Versions`] against a plain map, and counts its work.

use std::cell::Cell;
use std::collections::BTreeMap;

use super::runs::{HEAD, decode_versions, encode_versions};
use super::*;
use crate::model::ObjectId;

fn all(mut reader: VersionReader<'_>) -> Vec<(Key, Version)> {
    std::iter::from_fn(|| reader.next_key_and_version().unwrap()).collect()
}

fn key(tenant: &str, id: u128) -> Key {
    let tenant = Tenant::named(tenant);
    let id = ObjectId::from_u128(id);
    Key { tenant, id }
}

thread_local!(static STEPS: Cell<u64> = const { Cell::new(0) });

/// Counts that a reader looks at the next key of a run.
pub(super) fn count_step() {
    STEPS.set(STEPS.get() + 1);
}

/// Up to `most` sorted keys, which are close to each other or scattered over all tenants.
fn some_keys(random: &mut fastrand::Rng, most: usize) -> Vec<Key> {
    let start = random.u128(..900);
    let is_scattered = random.u8(..4) > 0;
    let mut keys = Vec::from_iter((0..random.usize(1..=most)).map(|_| {
        if is_scattered {
            key(["", "a", "b"][random.usize(..3)], random.u128(..900))
        } else {
            key("a", start + random.u128(..20))
        }
    }));
    keys.sort();
    keys
}

#[test]
fn every_reader_agrees_with_a_plain_map() {
    for seed in 0..4 {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("versions");
        let mut versions = Versions::open(&path).unwrap();
        let mut map = BTreeMap::new();
        let mut random = fastrand::Rng::with_seed(seed);
        for time in 0..200 {
            let kinds = [Version::Updated(time), Version::Uncertain, Version::Deleted];
            // Small batches after large ones make several layers.
            let batch = some_keys(&mut random, if time < 20 { 150 } else { 6 }).into_iter();
            let batch = Vec::from_iter(batch.map(|it| (it, kinds[random.usize(..3)])));
            match (seed, time) {
                (0, 100) => {
                    versions.clear().unwrap();
                    map.clear();
                }
                (1, 70 | 140) => {
                    versions.add(batch.clone()).unwrap();
                    let torn = versions.size_bytes() - random.u64(1..30);
                    versions.file.set_len(torn).unwrap();
                    versions = Versions::open(&path).unwrap();
                    continue;
                }
                // No further scratch file can be made.
                (2, 100) => std::fs::remove_dir_all(folder.path()).unwrap(),
                _ => {}
            }
            let ends = some_keys(&mut random, 2);
            let after = &ends[0];
            let until = &ends[ends.len() - 1];
            let range = map.range(after..=until).filter(|(key, _)| *key != after);
            let range = Vec::from_iter(range.map(|(key, version)| (Key::clone(key), *version)));
            let older_reader = versions.reader_for_range(Some(after.clone()), Some(until.clone()));

            versions.add(batch.clone()).unwrap();
            map.extend(batch);
            map.retain(|_, version| *version != Version::Deleted);
            let keys = some_keys(&mut random, 8);
            let mut lookup = versions.reader_for_keys(&keys);
            let mut whole = versions.reader_for_range(None, None);
            for key in &keys {
                let found = [lookup.version_of_key(key), whole.version_of_key(key)];
                assert_eq!(
                    found.map(Result::unwrap),
                    [map.get(key).copied(); 2],
                    "{seed} {time}"
                );
            }
            assert_eq!(all(older_reader), range, "{seed} {time}");
        }
        assert_eq!(
            all(versions.reader_for_range(None, None)),
            Vec::from_iter(map)
        );
    }
}

/// A file with this many batches of random keys.
fn unsorted(folder: &Path, batches: usize, size: usize) -> Versions {
    let versions = Versions::open(&folder.join(batches.to_string())).unwrap();
    let mut random = fastrand::Rng::with_seed(1);
    for _ in 0..batches {
        versions
            .add((0..size).map(|_| (key("", random.u128(..)), Version::Uncertain)))
            .unwrap();
    }
    versions
}

/// A verified import walks its written keys, which sorts them in n log n steps.
/// `tests/commands/growth.rs` counts the reads of whole jobs.
#[test]
fn walking_ten_times_the_batches_takes_at_most_15_times_the_steps() {
    let folder = tempfile::tempdir().unwrap();
    let [small, large] = [800, 8_000].map(|batches| {
        all(unsorted(folder.path(), batches, 3).reader_for_range(None, None));
        STEPS.take()
    });
    assert!(large <= 15 * small, "{small} {large}");
}

#[test]
#[ignore = "thorough"]
fn a_reader_holds_little_of_a_large_unsorted_file() {
    let folder = tempfile::tempdir().unwrap();
    let versions = unsorted(folder.path(), 200, 1_000);
    let runs = versions.index.lock().runs_for(Wanted::Range {
        after: None,
        until: None,
    });
    assert!(index::most_bytes_at_one_key(&runs) < 10_000);
    assert_eq!(all(versions.reader_for_range(None, None)).len(), 200_000);
    assert_eq!(folder.path().read_dir().unwrap().count(), 1);
}

#[test]
fn a_sorted_file_gets_an_index_only_for_scattered_lookups() {
    let file = tempfile::NamedTempFile::new().unwrap();
    let versions = Versions::open(file.path()).unwrap();
    let is_indexed = |keys: &[Key]| {
        let runs = versions.index.lock().runs_for(Wanted::Keys(keys));
        runs[0].read().unwrap().len() < 100
    };
    let keys = Vec::from_iter((0..3_000).map(|id| key("", id)));
    for batch in keys.chunks(100) {
        versions
            .set_version_of_keys(batch, Version::Uncertain)
            .unwrap();
        all(versions.reader_for_range(None, None));
        assert!(!is_indexed(&keys[..1]) && !is_indexed(batch));
    }
    let scattered = Vec::from_iter(keys.into_iter().step_by(100));
    assert!((0..10).any(|_| is_indexed(&scattered)));
}

#[test]
fn a_lookup_of_absent_keys_reads_few_runs() {
    let folder = tempfile::tempdir().unwrap();
    let versions = unsorted(folder.path(), 100, 100);
    let absent: Vec<Key> = (1..100).map(|at| key("", u128::MAX / 101 * at)).collect();
    let runs = || versions.index.lock().runs_for(Wanted::Keys(&absent)).len();
    // The first lookups sort the file.
    assert!((0..10).any(|_| runs() < 15));
}

#[test]
fn a_damaged_end_is_dropped() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("versions");
    let versions = Versions::open(&path).unwrap();
    versions
        .set_version_of_keys(&[key("", 1)], Version::Updated(5))
        .unwrap();
    versions
        .set_version_of_keys(&[key("", 2)], Version::Updated(6))
        .unwrap();
    let mut bytes = std::fs::read(&path).unwrap();
    *bytes.last_mut().unwrap() ^= 1;
    std::fs::write(&path, bytes).unwrap();
    let versions = Versions::open(&path).unwrap();
    assert_eq!(
        all(versions.reader_for_range(None, None)),
        [(key("", 1), Version::Updated(5))]
    );
}

fn bodies() -> [Vec<u8>; 1] {
    let entries =
        [("", 1), ("a", 1), ("a", 2)].map(|(tenant, id)| (key(tenant, id), Version::Updated(5)));
    [encode_versions(&entries).unwrap().split_off(HEAD)]
}

/// Reads a file with the input as two runs with correct checksums, and as a torn end.
fn reader() -> impl FnMut(&[u8]) -> bool {
    let file = tempfile::NamedTempFile::new().unwrap();
    move |body: &[u8]| {
        let length = (body.len() as u32).to_le_bytes();
        let checksum = blake3::hash(body);
        let run = [&length[..], &checksum.as_bytes()[..8], body].concat();
        std::fs::write(file.path(), [&run[..], &run, body].concat()).unwrap();
        if let Some(entries) = decode_versions(body) {
            assert_eq!(
                decode_versions(&encode_versions(&entries).unwrap()[HEAD..]),
                Some(entries)
            );
        }
        !all(Versions::open(file.path())
            .unwrap()
            .reader_for_range(None, None))
        .is_empty()
    }
}

crate::fuzz::fuzz!(versions_of_objects, bodies(), reader());
