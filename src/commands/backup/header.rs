//! The archive of a backup, from the choice of its name to its publication.

use std::sync::Arc;

use jiff::Timestamp;

use crate::archive::encryption::Encryption;
use crate::archive::{
    Contents, Ending, Features, Format, Header, OpeningFiles, Options, QuantizerTrainingStates,
    SinkOptions, SortedIndexEntries, Trailer, UnfinishedArchive,
};
use crate::catalog::{HALF_FILLED_TAG, swap_full_and_diff};
use crate::commands::backup::base_and_keys::{archive_workspace_of_job, open_base};
use crate::commands::backup::completeness::describe_changes_during_backup;
use crate::commands::backup::facts::{BackupFacts, Created, IdDifferences};
use crate::commands::backup::job::{Backup, SEALED_STATE};
use crate::commands::backup::source_fingerprint::TRAITS;
use crate::commands::backup::stream::PipedDocument;
use crate::commands::backup::{ARCHIVE_KEY, BackupOptions, CLUSTER, FILLER, SERVER_VERSION};
use crate::error::{Error, IoContext as _, Kind, Restart, Result};
use crate::format::Codec;
use crate::inventory::encode_omitted_tenants_note;
use crate::job::{Job, Verdict};
use crate::journal::{Flag, JobFolder, NoteName};
use crate::live::id_spelling::recorded_id_spelling;
use crate::live::quantizers;
use crate::model::{CollectionName, Definition, HiddenObjects};
use crate::recorded::notes::{ARCHIVE, PUBLISHED, job_start_millis};
use crate::storage::{Local, Storage as _};
use crate::{disk, engine};

/// The flag of a backup whose collection hides expired objects, and is the target of a reference property.
pub(super) const IS_REFERRED_TO: Flag = Flag::new(NoteName::REFERRED_TO);

/// The highest sequence number in the names of archives that start in the same second. No collection can get so many
/// archives within a second.
const MOST_IN_A_SECOND: u32 = 10_000;

/// The file in the job's workspace that holds the [`OpeningFiles`] of an archive of version 2.0.
const OPENING: &str = "opening";

/// Refuses to continue an archive that the passphrase of this attempt would not open.
pub(super) fn check_passphrase_unchanged(folder: &JobFolder) -> Result<()> {
    let opening: Option<OpeningFiles> = archive_workspace_of_job(folder).load(OPENING)?;
    if !opening.is_some_and(|it| it.has_other_passphrase()) {
        return Ok(());
    }
    let message = format!("job {} was started with another passphrase", folder.id());
    Err(Error::new(Kind::Mismatch, message)
        .with_kept("nothing was changed")
        .with_restart_hint(Restart::start_over().preceded_by("pass that passphrase, or ")))
}

impl BackupOptions {
    /// Copies the user's selection of tenants, objects, properties and vectors into the `options` of an archive's
    /// header.
    pub(super) fn copy_selection_to_header(&self, options: &mut Options) {
        options.tenants.clone_from(&self.tenants);
        options.filter.clone_from(&self.subset.filter);
        options.ids = self.subset.ids_count_and_hash();
        options.properties.clone_from(&self.subset.properties);
        options.vectors = !self.skip_vectors;
    }
}

impl Backup<'_> {
    /// Chooses a free name for the archive, and returns the archive without creating it. The name contains the second
    /// in which the backup started; later archives of that second get rising numbers.
    fn draft_uniquely_named_archive(&self) -> Result<UnfinishedArchive> {
        let state = self.folder.state()?;
        let header = self.build_archive_header(state.started_at()?)?;
        let (format, codec) = match self.request.delivery {
            // With a pipe, only this job reads the local archive, so the user's format does not apply to it.
            Some(_) => (Format::Jsonl, Codec::Zstd),
            None => (self.request.format, self.request.codec),
        };
        let draft = if self.lineage.needs_archive_version_2() {
            self.unfinished_archive_from_opening(self.load_or_create_opening(&header)?)?
        } else {
            UnfinishedArchive::new(self.storage.clone(), header, format, codec)
        };

        // An earlier attempt may have chosen a name and created the archive.
        let chosen = ARCHIVE.of(&state)?;
        let last = match chosen {
            Some(_) => 0,
            None => draft.highest_existing_name_number()?.min(MOST_IN_A_SECOND),
        };
        let first = self.lease.as_ref().map_or(1, |lease| lease.first_number);
        let first = first.max(last + 1);

        for number in (first..=MOST_IN_A_SECOND).chain(1..first) {
            let draft = draft.clone().numbered(number);
            let is_free = match &chosen {
                Some(chosen) => chosen == draft.name(),
                None if self.lineage.series.is_some()
                    && self.storage.exists(&swap_full_and_diff(draft.name()))? =>
                {
                    false
                }
                None if number > last => !draft.is_reserved_by_hidden_archive()?,
                None => !draft.is_taken()?,
            };
            if is_free {
                return Ok(draft);
            }
        }

        let path = draft.path();
        let message = format!(
            "all possible names for the archive are taken in the folder of `{}`",
            path.display()
        );
        Err(Error::new(Kind::Mismatch, message).with_hint("choose another folder"))
    }

    /// Returns the header, the features and the keys with which an archive of version 2.0 begins. The first attempt
    /// creates and stores them, and later attempts read them from the job's workspace.
    fn load_or_create_opening(&self, header: &Header) -> Result<OpeningFiles> {
        let workspace = archive_workspace_of_job(&self.folder);
        let lineage = &self.lineage;
        if let Some(opening) = workspace.load(OPENING)? {
            return Ok(opening);
        }
        let index_key = self.request.encrypt_to.as_ref();
        let index_key = index_key.and_then(|it| it.index_key.clone());
        let keys = lineage.recipients.clone();
        let keys = keys.map(|it| Encryption::new(it, index_key)).transpose()?;
        let (encryption, key_file) = keys.unzip();
        let features = Features {
            series: lineage.series.clone(),
            base: self
                .change_counts_if_differential()?
                .and(lineage.base.clone()),
            encryption,
        };
        let spelling = (self.request.format.name(), self.request.codec);
        let mut opening = OpeningFiles::new(header, spelling, features, Vec::from_iter(key_file))?;
        opening.read_after = self.server_millis_at_start()?;
        workspace.save(OPENING, &opening)?;
        Ok(opening)
    }

    /// Returns the unfinished archive of version 2.0 that begins with the header, features and keys in `opening`.
    fn unfinished_archive_from_opening(&self, opening: OpeningFiles) -> Result<UnfinishedArchive> {
        let workspace = Some(archive_workspace_of_job(&self.folder));
        UnfinishedArchive::new_version_2(self.storage.clone(), opening, workspace)
    }

    /// Returns the index of an archive of version 2.0: the key, update time and hash of every object that the archive
    /// restores, including the unchanged objects of a differential's base.
    pub(super) fn archive_index_entries(&self, job: &Job) -> Result<SortedIndexEntries> {
        let is_differential = self.change_counts_if_differential()?.is_some();
        archive_workspace_of_job(&self.folder)
            .all_index_entries(&job.receipts_in_order(), is_differential)
    }

    /// The schema of the collection as the job has recorded it at its start.
    pub(super) fn definition_at_start(&self) -> Result<Definition> {
        let text = self.folder.definition()?.ok_or_else(|| {
            Error::new(
                Kind::JournalDamaged,
                "the schema that the job recorded is missing",
            )
            .with_restart_hint(Restart::pass_to("start over"))
        })?;
        Definition::parse(text)
    }

    fn build_archive_header(&self, started: Timestamp) -> Result<Header> {
        let definition = self.definition_at_start()?;
        let contents = if !self.request.schema_only {
            Contents::Full
        } else {
            Contents::SchemaOnly
        };
        let mut header = Header::new(definition, contents, started)?;
        header.weaviate_version = SERVER_VERSION.of(&self.state)?.unwrap_or_default();

        let total = self.state.total;
        header.batch_size = engine::usual_batch(&self.state.spec.tuning, total);
        if self.request.schema_only {
            header.object_count = self.seen.count;
        }

        self.request.copy_selection_to_header(&mut header.options);
        header.options.tenants_hash = self.seen.selected_tenants_hash();
        header.options.skipped_tenants = self.seen.skipped.clone();
        header.options.group = self
            .request
            .group
            .iter()
            .map(CollectionName::to_string)
            .collect();

        header.options.job = self.state.job.to_string();
        header.options.incarnation = self.state.incarnation.clone().unwrap_or_default();
        let traits = TRAITS.of(&self.state)?.unwrap_or_default();
        header
            .options
            .incarnation
            .extend(traits.split_whitespace().map(str::to_owned));

        // Every attempt must create the same header, also after the server has moved.
        let address = CLUSTER.of(&self.state)?.unwrap_or_default();
        self.request
            .labels
            .copy_to_header_options(&mut header.options, &address);

        let filler = FILLER.of(&self.state)?;
        header
            .options
            .tags
            .extend(filler.map(|job| format!("{HALF_FILLED_TAG}{job}")));
        Ok(header)
    }

    pub(super) fn open_unfinished_archive(&self, facts: &BackupFacts) -> Result<UnfinishedArchive> {
        if let Some(held) = self.held.get() {
            return Ok(held.clone());
        }
        let created = facts.created_archive()?;
        if self.lineage.needs_archive_version_2() {
            let opening = archive_workspace_of_job(&self.folder).load_required(OPENING)?;
            return self
                .unfinished_archive_from_opening(opening)?
                .resume_with_known_header(&created.archive);
        }
        UnfinishedArchive::resume(self.storage.clone(), &created.archive, &created.header)
    }

    pub(super) fn create_archive(&self) -> Result<Created> {
        let archive = self.draft_uniquely_named_archive()?;
        let opening: Option<OpeningFiles> = archive_workspace_of_job(&self.folder).load(OPENING)?;
        // Recorded before the file is created, so that a cancelled job can delete it.
        self.folder.update_state(|state| {
            if let Some(encryption) = opening.and_then(|it| it.features.encryption) {
                ARCHIVE_KEY.set(state, &encryption.key);
            }
            ARCHIVE.set(state, &archive.name().to_owned());
            state.archives = vec![archive.path().display().to_string()];
        })?;
        self.lease
            .iter()
            .try_for_each(|it| it.record_archive_name(archive.name()))?;
        archive.create(self.sink_options())?;
        if let Some(held) = archive.clone().keep_if_sole_remote_writer() {
            self.held.get_or_init(|| held);
        }
        Ok(Created {
            archive: archive.name().to_owned(),
            header: archive.header_hash(),
            counted: self.state.total.unwrap_or(self.seen.count),
        })
    }

    pub(super) fn sink_options(&self) -> SinkOptions {
        let usual = SinkOptions::default();
        SinkOptions {
            part_bytes: self.session.tuning.part_bytes.unwrap_or(usual.part_bytes),
            ..usual
        }
    }

    /// The notes by which a restore tells the expired objects that the collection hid when the backup began. There are
    /// none for a collection that hides no such objects.
    fn hidden_objects_notes(&self) -> Result<Vec<String>> {
        let start = job_start_millis(&self.state)?;
        let Some(hidden) = HiddenObjects::at(start, &self.definition_at_start()?)? else {
            return Ok(Vec::new());
        };
        let mut notes = vec![format!(
            "{}{}",
            Trailer::SERVER_START_NOTE_PREFIX,
            hidden.time
        )];
        if IS_REFERRED_TO.is_in(&self.state) {
            notes.push(Trailer::REFERRED_NOTE.to_owned());
        }
        Ok(notes)
    }

    fn build_archive_ending(
        &self,
        job: &Job,
        facts: &BackupFacts,
        census: Option<IdDifferences>,
    ) -> Result<Ending> {
        let at_end = facts.recorded_final_inspection()?;

        let assurance = self
            .assurance_record_handle()
            .recorded_read_assurance()?
            .map(|it| it.to_string());
        let doubts = census.map_or(Ok(Vec::new()), |_| self.incompleteness_reasons(facts))?;
        let is_final = census.is_some();
        let census = census.unwrap_or_default();

        let mut notes =
            describe_changes_during_backup(job, facts, census, !self.selection.filters.is_empty());
        let states = quantizers::recorded_training_states(
            &self.folder,
            &self.seen.live.name,
            &self.seen.chosen,
        )?;
        notes.extend(QuantizerTrainingStates::of(states).notes());
        notes.extend(self.all_members_declared_note()?);
        notes.extend(self.hidden_objects_notes()?);
        let spelling = recorded_id_spelling(&self.folder, 0)?;
        notes.extend(Trailer::id_spelling_note(spelling));
        notes.extend(assurance);

        let tenants = facts
            .tenants
            .clone()
            .unwrap_or_else(|| self.tenant_states_at_start());
        if !self.request.schema_only {
            notes.extend(encode_omitted_tenants_note(
                &self.seen.skipped,
                &tenants.states,
            ));
        }
        if is_final && facts.tenants.is_some() {
            let definition = at_end
                .definition
                .clone()
                .map_or_else(|| self.definition_at_start(), Ok)?;
            let is_complete = doubts.is_empty() && census.lost + job.tally.rejected == 0;
            notes.extend(self.restore_point_notes(job, &tenants, &definition, is_complete)?);
        }

        Ok(Ending {
            // The clock may have been set back during the backup.
            finished: Timestamp::now().max(self.folder.state()?.started_at()?),
            resumed: self.resumed,
            tenants: tenants.states,
            other_tenants: self.seen.selected_tenants_and_unselected_count().1,
            aliases: at_end.aliases.clone(),
            definition_at_end: at_end.definition.clone(),
            notes,
            lost: census.lost,
            doubts,
            is_edited: false,
        })
    }

    /// Writes the trailer of the archive. `census` is the result of the comparison of the ids, or `None` before that;
    /// an archive of version 2.0 is sealed only after it.
    pub(super) fn seal_archive(
        &self,
        job: &Job,
        facts: &BackupFacts,
        census: Option<IdDifferences>,
    ) -> Result<()> {
        if census.is_none() && self.lineage.needs_archive_version_2() {
            return Ok(());
        }
        // The manifest publishes an append-only archive.
        if self.request.is_append_only {
            self.check_lease_not_lost()?;
        }
        self.check_base_still_usable()?;
        let ending = self.build_archive_ending(job, facts, census)?;
        let with_digest = self.sink_options().with_digest;
        let archive = self.open_unfinished_archive(facts)?;
        let local = self.stream.get().map(|stream| stream.local_receipts.lock());
        let receipts = match &local {
            Some(local) => {
                let mut receipts: Vec<_> = local.iter().collect();
                receipts.sort_by_key(|receipt| (receipt.lane, receipt.seq));
                receipts
            }
            None => job.receipts_in_order(),
        };
        archive.seal(&receipts, &ending, with_digest)?;
        Ok(())
    }

    /// Fails if the archive is a differential and its base is gone, replaced or damaged, because it could not be
    /// restored without it.
    fn check_base_still_usable(&self) -> Result<()> {
        let Some(base) = self
            .change_counts_if_differential()?
            .and(self.lineage.base.as_ref())
        else {
            return Ok(());
        };
        open_base(&self.storage, base)?.map(drop).map_err(|why| {
            Error::new(Kind::Exhausted, why)
                .with_kept("no archive was made")
                .with_hint("the next attempt starts over")
        })
    }

    /// Saves two things of a sealed archive of version 2.0 before the job's workspace is deleted: its trailer, for the
    /// report, and the local copy of its index, for later differentials.
    fn save_trailer_and_index(&self) -> Result<()> {
        let workspace = archive_workspace_of_job(&self.folder);
        let mut state = workspace.load_sealed_trailer()?;
        state.integrity.frames.clear();
        SEALED_STATE.in_folder(&self.folder).save(&state)?;
        let index = workspace.index_copy_path();
        let kept = self
            .lineage
            .local_base_index_path(self.session, &*self.storage)?;
        if !index.exists() || !state.is_complete() {
            return Ok(());
        }
        // The move is not synced, because the loss of the copy only makes the next backup a full one.
        Local::at(&kept).remove("")?;
        let moved = disk::make_folders(&kept).and_then(|()| std::fs::rename(&index, &kept));
        moved.doing(|| format!("cannot keep the index in `{}`", kept.display()))
    }

    /// The document that is sent to the pipe, which is started on the first call; `None` for a backup to a folder.
    /// `header` is that of the local archive.
    pub(super) fn open_pipe_stream(&self, header: &Header) -> Option<&Arc<PipedDocument>> {
        let delivery = self.request.delivery.clone()?;
        Some(
            self.stream
                .get_or_init(|| Arc::new(PipedDocument::new(header, self.request.codec, delivery))),
        )
    }

    /// Sends the end of the document to the pipe. The end also records a failed verification, because a pipe has no
    /// files beside the archive in which to record it.
    pub(super) async fn send_ending_to_pipe(&self, job: &Job, facts: &BackupFacts) -> Result<()> {
        let mut ending =
            self.build_archive_ending(job, facts, Some(facts.recorded_id_comparison()?.census))?;
        if facts
            .recorded_verification()
            .is_ok_and(|found| found.verdict == Verdict::Different)
        {
            ending
                .doubts
                .push("the archive differed from the collection when it was verified".to_owned());
        }
        let stream = self
            .stream
            .get()
            .ok_or_else(|| Error::new(Kind::Failed, "the output was not opened"))?;
        stream
            .seal_and_send_ending(&job.receipts_in_order(), &ending)
            .await
    }

    fn check_lease_not_lost(&self) -> Result<()> {
        let lost = self.lease.as_ref().filter(|lease| lease.is_lost());
        lost.map_or(Ok(()), |lease| Err(lease.lost_lease_error()))
    }

    pub(super) fn publish_archive(&self, facts: &BackupFacts) -> Result<()> {
        // If the lease is lost, the process that took over may be deleting the archive.
        self.check_lease_not_lost()?;
        if self.lineage.needs_archive_version_2() {
            self.save_trailer_and_index()?;
        }
        let opened = self.open_unfinished_archive(facts)?.publish_and_open()?;
        if let Some(archive) = opened
            && !self.lineage.needs_archive_version_2()
        {
            self.published.get_or_init(|| archive);
        }
        let published = self.folder.update_state(|state| PUBLISHED.set(state));
        published.map(drop)
    }
}
