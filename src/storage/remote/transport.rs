//! What happens to each HTTP request below the client of an object store, which has no settings for it.
//!
//! An upload gets time according to its size, and a checksum where the client sends none. The headers of a reply that name
//! a region, a lock or an archive tier are passed on. `proxy` decides which way a request takes.

use std::collections::HashMap;
use std::time::Duration;

use base64::prelude::{BASE64_STANDARD, Engine as _};
use futures_util::future::BoxFuture;
use http::header::{AUTHORIZATION, CONNECTION, IF_MATCH, IF_NONE_MATCH};
use http::{HeaderMap, HeaderValue, Method, StatusCode};
use http_body_util::BodyExt as _;
use jiff::Timestamp;
use md5::{Digest as _, Md5};
use object_store::azure::{AzureAuthorizer, AzureCredentialProvider};
use object_store::client::{
    HttpClient, HttpConnector, HttpError, HttpErrorKind, HttpRequest, HttpResponse, HttpService,
    ReqwestConnector,
};
use object_store::{ClientConfigKey, ClientOptions};
use secrecy::ExposeSecret as _;

use super::reply::StoreErrorReply;
use super::{foreign_replies, listing};
use crate::proxy::{self, Proxy};
use crate::retry::Route;
use crate::sync::Mutex;

/// How long a request waits for data from the object store by default.
pub(super) const READ_TIMEOUT: Duration = Duration::from_secs(90);

/// The slowest expected upload rate, in bytes per second. An upload gets a second for this many bytes, in addition to
/// the time for a reply.
const MIN_UPLOAD_RATE: usize = 16 << 10;

/// The time after which the upload of a part of the usual size counts as stalled, in spite of [`MIN_UPLOAD_RATE`].
/// A read timeout above the default replaces it, and later attempts after a time-out get more time.
const UPLOAD_STALL_TIMEOUT: Duration = Duration::from_secs(60);
const USUAL_PART_BYTES: usize = 8 << 20;

/// How often, at most, the time limit of an upload is doubled. It doubles after each time-out of that upload.
const MAX_TIMEOUT_DOUBLINGS: u32 = 6;

/// The reply headers in which S3, Google and Azure report until when an object is locked.
const RETENTION_HEADERS: [&str; 3] = [
    "x-amz-object-lock-retain-until-date",
    "x-goog-object-lock-retain-until-date",
    "x-ms-immutability-policy-until-date",
];
const LEGAL_HOLD_HEADERS: [&str; 2] = ["x-amz-object-lock-legal-hold", "x-ms-legal-hold"];

/// Creates the HTTP clients for one object store, each wrapped in a [`Transport`].
#[derive(Clone, Debug)]
pub(super) enum StoreHttpConnector {
    /// For S3, whose client sends checksums itself.
    S3,
    Google,
    /// For Azure, with the credentials to sign a request again, because the signature covers the added checksum.
    Azure(AzureCredentialProvider),
}

impl HttpConnector for StoreHttpConnector {
    fn connect(&self, options: &ClientOptions) -> object_store::Result<HttpClient> {
        Ok(HttpClient::new(Transport {
            connector: self.clone(),
            options: options.clone(),
            usual: ReqwestConnector::default().connect(options)?,
            others: Mutex::default(),
            time_outs: Mutex::default(),
        }))
    }
}

#[derive(Debug)]
struct Transport {
    connector: StoreHttpConnector,
    options: ClientOptions,
    usual: HttpClient,
    /// The clients with changed options, by the origin of their requests and by whether they upload.
    others: Mutex<HashMap<(String, bool), HttpClient>>,
    /// The number of time-outs of each upload that has not arrived yet, by its path.
    time_outs: Mutex<HashMap<String, u32>>,
}

impl HttpService for Transport {
    fn call<'own, 'call>(
        &'own self,
        mut request: HttpRequest,
    ) -> BoxFuture<'call, Result<HttpResponse, HttpError>>
    where
        'own: 'call,
        Self: 'call,
    {
        Box::pin(async move {
            let is_write = request.method() == Method::PUT;
            if is_write {
                self.add_checksum(&mut request).await?;
                close_connection_after_probe(&mut request);
            }
            let is_listing = listing::is_listing(&request);
            let _under_way = Route::Store.begin_transfer();
            let mut response = match self.upload_timeout(&request) {
                Some(limit) => self.upload(request, limit).await?,
                None => self.client_for(&request, false)?.execute(request).await?,
            };
            Route::Store.note_data();
            foreign_replies::note_reply(is_write, response.status(), response.headers());
            if response.status() == StatusCode::MOVED_PERMANENTLY {
                let region = header_text(response.headers(), "x-amz-bucket-region");
                return Err(to_http_error(StoreErrorReply {
                    status: response.status().as_u16(),
                    region: region.unwrap_or_default().to_owned(),
                    ..StoreErrorReply::default()
                }));
            }
            if let Some(lock) = LockedUntil::of(response.headers()) {
                response.extensions_mut().insert(lock);
            }
            if response.headers().contains_key("x-amz-archive-status") {
                response.extensions_mut().insert(InArchiveTier);
            }
            if is_listing && response.status().is_success() {
                let (head, body) = response.into_parts();
                let body = listing::without_unrepresentable_keys(&body.bytes().await?);
                if !listing::is_whole_listing(&body) {
                    let why = "the store's answer is not a whole listing";
                    return Err(HttpError::new_boxed(HttpErrorKind::Decode, why.into()));
                }
                response = HttpResponse::from_parts(head, body.into());
            }
            Ok(response)
        })
    }
}

impl Transport {
    fn client_for(&self, request: &HttpRequest, is_upload: bool) -> Result<HttpClient, HttpError> {
        let uri = request.uri();
        let authority = uri.authority().map_or("", |it| it.as_str());
        let origin = format!("{}://{authority}", uri.scheme_str().unwrap_or_default());
        let key = (origin, is_upload);
        let mut others = self.others.lock();
        if let Some(client) = others.get(&key) {
            return Ok(client.clone());
        }
        let mut options = self.options_with_proxy(&key.0);
        if is_upload {
            // The time-out for a reply would count the time of the upload.
            let with_timeout = options.unwrap_or_else(|| self.options.clone());
            options = Some(with_timeout.with_read_timeout_disabled());
        }
        let client = match options {
            Some(options) => ReqwestConnector::default()
                .connect(&options)
                .map_err(to_http_error)?,
            None => self.usual.clone(),
        };
        Ok(others.entry(key).or_insert(client).clone())
    }

    /// Client options that make requests to `origin` follow the proxy variables in the same way as requests to
    /// Weaviate. `None` if these variables do not apply, or if the store has a setting of its own, such as
    /// `AWS_PROXY_URL`.
    fn options_with_proxy(&self, origin: &str) -> Option<ClientOptions> {
        let options = self.options.clone();
        if options
            .get_config_value(&ClientConfigKey::ProxyUrl)
            .is_some()
        {
            return None;
        }
        if proxy::is_exempt(origin) {
            // The client ignores the variables only if it is given a proxy, so it gets one that applies to no host.
            return Some(
                options
                    .with_proxy_url(origin)
                    .with_proxy_excludes("*,0.0.0.0/0,::/0"),
            );
        }
        // A value that is no HTTP proxy is left to the client.
        let proxy = Proxy::on_the_way_to(origin).ok()??;
        Some(options.with_proxy_url(proxy.secret_url.expose_secret()))
    }

    async fn add_checksum(&self, request: &mut HttpRequest) -> Result<(), HttpError> {
        if matches!(self.connector, StoreHttpConnector::S3) {
            return Ok(());
        }
        let body = request.body().clone().collect().await?.to_bytes();
        let checksum = BASE64_STANDARD.encode(Md5::digest(&body));
        let checksum = HeaderValue::try_from(checksum).map_err(to_http_error)?;
        request.headers_mut().insert("content-md5", checksum);

        let signature = header_text(request.headers(), AUTHORIZATION.as_str());
        let signer = signature.and_then(|it| it.strip_prefix("SharedKey ")?.split_once(':'));
        let account = signer.map(|(account, _)| account.to_owned());
        if let (StoreHttpConnector::Azure(credentials), Some(account)) = (&self.connector, account)
        {
            let credential = credentials.get_credential().await.map_err(to_http_error)?;
            request.headers_mut().remove(AUTHORIZATION);
            let authorizer = AzureAuthorizer::new(&credential, &account);
            authorizer.try_authorize(request).map_err(to_http_error)?;
        }
        Ok(())
    }

    /// The time limit for sending the body of `request` and receiving the reply; `None` if the body is too small to
    /// need its own limit.
    ///
    /// Progress cannot be watched, because the buffers of the system take a whole part at once. The system itself ends
    /// a connection whose data are not acknowledged.
    fn upload_timeout(&self, request: &HttpRequest) -> Option<Duration> {
        let bytes = request.body().content_length();
        if bytes < MIN_UPLOAD_RATE {
            return None;
        }
        let for_reply = self.options.get_config_value(&ClientConfigKey::ReadTimeout);
        let for_reply = humantime::parse_duration(&for_reply?).ok()?;
        let time_outs = self.time_outs.lock().get(request.uri().path()).copied();
        Some(compute_upload_timeout(
            bytes,
            for_reply,
            time_outs.unwrap_or(0),
        ))
    }

    async fn upload(
        &self,
        request: HttpRequest,
        limit: Duration,
    ) -> Result<HttpResponse, HttpError> {
        let client = self.client_for(&request, true)?;
        let path = request.uri().path().to_owned();
        let exchange = async {
            let (head, body) = client.execute(request).await?.into_parts();
            let body = body.bytes().await?;
            self.time_outs.lock().remove(&path);
            Ok::<_, HttpError>(HttpResponse::from_parts(head, body.into()))
        };
        let outcome = tokio::time::timeout(limit, exchange).await;
        outcome.unwrap_or_else(|_| {
            *self.time_outs.lock().entry(path).or_default() += 1;
            let limit = humantime::format_duration(limit);
            let why = format!("the upload timed out after {limit}");
            Err(HttpError::new_boxed(HttpErrorKind::Timeout, why.into()))
        })
    }
}

fn compute_upload_timeout(bytes: usize, for_reply: Duration, time_outs: u32) -> Duration {
    let at_slowest =
        for_reply.saturating_add(Duration::from_secs((bytes / MIN_UPLOAD_RATE) as u64));
    let stall = if for_reply > READ_TIMEOUT {
        for_reply
    } else {
        UPLOAD_STALL_TIMEOUT
    };
    let first = at_slowest.min(stall.saturating_mul(bytes.div_ceil(USUAL_PART_BYTES) as u32));
    first.saturating_mul(1 << time_outs.min(MAX_TIMEOUT_DOUBLINGS))
}

/// Adds `Connection: close` to an empty conditional write. MinIO closes the connection after a condition that does not
/// hold, and does not say so. The next request would fail.
fn close_connection_after_probe(request: &mut HttpRequest) {
    let headers = request.headers();
    let is_conditional = headers.contains_key(IF_MATCH) || headers.contains_key(IF_NONE_MATCH);
    if is_conditional && request.body().content_length() == 0 {
        request
            .headers_mut()
            .insert(CONNECTION, HeaderValue::from_static("close"));
    }
}

fn to_http_error(cause: impl std::error::Error + Send + Sync + 'static) -> HttpError {
    HttpError::new(HttpErrorKind::Unknown, cause)
}

fn header_text<'a>(headers: &'a HeaderMap, name: &str) -> Option<&'a str> {
    headers.get(name)?.to_str().ok()
}

/// Marks the reply about an object that S3 Intelligent-Tiering has moved to one of its archive tiers.
#[derive(Clone, Copy, Debug)]
pub(super) struct InArchiveTier;

/// The time until which an object is locked, attached to an HTTP reply as an extension. A legal hold has the last
/// possible time.
#[derive(Clone, Copy, Debug)]
pub(super) struct LockedUntil(pub Timestamp);

impl LockedUntil {
    fn of(headers: &HeaderMap) -> Option<LockedUntil> {
        let mut holds = LEGAL_HOLD_HEADERS
            .iter()
            .filter_map(|name| header_text(headers, name));
        if holds.any(|hold| matches!(hold, "ON" | "true")) {
            return Some(LockedUntil(Timestamp::MAX));
        }
        let until = RETENTION_HEADERS
            .iter()
            .find_map(|name| header_text(headers, name))?;
        let of_azure = || Some(jiff::fmt::rfc2822::parse(until).ok()?.timestamp());
        until.parse().ok().or_else(of_azure).map(LockedUntil)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_stalled_part_is_noticed_in_a_minute_unless_the_user_allows_more() {
        for (mebibytes, for_reply, time_outs, seconds) in [
            (4, 90, 0, 60),
            (4, 90, 2, 240),
            (80, 90, 0, 600),
            (4, 300, 0, 300),
        ] {
            let time =
                compute_upload_timeout(mebibytes << 20, Duration::from_secs(for_reply), time_outs);
            assert_eq!(time.as_secs(), seconds);
        }
    }
}
