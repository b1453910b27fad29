//! The way to an object store: a wrong clock or certificate after it has served, and the rule for proxies.

use std::collections::HashSet;
use std::sync::Mutex;

use support::object_store::{ObjectStore, StoreFault};
use support::program::{Ended, Exit, World, start};

const BACKUP: &str = "col backup Article -o s3://backups/a --resume";
const RESTORE: &str = "col restore --from s3://backups/a --latest Article --name Copy";
const SKEWED: StoreFault =
    StoreFault::Answer(403, "<Error><Code>RequestTimeTooSkewed</Code></Error>");

fn run(world: &World, store: &ObjectStore, words: &str, variables: &[(&str, &str)]) -> Ended {
    let mut command = world.command(words);
    command
        .envs(store.environment())
        .envs(variables.iter().copied());
    start(command).wait()
}

fn url_of(store: &ObjectStore) -> String {
    let [(_, url), ..] = store.environment();
    url
}

fn is_part(path: &str) -> bool {
    path.contains("/objects/part-")
}

#[test]
#[ignore = "thorough"]
fn a_request_that_arrives_too_late_is_sent_again() {
    // The refusal of a HEAD has no body, so it does not tell its reason.
    for read in ["GET", "HEAD"] {
        let world = World::with_objects(3);
        let store = ObjectStore::start();
        for (words, late) in [(BACKUP, "PUT"), (RESTORE, read)] {
            let seen = Mutex::new(HashSet::new());
            store.fail(move |method, path| {
                let is_late =
                    method == late && is_part(path) && seen.lock().unwrap().insert(path.to_owned());
                is_late.then_some(SKEWED)
            });
            run(&world, &store, words, &[]).succeeds();
            assert!(
                store
                    .requests()
                    .iter()
                    .any(|(method, path)| *method == late && is_part(path))
            );
        }
        world.assert_equal("Article", "Copy");
    }
}

#[test]
fn a_proxy_that_limits_uploads_is_named_with_the_flags_for_smaller_files() {
    let world = World::with_objects(3);
    let store = ObjectStore::start();
    let too_large = StoreFault::Answer(413, "<html>413 Request Entity Too Large</html>");
    store.fail(move |_, path| is_part(path).then_some(too_large));
    let ended = run(&world, &store, BACKUP, &[]).exits_with_code(1);
    ended.assert_says("in the store's proxy");
    ended.assert_says("--resume and a smaller --part-size and --batch-size");

    store.heal();
    let words = format!("{BACKUP} --part-size 1kB --batch-size 1");
    run(&world, &store, &words, &[]).succeeds();
}

#[test]
fn a_wrong_clock_is_final_only_at_the_first_contact() {
    let world = World::with_objects(3);
    let store = ObjectStore::start();
    for (is_wrong_at_once, code) in [(true, Exit::Unauthorised), (false, Exit::Exhausted)] {
        store.fail(move |_, path| (is_wrong_at_once || is_part(path)).then_some(SKEWED));
        let ended = run(&world, &store, &format!("{BACKUP} --retry-for 100ms"), &[]).exits(code);
        for words in ["(RequestTimeTooSkewed)", "correct the clock"] {
            assert!(ended.stderr.contains(words), "{ended:#?}");
        }
    }
}

#[cfg(target_os = "linux")] // Apple's rules refuse the certificates of the tests.
#[test]
#[ignore = "thorough"]
fn an_upload_waits_for_a_certificate_that_is_wrong_for_a_while() {
    use crate::network::tls_gateway::{Gateway, file};
    let world = World::with_objects(3);
    let store = ObjectStore::start();
    let gateway = Gateway::start();
    let control = gateway.control.clone();
    let once = std::sync::Once::new();
    store.fail(move |_, path| {
        if is_part(path) {
            once.call_once(|| control.expire_for(3));
        }
        None
    });
    let url = gateway.route(&url_of(&store));
    let authority = file("authority.pem");
    run(
        &world,
        &store,
        BACKUP,
        &[("AWS_ENDPOINT_URL", &url), ("AWS_CA_BUNDLE", &authority)],
    )
    .succeeds();
    run(&world, &store, RESTORE, &[]).succeeds();
    world.assert_equal("Article", "Copy");
}

#[test]
fn only_a_store_on_another_machine_is_reached_through_the_proxy() {
    // The part is large enough for the client of uploads.
    let world = World::with_objects(0);
    let store = ObjectStore::start();
    world.store().fill("Article", 20, 512, 1);
    let proxy = ObjectStore::start();
    proxy.fail(|_, _| Some(StoreFault::SlowDown));
    let remote = url_of(&store).replace("127.0.0.1", "behind-proxy.test");
    for (endpoint, code) in [(url_of(&store), Exit::Done), (remote, Exit::Exhausted)] {
        let words = format!("{BACKUP} --retry-for 1ms");
        run(
            &world,
            &store,
            &words,
            &[
                ("HTTP_PROXY", &url_of(&proxy)),
                ("AWS_ENDPOINT_URL", &endpoint),
            ],
        )
        .exits(code);
        assert_eq!(
            proxy.requests().is_empty(),
            code == Exit::Done,
            "{endpoint}"
        );
    }
}
