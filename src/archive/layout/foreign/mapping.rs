//! The one mapping from the columns of a file to id, tenant, vectors and properties. The members of JSON objects are
//! columns, too.
//!
//! A flag decides first, then a declared property, then a named vector, then a reserved name. Any other column is a
//! property that the definition lacks, which the check before a restore refuses.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Value, json};

use super::reading::ForeignFileOptions;
use crate::error::Result;
use crate::format::parquet::{ArchiveColumnRecognizer, SpecialArchiveColumn};
use crate::format::values::cells::{ValueConversion, ValueOrigin};
use crate::format::values::json::{
    RawJsonMember, is_python_client_metadata, unquote_if_json_string,
};
use crate::model::{CollectionName, Definition, PropertyType, stored_name};

/// The names of the metadata members that a dump of another database adds to an object.
pub(super) const DUMP_METADATA_NAMES: [&str; 6] =
    ["_index", "_type", "_score", "_version", "score", "version"];

/// The reason that the column plan gives for a column that the user has left out with `--column`.
pub(super) const LEFT_OUT_BY_FLAG: &str = "by --column";

/// What a column is used for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum ColumnTarget {
    Id,
    Class,
    Tenant,
    Vector,
    NamedVector(String),
    /// Vectors by name.
    Vectors,
    /// The member that holds the properties.
    Properties,
    Property(String),
    /// The JSON of a value that the column of this property could not hold. It counts where that column is empty.
    Exact(String),
    /// The properties and vectors for which an archive had no column.
    Extra,
    Created,
    Updated,
    /// The member of a GraphQL reply that holds what is not a property.
    Additional,
    /// The index that pandas writes; not restored.
    Index,
    /// Not restored, for this reason.
    LeftOut(&'static str),
    /// The column has no known meaning. The file is refused if the column has data.
    Unknown,
}

/// What the mapping must know of the object that a column is in.
#[derive(Clone, Copy, Default)]
pub(super) struct RowContext {
    pub origin: ValueOrigin,
    /// True if one member holds the properties.
    pub has_properties: bool,
    /// True if the column is within the member that holds the properties.
    pub is_inner: bool,
    /// True if the column is an index that only the metadata of the file has.
    pub is_index: bool,
    pub own_names: ArchiveColumnRecognizer,
    /// True if the object has the form in which our archives and the server write it, so its bytes are f32.
    pub has_f32_bytes: bool,
    has_id: bool,
    has_uuid: bool,
}

/// Finds the target of each column.
pub(super) struct ColumnMapping {
    pub file_options: ForeignFileOptions,
    /// The declared properties, by the name that the server stores.
    properties: BTreeMap<String, PropertyType>,
    /// The stored names of the properties, by their spelling in lower case.
    folded: BTreeMap<String, String>,
    pub named_vectors: BTreeSet<String>,
    /// True if the definition is known, and does not have both an unnamed vector and named ones.
    pub has_one_kind_of_vectors: bool,
    has_tenants: bool,
    /// The collections that the user names.
    collections: BTreeSet<CollectionName>,
}

/// The properties of `definition` with the `patched` changes applied. Columns are mapped to these properties, so each
/// has its type after the patch, and its name before it.
fn declared_properties(
    definition: Option<&Definition>,
    patched: Option<&Value>,
) -> Result<Vec<PropertyType>> {
    let listed = |list: &Value| {
        Definition::parse(json!({"class": "A", "properties": list}).to_string())?.properties()
    };
    let mut all = definition.map_or(Ok(Vec::new()), Definition::properties)?;
    let by_name = match patched {
        Some(Value::Object(by_name)) => by_name,
        Some(list) => return listed(list),
        None => return Ok(all),
    };
    for (name, change) in by_name {
        let types = &change["dataType"];
        let nested = &change["nestedProperties"];
        let changed = json!([{"name": name, "dataType": types, "nestedProperties": nested}]);
        let Some(mut changed) = listed(&changed)?.pop() else {
            continue;
        };
        match all
            .iter_mut()
            .find(|it| stored_name(&it.name) == stored_name(name))
        {
            Some(known) => {
                if !nested.is_array() {
                    changed.nested = std::mem::take(&mut known.nested);
                }
                *known = changed;
            }
            None => all.push(changed),
        }
    }
    Ok(all)
}

/// True if the value begins as an archive writes the column `extra`.
fn looks_like_extra_column(value: &str) -> bool {
    value == "null"
        || [r#""{\"properties\":"#, r#""{\"vector"#]
            .iter()
            .any(|start| value.starts_with(start))
}

impl ColumnMapping {
    /// Creates the mapping for objects of the collection with the definition `own`, if that is known yet.
    pub fn new(file_options: &ForeignFileOptions, own: Option<&Definition>) -> Result<Self> {
        let reading = &file_options.reading;
        let mut collections = BTreeSet::from_iter(reading.collections.iter().cloned());
        collections.extend(file_options.columns.siblings.iter().cloned());
        let name = own.map(Definition::name).transpose()?;
        let name = name.as_ref().or(reading.collections.first());
        let mut given = None;
        for definition in &reading.definitions {
            collections.insert(definition.name()?);
            if reading.definitions.len() == 1 || Some(&definition.name()?) == name {
                given = Some(definition);
            }
        }
        given.map(Definition::check_type_lists).transpose()?;
        let declared =
            declared_properties(given.or(own), file_options.patched.as_ref())?.into_iter();
        let properties: BTreeMap<_, _> = declared.map(|it| (stored_name(&it.name), it)).collect();
        let vectors = own.or(given).map(Definition::vectors).transpose()?;
        Ok(ColumnMapping {
            file_options: file_options.clone(),
            folded: properties
                .keys()
                .map(|name| (name.to_lowercase(), name.clone()))
                .collect(),
            properties,
            has_one_kind_of_vectors: vectors
                .as_ref()
                .is_some_and(|it| it.named.is_empty() || !it.has_legacy),
            named_vectors: vectors.into_iter().flat_map(|it| it.named).collect(),
            has_tenants: given.or(own).map(Definition::has_tenants).transpose()? == Some(true),
            collections,
        })
    }

    pub fn property(&self, stored: &str) -> Option<&PropertyType> {
        self.properties.get(stored)
    }

    /// The names of the declared properties.
    pub fn property_names(&self) -> impl Iterator<Item = &String> {
        self.properties.keys()
    }

    /// False for a property that `--property` leaves out.
    pub fn is_selected(&self, stored: &str) -> bool {
        let selected = &self.file_options.selected;
        selected.is_empty() || selected.iter().any(|name| stored_name(name) == stored)
    }

    /// The declared property that a column with this name fills.
    fn declared_property_name(&self, name: &str, ignores_case: bool) -> Option<String> {
        let stored = stored_name(name);
        if self.properties.contains_key(&stored) {
            return Some(stored);
        }
        ignores_case.then(|| self.folded.get(&name.to_lowercase()).cloned())?
    }

    /// The name of the declared property that the column `name` fills, or the name that the server would give to a new
    /// one.
    pub fn property_name_for_column(&self, name: &str) -> String {
        self.declared_property_name(name, true)
            .unwrap_or_else(|| stored_name(name))
    }

    /// True for the name of the member that holds the properties.
    pub fn holds_properties(&self, name: &str, origin: ValueOrigin) -> bool {
        match &self.file_options.columns.properties_from {
            Some(member) => name == member,
            None => {
                let is_flat = self.file_options.reading.flat && origin != ValueOrigin::Server;
                name == "properties" && !(is_flat && self.properties.contains_key(name))
            }
        }
    }

    /// Collects what the mapping must know about an object with these `members`. `own_names` comes from the header of a
    /// table, because its rows lack their empty cells.
    pub fn context(
        &self,
        members: &[RawJsonMember<'_>],
        origin: ValueOrigin,
        own_names: Option<ArchiveColumnRecognizer>,
    ) -> RowContext {
        let renames = &self.file_options.columns.renames;
        let has = |wanted: &str| {
            let mut names = members.iter().map(|(name, _)| &**name);
            names.any(|name| renames.get(name).map_or(name, String::as_str) == wanted)
        };
        RowContext {
            origin,
            has_properties: members
                .iter()
                .any(|(name, _)| self.holds_properties(name, origin)),
            is_inner: false,
            is_index: false,
            own_names: own_names.unwrap_or_else(|| {
                ArchiveColumnRecognizer::from_column_names(members.iter().map(|(name, _)| &**name))
            }),
            has_f32_bytes: origin == ValueOrigin::Server || has("class") && has("creationTimeUnix"),
            has_id: has("id"),
            has_uuid: has("uuid"),
        }
    }

    pub fn conversion(&self, context: RowContext) -> ValueConversion {
        ValueConversion {
            origin: context.origin,
            coerce_dates: self.file_options.reading.coerce_dates,
            vector_type: self.file_options.columns.vector_type,
            depth: 0,
            is_of_server: context.has_properties
                && self.file_options.columns.properties_from.is_none(),
        }
    }

    /// Decides what a column is used for. Also returns a declared property that gets the same value, if there is one.
    pub fn target(
        &self,
        column: &str,
        value: &str,
        context: RowContext,
    ) -> (ColumnTarget, Option<String>) {
        let ForeignFileOptions {
            reading, columns, ..
        } = &self.file_options;
        let is_beside = context.has_properties && !context.is_inner && !context.origin.is_table();
        // `--column id=…` means the `id` among the properties, if the object has both.
        // With `--id-column id`, it names the property that keeps the key of the object.
        let is_key = is_beside
            && reading.id_column.as_deref() == Some(column)
            && columns.renames.contains_key(column);
        let is_own = is_beside && matches!(column, "id" | "vector") && !is_key;
        let renamed = if is_own {
            None
        } else {
            columns.renames.get(column)
        };
        let name = renamed.map_or(column, String::as_str);

        let is_of_server = self.conversion(context).is_of_server && !context.origin.is_table();
        let own_names = if context.is_inner {
            ArchiveColumnRecognizer::default()
        } else {
            context.own_names
        };
        let is_server_member = is_beside && is_of_server && !is_key;
        let is_fixed_column =
            renamed.is_none() && own_names.fixed_column_clashes_with_property(name);
        let declared = if is_server_member || is_fixed_column {
            None
        } else {
            self.declared_property_name(name, !is_of_server)
        };

        let is_named =
            |flag: &Option<String>| flag.as_deref().is_some_and(|it| it == column || it == name);
        let may_be_reserved = !context.is_inner || renamed.is_some();
        let is = |word: &str| {
            may_be_reserved && (name == word || !is_beside && name.eq_ignore_ascii_case(word))
        };
        let is_id = match name {
            "id" => true,
            "uuid" => !context.has_id,
            _ => {
                (is("id") || is("uuid"))
                    && !(context.has_id || context.has_uuid)
                    && (declared.is_none() || context.origin == ValueOrigin::Parquet)
            }
        };

        if let Some(SpecialArchiveColumn::Exact(property)) = own_names.classify_column(column) {
            // It follows the column of its property, if that is renamed or left out.
            let mut renames = columns.renames.iter();
            let of_property = renames.find(|(old, _)| match own_names.classify_column(old) {
                Some(SpecialArchiveColumn::Property(old)) => old == property,
                _ => *old == property && !own_names.fixed_column_clashes_with_property(old),
            });
            return match renamed
                .or(of_property.map(|(_, new)| new))
                .map_or(property, String::as_str)
            {
                "" => (ColumnTarget::LeftOut(LEFT_OUT_BY_FLAG), None),
                name => (
                    ColumnTarget::Exact(self.property_name_for_column(name)),
                    None,
                ),
            };
        }

        let target = match declared {
            _ if is_named(&reading.id_column) => return (ColumnTarget::Id, declared),
            _ if is_named(&reading.vector_column) => return (ColumnTarget::Vector, declared),
            _ if renamed.is_some_and(String::is_empty) => ColumnTarget::LeftOut(LEFT_OUT_BY_FLAG),
            _ if !context.is_inner && self.holds_properties(column, context.origin) => {
                ColumnTarget::Properties
            }
            _ if may_be_reserved && is_id && reading.id_column.is_none() => {
                return (ColumnTarget::Id, declared);
            }
            Some(_) if is("tenant") && self.has_tenants && reading.tenant_for_all.is_none() => {
                return (ColumnTarget::Tenant, declared);
            }
            Some(_) if is_own && name == "vector" => ColumnTarget::Vector,
            Some(property) => ColumnTarget::Property(property),
            None if self.named_vectors.contains(name) && !is_of_server && name != "vector" => {
                ColumnTarget::NamedVector(name.to_owned())
            }
            None if is("vector") && reading.vector_column.is_none() => ColumnTarget::Vector,
            None if is("tenant") => ColumnTarget::Tenant,
            None if context.is_inner => ColumnTarget::Property(stored_name(name)),
            None if renamed.is_some() => self.target_of_undeclared(name, value, context),
            None => match own_names.classify_column(column) {
                Some(SpecialArchiveColumn::Created) => ColumnTarget::Created,
                Some(SpecialArchiveColumn::Updated) => ColumnTarget::Updated,
                Some(SpecialArchiveColumn::Extra) if looks_like_extra_column(value) => {
                    ColumnTarget::Extra
                }
                Some(SpecialArchiveColumn::Property(name)) => {
                    ColumnTarget::Property(self.property_name_for_column(name))
                }
                Some(SpecialArchiveColumn::Vector(name)) => {
                    ColumnTarget::NamedVector(name.to_owned())
                }
                _ => self.target_of_undeclared(name, value, context),
            },
        };
        (target, None)
    }

    fn target_of_undeclared(&self, name: &str, value: &str, context: RowContext) -> ColumnTarget {
        let is_table = context.origin.is_table();
        let vector = name.strip_prefix("vector_").filter(|vector| {
            let is_list = !vector.is_empty() && !is_table && value.starts_with('[');
            !context.has_properties && (is_list || self.named_vectors.contains(*vector))
        });
        let is_dump = self.file_options.columns.properties_from.is_some();
        match name {
            _ if context.is_index => ColumnTarget::Index,
            "class" if !is_table => ColumnTarget::Class,
            "class" | "collection"
                if context.has_properties || self.may_be_collection_name(value) =>
            {
                ColumnTarget::Class
            }
            "vectors" if is_table || !value.starts_with('"') => ColumnTarget::Vectors,
            "named_vectors" if is_table => ColumnTarget::Vectors,
            "creationTimeUnix" => ColumnTarget::Created,
            "lastUpdateTimeUnix" => ColumnTarget::Updated,
            "vectorWeights" => ColumnTarget::Unknown,
            "additional" | "_additional" => ColumnTarget::Additional,
            "metadata" if context.has_properties && is_python_client_metadata(value) => {
                ColumnTarget::LeftOut("")
            }
            "" | "Unnamed: 0" | "__index_level_0__" if is_table => ColumnTarget::Index,
            _ if is_dump && DUMP_METADATA_NAMES.contains(&name) => {
                ColumnTarget::LeftOut("it describes the dump")
            }
            _ => match vector {
                Some(vector) => ColumnTarget::NamedVector(vector.to_owned()),
                None if context.has_properties && !self.file_options.reading.flat => {
                    ColumnTarget::Unknown
                }
                None if is_dump && value == "null" => ColumnTarget::Unknown,
                None => ColumnTarget::Property(stored_name(name)),
            },
        }
    }

    /// True if a cell may be the name of the object's collection: it names one of the expected collections, or none is
    /// known.
    fn may_be_collection_name(&self, value: &str) -> bool {
        let name = CollectionName::parse(&unquote_if_json_string(value));
        self.collections.is_empty() || name.is_ok_and(|name| self.collections.contains(&name))
    }
}
