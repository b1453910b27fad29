//! Objects read from a part must equal the same objects read from JSON lines, down to the last character and bit.

mod foreign;
mod fuzz;
mod objects;

use objects::{Object, VALUES, columns, names, object, objects_of, part_of, through_lines};
use proptest::prelude::*;
use proptest::test_runner::FileFailurePersistence;

use super::*;
use crate::format::Codec;
use crate::pipe::Visit;

#[test]
fn every_value_in_every_property_is_read_back_unchanged() {
    // The first number selects the style of the whole part; both styles must be read back unchanged.
    for first in ["1", "1.0"] {
        let mut objects = vec![Object::new(0)];
        objects[0]
            .properties
            .push(("score".to_owned(), first.to_owned()));
        for (number, value) in VALUES.iter().enumerate() {
            let mut object = Object::new(number as u128 + 1);
            object.properties = names()
                .into_iter()
                .map(|name| (name, (*value).to_owned()))
                .collect();
            objects.push(object);
        }
        for codec in Codec::ALL {
            let part = part_of(&objects, codec);
            assert_eq!(
                objects_of(part, 7).expect("objects"),
                through_lines(&objects),
                "{codec:?}"
            );
        }
    }
}

#[test]
fn values_that_do_not_fit_their_column_are_stored_beside_it() {
    let mut object = Object::new(1);
    object.properties = [
        ("count", "5"),
        ("when", r#""2020-01-01T02:00:00+02:00""#),
        ("tenant", r#""a property""#),
        ("added", "1"),
        ("titles", "[]"),
        ("title", "null"),
    ]
    .map(|(name, json)| (name.to_owned(), json.to_owned()))
    .into();

    let part = bytes::Bytes::from(part_of(&[object], Codec::Zstd));
    let reader = ::parquet::arrow::arrow_reader::ParquetRecordBatchReader::try_new(part, 10);
    let batch = reader
        .expect("a file")
        .next()
        .expect("a batch")
        .expect("a batch");

    let is_null = |name: &str| {
        let column = batch
            .column_by_name(name)
            .unwrap_or_else(|| panic!("no column `{name}`"));
        arrow_array::Array::is_null(column, 0)
    };
    for name in [
        "count",
        "property:tenant",
        "titles",
        "exact:when",
        "exact:title",
        "extra",
    ] {
        assert!(!is_null(name), "{name}");
    }
    for name in [
        "when",
        "tenant",
        "exact:count",
        "title",
        "property:Extra",
        "vector",
        "vector:rows",
    ] {
        assert!(is_null(name), "{name}");
    }
}

#[test]
fn a_part_without_objects_has_the_same_columns() {
    let empty = part_of(&[], Codec::Zstd);
    let full = part_of(&[Object::new(1)], Codec::Zstd);
    let schema = |part: Vec<u8>| {
        let bytes = bytes::Bytes::from(part);
        let file = ::parquet::arrow::arrow_reader::ParquetRecordBatchReaderBuilder::try_new(bytes);
        file.expect("a file").schema().clone()
    };
    assert_eq!(objects_of(empty.clone(), 10).expect("no objects"), []);
    assert_eq!(schema(empty), schema(full));
}

#[test]
fn a_writer_can_write_several_parts_and_keeps_row_groups_small() {
    let mut writer = PartWriter::new(columns(Codec::Zstd));
    let mut object = Object::new(1);
    object.vectors.push((None, 0, vec![7; 4 * 1536]));
    object.properties.push(("score".to_owned(), "1".to_owned()));
    for part in 0..3 {
        // The second part is abandoned in the middle of an object and then started again with the other number style.
        if part == 1 {
            object.properties[0].1 = "1.0".to_owned();
            object.show(&mut writer).expect("it is written");
            writer
                .object(&object.key, object.times)
                .expect("it is written");
            writer.restart();
        }
        for _ in 0..1000 {
            object.show(&mut writer).expect("it is written");
        }
        let size = writer.size();
        let bytes = writer.finish().expect("it is written").to_vec();
        assert_eq!(
            writer.finish().expect("it is written"),
            bytes,
            "finished again"
        );
        assert!(
            (size / 2..size * 2).contains(&bytes.len()),
            "{size} and {}",
            bytes.len()
        );
        let groups = metadata(bytes.clone()).row_groups().to_vec();
        assert!(groups.iter().all(|group| group.total_byte_size() < 3 << 20));
        assert!(groups.len() > 1);
        assert_eq!(
            objects_of(bytes, 100).expect("objects"),
            vec![object.clone(); 1000]
        );
        writer.restart();
    }
}

fn metadata(part: Vec<u8>) -> std::sync::Arc<::parquet::file::metadata::ParquetMetaData> {
    let bytes = bytes::Bytes::from(part);
    let file = ::parquet::arrow::arrow_reader::ParquetRecordBatchReaderBuilder::try_new(bytes);
    file.expect("a file").metadata().clone()
}

#[test]
fn a_read_stays_within_its_limit_of_bytes() {
    let objects: Vec<Object> = (0..2000)
        .map(|number| Object {
            vectors: vec![(None, 0, vec![1; 4000])],
            ..Object::new(number)
        })
        .collect();
    let mut reader = PartReader::open(part_of(&objects, Codec::None).into()).expect("a part");
    let rows = reader.take(usize::MAX, 100_000).expect("objects");
    assert!((10..40).contains(&rows.len()), "{}", rows.len());
    assert_eq!(
        reader.take(0, 0).expect("an object").len(),
        1,
        "there is always progress"
    );
}

#[test]
fn damage_is_an_error_and_never_a_panic() {
    let mut object = Object::new(1);
    object
        .properties
        .push(("titles".to_owned(), r#"["a"]"#.to_owned()));
    object.vectors.push((None, 0, vec![1; 16]));
    let whole = part_of(&[object], Codec::Zstd);
    let step = (whole.len() / 400).max(1);
    for at in (0..whole.len()).step_by(step) {
        assert!(objects_of(whole[..at].to_vec(), 10).is_err(), "cut at {at}");
        for bit in [1, 0x80] {
            let mut part = whole.clone();
            part[at] ^= bit;
            // The hash of the part detects every change, so here the decoder must only not panic.
            let _ = objects_of(part, 10);
        }
    }
}

proptest! {
    #![proptest_config(ProptestConfig {
        failure_persistence: Some(Box::new(FileFailurePersistence::Direct("proptest-regressions/parquet.txt"))),
        cases: 200,
        ..ProptestConfig::default()
    })]

    #[test]
    #[ignore = "thorough"]
    fn random_objects_are_read_back_like_from_json_lines(objects in prop::collection::vec(object(), 1..20), page in 1usize..9) {
        let part = part_of(&objects, Codec::Zstd);
        prop_assert_eq!(objects_of(part, page).expect("objects"), through_lines(&objects));
    }
}
