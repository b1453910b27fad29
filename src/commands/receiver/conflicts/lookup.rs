//! Finds the objects of the target that have the keys of a batch.

use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};
use std::sync::Arc;

use crate::commands::listing::versions::{Version, Versions};
use crate::commands::live::handle::{Fields, Handle};
use crate::commands::live::tenants::presence::unless_deleted;
use crate::commands::receiver::contents::{Content, ContentHasher, Contents, Match};
use crate::error::Result;
use crate::format::Shape;
use crate::job::{Bounds, Cursor, Lane};
use crate::model::{CollectionName, Key, ObjectId, Tenant};
use crate::pipe::{Budget, Page, Source};
use crate::sync::Mutex;
use crate::weaviate::{CollectionSource, Mender};

/// The maximum size of a page of existing objects.
const PAGE: Budget = Budget::of(2_000, 16 << 20);
/// If the target has more objects than this in the range of a batch, compared to the batch, the objects are requested by
/// their ids.
const MAX_DENSITY: usize = 4;
/// A page asks for this many objects more than its range is expected to have, so that it shows the end of the range.
const MARGIN: usize = 64;

/// The next page of a range of which `read` objects were read. The server knows no end of a range and fills every page.
fn page_for(expected: usize, read: usize) -> Budget {
    let wanted = expected
        .checked_sub(read)
        .map_or(usize::MAX, |rest| rest + MARGIN);
    Budget {
        objects: wanted.min(PAGE.objects as usize) as u32,
        ..PAGE
    }
}

/// How existing objects are found and compared.
pub(in crate::commands) struct ExistingObjects {
    live: Handle,
    /// `None` before the job, when no object has a nudge.
    mender: Option<Arc<Mender>>,
    /// The tenants that a look has found deleted.
    pub(super) deleted: Mutex<BTreeSet<Tenant>>,
    pub(super) name: CollectionName,
    fields: Fields,
    /// The contents of the objects that are written.
    ours: ContentHasher,
    /// The contents of existing objects.
    theirs: ContentHasher,
    /// Gets each wanted key that a reply shows, also if a later request of the same look fails.
    seen: Option<Arc<Versions>>,
}

impl ExistingObjects {
    /// `ours` hashes the objects to write.
    pub fn new(
        live: Handle,
        ours: ContentHasher,
        with_vectors: bool,
        mender: Option<Arc<Mender>>,
    ) -> Result<Self> {
        Ok(ExistingObjects {
            name: live.name.clone(),
            fields: Fields::of_objects(with_vectors),
            theirs: ContentHasher {
                shape: Shape::of(&live.definition)?,
                ..ours.clone()
            },
            deleted: Mutex::default(),
            seen: None,
            live,
            mender,
            ours,
        })
    }

    /// A deleted tenant has no objects.
    async fn or_none(&self, keys: &[Key], read: Result<Vec<Page>>) -> Result<Vec<Page>> {
        let pages = unless_deleted(&self.live, &keys[0].tenant, read).await?;
        self.deleted
            .lock()
            .extend(pages.is_none().then(|| keys[0].tenant.clone()));
        Ok(pages.unwrap_or_default())
    }

    pub(super) fn noting_in(self, seen: Option<Arc<Versions>>) -> Self {
        ExistingObjects { seen, ..self }
    }

    fn note(&self, wanted: &[Key], page: Page) -> Result<Page> {
        if let Some(seen) = &self.seen {
            let shown = page
                .keys
                .iter()
                .chain(page.unreadable.iter().map(|it| &it.key));
            let shown = shown.filter(|key| wanted.binary_search(key).is_ok());
            seen.add(shown.map(|key| (key.clone(), Version::Uncertain)))?;
        }
        Ok(page)
    }

    /// The objects of a page that the target has without some of their references.
    pub async fn lacking_references(&self, page: &Page) -> Result<HashSet<Key>> {
        let (ours, mut stored) = self.both(page).await?;
        stored.retain(|key, theirs| ours[key].compare(theirs) == Match::LacksReferences);
        Ok(stored.into_keys().collect())
    }

    /// The contents of the objects of a page, and those of the existing objects with their keys.
    pub async fn both(&self, page: &Page) -> Result<(Contents, Contents)> {
        let ours = self.contents(std::slice::from_ref(page))?;
        let stored = self.stored(&Vec::from_iter(ours.keys().cloned())).await?;
        Ok((ours.into_iter().collect(), stored.into_iter().collect()))
    }

    /// The contents of the objects to write.
    pub(super) fn contents(&self, pages: &[Page]) -> Result<BTreeMap<Key, Content>> {
        let mut ours = BTreeMap::new();
        for page in pages {
            ours.extend(self.ours.of(&*page.objects)?);
        }
        Ok(ours)
    }

    /// The contents of the existing objects among these, which are sorted.
    pub async fn stored(&self, keys: &[Key]) -> Result<BTreeMap<Key, Content>> {
        self.stored_among(keys, 0).await
    }

    /// Like [`ExistingObjects::stored`], if the target is known to have this number of `others` between the keys.
    pub(super) async fn stored_among(
        &self,
        keys: &[Key],
        others: usize,
    ) -> Result<BTreeMap<Key, Content>> {
        let mut stored = BTreeMap::new();
        for of_tenant in keys.chunk_by(|one, two| one.tenant == two.tenant) {
            let read = if others > keys.len() * MAX_DENSITY {
                self.by_ids(of_tenant).await
            } else {
                self.existing(of_tenant).await
            };
            for mut page in self.or_none(of_tenant, read).await? {
                if let Some(mender) = &self.mender {
                    page.objects = mender.without_nudges(page.objects)?;
                }
                let readable = self.theirs.of(&*page.objects)?;
                // One that cannot be read cannot be compared, so it differs.
                let unreadable = page.unreadable.into_iter();
                let unreadable = unreadable.map(|reject| (reject.key, Content::default()));
                let all = readable.into_iter().chain(unreadable);
                stored.extend(all.filter(|it| of_tenant.binary_search(&it.0).is_ok()));
            }
        }
        Ok(stored)
    }

    /// Like [`ExistingObjects::stored`], with only the update time of each object.
    pub(super) async fn unread(&self, keys: &[Key]) -> Result<BTreeMap<Key, Content>> {
        let times = self.update_times(keys).await?;
        let unread = |key: &Key| {
            let mut content = Content::default();
            content.times.updated = *times.get(key)?;
            Some((key.clone(), content))
        };
        Ok(keys.iter().filter_map(unread).collect())
    }

    /// The update times of the existing objects among these, which are sorted, and perhaps of others.
    pub(super) async fn update_times(&self, keys: &[Key]) -> Result<HashMap<Key, i64>> {
        let mut times = HashMap::new();
        for of_tenant in keys.chunk_by(|one, two| one.tenant == two.tenant) {
            let ids = self
                .live
                .source(Fields::Keys, [of_tenant[0].tenant.clone()]);
            let most = (of_tenant.len() * MAX_DENSITY).max(PAGE.objects as usize);
            let read = async {
                let expected = of_tenant.len() + of_tenant.len() / 16;
                let Some(mut pages) = self.pages_of(&ids, of_tenant, expected, most).await? else {
                    return Ok(vec![self.note(of_tenant, ids.these(of_tenant).await?)?]);
                };
                pages.extend(self.unlisted(&ids, of_tenant, &pages).await?);
                Ok(pages)
            };
            for page in self.or_none(of_tenant, read.await).await? {
                times.extend(page.times()?.into_iter().map(|(key, it)| (key, it.updated)));
                times.extend(page.unreadable.into_iter().map(|it| (it.key, 0)));
            }
        }
        Ok(times)
    }

    /// The existing objects among these, which are sorted and of one tenant.
    async fn by_ids(&self, keys: &[Key]) -> Result<Vec<Page>> {
        let tenant = keys.first().map(|it| it.tenant.clone());
        let page = self.live.source(self.fields, tenant).these(keys).await?;
        Ok(vec![self.note(keys, page)?])
    }

    /// The existing objects among these, which are sorted and of one tenant. The pages may hold others, too.
    async fn existing(&self, keys: &[Key]) -> Result<Vec<Page>> {
        let [first, ..] = keys else {
            return Ok(Vec::new());
        };
        let objects = self.live.source(self.fields, [first.tenant.clone()]);
        let most = keys.len() * MAX_DENSITY + 100;
        let ids = self.live.source(Fields::Keys, [first.tenant.clone()]);
        let Some(listed) = self
            .pages_of(&ids, keys, keys.len() + keys.len() / 16, most)
            .await?
        else {
            return self.by_ids(keys).await;
        };
        let there: HashSet<&Key> = listed.iter().flat_map(|page| &page.keys).collect();
        let both: Vec<Key> = keys
            .iter()
            .filter(|key| there.contains(key))
            .cloned()
            .collect();
        let mut pages = match both.len() {
            0 => Vec::new(),
            // A range is one request; single objects may be one request each.
            count if there.len() <= 2 * count => self
                .pages_of(&objects, keys, there.len(), usize::MAX)
                .await?
                .unwrap_or_default(),
            _ => vec![objects.these(&both).await?],
        };
        pages.extend(self.unlisted(&objects, keys, &listed).await?);
        Ok(pages)
    }

    /// A replica does not list an object that was created while it was down. So unless the job knows that there was no
    /// outage, the keys that a listing lacks are requested by their ids.
    async fn unlisted(
        &self,
        source: &CollectionSource,
        keys: &[Key],
        listed: &[Page],
    ) -> Result<Option<Page>> {
        let outages = self.mender.as_ref().and_then(|it| it.outages());
        if !self.live.client.checks_replicas(&self.name) || outages == Some(0) {
            return Ok(None);
        }
        let there: HashSet<&Key> = listed.iter().flat_map(|page| &page.keys).collect();
        let others = Vec::from_iter(keys.iter().filter(|key| !there.contains(key)).cloned());
        if others.is_empty() {
            return Ok(None);
        }
        let page = Box::pin(source.these(&others)).await?;
        self.note(keys, page).map(Some)
    }

    /// All objects between the first and the last key; `None` if there are more than `most`.
    async fn pages_of(
        &self,
        source: &CollectionSource,
        keys: &[Key],
        expected: usize,
        most: usize,
    ) -> Result<Option<Vec<Page>>> {
        let before = |key: &Key| {
            let id = key.id.to_u128().checked_sub(1)?;
            Some(Key {
                tenant: key.tenant.clone(),
                id: ObjectId::from_u128(id),
            })
        };
        let mut lane = Lane::alone(Bounds::Keys {
            after: keys.first().and_then(before),
            until: keys.last().cloned(),
        });
        let (mut pages, mut count) = (Vec::new(), 0);
        loop {
            let page = self.note(
                keys,
                source
                    .fetch(&lane, &lane.cursor, page_for(expected, count))
                    .await?,
            )?;
            count += page.keys.len();
            let is_last = page.is_last;
            if let Cursor::After(_) = &page.end {
                lane.cursor = page.end.clone();
            }
            pages.push(page);
            match (is_last, count > most) {
                (_, true) => return Ok(None),
                (true, _) => return Ok(Some(pages)),
                _ => {}
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::page_for;

    #[test]
    fn a_page_reaches_little_beyond_the_expected_end_of_its_range() {
        for (expected, read, objects) in [
            (100, 0, 164),
            (2_010, 0, 2_000),
            (2_010, 2_000, 74),
            (100, 164, 2_000),
        ] {
            assert_eq!(page_for(expected, read).objects, objects);
        }
    }
}
