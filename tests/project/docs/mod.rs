//! Checks that README and docs are correct: their command blocks run, and the generated pages are current.
//!
//! `UPDATE_DOCS=1 cargo test --test project docs:: -- --include-ignored` writes the generated pages and
//! updates the output of the commands.
//! `ELYSIACTL_TEST_PAGE=backup,README` runs only the blocks of these pages.

mod blocks;
mod carried;
mod commands;
mod deploy;
mod example;
mod figures;
mod image;
mod link;
pub mod pages;
mod production;
mod recipes;
mod scene;
mod warnings;
