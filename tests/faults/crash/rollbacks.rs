//! Resumes `--replace` and `--switch-alias` from every moment. In the end applications see the archived objects, and an
//! alias never leads to a part of them.

use elysiactl::api::{CollectionName, RestoreOptions};
use elysiactl::sandbox::{Activity, Store, sample_definition};
use elysiactl::testing::journal::StoreKind;
use serde_json::json;

use crate::crash::camera::sample;
use crate::crash::scene::{COLLECTION, Deed, Scene, empty_server};

const ALIAS: &str = "Current";

/// Changes or deletes every archived object, and adds others.
fn spoil(store: &Store) {
    for (at, it) in store.dump(COLLECTION).into_iter().enumerate() {
        let mut object =
            std::sync::Arc::unwrap_or_clone(store.object(COLLECTION, &it.tenant, it.id).unwrap());
        object.properties = r#"{"title":"spoilt"}"#.into();
        store.put(
            COLLECTION,
            &it.tenant,
            it.id,
            (at % 5 > 0).then_some(object),
        );
    }
    store.fill(COLLECTION, 15, 4, 2);
}

async fn goes_back(tenants: Option<Activity>, wanted: impl Fn(RestoreOptions) -> RestoreOptions) {
    let sandbox = empty_server().await;
    let mut definition = sample_definition(COLLECTION);
    let store = sandbox.store();
    let has_tenants = tenants.is_some();
    definition["multiTenancyConfig"] =
        json!({"enabled": has_tenants, "autoTenantCreation": has_tenants});
    store.create(&definition).unwrap();
    for tenant in ["a", "b"] {
        store.add_tenant(COLLECTION, tenant, Activity::Hot);
    }
    store.fill(COLLECTION, 40, 4, 1);
    store.add_alias(ALIAS, COLLECTION);

    let night = Scene::backup(StoreKind::File);
    let expected = store.dump(COLLECTION);
    let archive = night
        .run_silently(&sandbox.connection())
        .await
        .unwrap()
        .archive
        .unwrap();

    spoil(store);
    if let Some(activity) = tenants {
        for tenant in ["a", "b"] {
            store.set_activity(COLLECTION, tenant, activity);
        }
    }
    let states = store.tenants(COLLECTION);
    let spoilt = store.dump(COLLECTION);

    let options = wanted(RestoreOptions::new(archive));
    let keeps_old = !options.replace;
    let check = |store: &Store, moment: &str| {
        let name = &store.aliases()[ALIAS];
        assert!(store.dump(name) == expected, "{moment}: the objects differ");
        assert!(!keeps_old || store.dump(COLLECTION) == spoilt, "{moment}");
        assert_eq!(
            store.definition(name).unwrap()["multiTenancyConfig"]["autoTenantCreation"],
            has_tenants,
            "{moment}"
        );
        assert_eq!(store.tenants(COLLECTION), states, "{moment}");
        support::assert_findable(store, name, moment);
    };

    let scene = Scene::new(Deed::Rollback(Box::new(options)), StoreKind::File, 2);
    let (outcome, pictures) = scene.photographed(&sandbox).await;
    assert_eq!(outcome.unwrap().exit_code, 0);
    check(store, "the clean run");

    for picture in &pictures {
        store.restore(&picture.server);
        if store.aliases()[ALIAS] != COLLECTION {
            check(store, &picture.moment);
        }
    }

    for (number, picture) in sample(&pictures) {
        let moment = format!("picture {number}, {}", picture.moment);
        let sandbox = scene.put_back(picture).await;
        let outcome = scene.run_silently(&sandbox.connection()).await;
        let outcome = outcome.unwrap_or_else(|error| panic!("{moment}: {error}"));
        assert_eq!(outcome.exit_code, 0, "{moment}: {outcome:?}");
        check(sandbox.store(), &moment);
        assert!(
            scene
                .jobs()
                .into_iter()
                .all(|job| job.state.unwrap().is_done),
            "{moment}"
        );
    }

    assert!(pictures.len() >= 30, "{}", pictures.len());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "thorough"]
async fn a_replacement_comes_to_the_same_end() {
    for tenants in [None, Some(Activity::Hot), Some(Activity::Cold)] {
        goes_back(tenants, |it| it.replace(true)).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "thorough"]
async fn a_switch_comes_to_the_same_end() {
    for tenants in [None, Some(Activity::Hot)] {
        goes_back(tenants, |options| {
            options
                .name(CollectionName::parse("Back").unwrap())
                .switch_alias(ALIAS.to_owned())
        })
        .await;
    }
}
