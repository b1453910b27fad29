//! Replays what three real nodes of 1.40 answered while one of them was stale; `tests/scripts/record_replicas.py` has
//! recorded it. Times, names of shards and addresses differ in every run, so only the meaning of each reply is compared.

use elysiactl::sandbox::{Sandbox, Settings, Store};
use serde_json::{Value, json};

use crate::conformance::client::send;
use crate::conformance::recording::Request;

/// The texts by which a client tells the failures of a read apart.
const FAILURES: [&str; 5] = [
    "cannot resolve node name",
    "read repair error",
    "overwrite stale object",
    "overwrite deleted object",
    "deleted on another replica",
];

fn meaning(reply: &Value) -> Value {
    let object = |it: &Value| {
        json!([
            it["id"],
            it["properties"],
            it["per_node_status"],
            it["result"]["status"]
        ])
    };
    if let Some(text) = reply.pointer("/error/0/message").and_then(Value::as_str) {
        return FAILURES
            .into_iter()
            .filter(|words| text.contains(words))
            .collect();
    }
    if let Some(results) = reply.get("results") {
        return json!([
            results["matches"],
            results["successful"],
            results.pointer("/objects/0/id")
        ]);
    }
    match reply.as_array().or(reply["objects"].as_array()) {
        Some(list) => list.iter().map(object).collect(),
        None if reply.get("id").is_some() => object(reply),
        None => reply["data"].clone(),
    }
}

#[test]
fn a_sandbox_cluster_answers_like_real_nodes_with_a_stale_replica() {
    let runtime = tokio::runtime::Runtime::new().unwrap();
    let store = Store::cluster(3);
    let start = |node| runtime.block_on(Sandbox::start_with(Settings::default(), store.node(node)));
    let nodes: Vec<Sandbox> = (1..=3).map(|node| start(node).unwrap()).collect();
    let mut replayed = 0;
    for line in include_str!("exchanges/replicas.jsonl").lines() {
        let step: Value = serde_json::from_str(line).unwrap();
        let node = step["node"].as_u64().unwrap() as usize;
        if let Some(is_down) = step["is_down"].as_bool() {
            store.set_down(node, is_down);
            continue;
        }
        let path = step["path"].as_str().unwrap();
        let shard = store
            .shards(path.split('/').nth(1).unwrap_or_default())
            .concat();
        let mut request = json!({"method": step["method"]});
        if !step["body"].is_null() {
            request["body_text"] = step["body"].to_string().into();
        }
        let request: Request = serde_json::from_str(&request.to_string()).unwrap();
        let path = format!("/v1/{}", path.replace("SHARD", &shard));
        let received = send(&nodes[node - 1].addr().to_string(), &request, &path);
        let reply = serde_json::from_str(&received.body).unwrap_or_default();
        let found = json!([received.status, meaning(&reply)]);
        let recorded = json!([step["status"], meaning(&step["reply"])]);
        assert_eq!(found, recorded, "{line}");
        replayed += 1;
    }
    assert!(replayed > 120, "only {replayed} exchanges were replayed");
}
