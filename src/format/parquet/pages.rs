//! The headers of pages: writes those of vectors, and refuses those that claim a huge size.
//!
//! The decoder allocates what a header says before it looks at the bytes of the page. A header is the struct
//! `PageHeader` of `parquet.thrift`, in the compact protocol of Thrift.

use std::io::{Chain, Cursor, Read as _};
use std::sync::{Arc, OnceLock};

use bytes::Bytes;
use parquet::errors::ParquetError;
use parquet::file::reader::{ChunkReader, Length};

use crate::error::{Error, Kind};

/// The longest page that is decoded. Writers end a page at about a megabyte; only long values make longer ones.
const LONGEST: i64 = 256 << 20;

/// The sizes at the start of the header of a page take at most this number of bytes.
const SIZES: u64 = 16;

/// A file whose pages are looked at before they are decoded.
pub(super) struct CheckedPages<R>(pub R, pub Oversized);

/// The size of a page that was refused. The decoder turns every error into text, so its cause is kept here.
#[derive(Clone, Default)]
pub(super) struct Oversized(Arc<OnceLock<i64>>);

impl Oversized {
    /// The error for a file of another program, whose pages may have any size without being damaged.
    pub fn explain(&self, error: Error) -> Error {
        let Some(size) = self.0.get() else {
            return error;
        };
        let message = format!(
            "a page holds {size} bytes; the limit is {} MiB",
            LONGEST >> 20
        );
        Error::new(Kind::Incompatible, message)
    }
}

impl<R: Length> Length for CheckedPages<R> {
    fn len(&self) -> u64 {
        self.0.len()
    }
}

impl<R: ChunkReader> ChunkReader for CheckedPages<R> {
    type T = Chain<Cursor<Vec<u8>>, R::T>;

    /// The decoder reads the headers of pages by this call, and their data by the other one.
    fn get_read(&self, start: u64) -> parquet::errors::Result<Self::T> {
        let (mut input, mut header) = (self.0.get_read(start)?, Vec::new());
        input.by_ref().take(SIZES).read_to_end(&mut header)?;
        match decoded_size(&header) {
            Some(size) if size > LONGEST => {
                let size = self.1.0.get_or_init(|| size);
                Err(ParquetError::General(format!(
                    "a page claims to hold {size} bytes, more than any page has"
                )))
            }
            _ => Ok(Cursor::new(header).chain(input)),
        }
    }

    fn get_bytes(&self, start: u64, length: usize) -> parquet::errors::Result<Bytes> {
        self.0.get_bytes(start, length)
    }
}

/// Starts a field of type i32 whose number follows that of the previous field.
const NEXT_I32: u8 = 0x15;

/// The header of an uncompressed data page of version 1 with plain values and run-length encoded levels.
pub(super) fn plain_page_header(size: i32, entries: i32) -> Vec<u8> {
    const DATA_PAGE: i32 = 0;
    const PLAIN: i32 = 0;
    const RLE: i32 = 3;
    /// Starts the struct `data_page_header`, two fields after the stored size.
    const DATA_PAGE_HEADER: u8 = 0x2c;
    const END_OF_STRUCT: u8 = 0;
    let mut header = Vec::new();
    push_fields(&mut header, &[DATA_PAGE, size, size]);
    header.push(DATA_PAGE_HEADER);
    push_fields(&mut header, &[entries, PLAIN, RLE, RLE]);
    header.extend([END_OF_STRUCT; 2]);
    header
}

/// Appends consecutive fields whose values are not negative.
fn push_fields(out: &mut Vec<u8>, values: &[i32]) {
    for value in values {
        out.push(NEXT_I32);
        push_varint(out, u64::from(value.unsigned_abs()) << 1);
    }
}

/// Appends a number of variable length without a sign.
pub(super) fn push_varint(out: &mut Vec<u8>, mut number: u64) {
    while number >= 0x80 {
        out.push(number as u8 | 0x80);
        number >>= 7;
    }
    out.push(number as u8);
}

/// What the header of a page says about its size once it is decoded; `None` if the bytes are no such header.
///
/// Its first fields are two numbers: the type of the page and this size.
fn decoded_size(header: &[u8]) -> Option<i64> {
    let rest = header.strip_prefix(&[NEXT_I32])?;
    let (_, rest) = number(rest)?;
    let rest = rest.strip_prefix(&[NEXT_I32])?;
    number(rest).map(|(size, _)| size)
}

/// A number of variable length, its sign in the lowest bit, and what follows it.
fn number(bytes: &[u8]) -> Option<(i64, &[u8])> {
    varint(bytes).map(|(bits, rest)| ((bits >> 1) ^ -(bits & 1), rest))
}

/// A number of variable length without a sign, and what follows it.
pub(super) fn varint(bytes: &[u8]) -> Option<(i64, &[u8])> {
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
    use crate::format::parquet::{ColumnNames, ForeignReader};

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
        let mut reader = ForeignReader::open(bomb(), &ColumnNames::default()).expect("a file");
        let error = reader.next_line().expect_err("no such page");
        assert!(error.message().contains("2147483647 bytes"), "{error}");
        assert_eq!(error.kind(), Kind::Incompatible);
    }

    #[test]
    fn only_headers_of_pages_have_a_size() {
        for other in [
            b"PAR1".as_slice(),
            b"",
            &[0x15],
            &[0x15, 0x04, 0x19, 0x1c],
            &[0x15, 0x80],
        ] {
            assert_eq!(decoded_size(other), None, "{other:?}");
        }
        assert_eq!(decoded_size(&[0x15, 0, 0x15, 0x01]), Some(-1));
    }
}
