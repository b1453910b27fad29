//! What the servers must hold, known only from the writes that they have acknowledged.
//!
//! Every write has a number, its version, from which the whole object follows.

use std::collections::{BTreeMap, BTreeSet};

use elysiactl::sandbox::{Activity, Dumped};
use serde_json::{Value, json};
use uuid::Uuid;

/// The tenant, or `""`, and the id.
pub type Key = (String, Uuid);
/// The version of each object.
pub type Contents = BTreeMap<Key, u64>;
pub type Tenants = BTreeMap<String, Activity>;

/// The id of the object that others in its tenant refer to. Applications never delete it.
pub const ANCHOR: Uuid = Uuid::from_u128(0x8000_0000_0000_4000_8000_0000_0000_0000);

/// The property that applications add, and the first version that has a value for it.
pub const ADDED: &str = "added";
pub const ADDED_SINCE: u64 = 1_000_000;

/// `linked` is the name of the collection, if it has references to itself.
pub fn properties(id: Uuid, version: u64, linked: Option<&str>) -> Value {
    let mut properties = json!({"title": format!("Größe \"{version}\""), "views": version});
    if version >= ADDED_SINCE {
        properties[ADDED] = version.into();
    }
    if let Some(name) = linked
        && id != ANCHOR
        && version.is_multiple_of(3)
    {
        properties["parent"] = json!([{"beacon": format!("weaviate://localhost/{name}/{ANCHOR}")}]);
    }
    properties
}

pub fn vector(version: u64) -> [f32; 3] {
    [1.0, 1.0 / version as f32, (version % 17) as f32 - 8.5]
}

/// The versions of these objects. The error is an object that nobody has written.
pub fn contents(objects: Vec<Dumped>, linked: Option<&str>) -> Result<Contents, String> {
    let version = |object: &Dumped| {
        let mut found: Value = serde_json::from_str(&object.properties).ok()?;
        if let Some(Value::Object(reference)) = found.pointer_mut("/parent/0") {
            reference.remove("href");
        }
        let version = found["views"].as_u64()?;
        let is_exact = found == properties(object.id, version, linked)
            && object.vector == vector(version).map(f32::to_bits);
        is_exact.then_some(version)
    };
    let entry = |object: Dumped| match version(&object) {
        Some(version) => Ok(((object.tenant, object.id), version)),
        None => Err(format!("{object:?}")),
    };
    objects.into_iter().map(entry).collect()
}

/// Something that a server has acknowledged.
#[derive(Clone, Debug)]
pub enum Entry {
    /// The new version of an object, or its deletion.
    Write(Key, Option<u64>),
    /// The collection was deleted, and an empty one was created under its name.
    Recreation,
}

impl Entry {
    fn apply(&self, contents: &mut Contents) {
        match self {
            Entry::Write(key, Some(version)) => _ = contents.insert(key.clone(), *version),
            Entry::Write(key, None) => _ = contents.remove(key),
            Entry::Recreation => contents.clear(),
        }
    }
}

/// The history of a collection since the start of the current step.
#[derive(Clone, Debug, Default)]
pub struct Ledger {
    pub start: Contents,
    pub entries: Vec<Entry>,
    pub now: Contents,
    /// The tenants that were created, deleted, activated or deactivated.
    pub changed_tenants: BTreeSet<String>,
    /// Those that an application has activated and written to while the program may have been unable to see that.
    pub contested_tenants: BTreeSet<String>,
}

/// What a read promises.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Promise {
    /// The collection as it was at one moment.
    PointInTime,
    /// Each object as it was at some moment.
    EveryObject,
    /// The same, but objects may be missing.
    SomeObjects,
}

impl Ledger {
    pub fn starting_with(contents: Contents) -> Self {
        Ledger {
            start: contents.clone(),
            now: contents,
            ..Ledger::default()
        }
    }

    pub fn record(&mut self, entry: Entry) {
        entry.apply(&mut self.now);
        self.entries.push(entry);
    }

    /// The ledger without its first entries.
    pub fn after(&self, entries: usize) -> Ledger {
        let mut later = self.clone();
        for entry in later.entries.drain(..entries) {
            entry.apply(&mut later.start);
        }
        later
    }

    /// The states of each collection that has had the name.
    fn incarnations(&self) -> Vec<Vec<Contents>> {
        let mut state = self.start.clone();
        let mut all = vec![vec![state.clone()]];
        for entry in &self.entries {
            entry.apply(&mut state);
            if matches!(entry, Entry::Recreation) {
                all.push(Vec::new());
            }
            all.last_mut().unwrap().push(state.clone());
        }
        all
    }

    /// Checks what a read has found. It never mixes two collections.
    pub fn explains(&self, found: &Contents, promise: Promise) -> Result<(), String> {
        let mut faults = Vec::new();
        for states in self.incarnations() {
            let mut wrong = differences(&states, found);
            wrong.retain(|key| promise != Promise::SomeObjects || found.contains_key(*key));
            if !wrong.is_empty() {
                faults.push(describe(&wrong, &states, found));
            } else if promise == Promise::PointInTime && !states.contains(found) {
                faults.push("the objects are from different moments".to_owned());
            } else {
                return Ok(());
            }
        }
        Err(faults.join("; or "))
    }

    /// True if `left` remains after clears that have deleted exactly what one of these archives holds. Writes after a
    /// clear stay.
    pub fn explains_clear(&self, archives: &[&Contents], left: &Contents) -> bool {
        let mut possible = BTreeSet::from([self.start.clone()]);
        for entry in self.entries.iter().map(Some).chain([None]) {
            if archives.iter().any(|it| possible.contains(*it)) {
                possible.insert(Contents::new());
            }
            let apply = |mut state| {
                entry.inspect(|entry| entry.apply(&mut state));
                state
            };
            possible = possible.into_iter().map(apply).collect();
        }
        possible.contains(left)
    }
}

/// The tenants that have none of these names.
pub fn without(tenants: &Tenants, names: &BTreeSet<String>) -> Tenants {
    let mut others = tenants.clone();
    others.retain(|name, _| !names.contains(name));
    others
}

/// Requires equal contents.
pub fn compare(expected: &Contents, found: &Contents) -> Result<(), String> {
    Ledger::starting_with(expected.clone()).explains(found, Promise::PointInTime)
}

/// The objects that `found` has, or lacks, unlike all of these states.
fn differences<'a>(states: &'a [Contents], found: &'a Contents) -> BTreeSet<&'a Key> {
    let keys = states[0].keys().chain(found.keys());
    keys.filter(|key| states.iter().all(|it| it.get(*key) != found.get(*key)))
        .collect()
}

fn describe(wrong: &BTreeSet<&Key>, states: &[Contents], found: &Contents) -> String {
    let example = |key: &&Key| {
        let versions: BTreeSet<_> = states.iter().map(|it| it.get(*key)).collect();
        format!("{key:?} is {:?}, not in {versions:?}", found.get(*key))
    };
    let examples: Vec<String> = wrong.iter().take(3).map(example).collect();
    format!("{} wrong objects: {}", wrong.len(), examples.join(", "))
}

/// A collection that applications use.
#[derive(Clone, Debug)]
pub struct Collection {
    /// The applications know only this name.
    pub alias: String,
    /// A move changes it.
    pub name: String,
    pub tenants: Tenants,
    pub ledger: Ledger,
}

#[test]
fn the_model_refuses_stale_missing_revived_and_mixed_objects() {
    let key = |id| (String::new(), Uuid::from_u128(id));
    let state =
        |all: &[(u128, u64)]| -> Contents { all.iter().map(|(id, it)| (key(*id), *it)).collect() };
    let mut ledger = Ledger::starting_with(state(&[(1, 2), (2, 3)]));
    ledger.record(Entry::Write(key(1), Some(4)));
    ledger.record(Entry::Write(key(2), Some(5)));
    let fits = |found: &[(u128, u64)], promise| ledger.explains(&state(found), promise).is_ok();
    assert!(fits(&[(1, 4), (2, 3)], Promise::PointInTime));
    assert!(!fits(&[(1, 2), (2, 5)], Promise::PointInTime));
    assert!(fits(&[(1, 2), (2, 5)], Promise::EveryObject));
    assert!(!fits(&[(1, 2)], Promise::EveryObject));
    assert!(fits(&[(1, 2)], Promise::SomeObjects));
    assert!(!fits(&[(1, 1)], Promise::SomeObjects));
    assert!(!fits(&[(3, 1)], Promise::SomeObjects));

    let archive = state(&[(1, 4), (2, 3)]);
    assert!(ledger.explains_clear(&[&archive], &state(&[(2, 5)])));
    assert!(!ledger.explains_clear(&[&archive], &state(&[])));

    ledger.record(Entry::Recreation);
    ledger.record(Entry::Write(key(2), Some(6)));
    let mixed = state(&[(1, 4), (2, 6)]);
    assert!(ledger.explains(&mixed, Promise::SomeObjects).is_err());
}
