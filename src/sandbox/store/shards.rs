//! The shards of a class, in the order of their creation.
//!
//! A class has a shard for each tenant, so a request for one tenant must find its shard without a walk over all others.

use std::collections::BTreeMap;

/// A shard. With tenants, each tenant is a shard.
#[derive(Debug, Clone)]
pub(in crate::sandbox) struct Shard {
    pub(in crate::sandbox) name: String,
    pub(in crate::sandbox) read_only: bool,
    /// True if PQ or SQ is trained.
    pub(in crate::sandbox) is_trained: bool,
}

impl Shard {
    /// The word in the server's replies.
    pub(in crate::sandbox) fn status(&self, queue_length: usize) -> &'static str {
        match queue_length {
            _ if self.read_only => "READONLY",
            0 => "READY",
            _ => "INDEXING",
        }
    }
}

/// The shards of one class. Adding, finding and removing a shard take logarithmic time.
#[derive(Debug, Clone, Default)]
pub(in crate::sandbox) struct Shards {
    by_position: BTreeMap<u64, Shard>,
    positions: BTreeMap<String, u64>,
}

impl Shards {
    /// Adds a writable shard after all others. The name must be new.
    pub(in crate::sandbox) fn add(&mut self, name: &str) {
        let position = self
            .by_position
            .last_key_value()
            .map_or(0, |(last, _)| last + 1);
        let shard = Shard {
            name: name.to_owned(),
            read_only: false,
            is_trained: false,
        };
        self.by_position.insert(position, shard);
        self.positions.insert(name.to_owned(), position);
    }

    pub(in crate::sandbox) fn remove(&mut self, name: &str) {
        if let Some(position) = self.positions.remove(name) {
            self.by_position.remove(&position);
        }
    }

    pub(in crate::sandbox) fn get(&self, name: &str) -> Option<&Shard> {
        self.by_position.get(self.positions.get(name)?)
    }

    pub(in crate::sandbox) fn get_mut(&mut self, name: &str) -> Option<&mut Shard> {
        self.by_position.get_mut(self.positions.get(name)?)
    }

    /// The shard with this name if it exists, or all shards if `name` is empty.
    pub(in crate::sandbox) fn selected(&self, name: &str) -> impl Iterator<Item = &Shard> {
        let all = name.is_empty().then(|| self.iter());
        all.into_iter().flatten().chain(self.get(name))
    }

    pub(in crate::sandbox) fn first(&self) -> Option<&Shard> {
        self.iter().next()
    }

    pub(in crate::sandbox) fn len(&self) -> usize {
        self.by_position.len()
    }

    pub(in crate::sandbox) fn iter(&self) -> impl Iterator<Item = &Shard> {
        self.by_position.values()
    }

    pub(in crate::sandbox) fn iter_mut(&mut self) -> impl Iterator<Item = &mut Shard> {
        self.by_position.values_mut()
    }
}
