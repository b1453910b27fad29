//! Comparing two sides: every difference is found and shown, and equal data are equal in whatever form they are stored.
//!
//! `found` has one test for each kind of difference, `archives` compares archives, `faults` has lost connections and
//! changes while data are read, `references` has cross-references, `live` compares a backup or restore with the
//! collection, `selections` compares backups and restores of some tenants, `tenants` compares many tenants, and
//! `ranges` compares large archives in several ranges of keys.

mod archives;
mod faults;
mod fixture;
mod found;
mod live;
mod ranges;
mod references;
mod selections;
mod tenants;
