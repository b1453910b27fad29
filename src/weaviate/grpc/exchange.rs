//! One gRPC call over HTTP/2: sends a message, and receives a message and a status.

use std::sync::Arc;
use std::time::{Duration, Instant};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD_NO_PAD;
use bytes::{BufMut, Bytes, BytesMut};
use http::header::{AUTHORIZATION, CONTENT_TYPE, HeaderMap, HeaderValue, RETRY_AFTER, TE};
use reqwest::StatusCode;
use tonic::{Code, Status};

use super::compression::{AdaptiveCompression, ENCODING_HEADER, decompress_gzip};
use super::connection::CallSize;
use super::status::{GATEWAY_STATUS_KEY, rate_limit_in};
use crate::pipe::{Buffer, Buffers};
use crate::retry::Route;
use crate::weaviate::http::abandoned::AbandonedRequests;
use crate::weaviate::http::reply::{means_timed_out, means_unavailable};
use crate::weaviate::http::text::innermost_cause;
use crate::weaviate::http::throttle::Throttle;
use crate::weaviate::http::tls::TlsProblem;
use crate::weaviate::http::transfer::{Transfer, TransferError};

/// The bytes before each message: a compression flag and the length.
const MESSAGE_PREFIX_BYTES: usize = 5;

/// The maximum memory that is reserved for a reply in advance. For a larger reply, it grows while the data arrives.
const MAX_RESERVED_BYTES: usize = 16 << 20;

/// The settings of one gRPC call: everything except its message.
pub(super) struct GrpcCallSettings {
    pub http: Arc<reqwest::Client>,
    /// The number of the connection that the call uses.
    pub line: u64,
    pub size: CallSize,
    /// The longest time in which no byte moves.
    pub patience: Duration,
    pub url: String,
    pub key: Option<String>,
    /// The maximum size of the reply, in bytes.
    pub limit: usize,
    pub buffers: Buffers,
    pub link: AdaptiveCompression,
    pub throttle: Arc<Throttle>,
    pub abandoned: Arc<AbandonedRequests>,
}

impl GrpcCallSettings {
    /// Sends a message at the pace that the server allows, and returns the message of the reply.
    pub async fn send_throttled(&self, message: Bytes) -> Result<Bytes, Status> {
        let pass = self.throttle.enter().await;
        let answer = self.send_with_optional_gzip(message).await;
        pass.release_and_adjust_throttle(answer.as_ref().err().and_then(rate_limit_in));
        answer
    }

    async fn send_with_optional_gzip(&self, message: Bytes) -> Result<Bytes, Status> {
        let packed = self.link.compress_if_useful(&message);
        if packed.is_some() || self.link.wants_compressed_replies() {
            let body = packed.map_or_else(
                || with_message_prefix(message.clone(), false),
                |it| with_message_prefix(it, true),
            );
            match self.exchange(body, true).await {
                Err(status) if self.link.note_gzip_refusal(&status) => {}
                answer => return answer,
            }
        }
        self.exchange(with_message_prefix(message, false), false)
            .await
    }

    async fn exchange(&self, body: [Bytes; 2], with_gzip: bool) -> Result<Bytes, Status> {
        let mut request = self
            .http
            .post(&self.url)
            .header(CONTENT_TYPE, "application/grpc")
            .header(TE, "trailers");
        if with_gzip {
            request = request
                .header(ENCODING_HEADER, "gzip")
                .header("grpc-accept-encoding", "gzip");
        }
        if let Some(key) = &self.key {
            let mut value = HeaderValue::from_str(&format!("Bearer {key}")).map_err(|_| {
                Status::unauthenticated("the key holds characters that cannot be sent")
            })?;
            value.set_sensitive(true);
            request = request.header(AUTHORIZATION, value);
        }

        let mut transfer = Transfer::new(Route::Grpc, self.patience);
        let began = Instant::now();
        let _sending = self.link.track_request_in_flight();
        let response = transfer.send(request, &body).await;
        let answered = response.is_ok().then(|| began.elapsed());
        self.link
            .record_request_speed(body[1].len(), transfer.upload_time, answered);

        let (head, mut body) = response.map_err(connection_error_status)?.into_parts();
        // A refusal has no message; its status is in the headers.
        if let Some(refusal) =
            status_from_headers(&head.headers).filter(|status| status.code() != Code::Ok)
        {
            return Err(refusal);
        }
        if head.status != StatusCode::OK || !is_grpc(&head.headers) {
            return Err(status_from_http_reply(head.status, &head.headers));
        }

        let mut reply = ReplyAssembler::new(self.limit, &self.buffers);
        reply.may_be_packed = head
            .headers
            .get(ENCODING_HEADER)
            .is_some_and(|it| it == "gzip");
        let began = Instant::now();
        let mut trailers = HeaderMap::new();
        while let Some(frame) = transfer
            .receive(&mut body)
            .await
            .map_err(connection_error_status)?
        {
            match frame.into_data() {
                Ok(data) => reply.add(&data)?,
                Err(frame) => trailers.extend(frame.into_trailers().unwrap_or_default()),
            }
        }
        let arrived = reply.message.as_ref().map_or(0, |(bytes, _)| bytes.len());
        self.link.record_reply_speed(arrived, began.elapsed());

        match status_from_headers(&trailers) {
            Some(status) if status.code() == Code::Ok => reply.message(),
            Some(refusal) => Err(refusal),
            None => Err(Status::unavailable("the reply ended without a status")),
        }
    }
}

fn with_message_prefix(message: Bytes, is_packed: bool) -> [Bytes; 2] {
    let mut prefix = BytesMut::with_capacity(MESSAGE_PREFIX_BYTES);
    prefix.put_u8(is_packed.into());
    prefix.put_u32(message.len() as u32);
    [prefix.freeze(), message]
}

/// The status in headers or trailers. Details that cannot be decoded are removed, because tonic would panic on them.
fn status_from_headers(headers: &HeaderMap) -> Option<Status> {
    const DETAILS: &str = "grpc-status-details-bin";
    let Some(details) = headers.get(DETAILS) else {
        return Status::from_header_map(headers);
    };
    let mut others = headers.clone();
    others.remove(DETAILS);
    let status = Status::from_header_map(&others)?;
    let details = details.to_str().unwrap_or_default().trim_end_matches('=');
    let details = STANDARD_NO_PAD.decode(details).unwrap_or_default();
    Some(Status::with_details(
        status.code(),
        status.message(),
        details.into(),
    ))
}

fn is_grpc(headers: &HeaderMap) -> bool {
    let kind = headers.get(CONTENT_TYPE).map(HeaderValue::as_bytes);
    kind.is_some_and(|kind| kind.starts_with(b"application/grpc"))
}

/// The gRPC status for a reply from a proxy, according to the table in the gRPC protocol.
fn status_from_http_reply(status: StatusCode, headers: &HeaderMap) -> Status {
    let code = match status.as_u16() {
        400 => Code::Internal,
        401 => Code::Unauthenticated,
        403 => Code::PermissionDenied,
        404 => Code::Unimplemented,
        413 => {
            return Status::resource_exhausted(format!(
                "message length too large: a proxy returned {status}"
            ));
        }
        code if means_timed_out(code) => Code::DeadlineExceeded,
        code if means_unavailable(code) => Code::Unavailable,
        _ => Code::Unknown,
    };
    let mut answer = Status::new(code, format!("returned {status} without a gRPC status"));
    answer
        .metadata_mut()
        .insert(GATEWAY_STATUS_KEY, status.as_u16().into());
    let asked = headers
        .get(RETRY_AFTER)
        .and_then(|asked| asked.to_str().ok());
    if let Some(Ok(asked)) = asked.map(str::parse) {
        answer.metadata_mut().insert("retry-after", asked);
    }
    answer
}

/// The status for a proxy's reply with this HTTP status.
#[cfg(test)]
pub(in crate::weaviate) fn status_from_proxy_reply(status: u16) -> Status {
    let status = StatusCode::from_u16(status).expect("a status");
    status_from_http_reply(status, &HeaderMap::new())
}

/// The gRPC status for a lost reply. Connection errors are transient, except for a refusal by TLS.
fn connection_error_status(why: TransferError) -> Status {
    let cause = match why {
        TransferError::Silent => return Status::deadline_exceeded("timed out"),
        TransferError::Cut(cause) => return Status::deadline_exceeded(innermost_cause(&cause)),
        TransferError::Failed(cause) => cause,
    };
    match (cause.is_timeout(), cause.is_connect()) {
        (true, true) => return Status::unavailable("timed out"),
        (true, false) => return Status::deadline_exceeded("timed out"),
        (false, _) => {}
    }
    let why = innermost_cause(&cause);
    match TlsProblem::of(&why) {
        Some(trouble) => Status::failed_precondition(trouble.describe(&why)),
        None => Status::unavailable(why),
    }
}

/// Collects the pieces of a gRPC reply until its message is complete.
struct ReplyAssembler<'a> {
    limit: usize,
    buffers: &'a Buffers,
    prefix: Vec<u8>,
    may_be_packed: bool,
    /// The bytes that have arrived and the total length, after the prefix was read.
    message: Option<(Buffer, usize)>,
}

impl<'a> ReplyAssembler<'a> {
    fn new(limit: usize, buffers: &'a Buffers) -> Self {
        ReplyAssembler {
            limit,
            buffers,
            prefix: Vec::with_capacity(MESSAGE_PREFIX_BYTES),
            may_be_packed: false,
            message: None,
        }
    }

    fn add(&mut self, mut data: &[u8]) -> Result<(), Status> {
        if self.message.is_none() {
            let (prefix, rest) =
                data.split_at(data.len().min(MESSAGE_PREFIX_BYTES - self.prefix.len()));
            self.prefix.extend_from_slice(prefix);
            data = rest;
            if let [flag, a, b, c, d] = self.prefix[..] {
                self.message =
                    Some(self.allocate_message_buffer(flag, u32::from_be_bytes([a, b, c, d]))?);
            }
        }
        match &mut self.message {
            Some((buffer, length)) if data.len() <= *length - buffer.len() => {
                buffer.extend_from_slice(data);
                Ok(())
            }
            Some(_) => Err(Status::internal("the reply is longer than announced")),
            None => Ok(()),
        }
    }

    fn allocate_message_buffer(&self, flag: u8, length: u32) -> Result<(Buffer, usize), Status> {
        if flag > u8::from(self.may_be_packed) {
            return Err(Status::internal(
                "the reply is compressed, although this was not requested",
            ));
        }
        match usize::try_from(length) {
            // Memory is allocated only for bytes that have arrived.
            Ok(length) if length <= self.limit => {
                Ok((self.buffers.take(length.min(MAX_RESERVED_BYTES)), length))
            }
            _ => Err(Status::resource_exhausted(format!(
                "message length too large: {length} bytes, at most {}",
                self.limit
            ))),
        }
    }

    /// The complete message; an incomplete one is an error.
    fn message(self) -> Result<Bytes, Status> {
        match self.message {
            Some((buffer, length)) if buffer.len() == length => match self.prefix.first() {
                Some(1) => decompress_gzip(&buffer, self.limit, self.buffers),
                _ => Ok(buffer.share()),
            },
            _ => Err(Status::unavailable("the reply ended too early")),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Reads a reply that arrives in these pieces, with a limit of 9 bytes.
    fn read(pieces: &[&[u8]]) -> Result<Bytes, Code> {
        let buffers = Buffers::default();
        let mut reply = ReplyAssembler::new(9, &buffers);
        let added = pieces.iter().try_for_each(|piece| reply.add(piece));
        added
            .and_then(|()| reply.message())
            .map_err(|status| status.code())
    }

    #[test]
    fn a_message_is_read_in_pieces_of_any_size() {
        let bytes = b"\0\0\0\0\x04four";
        for cut in 0..=bytes.len() {
            let (one, two) = bytes.split_at(cut);
            assert_eq!(read(&[one, two]).unwrap(), &b"four"[..], "cut at {cut}");
        }
        assert_eq!(read(&[b"\0\0\0\0\0"]).unwrap(), &b""[..]);
    }

    #[test]
    fn a_reply_without_a_complete_message_is_an_error() {
        for (pieces, code) in [
            (&[&b""[..]][..], Code::Unavailable),
            (&[b"\0\0\0\0"], Code::Unavailable),
            (&[b"\0\0\0\0\x04fou"], Code::Unavailable),
            (&[b"\0\0\0\0\x04fours"], Code::Internal),
            (&[b"\0\0\0\0\x04four", b"\0\0\0\0\x04four"], Code::Internal),
            (&[b"\x01\0\0\0\x04four"], Code::Internal),
            (&[b"\0\0\0\0\x0a"], Code::ResourceExhausted),
            (&[b"\0\xff\xff\xff\xff"], Code::ResourceExhausted),
        ] {
            assert_eq!(read(pieces), Err(code), "{pieces:?}");
        }
    }

    #[test]
    fn memory_for_a_long_reply_grows_while_it_arrives() {
        let buffers = Buffers::default();
        let mut reply = ReplyAssembler::new(256 << 20, &buffers);
        let mut prefix = vec![0];
        prefix.extend(((256 << 20) as u32).to_be_bytes());
        reply.add(&prefix).unwrap();
        let (buffer, length) = reply.message.unwrap();
        assert_eq!(length, 256 << 20);
        assert!(
            buffer.capacity() < 2 * MAX_RESERVED_BYTES,
            "{}",
            buffer.capacity()
        );
    }

    #[test]
    fn a_message_is_sent_after_its_prefix() {
        for length in [0, 7, 70_000] {
            let sent = with_message_prefix(vec![7; length].into(), false).concat();
            assert_eq!(sent[0], 0);
            assert_eq!(sent[1..5], (length as u32).to_be_bytes());
            assert_eq!(sent[5..], vec![7; length]);
        }
    }

    #[test]
    fn details_are_decoded_with_and_without_padding_and_dropped_if_invalid() {
        for (text, details) in [
            ("eA==", &b"x"[..]),
            ("eA", b"x"),
            ("", b""),
            ("not base64", b""),
            ("eB", b""),
        ] {
            let mut headers = HeaderMap::new();
            headers.insert("grpc-status", 8.into());
            headers.insert("grpc-message", "limit%20reached".parse().unwrap());
            headers.insert("grpc-status-details-bin", text.parse().unwrap());
            let status = status_from_headers(&headers).unwrap();
            assert_eq!(status.code(), Code::ResourceExhausted);
            assert_eq!(status.message(), "limit reached");
            assert_eq!(status.details(), details, "{text}");
        }
        assert!(status_from_headers(&HeaderMap::new()).is_none());
    }

    #[test]
    fn replies_of_a_proxy_are_converted_as_the_protocol_defines() {
        for (status, code) in [
            (401, Code::Unauthenticated),
            (404, Code::Unimplemented),
            (503, Code::Unavailable),
            (521, Code::Unavailable),
            (530, Code::Unavailable),
            (504, Code::DeadlineExceeded),
            (524, Code::DeadlineExceeded),
            (525, Code::Unknown),
            (301, Code::Unknown),
        ] {
            let status = StatusCode::from_u16(status).unwrap();
            let headers = HeaderMap::from_iter([(RETRY_AFTER, HeaderValue::from_static("7"))]);
            let answer = status_from_http_reply(status, &headers);
            assert_eq!(answer.code(), code, "{status}");
            assert_eq!(answer.metadata().get("retry-after").unwrap(), "7");
        }
        for (kind, is) in [
            ("application/grpc", true),
            ("application/grpc+proto", true),
            ("text/html", false),
        ] {
            let headers = HeaderMap::from_iter([(CONTENT_TYPE, kind.parse().unwrap())]);
            assert_eq!(is_grpc(&headers), is, "{kind}");
        }
        assert!(!is_grpc(&HeaderMap::new()));
    }

    #[test]
    fn memory_is_allocated_for_received_bytes_and_not_for_the_announced_length() {
        let buffers = Buffers::default();
        let mut reply = ReplyAssembler::new(usize::MAX, &buffers);
        reply.add(b"\0\xff\xff\xff\xff").unwrap();
        let (buffer, length) = reply.message.as_ref().unwrap();
        assert_eq!(*length, u32::MAX as usize);
        assert!(
            buffer.capacity() <= 2 * MAX_RESERVED_BYTES,
            "{}",
            buffer.capacity()
        );
    }

    /// Reads the input as a reply in two pieces, and its lines as trailers.
    fn read_reply(input: &[u8]) -> bool {
        let names = [
            "grpc-status",
            "grpc-message",
            "grpc-status-details-bin",
            "retry-after",
        ];
        let mut headers = HeaderMap::new();
        for (name, line) in names.into_iter().zip(input.split(|byte| *byte == b'\n')) {
            if let Ok(value) = HeaderValue::from_bytes(line) {
                headers.insert(name, value);
            }
        }
        let _ = status_from_http_reply(StatusCode::BAD_GATEWAY, &headers);
        let (one, two) = input.split_at(input.len() / 2);
        assert_eq!(read(&[one, two]), read(&[input]));
        read(&[input]).is_ok()
            | status_from_headers(&headers).is_some_and(|it| it.code() != Code::Unknown)
    }

    crate::fuzz::fuzz!(
        frames_and_trailers,
        ["\0\0\0\0\x04four", "8\na%20limit\nCAg=\n120"],
        read_reply
    );
}
