//! Forecasts a disaster recovery: what `col restore --all` would do with the archives that are chosen for a server.
//!
//! The archives are opened and given to the restore's own checks, so that `status` and the restore cannot disagree. They
//! read no objects, and write nothing. This module also builds the restore commands that `status` suggests, with
//! the flags that these checks have shown to be necessary.

use std::collections::{BTreeMap, BTreeSet};

use super::finding::{Finding, join_first_few_names};
use super::server::ServerState;
use super::{RemedyFlags, StatusRequest};
use crate::archive::Archive;
use crate::catalog::{Choice, CollectionChoice, RunRecord, TenantHash};
use crate::commands::access::losses::flags_to_restore_access;
use crate::commands::restore::forecast::{Forecast, Forecaster};
use crate::commands::restore::holders::new_holder_search;
use crate::error::{Kind, Result};
use crate::inventory::listing::map_on_threads;
use crate::inventory::points::{HolderCheck, TenantSources};
use crate::inventory::{DestinationContents, has_readable_tenant_names, left_out_tenant_names};
use crate::printed::{Flag, PrintedCommand, Verb};
use crate::session::Session;
use crate::weaviate::Client;

/// The greatest number of archives that are open at the same time while a restore is forecast.
const OPEN_AT_ONCE: usize = 32;

/// Where a restore would find the tenants that the chosen archive of a collection has left out.
pub(super) struct CheckedRestorePoint {
    /// The older archives that would supply the left-out tenants, and the tenants for which there is no good copy.
    pub sources: TenantSources,
    /// True if the names of the archive's tenants can be read. If the archive is encrypted and its key is missing,
    /// `sources` has hashes instead of names.
    pub shows_names: bool,
}

impl CheckedRestorePoint {
    /// Searches the older archives for the tenants that `archive` has left out. `place` is its index in the holdings of
    /// `stock`. Returns `None` if the archive has left out no tenant, or hides even the hashes of their names.
    fn find_skipped_tenant_holders(
        session: &Session,
        stock: &DestinationContents,
        place: usize,
        archive: &Archive,
    ) -> Result<Option<Self>> {
        let shows_names = has_readable_tenant_names(archive);
        let wanted: BTreeMap<TenantHash, String> = if shows_names {
            let names = left_out_tenant_names(archive).into_iter();
            names
                .map(|it| (TenantHash::from_name(it), it.to_owned()))
                .collect()
        } else {
            let shown = stock.read_archive_tenants(place)?;
            let hashes = shown.left_out.iter().flatten();
            hashes.map(|it| (*it, it.to_string())).collect()
        };
        if wanted.is_empty() {
            return Ok(None);
        }
        let mut search = new_holder_search(session, stock, archive, HolderCheck::Summary);
        search.is_key_optional = true;
        let (sources, _) = search.find_holders(&wanted)?;
        Ok(Some(CheckedRestorePoint {
            sources,
            shows_names,
        }))
    }
}

/// The forecast of a recovery, which is a restore of all collections that one server has archived. It holds the results
/// of the restore's checks, and builds the restore commands that `status` suggests.
pub(super) struct RestoreAllForecast<'a> {
    request: &'a StatusRequest,
    /// The archive that the recovery would take for each collection.
    pub choice: &'a Choice<'a>,
    /// What the restore's checks have found for each collection: refusals, missing reference targets, costs and
    /// omissions.
    pub forecast: Forecast,
    /// For each collection whose chosen archive has left out tenants: where a restore would find these tenants.
    pub points: BTreeMap<String, CheckedRestorePoint>,
    /// True if the archives were made from another server than the one that `status` checks.
    is_of_another_server: bool,
    /// The flags with which the suggested restore also restores the saved roles and users; empty if the backup has
    /// saved none.
    access_flags: Vec<Flag>,
}

impl<'a> RestoreAllForecast<'a> {
    /// Starts the forecast of a recovery from the chosen archives. It has no results until [`Self::run_restore_checks`]
    /// has run, which needs the server. `stock` is `None` if the destination does not exist.
    pub fn new(
        request: &'a StatusRequest,
        choice: &'a Choice<'a>,
        stock: Option<&DestinationContents>,
    ) -> Self {
        let saved = last_run_with_roles(choice).zip(stock);
        let access_flags = saved.map(|(run, stock)| flags_to_restore_access(run, &*stock.storage));
        RestoreAllForecast {
            request,
            choice,
            forecast: Forecast::default(),
            points: BTreeMap::new(),
            is_of_another_server: false,
            access_flags: access_flags.unwrap_or_default(),
        }
    }

    /// Marks the archives of the recovery as those of another server than the checked one, so that the suggested
    /// commands name that server with `--cluster-label`.
    pub fn marked_as_from_another_server(self) -> Self {
        RestoreAllForecast {
            is_of_another_server: true,
            ..self
        }
    }

    /// Runs the restore's own checks on the chosen archives, and records the results in `forecast` and `points`. The
    /// archives of deleted collections are checked too, because a remedy may suggest restoring one.
    pub async fn run_restore_checks(
        &mut self,
        session: &Session,
        stock: &DestinationContents,
        server: &ServerState,
        client: Client,
    ) -> Result<()> {
        let choice = self.choice;
        let holdings = self.choice.holdings;
        let places = Vec::from_iter(choice.collections.values().filter_map(|it| it.archive));
        let mut forecaster = Forecaster::new(session, client, &server.version);
        for some in places.chunks(OPEN_AT_ONCE) {
            session.stop.check()?;
            let open = |at: usize| stock.open_as_far_as_key_allows(holdings.entry_of_archive(at));
            for (nth, archive) in map_on_threads(&*stock.storage, some, open) {
                let name = &holdings.entry_of_archive(some[nth]).collection;
                match archive {
                    Ok(archive) => {
                        let point = CheckedRestorePoint::find_skipped_tenant_holders(
                            session, stock, some[nth], &archive,
                        )?;
                        self.points.extend(point.map(|it| (name.clone(), it)));
                        forecaster
                            .add_archive(archive, server.schemas.get(name))
                            .await?;
                    }
                    Err(error) if matches!(error.kind(), Kind::Exhausted | Kind::Interrupted) => {
                        return Err(error);
                    }
                    // A backup has replaced and pruned the archive since the destination was listed.
                    Err(error) if error.kind() == Kind::NotFound => {}
                    Err(error) => drop(self.forecast.refusals.insert(name.clone(), error)),
                }
            }
        }
        let archived = BTreeSet::from_iter(
            places
                .iter()
                .map(|at| holdings.entry_of_archive(*at).collection.as_str()),
        );
        let unopened = std::mem::take(&mut self.forecast.refusals);
        self.forecast = forecaster.check_references_and_finish(&archived).await?;
        self.forecast.refusals.extend(unopened);
        Ok(())
    }

    /// The flag that a suggested restore of `collections` needs besides its archives: `--revectorize` if the server may have
    /// to compute vectors.
    pub fn revectorize_flag_if_needed<'n>(
        &self,
        collections: impl IntoIterator<Item = &'n str>,
    ) -> Option<Flag> {
        let mut all = collections.into_iter();
        let has_cost = all.any(|it| self.forecast.costs.contains_key(it));
        has_cost.then_some(Flag::Revectorize)
    }

    /// The `col restore --all` command, between backticks, that restores and verifies all archived collections, with the
    /// roles and users of the backup.
    pub fn suggested_restore_all_command(&self) -> String {
        self.format_restore_command(self.flags_to_restore_all(), &self.collections_to_restore())
    }

    /// Like [`Self::suggested_restore_all_command`], but also finds the archives if a disaster has taken the profile.
    pub fn command_after_disaster(&self) -> String {
        let mut flags = self.flags_to_restore_all();
        flags.push(Flag::From(self.request.from.display().to_string()));
        if self.choice.holdings.servers().len() > 1 {
            flags.push(Flag::ClusterLabel(self.choice.server.to_owned()));
        }
        self.format_restore_command(flags, &self.collections_to_restore())
    }

    fn flags_to_restore_all(&self) -> Vec<Flag> {
        let mut flags = vec![Flag::All, Flag::Verify, Flag::Resume];
        flags.extend(self.access_flags.clone());
        flags
    }

    /// The `col restore --all` command, between backticks, that merges these tenants into all collections. It keeps
    /// what an application has written by then.
    pub fn suggested_restore_of_tenants(&self, names: &[&str]) -> String {
        let tenants = Flag::Tenants(names.iter().map(|it| (*it).to_owned()).collect());
        let skip = Flag::on_conflict("skip");
        let flags = vec![Flag::All, tenants, Flag::Merge, Flag::Verify, skip];
        self.format_restore_command(flags, &self.collections_to_restore())
    }

    /// The `col restore --all --dry-run` command, between backticks, which shows what a restore of all collections
    /// would do.
    pub fn dry_run_command(&self) -> String {
        self.format_restore_command(
            vec![Flag::All, Flag::DryRun],
            &self.collections_to_restore(),
        )
    }

    /// The collections that `col restore --all` would try to restore.
    fn collections_to_restore(&self) -> Vec<&CollectionChoice<'_>> {
        let all = self.choice.collections.values();
        all.filter(|it| it.is_included_in_restore()).collect()
    }

    /// The `col restore --latest` command, between backticks, that restores and verifies the collections or aliases in
    /// `names`.
    pub fn suggested_restore_command_for(&self, names: &[&str]) -> String {
        let all = Vec::from_iter(
            names
                .iter()
                .filter_map(|it| self.choice.collection_by_name_or_alias(it)),
        );
        let latest = Flag::Latest(names.iter().map(|it| (*it).to_owned()).collect());
        self.format_restore_command(vec![latest, Flag::Verify], &all)
    }

    /// Builds a `col restore` command, between backticks, from `flags` and those that the `restored` collections need. Adds
    /// a reminder to pass the key if an archive is encrypted and could not be opened.
    fn format_restore_command(
        &self,
        flags: Vec<Flag>,
        restored: &[&CollectionChoice<'_>],
    ) -> String {
        let holdings = self.choice.holdings;
        let RemedyFlags { from, label, .. } = &self.request.remedy_flags;
        let is_ambiguous = self.request.label.is_none() && holdings.servers().len() > 1;
        let label = if is_ambiguous || self.is_of_another_server {
            Some(Flag::ClusterLabel(self.choice.server.to_owned()))
        } else {
            label.clone()
        };
        let restore = PrintedCommand::new(Verb::Restore)
            .with(flags)
            .with(self.revectorize_flag_if_needed(restored.iter().map(|it| it.collection)))
            .with(from.clone())
            .with(label);
        format_with_decryption_hint(
            &restore,
            self.choice,
            restored.iter().filter_map(|it| it.archive),
        )
    }
}

/// Formats the command `restore` between backticks. A reminder to pass the key follows if one of the archives at the
/// indexes `places` is encrypted, and no key that opens it was passed.
pub(super) fn format_with_decryption_hint(
    restore: &PrintedCommand,
    choice: &Choice<'_>,
    places: impl IntoIterator<Item = usize>,
) -> String {
    let mut text = format!("`{restore}`");
    if places
        .into_iter()
        .any(|at| choice.holdings.archives[at].lacks_key)
    {
        text += " with the key of the archives (--decrypt-with or --passphrase-file)";
    }
    text
}

/// The problem that the checked server is empty and has no backups, while the destination has archives of the `other`
/// server. The checked server may be its replacement, so the remedy suggests restoring those archives.
pub(super) fn empty_server_problem(other: &RestoreAllForecast<'_>) -> Finding {
    let selected = other
        .choice
        .selected_collections(&other.request.selector)
        .into_iter();
    let names = Vec::from_iter(
        selected
            .filter(|(_, chosen)| chosen.is_included_in_restore())
            .map(|(name, _)| name),
    );
    let server = other.choice.server;
    let restore = other.suggested_restore_all_command();
    let message = format!(
        "the server is empty and was never backed up, and there are archives of {server}: {}",
        join_first_few_names(&names)
    );
    let remedy = format!(
        "if it takes the place of that server, run {restore}; otherwise back it up once it has \
         collections"
    );
    Finding::problem("shrunk", message, remedy).with_collections(&names)
}

/// The backup run whose saved roles and users a restore of the chosen archives would bring back.
pub(super) fn last_run_with_roles<'a>(choice: &Choice<'a>) -> Option<&'a RunRecord> {
    let holdings = choice.holdings;
    let newest = choice.newest_chosen_archive()?;
    let cluster = &holdings.entry_of_archive(newest).cluster;
    let found = holdings.runs.iter().enumerate().rfind(|(rank, run)| {
        run.cluster == *cluster
            && run.has_attachments()
            && !holdings.timeline.is_archive_older_than_run(newest, *rank)
    });
    found.map(|(_, run)| run)
}
