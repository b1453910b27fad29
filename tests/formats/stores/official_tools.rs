//! Settings and answers that the official tools of the stores know.

use std::sync::atomic::{AtomicU32, Ordering};

use support::program::start;

use crate::stores::desk::Desk;
use crate::stores::object_store::{ObjectStore, StoreFault};

#[test]
fn the_endpoint_in_a_section_of_services_wins_over_that_of_the_profile() {
    let desk = Desk::with(3);
    let other = ObjectStore::start();
    let [own, general] = [&desk.store, &other].map(|it| it.environment()[0].1.clone());
    let config = format!(
        "[default]\nendpoint_url = {general}\nservices = own\n\
         [services own]\ns3 =\n  endpoint_url = {own}\nsts =\n  endpoint_url = {general}\n"
    );
    let file = desk.world.at("aws");
    std::fs::write(&file, config).unwrap();
    let mut command = desk.command("col backup Article -o s3://backups");
    command
        .env_remove("AWS_ENDPOINT_URL")
        .env("AWS_CONFIG_FILE", file);
    start(command).wait().succeeds();
    assert!(other.requests().is_empty());
}

#[test]
fn the_variables_of_the_az_tool_sign_requests() {
    let desk = Desk::with(0);
    let empty = "<EnumerationResults><Blobs></Blobs></EnumerationResults>";
    desk.store.fail(move |_, path| {
        let is_listing = path.trim_end_matches('/') == "/box";
        Some(StoreFault::Answer(
            if is_listing { 200 } else { 404 },
            empty,
        ))
    });
    let url = desk.store.environment()[0].1.clone();
    let mut command = desk.world.command("backups ls --from az://box");
    command.envs([
        ("AZURE_STORAGE_ENDPOINT", url.as_str()),
        ("AZURE_MSI_ENDPOINT", url.as_str()),
        ("AZURE_STORAGE_ACCOUNT", "account"),
        ("AZURE_STORAGE_KEY", "a2V5"),
        ("AZURE_ALLOW_HTTP", "true"),
    ]);
    let ended = start(command).wait();
    let requests = desk.store.requests();
    assert!(!requests.is_empty(), "{ended:#?}");
    assert!(
        requests.iter().all(|(_, path)| path.starts_with("/box")),
        "{requests:?}"
    );
}

#[test]
fn an_identity_provider_that_cannot_be_reached_is_tried_again() {
    let desk = Desk::with(3);
    let seen = AtomicU32::new(0);
    let away = StoreFault::Answer(400, "<Error><Code>IDPCommunicationError</Code></Error>");
    desk.store.fail(move |_, path| {
        // The reason is announced from the second failure on.
        (path == "/backups" && seen.fetch_add(1, Ordering::SeqCst) < 2).then_some(away)
    });
    let ended = desk.run("col backup Article -o s3://backups").succeeds();
    assert!(ended.stderr.contains("IDPCommunicationError"), "{ended:#?}");
}
