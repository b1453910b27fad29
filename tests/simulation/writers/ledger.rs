//! The history of each object: what an application has written, and what the relay has seen the program do.

use std::cmp::Reverse;

use super::relay::Access;

/// The title, which the vector repeats, and the number of the object that it refers to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Object {
    pub version: u64,
    pub next: Option<usize>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Event {
    Put(Object),
    Link(usize),
    Delete,
    Job(Access),
    /// A listing from this id on, with which the job may have begun its work on the object.
    Listed {
        after: u128,
        is_found: bool,
    },
}

impl Event {
    pub fn is_write(self) -> bool {
        !matches!(self, Event::Job(_) | Event::Listed { .. })
    }
}

/// False if a write of the application is lost, and the job should have kept it. Only a replace may undo updates
/// from before its first read.
pub fn is_kept(history: &[Event], found: Option<Object>, is_replace: bool) -> bool {
    let last = history.iter().rposition(|it| it.is_write());
    let last_whole = history
        .iter()
        .rposition(|it| matches!(it, Event::Put(_) | Event::Delete));
    [last, last_whole].into_iter().flatten().all(|at| {
        let survives = match history[at] {
            Event::Put(object) if Some(at) == last => found == Some(object),
            Event::Put(object) => found.is_some_and(|it| it.version == object.version),
            Event::Link(next) => found.is_some_and(|it| it.next == Some(next)),
            _ => found.is_none() || Some(at) != last,
        };
        survives || is_excused(history, at, is_replace)
    })
}

fn is_excused(history: &[Event], at: usize, is_replace: bool) -> bool {
    let (before, after) = history.split_at(at);
    let access = |it: &Event| match it {
        Event::Job(access) => Some(*access),
        _ => None,
    };
    let is_within_one_request = before
        .iter()
        .rev()
        .find_map(access)
        .is_some_and(|it| it != Access::Wrote)
        && after.iter().find_map(access) == Some(Access::Wrote);
    let first_read = first_read(history).filter(|(read, _)| *read < at);
    is_within_one_request
        || match history[at] {
            Event::Delete => first_read.is_none_or(|(_, is_found)| !is_found),
            _ => is_replace && first_read.is_none(),
        }
}

/// The position of the job's first read of the object, and whether it has found it. A listing also shows objects beyond
/// those that the job wants, so of those before the first write, the one counts that begins closest to the object.
fn first_read(history: &[Event]) -> Option<(usize, bool)> {
    let before = history
        .iter()
        .take_while(|it| **it != Event::Job(Access::Wrote));
    let listings = before.enumerate().filter_map(|(at, it)| match *it {
        Event::Listed { after, is_found } => Some((Reverse(after), at, is_found)),
        _ => None,
    });
    listings.min().map(|(_, at, is_found)| (at, is_found))
}

#[test]
fn only_a_write_between_a_read_and_the_next_request_is_excused() {
    let [ours, theirs] = [1, 2].map(|version| Object {
        version,
        next: None,
    });
    let [found, missed, wrote] = [Access::Found, Access::Missed, Access::Wrote].map(Event::Job);
    let listed = |after, is_found| Event::Listed { after, is_found };
    let put = Event::Put(theirs);
    let first = listed(1, true);
    let is_kept = |history: &[Event], found| is_kept(history, Some(found), true);
    assert!(is_kept(&[first, put, found, wrote], theirs));
    assert!(is_kept(&[first, found, put, wrote], ours));
    assert!(is_kept(&[listed(0, true), put, first, found, wrote], ours));
    assert!(is_kept(
        &[listed(1, false), Event::Delete, missed, wrote],
        ours
    ));
    assert!(!is_kept(&[first, put, first, found, wrote], ours));
    assert!(!is_kept(&[first, found, wrote, put, wrote], ours));
    assert!(!is_kept(&[first, Event::Delete, missed, wrote], ours));
    assert!(!is_kept(&[first, Event::Link(1), found, wrote], theirs));
}
