//! Requests for a single object: whether it exists, when it was created, and its deletion.

use reqwest::{Method, StatusCode};

use crate::error::{Reaction, Result};
use crate::model::{CollectionName, Key};
use crate::weaviate::api::calls::ObjectRequest;
use crate::weaviate::http::client::Client;
use crate::weaviate::http::connection::TimeoutKind;

impl Client {
    /// True if an object with this key exists, even if it cannot be read.
    pub async fn has_object(&self, name: &CollectionName, key: &Key) -> Result<bool> {
        let request = ObjectRequest::for_timestamps(name, key);
        let mut level = "";
        if self.replication(name).is_some() {
            match self.fetch_newest_object(request).await {
                Err(error) if error.reaction() == Reaction::Suspect => {
                    level = "consistency_level=ONE"
                }
                shown => return shown.map(|body| body.is_some()),
            }
        }
        let reply = self
            .send(Method::HEAD, &request.path(level), None, TimeoutKind::Read)
            .await?;
        match reply.status {
            StatusCode::NO_CONTENT => Ok(true),
            StatusCode::NOT_FOUND => Ok(false),
            _ => Err(self.unexpected_reply_error("find an object", &reply)),
        }
    }

    /// The creation time of an object in Unix milliseconds; `None` if the object or its tenant does not exist.
    pub async fn created(&self, name: &CollectionName, key: &Key) -> Result<Option<i64>> {
        let times = self.times(name, key).await?;
        Ok(times.map(|times| times.created))
    }

    /// Deletes one object with a REST request for its id. Unlike a deletion by a filter, this works however the id is
    /// spelled in the server's index. A missing object is not an error.
    pub async fn delete_object(&self, name: &CollectionName, key: &Key) -> Result<()> {
        self.delete_object_if_present(&ObjectRequest::for_timestamps(name, key).path(""))
            .await
    }

    pub(in crate::weaviate) async fn delete_object_if_present(&self, path: &str) -> Result<()> {
        let reply = self
            .send(Method::DELETE, path, None, TimeoutKind::Write)
            .await?;
        match reply.status {
            StatusCode::NO_CONTENT | StatusCode::NOT_FOUND => Ok(()),
            _ => Err(self.unexpected_reply_error("delete an object", &reply)),
        }
    }
}
