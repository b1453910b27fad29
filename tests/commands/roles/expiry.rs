//! No key works longer at the target than at the source.

use serde_json::{Value, json};
use support::program::{Exit, Moment, World};

use super::{
    BACKUP, NEW, RESTORES, add_reader, assert_diffs_exit, get, post, run_files, source, target,
    target_flags,
};

const PAST: &str = "2020-01-02T03:04:05.678Z";
const FUTURE: &str = "2999-01-02T03:04:05.678Z";
const KEYS: &str = "--new-keys-to keys.json";

/// A backed-up server with the role `shop` for the user `guest`, who expires at this time, and for `staff`.
fn with_expiry(time: &str) -> World {
    let world = source(NEW);
    add_reader(&world, "shop", &[json!({"collection": "Doc"})]);
    for user in ["guest", "staff"] {
        post(&world, &format!("users/db/{user}"), &json!({}));
        let body = json!({"roles": ["shop"], "userType": "db"});
        post(&world, &format!("authz/users/{user}/assign"), &body);
    }
    world.store().set_expiry("guest", time);
    world.run(BACKUP).succeeds();
    world
}

fn licensed_target(source: &World) -> World {
    let world = target(NEW, source);
    world.store().enable_licence();
    world
}

fn restore() -> String {
    format!("{} {KEYS}", RESTORES[1])
}

/// The key of a user in the file of new keys, or `null`.
fn written_key(world: &World, user: &str) -> Value {
    let keys: Value =
        serde_json::from_slice(&std::fs::read(world.at("keys.json")).unwrap()).unwrap();
    keys[user].clone()
}

#[test]
fn a_user_is_restored_with_the_expiry() {
    let source = with_expiry(FUTURE);
    assert_eq!(run_files(&source, "access.json")[0].1["version"], 2);
    let target = licensed_target(&source);
    for _ in 0..2 {
        target.run(&format!("{} {KEYS}", RESTORES[0])).succeeds();
    }
    let guest = get(&target, "users/db/guest");
    assert_eq!(guest["expiresAt"], FUTURE);
    assert_eq!(guest["active"], true);
    assert_eq!(
        written_key(&target, "guest"),
        target.store().key_of("guest").unwrap()
    );
    assert_eq!(get(&target, "users/db/staff")["expiresAt"], Value::Null);
    assert_diffs_exit(&source, &target, Exit::Done);

    target
        .store()
        .set_expiry("guest", "3000-01-01T00:00:00.000Z");
    assert_diffs_exit(&source, &target, Exit::Difference);
}

#[test]
fn an_expiry_on_the_last_day_that_a_server_accepts_is_saved() {
    let source = with_expiry("9999-12-31T23:59:59.000Z");
    let target = licensed_target(&source);
    target.run(&restore()).succeeds();
    assert_eq!(
        get(&target, "users/db/guest")["expiresAt"],
        "9999-12-30T22:00:00.000Z"
    );
    assert_diffs_exit(&source, &target, Exit::Done);
}

#[test]
fn an_expired_user_is_created_deactivated() {
    let source = with_expiry(PAST);
    for version in ["1.40.12", NEW] {
        let target = target(version, &source);
        for _ in 0..2 {
            target.run(&restore()).succeeds();
        }
        assert_eq!(get(&target, "users/db/guest")["active"], false);
        assert_eq!(get(&target, "users/db/staff")["active"], true);
        assert_diffs_exit(&source, &target, Exit::Done);
    }
}

#[test]
fn a_target_that_cannot_keep_the_expiry_gets_no_such_user() {
    let source = with_expiry(FUTURE);
    for (version, reason) in [("1.40.12", "needs Weaviate 1.41"), (NEW, "license key")] {
        let target = target(version, &source);
        let restore = format!("{} {KEYS}", RESTORES[0]);
        target
            .run(&restore)
            .exits(Exit::Incomplete)
            .assert_has_words(reason);
        target
            .run(&restore)
            .exits(Exit::Incomplete)
            .assert_has("`guest`");
        assert_eq!(target.store().key_of("guest"), None);
        assert_eq!(written_key(&target, "guest"), Value::Null);
        assert_eq!(get(&target, "users/db/staff")["roles"], json!(["shop"]));
        assert!(!target.writes().iter().any(|it| it.contains("guest/assign")));
        assert_diffs_exit(&source, &target, Exit::Difference);
    }
}

#[test]
fn a_copy_gives_no_role_to_an_existing_key_that_works_longer() {
    for (saved, present, exit, roles) in [
        (FUTURE, None, Exit::Incomplete, json!([])),
        (PAST, Some(FUTURE), Exit::Incomplete, json!([])),
        (
            FUTURE,
            Some("2998-01-01T00:00:00.000Z"),
            Exit::Done,
            json!(["shop"]),
        ),
        (FUTURE, Some(FUTURE), Exit::Done, json!(["shop"])),
    ] {
        let source = with_expiry(saved);
        let target = licensed_target(&source);
        post(&target, "users/db/guest", &json!({"expiresAt": present}));
        source
            .run(&format!(
                "col copy Doc Doc {} {KEYS}",
                target_flags(&target)
            ))
            .exits(exit);
        assert_eq!(get(&target, "users/db/guest")["roles"], roles);
    }
}

#[test]
fn no_key_is_written_for_a_user_whom_an_earlier_attempt_has_created_without_the_expiry() {
    let source = with_expiry(FUTURE);
    let target = licensed_target(&source);
    post(&target, "users/db/guest", &json!({}));
    std::fs::write(target.at("keys.json"), r#"{"guest": null}"#).unwrap();
    for _ in 0..2 {
        let ended = target.run(&restore()).exits(Exit::Incomplete);
        ended.assert_has_words("has not stored the expiry");
    }
    assert_eq!(written_key(&target, "guest"), Value::Null);
    assert_eq!(get(&target, "users/db/guest")["roles"], json!([]));
}

#[test]
#[ignore = "thorough"]
fn a_resumed_restore_finishes_a_user_with_an_expiry() {
    for time in [PAST, FUTURE] {
        let source = with_expiry(time);
        for moment in [Moment::Before, Moment::After] {
            let target = licensed_target(&source);
            target.run_killed(&restore(), 1, ("POST", "/v1/users/db/guest"), moment);
            let job = target.unfinished().unwrap();
            target.run(&format!("jobs resume {job}")).succeeds();
            assert_eq!(get(&target, "users/db/guest")["active"], time == FUTURE);
            assert_eq!(
                written_key(&target, "guest"),
                target.store().key_of("guest").unwrap()
            );
            assert_diffs_exit(&source, &target, Exit::Done);
        }
    }
}
