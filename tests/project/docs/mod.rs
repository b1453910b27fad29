//! Checks that README and docs are correct: their command blocks run, and the generated pages are current.
//!
//! `UPDATE_DOCS=1 cargo test --test project docs::` writes the generated pages and updates the output of the commands.

mod blocks;
mod commands;
mod deploy;
mod pages;
mod recipes;
