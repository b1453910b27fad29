//! The morning after: runs at the destination, the choice of archives, and recovery from damage.

mod choice;
mod damage;
mod runs;
mod shop;
