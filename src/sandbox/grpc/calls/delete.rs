//! BatchDelete.

use crate::sandbox::grpc::calls::filters;
use crate::sandbox::grpc::calls::search::class;
use crate::sandbox::grpc::messages::calls::{BatchDeleteReply, BatchDeleteRequest, DeletedObject};
use crate::sandbox::rest::batch_delete;
use crate::sandbox::server::call::Call;

/// Deletes the objects that match the filter. The error is the server's text.
pub(in crate::sandbox::grpc) fn delete(
    call: &Call<'_>,
    request: &BatchDeleteRequest,
) -> Result<BatchDeleteReply, String> {
    let mut data = call.store.write();
    let parse = |text: String| format!("batch delete params: {text}");
    let class = class(&data, &request.collection).map_err(parse)?;
    let filter = request
        .filters
        .as_ref()
        .ok_or_else(|| parse("no filters in batch delete request".to_owned()))?;
    let filter = filters::read(filter, class).map_err(parse)?;

    let name = class.name.clone();
    let tenant = request.tenant.as_deref().unwrap_or_default();
    let deletion = batch_delete::apply(call, &mut data, &name, tenant, &filter, request.dry_run)
        .map_err(|text| format!("batch delete: {text}"))?;

    let count = |number: usize| i64::try_from(number).unwrap_or(i64::MAX);
    if let Some(text) = deletion.refused {
        return Ok(BatchDeleteReply {
            failed: 1,
            matches: count(deletion.matches),
            limit: Some(count(call.settings.query_maximum_results)),
            objects: vec![DeletedObject {
                uuid: Vec::new(),
                successful: false,
                error: Some(text.to_owned()),
            }],
            ..BatchDeleteReply::default()
        });
    }

    let listed = if request.verbose {
        &deletion.chosen[..]
    } else {
        &[]
    };
    Ok(BatchDeleteReply {
        matches: count(deletion.matches),
        limit: Some(count(call.settings.query_maximum_results)),
        successful: count(deletion.chosen.len()),
        objects: listed
            .iter()
            .map(|id| DeletedObject {
                uuid: id.into_bytes().to_vec(),
                successful: true,
                error: Some(String::new()),
            })
            .collect(),
        ..BatchDeleteReply::default()
    })
}
