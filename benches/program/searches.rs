//! What it costs that searches find every object: the whole program's restore into HNSW, and `col check` of the result.
//!
//! The server must run without `ASYNC_INDEXING`, or the ceiling would end before its index is built.

use std::path::Path;

use crate::data::DataSet;
use crate::table::Table;
use crate::{Failure, JSON_LINES, Run, measure, set};

pub const COLLECTION: &str = "BenchSearches";

const CEILING: &str = "load into HNSW, encoded before";
const RESTORE: &str = "col restore into HNSW";

impl Run {
    /// A tenth of the objects of D1. The ceiling and the restore take turns in going first.
    pub async fn restore_and_check(&self, table: &mut Table) -> Result<(), Failure> {
        let data = DataSet {
            has_index: true,
            is_clustered: true,
            ..set(COLLECTION, (self.args.d1 / 10).max(1), 384)
        };
        self.load(&data).await?;
        let archive = self.archive(COLLECTION, JSON_LINES).await?;
        for round in 0..self.args.rounds {
            eprintln!("searches, round {} of {}", round + 1, self.args.rounds);
            let mut turns = [CEILING, RESTORE];
            turns.rotate_left(round % 2);
            for turn in turns {
                if turn == CEILING {
                    self.server.create(&data).await?;
                    let objects = data.objects.to_string();
                    let loaded =
                        self.server
                            .measure(&["load-clusters", COLLECTION, &objects, "384"]);
                    table.add(CEILING, "", 0.0, loaded);
                } else {
                    self.server.drop_collection(COLLECTION).await?;
                    self.restore_and_check_once(table, &archive, data.objects)?;
                }
            }
        }
        self.server.drop_collection(COLLECTION).await
    }

    fn restore_and_check_once(
        &self,
        table: &mut Table,
        archive: &Path,
        objects: u64,
    ) -> Result<(), Failure> {
        let folder = tempfile::tempdir_in(&self.folder)?;
        let mut restore = self.command_in(folder.path(), &self.server, "col restore")?;
        restore.arg(archive);
        table.add(RESTORE, CEILING, 0.95, measure::watched(restore, objects)?);
        let mut check = self.command_in(folder.path(), &self.server, "col check")?;
        check.arg(COLLECTION);
        // The table compares rates: a fifth of the time is five times the rate.
        let checked = measure::watched(check, objects)?;
        table.add("col check, against that restore", RESTORE, 5.0, checked);
        Ok(())
    }
}
