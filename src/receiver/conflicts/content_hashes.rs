//! Reduces objects to hashes, so that an object of the source can be compared with the one in the target.
//!
//! Only the parts that a job writes are compared. Lists of references and vectors that the target may compute are
//! hashed separately, so an object that only waits for the references pass can be told from one that really differs.
//! What happens to a differing object is left to the conflict policy.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::Arc;

use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::error::Result;
use crate::format::{Digester, PartNames, ProtectedParts, Shape};
use crate::model::{Beacon, Definition, Key, Times};
use crate::pipe::{Vector, Visit, Walk};

/// The hashes of one object's properties, references and vectors, for comparing it with another version of the object.
/// The default value differs from the content of every real object.
#[derive(Clone, Default, Serialize, Deserialize)]
pub(crate) struct HashedContent {
    /// The hash of the object's properties and vectors, except those that are ignored or hashed separately.
    hash: [u8; 32],
    /// One hash for each reference property of the object, over the property's name and its list of references.
    references: BTreeSet<[u8; 32]>,
    /// The object's lists of references as JSON, by the name of their property.
    lists: BTreeMap<String, String>,
    /// One hash for each vector of the object that the target's server may compute itself.
    computed: BTreeSet<[u8; 32]>,
    /// The hashes of the object's values for the properties that only the target's schema has, by property path.
    /// [`ContentHasher::others`] names these properties.
    #[serde(skip)]
    others: BTreeMap<String, [u8; 32]>,
    /// True if the object has a vector that was left out of the hashes because of [`ContentHasher::hidden_vectors`].
    #[serde(skip)]
    has_hidden_vectors: bool,
    /// The [`ContentHasher::protected`] parts that the object names.
    #[serde(skip)]
    named: PartNames,
    /// True if the object says nothing about some protected part.
    #[serde(skip)]
    is_partial: bool,
    /// Set for an existing object that has parts about which the source's object says nothing.
    #[serde(skip)]
    unstated: Option<Box<UnstatedParts>>,
    #[serde(skip)]
    pub times: Times,
}

/// An existing object, divided by what the source's object with the same key states.
#[derive(Clone)]
struct UnstatedParts {
    /// The values and vectors that overwriting the object would erase.
    erased: PartNames,
    /// The object without its unstated parts, except the values that other rows of the file name.
    rest: HashedContent,
}

/// The content hashes of several objects, by the key of each object.
pub(crate) type Contents = HashMap<Key, HashedContent>;

/// The result of comparing an object that exists in the target with the object that the job would write.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ContentMatch {
    Equal,
    /// The existing object is equal, except that it lacks some reference properties or the centroid vectors that are
    /// computed from them. Objects are in this state between the objects pass and the references pass.
    LacksReferences,
    Different,
    /// The existing object differs, and overwriting it would erase a [`ContentHasher::protected`] part.
    Protected,
}

impl HashedContent {
    /// Compares this object, which the job would write, with the one that exists in the target. Creation and update
    /// times are ignored, and so are computed vectors that only the existing object has, and its unstated parts
    /// that no row of the file names.
    pub fn compare_with_existing(&self, existing: &HashedContent) -> ContentMatch {
        let mut found = self.compare_hashes(existing);
        if found == ContentMatch::Different
            && let Some(unstated) = &existing.unstated
        {
            found = self.compare_hashes(&unstated.rest);
        }
        if found == ContentMatch::Different && self.would_erase_protected_parts(existing) {
            return ContentMatch::Protected;
        }
        found
    }

    fn compare_hashes(&self, existing: &HashedContent) -> ContentMatch {
        let has_others = self
            .others
            .iter()
            .all(|(name, it)| existing.others.get(name) == Some(it));
        if !self.equals_except_missing_references(existing) || !has_others {
            return ContentMatch::Different;
        }
        let has_vectors = self.computed.is_subset(&existing.computed);
        if has_vectors && existing.references.len() == self.references.len() {
            ContentMatch::Equal
        } else if has_vectors || existing.computed.is_subset(&self.computed) {
            ContentMatch::LacksReferences
        } else {
            ContentMatch::Different
        }
    }

    /// True if writing this object would erase a protected part of the `existing` one. An object that could not be read
    /// may have any part.
    pub(super) fn would_erase_protected_parts(&self, existing: &HashedContent) -> bool {
        let is_unread = existing.hash == [0; 32];
        self.is_partial && is_unread || existing.erased_parts().is_some()
    }

    /// The protected parts that this existing object would lose if it were overwritten; `None` if there are none.
    pub fn erased_parts(&self) -> Option<&PartNames> {
        let erased = &self.unstated.as_ref()?.erased;
        (!erased.is_empty()).then_some(erased)
    }

    /// True if the object says nothing about some protected part.
    pub(super) fn is_partial(&self) -> bool {
        self.is_partial
    }

    /// Makes the unstated parts of this existing object count as differences.
    pub fn drop_protection(&mut self) {
        self.unstated = None;
    }

    pub fn has_references(&self) -> bool {
        !self.references.is_empty()
    }

    /// True if writing this object would erase a value that the `existing` object has in a property that only the
    /// target's schema declares.
    pub fn would_erase_target_only_values(&self, existing: &HashedContent) -> bool {
        existing
            .others
            .keys()
            .any(|it| !self.others.contains_key(it))
    }

    /// True if the object holds data that the job does not write: a value of a property that only the target's schema
    /// has, or a vector that is left out of the comparison.
    pub fn has_target_only_values(&self) -> bool {
        self.has_hidden_vectors || !self.others.is_empty()
    }

    /// The object's lists of references as JSON, by the name of their property.
    pub fn reference_json_by_property(&self) -> &BTreeMap<String, String> {
        &self.lists
    }

    /// True if the `existing` object has the same properties and vectors as this one, and each of its lists of
    /// references is equal to this object's list. The existing object may lack whole lists, and computed vectors are
    /// ignored.
    pub fn equals_except_missing_references(&self, existing: &HashedContent) -> bool {
        self.hash == existing.hash && existing.references.is_subset(&self.references)
    }

    /// A 63-bit hash of the object's content without its references and computed vectors. It is never `i64::MIN` or
    /// `i64::MAX`.
    pub fn checksum_without_references(&self) -> i64 {
        truncate_to_63_bits(&self.hash)
    }

    /// A 63-bit hash of `time` and of the object's content, with its references but without computed vectors. It is
    /// never `i64::MIN` or `i64::MAX`.
    pub fn content_and_time_checksum(&self, time: i64) -> i64 {
        let mut hasher = blake3::Hasher::new();
        hasher.update(&time.to_le_bytes()).update(&self.hash);
        for list in &self.references {
            hasher.update(list);
        }
        truncate_to_63_bits(hasher.finalize().as_bytes())
    }

    /// The references of this object that its `copy` lacks, as beacons (Weaviate's URLs of referenced objects). `None`
    /// if the copy differs in anything else.
    pub fn references_missing_in_copy(&self, copy: &HashedContent) -> Option<Vec<String>> {
        if self.hash != copy.hash || !self.computed.is_subset(&copy.computed) {
            return None;
        }
        // Only the ids are compared, because the referenced collections may have other names in the copy.
        let id = |beacon: &str| Beacon::parse(beacon).map(|it| it.id.to_owned());
        let mut lacking = Vec::new();
        let mut copied = copy.reference_beacons()?.into_iter().peekable();
        for (property, beacon) in self.reference_beacons()? {
            if copied
                .next_if(|(name, other)| *name == property && id(other) == id(&beacon))
                .is_none()
            {
                lacking.push(beacon);
            }
        }
        copied.next().is_none().then_some(lacking)
    }

    /// All references of the object in order, each as the name of its property and its beacon. `None` if a list of
    /// references is malformed.
    fn reference_beacons(&self) -> Option<Vec<(&str, String)>> {
        let mut all = Vec::new();
        for (property, json) in &self.lists {
            for reference in serde_json::from_str::<Vec<Value>>(json).ok()? {
                all.push((property.as_str(), reference["beacon"].as_str()?.to_owned()));
            }
        }
        Some(all)
    }

    /// True if both objects are equal, ignoring their times and the vectors that the server computes.
    pub fn equals_ignoring_computed_vectors(&self, other: &HashedContent) -> bool {
        self.hash == other.hash && self.references == other.references
    }

    /// True if `other`, the object in the target, already equals this object of the source, so that it needs no write.
    pub fn equals_existing_object(&self, other: &HashedContent) -> bool {
        self.compare_with_existing(other) == ContentMatch::Equal
    }

    /// True if both objects are equal, ignoring their times, their references and the vectors that the server computes.
    pub fn equals_ignoring_references(&self, other: &HashedContent) -> bool {
        self.hash == other.hash
    }
}

/// Shortens a hash to a signed number of 63 bits, so that it is never `i64::MIN` or `i64::MAX`.
fn truncate_to_63_bits(hash: &[u8; 32]) -> i64 {
    i64::from_le_bytes(hash.first_chunk().copied().unwrap_or_default()) >> 1
}

/// True if the JSON `value` holds something other than null at this `path` of nested property names. In a list, one
/// such element is enough.
fn has_value_at_path(value: &Value, mut path: std::str::Split<'_, char>) -> bool {
    match value.as_array() {
        Some(all) => all.iter().any(|it| has_value_at_path(it, path.clone())),
        None => path
            .next()
            .map_or(!value.is_null(), |it| has_value_at_path(&value[it], path)),
    }
}

/// Computes the [`HashedContent`] of objects. Its fields say which properties and vectors are ignored, and which are
/// hashed separately.
#[derive(Clone)]
pub(crate) struct ContentHasher {
    pub shape: Arc<Shape>,
    /// The properties that are left out of the hashes, unless they are also in `references`.
    pub hidden: BTreeSet<String>,
    /// The names of the vectors that are left out of the hashes. The empty name stands for the unnamed vector.
    pub hidden_vectors: BTreeSet<String>,
    /// The reference properties, which the references pass writes after the objects. Each is hashed separately.
    pub references: BTreeSet<String>,
    /// The names of the vectors that the target's server may compute, in addition to centroid vectors, which always
    /// count as computed. Each is hashed separately.
    pub computed: BTreeSet<String>,
    /// The paths of the properties that only the target's schema has, and whose values the job must not erase. Each is
    /// hashed separately.
    pub others: BTreeSet<String>,
    /// The parts of existing objects that the job erases only if the source says that they are empty.
    pub protected: Arc<ProtectedParts>,
}

impl ContentHasher {
    /// Creates a hasher that covers all vectors and all properties of an object, except the `hidden` properties.
    pub fn ignoring_properties(shape: Arc<Shape>, hidden: BTreeSet<String>) -> Self {
        ContentHasher {
            shape,
            hidden,
            hidden_vectors: BTreeSet::new(),
            references: BTreeSet::new(),
            computed: BTreeSet::new(),
            others: BTreeSet::new(),
            protected: Arc::default(),
        }
    }

    /// Creates a hasher that covers whole objects of a collection with this schema, and hashes each list of references
    /// separately.
    pub fn with_separate_reference_lists(definition: &Definition) -> Result<Self> {
        Ok(ContentHasher {
            references: definition.reference_names()?,
            ..ContentHasher::ignoring_properties(Shape::of(definition)?, BTreeSet::new())
        })
    }

    /// Hashes each of the `objects`, and returns the contents by key. If a key occurs more than once, its last object
    /// counts.
    pub fn hash_objects(&self, objects: &dyn Walk) -> Result<HashMap<Key, HashedContent>> {
        let mut hasher = HashingVisitor::new(self);
        objects.walk(&mut hasher)?;
        Ok(hasher.contents)
    }

    /// Hashes the target's `objects` like [`Self::hash_objects`], and finds in each the protected parts about which its
    /// `incoming` object says nothing.
    pub fn hash_existing_objects<'c>(
        &self,
        objects: &dyn Walk,
        incoming: impl Fn(&Key) -> Option<&'c HashedContent>,
    ) -> Result<Contents> {
        let mut contents = self.hash_objects(objects)?;
        let mut partial = HashMap::new();
        for (key, stored) in &contents {
            if let Some(ours) = incoming(key)
                && self.protected.leaves_unstated(&ours.named, &stored.named)
            {
                partial.insert(key.clone(), ours.named.clone());
            }
        }
        if partial.is_empty() {
            return Ok(contents);
        }

        let mut stated = HashingVisitor::new(self);
        let protected = &self.protected;
        for (key, erased) in protected.walk_stated_parts(objects, &partial, &mut stated)? {
            if let Some(content) = contents.get_mut(&key)
                && let Some(rest) = stated.contents.remove(&key)
            {
                content.unstated = Some(Box::new(UnstatedParts { erased, rest }));
            }
        }
        Ok(contents)
    }
}

/// The visitor that walks over a page of objects for a [`ContentHasher`], and collects the [`HashedContent`] of each.
struct HashingVisitor<'a> {
    /// The hasher for the ordinary properties and vectors of the current object.
    digester: Digester,
    /// The hasher for a value that gets a hash of its own: one list of references, or one computed vector.
    list_digester: Digester,
    settings: &'a ContentHasher,
    /// The object that is being visited, with the hashes collected so far.
    object: Option<(Key, HashedContent)>,
    contents: HashMap<Key, HashedContent>,
}

impl<'a> HashingVisitor<'a> {
    fn new(settings: &'a ContentHasher) -> Self {
        HashingVisitor {
            digester: Digester::new(settings.shape.clone()),
            list_digester: Digester::new(settings.shape.clone()),
            settings,
            object: None,
            contents: HashMap::new(),
        }
    }

    /// Hashes the property `name` separately if it has a value at this `path` of property names.
    fn hash_other_value(&mut self, path: &str, name: &str, json: &str) {
        let mut names = path.split('.');
        if names.next() == Some(name)
            && let Some((_, content)) = &mut self.object
            && let Ok(value) = serde_json::from_str(json)
            && has_value_at_path(&value, names)
        {
            let hash = blake3::hash(value.to_string().as_bytes());
            content.others.insert(path.to_owned(), hash.into());
        }
    }

    /// Adds the list of references in property `name` to the content of the current object. A null counts as no list.
    fn hash_reference_list(&mut self, name: &str, json: &str) -> Result<()> {
        let is_absent = json.trim_ascii() == "null";
        if !is_absent && let Some((key, content)) = &mut self.object {
            self.list_digester.object(key, content.times)?;
            self.list_digester.property(name, json)?;
            self.list_digester.end()?;
            content.references.insert(self.list_digester.last());
            content.lists.insert(name.to_owned(), json.to_owned());
        }
        Ok(())
    }
}

impl Visit for HashingVisitor<'_> {
    fn object(&mut self, key: &Key, times: Times) -> Result<()> {
        let content = HashedContent {
            times,
            ..HashedContent::default()
        };
        self.object = Some((key.clone(), content));
        self.digester.object(key, times)
    }

    fn property(&mut self, name: &str, json: &str) -> Result<()> {
        let settings = self.settings;
        if let Some((_, content)) = &mut self.object {
            let named = &mut content.named;
            settings.protected.note_property(named, name, json);
        }
        if settings.references.contains(name) {
            return self.hash_reference_list(name, json);
        }
        for path in &settings.others {
            self.hash_other_value(path, name, json);
        }
        if self.settings.hidden.contains(name) || self.settings.others.contains(name) {
            Ok(())
        } else {
            self.digester.property(name, json)
        }
    }

    fn vector(&mut self, name: Option<&str>, vector: Vector<'_>) -> Result<()> {
        let settings = self.settings;
        let stored = settings.shape.stored_vector_name(name);
        if let Some((_, content)) = &mut self.object {
            let named = &mut content.named;
            settings.protected.note_vector(named, name, vector);
        }
        if self
            .settings
            .hidden_vectors
            .contains(name.unwrap_or_default())
        {
            if let Some((_, content)) = &mut self.object {
                content.has_hidden_vectors = true;
            }
            return Ok(());
        }
        let is_computed = self.settings.computed.contains(stored)
            || self.settings.shape.centroids.vectors.contains(stored);
        let (key, content) = match &mut self.object {
            Some(object) if is_computed => object,
            _ => return self.digester.vector(name, vector),
        };
        self.list_digester.object(key, content.times)?;
        self.list_digester.vector(name, vector)?;
        self.list_digester.end()?;
        content.computed.insert(self.list_digester.last());
        Ok(())
    }

    fn end(&mut self) -> Result<()> {
        self.digester.end()?;
        if let Some((key, mut content)) = self.object.take() {
            content.hash = self.digester.last();
            content.is_partial = self.settings.protected.is_partial(&content.named);
            self.contents.insert(key, content);
        }
        Ok(())
    }
}
