//! Restores that are refused before the first write, and leave nothing behind.

mod left_behind;
mod objects;
mod vectorizers;

use std::path::PathBuf;

use elysiactl::api::Outcome;
use elysiactl::error::{Error, Kind};
use elysiactl::sandbox::{Sandbox, Settings};
use elysiactl::testing::recorded::list_jobs;
use elysiactl::testing::session::Session;
use serde_json::{Value, json};
use support::api::restore;
use support::{folder_and_session, restore_request};

/// A server, and a document that is restored as `TryArt`.
struct Scene {
    sandbox: Sandbox,
    session: Session,
    folder: tempfile::TempDir,
    document: PathBuf,
}

impl Scene {
    async fn of(settings: Settings, schema: Value, objects: Value) -> Scene {
        let sandbox = Sandbox::start(settings).await.unwrap();
        let (folder, session) = folder_and_session();
        let document = folder.path().join("document.json");
        let text = json!({"schema": schema, "objects": objects});
        std::fs::write(&document, text.to_string()).unwrap();
        Scene {
            sandbox,
            session,
            folder,
            document,
        }
    }

    async fn restore(&self) -> Result<Outcome, Error> {
        let request = restore_request(&self.sandbox.connection(), &self.document, None);
        restore(&self.session, &request).await
    }

    /// Requires that there is no collection and no job, the error contains `words`, and the hint contains `help`.
    fn assert_nothing_left(&self, outcome: Result<Outcome, Error>, words: &str, help: &[&str]) {
        let error = outcome.unwrap_err();
        assert_eq!(error.kind(), Kind::Incompatible, "{error:?}");
        assert!(error.message().contains(words), "{error:?}");
        let hint = error.hint().unwrap_or_default();
        for help in help {
            assert!(hint.contains(help), "{hint}");
        }
        assert!(self.sandbox.store().collections().is_empty(), "{words}");
        let jobs = list_jobs(&self.session.state).unwrap();
        assert!(jobs.is_empty(), "{words}");
    }
}

fn plain() -> Value {
    json!({"class": "TryArt", "vectorizer": "none", "properties": [
        {"name": "title", "dataType": ["text"]}, {"name": "when", "dataType": ["date"]}, {"name": "n", "dataType": ["int"]}]})
}

fn with_tenants() -> Value {
    let mut schema = plain();
    schema["multiTenancyConfig"] = json!({"enabled": true});
    schema
}

fn object(number: u32, tenant: Option<&str>) -> Value {
    let id = format!("00000000-0000-4000-8000-{number:012}");
    let mut object =
        json!({"id": id, "properties": {"title": "x", "n": number}, "vector": [0.1, 0.2, 0.3]});
    if let Some(tenant) = tenant {
        object["tenant"] = json!(tenant);
    }
    object
}
