//! The manual, the layers, the promises to released programs, and the sandbox's likeness to a real server.

mod conformance;
mod docs;
mod job_records;
mod layers;
mod library;
mod paths;
mod printed_commands;
mod probes;
mod released;
mod scripts;
mod tiers;
