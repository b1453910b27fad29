//! Archives that are named by id, `latest` or `latest:COLLECTION` at a destination (`--from`), and the lists of rejected
//! objects beside them.

use std::path::{Path, PathBuf};

use super::super::args::backups::destination;
use super::super::args::restore::is_path;
use super::Run;
use crate::commands::{self, apart};
use crate::error::Result;
use crate::journal::StateDir;

impl Run {
    /// The paths of archives, each named by its path or by its id at `from`.
    pub(super) async fn find_archives(
        &self,
        words: &[String],
        from: Option<&str>,
    ) -> Result<Vec<String>> {
        let ids = words.iter().filter(|word| !is_path(word)).cloned();
        let ids: Vec<String> = ids.collect();
        let (Some(from), false) = (from, ids.is_empty()) else {
            return Ok(words.to_vec());
        };
        let session = self.looking_session()?;
        let from = destination(from)?;
        let found = apart(move || commands::find_archives(&session, &from, &ids)).await?;
        let mut found = found.iter().map(|path| path.display().to_string());
        let path = |word: &String| match is_path(word) {
            true => Some(word.clone()),
            false => found.next(),
        };
        Ok(words.iter().filter_map(path).collect())
    }

    /// The paths of the last complete archives of these collections at `from`; of all without names.
    pub(super) async fn latest_archives(
        &self,
        names: &[String],
        from: &str,
    ) -> Result<Vec<String>> {
        let (session, from, names) = (self.looking_session()?, destination(from)?, names.to_vec());
        let found = apart(move || commands::latest_archives(&session, &from, &names)).await?;
        let found = found.iter().map(|path| path.display().to_string());
        Ok(found.collect())
    }
}

/// The list of rejected objects of a backup: a hidden file next to the archive.
fn rejects_beside(archive: &str) -> PathBuf {
    let archive = Path::new(archive);
    let name = archive.file_name().unwrap_or_default().to_string_lossy();
    archive.with_file_name(format!(".{name}.rejects.jsonl"))
}

impl Run {
    /// The files with the rejected objects of this run; next to the archive, if there is one.
    pub(super) fn rejects(&self, archives: &[String]) -> Vec<String> {
        let Ok(state) = self.state_dir() else {
            return Vec::new();
        };
        let state = StateDir::look(&state);
        let of_jobs = self.screen.jobs_with_rejects().into_iter();
        let in_folders = of_jobs.map(|job| state.folder(&job).join("rejects.jsonl"));
        let beside: Vec<PathBuf> = archives.iter().map(|path| rejects_beside(path)).collect();
        let mut files: Vec<PathBuf> = in_folders.collect();
        if !files.is_empty() && beside.iter().any(|file| file.exists()) {
            files = beside;
        }
        files.retain(|file| file.exists());
        files
            .iter()
            .map(|file| file.display().to_string())
            .collect()
    }
}
