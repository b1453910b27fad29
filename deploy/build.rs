//! Tells the program what it is built from, for `--version`. Without git, the commit is unknown.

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
