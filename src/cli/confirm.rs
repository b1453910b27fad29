//! Asks for confirmation before something is deleted or costs money.
//!
//! The plan is shown first. To confirm a deletion, the user types the full name of the collection. Any other answer,
//! the end of input, or standard input that is not a terminal means no: [`Kind::Declined`], and nothing is changed.
//! `--force` confirms in advance; `--no-input` answers every question with no. Neither overrides [`refuse_protected`],
//! which is checked first.

use std::io::{BufRead, IsTerminal, Read};
use std::sync::Mutex;

use super::output::Out;
use super::protect::refuse_protected;
use super::render::render_plan;
use crate::error::{Error, Kind, Result};
use crate::event::Plan;

/// The maximum length of an answer; no name is longer.
const MAX_ANSWER_BYTES: u64 = 4096;

/// How questions are answered in this run.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Policy {
    /// `--force`: every question of this command is answered with yes.
    pub force: bool,
    /// `--no-input`: every question is answered with no.
    pub no_input: bool,
    /// The profile's `protect` list.
    pub protect: Vec<String>,
}

/// Where the answers to questions are read from, and whether that is a terminal.
pub struct Input {
    reader: Mutex<Box<dyn BufRead + Send>>,
    is_terminal: bool,
}

impl Input {
    /// Standard input.
    pub fn stdin() -> Self {
        let stdin = std::io::stdin();
        let is_terminal = stdin.is_terminal();
        Input::new(std::io::BufReader::new(stdin), is_terminal)
    }

    /// Reads answers from `reader`; `is_terminal` says whether it counts as a terminal.
    pub fn new(reader: impl BufRead + Send + 'static, is_terminal: bool) -> Self {
        Input {
            reader: Mutex::new(Box::new(reader)),
            is_terminal,
        }
    }

    // `None` at the end of input or after a failed read.
    pub(crate) fn read_answer_line(&self) -> Option<String> {
        let mut reader = self.reader.lock().ok()?;
        let mut line = String::new();
        let read = reader
            .by_ref()
            .take(MAX_ANSWER_BYTES)
            .read_line(&mut line)
            .ok()?;
        (read > 0).then(|| line.trim_end_matches(['\n', '\r']).to_owned())
    }
}

/// Asks questions on stderr. Blocks while it waits: call it from a thread that may block.
pub struct Confirmer {
    policy: Policy,
    input: Input,
    out: Out,
}

impl Confirmer {
    /// Asks on `out` and reads the answers from `input`.
    pub fn new(policy: Policy, input: Input, out: Out) -> Self {
        Confirmer { policy, input, out }
    }

    /// Refuses a protected `collection`; otherwise shows the plan and waits for the full name.
    pub fn destroy(&self, plan: &Plan, collection: &str) -> Result<()> {
        refuse_protected(collection, &self.policy.protect)?;
        if self.policy.force {
            return Ok(());
        }
        let question = format!("To continue, type the name of the collection ({collection})");
        self.show_plan_and_question(plan, &question, "--force")?;
        match self.input.read_answer_line() {
            Some(answer) if answer == collection => Ok(()),
            Some(_) => Err(
                declined_error(&format!("the answer was not `{collection}`"))
                    .with_hint("type the full name of the collection, or pass --force"),
            ),
            None => Err(declined_error("the input ended without an answer")
                .with_hint("pass --force to confirm in advance")),
        }
    }

    /// Shows the plan and waits for `yes`; `flag` is the one that confirms in advance.
    pub fn agree(&self, plan: &Plan, question: &str, flag: &str) -> Result<()> {
        self.show_plan_and_question(plan, &format!("{question} To continue, type yes"), flag)?;
        match self.input.read_answer_line() {
            Some(answer) if answer.eq_ignore_ascii_case("yes") => Ok(()),
            _ => Err(declined_error("the answer was not yes")
                .with_hint(format!("pass {flag} to confirm in advance"))),
        }
    }

    /// Shows the plan and the question, then fails if nobody can answer. Does not read the answer.
    fn show_plan_and_question(&self, plan: &Plan, question: &str, flag: &str) -> Result<()> {
        self.out.line(&render_plan(plan, self.out.paint()));
        let why = if self.policy.no_input {
            "--no-input is set"
        } else if !self.input.is_terminal {
            "standard input is not a terminal"
        } else {
            self.out
                .text(&self.out.wrap_to_terminal_width(&format!("{question}: ")));
            return Ok(());
        };
        self.out.line(&format!("no terminal to ask: {question}"));
        Err(declined_error(why).with_hint(format!("pass {flag} to confirm in advance")))
    }
}

fn declined_error(why: &str) -> Error {
    Error::new(Kind::Declined, format!("not confirmed: {why}")).with_kept("nothing was changed")
}

#[cfg(test)]
mod tests {
    use super::super::output::{Paint, testing::CapturedOutput};
    use super::super::render::render_error;
    use super::*;

    fn plan() -> Plan {
        let mut plan = Plan::new("clear `Article`");
        plan.field("server", "http://localhost:8080 (WEAVIATE_URL)")
            .field("objects", "120,000");
        plan
    }

    fn asked(policy: Policy, typed: &'static str, is_terminal: bool) -> (Result<()>, String) {
        let captured = CapturedOutput::default();
        let confirmer = Confirmer::new(
            policy,
            Input::new(typed.as_bytes(), is_terminal),
            captured.out(),
        );
        (confirmer.destroy(&plan(), "Article"), captured.text())
    }

    #[test]
    fn the_full_name_confirms_the_plan() {
        for typed in ["Article\n", "Article\r\n", "Article"] {
            let (answer, shown) = asked(Policy::default(), typed, true);
            assert!(answer.is_ok());
            assert_eq!(
                shown,
                "clear `Article`\n  server   http://localhost:8080 (WEAVIATE_URL)\n  objects  120,000\n\
                 To continue, type the name of the collection (Article): "
            );
        }
    }

    #[test]
    fn any_other_answer_declines() {
        for typed in [
            "article\n",
            "y\n",
            "yes\n",
            "\n",
            " Article\n",
            "Article \n",
            "Articles\n",
        ] {
            let (answer, _) = asked(Policy::default(), typed, true);
            assert_eq!(
                render_error(&answer.unwrap_err(), Paint::OFF),
                "error: not confirmed: the answer was not `Article`\n  kept: nothing was changed\n  \
                 hint: type the full name of the collection, or pass --force"
            );
        }
    }

    #[test]
    fn the_end_of_input_declines() {
        let error = asked(Policy::default(), "", true).0.unwrap_err();
        assert_eq!(
            (error.kind(), error.message()),
            (
                Kind::Declined,
                "not confirmed: the input ended without an answer"
            )
        );
    }

    #[test]
    fn without_a_terminal_or_with_no_input_the_question_is_shown_and_declined() {
        let piped = asked(Policy::default(), "Article\n", false);
        let no_input = Policy {
            no_input: true,
            ..Policy::default()
        };
        for (answer, shown) in [piped, asked(no_input, "Article\n", true)] {
            assert_eq!(answer.unwrap_err().kind(), Kind::Declined);
            assert!(shown.starts_with("clear `Article`\n"), "{shown}");
            assert!(shown.ends_with(
                "no terminal to ask: To continue, type the name of the collection (Article)\n"
            ));
        }
    }

    #[test]
    fn force_skips_the_question_but_not_the_protection() {
        let force = Policy {
            force: true,
            ..Policy::default()
        };
        let (answer, shown) = asked(force.clone(), "", false);
        assert!(answer.is_ok() && shown.is_empty());
        let protecting = Policy {
            protect: vec!["Art*".into()],
            ..force
        };
        let refused = asked(protecting, "Article\n", true).0.unwrap_err();
        assert_eq!(refused.kind(), Kind::Usage);
    }

    #[test]
    fn a_plain_question_needs_yes_and_shows_its_flag() {
        let ask = |typed: &'static str| {
            let out = CapturedOutput::default();
            Confirmer::new(
                Policy::default(),
                Input::new(typed.as_bytes(), true),
                out.out(),
            )
            .agree(
                &plan(),
                "text2vec-openai will compute 120,000 vectors.",
                "--revectorize",
            )
        };
        assert!(ask("yes\n").is_ok());
        assert_eq!(
            ask("y\n").unwrap_err().hint(),
            Some("pass --revectorize to confirm in advance")
        );
    }
}
