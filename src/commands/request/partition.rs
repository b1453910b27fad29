//! `--partition`: one job that several processes share.

use serde::{Deserialize, Serialize};

use super::{Request, Work};
use crate::archive::Format;
use crate::error::{Error, Kind, Result};

/// A job that is divided into shares, and the part of it that this process does.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Partition {
    /// The name of the job in the checkpoint.
    pub run_id: String,
    /// The number of shares.
    pub count: u32,
    #[serde(skip)]
    pub task: Task,
}

/// The shares of a partitioned job that one process does. Whichever process finds all shares done finishes the job,
/// too.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Task {
    /// The process does the share with this number.
    Share(u32),
    /// The process does every share that is not done and that no other process works on.
    #[default]
    Rest,
    /// No share; the process only finishes the job.
    Finish,
}

impl Request {
    /// Refuses the options that cannot be used with `--checkpoint` or `--partition`, because they need the disk of one
    /// machine, or one process.
    pub(in crate::commands) fn refuse_checkpoint_conflicts(&self) -> Result<()> {
        let refused = |message: &str, hint: &str| {
            Err(Error::new(Kind::Usage, message)
                .with_kept("nothing was changed")
                .with_hint(hint))
        };
        match &self.work {
            Work::Backup(all) if all.iter().any(|it| it.format == Format::Json) => refused(
                "--checkpoint excludes format json, because one growing file needs the disk of its machine",
                "leave --format out, or pass --format jsonl or --format parquet",
            ),
            Work::Copy(all) if all.iter().any(|it| it.sync.is_some()) => refused(
                "--checkpoint excludes --sync, because the record of a standby needs a lasting state directory",
                "leave --checkpoint out, and keep the folder of --state-dir on a volume",
            ),
            _ if self.partition.is_none() => Ok(()),
            Work::Backup(all) if all.iter().any(|it| it.block_writes.is_some()) => refused(
                "--partition excludes --block-writes: writes would stay blocked while tasks wait for their turn",
                "leave --block-writes out, or back the collection up in one process",
            ),
            _ if self.access.is_some() => refused(
                "--partition excludes --with-access",
                "leave --with-access out, and move roles and users with a command of their own",
            ),
            _ if self.is_executed_as_run() => refused(
                "--partition shares the backup of one collection",
                "name one collection, without a pattern; give each further one a --run-id of its own",
            ),
            _ => Ok(()),
        }
    }
}

impl Work {
    /// The options in which `other` differs from this work, each as its name, its value in `self` and its value in
    /// `other`.
    pub(in crate::commands) fn differing_options(
        &self,
        other: &Work,
    ) -> Result<Vec<(String, String, String)>> {
        let ours = self.option_values_by_name()?;
        let theirs = other.option_values_by_name()?;
        if self.kind() != other.kind() {
            let ours = self.kind().to_string();
            let theirs = other.kind().to_string();
            return Ok(vec![("job".to_owned(), ours, theirs)]);
        }
        let differing = ours.into_iter().filter_map(|(name, ours)| {
            let theirs = theirs.get(&name).cloned().unwrap_or_default();
            (ours != theirs).then_some((name, ours, theirs))
        });
        Ok(differing.collect())
    }

    /// A map from the name of each option to its values for all collections, joined by commas.
    fn option_values_by_name(&self) -> Result<std::collections::BTreeMap<String, String>> {
        let mut work = self.clone();
        work.make_paths_absolute()?;
        let ids = work.subsets_mut().iter().find_map(|it| it.ids.clone());
        let ids = ids.map(|ids| blake3::hash(&ids.to_bytes()).to_hex()[..16].to_owned());
        let mut all = std::collections::BTreeMap::from([("ids".into(), ids.unwrap_or_default())]);
        let by_verb = serde_json::to_value(&work).map_err(super::serialisation_error)?;
        let members = by_verb.as_object().into_iter().flat_map(|it| it.values());
        let members = members.filter_map(|it| it.as_array()).flatten();
        for (name, value) in members.filter_map(|it| it.as_object()).flatten() {
            let values: &mut String = all.entry(name.replace('_', " ")).or_default();
            values.push_str(if values.is_empty() { "" } else { ", " });
            values.push_str(&value.as_str().map_or(value.to_string(), str::to_owned));
        }
        Ok(all)
    }
}
