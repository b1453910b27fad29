//! Import circles, imports of everything, and the order inside `commands` and `weaviate`.

use crate::layers::circles::Imports;
use crate::layers::product;
use crate::layers::source::Source;

/// The modules of `commands`, from the bottom.
const COMMANDS: [&str; 12] = [
    "request",
    "access",
    "driver",
    "backup",
    "restore",
    "copy",
    "check",
    "clear",
    "collections",
    "run",
    "status",
    "demo",
];

fn sources(files: &[(String, String)]) -> Vec<Source> {
    files
        .iter()
        .map(|(path, text)| Source::read(path, text))
        .collect()
}

fn circles(imports: &Imports) -> Vec<String> {
    let circles = imports.circles().into_iter();
    circles.map(|(_, circle)| circle.join(" -> ")).collect()
}

/// `use super::*` outside of tests hides the dependencies of a file.
fn imports_of_everything(files: &[Source]) -> Vec<String> {
    let imports_all = |file: &&Source| file.names().iter().any(|name| name.alias == "*");
    let found = files.iter().filter(imports_all);
    found
        .map(|file| format!("src/{}", file.module().join("/")))
        .collect()
}

/// The imports inside `commands` that do not go down.
fn climbing_commands(imports: &Imports) -> Vec<String> {
    let layer = |part: &str| COMMANDS.iter().position(|it| *it == part);
    let mut found = Vec::new();
    for (here, there) in imports.pairs() {
        if let ([top, from, ..], [other, to, ..]) = (here, there)
            && [top, other] == ["commands"; 2]
            && layer(from)
                .zip(layer(to))
                .is_none_or(|(from, to)| from < to)
        {
            found.push(format!("{} -> {}", here.join("/"), there.join("/")));
        }
    }
    found
}

#[test]
#[ignore = "thorough"]
fn there_are_no_cycles_hidden_imports_or_climbing_commands() {
    let files = sources(&product());
    let imports = Imports::of(&files);
    assert_eq!(circles(&imports), [""; 0], "import circles");
    assert_eq!(imports_of_everything(&files), [""; 0], "imports of `*`");
    assert_eq!(climbing_commands(&imports), [""; 0], "imports that go up");
}

/// The imports by which the transport of `weaviate` depends on the client and the calls that are built on it. Without them
/// it cannot name a type that has a check.
fn climbing_transport(files: &[(String, String)]) -> Vec<String> {
    let is_in = |module: &[String], parts: &[&str]| match module {
        [top, part, ..] => top == "weaviate" && parts.contains(&part.as_str()),
        _ => false,
    };
    Imports::of(&sources(files))
        .pairs()
        .filter(|(here, _)| is_in(here, &["http", "grpc"]))
        .filter(|(_, there)| is_in(there, &["api", "checks", "client"]))
        .map(|(here, there)| format!("{} -> {}", here.join("/"), there.join("/")))
        .collect()
}

#[test]
fn the_transport_imports_no_client_call_or_check() {
    let mut files = product();
    files.retain(|(path, _)| path.starts_with("weaviate/"));
    assert!(!files.is_empty());
    assert_eq!(climbing_transport(&files), [""; 0]);
    let climbing = [
        ("weaviate/mod.rs", "mod client; pub use client::Client;"),
        ("weaviate/client.rs", "use super::http::Http;"),
        ("weaviate/http.rs", "use crate::weaviate::Client;"),
        ("weaviate/grpc.rs", "use super::checks::mode::Item;"),
        (
            "weaviate/checks/mode.rs",
            "use crate::weaviate::grpc::Grpc;",
        ),
    ];
    let climbing = climbing.map(|(path, text)| (path.to_owned(), text.to_owned()));
    assert_eq!(
        climbing_transport(&climbing),
        [
            "weaviate/grpc -> weaviate/checks/mode",
            "weaviate/http -> weaviate/client"
        ]
    );
}

#[test]
fn each_rule_finds_its_violations() {
    let file = |path: &str, text: &str| vec![(path.to_owned(), text.to_owned())];
    let hidden = |text: &str| imports_of_everything(&[Source::read("engine/mod.rs", text)]).len();
    assert_eq!(hidden("use super::*;"), 1);
    assert_eq!(hidden("use super::{a, b::*};"), 1);
    assert_eq!(hidden("#[cfg(test)] mod tests { use super::*; }"), 0);

    let climbs = |from: &str, to: &str| {
        let user = file(
            &format!("commands/{from}.rs"),
            &format!("use super::{to}::Item;"),
        );
        let files = [user, file(&format!("commands/{to}.rs"), "")].concat();
        climbing_commands(&Imports::of(&sources(&files))).len()
    };
    assert_eq!(climbs("driver", "request"), 0);
    assert_eq!(climbs("request", "driver"), 1);
    assert_eq!(climbs("attic", "request"), 1);
}
