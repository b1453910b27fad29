//! The summary of the run for a hook: the last line that `--json` would print, and its main values as variables.

use std::io::Write;
use std::sync::Arc;

use serde_json::Value;

use crate::cli::exit::ExitCode;
use crate::cli::listeners::JsonLines;
use crate::cli::output::{Clock, Out, Paint};
use crate::cli::render::clean;
use crate::sync::Mutex;

/// The maximum length of a variable. The system refuses to start a program with very long ones.
const MAX_VARIABLE_LENGTH: usize = 4096;

/// Keeps the last line of the JSON output, which is the summary.
#[derive(Clone, Default)]
pub(super) struct CapturedJsonSummary(Arc<Mutex<Vec<u8>>>);

/// A writer that keeps the last write. Every write is a whole line.
struct LastLineWriter(CapturedJsonSummary);

impl Write for LastLineWriter {
    fn write(&mut self, bytes: &[u8]) -> std::io::Result<usize> {
        *self.0.0.lock() = bytes.to_vec();
        Ok(bytes.len())
    }

    fn flush(&mut self) -> std::io::Result<()> {
        Ok(())
    }
}

impl CapturedJsonSummary {
    /// A JSON listener that writes its last line into this summary.
    pub fn listener(&self) -> JsonLines {
        let writer = Arc::new(Mutex::new(LastLineWriter(self.clone())));
        JsonLines::new(Out::new(writer, Paint::OFF), Clock::system())
    }

    /// The summary as one line of JSON, and as variables. `names` are the collections of a run without a job.
    pub fn into_json_and_hook_variables(
        self,
        code: ExitCode,
        names: &str,
    ) -> (String, Vec<(&'static str, String)>) {
        let line = self.0.lock();
        let mut summary: Value = serde_json::from_slice(&line).unwrap_or_default();
        // A result that could not be printed has changed the code.
        if summary["exit_code"] != code.0 {
            summary["exit_code"] = code.0.into();
            summary["meaning"] = code.meaning().into();
        }
        let variables = hook_variables(&summary, names);
        (format!("{summary}\n"), variables)
    }
}

fn hook_variables(summary: &Value, names: &str) -> Vec<(&'static str, String)> {
    let of_jobs = |member: &str| {
        let jobs = summary["jobs"].as_array().into_iter().flatten();
        let mut values: Vec<String> = jobs.map(|job| text(&job[member])).collect();
        values.dedup();
        values.join(",")
    };
    let collections = Some(of_jobs("subject")).filter(|names| !names.is_empty());
    let objects = summary["jobs"].as_array().into_iter().flatten();
    let objects: u64 = objects.filter_map(|job| job["objects_done"].as_u64()).sum();
    let variables = [
        ("ELYSIACTL_JOB", of_jobs("job")),
        ("ELYSIACTL_KIND", of_jobs("kind")),
        (
            "ELYSIACTL_COLLECTION",
            collections.unwrap_or_else(|| clean(names)),
        ),
        ("ELYSIACTL_EXIT_CODE", text(&summary["exit_code"])),
        ("ELYSIACTL_MEANING", text(&summary["meaning"])),
        ("ELYSIACTL_ERROR", text(&summary["error"]["message"])),
        ("ELYSIACTL_OBJECTS_DONE", objects.to_string()),
        (
            "ELYSIACTL_OBJECTS_REJECTED",
            text(&summary["objects_rejected"]),
        ),
        ("ELYSIACTL_ARCHIVE", text(&summary["archives"][0])),
    ];
    let short = |text: String| text[..text.floor_char_boundary(MAX_VARIABLE_LENGTH)].to_owned();
    variables.map(|(name, value)| (name, short(value))).into()
}

/// A value as text; empty for null.
fn text(value: &Value) -> String {
    match value {
        Value::Null => String::new(),
        Value::String(text) => clean(text),
        other => other.to_string(),
    }
}

#[cfg(test)]
mod tests {
    use std::ffi::OsString;

    use super::*;
    use crate::cli::flags::{self, Environment};
    use crate::cli::listeners::{Ending, Listener};
    use crate::error::{Error, Kind};

    #[test]
    fn a_failure_before_the_job_has_its_error_and_the_exit_code_of_the_process() {
        let summary = CapturedJsonSummary::default();
        let error = Error::new(Kind::Exhausted, "cannot reach\nWeaviate");
        summary.listener().end(&Ending::of(&error)).unwrap();
        let (text, variables) = summary.into_json_and_hook_variables(ExitCode(1), "Article");
        let value: Value = serde_json::from_str(&text).unwrap();
        assert_eq!(
            (&value["type"], &value["exit_code"]),
            (&"summary".into(), &1.into())
        );
        let found = |name: &str| {
            let found = variables.iter().find(|(known, _)| *known == name);
            found.unwrap().1.clone()
        };
        assert_eq!(found("ELYSIACTL_EXIT_CODE"), "1");
        assert_eq!(found("ELYSIACTL_JOB"), "");
        assert_eq!(found("ELYSIACTL_COLLECTION"), "Article");
        assert!(!found("ELYSIACTL_ERROR").contains('\n'));
        assert!(found("ELYSIACTL_ERROR").starts_with("cannot reach"));
    }

    /// Otherwise a hook that runs elysiactl would set flags.
    #[test]
    fn no_variable_of_a_hook_is_a_flag() {
        let all = hook_variables(&Value::Null, "");
        let names = all.iter().map(|(name, _)| (*name, "1"));
        let environment = Environment::of(names.chain([("ELYSIACTL_HOOK", "1")]));
        for words in ["col backup A", "col restore a", "sandbox", "demo"] {
            let words = format!("elysiactl {words}");
            let words = words.split(' ').map(OsString::from);
            let parsed = flags::CommandLine::parse(words, &environment).unwrap();
            assert!(
                parsed.globals.variables.is_empty(),
                "{:?}",
                parsed.globals.variables
            );
        }
    }
}
