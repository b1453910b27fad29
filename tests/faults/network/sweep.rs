//! One fault at each request of a job in turn, so that every kind of request is covered. The sample gives half of the
//! requests one of the faults, and half of them the empty 404 of a gateway.

use std::path::Path;

use elysiactl::api::Transport;
use elysiactl::sandbox::{Fault, Rule, Sandbox, Store, When};
use elysiactl::testing::archive::Archive;
use elysiactl::testing::compare::verify;
use support::api::{backup, restore};
use support::{Fixture, status};

use crate::network::calls::{shown, with_everything};

const FAULTS: [fn() -> Fault; 9] = [
    || Fault::Proxy {
        status: 404,
        body: String::new(),
    },
    || Fault::ResetBefore,
    || Fault::ResetAfter,
    || Fault::Truncate(3),
    || Fault::EmptyBefore,
    || Fault::EmptyAfter,
    || status(500),
    || status(503),
    || status(429),
];

/// The requests that get the fault with this number. A 404 means something else for each request, so more get that one.
fn requests(number: usize) -> Box<dyn Iterator<Item = u64>> {
    match number.checked_sub(1) {
        None => Box::new(support::sample::one_in(2, 1..)),
        Some(row) => Box::new(support::sample::of_row(
            2 * row,
            2 * (FAULTS.len() - 1),
            1..,
        )),
    }
}

fn at(sandbox: &Sandbox, request: u64, fault: Fault) -> usize {
    let rule = Rule::any(When::Nth(request..=request), fault);
    sandbox.faults().add(rule)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "thorough"]
async fn a_backup_survives_each_fault_at_each_of_its_requests() {
    backup_survives(with_everything(Transport::Rest).await).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "thorough"]
async fn a_backup_over_grpc_survives_each_fault_at_each_of_its_requests() {
    backup_survives(with_everything(Transport::Grpc).await).await;
}

async fn backup_survives(mut fixture: Fixture) {
    fixture.batch_size = 5;
    let clean = objects_in(&fixture.archive().await);
    let mut failed = Vec::new();
    for (number, fault) in FAULTS.into_iter().enumerate() {
        let mut last = 0;
        for request in requests(number) {
            last = request;
            fixture.sandbox.faults().clear();
            let what = format!("{:?} at request {request}", fault());
            let rule = at(&fixture.sandbox, request, fault());
            let mut asked = fixture.backup_request();
            let job = format!("backup-{number}-{request}");
            asked.destination = fixture.path().join(&job).join("out");
            let saved = backup(&fixture.session(&job), &asked).await;
            if fixture.struck(rule) == 0 {
                break;
            }
            let saved = match saved {
                Ok(saved) => saved,
                Err(error) => {
                    failed.push(format!("{what}: {}", shown(&error)));
                    continue;
                }
            };
            let kept = (saved.exit_code, saved.tally.accepted);
            assert_eq!(kept, (0, 24), "{what}: {saved:?}");
            let path = saved.archive.unwrap();
            verify(&path).unwrap();
            assert!(objects_in(&path) == clean, "{what}: other objects");
            let archive = Archive::open(&path).unwrap();
            assert_eq!(archive.aliases(), ["News"], "{what}");
            assert_eq!(archive.tenants().len(), 3, "{what}");
        }
        assert!(last > 20, "only {last} requests were struck");
    }
    assert!(failed.is_empty(), "{}", failed.join("\n"));
    fixture.sandbox.stop().await;
}

/// The objects in an uncompressed document, sorted by tenant and id.
fn objects_in(archive: &Path) -> Vec<String> {
    let text = std::fs::read_to_string(archive).unwrap();
    let document: serde_json::Value = serde_json::from_str(&text).unwrap();
    let objects = document["objects"].as_array().unwrap();
    let mut objects: Vec<String> = objects.iter().map(ToString::to_string).collect();
    objects.sort();
    objects
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "thorough"]
async fn a_restore_survives_each_fault_at_each_of_its_requests() {
    restore_survives(with_everything(Transport::Rest).await).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "thorough"]
async fn a_restore_over_grpc_survives_each_fault_at_each_of_its_requests() {
    restore_survives(with_everything(Transport::Grpc).await).await;
}

async fn restore_survives(mut fixture: Fixture) {
    fixture.batch_size = 5;
    let archive = fixture.archive().await;
    let store = fixture.sandbox.store().clone();
    let source = store.dump("Article");
    let nothing = Store::new().snapshot();

    let mut failed = Vec::new();
    for (number, fault) in FAULTS.into_iter().enumerate() {
        let mut last = 0;
        for request in requests(number) {
            last = request;
            // The archive is restored with its own name and alias to a server that has lost all data.
            store.restore(&nothing);
            fixture.sandbox.faults().clear();
            let what = format!("{:?} at request {request}", fault());
            let rule = at(&fixture.sandbox, request, fault());

            let mut asked = fixture.restore_request(&archive, "Article");
            asked.name = None;
            let job = format!("restore-{number}-{request}");
            let back = restore(&fixture.session(&job), &asked).await;
            if fixture.struck(rule) == 0 {
                break;
            }

            let back = match back {
                Ok(back) => back,
                Err(error) => {
                    failed.push(format!("{what}: {}", shown(&error)));
                    continue;
                }
            };
            let kept = (back.exit_code, back.tally.accepted);
            assert_eq!(kept, (0, 24), "{what}: {back:?}");
            assert!(store.dump("Article") == source, "{what}: other objects");
            support::assert_findable(&store, "Article", &what);
            let now = store.definition("Article").unwrap();
            let flag = &now["multiTenancyConfig"]["autoTenantActivation"];
            assert_eq!(*flag, true, "{what}");
            assert_eq!(store.aliases()["News"], "Article", "{what}");
        }
        assert!(last > 10, "only {last} requests were struck");
    }

    assert!(failed.is_empty(), "{}", failed.join("\n"));
    fixture.sandbox.stop().await;
}
