//! Every damaged byte and every cut is detected, and none makes the reader panic.

use super::memory::{Files, Memory};
use super::*;
use crate::archive::layout::document::bytes as document;
use crate::error::Kind;

/// An object that does not compress well, so that few objects make a sufficiently large archive.
fn noisy(number: u64) -> Object {
    let mut object = object(number);
    let seed = blake3::hash(&number.to_le_bytes());
    let mut noise = vec![0; 400];
    blake3::Hasher::new_keyed(seed.as_bytes())
        .finalize_xof()
        .fill(&mut noise);
    // Exponents of finite numbers.
    noise
        .chunks_exact_mut(4)
        .for_each(|number| number[3] = 0x3f);
    object.vectors.push((Some("noise".to_owned()), 0, noise));
    object
}

#[test]
fn a_comparison_replaces_the_check_only_of_the_units_that_it_has_read() {
    let (files, name) = sample(Format::Jsonl, Codec::Zstd, 20);
    let open = |files: &Files| Archive::open_in(Arc::new(Memory::of(files.clone())), &name);
    let tenants = open(&files).unwrap().verify().unwrap().tenants;
    let compared = open(&files).unwrap();
    read_all(&compared, BUDGET).unwrap();
    // A comparison may have left objects out; then they are all read again.
    for found in [&tenants[..], &[]] {
        compared.verify_after_comparison(found).unwrap();
    }
    for part in files.keys().filter(|key| key.ends_with(".zst")) {
        let mut damaged = files.clone();
        damaged.get_mut(part).unwrap()[20] ^= 1;
        let error = open(&damaged)
            .unwrap()
            .verify_after_comparison(&tenants)
            .unwrap_err();
        assert_eq!(error.kind(), Kind::Difference, "{part}");
    }
}

/// The files of an archive in memory, and its name.
fn sample(format: Format, codec: Codec, count: u64) -> (Files, String) {
    let memory = Memory::default();
    let objects: Vec<Object> = (0..count).map(noisy).collect();
    let path = make_in(Arc::new(memory.clone()), format, codec, &objects, 5);
    (memory.files(), path.to_str().unwrap().to_owned())
}

fn check(memory: &Memory, name: &str) -> Result<Verdict> {
    Archive::open_in(Arc::new(memory.clone()), name)?.verify()
}

fn assert_refused(memory: &Memory, name: &str, what: impl FnOnce() -> String) {
    match check(memory, name) {
        Ok(_) => panic!("passed: {}", what()),
        Err(error) => assert!(
            matches!(
                error.kind(),
                Kind::Difference | Kind::Incompatible | Kind::NotFound
            ),
            "{}: {:?} {error}",
            what(),
            error.kind()
        ),
    }
}

/// The places to damage: all with `ELYSIACTL_TEST_WHOLE`, otherwise those near both ends and every 37th between them.
pub(super) fn places(length: usize) -> impl Iterator<Item = usize> {
    let is_whole = std::env::var_os("ELYSIACTL_TEST_WHOLE").is_some();
    (0..length).filter(move |at| is_whole || at % 37 == 0 || *at < 32 || length - at <= 32)
}

fn flip_every_byte(files: &Files, name: &str) {
    let memory = Memory::of(files.clone());
    check(&memory, name).unwrap();
    for (key, bytes) in files {
        for at in places(bytes.len()) {
            let flip = |mask: u8| memory.0.lock().unwrap().get_mut(key).unwrap()[at] ^= mask;
            let mask = 1 << (at % 8);
            flip(mask);
            assert_refused(&memory, name, || {
                format!("{key} byte {at} of {} ^ {mask}", bytes.len())
            });
            flip(mask);
        }
    }
    check(&memory, name).unwrap();
}

fn cut_everywhere(files: &Files, name: &str) {
    let memory = Memory::of(files.clone());
    for (key, bytes) in files {
        for length in places(bytes.len()) {
            memory.put(key, &bytes[..length]).unwrap();
            assert_refused(&memory, name, || {
                format!("{key} cut to {length} of {}", bytes.len())
            });
        }
        memory
            .put(key, &[bytes.as_slice(), b"\n"].concat())
            .unwrap();
        assert_refused(&memory, name, || format!("{key} with a byte more"));
        memory.remove(key).unwrap();
        assert_refused(&memory, name, || format!("{key} removed"));
        memory.put(key, bytes).unwrap();
    }
}

fn ruin(format: Format, codec: Codec, count: u64) {
    let (files, name) = sample(format, codec, count);
    let size: usize = files.values().map(Vec::len).sum();
    assert!(size > 6_000, "{size} bytes are too few to be worth it");
    flip_every_byte(&files, &name);
    cut_everywhere(&files, &name);
}

#[test]
fn every_damage_of_a_plain_document_is_detected() {
    ruin(Format::Json, Codec::None, 10);
}

#[test]
fn every_damage_of_a_gzip_document_is_detected() {
    ruin(Format::Json, Codec::Gzip, 24);
}

#[test]
fn every_damage_of_a_zstd_document_is_detected() {
    ruin(Format::Json, Codec::Zstd, 24);
}

#[test]
#[ignore = "thorough"]
fn every_damage_of_an_lz4_document_is_detected() {
    ruin(Format::Json, Codec::Lz4, 14);
}

#[test]
fn every_damage_of_a_folder_is_detected() {
    ruin(Format::Jsonl, Codec::Zstd, 28);
}

#[test]
#[ignore = "thorough"]
fn every_damage_of_a_plain_folder_is_detected() {
    ruin(Format::Jsonl, Codec::None, 20);
}

/// Uses only one part, because the parts before a damaged one are decoded each time.
#[test]
fn a_folder_of_parquet_files_shows_every_damage_in_each_of_its_files() {
    ruin(Format::Parquet, Codec::Zstd, 5);
}

/// A restore has opened the archive before it reads a part.
#[test]
fn nothing_of_a_damaged_part_is_handed_out_whichever_byte_it_is() {
    for format in [Format::Jsonl, Format::Parquet] {
        let (files, name) = sample(format, Codec::Zstd, 5);
        let memory = Memory::of(files.clone());
        let archive = Archive::open_in(Arc::new(memory.clone()), &name).unwrap();
        let source = archive.source();
        let lane = Lane {
            bounds: Bounds::Frames { from: 0, to: 1 },
            ..lane(0, 0)
        };
        let fetch = || now(source.fetch(&lane, &Cursor::Start, BUDGET));
        assert_eq!(fetch().unwrap().keys.len(), 5);
        let mut parts = files.iter().filter(|(key, _)| key.contains("/part-"));
        let (key, part) = parts.next().unwrap();
        for at in places(part.len()) {
            let flip = || memory.0.lock().unwrap().get_mut(key).unwrap()[at] ^= 1 << (at % 8);
            flip();
            let error = fetch().err().unwrap_or_else(|| panic!("{key} byte {at}"));
            assert_eq!(error.kind(), Kind::Difference, "{error}");
            flip();
            memory.put(key, &part[..at]).unwrap();
            assert!(fetch().is_err(), "{key} cut to {at}");
            memory.put(key, part).unwrap();
        }
    }
}

#[test]
fn every_damage_of_an_empty_archive_is_detected() {
    for (format, codec) in LAYOUTS {
        let (files, name) = sample(format, codec, 0);
        flip_every_byte(&files, &name);
        cut_everywhere(&files, &name);
    }
}

#[test]
fn a_part_that_is_not_in_the_manifest_is_damage() {
    let (mut files, name) = sample(Format::Jsonl, Codec::Zstd, 20);
    files.insert(
        format!("{name}/objects/part-00009-00000000.jsonl.zst"),
        Vec::new(),
    );
    assert_refused(&Memory::of(files), &name, || {
        "a wrong_class_reject".to_owned()
    });
}

#[test]
fn a_damaged_frame_is_reported_and_none_of_its_objects_is_read() {
    let (mut files, name) = sample(Format::Json, Codec::Zstd, 40);
    let archive = Archive::open_in(Arc::new(Memory::of(files.clone())), &name).unwrap();
    let frame = archive.trailer().unwrap().integrity.frames[3].clone();
    let at = (frame.offset + frame.length - 1) as usize;
    files.get_mut(&name).unwrap()[at] ^= 0x10;
    let archive = Archive::open_in(Arc::new(Memory::of(files)), &name).unwrap();
    let source = archive.source();
    let lane = Lane {
        bounds: Bounds::Frames { from: 2, to: 5 },
        ..lane(0, 0)
    };
    let before = now(source.fetch(&lane, &Cursor::Start, Budget::of(100, 1 << 20))).unwrap();
    assert_eq!(before.keys.len(), 5);
    let error = now(source.fetch(&lane, &before.end, BUDGET)).err().unwrap();
    assert_eq!(error.kind(), Kind::Difference);
    assert!(
        error
            .message()
            .starts_with(&format!("frame 3 of `{name}` is damaged: its checksum is ")),
        "{error}"
    );
    assert!(error.hint().is_some());
}

#[test]
fn an_oversized_file_in_a_folder_is_refused() {
    let temp = tempfile::tempdir().unwrap();
    let folder = make(temp.path(), Format::Jsonl, Codec::Zstd, 3, 5);
    for name in ["manifest.json", "schema.json", "metadata.json"] {
        let path = folder.join(name);
        let before = std::fs::read(&path).unwrap();
        let file = std::fs::OpenOptions::new().write(true).open(&path).unwrap();
        // The file is sparse: it takes no space on disk, but would fill the memory.
        file.set_len(1 << 42).unwrap();
        let error = Archive::open(&folder).err().unwrap();
        assert_eq!(error.kind(), Kind::Difference, "{name}: {error}");
        assert!(
            error.message().contains("more than any archive needs"),
            "{error}"
        );
        std::fs::write(&path, before).unwrap();
    }
}

#[test]
fn a_block_of_terabytes_is_refused_before_it_is_read() {
    use std::os::unix::fs::FileExt as _;
    let temp = tempfile::tempdir().unwrap();
    let path = make(temp.path(), Format::Json, Codec::None, 3, 5);
    let archive = Archive::open(&path).unwrap();
    let head = document::encode_header(Codec::None, archive.header(), true);
    let mut trailer = archive.trailer().unwrap().clone();
    let end = head.len() as u64 + (1 << 42);
    trailer.integrity.frames[0].length = 1 << 42;
    let (tail, _) = document::encode_trailer_and_seal(Codec::None, &head, &trailer, end).unwrap();
    let file = std::fs::OpenOptions::new().write(true).open(&path).unwrap();
    file.write_all_at(&tail, end).unwrap();
    let error = Archive::open(&path).unwrap().verify().unwrap_err();
    assert_eq!(error.kind(), Kind::Difference, "{error}");
    assert!(
        error.message().contains("more than any frame has"),
        "{error}"
    );
}
