//! The restore of the server's own backup, which copies the index and does not build it.

use std::time::{Duration, Instant};

use serde_json::{Value, json};

use crate::measure::Measured;
use crate::{Failure, Server};

const MODULE: &str = "backup-filesystem";

impl Server {
    /// Backs the collection up, and returns the path of the backup. `None` if the server lacks the module.
    pub async fn make_own_backup(&self, collection: &str) -> Result<Option<String>, Failure> {
        if self.ask("meta", None).await?["modules"][MODULE].is_null() {
            return Ok(None);
        }
        let id = format!("bench-{}", fastrand::u32(..));
        let backup = format!("backups/filesystem/{id}");
        let wish = json!({"id": id, "include": [collection]});
        self.ask("backups/filesystem", Some(wish)).await?;
        self.wait_for(&backup).await?;
        Ok(Some(backup))
    }

    /// Deletes the collection, and times its restore.
    pub async fn restore_own_backup(
        &self,
        backup: &str,
        collection: &str,
        objects: u64,
    ) -> Result<Measured, Failure> {
        self.drop_collection(collection).await?;
        let restore = format!("{backup}/restore");
        let began = Instant::now();
        self.ask(&restore, Some(json!({}))).await?;
        self.wait_for(&restore).await?;
        // The server loads the index when the collection is first used.
        self.ask(&format!("objects?class={collection}&limit=1"), None)
            .await?;
        Ok(Measured {
            seconds: began.elapsed().as_secs_f64(),
            cpu_seconds: 0.0,
            peak_mb: 0.0,
            objects,
            disk_mb: 0.0,
        })
    }

    async fn wait_for(&self, path: &str) -> Result<(), Failure> {
        loop {
            let reply = self.ask(path, None).await?;
            match reply["status"].as_str() {
                Some("SUCCESS") => return Ok(()),
                Some("FAILED" | "CANCELED") | None => return Err(reply.to_string().into()),
                Some(_) => tokio::time::sleep(Duration::from_millis(100)).await,
            }
        }
    }

    /// A request with a body is a POST.
    async fn ask(&self, path: &str, body: Option<Value>) -> Result<Value, Failure> {
        let client = reqwest::Client::new();
        let url = format!("{}/v1/{path}", self.url);
        let request = match body {
            Some(body) => client.post(url).json(&body),
            None => client.get(url),
        };
        Ok(request.send().await?.error_for_status()?.json().await?)
    }
}
