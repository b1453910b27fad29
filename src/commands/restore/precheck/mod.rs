//! Checks the archive and the target before anything is written, for dry runs and for jobs.

mod absent_columns;
mod affected_objects;
mod checksums;
pub(super) mod contents;
mod dimensions;
mod duplicates;
mod object_checker;
mod schema_mismatches;
pub(super) mod selection;
mod summary;
pub(super) mod tenants;
mod values;
mod vectors;

use std::collections::BTreeSet;
use std::sync::Arc;

use jiff::Timestamp;
use serde::{Deserialize, Serialize};
use tokio::sync::OnceCell;

use crate::archive::{Archive, Selection};
use crate::commands::restore::RestoreOptions;
use crate::count::counted;
use crate::error::{Error, Kind, Result};
use crate::event::{Event, Notice};
use crate::journal::StageProgress;
use crate::model::{CollectionName, Definition, Filter, Tenant};
use crate::receiver::{AbsentColumns, TimeToLiveRule};
use crate::session::Session;
use crate::weaviate::{Client, Collection};
use contents::{CheckCriteria, Contents};
use selection::{build_archive_selection, object_count_without_reading};
use summary::{summary_from_objects, trailer_summary_if_all_declared};

/// The name of the note that holds the time against which the check decides whether an object has expired.
const START_TIME: &str = "start time";

/// The check of one archive and its target before a restore writes. It changes nothing.
pub(super) struct Precheck<'a> {
    pub session: &'a Session,
    pub request: &'a RestoreOptions,
    pub archive: &'a Archive,
    pub client: &'a Arc<Client>,
    pub name: &'a CollectionName,
    /// The schema that the target is to have, with the target's name.
    pub definition: &'a Definition,
    /// The summary of the archived objects. It is empty until the archive has been read.
    pub contents: &'a OnceCell<Contents>,
    /// The filter of the user, and those that leave out expired objects.
    pub filters: &'a [Filter],
    /// Where the reads of the archive record how far they have come. Nothing is recorded before a job exists.
    pub progress: StageProgress,
}

/// The part of the archive that is restored.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct SelectedPart {
    pub selection: Selection,
    /// One sentence for each thing that is not restored, such as a property that the schema lacks.
    pub left_out: Vec<String>,
    /// The number of objects that are to be restored.
    pub expected: u64,
    /// The number of objects that a later object with the same id overwrites.
    pub repeated: u64,
    /// The number of the ids of `--ids` that occur in the archive; `None` without that flag.
    pub distinct_ids: Option<u64>,
    /// The number of distinct ids in each tenant; empty without tenants, and in jobs of earlier releases.
    #[serde(default)]
    pub tenants: Vec<(Tenant, u64)>,
    /// The number of objects that had expired at the start.
    #[serde(default)]
    pub expired: u64,
    /// The number of objects that are left out, because the source hid them as expired. They are not `expected`.
    #[serde(default)]
    pub hidden: u64,
    /// The columns that the file lacks in all rows, and whose values a merge must not erase. Comparisons ignore them.
    /// Empty in jobs of earlier releases.
    #[serde(default, skip_serializing_if = "AbsentColumns::is_empty")]
    pub protected: AbsentColumns,
    /// The paths of the properties that a merge must not erase, and that some selected row of the file names. Empty in
    /// jobs of earlier releases.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub named: BTreeSet<String>,
}

impl SelectedPart {
    /// The sentence that counts the expired objects which are left out; `None` if there are none.
    pub fn hidden_objects_note(&self) -> Option<String> {
        let objects = counted(self.hidden, "object");
        (self.hidden > 0)
            .then(|| format!("left out: {objects} that had expired when the backup began"))
    }

    /// The part of the archive and of the target that a comparison reads.
    pub fn into_compared_selection(self) -> Selection {
        let mut selection = self.selection;
        selection
            .left_out_properties
            .extend(self.protected.properties);
        selection
    }
}

impl Precheck<'_> {
    /// The schema of the existing collection to merge into, or `None` if there is no merge or no such collection.
    async fn fetch_merge_target_schema(&self) -> Result<Option<Definition>> {
        let there = if self.request.merge {
            self.client.collection(self.name).await?
        } else {
            Collection::Missing
        };
        Ok(match there {
            Collection::Found(definition) => Some(definition),
            Collection::Missing | Collection::Alias(_) => None,
        })
    }

    /// The part of the archive that the options select, without the expired objects, before any object is read.
    fn requested_selection(&self) -> Result<Selection> {
        Ok(Selection {
            filters: self.filters.to_vec(),
            ..build_archive_selection(self.request, self.archive, self.definition)?
        })
    }

    /// Adds to the summary `found`, which was made by `measure`, how many objects the filters for expired ones have
    /// left out. With `--where` or `--ids`, that reads the archive once more.
    async fn count_hidden_objects(
        &self,
        found: &mut Contents,
        measure: CheckCriteria<'_>,
    ) -> Result<()> {
        let whole = build_archive_selection(self.request, self.archive, self.definition)?;
        if whole.filters == self.filters {
            return Ok(());
        }
        let mut all = object_count_without_reading(self.archive, &whole);
        if whole.selects_objects() {
            let progress = self.progress.with_basis(&"with hidden objects")?;
            let measure = CheckCriteria {
                selection: &whole,
                progress: &progress,
                ..measure
            };
            let stop = |passed| self.report_progress_or_stop(passed);
            let with_hidden = Box::pin(summary_from_objects(self.archive, &measure, stop)).await?;
            all = with_hidden.count;
            found.distinct_ids = with_hidden.distinct_ids;
        }
        found.hidden = all.saturating_sub(found.count);
        Ok(())
    }

    /// The archived schema, with the new names of its properties.
    pub fn renamed_schema(&self) -> Result<Definition> {
        self.request
            .reshape
            .schema_with_renames_applied(self.archive.last_definition())
    }

    /// The archived schema with the new names of its properties. `None` unless the archive is an unedited one of this
    /// program, because only then has a server accepted every object under that schema.
    fn renamed_schema_if_unedited(&self) -> Result<Option<Definition>> {
        let unedited = self.archive.trailer().filter(|it| !it.is_edited());
        unedited.map(|_| self.renamed_schema()).transpose()
    }

    /// Counts the restored objects that have already expired under the time to live of the schema `target`, by the
    /// clock of the server, which will delete them.
    async fn count_expired_objects(&self, found: &Contents, target: &Definition) -> Result<u64> {
        if !TimeToLiveRule::expires_by_date_property(target)? {
            return Ok(0);
        }
        let mut restored = self.requested_selection()?;
        self.check_and_select_tenants(found, &mut restored)?;
        let now = self.recall_or_record_start_time().await?;
        let target = self
            .request
            .reshape
            .schema_with_renames_undone(self.archive.last_definition(), target)?;
        let progress = self
            .progress
            .with_basis(&("expired", &restored, &target, now))?;
        let Some(expired) = TimeToLiveRule::select_already_expired(restored, &target, now)? else {
            return Ok(0);
        };
        let policy = self.session.context().policy;
        let stop = || self.session.stop.check();
        summary::count_selected_objects(&policy, self.archive, expired, &progress, stop).await
    }

    /// The server's time when the first attempt began to count the expired objects, in Unix milliseconds. The first
    /// call asks the server and records the answer.
    async fn recall_or_record_start_time(&self) -> Result<i64> {
        if let Some(time) = self.progress.last_note(START_TIME)? {
            return Ok(time);
        }
        let now = self
            .session
            .server_handle(self.client)
            .server_time()
            .await?;
        let now = now.unwrap_or_else(|| Timestamp::now().as_millisecond());
        self.progress.record_note(START_TIME, &now)?;
        Ok(now)
    }

    /// The summary of the archived objects. Reads the archive only once, and only if its table of contents does not
    /// tell. So a plan can ask for the summary, and leave the checksums to the job, which records its progress.
    pub async fn summarise_objects(&self, there: Option<&Definition>) -> Result<&Contents> {
        let selection = self.requested_selection()?;
        let read = async || {
            let accepted = self.renamed_schema_if_unedited()?;
            let policy = self.session.context().policy;
            let protected = match there {
                Some(there) if !self.archive.is_ours() => {
                    let not_yet_known = BTreeSet::new();
                    let left_out = &selection.left_out;
                    self.request
                        .protected_parts(self.archive, there, left_out, &not_yet_known)?
                }
                _ => Arc::default(),
            };
            let measure = CheckCriteria {
                protected,
                accepted: accepted.as_ref(),
                definition: self.definition,
                there,
                selection: &selection,
                with_types: !self.request.reshape.is_empty(),
                state: &self.session.state,
                policy: &policy,
                progress: &self.progress,
            };
            let mut found = match trailer_summary_if_all_declared(self.archive, &measure)? {
                Some(told) => told,
                None => {
                    self.announce_check();
                    summary_from_objects(self.archive, &measure, |it| {
                        self.report_progress_or_stop(it)
                    })
                    .await?
                }
            };
            self.count_hidden_objects(&mut found, measure).await?;
            found.expired = self
                .count_expired_objects(&found, there.unwrap_or(self.definition))
                .await?;
            Ok::<_, Error>(found)
        };
        let found = self.contents.get_or_try_init(read).await;
        found.map_err(|error| self.mark_error_as_damage(error))
    }

    /// Verifies the checksums of the selected part, unless `contents` says that they are verified already.
    async fn verify_checksums(&self, contents: &Contents) -> Result<()> {
        let check = async || {
            self.announce_check();
            let selection = self.requested_selection()?;
            let count = |passed| self.report_progress_or_stop(passed);
            checksums::verify_unit_checksums(self.archive, &selection, &self.progress, count).await
        };
        let checked = contents.verified.get_or_try_init(check).await;
        checked
            .copied()
            .map_err(|error| self.mark_error_as_damage(error))
    }

    fn announce_check(&self) {
        if !self.session.is_dry_run {
            let name = &self.archive.header().collection;
            let doing = &format!("check the archive of `{name}`");
            self.session.reporter.event(&Event::Stage { doing });
        }
    }

    /// Reports that the check has `passed` this many objects. Fails if the job is to stop.
    fn report_progress_or_stop(&self, passed: u64) -> Result<()> {
        if !self.session.is_dry_run {
            let total = Some(self.archive.object_count());
            self.session.reporter.notice(Notice::Counted(passed, total));
        }
        self.session.stop.check()
    }

    /// Marks a difference in an archive of this program as damage, for which the job may take another archive.
    fn mark_error_as_damage(&self, error: Error) -> Error {
        if error.kind() != Kind::Difference || !self.archive.is_ours() {
            return error;
        }
        let hint = error
            .hint()
            .unwrap_or("replace the archive with an undamaged copy")
            .to_owned();
        error.with_salvage_hint(hint)
    }
}
