//! Random collections, batch sizes, lane counts, layouts, faults and interruptions. The restored collection must
//! equal the original.

mod shapes;
mod world;

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use elysiactl::api::{Codec, Connection, Format, Inactive, Outcome, Stop, Transport};
use elysiactl::error::{Error, Kind, Result};
use elysiactl::event::{Event, Reporter};
use elysiactl::model::CollectionName;
use elysiactl::sandbox::{Activity, Fault, Rule, Sandbox, Settings, When};
use elysiactl::testing::compare::verify;
use elysiactl::testing::journal::StoreKind;
use elysiactl::testing::session::Session;
use elysiactl::testing::weaviate::{Client, Role};
use proptest::prelude::*;
use proptest::test_runner::{Config, FileFailurePersistence, RngSeed};
use serde_json::{Value, json};
use shapes::{Shape, shape};
use support::api::{backup, restore};
use support::sample;
use support::{backup_request, restore_request, session_reporting_to};
use world::{World, body, definition, world};

/// How a collection is backed up and restored.
#[derive(Debug, Clone)]
struct Way {
    batch_size: u32,
    workers: u32,
    format: Format,
    codec: Codec,
    /// Only REST, or gRPC where it is exact.
    transport: Transport,
    faults: Vec<(Fault, u64, f64)>,
    /// The number of events after which each run of a verb is stopped.
    stops: Vec<u64>,
}

fn way() -> impl Strategy<Value = Way> {
    let layout = prop_oneof![
        Just((Format::Json, Codec::None)),
        Just((Format::Json, Codec::Gzip)),
        Just((Format::Json, Codec::Zstd)),
        Just((Format::Json, Codec::Lz4)),
        Just((Format::Jsonl, Codec::None)),
        Just((Format::Jsonl, Codec::Zstd)),
    ];
    let fault = prop_oneof![
        Just(Fault::ResetBefore),
        Just(Fault::ResetAfter),
        (0..900usize).prop_map(Fault::Truncate),
        Just(Fault::EmptyBefore),
        Just(Fault::EmptyAfter),
        (1..20usize).prop_map(Fault::ShortPage),
        prop_oneof![Just(500u16), Just(502), Just(503), Just(504), Just(429)].prop_map(|status| {
            Fault::Status {
                status,
                retry_after: None,
                body: "{}".to_owned(),
            }
        }),
    ];
    let faults = proptest::collection::vec((fault, any::<u64>(), 0.01..0.2f64), 0..4);
    let stops = proptest::collection::vec(1..60u64, 0..4);

    (
        prop_oneof![1 => 1..8u32, 5 => 8..120u32],
        1..6u32,
        layout,
        prop_oneof![2 => Just(Transport::Auto), 1 => Just(Transport::Rest)],
        faults,
        stops,
    )
        .prop_map(
            |(batch_size, workers, (format, codec), transport, faults, stops)| Way {
                batch_size,
                workers,
                format,
                codec,
                transport,
                faults,
                stops,
            },
        )
}

/// Requests a stop at the n-th event.
struct StopAt {
    left: AtomicU64,
    stop: Stop,
}

impl Reporter for StopAt {
    fn event(&self, _: &Event<'_>) {
        if self.left.fetch_sub(1, Ordering::Relaxed) == 1 {
            self.stop.ask();
        }
    }
}

/// Runs a verb, with the selected interruptions, until it finishes.
async fn run(
    way: &Way,
    state: &std::path::Path,
    verb: impl AsyncFn(&Session) -> Result<Outcome>,
) -> Result<Outcome> {
    for stop_at in way.stops.iter().copied().chain([u64::MAX]) {
        let stop = Stop::new(std::time::Duration::from_secs(20));
        let reporter = StopAt {
            left: AtomicU64::new(stop_at),
            stop: stop.clone(),
        };
        let mut session = session_reporting_to(state, Arc::new(reporter));
        session.stop = stop;
        session.store = if way.batch_size.is_multiple_of(4) {
            StoreKind::Sled
        } else {
            StoreKind::File
        };
        session.tuning.batch_size = Some(way.batch_size);
        session.tuning.workers = Some(way.workers);
        match verb(&session).await {
            Err(error) if error.kind() == Kind::Interrupted && stop_at < u64::MAX => {}
            outcome => return outcome,
        }
    }
    Err(Error::new(Kind::Failed, "never ended"))
}

/// Fills a sandbox with requests, so that every value passes the checks of the server.
async fn build(sandbox: &Sandbox, world: &World) {
    sandbox.store().create(&definition(world)).unwrap();
    for tenant in 0..world.tenants {
        sandbox
            .store()
            .add_tenant("World", &format!("tenant{tenant}"), Activity::Hot);
    }
    let objects: Vec<Value> = world
        .objects
        .iter()
        .map(|generated| body(world, generated))
        .collect();
    if objects.is_empty() {
        return;
    }
    let address = sandbox.addr();
    let body = json!({"objects": objects}).to_string();
    let reply =
        tokio::task::spawn_blocking(move || support::post(address, "/v1/batch/objects", &body))
            .await
            .unwrap();
    assert!(
        !reply.contains("FAILED") && reply.starts_with("HTTP/1.1 200"),
        "{reply:.2000}"
    );
}

/// Only the whole sweep tries new cases each time.
fn seed() -> RngSeed {
    sample::size(
        RngSeed::Fixed(sample::draw((), usize::MAX) as u64),
        RngSeed::Random,
    )
}

async fn comes_back_equal(world: World, way: Way) {
    let sandbox = Sandbox::start(Settings::default()).await.unwrap();
    build(&sandbox, &world).await;
    let folder = support::memory_folder();
    for (fault, seed, chance) in &way.faults {
        sandbox
            .faults()
            .add(Rule::any(When::Chance(*chance, *seed), fault.clone()));
    }
    let server = Connection {
        transport: way.transport,
        ..sandbox.connection()
    };

    let mut request = backup_request(&server, "World", &folder.path().join("out"));
    request.format = way.format;
    request.codec = way.codec;
    let saved = run(&way, &folder.path().join("backup"), async |session| {
        backup(session, &request).await
    })
    .await
    .unwrap();
    let expected = sandbox.store().dump("World");
    assert_eq!(
        (saved.exit_code, saved.tally.accepted),
        (0, expected.len() as u64),
        "{saved:?}"
    );
    let archive = saved.archive.unwrap();
    assert_eq!(
        verify(&archive).unwrap().object_count,
        expected.len() as u64
    );

    let request = restore_request(&server, &archive, Some("Copy"));
    let back = run(&way, &folder.path().join("restore"), async |session| {
        restore(session, &request).await
    })
    .await
    .unwrap();
    assert_eq!(
        (back.exit_code, back.tally.accepted),
        (0, expected.len() as u64),
        "{back:?}"
    );

    assert!(
        sandbox.store().dump("Copy") == expected,
        "other objects came back"
    );
    assert_eq!(
        sandbox.store().tenants("Copy"),
        sandbox.store().tenants("World")
    );

    sandbox.stop().await;
}

proptest! {
    #![proptest_config(Config {
        cases: sample::size(8, 70),
        rng_seed: seed(),
        max_shrink_iters: 60,
        failure_persistence: Some(Box::new(FileFailurePersistence::Direct("proptest-regressions/properties.txt"))),
        ..Config::default()
    })]

    #[test]
    #[ignore = "thorough"]
    fn every_collection_comes_back_equal_whatever_the_network_and_the_user_do(world in world(), way in way()) {
        let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(2).enable_all().build().unwrap();
        runtime.block_on(comes_back_equal(world, way));
    }
}

/// Many cases share one server, and use an in-memory file system if available, because these tests look for errors
/// with values.
struct Bench {
    runtime: tokio::runtime::Runtime,
    sandbox: Sandbox,
    cases: AtomicU64,
}

static BENCH: std::sync::LazyLock<Bench> = std::sync::LazyLock::new(|| {
    let runtime = tokio::runtime::Builder::new_multi_thread()
        .worker_threads(2)
        .enable_all()
        .build()
        .unwrap();
    let sandbox = runtime
        .block_on(Sandbox::start(Settings::default()))
        .unwrap();
    Bench {
        runtime,
        sandbox,
        cases: AtomicU64::new(0),
    }
});

async fn make(sandbox: &Sandbox, shape: &Shape, class: &str) {
    let client = Client::new(&Connection::to(sandbox.url()), Role::Target).unwrap();
    let name = CollectionName::parse(class).unwrap();
    sandbox.store().create(&shape.definition(class)).unwrap();
    if let Some(named) = shape.update() {
        let mut definition = sandbox.store().definition(class).unwrap();
        definition["vectorConfig"] = named;
        client.update(&name, &definition).await.unwrap();
    }
    for number in 0..shape.tenants.len() {
        sandbox
            .store()
            .add_tenant(class, &shapes::tenant(number), Activity::Hot);
    }
    let objects = shape.posted(class);
    if !objects.is_empty() {
        let address = sandbox.addr();
        let body = json!({"objects": objects}).to_string();
        let reply =
            tokio::task::spawn_blocking(move || support::post(address, "/v1/batch/objects", &body));
        let reply = reply.await.unwrap();
        assert!(
            reply.starts_with("HTTP/1.1 200") && !reply.contains("FAILED"),
            "{reply:.2000}"
        );
    }
    for (number, is_active) in shape.tenants.iter().enumerate() {
        let activity = if *is_active {
            Activity::Hot
        } else {
            Activity::Cold
        };
        sandbox
            .store()
            .set_activity(class, &shapes::tenant(number), activity);
    }
}

async fn shape_comes_back(bench: &Bench, shape: Shape, is_document: bool) {
    let number = bench.cases.fetch_add(1, Ordering::Relaxed);
    let class = format!("Case{number}");
    let copy = format!("Copy{number}");
    let sandbox = &bench.sandbox;
    let store = bench.sandbox.store();
    make(sandbox, &shape, &class).await;
    let folder = support::memory_folder();
    let mut session = support::session(&folder.path().join("state"));
    session.store = StoreKind::File;
    session.tuning.batch_size = Some(7);

    let mut request = backup_request(&sandbox.connection(), &class, &folder.path().join("out"));
    request.inactive = Inactive::Activate;
    (request.format, request.codec) = if is_document {
        (Format::Json, Codec::None)
    } else {
        (Format::Jsonl, Codec::Zstd)
    };
    let saved = backup(&session, &request).await.unwrap();
    assert_eq!(saved.exit_code, 0, "{saved:?}");

    let back = restore_request(&sandbox.connection(), &saved.archive.unwrap(), Some(&copy));
    let back = restore(&session, &back).await.unwrap();
    assert_eq!(
        (back.exit_code, back.tally.accepted),
        (0, saved.tally.accepted),
        "{back:?}"
    );

    assert_eq!(store.dump(&copy), store.dump(&class));
    assert_eq!(store.tenants(&copy), store.tenants(&class));
    let mut old = store.definition(&class).unwrap();
    let new = store.definition(&copy).unwrap();
    old["class"] = new["class"].clone();
    assert_eq!(old, new);

    let client = Client::new(&Connection::to(sandbox.url()), Role::Target).unwrap();
    #[allow(
        clippy::disallowed_methods,
        reason = "the test has created the collection"
    )]
    for name in [class, copy] {
        client
            .delete(&CollectionName::parse(&name).unwrap())
            .await
            .unwrap();
    }
}

proptest! {
    #![proptest_config(Config {
        cases: sample::size(20, 500),
        rng_seed: seed(),
        max_shrink_iters: 200,
        failure_persistence: Some(Box::new(FileFailurePersistence::Direct("proptest-regressions/shapes.txt"))),
        ..Config::default()
    })]

    #[test]
    #[ignore = "thorough"]
    fn every_definition_comes_back_equal_from_a_document(shape in shape()) {
        BENCH.runtime.block_on(shape_comes_back(&BENCH, shape, true));
    }

    #[test]
    #[ignore = "thorough"]
    fn every_definition_comes_back_equal_from_a_folder(shape in shape()) {
        BENCH.runtime.block_on(shape_comes_back(&BENCH, shape, false));
    }
}
