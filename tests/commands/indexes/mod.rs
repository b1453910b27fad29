//! A written collection answers searches as its source does: its quantizers, the findings of the check, and its position.

mod findings;
mod flushes;
mod geo;
mod hidden_queue;
mod islands;
mod last_flush;
mod position;
mod power_cuts;
mod queues;
mod training;
mod vectors;

use elysiactl::sandbox::{Fault, Rule, Settings, When, sample_definition};
use serde_json::{Value, json};
use support::program::World;

/// An empty `Article` with these settings.
fn world_with(settings: &Value) -> World {
    let world = World::new(Settings::default());
    let mut definition = sample_definition("Article");
    for (name, value) in settings.as_object().unwrap() {
        definition[name] = value.clone();
    }
    world.store().create(&definition).unwrap();
    world
}

/// Makes an archive, and returns the command that restores it as `Copy`.
fn back_up(world: &World, flags: &str) -> String {
    let ended = world.run(&format!("col backup Article -o out {flags}"));
    format!(
        "col restore {} --name Copy",
        ended.succeeds().path().display()
    )
}

/// Makes the server answer every request of this kind with an error.
fn fail_always(world: &World, (method, path): (&str, &str), status: u16) {
    let refusal = Fault::Status {
        status,
        retry_after: None,
        body: "{}".into(),
    };
    let rule = Rule::new(method, path, When::Always, refusal);
    world.sandbox.faults().add(rule);
}

/// Lets a cluster of three nodes report an election at request `number` of this kind. That ends all other faults.
fn hold_election(world: &World, number: u64, request: (&str, &str)) {
    let statistics = |term: u64| {
        let entries = (term + 1).to_string();
        let raft =
            json!({"term": term.to_string(), "commitIndex": entries, "appliedIndex": entries});
        let node =
            |name: &str| json!({"name": name, "status": "HEALTHY", "ready": true, "raft": raft});
        let reply = Fault::Status {
            status: 200,
            retry_after: None,
            body: json!({"statistics": (["node1", "node2", "node3"].map(node))}).to_string(),
        };
        Rule::new("GET", "/v1/cluster/statistics", When::Always, reply)
    };
    let faults = world.sandbox.faults().clone();
    faults.add(statistics(2));
    let after = statistics(3);
    world.at_request(number, request, move || {
        faults.clear();
        faults.add(after);
    });
}
