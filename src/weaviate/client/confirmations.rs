//! Remembers which collections have confirmed that gRPC reaches the same server as REST. `checks/endpoint_check.rs` has
//! the rule.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::OnceLock;

use crate::error::Error;
use crate::model::CollectionName;
use crate::sync::Mutex;

/// What a comparison has found to be equal over gRPC and REST.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(in crate::weaviate) enum SameServerEvidence {
    /// Neither protocol returned an object.
    Nothing,
    Objects,
}

type WarningCallback = Box<dyn Fn(&Error) + Send + Sync>;

/// What each collection has shown about the server that gRPC reaches.
#[derive(Default)]
pub(in crate::weaviate) struct GrpcConfirmations {
    shown: Mutex<BTreeMap<CollectionName, SameServerEvidence>>,
    /// How another server was detected. It overrules what any collection has shown, because a copy may have some
    /// collections unchanged.
    pub other_server: OnceLock<String>,
    /// The collections that were compared after their first objects had come over REST. Locked during that comparison.
    pub compared_late: tokio::sync::Mutex<BTreeSet<CollectionName>>,
    /// Tells the user that a comparison in the middle of a job has ruled gRPC out.
    pub warn: OnceLock<WarningCallback>,
}

impl GrpcConfirmations {
    pub fn add(&self, name: &CollectionName, shown: SameServerEvidence) {
        let mut all = self.shown.lock();
        let known = all.entry(name.clone()).or_insert(shown);
        *known = shown.max(*known);
    }

    /// What this collection has shown over both gRPC and REST. `None` if the protocols were not compared in this
    /// collection, or gRPC belongs to another server.
    pub fn evidence_from(&self, name: &CollectionName) -> Option<SameServerEvidence> {
        let shown = self.shown.lock().get(name).copied()?;
        self.other_server.get().is_none().then_some(shown)
    }

    pub fn has_any(&self) -> bool {
        self.other_server.get().is_none()
            && self
                .shown
                .lock()
                .values()
                .any(|it| *it == SameServerEvidence::Objects)
    }
}
