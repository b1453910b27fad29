//! The messages of `weaviate.v1` and `grpc.health.v1` that the sandbox reads and writes, defined by hand. Unused
//! fields are left out, and enumerations are plain numbers.
//!
//! Property values are in `values`, the objects of a batch in `objects`.

use prost::{Message, Oneof};

use crate::sandbox::grpc::messages::objects::{BatchObject, NamedBytes};
use crate::sandbox::grpc::messages::values::{Properties, Texts};

#[derive(Clone, PartialEq, Message)]
pub(in crate::sandbox::grpc) struct HealthReply {
    #[prost(int32, tag = "1")]
    pub(in crate::sandbox::grpc) status: i32,
}

#[derive(Clone, PartialEq, Message)]
pub(in crate::sandbox::grpc) struct SearchRequest {
    #[prost(string, tag = "1")]
    pub(in crate::sandbox::grpc) collection: String,
    #[prost(string, tag = "10")]
    pub(in crate::sandbox::grpc) tenant: String,
    #[prost(int32, optional, tag = "11")]
    pub(in crate::sandbox::grpc) consistency_level: Option<i32>,
    #[prost(message, optional, tag = "20")]
    pub(in crate::sandbox::grpc) properties: Option<PropertiesRequest>,
    #[prost(message, optional, tag = "21")]
    pub(in crate::sandbox::grpc) metadata: Option<MetadataRequest>,
    #[prost(uint32, tag = "30")]
    pub(in crate::sandbox::grpc) limit: u32,
    #[prost(uint32, tag = "31")]
    pub(in crate::sandbox::grpc) offset: u32,
    #[prost(string, tag = "33")]
    pub(in crate::sandbox::grpc) after: String,
    #[prost(message, repeated, tag = "34")]
    pub(in crate::sandbox::grpc) sort_by: Vec<SortBy>,
    #[prost(message, optional, tag = "40")]
    pub(in crate::sandbox::grpc) filters: Option<Filters>,
    #[prost(message, optional, tag = "43")]
    pub(in crate::sandbox::grpc) near_vector: Option<NearVectorRequest>,
}

#[derive(Clone, PartialEq, Message)]
pub(in crate::sandbox::grpc) struct NearVectorRequest {
    #[prost(bytes = "vec", tag = "4")]
    pub(in crate::sandbox::grpc) vector_bytes: Vec<u8>,
    #[prost(string, repeated, tag = "5")]
    pub(in crate::sandbox::grpc) target_vectors: Vec<String>,
    #[prost(message, repeated, tag = "9")]
    pub(in crate::sandbox::grpc) vectors: Vec<NamedBytes>,
}

#[derive(Clone, PartialEq, Message)]
pub(in crate::sandbox::grpc) struct PropertiesRequest {
    #[prost(string, repeated, tag = "1")]
    pub(in crate::sandbox::grpc) non_ref_properties: Vec<String>,
    #[prost(message, repeated, tag = "2")]
    pub(in crate::sandbox::grpc) ref_properties: Vec<RefPropertiesRequest>,
    #[prost(message, repeated, tag = "3")]
    pub(in crate::sandbox::grpc) object_properties: Vec<ObjectPropertiesRequest>,
    #[prost(bool, tag = "11")]
    pub(in crate::sandbox::grpc) return_all_nonref_properties: bool,
}

#[derive(Clone, PartialEq, Message)]
pub(in crate::sandbox::grpc) struct ObjectPropertiesRequest {
    #[prost(string, tag = "1")]
    pub(in crate::sandbox::grpc) prop_name: String,
    #[prost(string, repeated, tag = "2")]
    pub(in crate::sandbox::grpc) primitive_properties: Vec<String>,
    #[prost(message, repeated, tag = "3")]
    pub(in crate::sandbox::grpc) object_properties: Vec<ObjectPropertiesRequest>,
}

#[derive(Clone, PartialEq, Message)]
pub(in crate::sandbox::grpc) struct RefPropertiesRequest {
    #[prost(string, tag = "1")]
    pub(in crate::sandbox::grpc) reference_property: String,
    #[prost(message, optional, tag = "2")]
    pub(in crate::sandbox::grpc) properties: Option<PropertiesRequest>,
    #[prost(message, optional, tag = "3")]
    pub(in crate::sandbox::grpc) metadata: Option<MetadataRequest>,
    #[prost(string, tag = "4")]
    pub(in crate::sandbox::grpc) target_collection: String,
}

#[derive(Clone, PartialEq, Message)]
pub(in crate::sandbox::grpc) struct MetadataRequest {
    #[prost(bool, tag = "1")]
    pub(in crate::sandbox::grpc) uuid: bool,
    #[prost(bool, tag = "2")]
    pub(in crate::sandbox::grpc) vector: bool,
    #[prost(bool, tag = "3")]
    pub(in crate::sandbox::grpc) creation_time_unix: bool,
    #[prost(bool, tag = "4")]
    pub(in crate::sandbox::grpc) last_update_time_unix: bool,
    #[prost(bool, tag = "5")]
    pub(in crate::sandbox::grpc) distance: bool,
    #[prost(bool, tag = "7")]
    pub(in crate::sandbox::grpc) score: bool,
    #[prost(bool, tag = "8")]
    pub(in crate::sandbox::grpc) explain_score: bool,
    #[prost(bool, tag = "9")]
    pub(in crate::sandbox::grpc) is_consistent: bool,
    #[prost(string, repeated, tag = "10")]
    pub(in crate::sandbox::grpc) vectors: Vec<String>,
}

#[derive(Clone, PartialEq, Message)]
pub(in crate::sandbox::grpc) struct SortBy {
    #[prost(bool, tag = "1")]
    pub(in crate::sandbox::grpc) ascending: bool,
    #[prost(string, repeated, tag = "2")]
    pub(in crate::sandbox::grpc) path: Vec<String>,
}

#[derive(Clone, PartialEq, Message)]
pub(in crate::sandbox::grpc) struct SearchReply {
    #[prost(float, tag = "1")]
    pub(in crate::sandbox::grpc) took: f32,
    #[prost(message, repeated, tag = "2")]
    pub(in crate::sandbox::grpc) results: Vec<SearchResult>,
    #[prost(string, optional, tag = "3")]
    pub(in crate::sandbox::grpc) generative_grouped_result: Option<String>,
}

#[derive(Clone, PartialEq, Message)]
pub(in crate::sandbox::grpc) struct SearchResult {
    #[prost(message, optional, tag = "1")]
    pub(in crate::sandbox::grpc) properties: Option<PropertiesResult>,
    #[prost(message, optional, tag = "2")]
    pub(in crate::sandbox::grpc) metadata: Option<MetadataResult>,
}

#[derive(Clone, PartialEq, Message)]
pub(in crate::sandbox::grpc) struct MetadataResult {
    #[prost(string, tag = "1")]
    pub(in crate::sandbox::grpc) id: String,
    #[prost(float, repeated, tag = "2")]
    pub(in crate::sandbox::grpc) vector: Vec<f32>,
    #[prost(int64, tag = "3")]
    pub(in crate::sandbox::grpc) creation_time_unix: i64,
    #[prost(bool, tag = "4")]
    pub(in crate::sandbox::grpc) creation_time_unix_present: bool,
    #[prost(int64, tag = "5")]
    pub(in crate::sandbox::grpc) last_update_time_unix: i64,
    #[prost(bool, tag = "6")]
    pub(in crate::sandbox::grpc) last_update_time_unix_present: bool,
    #[prost(float, tag = "7")]
    pub(in crate::sandbox::grpc) distance: f32,
    #[prost(bool, tag = "8")]
    pub(in crate::sandbox::grpc) distance_present: bool,
    #[prost(bool, tag = "12")]
    pub(in crate::sandbox::grpc) score_present: bool,
    #[prost(bool, tag = "14")]
    pub(in crate::sandbox::grpc) explain_score_present: bool,
    #[prost(bool, optional, tag = "15")]
    pub(in crate::sandbox::grpc) is_consistent: Option<bool>,
    #[prost(bytes = "vec", tag = "19")]
    pub(in crate::sandbox::grpc) vector_bytes: Vec<u8>,
    #[prost(bytes = "vec", tag = "20")]
    pub(in crate::sandbox::grpc) id_as_bytes: Vec<u8>,
    #[prost(message, repeated, tag = "23")]
    pub(in crate::sandbox::grpc) vectors: Vec<NamedBytes>,
}

#[derive(Clone, PartialEq, Message)]
pub(in crate::sandbox::grpc) struct PropertiesResult {
    #[prost(message, repeated, tag = "2")]
    pub(in crate::sandbox::grpc) ref_props: Vec<RefPropertiesResult>,
    #[prost(string, tag = "3")]
    pub(in crate::sandbox::grpc) target_collection: String,
    #[prost(message, optional, tag = "4")]
    pub(in crate::sandbox::grpc) metadata: Option<MetadataResult>,
    #[prost(message, optional, tag = "11")]
    pub(in crate::sandbox::grpc) non_ref_props: Option<Properties>,
    #[prost(bool, tag = "12")]
    pub(in crate::sandbox::grpc) ref_props_requested: bool,
}

#[derive(Clone, PartialEq, Message)]
pub(in crate::sandbox::grpc) struct RefPropertiesResult {
    #[prost(message, repeated, tag = "1")]
    pub(in crate::sandbox::grpc) properties: Vec<PropertiesResult>,
    #[prost(string, tag = "2")]
    pub(in crate::sandbox::grpc) prop_name: String,
}

#[derive(Clone, PartialEq, Message)]
pub(in crate::sandbox::grpc) struct Filters {
    #[prost(int32, tag = "1")]
    pub(in crate::sandbox::grpc) operator: i32,
    #[prost(string, repeated, tag = "2")]
    pub(in crate::sandbox::grpc) on: Vec<String>,
    #[prost(message, repeated, tag = "3")]
    pub(in crate::sandbox::grpc) filters: Vec<Filters>,
    #[prost(oneof = "FilterValue", tags = "4, 5, 6, 7, 9, 10, 11, 12, 13")]
    pub(in crate::sandbox::grpc) value: Option<FilterValue>,
    #[prost(message, optional, tag = "20")]
    pub(in crate::sandbox::grpc) target: Option<FilterTarget>,
}

#[derive(Clone, PartialEq, Oneof)]
pub(in crate::sandbox::grpc) enum FilterValue {
    #[prost(string, tag = "4")]
    Text(String),
    #[prost(int64, tag = "5")]
    Int(i64),
    #[prost(bool, tag = "6")]
    Boolean(bool),
    #[prost(double, tag = "7")]
    Number(f64),
    #[prost(message, tag = "9")]
    Texts(Texts),
    #[prost(message, tag = "10")]
    Ints(FilterInts),
    #[prost(message, tag = "11")]
    Booleans(FilterBooleans),
    #[prost(message, tag = "12")]
    Numbers(FilterNumbers),
    #[prost(message, tag = "13")]
    Geo(FilterGeo),
}

#[derive(Clone, PartialEq, Message)]
pub(in crate::sandbox::grpc) struct FilterGeo {
    #[prost(float, tag = "1")]
    pub(in crate::sandbox::grpc) latitude: f32,
    #[prost(float, tag = "2")]
    pub(in crate::sandbox::grpc) longitude: f32,
    #[prost(float, tag = "3")]
    pub(in crate::sandbox::grpc) distance: f32,
}

#[derive(Clone, PartialEq, Message)]
pub(in crate::sandbox::grpc) struct FilterInts {
    #[prost(int64, repeated, tag = "1")]
    pub(in crate::sandbox::grpc) values: Vec<i64>,
}

#[derive(Clone, PartialEq, Message)]
pub(in crate::sandbox::grpc) struct FilterBooleans {
    #[prost(bool, repeated, tag = "1")]
    pub(in crate::sandbox::grpc) values: Vec<bool>,
}

#[derive(Clone, PartialEq, Message)]
pub(in crate::sandbox::grpc) struct FilterNumbers {
    #[prost(double, repeated, tag = "1")]
    pub(in crate::sandbox::grpc) values: Vec<f64>,
}

/// Targets behind references are not decoded; the property is empty then.
#[derive(Clone, PartialEq, Message)]
pub(in crate::sandbox::grpc) struct FilterTarget {
    #[prost(string, tag = "1")]
    pub(in crate::sandbox::grpc) property: String,
}

#[derive(Clone, PartialEq, Message)]
pub(in crate::sandbox::grpc) struct AggregateRequest {
    #[prost(string, tag = "1")]
    pub(in crate::sandbox::grpc) collection: String,
    #[prost(string, tag = "10")]
    pub(in crate::sandbox::grpc) tenant: String,
    #[prost(bool, tag = "20")]
    pub(in crate::sandbox::grpc) objects_count: bool,
    #[prost(uint32, optional, tag = "32")]
    pub(in crate::sandbox::grpc) limit: Option<u32>,
    #[prost(message, optional, tag = "40")]
    pub(in crate::sandbox::grpc) filters: Option<Filters>,
}

#[derive(Clone, PartialEq, Message)]
pub(in crate::sandbox::grpc) struct AggregateReply {
    #[prost(float, tag = "1")]
    pub(in crate::sandbox::grpc) took: f32,
    #[prost(message, optional, tag = "2")]
    pub(in crate::sandbox::grpc) single_result: Option<AggregateSingle>,
}

#[derive(Clone, PartialEq, Message)]
pub(in crate::sandbox::grpc) struct AggregateSingle {
    #[prost(int64, optional, tag = "1")]
    pub(in crate::sandbox::grpc) objects_count: Option<i64>,
}

#[derive(Clone, PartialEq, Message)]
pub(crate) struct BatchObjectsRequest {
    #[prost(message, repeated, tag = "1")]
    pub(crate) objects: Vec<BatchObject>,
}

/// The reply to a batch of objects or references.
#[derive(Clone, PartialEq, Message)]
pub(in crate::sandbox::grpc) struct BatchReply {
    #[prost(float, tag = "1")]
    pub(in crate::sandbox::grpc) took: f32,
    #[prost(message, repeated, tag = "2")]
    pub(in crate::sandbox::grpc) errors: Vec<BatchError>,
}

#[derive(Clone, PartialEq, Message)]
pub(in crate::sandbox::grpc) struct BatchError {
    #[prost(int32, tag = "1")]
    pub(in crate::sandbox::grpc) index: i32,
    #[prost(string, tag = "2")]
    pub(in crate::sandbox::grpc) error: String,
}

#[derive(Clone, PartialEq, Message)]
pub(in crate::sandbox::grpc) struct BatchReferencesRequest {
    #[prost(message, repeated, tag = "1")]
    pub(in crate::sandbox::grpc) references: Vec<BatchReference>,
}

#[derive(Clone, PartialEq, Message)]
pub(in crate::sandbox::grpc) struct BatchReference {
    #[prost(string, tag = "1")]
    pub(in crate::sandbox::grpc) name: String,
    #[prost(string, tag = "2")]
    pub(in crate::sandbox::grpc) from_collection: String,
    #[prost(string, tag = "3")]
    pub(in crate::sandbox::grpc) from_uuid: String,
    #[prost(string, optional, tag = "4")]
    pub(in crate::sandbox::grpc) to_collection: Option<String>,
    #[prost(string, tag = "5")]
    pub(in crate::sandbox::grpc) to_uuid: String,
    #[prost(string, tag = "6")]
    pub(in crate::sandbox::grpc) tenant: String,
}

#[derive(Clone, PartialEq, Message)]
pub(in crate::sandbox::grpc) struct BatchDeleteRequest {
    #[prost(string, tag = "1")]
    pub(in crate::sandbox::grpc) collection: String,
    #[prost(message, optional, tag = "2")]
    pub(in crate::sandbox::grpc) filters: Option<Filters>,
    #[prost(bool, tag = "3")]
    pub(in crate::sandbox::grpc) verbose: bool,
    #[prost(bool, tag = "4")]
    pub(in crate::sandbox::grpc) dry_run: bool,
    #[prost(string, optional, tag = "6")]
    pub(in crate::sandbox::grpc) tenant: Option<String>,
}

#[derive(Clone, PartialEq, Message)]
pub(in crate::sandbox::grpc) struct BatchDeleteReply {
    #[prost(float, tag = "1")]
    pub(in crate::sandbox::grpc) took: f32,
    #[prost(int64, tag = "2")]
    pub(in crate::sandbox::grpc) failed: i64,
    #[prost(int64, tag = "3")]
    pub(in crate::sandbox::grpc) matches: i64,
    #[prost(int64, tag = "4")]
    pub(in crate::sandbox::grpc) successful: i64,
    #[prost(message, repeated, tag = "5")]
    pub(in crate::sandbox::grpc) objects: Vec<DeletedObject>,
    #[prost(int64, optional, tag = "6")]
    pub(in crate::sandbox::grpc) limit: Option<i64>,
}

#[derive(Clone, PartialEq, Message)]
pub(in crate::sandbox::grpc) struct DeletedObject {
    #[prost(bytes = "vec", tag = "1")]
    pub(in crate::sandbox::grpc) uuid: Vec<u8>,
    #[prost(bool, tag = "2")]
    pub(in crate::sandbox::grpc) successful: bool,
    #[prost(string, optional, tag = "3")]
    pub(in crate::sandbox::grpc) error: Option<String>,
}

#[derive(Clone, PartialEq, Message)]
pub(in crate::sandbox::grpc) struct TenantsGetRequest {
    #[prost(string, tag = "1")]
    pub(in crate::sandbox::grpc) collection: String,
    #[prost(message, optional, tag = "2")]
    pub(in crate::sandbox::grpc) names: Option<Texts>,
}

#[derive(Clone, PartialEq, Message)]
pub(in crate::sandbox::grpc) struct TenantsGetReply {
    #[prost(float, tag = "1")]
    pub(in crate::sandbox::grpc) took: f32,
    #[prost(message, repeated, tag = "2")]
    pub(in crate::sandbox::grpc) tenants: Vec<Tenant>,
}

#[derive(Clone, PartialEq, Message)]
pub(in crate::sandbox::grpc) struct Tenant {
    #[prost(string, tag = "1")]
    pub(in crate::sandbox::grpc) name: String,
    #[prost(int32, tag = "2")]
    pub(in crate::sandbox::grpc) activity_status: i32,
}

/// The `google.rpc.Status` of a refusal with an `ErrorInfo`.
#[derive(Clone, PartialEq, Message)]
pub(in crate::sandbox::grpc) struct RichStatus {
    #[prost(int32, tag = "1")]
    pub(in crate::sandbox::grpc) code: i32,
    #[prost(string, tag = "2")]
    pub(in crate::sandbox::grpc) message: String,
    #[prost(message, repeated, tag = "3")]
    pub(in crate::sandbox::grpc) details: Vec<Any>,
}

#[derive(Clone, PartialEq, Message)]
pub(in crate::sandbox::grpc) struct Any {
    #[prost(string, tag = "1")]
    pub(in crate::sandbox::grpc) type_url: String,
    #[prost(bytes = "vec", tag = "2")]
    pub(in crate::sandbox::grpc) value: Vec<u8>,
}

#[derive(Clone, PartialEq, Message)]
pub(in crate::sandbox::grpc) struct ErrorInfo {
    #[prost(string, tag = "1")]
    pub(in crate::sandbox::grpc) reason: String,
    #[prost(string, tag = "2")]
    pub(in crate::sandbox::grpc) domain: String,
    #[prost(btree_map = "string, string", tag = "3")]
    pub(in crate::sandbox::grpc) metadata: std::collections::BTreeMap<String, String>,
}
