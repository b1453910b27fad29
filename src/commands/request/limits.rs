//! The settings that may change between the attempts of a job.

use std::num::NonZeroU32;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::job::Tuning;
use crate::retry::Policy;
use crate::session::{DEFAULT_RESUME_WITHIN, Session};
use crate::weaviate::Replicas;

/// The settings for the speed, the resources and the retries of a job. A resume uses the recorded limits.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct Limits {
    /// The batch size, the number of workers, and the limits on rate and memory.
    pub tuning: Tuning,
    /// The size of the files in a folder archive, in bytes; `None` is the default size.
    pub part_size: Option<u64>,
    /// How long to retry without progress; `None` means forever.
    pub retry_for: Option<Duration>,
    /// The age beyond which an unfinished backup or run starts over instead of being resumed.
    pub resume_within: Duration,
    /// True to continue while nodes are down. The result is then incomplete.
    pub allow_degraded: bool,
    /// True to stop at the first collection that fails.
    pub fail_fast: bool,
    /// How many collections are backed up at the same time.
    pub(crate) parallel_collections: NonZeroU32,
    /// How replicated collections are treated at the only server, or at the source of a copy.
    pub(crate) replicas: Replicas,
    /// The addresses of the nodes of a copy's target.
    pub(crate) target_node_urls: Vec<String>,
    /// True to end the job without waiting until the server has indexed the vectors in its queue.
    pub(crate) skips_index_wait: bool,
}

impl Default for Limits {
    fn default() -> Self {
        Limits {
            tuning: Tuning::default(),
            part_size: None,
            retry_for: Policy::default().patience,
            resume_within: DEFAULT_RESUME_WITHIN,
            allow_degraded: false,
            fail_fast: false,
            parallel_collections: NonZeroU32::MIN,
            replicas: Replicas::default(),
            target_node_urls: Vec::new(),
            skips_index_wait: false,
        }
    }
}

impl Limits {
    /// A copy of `session` that has these limits.
    pub(crate) fn session_with_limits(&self, session: &Session) -> Session {
        Session {
            tuning: Tuning {
                part_bytes: self.part_size,
                ..self.tuning.clone()
            },
            policy: Policy {
                patience: self.retry_for,
                ..session.policy.clone()
            },
            resume_within: self.resume_within,
            ..session.clone()
        }
    }
}
