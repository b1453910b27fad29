//! Chooses the collection to read from a file of another program, by the file's content and the user's flags.

use std::collections::BTreeSet;

use super::outline::{DocumentStructure, ObjectList};
use super::source::{ForeignSource, SourceKind};
use super::text::OBJECT_LIST_NAMES;
use super::{Reading, file_names};
use crate::error::{Error, Kind, Remedy, Result};
use crate::format::values::json::{list_first_names_for_message, short_excerpt};
use crate::model::{CollectionName, Definition};

/// The collection that was chosen for a file of another program.
pub(super) struct ChosenCollection {
    pub definition: Definition,
    /// True if the file has no definition: the chosen definition is the user's, or has nothing but the name.
    pub lacks_definition: bool,
    /// How the definition of an old server was translated.
    pub notes: Vec<String>,
}

/// The collection to which the objects of a list belong.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum ListOwner {
    /// The objects belong to the chosen collection, unless they name another one.
    Collection,
    /// Only the `class` of the objects names the chosen collection. If that collection also has a list of its own, they
    /// may be deleted or failed objects.
    ByClass,
    /// The objects belong to other collections that are restored from the same file.
    Sibling,
    /// The objects belong to another collection.
    Other(String),
    /// The file does not show to which collection the objects belong.
    Unknown,
}

impl ChosenCollection {
    /// Finds the collection; refuses a file that leaves several or none to choose from.
    pub fn of(outline: &DocumentStructure, reading: &Reading, has_siblings: bool) -> Result<Self> {
        let mut named = named_collections(outline);
        if has_siblings {
            // The first pass has left out their objects, and this one may have none.
            named = reading.collections.iter().cloned().collect();
        }
        match definitions_in(outline)? {
            all if all.is_empty() => choose_without_definition(outline, reading, &named),
            all => {
                let (definition, notes) = choose_definition(all, reading, &named)?.translated()?;
                Ok(ChosenCollection {
                    definition,
                    lacks_definition: false,
                    notes,
                })
            }
        }
    }
}

/// Lets the name of a file choose among the collections of the user's schema, if its objects name none. Refuses a folder
/// whose files are named after several.
pub(super) fn choose_collection_by_file_name(
    source: &ForeignSource,
    outline: &mut DocumentStructure,
    reading: &Reading,
) -> Result<()> {
    if reading.definitions.len() < 2 {
        return Ok(());
    }
    let given = reading.definitions.iter().map(Definition::name);
    let given = given.collect::<Result<Vec<_>>>()?;
    let mut paths = source.files.all.iter().map(|it| it.name());
    let is_classed = |list: &ObjectList| list.findings.all_have_class();
    match source.kind {
        SourceKind::Export(_) => {}
        SourceKind::Folder(_) if outline.lists.iter().all(is_classed) => {}
        SourceKind::Folder(_) => file_names::refuse_mixed_collections(paths, &given)?,
        _ if outline.class.is_some() || !named_collections(outline).is_empty() => {}
        _ => {
            let name = paths
                .next()
                .and_then(|it| file_names::collection_named_like(it, &given));
            outline.class = name.map(ToString::to_string);
        }
    }
    Ok(())
}

fn definitions_in(outline: &DocumentStructure) -> Result<Vec<Definition>> {
    let schema = outline.schema.as_deref().filter(|schema| *schema != "null");
    let all = schema.map_or(Ok(Vec::new()), Definition::all_in);
    all.map_err(|error| match outline.schema_start {
        Some(start) => start.locate(error),
        None => error,
    })
}

fn names_of(definitions: &[Definition]) -> Result<BTreeSet<CollectionName>> {
    definitions.iter().map(Definition::name).collect()
}

/// The collections of a file that has several, if the user has chosen none of them. Empty if the user's schema lacks
/// one of them, or if it is unclear to which collection an object belongs.
pub(super) fn collections_restorable_together(
    outline: &DocumentStructure,
    reading: &Reading,
) -> Result<BTreeSet<CollectionName>> {
    let mut all = names_of(&definitions_in(outline)?)?;
    let given = names_of(&reading.definitions)?;
    if all.is_empty() {
        all = named_collections(outline);
    }
    let is_clear = |list: &ObjectList| {
        let name = collection_named_by_list(list);
        list.findings.all_have_class()
            || !has_generic_name(list)
                && list
                    .findings
                    .named_collections
                    .names()
                    .all(|it| Some(it) == name.as_ref())
    };
    let is_defined = given.is_empty() || all.is_subset(&given);
    if ChosenCollection::of(outline, reading, false).is_ok()
        || all.len() < 2
        || !is_defined
        || !outline.lists.iter().all(is_clear)
    {
        all.clear();
    }
    Ok(all)
}

/// Picks the definition of the collection that the user names, or else of the only one that the objects name.
/// A single definition is taken whatever its name is.
fn choose_definition(
    all: Vec<Definition>,
    reading: &Reading,
    named: &BTreeSet<CollectionName>,
) -> Result<Definition> {
    let only = if named.len() == 1 {
        named.first()
    } else {
        None
    };
    let defined = names_of(&all)?;
    let wanted = reading.sole_requested_collection(&defined).or(only);
    if defined.len() > 1 && !wanted.is_some_and(|name| defined.contains(name)) {
        Err(several_collections_error(&defined))
    } else {
        Definition::choose(all, wanted)
    }
}

fn several_collections_error(names: &BTreeSet<CollectionName>) -> Error {
    let names: Vec<String> = names.iter().map(|name| format!("`{name}`")).collect();
    let message = format!("the file has several collections: {}", names.join(", "));
    Error::new(Kind::Incompatible, message).with_remedy(
        Remedy::DescribeFile,
        "choose one with --name <NAME>, or with --name <NAME>=<NEW> to rename it",
    )
}

/// Chooses the collection for a file without a definition, by the name that its objects or the user give.
fn choose_without_definition(
    outline: &DocumentStructure,
    reading: &Reading,
    named: &BTreeSet<CollectionName>,
) -> Result<ChosenCollection> {
    let given = &reading.definitions;
    let mut given_names = Vec::new();
    for definition in given {
        given_names.push(definition.name()?);
    }
    let said = outline.class.as_deref().map(CollectionName::parse);
    let said = said.and_then(Result::ok);
    let name = match (reading.sole_requested_collection(named), named.len(), said) {
        (Some(name), ..) => name.clone(),
        (_, _, Some(said)) => said,
        (_, 0, _) => match &given_names[..] {
            [name] => name.clone(),
            _ => return Err(no_name_error()),
        },
        (_, 1, _) => named.first().cloned().ok_or_else(no_name_error)?,
        _ => return Err(several_collections_error(named)),
    };
    let fitting = given_names.iter().position(|given| *given == name);
    let fitting = fitting.or_else(|| (given.len() == 1).then_some(0));
    let mut value = match fitting {
        Some(at) => given[at].value()?,
        None => serde_json::json!({}),
    };
    value["class"] = name.as_str().into();
    Ok(ChosenCollection {
        definition: Definition::parse(value.to_string())?,
        lacks_definition: true,
        notes: Vec::new(),
    })
}

fn no_name_error() -> Error {
    Error::new(
        Kind::Incompatible,
        "the file does not say which collection its objects belong to",
    )
    .with_remedy(
        Remedy::DescribeFile,
        "to restore it, pass its schema with --schema <FILE>, or its name with --name <NAME>",
    )
}

/// The collections that the objects name, or that have a list of their own.
fn named_collections(outline: &DocumentStructure) -> BTreeSet<CollectionName> {
    let mut named = BTreeSet::new();
    for list in outline
        .lists
        .iter()
        .filter(|list| list.findings.recognised > 0)
    {
        match &list.path[..] {
            [] => {}
            _ if has_generic_name(list) || list.findings.all_have_class() => {}
            // A list such as `result.rows` is not named after a collection.
            [.., parent, name]
                if OBJECT_LIST_NAMES.contains(&name.as_str()) && parent != "collections" => {}
            [.., name] => {
                named.extend(CollectionName::parse(name));
                continue;
            }
        }
        named.extend(list.findings.named_collections.names().cloned());
    }
    named
}

/// The index of the file's *plain list*, such as `points`: its only list of objects, if the name of that list begins in lower
/// case, and neither the file nor its objects name a collection. Such a name is a word of the program that wrote the file.
fn find_plain_list(outline: &DocumentStructure) -> Option<usize> {
    let all = outline.lists.iter().enumerate();
    let found = Vec::from_iter(all.filter(|(_, list)| list.findings.recognised > 0));
    let [(index, list)] = found[..] else {
        return None;
    };
    // In `result.rows`, the name before the common one may say whose rows they are.
    let name = list.path.last()?;
    let is_plain = name.starts_with(char::is_lowercase)
        && !OBJECT_LIST_NAMES.contains(&name.as_str())
        && list.findings.named_collections.count() == 0
        && outline.class.is_none()
        && definitions_in(outline).is_ok_and(|all| all.is_empty());
    is_plain.then_some(index)
}

/// True for a list such as `objects`, whose name says nothing about a collection.
pub(super) fn has_generic_name(list: &ObjectList) -> bool {
    match &list.path[..] {
        [name] => OBJECT_LIST_NAMES.contains(&name.as_str()),
        path => path.is_empty(),
    }
}

fn collection_named_by_list(list: &ObjectList) -> Option<CollectionName> {
    CollectionName::parse(list.path.last()?).ok()
}

/// Returns true if the collection `own` has its name from the file's [plain list](find_plain_list). If that list gives no
/// name, because no collection can have it, makes it the list of the only collection in the user's schema.
pub(super) fn assign_plain_list(
    outline: &mut DocumentStructure,
    reading: &Reading,
    own: &CollectionName,
) -> bool {
    let Some(index) = find_plain_list(outline) else {
        return false;
    };
    if named_collections(outline).contains(own) {
        return true;
    }
    if reading.definitions.len() == 1 {
        outline.lists[index].path.clear();
    }
    false
}

/// Finds the collection to which the objects of `list` belong, if those of `own` are wanted. Their `class` counts
/// before the name of the list.
pub(super) fn owner_of_list(
    list: &ObjectList,
    own: &CollectionName,
    siblings: &BTreeSet<CollectionName>,
) -> ListOwner {
    let findings = &list.findings;
    let is_classed = findings.recognised > 0 && findings.all_have_class();
    match collection_named_by_list(list) {
        _ if has_generic_name(list) => ListOwner::Collection,
        Some(name) if name == *own => ListOwner::Collection,
        _ if is_classed && findings.named_collections.names().any(|it| it == own) => {
            ListOwner::ByClass
        }
        _ if findings.objects == 0 => ListOwner::Sibling,
        Some(name) if siblings.contains(&name) => ListOwner::Sibling,
        Some(name) if list.path.len() > 1 && OBJECT_LIST_NAMES.contains(&list.path[0].as_str()) => {
            ListOwner::Other(name.to_string())
        }
        _ => ListOwner::Unknown,
    }
}

/// Removes the lists of the other collections of a file from which the user has chosen the collection `own`. Returns the note
/// about them. A list is that of a collection if the schema defines its name, or if the name is written like a collection's.
pub(super) fn drop_other_collections(
    outline: &mut DocumentStructure,
    reading: &Reading,
    own: &CollectionName,
) -> Result<Option<String>> {
    let is_own = |list: &ObjectList| {
        !has_generic_name(list) && collection_named_by_list(list).as_ref() == Some(own)
    };
    if !reading.collections.contains(own) || !outline.lists.iter().any(is_own) {
        return Ok(None);
    }
    let mut defined = names_of(&definitions_in(outline)?)?;
    defined.extend(names_of(&reading.definitions)?);
    let is_unchosen = |list: &mut ObjectList| {
        let is_collection = |name: &CollectionName| {
            defined.contains(name) || list.path.last().is_some_and(|it| it == name.as_str())
        };
        !has_generic_name(list)
            && list.findings.recognised > 0
            && list.findings.named_collections.names().all(|it| it != own)
            && collection_named_by_list(list)
                .is_some_and(|name| name != *own && is_collection(&name))
    };
    let dropped = Vec::from_iter(outline.lists.extract_if(.., is_unchosen));
    if dropped.is_empty() {
        return Ok(None);
    }
    for list in &dropped {
        outline.members.mark_list_used(list.place.start);
    }
    let count: u64 = dropped.iter().map(|it| it.place.count).sum();
    outline.stated_count = outline.stated_count.map(|it| it.saturating_sub(count));
    let names = Vec::from_iter(dropped.iter().map(|it| it.path.join(".")));
    Ok(Some(format!(
        "--name chooses `{own}`, so the other collections of the file are left out: {}",
        list_first_names_for_message(names.iter())
    )))
}

/// The hint for a file that cannot be read, if the user's schema has tenants and the file has lists that may be named after them.
pub(super) fn hint_for_tenant_lists(
    outline: &DocumentStructure,
    reading: &Reading,
) -> Option<String> {
    let [schema] = &reading.definitions[..] else {
        return None;
    };
    let own = schema.name().ok()?;
    if !matches!(schema.has_tenants(), Ok(true)) {
        return None;
    }
    let mut lists = outline.lists.iter().filter(|it| it.findings.recognised > 0);
    let may_be_tenant = |list: &ObjectList| {
        list.path.len() == 1
            && !has_generic_name(list)
            && collection_named_by_list(list).as_ref() != Some(&own)
    };
    if !lists.clone().all(may_be_tenant) {
        return None;
    }
    let first = lists.next()?;
    let name = short_excerpt(first.path.first()?);
    Some(format!(
        "if each list is a tenant, restore the output of `jq '{{objects: .[\"{name}\"]}}' FILE` with --tenant-for-all {name}, \
         and then each other list in the same way with --merge"
    ))
}
