//! Fuzzes the replies of a server, and definitions.

use bytes::Bytes;
use serde_json::Value;

use crate::fuzz::{fuzz, recorded};
use crate::model::{CollectionName, Definition, Key, ObjectId, Tenant};
use crate::pipe::{Buffers, Visit, Walk};
use crate::weaviate::api::aggregate::read_count;
use crate::weaviate::api::features::{Fitted, version_numbers};
use crate::weaviate::api::properties::PropertyRules;
use crate::weaviate::api::quantization::declining_quantization;
use crate::weaviate::api::schema::{
    automation, creatable, dropped_vectors, unindexed_vectors, with_automation,
};
use crate::weaviate::api::schema_comparison::{definition_holds, definitions_match};
use crate::weaviate::api::tenant_states;
use crate::weaviate::http::reply::{Reply, parse_retry_after};
use crate::weaviate::read::list_page::RestPage;
use crate::weaviate::read::search_page::{GrpcSearchPage, PropertyBuffers};
use crate::weaviate::references::with_name;
use crate::weaviate::wire::protobuf::WriteProtobufFields;
use crate::weaviate::write::outcomes::{outcomes_from_grpc_reply, outcomes_from_rest_reply};
use crate::weaviate::write::reasons::reason_of;
use crate::weaviate::write::request::{EncodedBatchRequest, Protocol, RequestWriter, Requirements};

const LIST: &str = concat!(
    r#"{"objects":[{"class":"A","creationTimeUnix":1,"#,
    r#""id":"00000000-0000-0000-0000-000000000007","lastUpdateTimeUnix":2,"#,
    "\n",
    r#""properties":{"a":1e+308,"i":-9223372036854776000,"l":["a"],"n":[1,2],"b":[true],"#,
    r#""e":[],"o":{"x":[{"y":null}]},"p":{"input":"1","valid":true},"t":"\u0000é"},"#,
    r#""vector":[1e-45,-0],"vectors":{"n":[[1],[2]]}}],"totalResults":1}"#,
);

fn definition() -> Definition {
    Definition::parse(
        r#"{"class":"A","properties":[{"name":"i","dataType":["int"]},{"name":"p","dataType":["phoneNumber"]},
        {"name":"o","dataType":["object"],"nestedProperties":[{"name":"x","dataType":["object[]"],"nestedProperties":[{"name":"y","dataType":["int"]}]}]}]}"#
            .to_owned(),
    )
    .unwrap()
}

/// Writes the visited objects in the formats of REST and gRPC.
fn write(objects: impl Fn(&mut dyn Visit) -> crate::error::Result<()>) -> bool {
    let rules = PropertyRules::of(&definition().properties().unwrap());
    let requirements = Requirements::default();
    let name = CollectionName::parse("A").unwrap();
    let written = [Protocol::Rest, Protocol::Grpc].map(|protocol| {
        let mut request = EncodedBatchRequest::new(protocol, &Buffers::default());
        let mut writer = RequestWriter::new(&mut request, &name, (&rules, &requirements));
        objects(&mut writer).is_ok() && !request.finish_body().is_empty()
    });
    written == [true; 2]
}

fn lists() -> Vec<Vec<u8>> {
    let mut corpus = vec![LIST.as_bytes().to_vec()];
    corpus.extend(recorded("body", |exchange| {
        exchange["request"]["path"]
            .as_str()
            .is_some_and(|path| path.contains("/objects"))
    }));
    corpus
}

fn read_list(input: &[u8]) -> bool {
    let body = Bytes::copy_from_slice(input);
    let alone = RestPage::parse_single_object(body.clone(), &Tenant::NONE);
    let keys = [Key {
        tenant: Tenant::NONE,
        id: ObjectId::from_u128(7),
    }];
    let _ = outcomes_from_rest_reply(input, keys.iter());
    let Ok(page) = RestPage::parse(body, &Tenant::named("t")).or(alone) else {
        return false;
    };
    (0..page.len()).for_each(|index| {
        page.is_too_deep(index);
    });
    write(|visit| page.walk(visit))
}

fuzz!(objects_over_rest, lists(), read_list);

/// A SearchReply with one object that has every kind of value.
fn search_reply() -> Vec<u8> {
    let mut message = Vec::new();
    message.add_message(2, |result| {
        result.add_message(1, |properties| {
            properties.add_message(11, |plain| {
                let mut field = |name: &str, value: &dyn Fn(&mut Vec<u8>)| {
                    plain.add_message(1, |entry| {
                        entry.add_bytes(1, name.as_bytes());
                        entry.add_message(2, |kind| value(kind));
                    });
                };
                field("n", &|value| value.add_double(1, 1.5));
                field("i", &|value| value.add_number(8, i64::MIN as u64));
                field("t", &|value| value.add_bytes(13, b"text"));
                field("l", &|value| {
                    value.add_message(5, |list| {
                        list.add_message(7, |ints| ints.add_bytes(1, &[0; 16]));
                    });
                });
                field("o", &|value| {
                    value.add_message(4, |object| {
                        object.add_message(1, |entry| {
                            entry.add_bytes(1, b"x");
                            entry.add_message(2, |kind| kind.add_bool(3, true));
                        });
                    });
                });
                field("g", &|value| value.add_bytes(9, &[0x0d, 0, 0, 0x80, 0x3f]));
                field("p", &|value| {
                    value.add_message(11, |phone| phone.add_bytes(3, b"1"))
                });
            });
        });
        result.add_message(2, |metadata| {
            metadata.add_bytes(1, b"00000000-0000-0000-0000-000000000007");
            metadata.add_number(3, 1);
            metadata.add_bytes(19, &[0, 0, 0x80, 0x3f]);
            metadata.add_message(23, |vector| {
                vector.add_bytes(1, b"m");
                vector.add_bytes(3, &[1, 0, 0, 0, 0x80, 0x3f]);
                vector.add_number(4, 2);
            });
        });
    });
    message
}

fn messages() -> Vec<Vec<u8>> {
    let mut count = Vec::new();
    count.add_message(2, |single| single.add_number(1, 42));
    let mut failed = Vec::new();
    failed.add_message(2, |error| {
        error.add_number(1, 0);
        error.add_bytes(2, b"no");
    });
    let mut tenants = Vec::new();
    tenants.add_message(2, |tenant| {
        tenant.add_bytes(1, b"a");
        tenant.add_number(2, 3);
    });
    vec![search_reply(), count, failed, tenants]
}

fn read_message(input: &[u8]) -> bool {
    let other = read_count(input).is_ok()
        | outcomes_from_grpc_reply(input, 1).is_ok()
        | tenant_states::decode_tenants_reply(input).is_ok();
    let _ = GrpcSearchPage::extent_of(input);
    let Ok(page) = GrpcSearchPage::parse(Bytes::copy_from_slice(input), &Tenant::NONE) else {
        return other;
    };
    let walked = write(|visit| {
        let mut scratch = PropertyBuffers::default();
        (0..page.len()).try_for_each(|index| {
            visit.object(page.key(index), page.times(index))?;
            page.walk_properties(index, &mut scratch, visit)?;
            page.walk_vectors(index, visit)?;
            visit.end()
        })
    });
    walked & (page.len() > 0)
}

fuzz!(messages_over_grpc, messages(), read_message);

const SCHEMA: &str = concat!(
    r#"{"class":"Article","description":"d","invertedIndexConfig":{"bm25":{"b":0.75,"#,
    r#""k1":1.2},"usingBlockMaxWAND":true},"moduleConfig":{"text2vec-x":{}},"#,
    "\n",
    r#""multiTenancyConfig":{"enabled":true,"autoTenantCreation":true,"#,
    r#""autoTenantActivation":false},"objectTtlConfig":{"enabled":true},"#,
    "\n",
    r#""properties":[{"name":"t","dataType":["text"],"tokenization":"word","#,
    r#""moduleConfig":{}},{"name":"r","dataType":["Article","B"]},{"name":"o","#,
    r#""dataType":["object"],"nestedProperties":[{"name":"x","dataType":["int"]}]}],"#,
    "\n",
    r#""replicationConfig":{"asyncEnabled":true,"factor":1},"#,
    r#""shardingConfig":{"actualCount":1,"desiredCount":1},"vectorIndexType":"hnsw","#,
    r#""vectorIndexConfig":{"rq":{"enabled":false},"hnsw":{"pq":{"enabled":false}}},"#,
    "\n",
    r#""vectorConfig":{"a":{"vectorizer":{"none":{}},"vectorIndexType":"flat","#,
    r#""vectorIndexConfig":{"bq":{"enabled":true},"rq":{"enabled":false},"#,
    r#""multivector":{"enabled":true}}}}}"#,
);

fn schemas() -> Vec<Vec<u8>> {
    let mut corpus = vec![SCHEMA.as_bytes().to_vec()];
    corpus.extend(recorded("body", |exchange| {
        let request = &exchange["request"];
        request["path"]
            .as_str()
            .is_some_and(|path| path.contains("/schema"))
    }));
    corpus
}

/// Applies every function that processes a definition.
fn read_schema(input: &[u8]) -> bool {
    let Ok(text) = String::from_utf8(input.to_vec()) else {
        return false;
    };
    let Ok(definition) = Definition::parse(text) else {
        return false;
    };
    let known = Definition::parse(SCHEMA.to_owned()).unwrap();
    let added = SCHEMA.replace(r#""enabled":false"#, r#""enabled":true"#);
    let added = Definition::parse(added).unwrap();
    let name = CollectionName::parse("Other").unwrap();
    let flags = [("autoTenantCreation".to_owned(), false)];
    let _ = (
        definition.vectors(),
        definition.properties(),
        definition.replicas(),
        definition.has_ttl(),
    );
    let _ = (
        dropped_vectors(&definition),
        unindexed_vectors(&definition),
        automation(&definition),
    );
    let _ = with_automation(&definition, &flags);
    let _ = declining_quantization(&definition, &added);
    let _ = declining_quantization(&known, &definition);
    let _ = (
        definitions_match(&definition, &known),
        definition_holds(&known, &definition),
    );
    let _ = [(1, 27), (0, 0)].map(|version| Fitted::for_release(&definition, version.into()));
    creatable(&definition).is_ok() & with_name(&definition, &name).is_ok()
}

fuzz!(definitions, schemas(), read_schema);

fn errors() -> Vec<Vec<u8>> {
    let mut corpus: Vec<Vec<u8>> = [
        r#"{"error":[{"message":"no"},{"message":"é\u0000"}]}"#,
        r#"{"code":602,"message":"x in body is required"}"#,
        r#"{"errorCode":"USAGE_LIMIT_EXCEEDED"}"#,
        r#"{"data":{"Aggregate":{"t0":[{"meta":{"count":7}}]}},"errors":[{"message":"m"}]}"#,
        "<html><title>Sign in</title><body>502</body></html>",
        "1.40.0-dev",
        "Wed, 21 Oct 2015 07:28:00 GMT",
        "120",
    ]
    .iter()
    .map(|text| text.as_bytes().to_vec())
    .collect();
    corpus.extend(recorded("body", |exchange| {
        exchange["response"]["status"]
            .as_u64()
            .is_some_and(|status| status >= 400)
    }));
    corpus
}

fn read_error(input: &[u8]) -> bool {
    let reply = Reply {
        status: reqwest::StatusCode::BAD_REQUEST,
        body: Bytes::copy_from_slice(input),
        server_time: None,
        retry_after: None,
    };
    let words = reply.server_message();
    let text = String::from_utf8_lossy(input);
    let _ = (version_numbers(&text), reason_of(&text));
    let _ = parse_retry_after(&text, Some(std::time::UNIX_EPOCH));
    !words.is_empty() && serde_json::from_slice::<Value>(input).is_ok()
}

fuzz!(refusals_and_versions, errors(), read_error);
