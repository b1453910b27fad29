//! Gives each archive of a restore point the tenants that older archives hold, before the restore makes its plan.
//!
//! From then on, the restore sees one archive with all those tenants. `left_alone.rs` decides about the tenants that the
//! target has already.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::sync::Arc;

use jiff::Timestamp;

use super::earlier_options::EarlierRestore;
use super::group::Group;
use super::left_alone::ExistingTenants;
use super::{ArchivePlan, RestoreOperation};
use crate::archive::{Archive, TenantsSuppliedByArchive, open_older_archive};
use crate::catalog::TenantHash;
use crate::commands::request::RestoreOptions;
use crate::earlier::Earlier;
use crate::error::{Error, Kind, Restart, Result};
use crate::event::Event;
use crate::inventory::points::{Gap, GapCause, HOLDERS, HolderCheck, HolderSearch, TenantSources};
use crate::inventory::related::SharedDestinations;
use crate::inventory::{DestinationContents, left_out_tenant_names};
use crate::job::{ConflictPolicy, Member};
use crate::journal::{JobFolder, State};
use crate::live::lookup::absolute_path;
use crate::model::{Definition, PropertyType, Tenant, matches_glob, stored_name};
use crate::receiver::{VectorModelChange, vector_names};
use crate::recorded::RecordedJob;
use crate::session::{Session, run_on_blocking_thread};
use crate::weaviate::Collection;

/// The holders of one archive.
struct Holders {
    /// Their record for the job's folder.
    sources: TenantSources,
    /// The tenants that are read from each holder.
    parts: Vec<TenantsSuppliedByArchive>,
    /// The first existing tenant that would be overwritten from a stand-in for its holder.
    older_copy: Option<OlderTenantCopy>,
}

/// An older copy of a tenant, which a restore takes because the holder of its last copy is damaged or missing.
struct OlderTenantCopy {
    tenant: String,
    /// A phrase that names the holder, and says what has become of it.
    why: String,
    /// The value of `--at` with which the user chooses the older copy.
    time: Option<Timestamp>,
}

impl OlderTenantCopy {
    /// The error that keeps `--replace`, or a merge that overwrites, from taking this copy. The server may have the only
    /// copy of what was written since.
    fn refusal(&self, is_replace: bool) -> Error {
        let OlderTenantCopy { tenant, why, time } = self;
        let (act, otherwise) = if is_replace {
            (
                "replaced",
                "delete none, use --merge with --on-conflict skip instead of --replace",
            )
        } else {
            ("overwritten", "overwrite none, pass --on-conflict skip")
        };
        let mut hint = format!("to add the objects of that copy and {otherwise}");
        if let Some(time) = time {
            hint +=
                &format!("; to go back to that copy all the same, choose it with `--at {time}`");
        }
        let message = format!(
            "tenant `{tenant}` would be {act} with an older copy and lose its later changes, because {why}"
        );
        Error::new(Kind::Incompatible, message)
            .with_kept("nothing was changed")
            .with_hint(hint)
    }
}

/// The search for the holders of one archive of a job.
struct PendingHolderSearch {
    /// The number of the archive in the job.
    member: usize,
    archive: Archive,
    wanted: BTreeSet<String>,
    existing: ExistingTenants,
    /// The wanted tenants that the server has, and whose objects those of their holders may overwrite.
    replaced: BTreeSet<String>,
    check: HolderCheck,
}

impl RestoreOptions {
    /// The tenants that this restore selects and that the archive has left out.
    pub(super) fn selected_tenants_archive_omits(&self, archive: &Archive) -> BTreeSet<String> {
        if !archive.is_ours() {
            return BTreeSet::new();
        }
        let selected = left_out_tenant_names(archive)
            .into_iter()
            .filter(self.tenant_filter());
        selected.map(str::to_owned).collect()
    }

    /// A predicate that is true for the names of the tenants that this restore selects.
    fn tenant_filter(&self) -> impl Fn(&&str) -> bool {
        let is_pattern = |word: &&String| word.contains(['*', '?']);
        let (patterns, names): (Vec<_>, Vec<_>) = self.tenants.iter().partition(is_pattern);
        let names = BTreeSet::from_iter(names.into_iter().map(String::as_str));
        move |name: &&str| {
            self.tenants.is_empty()
                || names.contains(*name)
                || patterns.iter().any(|it| matches_glob(it, name))
        }
    }

    /// True if `archive` has left out selected tenants, and the search for their holders is still to come.
    pub(super) fn is_holder_search_pending(&self, archive: &Archive) -> bool {
        self.is_restore_point
            && !self.skip_data
            && self.tenant_sources.is_none()
            && !self.selected_tenants_archive_omits(archive).is_empty()
    }
}

impl RestoreOperation<'_> {
    /// Adds the holders to the archives: those with which the `earlier` job began, or else those that a new search
    /// finds.
    pub(super) async fn add_holders_to_archives(
        &mut self,
        earlier: Option<&Earlier>,
    ) -> Result<()> {
        let mut found: Vec<(usize, Option<Holders>)> = Vec::new();
        let mut searches = Vec::new();
        for (member, archive) in self.group.stored.iter().enumerate() {
            let request = &self.requests[member];
            if request.skip_data || request.selected_tenants_archive_omits(archive).is_empty() {
                continue;
            }
            let continued = earlier
                .filter(|it| it.will_be_resumed())
                .map(|it| &it.state);
            if let Some(sources) = self.recorded_holders(member, continued)? {
                let parts = reopen_holders(archive, &sources)?;
                let holders = Holders {
                    sources,
                    parts,
                    older_copy: None,
                };
                found.push((member, Some(holders)));
            } else if self.may_search_holders(member, continued)? {
                searches.push(
                    self.determine_tenants_needing_holders(member, earlier)
                        .await?,
                );
            } else {
                found.push((member, None));
            }
        }

        if !searches.is_empty() {
            let session = self.session.clone();
            let shared = self.destinations.clone();
            let search = move || search_all_holders(&session, shared.as_ref(), searches);
            let searched = run_on_blocking_thread(search).await?;
            found.extend(
                searched
                    .into_iter()
                    .map(|(member, holders)| (member, Some(holders))),
            );
        }

        let mut all = found.iter().flat_map(|(_, holders)| holders);
        if let Some(older) = all.find_map(|it| it.older_copy.as_ref()) {
            return Err(older.refusal(self.requests.iter().any(|it| it.replace)));
        }

        if found.is_empty() {
            return Ok(());
        }
        for (request, archive) in self.requests.iter_mut().zip(&self.group.stored) {
            request.opened = Some(archive.clone());
        }
        for (member, holders) in found {
            let request = &mut self.requests[member];
            request.is_restore_point = holders.is_some();
            if let Some(Holders { sources, parts, .. }) = holders {
                request.opened =
                    Some(self.group.stored[member].with_tenants_from_older_archives(parts)?);
                request.tenant_sources = Some(Arc::new(sources));
            }
        }
        self.group.parts = Group::open_archives(self.session, &self.requests)?.parts;
        Ok(())
    }

    /// The holders that are recorded for the collection `member` by the `continued` job, or by the job whose rejects
    /// are sent again. `None` if there is no record for this archive.
    fn recorded_holders(
        &self,
        member: usize,
        continued: Option<&State>,
    ) -> Result<Option<TenantSources>> {
        // A job has written nothing of an archive that failed its check.
        let continued =
            continued.filter(|job| !RecordedJob::of(job).has_damaged_archive(member as Member));
        let retried = self.requests[member].retry.as_ref().map(|it| &it.job);
        let Some(job) = continued.map(|it| &it.job).or(retried) else {
            return Ok(None);
        };
        let name = self.group.parts[member].name.as_str();
        let sources = TenantSources::read(&self.session.state, job, name)?;
        let note = HOLDERS.of_member(member as Member);
        if sources.is_none() && continued.is_some_and(|it| note.is_in(it)) {
            let message = format!("job {job} has lost the list of its older archives");
            return Err(Error::new(Kind::JournalDamaged, message)
                .with_restart_hint(Restart::pass_to("start over")));
        }
        Ok(sources.filter(|it| it.seal == self.group.stored[member].hash()))
    }

    /// True if holders may be searched for the collection `member`. False for an archive that is restored alone, also
    /// by a `continued` job that began that way.
    fn may_search_holders(&self, member: usize, continued: Option<&State>) -> Result<bool> {
        let request = &self.requests[member];
        if !request.is_restore_point || request.retry.is_some() {
            return Ok(false);
        }
        let Some(job) =
            continued.filter(|job| !RecordedJob::of(job).has_damaged_archive(member as Member))
        else {
            return Ok(true);
        };
        // A job that was killed while it compared or saved its target has not recorded its holders yet.
        let recorded = EarlierRestore::load_for_job(self.session, job.clone())?;
        Ok(recorded.is_some_and(|restore| {
            restore
                .options
                .get(member)
                .is_some_and(|options| options.is_restore_point)
        }))
    }

    /// Asks the server which of the tenants that the archive of `member` has left out exist already, and returns the
    /// search for holders that is still to be run. Reads no older archive yet.
    async fn determine_tenants_needing_holders(
        &self,
        member: usize,
        earlier: Option<&Earlier>,
    ) -> Result<PendingHolderSearch> {
        let request = &self.requests[member];
        let name = &self.group.parts[member].name;
        let archive = self.group.stored[member].clone();
        let server = self.session.server_handle(&self.client);
        let there = server.clone().collection(name).await?;

        let mut wanted = request.selected_tenants_archive_omits(&archive);
        let mut existing = ExistingTenants::default();
        let mut replaced = BTreeSet::new();
        if let Collection::Found(found) = &there
            && request.merge
            && !request.fills
            && found.has_tenants()?
        {
            // A job that is started over may have created the tenants that it was to restore.
            let read = |it: &Earlier| {
                TenantSources::read(&self.session.state, &it.state.job, name.as_str())
            };
            let started_over = earlier.and_then(|it| read(it).ok()?);
            let mut agreed = BTreeSet::from_iter(request.tenants.iter().map(String::as_str));
            agreed.extend(
                started_over
                    .iter()
                    .flat_map(TenantSources::tenants_from_holders),
            );
            if wanted.iter().any(|it| !agreed.contains(it.as_str())) {
                let listed = archive.tenants().iter().map(|it| it.name.as_str());
                let listed =
                    BTreeSet::from_iter(listed.filter(request.tenant_filter()).map(str::to_owned));
                let present = server
                    .clone()
                    .fetch_selected_tenant_states(name, &listed)
                    .await?;
                let present_count = present.len() as u64;
                let unnamed = present.into_iter().filter(|it| !agreed.contains(&*it.name));
                let states = unnamed.filter_map(|it| Some((wanted.take(&it.name)?, it.status)));
                let is_return = request.restores_tenants_in_place(&archive, name);
                existing = ExistingTenants::new(
                    request,
                    is_return,
                    states.collect(),
                    listed.len() as u64,
                    present_count,
                );
                self.client.address().clone_into(&mut existing.address);
            }

            let overwrites = request.replace
                || matches!(
                    request.on_conflict,
                    ConflictPolicy::Overwrite | ConflictPolicy::Newer
                );
            if overwrites && !wanted.is_empty() && !earlier.is_some_and(Earlier::blocks_new_command)
            {
                let present = server.fetch_selected_tenant_states(name, &wanted).await?;
                replaced.extend(present.into_iter().map(|it| it.name));
            }
        }

        let is_refused = match earlier {
            Some(earlier) => earlier.blocks_new_command(),
            None => !request.merge && !matches!(there, Collection::Missing),
        };
        Ok(PendingHolderSearch {
            member,
            archive,
            wanted,
            existing,
            replaced,
            check: if is_refused {
                HolderCheck::Outline
            } else {
                HolderCheck::Contents
            },
        })
    }
}

/// Opens the holders that `sources` has recorded for `archive`, and returns the tenants that are read from each.
fn reopen_holders(
    archive: &Archive,
    sources: &TenantSources,
) -> Result<Vec<TenantsSuppliedByArchive>> {
    let mut parts = Vec::new();
    for holder in &sources.holders {
        let opened = open_older_archive(archive, &holder.file, &holder.seal)?;
        let tenants = holder.tenants.iter().map(|it| Tenant::named(it));
        parts.push(TenantsSuppliedByArchive::of(&opened, tenants.collect()));
    }
    Ok(parts)
}

/// Runs the searches for holders, reading each destination once. Returns the holders with the number of their archive
/// in the job. Does blocking I/O.
fn search_all_holders(
    session: &Session,
    shared: Option<&SharedDestinations>,
    searches: Vec<PendingHolderSearch>,
) -> Result<Vec<(usize, Holders)>> {
    let mut by_folder: BTreeMap<_, Vec<PendingHolderSearch>> = BTreeMap::new();
    for search in searches {
        let folder = search.archive.place().0.path("");
        by_folder.entry(folder).or_default().push(search);
    }
    let mut found = Vec::new();
    for searches in by_folder.into_values() {
        let archives = searches.iter().map(|it| &it.archive);
        let stock = match shared {
            Some(shared) => shared.read_for_restore_points(session, archives)?,
            None => DestinationContents::read_for_restore_points(session, archives)?,
        };
        for search in searches {
            if !session.is_dry_run && !search.wanted.is_empty() {
                let name = &search.archive.header().collection;
                let doing = &format!("check the older archives of `{name}`");
                session.reporter.event(&Event::Stage { doing });
            }
            found.push((search.member, search.find_holders(session, &stock)?));
        }
    }
    Ok(found)
}

impl PendingHolderSearch {
    /// Finds the holders of the wanted tenants, and the archived counts of the existing tenants that a merge leaves
    /// unchanged. Does blocking I/O.
    fn find_holders(mut self, session: &Session, stock: &DestinationContents) -> Result<Holders> {
        let by_hash = |name: &String| (TenantHash::from_name(name), name.clone());
        let mut merged = BTreeSet::new();
        if let Some(place) = stock.index_of_archive(&self.archive) {
            merged = self.existing.take_tenants_to_merge(session, stock, place)?;
        }
        let wanted = self.wanted.iter().chain(&merged).map(by_hash).collect();
        let (mut sources, parts) =
            new_holder_search(session, stock, &self.archive, self.check).find_holders(&wanted)?;
        let older_copy = first_older_copy(stock, &sources, &self.replaced);
        sources.merged = merged;
        sources.is_recovery = self.existing.may_be_loss_recovery();
        let counted =
            BTreeMap::from_iter(self.existing.tenants_to_check_for_shrinkage().map(by_hash));
        if !counted.is_empty() {
            let search = new_holder_search(session, stock, &self.archive, HolderCheck::Outline);
            let (found, held) = search.find_holders(&counted)?;
            let unknown = found.tenants_with_gap_cause(|it| {
                matches!(it, GapCause::UnusableHolder(_) | GapCause::Outdated(_))
            });
            sources.uncounted = self.existing.count_unreported_among(&unknown);
            let counts = held.iter().flat_map(TenantsSuppliedByArchive::counts);
            sources.left_alone = counts
                .map(|(tenant, count)| (tenant.to_string(), count))
                .collect();
        }
        sources.uncounted += self.existing.count_unreported_and_unchecked();
        if !self.existing.states.is_empty() {
            sources.gaps.push(Gap {
                cause: GapCause::OnServer,
                tenants: self.existing.states.into_keys().collect(),
            });
        }
        Ok(Holders {
            sources,
            parts,
            older_copy,
        })
    }
}

/// The first of the `replaced` tenants that would come from an older copy in place of its damaged or missing holder.
fn first_older_copy(
    stock: &DestinationContents,
    sources: &TenantSources,
    replaced: &BTreeSet<String>,
) -> Option<OlderTenantCopy> {
    let (tenant, why) = sources.gaps.iter().find_map(|gap| match &gap.cause {
        GapCause::Outdated(why) => {
            Some((gap.tenants.iter().find(|it| replaced.contains(*it))?, why))
        }
        _ => None,
    })?;
    let holdings = &stock.holdings;
    let older = sources
        .holders
        .iter()
        .find(|it| it.tenants.contains(tenant));
    let place = older.and_then(|older| {
        let mut all = holdings.archives.iter();
        all.position(|it| it.entry.file == older.file)
    });
    Some(OlderTenantCopy {
        tenant: tenant.clone(),
        why: why.clone(),
        time: place.and_then(|at| holdings.time_that_selects_archive(at)),
    })
}

/// Builds a search for the holders of the `newest` archive. The search accepts only holders whose objects fit the
/// schema of that archive.
pub(in crate::commands) fn new_holder_search<'a>(
    session: &'a Session,
    stock: &'a DestinationContents,
    newest: &'a Archive,
    check: HolderCheck,
) -> HolderSearch<'a> {
    HolderSearch {
        session,
        stock,
        newest,
        check,
        is_key_optional: false,
        misfit: describe_schema_mismatch,
    }
}

/// The reason why the objects of a holder do not fit the `newest` schema, or `None` if they fit. They fit if that
/// schema has their properties and vectors, with the same types and models.
fn describe_schema_mismatch(holder: &Definition, newest: &Definition) -> Result<Option<String>> {
    if let Some(name) = first_mismatched_property(&holder.properties()?, &newest.properties()?) {
        return Ok(Some(format!(
            "property `{name}` is gone or has another type"
        )));
    }
    let words = |vector: &str| match vector {
        "" => "the vector".to_owned(),
        name => format!("vector `{name}`"),
    };
    let vectors = vector_names(newest)?;
    if let Some(gone) = vector_names(holder)?
        .iter()
        .find(|it| !vectors.contains(it))
    {
        return Ok(Some(format!("{} is gone", words(gone))));
    }
    let changed = VectorModelChange::outdated_vector_names(&VectorModelChange::find_all(
        holder, newest, None, false,
    )?);
    Ok(changed
        .first()
        .map(|it| format!("{} has another model", words(it))))
}

/// The name of the first of the `old` properties that the `new` ones lack or have with another type. It is no mismatch
/// if a property of type `object` has gained nested properties.
fn first_mismatched_property<'a>(old: &'a [PropertyType], new: &[PropertyType]) -> Option<&'a str> {
    let fits = |old: &PropertyType| {
        new.iter().any(|property| {
            stored_name(&property.name) == stored_name(&old.name)
                && (&property.data_type, property.is_list) == (&old.data_type, old.is_list)
                && first_mismatched_property(&old.nested, &property.nested).is_none()
        })
    };
    old.iter().find(|it| !fits(it)).map(|it| it.name.as_str())
}

impl ArchivePlan {
    /// Writes the record of the holders into the folder of the job.
    pub(super) fn save_holders(&self, folder: &JobFolder) -> Result<()> {
        let sources = self.request.tenant_sources.as_ref();
        sources.map_or(Ok(()), |it| it.save(folder, self.target.name.as_str()))
    }

    /// Stores the paths of the holders as a note in the `state` of the job, so that a prune keeps those archives.
    pub(super) fn record_holder_paths(&self, state: &mut State) {
        if self.request.tenant_sources.is_some() {
            let folder = self.archive.place().0;
            let paths = self.archive.older_archive_names().into_iter();
            let paths = paths.map(|it| absolute_path(&folder.path(it)));
            let paths = Vec::from_iter(paths.flatten()).join("\n");
            HOLDERS.of_member(self.target.member).set(state, &paths);
        }
    }
}

/// The paths of the holders that a job has noted.
pub(super) fn noted_holder_paths(job: &State) -> Vec<PathBuf> {
    let members = (0..).zip(&job.spec.identity.collections);
    let notes = members.filter_map(|(member, _)| HOLDERS.of_member(member).of(job).ok()?);
    let paths = |note: String| Vec::from_iter(note.lines().map(PathBuf::from));
    notes.flat_map(paths).collect()
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn schema(properties: Value, vectors: Value) -> Definition {
        let class = json!({"class": "A", "properties": properties, "vectorConfig": vectors});
        Definition::parse(class.to_string()).unwrap()
    }

    #[test]
    fn a_holder_fits_a_schema_that_has_only_grown() {
        let text = |name: &str| json!({"name": name, "dataType": ["text"]});
        let object = |nested: Value| json!({"name": "o", "dataType": ["object"], "nestedProperties": nested});
        let model = |name: &str| json!({"vectorizer": {"text2vec-ollama": {"model": name}}});
        let holder = schema(
            json!([text("a"), object(json!([text("x")]))]),
            json!({"v": model("m")}),
        );
        let grown = json!([text("b"), text("a"), object(json!([text("x"), text("y")]))]);
        let retyped = json!([{"name": "a", "dataType": ["int"]}, object(json!([text("x")]))]);
        for (properties, vectors, expected) in [
            (&grown, json!({"v": model("m"), "w": model("n")}), None),
            (&grown, json!({"w": model("m")}), Some("vector `v` is gone")),
            (
                &grown,
                json!({"v": model("n")}),
                Some("vector `v` has another model"),
            ),
            (
                &retyped,
                json!({"v": model("m")}),
                Some("property `a` is gone or has another type"),
            ),
            (
                &json!([text("a"), object(json!([text("y")]))]),
                json!({"v": model("m")}),
                Some("property `o` is gone or has another type"),
            ),
        ] {
            let found =
                describe_schema_mismatch(&holder, &schema(properties.clone(), vectors)).unwrap();
            assert_eq!(found.as_deref(), expected);
        }
    }
}
