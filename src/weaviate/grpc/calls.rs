//! Calls gRPC methods. A call is repeated if a limit has refused it, and once if its key is refused and there is a new one.

use std::sync::atomic::Ordering;
use std::time::Duration;

use bytes::Bytes;
use tokio::time::timeout;
use tonic::{Code, Status};

use crate::error::{Error, Remedy, Result};
use crate::sync::erased;
use crate::weaviate::grpc::status::{
    is_missing_gateway_route, is_unanswered, is_unauthorised, rate_limit_in,
};
use crate::weaviate::grpc::{
    CallBounds, CallSize, GrpcClient, Method, NextRequestBuilder, PendingCall,
};
use crate::weaviate::hints::CHECK_GRPC_URL_HINT;
use crate::weaviate::http::certificates;
use crate::weaviate::http::client::Client;
use crate::weaviate::http::connection::{TimeoutKind, Transport};
use crate::weaviate::http::text::is_read_only_mode_message;
use crate::weaviate::wire::protobuf::ProtobufFields;

/// How long each protocol gets to show that it works, after calls have failed.
const PROTOCOL_PROBE_TIMEOUT: Duration = Duration::from_secs(2);

/// A reply, and the call that was started after it.
type ReplyAndNextCall = Result<(Bytes, Option<PendingCall>), Status>;

impl Client {
    /// Creates a gRPC client that shares this client's throttle and its record of abandoned requests.
    pub(in crate::weaviate) fn new_grpc(
        &self,
        address: &str,
        limit: Option<u64>,
    ) -> Result<GrpcClient> {
        let mut grpc = GrpcClient::new(&self.connection, address, limit)?;
        grpc.throttle = self.shared.throttle.clone();
        grpc.abandoned = self.shared.abandoned.clone();
        Ok(grpc)
    }

    /// Calls a method and returns the bytes of its reply.
    pub(in crate::weaviate) async fn call(
        &self,
        grpc: &GrpcClient,
        method: Method,
        message: Bytes,
    ) -> Result<Bytes> {
        self.call_of_size(grpc, method, message, CallSize::Any)
            .await
    }

    /// Like [`Client::call`], for a call whose `size` is known.
    pub(in crate::weaviate) async fn call_of_size(
        &self,
        grpc: &GrpcClient,
        method: Method,
        message: Bytes,
        size: CallSize,
    ) -> Result<Bytes> {
        erased(async move {
            if method.timeout_kind() == TimeoutKind::Write {
                self.run_pre_write_check(false)?;
            }
            match self
                .call_with_api_key(grpc, method, message.clone(), size)
                .await
            {
                Ok(reply) => Ok(reply),
                Err(status) => Err(self.error_for_grpc_status(grpc, &message, &status).await),
            }
        })
        .await
    }

    /// Like [`Client::call`]; `None` if the server, or a proxy, does not support the method.
    pub(in crate::weaviate) async fn call_if_supported(
        &self,
        grpc: &GrpcClient,
        method: Method,
        message: Bytes,
    ) -> Result<Option<Bytes>> {
        let reply = self.call_with_api_key(grpc, method, message.clone(), CallSize::Any);
        match reply.await {
            Ok(reply) => Ok(Some(reply)),
            Err(status) if status.code() == Code::Unimplemented => Ok(None),
            Err(status) => Err(self.error_for_grpc_status(grpc, &message, &status).await),
        }
    }

    /// Sends a search, or waits for the call `before` that has sent it ahead. Returns the reply, and the pending call
    /// for the following page if `next` creates its request.
    pub(in crate::weaviate) async fn call_with_read_ahead(
        &self,
        grpc: &GrpcClient,
        message: Bytes,
        before: Option<PendingCall>,
        next: Option<NextRequestBuilder>,
        bounds: CallBounds,
    ) -> Result<(Bytes, Option<PendingCall>)> {
        let method = Method::Search;
        let begin = || grpc.start_call_within(method, message.clone(), self.key(), bounds);
        let pending = before.unwrap_or_else(begin);
        match self
            .await_reply_with_retries(grpc, method, pending, message.clone(), next)
            .await
        {
            Ok(replies) => Ok(replies),
            Err(status) => Err(self.error_for_grpc_status(grpc, &message, &status).await),
        }
    }

    /// The error for a call with this message that has ended with this status.
    async fn error_for_grpc_status(
        &self,
        grpc: &GrpcClient,
        message: &[u8],
        status: &Status,
    ) -> Error {
        let error = self
            .reclassify_error_by_server_state(self.grpc_status_to_error(grpc, status))
            .await;
        let error = self.explain_call_if_unloaded(message, error).await;
        // One lost call is routine, and worth no further requests.
        let is_lasting = is_unanswered(status) && grpc.is_failing.swap(true, Ordering::Relaxed);
        if !is_lasting || !erased(self.is_only_grpc_down(grpc)).await {
            return error;
        }
        let how = match self.transport() {
            Transport::Grpc => "with --transport rest",
            _ => "over REST",
        };
        let message = format!(
            "{}; only gRPC is down, so a resume can continue {how}",
            error.message()
        );
        Error::new(error.kind(), message)
            .with_reaction(error.reaction())
            .with_remedy(Remedy::ResumeOverRest, CHECK_GRPC_URL_HINT)
    }

    /// True if the server says over REST that it is ready, and then does not answer over gRPC.
    async fn is_only_grpc_down(&self, grpc: &GrpcClient) -> bool {
        let ready = timeout(
            PROTOCOL_PROBE_TIMEOUT,
            self.get_unchecked(".well-known/ready"),
        )
        .await;
        if !matches!(ready, Ok(Ok(reply)) if reply.status.is_success()) {
            return false;
        }
        let health = grpc.start_call(Method::Health, Bytes::new(), self.key());
        match timeout(
            PROTOCOL_PROBE_TIMEOUT,
            grpc.await_reply(Method::Health, health, None),
        )
        .await
        {
            Ok(answer) => answer.is_err_and(|it| is_unanswered(&it)),
            Err(_) => true,
        }
    }

    async fn call_with_api_key(
        &self,
        grpc: &GrpcClient,
        method: Method,
        message: Bytes,
        size: CallSize,
    ) -> Result<Bytes, Status> {
        let bounds = CallBounds::of(size);
        let pending = grpc.start_call_within(method, message.clone(), self.key(), bounds);
        let replies = self
            .await_reply_with_retries(grpc, method, pending, message, None)
            .await;
        replies.map(|(reply, _)| reply)
    }

    /// Waits for the reply to a pending call. A refused call is repeated where that is possible.
    async fn await_reply_with_retries(
        &self,
        grpc: &GrpcClient,
        method: Method,
        pending: PendingCall,
        message: Bytes,
        next: Option<NextRequestBuilder>,
    ) -> ReplyAndNextCall {
        let key = pending.call().key.clone();
        let bounds = CallBounds {
            size: pending.call().size,
            max_reply_bytes: pending.call().limit,
        };
        let replies = match grpc.await_reply(method, pending, next).await {
            Ok(replies) => replies,
            Err(status) => {
                erased(self.repeat_refused_call(grpc, method, message, key, bounds, status)).await?
            }
        };
        grpc.is_failing.store(false, Ordering::Relaxed);
        self.shared.routes.mark_as_routed(method);
        self.shared.group_pause.note_answer();
        certificates::record_working_address(&grpc.address);
        // The check of health needs no key.
        if method != Method::Health {
            self.key.note_accepted();
        }
        Ok(replies)
    }

    /// Repeats a call that has failed with `status`, if the cause is a rate limit or a refused `key` that can be renewed.
    /// A gateway's 404 becomes an outage if the route has worked before, or if that of health is missing too; otherwise
    /// the call is tried once more. Any other failure is returned to the caller.
    async fn repeat_refused_call(
        &self,
        grpc: &GrpcClient,
        method: Method,
        message: Bytes,
        key: Option<String>,
        bounds: CallBounds,
        status: Status,
    ) -> ReplyAndNextCall {
        let send = |method, message| {
            let pending = grpc.start_call_within(method, message, self.key(), bounds);
            grpc.await_reply(method, pending, None)
        };
        let mut answer = Err(status);
        let mut repeats = self.start_rate_limit_retries(method.timeout_kind());
        while let Err(status) = &answer
            && let Some(limit) = rate_limit_in(status)
            && repeats
                .wait_if_retry_allowed(limit, self.grpc_status_to_error(grpc, status))
                .await
        {
            answer = send(method, message.clone()).await;
        }
        if answer.as_ref().is_err_and(is_unauthorised) && self.key.renew(key.as_deref()).await {
            answer = send(method, message.clone()).await;
        }
        let mut is_outage = self.shared.routes.has(method);
        if answer.as_ref().is_err_and(is_missing_gateway_route) && !is_outage {
            if method != Method::Health {
                // A gateway may pass on only some methods, but that of health has worked.
                let health = send(Method::Health, Bytes::new()).await;
                is_outage = health.is_err_and(|it| is_missing_gateway_route(&it));
            }
            if !is_outage {
                answer = send(method, message).await;
            }
        }
        match answer {
            Err(status) if is_outage && is_missing_gateway_route(&status) => Err(
                Status::unavailable("a gateway returned 404 Not Found on a route that has worked"),
            ),
            answer => answer,
        }
    }

    /// Checks the health of gRPC. An error tells why it cannot be used.
    pub(in crate::weaviate) async fn check_grpc(&self, grpc: &GrpcClient) -> Result<()> {
        const SERVING: u64 = 1;
        let reply = match self
            .call_with_api_key(grpc, Method::Health, Bytes::new(), CallSize::Any)
            .await
        {
            Ok(reply) => reply,
            // In that mode an older server takes this check for a write, and answers all reads.
            Err(status) if is_read_only_mode_message(status.message()) => {
                self.shared
                    .has_refused_health
                    .store(true, Ordering::Relaxed);
                return Ok(());
            }
            Err(status) => {
                return Err(self
                    .reclassify_error_by_server_state(self.grpc_status_to_error(grpc, &status))
                    .await);
            }
        };
        let mut status = 0;
        for field in ProtobufFields::of(&reply) {
            if let (1, value) = field? {
                status = value.number();
            }
        }
        match status {
            SERVING => Ok(()),
            _ => Err(Error::transient(format!(
                "gRPC at {} is not serving",
                grpc.address
            ))),
        }
    }
}
