//! Selects a part of the objects of a collection or of an archive: by tenant, id and content, without some properties
//! and vectors.
//!
//! Whether an object is selected is decided here, with the exact values that were read.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::error::Result;
use crate::model::{Evaluation, Filter, IdSet, Key, Tenant, Times};
use crate::pipe::{Mask, Masked, Page, Reject, Vector, Visit, count_numbers};

/// The selected part of a collection or of an archive; the default is everything.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Selection {
    /// Only these tenants; `None` means all.
    pub tenants: Option<BTreeSet<Tenant>>,
    /// Only objects with these ids; `None` means all. A job records them elsewhere, because they may be very many.
    #[serde(skip)]
    pub ids: Option<IdSet>,
    /// Only these objects; `None` means all.
    pub objects: Option<BTreeSet<Key>>,
    /// Only objects that match all of these. A job records their text.
    #[serde(skip)]
    pub filters: Vec<Filter>,
    /// Only these properties; `None` means all.
    pub properties: Option<BTreeSet<String>>,
    /// True to leave out all vectors.
    pub without_vectors: bool,
    /// Vectors to leave out, by name; empty for the unnamed one.
    pub left_out: BTreeSet<String>,
    /// Not these properties.
    pub left_out_properties: BTreeSet<String>,
    /// The required dimensions of vectors, by tenant and vector name, empty for the unnamed one. An object with other
    /// dimensions is returned as unreadable.
    pub lengths: BTreeMap<Tenant, BTreeMap<String, usize>>,
    /// True to return objects without a valid tenant name as unreadable.
    pub tenants_only: bool,
}

impl Selection {
    fn is_everything(&self) -> bool {
        *self == Selection::default()
    }

    /// True if objects are selected by their ids or contents.
    pub fn selects_objects(&self) -> bool {
        self.ids.is_some() || !self.filters.is_empty()
    }

    /// The part of the selection that also applies to the restored collection: only its tenants, properties and vectors,
    /// because whether an object matched does not depend on them.
    pub fn of_both_ends(&self) -> Self {
        Selection {
            lengths: BTreeMap::new(),
            tenants_only: false,
            ..self.of_each_object()
        }
    }

    /// The same parts of every object.
    pub fn of_each_object(&self) -> Self {
        Selection {
            ids: None,
            filters: Vec::new(),
            ..self.clone()
        }
    }

    /// Removes all tenants except these from the selection.
    pub fn narrow(&mut self, names: &BTreeSet<String>) {
        let named = names.iter().map(|name| Tenant::named(name));
        self.tenants = Some(named.filter(|tenant| self.has(tenant)).collect());
    }

    /// True if objects of the tenant are selected.
    pub fn has(&self, tenant: &Tenant) -> bool {
        self.tenants
            .as_ref()
            .is_none_or(|tenants| tenants.contains(tenant))
    }

    /// True if the property with this name is selected.
    pub fn has_property(&self, name: &str) -> bool {
        let properties = self.properties.as_ref();
        !self.left_out_properties.contains(name)
            && properties.is_none_or(|properties| properties.contains(name))
    }

    /// True if the vector with this name is selected.
    pub fn has_vector(&self, name: &str) -> bool {
        !self.without_vectors && !self.left_out.contains(name)
    }

    /// True unless tenant or id exclude the object.
    fn may_have(&self, key: &Key) -> bool {
        let objects = self.objects.as_ref();
        self.has(&key.tenant)
            && self.ids.as_ref().is_none_or(|ids| ids.has(key.id))
            && objects.is_none_or(|objects| objects.contains(key))
    }

    /// False if no object between these keys is selected; the keys are sorted.
    pub fn touches(&self, first: &Key, last: &Key) -> bool {
        if first > last {
            return true;
        }
        let tenants = self.tenants.as_ref();
        let objects = self.objects.as_ref();
        tenants.is_none_or(|all| all.range(&first.tenant..=&last.tenant).next().is_some())
            && objects.is_none_or(|all| all.range(first..=last).next().is_some())
    }

    /// The selected part of a page.
    pub fn of(self: &Arc<Self>, mut page: Page) -> Result<Page> {
        if self.is_everything() {
            return Ok(page);
        }
        page.unreadable.retain(|reject| self.may_have(&reject.key));
        let fate = |key| {
            if self.may_have(key) {
                Fate::Selected
            } else {
                Fate::LeftOut
            }
        };
        let mut fates: Vec<Fate> = page.keys.iter().map(fate).collect();
        if !self.filters.is_empty() || !self.lengths.is_empty() || self.tenants_only {
            let mut judge = Judge::new(self, &mut fates);
            page.objects.walk(&mut judge)?;
            page.unreadable.append(&mut judge.rejects);
        }
        for (key, fate) in std::mem::take(&mut page.keys).into_iter().zip(&fates) {
            match fate {
                Fate::Selected => page.keys.push(key),
                Fate::LeftOut => page.unselected.push(key),
                Fate::Rejected => {}
            }
        }
        let selected = Selected {
            selection: self.clone(),
            fates,
        };
        page.objects = Arc::new(Masked(page.objects, selected));
        Ok(page)
    }
}

/// True if servers accept this name for a tenant (1.27 to 1.40).
pub fn is_tenant_name(name: &str) -> bool {
    let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || matches!(byte, b'_' | b'-');
    (1..=64).contains(&name.len()) && name.bytes().all(is_allowed)
}

/// The number of dimensions of a vector; for a multi-vector, of each row.
pub fn dimensions(vector: Vector<'_>) -> usize {
    match vector {
        Vector::Single(bytes) => bytes.len() / 4,
        Vector::Multi { dimensions, .. } => dimensions,
        Vector::Json(text) => count_numbers(text).ok().flatten().unwrap_or(0),
    }
}

/// What happens to an object of a page.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Fate {
    Selected,
    LeftOut,
    /// It is selected, but must be skipped.
    Rejected,
}

/// Evaluates the filters. Finds selected objects that must be skipped: with wrong vector dimensions, without a valid
/// tenant, or with a value that cannot be compared.
struct Judge<'a> {
    selection: &'a Selection,
    /// For each object in the order of the walk.
    fates: &'a mut [Fate],
    next: usize,
    /// The object, unless tenant or id exclude it.
    key: Option<Key>,
    filters: Vec<Evaluation<'a>>,
    /// Why nobody can tell whether the object matches.
    doubt: Option<String>,
    /// Why the object must be skipped if it matches; only the first reason is reported.
    misfit: Option<String>,
    /// The required dimensions for the object's tenant.
    wanted: Option<&'a BTreeMap<String, usize>>,
    rejects: Vec<Reject>,
}

impl<'a> Judge<'a> {
    fn new(selection: &'a Selection, fates: &'a mut [Fate]) -> Self {
        Judge {
            selection,
            fates,
            next: 0,
            key: None,
            filters: selection.filters.iter().map(Filter::evaluate).collect(),
            doubt: None,
            misfit: None,
            wanted: None,
            rejects: Vec::new(),
        }
    }
}

impl Visit for Judge<'_> {
    fn object(&mut self, key: &Key, times: Times) -> Result<()> {
        self.next += 1;
        let is_open = self.fates.get(self.next - 1) == Some(&Fate::Selected);
        self.key = is_open.then(|| key.clone());
        self.doubt = None;
        self.misfit = None;
        if !is_open {
            return Ok(());
        }
        for filter in &mut self.filters {
            filter.object(key, times);
        }
        if self.selection.tenants_only && key.tenant == Tenant::NONE {
            self.misfit = Some("it has no tenant, unlike the other objects; skipped".to_owned());
        } else if self.selection.tenants_only && !is_tenant_name(key.tenant.as_str()) {
            self.misfit = Some(format!(
                "`{}` is not a valid tenant name (letters, digits, `_` and `-`, at most 64); skipped",
                key.tenant
            ));
        }
        self.wanted = self.selection.lengths.get(&key.tenant);
        Ok(())
    }

    fn property(&mut self, name: &str, json: &str) -> Result<()> {
        if self.key.is_none() {
            return Ok(());
        }
        for filter in &mut self.filters {
            if !filter.property(name, json) && self.doubt.is_none() {
                self.doubt = Some(format!(
                    "the value of `{name}` does not have the type of the schema, so the filter cannot be applied; skipped"
                ));
            }
        }
        Ok(())
    }

    fn vector(&mut self, name: Option<&str>, vector: Vector<'_>) -> Result<()> {
        if self.key.is_none() {
            return Ok(());
        }
        let Some(wanted) = self.wanted.and_then(|of| of.get(name.unwrap_or_default())) else {
            return Ok(());
        };
        let found = dimensions(vector);
        let is_selected = self.selection.has_vector(name.unwrap_or_default());
        if found == *wanted || !is_selected || self.misfit.is_some() {
            return Ok(());
        }
        let which = name.map_or("its vector".to_owned(), |name| {
            format!("its vector `{name}`")
        });
        self.misfit = Some(format!(
            "{which} has {found} dimensions, expected {wanted}; object skipped"
        ));
        Ok(())
    }

    fn end(&mut self) -> Result<()> {
        let Some(key) = self.key.take() else {
            return Ok(());
        };
        let is_match = self.filters.iter().all(Evaluation::is_match);
        let misfit = self.misfit.take();
        let doubt = self.doubt.take();
        let reason = if is_match { doubt.or(misfit) } else { doubt };
        self.fates[self.next - 1] = match (&reason, is_match) {
            (Some(_), _) => Fate::Rejected,
            (None, true) => Fate::Selected,
            (None, false) => Fate::LeftOut,
        };
        self.rejects
            .extend(reason.map(|reason| Reject { key, reason }));
        Ok(())
    }

    fn needs_property(&self, name: &str) -> bool {
        self.filters.iter().any(|filter| filter.needs(name))
    }

    fn needs_numbers(&self) -> bool {
        !self.selection.lengths.is_empty()
    }
}

/// The selected objects of a page.
struct Selected {
    selection: Arc<Selection>,
    /// For each object in the order of the walk.
    fates: Vec<Fate>,
}

impl Mask for Selected {
    fn shows(&self, at: usize, _: &Key) -> bool {
        self.fates.get(at) == Some(&Fate::Selected)
    }

    fn shows_property(&self, _: usize, name: &str) -> bool {
        self.selection.has_property(name)
    }

    fn shows_vector(&self, _: usize, name: &str) -> bool {
        self.selection.has_vector(name)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::job::Cursor;
    use crate::model::{Definition, ObjectId};
    use crate::pipe::Walk;

    /// Objects with the ids 1, 2, … and these values of `n`.
    struct Objects(Vec<&'static str>);

    impl Walk for Objects {
        fn walk(&self, visit: &mut dyn Visit) -> Result<()> {
            for (id, json) in (1..).zip(&self.0) {
                visit.object(&Key::of(ObjectId::from_u128(id)), Times::default())?;
                visit.property("n", json)?;
                visit.property("t", "\"x\"")?;
                visit.vector(None, Vector::Json("[1,2]"))?;
                visit.end()?;
            }
            Ok(())
        }
    }

    #[derive(Default)]
    struct Seen(Vec<String>);

    impl Visit for Seen {
        fn object(&mut self, key: &Key, _: Times) -> Result<()> {
            self.0.push(key.id.to_u128().to_string());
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

    fn ids(keys: &[Key]) -> Vec<u128> {
        keys.iter().map(|key| key.id.to_u128()).collect()
    }

    #[test]
    fn every_object_of_a_page_is_selected_left_out_or_rejected() {
        let values = vec!["1", "5", "null", "\"a\"", "7", "9"];
        let definition = r#"{"class":"A","properties":[{"name":"n","dataType":["int"]}]}"#;
        let definition = Definition::parse(definition.to_owned()).unwrap();
        let selection = Arc::new(Selection {
            filters: vec![Filter::new("n > 4", &definition).unwrap()],
            ids: Some(IdSet::of((1..6).map(ObjectId::from_u128).collect())),
            properties: Some(BTreeSet::from(["t".to_owned()])),
            ..Selection::default()
        });
        let page = selection.of(Page {
            keys: (1..7).map(|id| Key::of(ObjectId::from_u128(id))).collect(),
            objects: Arc::new(Objects(values)),
            unreadable: Vec::new(),
            unselected: Vec::new(),
            end: Cursor::Start,
            bytes: 600,
            is_last: true,
        });
        let page = page.unwrap();
        assert_eq!(ids(&page.keys), [2, 5]);
        assert_eq!(ids(&page.unselected), [1, 3, 6]);
        let [reject] = &page.unreadable[..] else {
            panic!("{:?}", page.unreadable);
        };
        assert_eq!(reject.key.id.to_u128(), 4);
        let mut seen = Seen::default();
        page.objects.walk(&mut seen).unwrap();
        assert_eq!(seen.0, ["2", "t=\"x\"", "5", "t=\"x\""]);
    }

    #[test]
    fn a_selection_that_an_earlier_version_recorded_can_be_read() {
        let recorded = r#"{"tenants":["a"],"without_vectors":true,"left_out":["v"],"left_out_properties":[],"lengths":{},"tenants_only":false}"#;
        let selection: Selection = serde_json::from_str(recorded).unwrap();
        assert!(selection.has(&Tenant::named("a")) && !selection.has(&Tenant::named("b")));
        assert!(selection.has_property("p") && !selection.has_vector("w"));
    }
}
