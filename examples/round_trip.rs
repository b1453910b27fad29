//! Backs up a collection and restores it under another name. An interrupted call continues when it is repeated.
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
pub async fn round_trip(url: &str, collection: &str, folder: &Path) -> Result<u8> {
    let runner =
        Runner::new(folder.join("jobs"), Connection::to(url))?.unfinished(Unfinished::Resume);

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
    round_trip(url, collection, Path::new(folder))
        .await
        .map(ExitCode::from)
}
