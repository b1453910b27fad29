//! Tells from the server's message about an object whether the model behind a vectorizer is busy, or refuses a text.
//!
//! The server has no codes for this, and each module has its own words. The texts are those of Weaviate 1.30 to 1.40.
//! A busy model is waited for. A refused key, a wrong address and a missing model are not, so their objects are rejected.

/// The server writes these texts before the message of a vectorizer module, or of the service that the module uses.
const MODULE_ERROR_PREFIXES: [&str; 7] = [
    "vectorize",
    "update vector",
    "connection to ",
    "connection to: ",
    "send POST request",
    "remote client",
    "API failed",
];

/// Texts in the messages that modules return without one of [`MODULE_ERROR_PREFIXES`].
const MODULE_MESSAGE_TEXTS: [&str; 10] = [
    "Weaviate embed API error",
    "failed to parse vectorization ",
    "failed with status",
    "couldn't invoke ",
    "Couldn't invoke ",
    "invoke request: ",
    "unmarshal response body",
    "unmarshal error response body",
    "request rate limit exceeded",
    "wait for rate limit quota",
];

/// Texts about a module or its service that did not respond in time.
const NO_ANSWER_TEXTS: [&str; 7] = [
    "Client.Timeout exceeded",
    "deadline exceeded",
    "i/o timeout",
    "connection refused",
    "connection reset",
    "broken pipe",
    ": EOF",
];

/// Texts about a busy service that have no status: Ollama's, two of Databricks, and two of modules that count requests.
const BUSY_TEXTS: [&str; 5] = [
    "failed with error: server busy",
    "failed with error code: REQUEST_LIMIT_EXCEEDED",
    "failed with error code: TEMPORARILY_UNAVAILABLE",
    "request rate limit exceeded and will not refresh in time",
    "wait for rate limit quota",
];

/// The texts after which a module quotes a reply that is not JSON, without its status. 1.30 does so for most services.
const QUOTED_REPLY_STARTS: [&str; 3] = [
    "unmarshal response body. Got: ",
    "unmarshal response body. got: ",
    "unmarshal error response body: ",
];

/// The names of the statuses 429, 502, 503 and 504 on the pages of gateways, in lower case.
const BUSY_PAGE_TEXTS: [&str; 6] = [
    "too many requests",
    "bad gateway",
    "service unavailable",
    "service temporarily unavailable",
    "gateway timeout",
    "gateway time-out",
];

/// Texts about a request that a module's service has answered with an error. Ollama's has no status.
const REFUSAL_TEXTS: [&str; 4] = [
    "failed to vectorize batch",
    "API failed with error",
    "failed with status",
    "Weaviate embed API error",
];

/// The texts that an HTTP status follows: that of most modules, of Amazon's SDK, and of Weaviate Embeddings.
const STATUS_LABELS: [&str; 3] = ["status", "StatusCode", "Weaviate embed API error"];

/// True if a module could not compute a vector at the moment, because its service is busy, failed or does not
/// respond. A refused key, or an object that the service does not accept, is a permanent failure.
pub(super) fn is_model_busy(reason: &str) -> bool {
    let has_prefix = contains_any(reason, &MODULE_ERROR_PREFIXES);
    if !has_prefix && !has_words_of_module(reason) {
        return false;
    }
    match http_status_in_text(reason) {
        Some(408 | 429 | 502..) => true,
        // A service that crashes on one text answers 500 each time, often without JSON. Waiting would end the job there.
        Some(500 | 501) => has_prefix,
        Some(_) => false,
        None => {
            contains_any(reason, &BUSY_TEXTS)
                || quotes_page_of_busy_gateway(reason)
                || has_prefix && contains_any(reason, &NO_ANSWER_TEXTS)
        }
    }
}

/// True if a model may have refused a request because of a text in it. The server sends texts in groups and gives the
/// error to each object of the group, so the object with this `reason` may be innocent.
pub(crate) fn is_refused_by_model(reason: &str) -> bool {
    contains_any(reason, &REFUSAL_TEXTS)
        && match http_status_in_text(reason) {
            Some(status) => matches!(status, 400 | 413 | 422),
            None => !is_model_busy(reason) && !blames_settings(reason),
        }
}

/// True if one of [`MODULE_MESSAGE_TEXTS`] stands before any quote. The rejection of an invalid object may quote any text.
fn has_words_of_module(reason: &str) -> bool {
    MODULE_MESSAGE_TEXTS
        .iter()
        .filter_map(|text| reason.split_once(text))
        .any(|(before, _)| !before.contains(['\'', '"']))
}

/// True if a message without a status names a cause that no text can have, such as a missing model.
fn blames_settings(reason: &str) -> bool {
    // Databricks has a code in place of a status.
    if let Some((_, code)) = reason.split_once("failed with error code: ") {
        return !code.starts_with("BAD_REQUEST") && !code.starts_with("INVALID_PARAMETER_VALUE");
    }
    reason.contains("failed with error: model ") && reason.contains(" not found")
        || reason.contains("could not resolve the foundation model")
}

fn quotes_page_of_busy_gateway(reason: &str) -> bool {
    let quoted = QUOTED_REPLY_STARTS
        .iter()
        .find_map(|start| reason.split_once(start));
    // JSON of an unexpected form is the service's own reply, which may repeat the object's text.
    quoted.is_some_and(|(_, reply)| {
        !reply.starts_with(['{', '[']) && contains_any(&reply.to_lowercase(), &BUSY_PAGE_TEXTS)
    })
}

/// The first HTTP status in a text such as `failed with status: 429`.
fn http_status_in_text(text: &str) -> Option<u16> {
    let statuses = STATUS_LABELS
        .iter()
        .flat_map(|label| text.match_indices(*label))
        .filter_map(|(at, label)| Some((at, leading_status(&text[at + label.len()..])?)));
    statuses.min().map(|(_, status)| status)
}

/// The status at the start of a text such as ` code: 429`.
fn leading_status(text: &str) -> Option<u16> {
    let text = text.trim_start_matches([' ', ':', '=', '_']);
    let text = text.strip_prefix("code").unwrap_or(text);
    let text = text.trim_start_matches([' ', ':', '=']);
    let digits = text.bytes().take_while(u8::is_ascii_digit).count();
    let status = text[..digits].parse().ok()?;
    (100..=599).contains(&status).then_some(status)
}

fn contains_any(text: &str, parts: &[&str]) -> bool {
    parts.iter().any(|part| text.contains(part))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_model_refuses_a_text_unless_the_message_names_another_cause() {
        for reason in [
            "failed to vectorize batch of objects: too long",
            "connection to Ollama API failed with error: too long",
            "connection to Cohere failed with status: 400 error: x",
            "connection to Cohere failed with status: 413",
            "Weaviate embed API error: 400 too long",
            "Model API failed with error code: BAD_REQUEST message: too long",
        ] {
            assert!(is_refused_by_model(reason), "{reason}");
        }
        for reason in [
            "connection to Cohere failed with status: 401 error: x",
            "connection to Cohere failed with status: 404 error: x",
            "no such prop with name 'status' found in class 'A'",
            "Weaviate embed API error: 401 invalid token",
            "connection to Ollama API failed with error: server busy, please try again",
            "connection to Ollama API failed with error: model \"x\" not found, try pulling it first",
            "Model API failed with error code: REQUEST_LIMIT_EXCEEDED message: x",
            "Model API failed with error code: ENDPOINT_NOT_FOUND message: x",
            "failed to vectorize batch of objects: couldn't invoke x model: StatusCode: 403",
        ] {
            assert!(!is_refused_by_model(reason), "{reason}");
        }
    }

    #[test]
    fn the_first_status_of_a_message_counts() {
        for (text, status) in [
            ("Weaviate embed API error: 400 about status 503", Some(400)),
            ("failed with status: 400 error: StatusCode: 429", Some(400)),
            ("the status is unknown, status code: 503", Some(503)),
            ("StatusCode: 0, request send failed", None),
        ] {
            assert_eq!(http_status_in_text(text), status, "{text}");
        }
    }
}
