//! Tables and small text files as people save them: every value arrives, or the program says why not.

use std::sync::Arc;

use arrow_array::builder::{Int8Builder, ListBuilder, StringBuilder};
use arrow_array::types::{Float32Type, Int64Type};
use arrow_array::{
    ArrayRef, BinaryArray, BooleanArray, Date32Array, FixedSizeBinaryArray, Float64Array,
    Int64Array, ListArray, NullArray, RecordBatch, StringArray, TimestampMicrosecondArray,
};
use elysiactl::sandbox::{Settings, Store};
use parquet::arrow::ArrowWriter;
use parquet::basic::Compression;
use parquet::data_type::{Int96, Int96Type};
use parquet::file::properties::WriterProperties;
use parquet::file::writer::SerializedFileWriter;
use serde_json::{Value, json};
use support::program::{Ended, Exit, World};

pub const ID: &str = "00000000-0000-4000-8000-00000000000a";

/// A server without collections, and `t.json` with the definition of `T`.
pub fn world(properties: &[(&str, &str)]) -> World {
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

pub fn write(world: &World, name: &str, bytes: impl AsRef<[u8]>) {
    std::fs::write(world.path().join(name), bytes).unwrap();
}

pub fn restore(world: &World, name: &str, bytes: impl AsRef<[u8]>, flags: &str) -> Ended {
    write(world, name, bytes);
    world.run(format!("col restore ./{name} --schema t.json --no-input {flags}").trim())
}

/// The properties of each object in the order of the ids, with its vector as `@`.
pub fn arrived(world: &World) -> Vec<Value> {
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

fn text_table(rows: &[Vec<String>], dialect: &csv::WriterBuilder) -> Vec<u8> {
    let mut writer = dialect.from_writer(Vec::new());
    rows.iter()
        .for_each(|row| writer.write_record(row).unwrap());
    writer.into_inner().unwrap()
}

pub fn parquet(columns: Vec<(&str, ArrayRef)>) -> Vec<u8> {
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
#[ignore = "thorough"]
fn a_cell_arrives_exactly_or_costs_one_object_and_names_the_cause() {
    let cases: &[(&str, &str, Result<Value, &str>)] = &[
        ("int", " +3.0 ", Ok(json!(3))),
        ("int", "9007199254740992", Ok(json!(9007199254740992_u64))),
        ("int", "9007199254740993", Err("would be rounded")),
        ("int", "1.000", Err("ambiguous")),
        ("int", "\u{2212}3", Ok(json!(-3))),
        ("int", "(3)", Err("without units or brackets")),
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
        ("text[]", "{',it's}", Ok(json!(["'", "it's"]))),
        ("text[]", "{'a, b'}", Err("a set of Python")),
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
                ended.succeeds();
                assert_eq!(arrived(&world), [json!({"p": value}), json!({})], "{cell}");
            }
            Err(cause) => {
                ended.assert_has(cause);
                ended.exits(Exit::Incomplete).assert_has("line 2, `p`: `");
                assert_eq!(arrived(&world), [json!({})], "{cell}");
            }
        }
    }
}

#[test]
#[ignore = "thorough"]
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
        (
            "a.csv",
            "# From: shop\n# Day: 5\n#\nid;title\n@;Moss",
            "",
            Err((14, "above line 4")),
        ),
        (
            "a.csv",
            "Keys,Texts\nid,title\n@,Moss",
            "",
            Err((14, "above line 2")),
        ),
        (
            "a.tsv",
            "```tsv\nid\ttitle\n@\tMoss\n```",
            "",
            Err((14, "above line 2")),
        ),
        (
            "a.csv",
            "By,me\n\nTitle,collection\nMoss,a",
            "--derive-ids",
            Err((14, "above line 3")),
        ),
        (
            "a.csv",
            "title\nid",
            "--derive-ids",
            Ok(json!({"title": "id"})),
        ),
        ("a.csv", "title\nMoss", "", Err((14, "pass --derive-ids"))),
        (
            "a.json",
            "```json\n[]\n```",
            "",
            Err((14, "Markdown fence")),
        ),
        ("a.json", "// mine\n[]", "", Err((14, "a comment"))),
        (
            "a.json",
            r#"[{"id":"@"},]"#,
            "",
            Err((13, "no comma before")),
        ),
        (
            "a.jsonl",
            r#"{"id":"@","properties":{"title":"Moss"},"vector":["1","2.0"]}"#,
            "",
            Ok(with_vector.clone()),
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
                (ended.succeeds().code, arrived(&world)),
                (Some(0), vec![object.clone()]),
                "{text}"
            ),
            Err((code, words)) => {
                ended.exits_with_code(*code).assert_has(words);
                assert_eq!(world.store().collections().is_empty(), *code != 3, "{text}");
            }
        }
    }
}

#[test]
fn the_plan_shows_what_becomes_of_each_column() {
    let world = world(&[("n", "int")]);
    let text = format!(",id,n,vector\n0,{ID},1,[1 2 3]");
    let ended = restore(&world, "a.csv", text, "--dry-run").succeeds();
    ended.assert_has("`n` (text) -> property `n` (int)");
    ended.assert_has("`vector` (text) -> vector, 3 dimensions");
    ended.assert_has("left out: it numbers the rows");
}

#[test]
#[ignore = "thorough"]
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
        .succeeds();
        assert_eq!(arrived(&world), [expected]);
    }

    let world = world(&[("p", "number")]);
    let file = parquet(vec![(
        "p",
        Arc::new(Float64Array::from(vec![1.5, f64::INFINITY])),
    )]);
    restore(&world, "a.parquet", file, "--derive-ids")
        .exits(Exit::Incomplete)
        .assert_has("row 2, `p`: `Infinity`");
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
    .succeeds();
    assert_eq!(
        arrived(&world),
        [json!({"p": "9999-12-31T00:00:00.000001234Z"})]
    );
}

/// The columns of a random table, apart from `id` and the vector.
const COLUMNS: [(&str, &str); 8] = [
    ("title", "text"),
    ("n", "int"),
    ("x", "number"),
    ("sold", "boolean"),
    ("day", "date"),
    ("other", "uuid"),
    ("tags", "text[]"),
    ("sizes", "int[]"),
];

/// A row as it must arrive. Any column but the first may lack its value.
fn random_row(rng: &mut fastrand::Rng) -> Value {
    let letters: Vec<char> = "a1 ,;|\t\r\n\"'\\[{}]é語😀".chars().collect();
    let text = |rng: &mut fastrand::Rng| -> String {
        (0..rng.usize(1..9))
            .map(|_| letters[rng.usize(..letters.len())])
            .collect()
    };
    let number = |rng: &mut fastrand::Rng| {
        f32::from_bits(rng.u32(0x3000_0000..0x4800_0000) | rng.u32(..2) << 31)
    };
    let day = jiff::Timestamp::from_second(rng.i64(-30_000_000_000..250_000_000_000)).unwrap();
    let mut row = json!({
        "title": text(rng),
        "n": rng.i64(-(1 << 53)..1 << 53),
        "x": (rng.f64() + 0.1) / 3.0,
        "sold": rng.bool(),
        "day": day.to_string(),
        "other": uuid::Uuid::from_u128(rng.u128(..)),
        "tags": (0..rng.usize(..4)).map(|_| text(rng)).collect::<Vec<_>>(),
        "sizes": (0..rng.usize(..4)).map(|_| rng.i32(..)).collect::<Vec<_>>(),
        "@": [number(rng), number(rng), number(rng)],
    });
    for (name, _) in &COLUMNS[1..] {
        if rng.u8(..8) == 0 {
            row.as_object_mut().unwrap().remove(*name);
        }
    }
    row
}

/// The programs whose spellings of values differ.
#[derive(Clone, Copy, PartialEq)]
enum Writer {
    Json,
    Python,
    Postgres,
}

impl Writer {
    fn cell(self, kind: &str, value: &Value) -> String {
        let text = value.as_str().unwrap_or_default();
        match (self, value) {
            (_, Value::Null) => String::new(),
            (Writer::Python, Value::Bool(is)) => if *is { "True" } else { "False" }.to_owned(),
            (Writer::Postgres, Value::Bool(is)) => if *is { "t" } else { "f" }.to_owned(),
            (Writer::Python, _) if kind == "date" => text.replace('T', " ").replace('Z', "+00:00"),
            (Writer::Postgres, _) if kind == "date" => text.replace('T', " ").replace('Z', "+00"),
            (Writer::Python, _) if kind == "uuid" => text.to_uppercase(),
            (Writer::Python | Writer::Postgres, Value::Array(all)) => {
                let all: Vec<String> = all.iter().map(|it| self.element(it)).collect();
                match self {
                    Writer::Postgres => format!("{{{}}}", all.join(",")),
                    // numpy
                    _ if kind == "vector" => format!("[{}]", all.join("\n ")),
                    _ => format!("[{}]", all.join(", ")),
                }
            }
            (_, Value::String(text)) => text.clone(),
            _ => value.to_string(),
        }
    }

    fn element(self, value: &Value) -> String {
        let Some(text) = value.as_str().map(|text| text.replace('\\', "\\\\")) else {
            return value.to_string();
        };
        if self == Writer::Python {
            let text = text
                .replace('\'', "\\'")
                .replace('\n', "\\n")
                .replace('\r', "\\r");
            format!("'{}'", text.replace('\t', "\\t"))
        } else if text.starts_with('\'')
            || text.contains([' ', ',', '\t', '\r', '\n', '"', '\\', '{', '}'])
        {
            // PostgreSQL leaves `'a'` without double quotes, which is refused as ambiguous.
            format!("\"{}\"", text.replace('"', "\\\""))
        } else {
            text
        }
    }
}

fn as_text_table(ids: &[String], rows: &[Value], writer: Writer, dialect: usize) -> Vec<u8> {
    let names = COLUMNS
        .iter()
        .map(|(name, _)| *name)
        .chain(["id", "vector"]);
    let mut table = vec![names.map(str::to_owned).collect::<Vec<_>>()];
    for (id, row) in ids.iter().zip(rows) {
        let cells = COLUMNS
            .iter()
            .map(|(name, kind)| writer.cell(kind, &row[name]));
        table.push(
            cells
                .chain([id.clone(), writer.cell("vector", &row["@"])])
                .collect(),
        );
    }
    let ends = [
        csv::Terminator::CRLF,
        csv::Terminator::Any(b'\n'),
        csv::Terminator::Any(b'\r'),
    ];
    let quotes = [csv::QuoteStyle::Necessary, csv::QuoteStyle::Always];
    let mut settings = csv::WriterBuilder::new();
    settings
        .delimiter(b",;\t"[dialect % 3])
        .terminator(ends[dialect / 3 % 3])
        .quote_style(quotes[dialect / 9]);
    text_table(&table, &settings)
}

fn as_lines(ids: &[String], rows: &[Value]) -> Vec<u8> {
    let line = |(id, row): (&String, &Value)| {
        let mut row = row.clone();
        let vector = row.as_object_mut().unwrap().remove("@");
        format!(
            "{}\r\n",
            json!({"id": id, "properties": row, "vector": vector})
        )
        .into_bytes()
    };
    ids.iter().zip(rows).flat_map(line).collect()
}

fn as_parquet(ids: &[String], rows: &[Value]) -> Vec<u8> {
    let column = |name: &'static str| rows.iter().map(move |row| &row[name]);
    let lists = |name| column(name).map(Value::as_array);
    let micros = |day: &str| day.parse::<jiff::Timestamp>().unwrap().as_microsecond();
    let days = column("day").map(|it| it.as_str().map(micros));
    let others = column("other").map(|value| {
        value
            .as_str()
            .map(|id| uuid::Uuid::parse_str(id).unwrap().into_bytes())
    });
    let mut tags = ListBuilder::new(StringBuilder::new());
    tags.extend(lists("tags").map(|all| all.map(|all| all.iter().map(Value::as_str))));
    let sizes = lists("sizes").map(|all| all.map(|all| all.iter().map(Value::as_i64)));
    let single = |it: &Value| it.as_f64().map(|it| it as f32);
    let vectors = lists("@").map(|all| all.map(|all| all.iter().map(single)));

    parquet(vec![
        ("id", Arc::new(StringArray::from(ids.to_vec()))),
        (
            "title",
            Arc::new(StringArray::from_iter(column("title").map(Value::as_str))),
        ),
        (
            "n",
            Arc::new(Int64Array::from_iter(column("n").map(Value::as_i64))),
        ),
        (
            "x",
            Arc::new(Float64Array::from_iter(column("x").map(Value::as_f64))),
        ),
        (
            "sold",
            Arc::new(BooleanArray::from_iter(column("sold").map(Value::as_bool))),
        ),
        ("day", Arc::new(TimestampMicrosecondArray::from_iter(days))),
        (
            "other",
            Arc::new(FixedSizeBinaryArray::try_from_sparse_iter_with_size(others, 16).unwrap()),
        ),
        ("tags", Arc::new(tags.finish())),
        (
            "sizes",
            Arc::new(ListArray::from_iter_primitive::<Int64Type, _, _>(sizes)),
        ),
        (
            "vector",
            Arc::new(ListArray::from_iter_primitive::<Float32Type, _, _>(vectors)),
        ),
    ])
}

/// All tables are in one folder, and so in one job.
#[test]
#[ignore = "thorough"]
fn a_random_table_arrives_with_every_value_in_each_dialect() {
    for (seed, writer) in (0..).zip([Writer::Json, Writer::Python, Writer::Postgres]) {
        let mut rng = fastrand::Rng::with_seed(seed);
        let world = world(&COLUMNS);
        std::fs::create_dir(world.path().join("all")).unwrap();
        let mut expected = Vec::new();
        for dialect in 0..20 {
            let rows: Vec<Value> = (0..20).map(|_| random_row(&mut rng)).collect();
            let id = |at| uuid::Uuid::from_u128(dialect as u128 * 20 + at).to_string();
            let ids: Vec<String> = (1..=20).map(id).collect();
            let (extension, bytes) = match dialect {
                18 => ("jsonl", as_lines(&ids, &rows)),
                19 => ("parquet", as_parquet(&ids, &rows)),
                _ => ("csv", as_text_table(&ids, &rows, writer, dialect)),
            };
            write(&world, &format!("all/{dialect}.{extension}"), bytes);
            expected.extend(rows);
        }
        world.run("col restore ./all --schema t.json").succeeds();
        let arrived = arrived(&world);
        assert_eq!(arrived.len(), expected.len());
        for (number, (arrived, expected)) in arrived.iter().zip(&expected).enumerate() {
            assert_eq!(arrived, expected, "seed {seed}, row {number}");
        }
    }
}

/// The hook asks the kernel how many bytes the program has read.
#[cfg(target_os = "linux")]
#[test]
#[ignore = "thorough"]
fn a_file_is_read_at_most_three_times() {
    let mut rng = fastrand::Rng::with_seed(1);
    let ids: Vec<String> = (1..=400)
        .map(|it| uuid::Uuid::from_u128(it).to_string())
        .collect();
    let mut row = |_| {
        let title: String = (0..8_000).map(|_| rng.alphanumeric()).collect();
        json!({"title": title, "@": [1, 2]})
    };
    let rows: Vec<Value> = ids.iter().map(&mut row).collect();
    let table = |at: usize, count: usize| {
        let ids = &ids[at..][..count];
        let rows = &rows[at..][..count];
        [
            ("parquet", as_parquet(ids, rows)),
            ("csv", as_text_table(ids, rows, Writer::Json, 0)),
            ("jsonl", as_lines(ids, rows)),
        ]
    };

    let world = world(&COLUMNS);
    std::fs::create_dir(world.path().join("all")).unwrap();
    for number in 0..20 {
        let (extension, bytes) = &table(number * 20, 20)[number % 3];
        write(&world, &format!("all/{number}.{extension}"), bytes);
    }
    for (extension, bytes) in table(0, 400) {
        write(&world, &format!("a.{extension}"), bytes);
    }
    let text = |name: &str| std::fs::read_to_string(world.at(name)).unwrap();
    let objects = text("a.jsonl").trim_end().replace("\r\n", ",");
    write(
        &world,
        "a.json",
        format!(
            r#"{{"schema": {}, "objects": [{objects}]}}"#,
            text("t.json")
        ),
    );

    for name in ["a.json", "a.jsonl", "a.csv", "a.parquet", "all"] {
        for flags in ["--schema t.json", "--name T --merge --force"] {
            let mut command = world.command(&format!("col restore ./{name} {flags}"));
            let hook = "/bin/sh -c 'read -r _ bytes < /proc/$PPID/io; echo $bytes > read'";
            command.args(["--on-success", hook]);
            support::program::start(command).wait().succeeds();
            let times =
                text("read").trim().parse::<f64>().unwrap() / world.size(name.as_ref()) as f64;
            // The rest is for the first bytes that show the kind of the file, and for other files.
            assert!((1.0..3.3).contains(&times), "{name} {flags}: {times}");
        }
        world.run("col rm T --force").succeeds();
    }
}

#[test]
#[ignore = "thorough"]
fn the_hash_of_a_parquet_file_is_that_of_its_bytes() {
    let mut rng = fastrand::Rng::with_seed(1);
    let ids: Vec<String> = (1..=3_000)
        .map(|it| uuid::Uuid::from_u128(it).to_string())
        .collect();
    let rows: Vec<Value> = ids.iter().map(|_| random_row(&mut rng)).collect();
    let world = world(&COLUMNS);
    let bytes = as_parquet(&ids, &rows);
    write(&world, "a.parquet", &bytes);
    let reading = elysiactl::api::Reading {
        collections: vec![elysiactl::model::CollectionName::parse("T").unwrap()],
        ..Default::default()
    };
    let path = world.path().join("a.parquet");
    let archive =
        elysiactl::testing::archive::Archive::open_as_told(&path, &Default::default(), &reading);
    assert_eq!(
        archive.unwrap().hash(),
        blake3::hash(&bytes).to_hex().as_str()
    );
}

#[test]
#[ignore = "thorough"]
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
        let ended = restore(&world(&[]), name, text, "").exits(Exit::Incompatible);
        ended.assert_has(words);
        assert!(ended.stderr.len() < 1_000);
    }
    // Frames of zstd may follow each other.
    let frame = |text: &str| zstd::encode_all(text.as_bytes(), 1).unwrap();
    let bytes = [frame("[{\"a\":\""), frame(&"a".repeat(1 << 20)).repeat(257)].concat();
    let ended = restore(&world(&[]), "a.json.zst", bytes, "").exits(Exit::Incompatible);
    ended.assert_has("the value at byte 1 is longer than 256 MiB");
}

#[test]
#[ignore = "thorough"]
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
        write(&world, "key", save("# of today\nsample-key \n\n"));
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
        .succeeds();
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
    world
        .run("col create t.json")
        .exits(Exit::Incompatible)
        .assert_has("did you mean `text`?");
    world
        .run("col create both.json --name A")
        .exits(Exit::Incompatible);
    assert!(world.store().collections().is_empty());
    world.run("col create both.json").succeeds();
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
        world
            .run("col restore ./export --schema t.json")
            .exits(Exit::Incomplete)
            .assert_has(words);
    }
}

#[test]
fn a_copy_that_would_need_a_tenant_creates_nothing() {
    let world = world(&[]);
    restore(&world, "a.csv", format!("id\n{ID}"), "").succeeds();
    write(
        &world,
        "patch.json",
        r#"{"multiTenancyConfig":{"enabled":true}}"#,
    );
    world
        .run("col copy T Shops --schema-patch patch.json")
        .exits(Exit::Incompatible);
    assert_eq!(world.store().collections(), ["T"]);
}

#[test]
#[ignore = "thorough"]
fn a_backup_warns_of_a_reference_to_a_deleted_collection() {
    let world = world(&[]);
    let to = |name: &str, target: &str| json!({"name": name, "dataType": [target]});
    let classes = json!([{"class": "Tag"}, {"class": "T", "properties": [to("next", "T"), to("old", "Tag")]}]);
    write(&world, "t.json", classes.to_string());
    world.run("col create t.json").succeeds();
    let ended = world.run("col backup T -o before").succeeds();
    assert!(!ended.stderr.contains("warning:"), "{ended:#?}");
    world.run("col rm Tag --force").succeeds();
    let ended = world.run("col backup T -o out").succeeds();
    ended.assert_has("property `old` of `T` refers to `Tag`, which does not exist");
    assert!(!ended.has("--with-references"), "{ended:#?}");
    let restore = format!("col restore {} --name New", ended.path().display());
    world
        .run(&restore)
        .exits(Exit::Incompatible)
        .assert_has("pass --property next");
    world.run(&format!("{restore} --property next")).succeeds();
}

#[test]
#[ignore = "thorough"]
fn json_that_is_no_archive_creates_nothing() {
    for text in [
        "{}",
        "[]",
        "[1, 2]",
        "null",
        r#"{"name": "app", "version": "1.0.0"}"#,
        r#"{"name": "app", "dependencies": {"a": "1"}, "files": ["a"]}"#,
        r#"{"error": [{"message": "forbidden"}]}"#,
        r#"{"metadata": {"name": "pod"}, "kind": "Pod"}"#,
        r#"{"schema": {"type": "object"}}"#,
        r#"{"class": "T"}"#,
    ] {
        for flags in ["", "--name T", "--schema t.json"] {
            let world = world(&[("title", "text")]);
            write(&world, "a.json", text);
            let ended = world.run(&format!("col restore ./a.json {flags}"));
            // A list without objects is an empty table, and with a definition an empty collection.
            let is_empty_table = text == "[]" && flags == "--schema t.json";
            let (code, created) = if is_empty_table { (3, 1) } else { (14, 0) };
            let found = (ended.code, world.store().collections().len());
            assert_eq!(found, (Some(code), created), "{text} {flags}: {ended:#?}");
        }
    }
}

#[test]
fn a_backup_of_the_server_itself_is_named() {
    let world = world(&[]);
    std::fs::create_dir_all(world.path().join("night/node1/T")).unwrap();
    write(
        &world,
        "night/backup_config.json",
        r#"{"startedAt":"2026-01-01T00:00:00Z","id":"night","nodes":{"node1":{"classes":["T"]}},"status":"SUCCESS"}"#,
    );
    write(
        &world,
        "night/node1/backup.json",
        r#"{"startedAt":"2026-01-01T00:00:00Z","id":"night","classes":[{"name":"T","shards":[]}],"status":"SUCCESS"}"#,
    );
    for path in [
        "night",
        "night/node1",
        "night/backup_config.json",
        "night/node1/backup.json",
    ] {
        let ended = world
            .run(&format!("col restore ./{path}"))
            .exits(Exit::Incompatible);
        ended.assert_has("a backup of the server itself");
    }
}

#[test]
#[ignore = "thorough"]
fn dates_are_spelled_as_the_server_returns_them() {
    let date = |name: &str, kind: &str| json!({"name": name, "dataType": [kind]});
    let nested =
        json!({"name": "o", "dataType": ["object"], "nestedProperties": [date("at", "date")]});
    let definition =
        json!({"class": "T", "properties": [date("at", "date"), date("all", "date[]"), nested]});
    let properties = |end: &str| {
        let at = format!("2024-03-05T10:30:{end}");
        json!({"at": at, "all": [at], "o": {"at": at}})
    };
    for (given, stored) in [
        ("00.000Z", "00Z"),
        ("10.120000-00:00", "10.12Z"),
        ("20.50+01:00", "20.5+01:00"),
    ] {
        let objects = json!([{"id": ID, "properties": properties(given)}]);
        let document = json!({"schema": definition, "objects": objects});
        for (file, flags) in [
            (objects, "--schema t.json --verify"),
            (document, "--verify"),
        ] {
            let world = world(&[]);
            write(&world, "t.json", definition.to_string());
            write(&world, "a.json", file.to_string());
            world
                .run(&format!("col restore ./a.json {flags}"))
                .succeeds();
            assert_eq!(arrived(&world), [properties(stored)], "{flags}");
        }
    }
}

#[test]
#[ignore = "thorough"]
fn what_is_left_out_or_made_up_is_named() {
    let page = |next: &str| {
        format!(
            r#"{{"result":{{"points":[{{"id":"@","payload":{{"title":"a"}}}}],"next_page_offset":{next}}}}}"#
        )
    };
    let first = page("3");
    let last = page("null");

    for (name, text, flags, code, words) in [
        (
            "a.json",
            first.as_str(),
            "--properties-from payload --name T",
            Exit::Incomplete,
            "one page of a longer reply",
        ),
        (
            "a.json",
            last.as_str(),
            "--properties-from payload --name T",
            Exit::Done,
            "1 object",
        ),
        (
            "a.csv",
            ",title\n0,a\n1,b",
            "--derive-ids",
            Exit::Done,
            "it numbers the rows",
        ),
        (
            "a.csv",
            ",title\n0,a\n7,b",
            "--derive-ids",
            Exit::Incomplete,
            "may hold keys",
        ),
        ("a.csv", ",id\n7,@", "", Exit::Done, "may hold keys"),
        (
            "a.csv",
            ",title\n7,a",
            "--derive-ids --column =n",
            Exit::Done,
            "1 object",
        ),
        (
            "a.tsv",
            "id\ttitle\n@\t\\N",
            "",
            Exit::Incompatible,
            "FORMAT csv",
        ),
        (
            "a.csv",
            "id,title\n1,a\n,b",
            "--derive-ids",
            Exit::Done,
            "empty in 1 object, first in line 3",
        ),
        (
            "a.csv",
            "id,title\n@,a",
            "--property titel",
            Exit::NotFound,
            "`title`",
        ),
        (
            "a.csv",
            "id,tenant\n@,a",
            "",
            Exit::Incompatible,
            "--schema-patch <FILE>",
        ),
        (
            "a.csv",
            "id,Air Date\n@,a",
            "",
            Exit::Incompatible,
            "--column 'Air Date'= leaves it out",
        ),
    ] {
        let world = world(&[("title", "text"), ("n", "int")]);
        let ended = restore(&world, name, text.replace('@', ID), flags);
        ended.assert_has(words);
        assert_eq!(ended.code, Some(code.code()), "{text}: {ended:#?}");
    }

    let world = world(&[]);
    write(
        &world,
        "t.json",
        r#"{"class":"T","properties":[{"name":"title","dataType":"text"}]}"#,
    );
    let ended = restore(&world, "a.csv", format!("id,title\n{ID},a"), "");
    ended
        .exits(Exit::Incompatible)
        .assert_has(r#"write "dataType": ["text"]"#);
}

#[test]
fn no_rows_of_a_folder_are_passed_over_in_silence() {
    let world = world(&[("title", "text")]);
    std::fs::create_dir_all(world.path().join("all/n=2")).unwrap();
    let table = |letter: &str| format!("id\n{}", ID.replace('a', letter));
    write(&world, "all/n=2/a.csv", table("a"));
    write(&world, "all/n=2/_b.csv", table("b"));
    write(&world, "all/n=2/_SUCCESS", "");
    write(&world, "all/n=2/README", "Two tables.");
    std::fs::copy(world.at("t.json"), world.path().join("all/n=2/t.json")).unwrap();
    world
        .run("col restore ./all --schema t.json")
        .exits(Exit::Incompatible)
        .assert_has("a partitioned table");
    let ended = world
        .run("col restore ./all/n=2 --schema t.json")
        .succeeds();
    ended.assert_has("`n=2` in the path is not restored");
    assert_eq!(arrived(&world).len(), 2);
    write(&world, "all/n=2/part-3", table("c"));
    write(&world, "all/n=2/d.json", json!([{"id": ID}]).to_string());
    let ended = world
        .run("col restore ./all/n=2 --schema t.json --name U")
        .exits(Exit::Incomplete);
    for words in ["not restored: the rows of", "`part-3`", "`d.json`"] {
        ended.assert_has(words);
    }
}

#[test]
fn an_index_that_only_the_metadata_of_parquet_has_is_read() {
    let file = |name: &str| {
        let titles: ArrayRef = Arc::new(StringArray::from(vec!["a", "b"]));
        let ids: ArrayRef = Arc::new(StringArray::from(vec![ID.to_owned(), ID.replace('a', "b")]));
        let batch = RecordBatch::try_from_iter([("id", ids), ("title", titles)]).unwrap();
        let mut writer = ArrowWriter::try_new(Vec::new(), batch.schema(), None).unwrap();
        let index = json!({"kind": "range", "name": name, "start": 1001, "stop": 1005, "step": 3});
        let note = json!({"index_columns": [index]}).to_string();
        writer.append_key_value_metadata(parquet::file::metadata::KeyValue::new(
            "pandas".to_owned(),
            note,
        ));
        writer.write(&batch).unwrap();
        writer.into_inner().unwrap()
    };
    let world = world(&[("title", "text"), ("n", "int")]);
    restore(&world, "a.parquet", file("n"), "").succeeds();
    assert_eq!(
        arrived(&world),
        [
            json!({"title": "a", "n": 1001}),
            json!({"title": "b", "n": 1004})
        ]
    );
    let ended = restore(&world, "b.parquet", file("sku"), "--name U").succeeds();
    ended.assert_has("`sku` is left out, although it may hold keys, such as 1001");
}

#[test]
#[ignore = "thorough"]
fn a_merge_says_what_a_table_with_fewer_columns_erases() {
    let world = world(&[("title", "text"), ("n", "int")]);
    restore(
        &world,
        "a.csv",
        format!("id,title,n,vector\n{ID},a,1,[1 2]"),
        "",
    )
    .succeeds();
    write(&world, "b.csv", format!("id,n\n{ID},2"));
    let merge = |words: &str| world.run(&format!("col restore {words} --name T --merge"));
    for flag in ["--dry-run", "--no-input", "--force"] {
        let ended = merge(&format!("./b.csv --force-schema {flag}"));
        ended.assert_has("the file lacks: `title`;");
        ended.assert_has("lose their vectors");
    }
    for words in ["./a.csv --dry-run", "./b.csv --dry-run --on-conflict skip"] {
        let ended = merge(words).succeeds();
        assert!(!ended.stderr.contains("the file lacks"), "{ended:#?}");
    }
}

#[test]
#[ignore = "thorough"]
fn the_flags_of_the_hints_restore_a_dump() {
    for (name, text) in [
        ("a.csv", "id,title,embedding\n@,a,\"[1,2]\""),
        (
            "a.jsonl",
            r#"{"id":"x","values":[1,2],"metadata":{"title":"a"}}"#,
        ),
        (
            "a.jsonl",
            r#"{"id":"@","vector":[1,2],"payload":{"title":"a"}}"#,
        ),
        (
            "a.jsonl",
            r#"{"_index":"i","_id":"x","_score":1,"_source":{"title":"a","v":[1,2]}}"#,
        ),
    ] {
        let world = world(&[("title", "text")]);
        let mut flags = String::new();
        for _ in 0..3 {
            let ended = restore(&world, name, text.replace('@', ID), flags.trim());
            let Some((_, hint)) = ended.stderr.split_once("hint: pass ") else {
                break;
            };
            flags = format!("{flags} {}", hint.split([';', '\n']).next().unwrap());
        }
        assert_eq!(
            arrived(&world),
            [json!({"title": "a", "@": [1.0, 2.0]})],
            "{flags}"
        );
    }
}
