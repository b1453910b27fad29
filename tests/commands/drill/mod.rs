//! `backups drill` and `--with-access`, through the real program.

mod access;
mod drills;
mod fixture;
mod kills;
mod recall;
