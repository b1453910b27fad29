//! Crashes at every step, full disks and wrong files: a repetition has the same result as a run without a failure, or
//! reports why it cannot continue.

use std::sync::Mutex;
use std::sync::atomic::{AtomicUsize, Ordering};

use super::memory::{Files, Memory};
use super::*;
use crate::error::{Error, Kind};
use crate::storage::{Call, Hooked};

const BOTH: [(Format, Codec); 2] = [(Format::Json, Codec::Zstd), (Format::Jsonl, Codec::Gzip)];

fn objects(count: u64) -> Vec<Object> {
    (0..count).map(object).collect()
}

/// A storage that fails at call number `fatal` and at every later one, as if the process had been killed.
fn killed_at(memory: &Memory, fatal: usize) -> Arc<dyn Storage> {
    let calls = AtomicUsize::new(0);
    Arc::new(Hooked::new(Arc::new(memory.clone()), move |_| {
        if calls.fetch_add(1, Ordering::Relaxed) >= fatal {
            Err(Error::new(Kind::Failed, "killed"))
        } else {
            Ok(())
        }
    }))
}

fn clean_run(format: Format, codec: Codec) -> Files {
    let memory = Memory::default();
    make_in(Arc::new(memory.clone()), format, codec, &objects(30), 4);
    memory.files()
}

fn finish(unfinished: &UnfinishedArchive, receipts: &[Receipt]) -> Result<()> {
    unfinished.seal(&refs(receipts), &ending(), true)?;
    unfinished.publish()?;
    Ok(())
}

#[test]
fn sealing_and_publishing_can_be_killed_at_every_step_and_repeated() {
    for (format, codec) in BOTH {
        let expected = clean_run(format, codec);
        let mut fatal = 0;
        loop {
            let memory = Memory::default();
            let draft_of = |storage| unfinished(storage, format, codec);
            let sink = draft_of(Arc::new(memory.clone()))
                .create(SinkOptions::default())
                .unwrap();
            let receipts = write_all(&sink, &objects(30), 4);
            let was_killed = finish(&draft_of(killed_at(&memory, fatal)), &receipts).is_err();
            let first = draft_of(Arc::new(memory.clone()));
            let found = UnfinishedArchive::resume(
                Arc::new(memory.clone()),
                first.name(),
                &first.header_hash(),
            )
            .unwrap();
            finish(&found, &receipts).unwrap();
            finish(&found, &receipts).unwrap();
            assert_eq!(
                memory.files(),
                expected,
                "{format:?}, killed at call {fatal}"
            );
            if !was_killed {
                break;
            }
            fatal += 1;
        }
        assert!(fatal >= 4, "{fatal} steps");
    }
}

#[test]
fn creating_can_be_killed_at_every_step_and_repeated() {
    for (format, codec) in BOTH {
        for fatal in 0..8 {
            let memory = Memory::default();
            let _ =
                unfinished(killed_at(&memory, fatal), format, codec).create(SinkOptions::default());
            let again = unfinished(Arc::new(memory.clone()), format, codec);
            let sink = again.create(SinkOptions::default()).unwrap();
            let receipts = write_all(&sink, &objects(30), 4);
            finish(&again, &receipts).unwrap();
            assert_eq!(
                memory.files(),
                clean_run(format, codec),
                "killed at call {fatal}"
            );
        }
    }
}

#[test]
fn writing_can_be_killed_at_every_call_and_continues_from_the_last_receipt() {
    for (format, codec) in BOTH {
        let mut fatal = 0;
        loop {
            let memory = Memory::default();
            let first = unfinished(Arc::new(memory.clone()), format, codec);
            first.create(SinkOptions::default()).unwrap();
            let sink = unfinished(killed_at(&memory, fatal), format, codec)
                .reopen(&[], SinkOptions::default());
            let batches = objects(30);
            let mut receipts = Vec::new();
            if let Ok(sink) = sink {
                for (index, few) in batches.chunks(4).enumerate() {
                    match write_batch(&sink, &lane(0, index as u64), few.to_vec()) {
                        Ok(receipt) => receipts.push(receipt),
                        Err(_) => break,
                    }
                }
            }
            let was_killed = receipts.len() < batches.chunks(4).len();
            let sink = first
                .reopen(&refs(&receipts), SinkOptions::default())
                .unwrap();
            for (index, few) in batches.chunks(4).enumerate().skip(receipts.len()) {
                receipts.push(write_batch(&sink, &lane(0, index as u64), few.to_vec()).unwrap());
            }
            finish(&first, &receipts).unwrap();
            let archive = Archive::open_in(Arc::new(memory), first.name()).unwrap();
            assert_eq!(
                read_all(&archive, BUDGET).unwrap(),
                batches,
                "killed at call {fatal}"
            );
            archive.verify().unwrap();
            if !was_killed {
                break;
            }
            fatal += 1;
        }
    }
}

#[test]
fn the_place_of_a_failed_write_is_used_by_its_repetition() {
    for (format, codec) in BOTH {
        let memory = Memory::default();
        let left = Arc::new(AtomicUsize::new(2));
        let fuse = left.clone();
        let storage = Hooked::new(Arc::new(memory.clone()), move |call| {
            let is_frame = matches!(call, Call::Write { .. });
            if is_frame && fuse.fetch_sub(1, Ordering::Relaxed) == 1 {
                Err(Error::transient("no luck"))
            } else {
                Ok(())
            }
        });
        let unfinished = unfinished(Arc::new(storage), format, codec);
        let sink = unfinished.create(SinkOptions::default()).unwrap();
        let first = write_batch(&sink, &lane(0, 0), objects(4)).unwrap();
        let mut failing = sink.begin(&lane(0, 1));
        sink.append(&mut failing, &page(objects(30)[4..9].to_vec()))
            .unwrap();
        assert!(now(sink.apply(&mut failing)).unwrap_err().is_transient());
        let between = write_batch(&sink, &lane(1, 0), objects(30)[9..30].to_vec()).unwrap();
        let repeated = now(sink.apply(&mut failing)).unwrap().receipt;
        sink.barrier().unwrap();
        finish(&unfinished, &[first, repeated, between]).unwrap();
        let archive = Archive::open_in(Arc::new(memory), unfinished.name()).unwrap();
        let mut found = read_all(&archive, BUDGET).unwrap();
        found.sort_by_key(|object| object.times.created);
        assert_eq!(found, objects(30));
    }
}

#[test]
fn an_archive_is_synced_before_it_is_renamed_and_its_header_is_written_last() {
    let memory = Memory::default();
    let calls = Arc::new(Mutex::new(Vec::new()));
    let log = calls.clone();
    let storage = Hooked::new(Arc::new(memory), move |call| {
        log.lock().unwrap().push(call.clone());
        Ok(())
    });
    let unfinished = unfinished(Arc::new(storage), Format::Json, Codec::Zstd);
    let sink = unfinished.create(SinkOptions::default()).unwrap();
    let receipt = write_batch(&sink, &lane(0, 0), objects(3)).unwrap();
    calls.lock().unwrap().clear();
    finish(&unfinished, std::slice::from_ref(&receipt)).unwrap();
    let key = unfinished.staging_location().key;
    let end = receipt.place.unwrap().offset + receipt.bytes;
    let calls: Vec<Call> = calls.lock().unwrap().clone();
    assert_eq!(
        calls[..2],
        [
            Call::Open(key.clone()),
            Call::Truncate {
                key: key.clone(),
                length: end
            }
        ]
    );
    assert!(matches!(&calls[2], Call::Write { offset, .. } if *offset == end));
    assert!(matches!(&calls[3], Call::Write { offset: 0, .. }));
    assert_eq!(
        calls[4..],
        [
            Call::Sync(key.clone()),
            Call::Rename {
                from: key,
                to: unfinished.name().to_owned()
            }
        ]
    );
}

#[test]
fn nothing_is_accepted_after_a_flush_that_failed() {
    for (format, codec) in BOTH {
        let storage = Hooked::new(Arc::new(Memory::default()), |call| match call {
            Call::Sync(_) => Err(Error::new(Kind::Failed, "bad disk")),
            _ => Ok(()),
        });
        let sink = unfinished(Arc::new(storage), format, codec)
            .create(SinkOptions::default())
            .unwrap();
        assert_eq!(
            write_batch(&sink, &lane(0, 0), objects(1))
                .unwrap_err()
                .message(),
            "bad disk"
        );
        let error = write_batch(&sink, &lane(0, 0), objects(1)).unwrap_err();
        assert_eq!(
            error.message(),
            "the archive could not be written to disk earlier"
        );
    }
}

#[test]
fn a_nearly_full_disk_is_refused_before_the_write_and_can_be_resumed() {
    let memory = Memory::default();
    let storage = Hooked::new(Arc::new(memory.clone()), |call| match call {
        Call::FreeBytes => Err(Error::new(Kind::Exhausted, "disk full")),
        _ => Ok(()),
    });
    let on_full_disk = unfinished(Arc::new(storage), Format::Json, Codec::None);
    assert!(on_full_disk.create(SinkOptions::default()).is_err() && memory.files().is_empty());
    let begun = unfinished(Arc::new(memory), Format::Json, Codec::None);
    begun.create(SinkOptions::default()).unwrap();
    let sink = on_full_disk.reopen(&[], SinkOptions::default()).unwrap();
    assert_eq!(
        write_batch(&sink, &lane(0, 0), objects(1))
            .unwrap_err()
            .kind(),
        Kind::Exhausted
    );
}

#[test]
fn receipts_with_gaps_or_overlaps_are_a_damaged_journal() {
    let memory = Memory::default();
    let unfinished = unfinished(Arc::new(memory.clone()), Format::Json, Codec::Zstd);
    let sink = unfinished.create(SinkOptions::default()).unwrap();
    let receipts = write_all(&sink, &objects(12), 4);
    let reopen = |receipts: &[&Receipt]| {
        unfinished
            .reopen(receipts, SinkOptions::default())
            .map(|_| ())
    };
    let kind = |receipts: &[&Receipt]| reopen(receipts).unwrap_err().kind();
    assert_eq!(kind(&[&receipts[0], &receipts[2]]), Kind::JournalDamaged);
    assert_eq!(kind(&[&receipts[1]]), Kind::JournalDamaged);
    assert_eq!(kind(&[&receipts[0], &receipts[0]]), Kind::JournalDamaged);
    reopen(&refs(&receipts)).unwrap();
    reopen(&[&receipts[1], &receipts[0]]).unwrap();
    assert_eq!(
        kind(&refs(&receipts)),
        Kind::Mismatch,
        "the file was cut to two of them"
    );
    unfinished.discard().unwrap();
    assert_eq!(kind(&[]), Kind::Mismatch);
}

#[test]
fn another_archive_of_the_same_name_is_never_touched() {
    let memory = Memory::default();
    let storage: Arc<dyn Storage> = Arc::new(memory.clone());
    let ours = unfinished(storage.clone(), Format::Json, Codec::Zstd);
    let mut header = ours.header().clone();
    header.options.job = "7f3c9a00".to_owned();
    let other = UnfinishedArchive::new(storage.clone(), header, Format::Json, Codec::Zstd);
    assert_eq!(other.name(), ours.name());
    let sink = other.create(SinkOptions::default()).unwrap();
    let receipts = write_all(&sink, &objects(3), 4);
    let kind = |outcome: Result<ArchiveSink>| outcome.err().unwrap().kind();
    assert_eq!(kind(ours.create(SinkOptions::default())), Kind::Mismatch);
    finish(&other, &receipts).unwrap();
    let before = memory.files();
    assert_eq!(kind(ours.create(SinkOptions::default())), Kind::Mismatch);
    assert_eq!(finish(&ours, &[]).unwrap_err().kind(), Kind::Mismatch);
    assert_eq!(memory.files(), before);
}

#[test]
fn parts_without_a_receipt_are_removed_and_missing_ones_are_reported() {
    let memory = Memory::default();
    let unfinished = unfinished(Arc::new(memory.clone()), Format::Jsonl, Codec::Zstd);
    let sink = unfinished.create(SinkOptions::default()).unwrap();
    let receipts = write_all(&sink, &objects(12), 4);
    let kept = [&receipts[0], &receipts[2]];
    unfinished.reopen(&kept, SinkOptions::default()).unwrap();
    unfinished.seal(&kept, &ending(), true).unwrap();
    unfinished.publish().unwrap();
    let archive = Archive::open_in(Arc::new(memory.clone()), unfinished.name()).unwrap();
    assert_eq!(archive.verify().unwrap().object_count, 8);
    let again = UnfinishedArchive::new(
        Arc::new(Memory::default()),
        unfinished.header().clone(),
        Format::Jsonl,
        Codec::Zstd,
    );
    again.create(SinkOptions::default()).unwrap();
    let error = again
        .reopen(&refs(&receipts), SinkOptions::default())
        .err()
        .unwrap();
    assert_eq!(error.kind(), Kind::Mismatch);
}

#[test]
fn an_archive_that_lacks_objects_stays_incomplete_when_it_is_resealed() {
    for (format, codec) in BOTH {
        let memory = Memory::default();
        let storage: Arc<dyn Storage> = Arc::new(memory.clone());
        let unfinished = unfinished(storage.clone(), format, codec);
        let sink = unfinished.create(SinkOptions::default()).unwrap();
        let receipts = write_all(&sink, &objects(30), 4);
        let losing = Ending {
            lost: 7,
            ..ending()
        };
        unfinished.seal(&refs(&receipts), &losing, true).unwrap();
        let path = unfinished.publish().unwrap();
        let name = path.to_str().unwrap();
        for _ in 0..2 {
            let archive = Archive::open_in(storage.clone(), name).unwrap();
            assert!(archive.doubt().unwrap().contains("7 objects"));
            let verdict = archive.verify().unwrap();
            assert_eq!((verdict.is_whole, verdict.lost), (false, 7));
            assert!(verdict.warnings[0].contains("7 objects"));
            now(super::super::reseal::reseal_in(storage.clone(), name)).unwrap();
        }
    }
}

#[test]
fn a_frame_that_does_not_fit_on_the_disk_is_removed_and_its_place_is_used_again() {
    let memory = Memory::default();
    let calls = Arc::new(Mutex::new(Vec::new()));
    unfinished(Arc::new(memory.clone()), Format::Json, Codec::None)
        .create(SinkOptions::default())
        .unwrap();
    let heard = calls.clone();
    let is_full = Arc::new(std::sync::atomic::AtomicBool::new(true));
    let full = is_full.clone();
    let storage = Hooked::new(Arc::new(memory.clone()), move |call| {
        let is_write = matches!(call, Call::Write { offset, .. } if *offset > 0);
        heard.lock().unwrap().push(call.clone());
        if is_write && full.load(Ordering::SeqCst) {
            Err(Error::new(Kind::Exhausted, "no storage space"))
        } else {
            Ok(())
        }
    });
    let again = unfinished(Arc::new(storage), Format::Json, Codec::None);
    let sink = again.reopen(&[], SinkOptions::default()).unwrap();
    let error = write_batch(&sink, &lane(0, 0), objects(4)).unwrap_err();
    assert_eq!(error.kind(), Kind::Exhausted);
    let cut = match calls.lock().unwrap().last() {
        Some(Call::Truncate { length, .. }) => *length,
        other => panic!("not cut: {other:?}"),
    };
    assert_eq!(cut, head_length(&again));
    is_full.store(false, Ordering::SeqCst);
    let receipt = write_batch(&sink, &lane(0, 0), objects(4)).unwrap();
    assert_eq!(receipt.place.unwrap().offset, cut);
}

/// Writes a whole backup to a store without renames, which fails from call number `fatal` on.
fn back_up_into_a_bucket(memory: &Memory, fatal: usize) -> Result<String> {
    let calls = AtomicUsize::new(0);
    let storage = Hooked::new(Arc::new(memory.clone()), move |_| {
        if calls.fetch_add(1, Ordering::Relaxed) >= fatal {
            Err(Error::new(Kind::Failed, "killed"))
        } else {
            Ok(())
        }
    });
    let storage = Arc::new(storage.without_rename());
    let unfinished = unfinished(storage, Format::Jsonl, Codec::Zstd);
    let sink = unfinished.create(SinkOptions::default())?;
    let mut receipts = Vec::new();
    for (seq, few) in objects(9).chunks(4).enumerate() {
        receipts.push(write_batch(&sink, &lane(0, seq as u64), few.to_vec())?);
    }
    finish(&unfinished, &receipts)?;
    Ok(unfinished.name().to_owned())
}

#[test]
fn an_archive_in_a_store_without_rename_is_marked_until_it_is_complete() {
    let clean = Memory::default();
    let name = back_up_into_a_bucket(&clean, usize::MAX).unwrap();
    for fatal in 0.. {
        let memory = Memory::default();
        let was_killed = back_up_into_a_bucket(&memory, fatal).is_err();
        let files = memory.files();
        let is_marked = files.contains_key(&format!("{name}/_UNFINISHED"));
        assert_eq!(
            is_marked,
            was_killed && !files.is_empty(),
            "killed at call {fatal}"
        );
        if !was_killed {
            assert!(fatal > 10, "{fatal} calls");
            break;
        }
        back_up_into_a_bucket(&memory, usize::MAX).unwrap();
        assert_eq!(memory.files(), clean.files(), "killed at call {fatal}");
    }
}
