//! Writes and reads the pages of `list<float32>` columns, one vector at a time.
//!
//! Parquet stores a repetition level and a definition level for each number of a list. The general code of the
//! library handles them one by one, although a whole vector needs only two runs of equal levels. The pages here are
//! ordinary data pages of version 1: two lists of run-length encoded levels, then the plain numbers. See
//! <https://parquet.apache.org/docs/file-format/data-pages/>. Any other page is left to the library.

use std::io::{Chain, Read};
use std::sync::Arc;

use bytes::Bytes;
use parquet::basic::{Compression, Encoding};
use parquet::column::page::Page;
use parquet::column::writer::ColumnCloseResult;
use parquet::errors::{ParquetError, Result};
use parquet::file::metadata::{ColumnChunkMetaData, ParquetMetaData};
use parquet::file::reader::{ChunkReader, Length};
use parquet::file::serialized_reader::SerializedPageReader;
use parquet::file::writer::SerializedRowGroupWriter;
use parquet::schema::types::ColumnDescPtr;

use super::pages::{plain_page_header, push_varint, read_varint};

/// The Parquet repetition level of the first entry of a row.
const REPETITION_NEW_ROW: u8 = 0;
/// The Parquet repetition level of every entry of a row after its first one.
const REPETITION_SAME_ROW: u8 = 1;
/// The Parquet definition level of a row without a vector.
const DEFINITION_LEVEL_NULL: u8 = 0;
/// The Parquet definition level of an entry that holds one number of a vector.
const DEFINITION_LEVEL_NUMBER: u8 = 2;

/// Collects the vectors of one column for the open row group, and writes them as a single Parquet page.
#[derive(Default)]
pub(super) struct VectorPageBuilder {
    /// The numbers of all vectors, as little-endian f32.
    numbers: Vec<u8>,
    /// The dimensions of each row up to the last vector; 0 stands for null.
    lengths: Vec<usize>,
}

impl VectorPageBuilder {
    /// Sets the vector of a row of the group; false if the row already has one.
    pub(super) fn set(&mut self, row: usize, vector: &[u8]) -> bool {
        if row < self.lengths.len() {
            return false;
        }
        self.lengths.resize(row, 0);
        self.lengths.push(vector.len() / size_of::<f32>());
        self.numbers.extend_from_slice(vector);
        true
    }

    /// Writes the collected vectors as the next column of `group`, which has `rows` rows, and empties this builder.
    pub(super) fn flush_into_row_group(
        &mut self,
        group: &mut SerializedRowGroupWriter<'_, Vec<u8>>,
        column: ColumnDescPtr,
        rows: usize,
    ) -> Result<()> {
        self.lengths.resize(rows, 0);
        // A row without a vector has an entry, too.
        let entries: usize = self.lengths.iter().map(|length| length.max(&1)).sum();
        let levels = encode_levels(&self.lengths);
        let data_size = (levels.len() + self.numbers.len()).try_into()?;
        let page = EncodedPage {
            head: &[plain_page_header(data_size, entries.try_into()?), levels].concat(),
            numbers: &self.numbers,
        };
        let metadata = ColumnChunkMetaData::builder(column)
            .set_encodings(vec![Encoding::PLAIN, Encoding::RLE])
            .set_total_compressed_size(page.len() as i64)
            .set_total_uncompressed_size(page.len() as i64)
            .set_num_values(entries as i64)
            .build()?;
        let closed = ColumnCloseResult {
            bytes_written: page.len(),
            rows_written: rows as u64,
            metadata,
            bloom_filter: None,
            column_index: None,
            offset_index: None,
        };
        group.append_column(&page, closed)?;
        if self.numbers.is_empty() {
            // Otherwise each of many named vectors could keep the memory of a whole row group.
            self.numbers.shrink_to_fit();
        }
        self.numbers.clear();
        self.lengths.clear();
        Ok(())
    }
}

/// The bytes of a page, in two pieces so that the numbers need no extra copy.
struct EncodedPage<'a> {
    /// The header and the levels.
    head: &'a [u8],
    numbers: &'a [u8],
}

impl Length for EncodedPage<'_> {
    fn len(&self) -> u64 {
        (self.head.len() + self.numbers.len()) as u64
    }
}

impl<'a> ChunkReader for EncodedPage<'a> {
    type T = Chain<&'a [u8], &'a [u8]>;

    fn get_read(&self, start: u64) -> Result<Self::T> {
        match start {
            0 => Ok(self.head.chain(self.numbers)),
            _ => Err(ParquetError::NYI("reading a part of a page".to_owned())),
        }
    }

    fn get_bytes(&self, start: u64, length: usize) -> Result<Bytes> {
        let mut bytes = vec![0; length];
        self.get_read(start)?.read_exact(&mut bytes)?;
        Ok(bytes.into())
    }
}

/// Encodes the repetition and definition levels of a page with vectors of these lengths; 0 stands for null.
fn encode_levels(lengths: &[usize]) -> Vec<u8> {
    let repetitions = lengths.iter().flat_map(|length| {
        [
            (REPETITION_NEW_ROW, 1),
            (REPETITION_SAME_ROW, length.saturating_sub(1)),
        ]
    });
    let definitions = lengths.iter().map(|length| match length {
        0 => (DEFINITION_LEVEL_NULL, 1),
        length => (DEFINITION_LEVEL_NUMBER, *length),
    });
    [encode_runs(repetitions), encode_runs(definitions)].concat()
}

/// Run-length encodes Parquet levels, given as pairs of a level and its count. The result has its size in four bytes,
/// then for each run twice the count and the level.
fn encode_runs(runs: impl Iterator<Item = (u8, usize)>) -> Vec<u8> {
    let mut encoded = Vec::new();
    let mut runs = runs.filter(|(_, count)| *count > 0).peekable();
    while let Some((level, mut count)) = runs.next() {
        while let Some((_, more)) = runs.next_if(|(next, _)| *next == level) {
            count += more;
        }
        push_varint(&mut encoded, (count as u64) << 1);
        encoded.push(level);
    }
    [&(encoded.len() as u32).to_le_bytes()[..], &encoded].concat()
}

/// Returns the vector of each row of the column `leaf` as a slice of `part`, without decoding or copying it.
///
/// Returns `None` unless every row has a vector and [`VectorPageBuilder`] would write the same pages. The library then
/// decodes the column, and reports it if it is damaged.
pub(super) fn vectors_as_slices(
    part: &Bytes,
    metadata: &ParquetMetaData,
    leaf: usize,
) -> Option<Vec<Bytes>> {
    let mut vectors = Vec::new();
    let mut bytes = 0;
    for group in metadata.row_groups() {
        let chunk = group.columns().get(leaf)?;
        let column = chunk.column_descr();
        let levels = (column.max_rep_level(), column.max_def_level());
        if chunk.compression() != Compression::UNCOMPRESSED
            || levels != (REPETITION_SAME_ROW.into(), DEFINITION_LEVEL_NUMBER.into())
        {
            return None;
        }
        let before = vectors.len();
        let rows = usize::try_from(group.num_rows()).ok()?;
        for page in SerializedPageReader::new(Arc::new(part.clone()), chunk, rows, None).ok()? {
            let page = page.ok()?;
            bytes += page.buffer().len();
            vectors.extend(split_page_into_vectors(&page)?);
        }
        // The row groups of a forged file could all name the same pages.
        if vectors.len() - before != rows || bytes > part.len() {
            return None;
        }
    }
    Some(vectors)
}

fn split_page_into_vectors(page: &Page) -> Option<Vec<Bytes>> {
    let Page::DataPage {
        buf: data,
        num_values: entries,
        encoding: Encoding::PLAIN,
        def_level_encoding: Encoding::RLE,
        rep_level_encoding: Encoding::RLE,
        ..
    } = page
    else {
        return None;
    };
    let lengths = vector_lengths(data)?;
    let mut numbers = data.slice_ref(data.strip_prefix(&encode_levels(&lengths)[..])?);
    let count: usize = lengths.iter().sum();
    let is_complete = count == *entries as usize && count * size_of::<f32>() == numbers.len();
    let vectors = lengths
        .iter()
        .map(|length| numbers.split_to(length * size_of::<f32>()));
    is_complete.then(|| vectors.collect())
}

/// Reads the length of each vector from a page's repetition levels; `None` unless all have two dimensions or more.
fn vector_lengths(page: &[u8]) -> Option<Vec<usize>> {
    let (size, rest) = page.split_first_chunk()?;
    let mut runs = rest.get(..u32::from_le_bytes(*size) as usize)?;
    let mut lengths = Vec::new();
    while !runs.is_empty() {
        let (header, rest) = read_varint(runs.strip_prefix(&[1 << 1, REPETITION_NEW_ROW])?)?;
        runs = rest.strip_prefix(&[REPETITION_SAME_ROW])?;
        lengths.push(1 + usize::from(u16::try_from(header >> 1).ok()?));
    }
    Some(lengths)
}

#[cfg(test)]
mod tests {
    use arrow_array::cast::AsArray;
    use arrow_array::types::Float32Type;
    use parquet::arrow::arrow_reader::ParquetRecordBatchReaderBuilder;
    use proptest::prelude::*;

    use super::*;
    use crate::format::Codec;
    use crate::format::parquet::read::catch_decoder_panic;
    use crate::format::parquet::{Columns, PartWriter, VECTOR_COLUMN};
    use crate::model::{Definition, Key, ObjectId, Times};
    use crate::pipe::{Vector, Visit};

    /// The position of the column `vector`.
    const LEAF: usize = 4;

    /// Random vectors with these dimensions, and the part that holds them.
    fn written(lengths: &[usize]) -> (Vec<Bytes>, Bytes) {
        let definition = Definition::parse(r#"{"class":"A","properties":[]}"#.to_owned()).unwrap();
        let mut writer = PartWriter::new(Columns::of(&definition, Codec::Zstd).unwrap());
        let mut random = fastrand::Rng::with_seed(1);
        let mut vectors = Vec::new();
        for length in lengths {
            let mut vector = vec![0; length * size_of::<f32>()];
            random.fill(&mut vector);
            writer
                .object(&Key::of(ObjectId::NIL), Times::default())
                .unwrap();
            writer.vector(None, Vector::Single(&vector)).unwrap();
            writer.end().unwrap();
            vectors.push(vector.into());
        }
        (vectors, writer.finish().unwrap().to_vec().into())
    }

    fn open(part: &Bytes) -> ParquetRecordBatchReaderBuilder<Bytes> {
        ParquetRecordBatchReaderBuilder::try_new(part.clone()).unwrap()
    }

    fn decoded_by_library(part: &Bytes) -> Vec<Bytes> {
        let mut vectors = Vec::new();
        for batch in open(part).build().unwrap() {
            for list in batch.unwrap()[VECTOR_COLUMN].as_list::<i32>().iter() {
                let numbers =
                    list.map(|list| list.as_primitive::<Float32Type>().values().inner().to_vec());
                assert_ne!(numbers, Some(Vec::new()), "a missing vector is null");
                vectors.push(numbers.unwrap_or_default().into());
            }
        }
        vectors
    }

    proptest! {
        #[test]
        fn the_library_reads_the_same_vectors(
            lengths in prop::collection::vec(prop_oneof![0..4_usize, 63..67_usize, 8_190..8_195_usize], 0..12)
        ) {
            let (vectors, part) = written(&lengths);
            prop_assert!(decoded_by_library(&part) == vectors);
            let can_be_sliced = lengths.iter().all(|length| *length > 1);
            let sliced = vectors_as_slices(&part, open(&part).metadata(), LEAF);
            prop_assert!(sliced == can_be_sliced.then_some(vectors));
        }
    }

    #[test]
    fn vectors_keep_their_order_across_row_groups() {
        let (vectors, part) = written(&[1_536; 800]);
        assert_eq!(open(&part).metadata().num_row_groups(), 3);
        assert!(decoded_by_library(&part) == vectors);
        assert!(vectors_as_slices(&part, open(&part).metadata(), LEAF) == Some(vectors));
    }

    #[test]
    fn missing_vectors_keep_their_rows_across_row_groups() {
        let lengths: Vec<usize> = (0..3_000).map(|row| row % 3 % 2 * 1_536).collect();
        let (vectors, part) = written(&lengths);
        assert!(open(&part).metadata().num_row_groups() > 2);
        assert!(decoded_by_library(&part) == vectors);
    }

    #[test]
    fn a_changed_page_is_sliced_only_if_the_library_agrees() {
        let (_, part) = written(&[2, 3, 2]);
        let metadata = open(&part).metadata().clone();
        let (start, length) = metadata.row_group(0).column(LEAF).byte_range();
        for bit in start * 8..(start + length) * 8 {
            let mut changed = part.to_vec();
            changed[bit as usize / 8] ^= 1 << (bit % 8);
            let changed = Bytes::from(changed);
            if let Ok(sliced) = catch_decoder_panic(|| {
                vectors_as_slices(&changed, &metadata, LEAF).ok_or("left to the library")
            }) {
                assert_eq!(sliced, decoded_by_library(&changed), "bit {bit}");
            }
        }
    }
}
