//! `col restore` and `col verify`.

use std::collections::BTreeSet;
use std::num::NonZeroU32;
use std::path::PathBuf;
use std::time::Duration;

use clap::{Args, ValueEnum};

use super::backups::destination;
use super::job::{ResumeArgs, TuningArgs};
use super::subset::SubsetArgs;
use super::values;
use crate::error::{Error, Kind, Result};
use crate::job::ConflictPolicy;
use crate::model::CollectionName;
use crate::storage::Destination;

/// What to do with an existing object that differs from the archived one.
#[derive(ValueEnum, Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum OnConflict {
    /// Replace it
    #[default]
    Overwrite,
    /// Keep the existing object
    Skip,
    /// Keep the newer one
    Newer,
    /// Stop before anything is written
    Fail,
}

impl From<OnConflict> for ConflictPolicy {
    fn from(choice: OnConflict) -> Self {
        match choice {
            OnConflict::Overwrite => ConflictPolicy::Overwrite,
            OnConflict::Skip => ConflictPolicy::Skip,
            OnConflict::Newer => ConflictPolicy::Newer,
            OnConflict::Fail => ConflictPolicy::Fail,
        }
    }
}

/// The job whose rejects are sent again has these settings.
const NOT_WITH_RETRIES: [&str; 28] = [
    "files",
    "names",
    "name_suffix",
    "skip_data",
    "merge",
    "on_conflict",
    "force",
    "schema",
    "schema_patch",
    "vectorizer",
    "replication_factor",
    "shards",
    "tenants",
    "filter",
    "ids",
    "properties",
    "skip_vectors",
    "revectorize",
    "skip_references",
    "verify",
    "from",
    "latest",
    "flat",
    "derive_ids",
    "tenant_for_all",
    "coerce_dates",
    "id_column",
    "vector_column",
];

/// Restore collections from archives
///
/// Each archive is checked before anything is written. Objects that the server rejects are listed in rejects.jsonl with
/// the reason, and the exit code is 3.
#[derive(Args, Clone, Debug)]
#[command(after_help = "Examples:\n  \
    elysiactl col restore --from ./backups --latest Article --verify --resume\n  \
    elysiactl col restore --from ./backups --run latest --verify --resume\n  \
    elysiactl col restore ./backups/Article_full_20260201_103000.json --name ArticleCopy")]
pub struct RestoreArgs {
    /// Archives: paths, a glob, or @FILE; with --from also ids, `latest` or `latest:COLLECTION`; `-` is standard input.
    /// With --latest, --run or --at: collections
    #[arg(value_name = "FILE", required_unless_present_any = ["latest", "retry_rejects"])]
    pub files: Vec<String>,
    /// Name of the new collection [default: as archived]; OLD=NEW for one of several, repeatable
    #[arg(long = "name", value_name = "NEW")]
    pub names: Vec<String>,
    /// Append this to the name of every collection
    #[arg(long, value_name = "S", conflicts_with = "names")]
    pub name_suffix: Option<String>,
    /// Restore the definition only
    #[arg(long, conflicts_with_all = ["filter", "ids"])]
    pub skip_data: bool,
    /// Restore into an existing collection
    #[arg(long)]
    pub merge: bool,
    /// Print the plan and change nothing
    #[arg(long)]
    pub dry_run: bool,
    /// What to do with an existing object that differs from the archived one
    #[arg(long, value_enum, value_name = "POLICY", default_value_t = OnConflict::Overwrite, requires = "merge")]
    pub on_conflict: OnConflict,
    /// Do not ask for confirmation; protected collections are still refused
    #[arg(long)]
    pub force: bool,
    /// Continue although the definition of the collection differs from the archived one
    #[arg(long)]
    pub force_schema: bool,
    /// Create the collection from this definition instead of the archived one, or because the file has none
    #[arg(long, value_name = "FILE")]
    pub schema: Option<PathBuf>,
    /// Apply this JSON merge patch (RFC 7396) to the definition
    #[arg(long, value_name = "FILE", conflicts_with = "merge")]
    pub schema_patch: Option<PathBuf>,
    /// Create the collection without vectorizer modules; vectors come from the archive alone
    #[arg(long, value_name = "none", conflicts_with_all = ["merge", "revectorize"], value_parser = ["none"])]
    pub vectorizer: Option<String>,
    /// Replication factor of the new collection [default: as archived]
    #[arg(long, value_name = "N", conflicts_with = "merge", value_parser = values::at_least_one)]
    pub replication_factor: Option<NonZeroU32>,
    /// Shards of the new collection [default: as archived]
    #[arg(long, value_name = "N", conflicts_with = "merge", value_parser = values::at_least_one)]
    pub shards: Option<NonZeroU32>,
    /// Only these tenants: a comma list, a glob, or @FILE
    #[arg(long = "tenant", value_name = "TENANT")]
    pub tenants: Vec<String>,
    /// Only a part of the objects.
    #[command(flatten)]
    pub subset: SubsetArgs,
    /// Leave the vectors out
    #[arg(long)]
    pub skip_vectors: bool,
    /// Let the server's vectorizer compute missing vectors; this may cost money
    #[arg(long)]
    pub revectorize: bool,
    /// Leave out the cross-references and the properties that hold them
    #[arg(long)]
    pub skip_references: bool,
    /// Afterwards compare the collection with the archive
    #[arg(long)]
    pub verify: bool,
    /// Find the archives in this folder, or at an address such as s3://BUCKET/FOLDER
    #[arg(long, value_name = "DEST")]
    pub from: Option<String>,
    /// Restore the last complete archive of each collection at --from
    #[arg(long, requires = "from")]
    pub latest: bool,
    /// Only send the rejected objects of this finished restore again, from its archive to its collection
    #[arg(long, value_name = "JOB", conflicts_with_all = NOT_WITH_RETRIES)]
    pub retry_rejects: Option<String>,
    /// Whether to continue an unfinished job.
    #[command(flatten)]
    pub resume: ResumeArgs,
    /// What may change between runs.
    #[command(flatten)]
    pub tuning: TuningArgs,
    /// How to read files of other programs.
    #[command(flatten)]
    pub foreign: ForeignArgs,
}

/// What a file of another program leaves open.
#[derive(Args, Clone, Debug, Default)]
#[command(next_help_heading = "Files of other programs")]
pub struct ForeignArgs {
    /// Treat all other members of an object as its properties
    #[arg(long)]
    pub flat: bool,
    /// Turn ids that are not UUIDs into UUIDs, as the clients of Weaviate do
    #[arg(long)]
    pub derive_ids: bool,
    /// The tenant of objects that name none
    #[arg(long, value_name = "TENANT")]
    pub tenant_for_all: Option<String>,
    /// Add the missing time or zone to dates: 2024-01-01 becomes 2024-01-01T00:00:00Z
    #[arg(long)]
    pub coerce_dates: bool,
    /// The member or column with the ids [default: id or uuid]
    #[arg(long, value_name = "NAME")]
    pub id_column: Option<String>,
    /// The member or column with the vectors [default: vector]
    #[arg(long, value_name = "NAME")]
    pub vector_column: Option<String>,
}

impl RestoreArgs {
    /// The new names: `(None, NEW)` for a single archive, `(Some(OLD), NEW)` for each of several archives.
    pub fn renames(&self) -> Vec<(Option<String>, String)> {
        let pair = |name: &String| match name.split_once('=') {
            Some((old, new)) => (Some(old.trim().to_owned()), new.trim().to_owned()),
            None => (None, name.clone()),
        };
        self.names.iter().map(pair).collect()
    }

    pub(super) fn expand(&mut self) -> Result<()> {
        if self.retry_rejects.is_some() {
            return Ok(());
        }
        self.files = match self.latest {
            true => values::expand_some(&self.files, "collections")?,
            // Standard input.
            false if self.files == ["-"] => self.files.clone(),
            false => expand_archives(&self.files, self.from.as_deref())?,
        };
        self.names = values::expand_list(&self.names)?;
        self.tenants = values::expand_tenants(&self.tenants)?;
        self.subset.expand(Some(self.files.len()))?;
        match self.latest {
            // Their number is not known yet.
            true => Ok(()),
            false => self.check_names(),
        }
    }

    /// Refuses a single new name for several archives.
    pub fn check_names(&self) -> Result<()> {
        if self.merge && self.skip_references && self.verify {
            return Err(Error::new(
                Kind::Usage,
                "--verify cannot be used with --merge and --skip-references: existing objects keep their references",
            )
            .with_kept("nothing was changed")
            .with_hint("run the command without --verify"));
        }
        let mut seen = BTreeSet::new();
        for old in self.renames().into_iter().filter_map(|(old, _)| old) {
            if !seen.insert(CollectionName::parse(&old)?) {
                return Err(Error::new(
                    Kind::Usage,
                    format!("--name renames `{old}` twice"),
                ));
            }
        }
        let is_single = self.files.len() == 1;
        if self.renames().iter().any(|(old, _)| old.is_none())
            && (!is_single || self.names.len() > 1)
        {
            return Err(Error::new(
                Kind::Usage,
                "one new name cannot be given to several collections",
            )
            .with_hint("write --name OLD=NEW for each of them, or --name-suffix <S>; to put several files into one collection, restore them one after another, from the second one on with --merge"));
        }
        Ok(())
    }
}

/// The archives that are named: paths, and with `from` also ids, which are resolved later.
fn expand_archives(typed: &[String], from: Option<&str>) -> Result<Vec<String>> {
    let Some(from) = from else {
        let files = values::expand_files(typed)?;
        return files.iter().map(|file| archive(file)).collect();
    };
    destination(from)?;
    let mut files = Vec::new();
    for word in values::expand_some(typed, "archives")? {
        match is_path(&word) {
            true => files.extend(expand_archives(&[word], None)?),
            false => files.push(word),
        }
    }
    Ok(files)
}

/// True for a path, false for an id or a name at a destination.
pub fn is_path(word: &str) -> bool {
    word.contains('/') || word.starts_with("file:")
}

/// The path of an archive.
fn archive(typed: &str) -> Result<String> {
    let parsed = Destination::parse(typed)?;
    Ok(parsed.path().display().to_string())
}

/// Check archives for damage, or compare one with its collection
#[derive(Args, Clone, Debug)]
#[command(
    after_help = "Example:\n  elysiactl col verify ./backups/Article_full_20260201_103000.json --live"
)]
pub struct VerifyArgs {
    /// Archives: paths, a glob, or @FILE; with --from also ids, `latest` or `latest:COLLECTION`; `-` is standard input
    #[arg(value_name = "FILE", required = true)]
    pub files: Vec<String>,
    /// Find the archives in this folder, or at an address such as s3://BUCKET/FOLDER
    #[arg(long, value_name = "DEST")]
    pub from: Option<String>,
    /// Also compare the archive with this collection [default: the one of the archived name]
    #[arg(long, value_name = "NAME", num_args = 0..=1)]
    pub live: Option<Option<String>>,
    /// Leave inactive tenants out of the comparison; the exit code is then 3 at best
    #[arg(long, requires = "live")]
    pub skip_inactive: bool,
    /// Give up after this time without progress; 0 retries forever [default: 15m]
    #[arg(long, value_name = "TIME", value_parser = values::duration, requires = "live")]
    pub retry_for: Option<Duration>,
    /// Write new checksums into an archive that was edited on purpose
    #[arg(long, conflicts_with = "live")]
    pub reseal: bool,
    /// Write what is intact of a damaged or unfinished archive into a new one in this folder
    #[arg(long, value_name = "DEST", conflicts_with_all = ["live", "reseal"])]
    pub salvage: Option<PathBuf>,
}

impl VerifyArgs {
    pub(super) fn expand(&mut self) -> Result<()> {
        // Standard input.
        if self.files == ["-"] {
            return match self.reseal {
                false => Ok(()),
                true => Err(Error::new(
                    Kind::Usage,
                    "--reseal changes a file, and standard input is none",
                )
                .with_hint("write standard input to a file first")),
            };
        }
        self.files = expand_archives(&self.files, self.from.as_deref())?;
        let names_one = self.live.as_ref().is_some_and(Option::is_some);
        if names_one && self.files.len() > 1 {
            return Err(Error::new(
                Kind::Usage,
                "several archives cannot be compared with one collection",
            )
            .with_hint("pass --live without a name, or verify one archive at a time"));
        }
        Ok(())
    }
}
