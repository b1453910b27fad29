//! Splits a filter into words, values and symbols, each with its place.

use super::decimal::Decimal;
use crate::error::Kind;

/// What is wrong with a filter, and where.
#[derive(Debug)]
pub(super) struct Mistake {
    /// The position in bytes.
    pub at: usize,
    pub kind: Kind,
    pub what: String,
    pub hint: Option<String>,
}

impl Mistake {
    pub fn new(at: usize, what: impl Into<String>) -> Self {
        Mistake {
            at,
            kind: Kind::Usage,
            what: what.into(),
            hint: None,
        }
    }

    pub fn with_hint(self, hint: impl Into<String>) -> Self {
        Mistake {
            hint: Some(hint.into()),
            ..self
        }
    }
}

/// A part of a filter.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Token {
    /// The position in bytes.
    pub at: usize,
    pub sort: Sort,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Sort {
    /// A keyword or the name of a property.
    Word(String),
    /// The name of a property, in backticks.
    Name(String),
    Text(String),
    Number(String),
    Symbol(&'static str),
    End,
}

/// A longer symbol comes before its beginning.
const SYMBOLS: [&str; 11] = ["!=", "<=", ">=", "=", "<", ">", "(", ")", "[", "]", ","];

/// Symbols of other languages, and what to write instead.
const FOREIGN: [(&str, &str); 7] = [
    ("==", "="),
    ("<>", "!="),
    ("=~", "like"),
    ("&&", "and"),
    ("||", "or"),
    ("!=", "!="),
    ("!", "not"),
];

const BACKSLASH_HINT: &str = r#"single quotes keep a backslash, as in --where "path = 'data\report.pdf'"; in double quotes, write \\ for a backslash"#;

/// The parts of the filter; the last one is [`Sort::End`].
pub(super) fn tokens(text: &str) -> Result<Vec<Token>, Mistake> {
    let mut tokens = Vec::new();
    let mut at = 0;
    while let Some(first) = text[at..].chars().next() {
        if first.is_whitespace() {
            at += first.len_utf8();
            continue;
        }
        let (sort, length) = token(&text[at..], first).map_err(|mistake| Mistake {
            at: at + mistake.at,
            ..mistake
        })?;
        tokens.push(Token { at, sort });
        at += length;
    }
    let sort = Sort::End;
    tokens.push(Token { at, sort });
    Ok(tokens)
}

/// The first part of `text` and its length.
fn token(text: &str, first: char) -> Result<(Sort, usize), Mistake> {
    let until = |is_part: fn(char) -> bool| text.find(|it| !is_part(it)).unwrap_or(text.len());
    match first {
        '"' => json_text(text),
        '\'' => enclosed(text, '\'').map(|(inner, length)| (Sort::Text(inner), length)),
        '`' => enclosed(text, '`').map(|(inner, length)| (Sort::Name(inner), length)),
        '-' | '0'..='9' => {
            let length = until(|it| it.is_alphanumeric() || matches!(it, '.' | '+' | '-'));
            let number = &text[..length];
            match Decimal::parse(number) {
                Some(_) => Ok((Sort::Number(number.to_owned()), length)),
                None => Err(Mistake::new(0, format!("`{number}` is not a number"))
                    .with_hint(format!("put text in quotes: \"{number}\""))),
            }
        }
        first if first == '_' || first.is_alphabetic() => {
            let length = until(|it| it == '_' || it.is_alphanumeric());
            Ok((Sort::Word(text[..length].to_owned()), length))
        }
        first => symbol(text).ok_or_else(|| unexpected(text, first)),
    }
}

fn symbol(text: &str) -> Option<(Sort, usize)> {
    let mut foreign = FOREIGN.iter();
    let foreign = foreign.find(|(symbol, _)| text.starts_with(symbol));
    if foreign.is_some_and(|(symbol, instead)| symbol != instead) {
        return None;
    }
    let mut symbols = SYMBOLS.into_iter();
    let found = symbols.find(|symbol| text.starts_with(symbol))?;
    Some((Sort::Symbol(found), found.len()))
}

fn unexpected(text: &str, first: char) -> Mistake {
    let mut foreign = FOREIGN.iter();
    if let Some((symbol, instead)) = foreign.find(|(symbol, _)| text.starts_with(symbol)) {
        return Mistake::new(0, format!("unexpected `{symbol}`"))
            .with_hint(format!("write `{instead}`"));
    }
    let mistake = Mistake::new(0, format!("unexpected `{first}`"));
    match first {
        '“' | '”' | '„' | '‘' | '’' => mistake.with_hint("use straight quotes: \"text\""),
        '.' if text[1..].starts_with(|it: char| it.is_ascii_digit()) => mistake.with_hint("write a digit before the point: 0.5"),
        '.' => Mistake::new(0, "a filter cannot test a nested property").with_hint(
            "list the ids from a JSON backup, as in `jq -r '.objects[] | select(.properties.A.B == \"x\") | .id' ARCHIVE > ids.txt`, and pass --ids @ids.txt; \
             for a reference, see `elysiactl help -k clear#delete-some-objects`",
        ),
        _ => mistake,
    }
}

/// Text in double quotes, with the escapes of JSON.
fn json_text(text: &str) -> Result<(Sort, usize), Mistake> {
    let mut is_escaped = false;
    let mut end = None;
    for (at, letter) in text.char_indices().skip(1) {
        match letter {
            _ if is_escaped => is_escaped = false,
            '\\' => is_escaped = true,
            '"' => {
                end = Some(at + 1);
                break;
            }
            _ => {}
        }
    }
    let length = end.ok_or_else(|| unclosed('"'))?;
    match serde_json::from_str(&text[..length]) {
        Ok(inner) => Ok((Sort::Text(inner), length)),
        Err(_) => Err(Mistake::new(0, "the text has an invalid escape").with_hint(BACKSLASH_HINT)),
    }
}

/// Fails at the first `\b`, `\f`, `\n`, `\r` or `\t` in double quotes.
pub(super) fn refuse_control_escapes(text: &str) -> Result<(), Mistake> {
    for pair in tokens(text)?.windows(2) {
        let start = pair[0].at;
        let spelled = &text[start..pair[1].at];
        if !spelled.starts_with('"') {
            continue;
        }
        let mut letters = spelled.char_indices();
        while let Some((at, _)) = letters.find(|(_, letter)| *letter == '\\') {
            let (letter, name, code) = match letters.next() {
                Some((_, 'b')) => ('b', "backspace", "0008"),
                Some((_, 'f')) => ('f', "form feed", "000c"),
                Some((_, 'n')) => ('n', "line feed", "000a"),
                Some((_, 'r')) => ('r', "carriage return", "000d"),
                Some((_, 't')) => ('t', "tab", "0009"),
                _ => continue,
            };
            let what =
                format!("`\\{letter}` in double quotes is a {name}, not a backslash and a letter");
            let hint = format!("{BACKSLASH_HINT}, and \\u{code} for a {name}");
            return Err(Mistake::new(start + at, what).with_hint(hint));
        }
    }
    Ok(())
}

/// Everything up to the next `quote`, as it is.
fn enclosed(text: &str, quote: char) -> Result<(String, usize), Mistake> {
    let end = text[1..].find(quote).ok_or_else(|| unclosed(quote))?;
    Ok((text[1..=end].to_owned(), end + 2))
}

fn unclosed(quote: char) -> Mistake {
    Mistake::new(0, format!("the closing {quote} is missing"))
}
