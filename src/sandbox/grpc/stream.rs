//! BatchStream: a call that receives batch after batch.
//!
//! Faults and the log see the opening as one request, and each batch as a further request whose path ends in `/data`.
//! `backoff` is never sent. The mode is not checked, because the real server does not check it when a stream is
//! opened.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use axum::body::{Body, Bytes};
use axum::http::Response;
use bytes::{Buf as _, BytesMut};
use futures_util::stream;
use http_body::Body as _;
use prost::Message as _;
use tonic::Status;

use super::frame::{self, HEAD, Piece, announced, framed};
use super::service::decode;
use super::status::scripted;
use crate::sandbox::grpc::calls::batch;
use crate::sandbox::grpc::messages::stream::{
    Acks, BatchStreamReply, BatchStreamRequest, Batches, Named, Results, Said, StreamError,
    StreamMessage, Success,
};
use crate::sandbox::server::call::Exchange;
use crate::sandbox::server::delivery::Delivery;
use crate::sandbox::server::fault_plan::{FaultPlan, Instead};
use crate::sandbox::server::listener::Shared;
use crate::sandbox::server::wire::ConnectionCutter;

/// The path of the call.
pub(super) const PATH: &str = "/weaviate.v1.Weaviate/BatchStream";
const DATA: &str = "/weaviate.v1.Weaviate/BatchStream/data";

/// Opens the call. The response lasts until the client stops sending.
pub(super) fn open(
    shared: Arc<Shared>,
    cutter: ConnectionCutter,
    authorization: Option<&str>,
    body: Body,
) -> Result<Response<Body>, Status> {
    shared
        .service
        .check_call_token(authorization)
        .map_err(Status::unauthenticated)?;
    let talk = StreamState {
        shared,
        cutter,
        body,
        buffer: BytesMut::new(),
        queue: VecDeque::new(),
        has_started: false,
        is_over: false,
    };
    let pieces = stream::unfold(talk, |mut talk| async move {
        let piece = talk.next().await?;
        Some((piece, talk))
    });
    Ok(frame::respond(pieces))
}

struct StreamState {
    shared: Arc<Shared>,
    cutter: ConnectionCutter,
    body: Body,
    buffer: BytesMut,
    /// Frames that must be sent before the next message is read.
    queue: VecDeque<Piece>,
    has_started: bool,
    is_over: bool,
}

impl StreamState {
    /// The next frame to send; `None` after the trailers.
    async fn next(&mut self) -> Option<Piece> {
        while self.queue.is_empty() && !self.is_over {
            match self.receive().await {
                Ok(Some(message)) => {
                    if let Err(status) = self.take(&message).await {
                        self.end(&status);
                    }
                }
                Ok(None) if self.has_started => self.end(&Status::ok("")),
                Ok(None) => self.end(&Status::unknown("initial stream message receive: EOF")),
                Err(status) => self.end(&status),
            }
        }
        self.queue.pop_front()
    }

    fn end(&mut self, status: &Status) {
        self.is_over = true;
        self.queue
            .push_back(Ok(http_body::Frame::trailers(frame::trailers(status))));
    }

    fn say(&mut self, said: Said) {
        let message = BatchStreamReply { said: Some(said) }.encode_to_vec();
        let piece = http_body::Frame::data(framed(&message));
        self.queue.push_back(Ok(piece));
    }

    /// The next message from the client; `None` after the client has finished sending.
    async fn receive(&mut self) -> Result<Option<Bytes>, Status> {
        loop {
            if let Some(length) = announced(&self.buffer)? {
                self.shared.service.check_size("received", length)?;
                if self.buffer.len() >= HEAD + length {
                    self.buffer.advance(HEAD);
                    return Ok(Some(self.buffer.split_to(length).freeze()));
                }
            }
            let body = &mut self.body;
            let frame =
                std::future::poll_fn(|context| std::pin::Pin::new(&mut *body).poll_frame(context));
            match frame.await {
                None => return Ok(None),
                Some(Ok(frame)) => {
                    if let Ok(data) = frame.into_data() {
                        self.buffer.extend_from_slice(&data);
                    }
                }
                Some(Err(_)) => return Err(Status::cancelled("context canceled")),
            }
        }
    }

    async fn take(&mut self, message: &[u8]) -> Result<(), Status> {
        let request: BatchStreamRequest = decode(message)?;
        match request.message {
            Some(StreamMessage::Start(())) if !self.has_started => {
                self.has_started = true;
                self.say(Said::Started(()));
                Ok(())
            }
            _ if !self.has_started => Err(Status::unknown("first message must be a start message")),
            Some(StreamMessage::Data(batches)) => self.store(&batches).await,
            Some(StreamMessage::Stop(())) => Ok(()),
            None | Some(StreamMessage::Start(())) => Err(Status::unknown(
                "invalid batch send request: data field is nil",
            )),
        }
    }

    async fn store(&mut self, batches: &Batches) -> Result<(), Status> {
        if batches.is_empty() {
            return Ok(());
        }
        let mut info = self.shared.arrived("POST", DATA);
        let plan = self.shared.meet(&info).await;
        if plan.takes_effect {
            let results = apply(&self.shared, batches).await;
            plan.linger().await;
            self.say(Said::Acks(batches.acks()));
            self.say(Said::Results(results));
        }
        info.status = Some(200);
        self.shared.served(info);
        self.deliver(plan)
    }

    /// Queues the replies to a batch, changed by the fault if there is one.
    fn deliver(&mut self, plan: FaultPlan) -> Result<(), Status> {
        match plan.instead {
            None => {}
            Some(Instead::Refusal {
                status,
                retry_after,
                body,
            }) => {
                self.queue.clear();
                return Err(scripted(status, retry_after, body));
            }
            Some(Instead::Nothing | Instead::Proxy { .. }) => self.reset(),
        }
        match plan.delivery {
            Delivery::Cut => self.cutter.cut(),
            Delivery::Truncated(_) => self.reset(),
            Delivery::Whole | Delivery::Trickling(_) => {}
        }
        Ok(())
    }

    /// Ends the stream without trailers.
    fn reset(&mut self) {
        self.is_over = true;
        self.queue.clear();
        let error = std::io::Error::from(std::io::ErrorKind::ConnectionReset);
        self.queue.push_back(Err(error));
    }
}

/// Executes one data message.
async fn apply(shared: &Shared, batches: &Batches) -> Results {
    let _held = shared.gate.read().await;
    let exchange = Exchange::default();
    let call = shared.service.plain_call(&exchange);
    let objects = batches.objects();
    let references = batches.references();
    let mut results = Results::default();
    if !objects.is_empty() {
        let named = objects
            .iter()
            .map(|object| Named::Uuid(object.uuid.clone()));
        results.add(named.collect(), batch::objects(&call, objects));
    }
    if !references.is_empty() {
        let named = references.iter().map(batch::name_in_stream);
        let named = named.map(Named::Beacon).collect();
        results.add(named, batch::references(&call, references));
    }
    exchange.finish(&shared.service.store);
    results
}

impl Batches {
    fn acks(&self) -> Acks {
        Acks {
            uuids: self
                .objects()
                .iter()
                .map(|object| object.uuid.clone())
                .collect(),
            beacons: self
                .references()
                .iter()
                .map(batch::name_in_stream)
                .collect(),
        }
    }
}

impl Results {
    /// Adds the outcome of a batch. If the whole batch failed, each of its objects is listed as an error.
    fn add(&mut self, named: Vec<Named>, outcome: Result<batch::Failures, Status>) {
        let failures = outcome.unwrap_or_else(|status| {
            let all = (0..named.len()).map(|at| (at, status.message().to_owned()));
            all.collect()
        });
        let failed: BTreeMap<usize, String> = failures.into_iter().collect();
        for (at, named) in named.into_iter().enumerate() {
            if let Some(error) = failed.get(&at) {
                self.errors.push(StreamError {
                    error: error.clone(),
                    named: Some(named),
                });
            } else {
                self.successes.push(Success { named: Some(named) });
            }
        }
    }
}
