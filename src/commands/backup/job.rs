//! The state of a running backup, and the source that reads its collection.

use std::sync::atomic::AtomicU64;
use std::sync::{Arc, OnceLock};

use crate::archive::{Archive, Selection};
use crate::commands::backup::lease::Lease;
use crate::commands::backup::stream::Stream;
use crate::commands::backup::{BackupOptions, archive_name};
use crate::commands::backups::record;
use crate::commands::identity::Guard;
use crate::commands::obligations;
use crate::commands::session::Session;
use crate::commands::session::report;
use crate::commands::session::report::Account;
use crate::commands::source::SourceState;
use crate::commands::tenants::activation::ActivatingSource;
use crate::commands::verify::stage;
use crate::error::{IoContext, Result};
use crate::job::{Summary, Verdict};
use crate::journal::{JobFolder, State};
use crate::model::Tenant;
use crate::storage::Storage;
use crate::weaviate::{Client, CollectionSource, ReadPlan};

pub(super) struct Backup<'a> {
    pub(super) session: &'a Session,
    pub(super) request: BackupOptions,
    pub(super) client: Arc<Client>,
    pub(super) seen: SourceState,
    pub(super) selection: Selection,
    /// The number of objects in active tenants that this run read and that are not selected.
    pub(super) unselected: Arc<AtomicU64>,
    pub(super) guard: Arc<Guard>,
    pub(super) storage: Arc<dyn Storage>,
    pub(super) lease: Lease,
    pub(super) folder: Arc<JobFolder>,
    pub(super) state: State,
    pub(super) resumed: u32,
    /// Set once the document for a pipe is started.
    pub(super) stream: OnceLock<Arc<Stream>>,
}

impl Backup<'_> {
    /// Writes the report and the list of unreadable objects next to the archive, as hidden files, so that patterns for
    /// archives do not match them.
    pub(super) fn put_papers_beside(&self) -> Result<()> {
        let name = archive_name(&self.folder)?;
        if let Some(report) = self.folder.report()? {
            let key = format!(".{name}.report.json");
            self.storage.put(&key, report.as_bytes())?;
        }
        let path = self.folder.path().join("rejects.jsonl");
        let rejects = std::fs::read(&path).doing(|| format!("cannot read `{}`", path.display()))?;
        if rejects.is_empty() {
            return Ok(());
        }
        self.storage
            .put(&format!(".{name}.rejects.jsonl"), &rejects)
    }

    /// Adds the archive to the catalogue, and its verification to the files beside it. The backup is complete without
    /// either.
    pub(super) fn record(&self, summary: &Summary) -> Result<()> {
        let is_verified = stage::WANTED.is_in(&self.folder.state()?);
        let name = archive_name(&self.folder)?;
        let recorded = Archive::open_in(self.storage.clone(), &name).and_then(|archive| {
            match summary.verdict {
                Verdict::Complete if is_verified => record::verified(&archive, true)?,
                Verdict::Different if is_verified => record::differs(&archive)?,
                _ => {}
            }
            record::add(&archive)
        });
        if let Err(error) = recorded {
            let why = format!("the archive is not in the catalogue: {error}");
            self.session.warn(&why);
        }
        Ok(())
    }

    /// The source that reads the collection and activates inactive tenants while it reads them.
    pub(super) fn source(
        &self,
        tenants: Vec<Tenant>,
        plan: ReadPlan,
        counts: &[(Tenant, u64)],
    ) -> ActivatingSource {
        let name = self.request.collection.clone();
        let (client, to_activate) = (self.client.clone(), &self.seen.to_activate);
        let source = CollectionSource::new(client.clone(), name.clone(), tenants.clone(), plan)
            .counted(counts.iter().cloned())
            .only(self.selection.clone());
        let guard = Some(self.guard.clone());
        ActivatingSource::new(
            source,
            client,
            self.folder.clone(),
            name,
            &tenants,
            to_activate,
        )
        .guarded(guard)
    }

    /// Deactivates tenants again, whether the job succeeded or not. What fails now stays recorded for the next run or
    /// for `jobs cancel`.
    pub(super) async fn put_tenants_back(&self, outcome: &Result<Summary>) -> Result<()> {
        let ends = (&*self.folder, &*self.client);
        obligations::settle_after(outcome, self.session, ends, &self.guard).await
    }

    /// Adds the parts of the report that depend on the archive.
    pub(super) fn complete_report(&self, summary: &Summary) -> Result<()> {
        stage::complete_report(&self.folder)?;
        let name = archive_name(&self.folder)?;
        let archive = match Archive::open_in(self.storage.clone(), &name) {
            // The verification has already reported that the archive cannot be opened.
            Err(_) if summary.verdict == Verdict::Different => return Ok(()),
            archive => archive?,
        };
        let all = Selection::default();
        let mut account = Account::of(&archive, &all, summary.notes.clone());
        if let Some((trailer, seal)) = self.stream.get().and_then(|stream| stream.sealed.get()) {
            (account.trailer, account.seal) = (Some(trailer), seal);
        }
        report::complete(&self.folder, &account)
    }
}
