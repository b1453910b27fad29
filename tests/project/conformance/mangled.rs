//! Requests with damage are answered, too.

use elysiactl::sandbox::{Sandbox, Settings};

use crate::conformance::calls::Caller;
use crate::conformance::client::send;
use crate::conformance::recording::Exchange;
use crate::conformance::session::runtime;

#[test]
fn mangled_requests_are_always_answered() {
    let runtime = runtime();
    let sandbox = runtime
        .block_on(Sandbox::start(Settings::default()))
        .expect("the sandbox starts");
    let address = sandbox.addr().to_string();
    let mut random = fastrand::Rng::with_seed(7);
    for line in include_str!("exchanges/basics.jsonl").lines() {
        let exchange: Exchange = serde_json::from_str(line).expect("an exchange");
        let (mut request, _) = exchange.rest();
        let sent = request
            .body
            .take()
            .map(|body| body.get().to_owned())
            .unwrap_or_default();
        let path = request.path.clone();
        for _ in 0..60 {
            request.body_text = Some(mangled(&mut random, &sent));
            // If there is no reply, `send` fails because the handler panicked.
            send(
                &address,
                &request,
                &path.replace(
                    "Boat",
                    random.choice(["Boat", "%ff", "B%C3%96", "x"]).expect("one"),
                ),
            );
        }
    }
    runtime.block_on(sandbox.stop());
}

#[test]
#[ignore = "thorough"]
fn mangled_calls_are_always_answered() {
    let runtime = runtime();
    let sandbox = runtime
        .block_on(Sandbox::start(Settings::default()))
        .expect("the sandbox starts");
    sandbox.store().fill("Boat", 5, 3, 1);
    let caller = Caller::to(sandbox.grpc_url());
    let mut random = fastrand::Rng::with_seed(7);
    for line in include_str!("exchanges/calls.jsonl").lines() {
        let exchange: Exchange = serde_json::from_str(line).expect("an exchange");
        if exchange.protocol != "grpc" {
            continue;
        }
        let (request, _) = exchange.call();
        let sent = crate::conformance::calls::decode(request.base64.as_deref().unwrap_or_default());
        for _ in 0..100 {
            let mut bytes = sent.clone();
            for byte in &mut bytes {
                if random.u8(..20) == 0 {
                    *byte = random.u8(..);
                }
            }
            bytes.truncate(random.usize(..=bytes.len() * 2));
            // If there is no reply, `call` fails because the handler panicked.
            runtime.block_on(caller.call_with(&request, &bytes));
        }
    }
    runtime.block_on(sandbox.stop());
}

/// The text with some bytes replaced, duplicated or removed.
fn mangled(random: &mut fastrand::Rng, text: &str) -> String {
    let mut letters: Vec<char> = text.chars().collect();
    for _ in 0..random.usize(1..4) {
        let at = random.usize(..=letters.len().saturating_sub(1));
        let odd = random
            .choice([
                '"', '{', '}', '[', ']', ',', ':', '-', '9', 'e', '\\', 'é', '\u{0}', 'n',
            ])
            .expect("one");
        match random.u8(..4) {
            0 => letters.truncate(at),
            1 => letters.insert(at, odd),
            2 if !letters.is_empty() => drop(letters.remove(at)),
            _ if !letters.is_empty() => letters[at] = odd,
            _ => letters.push(odd),
        }
    }
    letters.into_iter().collect()
}
