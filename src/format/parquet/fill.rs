//! Builds the columns of a part: each one collects its values row by row and becomes an array.
//!
//! A value is set together with its row number, and the rows in between become null. So an object needs no work for
//! properties that it does not have.

use std::sync::Arc;

use arrow_array::{Array, ArrayRef, Float32Array, ListArray};
use arrow_buffer::{NullBuffer, NullBufferBuilder};

use super::columns::{PropertyColumnType, list_element_field};
use super::numbers::NumberStyle;
use super::scalars::{ByteStrings, ScalarArrayBuilder, arrow_offsets, take_keeping_capacity};
use super::vector_pages::VectorPageBuilder;
use super::write_error;
use crate::error::Result;

/// Builds a Parquet column of text row by row. Rows that are not set become null.
#[derive(Default)]
pub(super) struct TextColumnBuilder {
    pieces: ByteStrings,
    nulls: NullMaskBuilder,
}

impl TextColumnBuilder {
    /// Sets the text of a row; false if the row already has a value.
    pub(super) fn set(&mut self, row: usize, text: &[u8]) -> bool {
        let Some(skipped) = self.nulls.mark_row_non_null(row) else {
            return false;
        };
        (0..skipped).for_each(|_| self.pieces.push(b""));
        self.pieces.push(text);
        true
    }

    pub(super) fn finish(&mut self, rows: usize) -> Result<ArrayRef> {
        let (skipped, nulls) = self.nulls.finish(rows);
        (0..skipped).for_each(|_| self.pieces.push(b""));
        self.pieces.finish_string_array(nulls)
    }
}

/// Records which rows of a column have a value.
struct NullMaskBuilder(NullBufferBuilder);

impl Default for NullMaskBuilder {
    fn default() -> Self {
        NullMaskBuilder(NullBufferBuilder::new(0))
    }
}

impl NullMaskBuilder {
    /// Marks the row as set and returns how many rows were skipped as null; `None` if the row already has a value.
    pub(super) fn mark_row_non_null(&mut self, row: usize) -> Option<usize> {
        let skipped = row.checked_sub(self.0.len())?;
        self.0.append_n_nulls(skipped);
        self.0.append_non_null();
        Some(skipped)
    }

    pub(super) fn finish(&mut self, rows: usize) -> (usize, Option<NullBuffer>) {
        let skipped = rows - self.0.len();
        self.0.append_n_nulls(skipped);
        (skipped, self.0.finish())
    }
}

pub(super) enum PropertyColumnBuilder {
    Json(TextColumnBuilder),
    Typed(Box<TypedColumnBuilder>),
}

pub(super) struct TypedColumnBuilder {
    values: ScalarArrayBuilder,
    /// The end of each list, if the column has lists.
    lists: Option<Vec<usize>>,
    nulls: NullMaskBuilder,
    exact: TextColumnBuilder,
}

impl PropertyColumnBuilder {
    pub(super) fn new(column_type: &PropertyColumnType) -> Self {
        let (scalar, lists) = match column_type {
            PropertyColumnType::Json => {
                return PropertyColumnBuilder::Json(TextColumnBuilder::default());
            }
            PropertyColumnType::One(scalar) => (*scalar, None),
            PropertyColumnType::List(scalar) => (*scalar, Some(Vec::new())),
        };
        PropertyColumnBuilder::Typed(Box::new(TypedColumnBuilder {
            values: ScalarArrayBuilder::new(scalar),
            lists,
            nulls: NullMaskBuilder::default(),
            exact: TextColumnBuilder::default(),
        }))
    }

    /// Sets the value of a row; false if the row already has a value.
    pub(super) fn set(&mut self, row: usize, json: &str, numbers: &mut NumberStyle) -> bool {
        match self {
            PropertyColumnBuilder::Json(column) => column.set(row, json.as_bytes()),
            PropertyColumnBuilder::Typed(column) => column.set(row, json, numbers),
        }
    }

    pub(super) fn exact_json_column(&mut self) -> Option<&mut TextColumnBuilder> {
        match self {
            PropertyColumnBuilder::Json(_) => None,
            PropertyColumnBuilder::Typed(column) => Some(&mut column.exact),
        }
    }

    pub(super) fn finish(&mut self, rows: usize) -> Result<ArrayRef> {
        match self {
            PropertyColumnBuilder::Json(column) => column.finish(rows),
            PropertyColumnBuilder::Typed(column) => column.finish(rows),
        }
    }
}

impl TypedColumnBuilder {
    pub(super) fn set(&mut self, row: usize, json: &str, numbers: &mut NumberStyle) -> bool {
        let has_value = |nulls: &NullMaskBuilder| nulls.0.len() > row;
        if has_value(&self.nulls) || has_value(&self.exact.nulls) {
            return false;
        }
        self.push_null_rows(row - self.nulls.0.len());
        let before = self.values.len();
        if self.parse_and_push(json, numbers).is_none() {
            self.values.truncate(before);
            return self.exact.set(row, json.as_bytes());
        }
        if let Some(lists) = &mut self.lists {
            lists.push(self.values.len());
        }
        self.nulls.0.append_non_null();
        true
    }

    /// Parses `json` as one value or one list of the column's type, and appends it. `None` if it does not fit; the
    /// caller then removes any elements that were already appended.
    fn parse_and_push(&mut self, json: &str, numbers: &mut NumberStyle) -> Option<()> {
        if self.lists.is_none() {
            let rest = self.values.parse_and_push_first_value(json, numbers)?;
            return rest.is_empty().then_some(());
        }
        if json == "[]" {
            return Some(());
        }
        let mut rest = json.strip_prefix('[')?;
        loop {
            rest = self.values.parse_and_push_first_value(rest, numbers)?;
            if rest == "]" {
                return Some(());
            }
            rest = rest.strip_prefix(',')?;
        }
    }

    fn push_null_rows(&mut self, rows: usize) {
        for _ in 0..rows {
            match &mut self.lists {
                Some(lists) => lists.push(self.values.len()),
                None => self.values.push_placeholder(),
            }
        }
        self.nulls.0.append_n_nulls(rows);
    }

    pub(super) fn finish(&mut self, rows: usize) -> Result<ArrayRef> {
        self.push_null_rows(rows - self.nulls.0.len());
        let nulls = self.nulls.0.finish();
        let Some(lists) = &mut self.lists else {
            return self.values.finish(nulls);
        };
        build_list_array(
            &take_keeping_capacity(lists),
            self.values.finish(None)?,
            nulls,
        )
    }
}

fn build_list_array(
    ends: &[usize],
    values: ArrayRef,
    nulls: Option<NullBuffer>,
) -> Result<ArrayRef> {
    let field = list_element_field(values.data_type().clone());
    let lists =
        ListArray::try_new(field, arrow_offsets(ends)?, values, nulls).map_err(write_error)?;
    Ok(Arc::new(lists))
}

/// Builds the column of one vector name, with either one vector or a multi-vector in each row.
pub(super) enum VectorColumnBuilder {
    /// A column with one vector per row. It collects the vectors of a whole row group.
    Single(VectorPageBuilder),
    Multi(MultiVectorColumnBuilder),
}

impl VectorColumnBuilder {
    pub(super) fn new(is_multi: &bool) -> Self {
        if *is_multi {
            VectorColumnBuilder::Multi(MultiVectorColumnBuilder::default())
        } else {
            VectorColumnBuilder::Single(VectorPageBuilder::default())
        }
    }

    pub(super) fn as_single_mut(&mut self) -> Option<&mut VectorPageBuilder> {
        match self {
            VectorColumnBuilder::Single(chunk) => Some(chunk),
            VectorColumnBuilder::Multi(_) => None,
        }
    }

    pub(super) fn as_multi_mut(&mut self) -> Option<&mut MultiVectorColumnBuilder> {
        match self {
            VectorColumnBuilder::Single(_) => None,
            VectorColumnBuilder::Multi(column) => Some(column),
        }
    }
}

/// Builds the column of a multi-vector, which has a list of vectors in each row.
#[derive(Default)]
pub(super) struct MultiVectorColumnBuilder {
    numbers: Vec<f32>,
    /// The end of each vector in `numbers`.
    vector_ends: Vec<usize>,
    /// The end of each row in `vector_ends`.
    row_ends: Vec<usize>,
    nulls: NullMaskBuilder,
}

impl MultiVectorColumnBuilder {
    /// Sets the vectors of a row, each with `dimensions` numbers; false if the row already has a value.
    pub(super) fn set(&mut self, row: usize, dimensions: usize, bytes: &[u8]) -> bool {
        if self.nulls.mark_row_non_null(row).is_none() {
            return false;
        }
        self.row_ends.resize(row, self.vector_ends.len());
        let before = self.numbers.len();
        let (numbers, _) = bytes.as_chunks();
        self.numbers
            .extend(numbers.iter().map(|number| f32::from_le_bytes(*number)));
        let count = numbers.len() / dimensions;
        self.vector_ends
            .extend((1..=count).map(|vector| before + vector * dimensions));
        self.row_ends.push(self.vector_ends.len());
        true
    }

    pub(super) fn finish(&mut self, rows: usize) -> Result<ArrayRef> {
        let (_, nulls) = self.nulls.finish(rows);
        self.row_ends.resize(rows, self.vector_ends.len());
        let numbers = Float32Array::new(take_keeping_capacity(&mut self.numbers).into(), None);
        let vectors = build_list_array(
            &take_keeping_capacity(&mut self.vector_ends),
            Arc::new(numbers),
            None,
        )?;
        build_list_array(&take_keeping_capacity(&mut self.row_ends), vectors, nulls)
    }
}
