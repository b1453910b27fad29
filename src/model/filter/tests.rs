//! Filters compared with a naive evaluation, and the messages for mistakes.

use proptest::prelude::*;
use proptest::test_runner::FileFailurePersistence;
use serde_json::{Value, json};

use super::*;
use crate::model::ObjectId;

fn definition() -> Definition {
    let types = [
        ("title", "text"),
        ("year", "int"),
        ("score", "number"),
        ("open", "boolean"),
        ("day", "date"),
        ("owner", "uuid"),
        ("tags", "text[]"),
        ("sizes", "int[]"),
        ("place", "geoCoordinates"),
        ("in", "int"),
    ];
    let properties = types.map(|(name, kind)| json!({"name": name, "dataType": [kind]}));
    let definition = json!({"class": "A", "properties": properties});
    Definition::parse(definition.to_string()).unwrap()
}

fn key() -> Key {
    Key::of(ObjectId::from_u128(0xa))
}

const TIMES: Times = Times {
    created: 1_000,
    updated: 2_000,
};

fn matches(filter: &Filter, object: &Value) -> Option<bool> {
    let mut evaluation = filter.evaluate();
    evaluation.object(&key(), TIMES);
    for (name, value) in object.as_object().unwrap() {
        if !evaluation.property(name, &value.to_string()) {
            return None;
        }
    }
    Some(evaluation.is_match())
}

#[track_caller]
fn check(text: &str, object: &Value, expected: bool) {
    let filter = Filter::new(text, &definition()).unwrap_or_else(|error| panic!("{text}: {error}"));
    assert_eq!(matches(&filter, object), Some(expected), "{text}");
}

#[test]
fn values_are_compared_by_their_types() {
    let object = json!({
        "title": "A \"big\" day", "year": 9_007_199_254_740_993_i64, "score": 0.5, "open": false,
        "day": "2026-02-01T12:00:00+02:00", "owner": "00000000-0000-0000-0000-0000000000ab",
        "tags": ["a", "b"], "sizes": [], "place": {"latitude": 1, "longitude": 2}, "in": 3
    });
    for (text, expected) in [
        (r#"title = "A \"big\" day""#, true),
        (r#"title = 'A "big" day'"#, true),
        (r#"title = "a \"big\" day""#, false),
        (r#"title like "A*day""#, true),
        (r#"title like "big""#, false),
        ("year = 9007199254740993", true),
        ("year = 9007199254740992", false),
        ("year >= 9.007199254740993e15 AND year != 0", true),
        ("score > 0.49999999999999999999 and score < 1", true),
        ("open = false", true),
        ("not open = true", true),
        (r#"day = "2026-02-01T10:00:00Z""#, true),
        (r#"day >= "2026-02-01" and day < "2026-02-02""#, true),
        (r#"owner = "00000000-0000-0000-0000-0000000000AB""#, true),
        (r#"tags = "b""#, true),
        (r#"tags != "b""#, true),
        (r#"not tags in ["a", "z"]"#, false),
        (r#"tags in []"#, false),
        ("sizes > 0", false),
        ("sizes is null", false),
        ("place is not null", true),
        ("`in` = 3", true),
        (r#"id = "00000000-0000-0000-0000-00000000000a""#, true),
        (r#"_creationTimeUnix = "1970-01-01T00:00:01Z""#, true),
        (r#"_lastUpdateTimeUnix > "1970-01-01T00:00:02Z""#, false),
    ] {
        check(text, &object, expected);
    }
}

#[test]
fn a_comparison_with_an_absent_property_is_false_and_not_negates_that() {
    for object in [json!({}), json!({"year": null, "tags": null})] {
        for (text, expected) in [
            ("year = 1", false),
            ("year != 1", false),
            ("not year = 1", true),
            ("not year != 1", true),
            ("year is null", true),
            ("year is not null", false),
            (r#"not tags in ["a"]"#, true),
        ] {
            check(text, &object, expected);
        }
    }
}

#[test]
fn not_binds_before_and_and_and_before_or() {
    let object = json!({"year": 1, "title": "x", "tags": ["a"]});
    let spec = r#"title = "x" and year >= 2020 or not tags in ["a","b"]"#;
    check(spec, &object, false);
    check(spec, &json!({"tags": ["c"]}), true);
    check("year = 1 or year = 2 and year = 3", &object, true);
    check("(year = 1 or year = 2) and year = 3", &object, false);
    check("not year = 2 and year = 2", &object, false);
    check("not (year = 2 and year = 2)", &object, true);
}

#[test]
fn a_value_of_another_type_is_neither_a_match_nor_none() {
    let filter = Filter::new("year > 3", &definition()).unwrap();
    assert_eq!(matches(&filter, &json!({"year": "4"})), None);
    assert_eq!(matches(&filter, &json!({"title": 4})), Some(false));
}

#[test]
fn a_mistake_is_explained_at_its_place() {
    for (text, at, words) in [
        ("", 1, "expected a property, found the end of the filter"),
        (
            "title =",
            8,
            "expected a value, found the end of the filter",
        ),
        ("title = x", 9, "hint: put text in quotes: \"x\""),
        ("title == \"x\"", 7, "hint: write `=`"),
        ("title = “x”", 9, "hint: use straight quotes: \"text\""),
        ("title = \"x", 9, "the closing \" is missing"),
        ("é = 1", 1, "there is no property `é`"),
        (
            "title = \"é\" and",
            16,
            "expected a property, found the end",
        ),
        ("(year = 1", 10, "expected `and`, `or` or `)`"),
        ("year = 1)", 9, "expected `and`, `or` or the end, found `)`"),
        (
            "year = 1 year = 2",
            10,
            "expected `and`, `or` or the end, found `year`",
        ),
        ("year = null", 8, "hint: write `is null` or `is not null`"),
        (
            "tags not in [\"a\"]",
            6,
            "hint: write `not` before the property",
        ),
        ("tags in \"a\"", 9, "hint: write the values in brackets"),
        ("in = 3", 1, "write it in backticks: `in`"),
        ("place.latitude = 3", 6, "cannot test a nested property"),
        ("place.latitude = 3", 6, "pass --ids @ids.txt"),
        ("score = .5", 9, "a digit before the point"),
        ("yaer = 3", 1, "hint: did you mean `year`?"),
        (
            "year = \"x\"",
            8,
            "`year` has the type int, and this value has not",
        ),
        ("title = 3", 9, "hint: write a text in quotes"),
        ("title >= 3", 10, r#"so "9" is above "15""#),
        ("tags < 3", 8, "or the objects with --ids"),
        ("title != 3", 10, "hint: write a text in quotes"),
        (r#"title = "C:\docs""#, 9, "single quotes keep a backslash"),
        ("day > \"soon\"", 7, "hint: write a date in quotes"),
        ("sizes in [1, \"2\"]", 14, "`sizes` has the type int[]"),
        ("open > false", 8, "which has no order"),
        ("place = 3", 1, "cannot be compared"),
        ("year like \"1\"", 11, "`year` has the type int"),
        ("year = 12x", 8, "`12x` is not a number"),
    ] {
        let error = Filter::new(text, &definition()).unwrap_err();
        let cause = std::error::Error::source(&error).unwrap().to_string();
        assert!(
            cause.starts_with(&format!("at character {at} of")),
            "{text}: {cause}"
        );
        let said = format!("{error} hint: {}", error.hint().unwrap_or_default());
        assert!(said.contains(words), "{text}: {said}");
    }
}

#[test]
fn only_control_escapes_in_double_quotes_are_refused() {
    for letter in ["b", "f", "n", "r", "t"] {
        for text in [
            r#"a = "é\@""#,
            r#"a in ['x', "\\\@"] or b = 1"#,
            r#"not a like "\"\@*""#,
        ] {
            let text = text.replace('@', letter);
            let error = Filter::refuse_control_escapes(&text).unwrap_err();
            assert!(
                error.message().starts_with(&format!("`\\{letter}`")),
                "{error}"
            );
        }
    }
    for text in [
        r#"a = "x\\n""#,
        r#"a = "\"\u000a\/""#,
        r#"a = '"x\n"'"#,
        r#"a = "x" or `\n` = 'y\t'"#,
    ] {
        assert!(Filter::refuse_control_escapes(text).is_ok(), "{text}");
    }
}

#[test]
fn a_long_list_finds_its_values_in_any_spelling() {
    let ids = Value::from_iter((10..3_000).map(|it| ObjectId::from_u128(it).to_string()));
    let text = format!("owner in {ids}");
    for (number, expected) in [(9, false), (0xab, true)] {
        let owner = ObjectId::from_u128(number).to_string().to_uppercase();
        check(&text, &json!({"owner": owner}), expected);
    }
    assert!(Filter::abridged(&text).len() < 300);
    let object = json!({"score": 100.0, "open": true, "day": "2026-02-01T02:00:00+02:00"});
    check(
        "score in [1, 1e2] and open in [true] and day in ['2026-02-01']",
        &object,
        true,
    );
}

#[test]
fn length_and_depth_are_limited() {
    let nested = |depth: usize| "(".repeat(depth) + "year = 1" + &")".repeat(depth);
    assert!(Filter::new(&nested(32), &definition()).is_ok());
    for text in [
        nested(33),
        "not ".repeat(5_000) + "year = 1",
        "year = 1 or ".repeat(100_000) + "year = 1",
    ] {
        assert_eq!(Filter::check(&text).unwrap_err().kind(), Kind::Usage);
    }
    let flat = "year = 1 or ".repeat(1_000) + "year = 1";
    check(&flat, &json!({"year": 1}), true);
}

/// A filter as a sentence, and its result for an object.
#[derive(Clone, Debug)]
enum Naive {
    Year(&'static str, i64),
    Tag(&'static str, &'static str),
    Tags(Vec<&'static str>),
    NoYear,
    Not(Box<Naive>),
    And(Box<Naive>, Box<Naive>),
    Or(Box<Naive>, Box<Naive>),
}

impl Naive {
    fn text(&self) -> String {
        match self {
            Naive::Year(relation, year) => format!("year {relation} {year}"),
            Naive::Tag(relation, tag) => format!("tags {relation} \"{tag}\""),
            Naive::Tags(tags) => format!("tags in {}", json!(tags)),
            Naive::NoYear => "year is null".to_owned(),
            Naive::Not(inner) => format!("not ({})", inner.text()),
            Naive::And(one, two) => format!("({}) and ({})", one.text(), two.text()),
            Naive::Or(one, two) => format!("{} or {}", one.text(), two.text()),
        }
    }

    fn holds(&self, year: Option<i64>, tags: Option<&[&str]>) -> bool {
        fn compare<T: PartialOrd + ?Sized>(one: &T, relation: &str, two: &T) -> bool {
            match relation {
                "=" => one == two,
                "!=" => one != two,
                "<" => one < two,
                "<=" => one <= two,
                ">" => one > two,
                _ => one >= two,
            }
        }
        let tags_of = || tags.into_iter().flatten();
        match self {
            Naive::Year(relation, other) => {
                year.is_some_and(|year| compare(&year, relation, other))
            }
            Naive::Tag(relation, other) => tags_of().any(|tag| compare(*tag, relation, *other)),
            Naive::Tags(others) => tags_of().any(|tag| others.contains(tag)),
            Naive::NoYear => year.is_none(),
            Naive::Not(inner) => !inner.holds(year, tags),
            Naive::And(one, two) => one.holds(year, tags) && two.holds(year, tags),
            Naive::Or(one, two) => one.holds(year, tags) || two.holds(year, tags),
        }
    }
}

fn naive() -> impl Strategy<Value = Naive> {
    let relation = || prop::sample::select(vec!["=", "!=", "<", "<=", ">", ">="]);
    let tag = || prop::sample::select(vec!["", "a", "b", "é"]);
    let test = prop_oneof![
        (relation(), -2..3_i64).prop_map(|(relation, year)| Naive::Year(relation, year)),
        (relation(), tag()).prop_map(|(relation, tag)| Naive::Tag(relation, tag)),
        prop::collection::vec(tag(), 0..3).prop_map(Naive::Tags),
        Just(Naive::NoYear),
    ];
    test.prop_recursive(4, 24, 2, |inner| {
        let pair = || {
            (
                inner.clone().prop_map(Box::new),
                inner.clone().prop_map(Box::new),
            )
        };
        prop_oneof![
            inner.clone().prop_map(|inner| Naive::Not(Box::new(inner))),
            pair().prop_map(|(one, two)| Naive::And(one, two)),
            pair().prop_map(|(one, two)| Naive::Or(one, two)),
        ]
    })
}

proptest! {
    #![proptest_config(ProptestConfig {
        cases: 500,
        failure_persistence: Some(Box::new(FileFailurePersistence::Direct("proptest-regressions/filter.txt"))),
        ..ProptestConfig::default()
    })]

    #[test]
    fn a_filter_agrees_with_a_naive_evaluation(
        naive in naive(),
        year in prop::option::of(-2..3_i64),
        tags in prop::option::of(prop::collection::vec(prop::sample::select(vec!["", "a", "b", "é"]), 0..3)),
    ) {
        let filter = Filter::new(&naive.text(), &definition()).unwrap();
        let object = json!({"year": year, "tags": tags});
        prop_assert_eq!(matches(&filter, &object), Some(naive.holds(year, tags.as_deref())), "{}", filter.text());
    }

    #[test]
    fn any_text_is_parsed_or_refused(text in "[ a-c=<>!'\"`\\\\()\\[\\],.0-9é&|-]{0,40}") {
        if let Err(error) = Filter::new(&text, &definition()) {
            prop_assert!(std::error::Error::source(&error).is_some());
        }
    }
}
