//! Archives that are named by id, `latest` or `latest:COLLECTION` at a destination (`--from`), and the lists of rejected
//! objects beside them.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use super::CommandContext;
use crate::api::RestoreOptions;
use crate::catalog::{Entry, REJECTS};
use crate::cli::flags::Command;
use crate::cli::flags::backups::destination;
use crate::cli::flags::collections::ColCommand;
use crate::cli::flags::guesses::hint_for_unquoted_time;
use crate::cli::flags::restore::{
    ArchiveChoiceFlags, DEFAULT_ARCHIVE_FOLDER, RestoreArgs, is_latest, is_path,
};
use crate::cli::flags::values::expand_list;
use crate::commands::OpenedArchives;
use crate::error::{Error, Kind, Remedy, Result};
use crate::event::{Event, Reporter as _, Silent};
use crate::inventory::{self, ArchiveChoice, ChosenArchives, Scope, StandIns, WantedState};
use crate::journal::StateDir;
use crate::model::{CollectionName, is_meant};
use crate::printed::{Flag, PrintedCommand, Verb};
use crate::session::{Session, run_on_blocking_thread};
use crate::storage::Destination;

/// The hint for `latest` or `latest:COLLECTION` without a destination, unless a file has that name.
pub(super) fn hint_for_latest_without_from(word: &str, from: Option<&str>) -> Option<&'static str> {
    let is_latest = is_latest(word) && !Path::new(word).exists();
    (is_latest && from.is_none())
        .then_some("`latest` needs --from with the folder or the address of the archives")
}

/// True if a word in the list of archives may, by its form, be meant for `--name`, even if it is no valid name.
/// With `from`, invalid names and hexadecimal digits count as ids, which are looked up before any write.
fn may_be_target_name(word: &str, from: Option<&str>) -> bool {
    let is_hexadecimal = word.chars().all(|it| matches!(it, '0'..='9' | 'a'..='f'));
    let is_id = from.is_some() && (is_hexadecimal || CollectionName::parse(word).is_err());
    // A shell passes on a pattern that matches no file.
    let is_file = word == "-" || is_path(word) || word.contains(['*', '?', '[']);
    !(is_id || is_file || looks_like_archive(word))
}

/// The hint for a word in the list of archives that may be meant for `--name`.
fn hint_for_target_name(word: &str) -> String {
    if CollectionName::parse(word).is_ok() {
        format!("to restore into that collection, write --name {word}")
    } else {
        "correct the name of the archive; to restore into another collection, pass --name <NEW>, \
         with only letters, digits and `_`"
            .to_owned()
    }
}

/// Refuses a merge if one of its words may be meant as the target, and names a file or a folder that is left out because
/// it is no usable archive. The other archives would overwrite their own collections.
pub(super) fn refuse_target_name_among_archives(
    args: &RestoreArgs,
    opened: &OpenedArchives,
) -> Result<()> {
    if !args.write.merge || opened.requests.is_empty() {
        return Ok(());
    }
    for part in &opened.left_out {
        let word = &part.subject;
        let error = part.to_error();
        if error.kind() == Kind::Incompatible
            && args.files.contains(word)
            && may_be_target_name(word, args.choice.from.as_deref())
        {
            let target = CollectionName::parse(word).map_or("<NEW>", |_| word);
            return Err(error.with_nothing_written().with_further_hint(&format!(
                "if `{word}` is meant as the target, write --name {target}; to merge the other \
                 archives into their own collections, leave it out"
            )));
        }
    }
    Ok(())
}

/// True for a path, the name of an archive or of another file, `latest` and `latest:COLLECTION`.
pub(super) fn looks_like_archive(word: &str) -> bool {
    is_latest(word) || word.contains(['/', '.']) || Entry::from_archive_name(word).is_some()
}

impl CommandContext {
    /// The paths of archives, each named by its path or by its id at `from`.
    pub(super) async fn find_archives(
        &self,
        words: &[String],
        from: Option<&str>,
    ) -> Result<Vec<String>> {
        let (paths, _) = self.find_archives_and_stand_ins(words, from).await?;
        Ok(paths)
    }

    /// Like [`Self::find_archives`], and also returns the stand-ins among the archives that `latest` has found.
    pub(super) async fn find_archives_and_stand_ins(
        &self,
        words: &[String],
        from: Option<&str>,
    ) -> Result<(Vec<String>, StandIns)> {
        self.find_archives_with_lazy_session(|| self.session_for_archive_selection(), words, from)
            .await
    }

    /// Like [`Self::find_archives_and_stand_ins`], in a `session` that is begun only if a word is an id.
    pub(super) async fn find_archives_with_lazy_session(
        &self,
        session: impl FnOnce() -> Result<Session>,
        words: &[String],
        from: Option<&str>,
    ) -> Result<(Vec<String>, StandIns)> {
        let hint = self.hint_for_non_archive_argument(words, from);
        if let (Some((word, hint)), None) = (&hint, from) {
            return Err(
                Error::new(Kind::NotFound, format!("there is no archive `{word}`")).with_hint(hint),
            );
        }
        let ids = words.iter().filter(|word| !is_path(word)).cloned();
        let ids: Vec<String> = ids.collect();
        let (Some(from), false) = (from, ids.is_empty()) else {
            return Ok((words.to_vec(), StandIns::default()));
        };
        let session = session()?;
        let from = destination(from)?;
        let found = run_on_blocking_thread(move || {
            inventory::find_archives_and_stand_ins(&session, &from, &ids)
        })
        .await;
        let (found, stand_ins) = found.map_err(|error| match hint {
            Some((_, hint)) if error.kind() == Kind::NotFound => error.with_hint(hint),
            _ => self.add_name_suggestion_to_hint(error),
        })?;
        let mut found = found.iter().map(|path| path.display().to_string());
        let path = |word: &String| {
            if is_path(word) {
                Some(word.clone())
            } else {
                found.next()
            }
        };
        Ok((words.iter().filter_map(path).collect(), stand_ins))
    }

    /// The hint for a command that names collections in the place of archives, and for `latest` without a destination.
    /// It comes with the word that is no archive.
    fn hint_for_non_archive_argument<'w>(
        &self,
        words: &'w [String],
        from: Option<&str>,
    ) -> Option<(&'w String, String)> {
        let first = words.first()?;
        if let Some(hint) = hint_for_latest_without_from(first, from) {
            return Some((first, hint.to_owned()));
        }
        let is_collection = |word: &String| {
            let is_archive =
                word.contains("_full_") || word.contains("_diff_") || Path::new(word).exists();
            !is_archive
                && !is_latest(word)
                && CollectionName::parse(word).is_ok_and(|name| name.as_str() == word)
        };
        let has_only_names = words.iter().all(is_collection);
        let hint = match &self.line.command {
            Command::Col(ColCommand::Restore(args)) if args.files == words => {
                // The word may be meant as the target, so the archives must not be written to their own collections.
                let is_name =
                    |word: &String| may_be_target_name(word, from) && !Path::new(word).exists();
                if !words.iter().all(is_name) && args.names.is_empty() {
                    let name = words.iter().find(|it| is_name(it))?;
                    return Some((name, hint_for_target_name(name)));
                }
                "for the last archive of a collection, add --latest".to_owned()
            }
            Command::Col(ColCommand::Verify(_)) => format!(
                "to check the last archive of a collection, run `{}`; add --live to compare it \
                 with the collection",
                PrintedCommand::of(Verb::Verify, format!("latest:{first}")).with([Flag::From(
                    from.unwrap_or(DEFAULT_ARCHIVE_FOLDER).to_owned()
                )])
            ),
            _ => return None,
        };
        has_only_names.then_some((first, hint))
    }

    /// If `error` says that a collection has no archives, starts its hint with what the user may have meant: a similar
    /// name, or `--name`.
    fn add_name_suggestion_to_hint(&self, error: Error) -> Error {
        let Some(Remedy::CorrectName { typed, similar }) = error.remedy() else {
            return error;
        };
        let mut similar = similar.as_deref();
        let mut advice = String::new();
        if let Command::Col(ColCommand::Restore(args)) = &self.line.command {
            let is_named = |name: &str| args.files.iter().any(|it| is_meant(it, name));
            // A command that deletes must not be led to another collection.
            if args.replace || similar.is_some_and(is_named) {
                similar = None;
            }
            if let [first, second] = &args.files[..]
                && second == typed
                && args.names.is_empty()
                && !args.replace
                && CollectionName::parse(typed).is_ok()
            {
                advice = format!(
                    "to restore `{first}` under that name, write --name {typed}; otherwise, "
                );
            }
        }
        if let Some(similar) = similar {
            advice = format!("did you mean `{similar}`? If not, ");
        }
        advice += error.hint().unwrap_or_default();
        error.with_hint(advice)
    }

    /// Turns the collection names and the flags into a description of the archives to choose at `from`.
    pub(super) async fn archive_choice(
        &self,
        names: &[String],
        args: &ArchiveChoiceFlags,
        from: &str,
    ) -> Result<ArchiveChoice> {
        Ok(ArchiveChoice {
            replacements: self
                .replacement_archive_paths(&args.use_archive, Some(from))
                .await?,
            point: match (args.run.clone(), args.at) {
                (_, time) if args.all => WantedState::Everything(time),
                (Some(id), _) => WantedState::Run(id),
                (None, Some(time)) => WantedState::At(time),
                (None, None) => WantedState::Latest,
            },
            scope: Scope {
                collections: names.to_vec(),
                cluster: args.cluster_label.clone(),
            },
            own_server: None,
            flags_for_left_out: Vec::new(),
            is_for_drill: false,
            exclude: expand_list(&args.exclude)?,
        })
    }

    /// The archives at `from` for a restore with these `options`: those of `--run` or `--at`, or else the last complete ones.
    pub(super) async fn choose_archives(
        &self,
        args: &RestoreArgs,
        options: &RestoreOptions,
        from: &str,
    ) -> Result<ChosenArchives> {
        let mut choice = self.archive_choice(&args.files, &args.choice, from).await?;
        choice.flags_for_left_out =
            options.flags_for_other_collections(args.name_suffix.as_deref());
        let session = self.session_for_archive_selection()?;
        let place = destination(from)?;
        let chosen =
            run_on_blocking_thread(move || inventory::choose_archives(&session, &place, &choice))
                .await;
        let mut chosen = chosen.map_err(|error| match self.hint_for_split_time(args) {
            Some(hint) if matches!(error.kind(), Kind::NotFound | Kind::Usage) => {
                error.with_hint(hint)
            }
            _ => self.add_name_suggestion_to_hint(error),
        })?;
        for warning in &chosen.warnings {
            self.screen.event(&Event::Warning(warning));
        }
        self.add_stand_ins_of_latest(&args.choice, &mut chosen.stand_ins)
            .await?;
        Ok(chosen)
    }

    /// Adds the stand-ins that `--use-archive latest` finds to `all`, because that word does not name an archive.
    pub(super) async fn add_stand_ins_of_latest(
        &self,
        flags: &ArchiveChoiceFlags,
        all: &mut StandIns,
    ) -> Result<()> {
        let words = &flags.use_archive;
        if !words.iter().any(|it| is_latest(it)) {
            return Ok(());
        }
        let mut session = self.session_for_archive_selection()?;
        // The first search has printed the warnings.
        session.reporter = Arc::new(Silent);
        let from = flags.from.as_deref();
        let search = self.find_archives_with_lazy_session(|| Ok(session), words, from);
        let (paths, mut found) = Box::pin(search).await?;

        for (word, named) in words.iter().zip(&paths) {
            if !is_latest(word) {
                found.retain(|path| path.as_path() != Path::new(named));
            }
        }
        all.older_copies.extend(found.older_copies);
        all.shared_names.extend(found.shared_names);
        Ok(())
    }

    /// The hint for a restore that has taken the time of day of `--at` for a collection.
    fn hint_for_split_time(&self, args: &RestoreArgs) -> Option<String> {
        let date = self.line.given_flag_values("at")?.pop()?;
        hint_for_unquoted_time(date.to_str()?, &args.files)
    }

    /// The paths of the archives that `--use-archive` names.
    pub(super) async fn replacement_archive_paths(
        &self,
        words: &[String],
        from: Option<&str>,
    ) -> Result<Vec<PathBuf>> {
        let found = self.find_archives(words, from).await?;
        let path = |word: &String| Ok(Destination::parse(word)?.path().to_owned());
        found.iter().map(path).collect()
    }
}

/// The list of rejected objects of a backup: a hidden file next to the archive.
fn rejects_path_beside(archive: &str) -> PathBuf {
    let archive = Path::new(archive);
    let name = archive.file_name().unwrap_or_default().to_string_lossy();
    archive.with_file_name(REJECTS.name(&name))
}

impl CommandContext {
    /// The files with the rejected objects of this run; next to the archive, if there is one.
    pub(super) fn reject_file_paths(&self, archives: &[String]) -> Vec<String> {
        let Ok(state) = self.state_dir() else {
            return Vec::new();
        };
        let state = StateDir::look(&state);
        let of_jobs = self.screen.jobs_with_rejects().into_iter();
        let in_folders = of_jobs.map(|job| state.folder(&job).join("rejects.jsonl"));
        let beside: Vec<PathBuf> = archives
            .iter()
            .map(|path| rejects_path_beside(path))
            .collect();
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
