//! A request in the form that the handlers use, and the framework's checks of its body.

use uuid::Uuid;

use crate::sandbox::server::faults::Faults;
use crate::sandbox::server::reply::Reply;
use crate::sandbox::server::settings::Settings;
use crate::sandbox::store::indexes::Unindexed;
use crate::sandbox::store::memory::Store;
use crate::sandbox::value::json::Json;
use crate::sync::Mutex;
use crate::weaviate::Capability;

/// A request whose path, method, token and content type were accepted.
pub(in crate::sandbox) struct Call<'a> {
    pub(in crate::sandbox) store: &'a Store,
    pub(in crate::sandbox) settings: &'a Settings,
    pub(in crate::sandbox) faults: &'a Faults,
    pub(in crate::sandbox) query: &'a [(String, String)],
    pub(in crate::sandbox) body: &'a str,
    /// Set by the header `consistency: false`: read the local copy of the schema.
    pub(in crate::sandbox) local: bool,
    pub(in crate::sandbox) exchange: &'a Exchange,
}

/// What a handler shares with the connection that waits for its reply.
#[derive(Default)]
pub(in crate::sandbox) struct Exchange {
    /// Set by a fault: the maximum number of objects in a page, whatever the request asks for.
    pub(in crate::sandbox) short_page: Option<usize>,
    stored: Mutex<Vec<Unindexed>>,
}

impl Exchange {
    pub fn new(short_page: Option<usize>) -> Exchange {
        Exchange {
            short_page,
            ..Exchange::default()
        }
    }

    pub fn index_later(&self, stored: Option<Unindexed>) {
        self.stored.lock().extend(stored);
    }

    /// Indexes what the request has stored. A cancelled request does not get this far.
    pub fn finish(self, store: &Store) {
        store.index(std::mem::take(&mut *self.stored.lock()));
    }
}

/// The expected type of a body, in the words of the server's decoder.
pub(in crate::sandbox) struct Shape {
    /// The name of the body parameter.
    pub(in crate::sandbox) parameter: &'static str,
    /// The type that it is decoded into.
    pub(in crate::sandbox) type_name: &'static str,
    /// True if it is a list.
    pub(in crate::sandbox) list: bool,
}

impl Shape {
    pub(in crate::sandbox) const fn object(type_name: &'static str) -> Shape {
        Shape {
            parameter: "body",
            type_name,
            list: false,
        }
    }

    pub(in crate::sandbox) const fn list(type_name: &'static str) -> Shape {
        Shape {
            parameter: "body",
            type_name,
            list: true,
        }
    }
}

impl<'a> Call<'a> {
    /// The value of a query parameter; if it is repeated, the last one.
    pub(in crate::sandbox) fn query(&self, name: &str) -> Option<&'a str> {
        self.query
            .iter()
            .rev()
            .find(|(key, _)| key == name)
            .map(|(_, value)| value.as_str())
    }

    /// The tenant in the query, or `""`.
    pub(in crate::sandbox) fn tenant(&self) -> &'a str {
        self.query("tenant").unwrap_or_default()
    }

    /// An integer in the query.
    pub(in crate::sandbox) fn number(&self, name: &str) -> Result<Option<i64>, Reply> {
        let Some(text) = self.query(name).filter(|text| !text.is_empty()) else {
            return Ok(None);
        };
        let refuse = |_| {
            Reply::framework(
                601,
                format!("{name} in query must be of type int64: \"{text}\""),
            )
        };
        text.parse().map(Some).map_err(refuse)
    }

    /// The count of all objects in a tenant, of which the answering replica has `own`.
    pub(in crate::sandbox) fn count(&self, class: &str, tenant: &str, own: usize) -> usize {
        match self.store.majority_count(class, tenant) {
            Some(majority) if self.settings.has(Capability::MajorityCount) => majority,
            _ => own,
        }
    }

    /// Refuses an unknown `consistency_level`.
    pub(in crate::sandbox) fn check_consistency_level(&self) -> Result<(), Reply> {
        match self.query("consistency_level").unwrap_or_default() {
            "" | "ONE" | "QUORUM" | "ALL" => Ok(()),
            other => {
                let known = "try one of the following: ['ONE', 'QUORUM', 'ALL']";
                Err(Reply::error(
                    400,
                    format!("unrecognized consistency level '{other}', {known}"),
                ))
            }
        }
    }

    /// Parses the body as JSON of this type. Null is accepted for every type.
    pub(in crate::sandbox) fn json(&self, shape: &Shape) -> Result<Json<'a>, Reply> {
        let parameter = shape.parameter;
        if self.body.trim_ascii().is_empty() {
            return Err(Reply::framework(
                602,
                format!("{parameter} in body is required"),
            ));
        }
        let value = Json::parse(self.body).map_err(|text| shape.broken(&text))?;
        match (&value, shape.list) {
            (Json::Null, _) | (Json::Array(_), true) | (Json::Object(_), false) => Ok(value),
            _ => Err(shape.broken(&format!(
                "json: cannot unmarshal {} into Go value of type {}",
                value.kind(),
                shape.type_name
            ))),
        }
    }
}

impl Shape {
    fn broken(&self, text: &str) -> Reply {
        Reply::framework(
            400,
            format!(
                "parsing {} body from \"\" failed, because {text}",
                self.parameter
            ),
        )
    }

    /// Refuses a member of the wrong type. `field` and `type_name` are the names in the server's decoder.
    pub(in crate::sandbox) fn check(
        &self,
        value: Option<&Json<'_>>,
        field: &str,
        type_name: &str,
        fits: fn(&Json<'_>) -> bool,
    ) -> Result<(), Reply> {
        match value {
            Some(value) if !fits(value) => Err(self.broken(&format!(
                "json: cannot unmarshal {} into Go struct field {field} of type {type_name}",
                value.kind()
            ))),
            _ => Ok(()),
        }
    }

    /// Like `check`, for text.
    pub(in crate::sandbox) fn check_text(
        &self,
        value: Option<&Json<'_>>,
        field: &str,
    ) -> Result<(), Reply> {
        self.check(value, field, "string", |value| value.text().is_some())
    }

    /// Refuses a number that does not fit into an f32.
    pub(in crate::sandbox) fn check_float(
        &self,
        value: &Json<'_>,
        field: &str,
    ) -> Result<(), Reply> {
        let refuse = |what: &str| {
            let text = format!(
                "json: cannot unmarshal {what} into Go struct field {field} of type float32"
            );
            Err(self.broken(&text))
        };
        match value {
            Json::Number(text) if text.parse::<f32>().is_ok_and(f32::is_finite) => Ok(()),
            Json::Number(text) => refuse(&format!("number {text}")),
            other => refuse(other.kind()),
        }
    }
}

/// The id in a path, if the framework accepts it.
pub(in crate::sandbox) fn path_id(text: &str) -> Result<Uuid, Reply> {
    strict_id(text).ok_or_else(|| {
        Reply::framework(601, format!("id in path must be of type uuid: \"{text}\""))
    })
}

/// An id in the form that the framework accepts: 32 hexadecimal digits, with or without hyphens.
pub(in crate::sandbox) fn strict_id(text: &str) -> Option<Uuid> {
    matches!(text.len(), 32 | 36)
        .then(|| Uuid::try_parse(text).ok())
        .flatten()
}

/// The server's text for an invalid UUID.
pub(in crate::sandbox) fn malformed(text: &str) -> String {
    match text.len() {
        32 | 36 | 38 | 45 => "invalid UUID format".to_owned(),
        length => format!("invalid UUID length: {length}"),
    }
}

/// Whether the value of the parameter `output` asks for details.
pub(in crate::sandbox) fn is_verbose(output: &str) -> Result<bool, String> {
    match output {
        "" | "minimal" => Ok(false),
        "verbose" => Ok(true),
        other => {
            let known = "possible values are: \"minimal\", \"verbose\"";
            Err(format!("invalid output: \"{other}\", {known}"))
        }
    }
}
