//! Serves a gRPC call: log, fault, effect, reply.

use std::sync::Arc;

use axum::body::{Body, Bytes};
use axum::extract::{ConnectInfo, State};
use axum::http::{HeaderMap, Response, header};
use prost::Message as _;
use tonic::Status;

use super::frame::{self, HEAD, announced};
use super::route::route_of;
use super::service::{Answer, is_write};
use super::status::scripted;
use super::stream;
use crate::sandbox::grpc::messages::calls::{BatchObjectsRequest, SearchRequest};
use crate::sandbox::server::call::Exchange;
use crate::sandbox::server::delivery::{self, Delivery};
use crate::sandbox::server::fault_plan::Instead;
use crate::sandbox::server::listener::Shared;
use crate::sandbox::server::reply::Reply;
use crate::sandbox::server::wire::ConnectionCutter;

/// Serves one call.
pub(in super::super) async fn handle(
    State(shared): State<Arc<Shared>>,
    ConnectInfo(cutter): ConnectInfo<ConnectionCutter>,
    request: axum::extract::Request,
) -> Response<Body> {
    let _busy = (cutter.busy(), shared.begin());
    let (parts, body) = request.into_parts();
    let path = parts.uri.path();
    if path == stream::PATH {
        return open_stream(shared, cutter, &parts.headers, body).await;
    }

    let Ok(body) = axum::body::to_bytes(body, usize::MAX).await else {
        return frame::nothing();
    };
    let message = body.get(HEAD..).unwrap_or_default();
    let route = shared.names_routes().then(|| route_of(path, message));
    let mut info = match route.flatten() {
        Some((method, route)) => shared.arrived(method, &route),
        None => shared.arrived(parts.method.as_str(), path),
    };

    let plan = shared.meet(&info).await;
    let exchange = Exchange::new(plan.short_page);
    let answer = if plan.takes_effect {
        let _held = if is_write(path) {
            Some(shared.gate.read().await)
        } else {
            None
        };
        shared.answer(path, &parts.headers, &body, &exchange)
    } else {
        Err(Status::unavailable(""))
    };

    let weight = weight(path, message);
    shared
        .service
        .faults
        .delay_if_overloaded(plan.overload, weight)
        .await;
    plan.linger().await;

    info.status = Some(status_of(&answer));
    shared.served(info);
    if !plan.cancels() {
        exchange.finish(&shared.service.store);
    }

    shared.delay_reply().await;
    match plan.instead {
        None => frame::deliver(answer, plan.delivery, &cutter),
        Some(instead) => deliver_instead(instead),
    }
}

/// Opens a stream. A fault can affect the opening.
async fn open_stream(
    shared: Arc<Shared>,
    cutter: ConnectionCutter,
    headers: &HeaderMap,
    body: Body,
) -> Response<Body> {
    let mut info = shared.arrived("POST", stream::PATH);
    let plan = shared.meet(&info).await;
    plan.linger().await;
    if plan.delivery == Delivery::Cut {
        cutter.cut();
    }
    let opened = stream::open(Arc::clone(&shared), cutter, bearer(headers), body);
    info.status = Some(status_of(&opened));
    shared.served(info);
    match (plan.instead, opened) {
        (Some(instead), _) => deliver_instead(instead),
        (None, Ok(response)) => response,
        (None, Err(status)) => frame::refuse(&status),
    }
}

fn status_of<T>(answer: &Result<T, Status>) -> u16 {
    match answer {
        Ok(_) => 200,
        Err(status) => status.code() as u16,
    }
}

fn deliver_instead(instead: Instead) -> Response<Body> {
    match instead {
        Instead::Nothing => frame::nothing(),
        Instead::Refusal {
            status,
            retry_after,
            body,
        } => frame::refuse(&scripted(status, retry_after, body)),
        Instead::Proxy { status, body } => delivery::respond(Reply::page(status, body)),
    }
}

/// The number of objects that a call reads, stores or deletes.
fn weight(path: &str, message: &[u8]) -> usize {
    match path.rsplit('/').next() {
        Some("Search") => {
            SearchRequest::decode(message).map_or(0, |request| request.limit as usize)
        }
        Some("BatchObjects") => {
            BatchObjectsRequest::decode(message).map_or(0, |request| request.objects.len())
        }
        _ => 0,
    }
}

fn bearer(headers: &HeaderMap) -> Option<&str> {
    headers.get(header::AUTHORIZATION)?.to_str().ok()
}

impl Shared {
    fn answer(&self, path: &str, headers: &HeaderMap, body: &Bytes, exchange: &Exchange) -> Answer {
        let service = &self.service;
        let length = announced(body)?.unwrap_or(0);
        service.check_size("received", length)?;
        let message = body.get(HEAD..HEAD + length).unwrap_or_default();
        service.call(path, bearer(headers), message, exchange)
    }
}
