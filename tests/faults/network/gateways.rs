//! A gateway that limits requests, or that has no route while the server restarts.

use std::time::Duration;

use elysiactl::api::Transport;
use elysiactl::sandbox::{Activity, Fault, Rule, Settings, When};
use elysiactl::testing::archive::Archive;
use support::Fixture;

const OBJECTS: usize = 120;

fn of_gateway(status: u16, body: &str) -> Fault {
    let body = body.to_owned();
    Fault::Proxy { status, body }
}

/// Backs up and restores. Returns what went wrong, if anything.
async fn round_trip(fixture: &Fixture) -> Result<(), String> {
    let saved = fixture.back_up().await.map_err(|it| format!("{it:?}"))?;
    let restored = fixture.restore(&saved.archive.unwrap(), "Copy").await;
    let restored = restored.map_err(|it| format!("{it:?}"))?;
    let ids = |name| {
        Vec::from_iter(
            fixture
                .store()
                .dump(name)
                .into_iter()
                .map(|it| (it.tenant, it.id)),
        )
    };
    match (
        saved.exit_code,
        restored.exit_code,
        ids("Copy") == ids("Article"),
    ) {
        (0, 0, true) => Ok(()),
        other => Err(format!("{other:?}")),
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "thorough"]
async fn a_step_with_more_requests_than_a_limit_allows_at_once_finishes() {
    let names = Vec::from_iter((0..40).map(|it| format!("t{it}")));
    let tenants = Vec::from_iter(names.iter().map(|it| (it.as_str(), Activity::Hot)));
    for transport in [Transport::Rest, Transport::Auto] {
        let settings = Settings {
            graphql: false,
            ..Settings::default()
        };
        let fixture = Fixture::with_objects(OBJECTS).tenants(&tenants);
        let mut fixture = fixture
            .settings(settings)
            .transport(transport)
            .start()
            .await;
        fixture.patience = Duration::from_secs(5);
        let limit = Rule::any(When::Every(30), of_gateway(429, "<html>slow down</html>"));
        let limit = fixture.sandbox.faults().add(limit);
        assert_eq!(round_trip(&fixture).await, Ok(()), "{transport:?}");
        assert!(fixture.struck(limit) > 2);
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "thorough"]
async fn a_404_of_a_gateway_on_a_route_that_has_worked_is_an_outage() {
    let no_route = ["404 page not found", r#"{"message":"no route"}"#];
    for (transport, body) in [Transport::Auto, Transport::Rest].into_iter().zip(no_route) {
        // The first request of a command shows whether the address is right.
        for first in support::sample::one_in(3, 2..) {
            let fixture = Fixture::with_objects(OBJECTS).transport(transport);
            let fixture = fixture.start().await;
            let faults = fixture.sandbox.faults();
            let outage = || {
                faults.add(Rule::any(
                    When::Nth(first..=first + 11),
                    of_gateway(404, body),
                ))
            };
            let what = format!("{transport:?}, from request {first}");

            let rule = outage();
            let saved = fixture.back_up().await.expect(&what);
            let mut struck = faults.struck(rule);
            faults.clear();
            let rule = outage();
            let restored = fixture.restore(&saved.archive.unwrap(), "Copy").await;
            struck += faults.struck(rule);

            assert_eq!(
                (saved.exit_code, restored.expect(&what).exit_code),
                (0, 0),
                "{what}"
            );
            assert_eq!(fixture.store().dump("Copy").len(), OBJECTS, "{what}");
            if struck == 0 {
                break;
            }
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_404_for_the_list_of_aliases_is_confirmed_and_then_counts_as_a_missing_permission() {
    for (when, code, aliases) in [(When::Nth(1..=1), 0, 1), (When::Always, 3, 0)] {
        let fixture = Fixture::with_objects(3).start().await;
        fixture.store().add_alias("News", "Article");
        fixture
            .sandbox
            .faults()
            .add(Rule::new("GET", "/v1/aliases", when, of_gateway(404, "")));
        let saved = fixture.back_up().await.unwrap();
        let archive = Archive::open(&saved.archive.unwrap()).unwrap();
        assert_eq!((saved.exit_code, archive.aliases().len()), (code, aliases));
    }
}
