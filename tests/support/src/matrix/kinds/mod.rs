//! The kinds of collections, as they are sent to the server.

mod references;
mod settings;
mod values;

use serde_json::{Value, json};
use uuid::Uuid;

pub struct Kind {
    pub name: &'static str,
    pub definition: Value,
    /// Settings that can only be changed after the collection was created.
    pub update: Option<Value>,
    /// Names and states.
    pub tenants: Vec<(&'static str, &'static str)>,
    pub objects: Vec<Value>,
    /// The end of each alias, which begins with the name of the collection.
    pub aliases: Vec<&'static str>,
    /// The exit code of a restore: 3 if something cannot be restored.
    pub exit_code: u8,
    /// Properties that cannot be restored.
    pub ignored: Vec<&'static str>,
    /// True if the server's configuration decides whether it accepts the collection.
    pub may_be_refused: bool,
    /// The first version that must accept the collection.
    pub since: (u32, u32),
    /// The other collections of its group.
    pub beside: Vec<Beside>,
    /// Set when all objects are there.
    pub references: Vec<References>,
}

/// A collection that is backed up and restored together with that of the kind. In definitions a data type `@Name` stands for
/// the collection with that suffix, `@` alone for that of the kind.
pub struct Beside {
    /// What follows the name of the kind's collection.
    pub suffix: &'static str,
    pub definition: Value,
    pub objects: Vec<Value>,
}

/// References of one property of an object. Collections are named by their suffixes.
pub struct References {
    pub from: (&'static str, &'static str, u128),
    pub property: &'static str,
    pub to: Vec<(&'static str, u128)>,
}

impl Kind {
    /// The names of its collections; its own comes first.
    pub fn names(&self, class: &str) -> Vec<String> {
        let beside = self.beside.iter().map(|beside| beside.suffix);
        let suffixes = [""].into_iter().chain(beside);
        suffixes.map(|suffix| format!("{class}{suffix}")).collect()
    }
}

fn kind(name: &'static str, definition: Value, objects: impl IntoIterator<Item = Value>) -> Kind {
    Kind {
        name,
        definition,
        update: None,
        tenants: Vec::new(),
        objects: objects.into_iter().collect(),
        aliases: Vec::new(),
        exit_code: 0,
        ignored: Vec::new(),
        may_be_refused: false,
        since: (1, 27),
        beside: Vec::new(),
        references: Vec::new(),
    }
}

pub fn id(number: u128) -> Uuid {
    Uuid::from_u128(number)
}

fn property(name: &str, data_type: &str) -> Value {
    json!({"name": name, "dataType": [data_type]})
}

fn class(properties: Vec<Value>) -> Value {
    json!({"vectorizer": "none", "properties": properties})
}

/// An object for each set of properties.
fn objects(values: Vec<Value>) -> Vec<Value> {
    let object =
        |(index, properties)| json!({"id": id(index as u128 + 1), "properties": properties});
    values.into_iter().enumerate().map(object).collect()
}

fn legacy(count: u32) -> Vec<Value> {
    (0..count)
        .map(|index| json!({"id": id(u128::from(index) * 7), "properties": {"title": format!("é{index}"), "views": index},
            "vector": [index, -0.0, 1e-45, 3.4028235e38, 0.33333334, 16777216]}))
        .collect()
}

fn plain() -> Value {
    class(vec![property("title", "text"), property("views", "int")])
}

pub fn all() -> Vec<Kind> {
    let spread = |count: u64| {
        (0..count).map(|n| json!({"id": Uuid::from_u64_pair(n.wrapping_mul(0x9e37_79b9_7f4a_7c15), n), "properties": {"views": n}, "vector": [n, 1]}))
    };
    let v7 = |n: u64| {
        Uuid::from_u128(
            (u128::from(1_700_000_000_000 + n / 7) << 80) | (7 << 76) | (2 << 62) | u128::from(n),
        )
    };
    let large = (0..6u8).map(|n| json!({"id": id(n.into()), "properties": {"title": "é\"x".repeat(250_000) + &n.to_string()}}));
    let mut sharded = plain();
    sharded["shardingConfig"] = json!({"desiredCount": 3});
    let extremes = [id(0), id(u128::MAX), id(7)]
        .map(|id| json!({"id": id, "properties": {"title": "x"}, "vector": [1]}));
    let uuids = vec![
        json!({"u": id(0), "us": [id(u128::MAX), "FFFFFFFF-FFFF-FFFF-FFFF-FFFFFFFFFFFF"]}),
        json!({"u": "8A3B0B4E-0B5F-4A43-9D5F-7D5F6F3A1B2C"}),
    ];

    let mut all = vec![
        kind("an empty collection", plain(), []),
        kind("one object", plain(), legacy(1)),
        kind("the first and the last id", plain(), extremes),
        kind(
            "no properties at all",
            json!({"vectorizer": "none"}),
            [json!({"id": id(1)}), json!({"id": id(2), "vector": [1]})],
        ),
        kind("the one vector without a name", plain(), legacy(150)),
        kind(
            "no vectors",
            plain(),
            objects((0..30).map(|n| json!({"views": n})).collect()),
        ),
    ];

    all.extend(settings::named());
    all.extend([
        values::every_type(),
        values::numbers(),
        values::dates(),
        values::nested(),
        values::geo(),
        values::arrays(),
        values::texts(),
        values::phones(),
        values::blobs(),
        values::hashes(),
    ]);
    all.push(kind(
        "uuids of any spelling",
        class(vec![property("u", "uuid"), property("us", "uuid[]")]),
        objects(uuids),
    ));
    all.push(settings::tenants());
    all.extend([
        references::references(),
        references::references_of_tenants(),
    ]);
    all.extend(settings::lengths());
    all.push(Kind {
        aliases: vec!["One", "Two"],
        since: (1, 32),
        ..kind("aliases", plain(), legacy(5))
    });
    all.extend([
        settings::settings(),
        settings::indexes(),
        settings::time_to_live(),
    ]);

    all.push(kind("three shards, ids at random", sharded, spread(900)));
    all.push(kind(
        "ids by time",
        plain(),
        (0..700).map(|n| json!({"id": v7(n), "properties": {"views": n}})),
    ));
    all.push(kind("large objects", plain(), large));
    all
}
