//! How far the check of the indexes has come, so that the next run of the job continues there.
//!
//! Only objects that searches have found count, and only while nothing can have changed that: any later write of the job
//! and any restart of the server void the record.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use crate::commands::receiver::Target;
use crate::error::Result;
use crate::journal::JobFolder;
use crate::model::{Key, Tenant};
use crate::weaviate::Uptime;

/// A check of at most this many objects is not worth a record.
const FEW: u64 = 4_000;
/// The record is saved at most about this often during one check.
const SAVES: u64 = 100;

/// The content of the file.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
struct Record {
    /// From before the first search.
    server: Uptime,
    /// In each tenant, searches have found the objects up to this one.
    found: Vec<Key>,
    notes: BTreeSet<String>,
}

/// The position of the check in one target.
pub(super) struct Searched<'a> {
    target: &'a Target<'a>,
    /// `None` if nothing is recorded.
    server: Option<Uptime>,
    found: BTreeMap<Tenant, Key>,
    /// What could not be shown about these objects.
    pub notes: BTreeSet<String>,
    /// The number of objects between two saves, and since the last one.
    step: u64,
    unsaved: u64,
}

impl<'a> Searched<'a> {
    /// A position that is never saved.
    pub fn unrecorded(target: &'a Target<'a>) -> Self {
        Searched {
            server: None,
            found: BTreeMap::new(),
            notes: BTreeSet::new(),
            step: u64::MAX,
            unsaved: 0,
            target,
        }
    }

    /// Where the check of `total` objects begins.
    pub async fn open(target: &'a Target<'a>, total: u64) -> Result<Self> {
        let mut searched = Searched::unrecorded(target);
        if total <= FEW {
            return Ok(searched);
        }
        searched.server = target.session.at(&target.client).uptime().await?;
        searched.step = FEW.max(total / SAVES);
        // A record that cannot be read only costs time.
        let text = target.folder.text(&target.searched_file())?;
        let record = text.and_then(|text| serde_json::from_str::<Record>(&text).ok());
        if let Some(record) = record.filter(|it| Some(&it.server) == searched.server.as_ref()) {
            let found = record.found.into_iter();
            searched.found = found.map(|key| (key.tenant.clone(), key)).collect();
            searched.notes = record.notes;
        }
        Ok(searched)
    }

    /// The last found object of each of these tenants.
    pub fn found(&self, tenants: &BTreeSet<Tenant>) -> BTreeMap<Tenant, Key> {
        let last = |it: &Tenant| Some((it.clone(), self.found.get(it)?.clone()));
        tenants.iter().filter_map(last).collect()
    }

    /// Adds objects that searches have found. They must be sorted, and follow those before them without a gap.
    pub fn add(&mut self, keys: &[Key], notes: BTreeSet<String>) -> Result<()> {
        if self.server.is_none() {
            return Ok(());
        }
        let runs = keys.chunk_by(|one, two| one.tenant == two.tenant);
        let last = runs.filter_map(<[Key]>::last);
        self.found
            .extend(last.map(|key| (key.tenant.clone(), key.clone())));
        self.notes.extend(notes);
        self.unsaved += keys.len() as u64;
        if self.unsaved >= self.step {
            self.save()?;
        }
        Ok(())
    }

    /// Call this before objects of these tenants are indexed again: that can cut other objects off.
    pub fn forget(&mut self, tenants: &BTreeSet<Tenant>) -> Result<()> {
        self.found.retain(|tenant, _| !tenants.contains(tenant));
        self.target.forget_searched()
    }

    pub fn save(&mut self) -> Result<()> {
        let Some(server) = self.server.clone().filter(|_| self.unsaved > 0) else {
            return Ok(());
        };
        let record = Record {
            found: self.found.values().cloned().collect(),
            notes: self.notes.clone(),
            server,
        };
        self.unsaved = 0;
        let (target, text) = (self.target, serde_json::json!(record).to_string());
        *target.indexing.may_have_searched.lock() = true;
        target.folder.save(&target.searched_file(), text.as_bytes())
    }
}

impl Target<'_> {
    /// Call this before objects are written.
    pub(super) fn forget_searched(&self) -> Result<()> {
        let (mut may_exist, file) = (self.indexing.may_have_searched.lock(), self.searched_file());
        if *may_exist && self.folder.text(&file)?.is_some_and(|it| !it.is_empty()) {
            self.folder.save(&file, b"")?;
        }
        *may_exist = false;
        Ok(())
    }

    fn searched_file(&self) -> String {
        JobFolder::file_about("searched", self.name.as_str())
    }
}
