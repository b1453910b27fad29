//! Protects the geo indexes of replicas that a job cannot search.
//!
//! A geo index is a graph with few links, and a new object is linked only to older ones. Once an object is written
//! again, searches cannot pass through its former place: within seconds before Weaviate 1.38.10 and in 1.39.0, and after
//! a restart in the other versions. So repeating a batch cuts off objects of later batches, and other ones on each
//! replica. Repeating the last batch does no such harm.

use crate::commands::receiver::{Receiver, Supplier, Target};
use crate::error::Result;
use crate::event::Event;
use crate::job::Member;
use crate::weaviate::Indexes;

impl Target<'_> {
    /// True if the target has a geo index on a replica that the job cannot search, and so could not repair.
    fn has_unsearchable_geo_index(&self) -> Result<bool> {
        Ok(self.client.has_unsearchable_replicas(&self.name)
            && !Indexes::of(&self.definition)?.geo.is_empty())
    }
}

impl<M: Supplier> Receiver<'_, M> {
    /// Returns the collections that must get one batch at a time, and tells the user why.
    pub fn announce_serial_collections(&self) -> Result<Vec<Member>> {
        let mut serial = Vec::new();
        for target in self.targets() {
            if target.has_unsearchable_geo_index()? {
                serial.push(target.member);
                self.session.reporter.event(&Event::Note(&format!(
                    "`{}` gets one batch at a time, to protect the geo indexes of its replicas; \
                     with the address of each node (--node-url; --target-node-url for a copy), \
                     all workers write",
                    target.name
                )));
            }
        }
        Ok(serial)
    }
}
