//! Each kind of difference between two live collections is found, counted and shown.

use elysiactl::error::Kind;
use elysiactl::sandbox::{Activity, Store};
use elysiactl::testing::compare::{Change, Comparison, Difference};
use elysiactl::testing::format::Part;
use serde_json::json;

use crate::diff::fixture::*;

#[track_caller]
fn object_of(found: &Comparison) -> (String, Change, Vec<Part>) {
    match only(found) {
        Difference::Object {
            key, change, parts, ..
        } => (key.to_string(), *change, parts.clone()),
        other => panic!("{other:?}"),
    }
}

fn id_of(number: u32) -> String {
    object(number)["id"].as_str().unwrap().to_owned()
}

#[tokio::test]
async fn a_copy_under_another_name_is_identical() {
    let fixture = DiffFixture::alike().await;
    assert_identical(&fixture.compare().await, 25);
}

#[tokio::test]
async fn empty_collections_are_identical() {
    let fixture = DiffFixture::of(&[]).await;
    assert_identical(&fixture.compare().await, 0);
}

#[tokio::test]
async fn an_object_that_is_missing_is_found() {
    let fixture = DiffFixture::alike().await;
    fixture.delete("Two", 7).await;
    let found = fixture.compare().await;
    assert_eq!(object_of(&found), (id_of(7), Change::Missing, vec![]));
    assert_eq!(found.counts.missing, 1);
}

#[tokio::test]
async fn an_extra_object_is_found() {
    let fixture = DiffFixture::alike().await;
    fixture.write("Two", &[object(25)]).await;
    let found = fixture.compare().await;
    assert_eq!(object_of(&found), (id_of(25), Change::Extra, vec![]));
    assert_eq!(found.counts.extra, 1);
}

#[tokio::test]
async fn all_missing_objects_are_counted_and_the_first_ones_are_shown() {
    let fixture = DiffFixture::of(&[]).await;
    fixture
        .write("One", &(0..25).map(object).collect::<Vec<_>>())
        .await;
    let mut request = request(fixture.live("One"), fixture.live("Two"));
    request.limit = 10;
    let found = support::compare::diff(&fixture.session(), &request)
        .await
        .unwrap();
    assert_eq!((found.counts.missing, found.shown.len()), (25, 10));
    assert_eq!(found.exit_code(), 13);
}

/// A number in one collection and a text in the other: the same characters, but different types.
#[tokio::test]
async fn a_property_that_differs_in_type_only_is_found() {
    let store = Store::new();
    for (name, kind) in [("One", "int"), ("Two", "text")] {
        let property = json!({"name": "v", "dataType": [kind]});
        store
            .create(&json!({"class": name, "vectorizer": "none", "properties": [property]}))
            .unwrap();
    }
    let fixture = DiffFixture::around(store).await;
    fixture
        .write("One", &[json!({"id": id(1), "properties": {"v": 1}})])
        .await;
    fixture
        .write("Two", &[json!({"id": id(1), "properties": {"v": "1"}})])
        .await;
    let found = fixture.compare().await;
    assert_eq!(found.counts.different, 1);
    let Some(Difference::Object { parts, .. }) = found.shown.last() else {
        panic!("{found:?}");
    };
    let expected = Part::Property {
        name: "v".into(),
        one: Some("1".into()),
        two: Some("\"1\"".into()),
    };
    assert_eq!(parts, &[expected]);
    // The definitions differ in the type, too.
    assert!(found.counts.settings > 0, "{found:?}");
}

#[tokio::test]
async fn a_date_in_another_time_zone_is_a_difference() {
    let fixture = DiffFixture::alike().await;
    let mut changed = object(3);
    changed["properties"]["published"] = json!("2024-02-29T18:29:59.123456789Z");
    fixture.write("Two", &[changed]).await;
    let (key, change, parts) = object_of(&fixture.compare().await);
    assert_eq!((key, change), (id_of(3), Change::Different));
    assert!(
        matches!(&parts[..], [Part::Property { name, .. }] if name == "published"),
        "{parts:?}"
    );
}

#[tokio::test]
async fn a_missing_property_and_an_empty_list_differ() {
    let fixture = DiffFixture::alike().await;
    let mut changed = object(3);
    changed["properties"]["tags"] = json!(null);
    fixture.write("One", &[changed.clone()]).await;
    changed["properties"]["tags"] = json!([]);
    fixture.write("Two", &[changed]).await;
    let (_, _, parts) = object_of(&fixture.compare().await);
    let expected = Part::Property {
        name: "tags".into(),
        one: None,
        two: Some("[]".into()),
    };
    assert_eq!(parts, [expected]);
}

#[tokio::test]
async fn one_changed_bit_of_a_vector_is_found_with_its_index() {
    let fixture = DiffFixture::alike().await;
    let mut changed = object(3);
    changed["vectors"]["a"] = json!([f32::from_bits(0.1f32.to_bits() ^ 1), 3, -0.0]);
    fixture.write("Two", &[changed]).await;
    let (_, _, parts) = object_of(&fixture.compare().await);
    let bits = 0.1f32.to_bits();
    let expected = Part::VectorNumber {
        name: Some("a".into()),
        index: 0,
        one: bits,
        two: bits ^ 1,
    };
    assert_eq!(parts, [expected]);
}

#[tokio::test]
async fn an_extra_row_of_a_multi_vector_and_a_missing_vector_are_found() {
    let fixture = DiffFixture::alike().await;
    let mut changed = object(3);
    changed["vectors"] = json!({"rows": [[1, 2], [4, 3], [5, 6]]});
    fixture.write("Two", &[changed]).await;
    let (_, _, parts) = object_of(&fixture.compare().await);
    let form = |name: &str, one: Option<&str>, two: Option<&str>| Part::VectorForm {
        name: Some(name.into()),
        one: one.map(str::to_owned),
        two: two.map(str::to_owned),
    };
    let expected = [
        form("a", Some("3 dimensions"), None),
        form(
            "rows",
            Some("2 vectors of 2 dimensions"),
            Some("3 vectors of 2 dimensions"),
        ),
    ];
    assert_eq!(parts, expected);
}

#[tokio::test]
async fn the_unnamed_vector_is_compared() {
    let store = Store::new();
    store.fill("One", 300, 8, 1);
    store
        .create(&elysiactl::sandbox::sample_definition("Two"))
        .unwrap();
    let fixture = DiffFixture::around(store).await;
    let objects: Vec<_> = fixture
        .store()
        .dump("One")
        .into_iter()
        .map(|object| {
            let properties: serde_json::Value = serde_json::from_str(&object.properties).unwrap();
            let vector: Vec<f32> = object.vector.into_iter().map(f32::from_bits).collect();
            json!({"id": object.id, "properties": properties, "vector": vector})
        })
        .collect();
    fixture.write("Two", &objects).await;
    assert_identical(&fixture.compare().await, 300);
    let mut changed = objects[299].clone();
    changed["vector"][7] = json!(0.25);
    fixture.write("Two", &[changed]).await;
    let (_, _, parts) = object_of(&fixture.compare().await);
    assert!(
        matches!(
            &parts[..],
            [Part::VectorNumber {
                name: None,
                index: 7,
                ..
            }]
        ),
        "{parts:?}"
    );
}

#[tokio::test]
async fn a_setting_that_differs_is_found() {
    let store = Store::new();
    for (name, factor) in NAMES.into_iter().zip([1.2, 1.3]) {
        let mut definition = definition(name);
        definition["invertedIndexConfig"] = json!({"bm25": {"k1": factor, "b": 0.75}});
        store.create(&definition).unwrap();
    }
    let fixture = DiffFixture::around(store).await;
    let found = fixture.compare().await;
    let Difference::Setting { detail } = only(&found) else {
        panic!("{found:?}");
    };
    assert_eq!(detail, "/invertedIndexConfig/bm25/k1: A has 1.2, B has 1.3");
}

#[tokio::test]
async fn auto_tenant_creation_is_compared() {
    let store = Store::new();
    for (name, is_on) in NAMES.into_iter().zip([false, true]) {
        let mut definition = definition(name);
        definition["multiTenancyConfig"] = json!({"enabled": true, "autoTenantCreation": is_on});
        store.create(&definition).unwrap();
    }
    let fixture = DiffFixture::around(store).await;
    let found = fixture.compare().await;
    let Difference::Setting { detail } = only(&found) else {
        panic!("{found:?}");
    };
    assert_eq!(
        detail,
        "/multiTenancyConfig/autoTenantCreation: A has false, B has true"
    );
}

#[tokio::test]
async fn objects_with_the_same_id_in_several_tenants_are_compared_separately() {
    let fixture = DiffFixture::with_tenants().await;
    let found = fixture.compare().await;
    assert_identical(&found, 40);
    assert_eq!(found.one.tenants.len(), 2);
    let mut changed = of_tenant("b", 5..6);
    changed[0]["properties"]["views"] = json!(99);
    fixture.write("Two", &changed).await;
    let (key, change, parts) = object_of(&fixture.compare().await);
    assert_eq!(
        (key, change),
        (format!("{}/b", id_of(5)), Change::Different)
    );
    assert!(
        matches!(&parts[..], [Part::Property { name, .. }] if name == "views"),
        "{parts:?}"
    );
}

#[tokio::test]
async fn the_state_of_a_tenant_is_compared_without_activating_it() {
    let fixture = DiffFixture::with_tenants().await;
    fixture.store().add_tenant("One", "asleep", Activity::Cold);
    fixture.store().add_tenant("Two", "asleep", Activity::Hot);
    let mut request = request(fixture.live("One"), fixture.live("Two"));
    let session = fixture.session();
    let refused = support::compare::diff(&session, &request)
        .await
        .unwrap_err();
    assert_eq!(refused.kind(), Kind::SourceRefused);
    assert!(refused.hint().unwrap().contains("--skip-inactive"));
    request.skip_inactive = true;
    let found = support::compare::diff(&session, &request).await.unwrap();
    let expected = Difference::Tenant {
        name: "asleep".into(),
        one: Some("COLD".into()),
        two: Some("HOT".into()),
    };
    assert_eq!(only(&found), &expected);
    assert_eq!(fixture.store().tenants("One")["asleep"], Activity::Cold);
}

#[tokio::test]
async fn collections_are_not_called_identical_if_tenants_were_skipped() {
    let fixture = DiffFixture::with_tenants().await;
    for name in NAMES {
        fixture.store().add_tenant(name, "asleep", Activity::Cold);
    }
    let mut request = request(fixture.live("One"), fixture.live("Two"));
    request.skip_inactive = true;
    let found = support::compare::diff(&fixture.session(), &request)
        .await
        .unwrap();
    assert_eq!((found.counts.differences(), found.exit_code()), (0, 3));
    assert_eq!(found.left_out.len(), 2, "{found:?}");
}

#[tokio::test]
async fn a_tenant_without_objects_that_is_missing_is_found() {
    let fixture = DiffFixture::with_tenants().await;
    fixture.store().add_tenant("One", "more", Activity::Hot);
    let expected = Difference::Tenant {
        name: "more".into(),
        one: Some("HOT".into()),
        two: None,
    };
    assert_eq!(only(&fixture.compare().await), &expected);
}

#[tokio::test]
async fn a_missing_collection_is_an_error() {
    let fixture = DiffFixture::alike().await;
    let outcome = fixture
        .diff(fixture.live("One"), fixture.live("Nine"))
        .await;
    assert_eq!(outcome.unwrap_err().kind(), Kind::NotFound);
}

#[tokio::test]
async fn collections_are_not_called_identical_if_an_object_cannot_be_read() {
    let fixture = DiffFixture::alike().await;
    let unreadable = object(7)["id"].as_str().unwrap().parse().unwrap();
    fixture.sandbox.faults().make_unreadable(unreadable);
    let found = fixture.compare().await;
    assert_eq!(found.counts.unreadable, 1, "{found:?}");
    assert_eq!((found.counts.differences(), found.exit_code()), (0, 3));
    assert_eq!(found.one.objects, 24);
}
