//! A document is not restored without a large member unless a flag names it, and base64 is not read without its type.

use fastrand::Rng;
use serde_json::{Value, json};

use super::memory::{Files, Memory};
use super::*;
use crate::archive::layout::foreign::ColumnPlan;

const ID: &str = "00000000-0000-4000-8000-000000000001";

/// Opens a file as `--schema … --flat --derive-ids` does, with `--column NAME=` for each of the `dropped`.
fn open(name: &str, text: &str, dropped: &[&str]) -> Result<Archive> {
    let schema = json!({"class": "Note", "properties": [{"name": "text", "dataType": ["text"]}],
        "vectorConfig": {"named": {}}});
    let mut options = ForeignFileOptions::from(&Reading {
        definitions: vec![Definition::parse(schema.to_string()).unwrap()],
        flat: true,
        derive_ids: true,
        ..Reading::default()
    });
    let renames = dropped.iter().map(|it| (it.to_string(), String::new()));
    options.columns.renames = renames.collect();
    let files = Files::from([(name.to_owned(), text.as_bytes().to_vec())]);
    Archive::detect_layout_and_open(Arc::new(Memory::of(files)), name, &options)
}

fn plan(document: &Value, dropped: &[&str]) -> ColumnPlan {
    let archive = open("a.json", &document.to_string(), dropped).unwrap();
    archive.columns().unwrap().clone()
}

fn objects() -> Value {
    json!([{"id": "a", "text": "Sow."}, {"id": "b", "text": "Water."}])
}

fn random_value(rng: &mut Rng, depth: u8) -> Value {
    const NAMES: [&str; 8] = ["id", "text", "vector", "rows", "name", "0", "a b", "x"];
    let count = rng.usize(0..6);
    match rng.u8(0..if depth == 0 { 4 } else { 8 }) {
        0 => Value::Null,
        1 => json!(rng.f32()),
        2 => json!("AAAA".repeat(rng.usize(0..100))),
        3 => json!({"id": rng.u16(..), "text": "Prune."}),
        4 => Value::from_iter((0..count).map(|_| random_value(rng, depth - 1))),
        5 => json!(vec![random_value(rng, depth - 1); count * 4]),
        _ => Value::from_iter((0..count).map(|_| {
            let name = NAMES[rng.usize(..NAMES.len())];
            (name, random_value(rng, depth - 1))
        })),
    }
}

#[test]
fn a_large_member_of_any_shape_is_refused_until_a_flag_names_it() {
    const NAMES: [&str; 9] = [
        "matrix", "winter", "Winter", "my model", "-x", "metadata", "notes", "rows", "text",
    ];
    for seed in 0..300 {
        let mut rng = Rng::with_seed(seed);
        let name = NAMES[rng.usize(..NAMES.len())];
        let values = std::iter::repeat_with(|| {
            let depth = rng.u8(0..5);
            random_value(&mut rng, depth).to_string()
        });
        let value = values.into_iter().find(|it| it.len() > 256).unwrap();
        let used = match seed % 3 {
            0 => format!(r#""objects": {}"#, objects()),
            1 => format!(r#""data": {}"#, json!({"Note": objects()})),
            _ => format!(r#""result": {}"#, json!({"points": objects()})),
        };
        let mut members = [used, format!(r#""{name}": {value}"#)];
        rng.shuffle(&mut members);
        let text = format!("{{{}}}", members.join(", "));

        if let Ok(archive) = open("a.json", &text, &[]) {
            let ambiguities = &archive.columns().unwrap().ambiguities;
            assert!(!ambiguities.is_empty(), "seed {seed}: {text}");
        }

        let flag = if matches!(name, "text" | "-x") {
            format!(".{name}")
        } else {
            name.to_owned()
        };
        let archive = open("a.json", &text, &[&flag]);
        let archive = archive.unwrap_or_else(|error| panic!("seed {seed}: {error}: {text}"));
        let is_whole = archive.doubt().is_none()
            && archive.columns().unwrap().ambiguities.is_empty()
            && archive.object_count() == 2;
        assert!(is_whole, "seed {seed}: {text}");
        let read = read_all(&archive, BUDGET).unwrap();
        assert_eq!(read[1].properties[0].1, r#""Water.""#, "seed {seed}");
    }
}

#[test]
fn a_member_of_up_to_256_bytes_gets_a_note_and_a_header_gets_none() {
    let mut document = json!({"objects": objects(), "totalResults": 2, "deprecations": [], "next_cursor": null,
        "metadata": {"version": "1.0", "options": {"note": "x".repeat(300)}, "host": "a"}});
    let plain = plan(&document, &[]);
    assert!(plain.ambiguities.is_empty() && plain.left_out_note.is_none());

    document["model"] = json!("x".repeat(254));
    let small = plan(&document, &[]);
    assert!(small.ambiguities.is_empty());
    assert!(small.left_out_note.unwrap().ends_with(": `model`"));

    document["model"] = json!("x".repeat(255));
    let hint = &plan(&document, &[]).ambiguities[0].hint;
    assert!(hint.ends_with("pass --column model="), "{hint}");
}

#[test]
fn the_hint_names_a_member_wherever_it_is() {
    let large = json!("x".repeat(300));
    let mut many = Value::from_iter((0..10_200).map(|it| (format!("k{it:05}"), it)));
    many["rows"] = objects();
    for (document, name) in [
        (
            json!({"result": {"points": objects(), "blob": large}}),
            "result.blob",
        ),
        (
            json!({"objects": objects(), "more": {"none": [], "blob": large}}),
            "more",
        ),
        (
            json!({"objects": objects(), "metadata": {"version": "1.0", "blob": large}}),
            "metadata",
        ),
        (json!({"objects": objects(), "text": large}), ".text"),
        (
            json!({"objects": objects(), "long": "x".repeat(2 << 20)}),
            "long",
        ),
        (many, "*"),
    ] {
        let hint = &plan(&document, &[]).ambiguities[0].hint;
        let flag = format!("pass --column {}=", crate::printed::quoted(name));
        assert!(hint.ends_with(&flag), "{hint}");
        assert!(plan(&document, &[name]).ambiguities.is_empty(), "{name}");
    }
}

#[test]
fn a_restore_without_vectors_needs_no_flag_for_a_member_that_has_little_else() {
    let vector = vec![0.5; 70];
    let large = "x".repeat(300);
    for (member, has_only_vectors) in [
        (json!([vector, vector]), true),
        (json!({"a": vector, "b": vector}), true),
        (json!({"a": null, "b": [vector, vector]}), true),
        (json!({"model": "m", "rows": [vector, vector]}), true),
        (
            json!({"model": "m", "of": {"a": vector, "b": vector}}),
            true,
        ),
        (
            json!({"model": large, "of": {"a": [vector], "b": [vector]}}),
            false,
        ),
        (json!({"rows": [[1, null], [2, large]]}), false),
        (json!({"a": vector, "b": large}), false),
        (json!({"a": vector, "b": [large]}), false),
        (json!({"x": vector, "y": vector, "z": vector}), false),
        (json!(vector), false),
    ] {
        let found = plan(&json!({"objects": objects(), "more": member}), &[]).ambiguities;
        assert_eq!(found[0].concerns_only_vectors, has_only_vectors, "{member}");
    }

    let ids = || (0..10_010).map(|it| format!("k{it}"));
    let many = json!({
        "objects": Value::from_iter(ids().map(|id| json!({"id": id}))),
        "more": Value::from_iter(ids().map(|id| (id, json!([1, 2])))),
    });
    assert!(plan(&many, &[]).ambiguities[0].concerns_only_vectors);
}

#[test]
fn base64_needs_its_type_unless_the_object_has_our_form() {
    let line = |members: Value| {
        let mut object = json!({"id": ID, "text": "AACAPw=="});
        let members = members.as_object().unwrap().clone();
        object.as_object_mut().unwrap().extend(members);
        ("a.jsonl", object.to_string())
    };
    let bytes = "AACAPw==";
    for ((name, text), is_refused) in [
        (line(json!({"vector": bytes})), true),
        (line(json!({"named": bytes})), true),
        (line(json!({"vector": {"named": bytes}})), true),
        (line(json!({"vectors": {"named": bytes}})), true),
        (line(json!({"_additional": {"vector": bytes}})), true),
        (line(json!({"vector": bytes, "class": "Note"})), true),
        (("a.csv", format!("id,vector\n1,[1]\n2, {bytes}")), true),
        (
            (
                "a.tsv",
                format!("id\tvectors\n1\t{{\"named\": \"{bytes}\"}}"),
            ),
            true,
        ),
        (
            line(json!({"vector": bytes, "class": "Note", "creationTimeUnix": 0})),
            false,
        ),
        (line(json!({"vector": {"f32": bytes}})), false),
        (line(json!({"vector": "[1]"})), false),
        (line(json!({"vector": "null"})), false),
    ] {
        let archive = open(name, &text, &[]).unwrap();
        let ambiguities = &archive.columns().unwrap().ambiguities;
        assert_eq!(!ambiguities.is_empty(), is_refused, "{text}");
    }
}
