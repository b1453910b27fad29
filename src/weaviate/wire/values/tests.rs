//! Tests values as the server sends them, and invalid bytes.

use proptest::prelude::*;
use serde_json::{Value, json};

use crate::weaviate::wire::protobuf::WriteProtobufFields;
use crate::weaviate::wire::values::*;

/// A value as the server sends it, with the types of a schema.
#[derive(Clone, Debug)]
enum Typed {
    Null,
    Number(f64),
    Int(i64),
    Bool(bool),
    Text(String),
    Texts(Vec<String>),
    Ints(Vec<i64>),
    Numbers(Vec<f64>),
    Bools(Vec<bool>),
    Object(Vec<(String, Typed)>),
    Objects(Vec<Vec<(String, Typed)>>),
}

fn typed() -> impl Strategy<Value = Typed> {
    let number =
        || proptest::num::f64::NORMAL | proptest::num::f64::SUBNORMAL | proptest::num::f64::ZERO;
    let leaf = prop_oneof![
        Just(Typed::Null),
        number().prop_map(Typed::Number),
        any::<i64>().prop_map(Typed::Int),
        any::<bool>().prop_map(Typed::Bool),
        any::<String>().prop_map(Typed::Text),
        proptest::collection::vec(any::<String>(), 0..4).prop_map(Typed::Texts),
        proptest::collection::vec(any::<i64>(), 0..4).prop_map(Typed::Ints),
        proptest::collection::vec(number(), 0..4).prop_map(Typed::Numbers),
        proptest::collection::vec(any::<bool>(), 0..4).prop_map(Typed::Bools),
    ];
    leaf.prop_recursive(3, 24, 4, |inner| {
        let object = proptest::collection::btree_map("[a-z\"\\\\]{1,3}", inner, 0..4);
        let object = object.prop_map(|members| members.into_iter().collect::<Vec<_>>());
        prop_oneof![
            object.clone().prop_map(Typed::Object),
            proptest::collection::vec(object, 0..3).prop_map(Typed::Objects),
        ]
    })
}

fn json_of(value: &Typed) -> Value {
    let object = |members: &[(String, Typed)]| -> Value {
        members
            .iter()
            .map(|(name, value)| (name.clone(), json_of(value)))
            .collect()
    };
    match value {
        Typed::Null => Value::Null,
        Typed::Number(number) => json!(number),
        Typed::Int(int) => json!(int),
        Typed::Bool(is) => json!(is),
        Typed::Text(text) => json!(text),
        Typed::Texts(texts) => json!(texts),
        Typed::Ints(ints) => json!(ints),
        Typed::Numbers(numbers) => json!(numbers),
        Typed::Bools(bools) => json!(bools),
        Typed::Object(members) => object(members),
        Typed::Objects(objects) => objects.iter().map(|members| object(members)).collect(),
    }
}

fn add_list(message: &mut Vec<u8>, kind: u64, fill: impl FnOnce(&mut Vec<u8>)) {
    message.add_message(field::LIST as u32, |list| {
        list.add_message(kind as u32, fill)
    });
}

fn add_object(message: &mut Vec<u8>, members: &[(String, Typed)]) {
    for (name, value) in members {
        message.add_message(1, |entry| {
            entry.add_bytes(1, name.as_bytes());
            entry.add_message(2, |message| add_value(message, value));
        });
    }
}

fn add_value(message: &mut Vec<u8>, value: &Typed) {
    match value {
        Typed::Null => message.add_number(field::NULL as u32, 0),
        Typed::Number(number) => message.add_double(field::NUMBER as u32, *number),
        Typed::Int(int) => message.add_number(field::INT as u32, *int as u64),
        Typed::Bool(is) => message.add_bool(field::BOOL as u32, *is),
        Typed::Text(text) => message.add_bytes(field::TEXT as u32, text.as_bytes()),
        Typed::Texts(texts) => add_list(message, list::TEXTS, |values| {
            texts
                .iter()
                .for_each(|text| values.add_bytes(1, text.as_bytes()));
        }),
        Typed::Ints(ints) => add_list(message, list::INTS, |values| {
            let bytes: Vec<u8> = ints.iter().flat_map(|int| int.to_le_bytes()).collect();
            values.add_bytes(1, &bytes);
        }),
        Typed::Numbers(numbers) => add_list(message, list::NUMBERS, |values| {
            let bytes: Vec<u8> = numbers
                .iter()
                .flat_map(|number| number.to_le_bytes())
                .collect();
            values.add_bytes(1, &bytes);
        }),
        Typed::Bools(bools) => add_list(message, list::BOOLS, |values| {
            let bytes: Vec<u8> = bools.iter().map(|is| u8::from(*is)).collect();
            values.add_bytes(1, &bytes);
        }),
        Typed::Object(members) => {
            message.add_message(field::OBJECT as u32, |message| add_object(message, members));
        }
        Typed::Objects(objects) => add_list(message, list::OBJECTS, |values| {
            for members in objects {
                values.add_message(1, |message| add_object(message, members));
            }
        }),
    }
}

proptest! {
    #[test]
    fn every_value_is_converted_to_the_same_json(value in typed()) {
        let mut message = Vec::new();
        let mut text = String::new();
        add_value(&mut message, &value);
        let is_there = write_value(&message, &mut text).expect("a value");
        prop_assert_eq!(is_there, !matches!(value, Typed::Null));
        if is_there {
            let written: Value = serde_json::from_str(&text).expect("JSON");
            // Compares the text, because -0.0 equals 0 as a number.
            prop_assert_eq!(format!("{written:?}"), format!("{:?}", json_of(&value)));
        }
    }

    #[test]
    fn random_bytes_give_an_error_or_valid_json(bytes in proptest::collection::vec(any::<u8>(), 0..60)) {
        let mut text = String::new();
        if let Ok(true) = write_value(&bytes, &mut text) {
            serde_json::from_str::<Value>(&text).expect("JSON");
        }
        let _ = has_possibly_clamped_int(&bytes);
    }
}

#[test]
fn every_encoding_of_a_doubtful_int_is_found_among_any_other_bytes() {
    for int in POSSIBLY_CLAMPED_INTS {
        let mut alone = vec![7; 300];
        alone.add_number(field::INT as u32, int as u64);
        alone.extend([7; 300]);
        let in_a_list = [&[7; 300][..], &int.to_le_bytes(), &[7; 300]].concat();
        assert!(may_hold_clamped_int(&alone), "{int}");
        assert!(may_hold_clamped_int(&in_a_list), "{int}");
    }
    for int in [0_i64, 1, -1, 1 << 53, -(1 << 53)] {
        let mut other = Vec::new();
        other.add_number(field::INT as u32, int as u64);
        other.extend(int.to_le_bytes());
        assert!(!may_hold_clamped_int(&other), "{int}");
    }
}

/// A Value with `depth` nested objects or lists.
fn nested_deep(levels: usize, is_list: bool) -> Vec<u8> {
    let mut value = Vec::new();
    value.add_number(field::INT as u32, 1);
    for _ in 0..levels {
        let mut outer = Vec::new();
        let add = |object: &mut Vec<u8>| {
            object.add_message(1, |entry| {
                entry.add_bytes(1, b"a");
                entry.add_bytes(2, &value);
            });
        };
        if is_list {
            outer.add_message(field::LIST as u32, |list| {
                list.add_message(list::OBJECTS as u32, |objects| objects.add_message(1, add));
            })
        } else {
            outer.add_message(field::OBJECT as u32, add)
        }
        value = outer;
    }
    value
}

#[test]
fn a_deeply_nested_value_is_detected_and_not_written() {
    for (levels, is_list, is_deep) in [
        (0, false, false),
        (127, false, false),
        (128, false, true),
        (63, true, false),
        (64, true, true),
        (5_000, false, true),
        (5_000, true, true),
    ] {
        let value = nested_deep(levels, is_list);
        assert!(may_be_too_deep(&value) || !is_deep, "{levels}");
        assert_eq!(is_too_deep(&value).unwrap(), is_deep, "{levels}");
        let mut json = String::new();
        assert_eq!(write_value(&value, &mut json).is_err(), is_deep, "{levels}");
        let is_read = serde_json::from_str::<Value>(&json).is_ok();
        assert_eq!(is_read, !is_deep, "{levels}");
    }
}
