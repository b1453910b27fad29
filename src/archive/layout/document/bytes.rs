//! The bytes of a document: `H F0 (C F1)… T S`, which plain tools decompress to one valid JSON text.
//!
//! H, C and S are stored uncompressed, so that their lengths are known in advance. Each F is a compressed frame with a
//! run of lines. T closes the array and holds the table of contents; S holds the offset of T and the seal. This module
//! formats and parses these pieces; other modules handle files.

use std::borrow::Cow;
use std::io::{BufRead, BufReader};

use crate::archive::header::{self, Header, sealed_flag};
use crate::archive::trailer::{
    MAX_TRAILER_BYTES, Trailer, broken_seal_error, compute_seal_hash, damaged_or_edited_error, hex,
};
use crate::error::{Error, IoContext as _, Kind, Result};
use crate::format::{Codec, Decoder, Scanner, damaged, decode_exact, none_if_malformed};
use crate::model::Definition;
use crate::printed;
use crate::storage::{Handle, Storage, Stream};

const START_OF_OBJECTS: &str = r#","objects":["#;
const END_OF_OBJECTS: &str = "\n],\n";

/// The stored bytes of the document's header (H).
pub(crate) fn encode_header(codec: Codec, header: &Header, is_sealed: bool) -> Vec<u8> {
    codec.stored((header.to_unclosed_json(is_sealed) + START_OF_OBJECTS).as_bytes())
}

/// The stored bytes of the table of contents (T) and the seal member (S) for a document whose frames end at `end`, and
/// the seal.
pub(crate) fn encode_trailer_and_seal(
    codec: Codec,
    head: &[u8],
    trailer: &Trailer,
    end: u64,
) -> Result<(Vec<u8>, [u8; 32])> {
    // The text grows with the tenants, so it is not copied.
    let mut text = trailer.to_json_without_braces()?;
    text.insert_str(0, END_OF_OBJECTS);
    let contents = match codec {
        Codec::None => text.into_bytes(),
        _ => codec.compress(text.as_bytes())?,
    };
    let seal = compute_seal_hash(&[head], &trailer.integrity.frames, &contents);
    let mut tail = contents;
    tail.extend_from_slice(&codec.stored(seal_text(end, &seal).as_bytes()));
    Ok((tail, seal))
}

fn seal_text(offset: u64, seal: &[u8; 32]) -> String {
    let seal = hex(seal);
    format!(",\"seal\":{{\"contents\":{offset:<20},\"blake3\":\"{seal}\"}}}}\n")
}

/// The header of a document, as read.
pub(crate) struct DocumentHeader {
    pub(crate) codec: Codec,
    pub(crate) header: Header,
    pub(crate) is_sealed: bool,
    pub(crate) stored: Vec<u8>,
}

/// Reads the document's header (H). `None` if the file does not start like one of our documents.
pub(crate) fn read_document_header(
    storage: &dyn Storage,
    key: &str,
) -> Result<Option<DocumentHeader>> {
    let codec = detect_codec(storage, key)?;
    let input = BufReader::with_capacity(64 << 10, Stream::new(storage.read(key)?));
    let Some((metadata, schema)) = read_metadata_and_schema(codec, input)? else {
        return Ok(None);
    };
    let Some(is_sealed) = sealed_flag(&metadata) else {
        return Ok(None);
    };
    let definition =
        Definition::parse(schema).map_err(|error| error.with_kind(Kind::Difference))?;
    let header = Header::parse(&metadata, definition)?;
    let written = &header.options.compression;
    if Codec::parse(written).is_ok_and(|written| written != codec) {
        return Err(recompressed_error(written, codec));
    }
    let stored = encode_header(codec, &header, is_sealed);
    let mut found = vec![0; stored.len()];
    storage.read(key)?.read_exact_at(&mut found, 0)?;
    if found != stored {
        return Err(damaged("the header is damaged or was edited"));
    }
    Ok(Some(DocumentHeader {
        codec,
        header,
        is_sealed,
        stored,
    }))
}

/// The error for an archive that another program has compressed or decompressed. Its text may be intact, but the
/// checksums are those of other bytes.
fn recompressed_error(written: &str, found: Codec) -> Error {
    damaged(format!(
            "the archive was written with the compression `{written}` and now has `{}`: its checksums no longer apply",
            found.name()
        ),
    )
    .with_hint(format!(
        "use the original file, or run `{}` to check the objects and write new checksums",
        printed::verify_reseal()
    ))
}

/// The maximum number of bytes that are read to recover a damaged header.
const MAX_HEADER_RECOVERY_BYTES: usize = 16 << 20;
/// The number of bytes that are read first to recover a header. Most headers are shorter.
const USUAL_HEADER_BYTES: usize = 256 << 10;

/// Reads the initial header of an unfinished document, even if a power failure damaged the write that completed it: the
/// overwritten fields are reset before parsing. The caller knows the header's hash.
pub(crate) fn recover_header(storage: &dyn Storage, key: &str) -> Result<Option<Header>> {
    let codec = detect_codec(storage, key)?;
    let handle = storage.read(key)?;
    let within = |most: usize| -> Result<_> {
        let mut start = vec![0; handle.length()?.min(most as u64) as usize];
        handle.read_exact_at(&mut start, 0)?;
        // A long header has several blocks. Resetting a field that lies in two of them would damage an intact header.
        let intact =
            read_metadata_and_schema(codec, start.as_slice())?.and_then(|(metadata, schema)| {
                let mut metadata = metadata.into_bytes();
                header::reset_final_fields(&mut metadata);
                let metadata = String::from_utf8(metadata).ok()?;
                sealed_flag(&metadata).map(|_| (metadata, schema))
            });
        if intact.is_some() {
            return Ok(intact);
        }
        header::reset_final_fields(&mut start);
        read_metadata_and_schema(codec, start.as_slice())
    };
    let mut heads = [USUAL_HEADER_BYTES, MAX_HEADER_RECOVERY_BYTES]
        .into_iter()
        .map(within);
    let Some((metadata, schema)) = heads.find_map(Result::transpose).transpose()? else {
        return Ok(None);
    };
    let definition =
        Definition::parse(schema).map_err(|error| error.with_kind(Kind::Difference))?;
    sealed_flag(&metadata)
        .map(|_| Header::parse(&metadata, definition))
        .transpose()
}

/// The codec of a file, recognised by its first bytes.
pub(crate) fn detect_codec(storage: &dyn Storage, key: &str) -> Result<Codec> {
    let mut start = [0; 4];
    let handle = storage.read(key)?;
    let read = handle.read_at(&mut start, 0);
    let count = read.doing(|| format!("cannot read `{}`", storage.path(key).display()))?;
    Ok(Codec::recognise(&start[..count]))
}

/// The texts of the metadata and the schema; `None` if the input does not begin with them.
fn read_metadata_and_schema(codec: Codec, input: impl BufRead) -> Result<Option<(String, String)>> {
    let mut scanner = Scanner::new(Decoder::new(codec, input)?);
    let mut member = |before: u8, name: &str| -> Result<Option<String>> {
        scanner.byte(before)?;
        // Checks the name first: a value after another name may be very long.
        if scanner.peek()? != Some(b'"') || scanner.text()? != name {
            return Ok(None);
        }
        scanner.byte(b':')?;
        (scanner.peek()? == Some(b'{'))
            .then(|| scanner.text())
            .transpose()
    };
    let Some(metadata) = none_if_malformed(member(b'{', "\"metadata\""))?.flatten() else {
        return Ok(None);
    };
    let schema = none_if_malformed(member(b',', "\"schema\""))?.flatten();
    Ok(schema.map(|schema| (metadata, schema)))
}

/// The end of a document, parsed and checked: the table of contents (T) and the seal (S).
pub(crate) struct TrailerAndSeal {
    pub(crate) trailer: Trailer,
    pub(crate) seal: [u8; 32],
}

/// Reads the seal from the end of the file, then the table of contents. Checks the seal, and that the frames fill the
/// space between the header and the table of contents.
pub(crate) fn read_trailer_and_seal(
    handle: &dyn Handle,
    opening: &DocumentHeader,
) -> Result<TrailerAndSeal> {
    let codec = opening.codec;
    let seal_length = codec.stored_length(seal_text(0, &[0; 32]).len()) as u64;
    let length = handle.length()?;
    let seal_at = length.checked_sub(seal_length).ok_or_else(unsealed_error)?;
    let stored = read(handle, seal_at, seal_length)?;
    let (offset, said) = parse_seal(codec, &stored).ok_or_else(unsealed_error)?;
    let contents_length = seal_at
        .checked_sub(offset)
        .filter(|length| *length <= MAX_TRAILER_BYTES as u64);
    let contents = read(handle, offset, contents_length.ok_or_else(unsealed_error)?)?;
    let trailer = parse_stored_trailer(codec, &contents)?;
    if compute_seal_hash(&[&opening.stored], &trailer.integrity.frames, &contents) != said {
        return Err(broken_seal_error());
    }
    check_contiguity(&trailer, opening.stored.len() as u64, offset)?;
    Ok(TrailerAndSeal {
        trailer,
        seal: said,
    })
}

fn read(handle: &dyn Handle, offset: u64, length: u64) -> Result<Vec<u8>> {
    let mut bytes = short_lived_buffer(length as usize);
    handle.read_exact_at(&mut bytes, offset)?;
    Ok(bytes)
}

/// A zeroed buffer whose memory returns to the system when it is dropped, if it is large.
///
/// Once glibc has freed a block of up to 32 MiB, it keeps all smaller blocks, and twice as much free memory in each
/// arena. With the table of contents of 100,000 tenants, that costs a job about 40 MB. So a large buffer reserves more
/// than 32 MiB, of which the unused part takes no memory.
fn short_lived_buffer(length: usize) -> Vec<u8> {
    const LARGE_BUFFER_BYTES: usize = 8 << 20;
    // glibc maps a block of this size separately, and so returns it to the system when it is freed.
    const GLIBC_MMAP_ALLOCATION_BYTES: usize = 33 << 20;
    let reserved = if length > LARGE_BUFFER_BYTES {
        GLIBC_MMAP_ALLOCATION_BYTES
    } else {
        0
    };
    let mut bytes = vec![0; length.max(reserved)];
    bytes.truncate(length);
    bytes
}

/// Parses the seal member (S) into the offset of the table of contents and the seal. `None` unless the bytes are
/// exactly what this program would write.
fn parse_seal(codec: Codec, stored: &[u8]) -> Option<(u64, [u8; 32])> {
    let text = String::from_utf8(decode_exact(codec, stored, 1024).ok()?).ok()?;
    let inner = text.strip_prefix(",\"seal\":")?.strip_suffix("}\n")?;
    let found: serde_json::Value = serde_json::from_str(inner).ok()?;
    let offset = found.get("contents")?.as_u64()?;
    let seal = *blake3::Hash::from_hex(found.get("blake3")?.as_str()?)
        .ok()?
        .as_bytes();
    (codec.stored(seal_text(offset, &seal).as_bytes()) == stored).then_some((offset, seal))
}

fn parse_stored_trailer(codec: Codec, stored: &[u8]) -> Result<Trailer> {
    let text = match codec {
        Codec::None => Cow::Borrowed(stored),
        _ => Cow::Owned(decode_exact(codec, stored, MAX_TRAILER_BYTES)?),
    };
    let members = text.strip_prefix(END_OF_OBJECTS.as_bytes());
    Trailer::parse_json_without_braces(members.ok_or_else(broken_seal_error)?)
}

/// Checks that the frames follow each other without gaps from the end of the header to the start of the table of
/// contents.
fn check_contiguity(trailer: &Trailer, start: u64, end: u64) -> Result<()> {
    let mut at = start;
    for frame in &trailer.integrity.frames {
        if frame.offset != at || frame.length == 0 {
            return Err(broken_seal_error());
        }
        at = at.checked_add(frame.length).ok_or_else(broken_seal_error)?;
    }
    if at == end && trailer.objects_in_frames() == trailer.object_count {
        Ok(())
    } else {
        Err(broken_seal_error())
    }
}

fn unsealed_error() -> Error {
    damaged_or_edited_error(
        "the archive has no checksum at its end: it is unfinished, truncated or was edited",
    )
}
