//! Turns the name of a stage into its "-ing" form. Events name a stage in the imperative, which programs read and which
//! must not change.

/// The verbs that stages start with, and their participles.
const VERBS: &[(&str, &str)] = &[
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

/// "checking the archive" for "check the archive", and "deleting and re-creating it" for "delete and re-create it".
pub(crate) fn activity(stage: &str) -> String {
    // The released names of stages call a schema a definition.
    let stage = &*stage.replace(" definition", " schema");
    let (verb, rest) = stage.split_once(' ').unwrap_or((stage, ""));
    let Some((_, participle)) = VERBS.iter().find(|(known, _)| *known == verb) else {
        return stage.to_owned();
    };
    match rest.strip_prefix("and ") {
        Some(second) => format!("{participle} and {}", activity(second)),
        None => format!("{participle} {rest}").trim_end().to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::activity;

    #[test]
    fn only_the_verbs_at_the_start_change() {
        assert_eq!(
            activity("delete and re-create the collection"),
            "deleting and re-creating the collection"
        );
        assert_eq!(
            activity("check that searches find `check`"),
            "checking that searches find `check`"
        );
        assert_eq!(activity("round 2"), "round 2");
    }
}
