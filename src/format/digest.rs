//! An order-independent digest of a set of objects, 32 bytes long.
//!
//! It is Σ blake3(length-prefixed tenant, id, canonical object) mod 2^256 for each tenant, with the number of
//! objects. Because it is a sum, lanes can run in any order, the digests of batches can be added, and an archive can
//! be compared with a live collection in one pass. Times and blob hashes are left out, because a restore cannot
//! reproduce them. Only `col diff` and `col verify --live` ask for blob hashes, and they store no digest.

use std::ops::Range;
use std::sync::Arc;

use ahash::HashMap;

use super::canonical::{
    CollectionNameMapping, ComparisonHint, write_canonical, write_length_prefixed,
};
use super::tally::{Digest, Tallies, vector_tally_mut};
use crate::error::{Error, Kind, Result};
use crate::job::VectorTally;
use crate::model::{Centroids, Definition, Key, Renames, Times};
use crate::pipe::{Vector, Visit, decode_vector};

/// The rules for comparing and hashing the objects of a collection, derived from its definition: mainly the types of
/// its properties and the collection names in references. Created once and shared.
#[derive(Clone, Debug)]
pub struct Shape {
    names: CollectionNameMapping,
    hints: HashMap<String, ComparisonHint>,
    /// The only vector of a collection without an unnamed one. The server stores an unnamed vector under this name.
    sole_vector: Option<String>,
    pub(crate) centroids: Centroids,
}

impl Shape {
    /// Creates the shape of the collection with this definition.
    pub fn of(definition: &Definition) -> Result<Arc<Self>> {
        Shape::renamed(definition, Renames::default())
    }

    /// Creates a shape for a comparison with a collection whose references use other names. `others` maps the names in
    /// this definition to those of the other collection. The collection's own name never matters.
    pub fn renamed(definition: &Definition, others: Renames) -> Result<Arc<Self>> {
        let own = definition.name()?.as_str().to_owned();
        let hints = ComparisonHint::by_property_name(&definition.properties()?);
        Ok(Arc::new(Shape {
            names: CollectionNameMapping { own, others },
            hints,
            sole_vector: None,
            centroids: definition.centroids()?,
        }))
    }

    /// Creates a shape like [`Shape::renamed`] that also follows how the server stores vectors. If the collection has
    /// only one named vector and no unnamed one, an unnamed vector is compared under that name.
    pub(crate) fn with_sole_vector_fallback(
        definition: &Definition,
        others: Renames,
    ) -> Result<Arc<Self>> {
        let vectors = definition.vectors()?;
        let is_sole = !vectors.has_legacy && vectors.named.len() == 1;
        let mut shape = Shape::renamed(definition, others)?;
        if is_sole && let Some(shape) = Arc::get_mut(&mut shape) {
            shape.sole_vector = vectors.named.into_iter().next();
        }
        Ok(shape)
    }

    /// Copies this shape and adjusts it for a comparison with `other`, where a property may have another numeric type.
    pub(crate) fn with_numeric_types_aligned(&self, other: &Shape) -> Arc<Self> {
        let mut shape = self.clone();
        ComparisonHint::relax_mismatched_ints(&mut shape.hints, &other.hints);
        Arc::new(shape)
    }

    /// Copies this shape for a comparison in which blob hashes count. Its digests differ from the stored ones.
    pub(crate) fn with_blob_hashes_compared(&self) -> Arc<Self> {
        let mut shape = self.clone();
        ComparisonHint::compare_blob_hashes(&mut shape.hints);
        Arc::new(shape)
    }

    /// The name under which the server stores the vector `name`. An unnamed vector gets the name of the collection's
    /// only vector if this shape knows one, and otherwise the empty name.
    pub(crate) fn stored_vector_name<'a>(&'a self, name: Option<&'a str>) -> &'a str {
        name.or(self.sole_vector.as_deref()).unwrap_or_default()
    }

    pub(super) fn comparison_hint(&self, property: &str) -> &ComparisonHint {
        self.hints.get(property).unwrap_or(&ComparisonHint::Plain)
    }

    pub(super) fn names(&self) -> &CollectionNameMapping {
        &self.names
    }
}

/// The maximum number of vector tallies that a [`Digester`] keeps from one object to the next, to reuse their names.
const MAX_RETAINED_VECTOR_TALLIES: usize = 16;

/// A visitor that computes the digest of the visited objects.
pub struct Digester {
    shape: Arc<Shape>,
    tallies: Tallies,
    key: Option<Key>,
    last: [u8; 32],
    /// The vectors of the current object. Names of earlier objects stay in the list with a count of 0.
    vectors: Vec<VectorTally>,
    /// The current object: tenant, id, members.
    body: Vec<u8>,
    /// The offset of the first member in `body`.
    head: usize,
    /// The ranges of each member in `body`: its name with a tag before it, and the whole member.
    members: Vec<(Range<usize>, Range<usize>)>,
    scratch: Vec<u8>,
}

impl Digester {
    /// A digester for objects with this shape.
    pub fn new(shape: Arc<Shape>) -> Self {
        Digester {
            shape,
            tallies: Tallies::default(),
            key: None,
            last: [0; 32],
            vectors: Vec::new(),
            body: Vec::new(),
            head: 0,
            members: Vec::new(),
            scratch: Vec::new(),
        }
    }

    /// Returns the tallies so far and starts again at zero.
    pub fn take(&mut self) -> Tallies {
        std::mem::take(&mut self.tallies)
    }

    /// The hash of the object that was visited last, for comparing single objects.
    pub fn last(&self) -> [u8; 32] {
        self.last
    }

    fn add_vector(&mut self, name: Option<&str>, dimensions: usize, bytes: &[u8]) {
        if bytes.is_empty() {
            return;
        }
        let stored_as = name.or(self.shape.sole_vector.as_deref());
        let named = begin_member(
            &mut self.body,
            if stored_as.is_none() { b'v' } else { b'w' },
            stored_as.unwrap_or(""),
        );
        self.body
            .extend_from_slice(&(dimensions as u64).to_le_bytes());
        write_length_prefixed(&mut self.body, bytes);
        self.members
            .push((named.clone(), named.start..self.body.len()));
        self.add_to_vector_tally(name.unwrap_or_default(), dimensions, bytes.len());
    }

    fn add_to_vector_tally(&mut self, name: &str, dimensions: usize, bytes: usize) {
        let numbers = if dimensions == 0 {
            bytes / 4
        } else {
            dimensions
        };
        let dimensions = u32::try_from(numbers).unwrap_or(u32::MAX);
        vector_tally_mut(&mut self.vectors, name, dimensions).count += 1;
    }

    fn sort_members_by_name(&mut self) {
        let body = &self.body;
        let name = |member: &(Range<usize>, Range<usize>)| &body[member.0.clone()];
        // Names usually differ in their first bytes, so a loop is faster than a call of memcmp.
        if self
            .members
            .is_sorted_by(|one, two| name(one).iter().le(name(two)))
        {
            return;
        }
        self.members.sort_by(|one, two| name(one).cmp(name(two)));
        self.scratch.clear();
        self.scratch.extend_from_slice(&body[..self.head]);
        for (_, whole) in &self.members {
            self.scratch.extend_from_slice(&body[whole.clone()]);
        }
        std::mem::swap(&mut self.body, &mut self.scratch);
    }
}

/// Appends the tag and the name of a property or vector to `body`, the bytes that are hashed. Returns their range, by
/// which the members are sorted.
fn begin_member(body: &mut Vec<u8>, tag: u8, name: &str) -> Range<usize> {
    let start = body.len();
    body.push(tag);
    body.extend_from_slice(name.as_bytes());
    let end = body.len();
    body.extend_from_slice(&(name.len() as u64).to_le_bytes());
    start..end
}

impl Visit for Digester {
    fn object(&mut self, key: &Key, _: Times) -> Result<()> {
        self.key = Some(key.clone());
        self.body.clear();
        self.members.clear();
        self.vectors.truncate(MAX_RETAINED_VECTOR_TALLIES);
        self.vectors.iter_mut().for_each(|vector| vector.count = 0);
        // One buffer holds the whole object, because blake3 hashes the parts of a long input in parallel.
        write_length_prefixed(&mut self.body, key.tenant.as_str().as_bytes());
        self.body.extend_from_slice(&key.id.0);
        self.head = self.body.len();
        Ok(())
    }

    fn property(&mut self, name: &str, json: &str) -> Result<()> {
        let hint = self.shape.comparison_hint(name);
        if matches!(hint, ComparisonHint::Ignored) || json.trim_ascii() == "null" {
            return Ok(());
        }
        let named = begin_member(&mut self.body, b'p', name);
        write_canonical(&mut self.body, json, hint, &self.shape.names);
        self.members
            .push((named.clone(), named.start..self.body.len()));
        Ok(())
    }

    fn vector(&mut self, name: Option<&str>, vector: Vector<'_>) -> Result<()> {
        match vector {
            Vector::Single(bytes) => self.add_vector(name, 0, bytes),
            Vector::Multi { dimensions, rows } => self.add_vector(name, dimensions, rows),
            Vector::Json(text) => {
                let mut buffer = std::mem::take(&mut self.scratch);
                let outcome = decode_vector(text, &mut buffer).map(|vector| match vector {
                    Some(Vector::Single(bytes)) => self.add_vector(name, 0, bytes),
                    Some(Vector::Multi { dimensions, rows }) => {
                        self.add_vector(name, dimensions, rows)
                    }
                    _ => {}
                });
                self.scratch = buffer;
                return outcome;
            }
        }
        Ok(())
    }

    fn end(&mut self) -> Result<()> {
        let key = self
            .key
            .take()
            .ok_or_else(|| Error::new(Kind::Failed, "an object ended without a start"))?;
        self.sort_members_by_name();
        self.last = *blake3::hash(&self.body).as_bytes();
        let digest = Digest(self.last);
        self.tallies
            .add(&key.tenant, 1, digest, Some(&self.vectors));
        Ok(())
    }
}

/// A visitor that forwards each object, property and vector to two other visitors.
pub struct Both<'a>(pub &'a mut dyn Visit, pub &'a mut dyn Visit);

impl Visit for Both<'_> {
    fn object(&mut self, key: &Key, times: Times) -> Result<()> {
        self.0.object(key, times)?;
        self.1.object(key, times)
    }

    fn property(&mut self, name: &str, json: &str) -> Result<()> {
        self.0.property(name, json)?;
        self.1.property(name, json)
    }

    fn vector(&mut self, name: Option<&str>, vector: Vector<'_>) -> Result<()> {
        self.0.vector(name, vector)?;
        self.1.vector(name, vector)
    }

    fn end(&mut self) -> Result<()> {
        self.0.end()?;
        self.1.end()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::ObjectId;

    fn digest(class: &str, name: &str, json: &str) -> Digest {
        let definition = r#"{"class":"CLASS","properties":[
            {"name":"i","dataType":["int"]},{"name":"is","dataType":["int[]"]},{"name":"n","dataType":["number"]},
            {"name":"d","dataType":["date"]},{"name":"ds","dataType":["date[]"]},{"name":"t","dataType":["text"]},
            {"name":"g","dataType":["geoCoordinates"]},{"name":"p","dataType":["phoneNumber"]},{"name":"r","dataType":["CLASS"]},
            {"name":"h","dataType":["blobHash"]},
            {"name":"o","dataType":["object"],"nestedProperties":[{"name":"i","dataType":["int"]},{"name":"d","dataType":["date"]}]}]}"#;
        let definition = Definition::parse(definition.replace("CLASS", class)).unwrap();
        let mut digester = Digester::new(Shape::of(&definition).unwrap());
        digester
            .object(&Key::of(ObjectId::NIL), Times::default())
            .unwrap();
        digester.property(name, json).unwrap();
        digester.end().unwrap();
        digester.take().digest()
    }

    #[test]
    fn values_that_are_equal_for_the_server_have_the_same_digest() {
        for (name, one, other) in [
            ("i", "5", "5.0"),
            ("i", "-9223372036854775808", "-9223372036854776000"),
            ("is", "[1,2e3]", "[1.0, 2000]"),
            ("n", "1", "1.0"),
            ("n", "1e2", "100"),
            (
                "d",
                r#""2020-01-01T00:00:00+00:00""#,
                r#""2020-01-01T00:00:00Z""#,
            ),
            (
                "ds",
                r#"["2020-01-01T00:00:00+00:00"]"#,
                r#"[ "2020-01-01T00:00:00Z" ]"#,
            ),
            ("t", r#""\u00e9\/""#, r#""é/""#),
            (
                "g",
                r#"{"latitude":52.3932696,"longitude":4.8374}"#,
                r#"{"longitude":4.8374000,"latitude":52.39327}"#,
            ),
            (
                "p",
                r#"{"input":"1","defaultCountry":"de","valid":true}"#,
                r#"{"defaultCountry":"de","input":"1","national":5}"#,
            ),
            (
                "p",
                r#"{"input":"1","defaultCountry":""}"#,
                r#"{"input":"1"}"#,
            ),
            (
                "r",
                r#"[{"beacon":"weaviate://localhost/X/1","href":"/a"}]"#,
                r#"[{"beacon":"weaviate://localhost/X/1"}]"#,
            ),
            (
                "o",
                r#"{"i":1.0,"d":"2020-01-01T00:00:00+00:00"}"#,
                r#"{"d":"2020-01-01T00:00:00Z","i":1}"#,
            ),
            ("h", r#""abc""#, "null"),
            ("t", "null", " null "),
        ] {
            assert_eq!(
                digest("A", name, one),
                digest("A", name, other),
                "{name}: {one} and {other}"
            );
        }
    }

    #[test]
    fn values_that_differ_for_the_server_have_different_digests() {
        for (name, one, other) in [
            ("i", "5", "6"),
            ("n", "0.0", "-0.0"),
            ("n", "1", "1.0000000000000002"),
            ("t", r#""a""#, r#""A""#),
            (
                "t",
                r#""2020-01-01T00:00:00+00:00""#,
                r#""2020-01-01T00:00:00Z""#,
            ),
            ("t", "null", r#""""#),
            ("is", "[]", "null"),
            ("is", "[1,2]", "[2,1]"),
            ("o", r#"{"i":null}"#, "{}"),
            ("o", r#"{"a":"","b":"c"}"#, r#"{"a":"b","c":""}"#),
            (
                "g",
                r#"{"latitude":1.0,"longitude":2.0}"#,
                r#"{"latitude":2.0,"longitude":1.0}"#,
            ),
            ("p", r#"{"input":"1"}"#, r#"{"input":"2"}"#),
            (
                "r",
                r#"[{"beacon":"weaviate://localhost/X/1"}]"#,
                r#"[{"beacon":"weaviate://localhost/Y/1"}]"#,
            ),
            ("r", "[]", "null"),
        ] {
            assert_ne!(
                digest("A", name, one),
                digest("A", name, other),
                "{name}: {one} and {other}"
            );
        }
    }

    #[test]
    fn a_reference_to_its_own_collection_survives_a_rename() {
        let beacon = |class: &str| format!(r#"[{{"beacon":"weaviate://localhost/{class}/1"}}]"#);
        assert_eq!(
            digest("A", "r", &beacon("A")),
            digest("B", "r", &beacon("B"))
        );
        assert_ne!(
            digest("A", "r", &beacon("A")),
            digest("B", "r", &beacon("A"))
        );
        assert_ne!(
            digest("A", "r", &beacon("A")),
            digest("A", "r", &beacon("AA"))
        );
    }

    fn digest_of(definition: &str, others: Renames, json: &str) -> Digest {
        let definition = Definition::parse(definition.to_owned()).unwrap();
        let mut digester = Digester::new(Shape::renamed(&definition, others).unwrap());
        digester
            .object(&Key::of(ObjectId::NIL), Times::default())
            .unwrap();
        digester.property("r", json).unwrap();
        digester.end().unwrap();
        digester.take().digest()
    }

    fn beacons(list: &[&str]) -> String {
        let beacon =
            |path: &&str| serde_json::json!({"beacon": format!("weaviate://localhost/{path}")});
        list.iter()
            .map(beacon)
            .collect::<serde_json::Value>()
            .to_string()
    }

    #[test]
    fn references_to_renamed_collections_are_equal_if_the_names_are_mapped() {
        let old = r#"{"class":"A","properties":[{"name":"r","dataType":["A","B","C"]}]}"#;
        let new = r#"{"class":"B","properties":[{"name":"r","dataType":["B","B2","C"]}]}"#;
        let name = |name: &str| crate::model::CollectionName::parse(name).unwrap();
        let back = Renames::of([(name("B"), name("A")), (name("B2"), name("B"))]).unwrap();
        let before = |list: &[&str]| digest_of(old, Renames::default(), &beacons(list));
        let after = |list: &[&str]| digest_of(new, back.clone(), &beacons(list));
        let all = before(&["A/1", "B/1", "C/1", "B/1"]);
        assert_eq!(all, after(&["B/1", "B2/1", "C/1", "B2/1"]));
        assert_ne!(all, after(&["B/1", "B2/1", "B2/1", "C/1"]), "another order");
        assert_ne!(all, after(&["B/1", "B2/1", "C/1"]), "a duplicate less");
        let unknown = digest_of(
            new,
            Renames::default(),
            &beacons(&["B/1", "B2/1", "C/1", "B2/1"]),
        );
        assert_ne!(all, unknown);
    }

    #[test]
    fn a_beacon_without_a_collection_refers_to_the_only_possible_one() {
        let with = |targets: &str, list: &[&str]| {
            let definition =
                format!(r#"{{"class":"A","properties":[{{"name":"r","dataType":{targets}}}]}}"#);
            digest_of(&definition, Renames::default(), &beacons(list))
        };
        assert_eq!(with(r#"["B"]"#, &["1"]), with(r#"["B"]"#, &["B/1"]));
        assert_eq!(with(r#"["A"]"#, &["1"]), with(r#"["A"]"#, &["A/1"]));
        assert_ne!(with(r#"["B","C"]"#, &["1"]), with(r#"["B","C"]"#, &["B/1"]));
    }

    #[test]
    fn deeply_nested_values_are_part_of_the_digest() {
        let deep = |depth: usize| "[".repeat(depth) + &"]".repeat(depth);
        assert_ne!(digest("A", "x", &deep(500)), digest("A", "x", &deep(501)));
    }
}
