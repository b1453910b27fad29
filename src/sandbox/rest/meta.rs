//! The routes about the server itself: links, version, nodes, and disabled services.

use serde_json::{Value, json};

use crate::sandbox::server::call::{Call, is_verbose};
use crate::sandbox::server::reply::{Answer, Reply};
use crate::sandbox::server::settings::Mode;
use crate::sandbox::store::class::{Activity, Class};
use crate::sandbox::store::memory::capitalised;
use crate::sandbox::store::shards::Shard;
use crate::weaviate::Capability;

const EDITIONS: &str = "https://docs.weaviate.io/deploy/enterprise";

/// The links under `/v1`.
pub(in crate::sandbox) fn links() -> Answer {
    let manual = "https://docs.weaviate.io/weaviate/api/rest#tag";
    let link = |href: &str, name: &str, tag: &str| json!({"documentationHref": format!("{manual}/{tag}"), "href": href, "name": name});
    Ok(Reply::ok(&json!({"links": [
        {"href": "/v1/meta", "name": "Meta information about this instance/cluster"},
        {"documentationHref": EDITIONS, "href": "/v1/meta", "name": "Edition and license state of this instance (part of /v1/meta)"},
        link("/v1/schema", "view complete schema", "schema"),
        link("/v1/schema{/:className}", "CRUD schema", "schema"),
        link("/v1/objects{/:id}", "CRUD objects", "objects"),
        link("/v1/classifications{/:id}", "trigger and view status of classifications", "classifications"),
        link("/v1/.well-known/live", "check if Weaviate is live (returns 200 on GET when live)", "well-known"),
        link("/v1/.well-known/ready", "check if Weaviate is ready (returns 200 on GET when ready)", "well-known"),
        link("/v1/.well-known/openid-configuration", "view link to openid configuration (returns 404 on GET if no openid is configured)", "well-known"),
    ]})))
}

/// The redirect from `/`.
pub(in crate::sandbox) fn redirect() -> Reply {
    let body = "{\"links\":{\"href\":\"/v1\",\"name\":\"api v1\",\"documentationHref\":\"https://docs.weaviate.io/weaviate\"}}";
    Reply {
        status: 301,
        content_type: Some("text/plain; charset=utf-8"),
        header: Some(("location", "/v1".to_owned())),
        body: body.to_owned(),
    }
}

pub(in crate::sandbox) fn meta(call: &Call<'_>, host: &str) -> Answer {
    let modules = call.settings.modules.iter();
    let modules: serde_json::Map<_, _> = modules
        .map(|name| (name.clone(), json!({"name": name})))
        .collect();
    Ok(Reply::ok(&json!({
        "grpcMaxMessageSize": call.settings.grpc_max_message_size, "hostname": format!("http://{host}"),
        "license": {"documentationHref": EDITIONS, "edition": "community"},
        "modules": modules, "version": call.settings.version,
    })))
}

/// The permissions of the key, as far as the sandbox distinguishes them; nothing without a key.
pub(in crate::sandbox) fn own_info(call: &Call<'_>) -> Answer {
    if call.settings.api_key.is_none() && !call.settings.hides_aliases {
        return Err(Reply::empty(401));
    }
    let every =
        |action: &str| json!({"action": action, "aliases": {"alias": "*", "collection": "*"}});
    let actions = if call.settings.hides_aliases {
        vec![every("create_aliases")]
    } else {
        vec![every("create_aliases"), every("read_aliases")]
    };
    let role = json!({"name": "sandbox", "permissions": actions});
    Ok(Reply::ok(
        &json!({"groups": null, "roles": [role], "username": "sandbox"}),
    ))
}

/// The nodes with the shards of all classes, or of one.
pub(in crate::sandbox) fn nodes(call: &Call<'_>, class: Option<&str>) -> Answer {
    let verbose = is_verbose(call.query("output").unwrap_or_default())
        .map_err(|text| Reply::error(422, text))?;
    if let Some(class) = class {
        call.store.drain_queues(class);
    }

    let data = call.store.read();
    let classes: Vec<&Class> = match class {
        None => data
            .classes
            .values()
            .filter(|it| !data.lacks_index(it))
            .collect(),
        Some(name) => match data.class(name) {
            Some(class) => vec![class],
            None => {
                return Err(Reply::error(
                    404,
                    format!("class \"{}\" not found", capitalised(name)),
                ));
            }
        },
    };

    let mode = match call.settings.mode {
        Mode::ReadWrite => "ReadWrite",
        Mode::ReadOnly => "ReadOnly",
        Mode::WriteOnly => "WriteOnly",
    };
    let mut node = json!({
        "batchStats": {"queueLength": 0, "ratePerSecond": 0}, "name": "node1", "operationalMode": mode,
        "shards": null, "status": "HEALTHY", "version": call.settings.version,
    });
    if data.indexed_per_poll.is_some() {
        node["batchStats"] = json!({"ratePerSecond": 0});
    }

    if verbose {
        // 1.34 knows the name of a shard and 1.30 ignores it, as they do the movement of replicas.
        let is_known = class.is_some() && call.settings.has(Capability::ReplicaMovement);
        let only = if is_known {
            call.query("shardName")
        } else {
            None
        };
        let of_class = |class: &Class| shards(class, only.unwrap_or_default());
        let shards: Vec<Value> = classes.into_iter().flat_map(of_class).collect();
        // The counts of a real server are delayed and do not include new objects.
        node["stats"] = json!({"objectCount": 0, "shardCount": shards.len()});
        node["shards"] = if shards.is_empty() {
            Value::Null
        } else {
            Value::Array(shards)
        };
    }

    Ok(Reply::ok(&json!({"nodes": [node]})))
}

/// The active shards of a class, or `only` the one with this name unless that is empty.
fn shards(class: &Class, only: &str) -> Vec<Value> {
    let shown = |shard: &Shard| {
        let queued = class.queue_length(&shard.name);
        let is_loaded = !class.is_damaged(&shard.name);
        let status = if is_loaded {
            shard.status(queued)
        } else {
            "LAZY_LOADING"
        };
        json!({
            "asyncReplicationStatus": [], "class": class.name, "compressed": shard.is_trained, "loaded": is_loaded,
            "name": shard.name, "numberOfReplicas": 1, "objectCount": 0, "replicationFactor": 1,
            "vectorIndexingStatus": status, "vectorQueueLength": queued,
        })
    };
    // An inactive tenant has no shard on the node.
    let is_there = |shard: &&Shard| {
        let partition = class.partitions.get(&shard.name);
        partition.is_none_or(|it| it.activity == Activity::Hot)
    };
    class
        .shards
        .selected(only)
        .filter(is_there)
        .map(shown)
        .collect()
}

/// A node that is away is not listed, but the other nodes still count it as a member.
pub(in crate::sandbox) fn statistics(call: &Call<'_>, host: &str) -> Answer {
    let nodes = call.store.read().nodes.clone();
    let members =
        (1..=1 + nodes.others + call.settings.lost_nodes).map(|number| format!("node{number}"));
    // The nodes of one cluster know each other under the same addresses.
    let address = |id: &str| {
        if nodes.others == 0 {
            host.to_owned()
        } else {
            format!("{id}:8300")
        }
    };
    let member = |id: String| json!({"address": address(&id), "id": id, "suffrage": 0});
    let known: Vec<Value> = members.map(member).collect();
    let node = |number| {
        let mut node = json!({"name": format!("node{number}"), "status": "HEALTHY", "ready": true, "raft": {"latestConfiguration": known}});
        if !nodes.restarted.is_empty() {
            let entries = json!((3 + nodes.restarted.len()).to_string());
            node["raft"]["appliedIndex"] = entries.clone();
            node["raft"]["commitIndex"] = entries;
        }
        if nodes.restarted.contains(&number) {
            node["initialLastAppliedIndex"] = 3.into();
        }
        node
    };
    let statistics: Vec<Value> = nodes.up().map(node).collect();
    Ok(Reply::ok(
        &json!({"statistics": statistics, "synchronized": true}),
    ))
}

/// A request for a backup service that no module provides.
pub(in crate::sandbox) fn no_backups(what: &str, name: &str) -> Answer {
    let why = format!("backup: {name} not found, did you enable the right module?");
    Err(Reply::error(
        422,
        format!("no backup {what} \"{name}\": {why}"),
    ))
}

pub(in crate::sandbox) fn no_export() -> Answer {
    let text = "export API is disabled; enable it via EXPORT_ENABLED=true or the runtime config";
    Err(Reply::error(422, text))
}
