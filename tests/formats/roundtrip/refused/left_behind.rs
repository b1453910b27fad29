//! What a refused restore leaves on the server.

use elysiactl::error::Kind;
use elysiactl::sandbox::{Rule, Settings, When};
use elysiactl::testing::recorded::list_jobs;
use serde_json::json;
use support::api::restore;
use support::{rest, restore_request};

use super::{Scene, object, plain, with_tenants};

fn refused() -> elysiactl::sandbox::Fault {
    elysiactl::sandbox::Fault::Status {
        status: 422,
        retry_after: None,
        body: r#"{"error":[{"message":"not today"}]}"#.to_owned(),
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_refusal_before_the_first_batch_deletes_what_this_job_created() {
    let mut unfit = object(1, Some("a"));
    unfit["properties"]["when"] = json!("yesterday");
    for (object, path, kind) in [
        (
            object(1, Some("a")),
            "/v1/schema/TryArt/tenants",
            Kind::TargetRefused,
        ),
        // There is no object yet to identify the collection by, but this run has just created it.
        (unfit, "/nowhere", Kind::Incompatible),
    ] {
        let scene = Scene::of(Settings::default(), with_tenants(), json!([object])).await;
        let rule = Rule::new("POST", path, When::Nth(1..=1), refused());
        scene.sandbox.faults().add(rule);
        let request = restore_request(&rest(&scene.sandbox), &scene.document, None);
        let error = restore(&scene.session, &request).await.unwrap_err();
        assert_eq!(error.kind(), kind, "{error:?}");
        assert!(scene.sandbox.store().collections().is_empty(), "{error:?}");
        assert!(
            list_jobs(&scene.session.state).unwrap().is_empty(),
            "{error:?}"
        );
        scene.sandbox.stop().await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_refusal_after_a_committed_batch_keeps_the_collection_and_the_job() {
    let scene = Scene::of(Settings::default(), plain(), json!([object(1, None)])).await;
    let rule = Rule::new("POST", "/v1/graphql", When::Nth(1..=1), refused());
    scene.sandbox.faults().add(rule);
    let request = restore_request(&rest(&scene.sandbox), &scene.document, None);
    let error = restore(&scene.session, &request).await.unwrap_err();
    assert_eq!(error.kind(), Kind::TargetRefused, "{error:?}");
    assert_eq!(scene.sandbox.store().count("TryArt"), 1);
    assert_eq!(list_jobs(&scene.session.state).unwrap().len(), 1);
    assert_eq!(
        restore(&scene.session, &request).await.unwrap().exit_code,
        0
    );
    scene.sandbox.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_restore_that_the_key_does_not_allow_leaves_nothing() {
    for (path, is_deletion_allowed) in [
        ("/v1/schema", true),
        ("/v1/batch/objects", true),
        ("/v1/batch/objects", false),
    ] {
        let objects =
            json!([{"id": "00000000-0000-0000-0000-000000000001", "properties": {"title": "x"}}]);
        let mut scene = Scene::of(Settings::default(), plain(), objects).await;
        scene.session.unfinished = elysiactl::api::Unfinished::Refuse;
        let mut request = restore_request(&scene.sandbox.connection(), &scene.document, None);
        request.connection.transport = elysiactl::api::Transport::Rest;
        let forbidden = |method, path| Rule::new(method, path, When::Always, support::status(403));
        scene.sandbox.faults().add(forbidden("POST", path));
        if !is_deletion_allowed {
            scene
                .sandbox
                .faults()
                .add(forbidden("DELETE", "/v1/schema"));
        }
        let error = restore(&scene.session, &request).await.unwrap_err();
        assert_eq!(error.kind(), Kind::Unauthorised, "{error:?}");
        // What could not be taken back stays with its job.
        let left = usize::from(!is_deletion_allowed);
        assert_eq!(list_jobs(&scene.session.state).unwrap().len(), left);
        assert_eq!(scene.sandbox.store().collections().len(), left);
        scene.sandbox.faults().clear();
        if is_deletion_allowed {
            let again = restore(&scene.session, &request).await.unwrap();
            assert_eq!((again.exit_code, again.tally.accepted), (0, 1));
        }
    }
}
