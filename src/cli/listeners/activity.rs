//! Turns the name of a stage into its "-ing" form. Events name a stage in the imperative, which programs read and which
//! must not change.

/// The verbs that stages start with, and their participles.
const VERB_PARTICIPLES: &[(&str, &str)] = &[
    ("add", "adding"),
    ("catch", "catching"),
    ("check", "checking"),
    ("compare", "comparing"),
    ("copy", "copying"),
    ("count", "counting"),
    ("create", "creating"),
    ("cut", "cutting"),
    ("deactivate", "deactivating"),
    ("delete", "deleting"),
    ("deliver", "delivering"),
    ("divide", "dividing"),
    ("find", "finding"),
    ("finish", "finishing"),
    ("index", "indexing"),
    ("look", "looking"),
    ("measure", "measuring"),
    ("mend", "mending"),
    ("move", "moving"),
    ("prepare", "preparing"),
    ("publish", "publishing"),
    ("re-create", "re-creating"),
    ("read", "reading"),
    ("record", "recording"),
    ("remove", "removing"),
    ("repair", "repairing"),
    ("seal", "sealing"),
    ("search", "searching"),
    ("sort", "sorting"),
    ("switch", "switching"),
    ("sync", "syncing"),
    ("train", "training"),
    ("verify", "verifying"),
    ("wait", "waiting"),
    ("write", "writing"),
];

/// Turns the name of a stage into its -ing form: "check the archive" becomes "checking the archive", and "delete and
/// re-create it" becomes "deleting and re-creating it".
pub(crate) fn to_ing_form(stage: &str) -> String {
    // The released names of stages call a schema a definition.
    let stage = &*stage.replace(" definition", " schema");
    let (verb, rest) = stage.split_once(' ').unwrap_or((stage, ""));
    let Some((_, participle)) = VERB_PARTICIPLES.iter().find(|(known, _)| *known == verb) else {
        return stage.to_owned();
    };
    match rest.strip_prefix("and ") {
        Some(second) => format!("{participle} and {}", to_ing_form(second)),
        None => format!("{participle} {rest}").trim_end().to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::to_ing_form;

    #[test]
    fn only_the_verbs_at_the_start_change() {
        assert_eq!(
            to_ing_form("delete and re-create the collection"),
            "deleting and re-creating the collection"
        );
        assert_eq!(
            to_ing_form("check that searches find `check`"),
            "checking that searches find `check`"
        );
        assert_eq!(to_ing_form("round 2"), "round 2");
    }
}
