//! Invalid pages of objects.

use std::time::Duration;

use elysiactl::error::Kind;
use support::Fixture;
use support::api::backup;

use super::{Liar, honest, honest_to_the_end, reply};
use crate::network::calls::shown;

fn object(members: &str) -> Vec<u8> {
    format!(
        r#"{{"objects":[{{"id":"00000000-0000-0000-0000-000000000001","creationTimeUnix":1,"lastUpdateTimeUnix":1{members}}}]}}"#
    )
    .into_bytes()
}

fn pages() -> Vec<(&'static str, Vec<u8>)> {
    let deep = |depth: usize| format!("{}{}", "[".repeat(depth), "]".repeat(depth));
    vec![
        ("nothing", Vec::new()),
        ("not JSON", b"<html>hello</html>".to_vec()),
        ("not UTF-8", b"{\"objects\":[\"\xff\xfe\"]}".to_vec()),
        ("cut", b"{\"objects\":[{\"id\":".to_vec()),
        ("null", b"{\"objects\":null}".to_vec()),
        ("an object instead of a list", b"{\"objects\":{}}".to_vec()),
        (
            "a long text",
            format!("\"{}\"", "x".repeat(1 << 20)).into_bytes(),
        ),
        (
            "a bad id",
            object("")
                .iter()
                .map(|byte| if *byte == b'-' { b'_' } else { *byte })
                .collect(),
        ),
        ("a time of text", object(r#","creationTimeUnix":"x""#)),
        ("properties of text", object(r#","properties":"x""#)),
        ("a vector of text", object(r#","vector":["x"]"#)),
        ("a vector beyond f32", object(r#","vector":[1e300]"#)),
        ("vectors in a list", object(r#","vectors":[1]"#)),
        ("deep", deep(200_000).into_bytes()),
        (
            "deep objects",
            format!("{{\"objects\":[{}]}}", deep(200_000)).into_bytes(),
        ),
        (
            "deep property",
            object(&format!(r#","properties":{{"title":{}}}"#, deep(200_000))),
        ),
        (
            "deep vector",
            object(&format!(r#","vector":{}"#, deep(200_000))),
        ),
    ]
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "thorough"]
async fn an_invalid_page_is_an_error_and_leaves_no_archive() {
    let mut fixture = Fixture::with_objects(1).start().await;
    fixture.patience = Duration::from_millis(60);
    let definition = fixture
        .sandbox
        .store()
        .definition("Article")
        .unwrap()
        .to_string();

    for (number, (what, page)) in pages().into_iter().enumerate() {
        let definition = definition.clone();
        let liar = Liar::start(Box::new(move |line, stream| {
            match honest(line, &definition) {
                Some(body) => reply(stream, &body),
                None => reply(stream, &page),
            }
        }));

        let mut request = fixture.backup_request();
        request.connection.url = liar.url.clone();
        request.destination = fixture.path().join(format!("out{number}"));
        let error = backup(&fixture.session(&format!("job{number}")), &request)
            .await
            .unwrap_err();
        let is_expected = matches!(error.kind(), Kind::Exhausted | Kind::SourceRefused);
        assert!(is_expected, "{what}: {}", shown(&error));
        assert!(
            error.message().len() < 2_000,
            "{what}: {:.300}",
            error.message()
        );
        let left = std::fs::read_dir(&request.destination).unwrap();
        assert!(
            left.into_iter().all(|name| name
                .unwrap()
                .file_name()
                .to_string_lossy()
                .starts_with('.')),
            "{what}"
        );
    }

    fixture.sandbox.stop().await;
}

/// Two objects, of which the first is deeply nested, and no further page.
fn one_deep_object(line: &str, definition: &str) -> Vec<u8> {
    let deep = "{\"a\":".repeat(60_000) + "1" + &"}".repeat(60_000);
    let object = |id: u32, json: &str| {
        format!(
            r#"{{"id":"00000000-0000-0000-0000-00000000000{id}","creationTimeUnix":1,"lastUpdateTimeUnix":1,"properties":{{"title":{json}}}}}"#
        )
    };
    let all = [object(1, &deep), object(2, "\"x\"")];
    if line.starts_with("post /v1/graphql") {
        return br#"{"data":{"Aggregate":{"t0":[{"meta":{"count":2}}]}}}"#.to_vec();
    }
    if !line.starts_with("get /v1/objects?") {
        return honest_to_the_end(line, definition).unwrap_or_else(|| b"{}".to_vec());
    }
    let after = |id: &str| line.contains(&format!("after={id}"));
    let left = match line {
        _ if after("00000000-0000-0000-0000-000000000001") => &all[1..],
        _ if after("00000000-0000-0000-0000-000000000002") || after("ffffffff") => &[],
        _ => &all[..],
    };
    format!("{{\"objects\":[{}]}}", left.join(",")).into_bytes()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_deeply_nested_object_is_reported_and_the_others_are_backed_up() {
    let fixture = Fixture::with_objects(1).start().await;
    let definition = fixture.sandbox.store().definition("Article").unwrap();
    let definition = definition.to_string();
    let liar = Liar::start(Box::new(move |line, stream| {
        reply(stream, &one_deep_object(line, &definition))
    }));
    let mut request = fixture.backup_request();
    request.connection.url = liar.url.clone();
    request.destination = fixture.path().join("out");
    let session = fixture.session("deep");
    let saved = backup(&session, &request)
        .await
        .unwrap_or_else(|error| panic!("{}", shown(&error)));
    let end = (saved.exit_code, saved.tally.accepted, saved.tally.rejected);
    assert_eq!(end, (3, 1, 1), "{saved:?}");
    let rejects = fixture.rejects("deep");
    assert_eq!(rejects[0].0, "00000000-0000-0000-0000-000000000001");
    assert_eq!(
        rejects[0].1,
        "a value of it is nested 128 levels deep or more"
    );
    fixture.sandbox.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_backup_with_fewer_objects_than_the_count_is_not_complete() {
    let fixture = Fixture::with_objects(1).start().await;
    let plain = fixture.sandbox.store().definition("Article").unwrap();
    let plain = plain.to_string();
    let liar = Liar::start(Box::new(move |line, stream| {
        let honest = honest_to_the_end(line, &plain);
        reply(stream, &honest.unwrap_or_else(|| b"{}".to_vec()))
    }));
    let mut request = fixture.backup_request();
    request.connection.url = liar.url.clone();
    let ended = backup(&fixture.session("counted"), &request).await.unwrap();
    assert_eq!((ended.exit_code, ended.tally.accepted), (3, 0), "{ended:?}");
    let words = "not in the archive: 100 objects that the server counts";
    assert!(ended.notes[0].starts_with(words), "{ended:?}");
}
