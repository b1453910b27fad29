//! Returns listed keys in pages.

use crate::model::ObjectId;
use crate::weaviate::delete::ids::*;

fn key(number: u128) -> Key {
    Key::of(ObjectId::from_u128(number))
}

fn lane(until: Option<u128>) -> Lane {
    Lane::alone(Bounds::Keys {
        after: None,
        until: until.map(key),
    })
}

fn listed(numbers: std::ops::RangeInclusive<u128>, is_last: bool) -> ListedKeys {
    ListedKeys {
        after: Cursor::Start,
        end: Cursor::After(key(*numbers.end() + 100)),
        keys: numbers.map(key).collect(),
        is_last,
    }
}

/// The number of keys in each page, the end of the last one, and whether it is the last of the lane.
fn pages(mut listed: ListedKeys, lane: &Lane, objects: usize) -> (Vec<usize>, Cursor, bool) {
    let mut counts = Vec::new();
    loop {
        let (page, rest) = listed.split_off_page(lane, objects);
        counts.push(page.keys.len());
        match rest {
            Some(rest) => listed = rest,
            None => return (counts, page.end, page.is_last),
        }
        assert!(!page.is_last, "keys are left");
    }
}

#[test]
fn listed_keys_are_returned_in_pages_up_to_the_end_of_the_listing() {
    for is_last in [true, false] {
        let (counts, end, was_last) = pages(listed(1..=7, is_last), &lane(None), 3);
        assert_eq!(counts, [3, 3, 1]);
        assert_eq!((end, was_last), (Cursor::After(key(107)), is_last));
    }
    let none = ListedKeys {
        keys: VecDeque::new(),
        ..listed(1..=1, true)
    };
    assert_eq!(pages(none, &lane(None), 3).0, [0]);
}

#[test]
fn no_keys_are_returned_beyond_the_end_of_a_split_lane() {
    let (counts, end, is_last) = pages(listed(1..=7, false), &lane(Some(5)), 3);
    assert_eq!((counts, end), (vec![3, 2], Cursor::After(key(5))));
    assert!(is_last);
    // The split lies beyond the listed keys, so more must be listed.
    let (counts, end, is_last) = pages(listed(1..=7, false), &lane(Some(500)), 10);
    assert_eq!((counts, end), (vec![7], Cursor::After(key(107))));
    assert!(!is_last);
}
