//! Decides which backups are the retries of another, from what the destination says about them.
//!
//! A scheduler starts a failed backup again, perhaps on another machine. Some failures last and still leave a good
//! archive, so `--keep-last` must count all those attempts once. They form a *chain*.

use jiff::{SignedDuration, Timestamp};

/// The time after the end of a failed backup within which the next one counts as its retry.
const RETRIES_WITHIN: SignedDuration = SignedDuration::from_mins(30);

/// The time after which a new chain begins. A frequent schedule would otherwise be one endless chain.
const LONGEST_CHAIN: SignedDuration = SignedDuration::from_hours(24);

/// The command that has made one archive.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Attempt {
    pub started: Timestamp,
    pub ended: Timestamp,
    /// True if the command has failed for a cause that its retries meet again.
    pub has_lasting_failure: bool,
    /// True if the archive is already marked as a repetition.
    pub is_marked: bool,
}

/// Says for each of the `attempts` of one group, oldest first, whether it counts with the one before it.
pub(crate) fn find_retries(attempts: &[Attempt]) -> Vec<bool> {
    let Some(mut first) = attempts.first() else {
        return Vec::new();
    };
    let mut found = vec![first.is_marked];
    for (earlier, later) in attempts.iter().zip(&attempts[1..]) {
        let follows = earlier.has_lasting_failure
            && later.has_lasting_failure
            && later.started.duration_since(earlier.ended) <= RETRIES_WITHIN
            && later.started.duration_since(first.started) < LONGEST_CHAIN;
        let is_retry = later.is_marked || follows;
        if !is_retry {
            first = later;
        }
        found.push(is_retry);
    }
    found
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The starts of the attempts that begin a chain. Each attempt takes five minutes, and is given by its start in
    /// minutes and by whether it has failed.
    fn chains(attempts: impl IntoIterator<Item = (i64, bool)>) -> Vec<i64> {
        let time = |minute: i64| Timestamp::from_second(minute * 60).unwrap();
        let attempts = Vec::from_iter(attempts.into_iter().map(|(minute, has_failed)| Attempt {
            started: time(minute),
            ended: time(minute + 5),
            has_lasting_failure: has_failed,
            is_marked: false,
        }));
        let judged = attempts.iter().zip(find_retries(&attempts));
        let firsts = judged.filter(|(_, is_retry)| !is_retry);
        firsts.map(|(it, _)| it.started.as_second() / 60).collect()
    }

    #[test]
    fn a_retry_begins_within_half_an_hour_after_the_end() {
        assert_eq!(chains([0, 35, 70, 106].map(|it| (it, true))), [0, 106]);
    }

    #[test]
    fn a_successful_backup_has_no_retries_and_is_none() {
        assert_eq!(chains([(0, false), (6, true), (12, false)]), [0, 6, 12]);
    }

    #[test]
    fn a_chain_ends_after_a_day() {
        let attempts = (0..300).map(|it| (it * 10, true));
        assert_eq!(chains(attempts), [0, 1440, 2880]);
    }
}
