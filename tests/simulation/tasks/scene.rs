//! The collections of a draw: at the time of the backup, and after what has happened since.

use std::collections::BTreeMap;

use serde_json::json;

use super::draw::{Change, Draw, TENANTS, Vectors, Verb};
use super::model::{Collection, Model, Object, Reference, Tenant};

/// The number of users in each tenant.
const USERS: u64 = 2;

pub fn at_backup(draw: &Draw) -> Model {
    Model {
        collections: ["Doc", "User"]
            .map(|name| (name.to_owned(), collection(draw, name)))
            .into(),
        alias: draw.schema.has_alias.then(|| "Doc".to_owned()),
    }
}

/// The states that the server passes through after the backup. The task finds the last one.
pub fn history(draw: &Draw) -> Vec<Model> {
    let mut model = at_backup(draw);
    let mut history = Vec::new();
    if matches!(draw.verb, Verb::CopyInto(_) | Verb::Sync) {
        for name in draw.sources() {
            let twin = model.collections[*name]
                .clone()
                .renamed(|it| draw.target_of(it));
            model.collections.insert(draw.target_of(name), twin);
        }
        history.push(model.clone());
    }

    let is_merge = matches!(draw.verb, Verb::CopyInto(_));
    let docs = model
        .collections
        .get_mut(if is_merge { "DocNext" } else { "Doc" })
        .unwrap();
    for (change, tenant) in &draw.changes {
        apply(draw, docs, *change, TENANTS[*tenant]);
    }

    for (name, states) in [
        ("Doc", draw.active_now.docs),
        ("User", draw.active_now.users),
    ] {
        let tenants = &mut model.collections.get_mut(name).unwrap().tenants;
        for (name, is_active) in TENANTS.into_iter().zip(states) {
            tenants
                .entry(name.to_owned())
                .and_modify(|it| it.is_active = is_active);
        }
    }

    if is_merge {
        // The source has the later version of one object.
        let first = model
            .collections
            .get_mut("Doc")
            .unwrap()
            .tenants
            .values_mut()
            .next();
        first.unwrap().objects.entry(5).and_modify(edit);
    }

    if matches!(draw.verb, Verb::Restore | Verb::RestoreAll) {
        model
            .collections
            .retain(|name, _| !draw.sources().contains(&name.as_str()));
        model.alias = None;
    }

    history.push(model.clone());
    if let (Some(tenant), Some(users)) = (draw.deleted_user, model.collections.get_mut("User")) {
        let tenant = if users.has_tenants { tenant } else { "" };
        users.tenants.get_mut(tenant).unwrap().objects.remove(&1);
        history.push(model);
    }
    history
}

fn collection(draw: &Draw, name: &str) -> Collection {
    let schema = &draw.schema;
    let is_doc = name == "Doc";
    let mut properties = vec![("title", "text"), ("rank", "int"), ("edition", "int")];
    properties.extend((is_doc && schema.refers_to_users).then_some(("owners", "User")));
    properties.extend((is_doc && schema.refers_to_itself).then_some(("parent", "Doc")));

    let (has_tenants, states, sizes) = if is_doc {
        (schema.has_tenants, draw.active_at_backup.docs, draw.sizes)
    } else {
        (
            schema.users_have_tenants,
            draw.active_at_backup.users,
            [USERS; 3],
        )
    };
    let names: &[&str] = if has_tenants { &TENANTS } else { &[""] };
    let tenant = |(at, name): (usize, &&str)| {
        let object = |rank| Object {
            references: if is_doc {
                references(draw, rank)
            } else {
                Vec::new()
            },
            ..object(draw, name, rank)
        };
        let tenant = Tenant {
            is_active: states[at] || !has_tenants,
            objects: (0..sizes[at]).map(|rank| (rank, object(rank))).collect(),
        };
        (name.to_string(), tenant)
    };

    Collection {
        properties: properties
            .into_iter()
            .map(|(name, of)| (name.to_owned(), of.to_owned()))
            .collect(),
        has_tenants,
        activates_automatically: has_tenants && schema.activates_automatically,
        creates_automatically: has_tenants && schema.creates_automatically,
        tenants: names.iter().enumerate().map(tenant).collect(),
    }
}

fn references(draw: &Draw, rank: u64) -> Vec<Reference> {
    let schema = &draw.schema;
    let all = [
        ("owners", "User", 0, schema.refers_to_users && rank != 4),
        ("owners", "User", 1, schema.refers_to_users && rank % 2 == 1),
        ("parent", "Doc", 0, schema.refers_to_itself && rank > 0),
    ];
    let reference = |(property, collection, rank, exists): (&str, &str, u64, bool)| {
        exists.then(|| Reference {
            property: property.to_owned(),
            collection: collection.to_owned(),
            rank,
        })
    };
    all.into_iter().filter_map(reference).collect()
}

pub fn object(draw: &Draw, tenant: &str, rank: u64) -> Object {
    let values = [
        ("title", json!(format!("{tenant}{rank}"))),
        ("rank", json!(rank)),
        ("edition", json!(0)),
    ];
    let vector = vec![1.0, rank as f32 / 3.0, (rank % 3) as f32 - 0.7];
    Object {
        values: values.map(|(name, value)| (name.to_owned(), value)).into(),
        references: Vec::new(),
        vectors: match draw.schema.vectors {
            Vectors::None => BTreeMap::new(),
            Vectors::Unnamed => [(String::new(), vector)].into(),
            Vectors::Named => [("body".to_owned(), vector)].into(),
        },
    }
}

fn edit(object: &mut Object) {
    object
        .values
        .insert("edition".to_owned(), json!(object.edition() + 1));
    object.vectors.values_mut().for_each(|it| it[0] += 0.1);
}

/// Each change has its own object, and does nothing if the tenant is too small to have that object.
fn apply(draw: &Draw, docs: &mut Collection, change: Change, tenant: &str) {
    let tenant = if docs.has_tenants { tenant } else { "" };
    let objects = &mut docs.tenants.get_mut(tenant).unwrap().objects;
    match change {
        Change::Insert => _ = objects.insert(20, object(draw, tenant, 20)),
        Change::Update => _ = objects.entry(0).and_modify(edit),
        Change::Delete => _ = objects.remove(&3),
        Change::OmitReferences => _ = objects.entry(1).and_modify(|it| it.references.clear()),
        Change::AddProperty => {
            docs.properties.insert("note".to_owned(), "text".to_owned());
            if let Some(object) = objects.get_mut(&2) {
                edit(object);
                object.values.insert("note".to_owned(), json!("new"));
            }
        }
        Change::EmptyTenant => objects.clear(),
        Change::AddTenant if docs.has_tenants => {
            let objects = [(0, object(draw, "d", 0))].into();
            docs.tenants.insert(
                "d".to_owned(),
                Tenant {
                    is_active: true,
                    objects,
                },
            );
        }
        Change::DeleteTenant if docs.has_tenants => _ = docs.tenants.remove(tenant),
        Change::AddTenant | Change::DeleteTenant => {}
    }
}
