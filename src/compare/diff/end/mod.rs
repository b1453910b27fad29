//! One end of a comparison: a live collection or an archive, inspected before its objects are read.

mod change;
mod inspection;
mod ranges;
mod resumption;
pub(super) mod scope;
mod selection;

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::sync::{Arc, OnceLock};

pub(crate) use inspection::InspectedCollection;
use inspection::inspect_collection;
use ranges::{
    Span, clamp_lanes_to_range, even_key_ranges, frames_in_key_order, key_ranges_by_tenants,
};

use crate::archive::{Archive, ReplicaReadGuarantee};
use crate::compare::diff::reading::Feed;
use crate::compare::diff::report::Comparison;
use crate::compare::diff::sorted_tenants::SortedTenants;
use crate::compare::diff::{PAGE, sort};
use crate::error::{Error, Kind, Result};
use crate::event::Event;
use crate::format::ObjectConversion;
use crate::job::{Bounds, Tuning};
use crate::journal::JobFolder;
use crate::listing::pages::{Pages, ParallelPages};
use crate::live::assurance::{StaleReplicaCheck, describe_unmeasured_read};
use crate::live::handle::{CollectionHandle, Fields};
use crate::live::identity::{IdentityDoubt, IdentityMarks, IsSameCollection, identify_collection};
use crate::live::lookup;
use crate::live::progress::ListedObjects;
use crate::live::server::ServerHandle;
use crate::live::tenants::activation::{ActivatingSource, IfUnreadable, TenantsToActivate};
use crate::live::tenants::presence::TenantStateTracker;
use crate::model::{CollectionName, Definition, Tenant};
use crate::pipe::{Budget, Selection, Source, TenantMove};
use crate::retry::Policy;
use crate::session::Session;
use crate::weaviate::{Client, Connection, Consistency, Replicas, Role, new_client_for_comparison};
pub(super) use scope::Scope;

/// The size of a page of objects when a comparison reads several tenants or ranges of a live collection in parallel.
const SMALLER_PAGE: Budget = Budget::of(1_000, 2 << 20);

/// The size of a page of objects that a comparison reads from an archive. A small page costs no extra request here, and
/// stays in the cache of a CPU core.
const ARCHIVED_PAGE: Budget = Budget::of(1_000, 512 << 10);

const READ: &str = "read a page";

/// One of the two things that are compared: a live collection or an archive.
#[derive(Clone, Debug)]
pub enum End {
    /// A collection on a server.
    Collection {
        /// The connection to the collection's server.
        connection: Box<Connection>,
        /// The name of the collection.
        name: CollectionName,
    },
    /// The archive at this path, which is a file or a folder.
    Archive(PathBuf),
}

/// One end of a comparison, a collection or an archive, with what is known about it before its objects are read.
pub(super) struct InspectedEnd {
    pub title: String,
    pub definition: Definition,
    /// The Weaviate version of the collection's server, or of the server from which the archive was made, if known.
    pub version: String,
    /// The name of each tenant with the name of its state; `None` if the end does not record its tenants.
    pub tenants: Option<BTreeMap<Tenant, Cow<'static, str>>>,
    /// True if the API key may lack the permission to see some tenants.
    pub hides_tenants: bool,
    /// The aliases of the collection; `None` if they could not be read.
    pub aliases: Option<BTreeSet<String>>,
    /// The number of objects at this end of the comparison, if that is known without reading the objects.
    pub total: Option<u64>,
    /// The ids and filters of the objects that are read at this end.
    only: Selection,
    holds: EndContent,
}

enum EndContent {
    Live(Box<Live>),
    Archived(Archive),
}

/// What a comparison needs to read an end that is a collection on a server.
struct Live {
    client: Arc<Client>,
    name: CollectionName,
    marks: IdentityMarks,
    tenants: Vec<Tenant>,
    inactive: Vec<String>,
    /// The inactive tenants that the comparison activates in order to read them. The field `inactive` does not list
    /// these tenants.
    to_activate: Option<TenantsToActivate>,
    /// The tracker of tenant states, if the comparison adapts when applications delete or deactivate tenants. The
    /// tenants in `tenants` then need not be active.
    presence: Option<Arc<TenantStateTracker>>,
    /// The renaming of the one tenant that is read, if its objects are compared with those of another tenant.
    moved: Option<TenantMove>,
    conversion: Option<Arc<ObjectConversion>>,
    /// True if the collection holds objects that were converted to a changed schema. The selection of properties is
    /// then not applied, because that selection has the old property names.
    is_converted: bool,
    handle: CollectionHandle,
    /// The active tenants, each with the number of objects that it had before the comparison.
    counted: OnceLock<Vec<(Tenant, u64)>>,
    /// The number of objects in the collection, if a job has just counted them, so that no new count is needed.
    known_count: Option<u64>,
}

impl InspectedEnd {
    pub async fn inspect(session: &Session, end: &End, replicas: &Replicas) -> Result<Self> {
        match end {
            End::Collection { connection, name } => {
                let client = Client::new(connection, Role::Source)?.with_replicas(replicas)?;
                InspectedEnd::from_live_collection(session, &client, name).await
            }
            End::Archive(path) => {
                let archive = Archive::open_by(path, &session.context().policy)?;
                for warning in archive.warnings() {
                    session.warn(&warning);
                }
                Ok(InspectedEnd::from_archive(archive))
            }
        }
    }

    /// Inspects the named collection on the server of `client`, as one end of a comparison.
    pub async fn from_live_collection(
        session: &Session,
        client: &Client,
        name: &CollectionName,
    ) -> Result<Self> {
        // A majority of the replicas is enough for a comparison; the result says so.
        let policy = session.context().policy;
        let own = policy.run("reach the server", || new_client_for_comparison(client));
        inspect_collection(session, Arc::new(own.await?), name).await
    }

    /// True for a live collection and for an archive of elysiactl; false for a file that another program wrote.
    pub fn is_live_or_native(&self) -> bool {
        self.archive().is_none_or(Archive::is_ours)
    }

    /// True for a file of another program that has only objects and no schema.
    pub fn is_archive_without_schema(&self) -> bool {
        self.archive()
            .and_then(Archive::foreign)
            .is_some_and(|foreign| foreign.lacks_definition)
    }

    /// The reason why some replicas of a live collection could not be reached; `None` if all were reached, or for an
    /// archive.
    pub fn unreachable_replicas_reason(&self) -> Option<&str> {
        match &self.holds {
            EndContent::Live(live) => live.client.degraded(),
            EndContent::Archived(_) => None,
        }
    }

    /// Creates the check that no replica of a live end is stale in the tenants of the scope; `None` for an archive.
    pub fn new_stale_replica_check<'a>(
        &'a self,
        session: &'a Session,
        policy: &'a Policy,
        scope: &Scope,
    ) -> Option<StaleReplicaCheck<'a>> {
        let EndContent::Live(live) = &self.holds else {
            return None;
        };
        let tenants = live.tenants_in_scope(&live.tenants, scope).collect();
        let check = StaleReplicaCheck::new(session, policy, &live.client, &live.name, tenants);
        Some(match &live.presence {
            Some(presence) => check.with_tenant_tracker(presence),
            None => check,
        })
    }

    /// Notes in the result that the read of a live end is not proven to have seen every replica. If `warns` is set,
    /// warns of an unmeasured read. With the consistency level `all`, that makes the result incomplete.
    pub fn report_unproven_read(
        &self,
        session: &Session,
        assurance: ReplicaReadGuarantee,
        warns: bool,
        found: &mut Comparison,
    ) {
        let EndContent::Live(live) = &self.holds else {
            return;
        };
        if warns && assurance == ReplicaReadGuarantee::Unmeasured {
            session.warn(&describe_unmeasured_read(&live.client, &live.name));
        }
        found.notes.push(format!("{}: {assurance}", self.title));
        if live.client.replicas().consistency == Consistency::All {
            found.left_out.push(format!(
                "objects that only other replicas of {} may have",
                self.title
            ));
        }
    }

    /// Allows the comparison to activate those tenants in `to_activate` that are inactive, so that they are read
    /// instead of being left out. Does nothing for an archive.
    pub fn allow_tenant_activation(&mut self, mut to_activate: TenantsToActivate) {
        if let EndContent::Live(live) = &mut self.holds {
            let is_allowed = |name: &String| to_activate.tenants.contains(&Tenant::named(name));
            let (allowed, inactive) = std::mem::take(&mut live.inactive)
                .into_iter()
                .partition(is_allowed);
            let allowed: Vec<String> = allowed;
            to_activate.tenants = allowed.iter().map(|name| Tenant::named(name)).collect();
            live.inactive = inactive;
            live.to_activate = (!allowed.is_empty()).then_some(to_activate);
        }
    }

    /// Makes a live end read the tenants that `presence` tracks in whatever state they are at each moment, and also new
    /// tenants that are active. The caller must check the collection's identity afterwards, and report the tenants that
    /// could not be read.
    pub fn adapt_to_tenant_changes(
        &mut self,
        presence: &Arc<TenantStateTracker>,
        folder: &Arc<JobFolder>,
    ) {
        let EndContent::Live(live) = &mut self.holds else {
            return;
        };
        // The comparison needs no witnesses, because the job checks its own.
        live.marks.witnesses.clear();
        if live.tenants != [Tenant::NONE] {
            presence.track_tenants(&live.tenants);
            live.tenants = presence.tenants();
            live.inactive = Vec::new();
            live.to_activate = Some(TenantsToActivate {
                tenants: BTreeSet::new(),
                folder: folder.clone(),
                visitor: None,
            });
            live.presence = Some(presence.clone());
            // Hidden tenants cannot go unnoticed, because reading a tenant that the API key no longer sees is an error.
            self.hides_tenants = false;
        }
    }

    /// Makes a live end read only one tenant, and present its objects as those of another tenant.
    pub fn read_tenant_renamed(&mut self, moved: TenantMove) {
        let EndContent::Live(live) = &mut self.holds else {
            return;
        };
        live.tenants.retain(|it| *it == moved.from);
        let is_inactive = live.inactive.iter().any(|it| it == moved.from.as_str());
        live.inactive = Vec::from_iter(is_inactive.then(|| moved.to.to_string()));
        live.moved = Some(moved);
        self.tenants = None;
        self.hides_tenants = false;
    }

    /// Makes a live end convert its selected objects to the other end's schema before they are compared.
    pub fn set_conversion(&mut self, conversion: Arc<ObjectConversion>) {
        if let EndContent::Live(live) = &mut self.holds {
            live.conversion = Some(conversion);
        }
    }

    /// Notes that this live collection holds the objects of the other end after their conversion to a changed schema,
    /// so that the selection of properties by their old names is not applied here.
    pub fn mark_objects_as_converted(&mut self) {
        if let EndContent::Live(live) = &mut self.holds {
            live.is_converted = true;
        }
    }

    pub fn archive(&self) -> Option<&Archive> {
        match &self.holds {
            EndContent::Live(_) => None,
            EndContent::Archived(archive) => Some(archive),
        }
    }

    /// The names of the inactive tenants that the comparison may not activate, and so cannot read. An archive has none.
    pub fn unreadable_inactive_tenants(&self) -> &[String] {
        match &self.holds {
            EndContent::Live(live) => &live.inactive,
            EndContent::Archived(_) => &[],
        }
    }

    /// Returns the ranges of keys in which this end and the `other` are compared in parallel. There are several ranges
    /// only if one end is an archive, whose table of contents shows where to cut, and the other is a collection, which
    /// can be read from any key.
    pub fn ranges_to_compare_concurrently(
        &self,
        other: &InspectedEnd,
        tuning: &Tuning,
    ) -> Vec<Bounds> {
        let spans = match (&self.holds, &other.holds) {
            (EndContent::Archived(archive), EndContent::Live(live))
            | (EndContent::Live(live), EndContent::Archived(archive))
                if !live.has_tenants_needing_activation() && live.moved.is_none() =>
            {
                frames_in_key_order(archive)
            }
            _ => None,
        };
        even_key_ranges(&spans.unwrap_or_default(), tuning)
    }

    /// Opens for each range a feed, which returns the range's pages of objects in the order of their keys. An archive
    /// that is known to be `unsorted` is sorted first, and has a single range. `listed` is what earlier attempts have
    /// read of a live end.
    pub async fn open_sorted_feeds(
        &self,
        session: &Session,
        scope: &Scope,
        ranges: &[Bounds],
        unsorted: bool,
        listed: &ListedObjects,
    ) -> Result<Vec<Feed>> {
        let policy = session.context().policy;
        let selection = self.selection_to_read(&scope.selection);
        match &self.holds {
            EndContent::Live(live) => {
                let selection = Selection {
                    tenants: None,
                    properties: if live.is_converted {
                        None
                    } else {
                        selection.properties.clone()
                    },
                    ..selection
                };
                let ranges =
                    Vec::from_iter(ranges.iter().map(|it| live.range_with_original_tenant(it)));
                let feeds = live
                    .open_sorted_feeds(scope, selection, &ranges, listed, &policy)
                    .await;
                lookup::warn_if_counting_by_listing(session, &live.client);
                feeds
            }
            EndContent::Archived(archive)
                if !archive.older_archive_names().is_empty()
                    && frames_in_key_order(archive).is_none() =>
            {
                let range = ranges.first().unwrap_or(&Bounds::ALL_KEYS);
                let sorted = SortedTenants::new(session, archive, selection, range);
                Ok(vec![Feed::SortedTenants(Box::new(sorted))])
            }
            EndContent::Archived(archive) => {
                let source = Arc::new(archive.source().only(selection));
                let pages = |lanes| Pages::new(&policy, READ, source.clone(), lanes, ARCHIVED_PAGE);
                let spans = if unsorted {
                    None
                } else {
                    frames_in_key_order(archive)
                };
                let Some(spans) = spans else {
                    let doing = format!("sort the objects of {}", self.title);
                    session.reporter.event(&Event::Stage { doing: &doing });
                    let sorted = sort::sort_by_key(pages(source.lanes()), &session.state).await?;
                    return Ok(vec![Feed::Sorted(sorted)]);
                };
                let lane = |span: &Span<'_>| Bounds::Frames {
                    from: span.unit,
                    to: span.unit + 1,
                };
                let feed = |(range, number): (&Bounds, _)| {
                    let within = spans.iter().filter(|span| range.contains_key(span.last));
                    Feed::Archived(
                        pages(within.map(lane).collect()).into_parallel_reader(1, number),
                    )
                };
                Ok(ranges.iter().zip(0..).map(feed).collect())
            }
        }
    }

    /// Checks that a live collection was not deleted or re-created while it was read, and fails if it was. Returns a
    /// note for the user if the identity of the collection is uncertain.
    pub async fn check_collection_not_replaced(&self, session: &Session) -> Result<Option<String>> {
        let EndContent::Live(live) = &self.holds else {
            return Ok(None);
        };
        let policy = session.context().policy;
        match identify_collection(&policy, &live.client, &live.name, &live.marks).await? {
            IsSameCollection::Yes(_) => Ok(None),
            // The collection was empty.
            IsSameCollection::Unknown(IdentityDoubt::NoMarks(_)) => Ok(None),
            IsSameCollection::Unknown(doubt) => Ok(Some(format!("{}: {doubt}", self.title))),
            IsSameCollection::No(why) => Err(Error::new(
                Kind::SourceRefused,
                format!("{why} while it was read"),
            )
            .with_hint("compare again")),
        }
    }
}

impl Live {
    /// True if the comparison may have to activate tenants of this collection in order to read them.
    fn has_tenants_needing_activation(&self) -> bool {
        self.presence
            .as_ref()
            .map_or(self.to_activate.is_some(), |it| {
                it.has_tenants_to_activate()
            })
    }

    /// Translates a range of the comparison into the keys that the server has, if the tenant is compared under another
    /// name.
    fn range_with_original_tenant(&self, range: &Bounds) -> Bounds {
        match &self.moved {
            Some(moved) => range.same_ids_in_tenant(&moved.from),
            None => range.clone(),
        }
    }

    /// Opens for each range a feed of the collection's objects in key order, limited to the tenants of the `scope`.
    async fn open_sorted_feeds(
        &self,
        scope: &Scope,
        selection: Selection,
        ranges: &[Bounds],
        listed: &ListedObjects,
        policy: &Policy,
    ) -> Result<Vec<Feed>> {
        let inactive: BTreeSet<Tenant> = match &self.to_activate {
            Some(to_activate) => self.tenants_in_scope(&to_activate.tenants, scope).collect(),
            None => BTreeSet::new(),
        };
        let mut active: Vec<Tenant> = self.tenants_in_scope(&self.tenants, scope).collect();
        active.retain(|tenant| ranges.iter().any(|it| it.has_keys_left_in_tenant(tenant)));
        let all: Vec<Tenant> = active.iter().chain(&inactive).cloned().collect();

        let counts = self.count_objects_per_tenant(policy, &active).await?;
        let mut of_tenants = key_ranges_by_tenants(&counts);
        if let [range] = ranges {
            clamp_lanes_to_range(&mut of_tenants, range);
        }

        let fields = Fields::properties_and_optional_vectors(!scope.selection.without_vectors);
        let source = self
            .handle
            .new_object_source(fields, all.clone())
            .counted(counts);
        let source = source
            .with_tenant_renamed(self.moved.clone())
            .only(selection)
            .converted(self.conversion.clone());
        let Some(TenantsToActivate {
            folder, visitor, ..
        }) = &self.to_activate
        else {
            return Ok(self.open_feed_per_range(source, ranges, of_tenants, Feed::Live));
        };

        let mut source = ActivatingSource::new(source, &self.handle, folder, &all, &inactive)
            .with_window_visitor(visitor.clone())
            .with_earlier_read_counts(&listed.counts);
        if let Some(presence) = &self.presence {
            source = source
                .with_tenant_tracker(presence)
                .with_unreadable_tenant_handling(IfUnreadable::Ignore);
        }
        let of_tenants = if self.has_tenants_needing_activation() {
            Vec::new()
        } else {
            of_tenants
        };
        Ok(self.open_feed_per_range(source, ranges, of_tenants, Feed::Activated))
    }

    /// Opens one feed of the collection's pages for each range of keys. If there is only one range, its feed reads the
    /// smaller ranges `of_tenants` in parallel.
    fn open_feed_per_range<S: Source>(
        &self,
        source: S,
        ranges: &[Bounds],
        of_tenants: Vec<Bounds>,
        feed: fn(Pages<Arc<S>>) -> Feed,
    ) -> Vec<Feed> {
        let source = Arc::new(source);
        if ranges.len() == 1 && of_tenants.len() > 1 {
            let pages = |lanes| {
                self.handle
                    .page_reader_for_ranges(source.clone(), lanes, SMALLER_PAGE)
            };
            return vec![Feed::Tenants(ParallelPages::start_reading(
                of_tenants, pages,
            ))];
        }
        let most = if ranges.len() == 1 {
            PAGE
        } else {
            SMALLER_PAGE
        };
        let of_range = |(range, number): (&Bounds, _)| {
            let pages =
                self.handle
                    .page_reader_for_ranges(source.clone(), vec![range.clone()], most);
            feed(pages.into_parallel_reader(ranges.len(), number))
        };
        ranges.iter().zip(0..).map(of_range).collect()
    }

    /// Returns the number of objects in each of the `active` tenants, and asks the server unless a job has just counted
    /// them. Counting in advance pays off: one request counts a hundred tenants, and each known count saves a request
    /// when the tenant is read.
    async fn count_objects_per_tenant(
        &self,
        policy: &Policy,
        active: &[Tenant],
    ) -> Result<Vec<(Tenant, u64)>> {
        if let Some(presence) = &self.presence {
            return policy
                .run("count objects", || {
                    presence.active_tenant_object_counts(active)
                })
                .await;
        }
        if let Some(count) = self.known_count {
            return Ok(vec![(Tenant::NONE, count)]);
        }
        let counts = ServerHandle::new(policy, &self.client)
            .counts_of(&self.name, active)
            .await?;
        let counts: Vec<(Tenant, u64)> = active.iter().cloned().zip(counts).collect();
        // If everything is read a second time, the first count remains.
        let _ = self.counted.set(counts.clone());
        Ok(counts)
    }

    fn tenants_in_scope<'a>(
        &self,
        tenants: impl IntoIterator<Item = &'a Tenant>,
        scope: &Scope,
    ) -> impl Iterator<Item = Tenant> {
        let tenants = tenants.into_iter().filter(|tenant| {
            let shown = self.moved.as_ref().map_or(*tenant, |it| &it.to);
            scope.objects && scope.includes_tenant(shown)
        });
        tenants.cloned()
    }
}
