//! What a first sync has sent to its new standby, which has no record yet. After an interruption, this tells the job's own
//! objects from those that applications have written since.

use crate::commands::copy::changes::{Comparison, End};
use crate::commands::listing::versions::{Version, Versions};
use crate::commands::receiver::ContentHasher;
use crate::error::Result;
use crate::job::{Bounds, Member};
use crate::journal::{Flag, JobFolder};
use crate::model::Key;
use crate::pipe::{Budget, Page};

/// The job has kept these files from its start.
pub(super) const RECORDS_SENT: Flag = Flag::named("records what it sends");

const PAGE: Budget = Budget::of(1_000, 4 << 20);

/// Fingerprints of objects, in the place of their times.
pub(super) struct Sent {
    /// What was about to be written last.
    intended: Versions,
    /// What the standby had at the start of the last run.
    found: Versions,
    /// For source and standby.
    hashers: [ContentHasher; 2],
}

impl Sent {
    /// `None` if the job does not record what it sends.
    pub fn open(
        folder: &JobFolder,
        member: Member,
        comparison: &Comparison,
    ) -> Result<Option<Self>> {
        if !RECORDS_SENT.is_in(&folder.state()?) {
            return Ok(None);
        }
        let path = folder.versions_path(member)?;
        let hasher = |end: &End| ContentHasher {
            hidden: comparison.references.clone(),
            ..comparison.hasher(end)
        };
        let is_new = !path.with_extension("found").exists();
        let sent = Sent {
            intended: Versions::open(&path.with_extension("sent"))?,
            found: Versions::open(&path.with_extension("found"))?,
            hashers: [&comparison.source, &comparison.target].map(hasher),
        };
        if is_new {
            JobFolder::sync_names(&path)?;
        }
        Ok(Some(sent))
    }

    /// Durably records objects of the source before they are written.
    pub fn intend(&self, page: &Page) -> Result<()> {
        self.intended.add(fingerprints(&self.hashers[0], page)?)?;
        self.intended.make_durable()
    }

    /// The first object of the standby whose contents the job has not sent.
    pub async fn first_of_others(&self, standby: &End) -> Result<Option<Key>> {
        let (mut intended, mut found) = (
            self.intended.between(None, None),
            self.found.between(None, None),
        );
        let mut pages =
            standby
                .live
                .page_reader_for_ranges(&standby.objects, vec![Bounds::ALL_KEYS], PAGE);
        while let Some(page) = pages.next().await? {
            let mut new = Vec::new();
            for (key, fingerprint) in fingerprints(&self.hashers[1], &page)? {
                if found.of(&key)? == Some(fingerprint) {
                    continue;
                }
                if intended.of(&key)? != Some(fingerprint) {
                    return Ok(Some(key));
                }
                new.push((key, fingerprint));
            }
            self.found.add(new)?;
        }
        self.found.make_durable().map(|()| None)
    }
}

/// Sorted by key.
fn fingerprints(hasher: &ContentHasher, page: &Page) -> Result<Vec<(Key, Version)>> {
    let contents = hasher.hash_objects(&*page.objects)?.into_iter();
    let mut all = Vec::from_iter(
        contents.map(|(key, it)| (key, Version::Updated(it.hash_without_references_as_i64()))),
    );
    all.sort_by(|one, two| one.0.cmp(&two.0));
    Ok(all)
}
