//! Describes what the lists of a JSON document leave open, so that only a guess could restore it.
//!
//! Such a file can still be opened, for its schema or for a comparison. A restore decides whether to refuse it.

use std::collections::BTreeSet;

use super::choice::{ListOwner, has_generic_name, owner_of_list};
use super::columns::Ambiguity;
use super::outline::{DocumentStructure, ObjectList};
use super::source::ForeignSource;
use super::text::ListShape;
use crate::format::Codec;
use crate::format::values::json::{list_first_names_for_message, quoted};
use crate::model::CollectionName;
use crate::printed;
use crate::storage::is_remote;

/// What the lists of a JSON document leave open about the objects of the collection `own`.
pub(super) fn ambiguities_of_lists(
    source: &ForeignSource,
    outline: &DocumentStructure,
    own: &CollectionName,
    siblings: &BTreeSet<CollectionName>,
) -> Vec<Ambiguity> {
    let is_own = |list: &&ObjectList| {
        list.findings.objects > 0 && owner_of_list(list, own, siblings) == ListOwner::Collection
    };
    let lists = Vec::from_iter(outline.lists.iter().filter(is_own));
    let file = file_for_jq(source);
    let joined = unrelated_lists(&lists, &file);
    let vectors = vectors_beside_objects(outline, &lists, &file);
    joined.into_iter().chain(vectors).collect()
}

/// Finds `lists` that would be joined, although one of them only has a name such as `documents`, and objects that do
/// not name their collection.
fn unrelated_lists(lists: &[&ObjectList], file: &str) -> Option<Ambiguity> {
    let is_anonymous = |list: &ObjectList| {
        !list.path.is_empty() && has_generic_name(list) && !list.findings.all_have_class()
    };
    let mut anonymous = Vec::from_iter(lists.iter().filter(|it| is_anonymous(it)));
    if lists.len() < 2 || anonymous.is_empty() {
        return None;
    }
    if anonymous.len() == lists.len() {
        anonymous.remove(0);
    }

    let all = names_for_message(lists.iter().map(|it| &it.path[..]));
    let others = anonymous.iter().map(|it| &it.path[..]);
    Some(Ambiguity {
        message: format!(
            "the file has several lists of objects, and does not say that they belong together: {all}"
        ),
        hint: format!(
            "to leave out {}, run `{}`, and restore `chosen.json`; \
             restore another list in the same way, with --merge if it belongs to the same collection",
            names_for_message(others.clone()),
            command_to_remove(others, file)
        ),
        concerns_only_vectors: false,
    })
}

/// Finds lists of lists of numbers, which may be the vectors of the objects in `lists`.
fn vectors_beside_objects(
    outline: &DocumentStructure,
    lists: &[&ObjectList],
    file: &str,
) -> Option<Ambiguity> {
    if outline.number_lists.is_empty() {
        return None;
    }
    let paths = outline.number_lists.iter().map(|it| &it.path[..]);
    let remove = format!(
        "if they are no vectors, run `{}`, and restore `chosen.json`",
        command_to_remove(paths.clone(), file)
    );

    let join = match (lists, &outline.number_lists[..]) {
        ([objects], [vectors])
            if objects.place.shape == ListShape::Array
                && objects.place.count == vectors.count
                && !objects.path.is_empty()
                && !objects.findings.has_vectors =>
        {
            let objects = jq_path(&objects.path);
            let vectors = jq_path(&vectors.path);
            let joined = format!("[{objects}, {vectors}] | transpose[] | .[0] + {{vector: .[1]}}");
            // Lines of JSON have no place for a schema.
            let (filter, output) = if outline.schema.is_some() {
                (
                    format!("{objects} = [{joined}] | del({vectors})"),
                    "joined.json",
                )
            } else {
                (joined, "joined.jsonl")
            };
            format!(
                "if both lists have the same order, run `jq -c {} {file} > {output}`, and restore `{output}`",
                printed::quoted(&filter)
            )
        }
        _ => "put each vector into its object, as the member `vector`".to_owned(),
    };
    Some(Ambiguity {
        message: format!(
            "the file has lists of numbers beside its objects, which may be their vectors: {}",
            names_for_message(paths)
        ),
        hint: format!("{join}; {remove}"),
        concerns_only_vectors: true,
    })
}

fn names_for_message<'a>(paths: impl Iterator<Item = &'a [String]>) -> String {
    let names = Vec::from_iter(paths.filter(|it| !it.is_empty()).map(|it| it.join(".")));
    list_first_names_for_message(names.iter())
}

/// The command that writes the `file` without the members at these `paths` to `chosen.json`.
fn command_to_remove<'a>(paths: impl Iterator<Item = &'a [String]>, file: &str) -> String {
    let filter = format!("del({})", Vec::from_iter(paths.map(jq_path)).join(", "));
    format!("jq -c {} {file} > chosen.json", printed::quoted(&filter))
}

/// The filter of `jq` for the member at `path`, such as `.data."my list"`.
fn jq_path(path: &[String]) -> String {
    let step = |name: &String| {
        let is_word = name.starts_with(|it: char| it.is_ascii_alphabetic())
            && name
                .chars()
                .all(|it| it.is_ascii_alphanumeric() || it == '_');
        if is_word {
            format!(".{name}")
        } else {
            format!(".{}", quoted(name))
        }
    };
    path.iter().map(step).collect()
}

/// The path of the file as a word for a shell. It is `FILE` if `jq` cannot read the file as it is, or if a command of the
/// hints would overwrite it.
fn file_for_jq(source: &ForeignSource) -> String {
    let is_plain =
        |name: &str| name.ends_with(".json") && !matches!(name, "chosen.json" | "joined.json");
    match source.file() {
        Some(file)
            if file.codec == Codec::None
                && is_plain(file.name())
                && !is_remote(&file.at.path()) =>
        {
            let path = file.at.path();
            let path = path.strip_prefix(".").unwrap_or(&path);
            printed::quoted(&path.display().to_string())
        }
        _ => "FILE".to_owned(),
    }
}
