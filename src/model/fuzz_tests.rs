//! Fuzzes filters, names, beacons and the rules of access.

use super::{
    AccessRules, Beacon, CollectionName, Definition, Filter, Key, ObjectId, Times, closest,
};
use crate::fuzz::{fuzz, of_text};

/// Each with a value for its properties in the second line.
const FILTERS: [&str; 5] = [
    "t = \"a\\u00e9\" or not (`t` like 'a*?' and t in [\"b\", \"c\"])\n[\"a\",null]",
    "i >= -12 and n < 1.5e3 or i in [1, 2]\n1.25e+2",
    "d > \"2020-01-01T00:00:00+02:00\" and _creationTimeUnix <= \"2021-01-01\"\n\"2020-01-01T00:00:00.5Z\"",
    "b != true or o is not null\nfalse",
    "id = \"00000000-0000-0000-0000-000000000001\" or u is null\n\"00000000-0000-0000-0000-000000000002\"",
];

/// Evaluates a filter and its negation, which must disagree.
fn evaluator() -> impl FnMut(&str) -> bool {
    let text = r#"{"class":"A","properties":[{"name":"t","dataType":["text[]"]},{"name":"i","dataType":["int"]},{"name":"n","dataType":["number"]},
        {"name":"d","dataType":["date"]},{"name":"b","dataType":["boolean"]},{"name":"u","dataType":["uuid"]},{"name":"o","dataType":["object"]}]}"#;
    let definition = Definition::parse(text.to_owned()).unwrap();
    move |text: &str| {
        let (text, value) = text.split_once('\n').unwrap_or((text, "null"));
        let matches = |text: &str| {
            let filter = Filter::new(text, &definition).ok()?;
            let mut evaluation = filter.evaluate();
            evaluation.object(
                &Key::of(ObjectId::from_u128(1)),
                Times {
                    created: 1,
                    updated: i64::MAX,
                },
            );
            for name in ["t", "i", "n", "d", "b", "u", "o"] {
                let _ = evaluation.property(name, value);
            }
            Some(evaluation.is_match())
        };
        let Some(is_match) = matches(text) else {
            return false;
        };
        assert_ne!(matches(&format!("not ({text})")), Some(is_match));
        true
    }
}

fuzz!(filters, FILTERS, of_text(evaluator()));

const NAMES: [&str; 3] = [
    "article_2",
    "urn:uuid:00000000-0000-0000-0000-000000000001",
    "weaviate://localhost/A/00000000-0000-0000-0000-000000000001",
];

/// What is understood must be understood in the same way after it was printed.
fn read_name(text: &str) -> bool {
    let name = CollectionName::parse(text);
    let id = ObjectId::parse(text);
    let beacon = Beacon::parse(text);
    let _ = closest(text, ["Article", "é"]);
    if let Ok(name) = &name {
        assert_eq!(&CollectionName::parse(name.as_str()).unwrap(), name);
    }
    if let Ok(id) = &id {
        assert_eq!(&ObjectId::parse(&id.to_string()).unwrap(), id);
    }
    if let Some(beacon) = beacon {
        assert_eq!(beacon.to_string(), text);
    }
    name.is_ok() || id.is_ok() || beacon.is_some()
}

fuzz!(names_and_beacons, NAMES, of_text(read_name));

const RULES: &str = r#"{"roles":{"r":[{"action":"read_data","data":{"collection":"A.*","tenant":"*"}},{"action":"read_cluster"}]},
    "users":{"u":{"is_active":true}},"assignments":[{"kind":"user","holder":"u","role":"r"}]}"#;

fn read_rules(input: &[u8]) -> bool {
    let Ok(mut rules) = serde_json::from_slice::<AccessRules>(input) else {
        return false;
    };
    let name = |name| CollectionName::parse(name).unwrap();
    rules.rename(&[(name("A"), name("B"))]);
    let _ = rules.regular_expressions();
    let all = rules.missing_in(&AccessRules::default());
    assert!(all.iter().all(|item| !item.to_string().is_empty()));
    assert_eq!(rules.missing_in(&rules), []);
    true
}

fuzz!(roles_and_users, [RULES], read_rules);
