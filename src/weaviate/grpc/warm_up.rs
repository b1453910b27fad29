//! Prepares the connections for writes to a far server, while the job is still busy with its checks.
//!
//! The server lets a new connection send 64 KiB in a round trip, and doubles that every second round trip in which it
//! is used up. So the first batches would leave most of a fast link idle. Checks of health with padding use it up
//! earlier. They hold no data and no key, and their failure means nothing.

use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use bytes::Bytes;
use futures_util::future::try_join_all;

use super::compression::Link;
use super::connection::MOST_CONNECTIONS;
use super::exchange::Call;
use super::{Grpc, Method};
use crate::weaviate::wire::protobuf::Add;

/// The padding for each connection, just below the first two limits of the server.
const PADDING: [usize; 2] = [65_000, 128_000];
/// The server skips a field that it does not know.
const UNKNOWN_FIELD: u32 = 15;
/// The round trips of a first call: up to three for TCP and TLS, one for the call, and one for its bytes. A link that
/// takes longer is full already.
const FIRST_CALL: u32 = 5;
/// A link that carries the second padding in this time carries whole batches in good time, too.
const QUICK: Duration = Duration::from_secs(1);

impl Grpc {
    /// Starts in the background, unless it has started before.
    pub fn warm_up(&self) {
        self.warming.get_or_init(|| {
            let call = |_| Call {
                // What flow control holds back here must not count as a slow link.
                link: Link::default(),
                ..self.call(&self.writes, Method::Health, None)
            };
            let calls: Vec<Call> = (0..MOST_CONNECTIONS).map(call).collect();
            let is_fast = self.is_fast.clone();
            self.network.thread().run(async move {
                let took = widen(&calls).await;
                is_fast.store(took.is_some_and(|it| it < QUICK), Ordering::Relaxed);
            })
        });
    }

    /// True if the link has shown that it needs no small first batch.
    pub fn is_fast(&self) -> bool {
        self.is_fast.load(Ordering::Relaxed)
    }
}

/// The time of the second padding, if it was sent.
async fn widen(calls: &[Call]) -> Option<Duration> {
    let first = round(calls, PADDING[0]).await?;
    // The new limit arrives meanwhile.
    let round_trip = round(calls, 0).await?;
    if first > round_trip * FIRST_CALL {
        return None;
    }
    round(calls, PADDING[1]).await
}

async fn round(calls: &[Call], padding: usize) -> Option<Duration> {
    let mut message = Vec::new();
    message.add_bytes(UNKNOWN_FIELD, &vec![0; padding]);
    let (message, began) = (Bytes::from(message), Instant::now());
    let replies = try_join_all(calls.iter().map(|call| call.make(message.clone())));
    replies.await.ok().map(|_| began.elapsed())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::sandbox::{Fault, Rule, Sandbox, Settings, When};

    #[tokio::test]
    async fn a_refused_padding_proves_no_speed_and_is_not_repeated() {
        let sandbox = Sandbox::start(Settings::default()).await.unwrap();
        let refusal = sandbox.faults().add(Rule::any(
            When::Always,
            Fault::Proxy {
                status: 413,
                body: String::new(),
            },
        ));
        let mut grpc = Grpc::new(&sandbox.connection(), &sandbox.grpc_url(), None).unwrap();
        grpc.warm_up();
        grpc.warming.take().unwrap().await.unwrap();
        assert!(!grpc.is_fast());
        assert!((1..=8).contains(&sandbox.faults().struck(refusal)));
    }
}
