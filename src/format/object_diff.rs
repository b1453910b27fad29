//! Finds the parts in which two objects differ.
//!
//! A digest tells that two objects differ; an [`ObjectContent`] tells where. Both use the same canonical forms, so
//! objects with equal digests have no differing parts. Objects with different digests have at least one, unless a name
//! occurs twice.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

use crate::count::counted;
use crate::error::Result;
use crate::format::canonical::{ComparisonHint, write_canonical};
use crate::format::digest::Shape;
use crate::model::{Key, Times};
use crate::pipe::{Vector, Visit, decode_vector};

/// The maximum number of characters that are shown of a value.
const EXCERPT_CHARS: usize = 60;
/// The number of characters that are shown before the first difference.
const CHARS_BEFORE_DIFFERENCE: usize = 16;

/// The properties and vectors of one object.
#[derive(Debug, Default)]
pub struct ObjectContent {
    properties: BTreeMap<String, ComparablePropertyValue>,
    vectors: BTreeMap<Option<String>, VectorContent>,
}

#[derive(Debug)]
struct ComparablePropertyValue {
    json: String,
    canonical: Vec<u8>,
}

#[derive(Debug)]
struct VectorContent {
    /// The number of dimensions in each row of a multi-vector; 0 for a single vector.
    dimensions: usize,
    bytes: Vec<u8>,
}

/// One property or vector in which two objects differ. A value of `None` means that this object lacks it. Long values
/// are shortened to the text around the difference.
#[derive(Clone, Debug, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub enum Part {
    /// A property.
    Property {
        /// Its name.
        name: String,
        /// The value of the first object, JSON text.
        one: Option<String>,
        /// The value of the second object, JSON text.
        two: Option<String>,
    },
    /// A vector that only one object has, or that has different dimensions, such as "384 dimensions" and "3 vectors
    /// of 128 dimensions".
    VectorForm {
        /// Its name; `None` for the unnamed vector.
        name: Option<String>,
        /// The dimensions in the first object.
        one: Option<String>,
        /// The dimensions in the second object.
        two: Option<String>,
    },
    /// A vector with equal dimensions and different numbers.
    VectorNumber {
        /// Its name; `None` for the unnamed vector.
        name: Option<String>,
        /// The index of the first number that differs, counted through all rows of a multi-vector.
        index: usize,
        /// The bits of the number in the first object.
        one: u32,
        /// The bits of the number in the second object.
        two: u32,
    },
}

impl fmt::Display for Part {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let or_nothing = |value: &Option<String>| value.clone().unwrap_or("nothing".to_owned());
        match self {
            Part::Property { name, one, two } => {
                write!(
                    f,
                    "`{name}` {} in A, {} in B",
                    or_nothing(one),
                    or_nothing(two)
                )
            }
            Part::VectorForm { name, one, two } => {
                write_vector_label(f, name)?;
                write!(f, " {} in A, {} in B", or_nothing(one), or_nothing(two))
            }
            Part::VectorNumber {
                name,
                index,
                one,
                two,
            } => {
                write_vector_label(f, name)?;
                write!(
                    f,
                    "[{index}] {} in A, {} in B",
                    format_f32_with_hex_bits(*one),
                    format_f32_with_hex_bits(*two)
                )
            }
        }
    }
}

fn write_vector_label(f: &mut fmt::Formatter<'_>, name: &Option<String>) -> fmt::Result {
    match name {
        Some(name) => write!(f, "vector `{name}`"),
        None => f.write_str("vector"),
    }
}

/// Formats an f32 with its bits in hexadecimal, because two different NaN values look the same as text.
fn format_f32_with_hex_bits(bits: u32) -> String {
    format!("{:?} (0x{bits:08x})", f32::from_bits(bits))
}

impl ObjectContent {
    /// Lists the properties and vectors in which this object differs from `other`: properties first, each sorted by
    /// name.
    pub fn parts_that_differ(&self, other: &ObjectContent) -> Vec<Part> {
        let mut parts = Vec::new();
        for (name, one, two) in join_by_name(&self.properties, &other.properties) {
            if one.map(|value| &value.canonical) != two.map(|value| &value.canonical) {
                parts.push(property_difference(name, one, two));
            }
        }
        for (name, one, two) in join_by_name(&self.vectors, &other.vectors) {
            parts.extend(vector_difference(name, one, two));
        }
        parts
    }
}

/// Yields each key of either map in order, with its value in `one` and its value in `two`, where present.
fn join_by_name<'a, K: Ord, V>(
    one: &'a BTreeMap<K, V>,
    two: &'a BTreeMap<K, V>,
) -> impl Iterator<Item = (&'a K, Option<&'a V>, Option<&'a V>)> {
    let names: std::collections::BTreeSet<&K> = one.keys().chain(two.keys()).collect();
    names
        .into_iter()
        .map(|name| (name, one.get(name), two.get(name)))
}

fn property_difference(
    name: &str,
    one: Option<&ComparablePropertyValue>,
    two: Option<&ComparablePropertyValue>,
) -> Part {
    let text = |value: Option<&ComparablePropertyValue>| {
        value.map_or("", |value| value.json.as_str()).to_owned()
    };
    let from = first_difference_index(&text(one), &text(two));
    let shown =
        |value: Option<&ComparablePropertyValue>| value.map(|value| excerpt(&value.json, from));
    Part::Property {
        name: name.to_owned(),
        one: shown(one),
        two: shown(two),
    }
}

/// The index of the first character in which two texts differ; the shorter length if one starts with the other.
fn first_difference_index(one: &str, two: &str) -> usize {
    let pairs = one.chars().zip(two.chars());
    pairs.take_while(|(one, two)| one == two).count()
}

/// Shortens `text` to at most [`EXCERPT_CHARS`] characters around the character index `place`, and marks each cut with
/// `…`.
fn excerpt(text: &str, place: usize) -> String {
    let length = text.chars().count();
    let most_skipped = length.saturating_sub(EXCERPT_CHARS);
    let skipped = place
        .saturating_sub(CHARS_BEFORE_DIFFERENCE)
        .min(most_skipped);
    let mut shown: String = text.chars().skip(skipped).take(EXCERPT_CHARS).collect();
    if skipped > 0 {
        shown.insert(0, '…');
    }
    if skipped + EXCERPT_CHARS < length {
        shown.push('…');
    }
    shown
}

fn vector_difference(
    name: &Option<String>,
    one: Option<&VectorContent>,
    two: Option<&VectorContent>,
) -> Option<Part> {
    let form = |numbers: Option<&VectorContent>| numbers.map(VectorContent::describe_dimensions);
    if form(one) != form(two) {
        return Some(Part::VectorForm {
            name: name.clone(),
            one: form(one),
            two: form(two),
        });
    }
    let one = one?;
    let two = two?;
    let pairs = one.bits().zip(two.bits()).enumerate();
    let (index, (one, two)) = pairs.into_iter().find(|(_, (one, two))| one != two)?;
    Some(Part::VectorNumber {
        name: name.clone(),
        index,
        one,
        two,
    })
}

impl VectorContent {
    fn describe_dimensions(&self) -> String {
        let count = self.bytes.len() / 4;
        match count.checked_div(self.dimensions) {
            None => counted(count as u64, "dimension"),
            Some(rows) => format!(
                "{} of {}",
                counted(rows as u64, "vector"),
                counted(self.dimensions as u64, "dimension")
            ),
        }
    }

    fn bits(&self) -> impl Iterator<Item = u32> {
        let numbers = self.bytes.chunks_exact(4);
        numbers.map(|bytes| u32::from_le_bytes([bytes[0], bytes[1], bytes[2], bytes[3]]))
    }
}

/// A visitor that collects the content of the objects selected by their keys.
pub struct ContentCollector<W> {
    shape: Arc<Shape>,
    wants: W,
    key: Option<Key>,
    current: ObjectContent,
    scratch: Vec<u8>,
    done: Vec<(Key, ObjectContent)>,
}

impl<W: Fn(&Key) -> bool> ContentCollector<W> {
    /// Collects objects with this shape whose keys `wants` selects.
    pub fn new(shape: Arc<Shape>, wants: W) -> Self {
        ContentCollector {
            shape,
            wants,
            key: None,
            current: ObjectContent::default(),
            scratch: Vec::new(),
            done: Vec::new(),
        }
    }

    /// The collected objects in the order of the visit.
    pub fn finish(self) -> Vec<(Key, ObjectContent)> {
        self.done
    }

    fn keep_vector(&mut self, name: Option<&str>, dimensions: usize, bytes: &[u8]) {
        if bytes.is_empty() {
            return;
        }
        let numbers = VectorContent {
            dimensions,
            bytes: bytes.to_vec(),
        };
        self.current
            .vectors
            .insert(name.map(str::to_owned), numbers);
    }
}

impl<W: Fn(&Key) -> bool> Visit for ContentCollector<W> {
    fn object(&mut self, key: &Key, _: Times) -> Result<()> {
        self.key = (self.wants)(key).then(|| key.clone());
        self.current = ObjectContent::default();
        Ok(())
    }

    fn property(&mut self, name: &str, json: &str) -> Result<()> {
        let hint = self.shape.comparison_hint(name);
        if self.key.is_none()
            || matches!(hint, ComparisonHint::Ignored)
            || json.trim_ascii() == "null"
        {
            return Ok(());
        }
        let mut canonical = Vec::new();
        write_canonical(&mut canonical, json, hint, self.shape.names());
        let json = json.to_owned();
        self.current
            .properties
            .insert(name.to_owned(), ComparablePropertyValue { json, canonical });
        Ok(())
    }

    fn vector(&mut self, name: Option<&str>, vector: Vector<'_>) -> Result<()> {
        if self.key.is_none() {
            return Ok(());
        }
        let mut buffer = std::mem::take(&mut self.scratch);
        let decoded = match vector {
            Vector::Json(text) => decode_vector(text, &mut buffer),
            bytes => Ok(Some(bytes)),
        };
        let kept = decoded.map(|decoded| match decoded {
            Some(Vector::Single(bytes)) => self.keep_vector(name, 0, bytes),
            Some(Vector::Multi { dimensions, rows }) => self.keep_vector(name, dimensions, rows),
            _ => {}
        });
        self.scratch = buffer;
        kept
    }

    fn end(&mut self) -> Result<()> {
        if let Some(key) = self.key.take() {
            self.done.push((key, std::mem::take(&mut self.current)));
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::{Definition, ObjectId};

    fn content(show: impl Fn(&mut dyn Visit)) -> ObjectContent {
        let definition = r#"{"class":"A","properties":[{"name":"i","dataType":["int"]},{"name":"h","dataType":["blobHash"]}]}"#;
        let definition = Definition::parse(definition.to_owned()).unwrap();
        let mut collector = ContentCollector::new(Shape::of(&definition).unwrap(), |_| true);
        let key = Key::of(ObjectId::NIL);
        collector.object(&key, Times::default()).unwrap();
        show(&mut collector);
        collector.end().unwrap();
        collector.finish().remove(0).1
    }

    fn with(name: &str, json: &str) -> ObjectContent {
        content(|visit| visit.property(name, json).unwrap())
    }

    fn with_vector(vector: Vector<'_>) -> ObjectContent {
        content(|visit| visit.vector(Some("v"), vector).unwrap())
    }

    #[test]
    fn objects_with_equal_digests_have_no_differing_parts() {
        for (one, two) in [
            (with("i", "5"), with("i", "5.0")),
            (with("h", "\"x\""), with("h", "\"y\"")),
            (with("t", "null"), content(|_| ())),
            (
                with_vector(Vector::Json("[1,2]")),
                with_vector(Vector::Single(&[0, 0, 128, 63, 0, 0, 0, 64])),
            ),
            (with_vector(Vector::Json("[]")), content(|_| ())),
        ] {
            assert_eq!(one.parts_that_differ(&two), []);
        }
    }

    #[test]
    fn values_of_different_types_and_absent_values_differ() {
        let parts = with("t", "1").parts_that_differ(&with("t", "\"1\""));
        let property = |one: Option<&str>, two: Option<&str>| Part::Property {
            name: "t".into(),
            one: one.map(str::to_owned),
            two: two.map(str::to_owned),
        };
        assert_eq!(parts, [property(Some("1"), Some("\"1\""))]);
        let parts = with("t", "1").parts_that_differ(&content(|_| ()));
        assert_eq!(parts, [property(Some("1"), None)]);
    }

    #[test]
    fn a_long_value_is_shortened_to_its_difference() {
        let long = |middle: &str| format!("\"{}{middle}{}\"", "a".repeat(500), "b".repeat(500));
        let parts = with("t", &long("é")).parts_that_differ(&with("t", &long("è")));
        let Part::Property {
            one: Some(one),
            two: Some(two),
            ..
        } = &parts[0]
        else {
            panic!("{parts:?}");
        };
        assert!(one.contains('é') && two.contains('è'), "{one} {two}");
        assert!(one.chars().count() <= EXCERPT_CHARS + 2);
    }

    #[test]
    fn a_difference_of_one_bit_and_of_the_dimensions_is_found() {
        let parts = with_vector(Vector::Json("[1,-0.0]"))
            .parts_that_differ(&with_vector(Vector::Json("[1,0]")));
        let name = Some("v".to_owned());
        assert_eq!(
            parts,
            [Part::VectorNumber {
                name: name.clone(),
                index: 1,
                one: 1 << 31,
                two: 0
            }]
        );
        let parts = with_vector(Vector::Json("[[1,2],[3,4]]"))
            .parts_that_differ(&with_vector(Vector::Json("[1,2,3,4]")));
        let one = Some("2 vectors of 2 dimensions".to_owned());
        let two = Some("4 dimensions".to_owned());
        assert_eq!(parts, [Part::VectorForm { name, one, two }]);
    }
}
