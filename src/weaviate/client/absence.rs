//! Confirms the 404 of a write to one object by a read.
//!
//! Any other request is simply sent again. This one is not, because it would undo the write of an application that has
//! created the object in between.

use reqwest::{Method, StatusCode};

use crate::error::{Error, Result};
use crate::weaviate::client::Client;
use crate::weaviate::http::connection::TimeoutKind;

/// The path of the object that a request writes to; `None` unless the request writes to a single object.
pub(super) fn written_object_path(path: &str, patience: TimeoutKind) -> Option<String> {
    let (route, query) = path.split_at(path.find('?').unwrap_or(path.len()));
    let mut parts = route.strip_prefix("objects/")?.split('/');
    let collection = parts.next()?;
    let id = parts.next()?;
    (patience == TimeoutKind::Write).then(|| format!("objects/{collection}/{id}{query}"))
}

impl Client {
    /// Fails with a transient error if the object exists, so that the caller looks at it before it writes again.
    pub(super) async fn fail_if_object_exists(&self, object: &str) -> Result<()> {
        let reply = self
            .http
            .send_renewing_key(Method::HEAD, object, None, TimeoutKind::Read)
            .await?;
        if reply.status != StatusCode::NO_CONTENT {
            return Ok(());
        }
        Err(Error::transient(format!(
            "{} returned 404 Not Found for an object that exists",
            self.address()
        )))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::sandbox::{Fault, Rule, Sandbox, Settings, When, sample_id};
    use crate::weaviate::Role;

    #[test]
    fn only_a_write_to_one_object_has_an_object_to_read() {
        for (path, patience, object) in [
            ("objects/A/1", TimeoutKind::Write, Some("objects/A/1")),
            (
                "objects/A/1/references/next?tenant=t",
                TimeoutKind::Write,
                Some("objects/A/1?tenant=t"),
            ),
            ("objects/A/1", TimeoutKind::Read, None),
            ("batch/objects", TimeoutKind::Write, None),
        ] {
            assert_eq!(written_object_path(path, patience).as_deref(), object);
        }
    }

    #[tokio::test]
    async fn a_write_that_has_not_found_its_object_is_not_sent_again() {
        let sandbox = Sandbox::start(Settings::default()).await.unwrap();
        sandbox.store().fill("Article", 1, 2, 1);
        let missing = Fault::Status {
            status: 404,
            retry_after: None,
            body: String::new(),
        };
        sandbox.faults().add(Rule::new(
            "DELETE",
            "/v1/objects/",
            When::Nth(1..=2),
            missing,
        ));
        let client = Client::new(&sandbox.connection(), Role::Target).unwrap();
        let [existing, absent] =
            [0, 1].map(|at| format!("objects/Article/{}", sample_id("Article", 1, at)));
        assert!(
            client
                .delete_object_if_present(&existing)
                .await
                .unwrap_err()
                .is_transient()
        );
        client.delete_object_if_present(&absent).await.unwrap();
        assert_eq!(sandbox.count("DELETE", "/v1/objects/"), 2);
    }
}
