//! Starts a job, or continues the unfinished one if it is still about the same collection.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use jiff::Timestamp;

use crate::commands::backup::blocked_writes::{is_still_blocked, needs_block, note_limit};
use crate::commands::backup::discard::discard_loudly;
use crate::commands::backup::lease::LeaseRequest;
use crate::commands::backup::{
    BackupRequest, CLUSTER, KEEP_LAST, LACKING, READ_AGAIN, SERVER_VERSION, lease,
};
use crate::commands::identity::{
    Continue, Marks, Same, ask, ask_activating, check_address, is_vouched_for, may_continue,
    record_move,
};
use crate::commands::lookup::Found;
use crate::commands::obligations;
use crate::commands::obligations::blocked_writes::must_end;
use crate::commands::session::notes::{ARCHIVE, SERVER_TIME};
use crate::commands::session::{Claimed, Session, Unfinished, is_published};
use crate::commands::source::{Inactive, Seen};
use crate::commands::verify::stage;
use crate::count::counted;
use crate::error::Result;
use crate::job::{Identity, Spec};
use crate::journal::{JobFolder, Obligation, State};
use crate::storage::{Staging, Storage};
use crate::weaviate::Client;

/// The unfinished job with the same source and target, and what happens to it.
pub(super) struct Earlier {
    folder: JobFolder,
    state: State,
    fate: Fate,
    /// Obligations that cannot be discharged now; the next job takes them over.
    owed: Vec<Obligation>,
}

enum Fate {
    /// The user has not said what to do with it.
    Refused,
    Continues,
    /// It is removed and a new job starts; with the reason, unless the user asked for it.
    Replaced(Option<String>),
    /// It missed some objects; a new job reads all of them again.
    ReadAgain(String),
}

impl Earlier {
    /// Tenants that the job has activated and that are treated as inactive.
    pub fn activated(&self) -> BTreeSet<String> {
        let activated = self.owed.iter().filter_map(|owed| match owed {
            Obligation::WokenTenants { tenants, .. } => Some(tenants),
            _ => None,
        });
        activated.flatten().cloned().collect()
    }
}

/// Looks for an unfinished job before the collection is inspected: its identity decides what may be changed, and
/// tenants that it left active are deactivated first.
pub(super) async fn look_for_earlier(
    session: &Session,
    request: &BackupRequest,
    identity: &Identity,
    client: &Arc<Client>,
) -> Result<Option<Earlier>> {
    if session.is_dry_run {
        return Ok(None);
    }
    let Some((folder, state)) = session.unfinished(identity)? else {
        return Ok(None);
    };
    let mut earlier = Earlier {
        folder,
        state,
        fate: Fate::Refused,
        owed: Vec::new(),
    };
    if session.unfinished == Unfinished::Refuse {
        return Ok(Some(earlier));
    }
    check_address(session, &earlier.state, client)?;
    earlier.fate = earlier.fate(session)?;
    if matches!(earlier.fate, Fate::Continues) {
        session.check_identity(&earlier.state, identity)?;
    }
    earlier.recognise(session, request, client).await?;
    Ok(Some(earlier))
}

impl Earlier {
    fn fate(&self, session: &Session) -> Result<Fate> {
        let state = &self.state;
        if session.unfinished == Unfinished::Restart {
            return Ok(Fate::Replaced(None));
        }
        if is_too_old(session, state)? {
            let why = format!(
                "job {} is too old to be resumed (--resume-within); the backup starts over",
                state.job
            );
            return Ok(Fate::Replaced(Some(why)));
        }
        Ok(match LACKING.of(state)? {
            Some(lost) => Fate::ReadAgain(format!(
                "the server did not return {}; all objects are read again",
                counted(lost, "existing object")
            )),
            None => Fate::Continues,
        })
    }

    /// Checks whether the collection is the one of the job, and decides what happens to the job.
    async fn recognise(
        &mut self,
        session: &Session,
        request: &BackupRequest,
        client: &Arc<Client>,
    ) -> Result<()> {
        let name = &request.collection;
        let (policy, state) = (session.context().policy, &self.state);
        let marks = Marks::read(&self.folder, state, name)?;
        let same = match request.inactive {
            Inactive::Activate => {
                ask_activating(&policy, client, name, &marks, &self.folder).await?
            }
            _ => ask(&policy, client, name, &marks).await?,
        };
        if matches!(self.fate, Fate::Continues) && !is_published(state) {
            let has_committed = match &same {
                Same::Unknown(_) => self.folder.open_store()?.job.tally.batches > 0,
                _ => true,
            };
            if may_continue(session, (state, client), &same, has_committed)? == Continue::PlanAgain
            {
                self.fate = Fate::Replaced(Some(format!(
                    "job {} has read nothing yet; the backup starts over",
                    state.job
                )));
            }
        }
        if matches!(self.fate, Fate::Continues)
            && needs_block(request, state)
            && !is_published(state)
        {
            if is_still_blocked(session, request, client, &self.folder).await? {
                return record_move(session, &self.folder, state, client, name, &same).await;
            }
            self.fate = Fate::Replaced(Some(format!(
                "writes to `{name}` were accepted after job {} was interrupted; the backup starts over",
                state.job
            )));
        }
        if !matches!(self.fate, Fate::Continues) {
            must_end(&self.folder)?;
        }
        obligations::release_blocks(session, &self.folder, client).await?;
        let owed = self.folder.obligations()?;
        let is_home = state
            .address
            .as_deref()
            .is_none_or(|home| home == client.address());
        if !is_home && !same.is_yes() && !owed.is_empty() {
            // At another address, only proof shows that this is the collection in which tenants were activated.
            return Err(obligations::cannot_undo(
                state,
                &self.folder,
                "the job belongs to another server",
            ));
        }
        if same.is_yes() || is_vouched_for(session, state, client, &same) {
            obligations::settle(session, &self.folder, client, name).await?;
            return record_move(session, &self.folder, state, client, name, &same).await;
        }
        self.owed = owed;
        self.take_over_or_leave(&same)
    }

    /// If the collection cannot be identified, the new job deactivates the tenants, because it was planned for the
    /// collection that is there now. In a different collection they must not be changed.
    fn take_over_or_leave(&self, same: &Same) -> Result<()> {
        match (same, &self.fate) {
            _ if self.owed.is_empty() => Ok(()),
            (Same::Unknown(_), _) => Ok(()),
            (_, Fate::Continues) if is_published(&self.state) => Ok(()),
            (Same::No(why), _) => Err(obligations::cannot_undo(&self.state, &self.folder, why)),
            (Same::Yes(_), _) => Ok(()),
        }
    }
}

pub(super) async fn claim(
    lease_request: &LeaseRequest<'_>,
    request: &BackupRequest,
    identity: Identity,
    client: &Arc<Client>,
    (found, seen): (&Found, &Seen),
    earlier: Option<Earlier>,
) -> Result<Claimed> {
    let session = lease_request.session;
    let mut is_read_again = false;
    let mut replaced = None;
    if let Some(Earlier {
        folder,
        state,
        fate,
        owed,
    }) = earlier
    {
        let why = match fate {
            Fate::Refused => return Err(session.refuse_unfinished(&folder, &state)),
            Fate::Continues if was_swept(&**lease_request.storage, &state)? => Some(format!(
                "another run deleted the unfinished archive of job {}; the backup starts over",
                state.job
            )),
            Fate::Continues => {
                if !is_published(&state) {
                    seen.check_selection(&state)?;
                }
                folder.update_state(|state| note_wishes(request, state))?;
                return session.resume_job(folder);
            }
            Fate::Replaced(why) => why,
            Fate::ReadAgain(why) => {
                is_read_again = true;
                Some(why)
            }
        };
        if let Some(why) = why {
            session.warn(&why);
        }
        if owed.is_empty() {
            discard_loudly(session, folder, &state)?;
        } else {
            replaced = Some((folder, state, owed));
        }
    }
    let owed = replaced.as_ref().map_or(&[][..], |(.., owed)| owed);
    let begun = begin(
        session,
        request,
        identity,
        client,
        (found, seen),
        (is_read_again, owed),
    );
    let begun = begun.await?;
    // Removed only now, so that the obligations are recorded in one of the two jobs at any time.
    if let Some((folder, state, owed)) = replaced {
        for owed in &owed {
            folder.discharge(owed)?;
        }
        discard_loudly(session, folder, &state)?;
    }
    Ok(begun)
}

async fn begin(
    session: &Session,
    request: &BackupRequest,
    identity: Identity,
    client: &Arc<Client>,
    (found, seen): (&Found, &Seen),
    (is_read_again, owed): (bool, &[Obligation]),
) -> Result<Claimed> {
    let marks = seen.marks(session, &request.collection, client).await?;
    let spec = Spec {
        identity,
        tuning: session.tuning.clone(),
    };
    // Every run must create the same header, even if the server's answers change.
    let definition = found.definition.text();
    let fill = |folder: &JobFolder| {
        marks.save(folder)?;
        for owed in owed {
            folder.save_obligation(owed)?;
        }
        request.subset.save(folder)?;
        folder.save_definition(definition)
    };
    session.begin(&spec, fill, |state| {
        state.incarnation = Some(seen.incarnation.shards.clone());
        seen.note_selection(state);
        note_wishes(request, state);
        if is_read_again {
            READ_AGAIN.set(state);
        }
        let total = if request.with_data { seen.count } else { 0 };
        // The number of selected objects and of those in inactive tenants is unknown.
        let is_known = seen.to_activate.is_empty() && !request.subset.selects_objects();
        state.total = Some(total).filter(|_| is_known);
        state.address = Some(client.address().to_owned());
        CLUSTER.set(state, &client.address().to_owned());
        SERVER_VERSION.set(state, &found.version);
        if let Some(time) = seen.server_time {
            SERVER_TIME.set(state, &time);
        }
    })
}

/// Records what is to happen after the backup, for runs that only know the job.
fn note_wishes(request: &BackupRequest, state: &mut State) {
    if request.verify {
        stage::WANTED.set(state);
    }
    note_limit(request, state);
    if let Some(last) = &request.keep_last {
        KEEP_LAST.set(state, last);
    }
}

fn is_too_old(session: &Session, state: &State) -> Result<bool> {
    Ok(age(state)? > session.resume_within)
}

/// The age of a backup since its start. A start in the future means that a clock is wrong; the distance counts.
pub(super) fn age(state: &State) -> Result<Duration> {
    let age = Timestamp::now().duration_since(state.started_at()?);
    Ok(age.unsigned_abs())
}

/// True if another run deleted the unfinished archive: it deletes the lease, too. Any other loss leaves the lease.
fn was_swept(storage: &dyn Storage, state: &State) -> Result<bool> {
    let Some(archive) = ARCHIVE.of(state)?.filter(|_| !is_published(state)) else {
        return Ok(false);
    };
    let lease = lease::key(&state.spec.identity.source, &state.job);
    Ok(!storage.exists(&lease)? && !Staging::of(storage, &archive).is_unfinished()?)
}
