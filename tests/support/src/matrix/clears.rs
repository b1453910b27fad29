//! Clears every kind of collection with each method, and checks that only the objects are gone.

use std::path::Path;

use elysiactl::api::{ClearMethod, Connection};
use elysiactl::testing::session::Session;

use super::kinds::{self, Kind};
use super::server::Server;

use crate::api::{clear, plan_clear};

const METHODS: [ClearMethod; 2] = [ClearMethod::Recreate, ClearMethod::ById];

/// Prints the whole table row by row; returns the cells in which anything except the objects changed.
pub async fn table(
    connection: &Connection,
    class: &str,
    new_session: impl Fn(&Path) -> Session,
) -> Vec<String> {
    let server = Server::at(connection).await;
    println!(
        "{:34}{}",
        "cleared by",
        METHODS
            .map(|method| format!("{:10}", method.name()))
            .concat()
    );
    let mut bad = Vec::new();
    for kind in kinds::all() {
        let mut row = format!("{:34}", kind.name);
        for method in METHODS {
            server.delete_group(&kind, class).await;
            if let Err(refusal) = server.build(&kind, class).await {
                row += &format!("the server cannot have it: {refusal:.100}");
                break;
            }
            let folder = crate::memory_folder();
            let session = new_session(&folder.path().join("state"));
            match cleared(&server, &session, &kind, class, method).await {
                Ok(word) => row += &format!("{word:10}"),
                Err(why) => {
                    row += &format!("{:10}", "DIFFERS");
                    bad.push(format!("{} by {}: {why}", kind.name, method.name()));
                }
            }
        }
        println!("{row}");
        server.delete_group(&kind, class).await;
    }
    bad
}

async fn cleared(
    server: &Server,
    session: &Session,
    kind: &Kind,
    class: &str,
    method: ClearMethod,
) -> Result<&'static str, String> {
    let before = server.look(class, &kind.ignored).await;
    let mut request = crate::clear_request(&server.connection, class);
    request.method = method;
    if method == ClearMethod::Recreate {
        request.inactive = elysiactl::api::ClearInactive::Delete;
    }
    // Objects of an inactive tenant cannot be deleted by id.
    let has_inactive = kind.tenants.iter().any(|(_, state)| *state != "HOT");
    match plan_clear(session, &request).await {
        Err(_) if has_inactive && method == ClearMethod::ById => return Ok("refused"),
        plan => plan.map_err(|error| format!("plan: {error}"))?,
    };
    let outcome = clear(session, &request, true)
        .await
        .map_err(|error| error.to_string())?;
    if outcome.exit_code != 0 {
        return Err(format!("{outcome:?}"));
    }
    let mut after = server.look(class, &kind.ignored).await;
    if !after.objects.is_empty() {
        return Err(format!("{} objects are left", after.objects.len()));
    }
    after.objects.clone_from(&before.objects);
    before.difference(&after).map(|()| "empty")
}
