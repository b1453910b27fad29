//! The released commands, flags, variables, keys, exit codes, JSON members and metrics still exist.
//!
//! The folder `interface` lists them; `tests/released/README.md` describes its files. The program may have more of each.
//! The checks run the program, so they do not depend on its types.

use std::collections::BTreeSet;
use std::path::Path;

use elysiactl::error::Kind;
use elysiactl::sandbox::{Rule, When};
use elysiactl::testing::cli::ExitCode;
use serde_json::Value;
use support::program::{World, schema, start};

use crate::released::{read, released, server};

/// The lines of a list, without comments.
pub fn list(name: &str) -> Vec<String> {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/project/released/interface");
    let text = read(&folder.join(name));
    let lines = text.lines().filter(|line| !line.starts_with('#'));
    let lines: Vec<String> = lines.map(str::to_owned).collect();
    assert!(!lines.is_empty(), "{name} is empty");
    lines
}

/// A line of a list and the indented lines below it.
struct Section {
    head: String,
    items: Vec<String>,
}

fn sections(name: &str) -> Vec<Section> {
    let mut sections: Vec<Section> = Vec::new();
    for line in list(name) {
        match line.strip_prefix("  ") {
            Some(item) => sections.last_mut().unwrap().items.push(item.to_owned()),
            None => sections.push(Section {
                head: line,
                items: Vec::new(),
            }),
        }
    }
    sections
}

/// The collections of `server.json`, and `archive.json` with `Article`.
fn world() -> World {
    let world = server(&released("server.json"));
    let archive = released("74c35ea/archives/document.json");
    std::fs::copy(archive, world.at("archive.json")).unwrap();
    world
}

#[track_caller]
fn assert_none_is_missing(released: &[String], today: &BTreeSet<String>) {
    let missing: Vec<&String> = released.iter().filter(|it| !today.contains(*it)).collect();
    assert!(missing.is_empty(), "missing or changed: {missing:#?}");
}

/// Each way to type a flag of `commands.txt`, such as `--format,-f json jsonl`.
fn spellings(line: &str) -> Vec<String> {
    let mut words = line.split(' ');
    let names = words.next().unwrap();
    let values: Vec<&str> = words.collect();
    let spell = |name: &str| match name {
        "ARGUMENT" => values.iter().map(|value| value.to_string()).collect(),
        _ if values.is_empty() => vec![name.to_owned()],
        _ => values.iter().map(|it| format!("{name}={it}")).collect(),
    };
    names.split(',').flat_map(spell).collect()
}

#[test]
#[ignore = "thorough"]
fn released_commands_accept_their_flags_and_values() {
    let world = World::with_objects(0);
    let commands = sections("commands.txt");
    let everywhere = &commands[0];
    for command in &commands {
        let words = command.head.trim_start_matches("elysiactl");
        let help = world.run(&format!("{words} --help")).succeeds().stdout;
        for names in command.items.iter().filter_map(|it| it.split(' ').next()) {
            if let Some((long, short)) = names.split_once(',') {
                let pair = format!("{short}, {long}");
                assert!(help.contains(&pair), "`{words}` lacks `{pair}`");
            }
        }
        let inherited = if words.is_empty() {
            &[]
        } else {
            everywhere.items.as_slice()
        };
        let flags = command.items.iter().chain(inherited);
        let flags: Vec<Vec<String>> = flags.map(|line| spellings(line)).collect();
        // The parser checks each flag and its value before it reaches --help, and conflicts only after that.
        for round in 0..flags.iter().map(Vec::len).max().unwrap_or(0) {
            let typed = flags.iter().filter_map(|flag| flag.get(round).cloned());
            let typed = typed.collect::<Vec<_>>().join(" ");
            let ended = world.run(&format!("{words} {typed} --help"));
            assert_eq!(ended.code, Some(0), "`{words}`: {}", ended.stderr);
        }
    }
}

#[test]
fn released_aliases_name_the_same_commands() {
    support::budget::raise_to(30);
    let world = World::with_objects(0);
    let help = |words: &str| world.run(&format!("{words} --help")).succeeds().stdout;
    for line in list("aliases.txt") {
        let (alias, command) = line.split_once(" = ").unwrap();
        assert_eq!(help(alias), help(command), "{line}");
    }
}

#[test]
#[ignore = "thorough"]
fn released_variables_are_read() {
    let world = world();
    for line in list("variables.txt") {
        let [variables, words, expected] = line.split(" | ").collect::<Vec<_>>()[..] else {
            panic!("{line}");
        };
        let mut command = world.command(words);
        if words == "config show" {
            command.env_remove("WEAVIATE_URL");
            command.env_remove("WEAVIATE_GRPC_URL");
        }
        command.envs(variables.split(' ').map(|it| it.split_once('=').unwrap()));
        let ended = start(command).wait();
        let is_shown = ended.stdout.contains(expected) || ended.stderr.contains(expected);
        assert!(is_shown, "{line}: {ended:#?}");
    }
}

#[test]
fn hooks_get_the_released_variables() {
    let world = world();
    let mut command = world.command("col backup Article -o out");
    command.args(["--on-success", "/bin/sh -c 'export -p > variables'"]);
    start(command).wait().succeeds();
    let text = read(&world.path().join("variables"));
    let names = text.split([' ', '=', '\n']).map(str::to_owned).collect();
    assert_none_is_missing(&list("hook-variables.txt"), &names);
}

#[test]
fn released_configuration_keys_are_accepted() {
    let world = World::with_objects(0);
    let folder = world.path().join("config/elysiactl");
    std::fs::create_dir_all(&folder).unwrap();
    // The other releases added no key.
    let profiles = ["74c35ea", "91d56b5f", "f60ddd8b", "5044785b", "7ffc802b"]
        .iter()
        .map(|it| read(&released(it).join("config.toml")));
    std::fs::write(folder.join("config.toml"), profiles.collect::<String>()).unwrap();
    // The keys of all profiles are checked, whichever is used.
    let shown = world.run("config show --profile plain").succeeds().stdout;
    assert!(shown.contains("Customer*"), "{shown}");
}

#[test]
fn released_exit_codes_keep_their_numbers() {
    let kinds = [
        Kind::Failed,
        Kind::Usage,
        Kind::Interrupted,
        Kind::Exhausted,
        Kind::SourceRefused,
        Kind::TargetRefused,
        Kind::Mismatch,
        Kind::JournalDamaged,
        Kind::NotFound,
        Kind::Locked,
        Kind::Unauthorised,
        Kind::Difference,
        Kind::Incompatible,
        Kind::Declined,
    ];
    let errors = kinds.map(|kind| (format!("{kind:?}"), ExitCode(kind.exit_code())));
    let others = [
        ("Done", ExitCode::DONE),
        ("Incomplete", ExitCode::INCOMPLETE),
        ("SecondInterrupt", ExitCode::SECOND_INTERRUPT),
        ("SecondTerminate", ExitCode::SECOND_TERMINATE),
    ];
    let others = others.map(|(name, code)| (name.to_owned(), code));
    let today = errors.into_iter().chain(others).map(|(name, code)| {
        let resumable = if code.can_be_resumed() {
            " resumable"
        } else {
            ""
        };
        format!("{} {name}{resumable}", code.0)
    });
    assert_none_is_missing(&list("exit-codes.txt"), &today.collect());
}

#[test]
fn released_metrics_keep_their_names_types_and_labels() {
    let world = world();
    let once = Rule::new(
        "GET",
        "/v1/objects?class=Article&limit=4",
        When::Nth(1..=1),
        support::unavailable(),
    );
    world.sandbox.faults().add(once);
    let words = "col backup Article -o out --batch-size 4 --metrics-file metrics.prom";
    world.run(words).succeeds();
    let mut text = read(&world.path().join("metrics.prom"));
    for words in [
        "col backup Article -o nights --differential",
        "col backup Article -o nights --differential",
        "backups drill --from nights --same-cluster",
        "col copy Article Standby --sync",
    ] {
        world
            .run(&format!("{words} --metrics-file metrics.prom"))
            .succeeds();
        text += &read(&world.path().join("metrics.prom"));
    }
    let mut today = BTreeSet::new();
    for line in text.lines() {
        today.extend(line.strip_prefix("# TYPE ").map(str::to_owned));
        if let Some((name, labels)) = line.split_once('{') {
            let labels = labels.split(',').filter_map(|it| it.split_once('='));
            today.extend(labels.map(|(label, _)| format!("{name} label {label}")));
        }
    }
    assert_none_is_missing(&list("metrics.txt"), &today);
}

/// Adds the lines of `schema.txt` for a part of the JSON Schema.
fn describe(schema: &Value, path: &str, lines: &mut BTreeSet<String>) {
    let items = |name: &str| schema[name].as_array().into_iter().flatten();
    let types = match &schema["type"] {
        Value::Null => "any".to_owned(),
        Value::String(name) => name.clone(),
        _ => items("type")
            .filter_map(Value::as_str)
            .collect::<Vec<_>>()
            .join("|"),
    };
    lines.insert(format!("{path} {types}"));
    lines.extend(items("enum").filter_map(|it| Some(format!("{path} = {}", it.as_str()?))));
    lines.extend(
        items("required").filter_map(|it| Some(format!("{path}.{} required", it.as_str()?))),
    );
    if let Some(item) = schema.get("items") {
        describe(item, &format!("{path}[]"), lines);
    }
    for (name, member) in schema["properties"].as_object().into_iter().flatten() {
        describe(member, &format!("{path}.{name}"), lines);
    }
}

#[test]
fn the_json_schema_has_the_released_lines_members_and_types() {
    let mut today = BTreeSet::new();
    for (kind, line) in schema::schema()["$defs"].as_object().unwrap() {
        describe(line, kind, &mut today);
    }
    assert_none_is_missing(&list("schema.txt"), &today);
}

/// Adds the lines of `output.txt` for a value. Whether a member is null may depend on the moment, so null matches every
/// type; the schema says where it is allowed.
fn members(value: &Value, path: &str, lines: &mut BTreeSet<String>) {
    let types: &[&str] = match value {
        Value::Null => &["boolean", "number", "string", "array", "object"],
        Value::Bool(_) => &["boolean"],
        Value::Number(_) => &["number"],
        Value::String(_) => &["string"],
        Value::Array(_) => &["array"],
        Value::Object(_) => &["object"],
    };
    lines.extend(
        types
            .iter()
            .chain(&["null"])
            .map(|name| format!("{path} {name}")),
    );
    for item in value.as_array().into_iter().flatten() {
        members(item, &format!("{path}[]"), lines);
    }
    for (name, member) in value.as_object().into_iter().flatten() {
        members(member, &format!("{path}.{name}"), lines);
    }
}

#[test]
#[ignore = "thorough"]
fn commands_print_the_json_members_and_exit_codes_of_every_release() {
    let world = world();
    for command in sections("output.txt") {
        let (code, words) = command.head.split_once(' ').unwrap();
        let ended = world.run(&format!("{words} --json"));
        let mut today = BTreeSet::new();
        for line in ended.exits_with_code(code.parse().unwrap()).json() {
            members(&line, line["type"].as_str().unwrap(), &mut today);
        }
        let missing = Vec::from_iter(command.items.iter().filter(|it| !today.contains(*it)));
        assert!(missing.is_empty(), "`{words}` had {missing:#?}");
    }
}
