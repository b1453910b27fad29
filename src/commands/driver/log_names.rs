//! The names under which a checkpoint holds the logs of partitioned jobs.

/// The folder of a checkpoint that holds the logs of all partitioned jobs.
pub(super) const PARTITIONED_FOLDER: &str = "partitioned";

/// The name of the checkpoint log that holds the whole partitioned job with this `--run-id`, as opposed to the logs of
/// its shares.
pub(crate) fn whole_job_log_name(run_id: &str) -> String {
    format!("{PARTITIONED_FOLDER}/{run_id}/whole")
}
