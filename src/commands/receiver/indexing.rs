//! The sinks of a target, and what they tell the last stage about its indexes.

use std::collections::BTreeSet;
use std::sync::Arc;

use crate::commands::compare::verify::stage;
use crate::commands::listing::versions::{Version, Versions};
use crate::commands::live::indexes::mender_of;
use crate::commands::receiver::{Created, Target};
use crate::commands::session::notes::{REPLACES, RESUMED};
use crate::error::Result;
use crate::job::Member;
use crate::journal::JobFolder;
use crate::model::{Definition, Key, Renames, Tenant};
use crate::sync::Mutex;
use crate::weaviate::{Client, CollectionSink, Mender, ReferenceSink};

/// What a run knows about the indexes of one target.
pub(in crate::commands) struct Indexing {
    pub mender: Arc<Mender>,
    pub(super) member: Member,
    /// `None` before the stage has run.
    pub(super) recent: Mutex<Option<Recent>>,
    /// False once the job is known to have no record of how far the check has come.
    pub(super) may_have_searched: Mutex<bool>,
}

/// What was written since the stage has run.
#[derive(Clone, Default)]
pub(super) struct Recent {
    pub tenants: BTreeSet<Tenant>,
    pub keys: Option<Arc<Versions>>,
}

impl Indexing {
    pub fn open(
        client: &Arc<Client>,
        folder: &Arc<JobFolder>,
        definition: &Definition,
        member: Member,
    ) -> Result<Self> {
        Ok(Indexing {
            mender: mender_of(client, folder, definition)?,
            member,
            recent: Mutex::default(),
            may_have_searched: Mutex::new(true),
        })
    }
}

impl Target<'_> {
    /// The sink for objects of a target that has the definition `made`.
    pub fn sink(&self, made: &Definition) -> Result<CollectionSink> {
        let sink = CollectionSink::new(self.client.clone(), made.clone(), self.guard.clone())?;
        self.indexing.mender.follow(made)?;
        let may_delete = !self.rules.merge && self.is_created()?;
        Ok(sink.mending_with(self.indexing.mender.clone(), may_delete))
    }

    /// The sink that replaces the references of its objects.
    pub fn reference_sink(&self, made: &Definition, renames: &Renames) -> Result<ReferenceSink> {
        let sink = ReferenceSink::new(
            self.client.clone(),
            made,
            renames.clone(),
            self.guard.clone(),
        )?;
        self.indexing.mender.follow(made)?;
        Ok(sink.mending_with(self.indexing.mender.clone()))
    }

    /// True if the job has created the collection and has not handed it over.
    pub(super) fn is_created(&self) -> Result<bool> {
        Ok(Created::claim(&self.folder.obligations()?, &self.name).is_some())
    }

    /// An empty file of this collection for a set of keys.
    pub fn key_file(&self, name: &str) -> Result<Versions> {
        let path = self.folder.versions_path(self.indexing.member)?;
        let keys = Versions::open(&path.with_extension(name))?;
        keys.clear().map(|()| keys)
    }

    /// The objects that the stage has found missing and has not written again. Another machine may lack some.
    pub fn absent_keys(&self) -> Result<Versions> {
        let path = self.folder.versions_path(self.indexing.member)?;
        Versions::open(&path.with_extension("absent"))
    }

    /// Tells the stage of objects that are written after its first time.
    pub fn note_written(&self, keys: &[Key]) -> Result<()> {
        self.forget_searched()?;
        let mut recent = self.indexing.recent.lock();
        let Some(recent) = recent.as_mut() else {
            return Ok(());
        };
        recent
            .tenants
            .extend(keys.iter().map(|key| key.tenant.clone()));
        let file = match &recent.keys {
            Some(file) => file,
            None => recent.keys.insert(Arc::new(self.key_file("recent")?)),
        };
        file.set(keys, Version::Uncertain)
    }

    /// True if what earlier runs have written is to be checked, and this run has not done that yet.
    pub fn doubts_earlier_writes(&self) -> Result<bool> {
        let state = self.folder.state()?;
        let is_wanted =
            RESUMED.is_in(&state) || REPLACES.is_in(&state) || stage::WANTED.is_in(&state);
        Ok(is_wanted && self.indexing.recent.lock().is_none())
    }

    /// False if the server has run all the time, and so has lost nothing. It may restart unnoticed between two runs, and
    /// during the pauses of a rate limit.
    pub(super) fn may_have_restarted(&self) -> Result<bool> {
        let (state, tuning) = (self.folder.state()?, &self.session.tuning);
        let is_later_run = RESUMED.is_in(&state) || REPLACES.is_in(&state);
        Ok(is_later_run && self.indexing.recent.lock().is_none()
            || self.session.policy.progress.retries() > 0
            || self.indexing.mender.outages() > Some(0)
            || tuning.objects_per_second.is_some()
            || tuning.bytes_per_second.is_some())
    }

    /// False if nothing can have left a hole. A merge may meet the holes of others, and another replica may restart unnoticed.
    pub(super) fn needs_check(&self) -> Result<bool> {
        Ok(self.may_have_restarted()?
            || stage::WANTED.is_in(&self.folder.state()?)
            || self.rules.merge
            || self.client.searchers(&self.name).len() > 1)
    }
}
