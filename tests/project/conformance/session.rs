//! Replays one recorded session and compares each reply.

use std::collections::BTreeMap;

use elysiactl::sandbox::{Sandbox, Settings, Store};
use serde_json::{Value, json};

use crate::conformance::calls::Caller;
use crate::conformance::client::{Received, send};
use crate::conformance::compare::{difference, erase, spelled_vectors};
use crate::conformance::recording::{Exchange, Response};

/// Exchanges that are not replayed, and why.
const LEFT_OUT: &[(&str, u64, &str)] = &[];

/// Unusual requests whose reply has the right status but a different text.
const OTHER_TEXT: &[(&str, u64, &str)] = &[];

const KEPT_HEADERS: [&str; 5] = [
    "allow",
    "location",
    "www-authenticate",
    "content-encoding",
    "retry-after",
];

/// The result of one session.
#[derive(Default)]
pub(super) struct Outcome {
    pub(super) replayed: usize,
    pub(super) left_out: usize,
    pub(super) failures: Vec<String>,
}

impl Outcome {
    pub(super) fn add(&mut self, other: Outcome) {
        self.replayed += other.replayed;
        self.left_out += other.left_out;
        self.failures.extend(other.failures);
    }
}

pub(super) fn runtime() -> tokio::runtime::Runtime {
    let mut builder = tokio::runtime::Builder::new_multi_thread();
    builder
        .worker_threads(1)
        .enable_all()
        .build()
        .expect("a runtime")
}

/// Replays one session on a new sandbox.
pub(super) fn replay(name: &str, text: &str, settings: Settings) -> Outcome {
    replay_over(name, text, settings, Store::new())
}

/// Like [`replay`], on a sandbox with this store.
pub(super) fn replay_over(name: &str, text: &str, settings: Settings, store: Store) -> Outcome {
    let runtime = runtime();
    let sandbox = runtime
        .block_on(Sandbox::start_with(settings, store))
        .expect("the sandbox starts");
    let mut session = Session {
        name,
        address: sandbox.addr().to_string(),
        caller: Caller::to(sandbox.grpc_url()),
        shard: None,
    };
    let mut outcome = Outcome::default();
    for line in text.lines() {
        let exchange: Exchange = serde_json::from_str(line).expect("an exchange");
        let is_left_out = LEFT_OUT
            .iter()
            .any(|(file, seq, _)| *file == name && *seq == exchange.seq);
        if is_left_out {
            outcome.left_out += 1;
            continue;
        }
        outcome.replayed += 1;
        outcome.failures.extend(match exchange.protocol.as_str() {
            "rest" => session.check(&exchange),
            "grpc" => runtime.block_on(session.check_call(&exchange)),
            _ => runtime.block_on(session.check_stream(&exchange)),
        });
    }
    runtime.block_on(sandbox.stop());
    outcome
}

struct Session<'a> {
    name: &'a str,
    address: String,
    caller: Caller,
    /// The name of the first shard in the last listing. It is random and occurs in later paths.
    shard: Option<String>,
}

impl Session<'_> {
    /// Sends one request and describes how the reply differs from the recording; `None` if it does not.
    fn check(&mut self, exchange: &Exchange) -> Option<String> {
        let (request, response) = exchange.rest();
        let received = send(&self.address, &request, &self.path(exchange, &request.path));
        if request.path.ends_with("/shards") {
            let listed: Value = serde_json::from_str(&received.body).unwrap_or_default();
            self.shard = listed[0]["name"]
                .as_str()
                .map(str::to_owned)
                .or(self.shard.take());
        }

        let other_text = OTHER_TEXT
            .iter()
            .any(|(file, seq, _)| *file == self.name && *seq == exchange.seq);
        let mut wanted = recorded(&response);
        let mut found = shown(&received, &response);
        for side in [&mut wanted, &mut found] {
            exchange.erase_volatile(side);
            if other_text {
                erase(side, &["body", "message"]);
                erase(side, &["body", "error", "*", "message"]);
            }
        }

        let what = format!("{} {}", request.method, request.path);
        if let Some(differs) = self.compare(exchange, &what, &wanted, &found) {
            return Some(differs);
        }

        let spelling = response
            .body
            .as_ref()
            .map(|body| spelled_vectors(body.get()));
        let loose = exchange
            .volatile
            .iter()
            .any(|path| path.ends_with(".objects"))
            || !exchange.unordered.is_empty();
        match spelling {
            Some(spelling) if !loose && spelling != spelled_vectors(&received.body) => {
                Some(format!(
                    "{} {}: vectors are spelled otherwise: {spelling:?}",
                    self.name, exchange.seq
                ))
            }
            _ => None,
        }
    }

    /// Like `check`, for a unary call.
    async fn check_call(&self, exchange: &Exchange) -> Option<String> {
        let (request, mut wanted) = exchange.call();
        let mut found = self.caller.call(&request).await;
        for side in [&mut wanted, &mut found] {
            exchange.erase_volatile(side);
            let rich = side["status_details_base64"].take();
            if let Some(text) = rich.as_str() {
                let bytes = crate::conformance::calls::decode(text);
                side["rich"] = self.caller.canonical().read("Status", &bytes);
            }
            let members = side.as_object_mut().expect("an object");
            members.remove("base64");
            members.remove("status_details_base64");
        }
        self.compare(exchange, &request.method, &wanted, &found)
    }

    /// Like `check`, for a bidirectional call. The received messages are compared in any order.
    async fn check_stream(&self, exchange: &Exchange) -> Option<String> {
        let (request, wanted) = exchange.call();
        let (messages, end) = self.caller.hold(&request, &exchange.events).await;
        let recorded = exchange.events.iter().filter(|event| event.dir == "recv");
        let recorded: Vec<&Value> = recorded.map(|event| &event.message).collect();
        let wanted = json!({"response": wanted, "events": recorded});
        let found = json!({"response": end, "events": messages});
        let unordered = [
            "events",
            "events.*.results.successes",
            "events.*.results.errors",
            "events.*.acks.uuids",
            "events.*.acks.beacons",
        ];
        let unordered = unordered.map(|path| path.split('.').collect());
        let found = difference(&wanted, &found, &mut Vec::new(), &unordered)?;
        Some(self.differs(exchange, &request.method, &found))
    }

    fn compare(
        &self,
        exchange: &Exchange,
        what: &str,
        wanted: &Value,
        found: &Value,
    ) -> Option<String> {
        let unordered: Vec<Vec<&str>> = exchange.unordered.iter().map(|path| parts(path)).collect();
        let found = difference(wanted, found, &mut Vec::new(), &unordered)?;
        Some(self.differs(exchange, what, &found))
    }

    fn differs(&self, exchange: &Exchange, what: &str, how: &str) -> String {
        let Exchange { seq, note, .. } = exchange;
        format!("{} {seq}: {note}\n  {what}\n  {how}", self.name)
    }

    fn path(&self, exchange: &Exchange, path: &str) -> String {
        let is_volatile = exchange
            .volatile
            .iter()
            .any(|volatile| volatile == "request.path");
        match (&self.shard, path.rsplit_once('/')) {
            (Some(shard), Some((front, _))) if is_volatile => format!("{front}/{shard}"),
            _ => path.to_owned(),
        }
    }
}

/// The segments of a path to a volatile or unordered value, without the leading `response`.
pub(super) fn parts(path: &str) -> Vec<&str> {
    path.strip_prefix("response.")
        .unwrap_or(path)
        .split('.')
        .collect()
}

fn recorded(response: &Response) -> Value {
    let mut value = json!({
        "status": response.status, "content_type": response.content_type, "headers": response.headers,
    });
    match (&response.body, &response.body_text) {
        (Some(body), _) => {
            value["body"] = serde_json::from_str(body.get()).expect("a recorded body is JSON")
        }
        (None, text) => value["body_text"] = text.clone().unwrap_or_default().into(),
    }
    value
}

fn shown(received: &Received, recording: &Response) -> Value {
    let kept = received
        .headers
        .iter()
        .filter(|(name, _)| KEPT_HEADERS.contains(&name.as_str()));
    let mut value = json!({
        "status": received.status, "content_type": received.headers.get("content-type"),
        "headers": kept.collect::<BTreeMap<_, _>>(),
    });
    match serde_json::from_str::<Value>(&received.body) {
        Ok(body) if recording.body.is_some() => value["body"] = body,
        _ => value["body_text"] = received.body.clone().into(),
    }
    value
}
