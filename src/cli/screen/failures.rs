//! Tells people once why several collections have failed, if the reason is the same.

use crate::error::{Error, Kind};

/// Holds back the warnings about collections that fail one after the other for the same reason, to print them as one
/// warning.
#[derive(Default)]
pub(super) struct FailureWarningGrouper {
    names: Vec<String>,
    /// The error message of the first collection in `names`.
    reason: String,
}

impl FailureWarningGrouper {
    /// Takes a warning, and returns the one to print now, if any. Failures of collections are held back to group them
    /// by reason.
    pub fn hold_back_or_pass_warning(&mut self, warning: &str) -> Option<String> {
        let parts = warning.strip_prefix('`');
        let parts = parts.and_then(|it| it.split_once("` failed: "));
        let Some((name, reason)) = parts.filter(|(name, _)| !name.contains('`')) else {
            return Some(warning.to_owned());
        };
        if self.has_same_reason(name, reason) {
            self.names.push(name.to_owned());
            return None;
        }
        let earlier = self.take_grouped_warning(None);
        self.names = vec![name.to_owned()];
        self.reason = reason.to_owned();
        earlier
    }

    /// Like [`FailureWarningGrouper::take_grouped_warning`], for a command that has started no job. Returns `None` if
    /// `error` is a usage error that says the same as the warning.
    pub fn take_warning_unless_redundant(&mut self, error: Option<&Error>) -> Option<String> {
        let refusal = error.filter(|it| it.kind() == Kind::Usage);
        let is_said = self.is_repeated_by(refusal);
        let warning = self.take_grouped_warning(error);
        if is_said { None } else { warning }
    }

    fn is_repeated_by(&self, error: Option<&Error>) -> bool {
        error.map(Error::message).is_some_and(|message| {
            let mut names = message.split('`').skip(1).step_by(2).chain([""]);
            names.any(|name| self.has_same_reason(name, message))
        })
    }

    /// The warning about the failed collections that were not reported yet. The `error` of the run is printed right
    /// after it.
    pub fn take_grouped_warning(&mut self, error: Option<&Error>) -> Option<String> {
        let is_repeated = self.is_repeated_by(error);
        let FailureWarningGrouper { names, reason } = std::mem::take(self);
        Some(match names.as_slice() {
            [] => return None,
            all if is_repeated => format!(
                "{} failed, too, for the reason below",
                join_quoted_names(all)
            ),
            [only] => format!("`{only}` failed: {reason}"),
            [first, others @ ..] => format!(
                "`{first}` failed: {reason}; {} failed for the same reason",
                join_quoted_names(others)
            ),
        })
    }

    fn has_same_reason(&self, name: &str, reason: &str) -> bool {
        self.names.first().is_some_and(|first| {
            let renamed = self
                .reason
                .replace(&format!("`{first}`"), &format!("`{name}`"));
            self.reason == reason || renamed == reason
        })
    }
}

fn join_quoted_names(names: &[String]) -> String {
    let quoted = Vec::from_iter(names.iter().map(|it| format!("`{it}`")));
    quoted.join(", ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_reason_is_printed_once_and_another_reason_is_not_hidden() {
        let mut failures = FailureWarningGrouper::default();
        assert_eq!(
            failures.hold_back_or_pass_warning("`A` failed: `A` exists"),
            None
        );
        assert_eq!(
            failures.hold_back_or_pass_warning("careful").unwrap(),
            "careful"
        );
        assert_eq!(
            failures.hold_back_or_pass_warning("`B` failed: `B` exists"),
            None
        );
        assert_eq!(
            failures
                .hold_back_or_pass_warning("`C` failed: `C` is damaged")
                .unwrap(),
            "`A` failed: `A` exists; `B` failed for the same reason"
        );
        let last = Error::new(Kind::Failed, "`D` is damaged");
        assert_eq!(
            failures.take_grouped_warning(Some(&last)).unwrap(),
            "`C` failed, too, for the reason below"
        );
        assert_eq!(
            failures.hold_back_or_pass_warning("`E` failed: no space"),
            None
        );
        assert_eq!(
            failures.take_grouped_warning(Some(&last)).unwrap(),
            "`E` failed: no space"
        );
        assert_eq!(failures.take_grouped_warning(None), None);
    }
}
