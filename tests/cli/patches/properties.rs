//! New types, names and settings of properties.

use std::time::Duration;

use serde_json::{Value, json};
use support::program::{Exit, Moment, World};

use super::{
    BATCH, VERBS, defined, id, patch_after, patched, property, put, refused, values, world, write,
};

fn seed(state: &str, year: &str, bin: u32) -> Value {
    let sown = format!("2024-03-0{}T08:00:00.000Z", bin % 10);
    json!({"properties": {"state": state, "year": year, "bin": bin, "sown": sown}, "vector": [1, bin]})
}

fn list(types: [&str; 4]) -> Value {
    let names = ["state", "year", "bin", "sown"].into_iter().zip(types);
    json!({"properties": Vec::from_iter(names.map(|(name, kind)| property(name, kind)))})
}

fn seeds_of(years: [&str; 3]) -> World {
    let objects = json!([
        seed("dry", years[0], 41),
        seed("not dry", years[1], 42),
        seed("half dry", years[2], 43)
    ]);
    world(list(["text", "text", "int", "text"]), objects)
}

fn seeds() -> World {
    seeds_of(["2021", "2022", "2023"])
}

fn year_and_drawer() -> Value {
    json!({"properties": {"year": {"dataType": ["int"]}, "bin": {"name": "drawer"}}})
}

#[test]
#[ignore = "thorough"]
fn values_get_their_new_types_from_a_list_and_by_name() {
    let world = seeds();
    let by_name = json!({"properties": {"year": {"dataType": ["int"]}, "bin": {"dataType": ["text"]}, "sown": {"dataType": ["date"]}}});
    for patch in [list(["text", "int", "text", "date"]), by_name] {
        for verb in VERBS {
            for transport in ["rest", "grpc"] {
                patched(
                    &world,
                    &format!("{verb} --verify --transport {transport}"),
                    &patch,
                )
                .succeeds();
                assert_eq!(values(&world, "New", "year"), json!([2021, 2022, 2023]));
                assert_eq!(values(&world, "New", "bin"), json!(["41", "42", "43"]));
                assert_eq!(values(&world, "New", "sown")[0], "2024-03-01T08:00:00Z");
            }
        }
    }
    assert_eq!(defined(&world, "bin")["indexSearchable"], true);
}

#[test]
#[ignore = "thorough"]
fn a_patch_by_name_renames_drops_adds_and_keeps_the_rest() {
    let world = seeds();
    let patch = json!({"properties": {
        "state": {"tokenization": "field"}, "bin": {"name": "drawer"}, "sown": null, "note": {"dataType": ["text"]},
    }});
    for verb in VERBS {
        let plan = patched(&world, &format!("{verb} --dry-run --json"), &patch).succeeds();
        plan.assert_has(r#""dropped":"property `sown` is left out""#);
        plan.assert_has("`bin` is renamed to `drawer`");
        patched(&world, &format!("{verb} --verify"), &patch)
            .succeeds()
            .assert_has("`sown` is left out");
        assert_eq!(
            world.store().dump("New")[0].properties,
            r#"{"drawer":41,"state":"dry","year":"2021"}"#
        );
        assert_eq!(values(&world, "New", "drawer"), json!([41, 42, 43]));
        assert_eq!(defined(&world, "state")["tokenization"], "field");
        assert_eq!(defined(&world, "note")["dataType"], json!(["text"]));
        assert_eq!(
            [defined(&world, "sown"), defined(&world, "bin")],
            [Value::Null, Value::Null]
        );

        // A selection speaks of the source.
        let words = format!("{verb} --verify --property bin --where bin>41");
        patched(&world, &words, &patch).succeeds();
        assert_eq!(world.store().dump("New")[0].properties, r#"{"drawer":42}"#);

        let swap = json!({"properties": {"state": {"name": "bin"}, "bin": {"name": "state"}}});
        patched(&world, &format!("{verb} --verify"), &swap).succeeds();
        assert_eq!(values(&world, "New", "state"), json!([41, 42, 43]));
    }
}

#[test]
#[ignore = "thorough"]
fn nested_properties_and_references_change_by_name_too() {
    let mut place = property("places", "object[]");
    place["nestedProperties"] = json!([
        property("row", "text"),
        property("bed", "text"),
        property("old", "text")
    ]);
    let next = json!([{"beacon": format!("weaviate://localhost/Old/{}", id(1))}]);
    let world = world(
        json!({"properties": [place, property("next", "Old")]}),
        json!([{"properties": {"places": [{"row": "7", "bed": "a", "old": "x"}], "next": next}}]),
    );
    let nested = json!({"row": {"dataType": ["int"]}, "bed": {"name": "plot"}, "old": null});
    let patch =
        json!({"properties": {"places": {"nestedProperties": nested}, "next": {"name": "after"}}});
    for verb in VERBS {
        patched(&world, &format!("{verb} --verify"), &patch).succeeds();
        assert_eq!(
            values(&world, "New", "places"),
            json!([[{"plot": "a", "row": 7}]])
        );
        let beacon = format!("weaviate://localhost/New/{}", id(1));
        assert_eq!(values(&world, "New", "after")[0][0]["beacon"], beacon);
    }
    for verb in &VERBS[..2] {
        let patch = json!({"properties": {"next": {"dataType": ["text"]}}});
        refused(
            &world,
            verb,
            &patch,
            Exit::Incompatible,
            "a reference is not a value",
        );
    }
}

#[test]
#[ignore = "thorough"]
fn a_value_that_does_not_fit_costs_its_object_and_is_named() {
    let world = seeds_of(["2021", "n/a", "2023"]);
    for verb in VERBS {
        let ended = patched(&world, &format!("{verb} --dry-run"), &year_and_drawer()).succeeds();
        ended.assert_has("objects will be rejected");
        let ended = patched(&world, &format!("{verb} --verify"), &year_and_drawer())
            .exits(Exit::Incomplete);
        ended.assert_has(&format!(
            "{}: property `year` cannot become int: `n/a` is not a number",
            id(2)
        ));
        ended.assert_has("correct the values, or give the property a type");
        assert_eq!(values(&world, "New", "year"), json!([2021, 2023]));
        let patch = json!({"properties": {"state": {"dataType": ["int"]}}});
        refused(
            &world,
            verb,
            &patch,
            Exit::Incompatible,
            "`dry` is not a number",
        );
    }
}

#[test]
#[ignore = "thorough"]
fn a_day_becomes_a_date_only_with_the_flag_that_the_error_names() {
    let world = seeds_of(["2021-01-02"; 3]);
    let patch = json!({"properties": {"year": {"dataType": ["date"]}}});
    for verb in VERBS {
        refused(
            &world,
            verb,
            &patch,
            Exit::Incompatible,
            "pass --coerce-dates",
        );
        patched(&world, &format!("{verb} --coerce-dates --verify"), &patch).succeeds();
        assert_eq!(values(&world, "New", "year")[2], "2021-01-02T00:00:00Z");
    }
}

#[test]
#[ignore = "thorough"]
fn a_list_that_omits_properties_is_refused_with_a_patch_that_works() {
    let world = seeds();
    let patch =
        json!({"properties": [{"name": "state", "dataType": ["text"], "tokenization": "field"}]});
    for verb in VERBS {
        let ended = refused(
            &world,
            verb,
            &patch,
            Exit::Incompatible,
            "a list in a patch replaces the whole list",
        );
        patched(
            &world,
            &format!("{verb} --verify"),
            &patch_after(&ended, "by name: "),
        )
        .succeeds();
        assert_eq!(
            values(&world, "New", "year"),
            json!(["2021", "2022", "2023"])
        );
        assert_eq!(defined(&world, "state")["tokenization"], "field");
    }
}

#[test]
#[ignore = "thorough"]
fn a_list_with_a_new_name_is_refused_with_the_patch_that_renames() {
    let world = seeds();
    let mut patch = list(["text", "text", "int", "text"]);
    patch["properties"][2]["name"] = json!("drawer");
    for verb in VERBS {
        let ended = refused(&world, verb, &patch, Exit::Incompatible, "renames `bin`");
        patched(
            &world,
            &format!("{verb} --verify"),
            &patch_after(&ended, "by name: "),
        )
        .succeeds();
        assert_eq!(values(&world, "New", "drawer"), json!([41, 42, 43]));
    }
}

#[test]
#[ignore = "thorough"]
fn a_list_may_omit_a_property_without_values() {
    let schema = json!({"properties": [property("used", "text"), property("unused", "text")]});
    let world = world(schema, json!([{"properties": {"used": "a"}}]));
    for verb in VERBS {
        patched(
            &world,
            verb,
            &json!({"properties": [property("used", "text")]}),
        )
        .succeeds();
        assert_eq!(defined(&world, "unused"), Value::Null);
    }
}

#[test]
#[ignore = "thorough"]
fn the_saved_definition_of_the_source_is_a_patch() {
    let world = seeds();
    let mut saved: Value =
        serde_json::from_str(&world.run("col show Old").succeeds().stdout).unwrap();
    saved["properties"][0]["tokenization"] = json!("field");
    for verb in VERBS {
        patched(&world, &format!("{verb} --verify"), &saved).succeeds();
        assert_eq!(defined(&world, "state")["tokenization"], "field");
        assert_eq!(world.store().dump("New"), world.store().dump("Old"));
        refused(
            &world,
            verb,
            &json!({"class": "Third"}),
            Exit::Usage,
            "remove `class`",
        );
    }
}

#[test]
#[ignore = "thorough"]
fn mistakes_in_a_patch_are_refused_before_any_write() {
    let world = seeds();
    for (properties, said) in [
        (
            json!({"stat": {"tokenization": "field"}}),
            "did you mean `state`?",
        ),
        (json!({"stat": null}), "did you mean `state`?"),
        (
            json!({"state": {"tokenisation": "field"}}),
            "did you mean `tokenization`?",
        ),
        (
            json!({"state": {"tokenization": "feild"}}),
            "did you mean `field`?",
        ),
        (
            json!({"year": {"dataType": ["integer"]}}),
            "did you mean `int`?",
        ),
        (json!({"bin": "drawer"}), "is not an object"),
        (
            json!({"bin": {"name": "year"}}),
            "two properties are called `year`",
        ),
        (json!({"bin": {"name": "id"}}), "not a valid name"),
        (
            json!({"bin": {"tokenization": "field"}}),
            "cannot have `tokenization`",
        ),
        (
            json!({"bin": {"dataType": ["object"]}}),
            "no nested properties",
        ),
    ] {
        for verb in &VERBS[..2] {
            refused(
                &world,
                verb,
                &json!({"properties": properties}),
                Exit::Usage,
                said,
            );
        }
    }
}

#[test]
#[ignore = "thorough"]
fn mistakes_beside_the_properties_are_refused_before_any_write() {
    let world = seeds();
    for (patch, said) in [
        (
            json!({"sown": null}),
            r#"use the patch {"properties":{"sown":null}}"#,
        ),
        (
            json!({"vectorIndexConfig": {"distance": "cosin"}}),
            "choose one of cosine",
        ),
        (json!({"propertys": {"sown": null}}), "`properties`"),
        (json!({"vectorIndexType": "flatt"}), "did you mean `flat`?"),
        (
            json!({"vectorConfig": {"other": {}}}),
            "gives it no `vectorizer`",
        ),
    ] {
        refused(&world, VERBS[0], &patch, Exit::Usage, said);
    }
}

#[test]
fn a_new_property_with_almost_the_name_of_an_old_one_gets_a_warning() {
    let world = seeds();
    for verb in &VERBS[..2] {
        let patch =
            json!({"properties": {"yaer": {"dataType": ["int"]}, "note": {"dataType": ["text"]}}});
        let ended = patched(&world, verb, &patch).succeeds();
        ended.assert_has("adds an empty property `yaer` and leaves `year` as it is");
        assert!(!ended.stderr.contains("`note`"), "{ended:#?}");
    }
}

#[test]
#[ignore = "thorough"]
fn references_that_a_merge_does_not_write_are_no_difference() {
    let next = json!([{"beacon": format!("weaviate://localhost/Old/{}", id(1))}]);
    let world = world(
        json!({"properties": [property("title", "text"), property("next", "Old")]}),
        json!([{"properties": {"title": "one", "next": next}}]),
    );
    world.run(VERBS[0]).succeeds();
    write(&world, "patch.json", &json!({"properties": {"next": null}}));
    for verb in &VERBS[..2] {
        let flags = "--schema-patch patch.json --merge --force-schema --force --verify";
        world.run(&format!("{verb} {flags}")).succeeds();
        assert!(values(&world, "New", "next")[0].is_array());
    }
}

#[test]
#[ignore = "thorough"]
fn a_resumed_job_converts_as_it_began() {
    let world = seeds();
    for verb in VERBS {
        patched(&world, &format!("{verb} --dry-run"), &year_and_drawer()).succeeds();
        let words = format!("{verb} --schema-patch patch.json --batch-size 1 --workers 1 --verify");
        assert!(
            world
                .run_killed(&words, 2, BATCH, Moment::After)
                .signal
                .is_some()
        );
        write(
            &world,
            "patch.json",
            &json!({"properties": {"bin": {"name": "box"}}}),
        );
        world
            .run(&format!("{words} --resume"))
            .exits(Exit::Mismatch);
        world
            .run(&format!("jobs resume {}", world.unfinished().unwrap()))
            .succeeds();
        assert_eq!(values(&world, "New", "drawer"), json!([41, 42, 43]));
        assert_eq!(values(&world, "New", "year"), json!([2021, 2022, 2023]));
    }
}

fn numbered(number: u128, mut object: Value) -> Value {
    object["id"] = json!(id(number).to_string());
    object
}

#[test]
#[ignore = "thorough"]
fn a_merge_with_the_same_patch_brings_an_object_that_was_corrected() {
    let world = seeds_of(["2021", "n/a", "2023"]);
    patched(&world, VERBS[0], &year_and_drawer()).exits(Exit::Incomplete);
    put(world.sandbox.addr(), numbered(2, seed("wet", "2022", 42)));
    world.run("col backup Old -o later").succeeds();
    for verb in [VERBS[0], &VERBS[1].replace("out", "later")] {
        world
            .run(&format!(
                "{verb} --schema-patch patch.json --merge --force --verify"
            ))
            .succeeds();
        assert_eq!(values(&world, "New", "year"), json!([2021, 2022, 2023]));
        assert_eq!(values(&world, "New", "drawer"), json!([41, 42, 43]));
        world.store().put("New", "", id(2), None);
    }
}

#[test]
#[ignore = "thorough"]
fn a_live_migration_converts_late_writes_and_keeps_its_alias_if_one_does_not_fit() {
    for (year, code, aliased) in [
        ("1999", Exit::Done, "New"),
        ("soon", Exit::Incomplete, "Old"),
    ] {
        let world = seeds();
        world.store().add_alias("Live", "Old");
        let store = world.store().clone();
        let address = world.sandbox.addr();
        write(&world, "patch.json", &year_and_drawer());
        let words = "col copy Old New --schema-patch patch.json --block-writes --switch-alias Live --drain 1ms --verify";
        let running = world.start_held(words, 1, BATCH);
        store.advance_clock(Duration::from_mins(10));
        put(address, numbered(1, seed("wet", year, 45)));
        put(address, numbered(4, seed("new", "2024", 44)));
        world.sandbox.faults().release();
        let ended = running.wait().exits(code);
        assert_eq!(world.store().aliases()["Live"], aliased);
        if code == Exit::Done {
            assert_eq!(
                values(&world, "New", "year"),
                json!([1999, 2022, 2023, 2024])
            );
            assert_eq!(values(&world, "New", "drawer"), json!([45, 42, 43, 44]));
        } else {
            ended.assert_has("`soon` is not a number");
        }
    }
}

#[test]
#[ignore = "thorough"]
fn every_sync_converts_and_tries_a_rejected_object_again() {
    let world = seeds();
    write(&world, "patch.json", &year_and_drawer());
    let sync = |code| {
        world
            .run("col copy Old New --sync --verify --schema-patch patch.json")
            .exits(code)
    };
    sync(Exit::Done);
    put(world.sandbox.addr(), numbered(2, seed("wet", "soon", 45)));
    sync(Exit::Incomplete).assert_has("`soon` is not a number");
    put(world.sandbox.addr(), numbered(2, seed("wet", "1999", 45)));
    sync(Exit::Done);
    assert_eq!(values(&world, "New", "year"), json!([2021, 1999, 2023]));
    assert_eq!(values(&world, "New", "drawer"), json!([41, 45, 43]));
    let before = world.sandbox.count(BATCH.0, BATCH.1);
    sync(Exit::Done);
    assert_eq!(world.sandbox.count(BATCH.0, BATCH.1), before);
}
