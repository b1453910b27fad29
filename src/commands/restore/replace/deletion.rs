//! Deletes the objects that the archive lacks (the *surplus*), for `--replace`. The server has no conditional deletion,
//! so each page is listed right before it is deleted.

use std::collections::BTreeMap;

use crate::commands::backup::safety_archive::SafetyCheck;
use crate::commands::restore::facts::DeletionOutcome;
use crate::commands::restore::replace::deletion_list_path;
use crate::engine::Amount;
use crate::error::Result;
use crate::event::Event;
use crate::job::Bounds;
use crate::listing::key_merge::KeyStream;
use crate::listing::keys::Keys;
use crate::listing::pages::Pages;
use crate::listing::versions::{Version, Versions};
use crate::live::handle::{CollectionHandle, Fields};
use crate::live::identity::{LastDeletion, MAX_FIRST_WITNESSES, Witness};
use crate::live::obligations::definition::active_tenants_among;
use crate::live::tenants::presence::none_if_tenant_deleted;
use crate::model::{Definition, Key, ObjectId, Tenant, Times};
use crate::pipe::{Budget, Page};
use crate::proof::{SafetyPromise, SafetyProof};
use crate::receiver::{Target, write_page_with_retries};
use crate::recorded::notes::{DELETE_UNTIL, LAST_COVERED_UPDATE};
use crate::session::progress_counter::ProgressCounter;
use crate::weaviate::{CollectionEraser, ObjectChangeKind};

const PAGE: Budget = Budget::of(1_000, 4 << 20);
/// The maximum number of keys of objects to delete that are held in memory.
const IN_MEMORY: usize = 20_000;

/// Deletes the objects that the comparison has found only in the target, unless they were changed since, and returns
/// the counts. Safe to repeat. `made` is the schema of the target.
pub(in crate::commands::restore) async fn delete_objects_archive_lacks(
    target: &Target<'_>,
    made: &Definition,
    safety: &SafetyCheck,
) -> Result<DeletionOutcome> {
    let surplus = Versions::open(&deletion_list_path(&target.folder, target.member))?;
    let mut all = surplus.reader_for_range(None, None);
    let mut some = BTreeMap::new();
    let mut next = all.next().await?;
    let Some((first, _)) = &next else {
        return Ok(DeletionOutcome::default());
    };

    let mut deletion = Deletion {
        target,
        live: target.collection_handle(made),
        done: DeletionOutcome::default(),
        updated_until: latest_update_to_delete(target)?,
        _proof: safety.prove()?,
    };
    let doing = "delete the objects that the archive lacks";
    target.session.reporter.event(&Event::Stage { doing });

    target.guard.require_same_collection().await?;
    let tenant = [first.tenant.clone()];
    target
        .with_tenants_active_until_done(&tenant, target.confirm_same_grpc_server())
        .await?;

    // Only tenants that stay active may give witnesses.
    target.deactivate_and_list_inactive_tenants().await?;
    deletion.record_surviving_witnesses(&surplus).await?;

    let mut counter =
        ProgressCounter::start(target.session, doing, surplus.count().await? as usize);
    while let Some((key, version)) = next {
        next = all.next().await?;
        let is_last = next
            .as_ref()
            .is_none_or(|(next_key, _)| next_key.tenant != key.tenant);
        let tenant = [key.tenant.clone()];
        some.insert(key, version);
        if is_last || some.len() == IN_MEMORY {
            let delete = Box::pin(
                deletion.delete_unchanged_since_listing(std::mem::take(&mut some), &mut counter),
            );
            let outcome = target.with_tenants_active_until_done(&tenant, delete).await;
            none_if_tenant_deleted(&deletion.live, &tenant[0], outcome).await?;
        }
        if is_last {
            // Searches pass through the deleted nodes of a graph only until its tenant is loaded again. So the search
            // check must see the tenant as applications will.
            let reload = || Box::pin(target.inactive.reload_if_kept_for_witness(&tenant[0]));
            let policy = target.session.context().policy;
            policy.run("deactivate tenants", reload).await?;
        }
    }
    Ok(deletion.done)
}

/// Jobs of releases up to 0.1.8 lack [`DELETE_UNTIL`]. If they have a safety archive, the stricter note stands in.
fn latest_update_to_delete(target: &Target<'_>) -> Result<i64> {
    let state = target.folder.cached_state()?;
    let member = target.member;
    let is_saved = SafetyPromise::of_job(&state, member)?.is_made;
    let note = match DELETE_UNTIL.of_member(member) {
        own if is_saved && !own.is_in(&state) => LAST_COVERED_UPDATE.of_member(member),
        own => own,
    };
    Ok(note.of(&state)?.unwrap_or(i64::MAX))
}

struct Deletion<'a> {
    target: &'a Target<'a>,
    live: CollectionHandle,
    done: DeletionOutcome,
    /// Objects that were updated later are kept.
    updated_until: i64,
    _proof: SafetyProof,
}

impl Deletion<'_> {
    /// Records witnesses that are not in `surplus`, so that the collection can still be identified after those objects
    /// are deleted.
    async fn record_surviving_witnesses(&self, surplus: &Versions) -> Result<()> {
        let guard = &self.target.guard;
        let live = &self.live;
        if !guard.current_identity_marks().relies_on_witnesses() {
            return Ok(());
        }
        let mut tenants = Vec::new();
        let mut readable = vec![Tenant::NONE];
        if live.definition.has_tenants()? {
            tenants = live.client.tenants().list_all(&live.name).await?;
            readable = active_tenants_among(&tenants);
        }
        let source = live.new_object_source(Fields::Keys, readable);
        let mut keys = Keys::of(&live.policy.apart(), &source);
        let mut doomed = surplus.reader_for_range(None, None);
        let mut staying = Vec::new();
        while staying.len() < MAX_FIRST_WITNESSES
            && let Some((key, Times { created, .. })) = keys.next().await?
        {
            if created != 0 && doomed.version_of_key(&key)?.is_none() {
                staying.push(Witness { key, created });
            }
        }
        guard.update_and_save_marks(|marks| {
            marks.last_deletion = staying.is_empty().then(|| LastDeletion {
                definition: Definition::clone(&live.definition),
                tenants: tenants.into_iter().map(|it| it.name).collect(),
            });
            marks.add_witnesses(staying);
        })
    }

    /// Deletes the objects in `open` that still have the recorded versions. All of them belong to one tenant.
    async fn delete_unchanged_since_listing(
        &mut self,
        mut open: BTreeMap<Key, Version>,
        counter: &mut ProgressCounter<'_>,
    ) -> Result<()> {
        let Some(first) = open.keys().next().cloned() else {
            return Ok(());
        };
        let before = first.id.to_u128().checked_sub(1).map(ObjectId::from_u128);
        let range = Bounds::Keys {
            after: before.map(|id| Key::of(id).in_tenant(&first.tenant)),
            until: open.keys().next_back().cloned(),
        };
        let source = self.live.new_object_source(Fields::Keys, [first.tenant]);
        // The listing has its own count of retries. If it counted as progress, a stage that fails after it would be
        // repeated for ever.
        let pages = Pages::new(
            &self.live.policy.apart(),
            "list objects",
            &source,
            vec![range],
            self.live.rate.limit_page_budget(PAGE),
        );
        let mut pages = pages.without_reading_ahead();

        while let Some(mut page) = pages.next().await? {
            self.target.session.stop.check()?;
            let mut listed = BTreeMap::from_iter(page.times()?);
            listed.extend(
                page.unreadable
                    .drain(..)
                    .map(|it| (it.key, Times::default())),
            );

            let mut gone = Vec::new();
            let mut last_update = 0;
            let before = open.len();
            page.keys.clear();
            while let Some(entry) = open.first_entry()
                && (page.is_last || Some(entry.key()) <= listed.keys().next_back())
            {
                let (key, version) = entry.remove_entry();
                match listed.get(&key) {
                    None => gone.push(key),
                    Some(times)
                        if version == Version::Updated(times.updated)
                            && times.updated <= self.updated_until =>
                    {
                        last_update = times.updated.max(last_update);
                        page.keys.push(key);
                    }
                    Some(_) => self.done.changed += 1,
                }
            }

            let rate = self.live.rate.clone();
            let permit = rate
                .acquire_write_permit(Amount::from(&page), &self.live.policy.stop)
                .await?;
            gone.extend(self.delete_page_objects(&page, last_update).await?);
            drop(permit);

            self.done.gone += gone.len() as u64;
            self.target
                .ensure_replicas_agree(gone, ObjectChangeKind::Deleted)
                .await?;
            counter.add_done(before - open.len());
        }
        Ok(())
    }

    /// Deletes the objects of `page` and returns the deleted keys. If a request has to be repeated, it spares the
    /// objects that were updated after `last_update`.
    async fn delete_page_objects(&mut self, page: &Page, last_update: i64) -> Result<Vec<Key>> {
        let target = self.target;
        let mut keys = page.keys.clone();
        if !keys.is_empty() {
            let eraser = CollectionEraser::new(
                target.client.clone(),
                target.name.clone(),
                target.guard.clone(),
            );
            let eraser = eraser
                .with_single_delete_fallback()
                .sparing_updated_since(Some(last_update));
            let spared = write_page_with_retries(&self.live.policy, &eraser, page).await?;
            self.done.changed += spared.len() as u64;
            keys.retain(|key| spared.iter().all(|it| it.key != *key));
        }
        Ok(keys)
    }
}
