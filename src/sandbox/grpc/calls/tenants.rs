//! TenantsGet.

use crate::sandbox::grpc::messages::calls::{Tenant, TenantsGetReply, TenantsGetRequest};
use crate::sandbox::rest::tenants::class_to_read;
use crate::sandbox::server::call::Call;
use crate::sandbox::store::class::{Activity, Partition};

/// Lists all tenants, or those with the given names. The error is the server's text.
pub(in crate::sandbox::grpc) fn tenants(
    call: &Call<'_>,
    request: &TenantsGetRequest,
) -> Result<TenantsGetReply, String> {
    let names = request.names.as_ref().map(|names| &names.values);
    if names.is_some_and(Vec::is_empty) {
        return Err("get tenants: must specify at least one tenant name".to_owned());
    }
    let data = call.store.read();
    let class =
        class_to_read(&data, &request.collection).map_err(|text| format!("get tenants: {text}"))?;
    let shown = |(name, partition): (&String, &Partition)| Tenant {
        name: name.clone(),
        activity_status: match partition.activity {
            Activity::Hot => 1,
            Activity::Cold => 2,
            Activity::Frozen => 4,
        },
    };
    let all = &class.partitions;
    Ok(TenantsGetReply {
        took: 0.0,
        tenants: match names {
            None => all.iter().map(shown).collect(),
            // A name that is requested twice is returned twice.
            Some(names) => {
                let found = names.iter().filter_map(|name| all.get_key_value(name));
                found.map(shown).collect()
            }
        },
    })
}
