//! Kinds for the values of properties: every data type, limits, and nested objects.

use serde_json::{Value, json};

use super::{Kind, class, id, kind, objects, property};

pub(super) fn every_type() -> Kind {
    let types = ["text", "int", "number", "boolean", "date", "uuid"];
    let mut properties: Vec<Value> = types.map(|name| property(name, name)).to_vec();
    properties.extend(types.map(|name| property(&format!("{name}s"), &format!("{name}[]"))));
    properties.extend([
        property("place", "geoCoordinates"),
        property("phone", "phoneNumber"),
        property("raw", "blob"),
    ]);
    properties.push(json!({"name": "object", "dataType": ["object"], "nestedProperties": [property("t", "text")]}));
    properties.push(json!({"name": "objects", "dataType": ["object[]"], "nestedProperties": [property("t", "text")]}));
    let day = "2024-02-29T12:00:00Z";
    let uuid = "8a3b0b4e-0b5f-4a43-9d5f-7d5f6f3a1b2c";
    let full = json!({"text": "x", "int": 1, "number": 1.5, "boolean": true, "date": day, "uuid": uuid,
        "texts": ["a", "b"], "ints": [1, 2], "numbers": [1.5, 2.5], "booleans": [true, false], "dates": [day], "uuids": [uuid],
        "place": {"latitude": 52.39, "longitude": -4.83}, "phone": {"input": "020 1234567", "defaultCountry": "nl"},
        "raw": "aGVsbG8=", "object": {"t": "x"}, "objects": [{"t": "x"}, {"t": "y"}]});
    let singles = full
        .as_object()
        .unwrap()
        .iter()
        .map(|(name, value)| json!({(name): value}));
    let mut values: Vec<Value> = singles.collect();
    values.push(full);
    values.push(json!({}));
    kind("every data type", class(properties), objects(values))
}

pub(super) fn numbers() -> Kind {
    let properties = vec![
        property("i", "int"),
        property("is", "int[]"),
        property("n", "number"),
        property("ns", "number[]"),
    ];
    let ints = [
        i64::MIN,
        i64::MAX,
        -1,
        0,
        (1 << 53) - 1,
        1 << 53,
        (1 << 53) + 1,
        1 << 62,
    ];
    let floats = [
        -0.0,
        0.0,
        f64::MAX,
        f64::MIN,
        f64::MIN_POSITIVE,
        5e-324,
        1e21,
        1e20,
        1e-7,
        0.1,
        9007199254740993.0,
    ];

    let mut values: Vec<Value> = ints
        .iter()
        .map(|int| json!({"i": int, "is": [int, 0]}))
        .collect();
    values.extend(
        floats
            .iter()
            .map(|float| json!({"n": float, "ns": [float, 1]})),
    );

    kind(
        "numbers at their limits",
        class(properties),
        objects(values),
    )
}

pub(super) fn dates() -> Kind {
    let texts = [
        "0001-01-01T00:00:00Z",
        "9999-12-31T23:59:59.999999999Z",
        "2024-02-29T23:59:59.1+05:30",
        "2024-02-29T23:59:59.123456789-11:00",
        "1969-12-31T23:59:59.000000001Z",
        "2024-06-30T12:00:00+00:00",
        "2024-06-30T12:00:00.120Z",
        "2024-06-30T12:00:00+14:00",
    ];
    let values = texts.map(|text| json!({"d": text, "ds": [text, texts[0]]}));
    kind(
        "dates of any precision",
        class(vec![property("d", "date"), property("ds", "date[]")]),
        objects(values.to_vec()),
    )
}

pub(super) fn nested() -> Kind {
    let leaves = || {
        vec![
            property("t", "text"),
            property("i", "int"),
            property("n", "number"),
            property("b", "boolean"),
            property("d", "date"),
            property("u", "uuid"),
            property("ts", "text[]"),
            property("ns", "number[]"),
            property("is", "int[]"),
        ]
    };
    let mut inner = leaves();
    for depth in (1..=5).rev() {
        let kind = if depth % 2 == 0 { "object" } else { "object[]" };
        let mut members = leaves();
        members.push(
            json!({"name": format!("l{depth}"), "dataType": [kind], "nestedProperties": inner}),
        );
        inner = members;
    }
    let object = json!({"name": "o", "dataType": ["object"], "nestedProperties": inner});
    let deep = json!({"t": "deep", "i": i64::MIN, "n": -0.0, "b": false, "d": "2020-01-01T00:00:00.5+01:00", "u": id(9), "ts": [], "ns": [1e-7], "is": [1]});
    let values = vec![
        json!({"o": {"l1": [{"l2": {"l3": [{"l4": {"l5": [deep.clone(), {"t": null}]}}]}}]}}),
        json!({"o": deep}),
        json!({"o": {"l1": []}}),
        json!({"o": {"l1": [{}, {"t": "x"}]}}),
        json!({"o": {"t": null}}),
        json!({}),
    ];
    kind(
        "nested objects, six deep",
        class(vec![object]),
        objects(values),
    )
}

pub(super) fn geo() -> Kind {
    let nested = json!([
        property("latitude", "number"),
        property("longitude", "number"),
        property("label", "text")
    ]);
    let look_alike = json!({"name": "like", "dataType": ["object"], "nestedProperties": nested});
    let values = vec![
        json!({"g": {"latitude": 52.3932696, "longitude": -4.8374263}}),
        json!({"g": {"latitude": -90, "longitude": 180}}),
        json!({"g": {"latitude": 0, "longitude": 0}}),
        json!({"like": {"latitude": 1.5, "longitude": 2.5}}),
        json!({"like": {"latitude": 0.1, "longitude": 0.2, "label": "not a place"}}),
        json!({"like": {"latitude": 0.1}}),
        json!({"like": {"label": "x"}}),
    ];
    kind(
        "places and what looks like them",
        class(vec![property("g", "geoCoordinates"), look_alike]),
        objects(values),
    )
}

pub(super) fn arrays() -> Kind {
    let types = ["text", "int", "number", "boolean", "date", "uuid"];
    let mut properties = types
        .map(|name| property(&format!("{name}s"), &format!("{name}[]")))
        .to_vec();
    properties.push(json!({"name": "objects", "dataType": ["object[]"], "nestedProperties": [property("t", "text"), property("ts", "text[]")]}));
    let empty: serde_json::Map<String, Value> = properties
        .iter()
        .map(|p| (p["name"].as_str().unwrap().to_owned(), json!([])))
        .collect();
    let nulls: serde_json::Map<String, Value> = empty
        .keys()
        .map(|name| (name.clone(), Value::Null))
        .collect();
    let values = vec![
        json!(empty),
        json!(nulls),
        json!({}),
        json!({"texts": [""]}),
        json!({"objects": [{"ts": []}, {"t": null}, {}]}),
        json!({"ints": [], "texts": null}),
    ];
    kind("empty, null and absent", class(properties), objects(values))
}

pub(super) fn texts() -> Kind {
    let texts = [
        "",
        "Ünïcode 東京 😀 \u{10ffff}",
        "\u{0}\u{1}\u{1f}\u{7f}",
        "\u{2028}\u{2029}\u{feff}",
        "<>&\"\\/\u{8}\u{c}\n\r\t",
        "a\u{301} á",
        "null",
        "{\"a\":[1]}",
    ];
    let values = texts.map(|text| json!({"t": text, "ts": [text, ""]}));
    kind(
        "text of every sort",
        class(vec![property("t", "text"), property("ts", "text[]")]),
        objects(values.to_vec()),
    )
}

pub(super) fn phones() -> Kind {
    let values = vec![
        json!({"p": {"input": "020 1234567", "defaultCountry": "nl"}}),
        json!({"p": {"input": "+49 30 1234567"}}),
        json!({"p": {"input": "+31 20 7654321", "defaultCountry": "DE"}}),
        json!({"p": {"input": "030 123456", "defaultCountry": "DE"}}),
    ];
    kind(
        "phone numbers",
        class(vec![property("p", "phoneNumber")]),
        objects(values),
    )
}

pub(super) fn blobs() -> Kind {
    use base64::Engine as _;
    let encode = |bytes: &[u8]| base64::engine::general_purpose::STANDARD.encode(bytes);
    let values = [1usize, 2, 3, 1_000, 100_000]
        .map(|length| json!({"b": encode(&vec![length as u8; length])}));
    kind(
        "blobs",
        class(vec![property("b", "blob")]),
        objects(values.to_vec()),
    )
}

pub(super) fn hashes() -> Kind {
    let values = vec![json!({"h": "aGVsbG8=", "t": "x"}), json!({"t": "y"})];
    Kind {
        exit_code: 3,
        ignored: vec!["h"],
        since: (1, 37),
        ..kind(
            "blobHash, which cannot come back",
            class(vec![property("h", "blobHash"), property("t", "text")]),
            objects(values),
        )
    }
}
