//! Keeps account of the members of a JSON document, so that none is left out silently, whatever its name or shape.
//!
//! A member is *used* if it holds a list whose objects are read. Within a used member, each inner member counts by itself.
//! Headers that are understood, and members without a value, are not recorded.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use crate::format::values::json::MAX_COLUMNS;

/// The maximum size of a member that is left out without a flag, such as the name of a model, in bytes.
pub(super) const MAX_SMALL_MEMBER_BYTES: u64 = 256;

/// The name that stands for all members of an object which are too many to be recorded one by one.
const REMAINING_MEMBERS: &str = "*";

/// A member of a JSON document, outside of its objects.
#[derive(Clone)]
pub(super) struct Member {
    /// The member names that lead to the value.
    pub path: Vec<String>,
    /// Where the value is, in bytes of text.
    pub range: Range<u64>,
    /// The size of the value, without the parts that are understood or dropped.
    pub bytes: u64,
    /// True if objects elsewhere in the document have a column of the same name.
    is_named_like_column: bool,
}

impl Member {
    pub fn new(path: Vec<String>, range: Range<u64>) -> Self {
        Member {
            path,
            bytes: range.end - range.start,
            range,
            is_named_like_column: false,
        }
    }

    pub fn name(&self) -> String {
        self.path.join(".")
    }

    pub fn is_large(&self) -> bool {
        self.bytes > MAX_SMALL_MEMBER_BYTES
    }

    /// The name with which `--column` drops the member. A leading point tells it from a column and from a flag.
    pub fn name_in_flag(&self) -> String {
        let name = self.name();
        if self.is_named_like_column || name.starts_with(['.', '-']) {
            format!(".{name}")
        } else {
            name
        }
    }
}

/// The members of a JSON document, each after its inner members.
#[derive(Clone, Default)]
pub(super) struct DocumentMembers {
    all: Vec<Member>,
    /// Where the lists begin that are used.
    used: BTreeSet<u64>,
    top_level_count: usize,
    /// The number of members within the current top-level member.
    inner_count: usize,
}

impl DocumentMembers {
    /// Counts a member that begins. Returns false if there are too many to record it by itself, which keeps memory
    /// constant for a member that has an entry for each object.
    pub fn admit(&mut self, path: &[String]) -> bool {
        if path.len() == 1 {
            self.inner_count = 0;
            self.top_level_count += 1;
            self.top_level_count <= MAX_COLUMNS
        } else {
            self.inner_count += 1;
            self.inner_count <= MAX_COLUMNS
        }
    }

    pub fn add(&mut self, member: Member) {
        self.all.push(member);
    }

    /// Adds a member that was not [admitted](Self::admit) to the one that stands for the rest of its object.
    pub fn add_to_remainder(&mut self, mut member: Member) {
        member.path.pop();
        member.path.push(REMAINING_MEMBERS.to_owned());
        match self.all.last_mut() {
            Some(remainder) if remainder.path == member.path => remainder.bytes += member.bytes,
            _ => self.all.push(member),
        }
    }

    /// Forgets the members that begin after `position`.
    pub fn forget_after(&mut self, position: u64) {
        while self.all.pop_if(|it| it.range.start > position).is_some() {}
    }

    /// Forgets the top-level members with these names.
    pub fn forget_named(&mut self, names: &[&str]) {
        self.all
            .retain(|it| !matches!(&it.path[..], [name] if names.contains(&name.as_str())));
    }

    /// Finds the members that are named like a column. `columns` has the name of each column with the start of its list,
    /// in the order of the text.
    pub fn compare_names_with<'a>(&mut self, columns: impl Iterator<Item = (&'a String, u64)>) {
        let mut places = BTreeMap::new();
        for (name, start) in columns {
            let (_, last) = places.entry(name).or_insert((start, start));
            *last = start;
        }
        for member in &mut self.all {
            member.is_named_like_column =
                places.get(&member.name()).is_some_and(|(first, last)| {
                    !member.range.contains(first) || !member.range.contains(last)
                });
        }
    }

    /// Removes the members that `--column NAME=` means, with their inner members, and returns them.
    pub fn remove(&mut self, name: &str) -> Vec<Member> {
        let is_meant =
            |it: &mut Member| it.name_in_flag() == name || format!(".{}", it.name()) == name;
        let removed = Vec::from_iter(self.all.extract_if(.., is_meant));
        for gone in &removed {
            self.all.retain(|it| !gone.range.contains(&it.range.start));
            for outer in &mut self.all {
                if outer.range.contains(&gone.range.start) {
                    outer.bytes = outer.bytes.saturating_sub(gone.bytes);
                }
            }
        }
        removed
    }

    /// Records that the list which begins at `start` is read, or that a flag leaves it out.
    pub fn mark_list_used(&mut self, start: u64) {
        self.used.insert(start);
    }

    /// The innermost member that holds the list which begins at `start`.
    pub fn holding(&self, start: u64) -> Option<&Member> {
        self.all.iter().find(|it| it.range.contains(&start))
    }

    /// The members that are not used, without their inner members, in the order of the text.
    pub fn unused(&self) -> Vec<&Member> {
        let mut unused: Vec<&Member> = Vec::new();
        for member in self.all.iter().rev() {
            let is_inner = unused
                .last()
                .is_some_and(|outer| outer.range.contains(&member.range.start));
            if !is_inner && self.used.range(member.range.clone()).next().is_none() {
                unused.push(member);
            }
        }
        unused.reverse();
        unused
    }
}
