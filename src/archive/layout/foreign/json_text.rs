//! Scans the JSON text of another program, and names in each error the line in which the broken value begins.
//!
//! The scanner often notices a fault much later: a string that is cut takes all following lines with it. So a value is
//! parsed to find its first fault, but only after something has failed.

use std::io::Read;

use serde::de::{DeserializeOwned, IgnoredAny};

use crate::error::{Error, Kind, Result};
use crate::format::values::json::replace_non_finite_with_null;
use crate::format::{Scanner, damaged};

/// The number of bytes at the start of an unfinished value that are searched for its fault.
const MAX_SEARCHED_BYTES: usize = 16 << 20;

/// The number of bytes that are kept of a value that is only passed over.
pub(super) const MAX_KEPT_BYTES: usize = 1 << 20;

/// Where a value begins in a text.
#[derive(Clone, Copy, Debug)]
pub(super) struct TextPosition {
    /// The line, from 1.
    pub line: u64,
    /// The number of bytes before the value, which helps in a text that is one long line.
    byte: u64,
}

impl TextPosition {
    /// Adds the line to an `error` about the value that begins here. An error of the system or the store is not about the
    /// text, and stays as it is.
    pub fn locate(self, error: Error) -> Error {
        if is_about_text(&error) {
            error.within(format_args!("line {}", self.line))
        } else {
            error
        }
    }

    /// The error for the `value` that begins here, if it is not JSON. A value that is only unfinished gets none, and `NaN`
    /// and `Infinity` are no fault, because they reject only their object.
    pub fn find_syntax_error(self, value: &str) -> Option<Error> {
        let find = |text: &str| {
            let parsed = serde_json::from_str::<IgnoredAny>(text);
            parsed.err().filter(|cause| !cause.is_eof())
        };
        let mut cause = find(value)?;
        if let Some((finite, _)) = replace_non_finite_with_null(value) {
            cause = find(&finite)?;
        }
        Some(self.syntax_error(value, &cause))
    }

    fn syntax_error(self, value: &str, cause: &serde_json::Error) -> Error {
        let reason = cause.to_string();
        let reason = if reason.starts_with("control character") {
            "a string lacks its closing quote, or has a control character"
        } else {
            without_parser_position(&reason)
        };
        let TextPosition { line, byte } = self;
        let mut message = format!("line {line}: the value at byte {byte} is not JSON: {reason}");

        // If the value was meant to have one line, the lines that the parser has read after it are not at fault.
        let is_indented = matches!(value.lines().next().map(str::trim), Some("{" | "["));
        if is_indented && cause.line() > 1 {
            message += &format!(", in line {}", line + cause.line() as u64 - 1);
        }
        damaged(message)
    }
}

fn is_about_text(error: &Error) -> bool {
    matches!(error.kind(), Kind::Difference | Kind::Incompatible)
}

/// A `message` without the position that the JSON parser appends, which counts from the value and not from the file.
pub(super) fn without_parser_position(message: &str) -> &str {
    let is_position = |text: &str| {
        text.split_once(" column ")
            .is_some_and(|(line, column)| [line, column].iter().all(|it| it.parse::<u64>().is_ok()))
    };
    match message.rsplit_once(" at line ") {
        Some((reason, position)) if is_position(position) => reason,
        _ => message,
    }
}

/// A [`Scanner`] whose errors name their line.
pub(super) struct JsonScanner {
    scanner: Scanner<Box<dyn Read + Send>>,
    last: TextPosition,
}

impl JsonScanner {
    /// Starts to scan `input`, and skips its byte order mark.
    pub fn open(input: impl Read + Send + 'static) -> Result<Self> {
        let mut scanner = Scanner::new(Box::new(input) as Box<dyn Read + Send>);
        let last = TextPosition { line: 1, byte: 0 };
        if scanner.peek().map_err(|error| last.locate(error))? == Some(0xef) {
            for byte in [0xef, 0xbb, 0xbf] {
                scanner.byte(byte).map_err(|error| last.locate(error))?;
            }
        }
        Ok(JsonScanner { scanner, last })
    }

    /// The scanner that explains no error, for a caller that only looks at the start of a text, which may end anywhere.
    pub fn into_plain(self) -> Scanner<Box<dyn Read + Send>> {
        self.scanner
    }

    /// The number of bytes consumed.
    pub fn position(&self) -> u64 {
        self.scanner.position()
    }

    /// Where the value or the token begins that was last read or peeked at.
    pub fn last(&self) -> TextPosition {
        self.last
    }

    /// Skips the input up to the byte offset `position`.
    pub fn skip_to(&mut self, position: u64) -> Result<()> {
        self.scanner.skip_to(position)
    }

    /// The next byte that is not white space, without consuming it.
    pub fn peek_token(&mut self) -> Result<Option<u8>> {
        let next = self.scanner.peek_token();
        // A text that ends too early is broken in its last line that is not empty.
        if !matches!(next, Ok(None)) {
            self.last = TextPosition {
                line: self.scanner.line(),
                byte: self.scanner.position(),
            };
        }
        next.map_err(|error| self.last.locate(error))
    }

    /// Consumes white space and then `expected`.
    pub fn token(&mut self, expected: u8) -> Result<()> {
        self.peek_token()?;
        let consumed = self.scanner.byte(expected);
        consumed.map_err(|error| self.last.locate(error))
    }

    /// Fails if anything but white space follows.
    pub fn expect_end(&mut self) -> Result<()> {
        match self.peek_token()? {
            None => Ok(()),
            found => Err(self.last.locate(self.scanner.unexpected(found))),
        }
    }

    /// Consumes the next value and puts its text, unparsed, into `out`, which is cleared first.
    pub fn value(&mut self, out: &mut Vec<u8>) -> Result<()> {
        self.peek_token()?;
        let read = self.scanner.value(out);
        read.map_err(|error| self.explain(error, out))
    }

    /// Like [`Self::value`], in constant memory: `out` gets only the first `kept_bytes`. Returns true if that is the
    /// whole value.
    pub fn start_of_value(&mut self, out: &mut Vec<u8>, kept_bytes: usize) -> Result<bool> {
        self.peek_token()?;
        let read = self.scanner.start_of_value(out, kept_bytes);
        read.map_err(|error| self.explain(error, out))
    }

    /// Replaces the `error` of an unfinished value by the first fault in the part that was `read`, if it has one.
    fn explain(&self, error: Error, read: &[u8]) -> Error {
        if !is_about_text(&error) {
            return error;
        }
        let start = String::from_utf8_lossy(&read[..read.len().min(MAX_SEARCHED_BYTES)]);
        let fault = self.last.find_syntax_error(&start);
        fault.unwrap_or_else(|| self.last.locate(error))
    }

    /// Consumes the next value and returns its text, unparsed. The text reuses the memory of `buffer`.
    pub fn text_in(&mut self, buffer: String) -> Result<String> {
        let mut bytes = buffer.into_bytes();
        self.value(&mut bytes)?;
        self.decode_last(bytes)
    }

    /// Consumes the next value, which must be JSON, and returns its text. A long value is passed over unchecked, and
    /// gives `None`.
    pub fn short_json(&mut self) -> Result<Option<String>> {
        let value = self.text_up_to(MAX_KEPT_BYTES)?;
        if let Some(value) = &value {
            self.parse_last::<IgnoredAny>(value)?;
        }
        Ok(value)
    }

    /// Consumes the next value and returns its text, unparsed; `None` if it is longer than `max_bytes`.
    pub fn text_up_to(&mut self, max_bytes: usize) -> Result<Option<String>> {
        let mut bytes = Vec::new();
        if self.start_of_value(&mut bytes, max_bytes)? {
            self.decode_last(bytes).map(Some)
        } else {
            Ok(None)
        }
    }

    fn decode_last(&self, bytes: Vec<u8>) -> Result<String> {
        String::from_utf8(bytes).map_err(|_| {
            let error = damaged("the value is not UTF-8").with_hint("save the file as UTF-8");
            self.last.locate(error)
        })
    }

    /// Consumes the next value and returns its text, unparsed.
    pub fn text(&mut self) -> Result<String> {
        self.text_in(String::new())
    }

    /// Parses the `value` that was just read.
    pub fn parse_last<T: DeserializeOwned>(&self, value: &str) -> Result<T> {
        serde_json::from_str(value).map_err(|cause| self.last.syntax_error(value, &cause))
    }
}
