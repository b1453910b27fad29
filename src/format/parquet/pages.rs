//! The headers of pages: writes those of vectors, and refuses those that claim a huge size. Refuses a schema that
//! would overflow the stack of the decoder.
//!
//! The decoder allocates what a header says before it looks at the bytes of the page. A header is the struct
//! `PageHeader` of `parquet.thrift`, in the compact protocol of Thrift.

use std::io::{Chain, Cursor, Read as _};
use std::sync::Arc;

use bytes::Bytes;
use parquet::errors::ParquetError;
use parquet::file::reader::{ChunkReader, Length};

use crate::error::{Error, Kind};
use crate::sync::Mutex;

/// The longest page that is decoded. Writers end a page at about a megabyte; only long values make longer ones.
const MAX_PAGE_BYTES: i64 = 256 << 20;

/// How many bytes of a page header are read to check it. The size fields at its start take no more than this.
const HEADER_PREFIX_BYTES: u64 = 32;

/// The maximum nesting depth of a Parquet schema. The decoder needs several kilobytes of stack for each level.
const MAX_SCHEMA_DEPTH: usize = 64;

/// Wraps a Parquet file and rejects pages with excessive sizes before the decoder allocates memory for them.
pub(super) struct PageSizeGuard<R>(pub R, pub ReadErrorSlot);

/// Holds an error that does not mean damage: a read has failed, or a page of another program is too large. The decoder
/// turns every error into text, so the error itself is kept here.
#[derive(Clone, Default)]
pub(super) struct ReadErrorSlot(Arc<Mutex<Option<Error>>>);

impl ReadErrorSlot {
    /// Stores `error` in the slot, and returns its message, which the caller passes to the Parquet decoder.
    pub fn store_and_return_message(&self, error: Error) -> String {
        self.0.lock().insert(error).to_string()
    }

    /// Takes the error that is stored in the slot; returns the decoder's `error` if the slot is empty.
    pub fn take_stored_error_or(&self, error: Error) -> Error {
        self.0.lock().take().unwrap_or(error)
    }
}

impl<R: Length> Length for PageSizeGuard<R> {
    fn len(&self) -> u64 {
        self.0.len()
    }
}

impl<R: ChunkReader> ChunkReader for PageSizeGuard<R> {
    type T = Chain<Cursor<Vec<u8>>, R::T>;

    /// Checks the page header at `start` and returns a reader from there. The decoder reads page headers with this
    /// method, and page data with `get_bytes`.
    fn get_read(&self, start: u64) -> parquet::errors::Result<Self::T> {
        let mut input = self.0.get_read(start)?;
        let mut header = Vec::new();
        input
            .by_ref()
            .take(HEADER_PREFIX_BYTES)
            .read_to_end(&mut header)?;
        match parse_page_header_sizes(&header) {
            (Some(size), Some(values)) if values > size => Err(ParquetError::General(format!(
                "a page of {size} bytes claims to hold {values} values"
            ))),
            (Some(size), _) if size > MAX_PAGE_BYTES => {
                let message = format!(
                    "a page holds {size} bytes; the limit is {} MiB",
                    MAX_PAGE_BYTES >> 20
                );
                self.1
                    .store_and_return_message(Error::new(Kind::Incompatible, message));
                Err(ParquetError::General(format!(
                    "a page claims to hold {size} bytes, more than any page has"
                )))
            }
            _ => Ok(Cursor::new(header).chain(input)),
        }
    }

    fn get_bytes(&self, start: u64, length: usize) -> parquet::errors::Result<Bytes> {
        let bytes = self.0.get_bytes(start, length)?;
        // Only its length and the mark follow the footer.
        let is_footer = start + length as u64 + 8 == self.len();
        if is_footer && is_schema_too_deep(&bytes) == Some(true) {
            let message =
                format!("the columns are nested more than {MAX_SCHEMA_DEPTH} levels deep");
            return Err(ParquetError::General(message));
        }
        Ok(bytes)
    }
}

/// The Thrift field header for an i32 field whose id is 1 above that of the previous field.
const THRIFT_NEXT_I32_FIELD: u8 = 0x15;

/// The header of an uncompressed data page of version 1 with plain values and run-length encoded levels.
pub(super) fn plain_page_header(size: i32, entries: i32) -> Vec<u8> {
    const DATA_PAGE: i32 = 0;
    const PLAIN: i32 = 0;
    const RLE: i32 = 3;
    /// The Thrift field header that starts the struct `data_page_header`, whose id is 2 above that of the stored size.
    const DATA_PAGE_HEADER: u8 = 0x2c;
    const END_OF_STRUCT: u8 = 0;
    let mut header = Vec::new();
    push_thrift_i32_fields(&mut header, &[DATA_PAGE, size, size]);
    header.push(DATA_PAGE_HEADER);
    push_thrift_i32_fields(&mut header, &[entries, PLAIN, RLE, RLE]);
    header.extend([END_OF_STRUCT; 2]);
    header
}

/// Appends `values`, which must not be negative, as Thrift i32 fields with consecutive ids.
fn push_thrift_i32_fields(out: &mut Vec<u8>, values: &[i32]) {
    for value in values {
        out.push(THRIFT_NEXT_I32_FIELD);
        push_varint(out, u64::from(value.unsigned_abs()) << 1);
    }
}

/// Appends an unsigned variable-length integer, seven bits in each byte.
pub(super) fn push_varint(out: &mut Vec<u8>, mut number: u64) {
    while number >= 0x80 {
        out.push(number as u8 | 0x80);
        number >>= 7;
    }
    out.push(number as u8);
}

/// Reads two numbers from a Parquet page header: the page's uncompressed size, and its number of values if it is a
/// dictionary page.
fn parse_page_header_sizes(header: &[u8]) -> (Option<i64>, Option<i64>) {
    const SIZE: i64 = 2;
    const DICTIONARY: i64 = 7;
    const VALUES: i64 = 1;
    let dictionary = find_thrift_field(header, DICTIONARY);
    (
        thrift_integer_field(header, SIZE),
        dictionary.and_then(|it| thrift_integer_field(it, VALUES)),
    )
}

/// True if the schema in a footer, which is a tree in preorder, has more than [`MAX_SCHEMA_DEPTH`] levels.
fn is_schema_too_deep(footer: &[u8]) -> Option<bool> {
    const SCHEMA: i64 = 2;
    const CHILDREN: i64 = 5;
    // The length of a list is in its first byte, or follows it.
    let mut rest = match find_thrift_field(footer, SCHEMA)? {
        [0xf0..=0xff, long @ ..] => read_varint(long)?.1,
        short => short.get(1..)?,
    };
    // The number of children that each open group still lacks.
    let mut missing = vec![1_i64];
    while let Some(left) = missing.last_mut() {
        *left -= 1;
        missing.extend(thrift_integer_field(rest, CHILDREN).filter(|count| *count > 0));
        if missing.len() > MAX_SCHEMA_DEPTH + 1 {
            return Some(true);
        }
        while missing.pop_if(|left| *left == 0).is_some() {}
        rest = skip_thrift_value(THRIFT_STRUCT_TYPE, rest, 0)?;
    }
    Some(false)
}

const THRIFT_STRUCT_TYPE: u8 = 12;

fn thrift_integer_field(fields: &[u8], wanted: i64) -> Option<i64> {
    read_signed_varint(find_thrift_field(fields, wanted)?).map(|(value, _)| value)
}

/// Finds the field with the id `wanted` in a Thrift struct, and returns the bytes from its value onwards.
fn find_thrift_field(mut fields: &[u8], wanted: i64) -> Option<&[u8]> {
    let mut id = 0;
    loop {
        let (kind, value) = read_thrift_field_header(fields, &mut id)?;
        if id == wanted {
            return Some(value);
        }
        fields = skip_thrift_value(kind, value, 0)?;
    }
}

/// Reads a Thrift field header. Returns the field's type, which is 0 at the end of a struct, and the remaining bytes.
/// Updates `id` from the previous field's id to this field's.
fn read_thrift_field_header<'a>(fields: &'a [u8], id: &mut i64) -> Option<(u8, &'a [u8])> {
    let (first, mut rest) = fields.split_first()?;
    match first {
        0 => {}
        1..16 => (*id, rest) = read_signed_varint(rest)?,
        _ => *id += i64::from(first >> 4),
    }
    Some((first & 15, rest))
}

/// Skips one Thrift value of type `kind` and returns the remaining bytes. Only the types that occur in page headers and
/// schemas are supported; `None` for any other.
fn skip_thrift_value(kind: u8, mut bytes: &[u8], depth: usize) -> Option<&[u8]> {
    match kind {
        // Booleans, a byte, integers, and bytes with their length.
        1 | 2 => Some(bytes),
        3 => bytes.get(1..),
        4..=6 => read_varint(bytes).map(|(_, rest)| rest),
        8 => read_varint(bytes).and_then(|(length, rest)| rest.get(length as usize..)),
        THRIFT_STRUCT_TYPE if depth < MAX_SCHEMA_DEPTH => loop {
            match read_thrift_field_header(bytes, &mut 0)? {
                (0, rest) => return Some(rest),
                (kind, value) => bytes = skip_thrift_value(kind, value, depth + 1)?,
            }
        },
        _ => None,
    }
}

/// Decodes a signed (zigzag) variable-length integer. Returns it with the remaining bytes.
fn read_signed_varint(bytes: &[u8]) -> Option<(i64, &[u8])> {
    read_varint(bytes).map(|(bits, rest)| ((bits >> 1) ^ -(bits & 1), rest))
}

/// Decodes an unsigned variable-length integer. Returns it with the remaining bytes.
pub(super) fn read_varint(bytes: &[u8]) -> Option<(i64, &[u8])> {
    let end = bytes.iter().take(9).position(|byte| byte & 0x80 == 0)?;
    let (digits, rest) = bytes.split_at_checked(end + 1)?;
    let bits = digits
        .iter()
        .rev()
        .fold(0_i64, |sum, byte| sum << 7 | i64::from(byte & 0x7f));
    Some((bits, rest))
}

#[cfg(test)]
mod tests {
    use arrow_array::{ArrayRef, RecordBatch, StringArray};
    use parquet::arrow::ArrowWriter;
    use parquet::basic::{Compression, ZstdLevel};
    use parquet::file::properties::WriterProperties;

    use super::*;
    use crate::format::parquet::ForeignReader;

    fn decoded_size(header: &[u8]) -> Option<i64> {
        parse_page_header_sizes(header).0
    }

    /// A file of one page, which says that it has two gigabytes.
    fn bomb() -> Bytes {
        let ids: ArrayRef = Arc::new(StringArray::from(vec![
            "00000000-0000-0000-0000-000000000001";
            100
        ]));
        let batch = RecordBatch::try_from_iter([("id", ids)]).expect("a batch");
        let settings = WriterProperties::builder()
            .set_dictionary_enabled(false)
            .set_compression(Compression::ZSTD(ZstdLevel::default()))
            .build();
        let writer = ArrowWriter::try_new(Vec::new(), batch.schema(), Some(settings));
        let mut writer = writer.expect("a writer");
        writer.write(&batch).expect("it is written");
        let mut file = writer.into_inner().expect("a file");
        // The page begins after the four bytes of the mark.
        let size = 7..9;
        assert_eq!(decoded_size(&file[4..]), Some(4_000), "{:?}", &file[4..20]);
        file.splice(size, [0xfe, 0xff, 0xff, 0xff, 0x0f]);
        assert_eq!(decoded_size(&file[4..]), Some(i64::from(i32::MAX)));
        file.into()
    }

    #[test]
    fn a_page_that_claims_two_gigabytes_is_refused_before_they_are_allocated() {
        let mut reader = ForeignReader::open(bomb()).expect("a file");
        let error = reader.next_line().expect_err("no such page");
        assert!(error.message().contains("2147483647 bytes"), "{error}");
        assert_eq!(error.kind(), Kind::Incompatible);
    }

    #[test]
    fn a_dictionary_that_claims_billions_of_values_is_refused() {
        let numbers: ArrayRef = Arc::new(arrow_array::Int64Array::from(vec![7]));
        let batch = RecordBatch::try_from_iter([("n", numbers)]).unwrap();
        let mut writer = ArrowWriter::try_new(Vec::new(), batch.schema(), None).unwrap();
        writer.write(&batch).unwrap();
        let mut file = writer.into_inner().unwrap();
        assert_eq!(file[10..13], [0x4c, 0x15, 2], "a dictionary of one value");
        file.splice(12..13, [0xfe, 0xff, 0xff, 0xff, 0x0f]);
        let mut reader = ForeignReader::open(Bytes::from(file)).unwrap();
        let error = reader.next_line().unwrap_err();
        assert!(error.message().contains("2147483647 values"), "{error}");
    }

    #[test]
    fn columns_that_are_nested_too_deeply_are_refused() {
        let open = |levels: usize| {
            let group = b"\x35\0\x18\x01a\x15\x02\0";
            let leaf = b"\x15\x02\x25\0\x18\x01x\0";
            let mut footer = b"\x15\x02\x19\xfc".to_vec();
            push_varint(&mut footer, levels as u64 + 1);
            footer.extend([&group.repeat(levels)[..], leaf, b"\x16\0\x19\x0c\0"].concat());
            let length = (footer.len() as u32).to_le_bytes();
            ForeignReader::open(Bytes::from(
                [&b"PAR1"[..], &footer, &length, b"PAR1"].concat(),
            ))
        };
        assert_eq!(open(64).unwrap().next_line().unwrap(), None);
        for levels in [65, 50_000] {
            let error = open(levels).err().unwrap();
            assert!(error.message().contains("64 levels"), "{error}");
        }
    }

    #[test]
    fn only_headers_of_pages_have_a_size() {
        for other in [b"PAR1".as_slice(), b"", &[0x15], &[0x15, 0x80]] {
            assert_eq!(decoded_size(other), None, "{other:?}");
        }
        assert_eq!(decoded_size(&[0x15, 0, 0x15, 0x01]), Some(-1));
    }
}
