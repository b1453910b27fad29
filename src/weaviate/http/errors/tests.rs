//! Tests the evaluation of statuses, bodies and headers.

use std::time::{Duration, SystemTime};

use bytes::Bytes;
use reqwest::StatusCode;

use crate::error::{Error, Kind, Reaction};
use crate::weaviate::http::reply::{Reply, parse_http_date, parse_retry_after};
use crate::weaviate::{Client, Connection, Role};

fn judged(status: u16, body: &str) -> Error {
    let client = Client::new(&Connection::to("http://localhost:1"), Role::Target).unwrap();
    let reply = Reply {
        status: StatusCode::from_u16(status).unwrap(),
        body: Bytes::copy_from_slice(body.as_bytes()),
        server_time: None,
        retry_after: Some(Duration::from_secs(7)),
    };
    match client.http.check_status(reply) {
        Ok(reply) => client.http.unexpected_reply_error("list objects", &reply),
        Err(error) => error,
    }
}

#[test]
fn each_status_becomes_the_right_error() {
    assert_eq!(judged(401, "").kind(), Kind::Unauthorised);
    assert_eq!(judged(403, "").kind(), Kind::Unauthorised);
    assert_eq!(judged(302, "").reaction(), Reaction::Permanent);
    assert_eq!(judged(413, "").reaction(), Reaction::TooLarge);
    assert_eq!(judged(422, "").kind(), Kind::TargetRefused);
    let after = Some(Duration::from_secs(7));
    for status in [425, 429, 502, 503, 520, 521, 522, 523, 530] {
        assert_eq!(
            judged(status, "").reaction(),
            Reaction::Transient { after },
            "{status}"
        );
    }
    for status in [408, 504, 524] {
        assert_eq!(
            judged(status, "").reaction(),
            Reaction::TimedOut { after },
            "{status}"
        );
    }
    for status in [501, 505, 519, 525, 526, 529, 531] {
        assert_eq!(
            judged(status, "").reaction(),
            Reaction::Permanent,
            "{status}"
        );
    }
    assert_eq!(judged(500, "").reaction(), Reaction::Suspect);
    assert_eq!(
        judged(200, "").reaction(),
        Reaction::Suspect,
        "an empty 200 is no success"
    );
}

#[test]
fn an_incomplete_request_does_not_reject_objects() {
    for (said, is_cut) in [
        (
            "parsing body body from \"\" failed, because read tcp 10.0.0.1:8080->10.0.0.2:5: read: connection reset by peer",
            true,
        ),
        (
            "parsing body body from \"\" failed, because unexpected EOF",
            true,
        ),
        (
            "parsing body body from \"\" failed, because read tcp: i/o timeout",
            true,
        ),
        (
            "parsing body body from \"\" failed, because invalid character 'x'",
            false,
        ),
        ("invalid text property: connection reset", false),
    ] {
        let body = serde_json::json!({"code": 400, "message": said}).to_string();
        assert_eq!(judged(400, &body).is_time_out(), is_cut, "{said}");
    }
}

#[test]
fn an_html_page_is_a_permanent_error_until_weaviate_was_reached() {
    let connection = Connection::to("http://localhost:1");
    let client = Client::new(&connection, Role::Source).unwrap();
    let page = |status: u16, body: &'static str| Reply {
        status: StatusCode::from_u16(status).unwrap(),
        body: Bytes::from_static(body.as_bytes()),
        server_time: None,
        retry_after: None,
    };
    let login = "<html><title>Sign in</title></html>";
    for status in [200, 404] {
        let error = client.http.check_status(page(status, login)).err().unwrap();
        assert_eq!(error.reaction(), Reaction::Permanent, "{status}");
        assert!(
            error.message().contains("a login page titled `Sign in`"),
            "{error}"
        );
    }
    assert!(client.http.check_status(page(200, "{}")).is_ok());
    assert!(
        client
            .http
            .check_status(page(200, login))
            .err()
            .unwrap()
            .is_transient()
    );
}

#[test]
fn a_shortened_delay_is_reported() {
    let reply = |seconds| Reply {
        status: StatusCode::TOO_MANY_REQUESTS,
        body: Bytes::new(),
        server_time: None,
        retry_after: Some(Duration::from_secs(seconds)),
    };
    assert_eq!(reply(300).unavailable_message_suffix(), "is not available");
    assert_eq!(
        reply(3_600).unavailable_message_suffix(),
        "is not available (it asks to wait 1h; retrying after 5m)"
    );
}

#[test]
fn a_usage_limit_is_not_retried() {
    let body = r#"{"errorCode":"USAGE_LIMIT_EXCEEDED","limit":"objects","message":"object limit of 3 reached","value":3}"#;
    assert_eq!(judged(429, body).reaction(), Reaction::Permanent);
}

#[test]
fn the_server_message_is_found_in_each_error_format_and_cleaned() {
    assert!(
        judged(422, r#"{"error":[{"message":"a"},{"message":"b"}]}"#)
            .message()
            .ends_with("it says: a; b")
    );
    assert!(
        judged(422, r#"{"code":601,"message":"c"}"#)
            .message()
            .ends_with("it says: c")
    );
    assert!(
        judged(422, "plain\u{1b}[31m")
            .message()
            .ends_with("it says: plain [31m")
    );
    assert!(judged(500, &"x".repeat(100_000)).message().len() < 500);
}

#[test]
fn dates_and_delays_are_understood() {
    let now = parse_http_date("Sun, 06 Nov 1994 08:49:30 GMT");
    for (text, seconds) in [
        ("120", Some(120)),
        (" 7 ", Some(7)),
        ("0", Some(0)),
        ("Sun, 06 Nov 1994 08:49:37 GMT", Some(7)),
        // A date in the past requests no delay.
        ("Sun, 06 Nov 1994 08:49:01 GMT", None),
        ("", None),
        ("-5", None),
        ("+5", None),
        ("1.5", None),
        ("soon", None),
        ("99999999999999999999999", Some(u64::from(u32::MAX))),
    ] {
        let parsed = parse_retry_after(text, now).map(|asked| asked.as_secs());
        assert_eq!(parsed, seconds, "`{text}`");
    }
    let date = parse_http_date("Sun, 06 Nov 1994 08:49:37 GMT").unwrap();
    assert_eq!(
        date.duration_since(SystemTime::UNIX_EPOCH)
            .unwrap()
            .as_secs(),
        784_111_777
    );
}
