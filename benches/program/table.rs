//! The rows in the order in which they were first measured, each with its median and its share of a ceiling.

use std::fmt;

use crate::measure::{Measured, median};

struct Row {
    name: String,
    /// The row that this one is compared with; empty for none.
    against: String,
    goal: f64,
    rounds: Vec<Measured>,
}

/// All that was measured.
#[derive(Default)]
pub struct Table(Vec<Row>);

impl Table {
    pub fn add(&mut self, name: &str, against: &str, goal: f64, measured: Measured) {
        eprintln!("  {name}: {:.0} objects/s", measured.rate());
        match self.0.iter_mut().find(|row| row.name == name) {
            Some(row) => row.rounds.push(measured),
            None => self.0.push(Row {
                name: name.to_owned(),
                against: against.to_owned(),
                goal,
                rounds: vec![measured],
            }),
        }
    }

    fn rate(&self, name: &str) -> Option<f64> {
        let row = self.0.iter().find(|row| row.name == name)?;
        Some(row.median(Measured::rate))
    }

    /// The median and the range of a row's share of its ceiling within each round. Unlike the ratio of two medians, it does
    /// not compare a fast minute of the machine with a slow one.
    fn paired_share(&self, row: &Row) -> Option<String> {
        let is_its = |it: &&Row| it.name == row.against && it.rounds.len() == row.rounds.len();
        let pairs = row.rounds.iter().zip(&self.0.iter().find(is_its)?.rounds);
        let shares = pairs.map(|(own, ceiling)| own.rate() / ceiling.rate());
        let (least, most) = range(shares.clone());
        Some(format!("{:.2} ({least:.2} to {most:.2})", median(shares)))
    }
}

fn range(values: impl Iterator<Item = f64>) -> (f64, f64) {
    values.fold((f64::INFINITY, 0.0), |(least, most), value| {
        (least.min(value), most.max(value))
    })
}

impl Row {
    fn median(&self, of: impl Fn(&Measured) -> f64) -> f64 {
        median(self.rounds.iter().map(of))
    }
}

impl fmt::Display for Table {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(
            f,
            "| | objects/s | range | seconds | of its ceiling | within a round | goal | client CPU s per 100 K | peak MB | MB on disk |"
        )?;
        writeln!(f, "|---|---|---|---|---|---|---|---|---|---|")?;
        for row in &self.0 {
            let share = self
                .rate(&row.against)
                .map(|ceiling| row.median(Measured::rate) / ceiling);
            let share = share.map_or("–".to_owned(), |share| format!("{share:.2}"));
            let paired = self.paired_share(row).unwrap_or_else(|| "–".to_owned());
            let (slowest, fastest) = range(row.rounds.iter().map(Measured::rate));
            let goal = if row.goal > 0.0 {
                format!("{:.2}", row.goal)
            } else {
                "–".to_owned()
            };
            writeln!(
                f,
                "| {} | {:.0} | {slowest:.0} to {fastest:.0} | {:.2} | {share} | {paired} | {goal} | {:.2} | {:.0} | {:.1} |",
                row.name,
                row.median(Measured::rate),
                row.median(|measured| measured.seconds),
                row.median(Measured::cpu_per_100k),
                row.median(|measured| measured.peak_mb),
                row.median(|measured| measured.disk_mb),
            )?;
        }
        Ok(())
    }
}
