//! Fuzzes schema patches, definitions, and what jobs record.

use super::request::{
    BackupOptions, ClearOptions, CopyOptions, Limits, Request, RestoreOptions, Work,
};
use crate::fuzz::fuzz;
use crate::live::identity::IdentityMarks;
use crate::model::{CollectionName, Definition};
use crate::receiver::Reshape;

const DEFINITION: &str = concat!(
    r#"{"class":"A","replicationConfig":{"factor":1},"shardingConfig":{"desiredCount":1,"#,
    r#""actualCount":1},"multiTenancyConfig":{"enabled":false},"properties":[{"name":"t","#,
    r#""dataType":["text"]}]}"#,
);
const KEPT: &str = r#"{"version":1,"definition":{"class":"A"},"tenants":[{"name":"a","status":"HOT"}],"incarnation":{"shards":["x"]},"witnesses":[]}"#;
const PATCH: &str =
    r#"{"replicationConfig":{"factor":3},"vectorizer":null,"multiTenancyConfig":{"enabled":true}}"#;

/// Parses the input as a definition, and as a patch for a known definition.
fn reshape(input: &[u8]) -> bool {
    let text = String::from_utf8_lossy(input).into_owned();
    let _ = crate::live::obligations::definition::parse_saved_definition(&text);
    for definition in Definition::all_in(&text).unwrap_or_default() {
        let _ = (definition.translated(), definition.check_type_lists());
    }
    let known = Definition::parse(DEFINITION.to_owned()).unwrap();
    let patch = serde_json::from_slice(input).ok();
    let reshape = |patch| Reshape {
        without_vectorizers: true,
        schema: None,
        patch,
        replication_factor: Some(2),
        shards: Some(3),
    };
    let patched = reshape(patch).apply_user_changes(known).is_ok();
    let changed = Definition::parse(text)
        .is_ok_and(|definition| reshape(None).apply_user_changes(definition).is_ok());
    patched | changed
}

fuzz!(patches_and_definitions, [DEFINITION, KEPT, PATCH], reshape);

fn records() -> Vec<String> {
    let name = || CollectionName::parse("A").unwrap();
    let works = [
        Work::Backup(vec![BackupOptions::new(name(), "/backups")]),
        Work::Restore(vec![RestoreOptions::new("/backups/a")]),
        Work::Copy(vec![CopyOptions::new(name(), name())]),
        Work::Clear(vec![ClearOptions::new(name())]),
    ];
    let request = |work| serde_json::to_string(&Request::new(work, Limits::default())).unwrap();
    let marks = IdentityMarks::from_shard_names(vec!["a".to_owned()])
        .to_json()
        .unwrap();
    works.into_iter().map(request).chain([marks]).collect()
}

/// Reads the input as `request.json` and as `identity.json`.
fn read_record(input: &[u8]) -> bool {
    let marks = IdentityMarks::parse(&String::from_utf8_lossy(input));
    let request = Request::load("job".as_ref(), |_| Ok(Some(input.to_vec())));
    let Ok(Some(request)) = request else {
        return marks.map(|mut marks| marks.add_witnesses([])).is_ok();
    };
    let _ = (
        request.work.required_access(),
        request.refuse_checkpoint_conflicts(),
    );
    true
}

fuzz!(requests_and_identities, records(), read_record);
