//! The proof that lets a job point an alias at its target.

use std::sync::atomic::{AtomicBool, Ordering};

use crate::engine::Stop;
use crate::error::Result;
use crate::job::Verdict;
use crate::model::CollectionName;
use crate::weaviate::Client;

/// Proves that the last check of a job's targets has just found them complete. It serves one try at the switch: after a
/// failure and a wait, the job needs a new proof.
pub(crate) struct ReadyForSwitch {
    is_sent: AtomicBool,
    has_begun: AtomicBool,
}

impl ReadyForSwitch {
    /// Runs the last `check` before a switch. Returns `None` unless its verdict is that every target is complete.
    pub async fn after(check: impl Future<Output = Result<Verdict>>) -> Result<Option<Self>> {
        Ok((check.await? == Verdict::Complete).then(|| ReadyForSwitch {
            is_sent: AtomicBool::new(false),
            has_begun: AtomicBool::new(false),
        }))
    }

    /// Points `alias` at the collection `name`, without retries. After a `stop` it fails instead, unless another alias
    /// of the group has already moved.
    pub async fn point_alias(
        &self,
        stop: &Stop,
        client: &Client,
        alias: &str,
        name: &CollectionName,
    ) -> Result<()> {
        if !self.has_begun() {
            stop.check()?;
        }
        self.is_sent.store(true, Ordering::Relaxed);
        #[expect(clippy::disallowed_methods, reason = "`self` is the proof")]
        let sent = client.aliases().point(alias, name).await;
        if let Err(error) = sent {
            // The server may have switched the alias, and only its reply was lost.
            let found = client
                .aliases()
                .target_of(&CollectionName::parse(alias)?)
                .await;
            if !found.is_ok_and(|it| it.as_ref() == Some(name)) {
                return Err(error);
            }
        }
        self.mark_as_begun();
        Ok(())
    }

    /// Notes that an alias of the group leads to its target, so that a stop no longer holds back the others.
    pub fn mark_as_begun(&self) {
        self.has_begun.store(true, Ordering::Relaxed);
    }

    /// True if an alias of the group is known to lead to its target.
    pub fn has_begun(&self) -> bool {
        self.has_begun.load(Ordering::Relaxed)
    }

    /// True if a request to move an alias was sent with this proof, whatever the reply was.
    pub fn may_have_switched(&self) -> bool {
        self.is_sent.load(Ordering::Relaxed)
    }
}
