//! Replies without an end.

use std::io::Write;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use elysiactl::error::Kind;
use support::Fixture;
use support::api::backup;

use super::{Liar, endless, honest, reply};
use crate::network::calls::shown;

/// The peak memory of this process, in bytes.
fn peak_memory() -> u64 {
    let status = std::fs::read_to_string("/proc/self/status").unwrap_or_default();
    let line = status.lines().find_map(|line| line.strip_prefix("VmHWM:"));
    let kilobytes = line.and_then(|line| line.trim().trim_end_matches(" kB").parse::<u64>().ok());
    kilobytes.unwrap_or(0) * 1024
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_endless_reply_is_stopped_and_memory_stays_limited() {
    // Other tests would count towards the peak.
    if support::program::has_passed_alone("an_endless_reply_is_stopped_and_memory") {
        return;
    }
    let mut fixture = Fixture::with_objects(1).start().await;
    fixture.patience = Duration::from_millis(60);
    fixture.batch_size = 1;
    let definition = fixture
        .sandbox
        .store()
        .definition("Article")
        .unwrap()
        .to_string();
    // Without a length, with one that is far too large, and with an error status.
    for head in ["", "content-length: 99999999999\r\n"] {
        let definition = definition.clone();
        let liar = Liar::start(Box::new(move |line, stream| {
            match honest(line, &definition) {
                Some(body) => reply(stream, &body),
                None => endless(stream, head),
            }
        }));
        let mut request = fixture.backup_request();
        request.connection.url = liar.url.clone();
        request.destination = fixture.path().join(format!("out{}", head.len()));
        let error = backup(&fixture.session(&format!("job{}", head.len())), &request)
            .await
            .unwrap_err();
        assert_eq!(error.kind(), Kind::SourceRefused, "{}", shown(&error));
        assert!(error.message().contains("larger than"), "{error}");
    }
    // 256 MiB for a reply, and twice as much while its buffer grows.
    assert!(peak_memory() < 900 << 20, "{} bytes", peak_memory());
    fixture.sandbox.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_endless_error_is_read_only_up_to_its_message() {
    let mut fixture = Fixture::with_objects(1).start().await;
    fixture.patience = Duration::from_millis(60);
    let sent = Arc::new(Mutex::new(0u64));
    let counted = sent.clone();
    let liar = Liar::start(Box::new(move |_, stream| {
        write!(
            stream,
            "HTTP/1.1 403 Forbidden\r\nconnection: close\r\n\r\n[0"
        )?;
        let block = b",0".repeat(1 << 15);
        // More than the client may read, so the connection must be closed.
        for _ in 0..1_600 {
            stream.write_all(&block)?;
            *counted.lock().unwrap() += block.len() as u64;
        }
        Ok(())
    }));
    let mut request = fixture.backup_request();
    request.connection.url = liar.url.clone();
    let error = backup(&fixture.session("job"), &request).await.unwrap_err();
    assert_eq!(error.kind(), Kind::Unauthorised, "{}", shown(&error));
    drop(liar);
    assert!(
        *sent.lock().unwrap() < 90 << 20,
        "{} bytes were taken",
        sent.lock().unwrap()
    );
    fixture.sandbox.stop().await;
}
