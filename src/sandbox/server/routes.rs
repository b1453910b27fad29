//! Dispatches a request to its handler. The checks have the order of the real server's framework: path, method,
//! token, content types, mode.

use percent_encoding::percent_decode_str;

use crate::sandbox::rest::references::{self, Verb};
use crate::sandbox::rest::{
    access, aliases, batch, batch_delete, graphql, listing, meta, schema, single, tenants,
};
use crate::sandbox::server::call::{Call, Exchange};
use crate::sandbox::server::faults::Faults;
use crate::sandbox::server::reply::{Answer, Reply};
use crate::sandbox::server::settings::{Mode, Settings};
use crate::sandbox::store::memory::Store;

/// A request as it was received.
#[derive(Debug, Clone, Default)]
pub(in crate::sandbox) struct Request {
    pub(in crate::sandbox) method: String,
    pub(in crate::sandbox) path: String,
    pub(in crate::sandbox) query: String,
    pub(in crate::sandbox) authorization: Option<String>,
    pub(in crate::sandbox) accept: Option<String>,
    pub(in crate::sandbox) content_type: Option<String>,
    /// The header `consistency`.
    pub(in crate::sandbox) consistency: Option<String>,
    pub(in crate::sandbox) body: bytes::Bytes,
}

/// Answers requests.
pub(in crate::sandbox) struct Service {
    pub(in crate::sandbox) store: Store,
    pub(in crate::sandbox) settings: Settings,
    pub(in crate::sandbox) faults: Faults,
    pub(in crate::sandbox) host: String,
}

impl Service {
    /// Executes a request.
    pub(in crate::sandbox) fn respond(&self, request: &Request, exchange: &Exchange) -> Reply {
        let mut reply = self
            .dispatch(request, exchange)
            .unwrap_or_else(|refusal| refusal);
        if request.method == "HEAD" {
            reply.body.clear();
        }
        reply
    }

    fn dispatch(&self, request: &Request, exchange: &Exchange) -> Answer {
        let store = self
            .store
            .for_request(!is_write(&request.method, &request.path));
        let store = store.ok_or_else(|| Reply::empty(503))?;

        let Some(parts) = segments(&request.path) else {
            return Ok(meta::redirect());
        };
        let parts: Vec<&str> = parts.iter().map(String::as_str).collect();
        let method = request.method.as_str();
        let allowed = methods(&parts).ok_or_else(|| not_found(&request.path))?;

        if method == "OPTIONS" {
            return Ok(Reply::empty(200));
        }
        let probe = matches!(parts[..], [".well-known", "live" | "ready"]);
        if probe && request.query.is_empty() && matches!(method, "GET" | "HEAD") {
            return Ok(Reply::empty(200));
        }
        if !allowed.contains(&method) {
            return Err(wrong_method(method, allowed));
        }

        let query = parse_query(&request.query);
        self.check_token(request, &query, is_public(&parts))?;
        check_content(request)?;
        check_mode(self.settings.mode, method, &parts)?;

        let body = self.body_text(request);
        let call = Call {
            store: &store,
            settings: &self.settings,
            faults: &self.faults,
            query: &query,
            body: &body,
            local: request.consistency.as_deref() == Some("false"),
            exchange,
        };

        if matches!(method, "GET" | "HEAD") {
            let listed = call.query("class").unwrap_or_default();
            let reply = store
                .read()
                .reply_if_unloaded(&parts, listed, call.tenant());
            reply.map_or(Ok(()), Err)?;
        }

        self.handle(&call, method, &parts)
    }

    fn handle(&self, call: &Call<'_>, method: &str, parts: &[&str]) -> Answer {
        match (method, parts) {
            ("GET", []) => meta::links(),
            ("GET", ["meta"]) => meta::meta(call, &self.host),
            (_, [".well-known", "openid-configuration"]) => Err(Reply::not_found()),
            (_, [".well-known", probe]) => Err(unimplemented(probe)),
            (_, ["schema", rest @ ..]) => schema_route(call, method, rest),
            (_, ["objects", rest @ ..]) => object_route(call, method, rest),
            ("GET", ["users", "own-info"]) => meta::own_info(call),
            ("GET", ["aliases"]) => aliases::list(call),
            (_, ["aliases"]) => aliases::create(call),
            ("GET", ["aliases", alias]) => aliases::get(call, alias),
            ("PUT", ["aliases", alias]) => aliases::update(call, alias),
            (_, ["aliases", alias]) => aliases::delete(call, alias),
            ("POST", ["batch", "objects"]) => batch::create(call),
            (_, ["batch", "objects"]) => batch_delete::delete(call),
            (_, ["batch", _]) => references::batch(call),
            (_, ["graphql"]) => graphql::one(call),
            (_, ["graphql", _]) => graphql::batch(call),
            (_, ["nodes"]) => meta::nodes(call, None),
            (_, ["nodes", class]) => meta::nodes(call, Some(class)),
            (_, ["cluster", _]) => meta::statistics(call, &self.host),
            (_, ["backups", name]) => meta::no_backups("backend", name),
            (_, ["backups", name, _]) => meta::no_backups("provider", name),
            (_, ["export", _]) => meta::no_export(),
            (method, ["users", "db", ..] | ["authz", ..]) => access::route(call, method, parts),
            (_, ["tasks"]) => Ok(Reply::text(200, "{}".to_owned())),
            _ => Err(Reply::empty_json(501)),
        }
    }

    /// Checks the token of a request against the server's key.
    fn check_token(
        &self,
        request: &Request,
        query: &[(String, String)],
        public: bool,
    ) -> Result<(), Reply> {
        let bearer = request
            .authorization
            .as_deref()
            .and_then(|header| header.strip_prefix("Bearer "));
        let named = query
            .iter()
            .find(|(name, _)| name == "access_token")
            .map(|(_, token)| token.as_str());
        let token = bearer
            .filter(|token| !token.is_empty())
            .or(named)
            .filter(|token| !token.is_empty());
        match (&self.settings.api_key, token) {
            (None, None) => Ok(()),
            (None, Some(_)) => Err(Reply::framework(
                401,
                "no authentication scheme is configured (API Key or OIDC), but an \
                 'Authorization' header was provided. Please configure an auth scheme or remove \
                 the header for anonymous access",
            )),
            (Some(_), None) if public => Ok(()),
            (Some(_), None) => {
                let text = "anonymous access not enabled. Please authenticate through one of the available methods: [API-keys]";
                Err(Reply {
                    content_type: Some("text/plain; charset=utf-8"),
                    ..Reply::framework(401, text)
                })
            }
            (Some(key), Some(token)) if key == token => Ok(()),
            (Some(_), Some(_)) => Err(Reply::framework(401, "unauthorized: invalid api key")),
        }
    }

    fn body_text(&self, request: &Request) -> String {
        let text = String::from_utf8_lossy(&request.body).into_owned();
        match request.content_type.as_deref() {
            Some("application/yaml") => flat_yaml(&text),
            _ => text,
        }
    }
}

fn schema_route(call: &Call<'_>, method: &str, parts: &[&str]) -> Answer {
    match (method, parts) {
        ("GET", []) => schema::list(call),
        (_, []) => schema::create(call),
        ("GET", [class]) => schema::get(call, class),
        ("PUT", [class]) => schema::update(call, class),
        (_, [class]) => schema::delete(call, class),
        (_, [class, "properties"]) => schema::add_property(call, class),
        (_, [class, "shards"]) => schema::shards(call, class),
        (_, [class, "shards", shard]) => schema::update_shard(call, class, shard),
        ("GET", [class, "tenants"]) => tenants::list(call, class),
        ("POST", [class, "tenants"]) => tenants::create(call, class),
        ("PUT", [class, "tenants"]) => tenants::update(call, class),
        (_, [class, "tenants"]) => tenants::delete(call, class),
        ("HEAD", [class, "tenants", tenant]) => tenants::head(call, class, tenant),
        (_, [class, "tenants", tenant]) => tenants::get(call, class, tenant),
        (_, [class, "vectors", vector, _]) => schema::drop_vector_index(call, class, vector),
        _ => Err(Reply::not_found()),
    }
}

fn object_route(call: &Call<'_>, method: &str, parts: &[&str]) -> Answer {
    let (class, id) = match parts {
        [] if method == "GET" => return listing::list(call),
        [] => return single::create(call),
        ["validate"] => return single::validate(call),
        [class, id, "references", name] => {
            let verb = match method {
                "PUT" => Verb::Replace,
                "DELETE" => Verb::Remove,
                _ => Verb::Append,
            };
            return references::write_single(call, verb, class, id, name);
        }
        [class, id] => (Some(*class), id),
        [id, ..] => (None, id),
    };
    match method {
        "GET" => single::get(call, class, id),
        "HEAD" => single::head(call, class, id),
        "PUT" => single::replace(call, class, id),
        "PATCH" => single::patch(call, class, id),
        _ => single::delete(call, class, id),
    }
}

/// The allowed methods of a path below `/v1`; `None` if the path does not exist.
fn methods(parts: &[&str]) -> Option<&'static [&'static str]> {
    Some(match parts {
        [] | ["meta" | "nodes" | "tasks"] | ["nodes", _] => &["GET"],
        [".well-known", "live" | "ready" | "openid-configuration"] => &["GET"],
        ["users", "own-info"] => &["GET"],
        ["schema"] | ["aliases"] | ["objects"] => &["GET", "POST"],
        ["schema", _] | ["aliases", _] => &["GET", "PUT", "DELETE"],
        ["schema", _, "properties"] => &["POST"],
        ["schema", _, "shards"] => &["GET"],
        ["schema", _, "shards", _] => &["PUT"],
        ["schema", _, "tenants"] => &["GET", "POST", "PUT", "DELETE"],
        ["schema", _, "tenants", _] => &["GET", "HEAD"],
        ["schema", _, "vectors", _, "index"] => &["DELETE"],
        ["objects", "validate"] | ["batch", "references"] | ["graphql"] | ["graphql", "batch"] => {
            &["POST"]
        }
        ["objects", _] | ["objects", _, _] => &["GET", "HEAD", "PUT", "PATCH", "DELETE"],
        ["objects", _, _, "references", _] => &["POST", "PUT", "DELETE"],
        ["batch", "objects"] => &["POST", "DELETE"],
        ["backups", _] | ["export", _] => &["POST"],
        ["backups", _, _] | ["cluster", "statistics"] | ["users", "db"] => &["GET"],
        ["authz", "roles"] | ["users", "db", _] => &["GET", "POST"],
        ["authz", "roles", _] | ["authz", "groups", _, "roles", _] => &["GET"],
        [
            "authz",
            "roles",
            _,
            "user-assignments" | "group-assignments",
        ] => &["GET"],
        ["authz", "roles", _, "add-permissions"]
        | ["authz", "users" | "groups", _, "assign"]
        | ["users", "db", _, "rotate-key" | "deactivate"] => &["POST"],
        ["replication", "replicate", "list"] => &["GET"],
        _ => return None,
    })
}

/// True for paths that accept requests without a token. A wrong token is still refused.
fn is_public(parts: &[&str]) -> bool {
    matches!(parts, [] | [".well-known", "openid-configuration"])
}

/// True if a successful request changes the store.
pub(in crate::sandbox) fn is_write(method: &str, path: &str) -> bool {
    !matches!(method, "GET" | "HEAD" | "OPTIONS") && !path.contains("/graphql")
}

fn check_mode(mode: Mode, method: &str, parts: &[&str]) -> Result<(), Reply> {
    let reads = matches!(method, "GET" | "HEAD");
    let counts = parts.first() == Some(&"graphql");
    let data = matches!(parts.first(), Some(&("schema" | "objects" | "aliases")));
    match mode {
        Mode::ReadOnly if !reads && !counts => Err(Reply::error(
            503,
            "read-only mode is enabled temporally at the config level: write operations are not allowed during this time",
        )),
        Mode::WriteOnly if reads && data => Err(Reply::error(
            503,
            "write-only mode is enabled temporally at the config level: read operations are not allowed during this time",
        )),
        _ => Ok(()),
    }
}

fn check_content(request: &Request) -> Result<(), Reply> {
    let accept = request.accept.as_deref().unwrap_or("*/*");
    if !["application/json", "application/*", "*/*"]
        .iter()
        .any(|wanted| accept.contains(wanted))
    {
        let text = "unsupported media type requested, only [application/json] are available";
        return Err(Reply::framework(406, text));
    }
    let sent = request
        .content_type
        .as_deref()
        .filter(|sent| !sent.is_empty())
        .unwrap_or("application/octet-stream");
    let kind = sent.split(';').next().unwrap_or_default().trim();
    if request.body.is_empty() || matches!(kind, "application/json" | "application/yaml") {
        return Ok(());
    }
    let known = "only [application/json application/yaml] are allowed";
    Err(Reply::framework(
        415,
        format!("unsupported media type \"{kind}\", {known}"),
    ))
}

fn not_found(path: &str) -> Reply {
    Reply::framework(404, format!("path {path} was not found"))
}

fn wrong_method(method: &str, allowed: &[&str]) -> Reply {
    let allowed = allowed.join(",");
    let reply = Reply::framework(
        405,
        format!("method {method} is not allowed, but [{allowed}] are"),
    );
    Reply {
        header: Some(("allow", allowed)),
        ..reply
    }
}

fn unimplemented(probe: &str) -> Reply {
    let name = if probe == "live" {
        "Liveness"
    } else {
        "Readiness"
    };
    Reply::text(
        501,
        format!("\"operation WeaviateWellknown{name} has not yet been implemented\""),
    )
}

/// The segments of a path below `/v1`; `None` for the root. Double and trailing slashes are ignored.
fn segments(path: &str) -> Option<Vec<String>> {
    let mut parts = path.split('/').filter(|part| !part.is_empty());
    match parts.next() {
        None => None,
        Some("v1") => Some(parts.map(decode).collect()),
        Some(other) => Some(vec![String::new(), other.to_owned()]),
    }
}

fn parse_query(query: &str) -> Vec<(String, String)> {
    let pairs = query.split('&').filter(|pair| !pair.is_empty());
    pairs
        .map(|pair| {
            let (name, value) = pair.split_once('=').unwrap_or((pair, ""));
            (
                decode(&name.replace('+', " ")),
                decode(&value.replace('+', " ")),
            )
        })
        .collect()
}

/// Decodes percent encoding; an invalid escape is kept as it is.
fn decode(text: &str) -> String {
    percent_decode_str(text).decode_utf8_lossy().into_owned()
}

/// Converts flat JSON to YAML, which is enough to show that the content type is accepted.
fn flat_yaml(text: &str) -> String {
    let members = text.lines().filter_map(|line| line.split_once(": "));
    let members: serde_json::Map<String, serde_json::Value> = members
        .map(|(name, value)| (name.trim().to_owned(), value.trim().into()))
        .collect();
    serde_json::Value::Object(members).to_string()
}
