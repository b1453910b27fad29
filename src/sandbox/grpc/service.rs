//! Dispatches a call to its handler. The checks have the order of the real server: method, mode, token, message.

use std::time::Instant;

use prost::Message;
use tonic::Status;

use crate::sandbox::grpc::calls::{aggregate, batch, delete, search, tenants};
use crate::sandbox::grpc::messages::calls::{
    AggregateReply, BatchDeleteReply, BatchObjectsRequest, BatchReferencesRequest, BatchReply,
    HealthReply, SearchReply, TenantsGetReply,
};
use crate::sandbox::server::call::{Call, Exchange};
use crate::sandbox::server::routes::Service;
use crate::sandbox::server::settings::Mode;

/// The encoded reply to a call, or its error status.
pub(super) type Answer = Result<Vec<u8>, Status>;

const WEAVIATE: &str = "/weaviate.v1.Weaviate/";
const HEALTH: &str = "/grpc.health.v1.Health/Check";
const WRITES: [&str; 3] = ["BatchObjects", "BatchReferences", "BatchDelete"];
const READS: [&str; 3] = ["Search", "Aggregate", "TenantsGet"];

/// True if a successful call changes the store.
pub(super) fn is_write(path: &str) -> bool {
    path.strip_prefix(WEAVIATE)
        .is_some_and(|method| WRITES.contains(&method))
}

impl Service {
    /// Executes a unary call.
    pub(in crate::sandbox) fn call(
        &self,
        path: &str,
        authorization: Option<&str>,
        message: &[u8],
        exchange: &Exchange,
    ) -> Answer {
        let method = path.strip_prefix(WEAVIATE);
        let known = |method: &&str| WRITES.contains(method) || READS.contains(method);
        if path != HEALTH && method.filter(known).is_none() {
            return Err(unimplemented(path));
        }
        if path == HEALTH {
            return Ok(HealthReply { status: 1 }.encode_to_vec());
        }
        self.check_call_mode(method)?;
        self.check_call_token(authorization)
            .map_err(|text| Status::unknown(format!("extract auth: {text}")))?;
        let reply = self.handle_call(method.unwrap_or_default(), message, exchange)?;
        self.check_size("trying to send", reply.len())?;
        Ok(reply)
    }

    fn handle_call(&self, method: &str, message: &[u8], exchange: &Exchange) -> Answer {
        let store = self.store.for_request(READS.contains(&method));
        let store = store.ok_or_else(|| Status::unavailable("the node is down"))?;
        let call = Call {
            store: &store,
            ..self.plain_call(exchange)
        };

        let began = Instant::now();
        let took = || began.elapsed().as_secs_f32();
        match method {
            "Search" => answer(message, |request| {
                let reply = search::search(&call, request).map_err(Status::unknown)?;
                Ok(SearchReply {
                    took: took(),
                    ..reply
                })
            }),
            "Aggregate" => answer(message, |request| {
                let reply = aggregate::aggregate(&call, request).map_err(Status::unknown)?;
                Ok(AggregateReply {
                    took: took(),
                    ..reply
                })
            }),
            "TenantsGet" => answer(message, |request| {
                let reply = tenants::tenants(&call, request).map_err(Status::unknown)?;
                Ok(TenantsGetReply {
                    took: took(),
                    ..reply
                })
            }),
            "BatchDelete" => answer(message, |request| {
                let reply = delete::delete(&call, request).map_err(Status::unknown)?;
                Ok(BatchDeleteReply {
                    took: took(),
                    ..reply
                })
            }),
            "BatchReferences" => answer(message, |request: &BatchReferencesRequest| {
                let failures = batch::references(&call, &request.references)?;
                Ok(BatchReply {
                    took: took(),
                    ..batch::reply(failures)
                })
            }),
            _ => answer(message, |request: &BatchObjectsRequest| {
                let failures = batch::objects(&call, &request.objects)?;
                Ok(BatchReply {
                    took: took(),
                    ..batch::reply(failures)
                })
            }),
        }
    }

    /// The call in the form that the handlers of both protocols use.
    pub(super) fn plain_call<'a>(&'a self, exchange: &'a Exchange) -> Call<'a> {
        Call {
            store: &self.store,
            settings: &self.settings,
            faults: &self.faults,
            query: &[],
            body: "",
            local: false,
            exchange,
        }
    }

    fn check_call_mode(&self, method: Option<&str>) -> Result<(), Status> {
        let reads = method.is_some_and(|method| READS.contains(&method));
        let refuse = |mode: &str, what: &str| {
            let text = format!(
                "{mode} mode is enabled temporally at the config level: {what} operations are not allowed during this time"
            );
            Err(Status::unavailable(text))
        };
        match self.settings.mode {
            Mode::ReadOnly if !reads => refuse("read-only", "write"),
            Mode::WriteOnly if reads => refuse("write-only", "read"),
            _ => Ok(()),
        }
    }

    /// Checks the token of a call against the server's key. A missing token is treated like a wrong one.
    pub(super) fn check_call_token(&self, authorization: Option<&str>) -> Result<(), &'static str> {
        let token = authorization
            .and_then(|header| header.strip_prefix("Bearer "))
            .filter(|token| !token.is_empty());
        match (&self.settings.api_key, token) {
            (None, None) => Ok(()),
            (None, Some(_)) => Err("no authentication scheme is configured (API Key or OIDC), \
                                    but an 'Authorization' header was provided. Please configure \
                                    an auth scheme or remove the header for anonymous access"),
            (Some(key), Some(token)) if key == token => Ok(()),
            (Some(_), _) => Err("unauthorized: invalid api key"),
        }
    }

    /// Refuses a message that exceeds the size limit, in either direction.
    pub(super) fn check_size(&self, what: &str, size: usize) -> Result<(), Status> {
        let limit = self.settings.grpc_max_message_size;
        if size as u64 > limit {
            Err(Status::resource_exhausted(format!(
                "grpc: {what} message larger than max ({size} vs. {limit})"
            )))
        } else {
            Ok(())
        }
    }
}

fn answer<Q: Message + Default, R: Message>(
    message: &[u8],
    handler: impl FnOnce(&Q) -> Result<R, Status>,
) -> Answer {
    let request = decode(message)?;
    handler(&request).map(|reply| reply.encode_to_vec())
}

/// Decodes a message. An invalid one is refused with the text of the real server's library.
pub(super) fn decode<Q: Message + Default>(message: &[u8]) -> Result<Q, Status> {
    Q::decode(message)
        .map_err(|cause| Status::internal(format!("grpc: error unmarshalling request: {cause}")))
}

fn unimplemented(path: &str) -> Status {
    let (service, method) = path
        .trim_start_matches('/')
        .rsplit_once('/')
        .unwrap_or(("", path));
    let known = [WEAVIATE, HEALTH].iter().any(|known| {
        known
            .trim_start_matches('/')
            .starts_with(&format!("{service}/"))
    });
    let text = if known {
        format!("unknown method {method} for service {service}")
    } else {
        format!("unknown service {service}")
    };
    Status::unimplemented(text)
}
