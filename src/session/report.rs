//! Writes `report.json`, the record of a job's result that remains after its journal is deleted.
//!
//! Every job gets the same basic report: source, target, times, counts and exit code. A job with an archive adds the
//! counts for each tenant, the rejected objects, and what a restore cannot bring back. Each command may add further
//! members of its own.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Value, json};

use crate::archive::{Archive, Hex, Selection, Trailer};
use crate::catalog::TenantHash;
use crate::engine::Memory;
use crate::error::{Error, Kind, Result};
use crate::job::{Phase, Summary, Verdict};
use crate::journal::history::History;
use crate::journal::{JobFolder, State};
use crate::model::Tenant;
use crate::session::rejects::{RejectGroup, for_each_reject_line, read_grouped_by_reason};
use crate::session::report_members::set_report_members;

/// The number of rejected objects that a job's report lists in full.
const MAX_LISTED_REJECTS: usize = 10;

/// The number of left-out tenants that a job's report lists. The archive names all of them.
const MAX_LISTED_LEFT_OUT: usize = 100;

/// The facts about one archive that a job adds to its `report.json`.
pub(crate) struct ArchiveDetails<'a> {
    /// The archive's table of contents; `None` for a file that another program has written.
    pub trailer: Option<&'a Trailer>,
    /// The checksum over the whole archive.
    pub seal: &'a str,
    /// The number of objects in the whole archive.
    pub objects: u64,
    /// The part of the archive that the job has moved.
    pub selection: &'a Selection,
    /// What the job has left out and a restore does not bring back, one sentence for each item.
    pub left_out: Vec<String>,
}

impl<'a> ArchiveDetails<'a> {
    /// Collects the facts about `archive` for the report of a job that has moved the part `selection` of it.
    pub fn from_archive(
        archive: &'a Archive,
        selection: &'a Selection,
        left_out: Vec<String>,
    ) -> Self {
        ArchiveDetails {
            trailer: archive.trailer(),
            seal: archive.hash(),
            objects: archive.object_count(),
            selection,
            left_out,
        }
    }
}

/// A summary of a job's rejected objects for its report: their number, their number in each tenant, and the first few
/// in full.
#[derive(Default)]
struct RejectSummary {
    count: u64,
    by_tenant: BTreeMap<String, u64>,
    first: Vec<Value>,
}

impl RejectSummary {
    /// Reads and counts the rejected objects in the job's `rejects.jsonl`. A job without that file has none.
    fn read(folder: &JobFolder) -> Result<Self> {
        let mut rejects = RejectSummary::default();
        for_each_reject_line(folder, |_, line| {
            rejects.count_reject_line(line);
            Ok(())
        })?;
        Ok(rejects)
    }

    /// Counts one line of `rejects.jsonl` as a rejected object, and keeps it in full if it is one of the first few.
    fn count_reject_line(&mut self, line: &str) {
        let reject: Value = serde_json::from_str(line).unwrap_or_else(|_| line.into());
        self.count += 1;
        let tenant = reject["tenant"].as_str().unwrap_or_default().to_owned();
        *self.by_tenant.entry(tenant).or_default() += 1;
        if self.first.len() < MAX_LISTED_REJECTS {
            self.first.push(reject);
        }
    }
}

/// Adds the details about an archive to the job's `report.json`: its tenants, the rejected objects, what is not
/// restored, and the archive's checksums. Does nothing if the job has no report.
pub(crate) fn add_archive_details(folder: &JobFolder, account: &ArchiveDetails<'_>) -> Result<()> {
    /// The value of a member that is added to the report.
    #[derive(serde::Serialize)]
    #[serde(untagged)]
    enum Detail<'a> {
        Tenants(Option<Vec<TenantLine<'a>>>),
        Small(Value),
    }
    let rejects = RejectSummary::read(folder)?;
    let integrity = account.trailer.map(|trailer| &trailer.integrity);
    let mut details = vec![(
        "tenants",
        Detail::Tenants(tenant_report_entries(account, &rejects)),
    )];
    let mut add = |name, value| details.push((name, Detail::Small(value)));
    let left_out = account.trailer.map(left_out_tenants).unwrap_or_default();
    let has_point = |it: &Trailer| {
        it.note_text_after_prefix(Trailer::RESTORE_POINT_SUMMARY_PREFIX)
            .is_some()
    };
    if !left_out.is_empty() || account.trailer.is_some_and(has_point) {
        add("tenants_left_out", left_out.len().into());
    }
    let by_reason: Vec<Value> = read_grouped_by_reason(folder, None)?
        .iter()
        .map(RejectGroup::to_report_json)
        .collect();
    let told = json!({"count": rejects.count, "first": rejects.first, "by_reason": by_reason});
    add("rejects", told);
    add("not_restored", unrestorable_items_json(account));
    let archive = json!({
        "objects": account.objects,
        "unreadable": integrity.map(|integrity| integrity.rejected),
        "digest": integrity.and_then(|integrity| integrity.digest),
        "seal": account.seal,
    });
    add("archive", archive);
    set_report_members(folder, details)
}

/// The tenants that the backup of an archive has not read.
fn left_out_tenants(trailer: &Trailer) -> BTreeSet<TenantHash> {
    let words = trailer
        .note_text_after_prefix(Trailer::LEFT_OUT_TENANTS_NOTE_PREFIX)
        .unwrap_or_default();
    words.split(' ').filter_map(TenantHash::parse).collect()
}

/// The `tenants` member of a job's report: for each selected tenant of the archive, its status, its number of objects,
/// their digest and the number of rejected objects. Of the tenants that the archive has left out, only the first few are
/// listed. Null if the archive lists no tenants.
fn tenant_report_entries<'a>(
    account: &ArchiveDetails<'a>,
    rejects: &RejectSummary,
) -> Option<Vec<TenantLine<'a>>> {
    let trailer = account.trailer.filter(|it| !it.tenants.is_empty())?;
    let held: BTreeMap<&str, _> = trailer
        .integrity
        .tenants
        .iter()
        .map(|entry| (entry.tenant.as_str(), entry))
        .collect();
    let is_chosen = |name: &str| match &account.selection.tenants {
        None => true,
        Some(chosen) => chosen.contains(&Tenant::named(name)),
    };
    let left_out = left_out_tenants(trailer);
    let mut listed = 0;
    let is_left_out = |name: &str| left_out.contains(&TenantHash::from_name(name));
    let lines = trailer
        .tenants
        .iter()
        .filter(|tenant| is_chosen(&tenant.name))
        .filter(|tenant| {
            listed += usize::from(is_left_out(&tenant.name));
            listed <= MAX_LISTED_LEFT_OUT || !is_left_out(&tenant.name)
        })
        .map(|tenant| {
            let held = held.get(tenant.name.as_str());
            TenantLine {
                digest: held.and_then(|held| held.digest),
                left_out: is_left_out(&tenant.name),
                objects: held.map_or(0, |held| held.count),
                rejected: rejects.by_tenant.get(&tenant.name).copied().unwrap_or(0),
                status: &tenant.status,
                tenant: &tenant.name,
            }
        });
    Some(lines.collect())
}

/// What the report of a job says about one tenant of its archive.
#[derive(serde::Serialize)]
struct TenantLine<'a> {
    digest: Option<Hex>,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    left_out: bool,
    objects: u64,
    rejected: u64,
    status: &'a str,
    tenant: &'a str,
}

/// The sentence in a report which says that no restore brings back the creation and update times of objects.
pub(crate) const TIMES_NOT_RESTORED: &str =
    "creation and update times: the server sets new ones; the archive keeps the old ones";

/// The `not_restored` member of a job's report: a list of sentences on what a restore does not bring back.
fn unrestorable_items_json(account: &ArchiveDetails<'_>) -> Value {
    let mut lost = vec![json!(TIMES_NOT_RESTORED)];
    lost.extend(account.left_out.iter().map(|left_out| json!(left_out)));
    lost.into()
}

/// Writes a provisional report for a job over several collections, some of which have failed with `error`. The attempt
/// that finishes the job replaces that report.
pub(crate) fn write_provisional_report(
    folder: &JobFolder,
    error: &Error,
    collections: Value,
) -> Result<()> {
    let state = folder.state()?;
    let summary = Summary {
        verdict: Verdict::Incomplete,
        tally: state.tally,
        notes: vec![error.message().to_owned()],
    };
    folder.write_report(&basic_report_json(folder, &state, &summary))?;
    add_to_report(folder, "exit_code", error.kind().exit_code())?;
    add_to_report(folder, "collections", collections)
}

/// Writes the report of a job that is done, and then deletes the job's journal.
pub(super) fn write_report_and_delete_journal(folder: &JobFolder, summary: &Summary) -> Result<()> {
    // A clear that re-creates the collection has no batches; only its summary has the counts.
    let state = folder.update_state(|state| state.tally = summary.tally)?;
    folder.write_report(&basic_report_json(folder, &state, summary))?;
    folder.delete_journal()
}

/// Reads the verdict and the notes of a finished job from its report, and the counts from its state. If the job was
/// killed before it wrote its report, all are read from its journal, and the report is written now. Either way, the
/// journal is deleted.
pub(crate) fn read_finished_job_summary(folder: &JobFolder) -> Result<Summary> {
    /// The members of `report.json` from which the summary of a finished job is rebuilt.
    #[derive(serde::Deserialize)]
    struct StoredReport {
        exit_code: u8,
        notes: Vec<String>,
    }
    let damaged = || Error::new(Kind::JournalDamaged, "the result of the job is missing");
    let Some(text) = folder.report()? else {
        let Phase::Done(summary) = folder.open_store()?.job.phase else {
            return Err(damaged());
        };
        return write_report_and_delete_journal(folder, &summary).map(|()| summary);
    };
    let report: StoredReport =
        serde_json::from_str(&text).map_err(|cause| damaged().with_cause(cause))?;
    let mut verdicts = [Verdict::Complete, Verdict::Incomplete, Verdict::Different].into_iter();
    let verdict = verdicts.find(|it| it.exit_code() == report.exit_code);
    folder.delete_journal()?;
    Ok(Summary {
        verdict: verdict.ok_or_else(damaged)?,
        tally: folder.state()?.tally,
        notes: report.notes,
    })
}

/// The JSON text of the basic report that every kind of job writes. Each command adds its own members afterwards.
fn basic_report_json(folder: &JobFolder, state: &State, summary: &Summary) -> String {
    let mut report = json!({
        "version": 1,
        "job": state.job,
        "kind": state.spec.identity.kind,
        "source": state.spec.identity.source,
        "target": state.spec.identity.target,
        "address": state.address,
        "started": state.started,
        "finished": state.updated,
        "exit_code": summary.verdict.exit_code(),
        "accepted": summary.tally.accepted,
        "rejected": summary.tally.rejected,
        "bytes": summary.tally.bytes,
        "batches": summary.tally.batches,
        "batches_repeated": state.repeats,
        "peak_memory_bytes": Memory::now().map(|memory| memory.peak),
        "notes": summary.notes,
        "archives": state.archives,
    });
    for (name, value) in History::read(folder.path(), state).json_members_for_report(false) {
        report[name] = value;
    }
    format!("{report:#}\n")
}

/// Sets the top-level member `name` in the job's `report.json`. Does nothing if the job has no report.
pub(crate) fn add_to_report(
    folder: &JobFolder,
    name: &str,
    value: impl serde::Serialize,
) -> Result<()> {
    set_report_members(folder, [(name, value)])
}
