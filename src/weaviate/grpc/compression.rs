//! Asks for compressed replies while the link is the limit.
//!
//! The server encodes a whole message before it sends the first byte, so the speed of a reply's body is that of the link.
//! It compresses a reply if the request names an encoding, even if the request itself is not compressed (1.27 to 1.40).

use std::io::Read as _;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use bytes::Bytes;
use flate2::bufread::GzDecoder;
use tonic::Status;

use crate::pipe::Buffers;

/// The header that names the encoding of messages.
pub(super) const ENCODING: &str = "grpc-encoding";
/// Below this speed of one reply, gzip saves far more time than it costs the server.
const SLOW_BYTES_PER_SECOND: f64 = 1_500_000.0;
/// Smaller replies say nothing about the speed.
const TELLING_BYTES: usize = 32 << 10;

/// Whether the last large reply was slow. Clones share it.
#[derive(Clone, Default)]
pub(super) struct Link(Arc<AtomicBool>);

impl Link {
    pub fn is_slow(&self) -> bool {
        self.0.load(Ordering::Relaxed)
    }

    pub fn carried(&self, bytes: usize, took: Duration) {
        if bytes >= TELLING_BYTES {
            let is_slow = (bytes as f64) < took.as_secs_f64() * SLOW_BYTES_PER_SECOND;
            self.0.store(is_slow, Ordering::Relaxed);
        }
    }
}

/// The message in `packed`, which may have at most `limit` bytes.
pub(super) fn unpack(packed: &[u8], limit: usize, buffers: &Buffers) -> Result<Bytes, Status> {
    let mut message = buffers.take(packed.len());
    match GzDecoder::new(packed)
        .take(limit as u64 + 1)
        .read_to_end(&mut message)
    {
        Ok(length) if length <= limit => Ok(message.share()),
        Ok(_) => Err(Status::resource_exhausted(format!(
            "message length too large: more than {limit} bytes"
        ))),
        Err(cause) => Err(Status::unavailable(format!(
            "the compressed reply is damaged: {cause}"
        ))),
    }
}
