//! Tables and small text files as people save them: every value arrives, or the program says why not.

use std::sync::Arc;

use arrow_array::builder::{Int8Builder, ListBuilder};
use arrow_array::{
    ArrayRef, BinaryArray, Date32Array, FixedSizeBinaryArray, Float64Array, Int64Array, NullArray,
    RecordBatch, StringArray, TimestampMicrosecondArray,
};
use elysiactl::sandbox::{Settings, Store};
use parquet::arrow::ArrowWriter;
use parquet::basic::Compression;
use parquet::data_type::{Int96, Int96Type};
use parquet::file::properties::WriterProperties;
use parquet::file::writer::SerializedFileWriter;
use serde_json::{Value, json};
use support::program::{Ended, World};

const ID: &str = "00000000-0000-4000-8000-00000000000a";

/// A server without collections, and `t.json` with the definition of `T`.
fn world(properties: &[(&str, &str)]) -> World {
    world_with(Settings::default(), properties)
}

fn world_with(settings: Settings, properties: &[(&str, &str)]) -> World {
    let world = World::over(settings, Store::new());
    let properties = properties
        .iter()
        .map(|(name, kind)| json!({"name": name, "dataType": [kind]}));
    let definition = json!({"class": "T", "properties": properties.collect::<Vec<_>>()});
    write(&world, "t.json", definition.to_string());
    world
}

fn write(world: &World, name: &str, bytes: impl AsRef<[u8]>) {
    std::fs::write(world.path().join(name), bytes).unwrap();
}

fn restore(world: &World, name: &str, bytes: impl AsRef<[u8]>, flags: &str) -> Ended {
    write(world, name, bytes);
    world.run(format!("col restore ./{name} --schema t.json --no-input {flags}").trim())
}

/// The properties of each object in the order of the ids, with its vector as `@`.
fn arrived(world: &World) -> Vec<Value> {
    let mut objects = world.store().dump("T");
    objects.sort_by_key(|object| object.id);
    let objects = objects.into_iter().map(|object| {
        let mut value: Value = serde_json::from_str(&object.properties).unwrap();
        if !object.vector.is_empty() {
            value["@"] = object.vector.into_iter().map(f32::from_bits).collect();
        }
        value
    });
    objects.collect()
}

fn says(ended: &Ended, words: &str) {
    assert!(
        format!("{}{}", ended.stdout, ended.stderr).contains(words),
        "{words}: {ended:#?}"
    );
}

fn text_table(rows: &[Vec<String>], dialect: &csv::WriterBuilder) -> Vec<u8> {
    let mut writer = dialect.from_writer(Vec::new());
    rows.iter()
        .for_each(|row| writer.write_record(row).unwrap());
    writer.into_inner().unwrap()
}

fn parquet(columns: Vec<(&str, ArrayRef)>) -> Vec<u8> {
    let batch = RecordBatch::try_from_iter_with_nullable(
        columns.into_iter().map(|(name, it)| (name, it, true)),
    )
    .unwrap();
    let settings =
        WriterProperties::builder().set_compression(Compression::BROTLI(Default::default()));
    let mut writer =
        ArrowWriter::try_new(Vec::new(), batch.schema(), Some(settings.build())).unwrap();
    writer.write(&batch).unwrap();
    writer.into_inner().unwrap()
}

#[test]
fn a_cell_arrives_exactly_or_costs_one_object_and_names_the_cause() {
    let cases: &[(&str, &str, Result<Value, &str>)] = &[
        ("int", " +3.0 ", Ok(json!(3))),
        ("int", "9007199254740992", Ok(json!(9007199254740992_u64))),
        ("int", "9007199254740993", Err("would be rounded")),
        ("int", "1.000", Err("ambiguous")),
        ("number", ".5", Ok(json!(0.5))),
        ("number", "1.000000000000000056e-01", Ok(json!(0.1))),
        (
            "number",
            "0.12345678901234567890123",
            Err("would be rounded"),
        ),
        ("number", "3,75", Err("decimal comma")),
        ("number", "inf", Err("not a finite number")),
        ("boolean", "t", Ok(json!(true))),
        (
            "date",
            "2024-03-05 10:30:00+00",
            Ok(json!("2024-03-05T10:30:00Z")),
        ),
        ("date", "2024-03-05 10:30:00", Err("--coerce-dates")),
        ("date", "03/05/2024", Err("year, month and day")),
        ("text", " NULL ", Ok(json!(" NULL "))),
        (
            "text[]",
            r#"['a', "it's", '\xe9']"#,
            Ok(json!(["a", "it's", "é"])),
        ),
        (
            "text[]",
            r#"{a b,"c,d",1.50}"#,
            Ok(json!(["a b", "c,d", "1.50"])),
        ),
        ("number[]", "[1.  2.5\n 1.e-01]", Ok(json!([1, 2.5, 0.1]))),
        ("number[]", "[1,5 2,5]", Err("not a list")),
        ("number[]", "[1. ... 2.]", Err("lost numbers")),
    ];
    for (kind, cell, expected) in cases {
        let world = world(&[("p", kind)]);
        let rows = [["id", "p"], [ID, cell], [&ID.replace('a', "b"), ""]];
        let rows = rows.map(|row| row.map(str::to_owned).to_vec());
        let text = text_table(&rows, csv::WriterBuilder::new().delimiter(b';'));
        let ended = restore(&world, "a.csv", text, "--verify");
        match expected {
            Ok(value) => {
                ended.with(0);
                assert_eq!(arrived(&world), [json!({"p": value}), json!({})], "{cell}");
            }
            Err(cause) => {
                says(&ended, cause);
                says(&ended.with(3), "line 2, `p`: `");
                assert_eq!(arrived(&world), [json!({})], "{cell}");
            }
        }
    }
}

#[test]
fn every_column_has_a_target_or_the_file_is_refused() {
    let moss = json!({"title": "Moss"});
    let with_vector = json!({"title": "Moss", "@": [1.0, 2.0]});
    /// The object, or the exit code with some words.
    type Expected = Result<Value, (i32, &'static str)>;
    let cases: &[(&str, &str, &str, Expected)] = &[
        (
            "a.csv",
            "id,collection\n@,Summer",
            "",
            Ok(json!({"collection": "Summer"})),
        ),
        ("a.csv", "id,class\n@,Summer", "", Err((14, "`class`"))),
        ("a.csv", "\u{feff}\r\n", "", Err((3, "empty"))),
        (
            "a.csv",
            "sep=;\r;ID;TITLE\r0; @;Moss\r;;\r \r",
            "",
            Ok(moss.clone()),
        ),
        ("a.csv", "id, title\n@, \"Moss\"", "", Ok(moss.clone())),
        (
            "a.csv",
            "title\nMoss",
            "--id-column title --derive-ids",
            Ok(moss.clone()),
        ),
        (
            "a.csv",
            "title\nMoss",
            "--id-column SKU --derive-ids",
            Err((2, "its columns are `title`")),
        ),
        (
            "a.csv",
            "id,title\n@,Moss",
            "--vector-column vec",
            Err((2, "no column `vec`")),
        ),
        (
            "a.csv",
            "id,name\n@,Moss",
            "--property title",
            Err((2, "no column `title`")),
        ),
        (
            "a.csv",
            "id,name,x\n@,Moss,1",
            "--column name=title --column x=",
            Ok(moss.clone()),
        ),
        (
            "a.csv",
            "id,title\n@,Moss\n1,2,3",
            "",
            Err((3, "line 3: the row has 3 cells")),
        ),
        (
            "a.csv",
            "Plants,\nid,title\n@,Moss",
            "",
            Err((14, "(`Plants`) is not a header")),
        ),
        ("a.csv", "i\0d\0", "", Err((14, "UTF-16"))),
        ("a.jsonl", "", "", Err((14, "the file is empty"))),
        (
            "a.jsonl",
            r#"{"_id":"@","_index":"a","_source":{"title":"Moss","v":[1,2]}}"#,
            "--properties-from _source --id-column _id --vector-column v",
            Ok(with_vector.clone()),
        ),
        (
            "a.jsonl",
            r#"{"id":"@","metadata":{"title":"Moss"},"values":[1,2]}"#,
            "--properties-from metadata",
            Err((14, "`values`")),
        ),
        (
            "a.json",
            r#"{"id":{"0":"@"},"title":{"0":"Moss"},"vector":{"0":[1,2]}}"#,
            "",
            Ok(with_vector.clone()),
        ),
        (
            "a.json",
            r#"{"ids":["@"],"embeddings":[[1,2]],"metadatas":[{"title":"Moss"}],"uris":null,"included":["a","b"]}"#,
            "",
            Ok(with_vector),
        ),
    ];
    for (name, text, flags, expected) in cases {
        let world = world(&[("title", "text"), ("collection", "text")]);
        let ended = restore(&world, name, text.replace('@', ID), flags);
        match expected {
            Ok(object) => assert_eq!(
                (ended.with(0).code, arrived(&world)),
                (Some(0), vec![object.clone()]),
                "{text}"
            ),
            Err((code, words)) => {
                says(&ended.with(*code), words);
                assert_eq!(world.store().collections().is_empty(), *code != 3, "{text}");
            }
        }
    }
}

#[test]
fn the_plan_shows_what_becomes_of_each_column() {
    let world = world(&[("n", "int")]);
    let text = format!(",id,n,vector\n0,{ID},1,[1 2 3]");
    let ended = restore(&world, "a.csv", text, "--dry-run").with(0);
    says(&ended, "`n` (text) -> property `n` (int)");
    says(&ended, "`vector` (text) -> vector, 3 dimensions");
    says(&ended, "left out: it numbers the rows");
}

#[test]
fn parquet_values_become_what_the_definition_declares() {
    let uuid = uuid::Uuid::parse_str(ID).unwrap();
    let uuids =
        || Arc::new(FixedSizeBinaryArray::try_from_iter([uuid.as_bytes()].into_iter()).unwrap());
    let bytes = |bytes: &[u8]| Arc::new(BinaryArray::from(vec![bytes]));
    let mut small = ListBuilder::new(Int8Builder::new());
    small.append_value([Some(1), Some(-128)]);
    let cases: Vec<(&str, ArrayRef, &str, Value)> = vec![
        ("text", bytes(b"Moss"), "", json!({"p": "Moss"})),
        ("blob", bytes(b"Moss"), "", json!({"p": "TW9zcw=="})),
        ("text", uuids(), "", json!({"p": ID})),
        (
            "text",
            Arc::new(Date32Array::from(vec![1])),
            "",
            json!({"p": "1970-01-02"}),
        ),
        (
            "date",
            Arc::new(TimestampMicrosecondArray::from(vec![
                253_402_214_400_000_000,
            ])),
            "",
            json!({"p": "9999-12-31T00:00:00Z"}),
        ),
        ("text", Arc::new(NullArray::new(1)), "", json!({})),
        (
            "text",
            Arc::new(small.finish()),
            "--column p=vector",
            json!({"@": [1.0, -128.0]}),
        ),
        (
            "text",
            bytes(&0.5_f64.to_le_bytes()),
            "--column p=vector --vector-type f64",
            json!({"@": [0.5]}),
        ),
        (
            "text",
            bytes(&[0, 0xbe, 0, 0x3c]),
            "--column p=vector --vector-type f16",
            json!({"@": [-1.5, 1.0]}),
        ),
    ];
    for (kind, column, flags, expected) in cases {
        let world = world(&[("p", kind)]);
        restore(
            &world,
            "a.parquet",
            parquet(vec![("ID", uuids()), ("p", column)]),
            flags,
        )
        .with(0);
        assert_eq!(arrived(&world), [expected]);
    }
    let world = world(&[("p", "number")]);
    let file = parquet(vec![(
        "p",
        Arc::new(Float64Array::from(vec![1.5, f64::INFINITY])),
    )]);
    says(
        &restore(&world, "a.parquet", file, "--derive-ids").with(3),
        "row 2, `p`: `Infinity`",
    );
    assert_eq!(arrived(&world), [json!({"p": 1.5})]);
}

#[test]
fn an_int96_time_keeps_its_year_and_its_nanoseconds() {
    let schema = parquet::schema::parser::parse_message_type("message m { required int96 p; }");
    let mut file =
        SerializedFileWriter::new(Vec::new(), Arc::new(schema.unwrap()), Default::default())
            .unwrap();
    let mut group = file.next_row_group().unwrap();
    let mut column = group.next_column().unwrap().unwrap();
    // Nanoseconds of the day, and the Julian day.
    let time = Int96::from(vec![1_234, 0, 5_373_484]);
    column
        .typed::<Int96Type>()
        .write_batch(&[time], None, None)
        .unwrap();
    column.close().unwrap();
    group.close().unwrap();
    let world = world(&[("p", "date")]);
    restore(
        &world,
        "a.parquet",
        file.into_inner().unwrap(),
        "--derive-ids",
    )
    .with(0);
    assert_eq!(
        arrived(&world),
        [json!({"p": "9999-12-31T00:00:00.000001234Z"})]
    );
}

/// All tables are in one folder, and so in one job.
#[test]
fn a_random_table_arrives_with_every_value_in_each_dialect() {
    for seed in 0..3 {
        let mut rng = fastrand::Rng::with_seed(seed);
        let world = world(&[("title", "text"), ("n", "int"), ("x", "number")]);
        std::fs::create_dir(world.path().join("all")).unwrap();
        let mut expected = Vec::new();
        for dialect in 0..20 {
            let letters: Vec<char> = "a1 ,;|\t\r\n\"'\\[{é語😀".chars().collect();
            let rows: Vec<Value> = (0..20).map(|_| {
                let title: String = (0..rng.usize(1..9)).map(|_| letters[rng.usize(..letters.len())]).collect();
                json!({"title": title, "n": rng.i64(-(1 << 53)..1 << 53), "x": (rng.f64() + 0.1) / 3.0})
            }).collect();
            let ids: Vec<String> = (0..20)
                .map(|at| uuid::Uuid::from_u128(dialect as u128 * 20 + at + 1).to_string())
                .collect();
            let (extension, bytes) = match dialect {
                18 => {
                    let line = |(id, row): (&String, &Value)| {
                        format!("{}\r\n", json!({"id": id, "properties": row}))
                    };
                    (
                        "jsonl",
                        ids.iter()
                            .zip(&rows)
                            .map(line)
                            .collect::<String>()
                            .into_bytes(),
                    )
                }
                19 => (
                    "parquet",
                    parquet(vec![
                        ("id", Arc::new(StringArray::from(ids))),
                        (
                            "title",
                            Arc::new(StringArray::from_iter(
                                rows.iter().map(|it| it["title"].as_str()),
                            )),
                        ),
                        (
                            "n",
                            Arc::new(Int64Array::from_iter(
                                rows.iter().map(|it| it["n"].as_i64()),
                            )),
                        ),
                        (
                            "x",
                            Arc::new(Float64Array::from_iter(
                                rows.iter().map(|it| it["x"].as_f64()),
                            )),
                        ),
                    ]),
                ),
                _ => {
                    let mut cells = vec![["title", "id", "n", "x"].map(str::to_owned).to_vec()];
                    cells.extend(ids.into_iter().zip(&rows).map(|(id, row)| {
                        vec![
                            row["title"].as_str().unwrap().to_owned(),
                            id,
                            row["n"].to_string(),
                            row["x"].to_string(),
                        ]
                    }));
                    let ends = [
                        csv::Terminator::CRLF,
                        csv::Terminator::Any(b'\n'),
                        csv::Terminator::Any(b'\r'),
                    ];
                    let quotes = [csv::QuoteStyle::Necessary, csv::QuoteStyle::Always];
                    let mut writer = csv::WriterBuilder::new();
                    writer
                        .delimiter(b",;\t"[dialect % 3])
                        .terminator(ends[dialect / 3 % 3])
                        .quote_style(quotes[dialect / 9]);
                    ("csv", text_table(&cells, &writer))
                }
            };
            write(&world, &format!("all/{dialect}.{extension}"), bytes);
            expected.extend(rows);
        }
        world.run("col restore ./all --schema t.json").with(0);
        assert_eq!(arrived(&world), expected, "seed {seed}");
    }
}

#[test]
fn a_file_beyond_a_limit_is_refused_in_few_words() {
    let names: Vec<String> = (0..10_001).map(|number| format!("c{number}")).collect();
    for (name, text, words) in [
        ("a.csv", names.join(","), "more than 10000 columns"),
        (
            "a.csv",
            format!("id,{}\n{ID},1", "a".repeat(100_000)),
            "longer than 1000 bytes",
        ),
        (
            "a.json",
            format!("[{}", " ".repeat(17 << 20)),
            "MiB of blanks",
        ),
    ] {
        let ended = restore(&world(&[]), name, text, "").with(14);
        says(&ended, words);
        assert!(ended.stderr.len() < 1_000);
    }
}

#[test]
fn small_text_files_are_read_as_editors_save_them() {
    let saved: [fn(&str) -> Vec<u8>; 3] = [
        |text| format!("\u{feff}{}", text.replace('\n', "\r\n")).into_bytes(),
        |text| text.replace('\n', "\r").into_bytes(),
        |text| {
            format!("\u{feff}{text}")
                .encode_utf16()
                .flat_map(u16::to_le_bytes)
                .collect()
        },
    ];
    for save in saved {
        let settings = Settings {
            api_key: Some("sample-key".to_owned()),
            ..Settings::default()
        };
        let world = world_with(settings, &[("title", "text"), ("n", "int")]);
        write(
            &world,
            "t.json",
            save(&std::fs::read_to_string(world.at("t.json")).unwrap()),
        );
        write(&world, "patch.json", save("{\n\"description\": \"new\"}\n"));
        write(&world, "ids", save(&format!("{ID}\n\n# no more\n")));
        write(&world, "key", save("# of today\nsample-key\n\n"));
        write(
            &world,
            "env",
            save("ELYSIACTL_PROPERTY=title # only this\nELYSIACTL_IDS=\"@ids\" # one\n"),
        );
        let text = format!("id,title,n\n{ID},Moss,1\n{},Fern,2", ID.replace('a', "b"));
        restore(
            &world,
            "a.csv",
            text,
            "--env-file env --schema-patch patch.json --api-key-file key",
        )
        .with(0);
        assert_eq!(arrived(&world), [json!({"title": "Moss"})]);
    }
}

#[test]
fn all_collections_of_a_file_are_created_although_they_refer_to_each_other() {
    let class = |name: &str, other: &str| json!({"class": name, "properties": [{"name": "to", "dataType": [other], "cardinality": "many"}]});
    let world = world(&[("title", "Text")]);
    write(
        &world,
        "both.json",
        json!({"classes": [class("A", "B"), class("B", "A")]}).to_string(),
    );
    says(
        &world.run("col create t.json").with(14),
        "did you mean `text`?",
    );
    world.run("col create both.json --name A").with(14);
    assert!(world.store().collections().is_empty());
    world.run("col create both.json").with(0);
    for (name, other) in [("A", "B"), ("B", "A")] {
        assert_eq!(
            world.store().definition(name).unwrap()["properties"][0]["dataType"],
            json!([other])
        );
    }
}

#[test]
fn an_export_that_failed_or_lacks_a_node_is_no_success() {
    let done = json!({"T": {"s1": {"status": "SKIPPED", "skipReason": "no data"}}});
    for (status, shards, words) in [
        ("FAILED", json!(["s1"]), "status `FAILED`"),
        ("STARTED", json!(["s1", "s2"]), "`s2` of node `n`"),
    ] {
        let world = world(&[]);
        std::fs::create_dir(world.path().join("export")).unwrap();
        let metadata = json!({"status": status, "classes": ["T"], "nodeAssignments": {"n": {"T": shards}}, "shardStatus": done});
        write(&world, "export/export_metadata.json", metadata.to_string());
        says(
            &world.run("col restore ./export --schema t.json").with(3),
            words,
        );
    }
}

#[test]
fn a_copy_that_would_need_a_tenant_creates_nothing() {
    let world = world(&[]);
    restore(&world, "a.csv", format!("id\n{ID}"), "").with(0);
    write(
        &world,
        "patch.json",
        r#"{"multiTenancyConfig":{"enabled":true}}"#,
    );
    world
        .run("col copy T Shops --schema-patch patch.json")
        .with(14);
    assert_eq!(world.store().collections(), ["T"]);
}
