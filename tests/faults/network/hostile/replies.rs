//! Invalid replies to all other requests.

use std::io::Write;
use std::time::Duration;

use elysiactl::error::Kind;
use serde_json::json;
use support::Fixture;
use support::api::{backup, restore};

use super::{Liar, endless, honest, honest_to_the_end, reply};
use crate::network::calls::shown;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "thorough"]
async fn any_other_invalid_reply_is_an_error() {
    let mut fixture = Fixture::with_objects(1).start().await;
    let archive = fixture.archive().await;
    fixture.patience = Duration::from_millis(40);
    let definition = fixture
        .sandbox
        .store()
        .definition("Article")
        .unwrap()
        .to_string();
    let lies: [&[u8]; 6] = [
        b"",
        b"[",
        b"[[[[[",
        b"\xff",
        b"{\"version\":7,\"class\":1}",
        b"\"x\"",
    ];

    let mut number = 0;
    for call in [
        "/v1/meta",
        "/v1/schema",
        "/v1/schema/article/shards",
        "/v1/graphql",
    ] {
        for lie in lies {
            let definition = definition.clone();
            let lie = lie.to_vec();
            let liar = Liar::start(Box::new(move |line, stream| {
                match honest(line, &definition) {
                    Some(body) if !line.contains(call) => reply(stream, &body),
                    _ => reply(stream, &lie),
                }
            }));

            number += 1;
            let mut request = fixture.backup_request();
            request.connection.url = liar.url.clone();
            let error = backup(&fixture.session(&format!("b{number}")), &request)
                .await
                .unwrap_err();
            assert_ne!(error.kind(), Kind::Failed, "{call}: {}", shown(&error));

            let mut request = fixture.restore_request(&archive, "Copy");
            request.connection.url = liar.url.clone();
            let error = restore(&fixture.session(&format!("r{number}")), &request)
                .await
                .unwrap_err();
            assert_ne!(error.kind(), Kind::Failed, "{call}: {}", shown(&error));
        }
    }

    fixture.sandbox.stop().await;
}

fn with_tenants(definition: &str) -> String {
    let mut definition: serde_json::Value = serde_json::from_str(definition).unwrap();
    definition["multiTenancyConfig"] = json!({"enabled": true});
    definition.to_string()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "thorough"]
async fn invalid_or_endless_tenants_and_aliases_are_an_error() {
    let mut fixture = Fixture::with_objects(1).start().await;
    fixture.patience = Duration::from_millis(40);
    let plain = fixture.sandbox.store().definition("Article").unwrap();
    let plain = plain.to_string();
    let calls = [
        ("/v1/schema/article/tenants", with_tenants(&plain)),
        ("/v1/aliases", plain),
    ];
    let lies: [Option<&[u8]>; 6] = [
        Some(b""),
        Some(b"["),
        Some(b"\xff"),
        Some(b"{\"aliases\":7}"),
        Some(b"[{\"name\":1}]"),
        None,
    ];

    for (number, (call, definition)) in calls.into_iter().enumerate() {
        for (nth, lie) in lies.into_iter().enumerate() {
            let definition = definition.clone();
            let liar = Liar::start(Box::new(move |line, stream| {
                match (line.contains(call), lie) {
                    (true, Some(lie)) => reply(stream, lie),
                    (true, None) => endless(stream, ""),
                    _ => reply(
                        stream,
                        &honest_to_the_end(line, &definition).unwrap_or_default(),
                    ),
                }
            }));

            let mut request = fixture.backup_request();
            request.connection.url = liar.url.clone();
            let name = format!("{number}-{nth}");
            request.destination = fixture.path().join(format!("out{name}"));
            let ended = backup(&fixture.session(&format!("job{name}")), &request).await;
            let is_warned = call == "/v1/aliases" && lie.is_none();
            match ended {
                // If aliases cannot be listed permanently, the backup leaves them out and is not complete.
                Ok(outcome) => {
                    assert!(is_warned, "{call} {lie:?}: {outcome:?}");
                    assert_eq!(outcome.exit_code, 3, "{outcome:?}");
                    assert!(outcome.notes[0].starts_with("the aliases are not in the archive: "));
                }
                Err(error) => assert_ne!(error.kind(), Kind::Failed, "{call}: {}", shown(&error)),
            }
        }
    }

    fixture.sandbox.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn invalid_results_of_a_batch_are_not_a_success() {
    let mut fixture = Fixture::with_objects(3).start().await;
    let archive = fixture.archive().await;
    fixture.patience = Duration::from_millis(40);
    let definition = fixture.sandbox.store().definition("Article").unwrap();
    let definition = definition.to_string();
    let lies: [&[u8]; 6] = [
        b"",
        b"[]",
        b"{}",
        b"[1,2,3]",
        b"[{\"id\":\"x\",\"result\":{\"status\":\"SUCCESS\"}}]",
        b"\xff",
    ];
    for (number, lie) in lies.into_iter().enumerate() {
        let definition = definition.clone();
        let liar = Liar::start(Box::new(move |line, stream| {
            if line.starts_with("post /v1/batch/objects") {
                reply(stream, lie)
            } else {
                reply(
                    stream,
                    &honest_to_the_end(line, &definition).unwrap_or_default(),
                )
            }
        }));
        let mut request = fixture.restore_request(&archive, "Article");
        request.merge = true;
        request.name = None;
        request.connection.url = liar.url.clone();
        let ended = restore(&fixture.session(&format!("job{number}")), &request).await;
        match ended {
            // An object that was neither accepted nor refused counts as refused and is reported.
            Ok(outcome) => assert_ne!(outcome.exit_code, 0, "{number}: {outcome:?}"),
            Err(error) => assert_ne!(error.kind(), Kind::Failed, "{number}: {}", shown(&error)),
        }
    }
    fixture.sandbox.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_redirect_is_refused_and_does_not_send_the_key_anywhere() {
    let elsewhere = Liar::start(Box::new(|_, stream| reply(stream, b"{}")));
    for status in [
        "301 Moved Permanently",
        "302 Found",
        "307 Temporary Redirect",
        "308 Permanent Redirect",
    ] {
        let target = elsewhere.url.clone();
        let liar = Liar::start(Box::new(move |_, stream| {
            write!(
                stream,
                "HTTP/1.1 {status}\r\nlocation: {target}/v1/meta\r\nconnection: close\r\ncontent-length: 0\r\n\r\n"
            )
        }));
        let fixture = Fixture::with_objects(1).start().await;
        let mut request = fixture.backup_request();
        request.connection.url = liar.url.clone();
        request.connection.api_key = Some("sesame".to_owned().into());
        let error = backup(&fixture.session("job"), &request).await.unwrap_err();
        assert_eq!(error.kind(), Kind::SourceRefused, "{}", shown(&error));
        assert!(error.message().contains("redirects elsewhere"), "{error}");
        assert!(!shown(&error).contains("sesame"));
        assert!(liar.heads()[0].contains("authorization: bearer sesame"));
        fixture.sandbox.stop().await;
    }
    assert!(elsewhere.heads().is_empty(), "{:?}", elsewhere.heads());
}
