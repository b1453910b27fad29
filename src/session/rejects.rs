//! Groups the objects that a server has rejected by the reason for the rejection.
//!
//! A job may have millions of rejected objects, so its messages and its report have one entry for each reason, not for
//! each object. The number of groups is limited. The full list stays in the job's `rejects.jsonl`.

use std::collections::BTreeMap;
use std::io::BufRead;
use std::path::Path;

use serde::Deserialize;
use serde_json::{Value, json};

use crate::count::counted;
use crate::error::{Error, IoContext, Kind, Result};
use crate::job::Member;
use crate::journal::JobFolder;
use crate::pipe::{Reject, RejectCause};
use crate::weaviate::{is_refused_by_model, reason_of};

/// The maximum number of reasons for rejected objects that are counted separately. All further reasons are counted
/// together as "other reasons".
const MAX_REASONS: usize = 20;

/// A group of objects that the server has rejected for the same reason: their number, and one example.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct RejectGroup {
    count: u64,
    /// The id and the error message of the first object in the group, which serves as its example.
    first: (String, String),
    /// Advice for the user on how to avoid this kind of rejection, if there is any.
    hint: Option<&'static str>,
}

impl RejectGroup {
    /// Why the objects of this group were rejected.
    pub fn cause(&self) -> RejectCause {
        let (_, words) = &self.first;
        RejectCause::of(words)
    }

    /// Describes the group of rejected objects in one sentence for the user: their number, an example, the reason and a
    /// hint.
    pub fn to_sentence(&self) -> String {
        let (id, words) = &self.first;
        let objects = match self.count {
            1 => format!("object {id}"),
            count => format!("{}, such as {id}", counted(count, "object")),
        };
        match self.hint {
            Some(hint) => format!("{objects}: {words} (hint: {hint})"),
            None => format!("{objects}: {words}"),
        }
    }

    /// The group of rejected objects as a JSON object for the job's report.
    pub fn to_report_json(&self) -> Value {
        let (id, words) = &self.first;
        json!({"count": self.count, "reason": words, "such_as": id, "hint": self.hint})
    }
}

/// Returns the note that one text may have caused the rejection of others, if a model has refused several objects in the
/// job with this `folder`. `way` says how to send each object alone. A job that has done so gets no note.
pub(crate) fn note_on_refused_texts(
    groups: &[RejectGroup],
    folder: &JobFolder,
    way: &str,
) -> Result<Option<String>> {
    let refused = groups.iter().filter(|group| {
        let (_, words) = &group.first;
        is_refused_by_model(words)
    });
    let count: u64 = refused.map(|group| group.count).sum();
    if count < 2 || folder.state()?.spec.tuning.batch_size == Some(1) {
        return Ok(None);
    }
    Ok(Some(format!(
        "the model gets texts in groups, and one text that it refuses can fail its whole group; \
         to send each object alone, {way}"
    )))
}

/// Calls `visit` with the path of the job's `rejects.jsonl` and each of its lines. A job without that file has rejected
/// no object.
pub(super) fn for_each_reject_line(
    folder: &JobFolder,
    mut visit: impl FnMut(&Path, &str) -> Result<()>,
) -> Result<()> {
    let path = folder.path().join("rejects.jsonl");
    let doing = || format!("cannot read `{}`", path.display());
    let file = match std::fs::File::open(&path) {
        Ok(file) => file,
        Err(cause) if cause.kind() == std::io::ErrorKind::NotFound => return Ok(()),
        Err(cause) => return Err(Error::new(Kind::Failed, doing()).with_cause(cause)),
    };
    let mut lines = std::io::BufReader::new(file).lines();
    lines.try_for_each(|line| visit(&path, &line.doing(doing)?))
}

/// Reads the rejected objects of a job from its `rejects.jsonl`, and groups them by reason, the most frequent reason
/// first. With `only`, just the objects of that collection of the job are counted.
pub(crate) fn read_grouped_by_reason(
    folder: &JobFolder,
    only: Option<Member>,
) -> Result<Vec<RejectGroup>> {
    /// The members of a line of `rejects.jsonl` that are needed to group the rejected objects.
    #[derive(Deserialize)]
    struct RejectLine {
        id: String,
        #[serde(default)]
        member: Member,
        #[serde(default)]
        reason: String,
    }
    let mut kinds: BTreeMap<String, RejectGroup> = BTreeMap::new();
    for_each_reject_line(folder, |path, line| {
        let line: RejectLine = serde_json::from_str(line).map_err(|cause| {
            Error::new(Kind::Failed, format!("`{}` is damaged", path.display())).with_cause(cause)
        })?;
        if only.is_none_or(|member| member == line.member) {
            add_reject_to_group(&mut kinds, line.id, line.reason);
        }
        Ok(())
    })?;
    Ok(sort_by_frequency(kinds))
}

/// Groups a list of rejected objects by reason, the most frequent reason first.
pub(crate) fn group_by_reason(rejects: &[Reject]) -> Vec<RejectGroup> {
    let mut kinds = BTreeMap::new();
    for Reject { key, reason } in rejects {
        add_reject_to_group(&mut kinds, key.id.to_string(), reason.clone());
    }
    sort_by_frequency(kinds)
}

/// Sorts the groups of rejected objects by their size, the largest first.
fn sort_by_frequency(kinds: BTreeMap<String, RejectGroup>) -> Vec<RejectGroup> {
    let mut kinds: Vec<RejectGroup> = kinds.into_values().collect();
    kinds.sort_by_key(|some| std::cmp::Reverse(some.count));
    kinds
}

/// Counts the rejected object `id` in the group for the reason in its error message `words`. Once there are
/// `MAX_REASONS` groups, an object with a new reason is counted under "other reasons".
fn add_reject_to_group(kinds: &mut BTreeMap<String, RejectGroup>, id: String, words: String) {
    let mut reason = reason_of(&words);
    if kinds.len() >= MAX_REASONS && !kinds.contains_key(&reason.words) {
        reason.words = String::new();
        reason.hint = None;
    }
    let words = match reason.words.as_str() {
        "" => "other reasons".to_owned(),
        _ => words,
    };
    let group = kinds.entry(reason.words).or_insert(RejectGroup {
        count: 0,
        first: (id, words),
        hint: reason.hint,
    });
    group.count += 1;
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_reason_has_one_sentence_and_their_number_is_limited() {
        let mut kinds = BTreeMap::new();
        for number in 0..3 {
            let words = format!("tenant not found: \"t{number}\"");
            add_reject_to_group(&mut kinds, number.to_string(), words);
        }
        let sentences: Vec<String> = kinds.values().map(RejectGroup::to_sentence).collect();
        assert_eq!(
            sentences,
            ["3 objects, such as 0: tenant not found: \"t0\""]
        );
        for number in 0..100 {
            add_reject_to_group(&mut kinds, number.to_string(), format!("reason x{number}"));
        }
        assert_eq!(kinds.len(), MAX_REASONS + 1);
        assert_eq!(kinds.values().map(|some| some.count).sum::<u64>(), 103);
    }
}
