//! The finding of `status` about patterns that select no collection.
//!
//! Such a pattern is treated like a name that is not on the server: nothing is backed up for it, and each backup with it
//! fails.

use super::context::StatusContext;
use super::finding::{Finding, join_first_few_names};
use crate::model::{is_meant, is_pattern};
use crate::printed::{PrintedCommand, Verb};

impl StatusContext<'_> {
    /// The problem that patterns match no collection on the server. A pattern is left out if it matches a collection that
    /// an unfinished job writes, or that one of the `earlier` problems is about, because that collection is the cause.
    pub fn unmatched_patterns_problem(&self, earlier: &[Finding]) -> Option<Finding> {
        let problems = earlier.iter().filter(|it| it.is_problem);
        let known = (self.server?.collections.iter())
            .chain(self.unfinished_targets)
            .chain(problems.flat_map(|it| &it.collections));
        let words = self.request.selector.names.iter().map(String::as_str);
        let unmatched = Vec::from_iter(
            words.filter(|it| is_pattern(it) && !known.clone().any(|name| is_meant(it, name))),
        );
        if unmatched.is_empty() {
            return None;
        }
        let message = format!(
            "no collection on the server matches: {}",
            join_first_few_names(&unmatched)
        );
        let list = PrintedCommand::new(Verb::List);
        let remedy = format!("check the pattern; `{list}` lists the collections");
        Some(Finding::problem("backups", message, remedy).with_collections(&unmatched))
    }
}
