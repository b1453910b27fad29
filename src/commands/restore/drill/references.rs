//! Finds the objects that lack only references whose targets no archive of the drill has.

use std::collections::BTreeSet;
use std::sync::Arc;

use crate::archive::Selection;
use crate::commands::listing::pages::Pages;
use crate::commands::listing::reconcile;
use crate::commands::receiver::{Dangling, Target};
use crate::commands::restore::facts::MemberFacts;
use crate::commands::restore::member::Member;
use crate::error::Result;
use crate::pipe::{Budget, Source};

const PAGE: Budget = Budget::of(1_000, 4 << 20);

/// Their number among the rejected objects of one collection of the `group`.
pub(super) async fn count_dangling(
    member: &Member<'_>,
    facts: &MemberFacts,
    group: &[&Target<'_>],
) -> Result<u64> {
    let (target, policy) = (&member.target, member.session.context().policy);
    let rejected = reconcile::read_rejected(&target.folder, member.number)?;
    if rejected.is_empty() {
        return Ok(0);
    }
    let source = member.archive.source().only(Selection {
        objects: Some(rejected),
        ..member.selection(facts)?
    });
    let (existing, mut count) = (member.existing_objects(facts)?, 0);
    let mut dangling = Dangling::at(&target.client, &policy, member.renames.clone());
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
