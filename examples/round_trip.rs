//! Backs up a collection and restores it under another name.
//!
//! If a call is interrupted during the backup, the same call continues it. An interrupted restore is not continued that
//! way, because the next call makes a new archive; pass its job to `Runner::resume` or `elysiactl jobs resume`.
//!
//! `WEAVIATE_API_KEY` holds the server's key, if it needs one. `WEAVIATE_GRPC_URL` holds its gRPC address, such as
//! `http://localhost:50051`; without it, everything uses REST.
//!
//! `cargo run --example round_trip -- http://localhost:8080 Article ./example`
#![allow(clippy::print_stdout, clippy::print_stderr, reason = "it is a program")]

use std::path::Path;
use std::process::ExitCode;

use elysiactl::api::{
    BackupOptions, CollectionName, Connection, Format, Request, RestoreOptions, Result, Runner,
    Unfinished,
};

/// Returns the exit code that the command line would have.
pub async fn round_trip(server: Connection, collection: &str, folder: &Path) -> Result<u8> {
    let runner = Runner::new(folder.join("jobs"), server)?.unfinished(Unfinished::Resume);

    let options = BackupOptions::new(CollectionName::parse(collection)?, folder.join("backups"));
    let request = Request::backup([options.format(Format::Jsonl).verify(true)]);
    for plan in runner.plan(&request).await? {
        println!("{}", plan.title);
    }
    let mut outcomes = runner.run(&request).await;

    let archive = outcomes
        .finished()
        .find_map(|(_, outcome)| outcome.archive.clone());
    if let (0, Some(archive)) = (outcomes.exit_code(), archive) {
        let name = CollectionName::parse(&format!("{collection}Copy"))?;
        let options = RestoreOptions::new(archive).name(name).verify(true);
        outcomes = runner.run(&Request::restore([options])).await;
    }
    if let Some(error) = outcomes.error() {
        eprintln!("error: {error}");
    }
    Ok(outcomes.exit_code())
}

#[tokio::main]
async fn main() -> Result<ExitCode> {
    let words: Vec<String> = std::env::args().skip(1).collect();
    let [url, collection, folder] = &words[..] else {
        eprintln!("usage: round_trip URL COLLECTION FOLDER");
        return Ok(ExitCode::from(2));
    };
    let mut server = Connection::to(url);
    server.api_key = std::env::var("WEAVIATE_API_KEY").ok().map(Into::into);
    server.grpc_url = std::env::var("WEAVIATE_GRPC_URL").ok();
    round_trip(server, collection, Path::new(folder))
        .await
        .map(ExitCode::from)
}
