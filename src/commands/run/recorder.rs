//! Records a run of backups at its destination, before its first job and after its last one.

use std::collections::BTreeMap;
use std::path::Path;

use jiff::Timestamp;

use crate::catalog::{RunEnd, RunMember, RunRecord};
use crate::commands::access::{losses, stored};
use crate::commands::request::{BackupOptions, Request, Work};
use crate::commands::run::outcomes::Outcomes;
use crate::error::Result;
use crate::inventory::new_archives::NewArchives;
use crate::model::{AccessRules, Selector};
use crate::recorded::{RunState, is_resumable_exit_code};
use crate::session::Session;

/// Adds the archives of a run to the catalogues of their destinations. A failure is only a warning, because the backups
/// are complete without that.
pub(super) fn update_catalogues(session: &Session, work: &Work, new: &NewArchives) {
    let Work::Backup(all) = work else {
        return;
    };
    let session = session.with_short_retries();
    for options in BTreeMap::from_iter(all.iter().map(|it| (&it.destination, it))).values() {
        let storage = options.open_destination_reusing_connections(&session, &new.places);
        if let Err(error) = storage.and_then(|it| new.write_to_catalogue(&*it)) {
            session.warn(&format!(
                "the new archives are not in the catalogue: {error}"
            ));
        }
    }
}

/// Writes the record of a run at one destination.
pub(super) struct RunRecorder<'a> {
    /// The backup options of any one collection that is saved to this destination. They are needed to open the
    /// destination's storage.
    options: &'a BackupOptions,
    record: RunRecord,
    new: &'a NewArchives,
}

impl<'a> RunRecorder<'a> {
    /// One recorder for each destination of a backup; none for other verbs, and for a pipe.
    pub fn one_per_destination(
        request: &'a Request,
        run: &RunState,
        new: &'a NewArchives,
    ) -> Vec<Self> {
        let Work::Backup(all) = &request.work else {
            return Vec::new();
        };
        let selector = request.selector.clone().unwrap_or_else(|| Selector {
            names: run.collections.clone(),
            ..Selector::default()
        });
        let mut by_place: BTreeMap<(&Path, &str), RunRecorder<'a>> = BTreeMap::new();
        for options in all.iter().filter(|it| it.delivery.is_none()) {
            let place = (options.destination.as_path(), &*options.labels.cluster);
            let cluster = options.labels.cluster_label_or_address(&run.address);
            let record = || RunRecord::new(run.id.as_str(), run.started, cluster, selector.clone());
            let RunRecorder { record, .. } = by_place.entry(place).or_insert_with(|| RunRecorder {
                options,
                record: record(),
                new,
            });
            record.is_partial |= options.omits_part_of_collection();
            record.collections.push(RunMember {
                name: options.collection.to_string(),
                exit_code: None,
                archive: None,
            });
        }
        by_place.into_values().collect()
    }

    /// Writes the first record of the run: which collections it is to save, and the `outcomes` of those that a resumed
    /// run skips.
    pub fn record_start(&mut self, session: &Session, outcomes: &Outcomes) -> Result<()> {
        match self.write_run_record(session, outcomes, None) {
            // The destination cannot be reached, so every job would wait for it in vain.
            Err(error) if is_resumable_exit_code(error.kind().exit_code()) => Err(error),
            // Other errors are ignored: the jobs tell better what is wrong with the destination, and the record at the
            // end of the run is whole by itself.
            _ => Ok(()),
        }
    }

    /// Writes to the destination the roles and users, and the final record that marks the run as ended. A failure to
    /// write is returned as an error only if the run would otherwise be a success.
    pub fn record_end(
        mut self,
        session: &Session,
        outcomes: &Outcomes,
        rules: Option<&AccessRules>,
    ) -> Result<()> {
        let exit_code = outcomes.exit_code();
        self.record.end = Some(RunEnd {
            time: Timestamp::now().max(self.record.started),
            exit_code,
        });
        // After a failure the retries are short, because the destination may be what has failed.
        let session = if exit_code == 0 {
            session.clone()
        } else {
            session.with_short_retries()
        };
        let Err(error) = self.write_run_record(&session, outcomes, rules) else {
            return Ok(());
        };
        let error = error.within(format_args!(
            "cannot record the end of run {}",
            self.record.id
        ));
        if exit_code == 0 {
            return Err(error.with_kept("every archive is finished"));
        }
        if outcomes.finished().next().is_some() {
            session.warn(error.message());
        }
        Ok(())
    }

    fn write_run_record(
        &mut self,
        session: &Session,
        outcomes: &Outcomes,
        rules: Option<&AccessRules>,
    ) -> Result<()> {
        let storage = self
            .options
            .open_destination_reusing_connections(session, &self.new.places)?;
        let archives = outcomes.finished();
        let archives: BTreeMap<&str, &Path> = archives
            .filter_map(|(name, outcome)| Some((name, outcome.archive.as_deref()?)))
            .collect();
        let exit_codes: BTreeMap<&str, u8> = outcomes.exit_codes_by_subject().collect();
        self.record
            .collections
            .retain(|it| !outcomes.vanished.contains(&it.name));
        for member in &mut self.record.collections {
            member.exit_code = exit_codes.get(member.name.as_str()).copied();
            let path = archives.get(member.name.as_str());
            let Some(path) = path else {
                continue;
            };
            if member.archive.is_some() {
                continue;
            }
            match self.new.get_or_read_entry(&storage, path) {
                Ok(entry) => member.archive = Some(entry.into()),
                Err(error) if is_resumable_exit_code(error.kind().exit_code()) => {
                    return Err(error);
                }
                Err(error) => session.warn(&format!(
                    "run {} has no archive of `{}`: {error}",
                    self.record.id, member.name
                )),
            }
        }
        if let Some(rules) = rules {
            losses::mark_and_warn_lost_access(session, &*storage, &self.record, rules)?;
            // The encryption that an archive lacks would be missing here, too.
            if !self.new.lacks_encryption() {
                let encrypt_to = self.options.encrypt_to.as_ref();
                stored::write_rules_of_run(&mut self.record, &storage, rules, encrypt_to)?;
            }
        }
        self.record.save(&*storage)
    }
}
