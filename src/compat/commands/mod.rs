//! What remains only for programs and jobs of earlier releases. Nothing here decides anything: the functions turn their
//! arguments into options, and hand them to the driver.

mod calls;
mod requests;

pub use calls::{
    CopyAnswer, backup, backup_into, cancel_copy, cancel_job, clear, copy, copy_group,
    copy_questions, flat_questions, merge_questions, plan_clear, put_in_order, restart_questions,
    restore, restore_group, resume_copy, resume_job, retry_rejects, vectorize_questions,
    without_targets,
};
pub use requests::{BackupRequest, ClearRequest, CopyRequest, RestoreRequest};
