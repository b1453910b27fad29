//! Fuzzes the files of other programs, and the values in them.

use std::sync::Arc;

use arrow_array::builder::{Int32Builder, MapBuilder, StringBuilder};
use arrow_array::types::{Float32Type, Float64Type, Int64Type};
use arrow_array::{
    ArrayRef, BinaryArray, BooleanArray, Date32Array, Decimal128Array, FixedSizeBinaryArray,
    Float64Array, Int64Array, ListArray, RecordBatch, StringArray, StructArray,
    Time64MicrosecondArray, TimestampMillisecondArray,
};
use bytes::Bytes;
use parquet::arrow::ArrowWriter;
use parquet::file::metadata::KeyValue;
use serde_json::value::RawValue;

use super::{ColumnMappingOptions, EXPORT_METADATA, ForeignFileOptions, Reading};
use crate::archive::tests::fuzz::{holding, read_whole};
use crate::format::parquet::ForeignReader;
use crate::format::values::cells::{ValueConversion, ValueOrigin};
use crate::format::values::json::quoted;
use crate::format::values::{cells::VectorType, dates};
use crate::fuzz::{fuzz, of_text};
use crate::model::Definition;

const ID: &str = "00000000-0000-0000-0000-000000000001";

fn definition() -> Definition {
    let text = r#"{"class":"A","properties":[{"name":"t","dataType":["text"]},{"name":"i","dataType":["int"]},{"name":"n","dataType":["number"]},
        {"name":"b","dataType":["boolean"]},{"name":"d","dataType":["date"]},{"name":"u","dataType":["uuid"]},{"name":"x","dataType":["blob"]},
        {"name":"r","dataType":["A"]},{"name":"ts","dataType":["text[]"]},{"name":"ns","dataType":["number[]"]},{"name":"ds","dataType":["date[]"]},
        {"name":"o","dataType":["object"],"nestedProperties":[{"name":"i","dataType":["int"]},{"name":"d","dataType":["date"]}]}],"vectorConfig":{"a":{}}}"#;
    Definition::parse(text.to_owned()).unwrap()
}

/// Reads a file. Each bit of the first byte of the input is a flag of the user.
fn reader(name: &'static str) -> impl FnMut(&[u8]) -> bool {
    let definition = definition();
    move |input: &[u8]| {
        let Some((flags, file)) = input.split_first() else {
            return false;
        };
        let has = |bit: u8| flags & (1 << bit) != 0;
        let name_if = |bit: u8, name: &str| has(bit).then(|| name.to_owned());
        let file_options = ForeignFileOptions {
            reading: Reading {
                definitions: vec![definition.clone()],
                collections: Vec::new(),
                derive_ids: has(0),
                coerce_dates: has(1),
                flat: has(2),
                tenant_for_all: name_if(3, "tenant"),
                id_column: name_if(4, "t"),
                vector_column: name_if(5, "ns"),
            },
            columns: ColumnMappingOptions {
                siblings: Default::default(),
                renames: name_if(6, "t").into_iter().zip(["ts".to_owned()]).collect(),
                properties_from: name_if(7, "o"),
                vector_type: has(5).then_some(VectorType::F16),
            },
            ..ForeignFileOptions::default()
        };
        read_whole(&holding(name, file), name, &file_options)
    }
}

const TABLES: [&str; 4] = [
    "\0id,t,i,d,ts,vector\r\n00000000-0000-0000-0000-000000000001,\"a \"\"b\"\"\nc\",1,2024-03-05T10:30:00Z,\"['a', 'b']\",\"[1, 2]\"\r\n",
    "\x03\u{feff}sep=;\n;t;n;d;b;a\n0;x;1.5;2024/03/05;yes;[1. 2.]\n1;\\N;NaN;;0;AACAPw==\n",
    "\x31t\tns\to\ttenant\nkey\t{1,2}\t{\"i\":1}\ta\n",
    "\x01id| properties| vectors\n7| {\"i\":1}| {\"a\":[[1],[2]]}\n",
];

fuzz!(tables_of_text, TABLES, reader("file.csv"));

const TEXTS: [&str; 7] = [
    "\x03{\"id\":1,\"t\":\"a\",\"d\":\"2024-03-05\",\"vector\":[1,2]}\n{\"id\":2,\"n\":NaN,\"vector_a\":[1]}\n",
    "\x01[{\"uuid\":\"a\",\"properties\":{\"i\":1},\"metadata\":{\"score\":1},\"vector\":{\"default\":[1]}}]",
    "\x01{\"data\":{\"Get\":{\"A\":[{\"t\":\"a\",\"_additional\":{\"id\":\"1\",\"vectors\":{\"a\":[1]}}}]}},\"has_more\":true}",
    "\x01{\"t\":{\"0\":\"a\",\"1\":\"b\"},\"i\":{\"0\":1,\"1\":2}}",
    "\x01{\"ids\":[\"a\",\"b\"],\"embeddings\":[[1],[2]],\"metadatas\":[{\"i\":1},null],\"included\":[]}",
    "\x01{\"objects\":{\"a\":{\"properties\":{\"o\":{\"d\":\"2024-03-05T10:30:00+00:00\"}}}},\"totalResults\":1}",
    "\x01{\"classes\":[{\"class\":\"a\",\"properties\":[{\"name\":\"T\",\"dataType\":[\"string\"]}]}],\"collections\":{\"A\":[{\"id\":1}]}}",
];

fuzz!(json_of_other_programs, TEXTS, reader("file.json"));

fn parquet_file(columns: Vec<(&str, ArrayRef)>, note: (&str, &str)) -> Vec<u8> {
    let batch = RecordBatch::try_from_iter(columns).unwrap();
    let mut writer = ArrowWriter::try_new(Vec::new(), batch.schema(), None).unwrap();
    writer.write(&batch).unwrap();
    writer.append_key_value_metadata(KeyValue::new(note.0.to_owned(), note.1.to_owned()));
    writer.into_inner().unwrap()
}

fn exported_file() -> Vec<u8> {
    let bytes = |bytes: &[u8]| Arc::new(BinaryArray::from(vec![bytes]));
    let columns: Vec<(&str, ArrayRef)> = vec![
        ("id", Arc::new(StringArray::from(vec![ID]))),
        ("creation_time", Arc::new(Int64Array::from(vec![5]))),
        ("update_time", Arc::new(Int64Array::from(vec![6]))),
        ("vector", bytes(&1.0_f32.to_le_bytes())),
        ("named_vectors", bytes(br#"{"a":[1]}"#)),
        ("properties", bytes(br#"{"t":"x","i":1}"#)),
    ];
    parquet_file(columns, ("collection", "A"))
}

/// A file for each type of column, and one of the server.
fn parquet_files() -> Vec<Vec<u8>> {
    let number: ArrayRef = Arc::new(Int64Array::from(vec![1]));
    let decimal = Decimal128Array::from(vec![150]).with_precision_and_scale(20, 2);
    let uuid = FixedSizeBinaryArray::try_from_iter([[1_u8; 16]].into_iter());
    let mut map = MapBuilder::new(None, StringBuilder::new(), Int32Builder::new());
    map.keys().append_value("i");
    map.values().append_value(1);
    map.append(true).unwrap();

    let columns: Vec<(&str, ArrayRef)> = vec![
        ("n", Arc::new(Float64Array::from(vec![1.5]))),
        ("n", Arc::new(decimal.unwrap())),
        ("b", Arc::new(BooleanArray::from(vec![true]))),
        ("d", Arc::new(Date32Array::from(vec![19_000]))),
        ("d", Arc::new(TimestampMillisecondArray::from(vec![1_500]))),
        ("t", Arc::new(Time64MicrosecondArray::from(vec![1_500]))),
        ("u", Arc::new(uuid.unwrap())),
        (
            "o",
            Arc::new(StructArray::try_from(vec![("i", number)]).unwrap()),
        ),
        ("o", Arc::new(map.finish())),
        (
            "ns",
            Arc::new(ListArray::from_iter_primitive::<Int64Type, _, _>([Some([
                Some(1),
                Some(2),
            ])])),
        ),
        (
            "vector",
            Arc::new(ListArray::from_iter_primitive::<Float32Type, _, _>([Some(
                [Some(0.5)],
            )])),
        ),
        (
            "a",
            Arc::new(ListArray::from_iter_primitive::<Float64Type, _, _>([Some(
                [Some(0.5)],
            )])),
        ),
    ];

    let id: ArrayRef = Arc::new(StringArray::from(vec![ID]));
    let index = r#"{"index_columns":[{"name":null,"start":5,"stop":7,"step":2}]}"#;
    let file = |column| parquet_file(vec![("id", id.clone()), column], ("pandas", index));
    let files = columns.into_iter().map(file).chain([exported_file()]);
    files.map(|file| [&[0][..], &file].concat()).collect()
}

fn reader_of_parquet() -> impl FnMut(&[u8]) -> bool {
    // A few bytes may rightly hold billions of equal rows.
    let is_short =
        |mut rows: ForeignReader| (0..200).any(|_| !matches!(rows.next_line(), Ok(Some(_))));
    let mut read = reader("file.parquet");
    move |input: &[u8]| {
        let file = Bytes::copy_from_slice(input.get(1..).unwrap_or_default());
        ForeignReader::open(file).is_ok_and(is_short) && read(input)
    }
}

fuzz!(
    parquet_of_other_programs,
    parquet_files(),
    reader_of_parquet()
);

const STATUS: &str = r#"{"classes":["A"],"status":"STARTED","nodeAssignments":{"n":{"A":["s","t"]}},"shardStatus":{"A":{
    "s":{"status":"SUCCESS","objectsExported":1},"t":{"status":"SKIPPED","objectsExported":0,"skipReason":"no data"}}}}"#;

fn reader_of_exports() -> impl FnMut(&[u8]) -> bool {
    let file = exported_file();
    let key = format!("export/{EXPORT_METADATA}");
    move |input: &[u8]| {
        let storage = holding(&key, input);
        storage.put("export/A_s_0000.parquet", &file).unwrap();
        read_whole(&storage, "export", &ForeignFileOptions::default())
    }
}

fuzz!(exports_of_a_server, [STATUS], reader_of_exports());

const CELLS: [&str; 10] = [
    "\u{2212}1.50e3",
    "9007199254740992",
    "2024-03-05 9:30:00,250 +0200",
    "['a\\x41', \"\\U0001f389\"]",
    "{\"2024-03-05\",NULL}",
    "[[np.float32(0.5) 1.e-05]\n [1. 2.]]",
    r#"{"i":1.0,"d":"2024-03-05T10:30:00Z","z":[null]}"#,
    r#"[{"$day":"2024-03-05"},{"$bytes":"AAA="}]"#,
    r#"{"$f64":"AAAAAAAA8D8="}"#,
    ID,
];

/// Converts a cell to every type. Each result must be JSON.
fn converter() -> impl FnMut(&str) -> bool {
    let properties = definition().properties().unwrap();
    move |text: &str| {
        if let Some(date) = dates::normalize(text) {
            assert_eq!(dates::normalize(&date.text).unwrap().text, date.text);
        }
        let cell = quoted(text);
        let json = serde_json::from_str::<&RawValue>(text).ok();
        let typed = json.map(|json| (ValueOrigin::Parquet, json.get()));
        let mut results = Vec::new();
        for (origin, json) in typed.into_iter().chain([(ValueOrigin::Text(b';'), &*cell)]) {
            let conversion = ValueConversion {
                origin,
                coerce_dates: true,
                vector_type: Some(VectorType::F16),
                is_of_server: false,
                depth: 0,
            };
            results.extend(conversion.convert_to_vector(json));
            for property in &properties {
                results.extend(conversion.convert_to_property(json, Some(property)));
                results.extend(dates::with_normalized_dates(json, property));
            }
        }
        for json in &results {
            assert!(serde_json::from_str::<&RawValue>(json).is_ok(), "{json}");
        }
        // Any cell is a text.
        results.len() > 1
    }
}

fuzz!(cells_of_tables, CELLS, of_text(converter()));
