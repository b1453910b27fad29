//! `--verify`: checks the finished archive for damage and compares it with the collection.
//!
//! The archive already has its final name, so the job finishes whatever the result is. Only if the server does not
//! answer or a signal arrives, the next run makes the comparison.

use crate::archive::Archive;
use crate::commands::backup::DECRYPTED;
use crate::commands::backup::facts::BackupFacts;
use crate::commands::backup::job::Backup;
use crate::commands::compare::diff::{Comparison, SinceBackup, another_life, verify_backup};
use crate::commands::compare::verify::stage;
use crate::commands::compare::verify::stage::Verification;
use crate::commands::listing::reconcile;
use crate::commands::live::identity::{Doubt, Same};
use crate::commands::live::obligations;
use crate::commands::live::tenants::activation::TenantsToActivate;
use crate::commands::session::apart;
use crate::error::{Error, Kind, Result};
use crate::event::Event;
use crate::job::{Job, Verdict};

/// An undamaged archive, and its comparison with the collection if its objects can be read.
type ReadBack = (Archive, Option<Result<Comparison>>);

impl Backup<'_> {
    pub(super) async fn verify(&self, job: &Job, facts: &BackupFacts) -> Result<Verification> {
        // Tenants are compared in their original states, and activated again as for the backup.
        obligations::settle_if_same(self.session, &self.folder, &self.client, &self.guard)
            .await
            .or_else(|error| match error.kind() {
                // The comparison reports by itself what happened to the collection.
                Kind::Mismatch => {
                    self.session.warn(&error.to_string());
                    Ok(())
                }
                _ => Err(error),
            })?;
        self.session.reporter.event(&Event::Stage {
            doing: &format!("verify the archive of `{}`", self.request.collection),
        });
        let (archive, compared) = match self.read_back(facts).await {
            Err(error) if is_damage(&error) => return Ok(damaged(&error)),
            Err(error)
                if error.kind() == Kind::Unauthorised && self.lineage.recipients.is_some() =>
            {
                let sentence = not_compared(error).to_string();
                return Ok(Verification::finding(Verdict::Incomplete, sentence));
            }
            Err(error) if error.kind() == Kind::Interrupted => return Err(not_compared(error)),
            read => read?,
        };
        if archive.is_encrypted() && archive.is_readable() {
            self.folder.update_state(|state| DECRYPTED.set(state))?;
        }
        let made = if let Some(compared) = compared {
            stage::make(self.session, &self.folder, std::future::ready(compared)).await
        } else {
            let comparison = async {
                let since = self.since().await?;
                self.compare_with_index(self.index(job)?, &since).await
            };
            self.session.stop.cuts_short(Box::pin(comparison)).await
        };
        made.or_else(|error| match error.kind() {
            _ if error.is_transient() => Err(not_compared(error)),
            Kind::Difference => Ok(damaged(&error)),
            // A later run could not compare it either.
            Kind::NotFound | Kind::SourceRefused | Kind::Incompatible => {
                let sentence = not_compared(error).to_string();
                Ok(Verification::finding(Verdict::Incomplete, sentence))
            }
            _ => Err(not_compared(error)),
        })
    }

    /// Reads every byte of the archive. If its objects can be read, they are compared with the collection meanwhile.
    /// Damage is the error, whatever became of the comparison.
    async fn read_back(&self, facts: &BackupFacts) -> Result<ReadBack> {
        let (storage, name) = (self.storage.clone(), facts.created()?.archive.clone());
        let read = async {
            let archive = apart(move || Archive::open_to_check_in(&storage, &name)).await?;
            let compared = match archive.is_readable() {
                true => Some(self.compare(archive.clone()).await),
                false => None,
            };
            apart(move || {
                match &compared {
                    Some(Ok(found)) => archive.verify_after(&found.one.tenants)?,
                    _ => drop(archive.verify()?),
                }
                Ok((archive, compared))
            })
            .await
        };
        self.session.stop.cuts_short(Box::pin(read)).await
    }

    /// What explains differences.
    async fn since(&self) -> Result<SinceBackup> {
        self.check_life().await?;
        Ok(SinceBackup {
            ids: self.selection.ids.clone(),
            is_filtered: !self.selection.filters.is_empty(),
            rejected: reconcile::read_rejected(&self.folder, 0)?,
            started: self.started_on_server()?,
        })
    }

    async fn compare(&self, archive: Archive) -> Result<Comparison> {
        let since = self.since().await?;
        let to_activate = TenantsToActivate {
            tenants: self.seen.to_activate.clone(),
            folder: self.folder.clone(),
        };
        verify_backup(self.session, archive, &self.client, since, to_activate).await
    }

    /// After a re-creation every object is newer than the backup, so no loss could be detected.
    async fn check_life(&self) -> Result<()> {
        match self.ask_identity().await? {
            Same::Yes(_) | Same::Unknown(Doubt::NoMarks(_)) => Ok(()),
            Same::No(why) => Err(another_life(&why)),
            Same::Unknown(why) => Err(another_life(&why.to_string())),
        }
    }
}

fn is_damage(error: &Error) -> bool {
    let is_permanent = !error.is_transient();
    is_permanent
        && matches!(
            error.kind(),
            Kind::Difference | Kind::NotFound | Kind::Incompatible
        )
}

fn damaged(error: &Error) -> Verification {
    Verification::finding(Verdict::Different, error.to_string())
}

fn not_compared(error: Error) -> Error {
    error.within("the archive was not compared with the collection")
}
