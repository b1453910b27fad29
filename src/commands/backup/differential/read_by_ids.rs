//! The objects pass of a differential: reads the objects of a list by their ids.

use crate::archive::{DifferentialListKind, Index};
use crate::commands::backup::base_and_keys::archive_workspace_of_job;
use crate::commands::backup::job::Backup;
use crate::error::{Error, Kind, Result};
use crate::job::{Bounds, Cursor, Intent, Lane};
use crate::live::tenants::activation::{ActivatingSource, CollectionBackedSource};
use crate::model::{Key, Tenant};
use crate::pipe::{Budget, Page, Reject, Source};
use crate::weaviate::CollectionSource;

/// A source that reads the objects whose keys are in a list, as far as they still exist.
pub(in crate::commands::backup) struct WantedObjects {
    list: Index,
    source: CollectionSource,
}

impl Backup<'_> {
    /// The source that reads the new and changed objects of a differential. It activates only the tenants that have
    /// such an object.
    pub(in crate::commands::backup) fn changed_objects_source(
        &self,
    ) -> Result<ActivatingSource<WantedObjects>> {
        let list =
            archive_workspace_of_job(&self.folder).load_list(DifferentialListKind::Wanted)?;
        let mut tenants: Vec<Tenant> = Vec::new();
        for entry in list.after(None) {
            let tenant = entry?.key.tenant;
            tenants.extend((tenants.last() != Some(&tenant)).then_some(tenant));
        }
        let source = self.selected_objects_source(Vec::new(), self.seen.fields);
        let wanted = WantedObjects { list, source };
        Ok(self
            .with_tenant_activation(wanted, &tenants)
            .without_count_checks())
    }
}

impl WantedObjects {
    /// Returns up to `most` keys of the list that follow `cursor` within the lane, and true if the lane has no further
    /// keys.
    fn keys_after_cursor(
        &self,
        lane: &Lane,
        cursor: &Cursor,
        most: usize,
    ) -> Result<(Vec<Key>, bool)> {
        let Bounds::Keys { after, until } = &lane.bounds else {
            let message = "the journal describes an archive as the source, not a collection";
            return Err(Error::new(Kind::JournalDamaged, message));
        };
        let after = match cursor {
            Cursor::After(key) => Some(key),
            _ => after.as_ref(),
        };
        let entries = self.list.after(after).take(most + 1);
        let keys = entries.map(|entry| entry.map(|it| it.key));
        let mut keys = keys.collect::<Result<Vec<Key>>>()?;
        keys.retain(|key| until.as_ref().is_none_or(|until| key <= until));
        let is_last = keys.len() <= most;
        keys.truncate(most);
        Ok((keys, is_last))
    }
}

impl CollectionBackedSource for WantedObjects {}

impl Source for WantedObjects {
    const SIZE_UNKNOWN: bool = CollectionSource::SIZE_UNKNOWN;

    fn lanes(&self) -> Vec<Bounds> {
        vec![Bounds::ALL_KEYS]
    }

    async fn fetch(&self, lane: &Lane, cursor: &Cursor, budget: Budget) -> Result<Page> {
        let (keys, is_last) =
            self.keys_after_cursor(lane, cursor, budget.objects.max(1) as usize)?;
        let page = self.source.these(&keys).await?;
        let end = keys.last().cloned().map_or(cursor.clone(), Cursor::After);
        Ok(Page {
            end,
            is_last,
            ..page
        })
    }

    async fn again(&self, lane: &Lane, intent: &Intent, keys: &[Key]) -> Result<Page> {
        self.source.again(lane, intent, keys).await
    }

    async fn split_point(&self, lane: &Lane, page: &Page) -> Result<Option<Cursor>> {
        let (Bounds::Keys { until, .. }, Cursor::After(read)) = (&lane.bounds, &page.end) else {
            return Ok(None);
        };
        let is_ahead = |end: &&Key| *end > read && until.as_ref().is_none_or(|it| *end <= it);
        let ends: Vec<&Key> = self.list.last_key_of_each_file().filter(is_ahead).collect();
        Ok((ends.len() >= 2).then(|| Cursor::After(ends[(ends.len() - 1) / 2].clone())))
    }

    async fn skip_unreadable(
        &self,
        lane: &Lane,
        cursor: &Cursor,
        reason: &str,
    ) -> Result<Option<Page>> {
        let (keys, is_last) = self.keys_after_cursor(lane, cursor, 1)?;
        let Some(key) = keys.into_iter().next() else {
            return Ok(None);
        };
        let end = Cursor::After(key.clone());
        let reason = reason.to_owned();
        Ok(Some(Page {
            unreadable: vec![Reject { key, reason }],
            end,
            is_last,
            ..self.source.these(&[]).await?
        }))
    }
}
