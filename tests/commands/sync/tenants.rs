//! One tenant is restored, or refers to an object that was deleted.

use elysiactl::sandbox::{Activity, Object, sample_id};
use serde_json::json;
use support::program::Exit;

use crate::sync::sites::Sites;

/// Creates all objects of tenant `b` again, and gives the first `count` of them this title.
fn rewrite(sites: &Sites, count: usize, title: &str) {
    let store = sites.source.store();
    let objects = store
        .dump("Article")
        .into_iter()
        .filter(|it| it.tenant == "b");
    for (at, it) in objects.enumerate() {
        let mut object = Object::clone(&store.object("Article", "b", it.id).unwrap());
        object.created += 60_000;
        object.updated = object.created;
        if at < count {
            object.properties = json!({"title": title}).to_string().into();
        }
        store.put("Article", "b", it.id, Some(object));
    }
}

#[test]
#[ignore = "thorough"]
fn the_rollback_of_one_tenant_counts_as_a_loss_and_its_import_does_not() {
    let sites = Sites::synced(20, &["a", "b"]);
    for title in ["yesterday", "today"] {
        rewrite(&sites, 10, title);
        sites.sync("--max-deletes 0").succeeds();
    }
    rewrite(&sites, 8, "yesterday");
    sites.sync_without_writes("", Exit::Declined, "delete or overwrite 8 of 20");
    sites.sync("--max-deletes 8").succeeds();
    sites.assert_equal("Article", "");
}

/// An annotation refers to two articles, of which the first was deleted.
fn annotated(activity: Activity) -> Sites {
    let sites = Sites::with(3, &["a"]);
    let source = sites.source.store();
    let id = |at| sample_id("Article", 1, at);
    let about = json!({"name": "about", "dataType": ["Article"]});
    source.create(&json!({"class": "Annotation", "properties": [about], "multiTenancyConfig": {"enabled": true}})).unwrap();
    source.add_tenant("Annotation", "a", Activity::Hot);
    let about =
        [0, 1].map(|at| json!({"beacon": format!("weaviate://localhost/Article/{}", id(at))}));
    let note = json!({"class": "Annotation", "tenant": "a", "properties": {"about": about}});
    support::post(
        sites.source.sandbox.addr(),
        "/v1/objects",
        &note.to_string(),
    );
    source.put("Article", "a", id(0), None);
    for name in ["Article", "Annotation"] {
        source.set_activity(name, "a", activity);
    }
    sites.pass_time();
    sites
}

/// The words that bring these collections to the second server.
fn transfer(sites: &Sites, collections: &str, is_copy: bool) -> String {
    if is_copy {
        return sites
            .words(collections, "--activate-tenants --verify")
            .replace("--sync", "");
    }
    let backup = format!(
        "col backup {collections} --activate-tenants -o {}",
        sites.source.at("out")
    );
    let archives = sites
        .source
        .run(&backup)
        .succeeds()
        .stdout
        .replace('\n', " ");
    format!("col restore {archives} --verify")
}

#[test]
#[ignore = "thorough"]
fn a_reference_to_a_deleted_object_fails_no_copy_and_no_restore() {
    for is_copy in [true, false] {
        for activity in [Activity::Hot, Activity::Cold] {
            let sites = annotated(activity);
            let ended = sites
                .standby
                .run(&transfer(&sites, "A*", is_copy))
                .succeeds();
            ended.assert_has("left out in 1 object: references to missing objects");
            let kept = sample_id("Article", 1, 1).to_string();
            assert!(
                sites.standby.store().dump("Annotation")[0]
                    .properties
                    .contains(&kept)
            );
            for store in [sites.source.store(), sites.standby.store()] {
                assert_eq!(
                    ["Article", "Annotation"].map(|it| store.tenants(it)["a"]),
                    [activity; 2]
                );
            }
        }
    }
}

#[test]
fn a_reference_to_an_object_that_only_the_target_lacks_is_a_loss() {
    for is_copy in [true, false] {
        let sites = annotated(Activity::Hot);
        crate::sync::sites::create(sites.standby.store(), 0, &["a"]);
        sites
            .standby
            .run(&transfer(&sites, "Annotation", is_copy))
            .exits(Exit::Incomplete);
    }
}
