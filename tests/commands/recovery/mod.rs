//! The morning after: runs at the destination, the choice of archives, recovery from damage, and the runbook.

mod accidents;
mod choice;
mod clocks;
mod copies;
mod correction;
mod damage;
mod deleted;
mod due_tenants;
mod everything;
mod last_copies;
mod marks;
mod merges;
mod older_copies;
mod other_programs;
mod points;
mod predictions;
mod repeats;
mod runbook;
mod runs;
mod screens;
mod shop;
mod stopped_backups;
mod surroundings;
mod tenants;
