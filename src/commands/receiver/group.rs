//! What jobs share that write several collections: a failing one stops only those that refer to it.

use crate::commands::receiver::Target;
use crate::commands::session::notes::{RESUMED, STORED};
use crate::commands::session::{is_forbidden, is_refusal};
use crate::count::some_of;
use crate::error::{Error, Kind, Result};
use crate::job::{Identity, Job, Member, Verdict};
use crate::journal::JobFolder;
use crate::model::{CollectionName, Definition};

impl Target<'_> {
    /// False if a process that was taken over may send the same references again, which would double appended ones.
    pub fn may_append(&self) -> bool {
        self.session.state.checkpoint().is_none()
    }

    /// An unreadable definition was refused earlier.
    pub fn refers_to(&self, name: &CollectionName) -> bool {
        let mut properties = self.definition.references().into_iter().flatten();
        properties.any(|property| property.targets().contains(name))
    }
}

/// The collections of a group that refer to `member`, directly or through others.
pub(in crate::commands) fn dependents(
    group: &[(Member, &Target<'_>)],
    member: Member,
) -> Vec<Member> {
    let mut found: Vec<_> = group
        .iter()
        .filter(|(number, _)| *number == member)
        .collect();
    let mut at = 0;
    while let Some((_, target)) = found.get(at).copied() {
        at += 1;
        for other in group {
            if other.1.refers_to(&target.name) && found.iter().all(|known| known.0 != other.0) {
                found.push(other);
            }
        }
    }
    found.iter().skip(1).map(|(number, _)| *number).collect()
}

/// True if a collection of the group that has failed refers to this one.
pub(in crate::commands) fn is_needed_later<'t, 's: 't>(
    group: impl IntoIterator<Item = (Member, &'t Target<'s>)>,
    job: &Job,
    name: &CollectionName,
) -> bool {
    let mut group = group.into_iter();
    group.any(|(number, it)| job.set_aside.contains_key(&number) && it.refers_to(name))
}

/// The names of a group for progress and summary. Whoever shows them puts them in backticks.
pub(in crate::commands) fn subject_of(names: &[&str]) -> String {
    match names {
        [first, _, _, .., last] => format!("{first}`, … `{last}"),
        _ => names.join("`, `"),
    }
}

/// A collection of a group that is finished, with its verdict and notes.
pub(in crate::commands) struct Finished {
    pub name: CollectionName,
    pub verdict: Verdict,
    pub notes: Vec<String>,
}

/// Adds to an error which of `all` collections are complete, and how to continue with the others.
pub(in crate::commands) fn with_complete(
    error: Error,
    (finished, all): (&[Finished], usize),
    (verb, folder): (&str, &JobFolder),
) -> Error {
    // A job that is done cannot be resumed.
    if finished.is_empty() || folder.state().is_ok_and(|state| state.is_done) {
        return error;
    }
    let job = folder.id();
    let (complete, others): (Vec<_>, Vec<_>) = finished
        .iter()
        .partition(|it| it.verdict == Verdict::Complete);
    let names: Vec<&str> = complete.iter().map(|it| it.name.as_str()).collect();
    let resume =
        format!("to {verb} the others, correct the cause and run `elysiactl jobs resume {job}`");
    let hint = match error.hint() {
        Some(hint) => format!("{hint}; {resume}"),
        None => resume,
    };
    let (done, names) = (names.len(), some_of(&names));
    let mut kept = format!("{done} of {all} collections are complete");
    if done > 0 {
        kept += &format!(": {names}");
    }
    for Finished { name, notes, .. } in others {
        kept += &format!("; `{name}` is incomplete ({})", notes.join("; "));
    }
    error.with_kept(kept).with_hint(hint)
}

/// After a refusal, deletes the created collections that are still empty. A failure is only a warning, so that the
/// refusal stays the error: the key may be allowed to create a collection and not to delete it. The job then keeps its
/// obligations.
pub(in crate::commands) async fn take_back_all(targets: Vec<&Target<'_>>, error: &Error) {
    if !is_refusal(error) && !is_forbidden(error) {
        return;
    }
    for target in targets {
        let take_back = async {
            let may_have_stored =
                target.indexing.mender.has_stored() || RESUMED.is_in(&target.folder.state()?);
            if target.rules.merge && may_have_stored {
                target.folder.update_state(|state| STORED.set(state))?;
            }
            target.take_back(error).await?;
            target.disclaim().await
        };
        if let Err(failed) = take_back.await {
            let why = format!("the new collection could not be deleted: {failed}");
            target.session.warn(&why);
        }
    }
}

/// The definitions as a job records them: a single one as it is, several as a JSON array of texts.
pub(in crate::commands) fn encode_definitions<'a>(
    all: impl Iterator<Item = &'a Definition>,
) -> String {
    let texts: Vec<&str> = all.map(Definition::text).collect();
    match texts[..] {
        [text] => text.to_owned(),
        _ => serde_json::Value::from(texts).to_string(),
    }
}

/// The texts of the definitions that a job has recorded.
pub(in crate::commands) fn decode_definitions(text: String, job: &Identity) -> Result<Vec<String>> {
    if !job.is_group() {
        return Ok(vec![text]);
    }
    serde_json::from_str(&text).map_err(|cause| {
        Error::new(
            Kind::JournalDamaged,
            "the job's record of its definitions is damaged",
        )
        .with_cause(cause)
        .with_hint("pass --restart to start over")
    })
}
