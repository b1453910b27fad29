//! What an archive of version 2.0 shows beyond its entry, and how other programs read it.

use std::path::Path;

use crate::archive::{Archive, FeatureOutline};
use crate::error::Result;
use crate::storage::{self, hurried};

const PARTS: &str = "objects.parquet";

/// The details of an archive of version 2.0 that can be read without its encryption key.
#[derive(Default)]
pub(crate) struct Details {
    pub outline: FeatureOutline,
    /// The DuckDB query for all objects of a Parquet archive that is not encrypted.
    pub query: Option<String>,
}

fn open_own_archive(path: &Path) -> Result<Option<Archive>> {
    let storage = storage::open(path.parent().unwrap_or(Path::new("")), &hurried())?;
    Archive::find_ours(
        &storage,
        &path.file_name().unwrap_or_default().to_string_lossy(),
    )
}

/// Opens the archive at `path` and returns its outline: the features and files that it shows without a key.
pub(crate) fn read_archive_outline(path: &Path) -> Result<FeatureOutline> {
    Ok(open_own_archive(path)?
        .map(|it| it.feature_summary())
        .unwrap_or_default())
}

/// Opens the archive at `path` and returns its outline and its DuckDB query. A differential without its base has no
/// query.
pub(crate) fn read_archive_details(path: &Path) -> Result<Details> {
    let Some(archive) = open_own_archive(path)?.filter(|it| it.locked_archive().is_some()) else {
        return Ok(Details::default());
    };
    let is_table = archive.header().options.format == "parquet" && !archive.is_encrypted();
    let base = is_table.then(|| archive.open_base_archive().ok()).flatten();
    Ok(Details {
        outline: archive.feature_summary(),
        query: base.map(|base| duckdb_query(&archive, base.as_ref())),
    })
}

fn duckdb_query(archive: &Archive, base: Option<&Archive>) -> String {
    let own = format!("read_parquet({})", sql_file_list(archive, PARTS, "parquet"));
    let Some(base) = base else {
        return format!("SELECT * FROM {own}");
    };
    let base = sql_file_list(base, PARTS, "parquet");
    let deleted = sql_file_list(archive, "deleted", "csv");
    let key = "concat_ws('/', id, tenant)";
    format!(
        "SELECT * FROM read_parquet({base}) WHERE {key} NOT IN (SELECT {key} FROM {own} UNION ALL \
         SELECT key FROM read_csv({deleted}, header = true, all_varchar = true)) UNION ALL BY NAME SELECT * FROM {own}"
    )
}

/// An SQL expression for the files of the archive's subfolder: a pattern, or a list if the folder also has files that
/// do not belong to the archive.
fn sql_file_list(archive: &Archive, folder: &str, extension: &str) -> String {
    let text = |file: &str| {
        let path = archive.path().join(file).display().to_string();
        format!("'{}'", path.replace('\'', "''"))
    };
    let Some(envelope) = archive.locked_archive().filter(|it| it.has_strays) else {
        return text(&format!("{folder}/*.{extension}"));
    };
    let paths = envelope.files().iter().map(|file| file.path.as_str());
    let paths = paths.filter(|path| path.split('/').next() == Some(folder));
    format!("[{}]", paths.map(text).collect::<Vec<_>>().join(", "))
}
