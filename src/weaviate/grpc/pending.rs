//! A call in progress, and the call that follows it.
//!
//! The next page of a cursor can be requested only after the current one has arrived. While that page is passed
//! between threads and parsed, the server would be idle. So the caller can provide a function that creates the next
//! request. The network thread sends it as soon as the reply has arrived.

use std::sync::Arc;

use bytes::Bytes;
use tokio::sync::oneshot;
use tokio_util::task::AbortOnDropHandle;
use tonic::Status;

use super::exchange::GrpcCallSettings;
use super::network::NetworkThreadHandle;
use crate::weaviate::http::abandoned::TrackedRequest;

/// Creates the next request from a reply; `None` if there is none.
pub(in crate::weaviate) type NextRequestBuilder = Box<dyn FnOnce(&[u8]) -> Option<Bytes> + Send>;

/// A call whose reply was not read yet. Dropping it abandons the call.
pub(in crate::weaviate) struct PendingCall {
    /// Shared with the running request, so that the pool counts the call once.
    call: Arc<GrpcCallSettings>,
    answer: TrackedRequest<AbortOnDropHandle<ReplyAndNextCall>>,
    next: oneshot::Sender<NextRequestBuilder>,
}

/// A reply, and the call that was started after it.
type ReplyAndNextCall = Result<(Bytes, Option<PendingCall>), Status>;

impl PendingCall {
    /// Sends a message from the thread of `network`.
    pub(super) fn start(
        network: &NetworkThreadHandle,
        call: Arc<GrpcCallSettings>,
        message: Bytes,
    ) -> Self {
        let (next, mut word) = oneshot::channel::<NextRequestBuilder>();
        let calling = {
            let network = network.clone();
            let call = call.clone();
            async move {
                let reply = call.send_throttled(message).await?;
                // After this, a function that is sent returns to its sender.
                word.close();
                let behind = word.try_recv().ok();
                let behind =
                    behind.and_then(|next| start_following_call(&network, &call, &reply, next));
                Ok((reply, behind))
            }
        };
        PendingCall {
            answer: call.abandoned.track(network.run(calling)),
            call,
            next,
        }
    }

    /// The settings with which this call was started.
    pub(super) fn call(&self) -> &GrpcCallSettings {
        &self.call
    }

    /// The reply, and the following call if `next` creates one.
    pub(super) async fn reply(
        self,
        network: &NetworkThreadHandle,
        next: Option<NextRequestBuilder>,
    ) -> ReplyAndNextCall {
        let too_late = next.and_then(|next| self.next.send(next).err());
        let answered = self
            .answer
            .await
            .unwrap_or_else(|_| Err(Status::internal("a request crashed because of a bug")));
        let (reply, behind) = answered?;
        let behind =
            behind.or_else(|| start_following_call(network, &self.call, &reply, too_late?));
        Ok((reply, behind))
    }
}

fn start_following_call(
    network: &NetworkThreadHandle,
    call: &Arc<GrpcCallSettings>,
    reply: &[u8],
    next: NextRequestBuilder,
) -> Option<PendingCall> {
    let message = next(reply)?;
    Some(PendingCall::start(network, call.clone(), message))
}

#[cfg(test)]
mod tests {
    use super::super::{GrpcClient, Method};
    use super::*;
    use crate::sandbox::{Fault, Rule, Sandbox, Settings, When};
    use crate::weaviate::wire::protobuf::WriteProtobufFields;

    /// Repeats the same request once.
    fn once_more() -> Option<NextRequestBuilder> {
        Some(Box::new(|reply| (!reply.is_empty()).then(message)))
    }

    fn message() -> Bytes {
        let mut message = Vec::new();
        message.add_bytes(1, b"Article");
        message.into()
    }

    async fn begin(sandbox: &Sandbox) -> (GrpcClient, PendingCall) {
        let grpc = GrpcClient::new(&sandbox.connection(), &sandbox.grpc_url(), None).unwrap();
        let pending = grpc.start_call(Method::Search, message(), None);
        (grpc, pending)
    }

    /// Waits for the condition; fails after some time.
    async fn until(is_so: impl Fn() -> bool) {
        let waited = async {
            while !is_so() {
                tokio::time::sleep(std::time::Duration::from_millis(1)).await;
            }
        };
        let waited = tokio::time::timeout(std::time::Duration::from_secs(60), waited);
        waited.await.expect("it never came");
    }

    #[tokio::test]
    async fn the_next_request_can_be_provided_before_and_after_the_reply() {
        let sandbox = Sandbox::start(Settings::default()).await.unwrap();
        sandbox.store().fill("Article", 3, 2, 1);
        let (grpc, late) = begin(&sandbox).await;
        until(|| late.answer.request.as_ref().unwrap().is_finished()).await;
        let (_, behind) = late
            .reply(grpc.network.thread(), once_more())
            .await
            .unwrap();
        let second = behind.unwrap().reply(grpc.network.thread(), None);
        let second = second.await.map(|_| ());
        assert!(second.is_ok(), "{second:?}");

        let stall = Rule::grpc("Search", When::Nth(1..=1), Fault::Stall(None));
        let stall = sandbox.faults().add(stall);
        let (grpc, early) = begin(&sandbox).await;
        let release = async {
            until(|| sandbox.faults().struck(stall) == 1).await;
            sandbox.faults().release();
        };
        // The function is provided first, because these futures are polled in order.
        let reply = early.reply(grpc.network.thread(), once_more());
        let (reply, ()) = tokio::join!(biased; reply, release);
        let (_, behind) = reply.unwrap();
        let (_, last) = behind
            .unwrap()
            .reply(grpc.network.thread(), None)
            .await
            .unwrap();
        assert!(last.is_none(), "nobody wants one");
    }
}
