//! Forecasts what `col restore --all` would say on an empty server that has the version and the modules of a given one.
//!
//! The plans and the checks are those of the restore. They read no objects here, and need no private key.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use crate::archive::Archive;
use crate::commands::request::RestoreOptions;
use crate::commands::restore::group::Group;
use crate::commands::restore::triage::{describe_possible_vector_cost, needs_user_decision};
use crate::error::{Error, Result};
use crate::event::Silent;
use crate::model::Definition;
use crate::receiver::{
    TargetPlan, adapt_schema_to_version, empty_blob_hashes_warning,
    find_unacceptable_reference_property, incompatible_error,
};
use crate::session::Session;
use crate::weaviate::{Client, Collection};

/// The findings of a forecast. Each map is keyed by the name of a collection, and has only the collections with such a
/// finding.
#[derive(Default)]
pub(in crate::commands) struct Forecast {
    /// The error with which a restore would refuse each collection.
    pub refusals: BTreeMap<String, Error>,
    /// For each collection, the name of a collection that it refers to and that has no archive.
    pub lacking_targets: BTreeMap<String, String>,
    /// For each collection, the vectors that the server may have to compute, which needs `--revectorize`.
    pub costs: BTreeMap<String, String>,
    /// For each collection, the values that no restore can bring back.
    pub omissions: BTreeMap<String, String>,
}

/// Builds a [`Forecast`]. It takes the archives one by one, so that they need not be open at the same time.
pub(in crate::commands) struct Forecaster<'a> {
    session: Session,
    client: Arc<Client>,
    version: &'a str,
    targets: Vec<TargetPlan>,
    forecast: Forecast,
}

impl<'a> Forecaster<'a> {
    pub fn new(session: &Session, client: Client, version: &'a str) -> Self {
        Forecaster {
            session: Session {
                reporter: Arc::new(Silent),
                is_dry_run: true,
                ..session.clone()
            },
            client: Arc::new(client),
            version,
            targets: Vec::new(),
            forecast: Forecast::default(),
        }
    }

    /// Runs the checks of a restore on `archive`, and adds the findings to the forecast. `live` is the schema that the
    /// collection has on the server, which stands in for an encrypted one.
    pub async fn add_archive(&mut self, archive: Archive, live: Option<&Definition>) -> Result<()> {
        let name = archive.header().collection.to_string();
        match self.run_restore_checks(archive, live).await {
            Err(error) if needs_user_decision(&error) => {
                self.forecast.refusals.insert(name, error);
            }
            checked => checked?,
        }
        Ok(())
    }

    async fn run_restore_checks(
        &mut self,
        archive: Archive,
        live: Option<&Definition>,
    ) -> Result<()> {
        let live = if archive.is_readable() { None } else { live };
        if live.is_none() && !archive.is_readable() {
            return Ok(());
        }
        let mut request = RestoreOptions::new(archive.path());
        request.opened = Some(archive);
        let requests = [request];
        let nothing = vec![(Collection::Missing, None)];
        let group = Group::open_archives(&self.session, &requests)?;
        for mut planned in
            group.plan_each_archive(&requests, &self.client, self.version, nothing)?
        {
            if let Some(live) = live {
                planned.target.fitted = adapt_schema_to_version(live, Some(live), self.version)?;
            }
            planned
                .target
                .check_server_supports_schema(&self.session, true)
                .await?;
            let named = |text| (planned.target.name.to_string(), text);
            self.forecast
                .costs
                .extend(describe_possible_vector_cost(&planned)?.map(named));
            let omitted = empty_blob_hashes_warning(&planned.target.fitted.definition)?;
            self.forecast.omissions.extend(omitted.map(named));
            self.targets.push(planned.target);
        }
        Ok(())
    }

    /// Checks the references between the added archives, and returns the forecast. `archived` names every collection
    /// with an archive, which a restore can add if another one refers to it.
    pub async fn check_references_and_finish(
        mut self,
        archived: &BTreeSet<&str>,
    ) -> Result<Forecast> {
        let all = Vec::from_iter(
            self.targets
                .iter()
                .map(|it| (&it.name, &it.fitted.definition)),
        );
        let planned = BTreeSet::from_iter(all.iter().map(|(name, _)| name.as_str()));
        for (name, definition) in &all {
            if let Some(target) = definition.first_reference_target(|it| !archived.contains(it))? {
                self.forecast
                    .lacking_targets
                    .insert(name.to_string(), target.to_string());
            } else if definition
                .first_reference_target(|it| !planned.contains(it))?
                .is_none()
                && let Some((target, why)) = find_unacceptable_reference_property(
                    &self.session,
                    &self.client,
                    definition,
                    &all,
                )
                .await?
            {
                let hint = format!(
                    "back up `{name}` and `{target}` together, or restore with --skip-references"
                );
                self.forecast
                    .refusals
                    .insert(name.to_string(), incompatible_error(why, hint));
            }
        }
        Ok(self.forecast)
    }
}
