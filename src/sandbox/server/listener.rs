//! The sandbox server: REST and gRPC on one port each, with faults, hooks and a log.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use axum::Router;
use axum::body::{Body, Bytes};
use axum::extract::{ConnectInfo, State};
use axum::http::{HeaderMap, HeaderName, HeaderValue, Response, header};
use tokio::task::JoinHandle;
use tokio_util::sync::CancellationToken;

use crate::sandbox::grpc;
use crate::sandbox::server::call::Exchange;
use crate::sandbox::server::delivery::{self, Delivery};
use crate::sandbox::server::fault_plan::{FaultPlan, Instead};
use crate::sandbox::server::faults::{Faults, is_named};
use crate::sandbox::server::reply::Reply;
use crate::sandbox::server::routes::{Request, Service, is_write};
use crate::sandbox::server::settings::Settings;
use crate::sandbox::server::wire::{ConnectionCutter, PortListener, PortState};
use crate::sandbox::server::{slow_append, weight};
use crate::sandbox::store::memory::Store;
use crate::sync::{Mutex, RwLock};
use crate::weaviate::Connection;

/// A request in the form that hooks and the log see.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RequestInfo {
    /// The number of the request in order of arrival, starting at 1.
    pub seq: u64,
    /// The method.
    pub method: String,
    /// The path with the query string.
    pub path: String,
    /// The status of the reply, even if a fault destroys it; `None` before the request took effect. For gRPC it is
    /// 200 after a success, and otherwise the gRPC code from 1 to 16.
    pub status: Option<u16>,
}

impl RequestInfo {
    /// True if the request has this method, or `method` is empty, and its path starts with `path`.
    pub fn matches(&self, method: &str, path: &str) -> bool {
        is_named(&self.method, &self.path, method, path)
    }
}

type Hook = Arc<dyn Fn(&RequestInfo) + Send + Sync>;

/// The state that all request handlers share.
pub(in crate::sandbox) struct Shared {
    pub(in crate::sandbox) service: Service,
    /// The ports of REST and gRPC.
    ports: [Arc<PortState>; 2],
    pub(in crate::sandbox) gate: Arc<tokio::sync::RwLock<()>>,
    hooks: RwLock<Vec<Hook>>,
    log: Mutex<Vec<RequestInfo>>,
    arrivals: AtomicU64,
    names_routes: AtomicBool,
    /// The time for which each reply is held back.
    round_trip: Mutex<Duration>,
    /// Each request that is being served holds a clone.
    active_requests: Arc<()>,
}

/// A server on 127.0.0.1. Dropping it stops the server.
///
/// ```no_run
/// use elysiactl::sandbox::{Fault, Rule, Sandbox, Settings, When};
///
/// # async fn example() -> std::io::Result<()> {
/// let sandbox = Sandbox::start(Settings::default()).await?;
/// sandbox.store().fill("Article", 1000, 8, 1);
/// let third = When::Nth(3..=3);
/// sandbox.faults().add(Rule::new("GET", "/v1/objects", third, Fault::ResetAfter));
/// sandbox.stop().await;
/// # Ok(())
/// # }
/// ```
pub struct Sandbox {
    address: SocketAddr,
    grpc_address: SocketAddr,
    shared: Arc<Shared>,
    stop: CancellationToken,
    tasks: Vec<JoinHandle<()>>,
}

impl Sandbox {
    /// Starts a server with an empty store. Must be called within a tokio runtime, on which the server then runs.
    pub async fn start(settings: Settings) -> io::Result<Sandbox> {
        Sandbox::start_with(settings, Store::new()).await
    }

    /// Starts a server with an existing store.
    pub async fn start_with(settings: Settings, store: Store) -> io::Result<Sandbox> {
        let ports: [Arc<PortState>; 2] = Default::default();
        let rest =
            PortListener::open(settings.port, Arc::clone(&ports[0]), settings.idle_timeout).await?;
        let calls = PortListener::open(settings.grpc_port, Arc::clone(&ports[1]), None).await?;
        let address = axum::serve::Listener::local_addr(&rest)?;
        let grpc_address = axum::serve::Listener::local_addr(&calls)?;
        store.write().version = Some(settings.version.clone());
        let service = Service {
            store,
            settings,
            faults: Faults::default(),
            host: address.to_string(),
        };
        let shared = Arc::new(Shared {
            service,
            ports,
            gate: Arc::default(),
            hooks: RwLock::default(),
            log: Mutex::default(),
            arrivals: AtomicU64::new(0),
            names_routes: AtomicBool::new(false),
            round_trip: Mutex::default(),
            active_requests: Arc::default(),
        });
        let stop = CancellationToken::new();
        let routes = Router::new().fallback(handle);
        let methods = Router::new().fallback(grpc::handle);
        let tasks = vec![
            serve(rest, routes.with_state(Arc::clone(&shared)), &stop),
            serve(calls, methods.with_state(Arc::clone(&shared)), &stop),
        ];
        Ok(Sandbox {
            address,
            grpc_address,
            shared,
            stop,
            tasks,
        })
    }

    /// The settings for connecting to this server over both protocols.
    pub fn connection(&self) -> Connection {
        Connection {
            grpc_url: Some(self.grpc_url()),
            api_key: self.shared.service.settings.api_key.clone().map(Into::into),
            ..Connection::to(self.url())
        }
    }

    /// The address of the server, `http://127.0.0.1:<port>`.
    pub fn url(&self) -> String {
        format!("http://{}", self.address)
    }

    /// The address of gRPC, `http://127.0.0.1:<port>`.
    pub fn grpc_url(&self) -> String {
        format!("http://{}", self.grpc_address)
    }

    /// The socket address of gRPC.
    pub fn grpc_addr(&self) -> SocketAddr {
        self.grpc_address
    }

    /// The socket address of REST.
    pub fn addr(&self) -> SocketAddr {
        self.address
    }

    /// The store behind the server.
    pub fn store(&self) -> &Store {
        &self.shared.service.store
    }

    /// The faults of this server.
    pub fn faults(&self) -> &Faults {
        &self.shared.service.faults
    }

    /// Every write holds this lock shared until its effect is complete. A caller that holds it exclusively sees no
    /// partial write.
    pub fn gate(&self) -> Arc<tokio::sync::RwLock<()>> {
        Arc::clone(&self.shared.gate)
    }

    /// Calls `hook` twice for each request: when it was received completely, before any fault or effect, and after it
    /// was served.
    pub fn on_request(&self, hook: impl Fn(&RequestInfo) + Send + Sync + 'static) {
        self.shared.hooks.write().push(Arc::new(hook));
    }

    /// From now on, hooks and the log see a gRPC call as the REST request that does the same, followed by `#` and the
    /// path of the call. Rules and counts match either name.
    pub fn name_calls_as_routes(&self) {
        self.shared.names_routes.store(true, Ordering::Relaxed);
    }

    /// From now on, every reply arrives this much later, as from a remote server. That is no fault, so it lasts when the
    /// faults are cleared.
    pub fn set_round_trip(&self, time: Duration) {
        *self.shared.round_trip.lock() = time;
    }

    /// All served requests, in the order in which they finished.
    pub fn requests(&self) -> Vec<RequestInfo> {
        self.shared.log.lock().clone()
    }

    /// True if no request is being served.
    pub fn is_idle(&self) -> bool {
        Arc::strong_count(&self.shared.active_requests) == 1
    }

    /// The number of served requests with this method and start of the path.
    pub fn count(&self, method: &str, path: &str) -> usize {
        let log = self.shared.log.lock();
        log.iter()
            .filter(|request| request.matches(method, path))
            .count()
    }

    /// The number of served gRPC calls of this method.
    pub fn count_calls(&self, method: &str) -> usize {
        self.count("POST", &format!("/weaviate.v1.Weaviate/{method}"))
    }

    /// Refuses new connections over REST and gRPC for this duration. Existing connections stay open.
    pub fn refuse_connections(&self, duration: Duration) {
        self.shared.close_for(duration);
    }

    /// Cuts all connections and refuses new ones for this duration. The data and the ports stay the same.
    pub fn restart(&self, duration: Duration) {
        self.shared.close_for(duration);
        self.shared.cut_all();
    }

    /// Stops the server and waits until all its tasks have ended.
    pub async fn stop(mut self) {
        self.halt();
        for mut task in std::mem::take(&mut self.tasks) {
            // A connection that was just accepted may not be registered for cutting yet.
            while tokio::time::timeout(Duration::from_millis(20), &mut task)
                .await
                .is_err()
            {
                self.halt();
            }
        }
    }

    fn halt(&self) {
        self.stop.cancel();
        self.shared.service.faults.release();
        self.shared.cut_all();
    }
}

impl Drop for Sandbox {
    fn drop(&mut self) {
        self.halt();
        self.tasks.iter().for_each(JoinHandle::abort);
    }
}

/// Serves the connections of one port until the server stops.
fn serve(listener: PortListener, router: Router, stop: &CancellationToken) -> JoinHandle<()> {
    let stopped = stop.clone().cancelled_owned();
    let serving = axum::serve(
        listener,
        router.into_make_service_with_connect_info::<ConnectionCutter>(),
    );
    tokio::spawn(async move {
        let _ended = serving.with_graceful_shutdown(stopped).await;
    })
}

/// Serves one request: log, fault, effect, reply.
async fn handle(
    State(shared): State<Arc<Shared>>,
    ConnectInfo(cutter): ConnectInfo<ConnectionCutter>,
    request: axum::extract::Request,
) -> Response<Body> {
    let _busy = (cutter.busy(), shared.begin());
    let (parts, body) = request.into_parts();
    let path = parts
        .uri
        .path_and_query()
        .map_or_else(|| "/".to_owned(), ToString::to_string);
    let Ok(body) = axum::body::to_bytes(body, usize::MAX).await else {
        return delivery::respond(Reply::empty(400));
    };
    let mut info = shared.arrived(parts.method.as_str(), &path);
    let weight = weight::of_rest(&info.method, &path, &body);
    let request = read(&info.method, &parts.uri, &parts.headers, body);

    let plan = shared.meet(&info).await;
    let exchange = Exchange::new(plan.short_page);
    let reply = if !plan.takes_effect {
        Reply::empty(503)
    } else if plan.delivery == Delivery::Cut
        && let Some(reply) = shared.begin_slow_append(&request).await
    {
        reply
    } else {
        shared.effect(&request, &exchange).await
    };
    let reply = match plan.instead.clone() {
        Some(instead) => Reply::from(instead),
        None => reply,
    };

    shared
        .service
        .faults
        .delay_if_overloaded(plan.overload, weight)
        .await;
    plan.linger().await;
    info.status = Some(reply.status);
    shared.served(info);
    if !plan.cancels() {
        exchange.finish(&shared.service.store);
    }

    let mut response = plan.delivery.deliver(reply, &cutter);
    let time = shared.service.store.read().now();
    response.headers_mut().extend(date(time));
    shared.delay_reply().await;
    response
}

/// The `date` header for a time in milliseconds since 1970.
fn date(time: i64) -> Option<(HeaderName, HeaderValue)> {
    let time = jiff::Timestamp::from_millisecond(time).ok()?;
    let text = jiff::fmt::rfc2822::DateTimePrinter::new().timestamp_to_rfc9110_string(&time);
    Some((header::DATE, HeaderValue::from_str(&text.ok()?).ok()?))
}

impl From<Instead> for Reply {
    fn from(instead: Instead) -> Reply {
        match instead {
            Instead::Nothing => Reply::empty(200),
            Instead::Refusal {
                status,
                retry_after,
                body,
            } => Reply {
                header: retry_after.map(|asked| ("retry-after", asked)),
                ..Reply::text(status, body)
            },
            Instead::Proxy { status, body } => Reply::page(status, body),
        }
    }
}

impl Shared {
    pub(in crate::sandbox) fn names_routes(&self) -> bool {
        self.names_routes.load(Ordering::Relaxed)
    }

    /// Marks a request as being served while the result is held.
    pub(in crate::sandbox) fn begin(&self) -> Arc<()> {
        self.active_requests.clone()
    }

    /// Assigns a number to a completely received request and calls the hooks.
    pub(in crate::sandbox) fn arrived(&self, method: &str, path: &str) -> RequestInfo {
        let seq = self.arrivals.fetch_add(1, Ordering::Relaxed) + 1;
        let info = RequestInfo {
            seq,
            method: method.to_owned(),
            path: path.to_owned(),
            status: None,
        };
        self.tell(&info);
        info
    }

    /// Logs a served request and calls the hooks.
    pub(in crate::sandbox) fn served(&self, info: RequestInfo) {
        self.log.lock().push(info.clone());
        self.tell(&info);
    }

    fn tell(&self, info: &RequestInfo) {
        let hooks = self.hooks.read().clone();
        hooks.iter().for_each(|hook| hook(info));
    }

    /// Determines how a request is processed. Restarts and stalls are over when this returns.
    pub(in crate::sandbox) async fn meet(&self, info: &RequestInfo) -> FaultPlan {
        let faults = &self.service.faults;
        let Some((fault, release)) = faults.strike(&info.method, &info.path) else {
            return FaultPlan::default();
        };
        let plan = FaultPlan::from(fault);
        if let Some(duration) = plan.restart {
            self.close_for(duration);
            self.cut_all();
        }
        if let Some(duration) = plan.stall {
            faults.stall(duration, release).await;
        }
        plan
    }

    /// Holds a finished reply back for the round trip.
    pub(in crate::sandbox) async fn delay_reply(&self) {
        let time = *self.round_trip.lock();
        if !time.is_zero() {
            tokio::time::sleep(time).await;
        }
    }

    fn close_for(&self, duration: Duration) {
        self.ports
            .iter()
            .for_each(|state| state.close_for(duration));
    }

    fn cut_all(&self) {
        self.ports.iter().for_each(|state| state.cut_all());
    }

    async fn begin_slow_append(self: &Arc<Self>, request: &Request) -> Option<Reply> {
        let shared = self.clone();
        let serve = move |step: Request| {
            let shared = shared.clone();
            async move { shared.effect(&step, &Exchange::default()).await }
        };
        slow_append::begin(request, &self.service.faults, serve).await
    }

    async fn effect(&self, request: &Request, exchange: &Exchange) -> Reply {
        if !is_write(&request.method, &request.path) {
            self.service.faults.wait_for_overdue_append().await;
            return self.service.respond(request, exchange);
        }
        let _held = self.gate.read().await;
        self.service.respond(request, exchange)
    }
}

fn read(method: &str, uri: &axum::http::Uri, headers: &HeaderMap, body: Bytes) -> Request {
    let header = |name: &str| {
        headers
            .get(name)
            .and_then(|value| value.to_str().ok())
            .map(str::to_owned)
    };
    Request {
        method: method.to_owned(),
        path: uri.path().to_owned(),
        query: uri.query().unwrap_or_default().to_owned(),
        authorization: header("authorization"),
        accept: header("accept"),
        content_type: header("content-type"),
        consistency: header("consistency"),
        body,
    }
}
