//! Compares the contents of objects, as far as a job writes them.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::Arc;

use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::error::Result;
use crate::format::{Digester, Shape};
use crate::model::{Beacon, Definition, Key, Times};
use crate::pipe::{Vector, Visit, Walk};

/// The content of an object. The default differs from that of any object.
#[derive(Clone, Default, Serialize, Deserialize)]
pub(in crate::commands) struct Content {
    /// The hash of everything except `references` and `computed`.
    hash: [u8; 32],
    /// The hash of each list of references, with the name of its property.
    references: BTreeSet<[u8; 32]>,
    /// These lists as JSON, by property.
    lists: BTreeMap<String, String>,
    /// The hash of each vector that the target may compute.
    computed: BTreeSet<[u8; 32]>,
    /// The hash of each value of [`ContentHasher::others`].
    #[serde(skip)]
    others: BTreeMap<String, [u8; 32]>,
    #[serde(skip)]
    has_hidden_vectors: bool,
    #[serde(skip)]
    pub times: Times,
}

pub(in crate::commands) type Contents = HashMap<Key, Content>;

/// How an existing object compares with the one to write.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::commands) enum Match {
    Equal,
    /// Some properties with references or their centroids are absent, and the rest is equal. Objects are like this between the two passes.
    LacksReferences,
    Different,
}

impl Content {
    /// Compares an existing object with this one. Times do not count, nor do computed vectors that this one lacks.
    pub fn compare(&self, existing: &Content) -> Match {
        let has_others = self
            .others
            .iter()
            .all(|(name, it)| existing.others.get(name) == Some(it));
        if !self.includes(existing) || !has_others {
            return Match::Different;
        }
        let has_vectors = self.computed.is_subset(&existing.computed);
        if has_vectors && existing.references.len() == self.references.len() {
            Match::Equal
        } else if has_vectors || existing.computed.is_subset(&self.computed) {
            Match::LacksReferences
        } else {
            Match::Different
        }
    }

    pub fn has_references(&self) -> bool {
        !self.references.is_empty()
    }

    /// True if an existing object has a value of a spared property, which it would lose if this one were written.
    pub fn erases(&self, existing: &Content) -> bool {
        existing
            .others
            .keys()
            .any(|it| !self.others.contains_key(it))
    }

    /// True if it has a value of a spared property, or a vector that does not count.
    pub fn has_unwritten_values(&self) -> bool {
        self.has_hidden_vectors || !self.others.is_empty()
    }

    /// Each property with references, and its list as JSON.
    pub fn lists(&self) -> &BTreeMap<String, String> {
        &self.lists
    }

    /// True if an existing object has these contents, and no list of references that differs. It may lack lists.
    pub fn includes(&self, existing: &Content) -> bool {
        self.hash == existing.hash && existing.references.is_subset(&self.references)
    }

    /// A short hash of everything except references and computed vectors, which is never the smallest or the largest number.
    pub fn fingerprint(&self) -> i64 {
        short(&self.hash)
    }

    /// A short hash of a time and of everything except computed vectors, in the same range.
    pub fn checksum(&self, time: i64) -> i64 {
        let mut hasher = blake3::Hasher::new();
        hasher.update(&time.to_le_bytes()).update(&self.hash);
        for list in &self.references {
            hasher.update(list);
        }
        short(hasher.finalize().as_bytes())
    }

    /// The references that a copy lacks; `None` if it differs in anything else.
    pub fn lacking_beacons(&self, copy: &Content) -> Option<Vec<String>> {
        if self.hash != copy.hash || !self.computed.is_subset(&copy.computed) {
            return None;
        }
        // The collections may have other names.
        let id = |beacon: &str| Beacon::parse(beacon).map(|it| it.id.to_owned());
        let (mut lacking, mut copied) = (Vec::new(), copy.beacons()?.into_iter().peekable());
        for (property, beacon) in self.beacons()? {
            if copied
                .next_if(|it| it.0 == property && id(&it.1) == id(&beacon))
                .is_none()
            {
                lacking.push(beacon);
            }
        }
        copied.next().is_none().then_some(lacking)
    }

    /// All references in order, each with its property.
    fn beacons(&self) -> Option<Vec<(&str, String)>> {
        let mut all = Vec::new();
        for (property, json) in &self.lists {
            for reference in serde_json::from_str::<Vec<Value>>(json).ok()? {
                all.push((property.as_str(), reference["beacon"].as_str()?.to_owned()));
            }
        }
        Some(all)
    }

    /// True if only the times and computed vectors may differ.
    pub fn equals_without_computed(&self, other: &Content) -> bool {
        self.hash == other.hash && self.references == other.references
    }

    /// True if `other`, which the target has, needs no write.
    pub fn equals(&self, other: &Content) -> bool {
        self.compare(other) == Match::Equal
    }

    /// True if only the times and the references may differ.
    pub fn equals_without_references(&self, other: &Content) -> bool {
        self.hash == other.hash
    }
}

fn short(hash: &[u8; 32]) -> i64 {
    i64::from_le_bytes(hash.first_chunk().copied().unwrap_or_default()) >> 1
}

/// True if there is a value at the end of this path of nested properties.
fn has_value(value: &Value, mut path: std::str::Split<'_, char>) -> bool {
    match value.as_array() {
        Some(all) => all.iter().any(|it| has_value(it, path.clone())),
        None => path
            .next()
            .map_or(!value.is_null(), |it| has_value(&value[it], path)),
    }
}

/// What counts as the content of an object.
#[derive(Clone)]
pub(in crate::commands) struct ContentHasher {
    pub shape: Arc<Shape>,
    /// Properties that do not count, unless they are in `references`.
    pub hidden: BTreeSet<String>,
    /// Vectors that do not count, by name; empty for the unnamed one.
    pub hidden_vectors: BTreeSet<String>,
    /// Properties that the second pass writes. Each is hashed separately.
    pub references: BTreeSet<String>,
    /// Vectors that the target may compute, besides centroids. Each is hashed separately.
    pub computed: BTreeSet<String>,
    /// Properties that only the target has, and that the job spares. Each is hashed separately.
    pub others: BTreeSet<String>,
}

impl ContentHasher {
    /// Everything except these properties.
    pub fn without(shape: Arc<Shape>, hidden: BTreeSet<String>) -> Self {
        ContentHasher {
            shape,
            hidden,
            hidden_vectors: BTreeSet::new(),
            references: BTreeSet::new(),
            computed: BTreeSet::new(),
            others: BTreeSet::new(),
        }
    }

    /// Everything in a collection with this definition, with each list of references by itself.
    pub fn with_lists(definition: &Definition) -> Result<Self> {
        Ok(ContentHasher {
            references: definition.reference_names()?,
            ..ContentHasher::without(Shape::of(definition)?, BTreeSet::new())
        })
    }

    /// The contents of the visited objects. Of a repeated key, the last object counts.
    pub fn of(&self, objects: &dyn Walk) -> Result<HashMap<Key, Content>> {
        let mut hasher = Hasher {
            digester: Digester::new(self.shape.clone()),
            list_digester: Digester::new(self.shape.clone()),
            of: self,
            object: None,
            contents: HashMap::new(),
        };
        objects.walk(&mut hasher)?;
        Ok(hasher.contents)
    }
}

struct Hasher<'a> {
    digester: Digester,
    list_digester: Digester,
    of: &'a ContentHasher,
    object: Option<(Key, Content)>,
    contents: HashMap<Key, Content>,
}

impl Hasher<'_> {
    fn add_references(&mut self, name: &str, json: &str) -> Result<()> {
        let is_absent = json.trim_ascii() == "null";
        if let Some((key, content)) = self.object.as_mut().filter(|_| !is_absent) {
            self.list_digester.object(key, content.times)?;
            self.list_digester.property(name, json)?;
            self.list_digester.end()?;
            content.references.insert(self.list_digester.last());
            content.lists.insert(name.to_owned(), json.to_owned());
        }
        Ok(())
    }
}

impl Visit for Hasher<'_> {
    fn object(&mut self, key: &Key, times: Times) -> Result<()> {
        let content = Content {
            times,
            ..Content::default()
        };
        self.object = Some((key.clone(), content));
        self.digester.object(key, times)
    }

    fn property(&mut self, name: &str, json: &str) -> Result<()> {
        if self.of.references.contains(name) {
            return self.add_references(name, json);
        }
        for path in &self.of.others {
            let mut names = path.split('.');
            if names.next() == Some(name)
                && let Some((_, content)) = &mut self.object
                && let Ok(value) = serde_json::from_str(json)
                && has_value(&value, names)
            {
                let hash = blake3::hash(value.to_string().as_bytes());
                content.others.insert(path.clone(), hash.into());
            }
        }
        match self.of.hidden.contains(name) || self.of.others.contains(name) {
            true => Ok(()),
            false => self.digester.property(name, json),
        }
    }

    fn vector(&mut self, name: Option<&str>, vector: Vector<'_>) -> Result<()> {
        if self.of.hidden_vectors.contains(name.unwrap_or_default()) {
            if let Some((_, content)) = &mut self.object {
                content.has_hidden_vectors = true;
            }
            return Ok(());
        }
        let stored = self.of.shape.vector_name(name);
        let is_computed =
            self.of.computed.contains(stored) || self.of.shape.centroids.vectors.contains(stored);
        let Some((key, content)) = self.object.as_mut().filter(|_| is_computed) else {
            return self.digester.vector(name, vector);
        };
        self.list_digester.object(key, content.times)?;
        self.list_digester.vector(name, vector)?;
        self.list_digester.end()?;
        content.computed.insert(self.list_digester.last());
        Ok(())
    }

    fn end(&mut self) -> Result<()> {
        self.digester.end()?;
        let hash = self.digester.last();
        if let Some((key, content)) = self.object.take() {
            self.contents.insert(key, Content { hash, ..content });
        }
        Ok(())
    }
}
