//! What a user calls a file that has another path during a run, such as standard input; and the place of the jobs
//! or archives in the commands that messages print.

use std::borrow::Cow;
use std::path::Path;
use std::sync::OnceLock;

use serde_json::Value;

use crate::error::Error;
use crate::event::Plan;
pub(crate) use crate::printed::ServerFlags;
use crate::sync::Mutex;
use crate::weaviate::{Connection, KEY_HINT};

/// Names that are printed instead of paths.
#[derive(Default)]
pub struct Names {
    paths: Mutex<Vec<(String, String)>>,
    /// The flag that says where the jobs are, with its value quoted for a shell.
    place: OnceLock<String>,
    /// The same for the archives.
    destination: OnceLock<String>,
    /// What is printed in the place of [`KEY_HINT`], by the addresses of the servers.
    key_hints: Mutex<Vec<(String, String)>>,
}

/// How the printed commands begin that need the place of the jobs.
const ABOUT_JOBS: [&str; 2] = ["elysiactl jobs ", "elysiactl col restore --retry-rejects "];

impl Names {
    /// Prints `name` instead of `path` from now on.
    pub fn add(&self, path: &str, name: &str) {
        let mut names = self.paths.lock();
        // Paths stand in backticks, names do not.
        names.push((format!("`{path}`"), name.to_owned()));
        names.push((path.to_owned(), name.to_owned()));
    }

    /// Adds this flag to printed commands about jobs from now on, so that they work in any folder and any shell.
    pub(crate) fn set_place(&self, flag: &str, path: &Path) {
        if let Ok(quoted) = shlex::try_quote(&path.to_string_lossy()) {
            self.place.get_or_init(|| format!(" {flag} {quoted}"));
        }
    }

    /// Adds `--from` to the printed commands that list archives.
    pub(crate) fn set_destination(&self, from: &str) {
        if let Ok(quoted) = shlex::try_quote(from) {
            self.destination.get_or_init(|| format!(" --from {quoted}"));
        }
    }

    /// Prints `hint` from now on if this server refuses the credentials.
    pub(crate) fn set_key_hint(&self, connection: &Connection, hint: &str) {
        let addresses = connection.grpc_url.iter().chain([&connection.url]);
        let hints = addresses.map(|address| (address.clone(), hint.to_owned()));
        self.key_hints.lock().extend(hints);
    }

    /// `text` with the hint for the server whose address is in `message`, or else for the first one.
    fn with_key_hint(&self, text: &str, message: &str) -> Option<String> {
        let hints = text.contains(KEY_HINT).then(|| self.key_hints.lock())?;
        let named = hints.iter().filter(|it| message.contains(&it.0));
        let (_, hint) = named.max_by_key(|it| it.0.len()).or(hints.first())?;
        Some(text.replace(KEY_HINT, hint))
    }

    /// Completes the commands between backticks.
    fn with_place(&self, text: &str) -> Option<String> {
        let complete = |span: &str| {
            let is_about_jobs = ABOUT_JOBS.iter().any(|start| span.starts_with(start));
            let has_place = span.contains(" --state-dir ") || span.contains(" --checkpoint ");
            let lists = span.starts_with("elysiactl backups ls") && !span.contains(" --from ");
            let place = self.place.get().filter(|_| is_about_jobs && !has_place);
            let flag = place.or(self.destination.get().filter(|_| lists));
            span.to_owned() + flag.map_or("", String::as_str)
        };
        let spans = text.contains("`elysiactl ").then(|| text.split('`'))?;
        Some(spans.map(complete).collect::<Vec<_>>().join("`"))
    }

    /// A text with the names.
    pub fn in_text<'a>(&self, text: &'a str) -> Cow<'a, str> {
        let mut text = self
            .with_place(text)
            .map_or(Cow::Borrowed(text), Cow::Owned);
        if let Some(with_hint) = self.with_key_hint(&text, &text) {
            text = Cow::Owned(with_hint);
        }
        for (path, name) in &*self.paths.lock() {
            if text.contains(path) {
                text = Cow::Owned(text.replace(path, name));
            }
        }
        text
    }

    /// An error with the names.
    pub fn in_error(&self, error: Error) -> Error {
        let message = error.message().to_owned();
        error.map_texts(|text| {
            let with_hint = self.with_key_hint(text, &message);
            self.in_text(with_hint.as_deref().unwrap_or(text))
                .into_owned()
        })
    }

    /// Replaces the paths in a plan.
    pub fn in_plan(&self, plan: &mut Plan) {
        let texts = plan.fields.iter_mut().map(|(_, text)| text);
        let members = plan.members.values_mut();
        let members = members.filter_map(|value| match value {
            Value::String(text) => Some(text),
            _ => None,
        });
        for text in texts.chain(members).chain([&mut plan.title]) {
            if let Cow::Owned(named) = self.in_text(text) {
                *text = named;
            }
        }
    }
}
