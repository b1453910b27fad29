//! The morning after: runs at the destination, the choice of archives, recovery from damage, and the runbook.

mod choice;
mod damage;
mod runbook;
mod runs;
mod shop;
