//! Calls gRPC methods. If the key is refused and there is a new one, the call is repeated once.

use bytes::Bytes;
use tonic::{Code, Status};

use crate::error::{Error, Result};
use crate::sync::erased;
use crate::weaviate::grpc::status::is_unauthorised;
use crate::weaviate::grpc::{Grpc, Method, Next, Pending};
use crate::weaviate::http::client::Client;
use crate::weaviate::http::connection::Patience;
use crate::weaviate::wire::protobuf::Fields;

impl Client {
    /// Calls a method and returns the bytes of its reply.
    pub(in crate::weaviate) async fn call(
        &self,
        grpc: &Grpc,
        method: Method,
        message: Bytes,
    ) -> Result<Bytes> {
        erased(async move {
            if method.patience() == Patience::Write {
                self.may_write(false)?;
            }
            match self.call_with_key(grpc, method, message).await {
                Ok(reply) => Ok(reply),
                Err(status) => Err(self.believe(self.refusal(grpc, &status)).await),
            }
        })
        .await
    }

    /// Like [`Client::call`]; `None` if the server, or a proxy, does not support the method.
    pub(in crate::weaviate) async fn call_if_known(
        &self,
        grpc: &Grpc,
        method: Method,
        message: Bytes,
    ) -> Result<Option<Bytes>> {
        match self.call_with_key(grpc, method, message).await {
            Ok(reply) => Ok(Some(reply)),
            Err(status) if status.code() == Code::Unimplemented => Ok(None),
            Err(status) => Err(self.believe(self.refusal(grpc, &status)).await),
        }
    }

    /// Returns a page that may have been requested ahead, and the request for the following page if `next` creates
    /// one.
    pub(in crate::weaviate) async fn call_in_turn(
        &self,
        grpc: &Grpc,
        message: Bytes,
        (before, next): (Option<Pending>, Option<Next>),
    ) -> Result<(Bytes, Option<Pending>)> {
        let method = Method::Search;
        let begin = || grpc.begin(method, message.clone(), self.key());
        let pending = before.unwrap_or_else(begin);
        match self.finish(grpc, method, (pending, message), next).await {
            Ok(replies) => Ok(replies),
            Err(status) => Err(self.believe(self.refusal(grpc, &status)).await),
        }
    }

    async fn call_with_key(
        &self,
        grpc: &Grpc,
        method: Method,
        message: Bytes,
    ) -> Result<Bytes, Status> {
        let pending = grpc.begin(method, message.clone(), self.key());
        let replies = self.finish(grpc, method, (pending, message), None).await;
        replies.map(|(reply, _)| reply)
    }

    /// Waits for the reply. If the key is refused and has changed in the meantime, the call is repeated once.
    async fn finish(
        &self,
        grpc: &Grpc,
        method: Method,
        (pending, message): (Pending, Bytes),
        next: Option<Next>,
    ) -> Result<(Bytes, Option<Pending>), Status> {
        let key = pending.call().key.clone();
        let mut answer = grpc.finish(method, pending, next).await;
        if answer.as_ref().is_err_and(is_unauthorised)
            && Box::pin(self.key.renew(key.as_deref())).await
        {
            let again = grpc.begin(method, message, self.key());
            answer = grpc.finish(method, again, None).await;
        }
        // The check of health needs no key.
        if answer.is_ok() && method != Method::Health {
            self.key.note_accepted();
        }
        answer
    }

    /// Checks the health of gRPC. An error tells why it cannot be used.
    pub(in crate::weaviate) async fn check_grpc(&self, grpc: &Grpc) -> Result<()> {
        const SERVING: u64 = 1;
        let reply = self.call(grpc, Method::Health, Bytes::new()).await?;
        let mut status = 0;
        for field in Fields::of(&reply) {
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
