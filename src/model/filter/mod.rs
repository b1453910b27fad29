//! A filter for objects, such as `title = "x" and year >= 2020 or not tag in ["a", "b"]`.
//!
//! It is evaluated on the exact values that were read, never by the server, whose filters match words of a text. Of a
//! list any element counts. A comparison with an absent property is false, and `not` negates that. Dates are compared
//! as instants, and numbers exactly. Before anything is read, every name and every value is checked against the
//! definition.

mod decimal;
mod operand;
mod parse;
#[cfg(test)]
mod tests;
mod token;
mod tree;

use std::cmp::Ordering;
use std::collections::{BTreeSet, HashSet};
use std::sync::Arc;

use serde_json::value::RawValue;

use crate::error::{Error, Kind, Place, Result};
use crate::model::{Definition, Key, PropertyType, Tenant, Times, closest, matches_glob};
use operand::{Operand, Order};
use parse::{Check, Literal, Relation, Test, Value, parse};
use token::Mistake;
use tree::Tree;

/// Names that every object has, as the server's own filters spell them.
const ID: &str = "id";
const CREATED: &str = "_creationTimeUnix";
const UPDATED: &str = "_lastUpdateTimeUnix";

/// The hint for a text that is ordered against a number. Quotes around the number would select other objects.
const NUMBER_AS_TEXT_HINT: &str = r#"texts are ordered by character, so "9" is above "15"; list the values with `in ["16", "17"]`, or the objects with --ids"#;

/// A filter that fits a definition. Cheap to clone.
#[derive(Clone, Debug)]
pub struct Filter(Arc<Checked>);

#[derive(Debug)]
struct Checked {
    text: String,
    /// Refers to `tests`.
    tree: Tree<usize>,
    tests: Vec<TypedTest>,
    /// The tenants whose objects are tested; `None` means all. Every object of another tenant matches.
    tenants: Option<BTreeSet<Tenant>>,
}

#[derive(Debug)]
struct TypedTest {
    name: String,
    check: TypedCheck,
}

#[derive(Debug)]
enum TypedCheck {
    IsNull,
    Compare(Relation, Operand),
    /// The values of a list, which has no type if it is empty.
    In(Option<Order>, HashSet<Operand>),
    Like(String),
}

impl PartialEq for Filter {
    fn eq(&self, other: &Self) -> bool {
        self.text() == other.text() && self.0.tenants == other.0.tenants
    }
}

impl Eq for Filter {}

impl Filter {
    /// Checks the grammar of a filter.
    pub fn check(text: &str) -> Result<()> {
        let parsed = parse(text);
        parsed.map(drop).map_err(|mistake| explain(text, mistake))
    }

    /// Refuses a filter with `\b`, `\f`, `\n`, `\r` or `\t` in double quotes. In a path such as `"data\report.pdf"`, the
    /// user means a backslash, so the text would equal no value and differ from all.
    pub(crate) fn refuse_control_escapes(text: &str) -> Result<()> {
        token::refuse_control_escapes(text).map_err(|mistake| explain(text, mistake))
    }

    /// Parses a filter, and checks its names and values against the definition.
    pub fn new(text: &str, definition: &Definition) -> Result<Self> {
        Filter::for_tenants(text, definition, None)
    }

    /// Like [`Filter::new`], for a filter that tests only the objects of these `tenants`, and matches all others.
    pub(crate) fn for_tenants(
        text: &str,
        definition: &Definition,
        tenants: Option<BTreeSet<Tenant>>,
    ) -> Result<Self> {
        let tree = parse(text).map_err(|mistake| explain(text, mistake))?;
        let properties = definition.properties()?;
        let mut tests = Vec::new();
        let mut add = |test: Test| -> Result<usize, Mistake> {
            tests.push(typed(test, &properties)?);
            Ok(tests.len() - 1)
        };
        let tree = tree.try_map(&mut add);
        let tree = tree.map_err(|mistake| explain(text, mistake))?;
        Ok(Filter(Arc::new(Checked {
            text: text.to_owned(),
            tree,
            tests,
            tenants,
        })))
    }

    /// The filter as typed.
    pub fn text(&self) -> &str {
        &self.0.text
    }

    /// The text of a filter for a message. The middle of a long one is left out.
    pub(crate) fn abridged(text: &str) -> String {
        const AT_EACH_END: usize = 120;
        let count = text.chars().count();
        if count <= 4 * AT_EACH_END {
            return text.to_owned();
        }
        let start = String::from_iter(text.chars().take(AT_EACH_END));
        let end = String::from_iter(text.chars().skip(count - AT_EACH_END));
        format!(
            "{start} … {} more characters … {end}",
            count - 2 * AT_EACH_END
        )
    }

    /// Starts to evaluate objects.
    pub fn evaluate(&self) -> Evaluation<'_> {
        Evaluation {
            filter: &self.0,
            results: Vec::new(),
            is_exempt: false,
        }
    }
}

/// Evaluates a filter, one object after another: [`Evaluation::object`], its properties, [`Evaluation::is_match`].
pub struct Evaluation<'a> {
    filter: &'a Checked,
    /// The result of each test so far.
    results: Vec<bool>,
    /// True if the filter does not test the objects of this object's tenant.
    is_exempt: bool,
}

impl Evaluation<'_> {
    /// A new object begins.
    pub fn object(&mut self, key: &Key, times: Times) {
        let tenants = self.filter.tenants.as_ref();
        self.is_exempt = tenants.is_some_and(|it| !it.contains(&key.tenant));
        if self.is_exempt {
            self.results.clear();
            return;
        }
        let results = self.filter.tests.iter().map(|test| {
            let json = match test.name.as_str() {
                ID => Some(format!("\"{}\"", key.id)),
                CREATED => date(times.created),
                UPDATED => date(times.updated),
                _ => None,
            };
            // These values always have the right type.
            json.map_or(test.check.holds_without_value(), |json| {
                test.check.holds(&json).unwrap_or(false)
            })
        });
        self.results = results.collect();
    }

    /// True if the filter has a test for this property.
    pub fn needs(&self, name: &str) -> bool {
        self.filter.tests.iter().any(|test| test.name == name)
    }

    /// A property of the object with its value as JSON text. False if the value does not have the type of the
    /// definition, so that nobody can tell whether the object matches.
    #[must_use]
    pub fn property(&mut self, name: &str, json: &str) -> bool {
        let tests = self.filter.tests.iter().zip(&mut self.results);
        for (test, result) in tests.filter(|(test, _)| test.name == name) {
            if json == "null" {
                continue;
            }
            match test.check.holds(json) {
                Some(holds) => *result = holds,
                None => return false,
            }
        }
        true
    }

    /// The result after all properties of the object.
    pub fn is_match(&self) -> bool {
        let result = |test: &usize| self.results.get(*test) == Some(&true);
        self.is_exempt || self.filter.tree.holds(&result)
    }
}

/// A time of the server as JSON text; `None` if it is unknown.
fn date(milliseconds: i64) -> Option<String> {
    if milliseconds == 0 {
        return None;
    }
    let time = jiff::Timestamp::from_millisecond(milliseconds).ok();
    time.map(|time| format!("\"{time}\""))
}

impl TypedCheck {
    /// The result for an absent property.
    fn holds_without_value(&self) -> bool {
        matches!(self, TypedCheck::IsNull)
    }

    /// The result for a value; of a list any element counts. `None` if the value has another type.
    fn holds(&self, json: &str) -> Option<bool> {
        if matches!(self, TypedCheck::IsNull) {
            return Some(false);
        }
        if !json.starts_with('[') {
            return self.holds_for(json);
        }
        let elements: Vec<&RawValue> = serde_json::from_str(json).ok()?;
        let elements = elements.iter().map(|element| element.get());
        let mut is_any = false;
        for element in elements.filter(|element| *element != "null") {
            is_any |= self.holds_for(element)?;
        }
        Some(is_any)
    }

    fn holds_for(&self, json: &str) -> Option<bool> {
        match self {
            TypedCheck::IsNull => Some(false),
            TypedCheck::Compare(relation, operand) => {
                let order = operand.compare(json)?;
                Some(match relation {
                    Relation::Equal => order == Ordering::Equal,
                    Relation::NotEqual => order != Ordering::Equal,
                    Relation::Less => order == Ordering::Less,
                    Relation::LessOrEqual => order != Ordering::Greater,
                    Relation::Greater => order == Ordering::Greater,
                    Relation::GreaterOrEqual => order != Ordering::Less,
                })
            }
            TypedCheck::In(None, _) => Some(false),
            TypedCheck::In(Some(order), operands) => {
                Some(operands.contains(&Operand::read(*order, json)?))
            }
            TypedCheck::Like(pattern) => Some(matches_glob(pattern, &operand::text(json)?)),
        }
    }
}

/// Checks a test against the types of the properties.
fn typed(test: Test, properties: &[PropertyType]) -> Result<TypedTest, Mistake> {
    let Test { name, at, check } = test;
    let property = properties.iter().find(|property| property.name == name);
    let (order, type_name) = match (property, name.as_str()) {
        (Some(property), _) => (Order::of(&property.data_type), property.type_name()),
        (None, ID) => (Some(Order::Id), "uuid".to_owned()),
        (None, CREATED | UPDATED) => (Some(Order::Date), "date".to_owned()),
        (None, _) => return Err(unknown(&name, at, properties)),
    };

    let operand = |value: &Value| {
        let Some(order) = order else {
            let what = format!("`{name}` has the type {type_name}, which cannot be compared");
            let hint = "only `is null` and `is not null` work with this type; to select by its value, list the ids \
                        and pass --ids, as in `elysiactl help -k clear#delete-some-objects`";
            return Err(Mistake::new(at, what).with_hint(hint));
        };
        Operand::of(order, &value.literal).ok_or_else(|| {
            let what = format!("`{name}` has the type {type_name}, and this value has not");
            Mistake::new(value.at, what).with_hint(format!("write {}", order.example()))
        })
    };

    let check = match &check {
        Check::IsNull => TypedCheck::IsNull,
        Check::In(values) => {
            let operands = values.iter().map(operand);
            TypedCheck::In(
                if values.is_empty() { None } else { order },
                operands.collect::<Result<_, _>>()?,
            )
        }
        Check::Compare(relation, value) => {
            let is_ordered = !matches!(relation, Relation::Equal | Relation::NotEqual);
            if is_ordered && order == Some(Order::Boolean) {
                let what = format!("`{name}` has the type {type_name}, which has no order");
                return Err(Mistake::new(value.at, what).with_hint("compare it with `=`"));
            }
            let is_number = matches!(value.literal, Literal::Number(_));
            let operand = operand(value).map_err(|mistake| {
                if is_ordered && is_number && order == Some(Order::Text) {
                    mistake.with_hint(NUMBER_AS_TEXT_HINT)
                } else {
                    mistake
                }
            })?;
            TypedCheck::Compare(*relation, operand)
        }
        Check::Like(value) => match operand(value)? {
            Operand::Text(pattern) => TypedCheck::Like(pattern),
            _ => {
                let what = format!("`{name}` has the type {type_name}, and `like` needs text");
                return Err(Mistake::new(value.at, what));
            }
        },
    };
    Ok(TypedTest { name, check })
}

fn unknown(name: &str, at: usize, properties: &[PropertyType]) -> Mistake {
    let names = properties.iter().map(|property| property.name.as_str());
    let hint = match closest(name, names.clone()) {
        Some(meant) => format!("did you mean `{meant}`?"),
        None => format!(
            "the properties are: {}",
            names.collect::<Vec<_>>().join(", ")
        ),
    };
    Mistake {
        kind: Kind::NotFound,
        ..Mistake::new(at, format!("there is no property `{name}`")).with_hint(hint)
    }
}

fn explain(text: &str, mistake: Mistake) -> Error {
    let error = Error::new(mistake.kind, mistake.what)
        .with_kept("nothing was changed")
        .with_cause(Place::new(text, mistake.at));
    match mistake.hint {
        Some(hint) => error.with_hint(hint),
        None => error,
    }
}
