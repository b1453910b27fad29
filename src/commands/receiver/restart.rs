//! Makes room for a new job: deletes only what the earlier one is proven to have created, or what the user vouches for.

use crate::commands::earlier::{Earlier, Fate};
use crate::commands::live::obligations;
use crate::commands::receiver::Wording;
use crate::commands::receiver::created::{Created, remove_all, restart_question};
use crate::commands::receiver::existing::Existing;
use crate::commands::session::Session;
use crate::commands::session::question::{Question, Risk};
use crate::error::Result;
use crate::journal::Obligation;
use crate::weaviate::Client;

/// The questions before a restart, one for each collection with data that it deletes.
pub(in crate::commands) async fn restart_questions(
    session: &Session,
    client: &Client,
    version: &str,
    earlier: &Earlier,
    words: Wording,
) -> Result<Vec<Question>> {
    let (folder, state) = earlier.job();
    let then = format!("{} it from the beginning", words.verb);
    let mut questions = Vec::new();
    for created in Created::all(folder, state)? {
        let question = restart_question(session, (client, version), (&created, state), &then);
        questions.extend(
            question
                .await?
                .map(|(plan, name)| Risk::DataLoss(name).of(plan)),
        );
    }
    Ok(questions)
}

/// Deletes the collections of a job that restarts, and refuses targets that cannot be written. An empty collection that
/// cannot be proven to be the job's is kept: the new job takes over the returned obligations, and uses it.
pub(in crate::commands) async fn make_room(
    targets: Vec<Existing<'_>>,
    earlier: Option<&Earlier>,
) -> Result<Vec<Obligation>> {
    let own = earlier.map(|it| &it.state.job);
    let restarted = earlier.filter(|it| it.fate == Fate::Restarts);
    if let (
        Some(earlier),
        Some(Existing {
            session, client, ..
        }),
    ) = (restarted, targets.first())
    {
        let owed = obligations::owed_at(&earlier.folder, client)?;
        if remove_all(session, client, earlier.job()).await? > 0 {
            return Ok(owed);
        }
    }
    for target in targets {
        if restarted.is_none() {
            target.check(own).await?;
            continue;
        }
        let there = &target
            .session
            .at(target.client)
            .collection(target.name)
            .await?;
        Existing { there, ..target }.check(own).await?;
    }
    Ok(Vec::new())
}
