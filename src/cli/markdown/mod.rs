//! Lays out a page of the manual for a terminal.
//!
//! Text and tables are wrapped to the width, a link shows only its text, and colours replace the markup. No word is
//! broken, and a command can still be pasted into a shell.

mod code;
mod table;
#[cfg(test)]
mod tests;

use std::iter::Peekable;

use console::measure_text_width;
use pulldown_cmark::{CodeBlockKind, Event, HeadingLevel, Options, Parser, Tag, TagEnd};

use crate::cli::output::Paint;
use crate::cli::wrap::MIN_WRAP_COLUMNS;

/// Code inside a sentence stays on one line if it has at most this many columns.
const MAX_UNBROKEN_CODE_COLUMNS: usize = 30;

/// Stands for a space at which no line is broken.
const NO_BREAK_SPACE: &str = "\u{a0}";

/// The `markdown` as a terminal of `width` columns shows it.
pub(super) fn render(markdown: &str, width: usize, paint: Paint) -> String {
    let mut page = Page {
        events: Parser::new_ext(markdown, Options::ENABLE_TABLES).peekable(),
        paint,
    };
    page.blocks(width.max(MIN_WRAP_COLUMNS)).join("\n\n")
}

/// The unread rest of a page.
struct Page<'a> {
    events: Peekable<Parser<'a>>,
    paint: Paint,
}

impl Page<'_> {
    /// Lays out the blocks up to the end of the page, or of the element that has just begun.
    fn blocks(&mut self, width: usize) -> Vec<String> {
        let mut blocks = Vec::new();
        loop {
            let text = self.text(false);
            if !text.is_empty() {
                blocks.push(wrap_text(&text, width).join("\n"));
            }
            match self.events.next() {
                Some(Event::Start(Tag::Heading { level, .. })) => {
                    blocks.push(self.heading(level, width));
                }
                Some(Event::Start(Tag::CodeBlock(kind))) => blocks.push(self.code(&kind, width)),
                Some(Event::Start(Tag::List(first))) => blocks.push(self.list(first, width)),
                Some(Event::Start(Tag::Table(_))) => blocks.push(self.table(width)),
                Some(Event::Start(_)) => blocks.extend(self.blocks(width)),
                Some(Event::End(_)) | None => return blocks,
                Some(_) => {}
            }
        }
    }

    /// Reads running text as one line. Each word has its own colour codes, so that a line may end after any of them.
    fn text(&mut self, is_heading: bool) -> String {
        let mut text = String::new();
        let mut is_strong = is_heading;
        while let Some(event) = self.events.next_if(is_inline) {
            match event {
                // A placeholder such as `<NAME>` is parsed as HTML.
                Event::Text(words) | Event::InlineHtml(words) | Event::Html(words) => {
                    let paint = if is_strong { self.paint } else { Paint::OFF };
                    text += &paint_words(&words, |word| paint.strong(word)).join(" ");
                }
                Event::Code(code) => {
                    let is_short = measure_text_width(&code) <= MAX_UNBROKEN_CODE_COLUMNS;
                    let space = if is_short { NO_BREAK_SPACE } else { " " };
                    text += &paint_words(&code, |word| self.paint.helpful(word)).join(space);
                }
                Event::SoftBreak | Event::HardBreak => text.push(' '),
                Event::Start(Tag::Strong | Tag::Emphasis) => is_strong = true,
                Event::End(TagEnd::Strong | TagEnd::Emphasis) => is_strong = is_heading,
                _ => {}
            }
        }
        text
    }

    /// Lays out a heading. Those of pages and sections are underlined, because a terminal may have no bold type.
    fn heading(&mut self, level: HeadingLevel, width: usize) -> String {
        let mut lines = wrap_text(&self.text(true), width);
        self.events.next();

        let longest = lines.iter().map(|it| measure_text_width(it)).max();
        match level {
            HeadingLevel::H1 => lines.push("=".repeat(longest.unwrap_or(0))),
            HeadingLevel::H2 => lines.push("-".repeat(longest.unwrap_or(0))),
            _ => {}
        }
        lines.join("\n")
    }

    fn code(&mut self, kind: &CodeBlockKind<'_>, width: usize) -> String {
        let mut text = String::new();
        while let Some(Event::Text(lines)) = self.events.next() {
            text += &lines;
        }
        let language = match kind {
            CodeBlockKind::Fenced(info) => info.split(',').next().unwrap_or_default(),
            CodeBlockKind::Indented => "",
        };
        code::lay_out(text.trim_end(), language, width)
    }

    /// Lays out a list, which is numbered if it has a `first` number.
    fn list(&mut self, first: Option<u64>, width: usize) -> String {
        let mut items = Vec::new();
        while let Some(Event::Start(Tag::Item)) = self.events.next() {
            let marker = match first {
                Some(first) => format!("{}. ", first + items.len() as u64),
                None => "- ".to_owned(),
            };
            let item = self.blocks(width.saturating_sub(marker.len())).join("\n\n");
            let item = indent(&item, marker.len());
            items.push(marker + item.trim_start());
        }
        let has_paragraphs = items.iter().any(|it| it.contains("\n\n"));
        items.join(if has_paragraphs { "\n\n" } else { "\n" })
    }

    fn table(&mut self, width: usize) -> String {
        self.events.next();
        let heading = self.cells(true);
        let mut rows = Vec::new();
        while let Some(Event::Start(Tag::TableRow)) = self.events.next() {
            rows.push(self.cells(false));
        }
        table::lay_out(&heading, &rows, width)
    }

    /// Reads the cells of the row that has just begun.
    fn cells(&mut self, is_heading: bool) -> Vec<String> {
        let mut cells = Vec::new();
        while let Some(Event::Start(Tag::TableCell)) = self.events.next() {
            cells.push(self.text(is_heading));
            self.events.next();
        }
        cells
    }
}

/// True unless the event begins or ends a block.
fn is_inline(event: &Event<'_>) -> bool {
    let tag = match event {
        Event::Start(tag) => tag.to_end(),
        Event::End(tag) => *tag,
        _ => return true,
    };
    matches!(
        tag,
        TagEnd::Strong | TagEnd::Emphasis | TagEnd::Link | TagEnd::Image
    )
}

/// The parts of `text` between its spaces, each in its colour.
fn paint_words(text: &str, paint: impl Fn(&str) -> String) -> Vec<String> {
    let painted = text.split(' ').map(|word| match word {
        "" => String::new(),
        word => paint(word),
    });
    painted.collect()
}

/// Breaks running text at its spaces into lines of at most `width` columns. A longer word stays whole.
fn wrap_text(text: &str, width: usize) -> Vec<String> {
    let options = textwrap::Options::new(width)
        .break_words(false)
        .word_splitter(textwrap::WordSplitter::NoHyphenation);
    let lines = textwrap::wrap(text, options).into_iter();
    lines.map(|it| it.replace(NO_BREAK_SPACE, " ")).collect()
}

/// The `text` with this many spaces before each line that is not empty.
fn indent(text: &str, columns: usize) -> String {
    textwrap::indent(text, &" ".repeat(columns))
}
