//! What a user calls a file that has another path during a run, such as standard input; and the flags that
//! hints name for each server.

use std::borrow::Cow;
use std::collections::BTreeMap;

use serde_json::Value;

use crate::error::Error;
use crate::event::Plan;
use crate::sync::Mutex;
use crate::weaviate::Connection;

/// Replacements in the hints about one server: the default wording, and the wording for this server.
type HintReplacements = BTreeMap<&'static str, String>;

struct ServerHints {
    address: String,
    grpc_address: Option<String>,
    hints: HintReplacements,
}

/// Rewrites messages: replaces temporary paths by names that the user knows, and adapts hints to their server.
#[derive(Default)]
pub struct MessageRewriter {
    paths: Mutex<Vec<(String, String)>>,
    servers: Mutex<Vec<ServerHints>>,
}

impl MessageRewriter {
    /// Prints `name` instead of `path` from now on.
    pub fn add(&self, path: &str, name: &str) {
        let mut names = self.paths.lock();
        // Paths stand in backticks, names do not.
        names.push((format!("`{path}`"), name.to_owned()));
        names.push((path.to_owned(), name.to_owned()));
    }

    /// Registers replacements for the wording of hints. From now on they apply to the messages about the server of
    /// `connection`.
    pub(crate) fn set_hint_replacements(&self, connection: &Connection, hints: &HintReplacements) {
        self.servers.lock().push(ServerHints {
            address: connection.address().unwrap_or_default(),
            grpc_address: connection.grpc_url.clone(),
            hints: hints.clone(),
        });
    }

    /// Replaces the temporary paths in `text` by the names that the user knows, and adapts its hints to the server.
    pub fn in_text<'a>(&self, text: &'a str) -> Cow<'a, str> {
        self.rewrite_for_mentioned_server(text, text)
    }

    /// Replaces the temporary paths in `error` by the names that the user knows, and adapts its hints to the server.
    pub fn in_error(&self, error: Error) -> Error {
        let message = error.message().to_owned();
        error.map_texts(|text| {
            self.rewrite_for_mentioned_server(text, &message)
                .into_owned()
        })
    }

    /// Replaces the paths in `text` by their names, and adapts its hints to the server whose address is in `message`,
    /// or else to the first server.
    fn rewrite_for_mentioned_server<'a>(&self, text: &'a str, message: &str) -> Cow<'a, str> {
        let servers = self.servers.lock();
        let paths = self.paths.lock();
        // Two servers may have been given the same gRPC address, so that counts last.
        let by_rest = servers
            .iter()
            .filter(|it| mentions_address(message, &it.address));
        let by_grpc = |it: &&ServerHints| {
            it.grpc_address
                .iter()
                .any(|it| mentions_address(message, it))
        };
        let server = by_rest
            .max_by_key(|it| it.address.len())
            .or_else(|| servers.iter().rfind(by_grpc))
            .or(servers.first());
        let hints = server.into_iter().flat_map(|it| &it.hints);
        let hints = hints.map(|(usual, own)| (*usual, own));
        let mut text = Cow::Borrowed(text);
        for (old, new) in hints.chain(paths.iter().map(|(path, name)| (path.as_str(), name))) {
            if text.contains(old) {
                text = Cow::Owned(text.replace(old, new));
            }
        }
        text
    }

    /// Replaces the temporary paths in `plan` by the names that the user knows, and adapts its hints to the server.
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

/// True if `message` has this address, and not only one that begins alike and has another port.
fn mentions_address(message: &str, address: &str) -> bool {
    let is_port = |rest: &str| {
        rest.trim_start_matches(':')
            .starts_with(|it: char| it.is_ascii_digit())
    };
    message.split(address).skip(1).any(|rest| !is_port(rest))
}
