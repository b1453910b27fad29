//! Fuzz tests for schema patches and recorded definitions.

use super::Reshape;
use crate::fuzz::fuzz;
use crate::model::Definition;

const DEFINITION: &str = r#"{"class":"A","replicationConfig":{"factor":1},"shardingConfig":{"desiredCount":1,"actualCount":1},"multiTenancyConfig":{"enabled":false},"properties":[{"name":"t","dataType":["text"]}]}"#;
const KEPT: &str = r#"{"version":1,"definition":{"class":"A"},"tenants":[{"name":"a","status":"HOT"}],"incarnation":{"shards":["x"]},"witnesses":[]}"#;
const PATCH: &str =
    r#"{"replicationConfig":{"factor":3},"vectorizer":null,"multiTenancyConfig":{"enabled":true}}"#;

/// Parses the input as a definition, and as a patch for a known definition.
fn reshape(input: &[u8]) -> bool {
    let text = String::from_utf8_lossy(input).into_owned();
    let _ = crate::commands::obligations::definition::definition_in(&text);
    let known = Definition::parse(DEFINITION.to_owned()).unwrap();
    let patch = serde_json::from_slice(input).ok();
    let reshape = |patch| Reshape {
        without_vectorizers: true,
        schema: None,
        patch,
        replication_factor: Some(2),
        shards: Some(3),
    };
    let patched = reshape(patch).change(known).is_ok();
    let changed =
        Definition::parse(text).is_ok_and(|definition| reshape(None).change(definition).is_ok());
    patched | changed
}

fuzz!(
    patches_and_definitions,
    [DEFINITION, KEPT, PATCH]
        .map(|text| text.as_bytes().to_vec())
        .to_vec(),
    reshape
);
