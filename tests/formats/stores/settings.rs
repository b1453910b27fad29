//! Settings of the AWS tools, from their files.

use std::process::Command;

use support::program::{Exit, start};

use crate::stores::desk::Desk;

/// A command that sees no variable of the store but these.
fn command(desk: &Desk, words: &str, variables: &[(&str, &str)]) -> Command {
    let mut command = desk.world.command(words);
    command.envs(variables.iter().copied());
    command
}

#[test]
fn a_profile_has_credentials_and_endpoint() {
    let desk = Desk::with(3);
    let folder = desk.world.path().join(".aws");
    std::fs::create_dir(&folder).unwrap();
    let (_, url) = &desk.store.environment()[0];
    let config =
        format!("[profile backup]\nendpoint_url = {url}\n[profile people]\nsso_session = x\n");
    std::fs::write(folder.join("config"), config).unwrap();
    let credentials = "[backup]\naws_access_key_id = key\naws_secret_access_key = secret\n";
    std::fs::write(folder.join("credentials"), credentials).unwrap();

    let words = "col backup Article -o s3://backups";
    let with = |profile: &str| start(command(&desk, words, &[("AWS_PROFILE", profile)])).wait();
    let archive = with("backup").succeeds().path();
    assert!(archive.starts_with("s3://backups"));
    for (profile, why) in [
        ("people", "gets its credentials by `sso_session`"),
        ("other", "there is no AWS profile `other`"),
    ] {
        let ended = with(profile).exits(Exit::Usage);
        assert!(ended.stderr.contains(why), "{ended:#?}");
    }
}
