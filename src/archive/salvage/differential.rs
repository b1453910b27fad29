//! Opens a differential and its base so that a damaged file costs only the objects that cannot be read in it.

use std::sync::Arc;

use super::remains::{DamagedBlockReader, read_surviving_bytes};
use crate::archive::formats::{envelope_of_base, read_envelope};
use crate::archive::layout::differential::{BaseAndDifferentialFiles, DamagedPartRescuer};
use crate::archive::layout::folder::manifest::FolderHeader;
use crate::archive::layout::folder::version_2::UnlockedArchive;
use crate::archive::layout::{ArchiveContents, Location, UnitPage, UnitReader, page_from_lines};
use crate::error::{Error, Kind, Result};
use crate::format::Lines;
use crate::pipe::Budget;
use crate::sync::Mutex;

/// Counts, during the salvage of a differential, the objects that were saved without a checksum and the changes that
/// were lost.
#[derive(Clone, Copy, Default)]
pub(super) struct DifferentialDamageCounts {
    /// The saved objects that no checksum covers.
    pub unchecked: u64,
    /// The number of changes and deletions that are lost. Their objects are saved as they are in the base.
    pub lost_changes: u64,
}

/// Opens a folder of version 2.0 for a salvage, even if it lacks files. For a differential, reads rescue what is left
/// of damaged parts, and count the damage in `doubts`.
pub(super) fn open(
    at: &Location,
    head: FolderHeader,
    doubts: &Arc<Mutex<DifferentialDamageCounts>>,
) -> Result<ArchiveContents> {
    let own = read_envelope(at, head)?;
    let base = own.outline.features.base.clone();
    let own = own.unlock()?;
    let Some(base) = base else {
        return Ok(own.into_contents(None));
    };
    let at_base = Location::new(&at.storage, &base.name);
    let base = envelope_of_base(at, &base)?.unlock()?;
    let of_base = damaged_part_rescuer(at_base, &base, doubts.clone(), false);
    let of_changes = damaged_part_rescuer(at.clone(), &own, doubts.clone(), true);
    let doubts = doubts.clone();
    Ok(
        own.into_contents_with(Some(base), |mut sources: BaseAndDifferentialFiles| {
            sources.base.rescue = Some(of_base);
            sources.changed.rescue = Some(of_changes);
            let read_keys = sources.read_keys;
            sources.read_keys = Box::new(move |file| match read_keys(file) {
                Err(error) if error.kind() == Kind::Difference => {
                    doubts.lock().lost_changes += file.count;
                    Ok(Vec::new())
                }
                keys => keys,
            });
            sources
        }),
    )
}

fn damaged_part_rescuer(
    at: Location,
    archive: &UnlockedArchive,
    doubts: Arc<Mutex<DifferentialDamageCounts>>,
    has_changes: bool,
) -> DamagedPartRescuer {
    let header = archive.header().clone();
    let key = archive.key().cloned();
    Box::new(move |frame| {
        let mut bytes = read_surviving_bytes(&at, frame)?;
        if let Some(key) = &key {
            // What follows the damage is counted as missing.
            let _ = key.decrypt(&std::mem::take(&mut bytes), &mut bytes);
        }
        let block =
            DamagedBlockReader::of(&header, &[&header.definition])?.read_sorted(&bytes, frame)?;
        let mut doubts = doubts.lock();
        doubts.unchecked += block.unchecked;
        if has_changes {
            doubts.lost_changes += frame.count.saturating_sub(block.count());
        }
        Ok(Box::new(RescuedPages(block.objects.into_iter())) as Box<dyn UnitReader>)
    })
}

struct RescuedPages(std::vec::IntoIter<UnitPage>);

impl UnitReader for RescuedPages {
    fn take(&mut self, _: Budget) -> Result<UnitPage> {
        Ok(self
            .0
            .next()
            .unwrap_or_else(|| page_from_lines(Lines::default(), Vec::new())))
    }

    fn skip(&mut self, _: u64) -> Result<()> {
        Err(Error::new(
            Kind::Failed,
            "a damaged file is read only from its start",
        ))
    }
}
