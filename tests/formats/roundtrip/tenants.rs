//! Tenants: selected, activated and deactivated, restored with their states, and the obligations for them.

use std::sync::Arc;

use elysiactl::api::Inactive;
use elysiactl::error::Kind;
use elysiactl::model::CollectionName;
use elysiactl::sandbox::{Activity, Fault, Rule, Sandbox, Settings, When};
use elysiactl::testing::job::{Bounds, Lane};
use elysiactl::testing::model::Tenant;
use elysiactl::testing::pipe::{Budget, Source as _};
use elysiactl::testing::recorded::list_jobs;
use elysiactl::testing::session::Session;
use elysiactl::testing::weaviate::{Client, CollectionSource, ReadPlan, Role};
use serde_json::{Value, json};
use support::api::{backup, cancel_job, restore};
use support::{
    BackupRequest, backup_request, folder_and_session, post, restore_request, session, unavailable,
};
use uuid::Uuid;

/// `count` tenants `t000`, `t001`, … with three objects each. Every third tenant is inactive, and so are all from the
/// thirtieth on.
async fn with_tenants(count: usize) -> Sandbox {
    let sandbox = Sandbox::start(Settings::default()).await.unwrap();
    let definition = json!({"class": "Kind", "vectorizer": "none", "properties": [{"name": "n", "dataType": ["int"]}],
        "multiTenancyConfig": {"enabled": true, "autoTenantCreation": true, "autoTenantActivation": false}});
    sandbox.store().create(&definition).unwrap();
    let names: Vec<String> = (0..count).map(|number| format!("t{number:03}")).collect();
    let objects: Vec<Value> = names
        .iter()
        .flat_map(|name| (1..=3).map(move |id| json!({"class": "Kind", "tenant": name, "id": Uuid::from_u128(id), "properties": {"n": id as u32}})))
        .collect();
    let address = sandbox.addr();
    let body = json!({"objects": objects}).to_string();
    let reply = tokio::task::spawn_blocking(move || post(address, "/v1/batch/objects", &body));
    assert!(!reply.await.unwrap().contains("FAILED"));
    let is_asleep = |number: &usize| number.is_multiple_of(3) || *number >= 30;
    for name in (0..count).filter(is_asleep).map(|number| &names[number]) {
        sandbox.store().set_activity("Kind", name, Activity::Cold);
    }
    sandbox
}

fn owed(session: &Session) -> usize {
    let jobs = list_jobs(&session.state).unwrap();
    let owed = jobs.iter().map(|job| {
        let path = session.state.folder(&job.id).join("obligations.json");
        let text = std::fs::read_to_string(path).unwrap_or_else(|_| r#"{"obligations":[]}"#.into());
        let value: Value = serde_json::from_str(&text).unwrap();
        value["obligations"].as_array().unwrap().len()
    });
    owed.sum()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "thorough"]
async fn inactive_tenants_are_activated_eight_at_a_time_and_restored_as_inactive() {
    let sandbox = with_tenants(50).await;
    let before = sandbox.store().tenants("Kind");
    let (folder, session) = folder_and_session();
    let mut request = backup_request(&support::rest(&sandbox), "Kind", &folder.path().join("out"));
    let refused = backup(&session, &request).await.unwrap_err();
    assert_eq!(refused.kind(), Kind::SourceRefused);
    request.inactive = Inactive::Activate;
    let saved = backup(&session, &request).await.unwrap();
    assert_eq!(
        (saved.exit_code, saved.tally.accepted),
        (0, 150),
        "{saved:?}"
    );
    assert_eq!(sandbox.store().tenants("Kind"), before);
    assert_eq!(owed(&session), 0);
    let archive = saved.archive.unwrap();
    let back = restore(
        &session,
        &restore_request(&support::rest(&sandbox), &archive, Some("Copy")),
    )
    .await
    .unwrap();
    assert_eq!((back.exit_code, back.tally.accepted), (0, 150), "{back:?}");
    assert_eq!(sandbox.store().tenants("Copy"), before);
    assert!(sandbox.store().dump("Copy") == sandbox.store().dump("Kind"));
    let definition = sandbox.store().definition("Copy").unwrap();
    assert_eq!(definition["multiTenancyConfig"]["autoTenantCreation"], true);
    sandbox.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "thorough"]
async fn activated_tenants_are_compared_before_they_are_deactivated() {
    let sandbox = with_tenants(50).await;
    let before = sandbox.store().tenants("Kind");
    let folder = tempfile::tempdir().unwrap();
    for (name, server) in [
        ("rest", support::rest(&sandbox)),
        ("grpc", sandbox.connection()),
    ] {
        let session = session(&folder.path().join(name).join("state"));
        let mut request = backup_request(&server, "Kind", &folder.path().join(name).join("out"));
        request.inactive = Inactive::Activate;
        request.verify = true;
        let saved = backup(&session, &request).await.unwrap();
        let end = (saved.exit_code, saved.tally.accepted);
        assert_eq!(end, (0, 150), "{saved:?}");
        assert!(saved.notes.is_empty(), "{saved:?}");
        assert_eq!(sandbox.store().tenants("Kind"), before);
        assert_eq!(owed(&session), 0);
        assert_eq!(verified(&session), 150);
    }
    sandbox.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "thorough"]
async fn tenants_are_read_and_deactivated_even_if_a_reply_about_their_state_is_lost() {
    let sandbox = with_tenants(50).await;
    let before = sandbox.store().tenants("Kind");
    for nth in 1..=6 {
        let folder = tempfile::tempdir().unwrap();
        let mut session = session(&folder.path().join("state"));
        session.tuning.batch_size = Some(7);
        let out = folder.path().join("out");
        let mut request = backup_request(&support::rest(&sandbox), "Kind", &out);
        request.inactive = Inactive::Activate;
        let states = ("PUT", "/v1/schema/Kind/tenants");
        let rule = Rule::new(states.0, states.1, When::Nth(nth..=nth), Fault::ResetAfter);
        let rule = sandbox.faults().add(rule);
        let saved = backup(&session, &request).await;
        let saved = saved.unwrap_or_else(|error| panic!("answer {nth} is lost: {error:?}"));
        assert_eq!((saved.exit_code, saved.tally.accepted), (0, 150));
        assert_eq!(sandbox.faults().struck(rule), 1);
        assert_eq!(sandbox.store().tenants("Kind"), before);
        assert_eq!(owed(&session), 0);
        sandbox.faults().clear();
    }
    sandbox.stop().await;
}

/// The number of objects that the comparison of the only job has read.
fn verified(session: &Session) -> u64 {
    let job = list_jobs(&session.state).unwrap().remove(0).id;
    let report = std::fs::read(session.state.folder(&job).join("report.json")).unwrap();
    let report: Value = serde_json::from_slice(&report).unwrap();
    report["verification"]["objects"].as_u64().unwrap()
}

/// Starts a backup that activates tenants, and fails at a server that stops answering.
async fn broken_backup(
    sandbox: &Sandbox,
    session: &mut Session,
    out: &std::path::Path,
) -> BackupRequest {
    let mut request = backup_request(&support::rest(sandbox), "Kind", out);
    request.inactive = Inactive::Activate;
    // From the third activation on, the tenants cannot be deactivated.
    let states = "/v1/schema/Kind/tenants";
    sandbox.faults().add(Rule::new(
        "PUT",
        states,
        When::Nth(6..=10_000),
        unavailable(),
    ));
    session.policy.patience = Some(std::time::Duration::from_millis(50));
    let error = backup(session, &request).await.unwrap_err();
    assert_eq!(error.kind(), Kind::Exhausted, "{error}");
    assert_eq!(owed(session), 1, "a tenant was activated");
    sandbox.faults().clear();
    request
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "thorough"]
async fn tenants_that_a_failed_backup_left_active_are_deactivated_when_it_is_resumed() {
    let sandbox = with_tenants(50).await;
    let before = sandbox.store().tenants("Kind");
    let folder = tempfile::tempdir().unwrap();
    let mut session = session(&folder.path().join("state"));
    let request = broken_backup(&sandbox, &mut session, &folder.path().join("out")).await;
    assert_ne!(sandbox.store().tenants("Kind"), before);
    let saved = backup(&session, &request).await.unwrap();
    assert_eq!(
        (saved.exit_code, saved.tally.accepted),
        (0, 150),
        "{saved:?}"
    );
    assert_eq!(sandbox.store().tenants("Kind"), before);
    let archive = elysiactl::testing::archive::Archive::open(&saved.archive.unwrap()).unwrap();
    let cold = archive
        .tenants()
        .iter()
        .filter(|tenant| tenant.status == "COLD");
    assert_eq!(cold.count(), 30, "the archive has the states from before");
    sandbox.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn tenants_that_a_failed_backup_left_active_are_deactivated_when_it_is_cancelled() {
    let sandbox = with_tenants(50).await;
    let before = sandbox.store().tenants("Kind");
    let folder = tempfile::tempdir().unwrap();
    let mut session = session(&folder.path().join("state"));
    let request = broken_backup(&sandbox, &mut session, &folder.path().join("out")).await;
    let job = list_jobs(&session.state).unwrap().remove(0).id;
    cancel_job(&session, &job, &request.connection)
        .await
        .unwrap();
    assert_eq!(sandbox.store().tenants("Kind"), before);
    assert!(list_jobs(&session.state).unwrap().is_empty());
    sandbox.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn offloaded_tenants_are_reported_and_the_others_are_backed_up_and_restored() {
    let sandbox = with_tenants(6).await;
    sandbox
        .store()
        .set_activity("Kind", "t001", Activity::Frozen);

    let (folder, session) = folder_and_session();
    let mut request = backup_request(&support::rest(&sandbox), "Kind", &folder.path().join("out"));
    request.inactive = Inactive::Activate;
    let saved = backup(&session, &request).await.unwrap();
    assert_eq!(
        (saved.exit_code, saved.tally.accepted),
        (3, 15),
        "{saved:?}"
    );
    assert!(
        saved.notes.iter().any(|note| note.contains("t001")),
        "{:?}",
        saved.notes
    );

    let back = restore(
        &session,
        &restore_request(
            &support::rest(&sandbox),
            &saved.archive.unwrap(),
            Some("Copy"),
        ),
    )
    .await
    .unwrap();
    assert_eq!((back.exit_code, back.tally.accepted), (3, 15), "{back:?}");
    assert!(!sandbox.store().tenants("Copy").contains_key("t001"));

    for job in list_jobs(&session.state).unwrap() {
        let path = session.state.folder(&job.id).join("report.json");
        let report: Value = serde_json::from_str(&std::fs::read_to_string(path).unwrap()).unwrap();
        let lost = report["not_restored"].as_array().unwrap();
        let says = |word: &str| lost.iter().any(|one| one.as_str().unwrap().contains(word));
        assert!(
            says("t001") && says("creation and update times"),
            "{report:#}"
        );
        let zero = json!({"tenant": "t000", "status": "COLD", "objects": 3, "digest": report["tenants"][0]["digest"], "rejected": 0});
        assert_eq!(report["tenants"][0], zero);
        assert!(report["archive"]["digest"].is_string());
        assert_eq!(report["rejects"]["count"], 0);
    }

    sandbox.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn backups_and_restores_select_tenants_by_name_and_pattern() {
    let sandbox = with_tenants(30).await;
    let (folder, session) = folder_and_session();
    let mut request = backup_request(&support::rest(&sandbox), "Kind", &folder.path().join("out"));
    request.inactive = Inactive::Activate;
    request.tenants = vec!["t01*".into(), "t002".into()];
    let saved = backup(&session, &request).await.unwrap();
    assert_eq!(
        (saved.exit_code, saved.tally.accepted),
        (0, 33),
        "{saved:?}"
    );
    let archive = saved.archive.unwrap();
    let mut back = restore_request(&support::rest(&sandbox), &archive, Some("Copy"));
    back.tenants = vec!["t01?".into()];
    let outcome = restore(&session, &back).await.unwrap();
    assert_eq!(
        (outcome.exit_code, outcome.tally.accepted),
        (0, 30),
        "{outcome:?}"
    );
    let made = sandbox.store().tenants("Copy");
    let mut expected = sandbox.store().tenants("Kind");
    expected.retain(|name, _| name.starts_with("t01"));
    assert_eq!(made, expected);
    back.tenants = vec!["nobody*".into()];
    back.name = Some(elysiactl::model::CollectionName::parse("Other").unwrap());
    assert_eq!(
        restore(&session, &back).await.unwrap_err().kind(),
        Kind::NotFound
    );
    sandbox.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "thorough"]
async fn auto_tenant_creation_stays_on_during_a_merge() {
    let sandbox = with_tenants(6).await;
    let folder = tempfile::tempdir().unwrap();
    let mut session = session(&folder.path().join("state"));
    let mut request = backup_request(&support::rest(&sandbox), "Kind", &folder.path().join("out"));
    request.inactive = Inactive::Activate;
    let archive = backup(&session, &request).await.unwrap().archive.unwrap();
    let flag = || {
        sandbox.store().definition("Kind").unwrap()["multiTenancyConfig"]["autoTenantCreation"]
            .clone()
    };
    let mut back = restore_request(&support::rest(&sandbox), &archive, None);
    back.merge = true;
    for name in ["t000", "t003"] {
        sandbox.store().set_activity("Kind", name, Activity::Hot);
    }
    // Without missing objects, nothing would be written.
    sandbox.store().remove_tenant("Kind", "t001");
    sandbox.faults().add(Rule::new(
        "POST",
        "/v1/batch/objects",
        When::Always,
        unavailable(),
    ));
    session.policy.patience = Some(std::time::Duration::from_millis(50));
    assert_eq!(
        restore(&session, &back).await.unwrap_err().kind(),
        Kind::Exhausted
    );
    assert_eq!(flag(), true);
    sandbox.faults().clear();
    let outcome = restore(&session, &back).await.unwrap();
    assert_eq!(outcome.exit_code, 0, "{outcome:?}");
    assert_eq!(flag(), true);
    assert_eq!(owed(&session), 0);
    sandbox.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_hundred_tenants_are_counted_by_one_request() {
    let sandbox = with_tenants(150).await;
    for number in 0..150 {
        let name = format!("t{number:03}");
        sandbox.store().set_activity("Kind", &name, Activity::Hot);
    }
    // The comparison of the counts needs two requests before the backup and two after it. One more asks how the ids
    // are spelled.
    let sixth = Rule::new("POST", "/v1/graphql", When::Nth(6..=1_000), unavailable());
    sandbox.faults().add(sixth);
    let folder = tempfile::tempdir().unwrap();
    let mut session = session(&folder.path().join("state"));
    session.policy.patience = Some(std::time::Duration::from_millis(50));
    let request = backup_request(&support::rest(&sandbox), "Kind", &folder.path().join("out"));
    let saved = backup(&session, &request).await.unwrap();
    assert_eq!((saved.exit_code, saved.tally.accepted), (0, 450));
    sandbox.stop().await;
}

/// Reads two tenants of three objects each, whose counts were given as `counts`; returns the number of objects and of
/// requests.
async fn read_counted(sandbox: &Sandbox, counts: [u64; 2], page: u32) -> (usize, usize) {
    let client = Client::new(&support::rest(sandbox), Role::Source).unwrap();
    let tenants = ["t000", "t001"].map(Tenant::named);
    let name = CollectionName::parse("Kind").unwrap();
    let plan = ReadPlan::Rest;
    let source = CollectionSource::new(Arc::new(client), name, tenants.to_vec(), plan)
        .counted(tenants.into_iter().zip(counts));
    let budget = Budget::of(page, usize::MAX);
    let before = sandbox.count("GET", "/v1/objects");
    let mut lane = Lane::alone(Bounds::ALL_KEYS);
    let mut objects = 0;
    loop {
        let read = source.fetch(&lane, &lane.cursor, budget).await.unwrap();
        objects += read.keys.len();
        if read.is_last {
            return (objects, sandbox.count("GET", "/v1/objects") - before);
        }
        lane.cursor = read.end;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_tenant_with_as_many_objects_as_were_counted_needs_no_request_for_an_empty_page() {
    let sandbox = with_tenants(2).await;
    sandbox.store().set_activity("Kind", "t000", Activity::Hot);
    assert_eq!(read_counted(&sandbox, [3, 3], 100).await, (6, 2));
    // A wrong count proves nothing, and neither does a full page.
    assert_eq!(read_counted(&sandbox, [2, 4], 100).await, (6, 4));
    assert_eq!(read_counted(&sandbox, [1, 3], 1).await.0, 6);
    assert_eq!(read_counted(&sandbox, [3, 3], 3).await.0, 6);
    sandbox.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_merge_into_inactive_tenants_leaves_them_inactive() {
    let sandbox = with_tenants(6).await;
    let (folder, session) = folder_and_session();
    let mut request = backup_request(&support::rest(&sandbox), "Kind", &folder.path().join("out"));
    request.inactive = Inactive::Activate;
    let archive = backup(&session, &request).await.unwrap().archive.unwrap();
    let before = sandbox.store().dump("Kind");
    let mut back = restore_request(&support::rest(&sandbox), &archive, None);
    back.merge = true;
    let states = sandbox.store().tenants("Kind");
    for it in &before {
        sandbox.store().put("Kind", &it.tenant, it.id, None);
    }
    assert_eq!(restore(&session, &back).await.unwrap().exit_code, 0);
    assert_eq!(sandbox.store().tenants("Kind"), states);
    assert_eq!(sandbox.store().dump("Kind"), before);
    back.tenants = vec!["t001".into(), "t002".into()];
    assert_eq!(restore(&session, &back).await.unwrap().tally.accepted, 6);
    sandbox.stop().await;
}
