//! Describes what a restore would have to leave out of a JSON document or a folder, or to guess about it.
//!
//! Such a file can still be opened, for its schema or for a comparison. A restore decides whether to refuse it.

use std::collections::BTreeSet;

use super::choice::{ListOwner, has_generic_name, owner_of_list};
use super::columns::{Ambiguity, ColumnPlan};
use super::files::InputFile;
use super::hinted_files::{ANY_FILE, JOINED_DOCUMENT, JOINED_LINES};
use super::outline::{DocumentStructure, NumberLists, ObjectList};
use super::source::ForeignSource;
use super::text::ListShape;
use super::unused_members::{MAX_SMALL_MEMBER_BYTES, Member};
use crate::format::values::json::{list_first_names_for_message, quoted};
use crate::model::CollectionName;
use crate::printed;

/// The maximum number of flags in a hint. The next refusal names the others.
const MAX_FLAGS_IN_HINT: usize = 30;

/// Adds to the `plan` what a JSON document has beside the objects of the collection `own`: an ambiguity for members that
/// need a flag, and a note for the others. The used lists of the `outline` must be marked.
pub(super) fn add_findings_of_document(
    plan: &mut ColumnPlan,
    source: &ForeignSource,
    outline: &DocumentStructure,
    own: &CollectionName,
    siblings: &BTreeSet<CollectionName>,
) {
    let is_own = |list: &&ObjectList| {
        list.findings.objects > 0 && owner_of_list(list, own, siblings) == ListOwner::Collection
    };
    let document = Document {
        outline,
        lists: Vec::from_iter(outline.lists.iter().filter(is_own)),
        file: source
            .file()
            .map_or_else(|| ANY_FILE.to_owned(), InputFile::word_for_shell),
    };
    let unused = outline.members.unused().into_iter();
    let (refused, small): (Vec<&Member>, Vec<&Member>) =
        unused.partition(|it| it.is_large() || document.vectors_in(it).is_some());

    plan.ambiguities.extend(document.unrelated_lists());
    plan.ambiguities.extend(document.unused_members(&refused));
    if !small.is_empty() {
        plan.left_out_note = Some(format!(
            "small members beside the objects are left out: {}",
            names_for_message(&small)
        ));
    }
}

/// Describes the files of a folder that hold arrays; `None` if there are none.
pub(super) fn unread_arrays(files: &[String]) -> Option<Ambiguity> {
    (!files.is_empty()).then(|| Ambiguity {
        message: format!(
            "the folder has arrays beside its tables, which would not be restored: {}",
            list_first_names_for_message(files.iter())
        ),
        hint: format!(
            "if they are vectors, put them into the tables, as the column `vector`; to leave them out, pass {}",
            flags_to_drop(files.iter().cloned())
        ),
        concerns_only_vectors: false,
    })
}

/// A JSON document, with the lists that hold the objects of the chosen collection.
struct Document<'a> {
    outline: &'a DocumentStructure,
    lists: Vec<&'a ObjectList>,
    /// The path of the file, as a word for a shell.
    file: String,
}

impl Document<'_> {
    /// Finds lists that would be joined, although one of them only has a name such as `documents`, and objects that do
    /// not name their collection.
    fn unrelated_lists(&self) -> Option<Ambiguity> {
        let is_anonymous = |list: &&&ObjectList| {
            !list.path.is_empty() && has_generic_name(list) && !list.findings.all_have_class()
        };
        let anonymous = self.lists.iter().find(is_anonymous)?;
        if self.lists.len() < 2 {
            return None;
        }

        let holder = |list: &&ObjectList| self.outline.members.holding(list.place.start);
        let members = Vec::from_iter(self.lists.iter().filter_map(holder));
        let flags = members.iter().take(MAX_FLAGS_IN_HINT);
        let flags = Vec::from_iter(flags.map(|it| flags_to_drop([it.name_in_flag()])));
        let mut hint = format!("leave out all but one, with {}", flags.join(" or "));
        let others = self.lists.iter().copied();
        let others = Vec::from_iter(others.filter(|it| it.place.start != anonymous.place.start));
        if let Some(join) = self.step_to_append(anonymous, &others) {
            hint += &format!("; if all are objects of one collection, {join}");
        }
        Some(Ambiguity {
            message: format!(
                "the file has several lists of objects, and does not say that they belong together: {}",
                names_for_message(&members)
            ),
            hint,
            concerns_only_vectors: false,
        })
    }

    /// Describes the unused `members` that need a flag; `None` if there are none.
    fn unused_members(&self, members: &[&Member]) -> Option<Ambiguity> {
        let join = match members {
            [] => return None,
            [member] => self.hint_to_join(member),
            _ => None,
        };
        let join = join.unwrap_or_else(|| {
            "to restore such data, put them into the objects, a vector as the member `vector`"
                .to_owned()
        });
        Some(Ambiguity {
            message: format!(
                "the file has data beside its objects, which would not be restored: {}",
                names_for_message(members)
            ),
            hint: format!(
                "{join}; to leave the data out, pass {}",
                flags_to_drop(members.iter().map(|it| it.name_in_flag()))
            ),
            concerns_only_vectors: members.iter().all(|it| self.is_small_without_vectors(it)),
        })
    }

    /// True if `member` would need no flag without its lists of vectors, and its maps with a vector for each object. A map
    /// of another length may hold columns.
    fn is_small_without_vectors(&self, member: &Member) -> bool {
        let size = |found: &NumberLists| {
            if found.path.starts_with(&member.path) {
                found.bytes
            } else {
                0
            }
        };
        let in_lists: u64 = self.outline.number_lists.iter().map(size).sum();
        let count = self.object_count();
        let maps = self.outline.pure_number_maps.iter();
        let in_maps: u64 = maps.filter(|it| it.count == count).map(size).sum();
        // A map of multi-vectors is in both sums.
        member.bytes.saturating_sub(in_lists.max(in_maps)) <= MAX_SMALL_MEMBER_BYTES
    }

    fn object_count(&self) -> u64 {
        self.lists.iter().map(|it| it.place.count).sum()
    }

    /// The path of a list in `member` that has a list of numbers for each object. Vectors of a few objects can be as small
    /// as a header, so such a member needs a flag at any size.
    fn vectors_in(&self, member: &Member) -> Option<&[String]> {
        let count = self.object_count();
        let mut lists = self.outline.number_lists.iter();
        let found = lists.find(|it| it.count == count && it.path.starts_with(&member.path))?;
        Some(&found.path)
    }

    /// The hint with a command that joins `member` with the objects, if it has one of the usual shapes.
    fn hint_to_join(&self, member: &Member) -> Option<String> {
        let [list] = self.lists[..] else {
            return None;
        };
        if let Some(second) = self.outline.lists.iter().find(|it| it.path == member.path) {
            let join = self.step_to_append(list, &[second])?;
            return Some(format!(
                "if they are more objects of the collection, {join}"
            ));
        }
        if !is_named_array(list) || list.findings.has_vectors {
            return None;
        }

        let objects = jq_path(&list.path);
        if let Some(path) = self.vectors_in(member) {
            let vectors = jq_path(path);
            let joined = format!("[{objects}, {vectors}] | transpose[] | .[0] + {{vector: .[1]}}");
            // Lines of JSON have no place for a schema.
            let join = if self.outline.schema.is_some() {
                let filter = format!("{objects} = [{joined}] | del({vectors})");
                self.step_with_jq(&filter, JOINED_DOCUMENT)
            } else {
                self.step_with_jq(&joined, JOINED_LINES)
            };
            return Some(format!(
                "if they are the vectors, in the order of the objects, {join}"
            ));
        }

        let has_ids = list.findings.columns.names().any(|name| name == "id");
        (has_ids && self.outline.number_maps.contains(&member.path)).then(|| {
            let vectors = jq_path(&member.path);
            let filter = format!(
                "{vectors} as $all | del({vectors}) | {objects}[] |= . + {{vector: ($all[.id | tostring] // error(\"an id has no vector\"))}}"
            );
            let join = self.step_with_jq(&filter, JOINED_DOCUMENT);
            format!("if they are the vectors by id, {join}")
        })
    }

    /// The step that moves the objects of the `others` into `list`; `None` unless all are arrays.
    fn step_to_append(&self, list: &ObjectList, others: &[&ObjectList]) -> Option<String> {
        if !is_named_array(list) || !others.iter().all(|it| is_named_array(it)) {
            return None;
        }
        let others = Vec::from_iter(others.iter().map(|it| jq_path(&it.path)));
        let filter = format!(
            "{} += {} | del({})",
            jq_path(&list.path),
            others.join(" + "),
            others.join(", ")
        );
        Some(self.step_with_jq(&filter, JOINED_DOCUMENT))
    }

    fn step_with_jq(&self, filter: &str, output: &str) -> String {
        format!(
            "run `jq -c {} {} > {output}`, and restore `{output}`",
            printed::quoted(filter),
            self.file
        )
    }
}

fn is_named_array(list: &ObjectList) -> bool {
    list.place.shape == ListShape::Array && !list.path.is_empty()
}

fn names_for_message(members: &[&Member]) -> String {
    let names = Vec::from_iter(members.iter().map(|it| it.name()));
    list_first_names_for_message(names.iter())
}

/// The flags that drop the members or files with these names.
fn flags_to_drop(names: impl IntoIterator<Item = String>) -> String {
    let names = names.into_iter().take(MAX_FLAGS_IN_HINT);
    let flags = names.map(|name| format!("--column {}=", printed::quoted(&name)));
    Vec::from_iter(flags).join(" ")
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
