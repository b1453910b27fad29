//! Calls an address at the start and the end of a run, as healthchecks.io and similar services expect it.
//!
//! The service also notices a run that never ends, or never starts. The address may contain a secret: only its scheme
//! and host are ever shown.

use std::time::Duration;

use reqwest::{Client, Url};
use secrecy::{ExposeSecret, SecretString};
use tokio::sync::oneshot;

use crate::cli::exit::ExitCode;
use crate::error::{Error, Kind, Result};

/// The time limit of one attempt to send a ping.
const TIME_LIMIT: Duration = Duration::from_secs(10);
/// The maximum number of attempts to send the ping at the end of a run.
const MAX_PING_ATTEMPTS: usize = 3;
/// The delay between two attempts.
const RETRY_DELAY: Duration = Duration::from_secs(1);
/// What healthchecks.io answers, with status 200, to a ping that it ignores.
const IGNORED_PING_REPLIES: [&str; 2] = ["OK (not found)", "OK (rate limited)"];
/// The maximum number of bytes that are read from the reply to a ping.
const MAX_REPLY_BYTES: usize = 64;

/// Reports the start and the end of this run to the monitoring service at `--ping-url`.
pub(super) struct Ping {
    url: Url,
    /// Resolved after the message about the start, which must arrive before that about the end.
    started: oneshot::Receiver<()>,
}

impl Ping {
    /// Prepares the pings to `url`. Sends nothing yet.
    pub fn new(url: &SecretString) -> Result<Self> {
        let url = parse(url)?;
        let (_, started) = oneshot::channel();
        Ok(Ping { url, started })
    }

    /// Tells the service in the background that the run has started.
    pub fn send_start_in_background(self) -> Self {
        let url = self.url;
        let start = with_path_segment(&url, "start");
        let (sent, started) = oneshot::channel();
        let tell = move || {
            // Dropped at the end, whatever the result.
            let _sent: oneshot::Sender<()> = sent;
            let runtime = tokio::runtime::Builder::new_current_thread()
                .enable_all()
                .build();
            if let Ok(runtime) = runtime {
                // If the service cannot be reached, the message at the end reports it.
                let _ = runtime.block_on(send(&start));
            }
        };
        // Without the thread, only the message about the end is sent.
        let _ = std::thread::Builder::new()
            .name("ping".to_owned())
            .spawn(tell);
        Ping { url, started }
    }

    /// Tells the service how the run ended. The error is a whole sentence.
    pub async fn finish(self, code: ExitCode) -> std::result::Result<(), String> {
        // Takes no longer than one attempt. The sender is dropped, which is an error here.
        let _ = self.started.await;
        let url = match code {
            ExitCode::DONE => self.url.clone(),
            _ => with_path_segment(&self.url, "fail"),
        };
        let mut tries = 1;
        while let Err(why) = send(&url).await {
            if tries == MAX_PING_ATTEMPTS {
                return Err(format!(
                    "cannot send the ping to {}: {why}",
                    scheme_and_host(&url)
                ));
            }
            tries += 1;
            tokio::time::sleep(RETRY_DELAY).await;
        }
        Ok(())
    }
}

fn parse(url: &SecretString) -> Result<Url> {
    let parsed = Url::parse(url.expose_secret().trim()).ok();
    let is_web = |url: &Url| matches!(url.scheme(), "http" | "https") && url.has_host();
    parsed.filter(is_web).ok_or_else(|| {
        // The address is not shown, because it may contain a secret.
        Error::new(Kind::Usage, "the address in --ping-url is invalid")
            .with_kept("no job was started")
            .with_hint("use an address such as https://hc-ping.com/<uuid>")
    })
}

/// The address with another segment at the end of its path.
fn with_path_segment(url: &Url, name: &str) -> Url {
    let mut url = url.clone();
    if let Ok(mut path) = url.path_segments_mut() {
        path.pop_if_empty().push(name);
    }
    url
}

/// The scheme and the host of `url`, which can be shown without revealing a secret.
fn scheme_and_host(url: &Url) -> String {
    format!(
        "{}://{}/…",
        url.scheme(),
        url.host_str().unwrap_or_default()
    )
}

async fn send(url: &Url) -> std::result::Result<(), String> {
    // Installing the provider a second time fails and changes nothing.
    let _ = rustls::crypto::ring::default_provider().install_default();
    let mut builder = Client::builder()
        .user_agent(concat!("elysiactl/", env!("CARGO_PKG_VERSION")))
        .timeout(TIME_LIMIT)
        // A redirect could send the secret to another host.
        .redirect(reqwest::redirect::Policy::none());
    if url.scheme() == "http" {
        // Loading the certificates of the system takes longer than the request.
        builder = builder.tls_certs_only(Vec::new());
    }
    if crate::proxy::is_this_machine(url) {
        builder = builder.no_proxy();
    }
    let client = builder.build().map_err(|cause| innermost_cause(&cause))?;
    let reply = client.get(url.clone()).send().await;
    let mut reply = reply.map_err(|cause| innermost_cause(&cause))?;
    if !reply.status().is_success() {
        return Err(format!("it answered {}", reply.status()));
    }
    let mut start = Vec::new();
    while start.len() < MAX_REPLY_BYTES
        && let Some(bytes) = reply
            .chunk()
            .await
            .map_err(|cause| innermost_cause(&cause))?
    {
        start.extend_from_slice(&bytes);
    }
    let mut ignored = IGNORED_PING_REPLIES.iter();
    match ignored.find(|answer| start.starts_with(answer.as_bytes())) {
        Some(answer) => Err(format!("it ignored the ping and answered `{answer}`")),
        None => Ok(()),
    }
}

/// The message of the innermost cause of a request's error. The outer errors repeat the address.
fn innermost_cause(cause: &reqwest::Error) -> String {
    if cause.is_timeout() {
        return "no answer within 10s".to_owned();
    }
    let mut inner = std::error::Error::source(cause);
    while let Some(next) = inner.and_then(std::error::Error::source) {
        inner = Some(next);
    }
    let failed = || "the request failed".to_owned();
    inner.map_or_else(failed, ToString::to_string)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_path_is_extended_and_the_secret_never_shown() {
        let url = |text: &str| parse(&SecretString::from(text));
        let ping = url("https://hc-ping.com/s3cret/?create=1").unwrap();
        let fail = with_path_segment(&ping, "fail");
        assert_eq!(fail.as_str(), "https://hc-ping.com/s3cret/fail?create=1");
        assert_eq!(scheme_and_host(&fail), "https://hc-ping.com/…");
        for bad in ["s3cret", "ftp://host/s3cret", "http://s3cret:x"] {
            assert!(!format!("{:?}", url(bad).unwrap_err()).contains("s3cret"));
        }
    }
}
