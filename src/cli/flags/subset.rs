//! Flags that select a part of a collection or of an archive.

use std::path::Path;

use clap::Args;

use super::values;
use crate::cli::usage::usage_error_nothing_changed;
use crate::error::{Error, IoContext, Kind, Result};
use crate::model::{Filter, IdSet, ObjectId};
use crate::session::subset::Subset;
use crate::storage::text_lines;

/// Selects objects.
#[derive(Args, Clone, Debug, Default)]
pub struct ObjectArgs {
    /// Only objects that match this filter, such as 'year >= 2020 and not tag in ["a", "b"]'
    #[arg(long = "where", value_name = "FILTER")]
    pub filter: Option<String>,
    /// Only objects with these ids: a comma list, or @FILE with one id per line
    #[arg(long, value_name = "ID")]
    pub ids: Vec<String>,
    /// The ids, once they were read.
    #[arg(skip)]
    id_set: Option<IdSet>,
}

/// Selects objects and properties.
#[derive(Args, Clone, Debug, Default)]
pub struct SubsetArgs {
    /// Selects objects.
    #[command(flatten)]
    pub objects: ObjectArgs,
    /// Only these properties: a comma list, or @FILE
    #[arg(long = "property", value_name = "NAME")]
    pub properties: Vec<String>,
}

/// Selects tenants, objects, properties and vectors.
#[derive(Args, Clone, Debug)]
#[command(next_help_heading = "Selection")]
pub(crate) struct SelectionFlags {
    /// Only these tenants: a comma list, a glob, or @FILE
    #[arg(long = "tenant", value_name = "TENANT")]
    pub tenants: Vec<String>,
    #[command(flatten)]
    pub subset: SubsetArgs,
    /// Leave the vectors out
    #[arg(long)]
    pub skip_vectors: bool,
}

impl SelectionFlags {
    pub(super) fn expand_lists_and_check(&mut self, collections: Option<usize>) -> Result<()> {
        self.tenants = values::expand_tenants(&self.tenants)?;
        self.subset.expand_lists_and_check(collections)
    }
}

impl ObjectArgs {
    /// Checks the filter and reads the ids. `collections` is the number of collections or archives, if it is known.
    pub(super) fn expand_lists_and_check(&mut self, collections: Option<usize>) -> Result<()> {
        if let Some(filter) = &self.filter {
            Filter::check(filter).map_err(|error| error.within("--where"))?;
        }
        if self.ids.is_empty() {
            return Ok(());
        }
        if collections.is_some_and(|count| count > 1) {
            return Err(usage_error_nothing_changed(
                "--ids selects objects of one collection, not of several",
            )
            .with_hint("run the command once for each collection"));
        }
        let mut ids = Vec::new();
        for value in &self.ids {
            match value.strip_prefix('@') {
                Some(file) => read_ids(file, &mut ids)?,
                None => {
                    let words = value.split(',').map(str::trim);
                    for word in words.filter(|word| !word.is_empty()) {
                        ids.push(parse_object_id(word).map_err(|error| error.within("--ids"))?);
                    }
                }
            }
        }
        if ids.is_empty() {
            return Err(values::empty_list_error("--ids").with_kept("nothing was changed"));
        }
        self.id_set = Some(IdSet::of(ids));
        Ok(())
    }

    /// What the flags select.
    pub fn subset(&self) -> Subset {
        Subset {
            filter: self.filter.clone(),
            ids: self.id_set.clone(),
            ..Subset::default()
        }
    }
}

impl SubsetArgs {
    /// Like [`ObjectArgs::expand_lists_and_check`], and expands the list of properties.
    pub(super) fn expand_lists_and_check(&mut self, collections: Option<usize>) -> Result<()> {
        let is_given = !self.properties.is_empty();
        self.properties = values::expand_list(&self.properties)?;
        if is_given && self.properties.is_empty() {
            return Err(values::empty_list_error("--property").with_kept("nothing was changed"));
        }
        self.objects.expand_lists_and_check(collections)
    }

    /// What the flags select.
    pub fn subset(&self) -> Subset {
        Subset {
            properties: self.properties.clone(),
            ..self.objects.subset()
        }
    }
}

/// Reads ids line by line, because there may be millions; `#` starts a comment.
fn read_ids(file: &str, ids: &mut Vec<ObjectId>) -> Result<()> {
    let read = || format!("cannot read the list `{file}`");
    let usage = |error: Error| error.with_kind(Kind::Usage);
    let lines = text_lines(Path::new(file)).doing(read).map_err(usage)?;
    for (number, line) in (1..).zip(lines) {
        let line = line.doing(read).map_err(usage)?;
        let word = line.split('#').next().unwrap_or_default().trim();
        if !word.is_empty() {
            let place = format!("line {number} of `{file}`");
            ids.push(parse_object_id(word).map_err(|error| error.within(place))?);
        }
    }
    Ok(())
}

fn parse_object_id(word: &str) -> Result<ObjectId> {
    ObjectId::parse(word).map_err(|error| {
        error
            .with_kind(Kind::Usage)
            .with_kept("nothing was changed")
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn expanded(ids: &[&str]) -> Result<Option<IdSet>> {
        let mut args = ObjectArgs {
            ids: ids.iter().map(|id| (*id).to_owned()).collect(),
            ..ObjectArgs::default()
        };
        args.expand_lists_and_check(Some(1))
            .map(|()| args.subset().ids)
    }

    #[test]
    fn ids_come_from_lists_and_files() {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("ids");
        let one = "00000000-0000-0000-0000-00000000000A";
        std::fs::write(&file, format!("# all\n\n{one} # the first\n")).unwrap();
        let list = format!("@{}", file.display());
        let other = "00000000-0000-0000-0000-00000000000b, 0000000000000000000000000000000a";
        let ids = expanded(&[&list, other]).unwrap().unwrap();
        assert_eq!((ids.len(), ids.has(ObjectId::from_u128(10))), (2, true));
        std::fs::write(&file, format!("{one}\nx\n")).unwrap();
        let message = format!("line 2 of `{}`: `x` is not a UUID", file.display());
        assert_eq!(expanded(&[&list]).unwrap_err().message(), message);
        std::fs::write(&file, "# none\n").unwrap();
        for wrong in [list.as_str(), "@/nonexistent", "x", ","] {
            let error = expanded(&[wrong]).unwrap_err();
            assert_eq!(error.kind(), Kind::Usage, "{wrong}: {error}");
        }
    }
}
