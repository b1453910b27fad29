//! Reads the objects of a file of another program in order, from the lists that its survey has chosen, and hands them
//! out as lines of our format. An object that cannot be converted is reported as unreadable, with its reason.

use std::sync::Arc;

use super::convert::{Converter, Row};
use super::json_text::JsonScanner;
use super::opened_file::{OpenedFile, changed_file_error};
use super::outline::ListLocation;
use super::source::{ForeignSource, MultiFileRowReader};
use super::text::next_object;
use crate::archive::layout::lines::{has_room, page_from_lines, push_or_reject_wrong_class};
use crate::archive::layout::{UnitPage, UnitReader};
use crate::error::Result;
use crate::format::Lines;
use crate::model::CollectionName;
use crate::pipe::{Budget, Buffers, Reject};

/// The objects of a foreign document, one after another.
pub(in crate::archive) struct ForeignObjectReader {
    source: ForeignSource,
    input: Input,
    converter: Arc<Converter>,
    places: Arc<[ListLocation]>,
    /// The index of the list that is being read.
    list: usize,
    /// How many objects of the current list were read.
    done: u64,
    /// How many objects were read in all.
    pub(super) ordinal: u64,
    pub(super) row: Row,
    pub(super) own: Option<CollectionName>,
    pub(super) buffers: Buffers,
}

enum Input {
    Json(JsonScanner),
    Table(Box<MultiFileRowReader>),
}

impl ForeignObjectReader {
    pub(super) fn open(
        source: &ForeignSource,
        places: &Arc<[ListLocation]>,
        converter: &Arc<Converter>,
    ) -> Result<Self> {
        Ok(ForeignObjectReader {
            input: if source.is_table() {
                Input::Table(Box::new(source.rows()))
            } else {
                Input::Json(source.open()?)
            },
            source: source.clone(),
            converter: converter.clone(),
            places: places.clone(),
            list: 0,
            done: 0,
            ordinal: 0,
            row: Row::default(),
            own: None,
            buffers: Buffers::default(),
        })
    }

    /// Reads the next object; false once all were read.
    pub(super) fn next(&mut self) -> Result<bool> {
        while self.next_row()? {
            if !self.converter.belongs_to_sibling_collection(&self.row) {
                self.ordinal += 1;
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// The file that is being read, unless it is held in memory.
    fn current_file(&self) -> Option<&OpenedFile> {
        match &self.input {
            Input::Json(_) => self.source.file().map(|file| &file.opened),
            Input::Table(rows) => rows.current_file(),
        }
    }

    fn next_row(&mut self) -> Result<bool> {
        let place = loop {
            let Some(place) = self.places.get(self.list) else {
                if let Some(file) = self.current_file() {
                    file.check_unchanged()?;
                }
                return Ok(false);
            };
            if self.done < place.count {
                break place;
            }
            self.list += 1;
            self.done = 0;
        };
        let is_there = match &mut self.input {
            Input::Table(rows) => rows.next(&mut self.row)?,
            Input::Json(text) => {
                text.skip_to(place.start)?;
                next_object(text, place.shape, self.done, &mut self.row)?
            }
        };
        if !is_there {
            return Err(changed_file_error());
        }
        self.done += 1;
        Ok(true)
    }

    /// Adds the object that was just read to `lines`, or to `unreadable` if it cannot be restored.
    fn push_current_object(&self, lines: &mut Lines, unreadable: &mut Vec<Reject>) -> Result<()> {
        let converted = self.converter.convert(&self.row, None)?;
        let Some(reason) = converted.refusal else {
            return push_or_reject_wrong_class(
                &converted.line,
                self.own.as_ref(),
                lines,
                unreadable,
            );
        };
        let mut alone = Lines::default();
        alone.push(&converted.line)?;
        let keys = alone.keys().into_iter();
        unreadable.extend(keys.map(|key| Reject {
            key,
            reason: reason.clone(),
        }));
        Ok(())
    }

    fn read_page(&mut self, budget: Budget) -> Result<UnitPage> {
        let mut lines = Lines::with_capacity(budget.bytes, &self.buffers);
        let mut unreadable = Vec::new();
        while has_room(&lines, &unreadable, budget) && self.next()? {
            self.push_current_object(&mut lines, &mut unreadable)
                .map_err(|error| self.row.locate(error))?;
        }
        Ok(page_from_lines(lines, unreadable))
    }
}

impl UnitReader for ForeignObjectReader {
    fn take(&mut self, budget: Budget) -> Result<UnitPage> {
        let page = self.read_page(budget);
        // Where the check is cheap, no row of a changed file is handed out, and a torn row is not reported as damage.
        if let Some(file) = self.current_file().filter(|it| it.is_kept_open()) {
            file.check_unchanged()?;
        }
        page
    }

    fn skip(&mut self, count: u64) -> Result<()> {
        for _ in 0..count {
            self.next()?;
        }
        Ok(())
    }
}
