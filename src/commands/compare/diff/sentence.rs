//! A difference as one line for people. With `{:#}` it has no value of an object, so that it can be recorded.

use std::fmt;

use crate::commands::compare::diff::report::{Change, Difference};
use crate::format::Part;

impl fmt::Display for Difference {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Difference::Setting { detail } => write!(f, "setting {detail}"),
            Difference::Alias { name, change } => write!(f, "{change}: alias `{name}`"),
            Difference::Tenant { name, one, two } => tenant(f, name, one.as_ref(), two.as_ref()),
            Difference::Object {
                key,
                change,
                parts,
                part_count,
            } => {
                write!(f, "{change}: {key}")?;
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
                match part_count.saturating_sub(parts.len()) {
                    0 => Ok(()),
                    more => write!(f, "; and {more} more"),
                }
            }
        }
    }
}

fn tenant(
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
