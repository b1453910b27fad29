//! Checks the quotes of a table by RFC 4180.
//!
//! The `csv` crate accepts any text. After a quote that is never closed, it takes all following rows for one cell.

use std::io::{self, Read};

/// Passes the text of a table on, and fails at a quoted cell that does not end properly.
pub(super) struct CheckedQuotes<R> {
    input: R,
    separator: u8,
    place: Place,
    line: u64,
    /// The line in which the last quoted cell began.
    opened: u64,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Place {
    CellStart,
    Unquoted,
    Quoted,
    /// After a quote in a quoted cell: it ends the cell, unless another one follows.
    AfterQuote,
}

impl<R> CheckedQuotes<R> {
    pub fn new(input: R, separator: u8) -> Self {
        CheckedQuotes {
            input,
            separator,
            place: Place::CellStart,
            line: 1,
            opened: 1,
        }
    }

    fn take_byte(&mut self, byte: u8) -> io::Result<()> {
        self.line += u64::from(byte == b'\n');
        self.place = match (self.place, byte) {
            (Place::CellStart, b'"') => {
                self.opened = self.line;
                Place::Quoted
            }
            (Place::Quoted, b'"') => Place::AfterQuote,
            (Place::Quoted, _) | (Place::AfterQuote, b'"') => Place::Quoted,
            _ if [self.separator, b'\r', b'\n'].contains(&byte) => Place::CellStart,
            (Place::AfterQuote, _) => return Err(self.not_closed()),
            _ => Place::Unquoted,
        };
        Ok(())
    }

    fn not_closed(&self) -> io::Error {
        let message = format!(
            "a cell in line {} starts with a quote and does not end with one; quotes within a quoted cell must be doubled",
            self.opened
        );
        io::Error::new(io::ErrorKind::InvalidData, message)
    }
}

impl<R: Read> Read for CheckedQuotes<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let count = self.input.read(buffer)?;
        if count == 0 && !buffer.is_empty() && self.place == Place::Quoted {
            return Err(self.not_closed());
        }
        buffer[..count]
            .iter()
            .try_for_each(|byte| self.take_byte(*byte))?;
        Ok(count)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_quoted_cell_must_end_with_a_quote() {
        for (text, wrong_line) in [
            ("a,'b,\n''c'' '\r\n'',5' disk,'d'", None),
            ("a\n1,'b\n2,c\n", Some(2)),
            ("a\n1,'b\n2,'c'\n", Some(2)),
            ("'Hi' she said", Some(1)),
            ("a\n\n'b''", Some(3)),
        ] {
            let text = text.replace('\'', "\"");
            let mut checked = CheckedQuotes::new(text.as_bytes(), b',');
            let failed = io::read_to_string(&mut checked).is_err();
            assert_eq!(failed.then_some(checked.opened), wrong_line, "{text}");
        }
    }
}
