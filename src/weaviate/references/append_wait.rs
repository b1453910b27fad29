//! The state of one wait for lost appends, and the rule for its end. `lost_append` sends its requests.

use std::hash::{DefaultHasher, Hash, Hasher};
use std::time::{Duration, Instant};

use crate::pipe::Suspicion;
use crate::weaviate::references::links::ObjectReferences;

/// The time between two reads of the lists.
const PAUSE: Duration = Duration::from_secs(1);
/// The maximum time of one wait, including all its retries. An application may change a list for ever.
const MAX_WAIT: Duration = Duration::from_secs(60);

/// One wait of a batch for its lost appends. It outlasts failed requests, so a retry continues it.
#[derive(Debug)]
pub(super) struct AppendWait {
    pub deadline: Instant,
    /// True if this attempt has sent the append. Otherwise an earlier attempt may have sent one.
    is_own: bool,
    pub previous: Option<ListsRead>,
    pub current: ListsRead,
    pub next_read: Instant,
    /// The number of objects in all reads so far.
    pub objects_read: usize,
    pub suspicion: Suspicion,
}

/// What one read of the awaited lists has shown so far.
#[derive(Clone, Debug, Default)]
pub(super) struct ListsRead {
    pub objects: usize,
    contents: DefaultHasher,
    has_incomplete: bool,
    has_references: bool,
}

impl ListsRead {
    /// Adds an object that should get the references `sent`. `stored` is `None` if the server does not show it.
    pub fn add(&mut self, sent: &ObjectReferences, stored: Option<&ObjectReferences>) {
        self.objects += 1;
        self.has_incomplete |= !stored.is_some_and(|stored| sent.matches_stored(stored));
        let mut lists = Vec::from_iter(stored.into_iter().flat_map(|stored| &stored.lists));
        lists.sort_by_key(|list| &list.property);
        for list in lists {
            self.has_references |= !list.targets.is_empty();
            (self.objects, &list.property, &list.targets).hash(&mut self.contents);
        }
    }
}

impl AppendWait {
    /// Starts the wait for an append that this attempt has sent.
    pub fn for_own_append() -> Self {
        let now = Instant::now();
        AppendWait {
            deadline: now + MAX_WAIT,
            is_own: true,
            previous: None,
            current: ListsRead::default(),
            next_read: now,
            objects_read: 0,
            suspicion: Suspicion::default(),
        }
    }

    /// Starts the wait for an append that an earlier attempt may have sent.
    pub fn for_earlier_attempt() -> Self {
        AppendWait {
            is_own: false,
            ..AppendWait::for_own_append()
        }
    }

    /// Ends the current read, and schedules the next one. True if no append seems to be running.
    ///
    /// `has_paused` is true if this attempt has already let a pause pass. An earlier attempt's append would have stored
    /// something by now, so a batch that is written in parts does not pause for each of them.
    pub fn finish_read(&mut self, has_paused: bool) -> bool {
        let read = std::mem::take(&mut self.current);
        let previous = self.previous.as_ref();
        let is_quiet = !read.has_incomplete
            || previous.is_some_and(|it| it.contents.finish() == read.contents.finish())
            || has_paused && !self.is_own && !read.has_references;
        self.previous = Some(read);
        self.next_read = Instant::now() + PAUSE;
        is_quiet
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::{Key, ObjectId};
    use crate::weaviate::references::links::ReferenceList;

    /// An object with one list, which has a target for each letter.
    fn object(targets: &str) -> ObjectReferences {
        let list = ReferenceList {
            property: "by".into(),
            targets: targets.chars().map(String::from).collect(),
        };
        ObjectReferences {
            key: Key::of(ObjectId::NIL),
            lists: Vec::from_iter((!targets.is_empty()).then_some(list)),
            faults: Vec::new(),
        }
    }

    /// The number of `reads` of two objects after which the wait for the lists `abc` is over.
    fn reads_needed(mut wait: AppendWait, has_paused: bool, reads: &[[&str; 2]]) -> Option<usize> {
        let last = reads.iter().position(|stored| {
            for targets in stored {
                wait.current.add(&object("abc"), Some(&object(targets)));
            }
            wait.finish_read(has_paused)
        });
        last.map(|at| at + 1)
    }

    #[test]
    fn the_wait_ends_when_the_lists_are_complete_or_stay_equal() {
        for (reads, expected) in [
            (&[["abc", "abc"]][..], Some(1)),
            (&[["abc", "a"], ["abc", "abc"]], Some(2)),
            (&[["", ""], ["", ""]], Some(2)),
            (&[["a", ""], ["abc", "a"], ["abc", "a"]], Some(3)),
            (&[["a", ""], ["", "a"], ["", "x"]], None),
        ] {
            let needed = reads_needed(AppendWait::for_own_append(), false, reads);
            assert_eq!(needed, expected, "{reads:?}");
        }
    }

    #[test]
    fn one_pause_serves_all_untouched_parts_of_a_repeated_batch() {
        let untouched = [["", ""]; 2];
        let earlier = AppendWait::for_earlier_attempt;
        assert_eq!(reads_needed(earlier(), false, &untouched), Some(2));
        assert_eq!(reads_needed(earlier(), true, &untouched), Some(1));
        assert_eq!(reads_needed(earlier(), true, &[["a", ""]; 2]), Some(2));
        let own = AppendWait::for_own_append();
        assert_eq!(reads_needed(own, true, &untouched), Some(2));
    }
}
