//! `col restore`.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use clap::Args;
use jiff::Timestamp;

use super::backups::destination;
use super::job::{JobFlags, ResumeArgs};
use super::keys::EncryptFlags;
use super::machines::PartitionFlags;
use super::receiver::{RolesAndUsersFlags, SchemaChangeFlags, WriteFlags};
use super::subset::SelectionFlags;
use super::values;
use crate::archive::{ColumnMappingOptions, VectorType};
use crate::cli::usage::usage_error_nothing_changed;
use crate::error::{Error, Kind, Result};
use crate::model::CollectionName;
use crate::printed;
use crate::storage::Destination;

/// The arguments that conflict with `--retry-rejects`, because the earlier job has these settings.
const RETRY_REJECTS_CONFLICTS: &str = "files names name_suffix skip_data merge on_conflict force schema schema_patch vectorizer \
    replication_factor shards tenants filter ids properties skip_vectors revectorize skip_references \
    verify from all latest flat derive_ids tenant_for_all coerce_dates id_column vector_column run at \
    exclude cluster_label use_archive with_access partition column properties_from vector_type \
    replace backup_to switch_alias";

/// The default folder for archives.
pub(crate) const DEFAULT_ARCHIVE_FOLDER: &str = "./backups";

/// Restore collections from archives
///
/// Each archive is checked before anything is written. Objects that the server rejects are listed in rejects.jsonl with
/// the reason, and the exit code is 3. If exactly one restore is unfinished for this server,
/// `col restore --resume` continues it.
#[derive(Args, Clone, Debug)]
#[command(after_help = "Examples:\n  \
    elysiactl col restore --from ./backups --all --verify --resume\n  \
    elysiactl col restore --from ./backups --latest Article --verify --resume\n  \
    elysiactl col restore --from ./backups --all --at 3d --with-access\n  \
    elysiactl col restore --latest Article --merge --on-conflict skip\n  \
    elysiactl col restore ./backups/Article_full_20260201_103000.json --name ArticleCopy")]
#[command(mut_arg("vectorizer", |it| it.conflicts_with("revectorize")))]
pub(crate) struct RestoreArgs {
    /// Archives: paths, a glob, or @FILE; with --from also ids, `latest` or `latest:COLLECTION`; `-` is standard input.
    /// With --latest, --run or --at: collections
    #[arg(value_name = "FILE", required_unless_present_any = ["all", "latest", "run", "at", "retry_rejects", "resume"])]
    pub files: Vec<String>,
    /// Print the plan and change nothing
    #[arg(long)]
    pub dry_run: bool,
    /// Do not ask for confirmation; protected collections are still refused
    #[arg(long)]
    pub force: bool,
    /// Afterwards compare the collection with the archive
    #[arg(long)]
    pub verify: bool,
    #[command(flatten)]
    pub choice: ArchiveChoiceFlags,
    #[command(flatten)]
    pub selection: SelectionFlags,
    /// Restore the schema only
    #[arg(long, conflicts_with_all = ["filter", "ids"])]
    pub skip_data: bool,
    /// Leave out the cross-references and the properties that hold them
    #[arg(long)]
    pub skip_references: bool,
    #[command(flatten)]
    pub keys: EncryptFlags,
    #[command(flatten)]
    pub write: WriteFlags,
    /// Make the existing collection, or the tenants named, equal to the archive: write what differs, then delete what the
    /// archive lacks
    #[arg(long, conflicts_with = "partition")]
    pub replace: bool,
    /// With --replace: back up the collection into this folder first
    #[arg(long, value_name = "DEST")]
    pub backup_to: Option<String>,
    /// Never replace or delete anything at --backup-to; for Object Lock, and for credentials that cannot delete
    #[arg(long)]
    pub append_only: bool,
    /// Point this alias to the new collection once it is searchable. With several collections: ALIAS=OLD, repeatable
    #[arg(long, value_name = "ALIAS", conflicts_with_all = ["partition", "no_wait_for_index"])]
    pub switch_alias: Vec<String>,
    /// Name of the new collection [default: as archived]; OLD=NEW for one of several, repeatable
    #[arg(long = "name", value_name = "NEW")]
    pub names: Vec<String>,
    /// Append this to the name of every collection
    #[arg(long, value_name = "S", conflicts_with = "names")]
    pub name_suffix: Option<String>,
    /// Retry only the objects that were rejected in this finished restore, with the same archive and collection
    #[arg(long, value_name = "JOB", conflicts_with_all = RETRY_REJECTS_CONFLICTS.split(' '))]
    pub retry_rejects: Option<String>,
    #[command(flatten)]
    pub definition: SchemaChangeFlags,
    /// Create the collection from this schema file, whether or not the archive has a schema
    #[arg(long, value_name = "FILE")]
    pub schema: Option<PathBuf>,
    #[command(flatten)]
    pub foreign: ForeignArgs,
    /// Read the column FROM as the property or vector TO, or as id or tenant; FROM= leaves it out
    #[arg(long, value_name = "FROM=TO")]
    pub column: Vec<String>,
    /// JSON field that holds the properties, such as payload, metadata or _source [default: properties]
    #[arg(long, value_name = "MEMBER")]
    pub properties_from: Option<String>,
    /// The type of the numbers in vectors that are stored as bytes; Parquet and the base64 of other programs need it
    #[arg(long, value_name = "TYPE", value_parser = ["f16", "bf16", "f32", "f64", "i8"])]
    pub vector_type: Option<String>,
    #[command(flatten)]
    pub access: RolesAndUsersFlags,
    #[command(flatten)]
    pub resume: ResumeArgs,
    #[command(flatten)]
    pub partition: PartitionFlags,
    #[command(flatten)]
    pub job: JobFlags,
}

/// The flags with which a restore chooses its archives at a destination.
#[derive(Args, Clone, Debug)]
#[command(next_help_heading = "Selection")]
pub(crate) struct ArchiveChoiceFlags {
    /// Find the archives in this folder, or at an address such as s3://BUCKET/FOLDER [default: ./backups]
    #[arg(long, value_name = "DEST")]
    pub from: Option<String>,
    /// Restore the last saved state of a whole server
    ///
    /// This includes aliases, but no collection that a later backup found deleted. An existing empty collection is filled.
    #[arg(long, conflicts_with_all = ["files", "latest", "run"])]
    pub all: bool,
    /// Restore the last complete archive of each collection
    #[arg(long)]
    pub latest: bool,
    /// Take exactly the archives of this run: an id from `backups ls --runs`, or `latest`
    #[arg(long, value_name = "ID", conflicts_with_all = ["latest", "at"])]
    pub run: Option<String>,
    /// Use the last backup run before this time: "2026-02-01 10:30" (UTC), or 3d for three days ago. With --all, use each collection's last archive before it
    #[arg(long, value_name = "TIME", value_parser = values::parse_time_or_age, conflicts_with = "latest")]
    pub at: Option<Timestamp>,
    /// Use this archive instead of the one chosen for its collection: a path or an id; repeatable
    #[arg(long, value_name = "FILE")]
    pub use_archive: Vec<String>,
    /// Leave out these collections: names, a comma list, a glob, or @FILE
    #[arg(long, value_name = "COLLECTION")]
    pub exclude: Vec<String>,
    /// Only archives of the cluster with this label or address
    #[arg(long, value_name = "LABEL")]
    pub cluster_label: Option<String>,
}

impl ArchiveChoiceFlags {
    /// True if the command names collections, and not archives.
    pub fn selects_by_collection_name(&self) -> bool {
        self.all || self.latest || self.run.is_some() || self.at.is_some()
    }
}

/// The flags that say how to read a file that another program has written, such as which column has the ids.
#[derive(Args, Clone, Debug, Default)]
#[command(next_help_heading = "Files of other programs")]
pub struct ForeignArgs {
    /// Treat the top-level fields of an object as its properties, except for its id, tenant and vectors
    #[arg(long)]
    pub flat: bool,
    /// Turn ids that are not UUIDs into UUIDs, as the clients of Weaviate do
    #[arg(long)]
    pub derive_ids: bool,
    /// Put objects without a tenant into this tenant; with a single --tenant, restore the selected tenant under this name
    #[arg(long, value_name = "TENANT", help_heading = "Target")]
    pub tenant_for_all: Option<String>,
    /// Add the missing time or zone to dates: 2024-01-01 becomes 2024-01-01T00:00:00Z
    #[arg(long)]
    pub coerce_dates: bool,
    /// JSON field or column with the ids [default: id or uuid]
    #[arg(long, value_name = "NAME")]
    pub id_column: Option<String>,
    /// JSON field or column with the vectors [default: vector]
    #[arg(long, value_name = "NAME")]
    pub vector_column: Option<String>,
}

impl RestoreArgs {
    /// True if the command names no archives, no collections and no job for `--retry-rejects`, as with `--resume`
    /// alone.
    pub fn has_no_archive_selection(&self) -> bool {
        self.files.is_empty()
            && !self.choice.selects_by_collection_name()
            && self.retry_rejects.is_none()
    }

    pub(super) fn expand_lists_and_check(&mut self) -> Result<()> {
        if self.retry_rejects.is_some() || self.has_no_archive_selection() {
            return Ok(());
        }
        if self.choice.selects_by_collection_name() {
            self.choice
                .from
                .get_or_insert_with(|| DEFAULT_ARCHIVE_FOLDER.to_owned());
        }
        fill_in_default_archive_folder(&mut self.choice.from, &self.files);
        self.files = if self.choice.selects_by_collection_name() {
            values::expand_some(&self.files, "collections")?
        } else if self.files == ["-"] {
            // Standard input.
            self.files.clone()
        } else {
            expand_archives(&self.files, self.choice.from.as_deref())?
        };
        self.names = values::expand_list(&self.names)?;
        self.switch_alias = values::expand_list(&self.switch_alias)?;
        self.selection
            .expand_lists_and_check(Some(self.files.len()))?;
        if self.choice.selects_by_collection_name() {
            // Their number is not known yet.
            Ok(())
        } else {
            self.check_names(self.files.len())
        }
    }

    /// True if the collections must be restored together or not at all, as with `--replace` and `--switch-alias`.
    fn is_all_or_nothing(&self) -> bool {
        self.replace || !self.switch_alias.is_empty()
    }

    /// True if the restore may change what applications see of an existing collection.
    pub fn may_change_existing_collection(&self) -> bool {
        self.write.merge || self.is_all_or_nothing()
    }

    /// Refuses values of `--name` that do not fit the number of archives. Also refuses `--verify` with `--merge` and
    /// `--skip-references`, because that comparison must fail.
    pub fn check_names(&self, archives: usize) -> Result<()> {
        refuse_verify_with_kept_references(self.write.merge && self.skip_references, self.verify)?;
        check_renames(&self.names, archives).map_err(|error| {
            let are_files = self.choice.from.is_none() && self.names.len() == 1;
            if are_files
                && !self
                    .files
                    .iter()
                    .any(|it| it.contains("_full_") || it.contains("_diff_"))
            {
                return error.with_further_hint(&printed::hint_to_join_files(
                    &printed::shell_words(&self.files),
                ));
            }
            if are_files {
                return error.with_further_hint(
                    "of several backups of one collection, name one, or use --latest <NAME>",
                );
            }
            error
        })
    }

    pub fn columns(&self) -> Result<ColumnMappingOptions> {
        let mut renames = std::collections::BTreeMap::new();
        for pair in &self.column {
            let wrong = |what: &str| Error::new(Kind::Usage, format!("--column: `{pair}` {what}"));
            let (from, to) = pair
                .rsplit_once('=')
                .ok_or_else(|| wrong("is not FROM=TO"))?;
            if renames
                .insert(from.to_owned(), to.trim().to_owned())
                .is_some()
            {
                return Err(wrong("names a column for the second time"));
            }
        }
        let vector_type = self.vector_type.as_deref().map(|name| match name {
            "f16" => VectorType::F16,
            "bf16" => VectorType::Bf16,
            "f64" => VectorType::F64,
            "i8" => VectorType::I8,
            _ => VectorType::F32,
        });
        Ok(ColumnMappingOptions {
            renames,
            properties_from: self.properties_from.clone(),
            vector_type,
            siblings: BTreeSet::new(),
        })
    }
}

/// The new names: `(None, NEW)` for a single archive, `(Some(OLD), NEW)` for each of several archives.
pub(crate) fn parse_renames(names: &[String]) -> Vec<(Option<String>, String)> {
    let pair = |name: &String| match name.split_once('=') {
        Some((old, new)) => (Some(old.trim().to_owned()), new.trim().to_owned()),
        None => (None, name.clone()),
    };
    names.iter().map(pair).collect()
}

pub(crate) fn refuse_verify_with_kept_references(
    keeps_references: bool,
    verify: bool,
) -> Result<()> {
    if keeps_references && verify {
        return Err(usage_error_nothing_changed("--verify cannot be used with --merge and --skip-references: existing objects keep their references")
        .with_hint("run the command without --verify"));
    }
    Ok(())
}

/// Refuses a single new name for several archives, and a collection that is renamed twice.
pub(crate) fn check_renames(names: &[String], archives: usize) -> Result<()> {
    let mut seen = BTreeSet::new();
    for old in parse_renames(names).into_iter().filter_map(|(old, _)| old) {
        if !seen.insert(CollectionName::parse(&old)?) {
            return Err(Error::new(
                Kind::Usage,
                format!("--name renames `{old}` twice"),
            ));
        }
    }
    if parse_renames(names).iter().any(|(old, _)| old.is_none())
        && (archives != 1 || names.len() > 1)
    {
        return Err(Error::new(
            Kind::Usage,
            "one new name cannot be given to several archives or collections",
        )
        .with_hint(
            "for several collections, write --name OLD=NEW for each of them, or --name-suffix <S>",
        ));
    }
    Ok(())
}

/// Expands the archive arguments of a command into paths. With `from`, ids and names are kept as they are, and resolved
/// later.
pub(super) fn expand_archives(typed: &[String], from: Option<&str>) -> Result<Vec<String>> {
    let Some(from) = from else {
        let files = values::expand_files(typed)?;
        if files.is_empty() && !typed.is_empty() {
            return Err(values::empty_list_error("archives"));
        }
        return files.iter().map(|file| parse_archive_path(file)).collect();
    };
    destination(from)?;
    let mut files = Vec::new();
    for word in values::expand_some(typed, "archives")? {
        if is_path(&word) {
            files.extend(expand_archives(&[word], None)?)
        } else {
            files.push(word)
        }
    }
    Ok(files)
}

/// True for `latest` and `latest:COLLECTION`.
pub(crate) fn is_latest(word: &str) -> bool {
    word.split(':').next() == Some("latest")
}

/// Sets a missing `--from` to `./backups` if all `words` can only name archives at a destination, and not files.
pub(super) fn fill_in_default_archive_folder(from: &mut Option<String>, words: &[String]) {
    if words.iter().all(|it| may_name_default_folder_archive(it)) {
        from.get_or_insert_with(|| DEFAULT_ARCHIVE_FOLDER.to_owned());
    }
}

/// True if `word` is an id, `latest` or the name of a file in `./backups`, and is neither a path nor an existing file.
fn may_name_default_folder_archive(word: &str) -> bool {
    let is_id = word.chars().all(|it| matches!(it, '0'..='9' | 'a'..='f'));
    let is_archive =
        is_id || is_latest(word) || Path::new(DEFAULT_ARCHIVE_FOLDER).join(word).exists();
    is_archive && !is_path(word) && !Path::new(word).exists()
}

/// True for a path, false for an id or a name at a destination.
pub fn is_path(word: &str) -> bool {
    word.contains('/') || word.starts_with("file:")
}

/// The folder and the name of the archive that `word` names by its path; `None` for an id, or a name at `from`.
pub(crate) fn split_archive_path(word: &str, from: &str) -> Result<Option<(PathBuf, String)>> {
    let is_here = from == DEFAULT_ARCHIVE_FOLDER
        && word.contains(['.', '_'])
        && Path::new(word).exists()
        && !Path::new(from).join(word).exists();
    if !is_path(word) && !is_here {
        return Ok(None);
    }
    let path = Destination::parse(word)?.path().to_owned();
    let folder = path.parent().filter(|it| !it.as_os_str().is_empty());
    let folder = folder.unwrap_or(Path::new(".")).to_owned();
    Ok(path
        .file_name()
        .map(|name| (folder, name.display().to_string())))
}

/// Parses the typed path or address of one archive.
fn parse_archive_path(typed: &str) -> Result<String> {
    let parsed = Destination::parse(typed)?;
    Ok(parsed.path().display().to_string())
}
