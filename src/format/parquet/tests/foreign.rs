//! Reads files as the server writes them.

use std::sync::Arc;

use arrow_array::{ArrayRef, BinaryArray, Int64Array, RecordBatch, StringArray};
use parquet::arrow::ArrowWriter;
use parquet::file::metadata::KeyValue;

use crate::error::Result;
use crate::format::parquet::ForeignReader;

const ID: &str = "00000000-0000-0000-0000-000000000001";

fn file(columns: Vec<(&str, ArrayRef)>, notes: &[(&str, &str)]) -> bytes::Bytes {
    let batch = RecordBatch::try_from_iter(columns).expect("a batch");
    let mut writer = ArrowWriter::try_new(Vec::new(), batch.schema(), None).expect("a writer");
    writer.write(&batch).expect("it is written");
    for (key, value) in notes {
        writer.append_key_value_metadata(KeyValue::new((*key).to_owned(), (*value).to_owned()));
    }
    writer.into_inner().expect("a file").into()
}

fn lines(file: bytes::Bytes) -> Result<Vec<String>> {
    let mut reader = ForeignReader::open(file)?;
    let mut lines = Vec::new();
    while let Some(line) = reader.next_line()? {
        lines.push(line.to_owned());
    }
    assert_eq!(reader.count(), lines.len() as u64);
    Ok(lines)
}

fn texts(texts: &[Option<&str>]) -> ArrayRef {
    Arc::new(StringArray::from(texts.to_vec()))
}

#[test]
fn an_export_of_the_server_is_recognised() {
    let json =
        |text: &'static str| -> ArrayRef { Arc::new(BinaryArray::from(vec![text.as_bytes()])) };
    let columns: Vec<(&str, ArrayRef)> = vec![
        ("id", texts(&[Some(ID)])),
        ("creation_time", Arc::new(Int64Array::from(vec![5]))),
        ("update_time", Arc::new(Int64Array::from(vec![6]))),
        (
            "vector",
            Arc::new(BinaryArray::from(vec![1.0_f32.to_le_bytes().as_slice()])),
        ),
        ("named_vectors", json(r#"{"a":[1]}"#)),
        ("multi_vectors", json(r#"{"b":[[1]]}"#)),
        ("properties", json(r#"{"title":"x"}"#)),
    ];
    let file = file(columns, &[("collection", "Article"), ("tenant", "t\"1")]);
    let reader = ForeignReader::open(file.clone()).expect("an export");
    assert_eq!(reader.collection(), Some("Article"));
    let rest = r#""vector":"AACAPw==","vectors":{"a":[1],"b":[[1]]},"creationTimeUnix":5,"lastUpdateTimeUnix":6,"tenant":"t\"1""#;
    assert_eq!(
        lines(file).expect("objects"),
        [format!(
            r#"{{"id":"{ID}","properties":{{"title":"x"}},{rest}}}"#
        )]
    );
}
