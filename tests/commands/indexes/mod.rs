//! A written collection answers searches as its source does: its quantizers, the findings of the check, and its position.

mod findings;
mod geo;
mod islands;
mod position;
mod queues;
mod training;
mod vectors;

use elysiactl::sandbox::{Settings, sample_definition};
use serde_json::Value;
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
