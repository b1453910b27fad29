//! Calls gRPC methods, with the checks that precede a call and those that explain its failure. `grpc/calls.rs` repeats
//! refused calls.

use std::sync::atomic::Ordering;

use bytes::Bytes;
use tonic::{Code, Status};

use crate::error::{Error, Remedy, Result};
use crate::sync::erased;
use crate::weaviate::client::Client;
use crate::weaviate::grpc::status::is_unanswered;
use crate::weaviate::grpc::{
    CallBounds, CallSize, GrpcClient, Method, NextRequestBuilder, PendingCall,
};
use crate::weaviate::hints::CHECK_GRPC_URL_HINT;
use crate::weaviate::http::connection::{TimeoutKind, Transport};
use crate::weaviate::http::text::is_read_only_mode_message;
use crate::weaviate::wire::protobuf::ProtobufFields;

impl Client {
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
                self.run_pre_write_check(false).await?;
            }
            match self
                .http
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
        let reply = self
            .http
            .call_with_api_key(grpc, method, message.clone(), CallSize::Any);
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
        let begin = || grpc.start_call_within(method, message.clone(), self.http.key(), bounds);
        let pending = before.unwrap_or_else(begin);
        match self
            .http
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
            .reclassify_error_by_server_state(self.http.grpc_status_to_error(grpc, status))
            .await;
        let error = self.explain_call_if_unloaded(message, error).await;
        // One lost call is routine, and worth no further requests.
        let is_lasting = is_unanswered(status) && grpc.is_failing.swap(true, Ordering::Relaxed);
        if !is_lasting || !erased(self.http.is_only_grpc_down(grpc)).await {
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

    /// Checks the health of gRPC. An error tells why it cannot be used.
    pub(in crate::weaviate) async fn check_grpc(&self, grpc: &GrpcClient) -> Result<()> {
        const SERVING: u64 = 1;
        let reply = match self
            .http
            .call_with_api_key(grpc, Method::Health, Bytes::new(), CallSize::Any)
            .await
        {
            Ok(reply) => reply,
            // In that mode an older server takes this check for a write, and answers all reads.
            Err(status) if is_read_only_mode_message(status.message()) => {
                self.http
                    .shared
                    .has_refused_health
                    .store(true, Ordering::Relaxed);
                return Ok(());
            }
            Err(status) => {
                return Err(self
                    .reclassify_error_by_server_state(self.http.grpc_status_to_error(grpc, &status))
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
