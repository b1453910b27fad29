//! Groups the rejected objects of a job by reason: one sentence per reason, not per object.

use std::collections::BTreeMap;
use std::io::BufRead;

use serde::Deserialize;
use serde_json::{Value, json};

use crate::count::counted;
use crate::error::{Error, IoContext, Kind, Result};
use crate::job::Member;
use crate::journal::JobFolder;
use crate::pipe::Reject;
use crate::weaviate::reason_of;

/// The maximum number of reasons that are counted separately; all others are counted together.
const MAX_REASONS: usize = 20;

/// Objects that were rejected for one reason.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(in crate::commands) struct SameReason {
    count: u64,
    /// The id and the error message of the first object.
    first: (String, String),
    hint: Option<&'static str>,
}

impl SameReason {
    /// For people.
    pub fn sentence(&self) -> String {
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

    /// The group in the job's report.
    pub fn value(&self) -> Value {
        let (id, words) = &self.first;
        json!({"count": self.count, "reason": words, "such_as": id, "hint": self.hint})
    }
}

/// The rejected objects of a job, or of one of its collections, by reason, the most frequent reason first.
pub(in crate::commands) fn by_reason(
    folder: &JobFolder,
    of: Option<Member>,
) -> Result<Vec<SameReason>> {
    #[derive(Deserialize)]
    struct Line {
        id: String,
        #[serde(default)]
        member: Member,
        #[serde(default)]
        reason: String,
    }
    let path = folder.path().join("rejects.jsonl");
    let doing = || format!("cannot read `{}`", path.display());
    let file = match std::fs::File::open(&path) {
        Ok(file) => file,
        Err(cause) if cause.kind() == std::io::ErrorKind::NotFound => return Ok(Vec::new()),
        Err(cause) => return Err(Error::new(Kind::Failed, doing()).with_cause(cause)),
    };
    let mut kinds: BTreeMap<String, SameReason> = BTreeMap::new();
    for line in std::io::BufReader::new(file).lines() {
        let line: Line = serde_json::from_str(&line.doing(doing)?).map_err(|cause| {
            Error::new(Kind::Failed, format!("`{}` is damaged", path.display())).with_cause(cause)
        })?;
        if of.is_none_or(|member| member == line.member) {
            add(&mut kinds, line.id, line.reason);
        }
    }
    Ok(by_frequency(kinds))
}

/// Like [`by_reason`], for these objects.
pub(in crate::commands) fn grouped(rejects: &[Reject]) -> Vec<SameReason> {
    let mut kinds = BTreeMap::new();
    for Reject { key, reason } in rejects {
        add(&mut kinds, key.id.to_string(), reason.clone());
    }
    by_frequency(kinds)
}

fn by_frequency(kinds: BTreeMap<String, SameReason>) -> Vec<SameReason> {
    let mut kinds: Vec<SameReason> = kinds.into_values().collect();
    kinds.sort_by_key(|some| std::cmp::Reverse(some.count));
    kinds
}

fn add(kinds: &mut BTreeMap<String, SameReason>, id: String, words: String) {
    let mut reason = reason_of(&words);
    if kinds.len() >= MAX_REASONS && !kinds.contains_key(&reason.words) {
        (reason.words, reason.hint) = (String::new(), None);
    }
    let words = match reason.words.as_str() {
        "" => "other reasons".to_owned(),
        _ => words,
    };
    let group = kinds.entry(reason.words).or_insert(SameReason {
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
            add(&mut kinds, number.to_string(), words);
        }
        let sentences: Vec<String> = kinds.values().map(SameReason::sentence).collect();
        assert_eq!(
            sentences,
            ["3 objects, such as 0: tenant not found: \"t0\""]
        );
        for number in 0..100 {
            add(&mut kinds, number.to_string(), format!("reason x{number}"));
        }
        assert_eq!(kinds.len(), MAX_REASONS + 1);
        assert_eq!(kinds.values().map(|some| some.count).sum::<u64>(), 103);
    }
}
