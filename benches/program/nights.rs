//! What differentials and encryption cost. These rows run the program itself, because the library has neither.

use std::path::Path;
use std::process::Command;

use elysiactl::testing::weaviate::GrpcMethod;

use crate::data::DataSet;
use crate::measure::{self, Measured};
use crate::table::Table;
use crate::{Failure, Run, Server, ceiling, set};

const LISTING: &str = "list ids and times, bare loop";
const PLAIN: &str = "backup jsonl, by the program";

/// Writes other contents for one object in a hundred. Those that do not exist are added.
async fn change_some(server: &Server, all: DataSet) -> Result<(), Failure> {
    let changed = DataSet {
        objects: all.objects / 100,
        revision: 1,
        ..all
    };
    let client = server.client().await?;
    let batches = changed.batches(1_000);
    Ok(ceiling::send(client, GrpcMethod::BatchObjects, batches, 1).await?)
}

impl Run {
    /// Writes a base, and changes the collection.
    pub async fn begin_nights(&self, table: &mut Table) -> Result<(), Failure> {
        let base = self.save_into(&self.folder, &self.server, "BenchD1 --differential")?;
        table.add("base", PLAIN, 0.0, base);
        change_some(&self.server, set("BenchD1", self.args.d1, 384)).await
    }

    /// A differential against a bare listing, and an encrypted backup against a plain one. The order changes with the round.
    pub fn nights(&self, table: &mut Table, round: usize) -> Result<(), Failure> {
        let folder = tempfile::tempdir_in(&self.folder)?;
        let recipient = self.new_key(&folder.path().join("key"))?;
        let full = |flags: &str| {
            let words = format!("BenchD1 --format jsonl {flags}");
            let output = tempfile::tempdir_in(folder.path())?;
            self.save_into(output.path(), &self.server, &words)
        };
        let mut order = [0, 1, 2, 3];
        order.rotate_left(round % 4);
        for row in order {
            match row {
                0 => table.add(LISTING, "", 0.0, self.server.measure(&["list", "BenchD1"])),
                1 => {
                    let measured =
                        self.differential(&self.folder, &self.server, "BenchD1", self.args.d1)?;
                    table.add("differential, 1 % changed", LISTING, 0.85, measured);
                }
                2 => table.add(PLAIN, "", 0.0, full("")?),
                _ => {
                    let measured = full(&format!("--encrypt-to {recipient}"))?;
                    table.add("backup jsonl, encrypted", PLAIN, 0.0, measured);
                }
            }
        }
        Ok(())
    }

    /// A base and a differential of many small objects. What matters is the peak of their memory.
    pub async fn long_night(&self, table: &mut Table) -> Result<(), Failure> {
        let sandbox = self.large_sandbox()?;
        let folder = tempfile::tempdir_in(&self.folder)?;
        let server = &sandbox.server;
        let objects = self.args.many;
        let base = self.save_into(folder.path(), server, "Article --differential")?;
        table.add("base, sandbox", "", 0.0, base);
        change_some(server, set("Article", objects, 4)).await?;
        let measured = self.differential(folder.path(), server, "Article", objects)?;
        table.add("differential, 1 % new, sandbox", "", 0.0, measured);
        Ok(())
    }

    /// A differential after [`change_some`]. Its rate counts all `objects` of the collection.
    fn differential(
        &self,
        folder: &Path,
        server: &Server,
        collection: &str,
        objects: u64,
    ) -> Result<Measured, Failure> {
        let measured = self.save_into(folder, server, &format!("{collection} --differential"))?;
        if measured.objects != objects / 100 {
            let stored = measured.objects;
            return Err(format!("the differential has {stored} of {objects} objects").into());
        }
        Ok(Measured {
            objects,
            ..measured
        })
    }

    /// A backup into `folder/archives`. Its size is what that destination has gained.
    fn save_into(&self, folder: &Path, server: &Server, words: &str) -> Result<Measured, Failure> {
        let archives = folder.join("archives");
        let before = measure::size(&archives);
        let words = format!("col backup {words} --output archives");
        let measured = self.run_program_in(folder, server, &words)?;
        let disk_mb = (measure::size(&archives) - before) as f64 / 1e6;
        Ok(Measured {
            disk_mb,
            ..measured
        })
    }

    /// Writes a private key, and returns its recipient.
    fn new_key(&self, path: &Path) -> Result<String, Failure> {
        let mut command = Command::new(&self.args.program);
        let output = command.args(["key", "new"]).arg(path).output()?;
        Ok(String::from_utf8(output.stdout)?)
    }
}
