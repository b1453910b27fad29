//! A real S3 API in this process, over a temporary folder, with faults in front of it.
//!
//! It runs on a runtime of its own: whoever waits for it may block the thread of a test.

use std::collections::VecDeque;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use axum::body::{Body, Bytes};
use axum::extract::Request;
use axum::http::{HeaderMap, HeaderValue, Method, StatusCode};
use axum::response::Response;
use axum::serve::ListenerExt as _;
use futures_util::StreamExt as _;
use s3s::auth::SimpleAuth;
use s3s::service::{S3Service, S3ServiceBuilder};

/// What goes wrong with one request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StoreFault {
    /// 503 SlowDown; nothing is done.
    SlowDown,
    /// The request is served, and the connection is cut before the answer.
    ResetAfter,
    /// The connection is cut before the request is served.
    ResetBefore,
    /// Half of the answer's body.
    HalfABody,
    /// The request is served, and the answer has another ETag.
    WrongTag,
    /// No answer for longer than a client waits.
    Silence,
    /// 404, although the object is there.
    NotFound,
    /// 404 NoSuchBucket. Without this fault, the emulator creates a missing bucket.
    NoSuchBucket,
    /// This status and body; nothing is done.
    Answer(u16, &'static str),
    /// 301, with the region of the bucket in a header.
    Moved,
    /// The request is served after this time.
    Late(Duration),
    /// The request is served, and the answer has this header.
    Header(&'static str, &'static str),
    /// A range that covers the whole object is answered with 200 and without `Content-Range`, as HTTP allows.
    IgnoresWholeRange,
}

/// What a key without the permission gets.
pub const DENIED: StoreFault = StoreFault::Answer(
    403,
    "<Error><Code>AccessDenied</Code><Message>Access Denied</Message></Error>",
);

type Plan = Arc<dyn Fn(&Method, &str) -> Option<StoreFault> + Send + Sync>;

/// The server. It ends when it is dropped.
pub struct ObjectStore {
    runtime: Option<tokio::runtime::Runtime>,
    folder: tempfile::TempDir,
    url: String,
    plan: Arc<Mutex<Option<Plan>>>,
    served: Arc<Mutex<VecDeque<(Method, String)>>>,
    uploads: Arc<Mutex<Vec<HeaderMap>>>,
    /// Each request holds it for reading.
    busy: Arc<tokio::sync::RwLock<()>>,
}

/// What answers the requests.
struct Service {
    signed: S3Service,
    /// The same files for requests that lost their signature.
    unsigned: S3Service,
    /// The files are looked at before they are written: a store does both at once.
    conditional: tokio::sync::Mutex<()>,
    has_conditions: bool,
}

const CONDITIONS: [&str; 2] = ["if-match", "if-none-match"];

impl Service {
    fn over(folder: &Path, has_conditions: bool) -> Self {
        let builder = || S3ServiceBuilder::new(s3s_fs::FileSystem::new(folder).unwrap());
        let mut signed = builder();
        signed.set_auth(SimpleAuth::from_single("key", "secret"));
        Service {
            signed: signed.build(),
            unsigned: builder().build(),
            conditional: tokio::sync::Mutex::default(),
            has_conditions,
        }
    }

    async fn call(&self, mut request: Request) -> Response {
        let headers = request.headers_mut();
        let is_google = !headers.contains_key("x-amz-date");
        if is_google {
            from_google(headers);
        }
        let is_put = request_is_conditional(headers);
        let mut service = if is_google {
            &self.unsigned
        } else {
            &self.signed
        };
        if is_put && !self.has_conditions {
            // Without the headers that it signs, a signature is wrong.
            for name in CONDITIONS.into_iter().chain(["authorization"]) {
                headers.remove(name);
            }
            service = &self.unsigned;
        }
        let _alone = if is_put {
            Some(self.conditional.lock().await)
        } else {
            None
        };
        let answer = service.call(request.map(s3s::Body::http_body_unsync)).await;
        let mut answer = answer.unwrap().map(Body::new);
        if is_google && let Some(tag) = answer.headers().get("etag").cloned() {
            answer.headers_mut().insert("x-goog-generation", tag);
        }
        answer
    }
}

/// The XML API of Google Cloud Storage is that of S3, except that conditions name a generation; 0 means no object.
fn from_google(headers: &mut HeaderMap) {
    assert!(!request_is_conditional(headers), "{headers:?}");
    headers.remove("authorization");
    match headers.remove("x-goog-if-generation-match") {
        Some(generation) if generation == "0" => {
            headers.insert("if-none-match", "*".parse().unwrap())
        }
        Some(generation) => headers.insert("if-match", generation),
        None => None,
    };
}

fn request_is_conditional(headers: &HeaderMap) -> bool {
    CONDITIONS.iter().any(|name| headers.contains_key(*name))
}

pub const BUCKET: &str = "backups";

impl ObjectStore {
    pub fn start() -> Self {
        ObjectStore::over(true)
    }

    /// One that writes whatever the condition of a write says.
    pub fn without_conditions() -> Self {
        ObjectStore::over(false)
    }

    fn over(has_conditions: bool) -> Self {
        let folder = crate::memory_folder();
        std::fs::create_dir(folder.path().join(BUCKET)).unwrap();
        let service = Arc::new(Service::over(folder.path(), has_conditions));
        let runtime = tokio::runtime::Builder::new_multi_thread()
            .worker_threads(1)
            .enable_all()
            .build()
            .unwrap();

        let plan: Arc<Mutex<Option<Plan>>> = Arc::default();
        let served: Arc<Mutex<VecDeque<(Method, String)>>> = Arc::default();
        let uploads: Arc<Mutex<Vec<HeaderMap>>> = Arc::default();
        let planned = plan.clone();
        let seen = served.clone();
        let uploaded = uploads.clone();
        let busy: Arc<tokio::sync::RwLock<()>> = Arc::default();
        let serving = busy.clone();
        let answer = move |request: Request| {
            if request.method() == Method::PUT {
                uploaded.lock().unwrap().push(request.headers().clone());
            }
            let service = service.clone();
            let plan = planned.clone();
            let seen = seen.clone();
            let serving = serving.clone();
            async move {
                let _busy = serving.read().await;
                let method = request.method().clone();
                let path = request.uri().path().to_owned();
                seen.lock()
                    .unwrap()
                    .push_back((method.clone(), path.clone()));
                let plan = plan.lock().unwrap().clone();
                let fault = plan.and_then(|plan| plan(&method, &path));
                serve(&service, request, fault).await
            }
        };

        let listener = runtime.block_on(tokio::net::TcpListener::bind("127.0.0.1:0"));
        let listener = listener.unwrap();
        let url = format!("http://{}", listener.local_addr().unwrap());
        // Otherwise the body of each reply waits 40 ms for the acknowledgement of its head.
        let listener = listener.tap_io(|stream| drop(stream.set_nodelay(true)));
        let router = axum::Router::new().fallback(answer);
        runtime.spawn(async move { axum::serve(listener, router).await });

        ObjectStore {
            runtime: Some(runtime),
            folder,
            url,
            plan,
            served,
            uploads,
            busy,
        }
    }

    /// Waits for the requests of a program that was killed.
    pub fn wait_until_idle(&self) {
        drop(self.busy.blocking_write());
    }

    /// The environment variables with which a program finds it.
    pub fn environment(&self) -> [(&'static str, String); 5] {
        [
            ("AWS_ENDPOINT_URL", self.url.clone()),
            ("AWS_ACCESS_KEY_ID", "key".to_owned()),
            ("AWS_SECRET_ACCESS_KEY", "secret".to_owned()),
            ("AWS_REGION", "us-east-1".to_owned()),
            // The store has no TLS, and loading them would take a fifth of all time.
            ("AWS_DISABLE_SYSTEM_CERTIFICATES", "true".to_owned()),
        ]
    }

    /// Decides about each request from here on.
    pub fn fail(&self, plan: impl Fn(&Method, &str) -> Option<StoreFault> + Send + Sync + 'static) {
        *self.plan.lock().unwrap() = Some(Arc::new(plan));
    }

    pub fn heal(&self) {
        *self.plan.lock().unwrap() = None;
    }

    /// All keys of the bucket.
    pub fn keys(&self) -> Vec<String> {
        let root = self.folder.path().join(BUCKET);
        let mut found = Vec::new();
        let mut folders = vec![root.clone()];
        while let Some(folder) = folders.pop() {
            for entry in std::fs::read_dir(folder).unwrap() {
                let path = entry.unwrap().path();
                if path.is_dir() {
                    folders.push(path)
                } else {
                    found.push(path.strip_prefix(&root).unwrap().display().to_string())
                }
            }
        }
        found.sort();
        found
    }

    /// The file of a key.
    pub fn file(&self, key: &str) -> PathBuf {
        self.folder.path().join(BUCKET).join(key)
    }

    /// The headers of the uploads since the last call.
    pub fn uploads(&self) -> Vec<HeaderMap> {
        std::mem::take(&mut self.uploads.lock().unwrap())
    }

    /// What was asked for since the last call.
    pub fn requests(&self) -> Vec<(Method, String)> {
        self.served.lock().unwrap().drain(..).collect()
    }
}

impl Drop for ObjectStore {
    fn drop(&mut self) {
        if let Some(runtime) = self.runtime.take() {
            // A task must not wait for a runtime, and `shutdown_background` can crash; see `src/sync/runtime.rs`.
            let end = move || runtime.shutdown_timeout(Duration::from_secs(10));
            std::thread::spawn(end).join().unwrap();
        }
    }
}

async fn serve(service: &Service, request: Request, fault: Option<StoreFault>) -> Response {
    match fault {
        Some(StoreFault::SlowDown) => {
            let text = "<Error><Code>SlowDown</Code><Message>Please reduce your request rate.</Message></Error>";
            return status(StatusCode::SERVICE_UNAVAILABLE, text);
        }
        Some(StoreFault::NotFound) => return status(StatusCode::NOT_FOUND, ""),
        Some(StoreFault::NoSuchBucket) => {
            let text = "<Error><Code>NoSuchBucket</Code></Error>";
            return status(StatusCode::NOT_FOUND, text);
        }
        Some(StoreFault::Answer(code, text)) => {
            // A client that is still sending would see a broken connection in place of the answer.
            let _ = axum::body::to_bytes(request.into_body(), usize::MAX).await;
            return status(StatusCode::from_u16(code).unwrap(), text);
        }
        Some(StoreFault::Moved) => {
            let mut answer = status(StatusCode::MOVED_PERMANENTLY, "");
            let region = HeaderValue::from_static("eu-north-1");
            answer.headers_mut().insert("x-amz-bucket-region", region);
            return answer;
        }
        Some(StoreFault::Late(delay)) => tokio::time::sleep(delay).await,
        Some(StoreFault::ResetBefore) => cut(),
        Some(StoreFault::Silence) => tokio::time::sleep(Duration::from_secs(3600)).await,
        _ => {}
    }

    let is_deletion = request.uri().query() == Some("delete");
    let is_head = request.method() == Method::HEAD;
    let mut answer = service.call(request).await;
    if answer.status() == StatusCode::INTERNAL_SERVER_ERROR {
        // It found a folder of its file system; a real store has no object of that name.
        if is_head {
            *answer.status_mut() = StatusCode::NOT_FOUND;
        }
        if is_deletion {
            answer = status(
                StatusCode::OK,
                "<DeleteResult><Deleted><Key>x</Key></Deleted></DeleteResult>",
            );
        }
    }

    match fault {
        Some(StoreFault::ResetAfter) => cut(),
        Some(StoreFault::WrongTag) => {
            let other = HeaderValue::from_static("\"00000000000000000000000000000000\"");
            answer.headers_mut().insert("etag", other);
            answer
        }
        Some(StoreFault::Header(name, value)) => {
            let value = HeaderValue::from_static(value);
            answer.headers_mut().insert(name, value);
            answer
        }
        Some(StoreFault::HalfABody) => half(answer).await,
        Some(StoreFault::IgnoresWholeRange) => without_whole_range(answer),
        _ => answer,
    }
}

fn without_whole_range(mut answer: Response) -> Response {
    let text = |name: &str| answer.headers().get(name)?.to_str().ok();
    let whole_length = text("content-range").and_then(|it| it.rsplit('/').next());
    if whole_length.is_some() && whole_length == text("content-length") {
        *answer.status_mut() = StatusCode::OK;
        answer.headers_mut().remove("content-range");
    }
    answer
}

/// Ends the task of the connection, and with it the connection.
fn cut() -> ! {
    std::panic::resume_unwind(Box::new(()))
}

fn status(status: StatusCode, text: &'static str) -> Response {
    let mut answer = Response::new(Body::from(text));
    *answer.status_mut() = status;
    answer
}

async fn half(answer: Response) -> Response {
    let (parts, body) = answer.into_parts();
    let bytes = axum::body::to_bytes(body, usize::MAX).await.unwrap();
    let half: Result<Bytes, std::io::Error> = Ok(bytes.slice(..bytes.len() / 2));
    let end = Err(std::io::Error::other("cut"));
    let stream = futures_util::stream::iter([half, end]).boxed();
    Response::from_parts(parts, Body::from_stream(stream))
}
