//! Reads a unit, and checks that it has as many objects as the archive says.

use crate::archive::layout::{ArchiveUnits, UnitPage, UnitReader};
use crate::archive::trailer::Frame;
use crate::count::counted;
use crate::error::{Error, Kind, Result};
use crate::format::damaged;
use crate::model::Key;
use crate::pipe::Budget;

pub(in crate::archive) struct UnitReadCursor {
    index: u64,
    ordinal: u64,
    count: u64,
    reader: Box<dyn UnitReader>,
    /// The first and the last key that were taken.
    span: Option<(Key, Key)>,
}

impl UnitReadCursor {
    /// Reads unit `index` and skips to its object `ordinal`.
    pub fn open(units: &dyn ArchiveUnits, index: u64, ordinal: u64) -> Result<Self> {
        let count = units.objects(index).ok_or_else(|| {
            Error::new(
                Kind::JournalDamaged,
                format!("the archive has no frame {index}"),
            )
        })?;
        let ordinal = ordinal.min(count);
        let mut reader = units.read(index)?;
        if ordinal > 0 {
            reader.skip(ordinal)?;
        }
        Ok(UnitReadCursor {
            index,
            ordinal,
            count,
            reader,
            span: None,
        })
    }

    /// Reads objects within the budget. At the end, checks that the unit has no more objects.
    pub fn take(&mut self, budget: Budget) -> Result<UnitPage> {
        let left = u32::try_from(self.count - self.ordinal).unwrap_or(u32::MAX);
        if left == 0 {
            // Any further object is one too many.
            return self
                .reader
                .take(Budget::of(1, 1))
                .and_then(refuse_extra_objects);
        }
        let objects = budget.objects.clamp(1, left);
        let taken = self.reader.take(Budget { objects, ..budget })?;
        self.ordinal += taken.len();
        if taken.len() == 0 || self.ordinal > self.count {
            let count = counted(self.count, "object");
            return Err(damaged(format!(
                "it does not have the {count} that the table of contents lists"
            )));
        }
        if self.is_fully_read() {
            self.reader
                .take(Budget::of(1, 1))
                .and_then(refuse_extra_objects)?;
        }
        if let Some((first, last)) = taken.keys.first().zip(taken.keys.last()) {
            let first = self
                .span
                .take()
                .map_or_else(|| first.clone(), |(start, _)| start);
            self.span = Some((first, last.clone()));
        }
        Ok(taken)
    }

    /// Checks the unit's first and last key against its entry in the table of contents. Call it after the whole unit
    /// was read.
    pub fn check_first_and_last_key(&self, frame: &Frame) -> Result<()> {
        let found = self.span.as_ref().map(|(first, last)| (first, last));
        let said = [&frame.first, &frame.last].map(|key| key.as_ref().map(|key| &key.0));
        if found.unzip() == said.into() {
            Ok(())
        } else {
            Err(damaged("its ids differ from the table of contents"))
        }
    }

    pub fn is_fully_read(&self) -> bool {
        self.ordinal >= self.count
    }

    /// The index of the unit, and the ordinal of its next object.
    pub fn position(&self) -> (u64, u64) {
        (self.index, self.ordinal)
    }
}

fn refuse_extra_objects(taken: UnitPage) -> Result<UnitPage> {
    match taken.len() {
        0 => Ok(taken),
        _ => Err(damaged("it holds more objects than expected")),
    }
}
