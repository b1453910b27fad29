//! Cross-references: their order and duplicates count, and a group of collections that was renamed together is equal.

use elysiactl::api::{Codec, Format};
use elysiactl::sandbox::Store;
use elysiactl::testing::compare::{Change, Difference};
use elysiactl::testing::format::Part;
use serde_json::{Value, json};

use crate::diff::fixture::*;

/// `One` refers to itself and to `Person`, `Two` to itself and to `Person2`. Each object has three references in `by`,
/// two of them to the same object.
async fn group() -> DiffFixture {
    let store = Store::new();
    let create = |name: &str, properties: Value| {
        let definition = json!({"class": name, "vectorizer": "none", "properties": properties});
        store.create(&definition).unwrap();
    };
    for (name, person) in [("One", "Person"), ("Two", "Person2")] {
        create(person, json!([{"name": "n", "dataType": ["int"]}]));
        create(
            name,
            json!([{"name": "by", "dataType": [person]}, {"name": "about", "dataType": [name, person]}]),
        );
    }
    let fixture = DiffFixture::around(store).await;
    for (name, person) in [("One", "Person"), ("Two", "Person2")] {
        let objects: Vec<Value> = (1..=5).map(|number| json!({"id": id(number)})).collect();
        fixture.write(person, &objects).await;
        fixture.write(name, &objects).await;
        for number in 1..=5 {
            refer(
                &fixture,
                name,
                number,
                "by",
                &[(person, 2), (person, 1), (person, 2)],
            )
            .await;
            refer(
                &fixture,
                name,
                number,
                "about",
                &[(name, number), (person, 3)],
            )
            .await;
        }
    }
    fixture
}

async fn refer(
    fixture: &DiffFixture,
    name: &str,
    number: u128,
    property: &str,
    targets: &[(&str, u128)],
) {
    let reference = |(name, number): &(&str, u128)| json!({"beacon": format!("weaviate://localhost/{name}/{}", id(*number))});
    let list: Value = targets.iter().map(reference).collect();
    let path = format!("/v1/objects/{name}/{}/references/{property}", id(number));
    fixture.call("PUT", &path, &list.to_string()).await;
}

#[tokio::test]
async fn a_group_that_was_renamed_together_is_identical_live_and_archived() {
    let fixture = group().await;
    let found = fixture.compare().await;
    assert_identical(&found, 5);
    let note = "references to `Person` are compared with references to `Person2`";
    assert!(
        found.notes.iter().any(|said| said == note),
        "{:?}",
        found.notes
    );
    for (format, codec) in [(Format::Json, Codec::None), (Format::Jsonl, Codec::Zstd)] {
        let saved = fixture.back_up("One", format, codec).await;
        for name in ["One", "Two"] {
            let found = fixture.diff(archive(&saved), fixture.live(name)).await;
            assert_identical(&found.unwrap(), 5);
        }
    }
}

#[tokio::test]
#[ignore = "thorough"]
async fn a_changed_order_a_changed_target_and_a_missing_duplicate_are_found() {
    for targets in [
        [("Person2", 1), ("Person2", 2), ("Person2", 2)].as_slice(),
        &[("Person2", 2), ("Person2", 1)],
        &[("Person2", 2), ("Person2", 1), ("Person2", 3)],
        &[],
    ] {
        let fixture = group().await;
        refer(&fixture, "Two", 3, "by", targets).await;
        let found = fixture.compare().await;
        let Difference::Object {
            key, change, parts, ..
        } = only(&found)
        else {
            panic!("{found:?}");
        };
        assert_eq!(
            (key.to_string(), *change),
            (id(3).to_string(), Change::Different)
        );
        assert!(
            matches!(&parts[..], [Part::Property { name, .. }] if name == "by"),
            "{parts:?}"
        );
    }
}
