//! Runs the program of `--program`: its jobs, and its sandbox.

use std::io::{BufRead, BufReader};
use std::path::Path;
use std::process::{Child, Command, Stdio};

use crate::measure::{self, Measured};
use crate::{Failure, Run, Server};

/// A sandbox in a process of its own, which ends when this is dropped.
pub struct SandboxProcess {
    pub server: Server,
    _process: Process,
}

struct Process(Child);

impl Drop for Process {
    fn drop(&mut self) {
        if let Err(error) = self.0.kill().and_then(|()| self.0.wait()) {
            eprintln!("cannot end the sandbox: {error}");
        }
    }
}

impl Run {
    /// A sandbox with `--many` small objects in `Article`.
    pub fn large_sandbox(&self) -> Result<SandboxProcess, Failure> {
        let child = Command::new(&self.args.program)
            .args(["sandbox", "--json", "--port", "0", "--dims", "4"])
            .args(["--objects", &self.args.many.to_string()])
            .stdout(Stdio::piped())
            .spawn()?;
        let mut process = Process(child);
        let mut line = String::new();
        BufReader::new(process.0.stdout.as_mut().ok_or("no output")?).read_line(&mut line)?;
        let ready: serde_json::Value = serde_json::from_str(&line)?;
        let address = |name: &str| ready[name].as_str().map(str::to_owned).ok_or("no address");
        Ok(SandboxProcess {
            server: Server {
                url: address("url")?,
                grpc: address("grpc_url")?,
            },
            _process: process,
        })
    }

    /// Runs a job in a new folder.
    pub fn run_program(&self, server: &Server, words: &str) -> Result<Measured, Failure> {
        self.run_program_in(tempfile::tempdir_in(&self.folder)?.path(), server, words)
    }

    /// Runs a job with `folder` as its working directory. Its state stays there.
    pub fn run_program_in(
        &self,
        folder: &Path,
        server: &Server,
        words: &str,
    ) -> Result<Measured, Failure> {
        let command = self.command_in(folder, server, words)?;
        let metrics = tempfile::tempdir_in(&self.folder)?;
        measure::program(command, &metrics.path().join("metrics.prom"))
    }

    /// A quiet command of the program, with `folder` as its working directory.
    pub fn command_in(
        &self,
        folder: &Path,
        server: &Server,
        words: &str,
    ) -> Result<Command, Failure> {
        let mut command = Command::new(self.args.program.canonicalize()?);
        command
            .args(words.split_whitespace())
            .args(["--url", &server.url, "--grpc-url", &server.grpc])
            .args(["--quiet", "--state-dir", "state"])
            .current_dir(folder)
            .stdout(Stdio::null());
        Ok(command)
    }
}
