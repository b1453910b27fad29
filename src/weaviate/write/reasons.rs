//! Groups the rejections of a server by their cause, whatever the values are, and adds hints.

use uuid::Uuid;

use crate::pipe::{CANNOT_BECOME, HINT_FOR_TYPES};

/// The cause of a rejection.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Reason {
    /// The server's text without the values of the single object.
    pub words: String,
    /// What the user can do, if known.
    pub hint: Option<&'static str>,
    /// True if the objects do not match the definition. The server checks this before it stores anything.
    pub is_of_definition: bool,
}

/// Texts of the server (1.27 to 1.40) for objects that do not match the definition, or whose vectorizer refuses its API
/// key, with hints.
const SCHEMA_MISMATCH_TEXTS: [(&str, &str); 7] = [
    (
        "failed with status: 401",
        "the service of the vectorizer refuses its API key; pass the right one with --header \
         <NAME>=@<FILE>, or with --target-header if a copy names its target by --target-url or a \
         profile",
    ),
    (
        "RFC3339",
        "write dates with time and zone, such as 2024-01-01T00:00:00Z, or change the property to text with --schema-patch",
    ),
    (
        "no such prop with name",
        "declare the property with --schema-patch; with --merge, --force-schema adds it to the collection",
    ),
    (
        "unknown property '",
        "declare the property with --schema-patch, or restore into a new collection with --name <NEW>",
    ),
    (
        "does not have configuration for vector",
        "declare the vector with --schema-patch, or leave the vectors out with --skip-vectors",
    ),
    ("mismatched data type", TYPE_MISMATCH_HINT),
    (" property '", TYPE_MISMATCH_HINT),
];

const TYPE_MISMATCH_HINT: &str = "give the property the type of its values with --schema-patch, or restore into a new collection with --name <NEW>";

/// The server's text for a vector of another length than the first one of its index, with the hint.
const DIMENSION_MISMATCH_TEXT: (&str, &str) = (
    "Existing nodes have vectors with length",
    "an index keeps the length of its first vector, even after a clear by id; if it is empty, \
     deactivate and activate its tenant, or without tenants run `elysiactl col clear` with \
     --method recreate",
);

/// True if the server refuses a vector because its index holds vectors of another length. The texts are those of HNSW
/// and HFresh, of multi-vectors, and of a flat index.
pub(in crate::weaviate) fn is_vector_length_mismatch(words: &str) -> bool {
    const SIGNS: [&str; 3] = [
        "new node has a vector with length",
        "new node has a multi vector with length",
        "insert called with a vector of the wrong size",
    ];
    SIGNS.iter().any(|sign| words.contains(sign))
}

/// True if a search fails because it has met vectors of two lengths, as in `6 vs 4: vector lengths don't match`. A length
/// of 0 does not count, because that vector may only be missing for the moment.
pub(crate) fn is_search_length_mismatch(words: &str) -> bool {
    let Some((before, _)) = words.split_once(": vector lengths don't match") else {
        return false;
    };
    let is_length = |word: &str| word.parse::<u32>().is_ok_and(|length| length > 0);
    let last_words: Vec<&str> = before.rsplit(' ').take(3).collect();
    matches!(last_words[..], [two, "vs", one] if is_length(one) && is_length(two))
}

/// Turns the text with which an object was rejected into a reason without the object's values, with a hint if one is
/// known.
pub fn reason_of(words: &str) -> Reason {
    if let Some((what, _)) = words.split_once(": ")
        && what.contains(CANNOT_BECOME)
    {
        return Reason {
            words: what.to_owned(),
            hint: Some(HINT_FOR_TYPES),
            is_of_definition: false,
        };
    }
    let known = SCHEMA_MISMATCH_TEXTS
        .iter()
        .find(|(part, _)| is_rejection_of_kind(words, part));
    let of_dimensions = words
        .contains(DIMENSION_MISMATCH_TEXT.0)
        .then_some(&DIMENSION_MISMATCH_TEXT);
    Reason {
        words: mask_values(words),
        hint: known.or(of_dimensions).map(|(_, hint)| *hint),
        is_of_definition: known.is_some(),
    }
}

/// True if the rejection in `words` is of the kind that the text `part` stands for. "invalid date property 'when' on
/// class 'A'" concerns the definition; such a text about another property does not.
fn is_rejection_of_kind(words: &str, part: &str) -> bool {
    match part {
        " property '" => words.starts_with("invalid ") && words.contains(part),
        part => words.contains(part),
    }
}

/// The texts in a rejection that are followed by a value, and not by a name.
const VALUE_PREFIXES: [&str; 3] = ["value is ", "JSON number ", "tenant not found: "];

/// The text without values, ids and numbers.
fn mask_values(words: &str) -> String {
    let mut kept = String::with_capacity(words.len());
    let mut rest = words;
    while let Some(first) = rest.chars().next() {
        let is_value = VALUE_PREFIXES.iter().any(|before| kept.ends_with(before));
        let quoted =
            matches!(first, '\'' | '"').then(|| leading_quoted_text(rest, first, is_value));
        let (taken, shown) = match quoted {
            Some(text) if is_value => (text, "…"),
            Some(text) => (text, text),
            None => leading_word_and_replacement(rest),
        };
        kept.push_str(shown);
        rest = &rest[taken.len()..];
    }
    kept
}

/// The quoted text at the start, or everything if the closing quote is missing. A value may contain quotes itself.
fn leading_quoted_text(text: &str, quote: char, is_value: bool) -> &str {
    let end = if is_value {
        text[1..].rfind(quote)
    } else {
        text[1..].find(quote)
    };
    match end {
        Some(end) => &text[..end + 2],
        None => text,
    }
}

/// Returns the first word of `text` and its replacement: `…` for a UUID, `#` for a number, otherwise the word itself. A
/// character that is not part of a word is returned alone.
fn leading_word_and_replacement(text: &str) -> (&str, &str) {
    let is_part = |letter: char| letter.is_ascii_alphanumeric() || matches!(letter, '-' | '_');
    let end = text.find(|letter| !is_part(letter)).unwrap_or(text.len());
    match &text[..end] {
        "" => {
            let first = text.chars().next().map_or(0, char::len_utf8);
            (&text[..first], &text[..first])
        }
        word if Uuid::try_parse(word).is_ok() => (word, "…"),
        word if word.bytes().all(|byte| byte.is_ascii_digit()) => (word, "#"),
        word => (word, word),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rejections_with_the_same_cause_have_the_same_text() {
        for (one, two, same) in [
            (
                "invalid date property 'when' on class 'A': requires a date, but the given value is '5'",
                "invalid date property 'when' on class 'A': requires a date, but the given value is 'it's late'",
                true,
            ),
            (
                "invalid text property 'a1' on class 'A': not a string, but json.Number",
                "invalid text property 'a2' on class 'A': not a string, but json.Number",
                false,
            ),
            (
                "property 'ns' on class 'A': element [1]: mismatched data type - 'number' expected, got 'text'",
                "property 'ns' on class 'A': element [20]: mismatched data type - 'number' expected, got 'text'",
                true,
            ),
            (
                "no object with id 8a3b0b4e-0b5f-4a43-9d5f-7d5f6f3a1b2c found",
                "no object with id 00000000-0000-4000-8000-000000000001 found",
                true,
            ),
        ] {
            assert_eq!(reason_of(one).words == reason_of(two).words, same, "{one}");
        }
    }

    #[test]
    fn reasons_in_the_definition_and_in_the_server_are_distinguished() {
        for (words, expected) in [
            (
                "invalid integer property 'n' on class 'A': the JSON number '1.5' could not be converted to an int",
                true,
            ),
            (
                "no such prop with name 'x' found in class 'A' in the schema",
                true,
            ),
            (
                "collection A does not have configuration for vector x",
                true,
            ),
            ("tenant not found: \"a b\"", false),
            ("vector dimensions do not match the index dimensions", false),
            ("panic occurred: nil", false),
        ] {
            assert_eq!(reason_of(words).is_of_definition, expected, "{words}");
            assert_eq!(reason_of(words).hint.is_some(), expected, "{words}");
        }
    }
}
