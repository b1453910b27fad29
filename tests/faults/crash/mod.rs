//! Tests what a crash leaves behind, and whether a job can be resumed from there.
//!
//! `camera` copies everything durable in a clean run: at each event, before each change of the archive, and around
//! each commit. `pictures` resumes a backup or restore from each copy, `clears` a clear, and `migrations` a copy
//! with blocked writes. `stale` tests mistakes
//! that other tools make when they resume. `damage` changes journals and files between two runs. `order` tests what
//! copies of files cannot show: that data is synced before a commit depends on it.

mod camera;
mod clears;
mod damage;
mod groups;
mod migrations;
mod order;
mod pictures;
mod rollbacks;
mod scene;
mod stale;
