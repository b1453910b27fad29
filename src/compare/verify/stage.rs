//! `--verify`: compares source and target as the last stage of a job, and records the result in the job.
//!
//! If the comparison fails or is killed, the job stays unfinished. The next attempt repeats only the comparison, even
//! if it was started without `--verify`.

use std::collections::BTreeMap;
use std::future::Future;

use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;

use crate::compare::diff::{Comparison, DELETED_SINCE};
use crate::error::{Error, Kind, Result};
use crate::event::Notice;
use crate::job::Verdict;
use crate::journal::{Flag, JobFolder, VERIFY};
use crate::session::{Session, add_to_report};

/// The flag in a job's state that is set once an attempt was given `--verify`, so that later attempts also run the
/// comparison.
pub(crate) const WANTED: Flag = VERIFY;

/// The result of the comparison at the end of a job.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Verification {
    pub verdict: Verdict,
    /// The findings of the comparison for the user, one sentence each.
    pub findings: Vec<String>,
    /// The digests of the objects at the first and the second end of the comparison, as hexadecimal text.
    #[serde(default)]
    pub digests: Option<[String; 2]>,
}

impl Verification {
    /// Builds the result of `--verify` from a verdict and a single finding, for a job that has reached that verdict
    /// without comparing objects.
    pub fn with_one_finding(verdict: Verdict, sentence: String) -> Self {
        Verification {
            verdict,
            findings: vec![sentence],
            digests: None,
        }
    }
}

/// Runs the `comparison`, writes its details to `verification.json`, and returns its result. A signal stops the
/// comparison at once, because a comparison changes nothing.
pub(crate) async fn run_verification(
    session: &Session,
    folder: &JobFolder,
    comparison: impl Future<Output = Result<Comparison>>,
) -> Result<Verification> {
    let found = session.stop.cuts_short(comparison).await?;
    if found.is_resumed {
        session.emit_note(
            "the comparison has continued from an earlier attempt, and does not show later \
             changes to the objects that were compared then",
        );
    }
    // The details go to a file, because the list of tenants may be too long for the journal.
    let details = found.to_job_report();
    folder.stream_verification(&|file| Ok(serde_json::to_writer_pretty(file, &details)?))?;
    session
        .reporter
        .notice(Notice::Verified(found.verdict_for_verify_flag()));
    Ok(Verification {
        verdict: found.verdict_for_verify_flag(),
        findings: found.describe_findings(),
        digests: Some([&found.one, &found.two].map(|end| end.digest.to_string())),
    })
}

/// Adds the content of `verification.json` to the report of the job, if there was a comparison.
pub(crate) fn add_verification_to_report(folder: &JobFolder) -> Result<()> {
    let Some(text) = folder.indented_verification()? else {
        return Ok(());
    };
    let found =
        RawValue::from_string(text).map_err(|cause| unreadable_verification_error(&cause))?;
    add_to_report(folder, "verification", found)
}

/// The number of objects that were added or changed since the backup started and that the archive lacks or has in an
/// earlier version; 0 without a comparison.
pub(crate) fn count_objects_newer_than_archive(folder: &JobFolder) -> Result<u64> {
    #[derive(serde::Deserialize)]
    struct Found {
        explained: BTreeMap<String, u64>,
    }
    let Some(text) = folder.verification()? else {
        return Ok(0);
    };
    let found: Found =
        serde_json::from_str(&text).map_err(|cause| unreadable_verification_error(&cause))?;
    let explained = found.explained.iter();
    Ok(explained
        .filter(|(why, _)| why.as_str() != DELETED_SINCE)
        .map(|(_, count)| count)
        .sum())
}

fn unreadable_verification_error(cause: &serde_json::Error) -> Error {
    Error::new(
        Kind::JournalDamaged,
        format!("cannot read the verification of the job: {cause}"),
    )
}
