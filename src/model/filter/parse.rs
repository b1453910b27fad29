//! Parses a filter. `not` binds before `and`, and `and` before `or`.

use super::token::{Mistake, Sort, Token, tokens};
use super::tree::Tree;

/// The maximum length of a filter in bytes. Linux and macOS pass no longer argument to a command.
const MAX_LENGTH: usize = 1 << 20;
/// The maximum depth of parentheses and `not`, because the functions for a [`Tree`] are recursive.
const MAX_DEPTH: usize = 32;

const KEYWORDS: [&str; 9] = [
    "and", "or", "not", "in", "is", "like", "null", "true", "false",
];

/// A test of one property.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct Test {
    pub name: String,
    pub at: usize,
    pub check: Check,
}

#[derive(Clone, Debug, PartialEq)]
pub(super) enum Check {
    IsNull,
    Compare(Relation, Value),
    In(Vec<Value>),
    Like(Value),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Relation {
    Equal,
    NotEqual,
    Less,
    LessOrEqual,
    Greater,
    GreaterOrEqual,
}

const RELATIONS: [(&str, Relation); 6] = [
    ("=", Relation::Equal),
    ("!=", Relation::NotEqual),
    ("<", Relation::Less),
    ("<=", Relation::LessOrEqual),
    (">", Relation::Greater),
    (">=", Relation::GreaterOrEqual),
];

/// A value with its place in the filter.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct Value {
    pub at: usize,
    pub literal: Literal,
}

#[derive(Clone, Debug, PartialEq)]
pub(super) enum Literal {
    Text(String),
    /// As typed.
    Number(String),
    Boolean(bool),
}

/// Parses a whole filter.
pub(super) fn parse(text: &str) -> Result<Tree<Test>, Mistake> {
    if text.len() > MAX_LENGTH {
        let what = format!("a filter has at most {MAX_LENGTH} bytes");
        return Err(Mistake::new(0, what).with_hint("split a long list over several commands; if it has the ids of objects, pass it with --ids @FILE"));
    }
    let mut parser = Parser {
        tokens: tokens(text)?,
        next: 0,
        depth: 0,
    };
    let tree = parser.any()?;
    match parser.peek().sort {
        Sort::End => Ok(tree),
        _ => Err(parser.unexpected("`and`, `or` or the end")),
    }
}

struct Parser {
    /// Ends with [`Sort::End`].
    tokens: Vec<Token>,
    next: usize,
    depth: usize,
}

impl Parser {
    fn any(&mut self) -> Result<Tree<Test>, Mistake> {
        let mut parts = vec![self.all()?];
        while self.takes_word("or") {
            parts.push(self.all()?);
        }
        Ok(joined(parts, Tree::Any))
    }

    fn all(&mut self) -> Result<Tree<Test>, Mistake> {
        let mut parts = vec![self.negation()?];
        while self.takes_word("and") {
            parts.push(self.negation()?);
        }
        Ok(joined(parts, Tree::All))
    }

    fn negation(&mut self) -> Result<Tree<Test>, Mistake> {
        if self.takes_word("not") {
            let inner = self.deeper(Parser::negation)?;
            return Ok(Tree::Not(Box::new(inner)));
        }
        if self.takes_symbol("(") {
            let inner = self.deeper(Parser::any)?;
            return if self.takes_symbol(")") {
                Ok(inner)
            } else {
                Err(self.unexpected("`and`, `or` or `)`"))
            };
        }
        self.test()
    }

    fn deeper(
        &mut self,
        parse: fn(&mut Self) -> Result<Tree<Test>, Mistake>,
    ) -> Result<Tree<Test>, Mistake> {
        self.depth += 1;
        if self.depth > MAX_DEPTH {
            let what = format!("the filter is nested more than {MAX_DEPTH} levels deep");
            return Err(Mistake::new(self.peek().at, what));
        }
        let parsed = parse(self);
        self.depth -= 1;
        parsed
    }

    fn test(&mut self) -> Result<Tree<Test>, Mistake> {
        let at = self.peek().at;
        let name = self.name()?;
        let test = |check| Tree::Test(Test { name, at, check });
        if self.takes_word("is") {
            let is_negated = self.takes_word("not");
            if !self.takes_word("null") {
                return Err(self.unexpected("`null`"));
            }
            let is_null = test(Check::IsNull);
            return Ok(if is_negated {
                Tree::Not(Box::new(is_null))
            } else {
                is_null
            });
        }
        if self.takes_word("in") {
            return Ok(test(Check::In(self.list()?)));
        }
        if self.takes_word("like") {
            return Ok(test(Check::Like(self.value()?)));
        }
        let mut relations = RELATIONS.into_iter();
        let relation = relations.find(|(symbol, _)| self.peek().sort == Sort::Symbol(symbol));
        let Some((_, relation)) = relation else {
            let mistake = self.unexpected("a comparison such as `=`, `in` or `is null`");
            return Err(if self.takes_word("not") {
                mistake.with_hint("write `not` before the property: not tag in [\"a\"]")
            } else {
                mistake
            });
        };
        self.next += 1;
        Ok(test(Check::Compare(relation, self.value()?)))
    }

    fn name(&mut self) -> Result<String, Mistake> {
        let name = match &self.peek().sort {
            Sort::Word(word) if !is_keyword(word) => word.clone(),
            Sort::Name(name) => name.clone(),
            Sort::Word(word) => {
                let hint = format!("if a property has this name, write it in backticks: `{word}`");
                return Err(self.unexpected("a property").with_hint(hint));
            }
            _ => return Err(self.unexpected("a property")),
        };
        self.next += 1;
        Ok(name)
    }

    fn list(&mut self) -> Result<Vec<Value>, Mistake> {
        if !self.takes_symbol("[") {
            return Err(self
                .unexpected("`[`")
                .with_hint("write the values in brackets: tag in [\"a\", \"b\"]"));
        }
        let mut values = Vec::new();
        if self.takes_symbol("]") {
            return Ok(values);
        }
        loop {
            values.push(self.value()?);
            if self.takes_symbol("]") {
                return Ok(values);
            }
            if !self.takes_symbol(",") {
                return Err(self.unexpected("`,` or `]`"));
            }
        }
    }

    fn value(&mut self) -> Result<Value, Mistake> {
        let Token { at, sort } = self.peek().clone();
        let literal = match sort {
            Sort::Text(text) => Literal::Text(text),
            Sort::Number(number) => Literal::Number(number),
            Sort::Word(word) if word.eq_ignore_ascii_case("true") => Literal::Boolean(true),
            Sort::Word(word) if word.eq_ignore_ascii_case("false") => Literal::Boolean(false),
            Sort::Word(word) if word.eq_ignore_ascii_case("null") => {
                let hint = "write `is null` or `is not null`";
                return Err(self.unexpected("a value").with_hint(hint));
            }
            Sort::Word(word) if !is_keyword(&word) => {
                let hint = format!("put text in quotes: \"{word}\"");
                return Err(self.unexpected("a value").with_hint(hint));
            }
            _ => return Err(self.unexpected("a value")),
        };
        self.next += 1;
        Ok(Value { at, literal })
    }

    /// The next token; after the last one, the end.
    fn peek(&self) -> &Token {
        &self.tokens[self.next.min(self.tokens.len() - 1)]
    }

    fn takes_word(&mut self, word: &str) -> bool {
        let is_it = matches!(&self.peek().sort, Sort::Word(it) if it.eq_ignore_ascii_case(word));
        self.next += usize::from(is_it);
        is_it
    }

    fn takes_symbol(&mut self, symbol: &'static str) -> bool {
        let is_it = self.peek().sort == Sort::Symbol(symbol);
        self.next += usize::from(is_it);
        is_it
    }

    fn unexpected(&self, expected: &str) -> Mistake {
        let Token { at, sort } = self.peek();
        let found = match sort {
            Sort::Word(word) | Sort::Name(word) | Sort::Number(word) => format!("`{word}`"),
            Sort::Symbol(symbol) => format!("`{symbol}`"),
            Sort::Text(_) => "a text".to_owned(),
            Sort::End => "the end of the filter".to_owned(),
        };
        Mistake::new(*at, format!("expected {expected}, found {found}"))
    }
}

fn is_keyword(word: &str) -> bool {
    let mut keywords = KEYWORDS.iter();
    keywords.any(|keyword| word.eq_ignore_ascii_case(keyword))
}

/// A single part needs no combination.
fn joined(mut parts: Vec<Tree<Test>>, join: fn(Vec<Tree<Test>>) -> Tree<Test>) -> Tree<Test> {
    match parts.len() {
        1 => parts.remove(0),
        _ => join(parts),
    }
}
