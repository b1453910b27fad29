//! Python with the libraries of `requirements.txt`, installed once into a folder below `target/`.

use std::ffi::OsStr;
use std::fs::{File, create_dir_all, remove_dir_all};
use std::path::{Path, PathBuf};
use std::process::Command;

const REQUIREMENTS: &str = include_str!("../requirements.txt");

/// Runs Python with these arguments: what it printed, or its error. `target` is `CARGO_TARGET_TMPDIR`.
pub fn with_arguments(target: &str, arguments: &[&OsStr]) -> Result<String, String> {
    run(Command::new(python(target)).args(arguments))
}

fn run(command: &mut Command) -> Result<String, String> {
    let output = command.output().map_err(|error| error.to_string())?;
    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
    if output.status.success() {
        Ok(text(&output.stdout))
    } else {
        Err(text(&output.stderr))
    }
}

/// The interpreter. Tests that run at the same time wait for the one that installs.
fn python(target: &str) -> PathBuf {
    let folder = Path::new(target).join("python");
    create_dir_all(&folder).unwrap();
    let lock = File::create(folder.join("lock")).unwrap();
    lock.lock().unwrap();
    let environment = folder.join("environment");
    let installed = folder.join("installed.txt");
    let python = environment.join("bin/python");
    // The environment links to an interpreter, which may be gone or belong to another user.
    if python.exists()
        && std::fs::read_to_string(&installed).is_ok_and(|found| found == REQUIREMENTS)
    {
        return python;
    }
    let _ = remove_dir_all(&environment);
    install(&environment, &python).unwrap_or_else(|why| {
        panic!("these tests need python3 with `venv`, and the Python package index: {why}")
    });
    std::fs::write(installed, REQUIREMENTS).unwrap();
    python
}

fn install(environment: &Path, python: &Path) -> Result<(), String> {
    let requirements = Path::new(env!("CARGO_MANIFEST_DIR")).join("requirements.txt");
    run(Command::new("python3")
        .args(["-m", "venv"])
        .arg(environment))?;
    let pip = [
        "-m",
        "pip",
        "install",
        "--quiet",
        "--disable-pip-version-check",
        "--only-binary=:all:",
        "-r",
    ];
    run(Command::new(python).args(pip).arg(requirements)).map(drop)
}
