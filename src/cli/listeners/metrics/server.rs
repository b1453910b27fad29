//! Serves the metrics over HTTP. It has a thread of its own, so that a slow scraper never delays a job.

use std::convert::Infallible;
use std::net::{SocketAddr, TcpListener};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use http::{Method, Request, Response, StatusCode, header};
use http_body_util::Full;
use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::TokioIo;
use tokio::net::TcpStream;
use tokio::sync::{Semaphore, oneshot};

use super::numbers::MetricsRegistry;
use crate::error::{IoContext, Kind, Result};

/// The maximum number of connections at the same time; others wait.
const MAX_CONNECTIONS: usize = 16;
/// The time limit for a request with its reply. Prometheus gives up after 10 s, too.
const TIME_LIMIT: Duration = Duration::from_secs(10);
/// The delay after a connection could not be accepted, for example because too many files are open.
const ACCEPT_RETRY_DELAY: Duration = Duration::from_millis(200);

const OPEN_METRICS_CONTENT_TYPE: &str =
    "application/openmetrics-text; version=1.0.0; charset=utf-8";

/// A running server. Dropping it stops the server.
pub(super) struct MetricsServer {
    address: SocketAddr,
    _stop: oneshot::Sender<()>,
}

impl MetricsServer {
    /// Listens on `address`. Fails with [`Kind::Usage`] if that is not possible.
    pub fn start(address: SocketAddr, numbers: Arc<MetricsRegistry>) -> Result<Self> {
        let doing = || format!("cannot serve metrics on {address}");
        let refused = |error: crate::error::Error| {
            error
                .with_kind(Kind::Usage)
                .with_kept("no job was started")
                .with_hint("pass another address with --metrics-listen; port 0 takes a free one")
        };
        let listener = TcpListener::bind(address).doing(doing).map_err(refused)?;
        let address = listener.local_addr().doing(doing)?;
        listener.set_nonblocking(true).doing(doing)?;
        let runtime = tokio::runtime::Builder::new_current_thread()
            .enable_all()
            .build()
            .doing(doing)?;
        let (stop, stopped) = oneshot::channel();
        let serving = async move {
            let Ok(listener) = tokio::net::TcpListener::from_std(listener) else {
                return;
            };
            tokio::select! {
                () = serve(listener, &numbers) => {}
                // The sender is dropped.
                _ = stopped => {}
            }
        };
        std::thread::Builder::new()
            .name("metrics".to_owned())
            .spawn(move || runtime.block_on(serving))
            .doing(doing)?;
        Ok(MetricsServer {
            address,
            _stop: stop,
        })
    }

    pub fn address(&self) -> SocketAddr {
        self.address
    }
}

async fn serve(listener: tokio::net::TcpListener, numbers: &Arc<MetricsRegistry>) {
    let places = Arc::new(Semaphore::new(MAX_CONNECTIONS));
    while let Ok(place) = places.clone().acquire_owned().await {
        let Ok((stream, _)) = listener.accept().await else {
            tokio::time::sleep(ACCEPT_RETRY_DELAY).await;
            continue;
        };
        let numbers = numbers.clone();
        tokio::spawn(async move {
            answer(stream, &numbers).await;
            drop(place);
        });
    }
}

/// Answers one request. A client that sends nonsense or is too slow gets no reply.
async fn answer(stream: TcpStream, numbers: &MetricsRegistry) {
    let service = service_fn(|request: Request<Incoming>| {
        std::future::ready(Ok::<_, Infallible>(reply(&request, numbers)))
    });
    let serving = http1::Builder::new()
        .keep_alive(false)
        .serve_connection(TokioIo::new(stream), service);
    let _ = tokio::time::timeout(TIME_LIMIT, serving).await;
}

fn reply(request: &Request<Incoming>, numbers: &MetricsRegistry) -> Response<Full<Bytes>> {
    let is_read = matches!(*request.method(), Method::GET | Method::HEAD);
    let (status, kind, text) = match (is_read, request.uri().path()) {
        (false, _) => (StatusCode::METHOD_NOT_ALLOWED, "text/plain", String::new()),
        (true, "/metrics") => (
            StatusCode::OK,
            OPEN_METRICS_CONTENT_TYPE,
            numbers.to_open_metrics_text(),
        ),
        (true, _) => {
            let text = "the metrics are at /metrics\n";
            (StatusCode::NOT_FOUND, "text/plain", text.to_owned())
        }
    };
    let mut reply = Response::new(Full::from(text));
    *reply.status_mut() = status;
    let kind = header::HeaderValue::from_static(kind);
    reply.headers_mut().insert(header::CONTENT_TYPE, kind);
    reply
}
