//! Azure with a hierarchical namespace, where directories exist by themselves and only empty ones can be deleted.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex};

use axum::extract::{Query, State};
use axum::http::{StatusCode, Uri};
use axum::response::{IntoResponse as _, Response};
use axum::routing::get;
use support::program::{World, start};

/// The paths of files, and those of directories with a slash at their end.
type Paths = Arc<Mutex<BTreeSet<String>>>;

const MARK: &str = r#"{"version":1,"time":"2020-01-01T00:00:00Z"}"#;
const MODIFIED: &str = "Wed, 01 Jan 2020 00:00:00 GMT";

async fn list(State(paths): State<Paths>, query: Query<BTreeMap<String, String>>) -> String {
    let prefix = query.get("prefix").map_or("", String::as_str);
    let mut blobs = String::new();
    for path in paths.lock().unwrap().iter() {
        let Some(rest) = path.strip_prefix(prefix).filter(|rest| !rest.is_empty()) else {
            continue;
        };
        let is_flat = !query.contains_key("delimiter");
        if !is_flat && rest.trim_end_matches('/').contains('/') {
            continue;
        }
        let name = path.trim_end_matches('/');
        let sort = if name == path { "file" } else { "directory" };
        blobs += &if sort == "directory" && !is_flat {
            format!("<BlobPrefix><Name>{path}</Name></BlobPrefix>")
        } else {
            format!(
                "<Blob><Name>{name}</Name><Properties><Last-Modified>{MODIFIED}</Last-Modified><ResourceType>{sort}</ResourceType>\
                 <Content-Length>1</Content-Length><Content-Type>text/plain</Content-Type></Properties></Blob>"
            )
        };
    }
    format!("<EnumerationResults><Blobs>{blobs}</Blobs></EnumerationResults>")
}

/// Every file has the content of an old mark of a prune.
async fn read(State(paths): State<Paths>, uri: Uri) -> Response {
    let path = uri.path().trim_start_matches("/box/");
    if !paths.lock().unwrap().contains(path) {
        return StatusCode::NOT_FOUND.into_response();
    }
    ([("etag", "1"), ("last-modified", MODIFIED)], MARK).into_response()
}

async fn delete(State(paths): State<Paths>, batch: String) -> Response {
    let mut paths = paths.lock().unwrap();
    let deleted = batch
        .lines()
        .filter_map(|line| line.strip_prefix("DELETE ")?.split_once("/box/"));
    let mut answer = String::new();
    for (id, (_, rest)) in deleted.enumerate() {
        let path = rest.trim_end_matches(" HTTP/1.1").replace("%2F", "/");
        let folder = format!("{path}/");
        let status = if paths.iter().filter(|it| it.starts_with(&folder)).count() > 1 {
            "409 This operation is not permitted on a non-empty directory."
        } else if paths.remove(&path) || paths.remove(&folder) {
            "202 Accepted"
        } else {
            "404 The specified blob does not exist."
        };
        answer += &format!(
            "--b\r\nContent-Type: application/http\r\nContent-ID: {id}\r\n\r\nHTTP/1.1 {status}\r\nx-ms-version: 1\r\n\r\n\r\n"
        );
    }
    let sort = [("content-type", "multipart/mixed; boundary=b")];
    (StatusCode::ACCEPTED, sort, answer + "--b--\r\n").into_response()
}

#[test]
fn a_prune_removes_the_directories_of_an_archive() {
    let left = [".A.deleted", "A/", "A/objects/", "A/objects/part-0.jsonl"];
    let paths: Paths = Arc::new(Mutex::new(left.map(str::to_owned).into()));
    let router = axum::Router::new()
        .route("/box", get(list).post(delete))
        .route("/box/", get(list).post(delete))
        .fallback(read)
        .with_state(paths.clone());
    let runtime = tokio::runtime::Runtime::new().unwrap();
    let listener = runtime.block_on(tokio::net::TcpListener::bind("127.0.0.1:0"));
    let listener = listener.unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    runtime.spawn(async move { axum::serve(listener, router).await });

    let world = World::with_objects(0);
    let mut command = world.command("backups prune --from az://box --keep-last 1 --force");
    command.envs([
        ("AZURE_STORAGE_ENDPOINT", url.as_str()),
        ("AZURE_STORAGE_ACCOUNT_NAME", "account"),
        ("AZURE_STORAGE_ACCOUNT_KEY", "a2V5"),
        ("AZURE_ALLOW_HTTP", "true"),
    ]);
    start(command).wait().succeeds();
    assert_eq!(*paths.lock().unwrap(), BTreeSet::new());
}
