//! The REST request that does the same as a call, so that one test can interrupt a job over either protocol.

use prost::Message as _;

use crate::sandbox::grpc::messages::calls::SearchRequest;

/// The method and the path of the REST request for the call at `path`, followed by `#` and `path`.
pub(super) fn route_of(path: &str, message: &[u8]) -> Option<(&'static str, String)> {
    let query = ("POST", "/v1/graphql".to_owned());
    let (method, route) = match path.strip_prefix("/weaviate.v1.Weaviate/")? {
        "BatchObjects" => ("POST", "/v1/batch/objects".to_owned()),
        "Aggregate" => query,
        "Search" => listing(&SearchRequest::decode(message).ok()?).unwrap_or(query),
        _ => return None,
    };
    Some((method, format!("{route}#{path}")))
}

/// Only a search that neither filters nor sorts is a page of the listing.
fn listing(search: &SearchRequest) -> Option<(&'static str, String)> {
    if search.filters.is_some() || search.near_vector.is_some() || !search.sort_by.is_empty() {
        return None;
    }
    let class = &search.collection;
    let limit = search.limit;
    let after = &search.after;
    let mut route = format!("/v1/objects?class={class}&limit={limit}&after={after}");
    if search
        .metadata
        .as_ref()
        .is_some_and(|it| it.vector || !it.vectors.is_empty())
    {
        route.push_str("&include=vector");
    }
    if !search.tenant.is_empty() {
        route.push_str(&format!("&tenant={}", search.tenant));
    }
    Some(("GET", route))
}
