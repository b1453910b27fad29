//! The collection that already has the name of the target: whether a job may write to it, and whether it is the one of an
//! unfinished job.

use std::collections::BTreeSet;

use crate::commands::earlier::{Earlier, Fate};
use crate::commands::live::identity::{
    Continue, Doubt, Marks, Same, ask, ask_activating, is_vouched_at_home, may_continue,
    record_move, refused, unfinished_writers,
};
use crate::commands::live::obligations;
use crate::commands::live::tenants::owed;
use crate::commands::live::tenants::record::TenantRecord;
use crate::commands::live::tenants::scope::TenantScope;
use crate::commands::receiver::created::cancel_hint;
use crate::commands::receiver::{Created, Rules, check_merge, put_by_hand};
use crate::commands::session::Session;
use crate::commands::session::notes::JOURNAL_LOST;
use crate::commands::session::shares::PLANNED;
use crate::count::counted;
use crate::error::{Error, Kind, Result};
use crate::job::{Job, JobId, JobKind, Tally};
use crate::journal::{JobFolder, State};
use crate::model::{CollectionName, Definition, Tenant};
use crate::weaviate::{Client, Collection, TenantState, TenantStatus};

/// What has the name of the target.
pub(in crate::commands) struct Existing<'a> {
    pub session: &'a Session,
    pub client: &'a Client,
    pub name: &'a CollectionName,
    pub there: &'a Collection,
    /// The definition that the job would create; `None` if it is compared later, but still before the first write.
    pub wanted: Option<&'a Definition>,
    pub rules: Rules,
    /// The tenants that the job writes objects to.
    pub filled: BTreeSet<String>,
}

impl Existing<'_> {
    /// Refuses a target that cannot be written, before anything is written. `own` is the unfinished job that this run
    /// continues or starts over.
    pub async fn check(&self, own: Option<&JobId>) -> Result<()> {
        let (name, words) = (self.name, self.rules.words);
        match self.there {
            Collection::Alias(real) => Err(Error::new(
                Kind::TargetRefused,
                format!("`{name}` is an alias of collection `{real}`"),
            )
            .with_hint(words.new)),
            Collection::Found(definition) if !self.rules.merge => {
                let holds = match self
                    .session
                    .at(self.client)
                    .count(name, &Tenant::NONE)
                    .await
                {
                    Ok(count) => format!(" and holds {}", counted(count, "object")),
                    Err(_) if definition.has_tenants()? => String::new(),
                    Err(error) => return Err(error),
                };
                let error = Error::new(
                    Kind::TargetRefused,
                    format!("collection `{name}` already exists{holds}"),
                );
                Err(match self.unfinished_creator(own).await? {
                    Some(job) => error.with_hint(format!(
                        "job {} created it from `{}` and is unfinished; run `elysiactl jobs resume {}`, or `elysiactl jobs cancel {} --remove-target`",
                        job.job, job.spec.identity.source, job.job, job.job
                    )),
                    None => error.with_hint(words.merge_or_new()),
                })
            }
            Collection::Found(found) => {
                self.check_is_not_being_filled(own).await?;
                if let Some(wanted) = self.wanted {
                    check_merge(self.session, self.rules, name, (wanted, found))?;
                }
                match found.has_tenants()? {
                    true => self.check_active(own).await,
                    false => Ok(()),
                }
            }
            Collection::Missing => Ok(()),
        }
    }

    /// Refuses to merge into a collection that another job has created and still fills. That job would take the merged
    /// objects for its own, and end with success. A job that only merges expects other writers.
    async fn check_is_not_being_filled(&self, own: Option<&JobId>) -> Result<()> {
        let name = self.name;
        for state in unfinished_writers(self.session, self.client, name, own).await? {
            let (job, source) = (&state.job, &state.spec.identity.source);
            if !self.was_created_by(job)? {
                self.session.warn(&format!("job {job} is unfinished and merges `{source}` into `{name}`, too; objects that both jobs write may end up in either version"));
                continue;
            }
            return Err(Error::new(
                Kind::Mismatch,
                format!("job {job} is unfinished and fills `{name}` from `{source}`"),
            )
            .with_kept("nothing was written")
            .with_hint(format!(
                "finish it with `elysiactl jobs resume {job}`, or end it with `elysiactl jobs cancel {job}`, which keeps the collection"
            )));
        }
        Ok(())
    }

    /// Another unfinished job that created the collection, for example from an archive that was moved since.
    async fn unfinished_creator(&self, own: Option<&JobId>) -> Result<Option<State>> {
        for state in unfinished_writers(self.session, self.client, self.name, own).await? {
            if self.was_created_by(&state.job)? {
                return Ok(Some(state));
            }
        }
        Ok(None)
    }

    fn was_created_by(&self, job: &JobId) -> Result<bool> {
        let owed = self.session.state.obligations_of(job)?;
        Ok(Created::claim(&owed, self.name).is_some())
    }

    /// Refuses inactive tenants: their objects can be neither compared nor written. Those that the job `own` has
    /// created are activated when they are needed.
    pub async fn check_active(&self, own: Option<&JobId>) -> Result<()> {
        if self.filled.is_empty() {
            return Ok(());
        }
        let (client, name) = (self.client, self.name);
        let there = self.session.at(client).tenants(name).await?;
        let own = own.map(|job| TenantRecord::of_job(&self.session.state, job, name));
        let own = own.transpose()?.unwrap_or_default().tenants;
        let blocks = |tenant: &&TenantState| {
            tenant.status != TenantStatus::Hot
                && (tenant.status != TenantStatus::Cold || !self.rules.activates_tenants)
                && self.filled.contains(&tenant.name)
                && !own.contains(&Tenant::named(&tenant.name))
        };
        let inactive: Vec<&TenantState> = there.iter().filter(blocks).collect();
        match inactive.first() {
            None => Ok(()),
            Some(first) => Err(Error::new(
                Kind::TargetRefused,
                format!(
                    "{} of `{name}` cannot be written, such as `{}`",
                    counted(inactive.len() as u64, "inactive tenant"),
                    first.name
                ),
            )
            .with_kept("nothing was written")
            .with_hint(how_to_activate(client, name, &inactive))),
        }
    }

    /// True if a merge may overwrite objects.
    pub async fn has_data(&self) -> Result<bool> {
        let Collection::Found(definition) = self.there else {
            return Ok(false);
        };
        let count = self.session.at(self.client).count(self.name, &Tenant::NONE);
        Ok(definition.has_tenants()? || count.await? > 0)
    }

    /// True if the user has confirmed the merge for the job that continues, and this is still its collection.
    pub async fn is_confirmed(&self, earlier: Option<&Earlier>) -> Result<bool> {
        let Some(earlier) = earlier.filter(|it| it.continues()) else {
            return Ok(false);
        };
        let marks = Marks::read(&earlier.folder, &earlier.state, self.name)?;
        match self.identify(&earlier.folder, &marks).await? {
            same if is_vouched_at_home(self.session, &earlier.state, self.client, &same) => {
                Ok(true)
            }
            Same::Unknown(_) => Ok(PLANNED.is_in(&earlier.state) || earlier.has_committed()?),
            // A different collection is refused later.
            Same::Yes(_) | Same::No(_) => Ok(true),
        }
    }

    async fn identify(&self, folder: &JobFolder, marks: &Marks) -> Result<Same> {
        let policy = self.session.context().policy;
        if self.rules.activates_tenants && !self.session.is_dry_run {
            return ask_activating(&policy, self.client, self.name, marks, folder).await;
        }
        ask(&policy, self.client, self.name, marks).await
    }

    /// Decides whether the unfinished job continues with this collection. `tally` counts what the job has committed to it.
    /// `holds_nothing_of_others` is asked for an unidentified collection: true if the job would write every object that it
    /// holds, so that writing them again changes nothing. That is the case if a run was killed during its first batches.
    pub async fn recognise(
        &self,
        earlier: &Earlier,
        tally: impl FnOnce(&Job) -> Tally,
        holds_nothing_of_others: impl AsyncFnOnce(&Definition) -> Result<bool>,
    ) -> Result<Fate> {
        let (session, client, name) = (self.session, self.client, self.name);
        let (folder, state) = earlier.job();
        let mut marks = Marks::read(folder, state, name)?;
        let found = match self.there {
            Collection::Found(found) => found,
            // The job has not created the collection yet.
            Collection::Missing if !marks.know_anything() => return Ok(Fate::Continues),
            Collection::Missing => {
                let why = format!(
                    "collection `{name}` no longer exists at {}",
                    client.address()
                );
                may_continue(session, (state, client), &Same::No(why), true)?;
                return Ok(Fate::Continues);
            }
            Collection::Alias(_) => {
                self.check(Some(&state.job)).await?;
                return Ok(Fate::Continues);
            }
        };
        let policy = session.context().policy;
        let is_claimed = Created::claim(&folder.obligations()?, name).is_some();
        // After its count, the job may itself have deactivated the tenants of all witnesses.
        let is_own = match state.spec.identity.kind {
            JobKind::Restore => is_claimed,
            _ => !self.rules.merge,
        };
        let same = if is_own && marks.left.is_some() && !session.is_dry_run {
            ask_activating(&policy, client, name, &marks, folder).await?
        } else {
            self.identify(folder, &marks).await?
        };
        if same.is_yes() && !session.is_dry_run {
            // The last run may have been killed during this check.
            let left = Vec::from_iter(owed::in_target_of_copy(folder, name)?);
            TenantScope::new(&policy, folder, client, name)
                .leave(&left)
                .await?;
        }
        let has_committed = match &same {
            // A share begins without witnesses.
            Same::Unknown(Doubt::NoMarks(_)) if PLANNED.is_in(state) => false,
            // A collection that the job has created can still be identified by its objects.
            Same::Unknown(_) if self.rules.merge && JOURNAL_LOST.is_in(state) => true,
            Same::Unknown(_) => tally(&folder.open_store()?.job).batches > 0,
            _ => true,
        };
        let of_others = || {
            let why = format!("collection `{name}` holds objects that do not belong to the job");
            let verb = self.rules.words.verb;
            refused(state, &why).with_hint(format!(
                "{verb} under another name, or delete the collection yourself"
            ))
        };
        if !has_committed && PLANNED.is_in(state) {
            if !self.rules.merge && !session.is_moved && !holds_nothing_of_others(found).await? {
                return Err(of_others());
            }
            // A share that was killed while it repeated its first batch has left outdated witnesses.
            marks.witnesses.clear();
            return marks.save(folder).map(|()| Fate::Continues);
        }
        // A restart would have to delete the collection, which is not the job's.
        if let (Same::No(why), true) = (&same, is_claimed) {
            return Err(refused(state, why).with_hint(cancel_hint(state)));
        }
        match may_continue(session, (state, client), &same, has_committed)? {
            Continue::AsItIs => {
                record_move(session, folder, state, client, name, &same).await?;
                Ok(Fate::Continues)
            }
            Continue::PlanAgain if self.rules.merge => {
                match obligations::owed_at(folder, client)?.is_empty() {
                    true => Ok(Fate::Replaced(None)),
                    false => Err(obligations::cannot_undo(state, folder, &why(&same))),
                }
            }
            // It is complete, and this job does not write to it any more.
            Continue::PlanAgain if !is_claimed && marks.left.is_some() => Ok(Fate::Continues),
            Continue::PlanAgain if !is_claimed => {
                self.check(Some(&state.job)).await?;
                Ok(Fate::Continues)
            }
            Continue::PlanAgain => match holds_nothing_of_others(found).await? {
                true => {
                    // A run that was killed while it repeated its first batch has left outdated witnesses.
                    marks.witnesses.clear();
                    marks.save(folder)?;
                    record_move(session, folder, state, client, name, &same).await?;
                    Ok(Fate::Continues)
                }
                false => Err(of_others()),
            },
        }
    }
}

fn how_to_activate(client: &Client, name: &CollectionName, tenants: &[&TenantState]) -> String {
    /// The server accepts no more in one request.
    const MOST: usize = 100;
    let states = tenants
        .iter()
        .take(MOST)
        .map(|it| serde_json::json!({"name": it.name, "activityStatus": "HOT"}));
    let command = put_by_hand(
        client,
        &format!("schema/{name}/tenants"),
        &states.collect::<serde_json::Value>(),
    );
    let which = if tenants.len() > MOST {
        format!("the first {MOST}")
    } else {
        "them".to_owned()
    };
    format!(
        "activate them first, or select others with --tenant; to activate {which}, run {command}; the same with COLD deactivates them afterwards"
    )
}

fn why(same: &Same) -> String {
    match same {
        Same::Yes(_) => String::new(),
        Same::No(why) => why.clone(),
        Same::Unknown(doubt) => doubt.to_string(),
    }
}
