//! Files as people really have them: each is restored whole, or refused with what was found. None ends with 0 and less than
//! the file holds.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use elysiactl::sandbox::{Settings, Store};
use serde_json::Value;
use support::program::{Ended, Exit, World};

/// A file of `tests/data/inputs`, and what its restore must come to.
struct Row {
    file: &'static str,
    flags: &'static str,
    code: i32,
    /// The collection that is there afterwards, with this number of objects; none for a refusal.
    arrived: Option<(&'static str, usize)>,
    /// What the objects hold, or what the program says.
    says: &'static str,
}

const SCHEMA: &str = "--schema INPUTS/schema.json";

const fn whole(file: &'static str, flags: &'static str, says: &'static str) -> Row {
    let arrived = Some(("TryArt", 2));
    Row {
        file,
        flags,
        code: 0,
        arrived,
        says,
    }
}

const fn refused(file: &'static str, flags: &'static str, says: &'static str) -> Row {
    Row {
        file,
        flags,
        code: 14,
        arrived: None,
        says,
    }
}

const fn partial(file: &'static str, flags: &'static str, count: usize, says: &'static str) -> Row {
    let arrived = Some(("TryArt", count));
    Row {
        file,
        flags,
        code: 3,
        arrived,
        says,
    }
}

const ONE: &str = r#""title":"one""#;

const ROWS: &[Row] = &[
    refused("A01-flat.json", "", "pass --flat"),
    whole("A01-flat.json", "--flat", ONE),
    refused("A01-mixed.json", "", "such as `title`"),
    whole("A01-mixed.json", "--flat", ONE),
    refused("A01-props.json", "", "such as `props`"),
    refused(
        "A01-props.json",
        "--flat",
        "the property `props`, which the schema lacks",
    ),
    whole("A02-collections.json", "", ONE),
    whole("A02-data.json", "", ONE),
    whole("A02-documents.json", "", ONE),
    whole("A02-map.json", "", ONE),
    partial("A02-null.json", "", 0, "the document has no objects"),
    whole("A03-default.json", "", "vector: [1036831949, "),
    whole("A03-default-named.json", "", "default"),
    whole("A03-empty.json", "", ONE),
    whole("A03-named.json", "", "body"),
    whole("A03-colbert.json", "", "colbert"),
    refused("A04-array.json", "", "pass the schema with --schema"),
    whole("A04-array.json", SCHEMA, ONE),
    whole("A04-class.json", SCHEMA, ONE),
    whole("A04-lines.jsonl", SCHEMA, ONE),
    whole("A04-lines.jsonl.gz", SCHEMA, ONE),
    whole("A04-reply.json", SCHEMA, ONE),
    partial("A05-str.json", "", 1, "RFC3339"),
    partial("A05-naive.json", "", 1, "RFC3339"),
    partial("A05-dateonly.json", "", 1, "RFC3339"),
    whole("A05-str.json", "--coerce-dates", "2024-01-01T10:00:00Z"),
    whole("A05-naive.json", "--coerce-dates", "2024-01-01T10:00:00Z"),
    whole(
        "A05-dateonly.json",
        "--coerce-dates",
        "2024-01-01T00:00:00Z",
    ),
    partial("A05-nan.json", "", 1, "`NaN`, which is not valid JSON"),
    whole("A06-ver1f.json", "", ONE),
    whole("A06-ver127.json", "", ONE),
    whole("A06-ts2.json", "", ONE),
    refused("A08-a.json", "", "have tenants, such as `a`"),
    refused("A08-b.json", "", "has tenants, but no object"),
    whole("A08-b.json", "--tenant-for-all everybody", "everybody"),
    refused("A08-c2.json", "", "have tenants, such as `a`"),
    partial(
        "A08-e-space.json",
        "",
        1,
        "`a b` is not a valid tenant name",
    ),
    Row {
        file: "A08-f-hot.json",
        flags: "",
        code: 0,
        arrived: Some(("TryArt", 1)),
        says: "title",
    },
    Row {
        file: "A08-f-active.json",
        flags: "",
        code: 0,
        arrived: Some(("TryArt", 1)),
        says: "title",
    },
    whole("A08-g-aliases.json", "", ONE),
    whole("A09-uuid.json", "", ONE),
    partial("A09-doc.json", "", 1, "its id `doc-17` is not a UUID"),
    partial("A09-int.json", "", 1, "its id `17` is not a UUID"),
    whole(
        "A09-doc.json",
        "--derive-ids",
        "d79b6df7-7d1e-52d6-b60a-88ce2127228d",
    ),
    Row {
        file: "A10-gzip-of-plain.json.gz",
        flags: "",
        code: 13,
        arrived: None,
        says: "--reseal",
    },
    Row {
        file: "A10-plain-from-gz.json",
        flags: "",
        code: 13,
        arrived: None,
        says: "--reseal",
    },
    refused("A11-1.parquet", "", "--schema"),
    Row {
        file: "A11-1.parquet",
        flags: SCHEMA,
        code: 0,
        arrived: Some(("TryArt", 1)),
        says: "000000000001",
    },
    refused("A11-x.csv", SCHEMA, "its id `1` is not a UUID"),
    Row {
        file: "A11-x.csv",
        flags: "--schema INPUTS/schema.json --derive-ids",
        code: 0,
        arrived: Some(("TryArt", 1)),
        says: r#""n":1"#,
    },
    refused("A12-two.json", "--name New", "`TryArt`, `TryAuthor`"),
    refused("A12-list.json", "", "`TryArt`, `TryAuthor`"),
    whole("A12-list.json", "--name TryArt", ONE),
    Row {
        file: "A12-list.json",
        flags: "--name TryArt=New",
        code: 0,
        arrived: Some(("New", 2)),
        says: ONE,
    },
    Row {
        file: "A02-data.json",
        flags: "--name TryAt=New",
        code: 2,
        arrived: None,
        says: "no archive has collection `TryAt`",
    },
    refused("A12-list.json", "--name New", "--name <NAME>=<NEW>"),
    partial("A13-count5.json", "", 2, "says that it has 5"),
    Row {
        file: "A13-trailing.json",
        flags: "",
        code: 13,
        arrived: None,
        says: "byte 430",
    },
    whole("B01-1-lower.json", "", ONE),
    whole(
        "B01-2-Title.json",
        "--verify",
        "property `Title` has the name `title`",
    ),
    whole("B01-3-string.json", "", "tokenization `whitespace`"),
    whole("B01-3-string-word.json", "", "tokenization `whitespace`"),
    whole("B01-4-inv-false.json", "", "indexInverted"),
    whole("B01-5-tok-int.json", "", "has no tokenization"),
    whole("B01-7-stringarr.json", "", "text[]"),
    Row {
        file: "B01-8-all.json",
        flags: "--verify",
        code: 0,
        arrived: Some(("TryDocument", 2)),
        says: "http://a",
    },
    refused(
        "B06-nested-undecl.json",
        "",
        "the property `meta.id`, which the schema lacks",
    ),
];

/// The folder with the small files of other programs.
pub fn inputs() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/data/inputs")
}

fn empty() -> World {
    World::over(Settings::default(), Store::new())
}

fn judge(row: &Row, world: &World, ended: &Ended) -> Result<(), String> {
    let there = world.store().collections();
    let dump: Vec<String> = there
        .iter()
        .map(|name| format!("{:?}", world.store().dump(name)))
        .collect();
    let expected: Vec<&str> = row.arrived.iter().map(|(name, _)| *name).collect();
    let counts: Vec<usize> = there.iter().map(|name| world.store().count(name)).collect();
    let said = [
        &ended.stdout,
        &ended.stderr,
        &dump.concat().replace('\\', ""),
    ]
    .map(|text| text.contains(row.says));
    let is_right = ended.code == Some(row.code)
        && there == expected
        && row.arrived.is_none_or(|(_, count)| counts == [count])
        && said.contains(&true);
    if is_right {
        Ok(())
    } else {
        Err(format!(
            "{} {}: {:?} {there:?} {counts:?}\n{}{}",
            row.file,
            row.flags,
            ended.code,
            ended.stderr,
            dump.concat()
        ))
    }
}

#[test]
#[ignore = "thorough"]
fn every_shape_that_people_have_is_restored_whole_or_refused_by_name() {
    let folder = inputs();
    let mut wrong = Vec::new();
    for row in ROWS {
        let world = empty();
        let flags = row.flags.replace("INPUTS", &folder.display().to_string());
        let words = format!(
            "col restore {}/{} --no-input {flags}",
            folder.display(),
            row.file
        );
        wrong.extend(judge(row, &world, &world.run(&words)).err());
    }
    assert!(
        wrong.is_empty(),
        "{} of {}:\n{}",
        wrong.len(),
        ROWS.len(),
        wrong.join("\n")
    );
}

/// The bits of the numbers of a vector.
fn bits(vector: &Value) -> Vec<u32> {
    let numbers = vector.as_array().into_iter().flatten();
    let number = |number: &Value| (number.as_f64().unwrap() as f32).to_bits();
    numbers.map(number).collect()
}

/// The server's own export has neither definitions nor states of tenants.
#[test]
#[ignore = "thorough"]
fn an_export_of_the_server_is_restored_as_the_server_listed_it() {
    let inputs = inputs();
    let export = inputs.join("../export-1.40");
    let world = empty();
    let words = format!("col restore {}/nightly", export.display());
    let ended = world.run(&words).exits(Exit::Incompatible);
    assert!(ended.stderr.contains("--schema <FILE>"), "{}", ended.stderr);

    let schema = format!("--schema {}/definitions.json", export.display());
    world.run(&format!("{words} {schema}")).succeeds();

    let mut there = BTreeMap::new();
    for name in world.store().collections() {
        for object in world.store().dump(&name) {
            let properties: Value = serde_json::from_str(&object.properties).unwrap();
            let key = (name.clone(), object.id.to_string(), object.tenant);
            there.insert(key, (properties, object.vector, object.vectors));
        }
    }
    // Six objects are in tenants that were inactive, which the list lacks.
    assert_eq!(there.len(), 106);

    let truth = std::fs::read_to_string(export.join("objects.jsonl")).unwrap();
    let mut compared = 0;
    for line in truth.lines() {
        let object: Value = serde_json::from_str(line).unwrap();
        let Some(id) = object["id"].as_str() else {
            continue;
        };
        let rows = |vector: &Value| -> Vec<Vec<u32>> {
            if vector.get(0).is_some_and(Value::is_array) {
                vector.as_array().unwrap().iter().map(bits).collect()
            } else {
                vec![bits(vector)]
            }
        };
        let named = object["vectors"].as_object().into_iter().flatten();
        let named: BTreeMap<_, _> = named
            .map(|(name, vector)| (name.clone(), rows(vector)))
            .collect();
        let expected = (object["properties"].clone(), bits(&object["vector"]), named);
        let is_there = there.iter().any(|((class, found, _), held)| {
            object["class"] == class.as_str() && found.as_str() == id && *held == expected
        });
        assert!(is_there, "{line}");
        compared += 1;
    }
    assert_eq!(compared, 100);
}

#[test]
fn definitions_are_created_in_any_shape_and_with_all_settings() {
    let inputs = inputs();
    for (file, code, says) in [
        (
            "B04-classes1.json",
            Exit::Done,
            "collection `TryArt` is created",
        ),
        (
            "B04-name.json",
            Exit::Done,
            "collection `TryArt` is created",
        ),
        (
            "B04-distanceMetric.json",
            Exit::Done,
            "has the name `distance`",
        ),
        ("schema.json", Exit::Done, "collection `TryArt` is created"),
    ] {
        let world = empty();
        let ended = world
            .run(&format!("col create {}/{file}", inputs.display()))
            .exits(code);
        assert!(ended.stderr.contains(says), "{file}: {ended:#?}");
        assert_eq!(world.store().collections(), ["TryArt"], "{file}");
    }
}

/// Auto-schema would guess a data type for values that the collection does not define, for good.
#[test]
#[ignore = "thorough"]
fn a_merge_never_lets_the_server_guess_a_property() {
    let inputs = inputs();
    let inputs = inputs.display();
    for (file, with_force, says) in [
        ("X3-extra.json", Exit::Done, "`extra` (text)"),
        (
            "B06-nested-undecl.json",
            Exit::Incompatible,
            "`meta.id`, which the schema lacks",
        ),
    ] {
        let world = empty();
        world
            .run(&format!("col create {inputs}/schema.json"))
            .succeeds();
        let words = format!("col restore {inputs}/{file} --merge --force");
        let ended = world.run(&words).exits(Exit::Incompatible);
        assert!(ended.stderr.contains(says), "{ended:#?}");
        assert_eq!(world.store().count("TryArt"), 0);
        world
            .run(&format!("{words} --force-schema"))
            .exits(with_force);
        let definition = world.store().definition("TryArt").unwrap();
        let properties = definition["properties"].as_array().unwrap();
        let added = properties
            .iter()
            .find(|property| property["name"] == "extra");
        let expected = (with_force == Exit::Done).then(|| serde_json::json!(["text"]));
        assert_eq!(added.map(|property| property["dataType"].clone()), expected);
    }
}

#[test]
fn a_collection_whose_module_is_missing_is_restored_without_it_if_that_is_asked_for() {
    let inputs = inputs();
    let settings = Settings {
        modules: vec!["text2vec-openai".to_owned()],
        ..Settings::default()
    };
    let world = World::over(settings, Store::new());
    let words = format!("col restore {}/B02-mod.json", inputs.display());
    let ended = world.run(&words).exits(Exit::Incompatible);
    assert!(
        ended.stderr.contains("pass --vectorizer none"),
        "{ended:#?}"
    );
    assert_eq!(world.store().collections(), [""; 0]);
    let patch = inputs.join("B02-p1.json");
    world
        .run(&format!(
            "{words} --name Patched --schema-patch {}",
            patch.display()
        ))
        .succeeds();
    world.run(&format!("{words} --vectorizer none")).succeeds();
    let definition = world.store().definition("TryMod").unwrap();
    assert_eq!(definition["vectorizer"], "none");
}

#[test]
fn a_table_without_rows_or_with_numbers_that_do_not_fit_is_never_a_success() {
    for (text, code) in [
        ("", Exit::Incomplete),
        ("id,title,n\n", Exit::Incomplete),
        (
            "id,title,n\n00000000-0000-4000-8000-000000000001,a,99999999999999999999\n",
            Exit::Incompatible,
        ),
        (
            "id,title,n\n00000000-0000-4000-8000-000000000001,a,9007199254740993\n",
            Exit::Incompatible,
        ),
    ] {
        let world = empty();
        let definition = r#"{"class":"A","properties":[{"name":"title","dataType":["text"]},{"name":"n","dataType":["int"]}]}"#;
        std::fs::write(world.path().join("schema.json"), definition).unwrap();
        std::fs::write(world.path().join("a.csv"), text).unwrap();
        world
            .run("col restore ./a.csv --schema schema.json")
            .exits(code);
    }
}
