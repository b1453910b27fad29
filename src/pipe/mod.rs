//! Pages of objects and the two ends that they pass between.
//!
//! A [`Source`] returns the [`Page`] that follows a cursor; a [`Sink`] stores batches of pages. A page keeps the
//! bytes in which it arrived. [`Walk::walk`] hands its objects to a [`Visit`] as borrowed data. So the reader of a
//! wire format and the writer of a file format do not know each other, and no object is built in memory in between.
//! Ends never retry and never touch the journal: the engine does both.
//!
//! A *barrier* is the call that makes the earlier writes of a sink durable.

mod buffers;
mod forward;
mod group;
mod mask;
mod pace;
mod portion;
pub(crate) mod reject_reasons;
mod selection;
pub(crate) mod server_time;
mod stamps;
mod suspicion;
mod tenant;
mod times;
mod vector;

pub(crate) use buffers::{Buffer, Buffers};
pub(crate) use forward::with_begin;
pub use group::Group;
pub use mask::{Mask, Masked, PropertiesOf};
pub(crate) use pace::Pace;
pub use portion::{Portion, TimeOuts};
pub(crate) use reject_reasons::RejectCause;
pub use selection::{Selection, dimensions, is_tenant_name};
pub(crate) use stamps::StrayStamps;
pub use suspicion::Suspicion;
pub(crate) use tenant::TenantMove;
pub use vector::decode_vector;
pub(crate) use vector::{check_length, count_numbers};

use std::future::Future;
use std::sync::Arc;

use crate::error::Result;
use crate::job::{Bounds, Cursor, Intent, Lane, Member, Receipt};
use crate::model::{Key, Times};

/// A vector, in the form in which the page holds it.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Vector<'a> {
    /// f32, little-endian, bit-exact.
    Single(&'a [u8]),
    /// Rows of `dimensions` f32 each, little-endian, one after another.
    Multi {
        /// Length of a row in numbers; at least 1.
        dimensions: usize,
        /// All rows.
        rows: &'a [u8],
    },
    /// JSON as the server or a document writes it: `[1,2]`, `[[1],[2]]` or `{"f32":"<base64>"}`.
    Json(&'a str),
}

/// Receives the objects of a page one by one: `object`, its properties, its vectors, `end`.
///
/// All data is borrowed for the duration of the call. An error stops the walk, which returns it.
pub trait Visit {
    /// A new object begins.
    fn object(&mut self, key: &Key, times: Times) -> Result<()>;
    /// A property with its value as JSON text, exactly as the server writes it. Absent properties are not visited.
    fn property(&mut self, name: &str, json: &str) -> Result<()>;
    /// The vector without a name (`None`), or a named one.
    fn vector(&mut self, name: Option<&str>, vector: Vector<'_>) -> Result<()>;
    /// The object is complete.
    fn end(&mut self) -> Result<()>;

    /// Stands for [`Visit::property`] if the value could not be converted to the type of the property.
    fn misfit(&mut self, name: &str, json: &str, _reason: &str) -> Result<()> {
        self.property(name, json)
    }

    /// False if the value of this property of the current object is ignored. Then it need not be visited.
    fn needs_property(&self, _: &str) -> bool {
        true
    }

    /// False if only the lengths of the vectors matter. Vectors may then be passed as the JSON text that was
    /// received.
    fn needs_numbers(&self) -> bool {
        true
    }
}

/// Objects that can be visited any number of times.
pub trait Walk: Send + Sync {
    /// Visits every object in order.
    fn walk(&self, visit: &mut dyn Visit) -> Result<()>;
}

/// Changes the contents of objects on their way out of a source.
pub(crate) trait Convert: Send + Sync {
    /// The same objects, converted.
    fn page(self: Arc<Self>, page: Page) -> Page;
}

/// In the reason of [`Visit::misfit`], between the property and its new type. A colon and the value follow.
pub(crate) const CANNOT_BECOME: &str = " cannot become ";
/// The hint for such values.
pub(crate) const HINT_FOR_TYPES: &str =
    "correct the values, or give the property a type that fits them";

/// A walk without objects.
pub struct Nothing;

impl Walk for Nothing {
    fn walk(&self, _: &mut dyn Visit) -> Result<()> {
        Ok(())
    }
}

/// An object that the server refused or could not return, and why.
#[derive(Clone, Debug, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub struct Reject {
    /// The id and tenant of the object.
    pub key: Key,
    /// The reason as the server, the archive or the job gives it.
    pub reason: String,
}

impl Reject {
    /// Its line in `rejects.jsonl`. `member` is the number of its collection in the group; 0 is omitted.
    pub fn line(&self, member: Member) -> String {
        let id = self.key.id.to_string();
        let tenant = self.key.tenant.name();
        let mut line = serde_json::json!({"id": id, "tenant": tenant, "reason": self.reason});
        if member > 0 {
            line["member"] = member.into();
        }
        line.to_string()
    }
}

/// The outcome of a batch.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Applied {
    /// What was stored. `rejects_length` is filled in by the committer.
    pub receipt: Receipt,
    /// The objects that were not stored; the committer records them together with the receipt.
    pub rejects: Vec<Reject>,
    /// Existing objects that were left as they are. They count as accepted, but not as written by the job.
    pub left: Vec<Key>,
}

impl Applied {
    /// Adds the outcome of other objects of the same batch.
    pub(crate) fn add(&mut self, later: Applied) {
        self.rejects.extend(later.rejects);
        self.left.extend(later.left);
        let sum = &mut self.receipt;
        let later = later.receipt;
        sum.count += later.count;
        sum.bytes += later.bytes;
        sum.accepted += later.accepted;
        sum.rejected += later.rejected;
        sum.conflicts.equal += later.conflicts.equal;
        sum.conflicts.overwritten += later.conflicts.overwritten;
        sum.conflicts.kept += later.conflicts.kept;
        sum.tenants.extend(later.tenants);
        sum.span = match (sum.span.take(), later.span) {
            (Some((first, _)), Some((_, last))) => Some((first, last)),
            (one, other) => one.or(other),
        };
    }
}

/// Consecutive objects in key order, with the cursor after them.
#[derive(Clone)]
pub struct Page {
    /// The keys of its objects, in the order of the walk.
    pub keys: Vec<Key>,
    /// The objects themselves.
    pub objects: Arc<dyn Walk>,
    /// Objects between the requested cursor and `end` that cannot be read.
    pub unreadable: Vec<Reject>,
    /// Objects that were read and are not selected.
    pub unselected: Vec<Key>,
    /// Where the next page starts.
    pub end: Cursor,
    /// The memory that the page uses, in bytes.
    pub bytes: usize,
    /// True if this is the last page of the lane.
    pub is_last: bool,
}

impl Page {
    /// The number of objects that were read, selected or not.
    pub fn objects_read(&self) -> usize {
        self.keys.len() + self.unselected.len()
    }

    /// The chosen ones of its readable objects.
    pub(crate) fn only(&self, is_chosen: impl Fn(&Key) -> bool) -> Page {
        let keys = Vec::from_iter(self.keys.iter().filter(|key| is_chosen(key)).cloned());
        let mask = mask::WithKeys(keys.iter().cloned().collect());
        Page {
            objects: if keys.is_empty() {
                Arc::new(Nothing)
            } else {
                Arc::new(Masked(self.objects.clone(), mask))
            },
            keys,
            unreadable: Vec::new(),
            unselected: Vec::new(),
            end: self.end.clone(),
            bytes: self.bytes,
            is_last: self.is_last,
        }
    }
}

/// The maximum size of a page. The smaller of the two limits applies, but a page may always hold one object.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Budget {
    /// Maximum number of objects.
    pub objects: u32,
    /// Maximum bytes, as far as the source can know the size before it reads.
    pub bytes: usize,
    /// True if the engine will ask for the following page next, with the same size: the source may request it ahead.
    pub prefetch_next: bool,
    /// True if larger requests have timed out. No request may then ask for more objects than this.
    pub is_bounded: bool,
}

impl Budget {
    /// The limits of a single page.
    pub const fn of(objects: u32, bytes: usize) -> Self {
        Budget {
            objects,
            bytes,
            prefetch_next: false,
            is_bounded: false,
        }
    }
}

/// Whether a batch can take another page before it is applied.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Appetite {
    /// Another page fits.
    More,
    /// The batch must be applied now.
    Full,
}

/// The end that objects are read from. Every call may be repeated.
pub trait Source: Send + Sync + 'static {
    /// True if the source can limit a page only by the number of objects, not by bytes.
    const SIZE_UNKNOWN: bool = false;

    /// The lanes of a new job. Together they cover every object exactly once.
    fn lanes(&self) -> Vec<Bounds>;

    /// Like [`Source::lanes`], with the collection of the group that each lane belongs to.
    fn lanes_of_group(&self) -> Vec<(Member, Bounds)> {
        self.lanes().into_iter().map(|bounds| (0, bounds)).collect()
    }

    /// The objects after `cursor` within the lane. A page may be empty without being the last one.
    fn fetch(
        &self,
        lane: &Lane,
        cursor: &Cursor,
        budget: Budget,
    ) -> impl Future<Output = Result<Page>> + Send;

    /// Reads exactly the objects of an intended batch again. `keys` are the keys that the journal recorded for it.
    fn again(
        &self,
        lane: &Lane,
        intent: &Intent,
        keys: &[Key],
    ) -> impl Future<Output = Result<Page>> + Send;

    /// A key or frame at which the rest of the lane beyond `page`, the page just read, can be split. `None` if fewer
    /// than about four pages of that size are left. No object needs to have this key.
    fn split_point(
        &self,
        lane: &Lane,
        page: &Page,
    ) -> impl Future<Output = Result<Option<Cursor>>> + Send;

    /// Skips the one object after `cursor` that makes every fetch fail, and reports it as unreadable. `None` if every
    /// object there can be read after all.
    fn skip_unreadable(
        &self,
        lane: &Lane,
        cursor: &Cursor,
        reason: &str,
    ) -> impl Future<Output = Result<Option<Page>>> + Send;
}

/// The end that objects are written to.
pub trait Sink: Send + Sync + 'static {
    /// A batch that is being collected; it holds at most about two pages in memory.
    type Batch: Send;

    /// True if the effect of a batch could be confused with that of another program. Its intent is then made durable
    /// first.
    const NEEDS_INTENT: bool;

    /// The number of lanes that keep this end busy; more lanes only add latency.
    const WORKERS: u32 = 4;

    /// The largest useful page, in objects; larger pages are not faster.
    const MAX_PAGE_OBJECTS: u32 = 2_000;

    /// The memory of an active lane, in pages: the page being written, the one read ahead, the batch, and the
    /// previous batch, which is being made durable.
    const PAGES_PER_LANE: usize = 4;

    /// The file offset of the first batch, for a sink that writes a document. The committer commits such batches in
    /// file order.
    fn origin(&self) -> Option<u64> {
        None
    }

    /// An empty batch for a lane.
    fn begin(&self, lane: &Lane) -> Self::Batch;

    /// Adds a page to the batch. Changes nothing outside of the batch.
    fn append(&self, batch: &mut Self::Batch, page: &Page) -> Result<Appetite>;

    /// Stores the batch. May be called again after a transient error; objects that are already stored stay as they
    /// are. The effect need not be durable before [`Sink::barrier`].
    fn apply(&self, batch: &mut Self::Batch) -> impl Future<Output = Result<Applied>> + Send;

    /// Asked before each attempt to apply a batch without an intent. If the batch is too large for this end, it is not
    /// applied any more: each call returns its next objects for a smaller batch, until none are left.
    fn piece(&self, _: &mut Self::Batch) -> Result<Option<Page>> {
        Ok(None)
    }

    /// The number of objects that a failed batch has stored so far. If it grows between two tries, the batch makes
    /// progress.
    fn done(_: &Self::Batch) -> usize {
        0
    }

    /// Makes everything applied before the call durable. Called from a thread outside of the async runtime.
    fn barrier(&self) -> Result<()>;
}
