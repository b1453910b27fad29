//! Records what a first sync has sent to its new standby, which has no lasting record yet. After an interruption, that
//! tells the job's own objects from those that applications have written since.

use crate::commands::copy::changes::{Comparison, End};
use crate::error::Result;
use crate::job::{Bounds, Member};
use crate::journal::{Flag, JobFolder, NoteName};
use crate::listing::versions::{Version, Versions};
use crate::model::Key;
use crate::pipe::{Budget, Page};
use crate::receiver::ContentHasher;

/// The flag of a sync that has recorded from its start which objects it sends.
pub(super) const RECORDS_SENT: Flag = Flag::new(NoteName::RECORDS_WHAT_IT_SENDS);

const PAGE: Budget = Budget::of(1_000, 4 << 20);

/// The hashes of the objects that a first sync has sent to its standby. They are kept in files of versions, in the
/// place of update times.
pub(super) struct SentObjects {
    /// For each object, the hash of the contents that the job was last about to write.
    intended: Versions,
    /// For each object, the hash of the job's own contents that the standby had when the job was last resumed.
    found: Versions,
    /// The hashers for the objects of the source and of the standby, in that order.
    hashers: [ContentHasher; 2],
}

impl SentObjects {
    /// Opens the record of what the job has sent to one standby; `None` if the job keeps no such record.
    pub fn open(
        folder: &JobFolder,
        member: Member,
        comparison: &Comparison,
    ) -> Result<Option<Self>> {
        if !RECORDS_SENT.is_in(&folder.state()?) {
            return Ok(None);
        }
        let path = folder.prepare_versions_file_path(member)?;
        let hasher = |end: &End| ContentHasher {
            hidden: comparison.references.clone(),
            ..comparison.content_hasher(end)
        };
        let is_new = !path.with_extension("found").exists();
        let sent = SentObjects {
            intended: Versions::open(&path.with_extension("sent"))?,
            found: Versions::open(&path.with_extension("found"))?,
            hashers: [&comparison.source, &comparison.target].map(hasher),
        };
        if is_new {
            JobFolder::sync_parent_folder(&path)?;
        }
        Ok(Some(sent))
    }

    /// Durably records the hashes of a page's objects. Call it before they are written to the standby.
    pub fn record_hashes_before_write(&self, page: &Page) -> Result<()> {
        self.intended
            .add(hash_page_objects(&self.hashers[0], page)?)?;
        self.intended.make_durable()
    }

    /// Reads the standby, and returns the key of the first object whose contents the job has not sent; `None` if all
    /// are the job's own.
    pub async fn find_first_unsent_object(&self, standby: &End) -> Result<Option<Key>> {
        let mut intended = self.intended.reader_for_range(None, None);
        let mut found = self.found.reader_for_range(None, None);
        let mut pages =
            standby
                .live
                .page_reader_for_ranges(&standby.objects, vec![Bounds::ALL_KEYS], PAGE);
        while let Some(page) = pages.next().await? {
            let mut new = Vec::new();
            for (key, fingerprint) in hash_page_objects(&self.hashers[1], &page)? {
                if found.version_of_key(&key)? == Some(fingerprint) {
                    continue;
                }
                if intended.version_of_key(&key)? != Some(fingerprint) {
                    return Ok(Some(key));
                }
                new.push((key, fingerprint));
            }
            self.found.add(new)?;
        }
        self.found.make_durable().map(|()| None)
    }
}

/// Returns the hash of each object in a page, without its references, sorted by key.
fn hash_page_objects(hasher: &ContentHasher, page: &Page) -> Result<Vec<(Key, Version)>> {
    let contents = hasher.hash_objects(&*page.objects)?.into_iter();
    let mut all = Vec::from_iter(
        contents.map(|(key, it)| (key, Version::Updated(it.checksum_without_references()))),
    );
    all.sort_by(|one, two| one.0.cmp(&two.0));
    Ok(all)
}
