//! The manual, the layers, the promises to released programs, and the sandbox's likeness to a real server.

mod conformance;
mod docs;
mod floors;
mod job_records;
mod released;
mod tiers;
