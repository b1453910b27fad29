//! A fixture for clears, with changes that other programs make to the collection.

use std::ops::Deref;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use elysiactl::api::{ClearInactive, ClearMethod, Outcome, Unfinished};
use elysiactl::error::{Kind, Result};
use elysiactl::sandbox::{Activity, Sandbox, Settings, Store, When, sample_definition};
use elysiactl::testing::journal::{Listed, StateDir, StoreKind};
use elysiactl::testing::session::Session;
use serde_json::{Value, json};
use support::{COLLECTION, ClearRequest, Fixture, api, status};

pub const NAME: &str = COLLECTION;
/// The state directory.
const STATE: &str = "state";
pub const OBJECTS: usize = 200;
/// The request that deletes the collection.
pub const DELETION: (&str, &str) = ("DELETE", "/v1/schema/Article");
/// The request that creates a collection; the first one creates the scratch collection.
pub const CREATION: (&str, &str) = ("POST", "/v1/schema");

/// A fixture with the request of its clear.
pub struct ClearFixture {
    fixture: Fixture,
    pub request: ClearRequest,
    /// True if the user vouches for the collection with `--moved`.
    pub is_moved: bool,
}

impl Deref for ClearFixture {
    type Target = Fixture;

    fn deref(&self) -> &Fixture {
        &self.fixture
    }
}

impl ClearFixture {
    pub async fn of(store: Store, settings: Settings) -> Self {
        let fixture = Fixture::with_store(store).settings(settings).workers(4);
        let mut fixture = fixture.start().await;
        fixture.journal = StoreKind::Sled;
        fixture.batch_size = 100;
        ClearFixture {
            request: ClearRequest {
                inactive: ClearInactive::Delete,
                ..fixture.clear_request()
            },
            is_moved: false,
            fixture,
        }
    }

    /// A collection without tenants.
    pub async fn plain() -> Self {
        ClearFixture::of(filled(), Settings::default()).await
    }

    /// Tenants `a` and `c` are active, `b` is inactive.
    pub async fn with_tenants() -> Self {
        let store = Store::new();
        make_with_tenants(&store);
        ClearFixture::of(store, Settings::default()).await
    }

    pub fn by(mut self, method: ClearMethod) -> Self {
        self.request.method = method;
        if method == ClearMethod::ById {
            self.request.inactive = ClearInactive::Refuse;
        }
        self
    }

    pub fn session(&self) -> Session {
        let mut session = self.fixture.session(STATE);
        session.is_moved = self.is_moved;
        session
    }

    pub async fn clear(&self) -> Result<Outcome> {
        self.clear_in(&self.session()).await
    }

    pub async fn clear_in(&self, session: &Session) -> Result<Outcome> {
        api::clear(session, &self.request, true).await
    }

    /// Answers a question with no, so that only a clear that asks none deletes anything.
    pub async fn clear_unasked(&self) -> Result<Outcome> {
        api::clear(&self.session(), &self.request, false).await
    }

    pub async fn restart(&self) -> Result<Outcome> {
        let mut session = self.session();
        session.unfinished = Unfinished::Restart;
        self.clear_in(&session).await
    }

    pub async fn cancel(&self) -> Result<()> {
        let id = self.jobs().remove(0).id;
        api::cancel_job(&self.session(), &id, &self.request.connection).await
    }

    /// Moves to another server with the same data and the same jobs.
    pub async fn move_to(&mut self, settings: Settings) {
        let store = self.store().clone();
        self.fixture.sandbox = Sandbox::start_with(settings, store).await.unwrap();
        self.fixture.grpc_url = self.sandbox.grpc_url();
        self.is_moved = true;
        self.request.connection = self.connection();
    }

    /// Lets a request fail with 401, which stops the run like a crash and keeps its job.
    pub async fn break_at(&self, of: (&str, &str), nth: u64) {
        let nth = self.nth(of, nth);
        self.fault(of, When::Nth(nth..=nth), status(401));
        self.clear().await.unwrap_err();
        self.sandbox.faults().clear();
        assert!(!self.jobs()[0].state.as_ref().unwrap().is_done);
    }

    /// The position of the request: the tenants of the scratch collection are created between the two creations.
    pub fn nth(&self, of: (&str, &str), nth: u64) -> u64 {
        let is_after_tenants = of == CREATION && nth > 1 && !self.store().tenants(NAME).is_empty();
        nth + u64::from(is_after_tenants)
    }

    pub async fn kind(&self) -> Kind {
        self.clear().await.unwrap_err().kind()
    }

    pub fn jobs(&self) -> Vec<Listed> {
        elysiactl::testing::recorded::list_jobs(&self.state()).unwrap()
    }

    pub fn state(&self) -> StateDir {
        StateDir::open(&self.path().join(STATE)).unwrap()
    }

    pub fn shape(&self) -> Value {
        shape(self.store())
    }

    /// Calls `action` once, when the request starts or, with `is_done`, when it ends.
    pub fn once(
        &self,
        of: (&str, &str),
        is_done: bool,
        action: impl Fn(&Store, &str) + Send + Sync + 'static,
    ) {
        let store = self.store().clone();
        let did = AtomicBool::new(false);
        let of = (of.0.to_owned(), of.1.to_owned());
        self.sandbox.on_request(move |request| {
            let is_it = request.method == of.0
                && request.path.starts_with(&of.1)
                && request.status.is_some() == is_done;
            if is_it && !did.swap(true, Ordering::SeqCst) {
                tokio::task::block_in_place(|| action(&store, &request.path));
            }
        });
    }

    /// An application deletes the collection and creates one with the same definition and its own objects.
    pub fn recreated_by_an_application(&self) {
        let aside = Store::new();
        if self.store().tenants(NAME).is_empty() {
            aside.fill(NAME, 7, 8, 99)
        } else {
            make_with_tenants(&aside)
        }
        self.store().restore(&aside.snapshot());
    }
}

pub fn filled() -> Store {
    let store = Store::new();
    store.fill(NAME, OBJECTS, 8, 1);
    store
}

pub fn make_with_tenants(store: &Store) {
    let mut definition = sample_definition(NAME);
    definition["multiTenancyConfig"] = json!({
        "enabled": true, "autoTenantCreation": true, "autoTenantActivation": true,
    });
    store.create(&definition).unwrap();
    for (tenant, activity) in [
        ("a", Activity::Hot),
        ("b", Activity::Cold),
        ("c", Activity::Hot),
    ] {
        store.add_tenant(NAME, tenant, activity);
    }
    store.fill(NAME, OBJECTS, 8, 1);
}

/// Definition and tenants; the properties are sorted, because updates change their order.
pub fn shape(store: &Store) -> Value {
    let mut definition = store.definition(NAME).unwrap();
    let properties = definition["properties"].as_array_mut().unwrap();
    properties.sort_by_key(|property| property["name"].to_string());
    let tenants = format!("{:?}", store.tenants(NAME));
    json!([definition, tenants])
}

/// The server's time has whole seconds: anything written after this is newer than before.
pub const NEXT_SECOND: Duration = Duration::from_millis(1_001);
