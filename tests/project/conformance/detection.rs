//! The comparison notices wrong replies.

use elysiactl::sandbox::Settings;
use serde_json::Value;

use crate::conformance::compare::{difference, spelled_vectors};
use crate::conformance::session::replay;

#[test]
fn a_wrong_reply_is_detected() {
    let wrong = |line: &str| replay("wrong", line, Settings::default()).failures.len();
    let line = |response: &str| {
        format!(
            r#"{{"seq":1,"note":"-","protocol":"rest","request":{{"method":"GET","path":"/v1/schema"}},"response":{response}}}"#
        )
    };
    assert_eq!(
        wrong(&line(
            r#"{"status":200,"content_type":"application/json","body":{"classes":[]}}"#
        )),
        0
    );
    assert_eq!(
        wrong(&line(
            r#"{"status":201,"content_type":"application/json","body":{"classes":[]}}"#
        )),
        1
    );
    assert_eq!(
        wrong(&line(
            r#"{"status":200,"content_type":null,"body":{"classes":[]}}"#
        )),
        1
    );
    assert_eq!(
        wrong(&line(
            r#"{"status":200,"content_type":"application/json","body":{"classes":[1]}}"#
        )),
        1
    );
    assert_eq!(
        wrong(&line(
            r#"{"status":200,"content_type":"application/json","body_text":""}"#
        )),
        1
    );
}

#[test]
fn a_wrong_reply_to_a_call_is_detected() {
    let wrong = |line: &str| replay("wrong", line, Settings::default()).failures.len();
    let check = |response: &str| {
        wrong(&format!(
            r#"{{"seq":1,"note":"-","protocol":"grpc","request":{{"method":"/grpc.health.v1.Health/Check","base64":""}},"response":{response}}}"#
        ))
    };
    let serving = r#""message":{"status":"SERVING"}"#;
    assert_eq!(
        check(&format!(r#"{{"code":"OK","details":"",{serving}}}"#)),
        0
    );
    assert_eq!(
        check(&format!(r#"{{"code":"UNKNOWN","details":"",{serving}}}"#)),
        1
    );
    assert_eq!(
        check(&format!(r#"{{"code":"OK","details":"-",{serving}}}"#)),
        1
    );
    assert_eq!(check(r#"{"code":"OK","details":""}"#), 1);
    assert_eq!(check(r#"{"code":"OK","details":"","message":{}}"#), 1);
    let stream = |received: &str, code: &str| {
        wrong(&format!(
            "{{\"seq\":1,\"note\":\"-\",\"protocol\":\"grpc_stream\",\"request\":{{\"method\":\
             \"/weaviate.v1.Weaviate/BatchStream\"}},\"events\":[{{\"dir\":\"send\",\"base64\":\
             \"CgA=\"}}{received},{{\"dir\":\"half_close\"}}],\"response\":{{\"code\":\"{code}\",\
             \"details\":\"\"}}}}"
        ))
    };
    let started = r#",{"dir":"recv","message":{"started":{}}}"#;
    assert_eq!(stream(started, "OK"), 0);
    assert_eq!(stream(started, "UNKNOWN"), 1);
    assert_eq!(stream("", "OK"), 1);
    assert_eq!(stream(r#",{"dir":"recv","message":{"acks":{}}}"#, "OK"), 1);
}

#[test]
fn vectors_are_compared_as_text_and_other_numbers_by_value() {
    let body = |vector: &str, number: &str| {
        format!(r#"[{{"vector":{vector},"properties":{{"n":{number}}}}}]"#)
    };
    assert_eq!(
        spelled_vectors(&body("[0.1,1]", "1.0")),
        spelled_vectors(&body("[0.1,1]", "1"))
    );
    assert_ne!(
        spelled_vectors(&body("[0.10,1]", "1")),
        spelled_vectors(&body("[0.1,1]", "1"))
    );
    let value = |text: &str| serde_json::from_str::<Value>(text).expect("JSON");
    assert_eq!(
        difference(
            &value("[1.0,9223372036854776000]"),
            &value("[1,9223372036854775807]"),
            &mut vec![],
            &[]
        ),
        None
    );
    assert_ne!(
        difference(&value("[1.5]"), &value("[1]"), &mut vec![], &[]),
        None
    );
}
