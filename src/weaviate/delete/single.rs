//! Requests for a single object: whether it exists, when it was created and updated, and its deletion.

use reqwest::{Method, StatusCode};
use serde::Deserialize;

use crate::error::{Kind, Reaction, Result};
use crate::model::{CollectionName, Key, Times};
use crate::weaviate::api::calls::ObjectRequest;
use crate::weaviate::client::Client;
use crate::weaviate::http::connection::TimeoutKind;
use crate::weaviate::read::list_page::RestPage;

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
            _ => Err(self.http.unexpected_reply_error("find an object", &reply)),
        }
    }

    /// The times of an object over REST; `None` if the object or its tenant does not exist.
    pub async fn times(&self, name: &CollectionName, key: &Key) -> Result<Option<Times>> {
        #[derive(Deserialize)]
        #[serde(rename_all = "camelCase")]
        struct Shown {
            creation_time_unix: i64,
            last_update_time_unix: i64,
        }
        let request = ObjectRequest::for_timestamps(name, key);
        if self.replication(name).is_some() {
            return match self.fetch_newest_object(request).await {
                Ok(Some(body)) => Ok(Some(
                    RestPage::parse_single_object(body, &key.tenant)?.times(0),
                )),
                Err(error) if error.is_transient() || error.kind() == Kind::Unauthorised => {
                    Err(error)
                }
                // Its tenant is inactive.
                _ => Ok(None),
            };
        }
        let reply = self.get(&request.path("")).await?;
        if let StatusCode::NOT_FOUND | StatusCode::UNPROCESSABLE_ENTITY = reply.status {
            return Ok(None);
        }
        let shown: Shown = self.parse("show an object", &reply)?;
        Ok(Some(Times {
            created: shown.creation_time_unix,
            updated: shown.last_update_time_unix,
        }))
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
            _ => Err(self.http.unexpected_reply_error("delete an object", &reply)),
        }
    }
}
