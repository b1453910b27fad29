//! The sandbox searches exactly, with code of its own. So recall is 1 only if the drill's neighbours are exact, too.

use elysiactl::sandbox::{Activity, Fault, Rule, Settings, When};
use serde_json::{Value, json};
use support::program::{Exit, World};

use crate::drill::fixture::{assert_clean, back_up, insert, lines, spare};

const METRICS: [&str; 5] = ["cosine", "dot", "hamming", "l2-squared", "manhattan"];

/// Two tenants with a vector for each metric, a multi-vector, and a vector without an index.
fn vectors() -> World {
    let index = |settings: Value| json!({"vectorizer": {"none": {}}, "vectorIndexType": "hnsw", "vectorIndexConfig": settings});
    let names = METRICS.map(|metric| metric.replace('-', "_"));
    let mut config = json!({
        "multi": index(json!({"multivector": {"enabled": true}})),
        "skipped": index(json!({"skip": true})),
    });
    for (name, metric) in names.iter().zip(METRICS) {
        config[name] = index(json!({"distance": metric}));
    }
    let world = World::new(Settings::default());
    let tenancy = json!({"enabled": true});
    let definition =
        json!({"class": "Point", "vectorConfig": config, "multiTenancyConfig": tenancy});
    world.store().create(&definition).unwrap();
    let mut random = fastrand::Rng::with_seed(1);
    // Few different numbers, so that many distances are equal.
    let mut row = || Vec::from_iter((0..11).map(|_| f32::from(random.i8(-1..3)) / 2.0));
    for (tenant, objects) in [("large", 25), ("small", 4)] {
        world.store().add_tenant("Point", tenant, Activity::Hot);
        let object = |_| {
            let mut vectors = json!({"multi": [row(), row(), row()], "skipped": row()});
            names.iter().for_each(|name| vectors[name] = json!(row()));
            json!({"class": "Point", "tenant": tenant, "vectors": vectors})
        };
        insert(&world, (0..objects).map(object));
    }
    back_up(&world);
    world
}

#[test]
#[ignore = "thorough"]
fn an_exact_server_has_full_recall_for_every_metric_over_both_protocols() {
    let source = vectors();
    for transport in ["rest", "grpc"] {
        let (world, drill) = spare(&source);
        let ended = world.run(&format!("{drill} --json --transport {transport}"));
        let found = &lines(&ended.succeeds(), "drill")[0]["vectors"];
        let found = found.as_array().unwrap().iter();
        let found = found.map(|it| json!([it["distance"], it["searches"], it["recall"]]));
        let mut expected = METRICS.map(|metric| json!([metric, 29, 1.0])).to_vec();
        expected.push(json!(["cosine", 20, 1.0]));
        assert_eq!(found.collect::<Vec<_>>(), expected, "{transport}");
    }
}

#[test]
#[ignore = "thorough"]
fn a_server_that_finds_half_of_the_neighbours_fails_only_below_the_minimum() {
    let source = World::with_objects(130);
    back_up(&source);
    let (world, drill) = spare(&source);
    let drill = format!("{drill} --transport grpc");
    // The object itself, and five others.
    let rule = Rule::grpc("Search", When::Always, Fault::ShortPage(6));
    world.sandbox.faults().add(rule);
    let ended = world.run(&format!("{drill} --json")).succeeds();
    let found = &lines(&ended, "drill")[0];
    assert_eq!(found["recall"], 0.5);
    assert_eq!(found["vectors"][0]["searches"], 100);
    let ended = world
        .run(&format!("{drill} --min-recall 0.6"))
        .exits(Exit::Difference);
    ended.assert_says("recall@10 is 0.500, below --min-recall 0.6");
    assert_clean(&world);
    let check = source.run("backups check --from out --max-drill-age 1d");
    check.exits(Exit::Difference);
    world
        .run(&format!("{drill} --min-recall 90"))
        .exits(Exit::Usage);
}
