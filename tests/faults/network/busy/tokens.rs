//! The tokens for Google's store and for Azure. A second [`ObjectStore`] with a fixed answer is the service for tokens.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use support::object_store::{ObjectStore, StoreFault};
use support::program::{Ended, Exit, World, start};

const TOKEN: StoreFault = StoreFault::Answer(200, r#"{"access_token":"t","expires_in":3600}"#);
const REFUSED: StoreFault =
    StoreFault::Answer(401, "<Error><Code>AuthenticationRequired</Code></Error>");

fn url_of(store: &ObjectStore) -> String {
    let [(_, url), ..] = store.environment();
    url
}

/// True for the path of a file with objects. Google's client escapes the punctuation in it.
fn is_part(path: &str) -> bool {
    path.ends_with("zst")
}

/// A service that gives each request this `answer`, and the count of its requests.
fn token_service(answer: StoreFault) -> (ObjectStore, Arc<AtomicUsize>) {
    let service = ObjectStore::start();
    let asked = Arc::new(AtomicUsize::new(0));
    let count = asked.clone();
    service.fail(move |_, _| {
        asked.fetch_add(1, Ordering::SeqCst);
        Some(answer)
    });
    (service, count)
}

fn back_up_to_google(store: &ObjectStore, service: &ObjectStore) -> Ended {
    let world = World::with_objects(3);
    let host = url_of(service).replace("http://", "");
    let mut command = world.command("col backup Article -o gs://backups/a --retry-for 1s");
    command
        .env("GOOGLE_BASE_URL", url_of(store))
        .env("GOOGLE_ALLOW_HTTP", "true")
        .env("GOOGLE_DISABLE_SYSTEM_CERTIFICATES", "true")
        // With both variables, no request for a token leaves this machine.
        .env("GCE_METADATA_HOST", &host)
        .env("GCE_METADATA_IP", &host);
    start(command).wait()
}

#[test]
fn a_token_that_has_expired_unnoticed_is_replaced() {
    let (service, tokens) = token_service(TOKEN);
    let store = ObjectStore::start();
    let issued = tokens.clone();
    // The number of the token that is the newest at the first part.
    let expired = Arc::new(AtomicUsize::new(0));
    let last_refused = expired.clone();
    store.fail(move |_, path| {
        let newest = issued.load(Ordering::SeqCst);
        if is_part(path) && expired.load(Ordering::SeqCst) == 0 {
            expired.store(newest, Ordering::SeqCst);
        }
        (newest == expired.load(Ordering::SeqCst)).then_some(REFUSED)
    });
    back_up_to_google(&store, &service).succeeds();
    let last_refused = last_refused.load(Ordering::SeqCst);
    assert!(last_refused > 0);
    assert!(tokens.load(Ordering::SeqCst) > last_refused);
}

#[test]
fn a_token_that_has_never_worked_is_not_replaced() {
    let (service, tokens) = token_service(TOKEN);
    let store = ObjectStore::start();
    store.fail(|_, _| Some(REFUSED));
    back_up_to_google(&store, &service).exits(Exit::Unauthorised);
    assert_eq!(tokens.load(Ordering::SeqCst), 1);
}

#[test]
fn a_new_token_that_is_refused_too_ends_the_job() {
    let (service, _) = token_service(TOKEN);
    let store = ObjectStore::start();
    store.fail(|_, path| is_part(path).then_some(REFUSED));
    back_up_to_google(&store, &service).exits(Exit::Unauthorised);
    let requests = store.requests();
    let tries = requests.iter().filter(|(_, path)| is_part(path)).count();
    assert_eq!(tries, 2);
}

#[test]
fn an_expired_login_ends_the_job_with_the_reason_of_the_service_for_tokens() {
    let refusal =
        r#"{"error":"invalid_grant","error_description":"The grant has expired.\r\nTrace: 1"}"#;
    let (service, _) = token_service(StoreFault::Answer(400, refusal));
    let store = ObjectStore::start();
    let world = World::with_objects(3);
    let mut command = world.command("col backup Article -o az://backups/a --retry-for 1s");
    command
        .env("AZURE_STORAGE_ACCOUNT_NAME", "account")
        .env("AZURE_STORAGE_ENDPOINT", url_of(&store))
        .env("AZURE_AUTHORITY_HOST", url_of(&service))
        .env("AZURE_ALLOW_HTTP", "true")
        .env("AZURE_DISABLE_SYSTEM_CERTIFICATES", "true")
        .env("AZURE_TENANT_ID", "tenant")
        .env("AZURE_CLIENT_ID", "client")
        .env("AZURE_CLIENT_SECRET", "s3cret");
    let ended = start(command).wait().exits(Exit::Unauthorised);
    for words in [
        "invalid_grant",
        "The grant has expired.",
        "renew AZURE_CLIENT_SECRET",
    ] {
        ended.assert_has_words(words);
    }
    assert!(!ended.has("s3cret"), "{ended:#?}");
    assert!(store.requests().is_empty());
}
