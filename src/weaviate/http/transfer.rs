//! Moves the bytes of one request and its reply, for REST and gRPC.
//!
//! A time-out means that no byte has moved in either direction. The time-out of the HTTP client would count the whole
//! upload.

use std::collections::VecDeque;
use std::convert::Infallible;
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use bytes::Bytes;
use http_body::{Frame, SizeHint};
use http_body_util::BodyExt as _;
use reqwest::{Body, RequestBuilder};
use tokio::time::{Instant, timeout};

use crate::retry::{Route, UnderWay};
use crate::sync::Mutex;
use crate::weaviate::http::text::innermost_cause;
use crate::weaviate::http::tls::TlsProblem;

/// A body is sent in pieces of this size. If it fits into one piece, the HTTP client can repeat a request that it
/// sent on a connection that was being closed.
const UPLOAD_CHUNK_BYTES: usize = 64 << 10;

/// The size from which a transfer counts as large. If a connection breaks under a smaller transfer, its size is not the
/// cause.
const LARGE_TRANSFER_BYTES: usize = 32 << 10;

/// Why a reply is missing or incomplete.
pub(in crate::weaviate) enum TransferError {
    /// No byte has moved for too long.
    Silent,
    /// The connection broke under a large transfer. A smaller one may pass.
    Cut(reqwest::Error),
    Failed(reqwest::Error),
}

pub(in crate::weaviate) struct Transfer {
    patience: Duration,
    /// The size of the request and of the reply so far.
    bytes: usize,
    /// How long the connection needed to take the request.
    pub upload_time: Duration,
    under_way: UnderWay,
}

impl Transfer {
    /// Prepares the transfer of one request and its reply. `patience` is the longest time in which no byte moves.
    pub fn new(route: Route, patience: Duration) -> Self {
        Transfer {
            patience,
            bytes: 0,
            upload_time: Duration::ZERO,
            under_way: route.begin_transfer(),
        }
    }

    /// Sends a request whose body consists of `parts`, and returns when the head of the reply has arrived.
    pub async fn send(
        &mut self,
        request: RequestBuilder,
        parts: &[Bytes],
    ) -> Result<http::Response<Body>, TransferError> {
        let began = Instant::now();
        let moved = Arc::new(Mutex::new(began));
        let length: usize = parts.iter().map(Bytes::len).sum();
        self.bytes = length;
        let request = match parts {
            [] => request,
            _ if length <= UPLOAD_CHUNK_BYTES => request.body(parts.concat()),
            _ => request.body(Body::wrap(TrackedUploadBody {
                parts: parts.iter().cloned().collect(),
                moved: moved.clone(),
                route: self.under_way.0,
            })),
        };
        let mut reply = pin!(request.send());
        loop {
            let left = self.patience.saturating_sub(moved.lock().elapsed());
            let outcome = timeout(left, &mut reply).await;
            self.upload_time = *moved.lock() - began;
            match outcome {
                Ok(Ok(reply)) => {
                    self.under_way.0.note_data();
                    return Ok(reply.into());
                }
                Ok(Err(cause)) => return Err(self.classify_transfer_error(cause)),
                Err(_) if left.is_zero() => return Err(TransferError::Silent),
                Err(_) => {}
            }
        }
    }

    /// The next piece of the reply; `None` at its end.
    pub async fn receive(
        &mut self,
        body: &mut Body,
    ) -> Result<Option<Frame<Bytes>>, TransferError> {
        let frame = timeout(self.patience, body.frame()).await;
        let frame = frame.map_err(|_| TransferError::Silent)?.transpose();
        let frame = frame.map_err(|cause| self.classify_transfer_error(cause))?;
        self.under_way.0.note_data();
        self.bytes += frame
            .as_ref()
            .and_then(Frame::data_ref)
            .map_or(0, Bytes::len);
        Ok(frame)
    }

    fn classify_transfer_error(&self, cause: reqwest::Error) -> TransferError {
        let is_refused = cause.is_connect()
            || cause.is_builder()
            || TlsProblem::of(&innermost_cause(&cause)).is_some();
        if self.bytes >= LARGE_TRANSFER_BYTES && !is_refused {
            TransferError::Cut(cause)
        } else {
            TransferError::Failed(cause)
        }
    }
}

/// A body that records when the connection last took a piece of it.
struct TrackedUploadBody {
    parts: VecDeque<Bytes>,
    moved: Arc<Mutex<Instant>>,
    route: Route,
}

impl http_body::Body for TrackedUploadBody {
    type Data = Bytes;
    type Error = Infallible;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        _: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Infallible>>> {
        *self.moved.lock() = Instant::now();
        self.route.note_data();
        let piece = match self.parts.front_mut() {
            Some(part) if part.len() > UPLOAD_CHUNK_BYTES => {
                Some(part.split_to(UPLOAD_CHUNK_BYTES))
            }
            _ => self.parts.pop_front(),
        };
        Poll::Ready(piece.map(|piece| Ok(Frame::data(piece))))
    }

    fn is_end_stream(&self) -> bool {
        self.parts.is_empty()
    }

    fn size_hint(&self) -> SizeHint {
        SizeHint::with_exact(self.parts.iter().map(|part| part.len() as u64).sum())
    }
}
