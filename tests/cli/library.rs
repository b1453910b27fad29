//! The module `api` and the program work on the same jobs.

#[path = "../../examples/round_trip.rs"]
#[expect(dead_code, reason = "the test calls what `main` calls")]
mod example;

use elysiactl::api::{ClearOptions, CollectionName, Connection, Request, Risk, Runner};
use elysiactl::sandbox::Settings;
use support::program::{Moment, World};

fn block_on<T>(future: impl Future<Output = T>) -> T {
    tokio::runtime::Runtime::new().unwrap().block_on(future)
}

fn runner(world: &World) -> Runner {
    Runner::new(world.state_dir(), Connection::to(world.sandbox.url())).unwrap()
}

#[test]
fn the_example_backs_up_and_restores_with_a_key_and_grpc() {
    let world = World::new(Settings {
        api_key: Some("key".to_owned()),
        ..Settings::default()
    });
    world.store().fill("Article", 50, 4, 1);
    let mut server = Connection::to(world.sandbox.url());
    server.api_key = Some("key".to_owned().into());
    server.grpc_url = Some(world.sandbox.grpc_url());
    let code = block_on(example::round_trip(server, "Article", world.path()));
    assert_eq!(code.unwrap(), 0);
    world.assert_equal("Article", "ArticleCopy");
}

#[test]
fn a_job_of_the_program_is_resumed_by_its_id() {
    let world = World::with_objects(100);
    let listing = ("GET", "/v1/objects?class=Article");
    world.run_killed(
        "col backup Article -o out --batch-size 10",
        5,
        listing,
        Moment::Before,
    );
    let outcomes = block_on(runner(&world).resume(&world.jobs()[0].job)).unwrap();
    assert_eq!(outcomes.exit_code(), 0, "{outcomes:?}");
    assert_eq!(world.archives("out").len(), 1);
}

#[test]
fn nothing_is_deleted_without_a_yes() {
    let world = World::with_objects(10);
    let request = Request::clear([ClearOptions::new(CollectionName::parse("Article").unwrap())]);
    let refused = block_on(runner(&world).run(&request));
    assert_eq!(
        (refused.exit_code(), world.store().count("Article")),
        (15, 10)
    );
    let agreeing = runner(&world).confirm(|question| matches!(question.risk, Risk::DataLoss(_)));
    let done = block_on(agreeing.run(&request));
    assert_eq!((done.exit_code(), world.store().count("Article")), (0, 0));
}
