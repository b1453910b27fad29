//! Between the question and the job: makes the backup of `--backup-to`, and hands the survey over to the job.

use std::path::Path;

use crate::commands::backup::safety::SafetyBackup;
use crate::commands::driver::Driver;
use crate::commands::listing::key_merge::KeyStream;
use crate::commands::live::handle::{Fields, Handle};
use crate::commands::live::identity::{Marks, Same, Witness, ask, spread_witnesses};
use crate::commands::request::BackupOptions;
use crate::commands::restore::ArchivePlan;
use crate::commands::restore::replace::survey::Survey;
use crate::commands::restore::replace::{SAVED_UNTIL, surplus_path};
use crate::commands::session::server::Server;
use crate::error::{Error, Kind, Result};
use crate::job::Identity;
use crate::journal::{JobFolder, State};
use crate::weaviate::Collection;

/// What a new job must know about a collection that it replaces.
pub(in crate::commands::restore) struct Start<'a> {
    planned: &'a ArchivePlan,
    survey: &'a Survey,
    live: Handle,
    marks: Marks,
    saved_until: Option<i64>,
}

impl<'a> Start<'a> {
    /// `None` if no existing collection is replaced. `driver` runs the backup.
    pub async fn prepare(
        driver: &Driver<'_>,
        server: &Server,
        job: &Identity,
        planned: &'a ArchivePlan,
    ) -> Result<Option<Self>> {
        let (Some(survey), Collection::Found(found)) = (&planned.survey, &planned.there) else {
            return Ok(None);
        };
        let mut start = Start {
            planned,
            survey,
            live: Handle::new(driver.session, &planned.client, &planned.name, found),
            marks: Marks::of_shards(survey.shards.clone()),
            saved_until: None,
        };
        start.marks.of = Marks::key(job, &planned.name);
        if let Some(destination) = &planned.request.backup_to
            && !survey.replaced.is_empty()
        {
            start.saved_until = Some(start.back_up(driver, server, destination).await?);
        }
        start.identify().await?;
        Ok(Some(start))
    }

    /// Returns the time up to which the archive has every update.
    async fn back_up(
        &self,
        driver: &Driver<'_>,
        server: &Server,
        destination: &Path,
    ) -> Result<i64> {
        let (request, live, tenants) = (&self.planned.request, &self.live, &self.survey.replaced);
        let named = tenants.iter().filter(|_| self.survey.has_other_tenants);
        let wanted = BackupOptions {
            tenants: named.map(ToString::to_string).collect(),
            encrypt_to: request.encrypt_to.clone(),
            is_append_only: request.is_append_only,
            ..BackupOptions::new(live.name.clone(), destination)
        };
        let mut saved = SafetyBackup::make(driver, server, &live.client, wanted, "restore").await?;
        if saved.unarchived > 0 {
            let source = live.source(Fields::ListedKeys, tenants.clone());
            saved.exclude_changes(driver.session, &source).await?;
        }
        saved.announce(driver.session);
        Ok(saved.last_update)
    }

    /// One batch may overwrite all first objects of a tenant, so the witnesses include some that no batch has.
    async fn identify(&mut self) -> Result<()> {
        let Handle {
            policy,
            client,
            name,
            ..
        } = &self.live;
        if let Same::No(why) = ask(policy, client, name, &self.marks).await? {
            return Err(
                Error::new(Kind::Mismatch, format!("{why} after the comparison"))
                    .with_kept("nothing was changed")
                    .with_hint("run the command again to see and confirm the new plan"),
            );
        }
        if !self.marks.need_witnesses() {
            return Ok(());
        }
        self.marks
            .add(spread_witnesses(&self.live, &self.survey.active).await?);
        if let Some(surplus) = &self.survey.surplus
            && let Some((key, _)) = surplus.between(None, None).next().await?
        {
            let created = policy
                .run("find an object", || client.created(name, &key))
                .await?;
            self.marks
                .add(created.map(|created| Witness { key, created }));
        }
        Ok(())
    }

    pub fn save(&self, folder: &JobFolder) -> Result<()> {
        if let Some(surplus) = &self.survey.surplus {
            surplus.copy_to(&surplus_path(folder, self.planned.member))?;
        }
        // This syncs the folder, and so the name of the list.
        self.marks.save(folder)
    }

    pub fn note(&self, state: &mut State) {
        if let Some(time) = &self.saved_until {
            SAVED_UNTIL.of_member(self.planned.member).set(state, time);
        }
    }
}
