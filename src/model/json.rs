//! Limits the nesting depth of external JSON, reads and writes simple strings, and compares and changes JSON values.
//!
//! Only `is_same_setting` compares the values of two settings.

use serde_json::{Map, Value};

use crate::error::{Error, Kind, Result};

/// JSON with this many levels or more is refused, so that recursive functions cannot overflow the stack.
pub const DEPTH_LIMIT: usize = 128;

/// The end of the error message for JSON with [`DEPTH_LIMIT`] levels, after the name of the value.
pub const TOO_DEEP: &str = "is nested 128 levels deep or more";

/// True if the JSON text has [`DEPTH_LIMIT`] levels or more. Works without recursion.
pub fn is_too_deep(json: &str) -> bool {
    let bytes = json.as_bytes();
    if bytes.len() < DEPTH_LIMIT {
        return false;
    }
    // Most values have fewer brackets than the limit. Counting them first avoids a second pass.
    let openings = memchr::memchr2_iter(b'{', b'[', bytes).take(DEPTH_LIMIT);
    openings.count() == DEPTH_LIMIT && depth(bytes) >= DEPTH_LIMIT
}

/// The depth of the JSON text, counted up to the limit.
fn depth(bytes: &[u8]) -> usize {
    let mut depth = 0usize;
    let mut deepest = 0;
    let mut at = 0;
    while let Some(byte) = bytes.get(at) {
        match byte {
            b'"' => at = end_of_text(bytes, at + 1),
            b'{' | b'[' => depth += 1,
            b'}' | b']' => depth = depth.saturating_sub(1),
            _ => {}
        }
        deepest = deepest.max(depth);
        if deepest >= DEPTH_LIMIT {
            break;
        }
        at += 1;
    }
    deepest
}

/// The position of the quote that closes a string.
fn end_of_text(bytes: &[u8], mut at: usize) -> usize {
    while let Some(rest) = bytes.get(at..) {
        match memchr::memchr2(b'"', b'\\', rest) {
            Some(found) if rest[found] == b'"' => return at + found,
            // The character after a backslash does not close the string.
            Some(found) => at += found + 2,
            None => break,
        }
    }
    bytes.len()
}

/// True if JSON writes the text without escapes.
fn needs_no_escapes(text: &str) -> bool {
    // Without branches and an early exit, the compiler can check many bytes at once.
    let is_plain = |byte: u8| (byte >= 0x20) & (byte != b'"') & (byte != b'\\');
    text.bytes()
        .fold(true, |plain, byte| plain & is_plain(byte))
}

/// The text of a JSON string without escapes; `None` for any other JSON.
pub fn plain_json_string(json: &str) -> Option<&str> {
    let text = json.strip_prefix('"')?.strip_suffix('"')?;
    needs_no_escapes(text).then_some(text)
}

/// Appends text as a JSON string, spelled as `serde_json` does.
pub fn write_json_string(text: &str, json: &mut String) {
    if needs_no_escapes(text) {
        json.extend(["\"", text, "\""])
    } else {
        json.push_str(&Value::from(text).to_string())
    }
}

/// Sets the member at the end of `path` and creates missing or null objects on the way. A value on the way that is
/// not an object is an error; indexing it would panic.
pub fn set_member(root: &mut Value, path: &[&str], member: Value) -> Result<()> {
    let mut place = root;
    for (level, name) in path.iter().enumerate() {
        if place.is_null() {
            *place = Value::Object(Map::new());
        }
        let Value::Object(members) = place else {
            let parent = level.checked_sub(1).and_then(|parent| path.get(parent));
            let what = parent.map_or("the document".to_owned(), |name| format!("`{name}`"));
            return Err(Error::new(
                Kind::Incompatible,
                format!("{what} is not a JSON object, so `{name}` cannot be set in it"),
            ));
        };
        place = members.entry(*name).or_insert(Value::Null);
    }
    *place = member;
    Ok(())
}

/// True if two settings of a schema have the same value, however their numbers are spelled. The server keeps some
/// fractions with single precision, so fractions are compared with that.
pub(crate) fn is_same_setting(one: &Value, two: &Value) -> bool {
    match (one, two) {
        (Value::Number(one), Value::Number(two)) if one.is_f64() || two.is_f64() => {
            one.as_f64().zip(two.as_f64()).is_some_and(|(one, two)| {
                one == two || one.fract() != 0.0 && two.fract() != 0.0 && one as f32 == two as f32
            })
        }
        (Value::Array(one), Value::Array(two)) => {
            one.len() == two.len()
                && one
                    .iter()
                    .zip(two)
                    .all(|(one, two)| is_same_setting(one, two))
        }
        (Value::Object(one), Value::Object(two)) => {
            one.len() == two.len()
                && one
                    .iter()
                    .all(|(name, one)| two.get(name).is_some_and(|two| is_same_setting(one, two)))
        }
        _ => one == two,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn settings_are_compared_by_value() {
        for (one, two, expected) in [
            ("0.0", "0", true),
            ("1e12", "1000000000000", true),
            ("1.2000000476837158", "1.2", true),
            (r#"{"a":[2.0]}"#, r#"{"a":[2]}"#, true),
            ("1e12", "1000000000001", false),
            ("9007199254740993", "9007199254740992", false),
            ("0.75", "0.7501", false),
            ("1", r#""1""#, false),
            ("[1]", "[1,1]", false),
            (r#"{"a":1}"#, r#"{"a":1,"b":1}"#, false),
        ] {
            let [one, two] = [one, two].map(|it| it.parse::<Value>().unwrap());
            assert_eq!(is_same_setting(&one, &two), expected, "{one} {two}");
            assert_eq!(is_same_setting(&two, &one), expected, "{two} {one}");
        }
    }

    #[test]
    fn depth_counts_only_brackets_outside_of_strings() {
        let nested = |levels: usize| "[".repeat(levels) + &"]".repeat(levels);
        let objects = |levels: usize| "{\"a\":".repeat(levels) + "1" + &"}".repeat(levels);
        for levels in [0, 1, 127] {
            assert!(!is_too_deep(&nested(levels)), "{levels}");
            assert!(!is_too_deep(&objects(levels)), "{levels}");
        }
        for levels in [128, 129, 1_000_000] {
            assert!(is_too_deep(&nested(levels)), "{levels}");
            assert!(is_too_deep(&objects(levels)), "{levels}");
        }
        assert!(!is_too_deep(&format!("\"{}\"", "[".repeat(1_000))));
        assert!(!is_too_deep(&format!("[\"\\\"{}\"]", "{".repeat(1_000))));
        assert!(!is_too_deep(&"[],".repeat(1_000)));
        assert!(is_too_deep(&format!("[\"\\\\\",{}", "[".repeat(127))));
        assert!(!is_too_deep(&format!("\"\\{}", "[".repeat(200))));
    }

    /// Accepted text must also be accepted by the parser, which has the same limit.
    #[test]
    fn the_limit_is_that_of_the_parser() {
        for levels in [126, 127, 128, 129] {
            let text = "[".repeat(levels) + &"]".repeat(levels);
            let is_read = serde_json::from_str::<Value>(&text).is_ok();
            assert_eq!(is_read, !is_too_deep(&text), "{levels}");
        }
    }

    #[test]
    fn strings_are_read_and_written_as_the_parser_does() {
        for character in ('\0'..='\u{80}').chain(['é', '\u{2028}']) {
            let text = format!("a{character}b");
            let mut written = String::new();
            write_json_string(&text, &mut written);
            assert_eq!(written, json!(text).to_string());
            let quoted = format!("\"{text}\"");
            assert_eq!(
                plain_json_string(&quoted),
                (quoted == written).then_some(&*text)
            );
        }
        for other in ["", "\"", "1", "[\"a\"]", " \"a\""] {
            assert_eq!(plain_json_string(other), None, "{other}");
        }
    }

    #[test]
    fn a_member_can_be_set_only_in_objects() {
        let mut value = json!({"a": {"b": 1}, "n": null, "x": "text", "l": [1]});
        set_member(&mut value, &["a", "c"], 2.into()).unwrap();
        set_member(&mut value, &["n", "m", "o"], 3.into()).unwrap();
        set_member(&mut value, &["new", "p"], 4.into()).unwrap();
        assert_eq!(value["a"], json!({"b": 1, "c": 2}));
        assert_eq!(value["n"], json!({"m": {"o": 3}}));
        assert_eq!(value["new"], json!({"p": 4}));
        for path in [&["x", "a"][..], &["l", "a"], &["x", "a", "b"]] {
            let error = set_member(&mut value, path, 5.into()).unwrap_err();
            assert_eq!(error.kind(), Kind::Incompatible);
            assert!(error.message().contains(path[0]), "{error}");
        }
        assert!(set_member(&mut json!("text"), &["a"], 1.into()).is_err());
    }
}
