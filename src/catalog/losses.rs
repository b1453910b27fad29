//! Finds the losses of half the objects in the history of a collection.
//!
//! No file records a loss. It is found again for as long as two archives stay: the one before it, and one after it.

/// A loss, as places in a list of archives.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Loss {
    /// The first archive since the previous loss.
    pub since: usize,
    /// The last archive with at least twice the objects of `after`.
    pub before: usize,
    /// The first archive that shows the loss.
    pub after: usize,
    /// The archive that must stay to show it. Until the collection has grown again, this is usually the newest one.
    pub proof: usize,
}

/// The losses in a history with these numbers of objects, oldest first.
pub(crate) fn losses(counts: &[u64]) -> Vec<Loss> {
    let is_loss =
        |before: usize, after: usize| counts[before] > 0 && counts[after] <= counts[before] / 2;
    let mut found: Vec<Loss> = Vec::new();
    for after in 0..counts.len() {
        let since = found.last().map_or(0, |last| last.after);
        if let Some(before) = (since..after).rfind(|before| is_loss(*before, after)) {
            found.push(Loss {
                since,
                before,
                after,
                proof: after,
            });
        } else if let Some(last) = found.last_mut()
            // After a loss in several steps, a later archive could be compared with one of the steps.
            && last.before + 1 == last.after
            && last.proof + 1 == after
            && is_loss(last.before, after)
        {
            last.proof = after;
        }
    }
    found
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn the_first_loss_is_found_again_whatever_else_is_deleted(
            history in proptest::collection::vec((0..40u64, any::<bool>()), 0..12),
        ) {
            let counts: Vec<u64> = history.iter().map(|it| it.0).collect();
            if let Some(first) = losses(&counts).first() {
                let stays = |at: &usize| history[*at].1 || [first.before, first.proof].contains(at);
                let left: Vec<usize> = (0..counts.len()).filter(stays).collect();
                let again = losses(&left.iter().map(|at| counts[*at]).collect::<Vec<_>>());
                prop_assert_eq!(left[again[0].before], first.before);
            }
        }
    }
}
