//! What is intact of a damaged or unfinished archive comes back, and nothing else.

use std::fs;
use std::path::Path;

use super::*;
use crate::archive::{Salvaged, salvage};

const COUNT: u64 = 60;
const BATCH: usize = 6;

fn saved(path: &Path) -> (Salvaged, Vec<Object>, Archive) {
    let folder = path.parent().unwrap().join("saved");
    let salvaged =
        now(salvage(path, &folder)).unwrap_or_else(|error| panic!("{}: {error}", path.display()));
    let archive = Archive::open(&salvaged.path).unwrap();
    archive.verify().unwrap();
    let objects = read_all(&archive, BUDGET).unwrap();
    assert_eq!(archive.verify().unwrap().object_count, objects.len() as u64);
    fs::remove_dir_all(folder).unwrap();
    (salvaged, objects, archive)
}

/// The files with objects: the document itself, or the parts of a folder.
fn files_of_objects(path: &Path) -> Vec<PathBuf> {
    if path.is_file() {
        return vec![path.to_owned()];
    }
    let folders = fs::read_dir(path)
        .unwrap()
        .map(|entry| entry.unwrap().path());
    let parts = folders
        .filter(|path| path.is_dir())
        .flat_map(|folder| fs::read_dir(folder).unwrap());
    let mut parts: Vec<PathBuf> = parts.map(|entry| entry.unwrap().path()).collect();
    parts.sort();
    parts
}

fn assert_of(objects: &[Object], all: &[Object]) {
    assert!(objects.iter().all(|object| all.contains(object)));
}

/// The objects of an archive after `damage`, which must differ from the original ones only if no checksum covers them.
fn saved_after(path: &Path, damage: impl FnOnce(&mut Vec<u8>)) -> (Salvaged, Archive) {
    let all = read_all(&Archive::open(path).unwrap(), BUDGET).unwrap();
    let file = files_of_objects(path).remove(0);
    let mut bytes = fs::read(&file).unwrap();
    damage(&mut bytes);
    fs::write(&file, bytes).unwrap();
    let (salvaged, objects, archive) = saved(path);
    let what = format!("{}: {salvaged:?}", path.display());
    assert_eq!(
        salvaged.lost,
        Some((all.len() - objects.len()) as u64),
        "{what}"
    );
    let changed = objects.iter().filter(|object| !all.contains(object));
    assert!(changed.count() as u64 <= salvaged.unchecked, "{what}");
    (salvaged, archive)
}

#[test]
#[ignore = "thorough"]
fn a_damaged_block_costs_its_unreadable_objects_alone() {
    for (format, codec) in LAYOUTS {
        let folder = tempfile::tempdir().unwrap();
        let path = make(folder.path(), format, codec, COUNT, BATCH);
        let (salvaged, archive) = saved_after(&path, |_| {});
        assert_eq!((salvaged.lost, salvaged.unchecked), (Some(0), 0));
        assert_eq!(archive.doubt(), None);
        let (salvaged, archive) = saved_after(&path, |bytes| {
            let middle = bytes.len() / 2;
            bytes[middle] ^= 1;
        });
        let lost = salvaged.lost.unwrap();
        assert!(
            lost + salvaged.unchecked <= BATCH as u64,
            "{format:?} {codec:?}: {salvaged:?}"
        );
        let doubt = archive.doubt().unwrap();
        assert_eq!(doubt.contains(" lost"), lost > 0);
        assert_eq!(doubt.contains("checksum"), salvaged.unchecked > 0);
    }
}

#[test]
fn a_damaged_line_of_plain_text_costs_one_object() {
    for format in [Format::Json, Format::Jsonl] {
        for (from, to) in [
            ("{\"id\"", "X\"id\""),
            ("\"properties\":", "\"propertiex\":"),
            ("\"title\":", "\"tjtle\":"),
            ("\"class\":\"Article\"", "\"class\":\"Arxicle\""),
        ] {
            let folder = tempfile::tempdir().unwrap();
            let path = make(folder.path(), format, Codec::None, COUNT, BATCH);
            let (salvaged, _) = saved_after(&path, |bytes| {
                let half = bytes.len() / 2;
                let at = memchr::memmem::find(&bytes[half..], from.as_bytes()).unwrap() + half;
                bytes[at..at + to.len()].copy_from_slice(to.as_bytes());
            });
            let expected = (Some(1), BATCH as u64 - 1);
            assert_eq!(
                (salvaged.lost, salvaged.unchecked),
                expected,
                "{format:?} {to}"
            );
        }
    }
}

#[test]
#[ignore = "thorough"]
fn a_large_compressed_block_gives_its_objects_before_the_damage() {
    for codec in [Codec::Gzip, Codec::Zstd, Codec::Lz4] {
        for format in [Format::Json, Format::Jsonl] {
            let folder = tempfile::tempdir().unwrap();
            let path = make(folder.path(), format, codec, 3_000, 3_000);
            let (salvaged, _) = saved_after(&path, |bytes| {
                let start = bytes.len() * 3 / 4;
                bytes[start..start + 100].fill(0xa5);
            });
            assert!(salvaged.lost < Some(2_000), "{codec:?}: {salvaged:?}");
            assert!(salvaged.lost > Some(0), "{codec:?}: {salvaged:?}");
        }
    }
}

#[test]
fn a_truncated_document_gives_all_objects_before_its_end() {
    for codec in Codec::ALL {
        let folder = tempfile::tempdir().unwrap();
        let path = make(folder.path(), Format::Json, codec, COUNT, BATCH);
        let all = read_all(&Archive::open(&path).unwrap(), BUDGET).unwrap();
        let bytes = fs::read(&path).unwrap();
        for (kept, least) in [
            (bytes.len() - 1, COUNT),
            (bytes.len() * 2 / 3, 6),
            (bytes.len() / 3, 0),
        ] {
            fs::write(&path, &bytes[..kept]).unwrap();
            let (salvaged, objects, _) = saved(&path);
            let count = objects.len() as u64;
            assert!(count >= least, "{codec:?} {kept}: {salvaged:?}");
            assert_eq!(salvaged.lost, Some(COUNT - count));
            assert_of(&objects, &all);
        }
    }
}

#[test]
fn a_block_that_is_cut_gives_its_whole_lines() {
    for codec in [Codec::Gzip, Codec::Zstd, Codec::Lz4] {
        let folder = tempfile::tempdir().unwrap();
        let path = make(folder.path(), Format::Json, codec, 3_000, 3_000);
        let all = read_all(&Archive::open(&path).unwrap(), BUDGET).unwrap();
        let bytes = fs::read(&path).unwrap();
        fs::write(&path, &bytes[..bytes.len() * 3 / 4]).unwrap();
        let (salvaged, objects, _) = saved(&path);
        assert!(objects.len() > 1_000, "{codec:?}: {salvaged:?}");
        assert_of(&objects, &all);
    }
}

#[test]
fn an_unfinished_archive_gives_what_was_written() {
    for (format, codec) in LAYOUTS {
        let folder = tempfile::tempdir().unwrap();
        let storage: Arc<dyn Storage> = Arc::new(Local::at(folder.path()));
        let unfinished = unfinished(storage, format, codec);
        let sink = unfinished.create(SinkOptions::default()).unwrap();
        let objects: Vec<Object> = (0..COUNT).map(object).collect();
        write_all(&sink, &objects, BATCH);
        drop(sink);
        let (salvaged, found, _) = saved(&unfinished.staging_location().path());
        assert_eq!(
            (salvaged.lost, found.len() as u64),
            (None, COUNT),
            "{format:?} {codec:?}"
        );
        assert_of(&found, &objects);
    }
}

#[test]
fn what_no_header_describes_is_refused() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("x.json");
    for text in ["", "hello", "{\"objects\":[]}"] {
        fs::write(&path, text).unwrap();
        assert!(now(salvage(&path, folder.path())).is_err(), "{text}");
    }
    assert_eq!(fs::read_dir(folder.path()).unwrap().count(), 1);
}
