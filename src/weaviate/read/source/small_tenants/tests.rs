//! Tests the groups in which the small tenants of a remote server are read.

use std::sync::Arc;
use std::time::Duration;

use serde_json::json;

use crate::error::Result;
use crate::job::{Bounds, Cursor, Lane};
use crate::model::{CollectionName, Key, Tenant};
use crate::pipe::{Budget, Page, Source};
use crate::sandbox::{
    Activity, Fault, Rule, Sandbox, Settings, When, sample_definition, sample_id,
};
use crate::weaviate::{Client, CollectionSource, ReadPlan, Role};

const FAR: Duration = Duration::from_millis(31);
const PAGE: Budget = Budget::of(1_000, 4 << 20);
/// The first request for a tenant of a group that was counted with ten objects.
const GROUPED: &str = "/v1/objects?class=Article&limit=14&after=&";

fn tenant(at: usize) -> Tenant {
    Tenant::named(&format!("t{at:02}"))
}

/// A server whose tenants have the same number of objects, and a client that knows its distance.
struct Scene {
    sandbox: Sandbox,
    client: Arc<Client>,
    tenants: Vec<Tenant>,
    /// The number of requests before the test.
    earlier: usize,
}

impl Scene {
    async fn new(round_trip: Duration, tenants: usize, objects: usize) -> Scene {
        let sandbox = Sandbox::start(Settings::default()).await.unwrap();
        sandbox.name_calls_as_routes();
        sandbox.set_round_trip(round_trip);
        let store = sandbox.store();
        let mut definition = sample_definition("Article");
        definition["multiTenancyConfig"] = json!({"enabled": true});
        store.create(&definition).unwrap();
        let tenants = Vec::from_iter((0..tenants).map(tenant));
        for tenant in &tenants {
            store.add_tenant("Article", tenant.as_str(), Activity::Hot);
        }
        store.fill("Article", tenants.len() * objects, 4, 1);

        let client = Arc::new(Client::new(&sandbox.connection(), Role::Source).unwrap());
        client.reach_grpc(None).await.unwrap();
        let name = CollectionName::parse("Article").unwrap();
        client
            .grpc_check()
            .confirm(&name, &tenants[0])
            .await
            .unwrap();
        // On a busy machine, the first replies of a local server may be late.
        while client.has_high_latency() != (round_trip == FAR) {
            client.meta().await.unwrap();
        }
        Scene {
            earlier: sandbox.requests().len(),
            sandbox,
            client,
            tenants,
        }
    }

    fn source(&self, plan: ReadPlan) -> CollectionSource {
        let name = CollectionName::parse("Article").unwrap();
        CollectionSource::new(self.client.clone(), name, self.tenants.clone(), plan)
    }

    /// A source that has counted ten objects in each tenant.
    fn counted_source(&self, plan: ReadPlan) -> CollectionSource {
        self.source(plan)
            .counted(self.tenants.iter().map(|it| (it.clone(), 10)))
    }

    /// The paths of the listings that the test has caused.
    fn listings(&self) -> Vec<String> {
        let requests = self.sandbox.requests().split_off(self.earlier).into_iter();
        let listings = requests.filter(|it| it.matches("GET", "/v1/objects?"));
        listings.map(|it| it.path).collect()
    }

    /// Gives every object of these tenants a text of this many bytes.
    fn enlarge(&self, tenants: &[Tenant], bytes: usize) {
        let store = self.sandbox.store();
        for object in store.dump("Article") {
            if tenants.contains(&Tenant::named(&object.tenant)) {
                let mut large =
                    (*store.object("Article", &object.tenant, object.id).unwrap()).clone();
                large.properties = json!({"body": "x".repeat(bytes)}).to_string().into();
                store.put("Article", &object.tenant, object.id, Some(large));
            }
        }
    }

    #[track_caller]
    fn assert_complete(&self, pages: &[Page]) {
        let keys = Vec::from_iter(pages.iter().flat_map(|it| &it.keys));
        assert!(keys.is_sorted_by(|one, two| one < two));
        assert_eq!(keys.len(), self.sandbox.store().count("Article"));
    }
}

async fn first_page(source: &CollectionSource, budget: Budget) -> Result<Page> {
    let lane = Lane::alone(Bounds::ALL_KEYS);
    source.fetch(&lane, &lane.cursor, budget).await
}

async fn all_pages(source: &CollectionSource, budget: Budget) -> Vec<Page> {
    let mut lane = Lane::alone(Bounds::ALL_KEYS);
    let mut pages: Vec<Page> = Vec::new();
    while !pages.last().is_some_and(|it| it.is_last) {
        let page = source.fetch(&lane, &lane.cursor, budget).await.unwrap();
        lane.cursor = page.end.clone();
        pages.push(page);
    }
    pages
}

/// Reads the first page while the server holds the first requests of groups, until it has got `together` of them.
async fn first_page_with_group_of(
    scene: &Scene,
    source: &CollectionSource,
    budget: Budget,
    together: u64,
) -> Page {
    let faults = scene.sandbox.faults();
    let held = faults.add(Rule::new("GET", GROUPED, When::Always, Fault::Stall(None)));
    let release = async {
        while faults.struck(held) < together {
            tokio::time::sleep(Duration::from_millis(1)).await;
        }
        tokio::time::sleep(FAR).await;
        assert_eq!(faults.struck(held), together);
        faults.clear();
    };
    let release = tokio::time::timeout(Duration::from_secs(20), release);
    let (page, released) = tokio::join!(first_page(source, budget), release);
    released.expect("a whole group");
    page.unwrap()
}

#[tokio::test]
async fn thirty_two_counted_tenants_wait_together_with_one_request_each() {
    let scene = Scene::new(FAR, 40, 10).await;
    let source = scene.counted_source(ReadPlan::Grpc);
    scene.assert_complete(&[first_page_with_group_of(&scene, &source, PAGE, 32).await]);
    assert_eq!(scene.listings().len(), 40);
}

#[tokio::test]
async fn a_local_server_gets_one_tenant_after_the_other() {
    let scene = Scene::new(Duration::ZERO, 12, 10).await;
    let source = scene
        .counted_source(ReadPlan::Grpc)
        .with_tenant_sizes(|_| Some(10));
    let pages = all_pages(&source, Budget::of(95, usize::MAX)).await;
    scene.assert_complete(&pages);
    assert_eq!(pages[0].keys.len(), 95);
    // Each limit is the room that the reply before it has left.
    for (at, path) in scene.listings()[..10].iter().enumerate() {
        assert!(
            path.contains(&format!("&limit={}&", 95 - 10 * at)),
            "{path}"
        );
    }
}

#[tokio::test]
async fn a_group_asks_for_no_more_than_its_page_and_the_page_ends_before_a_small_tenant() {
    let scene = Scene::new(FAR, 12, 10).await;
    let source = scene.counted_source(ReadPlan::Grpc);
    let page = first_page_with_group_of(&scene, &source, Budget::of(43, usize::MAX), 3).await;
    assert_eq!(page.keys.len(), 30);
    assert_eq!(page.end, Cursor::After(Key::last_in(&tenant(2))));
    assert_eq!(scene.listings().len(), 3);
}

#[tokio::test]
async fn large_objects_in_small_tenants_make_no_page_larger_than_without_groups() {
    let budget = Budget::of(1_000, 256 << 10);
    for plan in [
        ReadPlan::Grpc,
        ReadPlan::Joined,
        ReadPlan::Rest,
        ReadPlan::KeysOverRest,
    ] {
        let scene = Scene::new(FAR, 12, 10).await;
        scene.enlarge(&scene.tenants[3..], 20_000);
        let page = first_page(&scene.counted_source(plan), budget)
            .await
            .unwrap();
        assert_eq!(
            page.keys.len(),
            50,
            "{plan:?}: three tiny tenants, and two that fill the page"
        );
        // The joined plan has two requests for each tenant.
        let groups = if plan == ReadPlan::Joined { 2 } else { 1 };
        assert_eq!(scene.sandbox.count("GET", GROUPED), 12 * groups, "{plan:?}");
        if plan == ReadPlan::Grpc {
            scene.assert_complete(&all_pages(&scene.counted_source(plan), budget).await);
        }
    }
}

#[tokio::test]
async fn large_objects_in_every_page_spoil_only_one_group() {
    let scene = Scene::new(FAR, 12, 10).await;
    let large = Vec::from_iter(scene.tenants.iter().skip(1).step_by(3).cloned());
    scene.enlarge(&large, 20_000);

    let source = scene.counted_source(ReadPlan::Rest);
    let pages = all_pages(&source, Budget::of(1_000, 128 << 10)).await;
    scene.assert_complete(&pages);
    assert!(pages.len() >= 4, "{}", pages.len());
    assert_eq!(scene.sandbox.count("GET", GROUPED), 12);
}

#[tokio::test]
async fn the_replies_after_too_large_a_one_are_kept_although_the_page_is_full() {
    let scene = Scene::new(FAR, 6, 10).await;
    scene.enlarge(&scene.tenants[2..3], 20_000);
    let source = scene
        .source(ReadPlan::KeysOverRest)
        .with_tenant_sizes(|_| Some(10));
    let page = first_page(&source, Budget::of(1_000, 128 << 10)).await;
    scene.assert_complete(&[page.unwrap()]);
    // Each tenant has a page and the proof of its end, and the large one has a dropped reply too.
    assert_eq!(scene.listings().len(), 2 * 6 + 1);
}

#[tokio::test]
async fn a_tenant_that_has_outgrown_its_count_is_read_whole_and_overfills_no_page() {
    for objects in [9, 13, 14, 15, 110] {
        let scene = Scene::new(FAR, 4, objects).await;
        let pages = all_pages(
            &scene.counted_source(ReadPlan::Grpc),
            Budget::of(56, usize::MAX),
        )
        .await;
        scene.assert_complete(&pages);
        assert!(pages.iter().all(|it| it.keys.len() <= 56), "{objects}");
    }
}

#[tokio::test]
async fn a_size_chooses_the_group_but_only_an_empty_page_ends_the_tenant() {
    let scene = Scene::new(FAR, 4, 12).await;
    let short = Rule::new("GET", GROUPED, When::Always, Fault::ShortPage(10));
    let short = scene.sandbox.faults().add(short);
    let source = scene
        .source(ReadPlan::KeysOverRest)
        .with_tenant_sizes(|_| Some(10));
    scene.assert_complete(&all_pages(&source, PAGE).await);
    assert_eq!(scene.sandbox.faults().struck(short), 4);
}

#[tokio::test]
async fn a_group_fails_like_its_first_failing_tenant_after_all_its_requests_have_ended() {
    let mut messages = Vec::new();
    for round_trip in [Duration::ZERO, FAR] {
        let scene = Scene::new(round_trip, 6, 10).await;
        scene.sandbox.store().remove_tenant("Article", "t01");
        scene
            .sandbox
            .store()
            .set_activity("Article", "t03", Activity::Cold);
        let late = Fault::Stall(Some(4 * FAR));
        let last = format!("{GROUPED}include=vector&tenant=t05");
        scene
            .sandbox
            .faults()
            .add(Rule::new("GET", &last, When::Always, late));

        let page = first_page(&scene.counted_source(ReadPlan::Rest), PAGE).await;
        let error = page.err().expect("a tenant is deleted");
        messages.push(error.message().replace(&scene.sandbox.url(), ""));
        let expected = if round_trip == FAR { 6 } else { 2 };
        assert_eq!(scene.listings().len(), expected);
    }
    assert_eq!(messages[0], messages[1]);
}

#[tokio::test]
async fn a_failed_tenant_is_read_again_by_itself_only_if_that_keeps_later_replies() {
    for (failing, objects, listings) in [("t03", 60, 7), ("t05", 50, 6)] {
        let scene = Scene::new(FAR, 6, 10).await;
        let path = format!("{GROUPED}include=vector&tenant={failing}");
        let rule = Rule::new("GET", &path, When::Always, Fault::Truncate(3));
        scene.sandbox.faults().add(rule);
        let page = first_page(&scene.counted_source(ReadPlan::Rest), PAGE)
            .await
            .unwrap();
        assert_eq!((page.keys.len(), page.is_last), (objects, objects == 60));
        assert_eq!(scene.listings().len(), listings);

        // The pause holds for every source of the server.
        scene.assert_complete(&all_pages(&scene.counted_source(ReadPlan::Rest), PAGE).await);
        assert_eq!(scene.sandbox.count("GET", GROUPED), 6);
    }
}

#[tokio::test]
async fn a_group_stays_within_its_lane() {
    let scene = Scene::new(FAR, 8, 10).await;
    let inside = Key {
        tenant: tenant(5),
        id: crate::model::ObjectId(sample_id("Article", 1, 5).into_bytes()),
    };
    for (until, grouped) in [(Key::last_in(&tenant(4)), 3), (inside, 6)] {
        let lane = Lane::alone(Bounds::Keys {
            after: Some(Key::last_in(&tenant(1))),
            until: Some(until.clone()),
        });
        let source = scene.counted_source(ReadPlan::Grpc);
        let page = source.fetch(&lane, &lane.cursor, PAGE).await.unwrap();
        assert!(page.is_last && page.keys.iter().all(|it| *it <= until));
        assert_eq!(scene.sandbox.count("GET", GROUPED), grouped);
    }
    for outside in ["tenant=t00", "tenant=t01", "tenant=t06", "tenant=t07"] {
        assert!(!scene.listings().concat().contains(outside), "{outside}");
    }
}
