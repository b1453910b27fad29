//! The one mapping from the columns of a file to id, tenant, vectors and properties. The members of JSON objects are
//! columns, too.
//!
//! A flag decides first, then a declared property, then a named vector, then a reserved name. Any other column is a
//! property that the definition lacks, which the check before a restore refuses.

use std::collections::{BTreeMap, BTreeSet};

use super::cells::{Conversion, Origin};
use super::reading::Told;
use super::values::{MAX_COLUMNS, Member, beginning, is_client_metadata, plain_text, some_of};
use crate::error::{Error, Kind, Result};
use crate::model::{CollectionName, Definition, PropertyType, stored_name};
use crate::pipe::{decode_vector, dimensions};

/// What a column is used for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Target {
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
    Created,
    Updated,
    /// The member of a GraphQL reply that holds what is not a property.
    Additional,
    /// Not restored, for this reason.
    LeftOut(&'static str),
    /// Without a meaning. The file is refused if it has data.
    Unknown,
}

/// What the mapping must know of the object that a column is in.
#[derive(Clone, Copy, Default)]
pub(super) struct Context {
    pub origin: Origin,
    /// True if one member holds the properties.
    pub has_properties: bool,
    /// True if the column is within that member.
    pub is_inner: bool,
    has_id: bool,
    has_uuid: bool,
}

/// Finds the target of each column.
pub(super) struct Mapping {
    pub told: Told,
    /// By the name that the server stores.
    properties: BTreeMap<String, PropertyType>,
    /// These names, by their spelling in lower case.
    folded: BTreeMap<String, String>,
    pub named_vectors: BTreeSet<String>,
    has_tenants: bool,
    /// The collections that the user names.
    collections: BTreeSet<CollectionName>,
}

impl Mapping {
    /// For objects of the collection with the definition `own`, if that is known yet.
    pub fn new(told: &Told, own: Option<&Definition>) -> Result<Self> {
        let reading = &told.reading;
        let mut collections = BTreeSet::from_iter(reading.collections.iter().cloned());
        let name = own.map(Definition::name).transpose()?;
        let name = name.as_ref().or(reading.collections.first());
        let mut given = None;
        for definition in &reading.definitions {
            collections.insert(definition.name()?);
            if reading.definitions.len() == 1 || Some(&definition.name()?) == name {
                given = Some(definition);
            }
        }
        let patched = told.patched.as_ref().map(|properties| {
            Definition::parse(
                serde_json::json!({"class": "A", "properties": properties}).to_string(),
            )
        });
        let patched = patched.transpose()?;
        let declared = patched
            .as_ref()
            .or(given)
            .or(own)
            .map(Definition::properties);
        let declared = declared.transpose()?.into_iter().flatten();
        let properties: BTreeMap<_, _> = declared.map(|it| (stored_name(&it.name), it)).collect();
        let vectors = own.or(given).map(Definition::vectors).transpose()?;
        Ok(Mapping {
            told: told.clone(),
            folded: properties
                .keys()
                .map(|name| (name.to_lowercase(), name.clone()))
                .collect(),
            properties,
            named_vectors: vectors.into_iter().flat_map(|it| it.named).collect(),
            has_tenants: given.or(own).map(Definition::has_tenants).transpose()? == Some(true),
            collections,
        })
    }

    pub fn property(&self, stored: &str) -> Option<&PropertyType> {
        self.properties.get(stored)
    }

    /// False for a property that `--property` leaves out.
    pub fn is_selected(&self, stored: &str) -> bool {
        let selected = &self.told.selected;
        selected.is_empty() || selected.iter().any(|name| stored_name(name) == stored)
    }

    /// The declared property that a column with this name fills.
    fn declared(&self, name: &str, ignores_case: bool) -> Option<String> {
        let stored = stored_name(name);
        if self.properties.contains_key(&stored) {
            return Some(stored);
        }
        ignores_case.then(|| self.folded.get(&name.to_lowercase()).cloned())?
    }

    /// True for the name of the member that holds the properties.
    pub fn holds_properties(&self, name: &str, origin: Origin) -> bool {
        match &self.told.columns.properties_from {
            Some(member) => name == member,
            None => {
                let is_flat = self.told.reading.flat && origin != Origin::Server;
                name == "properties" && !(is_flat && self.properties.contains_key(name))
            }
        }
    }

    pub fn context(&self, members: &[Member<'_>], origin: Origin) -> Context {
        let renames = &self.told.columns.renames;
        let has = |wanted: &str| {
            let mut names = members.iter().map(|(name, _)| &**name);
            names.any(|name| renames.get(name).map_or(name, String::as_str) == wanted)
        };
        Context {
            origin,
            has_properties: members
                .iter()
                .any(|(name, _)| self.holds_properties(name, origin)),
            is_inner: false,
            has_id: has("id"),
            has_uuid: has("uuid"),
        }
    }

    pub fn conversion(&self, context: Context) -> Conversion {
        Conversion {
            origin: context.origin,
            coerce_dates: self.told.reading.coerce_dates,
            vector_type: self.told.columns.vector_type,
            depth: 0,
            is_of_server: context.has_properties && self.told.columns.properties_from.is_none(),
        }
    }

    /// The target of a column, and the declared property that it fills as well.
    pub fn target(&self, column: &str, value: &str, context: Context) -> (Target, Option<String>) {
        let Told {
            reading, columns, ..
        } = &self.told;
        let is_beside = context.has_properties && !context.is_inner && !context.origin.is_table();
        // `--column id=…` means the `id` among the properties, if the object has both.
        let is_own = is_beside && matches!(column, "id" | "vector");
        let renamed = columns.renames.get(column).filter(|_| !is_own);
        let name = renamed.map_or(column, String::as_str);
        let is_of_server = self.conversion(context).is_of_server && !context.origin.is_table();
        let declared = self.declared(name, !is_of_server);
        let declared = declared.filter(|_| !(is_beside && is_of_server));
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
                    && (declared.is_none() || context.origin == Origin::Parquet)
            }
        };
        let target = match declared {
            _ if is_named(&reading.id_column) => return (Target::Id, declared),
            _ if is_named(&reading.vector_column) => return (Target::Vector, declared),
            _ if renamed.is_some_and(String::is_empty) => Target::LeftOut("by --column"),
            _ if !context.is_inner && self.holds_properties(column, context.origin) => {
                Target::Properties
            }
            _ if may_be_reserved && is_id && reading.id_column.is_none() => {
                return (Target::Id, declared);
            }
            Some(_) if is("tenant") && self.has_tenants && reading.tenant_for_all.is_none() => {
                return (Target::Tenant, declared);
            }
            Some(_) if is_own && name == "vector" => Target::Vector,
            Some(property) => Target::Property(property),
            None if self.named_vectors.contains(name) && !is_of_server && name != "vector" => {
                Target::NamedVector(name.to_owned())
            }
            None if is("vector") && reading.vector_column.is_none() => Target::Vector,
            None if is("tenant") => Target::Tenant,
            None if context.is_inner => Target::Property(stored_name(name)),
            None => self.undeclared(name, value, context),
        };
        (target, None)
    }

    fn undeclared(&self, name: &str, value: &str, context: Context) -> Target {
        let is_table = context.origin.is_table();
        let vector = name.strip_prefix("vector_").filter(|vector| {
            let is_list = !vector.is_empty() && !is_table && value.starts_with('[');
            !context.has_properties && (is_list || self.named_vectors.contains(*vector))
        });
        let is_dump = self.told.columns.properties_from.is_some();
        match name {
            "class" if !is_table => Target::Class,
            "class" | "collection" if context.has_properties || self.may_be_collection(value) => {
                Target::Class
            }
            "vectors" if is_table || !value.starts_with('"') => Target::Vectors,
            "named_vectors" if is_table => Target::Vectors,
            "creationTimeUnix" => Target::Created,
            "lastUpdateTimeUnix" => Target::Updated,
            "vectorWeights" => Target::Unknown,
            "additional" | "_additional" => Target::Additional,
            "metadata" if context.has_properties && is_client_metadata(value) => {
                Target::LeftOut("")
            }
            "" | "Unnamed: 0" | "__index_level_0__" if is_table => {
                Target::LeftOut("it numbers the rows")
            }
            "_index" | "_type" | "_score" | "_version" | "score" | "version" if is_dump => {
                Target::LeftOut("it describes the dump")
            }
            _ => match vector {
                Some(vector) => Target::NamedVector(vector.to_owned()),
                None if context.has_properties && !self.told.reading.flat => Target::Unknown,
                None if is_dump && value == "null" => Target::Unknown,
                None => Target::Property(stored_name(name)),
            },
        }
    }

    /// A cell never names another collection than the user does.
    fn may_be_collection(&self, value: &str) -> bool {
        let name = CollectionName::parse(&plain_text(value));
        self.collections.is_empty() || name.is_ok_and(|name| self.collections.contains(&name))
    }
}

/// The columns of a file, each with the first value that it has.
#[derive(Clone, Default)]
pub(super) struct Columns(BTreeMap<String, Column>);

#[derive(Clone)]
struct Column {
    /// The start of the value.
    sample: String,
    context: Context,
    /// What kind of value it is.
    kind: &'static str,
    /// Its length, if it can be read as a vector.
    dimensions: Option<usize>,
}

impl Columns {
    /// Takes in one value.
    pub fn see(&mut self, mapping: &Mapping, name: &str, value: &str, context: Context) {
        let is_known = |column: &Column| column.sample != "null" || value == "null";
        if self
            .0
            .get(name)
            .map_or(self.0.len() >= MAX_COLUMNS, is_known)
        {
            return;
        }
        let conversion = mapping.conversion(context);
        let dimensions = conversion.vector(value).ok().and_then(|vector| {
            let mut buffer = Vec::new();
            decode_vector(&vector, &mut buffer).ok()?.map(dimensions)
        });
        let kind = match value.as_bytes().first() {
            _ if conversion.is_bytes(value) => "bytes",
            Some(b'{') if context.origin == Origin::Parquet && value.starts_with("{\"$f") => "list",
            Some(b'{') if context.origin == Origin::Parquet && value.starts_with("{\"$") => "value",
            Some(b'{') => "object",
            Some(b'[') => "list",
            Some(b'"') => "text",
            Some(b't' | b'f') => "boolean",
            Some(b'n') => "empty",
            _ => "number",
        };
        let column = Column {
            sample: beginning(value).to_owned(),
            context,
            kind,
            dimensions,
        };
        self.0.insert(name.to_owned(), column);
    }

    pub fn join(&mut self, other: Columns) {
        for (name, column) in other.0 {
            self.0.entry(name).or_insert(column);
        }
    }

    pub fn listed(&self) -> String {
        some_of(self.0.keys())
    }

    /// Refuses a flag that names a column that no row has. A property that is `defined` by the file need not have values.
    pub fn check(&self, mapping: &Mapping, is_defined: bool) -> Result<()> {
        let Told {
            reading,
            columns,
            selected,
            ..
        } = &mapping.told;
        let missing = |flag: &str, name: &str| {
            Error::new(
                Kind::Usage,
                format!("{flag}: the file has no column `{name}`"),
            )
            .with_kept("nothing was written")
            .with_hint(format!(
                "its columns are {}; --column FROM=TO renames one",
                self.listed()
            ))
        };
        let flags = [
            ("--id-column", &reading.id_column),
            ("--vector-column", &reading.vector_column),
            ("--properties-from", &columns.properties_from),
        ];
        for (flag, name) in flags
            .iter()
            .filter_map(|(flag, name)| Some((flag, name.as_ref()?)))
        {
            if !self.0.contains_key(name) && !columns.renames.values().any(|new| new == name) {
                return Err(missing(flag, name));
            }
        }
        if let Some(name) = columns
            .renames
            .keys()
            .find(|name| !self.0.contains_key(*name))
        {
            return Err(missing("--column", name));
        }
        let filled = self
            .0
            .iter()
            .map(|(name, it)| mapping.target(name, &it.sample, it.context));
        let filled = filled.filter_map(|targets| match targets {
            (Target::Property(name), _) | (_, Some(name)) => Some(name),
            _ => None,
        });
        let filled: BTreeSet<String> = filled.collect();
        let mut declared = selected
            .iter()
            .filter(|name| mapping.property(&stored_name(name)).is_some());
        match declared.find(|name| !is_defined && !filled.contains(&stored_name(name))) {
            Some(name) => Err(missing("--property", name)),
            None => Ok(()),
        }
    }

    /// One line of the plan for each column. Adds to `notes` what the user may not expect.
    pub fn describe(&self, mapping: &Mapping, notes: &mut Vec<String>) -> Vec<String> {
        let property = |name: &str| match mapping.property(name) {
            _ if !mapping.is_selected(name) => "left out: not selected by --property".to_owned(),
            Some(property) => format!("property `{name}` ({})", property.type_name()),
            None => format!("property `{name}`, which the definition lacks"),
        };
        let mut lines = Vec::new();
        for (name, column) in &self.0 {
            let (target, also) = mapping.target(name, &column.sample, column.context);
            let shown = match name.as_str() {
                "" => "the column without a name".to_owned(),
                name => format!("`{}`", beginning(name)),
            };
            let dimensions = column
                .dimensions
                .map(|it| format!(", {it} dimensions"))
                .unwrap_or_default();
            let is_vector = matches!(target, Target::Vector | Target::NamedVector(_));
            if is_vector && column.kind == "bytes" && mapping.told.columns.vector_type.is_none() {
                notes.push(format!("{shown}: bytes read as f32{dimensions}; pass --vector-type if they are of another type"));
            }
            let mut words = match target {
                Target::Id => "id".to_owned(),
                Target::Class => "collection".to_owned(),
                Target::Tenant => "tenant".to_owned(),
                Target::Vector => format!("vector{dimensions}"),
                Target::NamedVector(name) => format!("vector `{name}`{dimensions}"),
                Target::Vectors => "named vectors".to_owned(),
                Target::Properties => "properties".to_owned(),
                Target::Additional => "id and vectors".to_owned(),
                Target::Created | Target::Updated => {
                    "left out: the server sets the times".to_owned()
                }
                _ if column.kind == "empty" => "left out: no values".to_owned(),
                Target::Property(name) => property(&name),
                Target::LeftOut("") | Target::Unknown => {
                    "left out: no data of the object".to_owned()
                }
                Target::LeftOut(reason) => {
                    if !mapping.told.columns.renames.contains_key(name) {
                        notes.push(format!("{shown} is left out: {reason}"));
                    }
                    format!("left out: {reason}")
                }
            };
            words.extend(also.map(|name| format!(" and {}", property(&name))));
            lines.push(format!("{shown} ({}) -> {words}", column.kind));
        }
        lines
    }
}
