//! Compresses requests and replies while the link is the limit.
//!
//! The server encodes a whole message before it sends the first byte, so the speed of a reply's body is that of the link.
//! It compresses a reply if the request names an encoding, even if the request itself is not compressed (1.27 to 1.40).
//! The speed of a request shows in how long flow control holds it back, which does not include the work of the server.

use std::io::Read as _;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use bytes::Bytes;
use flate2::Compression;
use flate2::bufread::{GzDecoder, GzEncoder};
use tonic::{Code, Status};

use crate::pipe::Buffers;

/// The header that names the encoding of messages.
pub(super) const ENCODING_HEADER: &str = "grpc-encoding";
/// Below this speed of one reply, gzip saves far more time than it costs the server.
const SLOW_BYTES_PER_SECOND: f64 = 1_500_000.0;
/// The number of parallel requests that [`SLOW_BYTES_PER_SECOND`] assumes. With more requests, each gets less of the
/// same link, so its measured speed is scaled up.
const USUAL_PARALLEL_REQUESTS: usize = 3;
/// The minimum size of a reply whose speed is measured, and of a request that can prove a fast link. Smaller ones say
/// nothing about the speed.
const MIN_MEASURED_BYTES: usize = 32 << 10;
/// The minimum delay of a request that can show a slow link. A request that is held back for a shorter time may only
/// have waited for a processor.
const MIN_MEASURED_DELAY: Duration = Duration::from_millis(400);
/// The gzip level of requests. The fastest level makes vectors larger.
const GZIP_LEVEL: Compression = Compression::new(3);

/// Decides whether gRPC messages are compressed, from the measured speed of the link to the server. Clones share the
/// measurements.
#[derive(Clone, Default)]
pub(super) struct AdaptiveCompression(Arc<AdaptiveCompressionState>);

#[derive(Default)]
struct AdaptiveCompressionState {
    has_slow_replies: AtomicBool,
    has_slow_requests: AtomicBool,
    refuses_gzip: AtomicBool,
    /// Counts the unanswered requests: each holds a clone.
    requests: Arc<()>,
}

fn is_slow(bytes: usize, took: Duration) -> bool {
    (bytes as f64) < took.as_secs_f64() * SLOW_BYTES_PER_SECOND
}

impl AdaptiveCompression {
    fn is_gzip_useful(&self, is_slow: &AtomicBool) -> bool {
        is_slow.load(Ordering::Relaxed) && !self.0.refuses_gzip.load(Ordering::Relaxed)
    }

    pub fn wants_compressed_replies(&self) -> bool {
        self.is_gzip_useful(&self.0.has_slow_replies)
    }

    /// Records how long the body of a reply took, to learn the speed of the link.
    pub fn record_reply_speed(&self, bytes: usize, took: Duration) {
        if bytes >= MIN_MEASURED_BYTES {
            self.0
                .has_slow_replies
                .store(is_slow(bytes, took), Ordering::Relaxed);
        }
    }

    /// Counts a request as unanswered until the result is dropped.
    pub fn track_request_in_flight(&self) -> Arc<()> {
        self.0.requests.clone()
    }

    /// Records how long a request took, to learn the speed of the link. Buffers may take one at once, so only a quick
    /// answer proves a fast link.
    pub fn record_request_speed(
        &self,
        bytes: usize,
        held_back: Duration,
        answered: Option<Duration>,
    ) {
        let requests = (Arc::strong_count(&self.0.requests) - 1).max(USUAL_PARALLEL_REQUESTS);
        let is_slow = |took| {
            is_slow(
                bytes.saturating_mul(requests) / USUAL_PARALLEL_REQUESTS,
                took,
            )
        };
        if held_back >= MIN_MEASURED_DELAY && is_slow(held_back) {
            self.0.has_slow_requests.store(true, Ordering::Relaxed);
        } else if bytes >= MIN_MEASURED_BYTES && answered.is_some_and(|took| !is_slow(took)) {
            self.0.has_slow_requests.store(false, Ordering::Relaxed);
        }
    }

    /// The compressed request, if that saves time.
    pub fn compress_if_useful(&self, message: &[u8]) -> Option<Bytes> {
        if message.len() < MIN_MEASURED_BYTES / 4 || !self.is_gzip_useful(&self.0.has_slow_requests)
        {
            return None;
        }
        let mut packed = Vec::new();
        GzEncoder::new(message, GZIP_LEVEL)
            .read_to_end(&mut packed)
            .ok()?;
        (packed.len() < message.len()).then(|| packed.into())
    }

    /// True if this status refuses compression, which is then not used any more.
    pub fn note_gzip_refusal(&self, status: &Status) -> bool {
        let is_refusal = matches!(status.code(), Code::Unimplemented | Code::Internal)
            && status.message().contains("compress");
        self.0.refuses_gzip.fetch_or(is_refusal, Ordering::Relaxed);
        is_refusal
    }
}

/// Decompresses the message in `packed`, which may have at most `limit` bytes.
pub(super) fn decompress_gzip(
    packed: &[u8],
    limit: usize,
    buffers: &Buffers,
) -> Result<Bytes, Status> {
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_fast_link_is_not_slow_because_many_requests_share_it() {
        for (requests, is_packed) in [(3, true), (8, false)] {
            let link = AdaptiveCompression::default();
            let _sending = vec![link.track_request_in_flight(); requests];
            link.record_request_speed(2_000_000, Duration::from_secs(2), None);
            assert_eq!(
                link.compress_if_useful(&vec![0; MIN_MEASURED_BYTES])
                    .is_some(),
                is_packed
            );
        }
    }
}
