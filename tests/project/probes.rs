//! The probes of `tests/scripts/probes.py` name code that exists, and the sandbox answers them as the newest server does.

use std::collections::BTreeSet;
use std::io::{BufRead, BufReader, Write};
use std::process::{Command, Stdio};

use elysiactl::sandbox::{Mode, Sandbox, Settings, Store};
use tokio::runtime::Runtime;

use crate::docs::pages::root;

#[test]
fn the_code_that_a_probe_names_exists() {
    let mut named = BTreeSet::new();
    for entry in std::fs::read_dir(root().join("tests/scripts/probe_suite")).unwrap() {
        let path = entry.unwrap().path();
        if path.extension().is_some_and(|it| it == "py") {
            let code = std::fs::read_to_string(path).unwrap();
            let paths = code.split('"').filter(|it| it.starts_with("src/"));
            named.extend(paths.map(str::to_owned));
        }
    }

    assert!(!named.is_empty());
    let missing = Vec::from_iter(named.iter().filter(|it| !root().join(it).is_file()));
    assert!(missing.is_empty(), "{missing:?}");
}

/// Starts the nodes of a scene of `probe_suite/scenes.py`.
fn start_scene(runtime: &Runtime, scene: &str) -> Vec<Sandbox> {
    let mut settings = Settings::default();
    let nodes = if scene == "cluster" { 3 } else { 1 };
    // Only the store of a cluster keeps track of what a crash loses.
    let store = Store::cluster(nodes.max(2));
    match scene {
        "usual" => store.enable_roles(),
        "limited" => {
            settings.query_maximum_results = 100;
            settings.auto_schema = false;
            settings.graphql = false;
        }
        "read_only" => settings.mode = Mode::ReadOnly,
        "cluster" => {}
        _ => panic!("unknown scene `{scene}`"),
    }

    let start = |node| runtime.block_on(Sandbox::start_with(settings.clone(), store.node(node)));
    (1..=nodes).map(|node| start(node).unwrap()).collect()
}

/// Kills, stops or launches the node with this number.
fn change_node(store: &Store, verb: &str, node: usize) {
    match verb {
        "kill" => store.crash(node),
        "stop" => store.set_down(node, true),
        "launch" => store.set_down(node, false),
        _ => panic!("unknown order `{verb}`"),
    }
}

#[test]
#[ignore = "thorough"]
fn the_sandbox_answers_the_probes_as_the_newest_server() {
    let runtime = Runtime::new().unwrap();
    let mut script = Command::new("python3")
        .args(["-B", "-m", "probe_suite.sandbox"])
        .current_dir(root().join("tests/scripts"))
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .spawn()
        .expect("this test needs python3");
    let mut replies = script.stdin.take().unwrap();

    let mut nodes = Vec::new();
    let mut printed = Vec::new();
    for line in BufReader::new(script.stdout.take().unwrap()).lines() {
        let line = line.unwrap();
        match line.strip_prefix("> ").and_then(|it| it.split_once(' ')) {
            Some(("scene", scene)) => nodes = start_scene(&runtime, scene),
            Some((verb, node)) => change_node(nodes[0].store(), verb, node.parse().unwrap()),
            None => {
                printed.push(line);
                continue;
            }
        }
        let addresses = nodes.iter().flat_map(|it| [it.addr(), it.grpc_addr()]);
        let ports = Vec::from_iter(addresses.map(|it| it.port().to_string()));
        writeln!(replies, "{}", ports.join(" ")).unwrap();
    }

    assert!(script.wait().unwrap().success(), "{}", printed.join("\n"));
}
