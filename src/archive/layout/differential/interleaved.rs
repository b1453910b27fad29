//! Some objects of one page of a base, with changed objects between them.
//!
//! A page can be visited only as a whole. So the changed objects, which are the minority, are copied.

use std::sync::Arc;

use crate::archive::layout::UnitPage;
use crate::error::Result;
use crate::model::{Key, Times};
use crate::pipe::{Budget, Mask, Masked, Vector, Visit, Walk, with_begin};

/// A page that mixes objects of a base with changed objects, in the order in which they were added, which is that of
/// their keys.
#[derive(Default)]
pub(super) struct InterleavedPage {
    keys: Vec<Key>,
    bytes: usize,
    /// The page of the base, and which of its objects are shown.
    base: Option<(Arc<UnitPage>, Vec<bool>)>,
    inserted: Vec<CopiedObject>,
}

impl InterleavedPage {
    pub fn has_room(&self, budget: Budget) -> bool {
        let count = self.keys.len();
        count == 0 || count < budget.objects as usize && self.bytes < budget.bytes
    }

    pub fn has_base_objects(&self) -> bool {
        self.base.is_some()
    }

    /// Appends the object at position `at` of a `page` of the base. All base objects must come from the same page.
    pub fn add_base_object(&mut self, page: &Arc<UnitPage>, at: usize) {
        let hidden = || (page.clone(), vec![false; page.keys.len()]);
        let (_, shown) = self.base.get_or_insert_with(hidden);
        shown[at] = true;
        self.keys.push(page.keys[at].clone());
        self.bytes += page.bytes / page.keys.len();
    }

    pub fn add_changed_object(&mut self, object: CopiedObject) {
        self.keys.push(object.key.clone());
        self.bytes += object.bytes;
        self.inserted.push(object);
    }

    pub fn into_page(self) -> UnitPage {
        let masked =
            |(page, shown): (Arc<UnitPage>, _)| Masked(page.objects.clone(), BaseObjectMask(shown));
        UnitPage {
            keys: self.keys,
            objects: Arc::new(MergedObjects {
                base: self.base.map(masked),
                inserted: self.inserted,
            }),
            bytes: self.bytes,
            unreadable: Vec::new(),
        }
    }
}

struct BaseObjectMask(Vec<bool>);

impl Mask for BaseObjectMask {
    fn shows(&self, at: usize, _: &Key) -> bool {
        self.0.get(at) == Some(&true)
    }
}

struct MergedObjects {
    base: Option<Masked<BaseObjectMask>>,
    inserted: Vec<CopiedObject>,
}

impl Walk for MergedObjects {
    fn walk(&self, visit: &mut dyn Visit) -> Result<()> {
        let mut inserted = self.inserted.iter().peekable();
        if let Some(base) = &self.base {
            base.walk(&mut with_begin(visit, |visit, key, times| {
                while let Some(object) = inserted.next_if(|object| object.key < *key) {
                    object.walk(visit)?;
                }
                visit.object(key, times)
            }))?;
        }
        inserted.try_for_each(|object| object.walk(visit))
    }
}

/// A copy of an object.
pub(super) struct CopiedObject {
    pub key: Key,
    times: Times,
    members: Vec<PropertyOrVector>,
    bytes: usize,
}

enum PropertyOrVector {
    Property(String, String),
    Vector(Option<String>, Vec<u8>),
    MultiVector(Option<String>, usize, Vec<u8>),
    JsonVector(Option<String>, String),
}

impl CopiedObject {
    pub fn copy_all_from(objects: &dyn Walk) -> Result<Vec<CopiedObject>> {
        let mut copies = ObjectCopier(Vec::new());
        objects.walk(&mut copies)?;
        Ok(copies.0)
    }

    fn walk(&self, visit: &mut dyn Visit) -> Result<()> {
        visit.object(&self.key, self.times)?;
        for member in &self.members {
            match member {
                PropertyOrVector::Property(name, json) => visit.property(name, json),
                PropertyOrVector::Vector(name, bytes) => {
                    visit.vector(name.as_deref(), Vector::Single(bytes))
                }
                PropertyOrVector::MultiVector(name, dimensions, rows) => {
                    let dimensions = *dimensions;
                    visit.vector(name.as_deref(), Vector::Multi { dimensions, rows })
                }
                PropertyOrVector::JsonVector(name, json) => {
                    visit.vector(name.as_deref(), Vector::Json(json))
                }
            }?;
        }
        visit.end()
    }
}

struct ObjectCopier(Vec<CopiedObject>);

impl ObjectCopier {
    fn add(&mut self, member: PropertyOrVector, bytes: usize) -> Result<()> {
        if let Some(object) = self.0.last_mut() {
            object.members.push(member);
            object.bytes += bytes;
        }
        Ok(())
    }
}

impl Visit for ObjectCopier {
    fn object(&mut self, key: &Key, times: Times) -> Result<()> {
        self.0.push(CopiedObject {
            key: key.clone(),
            times,
            members: Vec::new(),
            bytes: size_of::<CopiedObject>(),
        });
        Ok(())
    }

    fn property(&mut self, name: &str, json: &str) -> Result<()> {
        let property = PropertyOrVector::Property(name.to_owned(), json.to_owned());
        self.add(property, name.len() + json.len())
    }

    fn vector(&mut self, name: Option<&str>, vector: Vector<'_>) -> Result<()> {
        let name = name.map(str::to_owned);
        match vector {
            Vector::Single(bytes) => {
                self.add(PropertyOrVector::Vector(name, bytes.into()), bytes.len())
            }
            Vector::Multi { dimensions, rows } => {
                let vector = PropertyOrVector::MultiVector(name, dimensions, rows.into());
                self.add(vector, rows.len())
            }
            Vector::Json(json) => {
                self.add(PropertyOrVector::JsonVector(name, json.into()), json.len())
            }
        }
    }

    fn end(&mut self) -> Result<()> {
        Ok(())
    }
}
