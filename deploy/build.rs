//! Tells the program what it is built from, for `--version`. Without git, the commit is unknown.
//!
//! Sets `cfg(without_shared)` if the recordings in `../shared` are missing, so that their tests are reported as ignored.
//! Continuous integration must have them: there these tests run, and fail without them.

use std::path::Path;
use std::process::Command;

fn main() {
    println!("cargo:rerun-if-changed=deploy/build.rs");
    println!("cargo:rerun-if-env-changed=ELYSIACTL_COMMIT");
    let given = std::env::var("ELYSIACTL_COMMIT")
        .ok()
        .filter(|commit| !commit.is_empty());
    let commit = match std::env::var("PROFILE").as_deref() {
        Ok("release") => given
            .or_else(commit)
            .unwrap_or_else(|| "unknown".to_owned()),
        // A new commit would otherwise compile everything again.
        _ => "unknown (debug build)".to_owned(),
    };
    let target = std::env::var("TARGET").unwrap_or_default();
    println!("cargo:rustc-env=BUILD_COMMIT={commit}");
    println!("cargo:rustc-env=BUILD_TARGET={target}");

    // Cargo would build everything on each run if it watched a missing path, so `../shared` is not watched.
    println!("cargo:rustc-check-cfg=cfg(without_shared)");
    println!("cargo:rerun-if-env-changed=CI");
    if !Path::new("../shared").exists() && std::env::var_os("CI").is_none() {
        println!("cargo:rustc-cfg=without_shared");
    }
}

/// The output of git, if it succeeds.
fn git(words: &[&str]) -> Option<String> {
    let output = Command::new("git").args(words).output().ok()?;
    let text = String::from_utf8(output.stdout).ok()?;
    output.status.success().then(|| text.trim().to_owned())
}

fn commit() -> Option<String> {
    // The sources may be a copy without git inside of another repository.
    git(&["ls-files", "--error-unmatch", "deploy/build.rs"])?;
    for path in [
        "src",
        "Cargo.toml",
        "Cargo.lock",
        &git(&["rev-parse", "--git-path", "logs/HEAD"])?,
    ] {
        println!("cargo:rerun-if-changed={path}");
    }
    let commit = git(&["rev-parse", "--short=12", "HEAD"])?;
    let is_changed = git(&[
        "diff",
        "--quiet",
        "HEAD",
        "--",
        "src",
        "Cargo.toml",
        "Cargo.lock",
    ])
    .is_none();
    Some(if is_changed {
        format!("{commit}, changed")
    } else {
        commit
    })
}
