//! Aggregate: exact object counts.

use crate::sandbox::grpc::calls::filters;
use crate::sandbox::grpc::calls::search::class;
use crate::sandbox::grpc::messages::calls::{AggregateReply, AggregateRequest, AggregateSingle};
use crate::sandbox::rest::listing::wake;
use crate::sandbox::server::call::Call;

/// Counts objects. The error is the server's text.
pub(in crate::sandbox::grpc) fn aggregate(
    call: &Call<'_>,
    request: &AggregateRequest,
) -> Result<AggregateReply, String> {
    wake(call, &request.collection, &request.tenant);
    let data = call.store.read();
    let parse = |text: String| format!("parse params: {text}");
    let class = class(&data, &request.collection).map_err(parse)?;
    let filter = request.filters.as_ref();
    let filter = filter
        .map(|filter| filters::read(filter, class))
        .transpose()
        .map_err(parse)?;
    let partition = class
        .partition(&request.tenant)
        .map_err(|text| format!("aggregate: {text}"))?;
    if let Some(text) = data.search_failure(&class.name, &request.tenant) {
        return Err(format!("aggregate: {text}"));
    }
    let count = match filter {
        _ if !request.objects_count => 0,
        // With a limit, the server asks no other replica.
        None if request.limit.is_some() => partition.objects.len(),
        None => call.count(&class.name, &request.tenant, partition.objects.len()),
        Some(filter) => filter
            .matches(&partition.objects, call.store.node_number())
            .len(),
    };
    Ok(AggregateReply {
        took: 0.0,
        single_result: Some(AggregateSingle {
            objects_count: Some(i64::try_from(count).unwrap_or(i64::MAX)),
        }),
    })
}
