//! Asks the restore what it would do with the chosen archives, and words the commands that it accepts.

use std::collections::{BTreeMap, BTreeSet};

use super::finding::{Finding, few};
use super::server::ServerState;
use super::{RemedyWords, StatusRequest};
use crate::archive::Archive;
use crate::catalog::{Choice, Chosen, TenantHash};
use crate::commands::inventory::listing::in_parallel;
use crate::commands::inventory::points::{HolderCheck, TenantSources};
use crate::commands::inventory::{Stock, left_out, quoted, shows_names};
use crate::commands::restore::forecast::{Forecast, Forecaster};
use crate::commands::restore::holders::holder_search;
use crate::commands::session::Session;
use crate::error::{Kind, Result};
use crate::weaviate::Client;

/// The number of archives that are open at the same time.
const OPEN_AT_ONCE: usize = 32;

/// Where a restore would find the tenants that the chosen archive of a collection has left out.
pub(super) struct CheckedPoint {
    pub sources: TenantSources,
    /// False if the key of the archive is missing. The `sources` then have hashes in the place of names.
    pub shows_names: bool,
}

impl CheckedPoint {
    /// `None` if the archive has left out no tenant, or hides even their hashes.
    fn of(
        session: &Session,
        stock: &Stock,
        place: usize,
        archive: &Archive,
    ) -> Result<Option<Self>> {
        let shows_names = shows_names(archive);
        let wanted: BTreeMap<TenantHash, String> = if shows_names {
            let names = left_out(archive).into_iter();
            names
                .map(|it| (TenantHash::of(it), it.to_owned()))
                .collect()
        } else {
            let hashes = stock.holdings.archives[place]
                .tenants
                .left_out
                .iter()
                .flatten();
            hashes.map(|it| (*it, it.to_string())).collect()
        };
        if wanted.is_empty() {
            return Ok(None);
        }
        let (sources, _) =
            holder_search(session, stock, archive, HolderCheck::Outline).run(&wanted)?;
        Ok(Some(CheckedPoint {
            sources,
            shows_names,
        }))
    }
}

/// The restore of everything that one server has archived.
pub(super) struct Recovery<'a> {
    request: &'a StatusRequest,
    pub choice: &'a Choice<'a>,
    pub forecast: Forecast,
    /// By the names of the collections.
    pub points: BTreeMap<String, CheckedPoint>,
    /// True if the archives are not those of the server that `status` looks at.
    is_of_another_server: bool,
}

impl<'a> Recovery<'a> {
    /// Nothing is checked yet.
    pub fn new(request: &'a StatusRequest, choice: &'a Choice<'a>) -> Self {
        Recovery {
            request,
            choice,
            forecast: Forecast::default(),
            points: BTreeMap::new(),
            is_of_another_server: false,
        }
    }

    pub fn of_another_server(self) -> Self {
        Recovery {
            is_of_another_server: true,
            ..self
        }
    }

    /// Runs the restore's checks on the chosen archives. A fix may restore a deleted collection, so those count too.
    pub async fn check(
        &mut self,
        session: &Session,
        stock: &Stock,
        server: &ServerState,
        client: Client,
    ) -> Result<()> {
        let (choice, holdings) = (self.choice, self.choice.holdings);
        let places = Vec::from_iter(choice.collections.values().filter_map(|it| it.archive));
        let mut forecaster = Forecaster::new(session, client, &server.version);
        for some in places.chunks(OPEN_AT_ONCE) {
            session.stop.check()?;
            let open = |at: usize| stock.open(holdings.entry(at));
            for (nth, archive) in in_parallel(&*stock.storage, some, open) {
                let name = &holdings.entry(some[nth]).collection;
                match archive {
                    Ok(archive) => {
                        let point = CheckedPoint::of(session, stock, some[nth], &archive)?;
                        self.points.extend(point.map(|it| (name.clone(), it)));
                        forecaster.add(archive, server.schemas.get(name)).await?;
                    }
                    Err(error) if matches!(error.kind(), Kind::Exhausted | Kind::Interrupted) => {
                        return Err(error);
                    }
                    // A backup has replaced and pruned it meanwhile.
                    Err(error) if error.kind() == Kind::NotFound => {}
                    Err(error) => drop(self.forecast.refusals.insert(name.clone(), error)),
                }
            }
        }
        let archived = BTreeSet::from_iter(
            places
                .iter()
                .map(|at| holdings.entry(*at).collection.as_str()),
        );
        let unopened = std::mem::take(&mut self.forecast.refusals);
        self.forecast = forecaster.finish(&archived).await?;
        self.forecast.refusals.extend(unopened);
        Ok(())
    }

    /// The flags that a restore of these collections needs besides its archives.
    pub fn flags<'n>(&self, collections: impl IntoIterator<Item = &'n str>) -> String {
        let RemedyWords {
            profile, server, ..
        } = &self.request.words;
        let has_cost = collections
            .into_iter()
            .any(|it| self.forecast.costs.contains_key(it));
        let cost = if has_cost { " --revectorize" } else { "" };
        format!("{cost}{profile}{server}")
    }

    /// The command that restores everything, between backticks.
    pub fn of_everything(&self) -> String {
        self.command("--all --verify --resume", &self.restored())
    }

    /// The same command as a dry run.
    pub fn dry_run_of_everything(&self) -> String {
        self.command("--all --dry-run", &self.restored())
    }

    fn restored(&self) -> Vec<&Chosen<'_>> {
        let all = self.choice.collections.values();
        all.filter(|it| it.is_restored()).collect()
    }

    /// The same for some collections or aliases.
    pub fn of_names(&self, names: &[&str]) -> String {
        let all = Vec::from_iter(names.iter().filter_map(|it| self.choice.named(it)));
        let words = format!("--latest {} --verify", names.join(" "));
        self.command(&words, &all)
    }

    fn command(&self, words: &str, restored: &[&Chosen<'_>]) -> String {
        let (holdings, server) = (self.choice.holdings, self.choice.server);
        let RemedyWords { from, label, .. } = &self.request.words;
        let is_ambiguous = self.request.label.is_none() && holdings.servers().len() > 1;
        let label = if is_ambiguous || self.is_of_another_server {
            &format!(" --cluster-label {}", quoted(server))
        } else {
            label
        };
        let names = BTreeSet::from_iter(restored.iter().map(|it| it.collection));
        let flags = self.flags(names.iter().copied());
        let mut text = format!("`elysiactl col restore {words}{flags}{from}{label}`");
        let mut places = restored.iter().filter_map(|it| it.archive);
        if places.any(|at| holdings.archives[at].links.is_none()) {
            text += " with the key of the archives (--decrypt-with or --passphrase-file)";
        }
        text
    }
}

/// The problem of a server that has neither objects nor archives, beside the archives of this `other` one.
pub(super) fn of_other_server(other: &Recovery<'_>) -> Finding {
    let selected = other.choice.selected(&other.request.selector).into_iter();
    let names = Vec::from_iter(selected.filter(|it| it.1.is_restored()).map(|it| it.0));
    let (server, restore) = (other.choice.server, other.of_everything());
    let message = format!(
        "the server is empty and was never backed up, and there are archives of {server}: {}",
        few(&names)
    );
    let remedy = format!(
        "if it takes the place of that server, run {restore}; otherwise back it up once it has collections"
    );
    Finding::problem("shrunk", message, remedy).about(&names)
}
