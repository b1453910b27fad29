//! How a fault changes the processing of a request, for REST and gRPC.

use std::time::Duration;

use crate::sandbox::server::delivery::Delivery;
use crate::sandbox::server::faults::Fault;

/// A reply that replaces that of the handler.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(in crate::sandbox) enum Instead {
    /// Status 200 with an empty body.
    Nothing,
    /// A refusal by the server.
    Refusal {
        status: u16,
        retry_after: Option<String>,
        body: String,
    },
    /// An HTML page from a proxy in front of the server.
    Proxy { status: u16, body: String },
}

/// How one request is processed. The default is without a fault.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(in crate::sandbox) struct FaultPlan {
    /// Restart the server first, and stay unavailable for this long.
    pub(in crate::sandbox) restart: Option<Duration>,
    /// Wait first, for this long; the inner `None` waits for the release.
    pub(in crate::sandbox) stall: Option<Option<Duration>>,
    pub(in crate::sandbox) takes_effect: bool,
    /// The maximum number of objects for which a request gets a reply.
    pub(in crate::sandbox) overload: Option<usize>,
    pub(in crate::sandbox) short_page: Option<usize>,
    pub(in crate::sandbox) instead: Option<Instead>,
    latency: Duration,
    pub(in crate::sandbox) delivery: Delivery,
}

impl Default for FaultPlan {
    fn default() -> FaultPlan {
        FaultPlan {
            restart: None,
            stall: None,
            takes_effect: true,
            overload: None,
            short_page: None,
            instead: None,
            latency: Duration::ZERO,
            delivery: Delivery::Whole,
        }
    }
}

impl FaultPlan {
    /// Waits until the reply may be sent.
    pub(in crate::sandbox) async fn linger(&self) {
        if !self.latency.is_zero() {
            tokio::time::sleep(self.latency).await;
        }
    }

    /// True if the request ends between storing and indexing.
    pub(in crate::sandbox) fn cancels(&self) -> bool {
        self.delivery == Delivery::Cut || self.instead.is_some()
    }

    fn delivered(delivery: Delivery) -> FaultPlan {
        FaultPlan {
            delivery,
            ..FaultPlan::default()
        }
    }

    /// The same without the effect of the request.
    fn without_effect(self) -> FaultPlan {
        FaultPlan {
            takes_effect: false,
            ..self
        }
    }

    fn answered(instead: Instead) -> FaultPlan {
        FaultPlan {
            instead: Some(instead),
            ..FaultPlan::default()
        }
    }
}

impl From<Fault> for FaultPlan {
    fn from(fault: Fault) -> FaultPlan {
        match fault {
            Fault::ResetBefore => FaultPlan::delivered(Delivery::Cut).without_effect(),
            Fault::ResetAfter => FaultPlan::delivered(Delivery::Cut),
            Fault::Truncate(length) => FaultPlan::delivered(Delivery::Truncated(length)),
            Fault::Stall(duration) => FaultPlan {
                stall: Some(duration),
                ..FaultPlan::default()
            },
            Fault::Status {
                status,
                retry_after,
                body,
            } => FaultPlan::answered(Instead::Refusal {
                status,
                retry_after: retry_after.map(|seconds| seconds.to_string()),
                body,
            })
            .without_effect(),
            Fault::AskToWait {
                status,
                retry_after,
            } => FaultPlan::answered(Instead::Refusal {
                status,
                retry_after: Some(retry_after),
                body: "{}".to_owned(),
            })
            .without_effect(),
            Fault::Proxy { status, body } => {
                FaultPlan::answered(Instead::Proxy { status, body }).without_effect()
            }
            Fault::EmptyBefore => FaultPlan::answered(Instead::Nothing).without_effect(),
            Fault::EmptyAfter => FaultPlan::answered(Instead::Nothing),
            Fault::Overload(most) => FaultPlan {
                overload: Some(most),
                ..FaultPlan::default()
            },
            Fault::ShortPage(most) => FaultPlan {
                short_page: Some(most),
                ..FaultPlan::default()
            },
            Fault::Slow {
                latency,
                bytes_per_second,
            } => FaultPlan {
                latency,
                delivery: bytes_per_second.map_or(Delivery::Whole, Delivery::Trickling),
                ..FaultPlan::default()
            },
            Fault::Restart(duration) => FaultPlan {
                restart: Some(duration),
                ..FaultPlan::delivered(Delivery::Cut).without_effect()
            },
        }
    }
}
