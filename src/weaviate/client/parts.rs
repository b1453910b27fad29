//! The parts of a client. Each has the calls for one topic, as in `client.counts().of_tenants(name, &tenants)`.
//!
//! A part only borrows the client, which keeps all state. Its methods take it by value, so that a caller can keep the
//! future of a call on a temporary part.

use super::Client;
use crate::weaviate::api::access::AccessCalls;
use crate::weaviate::api::aliases::AliasCalls;
use crate::weaviate::api::count::CountCalls;
use crate::weaviate::api::shards::ShardCalls;
use crate::weaviate::api::tenants::TenantCalls;
use crate::weaviate::checks::endpoint_check::GrpcCheck;
use crate::weaviate::checks::permissions::PermissionChecks;
use crate::weaviate::index::IndexCalls;

impl Client {
    /// The calls for roles, database users and the assignments of roles.
    pub fn access(&self) -> AccessCalls<'_> {
        AccessCalls { client: self }
    }

    /// The calls that read, create and move aliases.
    pub fn aliases(&self) -> AliasCalls<'_> {
        AliasCalls { client: self }
    }

    /// The calls that count objects exactly.
    pub fn counts(&self) -> CountCalls<'_> {
        CountCalls { client: self }
    }

    /// The check that gRPC reaches the same server as REST.
    pub fn grpc_check(&self) -> GrpcCheck<'_> {
        GrpcCheck { client: self }
    }

    /// The calls that search, inspect, flush and repair indexes.
    pub fn indexes(&self) -> IndexCalls<'_> {
        IndexCalls { client: self }
    }

    /// The checks of what the key may see and do.
    pub fn permissions(&self) -> PermissionChecks<'_> {
        PermissionChecks { client: self }
    }

    /// The calls that read and set whether shards accept writes.
    pub fn shards(&self) -> ShardCalls<'_> {
        ShardCalls { client: self }
    }

    /// The calls that list, create, change and delete tenants.
    pub fn tenants(&self) -> TenantCalls<'_> {
        TenantCalls { client: self }
    }
}
