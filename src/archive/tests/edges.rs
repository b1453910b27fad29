//! Rejected objects, schema-only archives, half-written headers, and archives that must not be published.

use super::memory::Memory;
use super::*;
use crate::error::Kind;
use crate::pipe::Reject;

const BOTH: [(Format, Codec); 2] = [(Format::Json, Codec::Zstd), (Format::Jsonl, Codec::Gzip)];

fn objects(count: u64) -> Vec<Object> {
    (0..count).map(object).collect()
}

fn finish(unfinished: &UnfinishedArchive, receipts: &[Receipt]) -> Result<()> {
    unfinished.seal(&refs(receipts), &ending(), true)?;
    unfinished.publish()?;
    Ok(())
}

#[test]
fn rejects_are_counted_in_receipt_and_trailer() {
    let memory = Memory::default();
    let unfinished = unfinished(Arc::new(memory.clone()), Format::Json, Codec::Zstd);
    let sink = unfinished.create(SinkOptions::default()).unwrap();
    let mut empty = page(Vec::new());
    empty.unreadable = vec![Reject {
        key: object(5).key,
        reason: "broken".to_owned(),
    }];
    let mut batch = sink.begin(&lane(0, 0));
    sink.append(&mut batch, &empty).unwrap();
    let applied = now(sink.apply(&mut batch)).unwrap();
    assert_eq!(applied.rejects, empty.unreadable);
    let first = applied.receipt;
    assert_eq!((first.count, first.rejected, first.bytes), (0, 1, 0));
    let second = write_batch(&sink, &lane(0, 1), objects(2)).unwrap();
    assert_eq!(second.place.unwrap().offset, head_length(&unfinished));
    finish(&unfinished, &[first, second]).unwrap();
    let archive = Archive::open_in(Arc::new(memory), unfinished.name()).unwrap();
    assert_eq!(archive.trailer().unwrap().integrity.rejected, 1);
}

#[test]
fn a_batch_of_only_unreadable_objects_takes_no_space() {
    for (format, codec) in LAYOUTS {
        let memory = Memory::default();
        let unfinished = unfinished(Arc::new(memory.clone()), format, codec);
        let sink = unfinished.create(SinkOptions::default()).unwrap();
        let before = write_batch(&sink, &lane(0, 0), objects(4)).unwrap();
        let nothing = write_batch(&sink, &lane(0, 1), Vec::new()).unwrap();
        assert_eq!(
            (nothing.count, nothing.bytes),
            (0, 0),
            "{format:?} {codec:?}"
        );
        let after = write_batch(&sink, &lane(0, 2), (4..9).map(object).collect()).unwrap();
        finish(&unfinished, &[before, nothing, after]).unwrap();
        let archive = Archive::open_in(Arc::new(memory), unfinished.name()).unwrap();
        archive.verify().unwrap();
        assert_eq!(read_all(&archive, BUDGET).unwrap(), objects(9));
    }
}

#[test]
fn a_schema_only_archive_keeps_the_live_count_and_has_no_objects() {
    for format in [Format::Json, Format::Jsonl, Format::Parquet] {
        let memory = Memory::default();
        let started = "2026-02-01T10:30:00Z".parse().unwrap();
        let mut header = Header::new(definition(), Contents::SchemaOnly, started).unwrap();
        header.object_count = 1250;
        let unfinished =
            UnfinishedArchive::new(Arc::new(memory.clone()), header, format, Codec::None);
        unfinished.create(SinkOptions::default()).unwrap();
        finish(&unfinished, &[]).unwrap();
        assert!(unfinished.name().starts_with("Article_schema_2026"));
        let archive = Archive::open_in(Arc::new(memory), unfinished.name()).unwrap();
        assert_eq!(
            (archive.header().object_count, archive.object_count()),
            (1250, 0)
        );
        archive.verify().unwrap();
        assert!(read_all(&archive, BUDGET).unwrap().is_empty());
    }
}

#[test]
fn a_header_that_was_half_written_at_a_power_failure_is_repaired() {
    for codec in Codec::ALL {
        let memory = Memory::default();
        let unfinished = unfinished(Arc::new(memory.clone()), Format::Json, codec);
        let sink = unfinished.create(SinkOptions::default()).unwrap();
        let receipts = write_all(&sink, &objects(5), 4);
        let key = unfinished.staging_location().key;
        let before = memory.files()[&key].clone();
        unfinished.seal(&refs(&receipts), &ending(), true).unwrap();
        let after = memory.files()[&key].clone();
        let length = head_length(&unfinished) as usize;
        assert_ne!(before[..length], after[..length]);
        for cut in super::damage::places(length + 1) {
            for (start, end) in [(&before, &after), (&after, &before)] {
                let torn = [&start[..cut], &end[cut..length], &after[length..]].concat();
                memory.put(&key, &torn).unwrap();
                let storage: Arc<dyn Storage> = Arc::new(memory.clone());
                let found = UnfinishedArchive::resume(
                    storage,
                    unfinished.name(),
                    &unfinished.header_hash(),
                );
                let found =
                    found.unwrap_or_else(|error| panic!("{codec:?} torn at {cut}: {error}"));
                found.seal(&refs(&receipts), &ending(), true).unwrap();
                assert!(memory.files()[&key] == after, "{codec:?} torn at {cut}");
            }
        }
    }
}

#[test]
fn an_unfinished_document_is_resumed_wherever_a_block_ends_in_its_header() {
    let mut header = Header::new(definition(), Contents::Full, ending().finished).unwrap();
    let fills_a_block = 0xffff - header.metadata(false).len();
    for length in (fills_a_block..fills_a_block + 60).step_by(12) {
        let storage: Arc<dyn Storage> = Arc::new(Memory::default());
        header.options.filter = Some("x".repeat(length));
        let made =
            UnfinishedArchive::new(storage.clone(), header.clone(), Format::Json, Codec::Gzip);
        made.create(SinkOptions::default()).unwrap();
        let found = UnfinishedArchive::resume(storage, made.name(), &made.header_hash());
        assert_eq!(found.unwrap().header_hash(), made.header_hash());
    }
}

#[test]
fn an_unfinished_document_with_a_long_definition_is_resumed() {
    let storage: Arc<dyn Storage> = Arc::new(Memory::default());
    let text = format!(
        r#"{{"class":"Article","description":"{}"}}"#,
        "x".repeat(1 << 20)
    );
    let header = Header::new(
        Definition::parse(text).unwrap(),
        Contents::Full,
        ending().finished,
    );
    let made = UnfinishedArchive::new(storage.clone(), header.unwrap(), Format::Json, Codec::None);
    made.create(SinkOptions::default()).unwrap();
    let found = UnfinishedArchive::resume(storage, made.name(), &made.header_hash());
    assert_eq!(found.unwrap().header_hash(), made.header_hash());
}

#[test]
fn an_unsealed_archive_is_not_published() {
    for (format, codec) in BOTH {
        let memory = Memory::default();
        let unfinished = unfinished(Arc::new(memory.clone()), format, codec);
        let sink = unfinished.create(SinkOptions::default()).unwrap();
        write_all(&sink, &objects(5), 4);
        assert_eq!(unfinished.publish().unwrap_err().kind(), Kind::Difference);
        assert!(!memory.exists(unfinished.name()).unwrap());
    }
}

#[test]
fn a_rewritten_part_has_no_bytes_of_its_longer_predecessor() {
    let memory = Memory::default();
    let unfinished = unfinished(Arc::new(memory.clone()), Format::Jsonl, Codec::None);
    let sink = unfinished.create(SinkOptions::default()).unwrap();
    write_batch(&sink, &lane(0, 0), objects(20)).unwrap();
    let sink = unfinished.reopen(&[], SinkOptions::default()).unwrap();
    let receipt = write_batch(&sink, &lane(0, 0), objects(3)).unwrap();
    finish(&unfinished, &[receipt]).unwrap();
    let archive = Archive::open_in(Arc::new(memory), unfinished.name()).unwrap();
    assert_eq!(archive.verify().unwrap().object_count, 3);
}
