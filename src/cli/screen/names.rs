//! What a user calls a file that has another path during a run, such as standard input; and the hint for a
//! server that refuses the credentials.

use std::borrow::Cow;

use serde_json::Value;

use crate::error::Error;
use crate::event::Plan;
use crate::sync::Mutex;
use crate::weaviate::{Connection, KEY_HINT};

/// Names that are printed instead of paths.
#[derive(Default)]
pub struct Names {
    paths: Mutex<Vec<(String, String)>>,
    /// What is printed in the place of [`KEY_HINT`], by the addresses of the servers.
    key_hints: Mutex<Vec<(String, String)>>,
}

impl Names {
    /// Prints `name` instead of `path` from now on.
    pub fn add(&self, path: &str, name: &str) {
        let mut names = self.paths.lock();
        // Paths stand in backticks, names do not.
        names.push((format!("`{path}`"), name.to_owned()));
        names.push((path.to_owned(), name.to_owned()));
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

    /// A text with the names.
    pub fn in_text<'a>(&self, text: &'a str) -> Cow<'a, str> {
        let mut text = Cow::Borrowed(text);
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
