//! A backup has no less than the one before it: it keeps the roles, the encryption and the vectors, or an alarm says so.
//! Each alarm ends with the command that it prints.

mod encryption;
mod roles;
mod sources;
mod vectors;

use serde_json::Value;
use support::program::{Ended, World, start};

const STATUS: &str = "status --from n";

#[track_caller]
fn send(world: &World, method: &str, path: &str, body: &Value) {
    let path = format!("/v1/{path}");
    let reply = support::send(world.sandbox.addr(), method, &path, &body.to_string());
    assert!(reply.starts_with("HTTP/1.1 20"), "{reply}");
}

/// Runs the first command that `ended` has printed and that begins with `verb`, with these further `flags`.
#[track_caller]
fn follow(world: &World, ended: &Ended, verb: &str, flags: &str) -> Ended {
    let text = ended.words();
    let mut commands = text
        .split('`')
        .filter_map(|it| it.strip_prefix("elysiactl "));
    let words = commands.find(|it| it.starts_with(verb));
    let words = words.unwrap_or_else(|| panic!("{text}"));
    let mut command = world.command("");
    command.args(shlex::split(&format!("{words} {flags}")).unwrap());
    start(command).wait()
}

/// Makes the key pair `k`, and returns the flag that encrypts with it.
fn encryption_flag(world: &World) -> String {
    let key = world.run("key new k").succeeds().stdout;
    format!("--encrypt-to {}", key.trim())
}
