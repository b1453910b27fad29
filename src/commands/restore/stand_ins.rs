//! What a restore does with an archive that stands in for a lost one, or that may come from another cluster.
//!
//! The server may have the only copy of the last state. So a restore that would overwrite objects or move an alias is
//! refused, and any other one is incomplete. `catalog/choice/stand_ins.rs` says which archives are stand-ins.

use super::opening::OpenedArchives;
use super::{ArchivePlan, RestoreOperation};
use crate::commands::request::RestoreOptions;
use crate::error::{Error, Kind, Result};
use crate::inventory::{OlderCopy, SharedName, StandIns};
use crate::job::Verdict;
use crate::model::{CollectionName, Tenant};
use crate::printed::{Flag, PrintedCommand};
use crate::session::Session;
use crate::session::server::Server;
use crate::weaviate::Collection;

impl RestoreOptions {
    /// Records why the archive may not hold the last state of its collection, if it is one of the `stand_ins`.
    pub(super) fn record_stand_in(&mut self, stand_ins: &StandIns) {
        if let Some(older) = stand_ins.older_copies.get(&self.archive) {
            self.superseded_by = Some(self.describe_older_copy(older));
        }
        if let Some(shared) = stand_ins.shared_names.get(&self.archive)
            && shared.is_in_doubt
        {
            self.doubtful_source = Some(shared.to_string());
        }
    }

    /// Says what has become of the lost archive. If that is only incomplete, the text also offers both archives.
    fn describe_older_copy(&self, older: &OlderCopy) -> String {
        let Some(newer) = &older.newer else {
            return older.to_string();
        };
        let merge = PrintedCommand::same()
            .with((!self.merge).then_some(Flag::Merge))
            .with([Flag::UseArchive(newer.clone())]);
        format!(
            "{older}; to add what the newer archive holds, run `{merge}`; a restore with `--use-archive {}` accepts the older one",
            older.taken.file
        )
    }

    /// One sentence for each reason why the archive may not hold the last state of its collection.
    fn stand_in_sentences(&self) -> Vec<String> {
        let lost = self.superseded_by.iter();
        let lost =
            lost.map(|why| format!("what a later backup has saved is not restored, because {why}"));
        let doubt = self.doubtful_source.iter();
        let doubt = doubt.map(|why| format!("the archive may be that of another cluster: {why}"));
        lost.chain(doubt).collect()
    }

    /// The verdict on the choice of the archive. Adds its reasons to `notes`.
    pub(super) fn verdict_on_stand_in(&self, notes: &mut Vec<String>) -> Verdict {
        let sentences = self.stand_in_sentences();
        if sentences.is_empty() || self.retry.is_some() {
            return Verdict::Complete;
        }
        notes.extend(sentences);
        Verdict::Incomplete
    }

    /// Warns that the archive is a stand-in, for a command that repeats a finished restore. Returns true if it is one.
    pub(crate) fn warn_if_stand_in(&self, session: &Session) -> bool {
        let sentences = self.stand_in_sentences();
        sentences.iter().for_each(|it| session.warn(it));
        !sentences.is_empty()
    }
}

impl OpenedArchives {
    /// Fails if one of the `stand_ins` would overwrite or delete objects, or get an alias.
    pub async fn refuse_overwriting_with_stand_ins(
        &self,
        session: &Session,
        server: &Server,
        stand_ins: &StandIns,
    ) -> Result<()> {
        let may_overwrite =
            |it: &RestoreOptions| it.merge || it.replace || it.switch_alias.is_some();
        if stand_ins.is_empty() || !self.requests.iter().any(may_overwrite) {
            return Ok(());
        }
        let operation = RestoreOperation::open_archives(session, server, self.requests.clone())?;
        for planned in &operation.plan_targets().await? {
            let request = &planned.request;
            let is_rollback = request.replace || request.switch_alias.is_some();
            if let Some(older) = stand_ins.older_copies.get(&request.archive)
                && (is_rollback || planned.would_change_live_data(session).await?)
            {
                return Err(older_copy_refusal(request, older));
            }
            if let Some(shared) = stand_ins.shared_names.get(&request.archive)
                && planned.would_change_live_data(session).await?
            {
                return Err(shared_name_refusal(shared));
            }
        }
        Ok(())
    }
}

impl ArchivePlan {
    /// True if the restore may overwrite or delete objects that the server has now, or moves an existing alias.
    async fn would_change_live_data(&self, session: &Session) -> Result<bool> {
        let request = &self.request;
        let target = &self.target;
        let server = session.server_handle(&target.client);
        if let Some(alias) = &request.switch_alias {
            let behind = server.alias_target(&CollectionName::parse(alias)?).await?;
            return Ok(behind.is_some_and(|it| it != target.name));
        }

        let overwrites = target.rules.may_overwrite_existing() && !request.skip_data;
        let Collection::Found(found) = &target.current_collection else {
            return Ok(false);
        };
        if !overwrites {
            return Ok(false);
        }
        // `--replace` also deletes from the tenants that the archive lacks.
        if !found.has_tenants()? || request.replace && request.tenants.is_empty() {
            return target.collection_may_hold_objects(session).await;
        }
        let archived = self.archive.tenants().iter().map(|it| it.name.clone());
        let selected = archived.filter(|it| self.selection.has(&Tenant::named(it)));
        let written = match &request.reading.tenant_for_all {
            Some(name) => [name.clone()].into(),
            None => selected.collect(),
        };
        let present = server.fetch_selected_tenant_states(&target.name, &written);
        Ok(!present.await?.is_empty())
    }
}

/// The error for a restore that would put the `older` copy in the place of what the server has.
fn older_copy_refusal(request: &RestoreOptions, older: &OlderCopy) -> Error {
    let name = &older.taken.collection;
    let (act, otherwise) = match &request.switch_alias {
        Some(alias) => (
            format!(
                "alias `{alias}` would lead to an older copy of `{name}`, which lacks the later changes"
            ),
            "to look at that copy, leave --switch-alias out",
        ),
        None if request.replace => (
            format!("`{name}` would be replaced with an older copy and lose its later changes"),
            "to add the objects of that copy and delete none, use --merge with --on-conflict skip instead of --replace",
        ),
        None => (
            format!("objects of `{name}` would be overwritten with an older copy"),
            "to add the objects of that copy and overwrite none, pass --on-conflict skip",
        ),
    };
    let mut hint = format!(
        "{otherwise}; to go back to that copy all the same, choose it with `--use-archive {}`",
        older.taken.file
    );
    if let Some(newer) = &older.newer {
        // Only a merge takes an incomplete archive, because the others would lose what it lacks.
        hint += &format!(
            "; to restore what the newer archive holds, choose that with `--use-archive {newer}`"
        );
        if request.replace || request.switch_alias.is_some() {
            hint += " in a restore with --merge alone";
        }
    }
    Error::new(Kind::Incompatible, format!("{act}, because {older}"))
        .with_kept("nothing was changed")
        .with_hint(hint)
}

/// The error for a restore that might put the archive of another cluster in the place of what the server has.
fn shared_name_refusal(shared: &SharedName) -> Error {
    let [taken, other] = [&shared.taken, &shared.other]
        .map(|it| PrintedCommand::same().with([Flag::UseArchive(it.id.clone())]));
    Error::new(Kind::Usage, shared.to_string())
        .with_kept("nothing was changed")
        .with_hint(format!(
            "name the archive that you mean: run `{taken}`, or `{other}`; give the backups of each cluster their own --cluster-label"
        ))
}
