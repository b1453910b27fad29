//! Requests that the user sends, because no command of this program does only that.

use serde_json::Value;

use crate::commands::inventory::quoted;
use crate::weaviate::Client;

/// A command for a hint or a note. `body` has only names, which contain no quote.
pub(in crate::commands) fn put_by_hand(client: &Client, path: &str, body: &Value) -> String {
    let url = quoted(&format!("{}/v1/{path}", client.address()));
    format!(
        r#"`curl -X PUT {url} -H "Content-Type: application/json" -d '{body}'`, with -H "Authorization: Bearer KEY" if the server needs a key"#
    )
}
