//! Finds the values and vectors of a stored object about which an incoming object says nothing.
//!
//! A merge erases a stored value or vector only if the incoming data says that it is empty. All other parts that the
//! incoming object lacks are *unstated*. `receiver` chooses the parts that a job protects; this module judges
//! single objects, for the writes of a merge and for its comparisons alike.
//!
//! An unstated part is no difference, unless other rows of the same file name it: the row may have dropped that value.

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet, HashMap};

use super::values::json::{JsonObjectWriter, elements_of, members_of};
use crate::error::Result;
use crate::model::{Key, Times};
use crate::pipe::{Vector, Visit, Walk, dimensions};

/// The names of some parts of an object.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct PartNames {
    /// A nested member is named by its path, such as `meta.source`.
    pub properties: BTreeSet<String>,
    /// The unnamed vector has an empty name.
    pub vectors: BTreeSet<String>,
}

impl PartNames {
    pub fn is_empty(&self) -> bool {
        self.properties.is_empty() && self.vectors.is_empty()
    }
}

/// The parts of a collection's objects that an incoming object may leave unstated. The default protects nothing.
#[derive(Clone, Debug, Default)]
pub(crate) struct ProtectedParts {
    /// The paths of the properties that an object states by naming them, even as null.
    properties: BTreeSet<String>,
    /// The paths of the properties that no object states, because no client can write their stored values.
    unwritable: BTreeSet<String>,
    /// The paths of the properties with a nested member in one of these two sets.
    parents: BTreeSet<String>,
    /// Those `properties` that some row of the incoming file names.
    named_in_file: BTreeSet<String>,
    /// The vectors that an object states only by having them, each with the names that it may have there.
    vectors: BTreeMap<String, Vec<String>>,
}

impl ProtectedParts {
    /// Protects the property at `path` from an object that does not name it.
    pub fn add_property(&mut self, path: String) {
        self.add_parents_of(&path);
        self.properties.insert(path);
    }

    /// Protects the property at `path` from every object.
    pub fn add_unwritable_property(&mut self, path: String) {
        self.add_parents_of(&path);
        self.unwritable.insert(path);
    }

    /// Protects a vector from an object that has it under none of the `incoming_names`.
    pub fn add_vector(&mut self, name: String, incoming_names: Vec<String>) {
        self.vectors.insert(name, incoming_names);
    }

    /// Notes that some row of the incoming file names the properties at these `paths`. A stored value there is then a
    /// difference from a row that does not name it.
    pub fn add_named_in_file(&mut self, paths: &BTreeSet<String>) {
        let named = paths.intersection(&self.properties);
        self.named_in_file.extend(named.cloned());
    }

    fn add_parents_of(&mut self, path: &str) {
        let parents = path.match_indices('.').map(|(at, _)| path[..at].to_owned());
        self.parents.extend(parents);
    }

    pub fn is_empty(&self) -> bool {
        self.properties.is_empty() && self.unwritable.is_empty() && self.vectors.is_empty()
    }

    pub fn has_vector(&self, name: &str) -> bool {
        self.vectors.contains_key(name)
    }

    pub fn has_vectors(&self) -> bool {
        !self.vectors.is_empty()
    }

    fn paths(&self) -> impl Iterator<Item = &String> {
        self.properties.iter().chain(&self.unwritable)
    }

    /// Adds the protected parts in one property of an object to those that the object has `named`.
    pub fn note_property(&self, named: &mut PartNames, path: &str, json: &str) {
        if self.properties.contains(path) || self.unwritable.contains(path) {
            named.properties.insert(path.to_owned());
        }
        if !self.parents.contains(path) {
            return;
        }
        if let Ok(members) = members_of(json) {
            for (name, value) in members {
                self.note_property(named, &format!("{path}.{name}"), value);
            }
        } else {
            // A null or a list is one value, which stands for all members.
            let prefix = format!("{path}.");
            let members = self.paths().filter(|it| it.starts_with(&prefix));
            named.properties.extend(members.cloned());
        }
    }

    /// Adds a vector of an object to the parts that the object has `named`, unless the vector is empty.
    pub fn note_vector(&self, named: &mut PartNames, name: Option<&str>, vector: Vector<'_>) {
        if self.has_vectors() && has_numbers(vector) {
            named.vectors.insert(name.unwrap_or_default().to_owned());
        }
    }

    fn is_unstated_property(&self, incoming: &PartNames, path: &str) -> bool {
        self.unwritable.contains(path)
            || self.properties.contains(path) && !incoming.properties.contains(path)
    }

    fn is_unstated_vector(&self, incoming: &PartNames, name: &str) -> bool {
        let names = self.vectors.get(name);
        names.is_some_and(|names| !names.iter().any(|it| incoming.vectors.contains(it)))
    }

    /// True if an object that names the `incoming` parts leaves any part unstated.
    pub fn is_partial(&self, incoming: &PartNames) -> bool {
        let mut vectors = self.vectors.keys();
        vectors.any(|name| self.is_unstated_vector(incoming, name))
            || self
                .paths()
                .any(|it| self.is_unstated_property(incoming, it))
    }

    /// True if an object that names the `incoming` parts leaves one of the `stored` parts unstated.
    pub fn leaves_unstated(&self, incoming: &PartNames, stored: &PartNames) -> bool {
        let mut properties = stored.properties.iter();
        let mut vectors = stored.vectors.iter();
        properties.any(|path| self.is_unstated_property(incoming, path))
            || vectors.any(|name| self.is_unstated_vector(incoming, name))
    }

    /// Adds to `all` what an object that names the `incoming` parts leaves unstated. An unstated property stands for its
    /// members.
    pub fn add_unstated(&self, incoming: &PartNames, all: &mut PartNames) {
        let is_unstated = |path: &str| self.is_unstated_property(incoming, path);
        for path in self.paths().filter(|path| is_unstated(path)) {
            let parent = path.rsplit_once('.').map(|(parent, _)| parent);
            if !parent.is_some_and(is_unstated) && !all.properties.contains(path) {
                all.properties.insert(path.clone());
            }
        }
        let vectors = self.vectors.keys();
        let vectors = vectors.filter(|name| self.is_unstated_vector(incoming, name));
        all.vectors.extend(vectors.cloned());
    }

    /// The parts that each of the `wanted` objects names, for those objects that leave a part unstated.
    pub fn names_in_partial_objects(
        &self,
        objects: &dyn Walk,
        wanted: &BTreeSet<Key>,
    ) -> Result<HashMap<Key, PartNames>> {
        let mut collector = NameCollector {
            protected: self,
            wanted,
            object: None,
            partial: HashMap::new(),
        };
        objects.walk(&mut collector)?;
        Ok(collector.partial)
    }

    /// Shows `visit` those `stored` objects that have an `incoming` one, without the unstated parts that are no
    /// difference. Returns, for each object with unstated parts, those that are not empty. Overwriting the object would
    /// erase these.
    pub fn walk_stated_parts(
        &self,
        stored: &dyn Walk,
        incoming: &HashMap<Key, PartNames>,
        visit: &mut dyn Visit,
    ) -> Result<HashMap<Key, PartNames>> {
        let mut filter = StatedPartsFilter {
            protected: self,
            incoming,
            visit,
            object: None,
            erased: HashMap::new(),
        };
        stored.walk(&mut filter)?;
        Ok(filter.erased)
    }
}

/// False for null, an empty list, and an object that has nothing else. The server stores the nulls in a nested object.
fn has_value(json: &str) -> bool {
    match members_of(json) {
        Ok(members) => members.into_iter().any(|(_, value)| has_value(value)),
        Err(_) => !matches!(json.trim_ascii(), "null" | "[]"),
    }
}

fn has_numbers(vector: Vector<'_>) -> bool {
    match vector {
        Vector::Multi { rows, .. } => !rows.is_empty(),
        // `dimensions` is 0 for a list of lists, which is how a listing over REST has a multi-vector.
        Vector::Json(text) if text.trim_start().starts_with('[') => {
            text.bytes().any(|it| it.is_ascii_digit())
        }
        _ => dimensions(vector) > 0,
    }
}

/// The visitor of [`ProtectedParts::names_in_partial_objects`].
struct NameCollector<'a> {
    protected: &'a ProtectedParts,
    wanted: &'a BTreeSet<Key>,
    /// The current object with the parts that it has named so far, if it is wanted.
    object: Option<(Key, PartNames)>,
    partial: HashMap<Key, PartNames>,
}

impl Visit for NameCollector<'_> {
    fn object(&mut self, key: &Key, _: Times) -> Result<()> {
        let is_wanted = self.wanted.contains(key);
        self.object = is_wanted.then(|| (key.clone(), PartNames::default()));
        Ok(())
    }

    fn property(&mut self, name: &str, json: &str) -> Result<()> {
        if let Some((_, named)) = &mut self.object {
            self.protected.note_property(named, name, json);
        }
        Ok(())
    }

    fn vector(&mut self, name: Option<&str>, vector: Vector<'_>) -> Result<()> {
        if let Some((_, named)) = &mut self.object {
            self.protected.note_vector(named, name, vector);
        }
        Ok(())
    }

    fn end(&mut self) -> Result<()> {
        if let Some((key, named)) = self.object.take()
            && self.protected.is_partial(&named)
        {
            self.partial.entry(key).or_insert(named);
        }
        Ok(())
    }

    fn needs_numbers(&self) -> bool {
        false
    }
}

/// The visitor of [`ProtectedParts::walk_stated_parts`].
struct StatedPartsFilter<'a> {
    protected: &'a ProtectedParts,
    incoming: &'a HashMap<Key, PartNames>,
    visit: &'a mut dyn Visit,
    /// The key of the current object, and the parts that its incoming object names.
    object: Option<(&'a Key, &'a PartNames)>,
    erased: HashMap<Key, PartNames>,
}

impl StatedPartsFilter<'_> {
    /// The value `json` of the current object's property at `path` without its unstated members; `None` if the property
    /// itself is unstated. A value that other rows of the file name stays.
    fn stated_value<'j>(&mut self, path: &str, json: &'j str) -> Option<Cow<'j, str>> {
        let (key, incoming) = self.object?;
        if self.protected.is_unstated_property(incoming, path) {
            let erased = self.erased.entry(key.clone()).or_default();
            if !has_value(json) {
                return None;
            }
            erased.properties.insert(path.to_owned());
            let is_dropped = self.protected.named_in_file.contains(path);
            return is_dropped.then_some(Cow::Borrowed(json));
        }
        if !self.protected.parents.contains(path) {
            return Some(Cow::Borrowed(json));
        }

        if let Ok(members) = members_of(json) {
            let mut object = JsonObjectWriter::default();
            for (name, value) in members {
                let value = self.stated_value(&format!("{path}.{name}"), value);
                object.add_raw_member(&name, value.as_deref());
            }
            return Some(Cow::Owned(object.close()));
        }
        let Ok(elements) = elements_of(json) else {
            return Some(Cow::Borrowed(json));
        };
        let elements = elements.into_iter();
        let elements = Vec::from_iter(elements.filter_map(|it| self.stated_value(path, it)));
        Some(Cow::Owned(format!("[{}]", elements.join(","))))
    }
}

impl Visit for StatedPartsFilter<'_> {
    fn object(&mut self, key: &Key, times: Times) -> Result<()> {
        self.object = self.incoming.get_key_value(key);
        match self.object {
            Some(_) => self.visit.object(key, times),
            None => Ok(()),
        }
    }

    fn property(&mut self, name: &str, json: &str) -> Result<()> {
        match self.stated_value(name, json) {
            Some(value) => self.visit.property(name, &value),
            None => Ok(()),
        }
    }

    fn vector(&mut self, name: Option<&str>, vector: Vector<'_>) -> Result<()> {
        let Some((key, incoming)) = self.object else {
            return Ok(());
        };
        let stored = name.unwrap_or_default();
        if !self.protected.is_unstated_vector(incoming, stored) {
            return self.visit.vector(name, vector);
        }
        if has_numbers(vector) {
            let erased = self.erased.entry(key.clone()).or_default();
            erased.vectors.insert(stored.to_owned());
        }
        Ok(())
    }

    fn end(&mut self) -> Result<()> {
        match self.object.take() {
            Some(_) => self.visit.end(),
            None => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::format::{Framing, LineWriter, Lines, Vectors};
    use crate::model::ObjectId;

    fn object(members: &str) -> Lines {
        let mut lines = Lines::default();
        let line = format!(r#"{{"id":"{}",{members}}}"#, ObjectId::NIL);
        lines.push(&line).unwrap();
        lines
    }

    /// The parts that the `stored` object would lose to the `incoming` one. A vector has `@` before its name.
    fn erased(incoming: &str, stored: &str) -> String {
        let mut protected = ProtectedParts::default();
        for path in ["name", "meta", "meta.a", "meta.b", "list"] {
            protected.add_property(path.to_owned());
        }
        protected.add_unwritable_property("list.hash".to_owned());
        protected.add_vector("only".to_owned(), vec!["only".to_owned(), String::new()]);

        let key = Key::of(ObjectId::NIL);
        let named = protected.names_in_partial_objects(&object(incoming), &[key.clone()].into());
        let mut writer = LineWriter::new("A", Vectors::Decimal, Framing::Lines);
        let erased = protected.walk_stated_parts(&object(stored), &named.unwrap(), &mut writer);
        let erased = erased.unwrap().remove(&key).unwrap_or_default();
        let vectors = erased.vectors.iter().map(|name| format!("@{name}"));
        Vec::from_iter(erased.properties.iter().cloned().chain(vectors)).join(" ")
    }

    #[test]
    fn a_stored_value_is_erased_only_by_an_object_that_names_it() {
        for (incoming, stored, expected) in [
            ("{}", r#"{"name":"x","other":1}"#, "name"),
            ("{}", r#"{"name":null,"list":[],"meta":{}}"#, ""),
            (r#"{"name":null}"#, r#"{"name":"x"}"#, ""),
            ("{}", r#"{"meta":{"a":1}}"#, "meta"),
            ("{}", r#"{"meta":{"a":null,"b":[]}}"#, ""),
            (r#"{"meta":{"a":2}}"#, r#"{"meta":{"a":1,"b":1}}"#, "meta.b"),
            (r#"{"meta":{"b":null}}"#, r#"{"meta":{"b":1}}"#, ""),
            (r#"{"meta":null}"#, r#"{"meta":{"a":1,"b":1}}"#, ""),
            (r#"{"list":[{"a":1}]}"#, r#"{"list":[{"b":1}]}"#, ""),
            (r#"{"list":[]}"#, r#"{"list":[{"hash":"h"}]}"#, "list.hash"),
        ] {
            let [incoming, stored] = [incoming, stored].map(|it| format!(r#""properties":{it}"#));
            assert_eq!(erased(&incoming, &stored), expected, "{incoming} {stored}");
        }
    }

    #[test]
    fn a_stored_value_that_other_rows_name_is_compared() {
        let mut protected = ProtectedParts::default();
        for path in ["sale", "tags", "shelf", "meta", "meta.a", "meta.b"] {
            protected.add_property(path.to_owned());
        }
        protected.add_unwritable_property("hash".to_owned());
        let in_file = ["sale", "tags", "hash", "meta", "meta.a"];
        protected.add_named_in_file(&in_file.map(str::to_owned).into());

        let incoming = object(r#""properties":{"meta":{}}"#);
        let stored = object(
            r#""properties":{"sale":1,"tags":[],"shelf":2,"hash":"h","meta":{"a":3,"b":4}}"#,
        );
        let named = protected.names_in_partial_objects(&incoming, &[Key::of(ObjectId::NIL)].into());
        let mut compared = Properties::default();
        protected
            .walk_stated_parts(&stored, &named.unwrap(), &mut compared)
            .unwrap();
        assert_eq!(compared.0, ["sale=1", r#"meta={"a":3}"#]);
    }

    /// Collects the visited properties as `name=json`.
    #[derive(Default)]
    struct Properties(Vec<String>);

    impl Visit for Properties {
        fn object(&mut self, _: &Key, _: Times) -> Result<()> {
            Ok(())
        }

        fn property(&mut self, name: &str, json: &str) -> Result<()> {
            self.0.push(format!("{name}={json}"));
            Ok(())
        }

        fn vector(&mut self, _: Option<&str>, _: Vector<'_>) -> Result<()> {
            Ok(())
        }

        fn end(&mut self) -> Result<()> {
            Ok(())
        }
    }

    #[test]
    fn a_multi_vector_in_json_counts_as_a_vector() {
        for (json, expected) in [
            ("[[1,2],[3,4]]", true),
            ("[0]", true),
            ("[[]]", false),
            ("[]", false),
            ("null", false),
        ] {
            assert_eq!(has_numbers(Vector::Json(json)), expected, "{json}");
        }
    }

    #[test]
    fn only_a_vector_replaces_a_stored_vector() {
        let stored = r#""vectors":{"only":[1,2],"computed":[3]}"#;
        for (incoming, expected) in [
            (r#""properties":{}"#, "@only"),
            (r#""vector":null"#, "@only"),
            (r#""vectors":{"only":[]}"#, "@only"),
            (r#""vectors":{"only":[5,6]}"#, ""),
            (r#""vector":[5,6]"#, ""),
        ] {
            assert_eq!(erased(incoming, stored), expected, "{incoming}");
        }
    }
}
