//! Handles the quantization that a server adds to definitions without one (`DEFAULT_QUANTIZATION`).

use serde_json::Value;

use crate::error::Result;
use crate::model::Definition;

const QUANTIZERS: [&str; 4] = ["pq", "bq", "sq", "rq"];

/// The flag that keeps the server from adding its default quantization. It matters only when a collection is created.
/// The server stores it as it was sent.
const SKIP_DEFAULT_QUANTIZATION_FLAG: &str = "skipDefaultQuantization";

/// Returns the requested definition again, changed so that the server does not add the quantization that it added in
/// `made`. `None` if it added none.
pub fn declining_quantization(asked: &Definition, made: &Definition) -> Result<Option<Definition>> {
    let mut asked = asked.value()?;
    let made = made.value()?;
    const CONFIG: &str = "vectorIndexConfig";
    let mut is_declined = match asked.get_mut(CONFIG) {
        Some(config) => opt_out_of_added_quantization(config, &made[CONFIG]),
        None => false,
    };
    let named = asked.get_mut("vectorConfig").and_then(Value::as_object_mut);
    for (name, vector) in named.into_iter().flatten() {
        let made = &made["vectorConfig"][name.as_str()][CONFIG];
        if let Some(config) = vector.get_mut(CONFIG) {
            is_declined |= opt_out_of_added_quantization(config, made);
        }
    }
    if is_declined {
        Definition::parse(asked.to_string()).map(Some)
    } else {
        Ok(None)
    }
}

/// Opts the index settings in `asked` out of the quantization that the server has added in `made`, also for the two
/// index types of a dynamic index. True if it has set a flag.
fn opt_out_of_added_quantization(asked: &mut Value, made: &Value) -> bool {
    let is_on = |config: &Value, name: &str| config[name]["enabled"] == true;
    let was_asked = QUANTIZERS.iter().any(|name| is_on(asked, name));
    let was_added = QUANTIZERS
        .iter()
        .any(|name| asked[*name]["enabled"] == false && is_on(made, name));
    let mut is_declined = was_added && !was_asked;
    let Some(members) = asked.as_object_mut() else {
        return false;
    };
    if is_declined {
        members.insert(SKIP_DEFAULT_QUANTIZATION_FLAG.to_owned(), true.into());
    }
    for inner in ["hnsw", "flat"] {
        if let Some(config) = members.get_mut(inner) {
            is_declined |= opt_out_of_added_quantization(config, &made[inner]);
        }
    }
    is_declined
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    fn declined(asked: Value, made: Value) -> Option<Value> {
        let definition = |value: Value| Definition::parse(value.to_string()).unwrap();
        let declining = declining_quantization(&definition(asked), &definition(made)).unwrap();
        declining.map(|declining| declining.value().unwrap())
    }

    #[test]
    fn only_a_quantization_added_by_the_server_is_declined() {
        let off = json!({"enabled": false});
        let on = json!({"enabled": true});
        let plain = json!({"class": "A", "vectorIndexConfig": {"rq": off, "bq": off}});
        let added = json!({"class": "A", "vectorIndexConfig": {"rq": on, "bq": off}});
        let chosen = json!({"class": "A", "vectorIndexConfig": {"rq": off, "bq": on}});
        assert_eq!(declined(plain.clone(), plain.clone()), None);
        assert_eq!(declined(added.clone(), plain.clone()), None);
        assert_eq!(declined(chosen, added.clone()), None);
        assert_eq!(declined(json!({"class": "A"}), added.clone()), None);
        let again = declined(plain, added).unwrap();
        assert_eq!(
            again["vectorIndexConfig"][SKIP_DEFAULT_QUANTIZATION_FLAG],
            true
        );
    }

    #[test]
    fn every_vector_and_both_types_of_a_dynamic_index_decline_separately() {
        let of = |x: bool, y: bool| {
            let flat = json!({"vectorIndexConfig": {"hnsw": {"rq": {"enabled": x}}, "flat": {"bq": {"enabled": y}}}});
            json!({"class": "A", "vectorConfig": {"x": flat, "y": {"vectorIndexConfig": {"rq": {"enabled": y}}}}})
        };
        let again = declined(of(false, false), of(true, false)).unwrap();
        let x = &again["vectorConfig"]["x"]["vectorIndexConfig"];
        assert_eq!(x["hnsw"][SKIP_DEFAULT_QUANTIZATION_FLAG], true);
        assert_eq!(x["flat"][SKIP_DEFAULT_QUANTIZATION_FLAG], Value::Null);
        let y = &again["vectorConfig"]["y"]["vectorIndexConfig"];
        assert_eq!(y[SKIP_DEFAULT_QUANTIZATION_FLAG], Value::Null);
    }

    #[test]
    fn settings_that_are_not_objects_are_ignored() {
        let added = json!({"class": "A", "vectorIndexConfig": {"rq": {"enabled": true}}});
        for asked in [
            json!({"class": "A", "vectorIndexConfig": "x"}),
            json!({"class": "A", "vectorIndexConfig": [1]}),
            json!({"class": "A", "vectorConfig": {"a": "x", "b": [], "c": {"vectorIndexConfig": 7}}}),
            json!({"class": "A", "vectorConfig": "x"}),
            json!({"class": "A", "vectorIndexConfig": {"hnsw": "x", "flat": []}}),
        ] {
            assert_eq!(declined(asked.clone(), added.clone()), None, "{asked}");
        }
    }
}
