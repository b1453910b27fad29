//! Finds the objects that lack only references whose targets no archive of the job has.

use std::collections::BTreeSet;
use std::sync::Arc;

use crate::archive::Selection;
use crate::commands::listing::pages::Pages;
use crate::commands::listing::reconcile;
use crate::commands::receiver::{Dangling, Target};
use crate::commands::restore::facts::MemberFacts;
use crate::commands::restore::member::Member;
use crate::error::Result;
use crate::job::Job;
use crate::model::CollectionName;
use crate::pipe::{Budget, Source};

const PAGE: Budget = Budget::of(1_000, 4 << 20);

/// Counts them for a restore. Only a collection that has got all objects of a complete backup shows what the source lacked.
pub(super) async fn find_dangling(
    members: &[Member<'_>],
    job: &Job,
    facts: &mut [MemberFacts],
) -> Result<()> {
    let is_whole = |member: &&Member<'_>| {
        let (request, archive) = (&member.request, &member.archive);
        let options = &archive.header().options;
        let is_selected = options.filter.is_some()
            || !options.ids.is_empty()
            || request.subset.selects_objects()
            || request.retry.is_some();
        let is_stored = job.tally_of(member.number).rejected == 0
            && !job.set_aside.contains_key(&member.number);
        archive.is_ours()
            && archive.is_complete()
            && !is_selected
            && !member.is_without_objects()
            && is_stored
    };
    let whole = Vec::from_iter(
        members
            .iter()
            .filter(is_whole)
            .map(|it| it.target.name.clone()),
    );
    let group = Vec::from_iter(members.iter().map(|it| &it.target));
    for (member, facts) in members.iter().zip(facts) {
        let number = member.number;
        let has_rejects = job
            .references
            .get(&number)
            .is_some_and(|it| it.rejected > 0);
        if has_rejects && !facts.is_released && !job.set_aside.contains_key(&number) {
            let count = count_dangling(member, facts, &group, Some(whole.clone())).await;
            facts.dangling = count.map_err(|error| error.of_member(number))?;
        }
    }
    Ok(())
}

/// Their number among the rejected objects of one collection of the `group`. With `whole`, the targets must be in these
/// collections.
pub(super) async fn count_dangling(
    member: &Member<'_>,
    facts: &MemberFacts,
    group: &[&Target<'_>],
    whole: Option<Vec<CollectionName>>,
) -> Result<u64> {
    let (target, policy) = (&member.target, member.session.context().policy);
    let rejected = reconcile::read_rejected(&target.folder, member.number)?;
    if rejected.is_empty() || !target.definition.has_tenants()? {
        return Ok(0);
    }
    let source = member.archive.source().only(Selection {
        objects: Some(rejected),
        ..member.selection(facts)?
    });
    let (existing, mut count) = (member.existing_objects(facts)?, 0);
    let mut dangling = Dangling::at(&target.client, &policy, member.renames.clone()).only_in(whole);
    let mut pages = Pages::of(&policy, "read the archive", &source, source.lanes(), PAGE);
    while let Some(page) = pages.next().await? {
        for tenant in BTreeSet::from_iter(page.keys.iter().map(|key| key.tenant.clone())) {
            member.session.stop.check()?;
            let (tenant, mut in_use) = ([tenant], Vec::new());
            for inactive in target.needed_for_references(group) {
                let activate = || Box::pin(inactive.activate(&tenant));
                in_use.push(policy.run("activate tenants", activate).await?);
            }
            let keys = page.keys.iter().filter(|key| tenant.contains(&key.tenant));
            let selection = Arc::new(Selection {
                objects: Some(keys.cloned().collect()),
                ..Selection::default()
            });
            let part = [selection.of(page.clone())?];
            for pair in policy.run("read objects", || existing.pairs(&part)).await? {
                count += u64::from(
                    dangling
                        .explains(&pair.key, &pair.ours, &pair.theirs)
                        .await?,
                );
            }
            drop(in_use);
        }
    }
    Ok(count)
}
