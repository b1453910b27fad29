//! What replicas and versions cost. These rows run the program itself, because the library has no `--consistency`.

use std::io::{BufRead, BufReader};
use std::path::Path;
use std::process::{Command, Stdio};

use crate::data::DataSet;
use crate::measure::{self, Measured};
use crate::table::Table;
use crate::{Failure, Run, Server, set};

/// The collection with three replicas.
pub fn replicated(objects: u64) -> DataSet {
    DataSet {
        replicas: 3,
        ..set("BenchReplicas", objects, 384)
    }
}

impl Run {
    /// Backups with and without the comparison of replicas. The order changes with the round.
    pub fn save_replicas(&self, table: &mut Table, round: usize) -> Result<(), Failure> {
        for (factor, collection, goal) in [(1, "BenchD1", 1.0), (3, "BenchReplicas", 0.5)] {
            let row = |level| format!("factor {factor}, --consistency {level}");
            let mut levels = ["one", "quorum"];
            levels.rotate_left(round % 2);
            for level in levels {
                let words = format!("col backup {collection} --format jsonl --consistency {level}");
                let measured = self.run_program(&self.server, &words)?;
                match level {
                    "one" => table.add(&row(level), "", 0.0, measured),
                    _ => table.add(&row(level), &row("one"), goal, measured),
                }
            }
        }
        Ok(())
    }

    /// A move of many small objects in the program's own sandbox. What matters is the peak of its memory.
    pub fn catch_up(&self, table: &mut Table) -> Result<(), Failure> {
        let mut sandbox = Command::new(&self.args.program)
            .args(["sandbox", "--json", "--port", "0", "--dims", "4"])
            .args(["--objects", &self.args.many.to_string()])
            .stdout(Stdio::piped())
            .spawn()?;
        let mut output = BufReader::new(sandbox.stdout.take().ok_or("no output")?);
        let measured = server_in(&mut output).and_then(|server| {
            let words = "col copy Article Moved --block-writes --block-writes-at-most 1h";
            self.run_program(&server, words)
        });
        sandbox.kill()?;
        sandbox.wait()?;
        table.add("copy with catch-up, sandbox", "", 0.0, measured?);
        Ok(())
    }

    /// Runs the program in a new folder.
    fn run_program(&self, server: &Server, words: &str) -> Result<Measured, Failure> {
        let folder = tempfile::tempdir_in(&self.folder)?;
        let mut command = Command::new(Path::new(&self.args.program).canonicalize()?);
        command
            .args(words.split(' '))
            .args(["--url", &server.url, "--grpc-url", &server.grpc])
            .args(["--quiet", "--state-dir", "state"])
            .current_dir(folder.path())
            .stdout(Stdio::null());
        measure::program(command, &folder.path().join("metrics.prom"))
    }
}

/// The addresses that a sandbox prints when it is ready.
fn server_in(output: &mut impl BufRead) -> Result<Server, Failure> {
    let mut line = String::new();
    output.read_line(&mut line)?;
    let ready: serde_json::Value = serde_json::from_str(&line)?;
    let address = |name: &str| ready[name].as_str().map(str::to_owned).ok_or("no address");
    Ok(Server {
        url: address("url")?,
        grpc: address("grpc_url")?,
    })
}
