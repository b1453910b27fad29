//! Formats a difference as one line for the user. With `{:#}`, the line has no value from an object, so that it may be
//! stored.

use std::fmt;

use crate::compare::diff::report::{Change, Difference};
use crate::format::Part;

impl fmt::Display for Difference {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Difference::Setting { detail } => write!(f, "setting {detail}"),
            Difference::Alias { name, change } => write!(f, "{change}: alias `{name}`"),
            Difference::Tenant { name, one, two } => {
                write_tenant_difference(f, name, one.as_ref(), two.as_ref())
            }
            Difference::Object {
                key,
                change,
                parts,
                part_count,
            } => {
                write!(f, "{change}: {key}")?;
                DifferingParts(parts, *part_count).fmt(f)
            }
        }
    }
}

impl Difference {
    /// Describes the difference in a sentence for the result of a job, with `one` and `two` as the words for the two
    /// ends. The sentence has no value from an object.
    pub(super) fn describe_without_values(&self, [one, two]: [&str; 2]) -> String {
        let state = |change: &Change| match change {
            Change::Missing => format!("is in {one}, but not in {two}"),
            Change::Extra => format!("is in {two}, but not in {one}"),
            Change::Different => format!("differs between {one} and {two}"),
            Change::RepeatedInOne => format!("is repeated in {one}"),
            Change::RepeatedInTwo => format!("is repeated in {two}"),
        };
        match self {
            Difference::Object {
                key,
                change,
                parts,
                part_count,
            } => format!(
                "object {key} {}{:#}",
                state(change),
                DifferingParts(parts, *part_count)
            ),
            Difference::Alias { name, change } => format!("alias `{name}` {}", state(change)),
            Difference::Tenant {
                name,
                one: in_one,
                two: in_two,
            } => match (in_one, in_two) {
                (Some(first), Some(second)) => {
                    format!("tenant `{name}` is {first} in {one}, and {second} in {two}")
                }
                (Some(_), None) => format!("tenant `{name}` {}", state(&Change::Missing)),
                _ => format!("tenant `{name}` {}", state(&Change::Extra)),
            },
            Difference::Setting { detail } => {
                format!("{one} (A) and {two} (B) differ in the setting {detail}")
            }
        }
    }
}

/// The listed properties and vectors in which an object differs, and the total number of differing ones. This text is
/// displayed after the object's id.
struct DifferingParts<'a>(&'a [Part], usize);

impl fmt::Display for DifferingParts<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let DifferingParts(parts, count) = self;
        for (index, part) in parts.iter().enumerate() {
            f.write_str(if index == 0 { ": " } else { "; " })?;
            match part {
                Part::Property { name, .. } if f.alternate() => write!(f, "`{name}`")?,
                Part::VectorNumber {
                    name: Some(name), ..
                } if f.alternate() => write!(f, "vector `{name}`")?,
                Part::VectorNumber { .. } if f.alternate() => f.write_str("vector")?,
                _ => write!(f, "{part}")?,
            }
        }
        match count.saturating_sub(parts.len()) {
            0 => Ok(()),
            more => write!(f, "; and {more} more"),
        }
    }
}

fn write_tenant_difference(
    f: &mut fmt::Formatter<'_>,
    name: &str,
    one: Option<&String>,
    two: Option<&String>,
) -> fmt::Result {
    match (one, two) {
        (Some(one), Some(two)) => write!(f, "tenant `{name}`: {one} in A, {two} in B"),
        (Some(_), None) => write!(f, "{}: tenant `{name}`", Change::Missing),
        _ => write!(f, "{}: tenant `{name}`", Change::Extra),
    }
}

impl fmt::Display for Change {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Change::Missing => "only in A",
            Change::Extra => "only in B",
            Change::Different => "differs",
            Change::RepeatedInOne => "repeated in A",
            Change::RepeatedInTwo => "repeated in B",
        })
    }
}
