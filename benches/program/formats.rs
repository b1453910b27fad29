//! Each layout of an archive by each compression: rate, CPU, memory and bytes on disk.

use crate::data::DataSet;
use elysiactl::api::{Codec, Format};

use crate::table::Table;
use crate::{Failure, Run, Server, set};

const FORMATS: [Format; 3] = [Format::Json, Format::Jsonl, Format::Parquet];

impl Run {
    /// Backups of both sets of data, each beside a client that discards them.
    pub fn save_by_format(&self, table: &mut Table) {
        for (name, collection, limit) in [("D1", "BenchD1", "1000"), ("D2", "BenchD2", "500")] {
            let ceiling = format!("{name} discard");
            let words = ["discard", collection, "4", limit];
            for format in FORMATS {
                table.add(&ceiling, "", 0.0, self.server.measure(&words));

                for codec in Codec::ALL {
                    let format = format!("{}/{}", format.name(), codec.name());
                    let words = ["backup", collection, &format, "-", "journal"];
                    let measured = self.server.measure(&words);
                    table.add(&format!("{name} {format}"), &ceiling, 0.0, measured);
                }
            }
        }
    }

    /// Restores of the first set from both folder formats, and its copy.
    pub async fn restore_by_format(&self, table: &mut Table, round: usize) -> Result<(), Failure> {
        let restores =
            [Format::Jsonl, Format::Parquet].map(|format| Write::Restore(format, Codec::Zstd));
        let writes = [&restores[..], &[Write::Copy]].concat();
        self.write_in_turns(
            table,
            &self.server,
            &set("BenchD1", self.args.d1, 384),
            writes,
            round,
        )
        .await
    }

    /// Only the copy, its ceiling and a copy that converts a property, at another server if there is one.
    pub async fn copy_in_turns(&self, table: &mut Table, round: usize) -> Result<(), Failure> {
        let other = self
            .args
            .target_url
            .clone()
            .zip(self.args.target_grpc.clone());
        let target = other.map_or_else(|| self.server.clone(), |(url, grpc)| Server { url, grpc });
        let source = set("BenchD1", self.args.d1, 384);
        let writes = vec![Write::Copy, Write::ConvertingCopy];
        self.write_in_turns(table, &target, &source, writes, round)
            .await?;
        target.drop_collection("BenchCopy").await
    }

    /// Restores of both sets from every format and compression.
    pub async fn restore_by_codec(&self, table: &mut Table, round: usize) -> Result<(), Failure> {
        for source in [
            set("BenchD1", self.args.d1, 384),
            set("BenchD2", self.args.d2, 1536),
        ] {
            let writes =
                FORMATS.map(|format| Codec::ALL.map(|codec| Write::Restore(format, codec)));
            self.write_in_turns(table, &self.server, &source, writes.concat(), round)
                .await?;
        }
        Ok(())
    }

    /// Measures these writes and their ceiling. Each meets a server that holds the same data, and the order changes with
    /// the round: a server is slower while it still sorts what was written before.
    async fn write_in_turns(
        &self,
        table: &mut Table,
        target: &Server,
        source: &DataSet,
        mut writes: Vec<Write>,
        round: usize,
    ) -> Result<(), Failure> {
        let place = if target.url == self.server.url {
            ""
        } else {
            " at another server:"
        };
        let name = source.collection.trim_start_matches("Bench").to_owned() + place;
        let ceiling = format!("{name} load, index skipped, encoded before");
        writes.insert(0, Write::Load);
        let turn = (round - 1) % writes.len();
        writes.rotate_left(turn);
        for write in writes {
            target.drop_collection("BenchCopy").await?;
            // The server frees the files and the memory of a collection after its reply.
            tokio::time::sleep(std::time::Duration::from_secs(self.settle.min(3))).await;
            match write {
                Write::Load => {
                    target
                        .create(&set("BenchCopy", source.objects, source.dimensions))
                        .await?;
                    let words = [
                        "load",
                        "BenchCopy",
                        &source.objects.to_string(),
                        &source.dimensions.to_string(),
                    ];
                    table.add(&ceiling, "", 0.0, target.measure(&words));
                }
                Write::Restore(format, codec) => {
                    let archive = self.archive(&source.collection, (format, codec)).await?;
                    let words = ["restore", "BenchCopy", archive.to_str().unwrap_or_default()];
                    let row = format!("{name} restore {}/{}", format.name(), codec.name());
                    table.add(&row, &ceiling, 0.92, target.measure(&words));
                    archive.parent().map(std::fs::remove_dir_all).transpose()?;
                }
                Write::Copy => {
                    let measured = target.measure(&[
                        "copy",
                        "BenchCopy",
                        &source.collection,
                        &self.server.url,
                        &self.server.grpc,
                    ]);
                    table.add(&format!("{name} copy"), &ceiling, 0.95, measured);
                }
                Write::ConvertingCopy => {
                    let patch = r#"{"properties":{"views":{"name":"seen","dataType":["text"]}}}"#;
                    let Server { url, grpc } = &self.server;
                    let measured = target.measure(&[
                        "copy",
                        "BenchCopy",
                        &source.collection,
                        url,
                        grpc,
                        patch,
                    ]);
                    let row = format!("{name} copy that converts a property");
                    table.add(&row, &format!("{name} copy"), 0.8, measured);
                }
            }
        }
        Ok(())
    }
}

/// A way to fill a collection.
#[derive(Clone, Copy)]
enum Write {
    /// By a client that sends what was encoded before.
    Load,
    Restore(Format, Codec),
    Copy,
    /// A copy in which a number gets a new name and becomes text.
    ConvertingCopy,
}
