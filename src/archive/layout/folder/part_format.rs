//! The format of the parts in a folder.

use crate::archive::header::Header;
use crate::archive::layout::{Encoder, UnitReader};
use crate::error::Result;
use crate::format::Codec;
use crate::pipe::{Buffer, Buffers};

/// Converts objects to the bytes of a file, and back.
///
/// If the format has a schema, it is derived from the definition in the header. The header of an archive never changes,
/// so all parts have the same schema.
pub(crate) trait PartFormat: Send + Sync {
    /// The format's name on the command line and in the header.
    fn name(&self) -> &'static str;

    /// The compression of the parts.
    fn codec(&self) -> Codec;

    /// The subfolder with the parts.
    fn folder(&self) -> &'static str;

    /// The file extension of a part, with its dot.
    fn extension(&self) -> String;

    /// The format within the encryption, if parts are encrypted.
    fn unencrypted_format(&self) -> Option<&dyn PartFormat> {
        None
    }

    /// An encoder for parts that are full at `part_bytes`. A part without objects must be readable.
    fn encoder(&self, header: &Header, part_bytes: u64) -> Result<Box<dyn Encoder>>;

    /// Creates a reader for the objects in the `stored` bytes of a part.
    fn reader(
        &self,
        header: &Header,
        stored: Buffer,
        buffers: &Buffers,
    ) -> Result<Box<dyn UnitReader>>;

    /// Like [`PartFormat::reader`], for a part that somebody edited. Objects that name another collection than the
    /// header are returned as unreadable.
    fn reader_for_edited_part(
        &self,
        header: &Header,
        stored: Buffer,
        buffers: &Buffers,
    ) -> Result<Box<dyn UnitReader>> {
        self.reader(header, stored, buffers)
    }
}
