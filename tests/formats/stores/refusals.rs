//! Each refusal of a store gets its true cause, its exit code and its remedy; what a store merely lacks is done without.

use std::sync::atomic::{AtomicBool, AtomicU32, Ordering};
use std::time::Duration;

use axum::http::Method;
use elysiactl::sandbox::{Activity, sample_definition};
use support::program::{Ended, Exit};

use crate::stores::desk::Desk;
use crate::stores::object_store::{DENIED, StoreFault};

const BACKUP: &str = "col backup Article -o s3://backups/a --resume";

macro_rules! refusal {
    ($status:literal, $code:literal, $message:literal $(, $more:literal)?) => {
        StoreFault::Answer(
            $status,
            concat!("<Error><Code>", $code, "</Code><Message>", $message, "</Message>", $($more,)? "</Error>"),
        )
    };
}

const EXPIRED: StoreFault = refusal!(
    400,
    "ExpiredToken",
    "The provided token has expired.",
    "<Token-0>s3cret</Token-0>"
);

fn is_part(path: &str) -> bool {
    path.contains("/objects/part-")
}

#[test]
fn a_refused_backup_names_cause_and_remedy() {
    let desk = Desk::with(3);
    for (fault, code, said) in [
        (
            EXPIRED,
            Exit::Exhausted,
            ["expired (ExpiredToken)", "AWS_SESSION_TOKEN"],
        ),
        (
            refusal!(
                400,
                "AuthorizationHeaderMalformed",
                "The region 'us-east-1' is wrong",
                "<Region>eu-west-1</Region>"
            ),
            Exit::Usage,
            ["another region", "AWS_REGION=eu-west-1"],
        ),
        (
            StoreFault::Moved,
            Exit::Usage,
            ["another region", "AWS_REGION=eu-north-1"],
        ),
        (
            refusal!(400, "InvalidRequest", "Server side encryption is required"),
            Exit::TargetRefused,
            ["server-side encryption", "AWS_SERVER_SIDE_ENCRYPTION"],
        ),
        (
            DENIED,
            Exit::Unauthorised,
            ["(AccessDenied)", "demands encryption"],
        ),
        (
            refusal!(400, "XMinioAdminBucketQuotaExceeded", "Quota"),
            Exit::Exhausted,
            ["is full", "quota"],
        ),
        (
            refusal!(409, "ObjectLockedByBucketPolicy", "Locked"),
            Exit::TargetRefused,
            ["has locked", "--append-only"],
        ),
    ] {
        desk.store
            .fail(move |method, _| (method == Method::PUT).then_some(fault));
        let ended = desk.run(BACKUP).exits(code);
        let says = |words: &str| ended.stderr.contains(words);
        assert!(said.into_iter().all(says), "{ended:#?}");
        assert!(
            !["<Code>", "s3cret", "another folder"].into_iter().any(says),
            "{ended:#?}"
        );
    }
}

#[test]
fn an_unknown_key_with_a_token_that_has_ended_has_expired() {
    let mut desk = Desk::with(0);
    let unknown = refusal!(403, "InvalidAccessKeyId", "Unknown");
    desk.store.fail(move |_, _| Some(unknown));
    // The claims are `{"exp":1}` and `{"exp":99999999999}`.
    for (token, code) in [
        ("a.eyJleHAiOjF9.b", Exit::Exhausted),
        ("a.eyJleHAiOjk5OTk5OTk5OTk5fQ.b", Exit::Unauthorised),
    ] {
        desk.variables = vec![("AWS_SESSION_TOKEN".to_owned(), token.to_owned())];
        desk.run(BACKUP).exits(code);
    }
}

#[test]
fn a_refused_delete_names_the_flag() {
    let desk = Desk::with(3);
    let within_200 = "<DeleteResult><Error><Key>a/.elysiactl-probe</Key><Code>AccessDenied</Code>\
        <Message>Access Denied</Message></Error></DeleteResult>";
    for fault in [DENIED, StoreFault::Answer(200, within_200)] {
        desk.store
            .fail(move |method, _| (method == Method::POST).then_some(fault));
        let ended = desk.run(BACKUP).exits(Exit::Unauthorised);
        assert!(ended.stderr.contains("--append-only"), "{ended:#?}");
    }
}

#[test]
#[ignore = "thorough"]
fn a_backup_and_a_restore_resume_after_their_token_has_expired() {
    let desk = Desk::with(130);
    let expire = || {
        let has_expired = AtomicBool::new(false);
        desk.store.fail(move |_, path| {
            has_expired.fetch_or(is_part(path), Ordering::SeqCst);
            has_expired.load(Ordering::SeqCst).then_some(EXPIRED)
        });
    };
    let restore = "col restore --from s3://backups/a --latest --name Copy --resume";
    for words in [BACKUP, restore] {
        expire();
        let ended = desk.run(words).exits(Exit::Exhausted);
        assert!(ended.stderr.contains("have expired"), "{ended:#?}");
        desk.store.heal();
        desk.run(words).succeeds();
    }
    desk.world.assert_equal("Article", "Copy");
}

#[test]
#[ignore = "thorough"]
fn an_archive_in_cold_storage_is_not_called_damaged() {
    let desk = Desk::with(30);
    let archive = desk.run(BACKUP).succeeds().path();
    let cold = refusal!(403, "InvalidObjectState", "Not valid for the storage class");
    for file in ["/objects/part-", "/schema.json"] {
        desk.store.fail(move |method, path| {
            (method == Method::GET && path.contains(file)).then_some(cold)
        });
        for command in ["verify", "restore --name Copy"] {
            let ended = desk.run(&format!("col {command} {}", archive.display()));
            let ended = ended.exits(Exit::SourceRefused);
            assert!(ended.stderr.contains("restore-object"), "{ended:#?}");
        }
    }
    desk.run("col restore --from s3://backups/a --latest")
        .exits(Exit::SourceRefused);
    desk.store.heal();
    let listed = desk
        .run("backups ls --json --from s3://backups/a")
        .succeeds();
    assert_eq!(listed.json()[0]["status"], "complete");
}

#[test]
#[ignore = "thorough"]
fn a_base_in_cold_storage_is_a_problem_until_the_next_backup() {
    let desk = Desk::with(30);
    let night = "col backup --all -o s3://backups/a --differential --verify";
    let status = "status --from s3://backups/a";
    let base = desk.run(night).succeeds().path();
    assert!(desk.run(night).succeeds().stdout.contains("_diff_"));
    let refuse = |fault: StoreFault| {
        let base = base.file_name().unwrap().display().to_string();
        desk.store.fail(move |method, path| {
            let is_old =
                is_part(path) && path.contains(&base) || path.ends_with(".backup_catalog.json");
            (method == Method::GET && is_old).then_some(fault)
        });
    };
    refuse(DENIED);
    desk.run(status).succeeds();
    refuse(refusal!(
        403,
        "InvalidObjectState",
        "Not valid for the storage class"
    ));
    assert!(
        desk.run(status)
            .exits(Exit::Difference)
            .stdout
            .contains("cold storage")
    );
    assert!(desk.run(night).succeeds().stdout.contains("_full_"));
    desk.run(status).succeeds();
}

#[test]
#[ignore = "thorough"]
fn a_holder_in_cold_storage_is_a_problem_and_costs_only_its_tenants() {
    let desk = Desk::with(0);
    let store = desk.world.store();
    let mut definition = sample_definition("Doc");
    definition["multiTenancyConfig"] = serde_json::json!({"enabled": true});
    store.create(&definition).unwrap();
    for tenant in ["a", "b"] {
        store.add_tenant("Doc", tenant, Activity::Hot);
    }
    store.fill("Doc", 20, 4, 1);
    let night = "col backup Doc -o s3://backups/a --skip-inactive --verify";
    let holder = desk.run(night).succeeds().path();
    store.set_activity("Doc", "b", Activity::Cold);
    desk.run(night).succeeds();
    let status = "status Doc --from s3://backups/a";
    desk.run(status).succeeds();
    let holder = format!("{}/", holder.file_name().unwrap().display());
    let cold = refusal!(403, "InvalidObjectState", "Not valid for the storage class");
    desk.store.fail(move |method, path| {
        (method == Method::GET && is_part(path) && path.contains(&holder)).then_some(cold)
    });
    assert!(
        desk.run(status)
            .exits(Exit::Difference)
            .stdout
            .contains("cold storage")
    );
    let restore = "col restore --latest Doc --from s3://backups/a --name Copy --verify";
    let ended = desk.run(restore).exits(Exit::Incomplete);
    assert!(ended.stderr.contains("cold storage"), "{ended:#?}");
    assert_eq!(Vec::from_iter(store.tenants("Copy").into_keys()), ["a"]);
    assert_eq!(store.count("Copy"), 10);
}

#[test]
#[ignore = "thorough"]
fn an_archive_tier_is_noticed_although_status_keeps_one_part_out_of_it() {
    let desk = Desk::with(30);
    desk.run(&format!("{BACKUP} --batch-size 10 --part-size 1 --verify"))
        .succeeds();
    let status = "status --from s3://backups/a";
    desk.store.requests();
    desk.run(status).succeeds();
    let requests = desk.store.requests();
    desk.store.fail(move |method, path| {
        let is_warm = requests.contains(&(Method::GET, path.to_owned()));
        (is_part(path) && !is_warm).then_some(match *method {
            Method::HEAD => StoreFault::Header("x-amz-archive-status", "ARCHIVE_ACCESS"),
            _ => refusal!(403, "InvalidObjectState", "Not valid for the access tier"),
        })
    });
    assert!(
        desk.run(status)
            .exits(Exit::Difference)
            .stdout
            .contains("cold storage")
    );
}

#[test]
#[ignore = "thorough"]
fn archives_that_may_be_listed_and_not_read_are_not_called_missing() {
    let desk = Desk::with(3);
    desk.world.store().fill("Other", 3, 4, 1);
    desk.run(BACKUP).succeeds();
    desk.store
        .fail(|_, path| path.contains("/Article_full_").then_some(DENIED));
    let refused = |words: &str| {
        let ended = desk
            .run(&format!("{words} --from s3://backups/a"))
            .exits(Exit::Unauthorised);
        let (_, error) = ended.stderr.split_once("error:").unwrap();
        assert!(error.contains("(AccessDenied)"), "{ended:#?}");
    };
    refused("col restore latest --name Copy");
    desk.run("col backup Other -o s3://backups/a").succeeds();
    refused("col restore latest:Article --name Copy");
    refused("backups show latest:Article");
    desk.run("col restore latest:Missing --from s3://backups/a")
        .exits(Exit::NotFound);
}

#[test]
fn a_store_that_denies_missing_objects_gets_its_hint() {
    let desk = Desk::with(3);
    desk.store
        .fail(|_, path| path.ends_with("/.append-only").then_some(DENIED));
    let ended = desk.run(BACKUP).exits(Exit::Unauthorised);
    assert!(ended.stderr.contains("s3:ListBucket"), "{ended:#?}");
}

#[test]
fn an_azure_token_with_a_start_time_expires() {
    let mut desk = Desk::with(3);
    let (_, url) = desk.store.environment()[0].clone();
    let variables = [
        ("AZURE_STORAGE_ENDPOINT", url.as_str()),
        ("AZURE_STORAGE_ACCOUNT_NAME", "account"),
        ("AZURE_STORAGE_SAS_TOKEN", "sv=1&sig=x"),
        ("AZURE_ALLOW_HTTP", "true"),
    ];
    desk.variables = variables
        .map(|(name, value)| (name.to_owned(), value.to_owned()))
        .into();
    let expired = refusal!(
        403,
        "AuthenticationFailed",
        "Server failed to authenticate the request.",
        "<AuthenticationErrorDetail>Signature not valid in the specified time frame: Start [Mon, 01 Jun 2026 \
         00:00:00 GMT] - Expiry [Tue, 02 Jun 2026 00:00:00 GMT]</AuthenticationErrorDetail>"
    );
    desk.store.fail(move |_, _| Some(expired));
    let ended = desk
        .run("col backup Article -o az://backups/a")
        .exits(Exit::Exhausted);
    assert!(ended.stderr.contains("have expired"), "{ended:#?}");
}

#[test]
#[ignore = "thorough"]
fn a_deletion_that_takes_longer_than_the_retries_survives_a_failure() {
    let mut desk = Desk::with(60);
    desk.variables
        .push(("AWS_DISABLE_BULK_DELETE".to_owned(), "true".to_owned()));
    desk.run(&format!("{BACKUP} --batch-size 1 --part-size 1"))
        .succeeds();
    let old = desk.store.keys();
    // Twenty objects are deleted at a time, so the failure comes after two delays, and just after a success.
    let seen = AtomicU32::new(0);
    let slow = Duration::from_millis(1_100);
    desk.store.fail(move |method, path| match *method {
        Method::DELETE if is_part(path) => Some(match seen.fetch_add(1, Ordering::SeqCst) {
            45 => StoreFault::SlowDown,
            _ => StoreFault::Late(slow),
        }),
        // The emulator fails to delete the name of a folder, which is no object in a real store.
        Method::DELETE if !path.contains('.') => Some(StoreFault::Answer(204, "")),
        _ => None,
    });
    let archive = old
        .iter()
        .find_map(|it| it.strip_prefix("a/")?.strip_suffix("/manifest.json"));
    let mark = desk.store.file(&format!("a/.{}.deleted", archive.unwrap()));
    std::fs::remove_file(
        desk.store
            .file(&format!("a/{}/manifest.json", archive.unwrap())),
    )
    .unwrap();
    std::fs::write(mark, r#"{"version":1,"time":"2020-01-01T00:00:00Z"}"#).unwrap();
    desk.run(&format!("{BACKUP} --verify --keep-last 1 --retry-for 2s"))
        .succeeds();
    let left = desk.store.keys();
    assert!(
        !left.iter().any(|it| is_part(it) && old.contains(it)),
        "{left:?}"
    );
}

/// Runs a backup with the credentials of an AWS profile. The store answers the first `refusals` uploads of a part with
/// `fault`, and the profile gets a new token during the last of them.
fn back_up_with_profile(desk: &Desk, flags: &str, fault: StoreFault, refusals: u32) -> Ended {
    let file = desk.world.at("credentials");
    let mut command = desk.command(&format!("{BACKUP} {flags}"));
    command
        .env_remove("AWS_ACCESS_KEY_ID")
        .env_remove("AWS_SECRET_ACCESS_KEY")
        .env("AWS_SHARED_CREDENTIALS_FILE", &file);
    let write = move |token: &str| {
        let text = format!(
            "[default]\naws_access_key_id=key\naws_secret_access_key=secret\naws_session_token={token}\n"
        );
        std::fs::write(&file, text).unwrap();
    };
    write("old");
    let seen = AtomicU32::new(0);
    desk.store.fail(move |_, path| {
        if !is_part(path) {
            return None;
        }
        let number = seen.fetch_add(1, Ordering::SeqCst) + 1;
        if number == refusals {
            write("new");
        }
        (number <= refusals).then_some(fault)
    });
    support::program::start(command).wait()
}

#[test]
fn credentials_that_are_renewed_in_their_file_are_read_again_also_a_little_later() {
    for refusals in [1, 3] {
        let desk = Desk::with(3);
        back_up_with_profile(&desk, "--retry-for 0", EXPIRED, refusals).succeeds();
        let uploads = desk.store.uploads();
        assert!(uploads.iter().any(|it| it["x-amz-security-token"] == "new"));
    }
}

#[test]
#[ignore = "thorough"]
fn credentials_that_are_not_renewed_in_time_keep_their_exit_code_and_hint() {
    let unknown = refusal!(403, "InvalidAccessKeyId", "The key does not exist.");
    for (fault, code, hint) in [
        (EXPIRED, Exit::Exhausted, "renew the credentials"),
        (unknown, Exit::Unauthorised, "check the credentials"),
    ] {
        let ended = back_up_with_profile(&Desk::with(3), "--retry-for 1s", fault, u32::MAX);
        ended.exits(code).assert_has_words(hint);
    }
}

#[test]
fn a_denied_request_does_not_wait_for_new_credentials() {
    back_up_with_profile(&Desk::with(3), "--retry-for 0", DENIED, 3).exits(Exit::Unauthorised);
}

#[test]
#[ignore = "thorough"]
fn a_profile_can_be_made_for_credentials_that_may_not_delete() {
    let desk = Desk::with(3);
    desk.store.fail(|method, _| {
        [Method::DELETE, Method::POST]
            .contains(method)
            .then_some(DENIED)
    });
    let init = "config init -o s3://backups/a";
    assert!(
        desk.run(init)
            .exits(Exit::Unauthorised)
            .stdout
            .contains("--append-only")
    );
    for words in [&format!("{init} --append-only"), "col backup", "status"] {
        desk.run(words).succeeds();
    }
}

#[test]
#[ignore = "thorough"]
fn an_error_within_the_reply_to_a_bulk_delete_is_retried() {
    let desk = Desk::with(3);
    let failed = "<DeleteResult><Error><Key>a/.elysiactl-probe</Key><Code>InternalError</Code>\
        <Message>Try again</Message></Error></DeleteResult>";
    let seen = AtomicU32::new(0);
    desk.store.fail(move |method, _| {
        // The reason is announced from the second failure on.
        let fails = method == Method::POST && seen.fetch_add(1, Ordering::SeqCst) < 2;
        fails.then_some(StoreFault::Answer(200, failed))
    });
    let ended = desk.run(BACKUP).succeeds();
    assert!(ended.stderr.contains("(InternalError)"), "{ended:#?}");
    desk.assert_whole(ended.path().to_str().unwrap());
}

#[test]
#[ignore = "thorough"]
fn a_store_without_bulk_delete_and_checksums_works() {
    let desk = Desk::with(3);
    let is_first = AtomicBool::new(true);
    desk.store.fail(move |method, _| {
        let is_first_put = method == Method::PUT && is_first.swap(false, Ordering::SeqCst);
        (method == Method::POST || is_first_put).then_some(refusal!(501, "NotImplemented", "No"))
    });
    let archive = desk.run(BACKUP).succeeds().path();
    let uploads = desk.store.uploads();
    let has_checksum = |at: &usize| uploads[*at].contains_key("x-amz-checksum-sha256");
    let with_checksum: Vec<usize> = (0..uploads.len()).filter(has_checksum).collect();
    assert_eq!(with_checksum, [0]);
    desk.store.heal();
    desk.assert_whole(archive.to_str().unwrap());
}

#[test]
fn every_upload_has_a_checksum_and_the_chosen_encryption() {
    let mut desk = Desk::with(30);
    for (name, value) in [
        ("AWS_SERVER_SIDE_ENCRYPTION", "aws:kms"),
        ("AWS_SSE_KMS_KEY_ID", "nightly"),
    ] {
        desk.variables.push((name.to_owned(), value.to_owned()));
    }
    desk.run(&format!("{BACKUP} --verify")).succeeds();
    let uploads = desk.store.uploads();
    assert!(uploads.len() > 5);
    for headers in uploads {
        assert!(headers.contains_key("x-amz-checksum-sha256"), "{headers:?}");
        assert_eq!(headers["x-amz-server-side-encryption"], "aws:kms");
        assert_eq!(
            headers["x-amz-server-side-encryption-aws-kms-key-id"],
            "nightly"
        );
    }
    desk.variables[0].1 = "rot13".to_owned();
    desk.run(BACKUP).exits(Exit::Usage);
}

#[test]
#[ignore = "thorough"]
fn an_upload_gets_time_according_to_its_size() {
    let mut desk = Desk::with(1500);
    desk.variables
        .push(("AWS_READ_TIMEOUT".to_owned(), "2s".to_owned()));
    let slow = StoreFault::Late(Duration::from_millis(2500));
    desk.store
        .fail(move |method, path| (method == Method::PUT && is_part(path)).then_some(slow));
    let words = format!("{BACKUP} --compression none --workers 1 --batch-size 2000 --retry-for 1s");
    desk.run(&words).succeeds();
}

#[test]
fn federated_credentials_of_google_are_refused_with_a_way_out() {
    let mut desk = Desk::with(0);
    let file = desk.world.at("federated.json");
    std::fs::write(&file, r#"{"type":"external_account"}"#).unwrap();
    let (_, url) = desk.store.environment()[0].clone();
    desk.variables = vec![
        ("GOOGLE_APPLICATION_CREDENTIALS".to_owned(), file),
        ("GOOGLE_BASE_URL".to_owned(), url),
        ("GOOGLE_ALLOW_HTTP".to_owned(), "true".to_owned()),
    ];
    let backup = "col backup Article -o gs://backups/a";
    let refused = desk.run(backup).exits(Exit::Usage);
    for words in ["federated credentials", "GOOGLE_BEARER_TOKEN"] {
        assert!(refused.stderr.contains(words), "{refused:#?}");
    }
    desk.variables
        .push(("GOOGLE_BEARER_TOKEN".to_owned(), "token".to_owned()));
    desk.run(backup).succeeds();
    let uploads = desk.store.uploads();
    assert!(uploads.iter().all(|it| it.contains_key("content-md5")));
}
