//! Through the library, each collection of a run may have ids of its own.

use std::sync::Arc;
use std::time::Duration;

use elysiactl::api::{
    ClearOptions, CollectionName, Connection, Event, Reporter, Request, Runner, Stop, Subset,
};
use elysiactl::model::{IdSet, ObjectId};
use elysiactl::sandbox::sample_id;
use support::program::World;

struct StopAtStart(Stop);

impl Reporter for StopAtStart {
    fn event(&self, event: &Event<'_>) {
        if matches!(event, Event::Started { .. }) {
            self.0.ask();
        }
    }
}

#[test]
fn a_resumed_clear_deletes_the_ids_of_each_collection() {
    let world = World::with_objects(0);
    let all = [("First", Some(2)), ("Second", Some(3)), ("Whole", None)];
    let request = Request::clear(all.map(|(name, count)| {
        world.store().fill(name, 10, 4, 1);
        let id = |at| ObjectId::from_u128(sample_id(name, 1, at).as_u128());
        ClearOptions::new(CollectionName::parse(name).unwrap()).subset(Subset {
            ids: count.map(|count| IdSet::of((0..count).map(id).collect())),
            ..Subset::default()
        })
    }));
    let counts = || all.map(|(name, _)| world.store().count(name));
    let runner = Runner::new(world.state_dir(), Connection::to(world.sandbox.url()));
    let runner = runner.unwrap().confirm(|_| true);
    let stop = Stop::new(Duration::from_secs(60));
    let stopping = runner
        .clone()
        .stop(stop.clone())
        .events(Arc::new(StopAtStart(stop)));
    let runtime = || tokio::runtime::Runtime::new().unwrap();
    assert_ne!(runtime().block_on(stopping.run(&request)).exit_code(), 0);
    assert_eq!(counts()[1..], [10, 10]);

    let outcomes = runtime()
        .block_on(runner.resume(&world.jobs()[0].job))
        .unwrap();
    assert_eq!(
        (outcomes.exit_code(), counts()),
        (0, [8, 7, 0]),
        "{outcomes:?}"
    );
}
