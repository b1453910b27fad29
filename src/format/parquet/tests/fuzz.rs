//! Fuzzes our own parts, and the values that are written to them.

use serde_json::value::RawValue;

use super::objects::{Collect, Object, VALUES, names, objects_of, part_of, through_lines};
use crate::format::Codec;
use crate::format::parquet::{Columns, PartReader, PartWriter};
use crate::fuzz::{fuzz, of_text};
use crate::model::{Definition, is_too_deep};
use crate::pipe::Walk as _;

/// A small part for each kind of column.
fn parts() -> Vec<Vec<u8>> {
    let part = |(data_type, json): (&str, &str)| {
        let text = format!(
            "{{\"class\":\"A\",\"properties\":[{{\"name\":\"p\",\"dataType\":\
             [\"{data_type}\"]}}],\"vectorConfig\":{{\"m\":{{\"vectorIndexConfig\":\
             {{\"multivector\":{{\"enabled\":true}}}}}}}}}}"
        );
        let columns = Columns::of(&Definition::parse(text).unwrap(), Codec::None);
        let mut writer = PartWriter::new(columns.unwrap());
        for (name, vector, dimensions) in [("p", "m", 1), ("added", "new", 0)] {
            let object = Object {
                properties: vec![(name.to_owned(), json.to_owned())],
                vectors: vec![
                    (None, 0, vec![1; 8]),
                    (Some(vector.to_owned()), dimensions, vec![1; 8]),
                ],
                ..Object::new(1)
            };
            object.show(&mut writer).unwrap();
        }
        writer.finish().unwrap().to_vec()
    };
    let columns = [
        ("int", "1"),
        ("number[]", "[1.5,2]"),
        ("boolean", "true"),
        ("text", "null"),
        ("date", r#""2020-01-01T00:00:00Z""#),
        ("blob", r#""aGFsbG8=""#),
        ("object", r#"{"a":1}"#),
    ];
    columns.map(part).into()
}

/// True if the input can be read as a part. Reads only the first rows, because a few bytes may rightly hold billions.
fn read_part(input: &[u8]) -> bool {
    let rows = PartReader::open(input.to_vec().into()).and_then(|mut part| part.take(200, 1 << 20));
    rows.is_ok_and(|rows| rows.walk(&mut Collect::default()).is_ok())
}

fuzz!(parquet_parts, parts(), read_part);

/// Any value in a property of any type must be read back as it is from a line.
fn write_and_read(text: &str) -> bool {
    let json = serde_json::from_str::<&RawValue>(text)
        .map(RawValue::get)
        .ok();
    let Some(json) =
        json.filter(|json| !json.contains(['\r', '\n']) && !is_too_deep(&format!("[[{json}]]")))
    else {
        return false;
    };
    let properties = names().into_iter().map(|name| (name, json.to_owned()));
    let objects = [Object {
        properties: properties.collect(),
        ..Object::new(1)
    }];
    let read = objects_of(part_of(&objects, Codec::None), 1).unwrap();
    assert_eq!(read, through_lines(&objects));
    true
}

fuzz!(values_through_parquet, VALUES, of_text(write_and_read));
