//! The server's own restore and `col restore --replace` of one object in a hundred, against a restore into HNSW
//! and against `col diff`, which reads both sides once.

use elysiactl::testing::weaviate::GrpcMethod;

use crate::data::{DataSet, Ids};
use crate::table::Table;
use crate::{Failure, JSON_LINES, Run, ceiling, measure, set};

pub const COLLECTION: &str = "BenchReplace";
const RESTORE: &str = "col restore --verify of D1 into HNSW";
const DIFF: &str = "col diff with the archive";

impl Run {
    /// The index is built only once, by the restore. Each round spoils its result again.
    pub async fn restore_and_replace(&self, table: &mut Table) -> Result<(), Failure> {
        let data = DataSet {
            is_clustered: true,
            ..set(COLLECTION, self.args.d1, 384)
        };
        let folder = tempfile::tempdir_in(&self.folder)?;
        self.load(&data).await?;
        let unindexed = self.archive(COLLECTION, JSON_LINES).await?;
        self.server.drop_collection(COLLECTION).await?;
        std::fs::write(
            folder.path().join("index.json"),
            r#"{"vectorIndexConfig": {"skip": false}}"#,
        )?;
        let mut restore = self.command_in(
            folder.path(),
            &self.server,
            "col restore --verify --schema-patch index.json",
        )?;
        restore.arg(unindexed);
        table.add(RESTORE, "", 0.0, measure::watched(restore, data.objects)?);
        let archive = self.archive(COLLECTION, JSON_LINES).await?;
        for round in 1..=self.args.rounds as u64 {
            let measured = |words: &str| {
                let mut command = self.command_in(folder.path(), &self.server, words)?;
                command.arg(&archive);
                measure::watched(command, data.objects)
            };
            table.add(DIFF, "", 0.0, measured(&format!("col diff {COLLECTION}"))?);
            self.spoil(&data, 2 * round - 1).await?;
            let replaced = measured("col restore --replace --force")?;
            table.add("col restore --replace, 1 % changed", DIFF, 0.0, replaced);
            self.spoil(&data, 2 * round).await?;
            let mut own_seconds = None;
            if let Some(backup) = self.server.make_own_backup(COLLECTION).await? {
                let own = self
                    .server
                    .restore_own_backup(&backup, COLLECTION, data.objects)
                    .await?;
                own_seconds = Some(own.seconds);
                table.add("the restore of the server's own backup", RESTORE, 0.0, own);
            }
            let replaced = measured("col restore --replace --force --verify")?;
            let both = own_seconds.map(|own| measure::Measured {
                seconds: own + replaced.seconds,
                ..replaced
            });
            table.add(
                "col restore --replace --verify, 1 % changed",
                RESTORE,
                0.0,
                replaced,
            );
            if let Some(both) = both {
                // The table compares rates: a tenth of the time is ten times the rate.
                table.add("both, one after the other", RESTORE, 10.0, both);
            }
        }
        self.server.drop_collection(COLLECTION).await
    }

    /// Imports one bad object for each hundred. Half of them overwrite objects, and half have new ids.
    async fn spoil(&self, data: &DataSet, revision: u64) -> Result<(), Failure> {
        for ids in [Ids::Random, Ids::OneSecond] {
            let bad = DataSet {
                objects: data.objects / 200,
                ids,
                revision,
                ..data.clone()
            };
            let client = self.server.client().await?;
            ceiling::send(client, GrpcMethod::BatchObjects, bad.batches(1_000), 1).await?;
        }
        Ok(())
    }
}
