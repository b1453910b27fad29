//! What a client knows about the spelling of the ids in the collections of its job.

use std::collections::{BTreeSet, HashMap};
use std::sync::Arc;
use std::sync::atomic::AtomicU32;

use crate::error::Result;
use crate::model::{CollectionName, IdSpelling, Tenant};
use crate::sync::Mutex;

/// The spelling of a source's ids, once it is known. The target of a copy shares it.
pub(crate) type SharedIdSpelling = Arc<Mutex<Option<IdSpelling>>>;

/// Makes a new spelling durable, before any object is written in it.
pub(crate) type RecordIdSpelling = Box<dyn Fn(IdSpelling) -> Result<()> + Send + Sync>;

/// The order to find out how the ids of a source are spelled.
pub(in crate::weaviate) struct SpellingProbe {
    pub found: SharedIdSpelling,
    pub record: RecordIdSpelling,
    /// The first active tenants with objects, which must share an unusual spelling before it counts.
    pub first_tenants: Vec<Tenant>,
    /// The tenants whose pages were asked for. A lane holds the lock while it asks, so that the pages of others wait
    /// for the answer.
    pub asked: tokio::sync::Mutex<BTreeSet<Tenant>>,
    /// The number of transient errors so far.
    pub failures: AtomicU32,
}

/// The spellings of the collections that a job reads or writes, and the probes of those that it reads.
#[derive(Default)]
pub(in crate::weaviate) struct IdSpellings {
    pub known: Mutex<HashMap<CollectionName, SharedIdSpelling>>,
    pub probes: Mutex<HashMap<CollectionName, Arc<SpellingProbe>>>,
}
