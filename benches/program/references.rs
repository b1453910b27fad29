//! References, three for each object: a restore's second pass against bare loops of the same two calls.

use std::sync::{Arc, OnceLock};

use elysiactl::event::{Event, Reporter};
use serde_json::{Value, json};
use tokio::sync::Mutex;

use crate::data::{DataSet, Ids};
use crate::measure::Start;
use crate::table::Table;
use crate::{Failure, JSON_LINES, Run, Server, set};

const PROPERTY: &str = "related";
/// Objects in one call that appends.
const APPENDED: u64 = 1_000;
/// Replacing takes a call for each object.
const FEWER: u64 = 20;

impl Run {
    /// Each way of writing references: by hand, then by a restore.
    pub async fn references(&self, table: &mut Table) -> Result<(), Failure> {
        let all = self.args.d1;
        let fewer = (all / FEWER).max(1);
        for (way, collection, objects) in [
            ("append", "BenchRefs", all),
            ("replace", "BenchFewRefs", fewer),
        ] {
            self.load(&set(collection, objects, 384)).await?;
            let property = json!({"name": PROPERTY, "dataType": ["BenchD1"]});
            let path = format!("schema/{collection}/properties");
            Bare::at(&self.server)
                .send("POST", &path, &property)
                .await?;
            let count = objects.to_string();
            let ceiling = format!("{way} references, bare loop");
            let bare = self.server.measure(&[way, collection, &count]);
            table.add(&ceiling, "", 0.0, bare);
            let archive = self.archive(collection, JSON_LINES).await?;
            let archive = archive.to_str().unwrap_or_default();
            let (into, merge) = match way {
                "append" => ("BenchRefsCopy", "new"),
                _ => (collection, "merge"),
            };
            if merge == "new" {
                self.server.drop_collection(into).await?;
            }
            let words = ["refer", into, archive, &count, merge];
            let ours = self.server.measure(&words);
            table.add(&format!("{way} references, restore"), &ceiling, 0.9, ours);
        }
        Ok(())
    }
}

/// A client that does nothing but send.
#[derive(Clone)]
pub struct Bare {
    http: reqwest::Client,
    url: String,
}

impl Bare {
    pub fn at(server: &Server) -> Self {
        // There may be one already.
        let _ = rustls::crypto::ring::default_provider().install_default();
        Bare {
            http: reqwest::Client::new(),
            url: server.url.clone(),
        }
    }

    async fn send(&self, method: &str, path: &str, body: &Value) -> Result<String, Failure> {
        let url = format!("{}/v1/{path}", self.url);
        let request = self.http.request(method.parse()?, url);
        let request = request.header("content-type", "application/json");
        let reply = request.body(body.to_string()).send().await?;
        let status = reply.status();
        let text = reply.text().await?;
        if status.is_success() && !text.contains("\"FAILED\"") {
            Ok(text)
        } else {
            Err(format!("{path}: {status} {text:.300}").into())
        }
    }

    /// Writes the references of all objects, with as many requests under way as a restore has.
    pub async fn refer(&self, way: &str, collection: &str, objects: u64) -> Result<u64, Failure> {
        let calls: Vec<(&str, String, Value)> = match way {
            "append" => appends(collection, objects).collect(),
            _ => replacements(collection, objects).collect(),
        };
        let calls = Arc::new(Mutex::new(calls.into_iter()));
        let mut tasks = tokio::task::JoinSet::new();
        for _ in 0..2 {
            let bare = self.clone();
            let calls = calls.clone();
            tasks.spawn(async move {
                loop {
                    let Some((method, path, body)) = calls.lock().await.next() else {
                        return Ok::<(), Failure>(());
                    };
                    bare.send(method, &path, &body).await?;
                }
            });
        }
        for done in tasks.join_all().await {
            done?;
        }
        Ok(objects)
    }
}

type Call = (&'static str, String, Value);

fn source(objects: u64) -> DataSet {
    DataSet {
        ids: Ids::Random,
        ..set("BenchD1", objects, 384)
    }
}

/// What an object refers to: two neighbours, one of them twice.
fn targets(set: &DataSet, index: u64) -> [String; 3] {
    [1, 2, 1].map(|step| {
        let id = set.id((index + step) % set.objects);
        format!("weaviate://localhost/BenchD1/{id}")
    })
}

fn appends(collection: &str, objects: u64) -> impl Iterator<Item = Call> {
    let set = source(objects);
    let collection = collection.to_owned();
    (0..objects).step_by(APPENDED as usize).map(move |first| {
        let some = first..(first + APPENDED).min(objects);
        let references = some.flat_map(|index| {
            let from = format!(
                "weaviate://localhost/{collection}/{}/{PROPERTY}",
                set.id(index)
            );
            targets(&set, index).map(|to| json!({"from": from, "to": to}))
        });
        ("POST", "batch/references".to_owned(), references.collect())
    })
}

fn replacements(collection: &str, objects: u64) -> impl Iterator<Item = Call> {
    let set = source(objects);
    let collection = collection.to_owned();
    (0..objects).map(move |index| {
        let path = format!(
            "objects/{collection}/{}/references/{PROPERTY}",
            set.id(index)
        );
        let beacons = targets(&set, index).map(|to| json!({"beacon": to}));
        ("PUT", path, beacons.into_iter().collect())
    })
}

/// Hears when the last object of a restore is committed: from then on it writes references.
pub struct SecondPass {
    pub objects: u64,
    pub began: OnceLock<Start>,
}

impl Reporter for SecondPass {
    fn event(&self, event: &Event<'_>) {
        if let Event::Committed { tally, .. } = event
            && tally.accepted == self.objects
        {
            self.began.get_or_init(Start::now);
        }
    }
}
