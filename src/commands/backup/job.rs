//! The state of a running backup, and the source that reads its collection.

use std::collections::BTreeSet;
use std::sync::atomic::AtomicU64;
use std::sync::{Arc, OnceLock};

use crate::archive::{Archive, FeatureOutline, Selection, Trailer, UnfinishedArchive};
use crate::catalog::{REJECTS, REPORT};
use crate::commands::backup::base_and_keys::Lineage;
use crate::commands::backup::lease::{self, Lease};
use crate::commands::backup::sidecar_files::write_sidecar_file;
use crate::commands::backup::stream::PipedDocument;
use crate::commands::backup::unmeasured::counts_as_complete_backup;
use crate::commands::backup::{BackupOptions, recorded_archive_name};
use crate::compare::verify::stage;
use crate::error::{IoContext, Kind, Result};
use crate::inventory::description::save_summary_file;
use crate::inventory::new_archives::NewArchives;
use crate::inventory::{describe_backup_filters, record};
use crate::job::{Summary, Verdict};
use crate::journal::{Encoding, JobFolder, JobRecord, OnDamage, OnRestart, OneFile, State};
use crate::live::handle::Fields;
use crate::live::identity::IdentityGuard;
use crate::live::obligations;
use crate::live::source::{Inactive, InspectedSource};
use crate::live::tenants::activation::{ActivatingSource, CollectionBackedSource, IfUnreadable};
use crate::model::Tenant;
use crate::proof::IntactArchive;
use crate::session::report::{self, ArchiveDetails};
use crate::session::{Session, has_published_archive};
use crate::storage::Storage;
use crate::sync::Mutex;
use crate::weaviate::{Client, CollectionSource};

/// The job's record of the trailer of its sealed archive of version 2.0, without the list of frames. The report is
/// built from this record.
pub(super) const SEALED_STATE: JobRecord<OneFile, Trailer> = JobRecord {
    file: OneFile("contents.json"),
    encoding: Encoding::JSON,
    on_restart: OnRestart::Dropped,
    on_damage: OnDamage::Ignore,
};

pub(super) struct Backup<'a> {
    pub(super) session: &'a Session,
    pub(super) request: BackupOptions,
    pub(super) client: Arc<Client>,
    pub(super) seen: InspectedSource,
    /// With `--activate-every`: the inactive tenants that the job is to read.
    pub(super) due: Option<BTreeSet<String>>,
    pub(super) lineage: Lineage,
    pub(super) selection: Selection,
    /// The number of objects in active tenants that this attempt has read and that are not selected.
    pub(super) unselected: Arc<AtomicU64>,
    pub(super) guard: Arc<IdentityGuard>,
    pub(super) storage: Arc<dyn Storage>,
    /// The lease at the destination; `None` for a share, which neither creates nor publishes the archive.
    pub(super) lease: Option<Lease>,
    pub(super) folder: Arc<JobFolder>,
    pub(super) state: State,
    pub(super) resumed: u32,
    /// True if a clear or a replace deletes the collection's objects after this backup, so that no change of the
    /// collection may be missed.
    pub(super) is_before_clear: bool,
    /// The document that the backup sends to a pipe; unset until that document is started, and in a backup to a folder.
    pub(super) stream: OnceLock<Arc<PipedDocument>>,
    /// The version of the server at the start of this attempt.
    pub(super) version: String,
    /// The unfinished archive in an object store, if this attempt has created it.
    pub(super) held: OnceLock<UnfinishedArchive>,
    /// The finished archive as it was opened after its publication, kept so that it need not be opened again. Unset for
    /// an archive of version 2.0, which may need a key or a base.
    pub(super) published: OnceLock<Archive>,
    /// The finished archive with the proof of this attempt's `--verify`, until the archive is marked as verified.
    pub(super) checked: Mutex<Option<(Archive, IntactArchive)>>,
    /// Takes that proof for what follows the backup: a prune, a clear or a replace.
    pub(super) new_archives: Option<&'a NewArchives>,
}

/// A backup whose job is done. Its lease is removed after the files beside its archive are written.
pub(super) struct FinishedBackup<'a> {
    pub(super) session: &'a Session,
    pub(super) storage: &'a Arc<dyn Storage>,
    pub(super) folder: &'a JobFolder,
    pub(super) stream: Option<&'a Arc<PipedDocument>>,
    /// The finished archive, if the job has opened it already.
    pub(super) opened: Option<&'a Archive>,
    pub(super) new_archives: Option<&'a NewArchives>,
    pub(super) is_catalogued_by_run: bool,
}

/// Writes the report and the catalogue entry of a finished `job` that still has its lease, because its process was
/// killed at the last moment. Then removes the lease. A failure is only a warning.
pub(in crate::commands) fn complete_killed_backup_records(
    session: &Session,
    storage: &Arc<dyn Storage>,
    job: &State,
) {
    let id = &job.job;
    let collection = job.collection();
    let complete = || {
        if !storage.has_file(&lease::job_lease_file_name(collection, id))? {
            return Ok(());
        }
        let folder = &session.state.open_job(id)?;
        if has_published_archive(job) && storage.exists(&recorded_archive_name(folder)?)? {
            let finished = FinishedBackup {
                session,
                storage,
                folder,
                stream: None,
                opened: None,
                new_archives: None,
                is_catalogued_by_run: false,
            };
            let summary = report::read_finished_job_summary(folder)?;
            finished.write_report_and_catalogue(&summary)?;
            if counts_as_complete_backup(job) && stage::WANTED.is_in(job) {
                record::check_if_unmarked(session, storage, &recorded_archive_name(folder)?)?;
            }
        }
        lease::remove_lease_files(storage, collection, id)
    };
    // If the job is locked, its own process is still doing this.
    if let Some(error) = complete().err().filter(|it| it.kind() != Kind::Locked) {
        session.warn(&format!(
            "the report of job {id} is not beside its archive: {error}"
        ));
    }
}

impl FinishedBackup<'_> {
    /// Completes the report of the finished backup, writes the hidden files beside its archive, and adds the archive to
    /// the catalogue. It is safe to call again.
    pub(super) fn write_report_and_catalogue(&self, summary: &Summary) -> Result<()> {
        stage::add_verification_to_report(self.folder)?;
        let is_different = summary.verdict == Verdict::Different;
        let archive = match self.opened {
            Some(archive) if !is_different => Ok(archive.clone()),
            _ => {
                open_archive_without_decrypting(self.storage, &recorded_archive_name(self.folder)?)
            }
        };
        match &archive {
            Ok(archive) => self.add_archive_to_report(summary, archive)?,
            // The verification has already reported that the archive cannot be opened.
            Err(_) if is_different => {}
            Err(_) => return archive.map(drop),
        }
        self.write_sidecar_files()?;
        self.record_in_catalogue(summary, archive)
    }

    /// Writes the report and the list of unreadable objects next to the archive, as hidden files, so that patterns for
    /// archives do not match them.
    fn write_sidecar_files(&self) -> Result<()> {
        let name = recorded_archive_name(self.folder)?;
        let state = self.folder.state()?;
        let put = |what, bytes: &[u8]| {
            write_sidecar_file(self.storage.as_ref(), &state, &name, what, bytes)
        };
        if let Some(report) = self.folder.report()? {
            put(REPORT.suffix, report.as_bytes())?;
        }
        let path = self.folder.path().join("rejects.jsonl");
        let rejects = std::fs::read(&path).doing(|| format!("cannot read `{}`", path.display()))?;
        if rejects.is_empty() {
            return Ok(());
        }
        put(REJECTS.suffix, &rejects).map(drop)
    }

    /// Adds the archive to the catalogue, and a failed verification to the files beside it. A failure is only a warning,
    /// because the backup is complete without either.
    fn record_in_catalogue(&self, summary: &Summary, archive: Result<Archive>) -> Result<()> {
        let is_compared = stage::WANTED.is_in(&self.folder.state()?);
        let recorded = archive.and_then(|archive| {
            if is_compared && summary.verdict == Verdict::Different {
                record::mark_failed_verification(&archive)?;
            }
            save_summary_file(&archive)?;
            if let Some(new) = self.new_archives {
                new.remember_catalog_entry(&archive);
            }
            if self.is_catalogued_by_run {
                return Ok(());
            }
            record::add_to_catalogue(&archive)
        });
        if let Err(error) = recorded {
            let why = format!("the archive is not in the catalogue: {error}");
            self.session.warn(&why);
        }
        Ok(())
    }

    /// Adds the parts of the report that depend on the archive.
    fn add_archive_to_report(&self, summary: &Summary, archive: &Archive) -> Result<()> {
        let all = Selection::default();
        let mut account = ArchiveDetails::from_archive(archive, &all, summary.notes.clone());
        if let Some((trailer, seal)) = self.stream.and_then(|stream| stream.sealed.get()) {
            account.trailer = Some(trailer);
            account.seal = seal;
        }
        let sealed = SEALED_STATE.in_folder(self.folder).read()?;
        account.trailer = sealed.as_ref().or(account.trailer);
        let FeatureOutline {
            features, changes, ..
        } = archive.feature_summary();
        if let Some((base, changes)) = features.base.zip(changes) {
            report::add_to_report(
                self.folder,
                "differential",
                base.differential_as_json(&changes),
            )?;
        }
        // If the archive is moved away, only its report shows that it was no backup of the whole collection.
        let selection = describe_backup_filters(&archive.header().options);
        if !selection.is_empty() {
            report::add_to_report(self.folder, "selection", selection)?;
            if archive.is_encrypted() {
                // The key of the whole report leaves with the archive. Without `tenants`, this report would say that
                // the backup has read no tenant.
                let outline = br#"{"selection":"encrypted","tenants":"encrypted"}"#;
                let name = REPORT.name(&recorded_archive_name(self.folder)?);
                self.storage.put(&name, outline)?;
            }
        }
        report::add_archive_details(self.folder, &account)
    }
}

impl Backup<'_> {
    /// The source that reads the collection and activates inactive tenants while it reads them.
    pub(super) fn tenant_activating_source(
        &self,
        tenants: Vec<Tenant>,
        fields: Fields,
        counts: &[(Tenant, u64)],
    ) -> ActivatingSource {
        let source = self.selected_objects_source(tenants.clone(), fields);
        self.with_tenant_activation(source.counted(counts.iter().cloned()), &tenants)
    }

    /// A source that lists the ids in these `tenants`. The source uses REST, so that it is an independent check of what
    /// was read over gRPC.
    pub(super) fn id_listing_source(&self, tenants: Vec<Tenant>) -> ActivatingSource {
        // The count shows whether it is faster to request single ids.
        let is_by_ids = self.selection.ids.is_some() && self.seen.tenants.is_empty();
        let counts = if is_by_ids {
            &self.seen.counts[..]
        } else {
            &[]
        };
        let source = self
            .selected_objects_source(tenants.clone(), Fields::KeysOverRest)
            .counted(counts.iter().cloned())
            .with_tenant_sizes(|tenant| self.seen.count_in_tenant(tenant));
        self.with_tenant_activation(source, &tenants)
            .with_unreadable_tenant_handling(IfUnreadable::Ignore)
    }

    /// A source that reads the selected objects of these `tenants`. It activates none of them, so they must be active
    /// when they are read.
    pub(super) fn selected_objects_source(
        &self,
        tenants: Vec<Tenant>,
        fields: Fields,
    ) -> CollectionSource {
        self.seen
            .live
            .new_object_source(fields, tenants)
            .only(self.selection.clone())
            .converted(Some(self.new_undeclared_member_watch()))
    }

    pub(super) fn with_tenant_activation<S: CollectionBackedSource>(
        &self,
        source: S,
        tenants: &[Tenant],
    ) -> ActivatingSource<S> {
        ActivatingSource::new(
            source,
            &self.seen.live,
            &self.folder,
            tenants,
            &self.seen.to_activate,
        )
        .with_identity_guard(Some(self.guard.clone()))
        .with_tenant_tracker(&self.seen.presence)
        .with_unreadable_tenant_handling(match self.request.inactive {
            Inactive::Refuse => IfUnreadable::Fail,
            Inactive::Skip | Inactive::Activate => IfUnreadable::LeaveOut,
        })
    }

    /// Undoes the temporary changes of this attempt, such as activated tenants, whether the attempt succeeded or not. A
    /// change that cannot be undone now stays recorded for the next attempt or for `jobs cancel`.
    pub(super) async fn undo_temporary_changes(
        &self,
        outcome: &Result<Option<Summary>>,
    ) -> Result<()> {
        obligations::undo_changes_after_attempt(
            outcome,
            self.session,
            &self.folder,
            &self.client,
            &self.guard,
        )
        .await
    }
}

/// Opens the archive `name` as far as that is possible without a private key.
pub(super) fn open_archive_without_decrypting(
    storage: &Arc<dyn Storage>,
    name: &str,
) -> Result<Archive> {
    let found = Archive::find_ours(storage, name)?;
    found.map_or_else(|| Archive::open_in(storage.clone(), name), Ok)
}
