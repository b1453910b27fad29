//! Reads a file of another program once, before anything is restored, and decides how it is understood.
//!
//! The [`FirstPass`] finds the lists of objects and the definitions in the file. The [`ForeignFileAnalysis`] then chooses the
//! collection and its lists, and collects the notes and the doubts about everything that is left out.

use std::collections::BTreeSet;
use std::sync::Arc;

use serde_json::Value;

use super::ambiguity::{add_findings_of_document, unread_arrays};
use super::choice::{self, ChosenCollection, ListOwner, owner_of_list};
use super::columns::ColumnPlan;
use super::convert::Converter;
use super::description::load_folder_schema_and_metadata;
use super::export::ExportedCollection;
use super::files::InputFileFormat;
use super::findings::ObjectListStatistics;
use super::mapping::ColumnMapping;
use super::objects::ForeignObjectReader;
use super::outline::{DocumentStructure, ListLocation};
use super::reading::{ForeignFileOptions, Reading};
use super::source::{ForeignSource, SourceKind};
use super::table::extension_without_compression;
use crate::archive::header::{Contents, Header, sealed_flag};
use crate::archive::layout::Location;
use crate::archive::trailer::TenantState;
use crate::archive::wrong_class::WrongClassSummary;
use crate::count::counted;
use crate::error::{Error, Kind, Remedy, Result};
use crate::format::Codec;
use crate::format::values::json::{list_first_names_for_message, short_excerpt};
use crate::model::{CollectionName, Definition};

/// The number of objects at the start of a file without a definition that are converted as a test. The file is refused
/// if all of them fail, and its sample object fails too.
const FIRST_BATCH_OBJECTS: u64 = 1_000;

/// The extensions of files with arrays of numbers, in which programs keep the vectors of the tables beside them.
const ARRAY_EXTENSIONS: [&str; 3] = ["npy", "npz", "safetensors"];

/// What is known about a file of another program: its tenants and aliases, whether it lacks a definition, and notes on
/// how it is read.
#[derive(Clone, Debug, Default)]
pub struct Foreign {
    /// What a user should know of how the file is understood, one sentence each.
    pub notes: Vec<String>,
    /// The number of objects without `properties`, whose other members are taken as properties.
    pub flat: u64,
    /// True if the file has no definition of its collection.
    pub lacks_definition: bool,
    /// The tenants that the file lists.
    pub tenants: Vec<TenantState>,
    /// The aliases that the file lists.
    pub aliases: Vec<String>,
}

/// How a file of another program is read: the chosen collection, its lists, and what the first pass found in them.
pub(crate) struct ForeignFileAnalysis {
    pub(crate) header: Header,
    pub(crate) object_count: u64,
    /// Why a restore of the file may be incomplete.
    pub(super) doubt: Option<String>,
    /// The part of `doubt` that concerns tenants and aliases.
    pub(super) doubt_beside_objects: Option<String>,
    /// The objects of the file that are not read, one sentence for each reason.
    pub(in crate::archive) unread: Vec<String>,
    /// Objects of other collections.
    pub(in crate::archive) wrong_class: WrongClassSummary,
    /// True if the file has a mark or a seal of ours.
    pub(super) is_ours: bool,
    /// True if the collection has its name only from a list such as `points`.
    pub(super) is_named_after_plain_list: bool,
    /// The members of the file that our table of contents also has, such as `tenants` and `aliases`.
    pub(crate) others: Value,
    pub(super) foreign: Foreign,
    pub(crate) codec: Codec,
    source: ForeignSource,
    places: Arc<[ListLocation]>,
    converter: Arc<Converter>,
    findings: ObjectListStatistics,
    pub(super) columns: ColumnPlan,
}

/// The result of the first scan of another program's file: its source and its structure. The scan uses only a
/// definition that the user gave, not one from the file.
#[derive(Clone)]
pub(super) struct FirstPass {
    pub(super) source: ForeignSource,
    pub(super) outline: DocumentStructure,
    /// The files of a folder that hold rows and are not named like tables.
    unread_files_with_rows: Vec<String>,
    /// The files of a folder that hold arrays, unless `--column` drops them.
    array_files: Vec<String>,
    /// The names in `--column NAME=` that mean a member of the document or a file of the folder, and so no column.
    dropped_names: Vec<String>,
}

impl FirstPass {
    pub(super) fn of(at: &Location, file_options: &ForeignFileOptions) -> Result<Self> {
        let mut pass = FirstPass::scan_source(ForeignSource::of(at, file_options)?, file_options)?;
        let renames = &file_options.columns.renames;
        if let SourceKind::Folder(others) = &mut pass.source.kind {
            let is_array = |name: &mut String| {
                ARRAY_EXTENSIONS.contains(&extension_without_compression(name).as_str())
            };
            (pass.dropped_names, pass.array_files) = others
                .extract_if(.., is_array)
                .partition(|name| renames.get(name).is_some_and(String::is_empty));
            for name in others.iter() {
                if file_has_objects(
                    &Location::new(&at.storage, at.key_of_file(name)),
                    file_options,
                )? {
                    pass.unread_files_with_rows.push(name.clone());
                }
            }
        }
        load_folder_schema_and_metadata(
            at,
            &mut pass.source,
            &mut pass.outline,
            &file_options.reading,
        )?;
        if pass.outline.may_be_column_oriented()
            && let Some(table) = pass.source.read_as_column_oriented_table()?
        {
            return FirstPass::scan_source(table, file_options);
        }
        let dropped_members = pass.outline.drop_flagged_members(renames);
        pass.dropped_names.extend(dropped_members);
        Ok(pass)
    }

    fn scan_source(source: ForeignSource, file_options: &ForeignFileOptions) -> Result<Self> {
        let converter = Converter::new(ColumnMapping::new(
            &source.adapt_file_options(file_options),
            None,
        )?);
        let outline = DocumentStructure::of(&source, &converter)?;
        Ok(FirstPass {
            source,
            outline,
            unread_files_with_rows: Vec::new(),
            array_files: Vec::new(),
            dropped_names: Vec::new(),
        })
    }
}

/// True if the file has objects when it is read by itself.
fn file_has_objects(at: &Location, file_options: &ForeignFileOptions) -> Result<bool> {
    match FirstPass::of(at, file_options) {
        Ok(pass) => Ok(pass.source.is_table() || pass.outline.has_objects()),
        Err(error) if matches!(error.kind(), Kind::Incompatible | Kind::Difference) => Ok(false),
        Err(error) => Err(error),
    }
}

/// Chooses the collection that is read from the file, and returns its definition with the notes about that choice.
fn choose_definition(
    source: &ForeignSource,
    outline: &mut DocumentStructure,
    file_options: &ForeignFileOptions,
) -> Result<(Definition, Foreign)> {
    if let SourceKind::Export(export) = &source.kind {
        outline.class = Some(export.collection.clone());
    }
    choice::choose_collection_by_file_name(source, outline, &file_options.reading)?;
    let siblings = &file_options.columns.siblings;
    let choice = ChosenCollection::of(outline, &file_options.reading, !siblings.is_empty())?;
    let mut foreign = Foreign {
        lacks_definition: choice.lacks_definition,
        notes: choice.notes,
        ..Foreign::default()
    };
    if siblings.is_empty() {
        let own = choice.definition.name()?;
        foreign.notes.extend(choice::drop_other_collections(
            outline,
            &file_options.reading,
            &own,
        )?);
    }
    Ok((choice.definition, foreign))
}

/// What a user should know about the files that are read: which are left out, empty or joined.
fn notes_about_files(
    source: &ForeignSource,
    unread_files_with_rows: &[String],
    columns: &ColumnPlan,
) -> Vec<String> {
    let mut notes = Vec::new();
    match &source.kind {
        SourceKind::Folder(others)
            if others.iter().any(|it| !unread_files_with_rows.contains(it)) =>
        {
            let others: Vec<_> = others
                .iter()
                .filter(|it| !unread_files_with_rows.contains(it))
                .collect();
            let others = list_first_names_for_message(others.into_iter());
            notes.push(format!("files that are not tables are left out: {others}"));
        }
        SourceKind::File(InputFileFormat::Csv) if columns.lines.is_empty() => {
            notes.push("the file is empty".to_owned())
        }
        _ => {}
    }
    let paths = source
        .files
        .all
        .iter()
        .filter_map(|it| it.name().rsplit_once('/'));
    let folders = BTreeSet::from_iter(paths.map(|(folder, _)| folder.to_owned()));
    if folders.len() > 1 {
        let folders = list_first_names_for_message(folders.iter());
        notes.push(format!(
            "the tables of these folders are read as one: {folders}"
        ));
    }
    notes
}

/// The doubt about the files of a folder that hold rows, but are not read because of their names.
fn unread_files_warning(unread_files_with_rows: &[String]) -> Option<String> {
    (!unread_files_with_rows.is_empty()).then(|| {
        format!(
            "not restored: the rows of {}; a table in a folder is not hidden, and its name \
             ends in .csv, .tsv, .jsonl or .parquet; rename such a file, or restore it by \
             itself with --merge",
            list_first_names_for_message(unread_files_with_rows.iter())
        )
    })
}

impl ForeignFileAnalysis {
    /// Reads the whole document once, also one that was ours and was edited.
    pub(crate) fn of(at: &Location, reading: &Reading) -> Result<Self> {
        let file_options = ForeignFileOptions::from(reading);
        let mut survey =
            ForeignFileAnalysis::from_first_pass(FirstPass::of(at, &file_options)?, &file_options)?;
        if let Some(converter) = Arc::get_mut(&mut survey.converter) {
            converter.converts = false;
        }
        Ok(survey)
    }

    pub(super) fn from_first_pass(
        pass: FirstPass,
        file_options: &ForeignFileOptions,
    ) -> Result<Self> {
        let FirstPass {
            source,
            mut outline,
            unread_files_with_rows,
            array_files,
            dropped_names,
        } = pass;
        let mut file_options = source.adapt_file_options(file_options);
        let renames = &mut file_options.columns.renames;
        renames.retain(|name, _| !dropped_names.contains(name));
        let file_options = &file_options;
        let (definition, mut foreign) = choose_definition(&source, &mut outline, file_options)?;
        let is_named_after_plain_list =
            choice::assign_plain_list(&mut outline, &file_options.reading, &definition.name()?);
        let metadata = outline.metadata.as_deref().unwrap_or("{}");
        let is_ours = outline.has_seal || sealed_flag(metadata).is_some();
        let mapping = ColumnMapping::new(file_options, Some(&definition))?;
        let mut header = if is_ours {
            Header::parse(metadata, definition)?
        } else {
            Header::parse_foreign_metadata(metadata, definition, &mut foreign.notes)?
        };

        let mut doubts = Vec::new();
        if let SourceKind::Export(export) = &source.kind {
            doubts.clone_from(&export.doubts);
            foreign.add_shards_as_tenants(export);
        }
        let siblings = &file_options.columns.siblings;
        let (places, mut findings, total) =
            take_lists_of_collection(&mut outline, &header.collection, siblings, &mut doubts)?;

        if places.is_empty() && foreign.lacks_definition && outline.stated_count.is_none() {
            let message = "this is not an archive: it has neither a schema nor a list of objects";
            return Err(Error::new(Kind::Incompatible, message).with_nothing_written());
        }
        if findings.objects > 0 && findings.failure.is_none() {
            let is_defined = !foreign.lacks_definition && findings.flat == 0;
            findings
                .columns
                .check_flagged_columns_exist(&mapping, is_defined)?;
        }

        let mut columns = findings.columns.plan(
            &mapping,
            findings.has_derived_ids,
            &mut foreign.notes,
            &mut doubts,
        );
        add_findings_of_document(
            &mut columns,
            &source,
            &outline,
            &header.collection,
            siblings,
        );
        columns.ambiguities.extend(unread_arrays(&array_files));
        columns.ambiguities.extend(outline.table_ambiguity.take());
        columns.has_vectors = findings.has_vectors || findings.columns.has_vectors(&mapping);
        findings.check_restorable_without_loss(&columns.advice)?;
        foreign.notes.extend(findings.derived_ids_note(&mapping));
        if !foreign.lacks_definition
            && findings.flat == 0
            && file_options.columns.has_no_user_options()
        {
            columns.lines.clear();
        }

        foreign.notes.extend(notes_about_files(
            &source,
            &unread_files_with_rows,
            &columns,
        ));
        foreign.notes.extend(findings.missing_values_note(&mapping));
        doubts.extend(unread_files_warning(&unread_files_with_rows));

        if findings.objects > 0 {
            header.contents = Contents::Full;
        }
        // The cells of a table are properties; nobody has to be asked.
        if findings.flat > 0 && !source.is_table() {
            foreign.flat = findings.flat;
            columns.first_flat.clone_from(&findings.first_flat);
            // Without --flat, the restore asks or refuses.
            if file_options.reading.flat {
                foreign.notes.extend(findings.flat_objects_note());
            }
        }

        let unread = doubts
            .iter()
            .cloned()
            .chain(findings.unrestorable_objects_warning())
            .collect();
        doubts.extend(outline.next_page.iter().map(|member| {
            format!("the file is one page of a longer reply: its `{member}` says that more objects follow")
        }));
        doubts.extend(count_mismatch_warning(&outline, &header, total));
        doubts.extend(findings.unrestorable_objects_warning());
        // An empty list in a document with a definition is an empty collection; an empty table may be a mistake.
        let is_empty = places.is_empty() || findings.objects == 0 && foreign.lacks_definition;
        if header.contents == Contents::Full && is_empty && total == 0 {
            doubts.push("the document has no objects".to_owned());
        }

        let mut doubts_beside_objects = Vec::new();
        if !is_ours {
            foreign.take_tenants_and_aliases(
                &outline,
                &header.collection,
                &mut doubts_beside_objects,
            );
        }
        doubts.extend_from_slice(&doubts_beside_objects);

        let wrong_class = findings
            .named_collections
            .clone()
            .summarize_other_classes(&header.collection);
        doubts.extend(wrong_class.warning());

        Ok(ForeignFileAnalysis {
            doubt: (!doubts.is_empty()).then(|| doubts.join("; ")),
            doubt_beside_objects: (!doubts_beside_objects.is_empty())
                .then(|| doubts_beside_objects.join("; ")),
            unread,
            wrong_class,
            object_count: findings.objects,
            header,
            is_ours,
            is_named_after_plain_list,
            others: Value::Object(outline.others),
            foreign,
            codec: source.codec(),
            source,
            places: places.into(),
            converter: Arc::new(Converter::new(mapping)),
            findings,
            columns,
        })
    }

    /// Refuses a file without a definition if none of its first [`FIRST_BATCH_OBJECTS`] objects can be converted,
    /// because the column mapping or the definition in use is wrong then. Checks nothing if the file has its own
    /// definition, or if its sample object converts.
    pub(super) fn check_first_objects_convertible(&self) -> Result<()> {
        if !self.foreign.lacks_definition || self.object_count == 0 {
            return Ok(());
        }
        if let Some(row) = &self.findings.sample
            && self.converter.convert(row, None)?.refusal.is_none()
        {
            return Ok(());
        }
        let mut objects = self.open_object_reader()?;
        let mut first = None;
        while objects.ordinal < FIRST_BATCH_OBJECTS && objects.next()? {
            let Some(refusal) = self.converter.convert(&objects.row, None)?.refusal else {
                return Ok(());
            };
            first.get_or_insert(refusal);
        }
        let which = format!("none of the first {}", counted(objects.ordinal, "object"));
        Err(self.findings.nothing_restorable_error(
            &which,
            &first.unwrap_or_default(),
            &self.columns.advice,
        ))
    }

    /// Opens a reader of the file's objects, from the first one.
    pub(in crate::archive) fn open_object_reader(&self) -> Result<ForeignObjectReader> {
        ForeignObjectReader::open(&self.source, &self.places, &self.converter)
    }
}

/// Returns the lists that hold the objects of `own`, what was found in them, and the number of objects including
/// those of its `siblings`. Marks these lists as used. Refuses a file with objects in places that would not be read.
fn take_lists_of_collection(
    outline: &mut DocumentStructure,
    own: &CollectionName,
    siblings: &BTreeSet<CollectionName>,
    doubts: &mut Vec<String>,
) -> Result<(Vec<ListLocation>, ObjectListStatistics, u64)> {
    let mut places = Vec::new();
    let mut findings = ObjectListStatistics::default();
    let mut elsewhere = Vec::new();
    let is_proper = |list| owner_of_list(list, own, siblings) == ListOwner::Collection;
    let has_proper_list = outline
        .lists
        .iter()
        .any(|it| it.findings.objects > 0 && is_proper(it));

    let mut total = 0;
    for list in &outline.lists {
        let count = list.place.count;
        let path = list.path.join(".");
        match owner_of_list(list, own, siblings) {
            ListOwner::ByClass if has_proper_list => {
                elsewhere.push(format!("`{path}` ({})", counted(count, "object")))
            }
            ListOwner::Sibling if count > 0 => {
                total += count;
                outline.members.mark_list_used(list.place.start);
            }
            ListOwner::Collection | ListOwner::ByClass => {
                total += count;
                places.push(list.place);
                findings.join(list.findings.clone());
                outline.members.mark_list_used(list.place.start);
            }
            ListOwner::Other(name) if count > 0 => doubts.push(format!(
                "not restored: {} of collection `{name}`",
                counted(count, "object")
            )),
            ListOwner::Unknown if list.findings.recognised > 0 => {
                elsewhere.push(format!("`{path}` ({})", counted(count, "object")));
            }
            ListOwner::Unknown if count > 0 && path == "errors" => {
                doubts.push(
                    "the file is a reply with `errors`, so objects may be missing".to_owned(),
                );
                outline.unknown.push(format!("`{path}`"));
                outline.members.mark_list_used(list.place.start);
            }
            ListOwner::Unknown if count > 0 => outline.unknown.push(format!("`{path}`")),
            ListOwner::Sibling | ListOwner::Other(_) | ListOwner::Unknown => {}
        }
    }

    if let Some(key) = &outline.first_key
        && places.is_empty()
        && total == 0
    {
        let message = format!(
            "the file has no list of objects, but members under keys such as `{}`",
            short_excerpt(key)
        );
        let hint = "if each member is one object, restore the output of `jq '{objects: .}' FILE`; \
                    the keys become the ids, with --derive-ids if they are no UUIDs";
        let error = Error::new(Kind::Incompatible, message).with_nothing_written();
        return Err(error.with_remedy(Remedy::DescribeFile, hint));
    }

    if total == 0 && !(elsewhere.is_empty() && outline.unknown.is_empty()) {
        elsewhere.append(&mut outline.unknown);
        return Err(Error::new(
            Kind::Incompatible,
            format!(
                "no objects of `{own}` were found; the file has {}",
                join_first_few(&elsewhere)
            ),
        )
        .with_nothing_written()
        .with_hint("the objects of a document are a list with the name `objects`; `jq '{objects: .NAME}' FILE` takes them from another member"));
    }

    let skipped = outline.skipped.iter();
    elsewhere.extend(skipped.map(|path| format!("`{}`", path.join("."))));
    if !elsewhere.is_empty() {
        doubts.push(format!("not restored: {}", join_first_few(&elsewhere)));
    }
    Ok((places, findings, total))
}

/// Joins the first few of these places for a message.
fn join_first_few(places: &[String]) -> String {
    match places.split_at_checked(10) {
        Some((first, rest @ [_, ..])) => format!("{} and {} more", first.join(", "), rest.len()),
        _ => places.join(", "),
    }
}

/// The warning for a document that states a number of objects other than `count`. That number may be the only way to
/// notice that such a document is incomplete.
fn count_mismatch_warning(
    outline: &DocumentStructure,
    header: &Header,
    count: u64,
) -> Option<String> {
    let of_metadata = (header.object_count > 0).then_some(header.object_count);
    let stated = outline.stated_count.or(of_metadata);
    stated
        .filter(|stated| *stated != count && header.contents == Contents::Full)
        .map(|stated| {
            let count = counted(count, "object");
            format!("the document holds {count}, but says that it has {stated}")
        })
}

impl Foreign {
    /// Records the shards of an export as tenants. The shards of a collection with tenants are its tenants.
    fn add_shards_as_tenants(&mut self, export: &ExportedCollection) {
        let tenant = |name: &String| TenantState {
            name: name.clone(),
            status: String::new(),
        };
        self.tenants.extend(export.shards.iter().map(tenant));
        self.notes
            .push("the server's export has neither schemas nor states of tenants".to_owned());
    }

    /// Takes tenants and aliases from the lists of the document.
    fn take_tenants_and_aliases(
        &mut self,
        outline: &DocumentStructure,
        own: &CollectionName,
        doubts: &mut Vec<String>,
    ) {
        let list = |name: &str| outline.others.get(name).and_then(Value::as_array);
        for tenant in list("tenants").into_iter().flatten() {
            let read = match tenant.as_str() {
                Some(name) => Ok(TenantState {
                    name: name.to_owned(),
                    status: String::new(),
                }),
                None => serde_json::from_value(tenant.clone()),
            };
            match read {
                Ok(tenant) => self.tenants.push(tenant),
                Err(_) => doubts.push(format!("a tenant is not restored: {tenant}")),
            }
        }
        for alias in list("aliases").into_iter().flatten() {
            let text = |name: &str| alias.get(name).and_then(Value::as_str);
            let of = text("class").or(text("collection"));
            let is_own = |name: &str| CollectionName::parse(name).is_ok_and(|name| name == *own);
            match alias.as_str().or(text("alias")) {
                Some(_) if !of.is_none_or(is_own) => {}
                Some(name) => self.aliases.push(name.to_owned()),
                None => doubts.push(format!("an alias is not restored: {alias}")),
            }
        }
    }
}
