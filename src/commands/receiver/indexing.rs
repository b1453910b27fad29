//! What the writes of a job tell the search check about the indexes of a target.

use std::collections::BTreeSet;
use std::sync::{Arc, OnceLock};

use crate::commands::compare::verify::stage;
use crate::commands::listing::versions::{Version, Versions};
use crate::commands::live::indexes::mender_of;
use crate::commands::receiver::{Created, Target};
use crate::commands::session::notes::{REPLACES, RESUMED};
use crate::error::Result;
use crate::journal::JobFolder;
use crate::model::{Definition, Key, Tenant};
use crate::sync::Mutex;
use crate::weaviate::{Client, Mender, Uptime};

/// What a run knows about the indexes of one target.
pub(in crate::commands) struct Indexing {
    pub mender: Arc<Mender>,
    /// What showed the start of the server before the first write under a rate limit.
    uptime: OnceLock<Option<Uptime>>,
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
    ) -> Result<Self> {
        Ok(Indexing {
            mender: mender_of(client, folder, definition)?,
            uptime: OnceLock::new(),
            recent: Mutex::default(),
            may_have_searched: Mutex::new(true),
        })
    }
}

impl Target<'_> {
    /// True if the job has created the collection and has not handed it over.
    pub(super) fn is_created(&self) -> Result<bool> {
        Ok(Created::claim(&self.folder.obligations()?, &self.name).is_some())
    }

    /// A file of this collection for a set of keys. A power failure or another machine may lack some.
    pub fn keys(&self, name: &str) -> Result<Versions> {
        Versions::open(&self.folder.versions_path(self.member)?.with_extension(name))
    }

    /// The same file, emptied.
    pub fn key_file(&self, name: &str) -> Result<Versions> {
        let keys = self.keys(name)?;
        keys.clear().map(|()| keys)
    }

    /// The objects that the stage has found missing and has not written again.
    pub fn absent_keys(&self) -> Result<Versions> {
        self.keys("absent")
    }

    /// Tells the stage of objects that are written after its first time.
    pub fn note_written(&self, keys: &[Key]) -> Result<()> {
        self.forget_searched()?;
        self.inactive.intend(keys)?;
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

    /// True once the stage has run in this attempt.
    pub fn is_searched(&self) -> bool {
        self.indexing.recent.lock().is_some()
    }

    /// True if what earlier attempts have written is to be checked, and this one has not done that yet.
    pub fn doubts_earlier_writes(&self) -> Result<bool> {
        let state = self.folder.state()?;
        let is_later = RESUMED.is_in(&state) || REPLACES.is_in(&state);
        Ok((is_later || stage::WANTED.is_in(&state)) && !self.is_searched())
    }

    /// True if the job pauses for so long that the server may restart without a failed request.
    fn is_rate_limited(&self) -> bool {
        let tuning = &self.session.tuning;
        tuning.objects_per_second.is_some() || tuning.bytes_per_second.is_some()
    }

    pub(super) async fn note_uptime(&self) -> Result<()> {
        if self.is_rate_limited() && self.indexing.uptime.get().is_none() {
            let uptime = self.client.uptime().await?;
            self.indexing.uptime.get_or_init(|| uptime);
        }
        Ok(())
    }

    /// True if the job has been out of touch with the server, between two attempts or within this one.
    fn was_interrupted(&self) -> Result<bool> {
        let state = self.folder.state()?;
        Ok(
            (RESUMED.is_in(&state) || REPLACES.is_in(&state)) && !self.is_searched()
                || self.session.policy.progress.retries() > 0
                || self.indexing.mender.outages() > Some(0),
        )
    }

    /// False if the server has run all the time, and so has lost nothing.
    pub(super) async fn may_have_restarted(&self) -> Result<bool> {
        Ok(self.was_interrupted()?
            || match self.indexing.uptime.get() {
                Some(then @ Some(_)) => self.session.at(&self.client).uptime().await? != *then,
                _ => self.is_rate_limited(),
            })
    }

    /// False if nothing can have left a hole. A merge may meet the holes of others, and another replica may restart unnoticed.
    pub(super) fn needs_check(&self) -> Result<bool> {
        Ok(self.was_interrupted()?
            || self.is_rate_limited()
            || stage::WANTED.is_in(&self.folder.state()?)
            || self.rules.merge
            || self.client.searchers(&self.name).len() > 1)
    }
}
