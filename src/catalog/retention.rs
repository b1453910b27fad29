//! The retention rule: decides which archives of a group a prune keeps, and for which reasons.
//!
//! The rule knows neither files nor the current time. Days, weeks, months and years are those of UTC, and `within`
//! counts back from the newest archive, so that a group without new archives loses none. The semantics are those of
//! restic's `forget`. `inventory` keeps further archives that a restore needs, and deletes the rest.

use std::time::Duration;

use jiff::Timestamp;
use jiff::tz::TimeZone;

/// A retention policy, which says which archives of a group to keep. An archive is kept if any part of the policy keeps
/// it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Policy {
    /// How many of the newest archives are kept.
    pub last: u32,
    /// For how many days the last archive of the day is kept. Only the most recent days that have an archive count.
    pub daily: u32,
    /// For how many ISO weeks the last archive of the week is kept. Only the most recent weeks that have an archive
    /// count.
    pub weekly: u32,
    /// For how many months the last archive of the month is kept. Only the most recent months that have an archive
    /// count.
    pub monthly: u32,
    /// For how many years the last archive of the year is kept. Only the most recent years that have an archive count.
    pub yearly: u32,
    /// Keeps all archives that are at most this much older than the newest archive of their group. Zero turns the rule
    /// off.
    pub within: Duration,
    /// Keeps all archives that have one of these tags.
    pub tags: Vec<String>,
}

/// The facts about one archive from which a retention policy decides whether to keep it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Candidate {
    /// The time at which the archive's backup started.
    pub started: Timestamp,
    /// The tags of the archive, which the policy compares with the tags to keep.
    pub tags: Vec<String>,
    /// False if the archive lacks objects. Such an archive never displaces a complete one.
    pub is_complete: bool,
    /// True if the last verification of the archive was successful.
    pub is_verified: bool,
}

/// A reason for which the retention policy keeps an archive.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Reason {
    /// The archive is among the newest ones, of which the policy keeps a fixed number.
    Last,
    /// The daily rule keeps the archive: it is the last one of its day, or the oldest one while the rule has days to
    /// spare.
    Daily,
    /// The weekly rule keeps the archive: it is the last one of its week, or the oldest one while the rule has weeks to
    /// spare.
    Weekly,
    /// The monthly rule keeps the archive: it is the last one of its month, or the oldest one while the rule has months
    /// to spare.
    Monthly,
    /// The yearly rule keeps the archive: it is the last one of its year, or the oldest one while the rule has years to
    /// spare.
    Yearly,
    /// The archive is older than the newest one by no more than the policy's `within`.
    Within,
    /// The archive has one of the tags that the policy keeps.
    Tag,
    /// The archive is the newest complete one of its group, or an incomplete one that is newer still. Both are always
    /// kept.
    Newest,
    /// The archive is the newest verified one of its group, which is always kept.
    Verified,
}

impl Reason {
    /// The short name by which the output shows this reason for keeping an archive, such as `daily`.
    pub fn name(self) -> &'static str {
        match self {
            Reason::Last => "last",
            Reason::Daily => "daily",
            Reason::Weekly => "weekly",
            Reason::Monthly => "monthly",
            Reason::Yearly => "yearly",
            Reason::Within => "within",
            Reason::Tag => "tag",
            Reason::Newest => "newest",
            Reason::Verified => "last verified",
        }
    }
}

impl Policy {
    /// The reasons for which the policy keeps each archive of `group`, in the same order. An archive without a reason
    /// is to be deleted.
    ///
    /// An incomplete archive never displaces a complete one: it is kept as long as the rule would keep it if it were
    /// complete, and the others are judged without it.
    pub fn reasons(&self, group: &[Candidate]) -> Vec<Vec<Reason>> {
        let complete = (0..group.len()).filter(|at| group[*at].is_complete);
        let complete: Vec<usize> = complete.collect();
        let mut reasons = vec![Vec::new(); group.len()];
        for (at, why) in self.keep_reasons_among(group, complete.clone()) {
            reasons[at] = why;
        }
        for at in (0..group.len()).filter(|at| !group[*at].is_complete) {
            let with_it = complete.iter().copied().chain([at]).collect();
            let judged = self.keep_reasons_among(group, with_it).into_iter();
            reasons[at] = judged
                .filter(|(it, _)| *it == at)
                .flat_map(|(_, why)| why)
                .collect();
        }
        reasons
    }

    /// Applies the policy to only those archives of `group` whose indexes are in `places`. Returns these indexes,
    /// newest archive first, each with the reasons to keep that archive.
    fn keep_reasons_among(
        &self,
        group: &[Candidate],
        mut places: Vec<usize>,
    ) -> Vec<(usize, Vec<Reason>)> {
        places.sort_by_key(|at| std::cmp::Reverse((group[*at].started, *at)));
        let mut periods = [
            CalendarRetentionRule::new(Reason::Daily, self.daily),
            CalendarRetentionRule::new(Reason::Weekly, self.weekly),
            CalendarRetentionRule::new(Reason::Monthly, self.monthly),
            CalendarRetentionRule::new(Reason::Yearly, self.yearly),
        ];
        let newest = places.first().map(|at| group[*at].started);
        let verified = places.iter().find(|at| group[**at].is_verified).copied();
        let count = places.len();
        let mut judged = Vec::new();
        for (nth, at) in places.into_iter().enumerate() {
            let candidate = &group[at];
            let mut reasons = Vec::new();
            let mut add = |is_kept: bool, reason: Reason| reasons.extend(is_kept.then_some(reason));
            add(nth < self.last as usize, Reason::Last);
            for period in &mut periods {
                let is_kept = period.claim_period(candidate.started, nth + 1 == count);
                add(is_kept, period.reason);
            }
            let age = newest.map(|newest| newest.duration_since(candidate.started));
            let is_within = age.is_some_and(|age| age.unsigned_abs() <= self.within);
            add(is_within && !self.within.is_zero(), Reason::Within);
            add(
                candidate.tags.iter().any(|tag| self.tags.contains(tag)),
                Reason::Tag,
            );
            add(nth == 0, Reason::Newest);
            add(Some(at) == verified, Reason::Verified);
            judged.push((at, reasons));
        }
        judged
    }
}

/// The state of one daily, weekly, monthly or yearly retention rule, which keeps the last archive of each of a number
/// of such periods.
struct CalendarRetentionRule {
    reason: Reason,
    /// How many more archives the rule may keep.
    left: u32,
    /// The period of the archive that the rule has kept last, as the year and the number of the period in it.
    last: Option<(i16, i16)>,
}

impl CalendarRetentionRule {
    fn new(reason: Reason, left: u32) -> Self {
        CalendarRetentionRule {
            reason,
            left,
            last: None,
        }
    }

    /// True if this rule keeps the archive that started at `started`, which uses up one of its periods. It must be
    /// called for each archive, newest first. While the rule has periods to spare, it also keeps the oldest archive,
    /// which reaches furthest back.
    fn claim_period(&mut self, started: Timestamp, is_oldest: bool) -> bool {
        let period = self.calendar_period_of_timestamp(started);
        if self.left == 0 || self.last == Some(period) && !is_oldest {
            return false;
        }
        self.left -= 1;
        self.last = Some(period);
        true
    }

    /// The day, week, month or year in which `started` falls, as the year and the number of the period in that year, in
    /// UTC.
    fn calendar_period_of_timestamp(&self, started: Timestamp) -> (i16, i16) {
        let date = started.to_zoned(TimeZone::UTC).date();
        match self.reason {
            Reason::Yearly => (date.year(), 0),
            Reason::Monthly => (date.year(), date.month().into()),
            Reason::Weekly => {
                let week = date.iso_week_date();
                (week.year(), week.week().into())
            }
            _ => (date.year(), date.day_of_year()),
        }
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn at(started: &str) -> Candidate {
        Candidate {
            started: format!("{started}:00Z").parse().unwrap(),
            tags: Vec::new(),
            is_complete: true,
            is_verified: false,
        }
    }

    /// Parses a group of archives from their start times, separated by spaces. `*` marks a verified archive, `-` an
    /// incomplete one, and `#` a tagged one.
    fn group(text: &str) -> Vec<Candidate> {
        let marked = |word: &str| Candidate {
            tags: word
                .contains('#')
                .then(|| "keep".to_owned())
                .into_iter()
                .collect(),
            is_complete: !word.starts_with('-'),
            is_verified: word.contains('*'),
            ..at(word.trim_matches(['*', '-', '#']))
        };
        text.split_whitespace().map(marked).collect()
    }

    const HOURS: u64 = 3600;

    /// The test cases: a policy, the archives of a group, and an `x` at the position of each archive that is kept.
    fn table() -> Vec<(Policy, &'static str, &'static str)> {
        let none = Policy::default;
        vec![
            // The last ones, in whatever order they are listed.
            (
                Policy { last: 2, ..none() },
                "2026-01-03T02:00 2026-01-01T02:00 2026-01-02T02:00 2026-01-04T02:00",
                "x  x",
            ),
            // Without any rule the last complete and the last verified one stay.
            (
                none(),
                "2026-01-01T02:00 *2026-01-02T02:00 2026-01-03T02:00",
                " xx",
            ),
            (
                none(),
                "*2026-01-01T02:00 *2026-01-02T02:00 2026-01-03T02:00",
                " xx",
            ),
            // The last one of each day, of days that have one; while days are left, the oldest one.
            (
                Policy { daily: 2, ..none() },
                "2026-01-01T02:00 2026-01-04T02:00 2026-01-04T23:59 2026-01-06T00:00 2026-01-06T01:00",
                "  x x",
            ),
            (
                Policy { daily: 9, ..none() },
                "2026-01-04T02:00 2026-01-04T12:00 2026-01-04T23:59 2026-01-06T00:00",
                "x xx",
            ),
            // 2025-12-29 and 2026-01-04 are Monday and Sunday of the same ISO week.
            (
                Policy {
                    weekly: 2,
                    ..none()
                },
                "2025-12-20T02:00 2025-12-28T02:00 2025-12-29T02:00 2026-01-04T02:00",
                " x x",
            ),
            (
                Policy {
                    monthly: 2,
                    ..none()
                },
                "2025-11-30T02:00 2025-12-01T02:00 2025-12-31T02:00 2026-01-01T02:00 2026-01-31T02:00",
                "  x x",
            ),
            (
                Policy {
                    yearly: 2,
                    ..none()
                },
                "2023-01-01T02:00 2024-02-01T02:00 2025-02-01T02:00 2025-03-01T02:00",
                " x x",
            ),
            // Counted back from the newest one, not from now.
            (
                Policy {
                    within: Duration::from_secs(24 * HOURS),
                    ..none()
                },
                "2026-01-01T01:59 2026-01-01T02:00 2026-01-02T02:00",
                " xx",
            ),
            (
                Policy {
                    last: 1,
                    tags: vec!["keep".to_owned()],
                    ..none()
                },
                "2026-01-01T02:00 #2026-01-02T02:00 2026-01-03T02:00 2026-01-04T02:00",
                " x x",
            ),
            // Incomplete archives push nothing out, and go when a complete one in their place would.
            (
                Policy { last: 2, ..none() },
                "2026-01-01T02:00 -2026-01-02T02:00 2026-01-03T02:00 -2026-01-04T02:00 -2026-01-05T02:00",
                "xxxxx",
            ),
            (
                Policy { last: 2, ..none() },
                "-2026-01-01T02:00 2026-01-02T02:00 -2026-01-03T02:00 2026-01-04T02:00 2026-01-05T02:00",
                "   xx",
            ),
            (
                Policy { daily: 1, ..none() },
                "2026-01-01T02:00 -2026-01-02T02:00 -2026-01-02T03:00",
                "xxx",
            ),
            (none(), "-2026-01-01T02:00 -2026-01-02T02:00", "xx"),
            (Policy { last: 5, ..none() }, "", ""),
        ]
    }

    #[test]
    fn the_table_says_what_is_kept() {
        for (policy, archives, kept) in table() {
            let reasons = policy.reasons(&group(archives));
            let found = reasons
                .iter()
                .map(|why| if why.is_empty() { ' ' } else { 'x' });
            let found: String = found.collect();
            assert_eq!(found.trim_end(), kept.trim_end(), "{policy:?}\n{archives}");
        }
    }

    fn any_candidate() -> impl Strategy<Value = Candidate> {
        // Within three years, with many equal times.
        (0..500i64, any::<bool>(), any::<bool>(), any::<bool>()).prop_map(
            |(time, is_complete, is_verified, is_tagged)| Candidate {
                started: Timestamp::from_second(1_767_225_600 + time * 190_000).unwrap(),
                tags: is_tagged.then(|| "keep".to_owned()).into_iter().collect(),
                is_complete,
                is_verified,
            },
        )
    }

    fn any_policy() -> impl Strategy<Value = Policy> {
        (
            0..4u32,
            0..4u32,
            0..4u32,
            0..4u32,
            0..3u32,
            0..400u64,
            any::<bool>(),
        )
            .prop_map(
                |(last, daily, weekly, monthly, yearly, hours, is_tagged)| Policy {
                    last,
                    daily,
                    weekly,
                    monthly,
                    yearly,
                    within: Duration::from_secs(hours * HOURS),
                    tags: is_tagged.then(|| "keep".to_owned()).into_iter().collect(),
                },
            )
    }

    proptest! {
        #[test]
        fn the_last_archives_stay_and_incomplete_ones_change_nothing(
            group in proptest::collection::vec(any_candidate(), 0..30),
            policy in any_policy(),
        ) {
            let reasons = policy.reasons(&group);
            let is_kept = |at: usize| !reasons[at].is_empty();
            let complete = (0..group.len()).filter(|at| group[*at].is_complete);
            let complete: Vec<usize> = complete.collect();
            let newest = complete.iter().copied().max_by_key(|at| (group[*at].started, *at));
            prop_assert!(newest.is_none_or(is_kept));
            let verified = complete.iter().copied().filter(|at| group[*at].is_verified);
            prop_assert!(verified.max_by_key(|at| (group[*at].started, *at)).is_none_or(is_kept));
            let kept = complete.iter().filter(|at| is_kept(**at)).count();
            prop_assert!(kept >= complete.len().min(policy.last as usize));

            // Without the incomplete ones the others have the same fate.
            let alone: Vec<Candidate> = complete.iter().map(|at| group[*at].clone()).collect();
            let expected: Vec<_> = complete.iter().map(|at| reasons[*at].clone()).collect();
            prop_assert_eq!(policy.reasons(&alone), expected);

            // A second run deletes nothing more.
            let left = (0..group.len()).filter(|at| is_kept(*at));
            let left: Vec<Candidate> = left.map(|at| group[at].clone()).collect();
            prop_assert!(policy.reasons(&left).iter().all(|why| !why.is_empty()));
        }
    }
}
