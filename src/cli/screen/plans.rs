//! Shortens plans. Before a question, a plan has only what bears on the answer. A dry run over many collections shows
//! what their plans share, a line for each, and a total.

use std::collections::BTreeMap;

use crate::cli::output::Paint;
use crate::cli::render::{clean, render_plan};
use crate::count::counted;
use crate::event::Plan;

/// The maximum number of plans that a dry run prints in full. If there are more, all of them are shortened.
const MAX_FULL_PLANS: usize = 2;
/// The plan field with the number of objects, which the one-line form of a plan shows.
const OBJECTS_FIELD: &str = "objects";
const SIZE_FIELD: &str = "size estimate";
/// The plan fields that a shortened plan leaves out, because no decision of the user depends on them.
const DETAIL_FIELDS: [&str; 3] = ["properties", "vectors", "requests"];

type Field = (String, String);

/// True if a plan field is shown before a question, and not only by `--dry-run` and `-v`. An unusual value is shown,
/// such as an address from a variable.
pub(super) fn is_shown_in_prompt(name: &str, value: &str) -> bool {
    match name {
        "protocol" | "vectors" | "reason" | "other writers" => false,
        "exists" => value != "yes",
        name => !(name.starts_with("address ") && value == "default"),
    }
}

/// Formats the plans of a dry run. Apart from the details, every field of every plan is shown: once if most plans have
/// it, and otherwise below its plan.
pub(super) fn render_plans(plans: &[Plan], paint: Paint) -> Vec<String> {
    if plans.len() <= MAX_FULL_PLANS {
        return plans.iter().map(|it| render_plan(it, paint)).collect();
    }
    let usual = majority_fields(plans);
    let mut lines: Vec<String> = plans
        .iter()
        .map(|it| render_plan(&shortened(it, &usual), paint))
        .collect();
    if !usual.is_empty() {
        let mut shared = Plan::new("for each of them, unless it says otherwise");
        shared.fields = usual;
        lines.push(render_plan(&shared, paint));
    }
    let counts = plans
        .iter()
        .map(|it| it.members.get(OBJECTS_FIELD)?.as_u64());
    let objects: Option<u64> = counts.sum();
    let objects = objects.map(|it| format!(", {}", counted(it, "object")));
    lines.push(format!(
        "total: {}{}; -v prints each plan in full",
        counted(plans.len() as u64, "plan"),
        objects.unwrap_or_default()
    ));
    lines
}

fn is_listed_in_short_plan(name: &str) -> bool {
    name != OBJECTS_FIELD && name != SIZE_FIELD && !DETAIL_FIELDS.contains(&name)
}

/// The fields whose name is in every plan, and whose value is in more than half of them.
fn majority_fields(plans: &[Plan]) -> Vec<Field> {
    let mut counts: BTreeMap<&Field, usize> = BTreeMap::new();
    let mut usual = Vec::new();
    let fields = plans.iter().flat_map(|it| &it.fields);
    for field in fields.filter(|(name, _)| is_listed_in_short_plan(name)) {
        let count = counts.entry(field).or_default();
        *count += 1;
        if *count == plans.len() / 2 + 1 && plans.iter().all(|it| value(it, &field.0).is_some()) {
            usual.push(field.clone());
        }
    }
    usual
}

fn value<'a>(plan: &'a Plan, name: &str) -> Option<&'a str> {
    let (_, value) = plan.fields.iter().find(|(field, _)| field == name)?;
    Some(value.as_str())
}

fn shortened(plan: &Plan, usual: &[Field]) -> Plan {
    let objects = value(plan, OBJECTS_FIELD).map(|words| match words.replace(',', "").parse() {
        Ok(count) => counted(count, "object"),
        Err(_) => format!("objects: {}", clean(words)),
    });
    let amounts = Vec::from_iter(
        objects
            .into_iter()
            .chain(value(plan, SIZE_FIELD).map(clean)),
    );
    let mut short = Plan::new(if amounts.is_empty() {
        plan.title.clone()
    } else {
        format!("{}: {}", plan.title, amounts.join(", "))
    });
    let own = plan
        .fields
        .iter()
        .filter(|(name, _)| is_listed_in_short_plan(name));
    short.fields = own.filter(|it| !usual.contains(it)).cloned().collect();
    short
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_question_is_preceded_by_unusual_values_and_risks() {
        for (name, value, is_shown) in [
            ("address from", "default", false),
            ("address from", "environment WEAVIATE_URL", true),
            ("exists", "yes", false),
            ("exists", "no, but an alias has this name", true),
            ("vectors of objects", "left out", true),
            ("downtime", "about 0.2 s", true),
        ] {
            assert_eq!(is_shown_in_prompt(name, value), is_shown, "{name}: {value}");
        }
    }

    #[test]
    fn a_plan_shows_only_what_differs_from_most_others() {
        let plan = |name: &str, objects, tenants: &str| {
            let mut plan = Plan::new(format!("back up `{name}`"));
            plan.number("objects", objects);
            plan.words("requests", "about 14");
            plan.words("tenants", tenants);
            plan
        };
        let mut plans = [
            plan("A", 1, "2 active"),
            plan("B", 1_000, "none"),
            plan("C", 0, "none"),
        ];
        plans[2].words("caution", "its vectors are left out");
        assert_eq!(
            render_plans(&plans, Paint::OFF).join("\n"),
            "back up `A`: 1 object\n  tenants  2 active\n\
             back up `B`: 1,000 objects\n\
             back up `C`: 0 objects\n  caution  its vectors are left out\n\
             for each of them, unless it says otherwise\n  tenants  none\n\
             total: 3 plans, 1,001 objects; -v prints each plan in full"
        );
        assert!(render_plans(&plans[..2], Paint::OFF)[1].contains("about 14"));
    }
}
