//! What an archive shows beyond its entry, and how other programs read it.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::sync::Arc;

use crate::archive::{Archive, FeatureOutline};
use crate::catalog::{archive_exists, deletion_mark_name};
use crate::error::Result;
use crate::inventory::tenants::left_out_tenant_names;
use crate::storage::{self, Storage, hurried};

const PARTS: &str = "objects.parquet";

/// The details of an archive of version 2.0 that can be read without its encryption key.
#[derive(Default)]
pub(crate) struct Details {
    pub outline: FeatureOutline,
    /// The DuckDB query for all objects of a Parquet archive that is not encrypted.
    pub query: Option<String>,
}

/// The aliases and the tenants that an archive records.
pub(crate) struct AliasesAndTenants {
    pub aliases: Vec<String>,
    /// Each tenant with the number of its objects; `None` if the backup has left it out.
    pub tenants: BTreeMap<String, Option<u64>>,
}

/// The storage that holds the archive at `path`, and the name of the archive in it.
fn storage_and_name(path: &Path) -> Result<(Arc<dyn Storage>, String)> {
    let storage = storage::open(path.parent().unwrap_or(Path::new("")), &hurried())?;
    let name = path.file_name().unwrap_or_default().to_string_lossy();
    Ok((storage, name.into_owned()))
}

fn open_own_archive(path: &Path) -> Result<Option<Archive>> {
    let (storage, name) = storage_and_name(path)?;
    Archive::find_ours(&storage, &name)
}

/// True if `path` is certainly what a prune has left of an archive, for a later prune to remove.
pub(crate) fn is_pruned_archive(path: &Path) -> bool {
    let look = || -> Result<bool> {
        let (storage, name) = storage_and_name(path)?;
        Ok(storage.exists(&deletion_mark_name(&name))? && !archive_exists(&*storage, &name)?)
    };
    look().unwrap_or(false)
}

/// Reads the aliases and the tenants of the archive at `path`. An encrypted archive needs its key.
pub(crate) fn read_aliases_and_tenants(path: &Path) -> Result<AliasesAndTenants> {
    let (storage, name) = storage_and_name(path)?;
    let archive = Archive::open_in(storage, &name)?;
    let entries = archive
        .trailer()
        .into_iter()
        .flat_map(|it| &it.integrity.tenants);
    let counts = BTreeMap::from_iter(entries.map(|it| (it.tenant.as_str(), it.count)));
    let left_out = BTreeSet::from_iter(left_out_tenant_names(&archive));
    let listed = archive.tenants().iter().map(|it| it.name.as_str());
    let tenants = listed.chain(left_out.iter().copied()).map(|name| {
        let count = counts.get(name).copied().unwrap_or(0);
        (name.to_owned(), (!left_out.contains(name)).then_some(count))
    });
    let tenants = tenants.collect();
    Ok(AliasesAndTenants {
        aliases: archive.aliases().to_vec(),
        tenants,
    })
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
