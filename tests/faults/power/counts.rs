//! The number of syncs, which is most of the time of a small job.

use support::program::World;

use super::recording::{Fault, Machine};

#[test]
fn the_files_of_a_new_job_share_one_sync_of_their_folder() {
    let mut machine = Machine::new(World::with_objects(5));
    machine.boot(&machine.state());
    machine
        .run("col backup Article -o b", Fault::None)
        .succeeds();
    let recording = machine.recording();
    let syncs = recording.after("journal").syncs - recording.after(".new-").syncs;
    // Five files, their folder, and its name.
    assert!(syncs <= 8, "{syncs}");
}
