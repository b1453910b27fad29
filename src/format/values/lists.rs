//! Lists in a cell of text, as Python, numpy and PostgreSQL print them.

use std::iter::Peekable;
use std::str::Chars;

use super::json::quoted;

/// The maximum nesting depth of a list. Rows of a multi-vector are the deepest lists.
const MAX_DEPTH: usize = 2;

/// Converts a list as Python, numpy or PostgreSQL prints it to JSON. An element without quotes stays a number if it is
/// one. The error says why the text is not a usable list.
pub(crate) fn printed_list_to_json(text: &str) -> Result<String, &'static str> {
    let text = text.trim();
    if text.starts_with('[') && serde_json::from_str::<serde::de::IgnoredAny>(text).is_ok() {
        return Ok(text.to_owned());
    }
    let json = parse_printed_list(text);
    // A set of Python looks like an array of PostgreSQL, in which a single quote is a letter.
    let inner = text.strip_prefix('{').and_then(|it| it.strip_suffix('}'));
    let as_set = inner
        .filter(|it| it.contains('\''))
        .map(|it| parse_printed_list(&format!("[{it}]")));
    if as_set.is_some_and(|as_set| as_set.is_ok() && as_set != json) {
        return Err(
            "is ambiguous: a set of Python, or an array of PostgreSQL with quotes in its texts; write it in JSON, such as [\"a\", \"b\"]",
        );
    }
    json
}

fn parse_printed_list(text: &str) -> Result<String, &'static str> {
    let mut letters = text.chars().peekable();
    let mut json = String::new();
    let mut is_cut = false;
    let depth = 1;
    let read = read_list_as_json(&mut letters, &mut json, &mut is_cut, depth);
    if is_cut {
        return Err(
            "is shortened: `...` stands for lost numbers; write the file again with whole lists",
        );
    }
    read.filter(|()| letters.next().is_none())
        .map(|()| json)
        .ok_or("is not a list; write it in JSON, such as [1, 2] or [\"a\", \"b\"]")
}

type PeekableChars<'a> = Peekable<Chars<'a>>;

fn read_list_as_json(
    letters: &mut PeekableChars<'_>,
    json: &mut String,
    is_cut: &mut bool,
    depth: usize,
) -> Option<()> {
    let opening = letters.next()?;
    if depth > MAX_DEPTH {
        return None;
    }
    let end = match opening {
        '[' => ']',
        '(' => ')',
        '{' => '}',
        _ => return None,
    };
    let is_postgres = end == '}';
    json.push('[');
    // Either commas or blanks separate the elements. Both in one list may be decimal commas.
    let mut count = 0;
    let mut commas = 0;
    loop {
        while letters.next_if(|it| it.is_whitespace()).is_some() {}
        if letters.next_if_eq(&end).is_some() {
            json.push(']');
            return (commas == 0 && !is_postgres || commas + 1 >= count).then_some(());
        }
        json.push_str(if count > 0 { "," } else { "" });
        match *letters.peek()? {
            '{' => read_list_as_json(letters, json, is_cut, depth + 1)?,
            '[' if !is_postgres => read_list_as_json(letters, json, is_cut, depth + 1)?,
            '"' => json.push_str(&quoted(&read_quoted_string(letters, is_postgres)?)),
            '\'' if !is_postgres => json.push_str(&quoted(&read_quoted_string(letters, false)?)),
            _ => {
                let is_part =
                    |it: &char| ![',', end].contains(it) && (is_postgres || !it.is_whitespace());
                let word: String = std::iter::from_fn(|| letters.next_if(is_part)).collect();
                *is_cut |= word == "..." && !is_postgres;
                json.push_str(&unquoted_element_to_json(word.trim_end(), is_postgres)?);
            }
        }
        while letters.next_if(|it| it.is_whitespace()).is_some() {}
        count += 1;
        commas += usize::from(letters.next_if_eq(&',').is_some());
    }
}

/// Converts an unquoted list element to JSON; `None` if it is invalid. Only PostgreSQL writes text without quotes.
fn unquoted_element_to_json(word: &str, is_postgres: bool) -> Option<String> {
    // numpy 2 prints the elements of a Python list as `np.float32(0.5)`.
    let typed = word
        .strip_prefix("np.")
        .and_then(|it| it.strip_suffix(')')?.split_once('('));
    let word = match typed {
        Some((_, inner)) if !is_postgres => inner,
        _ => word,
    };
    match word {
        "" => None,
        "NULL" => Some("null".to_owned()),
        _ if serde_json::from_str::<serde_json::Number>(word).is_ok() => Some(word.to_owned()),
        _ if is_postgres => Some(quoted(word)),
        "None" => Some("null".to_owned()),
        "True" | "False" => Some(word.to_lowercase()),
        _ => word.parse::<f64>().ok().map(|_| quoted(word)),
    }
}

fn read_quoted_string(letters: &mut PeekableChars<'_>, is_postgres: bool) -> Option<String> {
    let quote = letters.next()?;
    let mut text = String::new();
    loop {
        let letter = match letters.next()? {
            letter if letter == quote => return Some(text),
            '\\' if is_postgres => letters.next()?,
            '\\' => match letters.next()? {
                'n' => '\n',
                'r' => '\r',
                't' => '\t',
                'x' => read_hex_escape(letters, 2)?,
                'u' => read_hex_escape(letters, 4)?,
                'U' => read_hex_escape(letters, 8)?,
                letter @ ('\\' | '\'' | '"') => letter,
                _ => return None,
            },
            letter => letter,
        };
        text.push(letter);
    }
}

fn read_hex_escape(letters: &mut PeekableChars<'_>, digits: usize) -> Option<char> {
    let digits: String = letters.take(digits).collect();
    char::from_u32(u32::from_str_radix(&digits, 16).ok()?)
}
