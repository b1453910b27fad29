//! Splits a Rust source into tokens, to find the modules that it uses.

/// A word or a sign, with its line.
#[derive(Debug, Clone)]
pub struct Token {
    pub text: String,
    pub line: usize,
}

/// A module path in a file, starting at the root of the crate.
#[derive(Debug, Clone)]
pub struct Named {
    /// For example `["engine", "worker", "Shared"]`; the last parts may be items.
    pub path: Vec<String>,
    /// Its name in the file: the last part, or the name after `as`.
    pub alias: String,
    pub place: Place,
    /// The first module with its line, if the path goes through the root of the crate.
    top_module: Option<(usize, String)>,
}

/// The kind of statement that a path is in.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Place {
    /// `use` for the file itself.
    Import,
    /// `pub use`, `pub(super) use`: the name is re-exported.
    Reexport,
    Code,
}

/// One file without comments, literals and test modules.
pub struct Source {
    /// The module path of the file, such as `["engine", "worker"]`.
    module: Vec<String>,
    tokens: Vec<Token>,
}

impl Source {
    pub fn read(path: &str, text: &str) -> Source {
        let mut module: Vec<String> = path
            .trim_end_matches(".rs")
            .split('/')
            .map(str::to_owned)
            .collect();
        module.pop_if(|last| last == "mod");
        let tokens = without_tests(tokens(text));
        Source { module, tokens }
    }

    /// The first module in the path of the file.
    pub fn top_module(&self) -> &str {
        &self.module[0]
    }

    pub fn tokens(&self) -> &[Token] {
        &self.tokens
    }

    /// True for `x` in `self.x` and `fn x`.
    pub fn is_member(&self, at: usize) -> bool {
        at > 0 && matches!(self.tokens[at - 1].text.as_str(), "." | "fn")
    }

    pub fn is_macro(&self, at: usize) -> bool {
        self.is(at + 1, "!")
    }

    /// The module path of the file, such as `["engine", "worker"]`; empty for the root of the crate.
    pub fn module(&self) -> &[String] {
        match self.top_module() {
            "lib" | "main" => &[],
            _ => &self.module,
        }
    }

    /// Every top-level module that is used, with its line.
    pub fn top_modules(&self) -> Vec<(usize, String)> {
        let names = self.names();
        let mut top_modules: Vec<_> = names.into_iter().filter_map(|it| it.top_module).collect();
        top_modules.dedup();
        top_modules
    }

    /// Every module path that is used.
    pub fn names(&self) -> Vec<Named> {
        let mut found = Vec::new();
        // Inline modules add one level for `super`.
        let mut depth = 0;
        let mut inline = Vec::new();
        for (at, token) in self.tokens.iter().enumerate() {
            let module = || {
                let inline = inline.iter().map(|(_, name): &(i32, String)| name);
                self.module().iter().chain(inline).cloned().collect()
            };
            match token.text.as_str() {
                "{" => {
                    if at >= 2 && self.is(at - 2, "mod") {
                        inline.push((depth, self.tokens[at - 1].text.clone()));
                    }
                    depth += 1;
                }
                "}" => {
                    depth -= 1;
                    inline.pop_if(|(begun, _)| *begun == depth);
                }
                "crate" | "self" | "super" | "elysiactl" if !self.continues_a_path(at) => {
                    self.follow(at, module(), &mut found);
                }
                // `use child::Item` in the file that declares the child.
                child if at > 0 && self.is(at - 1, "use") && self.declares(child) => {
                    self.follow(at, module(), &mut found);
                }
                _ => {}
            }
        }
        found
    }

    fn declares(&self, child: &str) -> bool {
        self.tokens
            .windows(3)
            .any(|it| it[0].text == "mod" && it[1].text == child && it[2].text == ";")
    }

    /// The kind of statement that a word is in.
    fn place(&self, at: usize) -> Place {
        let is_part_of_use =
            |text: &str| text.chars().all(is_word) || matches!(text, "::" | "{" | "}" | "," | "*");
        let mut before = self.tokens[..at]
            .iter()
            .rposition(|it| it.text == "use" || !is_part_of_use(&it.text));
        before = before.filter(|at| self.is(*at, "use"));
        match before {
            None => Place::Code,
            Some(0) => Place::Import,
            Some(begin) if matches!(self.tokens[begin - 1].text.as_str(), "pub" | ")") => {
                Place::Reexport
            }
            Some(_) => Place::Import,
        }
    }

    /// True if a path or a group started before this word.
    fn continues_a_path(&self, at: usize) -> bool {
        if at > 0 && self.is(at - 1, "::") {
            return true;
        }
        let mut depth = 0;
        for before in (0..at).rev() {
            match self.tokens[before].text.as_str() {
                "}" => depth += 1,
                "{" if depth == 0 => return before > 0 && self.is(before - 1, "::"),
                "{" => depth -= 1,
                ";" => return false,
                _ => {}
            }
        }
        false
    }

    /// Resolves a path that starts in `module` and records it; returns its end in the text.
    fn follow(&self, at: usize, module: Vec<String>, found: &mut Vec<Named>) -> usize {
        self.follow_from(at, module, None, found)
    }

    fn follow_from(
        &self,
        at: usize,
        mut module: Vec<String>,
        mut top_module: Option<(usize, String)>,
        found: &mut Vec<Named>,
    ) -> usize {
        let Some(token) = self.tokens.get(at) else {
            return at;
        };
        match token.text.as_str() {
            "crate" | "elysiactl" => module.clear(),
            "super" => {
                module.pop();
            }
            "self" => {}
            "{" => return self.follow_group(at, &module, top_module.as_ref(), found),
            name => {
                if module.is_empty() {
                    top_module = Some((token.line, name.to_owned()));
                }
                module.push(name.to_owned());
            }
        }
        if self.is(at + 1, "::") {
            return self.follow_from(at + 2, module, top_module, found);
        }
        let is_renamed = self.is(at + 1, "as");
        let end = if is_renamed { at + 3 } else { at + 1 };
        let alias = if is_renamed {
            self.tokens[at + 2].text.clone()
        } else {
            module.last().cloned().unwrap_or_default()
        };
        found.push(Named {
            place: self.place(at),
            path: module,
            alias,
            top_module,
        });
        end
    }

    fn follow_group(
        &self,
        at: usize,
        module: &[String],
        top_module: Option<&(usize, String)>,
        found: &mut Vec<Named>,
    ) -> usize {
        let mut at = at + 1;
        while at < self.tokens.len() && !self.is(at, "}") {
            at = if self.is(at, ",") {
                at + 1
            } else {
                self.follow_from(at, module.to_vec(), top_module.cloned(), found)
            };
        }
        at + 1
    }

    fn is(&self, at: usize, text: &str) -> bool {
        self.tokens.get(at).is_some_and(|token| token.text == text)
    }
}

/// The files and folders of test-only modules, as path prefixes.
pub fn test_modules(files: &[(String, String)]) -> Vec<String> {
    let mut found = Vec::new();
    for (path, text) in files
        .iter()
        .filter(|(_, text)| has_conditional_module(text))
    {
        let tokens = tokens(text);
        let marks = (0..tokens.len()).filter_map(|at| Some(at + test_mark(&tokens[at..])?));
        for module in marks.filter_map(|at| declared_module(&tokens[at..])) {
            let folder = folder_of_modules(path);
            found.push(format!("{folder}{module}.rs"));
            found.push(format!("{folder}{module}/"));
        }
    }
    found
}

/// True if `mod x;` follows a `#[cfg(..)]`. This search costs much less than the tokens of the file.
fn has_conditional_module(text: &str) -> bool {
    text.split("#[cfg(").skip(1).any(|rest| {
        let item = rest.split_inclusive([';', '{']).next().unwrap_or_default();
        item.ends_with(';') && item.contains("mod ")
    })
}

/// `x` in `mod x;`, with any visibility.
fn declared_module(tokens: &[Token]) -> Option<&str> {
    let begin = tokens.iter().position(|token| token.text == "mod")?;
    let is_visibility =
        |token: &Token| matches!(token.text.as_str(), "pub" | "(" | "crate" | "super" | ")");
    let is_declaration =
        tokens[..begin].iter().all(is_visibility) && tokens.get(begin + 2)?.text == ";";
    is_declaration.then(|| tokens[begin + 1].text.as_str())
}

/// The folder of a file's submodules: the same one for `mod.rs` and `lib.rs`, otherwise the one with its name.
fn folder_of_modules(path: &str) -> String {
    let stem = path.strip_suffix(".rs").unwrap_or(path);
    match stem.strip_suffix("/mod").unwrap_or(stem) {
        "lib" | "main" => String::new(),
        folder => format!("{folder}/"),
    }
}

/// The length of `#[cfg(test)]` or `#[cfg(all(test, ..))]` at the start of the tokens.
fn test_mark(tokens: &[Token]) -> Option<usize> {
    if tokens.first()?.text != "#" {
        return None;
    }
    let begins = |mark: &[&str]| {
        let begin = tokens
            .iter()
            .take(mark.len())
            .map(|token| token.text.as_str());
        begin.eq(mark.iter().copied())
    };
    let is_mark = begins(&["#", "[", "cfg", "(", "test", ")"])
        || begins(&["#", "[", "cfg", "(", "all", "(", "test", ","]);
    let end = || tokens.iter().position(|token| token.text == "]");
    is_mark.then(end).flatten().map(|end| end + 1)
}

/// Removes everything after `#[cfg(test)]`, up to its closing brace or semicolon.
fn without_tests(tokens: Vec<Token>) -> Vec<Token> {
    let mut kept = Vec::new();
    let mut at = 0;
    while at < tokens.len() {
        if test_mark(&tokens[at..]).is_none() {
            kept.push(tokens[at].clone());
            at += 1;
            continue;
        }
        let mut depth = 0;
        for token in &tokens[at..] {
            at += 1;
            match token.text.as_str() {
                "{" => depth += 1,
                "}" => depth -= 1,
                _ => {}
            }
            if depth == 0 && matches!(token.text.as_str(), "}" | ";") {
                break;
            }
        }
    }
    kept
}

/// The words and signs of a source without comments and literals; `::` is one sign.
fn tokens(text: &str) -> Vec<Token> {
    let letters: Vec<char> = text.chars().collect();
    let mut tokens = Vec::new();
    let mut at = 0;
    let mut line = 1;
    while at < letters.len() {
        if letters[at] == ' ' {
            at += 1;
            continue;
        }
        let rest = &letters[at..];
        let length = match rest {
            ['/', '/', ..] => line_comment(rest),
            ['/', '*', ..] => block_comment(rest),
            ['"', ..] => text_literal(rest, 1),
            ['\'', ..] => character(rest),
            _ => raw_literal(rest).unwrap_or(0),
        };
        let length = match rest[0] {
            _ if length > 0 => length,
            letter if is_word(letter) => rest.iter().take_while(|letter| is_word(**letter)).count(),
            ':' if rest.get(1) == Some(&':') => 2,
            _ => 1,
        };
        let piece: String = rest[..length].iter().collect();
        let is_code = is_word(rest[0]) && !piece.contains('"')
            || piece == "::"
            || length == 1 && !rest[0].is_whitespace();
        if is_code {
            tokens.push(Token { text: piece, line });
        } else {
            line += piece.matches('\n').count();
        }
        at += length;
    }
    tokens
}

fn is_word(letter: char) -> bool {
    letter.is_alphanumeric() || letter == '_'
}

fn line_comment(rest: &[char]) -> usize {
    rest.iter().take_while(|letter| **letter != '\n').count()
}

fn block_comment(rest: &[char]) -> usize {
    let mut depth = 0;
    let mut at = 0;
    while at < rest.len() {
        match rest[at..] {
            ['/', '*', ..] => (depth, at) = (depth + 1, at + 2),
            ['*', '/', ..] => (depth, at) = (depth - 1, at + 2),
            _ => at += 1,
        }
        if depth == 0 {
            break;
        }
    }
    at
}

/// The length of a literal with escapes, whose opening sign has `skip` letters.
fn text_literal(rest: &[char], skip: usize) -> usize {
    let mut at = skip;
    while at < rest.len() && rest[at] != '"' {
        at += if rest[at] == '\\' { 2 } else { 1 };
    }
    (at + 1).min(rest.len())
}

/// The length of `'x'` or `'\n'`; 1 for a lifetime.
fn character(rest: &[char]) -> usize {
    match rest {
        ['\'', '\\', _, tail @ ..] => {
            3 + tail
                .iter()
                .position(|letter| *letter == '\'')
                .map_or(0, |end| end + 1)
        }
        ['\'', _, '\'', ..] => 3,
        _ => 1,
    }
}

/// The length of `b".."`, `r".."`, `r#".."#` and similar literals.
fn raw_literal(rest: &[char]) -> Option<usize> {
    let prefix = rest
        .iter()
        .take_while(|letter| matches!(letter, 'b' | 'r' | 'c'))
        .count();
    if prefix == 0 || prefix > 2 {
        return None;
    }
    let is_raw = rest[..prefix].contains(&'r');
    let hashes = rest[prefix..]
        .iter()
        .take_while(|letter| **letter == '#')
        .count();
    let begin = prefix + hashes;
    if rest.get(begin) != Some(&'"') || (hashes > 0 && !is_raw) {
        return None;
    }
    if !is_raw {
        return Some(text_literal(rest, begin + 1));
    }
    let closing: Vec<char> = std::iter::once('"')
        .chain(std::iter::repeat_n('#', hashes))
        .collect();
    let end = (begin + 1..rest.len()).find(|at| rest[*at..].starts_with(&closing))?;
    Some(end + closing.len())
}
