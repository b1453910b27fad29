//! A stored object, in the compact form in which a listing writes it.

use std::fmt::Write as _;

use serde_json::Value;
use uuid::Uuid;

use crate::sandbox::server::write;

/// A named vector: a single one, or the rows of a multi-vector.
#[derive(Debug, Clone, PartialEq)]
pub enum NamedVector {
    /// A single vector.
    Single(Box<[f32]>),
    /// The rows of a multi-vector.
    Multi(Box<[Box<[f32]>]>),
}

/// A stored object. Its id is the key in the map of objects.
#[derive(Debug, Clone, PartialEq)]
pub struct Object {
    /// Creation time in Unix milliseconds.
    pub created: i64,
    /// Time of the last write in Unix milliseconds.
    pub updated: i64,
    /// The properties as reads return them: compact JSON with sorted members, and `href` in references.
    pub properties: Box<str>,
    /// The unnamed vector.
    pub vector: Option<Box<[f32]>>,
    /// Named vectors, sorted by name.
    pub vectors: Vec<(Box<str>, NamedVector)>,
    /// The id as text in the id index, if the write that created the object or last changed its vectors did not use the
    /// canonical form.
    pub(in crate::sandbox) indexed: Option<Box<str>>,
    /// Why no page with this object can be read: the server mistakes a property for coordinates.
    pub(in crate::sandbox) unreadable: Option<Box<str>>,
    pub(in crate::sandbox) holes: Holes,
    /// The properties that the index of null states still lists as null, because a batch has appended their references.
    pub(in crate::sandbox) indexed_as_null: Vec<Box<str>>,
}

/// The indexes that lack a stored object.
#[derive(Debug, Clone, Copy, Default, PartialEq)]
pub(in crate::sandbox) struct Holes {
    /// The nodes whose vector and geo indexes lack it.
    pub vectors: NodeSet,
    /// True if the indexes of ids and properties lack it.
    pub in_filters: bool,
    pub is_queued: bool,
    /// True if the graph has it and does not lead to it, however often it is written.
    pub is_cut_off: bool,
    /// True if the graph leads to it only from its island. Writing it again moves it off the island.
    pub is_on_island: bool,
    /// True if it is on an island that the rest of the graph leads to.
    pub is_in_trap: bool,
    /// True if a search near it ends on the island, if there is one, however often it is written.
    pub leads_to_island: bool,
    /// Changes with the vectors and coordinates, like the server's internal id.
    pub version: u64,
}

impl Holes {
    /// True if vector and geo searches on this node miss the object.
    pub fn hide_from(self, node: usize) -> bool {
        self.is_queued || self.vectors.0 & NodeSet::of([node]).0 != 0
    }
}

/// Some nodes of a cluster of up to 64.
#[derive(Debug, Clone, Copy, Default, PartialEq)]
pub(in crate::sandbox) struct NodeSet(u64);

impl NodeSet {
    pub const ALL: NodeSet = NodeSet(u64::MAX);

    pub fn of(nodes: impl IntoIterator<Item = usize>) -> NodeSet {
        NodeSet(
            nodes
                .into_iter()
                .fold(0, |bits, node| bits | (1 << (node % 64))),
        )
    }

    pub fn with(self, others: NodeSet) -> NodeSet {
        NodeSet(self.0 | others.0)
    }

    pub fn without(self, others: NodeSet) -> NodeSet {
        NodeSet(self.0 & !others.0)
    }
}

impl Object {
    /// The stored value of a property; null if the object has none. Each call parses all properties.
    pub(in crate::sandbox) fn property(&self, name: &str) -> Value {
        let properties: Value = serde_json::from_str(&self.properties).unwrap_or_default();
        properties[name].clone()
    }

    /// True if a vector has NaN or infinity. The server cannot write it as JSON, so its reply is empty.
    pub(in crate::sandbox) fn is_unwritable(&self) -> bool {
        let named = self.vectors.iter().flat_map(|(_, vector)| vector.rows());
        self.vector
            .iter()
            .map(|row| &**row)
            .chain(named)
            .any(|row| row.iter().any(|value| !value.is_finite()))
    }

    /// Appends the object as a listing or a single read returns it.
    pub(in crate::sandbox) fn write(
        &self,
        out: &mut String,
        class: &str,
        id: Uuid,
        with_vectors: bool,
        tenant: Option<&str>,
    ) {
        let _infallible = write!(
            out,
            "{{\"class\":\"{class}\",\"creationTimeUnix\":{},\"id\":\"{id}\",\"lastUpdateTimeUnix\":{},\"properties\":{}",
            self.created, self.updated, self.properties
        );
        if let Some(tenant) = tenant {
            write::member(out, "tenant");
            write::string(out, tenant);
        }
        if with_vectors && let Some(vector) = &self.vector {
            out.push_str(",\"vector\":");
            row(out, vector);
        }
        out.push_str(",\"vectorWeights\":null");
        if with_vectors && !self.vectors.is_empty() {
            out.push_str(",\"vectors\":");
            named(out, &self.vectors);
        }
        out.push('}');
    }
}

impl NamedVector {
    /// The rows; one for a single vector.
    pub fn rows(&self) -> Vec<&[f32]> {
        match self {
            NamedVector::Single(row) => vec![row],
            NamedVector::Multi(rows) => rows.iter().map(|row| &**row).collect(),
        }
    }
}

/// Appends one row of floats.
pub(in crate::sandbox) fn row(out: &mut String, values: &[f32]) {
    write::list(out, values, |out, value| write::float32(out, *value));
}

/// Appends the value of the member `vectors`.
pub(in crate::sandbox) fn named(out: &mut String, vectors: &[(Box<str>, NamedVector)]) {
    out.push('{');
    for (name, vector) in vectors {
        write::member(out, name);
        match vector {
            NamedVector::Single(values) => row(out, values),
            NamedVector::Multi(rows) => {
                write::list(out, rows.iter(), |out, values| row(out, values))
            }
        }
    }
    out.push('}');
}
