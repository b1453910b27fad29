//! Collections that no destructive command may change, whatever its flags.
//!
//! Only the name counts, both as typed and behind an alias: check again after an alias is resolved. `--force` answers
//! questions, but does not disable the protection.

use crate::cli::usage::usage_error_nothing_changed;
use crate::error::Result;
use crate::model::{is_meant, without_namespace};

/// Names that are always protected.
pub const ALWAYS: [&str; 3] = ["ELYSIACTL_*", "*_SYSTEM", ".internal*"];

/// The pattern that protects `name`: one of [`ALWAYS`], or one of the profile's `protect` list.
pub fn protecting<'a>(name: &str, profile: &'a [String]) -> Option<&'a str> {
    let always = ALWAYS.into_iter();
    let own = without_namespace(name);
    always
        .chain(profile.iter().map(String::as_str))
        .find(|pattern| is_meant(pattern, name) || is_meant(pattern, own))
}

/// Refuses a destructive command on a protected collection.
pub fn refuse_protected(name: &str, profile: &[String]) -> Result<()> {
    let Some(pattern) = protecting(name, profile) else {
        return Ok(());
    };
    let hint = if ALWAYS.contains(&pattern) {
        "collections with such names belong to a system; they are never cleared, deleted or merged into"
    } else {
        "to allow it, remove the pattern from the `protect` list of the profile"
    };
    Err(
        usage_error_nothing_changed(format!("collection `{name}` is protected by `{pattern}`"))
            .with_hint(hint),
    )
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::error::Kind;
    use crate::model::matches_glob;

    #[test]
    fn system_names_are_protected_without_any_profile() {
        for name in [
            "ELYSIACTL_JOBS",
            "ELYSIACTL_",
            "acme:ELYSIACTL_JOBS",
            "Billing_SYSTEM",
            ".internal",
            ".internal_users",
        ] {
            let refused = refuse_protected(name, &[]).unwrap_err();
            assert_eq!(refused.kind(), Kind::Usage, "{name}");
        }
        for name in [
            "Article",
            "Solar_system",
            "ELYSIACTL",
            "SYSTEM",
            "Xinternal",
        ] {
            assert!(refuse_protected(name, &[]).is_ok(), "{name}");
        }
    }

    #[test]
    fn a_profile_can_protect_more_collections_with_a_lower_case_initial() {
        let profile = ["prod*".to_owned(), "Users".to_owned()];
        assert_eq!(protecting("ProdOrders", &profile), Some("prod*"));
        assert_eq!(protecting("Users", &profile), Some("Users"));
        assert_eq!(protecting("acme:Users", &profile), Some("Users"));
        assert!(protecting("acme:Users", &["acme:users".to_owned()]).is_some());
        assert_eq!(protecting("Users2", &profile), None);
        assert_eq!(
            refuse_protected("ProdOrders", &profile)
                .unwrap_err()
                .message(),
            "collection `ProdOrders` is protected by `prod*`"
        );
    }

    #[test]
    fn globs_match_whole_names() {
        let cases = [
            ("*", "", true),
            ("*", "abc", true),
            ("a*c", "abbbc", true),
            ("a*c", "abcd", false),
            ("a?c", "abc", true),
            ("a?c", "ac", false),
            ("*b*b*", "abcb", true),
            ("", "", true),
            ("", "a", false),
            ("abc", "ABC", false),
            ("é*", "été", true),
        ];
        for (pattern, name, expected) in cases {
            assert_eq!(matches_glob(pattern, name), expected, "{pattern} {name}");
        }
    }

    #[test]
    fn a_pattern_with_many_stars_is_matched_quickly() {
        assert!(!matches_glob(
            &"*a".repeat(60),
            &"a".repeat(5000).replace("aa", "ab")
        ));
    }
}
