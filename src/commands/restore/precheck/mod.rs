//! Checks the archive and the target before anything is written, for dry runs and for jobs.

mod affected_objects;
pub(super) mod contents;
mod dimensions;
mod duplicates;
mod schema_mismatches;
pub(super) mod selection;
pub(super) mod tenants;
mod values;
mod vectors;

use std::sync::Arc;

use jiff::Timestamp;
use serde::{Deserialize, Serialize};
use tokio::sync::OnceCell;

use crate::archive::{Archive, Selection};
use crate::commands::receiver::TimeToLiveRule;
use crate::commands::restore::RestoreOptions;
use crate::commands::session::Session;
use crate::error::{Error, Kind, Result};
use crate::event::{Event, Notice};
use crate::model::{CollectionName, Definition, Tenant};
use crate::weaviate::{Client, Collection};
use contents::{Contents, Measure, read_contents};
use selection::selection;

/// The check of one archive and its target before a restore writes. It changes nothing.
pub(super) struct Precheck<'a> {
    pub session: &'a Session,
    pub request: &'a RestoreOptions,
    pub archive: &'a Archive,
    pub client: &'a Arc<Client>,
    pub name: &'a CollectionName,
    /// The wanted definition, with the target's name.
    pub definition: &'a Definition,
    /// The summary of the archived objects. It is empty until the archive has been read.
    pub contents: &'a OnceCell<Contents>,
}

/// The part of the archive that is restored.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct SelectedPart {
    pub selection: Selection,
    /// What is not restored, one sentence each.
    pub left_out: Vec<String>,
    /// The number of objects that are to be restored.
    pub expected: u64,
    /// The number of objects that a later object with the same id overwrites.
    pub repeated: u64,
    /// With `--ids`: how many of the ids the archive has.
    pub distinct_ids: Option<u64>,
    /// The number of distinct ids in each tenant; empty without tenants, and in jobs of earlier releases.
    #[serde(default)]
    pub tenants: Vec<(Tenant, u64)>,
    /// The number of objects that had expired at the start.
    #[serde(default)]
    pub expired: u64,
}

impl Precheck<'_> {
    /// The schema of the existing collection to merge into, or `None` if there is no merge or no such collection.
    async fn existing_schema(&self) -> Result<Option<Definition>> {
        let there = match self.request.merge {
            true => self.client.collection(self.name).await?,
            false => Collection::Missing,
        };
        Ok(match there {
            Collection::Found(definition) => Some(definition),
            Collection::Missing | Collection::Alias(_) => None,
        })
    }

    /// The archived definition with the new names of its properties, if a server has accepted every object under it.
    fn accepted_definition(&self) -> Result<Option<Definition>> {
        let unedited = self.archive.trailer().filter(|it| !it.is_edited());
        let archived = self.archive.last_definition();
        unedited
            .map(|_| {
                self.request
                    .reshape
                    .schema_with_new_property_names(archived)
            })
            .transpose()
    }

    /// The number of restored objects that `target` will delete, by the clock of its server.
    async fn count_expired(&self, found: &Contents, target: &Definition) -> Result<u64> {
        if !TimeToLiveRule::counts_from_date_property(target)? {
            return Ok(0);
        }
        let mut restored = selection(self.request, self.archive, self.definition)?;
        self.choose_tenants(found, &mut restored)?;
        let now = self
            .session
            .server_handle(self.client)
            .server_time()
            .await?;
        let now = now.unwrap_or_else(|| Timestamp::now().as_millisecond());
        let target = self
            .request
            .reshape
            .schema_with_old_property_names(self.archive.last_definition(), target)?;
        match TimeToLiveRule::select_objects_expired_on_arrival(restored, &target, now)? {
            Some(expired) => {
                contents::count(self.archive, expired, || self.session.stop.check()).await
            }
            None => Ok(0),
        }
    }

    /// The summary of the archived objects. Reads the archive only once.
    pub async fn contents(&self, there: Option<&Definition>) -> Result<&Contents> {
        let selection = selection(self.request, self.archive, self.definition)?;
        let read = async || {
            if !self.session.is_dry_run {
                self.session.reporter.event(&Event::Stage {
                    doing: &format!(
                        "check the archive of `{}`",
                        self.archive.header().collection
                    ),
                });
            }
            let accepted = self.accepted_definition()?;
            let measure = Measure {
                accepted: accepted.as_ref(),
                definition: self.definition,
                there,
                selection: &selection,
                with_types: !self.request.reshape.is_empty(),
                state: &self.session.state,
            };
            let count = |done| {
                if !self.session.is_dry_run {
                    self.session
                        .reporter
                        .notice(Notice::Counted(done, Some(self.archive.object_count())));
                }
                self.session.stop.check()
            };
            let mut found = read_contents(self.archive, &measure, count).await?;
            found.expired = self
                .count_expired(&found, there.unwrap_or(self.definition))
                .await?;
            Ok::<_, Error>(found)
        };
        let as_damage = |error: Error| {
            if error.kind() != Kind::Difference || !self.archive.is_ours() {
                return error;
            }
            let hint = error
                .hint()
                .unwrap_or("replace the archive with an undamaged copy")
                .to_owned();
            error.with_salvage_hint(hint)
        };
        self.contents.get_or_try_init(read).await.map_err(as_damage)
    }
}
