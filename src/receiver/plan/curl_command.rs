//! Builds `curl` commands for hints and notes.
//!
//! Some remedies, such as loading an offloaded tenant, have no elysiactl command of their own, so the user must send
//! the request to Weaviate. This module only writes the text of the command, which never contains the API key.

use serde_json::Value;

use crate::inventory::quoted;
use crate::weaviate::Client;

/// The text of a `curl` command with which the user can PUT `body` to `/v1/{path}` on the server, for use in a hint or
/// a note. `body` is not escaped for the shell, so it must hold only names, which contain no quotes.
pub(crate) fn curl_put_command(client: &Client, path: &str, body: &Value) -> String {
    let url = quoted(&format!("{}/v1/{path}", client.address()));
    format!(
        "`curl -X PUT {url} -H \"Content-Type: application/json\" -d '{body}'`, \
         with -H \"Authorization: Bearer KEY\" if the server needs a key"
    )
}
