//! What replicas and versions cost. These rows run the program itself, because the library has no `--consistency`.

use crate::data::DataSet;
use crate::table::Table;
use crate::{Failure, Run, set};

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
        let sandbox = self.large_sandbox()?;
        let words = "col copy Article Moved --block-writes --block-writes-at-most 1h";
        let measured = self.run_program(&sandbox.server, words)?;
        table.add("copy with catch-up, sandbox", "", 0.0, measured);
        Ok(())
    }
}
