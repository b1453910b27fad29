//! Reads a JSON document as a stream, value by value, without loading the whole document.
//!
//! The scanner finds where values start and end. It does not check whether a value is valid JSON; its parser does. It
//! uses memory for one buffer and the requested value, at most [`MAX_LINE`] bytes.

use std::io::Read;

use super::damaged;
use super::read::MAX_LINE;
use crate::error::{Error, Kind, Result};

/// The maximum number of blanks between two values.
const MAX_WHITESPACE_BYTES: u64 = 16 << 20;

/// Reads a JSON document value by value.
pub struct Scanner<R> {
    input: R,
    buffer: Vec<u8>,
    at: usize,
    end: usize,
    before: u64,
    /// The number of the line at the offset `counted` of the buffer.
    line: u64,
    counted: usize,
    /// If set, only this many bytes of the current value are kept.
    kept_bytes: Option<usize>,
}

impl<R: Read> Scanner<R> {
    /// Creates a scanner that reads `input` from its beginning.
    pub fn new(input: R) -> Self {
        Scanner {
            input,
            buffer: vec![0; 64 << 10],
            at: 0,
            end: 0,
            before: 0,
            line: 1,
            counted: 0,
            kept_bytes: None,
        }
    }

    /// The number of bytes consumed.
    pub fn position(&self) -> u64 {
        self.before + self.at as u64
    }

    /// The number of the line that has the next byte, from 1. Each byte is looked at once, while it is in the buffer.
    pub(crate) fn line(&mut self) -> u64 {
        let consumed = &self.buffer[self.counted..self.at];
        self.line += memchr::memchr_iter(b'\n', consumed).count() as u64;
        self.counted = self.at;
        self.line
    }

    /// Skips the input up to the byte offset `position`. Fails if the input ends before it.
    pub fn skip_to(&mut self, position: u64) -> Result<()> {
        while self.position() < position {
            if self.peek()?.is_none() {
                return Err(self.unexpected(None));
            }
            let left = (position - self.position()).min((self.end - self.at) as u64);
            self.at += left as usize;
        }
        Ok(())
    }

    /// The next byte, without consuming it; `None` at the end of the input.
    pub fn peek(&mut self) -> Result<Option<u8>> {
        if self.at == self.end {
            self.fill()?;
        }
        Ok(self.buffer[self.at..self.end].first().copied())
    }

    fn fill(&mut self) -> Result<()> {
        self.line();
        self.counted = 0;
        self.before += self.end as u64;
        self.at = 0;
        self.end = 0;
        loop {
            match self.input.read(&mut self.buffer) {
                Ok(count) => {
                    self.end = count;
                    return Ok(());
                }
                Err(cause) if cause.kind() == std::io::ErrorKind::Interrupted => {}
                Err(cause) => return Err(unreadable_text_error(cause, self.before)),
            }
        }
    }

    /// The next byte that is not white space, without consuming it.
    pub fn peek_token(&mut self) -> Result<Option<u8>> {
        let start = self.position();
        while let Some(byte) = self.peek()? {
            if self.at == 0 && self.before - start > MAX_WHITESPACE_BYTES {
                let message = format!(
                    "more than {} MiB of blanks follow byte {start}",
                    MAX_WHITESPACE_BYTES >> 20
                );
                return Err(Error::new(Kind::Incompatible, message));
            }
            if !matches!(byte, b' ' | b'\n' | b'\r' | b'\t') {
                return Ok(Some(byte));
            }
            self.at += 1;
        }
        Ok(None)
    }

    /// Consumes the next byte, which must be `expected`.
    pub fn byte(&mut self, expected: u8) -> Result<()> {
        match self.peek()? {
            Some(found) if found == expected => {
                self.at += 1;
                Ok(())
            }
            found => Err(self.unexpected(found)),
        }
    }

    /// Consumes white space and then `expected`.
    pub fn token(&mut self, expected: u8) -> Result<()> {
        self.peek_token()?;
        self.byte(expected)
    }

    /// The error for an unexpected byte, or an unexpected end, at the current position.
    pub fn unexpected(&self, found: Option<u8>) -> Error {
        match found {
            Some(byte) => damaged(format!(
                "`{}` at byte {} is not JSON",
                byte.escape_ascii(),
                self.position()
            )),
            None => damaged(format!(
                "the text ends at byte {} in the middle",
                self.position()
            )),
        }
    }

    /// Consumes the next JSON value and puts its text, unparsed, into `out`, which is cleared first.
    pub fn value(&mut self, out: &mut Vec<u8>) -> Result<()> {
        out.clear();
        match self.peek_token()? {
            Some(b'"') => self.copy_string(out),
            Some(b'{' | b'[') => self.copy_array_or_object(out),
            found @ Some(b'}' | b']') => Err(self.unexpected(found).with_hint(
                "a value is missing there; JSON allows no comma before a closing bracket",
            )),
            found @ (Some(b',' | b':') | None) => Err(self.unexpected(found)),
            Some(_) => self.copy_until(out, |byte| {
                matches!(
                    byte,
                    b',' | b':' | b'}' | b']' | b' ' | b'\n' | b'\r' | b'\t'
                )
            }),
        }
    }

    /// Like [`Self::value`], for a value of any length, of which `out` gets only the first `kept_bytes`. Returns true if
    /// that is the whole value.
    pub(crate) fn start_of_value(&mut self, out: &mut Vec<u8>, kept_bytes: usize) -> Result<bool> {
        self.peek_token()?;
        let start = self.position();
        self.kept_bytes = Some(kept_bytes);
        let read = self.value(out);
        self.kept_bytes = None;
        out.truncate(kept_bytes);
        read.map(|()| self.position() - start == out.len() as u64)
    }

    /// Consumes the next JSON value and returns its text, unparsed.
    pub fn text(&mut self) -> Result<String> {
        let mut out = Vec::new();
        self.value(&mut out)?;
        String::from_utf8(out).map_err(|cause| damaged("the text is not UTF-8").with_cause(cause))
    }

    fn copy_until(&mut self, out: &mut Vec<u8>, is_end: impl Fn(u8) -> bool) -> Result<()> {
        while self.peek()?.is_some() {
            let rest = &self.buffer[self.at..self.end];
            let found = rest.iter().position(|byte| is_end(*byte));
            let taken = found.unwrap_or(rest.len());
            out.extend_from_slice(&rest[..taken]);
            self.at += taken;
            self.limit_length(out)?;
            if found.is_some() {
                break;
            }
        }
        Ok(())
    }

    /// Cuts a value of which only the start is kept, and refuses any other that is too long.
    fn limit_length(&self, out: &mut Vec<u8>) -> Result<()> {
        if let Some(kept_bytes) = self.kept_bytes {
            out.truncate(kept_bytes);
        }
        if out.len() <= MAX_LINE {
            return Ok(());
        }
        let start = self.position() - out.len() as u64;
        let message = format!(
            "the value at byte {start} is longer than {} MiB",
            MAX_LINE >> 20
        );
        Err(Error::new(Kind::Incompatible, message))
    }

    /// Consumes the next byte and appends it to `out`; the end of the input is an error.
    fn copy_next_byte(&mut self, out: &mut Vec<u8>) -> Result<u8> {
        let byte = self.peek()?.ok_or_else(|| self.unexpected(None))?;
        self.at += 1;
        out.push(byte);
        Ok(byte)
    }

    fn copy_string(&mut self, out: &mut Vec<u8>) -> Result<()> {
        self.copy_next_byte(out)?;
        loop {
            self.copy_until(out, |byte| matches!(byte, b'"' | b'\\'))?;
            if self.copy_next_byte(out)? == b'"' {
                return Ok(());
            }
            self.copy_next_byte(out)?;
        }
    }

    fn copy_array_or_object(&mut self, out: &mut Vec<u8>) -> Result<()> {
        let mut depth = 0usize;
        loop {
            self.copy_until(out, |byte| matches!(byte, b'"' | b'{' | b'[' | b'}' | b']'))?;
            match self.peek()? {
                Some(b'"') => self.copy_string(out)?,
                Some(b'{' | b'[') => {
                    depth += 1;
                    self.copy_next_byte(out)?;
                }
                _ => {
                    self.copy_next_byte(out)?;
                    depth -= 1;
                    if depth == 0 {
                        return Ok(());
                    }
                }
            }
        }
    }
}

/// The error for text that cannot be read or decoded after `at` bytes.
pub(crate) fn unreadable_text_error(cause: std::io::Error, at: u64) -> Error {
    Error::of_stream(cause).unwrap_or_else(|cause| {
        damaged(format!(
            "the data are damaged or truncated after {at} bytes of text: {cause}"
        ))
        .with_cause(cause)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns one byte at a time, so that the buffer ends at every possible position.
    struct OneByteReader<'a>(&'a [u8]);

    impl Read for OneByteReader<'_> {
        fn read(&mut self, buffer: &mut [u8]) -> std::io::Result<usize> {
            let count = self.0.len().min(1);
            buffer[..count].copy_from_slice(&self.0[..count]);
            self.0 = &self.0[count..];
            Ok(count)
        }
    }

    #[test]
    fn values_are_complete_wherever_the_buffer_ends() {
        let values = [
            r#""a\"]\\""#,
            "-1.5e3",
            r#"{"a":[1,{"b":"}"}],"c":"\\"}"#,
            "[]",
            "true",
            "null",
        ];
        let text = format!(" [ {} ] ", values.join(" ,\n "));
        let mut scanner = Scanner::new(OneByteReader(text.as_bytes()));
        scanner.token(b'[').unwrap();
        for (index, value) in values.iter().enumerate() {
            if index > 0 {
                scanner.token(b',').unwrap();
            }
            assert_eq!(scanner.text().unwrap(), *value);
        }
        scanner.token(b']').unwrap();
        assert_eq!(scanner.peek_token().unwrap(), None);
        assert_eq!(scanner.position(), text.len() as u64);
        assert_eq!(scanner.line(), values.len() as u64);
    }

    #[test]
    fn a_long_value_is_passed_over_in_constant_memory() {
        let long = format!(r#"{{"a":["{}",1]}}"#, r"x\\".repeat(200_000));
        let text = format!("{long} [1]");
        let mut scanner = Scanner::new(text.as_bytes());
        let mut out = Vec::new();
        assert!(!scanner.start_of_value(&mut out, 3).unwrap());
        assert_eq!(out, br#"{"a"#);
        assert!(out.capacity() < 200_000);
        assert!(scanner.start_of_value(&mut out, 3).unwrap());
        assert_eq!(out, b"[1]");
    }

    #[test]
    fn text_that_ends_within_a_value_is_an_error() {
        for text in [r#""abc"#, "{\"a\":1", "[1,[2]", "", "]", "\"\\"] {
            assert!(Scanner::new(text.as_bytes()).text().is_err(), "{text}");
        }
    }
}
