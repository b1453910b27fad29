//! The only refusals that are not failures, each with the reason why the program cannot decide for the operator.

use super::draw::{Draw, Inactive, Policy, Verb};
use super::expected::selected;
use super::model::{Collection, Model};

pub struct Refusal {
    pub reason: &'static str,
    pub exit_code: i32,
    /// False if only an inactive tenant shows the cause. A dry run activates none.
    pub shows_in_dry_run: bool,
}

/// The refusals that apply. If there are any, the program must make one of them and change nothing.
pub fn due(draw: &Draw, before: &Model) -> Vec<Refusal> {
    let verb = draw.verb;
    let flags = &draw.flags;
    let mut due = Vec::new();
    let mut add = |applies: bool, exit_code, shows_in_dry_run, reason| {
        due.extend(applies.then_some(Refusal {
            reason,
            exit_code,
            shows_in_dry_run,
        }));
    };

    for name in draw.sources() {
        let part = selected(draw, before, name);
        if !verb.is_restore() {
            let tenants = &before.collections[*name].tenants;
            add(
                flags.tenant.is_some_and(|it| !tenants.contains_key(it)),
                10,
                true,
                "refused: the named tenant does not exist, and only the operator knows which one was meant",
            );
            add(
                flags.inactive == Inactive::Unsaid && part.tenants.values().any(|it| !it.is_active),
                if verb == Verb::Clear { 7 } else { 6 },
                true,
                "refused: reading inactive tenants costs the server memory, and skipping them leaves objects out",
            );
        }
        add(
            matches!(verb, Verb::Copy | Verb::CopyAndSwitch | Verb::Sync)
                && *name == "Doc"
                && refers_to_skipped_users(draw, &part, before),
            14,
            true,
            "refused: the references of a tenant would be lost, because the same tenant is skipped where they lead",
        );

        let Some(target) = before.collections.get(&draw.target_of(name)) else {
            continue;
        };
        add(
            verb.policy() == Some(Policy::Overwrite)
                && target.properties.len() > part.properties.len(),
            14,
            true,
            "refused: overwriting would erase the values of a property that an application has added",
        );
        add(
            verb.policy() == Some(Policy::Fail) && has_conflict(&part, target, false),
            7,
            has_conflict(&part, target, true),
            "refused: an object differs, and the operator has asked to stop in that case",
        );
    }

    due
}

fn has_conflict(source: &Collection, target: &Collection, only_active: bool) -> bool {
    let pairs = source
        .tenants
        .iter()
        .filter_map(|(name, ours)| Some((ours, target.tenants.get(name)?)));
    pairs
        .filter(|(ours, theirs)| ours.is_active && theirs.is_active || !only_active)
        .any(|(ours, theirs)| {
            let differs = |(rank, object)| theirs.objects.get(rank).is_some_and(|it| it != object);
            ours.objects.iter().any(differs)
        })
}

fn refers_to_skipped_users(draw: &Draw, docs: &Collection, before: &Model) -> bool {
    let flags = &draw.flags;
    let is_skipped = |name| {
        before.collections["User"]
            .tenants
            .get(name)
            .is_some_and(|it| !it.is_active)
    };
    draw.schema.refers_to_users
        && draw.sources().contains(&"User")
        && !flags.skips_references
        && flags.inactive == Inactive::Skip
        && docs.tenants.keys().any(is_skipped)
}
