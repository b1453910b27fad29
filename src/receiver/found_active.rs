//! Remembers the inactive tenants that a resumed job has found active in its targets, until it has checked them again.
//!
//! Such a tenant was either left active by the interrupted attempt, or somebody has activated or re-created it. In both
//! cases others could change it, so no earlier check of it counts. The job deactivates it before it checks it, and may
//! be interrupted in between, so the names are kept in the job's state.

use std::collections::BTreeSet;

use crate::earlier::Earlier;
use crate::error::Result;
use crate::job::Member;
use crate::journal::{JobFolder, Note, NoteName};
use crate::live::tenants::undo::find_tenants_left_active;
use crate::model::{CollectionName, Tenant};
use crate::receiver::Target;
use crate::session::Session;
use crate::weaviate::Client;

/// The note with the names of one target's tenants, separated by spaces.
const FOUND_ACTIVE: Note<String> = Note::new(NoteName::FOUND_ACTIVE);

/// Records the tenants in the targets of the `earlier` job that should be inactive and are not. Call this before any of
/// them is deactivated.
pub(super) async fn record_tenants_found_active(
    session: &Session,
    client: &Client,
    earlier: &Earlier,
) -> Result<()> {
    let (folder, state) = earlier.folder_and_state();
    let policy = session.context().policy;
    let names = Vec::from_iter(state.spec.identity.targets());
    for (member, name) in (0..).zip(names) {
        let name = CollectionName::parse(name)?;
        let find = || find_tenants_left_active(client, folder, &name);
        let found = policy.run("list tenants", find).await?;
        update(folder, member, |all| all.extend(found))?;
    }
    Ok(())
}

fn read(folder: &JobFolder, member: Member) -> Result<BTreeSet<Tenant>> {
    let names = FOUND_ACTIVE
        .of_member(member)
        .of(&*folder.cached_state()?)?;
    let names = names.unwrap_or_default();
    Ok(names.split_whitespace().map(Tenant::named).collect())
}

fn update(
    folder: &JobFolder,
    member: Member,
    change: impl FnOnce(&mut BTreeSet<Tenant>),
) -> Result<()> {
    let before = read(folder, member)?;
    let mut after = before.clone();
    change(&mut after);
    if after != before {
        let names = Vec::from_iter(after.iter().map(Tenant::as_str)).join(" ");
        folder.update_state(|state| FOUND_ACTIVE.of_member(member).set(state, &names))?;
    }
    Ok(())
}

impl Target<'_> {
    /// The inactive tenants that a resume has found active, and that the job has not checked since.
    pub fn tenants_found_active(&self) -> Result<BTreeSet<Tenant>> {
        read(&self.folder, self.member)
    }

    /// Records that the job has just checked these tenants, so that a later attempt may rest on that check.
    pub fn forget_found_active(&self, tenants: &[Tenant]) -> Result<()> {
        update(&self.folder, self.member, |all| {
            all.retain(|it| !tenants.contains(it))
        })
    }
}
