//! The morning after: runs at the destination, the choice of archives, recovery from damage, and the runbook.

mod choice;
mod damage;
#[allow(dead_code)]
#[path = "../stores/object_store.rs"]
mod object_store;
mod runbook;
mod runs;
mod shop;
