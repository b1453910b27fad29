//! The settings of a month, which the first line of its script gives.

use super::ledger::{DAY, Treatment};

#[derive(Clone, Debug)]
pub struct Setup {
    /// What the profile does with inactive tenants once the program is that of today.
    pub treatment: Treatment,
    pub is_encrypted: bool,
    pub is_differential: bool,
    pub has_roles: bool,
    pub keep_last: u32,
    pub keeps_weeks: bool,
    /// The seconds between two scheduled backups.
    pub period: i64,
    /// True while the last release makes the backups.
    pub is_old: bool,
}

impl Setup {
    /// Reads words such as `every=7 encrypted differential roles keep=3 weekly period=1 old`. Times are in days.
    pub fn parse(line: &str) -> Setup {
        let words = Vec::from_iter(line.split_whitespace());
        let number = |name: &str| {
            words
                .iter()
                .find_map(|it| it.strip_prefix(name)?.parse::<i64>().ok())
        };
        let treatment = match words[0] {
            "activate" => Treatment::Activate,
            "skip" => Treatment::Skip,
            _ => Treatment::Every(number("every=").expect("a treatment comes first") * DAY),
        };
        Setup {
            treatment,
            is_encrypted: words.contains(&"encrypted"),
            is_differential: words.contains(&"differential"),
            has_roles: words.contains(&"roles"),
            keep_last: number("keep=").unwrap_or(7) as u32,
            keeps_weeks: words.contains(&"weekly"),
            period: number("period=").unwrap_or(1) * DAY,
            is_old: words.contains(&"old"),
        }
    }

    /// Before the upgrade, the profile skips inactive tenants.
    pub fn current_treatment(&self) -> Treatment {
        if self.is_old {
            Treatment::Skip
        } else {
            self.treatment
        }
    }
}
