//! What a task must leave on the server, by the manual. Everything that is not changed here must stay as it is.

use super::draw::{Draw, Inactive, Policy, Verb};
use super::model::{Collection, Model, Object, Reference, Tenant};
use super::scene;

pub struct Expected {
    pub model: Model,
    pub exit_code: i32,
}

/// The part of a collection that the job takes, as its target gets it.
pub fn selected(draw: &Draw, before: &Model, name: &str) -> Collection {
    let flags = &draw.flags;
    let archived = scene::at_backup(draw);
    let source = if draw.verb.is_restore() {
        &archived
    } else {
        before
    };
    let mut part = source.collections[name]
        .clone()
        .renamed(|it| draw.target_of(it));
    let skips_inactive = flags.inactive == Inactive::Skip && !draw.verb.is_restore();
    part.tenants.retain(|name, it| {
        flags.tenant.is_none_or(|it| it == name) && (it.is_active || !skips_inactive)
    });
    for tenant in part.tenants.values_mut() {
        tenant
            .objects
            .retain(|rank, _| Some(*rank) >= flags.least_rank);
    }
    if flags.skips_references {
        part.properties
            .retain(|_, of| !of.starts_with(char::is_uppercase));
    }
    for object in part.objects_mut() {
        object.references.retain(|_| !flags.skips_references);
        object.vectors.retain(|_, _| !flags.skips_vectors);
    }
    part
}

pub fn after(draw: &Draw, before: &Model) -> Expected {
    let mut model = before.clone();
    let mut keeps_unlinked = false;
    let sources = if draw.verb.has_target() {
        draw.sources()
    } else {
        &[]
    };

    for name in sources {
        let part = selected(draw, before, name);
        let empty = Collection {
            tenants: [].into(),
            ..part.clone()
        };
        let target = model
            .collections
            .entry(draw.target_of(name))
            .or_insert(empty);
        if draw.verb == Verb::Sync {
            follow(target, &before.collections[*name]);
            target.properties = part.properties;
        }
        for (name, tenant) in part.tenants {
            let empty = Tenant {
                objects: [].into(),
                ..tenant
            };
            let there = target.tenants.entry(name).or_insert(empty);
            keeps_unlinked |= matches!(draw.verb.policy(), Some(Policy::Skip | Policy::Newer))
                && lacks_only_references(there, &tenant);
            write(draw.verb, there, tenant);
        }
    }

    if draw.verb == Verb::RestoreAndSwitch && before.alias.is_some() {
        // Applications expect the tenants to be active that they use now.
        for (name, tenant) in &mut model.collections.get_mut("DocNext").unwrap().tenants {
            tenant.is_active |= before.collections["Doc"]
                .tenants
                .get(name)
                .is_some_and(|it| it.is_active);
        }
    }

    let restores_alias =
        matches!(draw.verb, Verb::Restore | Verb::RestoreAll) && draw.schema.has_alias;
    let refused = drop_refused_references(&mut model, before);
    // A copy that moves no applications is not blamed for the references that lead nowhere in its source, too.
    let moves_applications = draw.verb.switches_alias()
        || draw.flags.has("--catch-up")
        || draw.flags.has("--block-writes");
    let is_excused = |(tenant, reference): &(String, Reference)| {
        let in_source = Reference {
            collection: reference.collection.replace("Next", ""),
            ..reference.clone()
        };
        draw.verb.is_copy() && !moves_applications && !before.has_target(tenant, &in_source)
    };
    let is_incomplete = keeps_unlinked || !refused.iter().all(is_excused);
    if restores_alias || draw.verb.switches_alias() && !is_incomplete {
        model.alias = Some(draw.target_of("Doc"));
    }

    Expected {
        model,
        exit_code: if is_incomplete { 3 } else { 0 },
    }
}

/// The undo of a clear brings back everything that the server accepts.
pub fn after_undo(before: &Model, cleared: &Model) -> Expected {
    let mut model = before.clone();
    let is_complete = drop_refused_references(&mut model, cleared).is_empty();
    Expected {
        model,
        exit_code: if is_complete { 0 } else { 3 },
    }
}

/// Like `after`, without the last steps of a job: a new collection has active tenants and only those of its properties
/// that were `found`, and a new object has only those of its references.
pub fn halfway(before: &Model, after: &Model, found: &Model) -> Model {
    let mut model = after.clone();
    for (name, collection) in &mut model.collections {
        if let (None, Some(found)) = (before.collections.get(name), found.collections.get(name)) {
            collection
                .properties
                .retain(|it, _| found.properties.contains_key(it));
            collection
                .tenants
                .values_mut()
                .for_each(|it| it.is_active = true);
        }
        for (tenant, Tenant { objects, .. }) in &mut collection.tenants {
            for (rank, object) in objects {
                if let [None, Some(found)] =
                    [before, found].map(|it| it.object(name, tenant, *rank))
                {
                    object.references.retain(|it| found.references.contains(it));
                }
            }
        }
    }
    model
}

/// A standby loses the tenants that its source has lost, and the others get the states of the source.
fn follow(standby: &mut Collection, source: &Collection) {
    standby
        .tenants
        .retain(|name, _| source.tenants.contains_key(name));
    for (name, tenant) in &mut standby.tenants {
        tenant.is_active = source.tenants[name].is_active;
    }
}

fn write(verb: Verb, target: &mut Tenant, source: Tenant) {
    match verb {
        Verb::Clear => target
            .objects
            .retain(|rank, _| !source.objects.contains_key(rank)),
        Verb::Merge(policy) | Verb::CopyInto(policy) => {
            for (rank, object) in source.objects {
                if target
                    .objects
                    .get(&rank)
                    .is_none_or(|there| wins(policy, &object, there))
                {
                    target.objects.insert(rank, object);
                }
            }
        }
        _ => target.objects = source.objects,
    }
}

/// True if an object of the target differs from that of the source only by missing references.
fn lacks_only_references(target: &Tenant, source: &Tenant) -> bool {
    source.objects.iter().any(|(rank, object)| {
        target.objects.get(rank).is_some_and(|there| {
            there.values == object.values && there.references.len() < object.references.len()
        })
    })
}

fn wins(policy: Policy, object: &Object, there: &Object) -> bool {
    match policy {
        Policy::Overwrite => true,
        Policy::Newer => object.edition() > there.edition(),
        Policy::Skip | Policy::Fail => false,
    }
}

/// In a tenant, the server refuses a new reference to an object that does not exist. Returns these with their tenants.
fn drop_refused_references(model: &mut Model, before: &Model) -> Vec<(String, Reference)> {
    let whole = model.clone();
    let mut refused = Vec::new();
    for (name, collection) in model
        .collections
        .iter_mut()
        .filter(|(_, collection)| collection.has_tenants)
    {
        for (tenant, Tenant { objects, .. }) in &mut collection.tenants {
            for (rank, object) in objects {
                if before.object(name, tenant, *rank) != Some(object) {
                    let dangling = object
                        .references
                        .extract_if(.., |it| !whole.has_target(tenant, it));
                    refused.extend(dangling.map(|it| (tenant.clone(), it)));
                }
            }
        }
    }
    refused
}
