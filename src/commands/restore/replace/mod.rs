//! `--replace`: a merge that then deletes what the archive lacks.
//!
//! The `survey` compares both ends before the question, and records the *surplus*: the objects that only the collection
//! has, with their update times. The `start` of the job stores that list. The `deletion` takes only objects that are in
//! the list and still have these times, so no clock decides, and a damaged list deletes less. The survey also
//! records the objects that both ends have: the merge does not bring back those that are deleted afterwards. And it
//! records those that are equal, so that the merge reads only their update times.

pub(super) mod activation;
pub(super) mod deletion;
pub(super) mod start;
pub(super) mod survey;
mod whole_server;

use std::path::PathBuf;

use crate::archive::Archive;
use crate::error::Result;
use crate::job::Member;
use crate::journal::JobFolder;

/// The path of the file with the versions of the target's objects that were found equal to those in `archive`. The name
/// depends on the archive, because a job may continue with another one. The file is missing on another machine and in
/// jobs of earlier releases.
pub(super) fn equal_objects_list_path(
    folder: &JobFolder,
    member: Member,
    archive: &Archive,
) -> Result<PathBuf> {
    let seal = blake3::hash(archive.hash().as_bytes()).to_hex();
    let extension = format!("equal-{}", &seal[..16]);
    Ok(folder
        .prepare_versions_file_path(member)?
        .with_extension(extension))
}

fn deletion_list_path(folder: &JobFolder, member: Member) -> PathBuf {
    folder.path().join(format!("surplus-{member}"))
}
