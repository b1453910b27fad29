//! Finds the archives that a prune must keep whatever its policy says: those that a restore needs or that show a loss,
//! and those that an unfinished job on this machine names.
//!
//! The holders and the bases of these archives are left to `plan.rs`.

use std::collections::BTreeMap;

use crate::catalog;
use crate::error::{IoContext as _, Kind, Result};
use crate::inventory::accept_loss_command;
use crate::inventory::stock::DestinationContents;
use crate::recorded::unfinished;
use crate::session::Session;

/// Returns the names of the archives that a prune must keep, each with the reason: those with roles and users that have
/// vanished, those that a restore would take, those that show a loss, and those with tenants that a server still awaits
/// or has just got back. A restore can do without the archive `stray`.
pub(super) fn archives_needed_for_restore(
    session: &Session,
    stock: &DestinationContents,
    stray: Option<&str>,
) -> Result<BTreeMap<String, String>> {
    let holdings = &stock.holdings;
    let mut needed = BTreeMap::from_iter(catalog::archives_of_vanished_access(&holdings.runs));
    let file = |at: usize| holdings.entry_of_archive(at).file.clone();
    for choice in catalog::choose_archives_for_each_server(holdings) {
        let why = "a restore needs it";
        needed.extend(
            choice
                .archives_that_prune_must_keep()
                .filter(|at| stray != Some(holdings.entry_of_archive(*at).file.as_str()))
                .map(|at| (file(at), why.to_owned())),
        );
    }
    let until_accepted = |at: usize, why: &str| {
        let accept = accept_loss_command(&*stock.storage, [holdings.entry_of_archive(at)]);
        (file(at), format!("{why}; to let it go, run `{accept}`"))
    };
    let why = "newer archives lack tenants, and may have lost half of the objects that it has read";
    let before_losses = holdings.archives_before_possible_losses().into_iter();
    needed.extend(before_losses.map(|at| until_accepted(at, why)));
    for awaited in stock.awaited_tenants(&session.state)? {
        let why = "a restore has left some of its tenants missing";
        needed.extend([until_accepted(awaited.place, why)]);
    }
    let why = "tenants were restored from it, and no backup has read them since";
    needed.extend(
        stock
            .archives_protected_by_marks()?
            .into_iter()
            .map(|at| (file(at), why.to_owned())),
    );
    let losses = holdings.losses.losses_protected_from_prune();
    for loss in &losses {
        let why = format!("it shows the loss since `{}`", file(loss.before));
        needed.insert(file(loss.proof), why);
    }
    let why = "half of its objects or more were lost after it";
    needed.extend(losses.iter().map(|it| until_accepted(it.before, why)));
    Ok(needed)
}

/// The unfinished jobs of this state directory, each with the text of its state.
pub(super) struct UnfinishedJobs(Vec<(String, String)>);

impl UnfinishedJobs {
    pub fn read(session: &Session) -> Result<Self> {
        let mut jobs = Vec::new();
        // A state that cannot be parsed may still name the archive.
        for id in unfinished::ids_with_unreadable(&session.state)? {
            let path = session.state.folder(&id).join("state.json");
            // A job that cannot be read protects its archives only at the destination, like that of another machine.
            match std::fs::read(&path).doing(|| format!("cannot read `{}`", path.display())) {
                Ok(text) => jobs.push((id.to_string(), String::from_utf8_lossy(&text).into())),
                Err(error) if error.kind() == Kind::Exhausted => return Err(error),
                Err(_) if matches!(path.try_exists(), Ok(false)) => {}
                Err(error) => session.warn(&format!(
                    "cannot check whether job {id} needs an archive: {error}"
                )),
            }
        }
        Ok(UnfinishedJobs(jobs))
    }

    /// A phrase that names an unfinished job which needs the archive `file`, if there is one. The whole text of each
    /// state is searched, because a job may name its archives in many places, and the names are unique.
    pub fn describe_job_needing_archive(&self, file: &str) -> Option<String> {
        let file = serde_json::Value::from(file).to_string();
        let file = file.trim_matches('"');
        let job = self.0.iter().find(|(_, state)| state.contains(file));
        job.map(|(id, _)| format!("unfinished job {id}"))
    }
}
