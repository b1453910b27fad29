//! Backups by number of workers, with a selection, and with clustered ids.

use crate::Run;
use crate::table::Table;

impl Run {
    pub fn read(&self, table: &mut Table) {
        let rows: [(&str, &[&str], &str, f64); 8] = [
            (
                "D1 discard, 4 lanes",
                &["discard", "BenchD1", "4", "1000"],
                "",
                0.0,
            ),
            (
                "D1 backup jsonl zstd",
                &["backup", "BenchD1", "jsonl/zstd", "-", "journal"],
                "D1 discard, 4 lanes",
                0.62,
            ),
            (
                "D1 backup jsonl zstd, no journal",
                &["backup", "BenchD1", "jsonl/zstd", "-", "none"],
                "D1 backup jsonl zstd",
                0.0,
            ),
            (
                "D1 backup json plain",
                &["backup", "BenchD1", "json/none", "-", "journal"],
                "D1 discard, 4 lanes",
                0.42,
            ),
            (
                "D1 discard, 1 lane",
                &["discard", "BenchD1", "1", "1000"],
                "",
                0.0,
            ),
            (
                "D1 backup jsonl zstd, 1 worker",
                &["backup", "BenchD1", "jsonl/zstd", "1", "journal"],
                "D1 discard, 1 lane",
                0.88,
            ),
            (
                "D2 discard, 4 lanes",
                &["discard", "BenchD2", "4", "500"],
                "",
                0.0,
            ),
            (
                "D2 backup jsonl zstd",
                &["backup", "BenchD2", "jsonl/zstd", "-", "journal"],
                "D2 discard, 4 lanes",
                0.55,
            ),
        ];
        for (name, words, ceiling, goal) in rows {
            table.add(name, ceiling, goal, self.server.measure(words));
        }
        // `views` is a random 32-bit number.
        let words = [
            "select",
            "BenchD1",
            "views < 42949673",
            &self.args.d1.to_string(),
        ];
        table.add(
            "D1 backup --where, 1 % selected",
            "D1 backup jsonl zstd",
            0.0,
            self.server.measure(&words),
        );
    }

    pub fn clustered_ids(&self, table: &mut Table) {
        for (name, collection) in [
            ("random ids, backup jsonl zstd", "BenchD1"),
            ("sequential ids, backup jsonl zstd", "BenchSeq"),
            ("UUIDv7 of one second, backup jsonl zstd", "BenchSecond"),
        ] {
            let measured =
                self.server
                    .measure(&["backup", collection, "jsonl/zstd", "-", "journal"]);
            let against = if collection == "BenchD1" {
                ""
            } else {
                "random ids, backup jsonl zstd"
            };
            table.add(
                name,
                against,
                if against.is_empty() { 0.0 } else { 0.85 },
                measured,
            );
        }
    }
}
