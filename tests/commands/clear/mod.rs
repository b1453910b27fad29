//! Tests for `col clear`: what it deletes, what it keeps, and what it never changes.
//!
//! `by_id` deletes objects and `recreate` re-creates the collection. `between` covers changes between two runs, and
//! obligations. `tests/faults/crash` covers crashes.

mod between;
mod by_id;
mod downtime;
mod fixture;
mod recreate;
