//! Calls gRPC methods. A call is repeated if a limit has refused it, and once if its key is refused and there is a new one.

use std::sync::atomic::Ordering;
use std::time::Duration;

use bytes::Bytes;
use tokio::time::timeout;
use tonic::Status;

use crate::error::Result;
use crate::sync::erased;
use crate::weaviate::grpc::status::{
    is_missing_gateway_route, is_unanswered, is_unauthorised, rate_limit_in,
};
use crate::weaviate::grpc::{
    CallBounds, CallSize, GrpcClient, Method, NextRequestBuilder, PendingCall,
};
use crate::weaviate::http::Http;
use crate::weaviate::http::certificates;

/// How long each protocol gets to show that it works, after calls have failed.
const PROTOCOL_PROBE_TIMEOUT: Duration = Duration::from_secs(2);

/// A reply, and the call that was started after it.
type ReplyAndNextCall = Result<(Bytes, Option<PendingCall>), Status>;

impl Http {
    /// Creates a gRPC client that shares this transport's throttle and its record of abandoned requests.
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

    /// True if the server says over REST that it is ready, and then does not answer over gRPC.
    pub(in crate::weaviate) async fn is_only_grpc_down(&self, grpc: &GrpcClient) -> bool {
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

    /// Sends a call with the current key, and returns its reply or its status.
    pub(in crate::weaviate) async fn call_with_api_key(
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
    pub(in crate::weaviate) async fn await_reply_with_retries(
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
}
