//! Files of other programs with random changes. Every value in them carries a mark, so that a plain search of the text says
//! what an archive must hand out: whatever is missing there must have been refused, rejected or reported.

use std::collections::BTreeSet;

use fastrand::Rng;
use serde_json::{Value, json};

use super::memory::{Files, Memory};
use super::*;
use crate::archive::Reading;

/// Names that a random change gives to a member.
const NAMES: [&str; 24] = [
    "objects",
    "data",
    "documents",
    "properties",
    "props",
    "Properties",
    "fields",
    "_source",
    "id",
    "uuid",
    "_id",
    "vector",
    "vectors",
    "embedding",
    "class",
    "collection",
    "tenant",
    "metadata",
    "_additional",
    "additional",
    "schema",
    "tenants",
    "x",
    "vectorWeights",
];

fn schema() -> Value {
    json!({"class": "Article", "properties": [{"name": "title", "dataType": ["text"]}]})
}

fn document(rng: &mut Rng) -> Value {
    let mut mark = 0;
    let mut next = || {
        mark += 1;
        mark
    };
    let count = rng.usize(1..5);
    let objects: Vec<Value> = (0..count)
        .map(|number| {
            let id = format!("00000000-0000-4000-8000-{number:012}");
            let title = format!("mark{}.", next());
            let inner = format!("mark{}.", next());
            let vector = f64::from(next()) + 0.5;
            let mut object =
                json!({"id": id, "properties": {"title": title, "meta": {"a": [inner]}}});
            match rng.u8(0..4) {
                0 => {}
                1 => object["vectors"] = json!({"named": [vector]}),
                _ => object["vector"] = json!([vector]),
            }
            object
        })
        .collect();
    let schema = schema();
    match rng.u8(0..4) {
        0 => Value::Array(objects),
        1 => json!({"objects": objects}),
        2 => json!({"schema": schema, "objects": objects, "object_count": count}),
        _ => {
            json!({"metadata": {"version": "1.0"}, "schema": schema, "data": {"Article": objects}})
        }
    }
}

/// A random value within `value`.
fn pick<'a>(value: &'a mut Value, rng: &mut Rng) -> &'a mut Value {
    let size = match &*value {
        Value::Array(all) => all.len(),
        Value::Object(all) => all.len(),
        _ => 0,
    };
    if size == 0 || rng.u8(0..4) == 0 {
        return value;
    }
    let at = rng.usize(0..size);
    let below = match value {
        Value::Array(all) => &mut all[at],
        Value::Object(all) => all.values_mut().nth(at).unwrap(),
        _ => unreachable!(),
    };
    pick(below, rng)
}

fn change(document: &mut Value, rng: &mut Rng) {
    let value = pick(document, rng);
    match rng.u8(0..8) {
        0 => *value = Value::Null,
        1 => *value = [json!({}), json!([]), json!(""), json!(7)][rng.usize(0..4)].clone(),
        2 => *value = json!([value.take()]),
        3 => *value = json!({ NAMES[rng.usize(..NAMES.len())]: value.take() }),
        4 => *value = json!(value.to_string()),
        _ => {
            if let Value::Object(members) = value
                && let Some(name) = members
                    .keys()
                    .nth(rng.usize(0..members.len().max(1)))
                    .cloned()
            {
                let moved = members.remove(&name).unwrap();
                members.insert(NAMES[rng.usize(..NAMES.len())].to_owned(), moved);
            }
        }
    }
}

/// The marks in a text.
fn marks(text: &str) -> BTreeSet<String> {
    let words = text.split("mark").skip(1);
    let words = words
        .filter_map(|rest| rest.split_once('.'))
        .map(|(number, _)| format!("mark{number}"));
    let numbers = text.split(|letter: char| !letter.is_ascii_digit() && letter != '.');
    let numbers = numbers
        .filter(|number| number.ends_with(".5"))
        .map(str::to_owned);
    words.chain(numbers).collect()
}

/// The marks that an archive hands out; `None` if it says that something is missing.
fn handed_out(text: &str, reading: &Reading) -> Option<BTreeSet<String>> {
    let files = Files::from([("x.json".to_owned(), text.as_bytes().to_vec())]);
    let storage: Arc<dyn Storage> = Arc::new(Memory::of(files));
    let archive = Archive::detect_layout_and_open(storage, "x.json", &reading.into()).ok()?;
    let foreign = archive.foreign().cloned().unwrap_or_default();
    if archive.doubt().is_some() || foreign.flat > 0 && !reading.flat {
        return None;
    }
    let source = archive.source();
    let lane = Lane {
        bounds: source.lanes()[0].clone(),
        ..lane(0, 0)
    };
    let page = now(source.fetch(&lane, &Cursor::Start, BUDGET)).ok()?;
    if !page.unreadable.is_empty() {
        return None;
    }
    let mut objects = Collect::default();
    page.objects.walk(&mut objects).ok()?;
    let objects = objects.0.iter().map(|object| {
        let vectors = object.vectors.iter().map(|(_, _, bytes)| {
            let numbers = bytes
                .chunks_exact(4)
                .map(|four| f32::from_le_bytes(four.try_into().unwrap()));
            format!("{:?}", numbers.collect::<Vec<f32>>())
        });
        format!(
            "{:?} {:?}",
            object.properties,
            vectors.collect::<Vec<String>>()
        )
    });
    Some(marks(&objects.collect::<String>()))
}

#[test]
fn no_value_of_a_changed_file_disappears_without_a_word() {
    let is_whole = std::env::var_os("ELYSIACTL_TEST_WHOLE").is_some();
    let usual = if is_whole { 10_000 } else { 1_000 };
    let inputs: u64 =
        std::env::var("ELYSIACTL_FUZZ").map_or(usual, |number| number.parse().unwrap());

    let mut whole = 0;
    let mut refused = 0;
    for seed in 0..inputs {
        let mut rng = Rng::with_seed(seed);
        let mut document = document(&mut rng);
        for _ in 0..rng.u8(0..4) {
            change(&mut document, &mut rng);
        }

        let mut text = if rng.bool() {
            document.to_string()
        } else {
            serde_json::to_string_pretty(&document).unwrap()
        };
        if let Some(objects) = document.as_array()
            && rng.bool()
        {
            text = objects
                .iter()
                .map(|object| format!("{object}\n"))
                .collect::<String>()
                + "\n";
        }
        if rng.u8(0..20) == 0 {
            text.truncate(rng.usize(0..text.len()));
        }

        let reading = Reading {
            flat: rng.bool(),
            // An id may be any text, also one that happens to be JSON.
            derive_ids: rng.bool() && !text.contains('\\'),
            definitions: if text.contains("Article") {
                Vec::new()
            } else {
                vec![Definition::parse(schema().to_string()).unwrap()]
            },
            ..Reading::default()
        };

        match handed_out(&text, &reading) {
            None => refused += 1,
            Some(out) => {
                let lost: Vec<String> = marks(&text).difference(&out).cloned().collect();
                assert!(
                    lost.is_empty(),
                    "file {seed}, {reading:?}, lost {lost:?} of\n{text}"
                );
                whole += 1;
            }
        }
    }

    assert!(
        whole > inputs / 10 && refused > inputs / 10,
        "{whole} whole, {refused} refused"
    );
}

#[test]
fn objects_and_vectors_beside_the_usual_ones_are_reported() {
    let object = |at: u8| json!({"id": format!("00000000-0000-4000-8000-{at:012}"), "properties": {"title": "a"}});
    let mut two_vectors = json!({"uuid": object(2)["id"], "properties": {"title": "a"}});
    two_vectors["vector"] = json!([1.5]);
    two_vectors["vectors"] = json!({"default": [2.5]});
    for (name, value, is_whole) in [
        ("labels", json!(["a", "b"]), true),
        ("data", json!([object(2)]), true),
        ("data", json!([[object(2)]]), false),
        ("more", json!([null, object(2)]), false),
        ("errors", json!([{"message": "a shard is down"}]), false),
        ("data", json!([two_vectors]), false),
    ] {
        let text = json!({"schema": schema(), "objects": [object(1)], name: value}).to_string();
        assert_eq!(
            handed_out(&text, &Reading::default()).is_some(),
            is_whole,
            "{text}"
        );
    }
}
