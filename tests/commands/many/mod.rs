//! What a night costs with many collections or tenants, and after many nights.

mod old_jobs;
mod requests;
mod tenants;

use elysiactl::sandbox::Settings;
use support::program::World;

/// A server with the small collections `C0`, `C1` and so on.
fn world_of(collections: usize) -> World {
    let world = World::new(Settings::default());
    for number in 0..collections {
        world.store().fill(&format!("C{number}"), 5, 4, 1);
    }
    world
}
