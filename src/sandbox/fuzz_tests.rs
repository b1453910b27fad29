//! Fuzzes the sandbox with changed requests.

use crate::fuzz::{fuzz, recorded};
use crate::sandbox::rest::query;
use crate::sandbox::server::faults::Faults;
use crate::sandbox::server::routes::{Request, Service};
use crate::sandbox::server::settings::Settings;
use crate::sandbox::store::memory::Store;
use crate::sandbox::value::json::Json;

const REQUESTS: [&str; 9] = [
    concat!(
        r#"POST /v1/schema {"class":"A","properties":[{"name":"t","dataType":["text"]},"#,
        r#"{"name":"o","dataType":["object"],"nestedProperties":[{"name":"b","#,
        r#""dataType":["blob"]}]},{"name":"r","dataType":["A"]}],"#,
        r#""replicationConfig":{"factor":1},"shardingConfig":{"desiredCount":1},"#,
        r#""vectorIndexConfig":{"distance":"cosine","rq":{"enabled":true}},"#,
        r#""invertedIndexConfig":{"indexTimestamps":true},"objectTtlConfig":{"enabled":true,"#,
        r#""deleteOn":"_creationTimeUnix","defaultTtl":60}}"#,
    ),
    concat!(
        r#"POST /v1/schema {"class":"B","multiTenancyConfig":{"enabled":true},"#,
        r#""vectorConfig":{"a":{"vectorizer":{"none":{}},"vectorIndexType":"flat","#,
        r#""vectorIndexConfig":{"bq":{"enabled":false}}}}}"#,
    ),
    r#"PUT /v1/schema/A {"class":"A","replicationConfig":{"factor":2}}"#,
    r#"POST /v1/schema/B/tenants [{"name":"a","activityStatus":"HOT"}]"#,
    concat!(
        r#"POST /v1/batch/objects {"objects":[{"class":"A","#,
        r#""id":"00000000-0000-0000-0000-000000000001","properties":{"t":"x","#,
        r#""o":{"b":"AA=="},"new":[1,2.5],"d":"2020-01-01T00:00:00Z","g":{"latitude":1,"#,
        r#""longitude":2}},"vector":[1,2]}]}"#,
    ),
    r#"POST /v1/objects {"class":"B","tenant":"a","id":"00000000-0000-0000-0000-000000000002","vectors":{"a":[1,2]}}"#,
    concat!(
        r#"DELETE /v1/batch/objects {"match":{"class":"A","where":{"path":["id"],"#,
        r#""operator":"ContainsAny","valueTextArray":"#,
        r#"["00000000-0000-0000-0000-000000000001"]}}}"#,
    ),
    concat!(
        r#"POST /v1/graphql {"query":"{Aggregate{t0:A(where:{operator:And,"#,
        r#"operands:[{path:[\"id\"],operator:LessThanEqual,"#,
        r#"valueText:\"ffffffff-ffff-ffff-ffff-ffffffffffff\"}]}){meta{count}}}}"}"#,
    ),
    concat!(
        r#"POST /v1/batch/references [{"from":"weaviate:"#,
        r#"//localhost/A/00000000-0000-0000-0000-000000000001/r","#,
        r#""to":"weaviate://localhost/A/00000000-0000-0000-0000-000000000001"}]"#,
    ),
];

fn requests() -> Vec<Vec<u8>> {
    let mut corpus: Vec<Vec<u8>> = REQUESTS.map(|text| text.as_bytes().to_vec()).into();
    corpus.extend(recorded("request", |exchange| {
        exchange["request"]["body"].is_object()
    }));
    corpus
}

fn service() -> Service {
    Service {
        store: Store::new(),
        settings: Settings::default(),
        faults: Faults::default(),
        host: "localhost".to_owned(),
    }
}

fn request(input: &[u8]) -> Request {
    let text = String::from_utf8_lossy(input);
    let mut words = text.splitn(3, ' ');
    let mut word = || words.next().unwrap_or_default().to_owned();
    let method = word();
    let target = word();
    let body = word();
    let (path, query) = target.split_once('?').unwrap_or((&target, ""));
    Request {
        method,
        path: path.to_owned(),
        query: query.to_owned(),
        content_type: Some("application/json".to_owned()),
        body: body.into_bytes().into(),
        ..Request::default()
    }
}

/// Sends all requests to the same sandbox, and replaces it by a new one from time to time.
fn server() -> impl FnMut(&[u8]) -> bool {
    let mut service = self::service();
    let mut served = 0u32;
    move |input: &[u8]| {
        if served.is_multiple_of(50) {
            service = self::service();
            for whole in &REQUESTS[..6] {
                service.respond(&request(whole.as_bytes()), &Default::default());
            }
        }
        served += 1;
        let text = String::from_utf8_lossy(input);
        let _ = (Json::parse(&text), query::parse(&text));
        service.respond(&request(input), &Default::default()).status < 300
    }
}

fuzz!(requests_over_rest, requests(), server());

/// Hand-written messages: a search, a count, a batch of one object with every kind of value, and one for a tenant.
fn messages() -> Vec<Vec<u8>> {
    const ID: &[u8] = b"\x0a\x2400000000-0000-0000-0000-000000000001";
    let field = |tag: u8, bytes: &[u8]| [&[tag, bytes.len() as u8][..], bytes].concat();
    let entry =
        |name: &[u8], value: &[u8]| field(0x0a, &[field(0x0a, name), field(0x12, value)].concat());
    let plain = [
        entry(b"t", &field(0x1a, b"x")),
        entry(b"n", &[0x11, 0, 0, 0, 0, 0, 0, 0xf0, 0x3f]),
    ];
    let nested = field(
        0x32,
        &[
            field(0x0a, &field(0x0a, &plain.concat())),
            field(0x12, b"o"),
        ]
        .concat(),
    );
    let texts = field(0x32, &[field(0x0a, b"a"), field(0x12, b"l")].concat());
    let properties = [
        field(0x0a, &plain.concat()),
        field(0x42, &[field(0x0a, &nested), field(0x12, b"o")].concat()),
        texts,
    ];
    let object = [
        ID.to_vec(),
        field(0x22, b"A"),
        field(0x32, &[0, 0, 0x80, 0x3f]),
        field(0x1a, &properties.concat()),
    ];
    vec![
        [&field(0x0a, b"A")[..], &[0xf0, 1, 10]].concat(),
        [&field(0x0a, b"A")[..], &[0xa0, 1, 1]].concat(),
        field(0x0a, &object.concat()),
        [field(0x0a, b"B"), field(0x12, &field(0x0a, b"a"))].concat(),
    ]
}

fn grpc_server() -> impl FnMut(&[u8]) -> bool {
    let mut service = self::service();
    let mut served = 0u32;
    move |input: &[u8]| {
        if served.is_multiple_of(200) {
            service = self::service();
            for whole in &REQUESTS[..6] {
                service.respond(&request(whole.as_bytes()), &Default::default());
            }
        }
        served += 1;
        let methods = [
            "Search",
            "Aggregate",
            "TenantsGet",
            "BatchObjects",
            "BatchReferences",
            "BatchDelete",
        ];
        let taken = methods.map(|method| {
            let path = format!("/weaviate.v1.Weaviate/{method}");
            service
                .call(&path, None, input, &Default::default())
                .is_ok()
        });
        taken.contains(&true)
    }
}

fuzz!(requests_over_grpc, messages(), grpc_server());
