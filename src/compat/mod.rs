//! What only callers of earlier releases need. The program uses none of it, and `pub use` lines keep its old paths.
//!
//! A public type that needs another member or variant is copied here as it is, and the program's own becomes
//! `pub(crate)`. The folder `commands` is compiled as a module of `crate::commands`, whose driver thus stays private.

pub mod args;
pub mod profile;
