//! Connects to a server, finds a collection on it, and describes the collection in a plan.
//!
//! The first contact checks that the server's version is supported, and chooses between gRPC and REST. A missing
//! collection or an alias becomes an error with a hint. Nothing is changed on the server. The module also matches
//! `--tenant` patterns, and makes the paths of archives absolute.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::time::Duration;

use crate::error::{Error, IoContext, Kind, Reaction, Result};
use crate::event::{Event, Plan};
use crate::journal::State;
use crate::live::identity::replicas;
use crate::live::tenants::presence::fetch_tenants_with_status;
use crate::model::{CollectionName, Definition, PropertyType, Tenant, closest, selected_by};
use crate::printed;
use crate::recorded::unfinished;
use crate::session::Session;
use crate::storage;
use crate::weaviate::{
    Capability, Client, Collection, Incarnation, Meta, NEWEST_TESTED, Role, TenantStatus,
    Transport, referring, version_numbers,
};

/// The time that is added to the limit of the first contact with a server, so that a request which starts just before
/// the limit can finish.
const TIME_FOR_LAST_TRY: Duration = Duration::from_millis(500);

/// The number of empty tenants after which the check of gRPC is left to the first page that has objects.
const MOST_EMPTY_TENANTS: usize = 4;

/// A collection that was looked up on a server with a supported version: its schema, and the version of that server.
#[derive(Clone)]
pub(crate) struct LiveCollection {
    /// The Weaviate version of the server that has the collection.
    pub version: String,
    pub definition: Definition,
    /// True if the collection exists on the server. False if it is deleted and only an interrupted job knows its
    /// schema.
    pub is_there: bool,
}

/// Makes the first contact with a server and returns its Weaviate version. Refuses versions that are too old, and warns
/// about untested ones.
pub(crate) async fn connect_and_check_version(
    session: &Session,
    client: &Client,
) -> Result<String> {
    let meta = connect_and_fetch_metadata(session, client).await?;
    check_version_is_supported(session, client, &meta)?;
    Ok(meta.version)
}

/// Makes the first contact with a server and returns its metadata, such as the version. With `--wait-for-server`, waits
/// until the server is ready.
async fn connect_and_fetch_metadata(session: &Session, client: &Client) -> Result<Meta> {
    let is_awaited = session.policy.wait_for_server.is_some();
    let policy = session.first_contact_retry_policy();
    let meeting = policy.run("reach the server", async || {
        let meta = client.meta().await?;
        if is_awaited {
            client.check_ready().await?;
        }
        Ok(meta)
    });
    let met = with_first_contact_timeout(session, client, meeting).await;
    session.policy.progress.begin();
    client.set_rate_limit_retry_policy(session.context().policy);
    met.map_err(
        |error| match (error.kind(), session.first_contact_timeout()) {
            (Kind::Exhausted, Some(_)) => error.with_hint(
                "start the server or check --url; --wait-for-server 5m waits until it is up",
            ),
            _ => error,
        },
    )
}

/// Runs `contact`, a first request to a server, under the short time limit of commands that change nothing: for them, a
/// server that does not answer counts as down. Other commands have no such limit.
async fn with_first_contact_timeout<T>(
    session: &Session,
    client: &Client,
    contact: impl Future<Output = Result<T>>,
) -> Result<T> {
    let Some(look) = session.first_contact_timeout() else {
        return contact.await;
    };
    // The last try may start just before the time is up.
    let most = look + TIME_FOR_LAST_TRY;
    match tokio::time::timeout(most, contact).await {
        Ok(brought) => brought,
        Err(_) => Err(Error::new(
            Kind::Exhausted,
            format!(
                "cannot reach Weaviate at {}: no answer within {}",
                client.address(),
                humantime::format_duration(most)
            ),
        )),
    }
}

/// Checks and returns the server's version like [`connect_and_check_version`], and also connects to gRPC, for commands
/// that move objects. If gRPC fails, warns and uses REST, unless `--transport` demands gRPC.
pub(crate) async fn connect_rest_and_grpc(session: &Session, client: &Client) -> Result<String> {
    let (version, ()) = connect_grpc_during(session, client, async { Ok(()) }).await?;
    Ok(version)
}

/// Checks the server's version, then connects to gRPC while `work` runs over REST. Returns the version and the result
/// of `work`.
pub(crate) async fn connect_grpc_during<T>(
    session: &Session,
    client: &Client,
    work: impl Future<Output = Result<T>>,
) -> Result<(String, T)> {
    let meta = connect_and_fetch_metadata(session, client).await?;
    check_version_is_supported(session, client, &meta)?;
    let ((), done) = tokio::try_join!(connect_grpc_or_use_rest(session, client, &meta), work)?;
    Ok((meta.version, done))
}

/// Connects the client to the server's gRPC port. If that fails or the server is too old, the client uses REST, unless
/// `--transport` demands gRPC.
async fn connect_grpc_or_use_rest(session: &Session, client: &Client, meta: &Meta) -> Result<()> {
    let policy = session.first_contact_retry_policy();
    if !Capability::CurrentApi.is_in(meta.version_numbers()) {
        return use_rest_for_old_server(client, meta);
    }
    if let Err(error) = client.grpc_check().require_address() {
        if client.transport() == Transport::Grpc {
            return Err(error);
        }
        session.warn(&format!(
            "{error}; using REST for objects, which is slower; {}",
            error.hint().unwrap_or_default()
        ));
        return Ok(());
    }
    let reporter = session.reporter.clone();
    client.grpc_check().on_late_failure(move |error| {
        reporter.event(&Event::Warning(&rest_fallback_warning(error)));
    });
    let limit = meta.grpc_max_message_size;
    // gRPC is retried only if the user demands it; otherwise REST is good enough.
    let reached = match client.transport() {
        Transport::Grpc => {
            let reach = policy.run("reach gRPC", || client.reach_grpc(limit));
            with_first_contact_timeout(session, client, reach).await
        }
        _ => with_first_contact_timeout(session, client, client.reach_grpc(limit)).await,
    };
    reached.or_else(|error| fall_back_to_rest(session, client, error))
}

/// Makes the client use only REST, for an old server whose gRPC messages differ from the current ones. Fails if
/// `--transport` demands gRPC.
fn use_rest_for_old_server(client: &Client, meta: &Meta) -> Result<()> {
    client.avoid_grpc();
    match client.transport() {
        Transport::Grpc => {
            let address = client.address();
            let version = &meta.version;
            let what = format!("{address} runs Weaviate {version}, which is read only over REST");
            Err(Error::new(Kind::Incompatible, what)
                .with_hint("run the command without --transport"))
        }
        _ => Ok(()),
    }
}

/// Fails if the server's version is so old that elysiactl only reads from it. Callers check this before they change
/// anything.
pub(crate) fn check_version_allows_writes(client: &Client, version: &str) -> Result<()> {
    if version_numbers(version).is_none_or(|version| Capability::CurrentApi.is_in(version)) {
        return Ok(());
    }
    let what = format!(
        "{} runs Weaviate {version}, which is only read; the oldest version that can be \
         changed is {}",
        client.address(),
        Capability::CurrentApi.first_release()
    );
    Err(Error::new(Kind::Incompatible, what)
        .with_kept("nothing was changed")
        .with_hint("upgrade the server, or copy its collections to a newer one"))
}

/// Checks that gRPC leads to the same server as REST, by reading from `tenant`, which must be active, over both. If the
/// check fails, warns and uses REST, unless `--transport` demands gRPC.
pub(crate) async fn check_grpc_is_same_server(
    session: &Session,
    client: &Client,
    name: &CollectionName,
    tenant: &Tenant,
) -> Result<()> {
    check_grpc_server_via_tenants(session, client, name, std::slice::from_ref(tenant)).await
}

/// Checks that gRPC leads to the same server as REST, by reading over both from the first of `tenants` that is still
/// active and has objects. If the check fails, warns and uses REST, unless `--transport` demands gRPC.
pub(crate) async fn check_grpc_server_via_tenants(
    session: &Session,
    client: &Client,
    name: &CollectionName,
    tenants: &[Tenant],
) -> Result<()> {
    let policy = session.context().policy;
    let mut empty = 0;
    for tenant in tenants {
        let Err(error) = policy
            .run("compare gRPC with REST", || {
                client.grpc_check().confirm(name, tenant)
            })
            .await
        else {
            empty += 1;
            if !client.grpc_check().awaits_confirmation(name) || empty == MOST_EMPTY_TENANTS {
                break;
            }
            continue;
        };
        let names = Vec::from_iter(tenant.name().map(str::to_owned));
        let active = fetch_tenants_with_status(client, name, &names, TenantStatus::Hot).await;
        if !active.is_ok_and(|active| active != names) {
            return fall_back_to_rest(session, client, error);
        }
    }
    Ok(())
}

/// Warns once if the server offers no way to count objects, so that the client counts them by listing them, which is
/// slow.
pub(crate) fn warn_if_counting_by_listing(session: &Session, client: &Client) {
    if client.counts().has_news_of_listing() {
        session.warn(&format!(
            "{} offers neither GraphQL nor gRPC for counting; objects are counted by listing \
             them, which is slower",
            client.address()
        ));
    }
}

/// The name of the protocol over which objects will be written, "gRPC" or "REST", as far as it is known before the
/// first write.
pub(crate) fn write_protocol_name(client: &Client) -> &'static str {
    if client.reaches_grpc() {
        "gRPC"
    } else {
        "REST"
    }
}

/// Handles a failure of gRPC: warns that objects go over REST instead, or returns `error` if `--transport` demands
/// gRPC.
fn fall_back_to_rest(session: &Session, client: &Client, error: Error) -> Result<()> {
    if client.transport() == Transport::Grpc {
        return Err(error);
    }
    session.warn(&rest_fallback_warning(&error));
    Ok(())
}

fn rest_fallback_warning(error: &Error) -> String {
    format!("{error}; using REST for objects")
}

/// Refuses a server whose version is unknown, too old to be read, or too old to be the target of a job. Warns if the
/// version is newer than the newest tested one.
fn check_version_is_supported(session: &Session, client: &Client, meta: &Meta) -> Result<()> {
    match meta.version_numbers() {
        Some(version) if !Capability::Cursor.is_in(version) => Err(Error::new(
            Kind::Incompatible,
            format!(
                "{} runs Weaviate {}; the oldest supported version is {}",
                client.address(),
                meta.version,
                Capability::Cursor.first_release()
            ),
        )
        .with_hint("upgrade the server")),
        Some(version)
            if !Capability::CurrentApi.is_in(version) && client.role() == Role::Target =>
        {
            check_version_allows_writes(client, &meta.version)
        }
        Some(version) if version > NEWEST_TESTED => {
            session.warn(&format!(
                "{} runs Weaviate {}; the newest tested version is {}.{}",
                client.address(),
                meta.version,
                NEWEST_TESTED.0,
                NEWEST_TESTED.1
            ));
            Ok(())
        }
        Some(_) => Ok(()),
        None => Err(Error::new(
            Kind::Incompatible,
            format!(
                "{} reports an unknown version: `{}`",
                client.address(),
                meta.version
            ),
        )),
    }
}

/// Connects to a server over REST and gRPC, and finds a collection that must exist. This is for commands that move
/// objects.
pub(crate) async fn find_collection_and_connect_grpc(
    session: &Session,
    client: &Client,
    name: &CollectionName,
) -> Result<LiveCollection> {
    let version = connect_rest_and_grpc(session, client).await?;
    read_required_schema(session, client, name, version).await
}

/// Connects to a server over REST, checks its version, and finds a collection that must exist.
pub(crate) async fn connect_and_find_collection(
    session: &Session,
    client: &Client,
    name: &CollectionName,
) -> Result<LiveCollection> {
    let version = connect_and_check_version(session, client).await?;
    read_required_schema(session, client, name, version).await
}

/// Reads the schema of a collection that must exist, on a server whose `version` is already checked. The schema of an
/// old server is translated to the current form. If `name` is an alias, the error names the real collection.
pub(crate) async fn read_required_schema(
    session: &Session,
    client: &Client,
    name: &CollectionName,
    version: String,
) -> Result<LiveCollection> {
    match session.server_handle(client).collection(name).await? {
        Collection::Found(definition) => Ok(LiveCollection {
            definition: if Capability::CurrentApi.is_in(version_numbers(&version)) {
                definition
            } else {
                definition.translated()?.0
            },
            version,
            is_there: true,
        }),
        Collection::Alias(real) => Err(Error::new(
            Kind::Usage,
            format!("`{name}` is an alias of collection `{real}`"),
        )
        .with_hint(format!("use the name of the collection: `{real}`"))),
        Collection::Missing => Err(missing_collection_error(session, client, name).await),
    }
}

/// The error for a collection that does not exist. If an unfinished job needs it, the hint says how to end that job.
/// Otherwise it suggests, for a source, the most similar name on the server.
async fn missing_collection_error(
    session: &Session,
    client: &Client,
    name: &CollectionName,
) -> Error {
    let message = format!("there is no collection `{name}` at {}", client.address());
    let error = Error::new(Kind::NotFound, message);
    // If the jobs or the collections cannot be listed, the error only lacks that advice.
    let users = unfinished::users_of(&session.state, name.as_str()).unwrap_or_default();
    if let Some(State { job, .. }) = users.first() {
        return error.with_hint(format!(
            "job {job} is unfinished and needs it; if this is the right server, end the job with `{}`",
            printed::jobs_cancel(&job)
        ));
    }
    let there = session
        .server_handle(client)
        .collections()
        .await
        .unwrap_or_default();
    // A command that changes or deletes must not be led to another collection.
    let names: Vec<CollectionName> = if client.role() == Role::Source {
        there.iter().flat_map(Definition::name).collect()
    } else {
        Vec::new()
    };
    error.with_hint(hint_for(name.as_str(), &names))
}

/// The hint for a collection name that is not among `names`: it suggests the most similar one, or else the command that
/// lists the collections.
pub fn hint_for(name: &str, names: &[CollectionName]) -> String {
    match closest(name, names.iter().map(CollectionName::as_str)) {
        Some(meant) => format!("did you mean `{meant}`?"),
        None => format!("run `{}` for a list of collections", printed::col_ls()),
    }
}

/// Waits until all shards of the collection are available, and returns their names, which identify the collection. The
/// list is empty if shards cannot identify it, as with tenants. The user is warned if that takes more than one retry.
pub(crate) async fn wait_for_shard_names(
    session: &Session,
    client: &Client,
    name: &CollectionName,
    definition: &Definition,
) -> Result<Incarnation> {
    let policy = session.context().policy;
    let mut tries = policy.tries("check the collection");
    let mut failures = 0;
    loop {
        let look = async {
            let seen = Incarnation::of(client, name, definition).await?;
            client.check_node_urls(name).await.map(|()| seen)
        };
        match look.await {
            Ok(seen) => {
                replicas::warn_of_replica_problems(session, client);
                return Ok(seen);
            }
            Err(error) => {
                if error.reaction() == Reaction::Suspect
                    && client.role() == Role::Source
                    && matches!(client.collection(name).await, Ok(Collection::Missing))
                {
                    return Err(missing_collection_error(session, client, name).await);
                }
                // A single failure, such as a lost connection, is not worth a warning.
                failures += 1;
                if failures == 2 && error.is_transient() {
                    warn_of_retry_wait(session, &error);
                }
                tries.pause(error).await?;
            }
        }
    }
}

/// Warns that the job waits for the cause of `error` to pass, and says for how long `--retry-for` lets it wait.
pub(crate) fn warn_of_retry_wait(session: &Session, error: &Error) {
    let most = session.policy.patience.map(|patience| {
        let seconds = Duration::from_secs(patience.as_secs().max(1));
        format!(", at most {}", humantime::format_duration(seconds))
    });
    let most = most.unwrap_or_default();
    session.warn(&format!("{error}; waiting for it{most} (--retry-for)"));
}

/// The tenants among `names` that match at least one of the `--tenant` patterns. Fails if a pattern matches no tenant.
pub(crate) fn tenants_matching_patterns<'a>(
    patterns: &[String],
    names: impl Iterator<Item = &'a str> + Clone,
    collection: &str,
) -> Result<BTreeSet<String>> {
    match match_tenant_patterns(patterns, names) {
        (chosen, None) => Ok(chosen),
        (_, Some(pattern)) => Err(Error::new(
            Kind::NotFound,
            format!("collection `{collection}` has no tenant `{pattern}`"),
        )),
    }
}

/// The tenants among `names` that match at least one of the patterns, and the first pattern that matches none.
pub(crate) fn match_tenant_patterns<'a, 'p>(
    patterns: &'p [String],
    names: impl Iterator<Item = &'a str> + Clone,
) -> (BTreeSet<String>, Option<&'p String>) {
    let mut chosen = BTreeSet::new();
    let mut unmatched = None;
    let all = BTreeSet::from_iter(names.clone());
    for pattern in patterns {
        // A printed command may name thousands of tenants, and each search by pattern reads all names.
        let matching = match all.get(pattern.as_str()) {
            Some(name) => vec![*name],
            None => selected_by(pattern, names.clone()),
        };
        unmatched = unmatched.or(matching.is_empty().then_some(pattern));
        chosen.extend(matching.into_iter().map(str::to_owned));
    }
    (chosen, unmatched)
}

/// Adds a summary of a collection's schema to the plan that the user sees: the numbers of properties and vectors, the
/// collections that it refers to, and the replication factor.
pub(crate) fn add_schema_summary(plan: &mut Plan, definition: &Definition) {
    if let Ok(properties) = definition.properties() {
        plan.number("properties", properties.len() as u64);
    }
    if let Ok(vectors) = definition.vectors() {
        // Without named vectors, the server adds an unnamed one to a definition that does not mention it.
        let legacy = u64::from(vectors.has_legacy || vectors.named.is_empty());
        plan.number("vectors", legacy + vectors.named.len() as u64);
    }
    if let Ok(references) = definition.references()
        && !references.is_empty()
    {
        let targets = references.iter().flat_map(PropertyType::targets);
        let targets: BTreeSet<&str> = targets.map(CollectionName::as_str).collect();
        let targets: Vec<&str> = targets.into_iter().collect();
        let words = targets.join(", ");
        plan.typed("refers to", words, targets);
    }
    let factor = definition
        .value()
        .ok()
        .and_then(|value| value.pointer("/replicationConfig/factor")?.as_u64());
    if let Some(factor) = factor {
        plan.number("replication factor", factor);
    }
}

/// Adds to a plan the other collections that refer to the collection `name`, with the warning that their references
/// will point to objects that no longer exist.
pub(crate) async fn add_referring_collections(
    session: &Session,
    client: &Client,
    name: &CollectionName,
    plan: &mut Plan,
) -> Result<()> {
    add_referring_collections_except(session, client, name, &[], plan).await
}

/// Like [`add_referring_collections`], but leaves out the `replaced` collections, whose references the job replaces too.
pub(crate) async fn add_referring_collections_except(
    session: &Session,
    client: &Client,
    name: &CollectionName,
    replaced: &[&CollectionName],
    plan: &mut Plan,
) -> Result<()> {
    let listed = session.server_handle(client).collections();
    let referring = match listed.await {
        Ok(mut collections) => {
            collections.retain(|it| !it.name().is_ok_and(|own| replaced.contains(&&own)));
            referring(name, &collections)?
        }
        Err(error) if error.kind() == Kind::Unauthorised => {
            plan.words(
                "referred to by",
                "unknown: the key has no permission to list collections",
            );
            return Ok(());
        }
        Err(error) => return Err(error),
    };
    if session.server_handle(client).may_hide_collections().await? {
        session.warn(&format!(
            "cannot check whether other collections refer to `{name}`, because the key may read \
             only some collections"
        ));
    }
    if !referring.is_empty() {
        let words = format!(
            "{}; these references will point to missing objects",
            referring.join(", ")
        );
        plan.typed("referred to by", words, referring);
    }
    Ok(())
}

/// Resolves the symbolic links in the part of `path` that exists, so that a destination has the same name before and
/// after it is created.
fn resolve_existing_symlinks(path: &Path) -> PathBuf {
    match (path.canonicalize(), path.parent(), path.file_name()) {
        (Ok(real), ..) => real,
        (Err(_), Some(parent), Some(name)) => resolve_existing_symlinks(parent).join(name),
        _ => path.to_owned(),
    }
}

/// The absolute form of `path`, with symbolic links resolved, which does not depend on the folder in which a later
/// command is started. The URL of an object store is returned unchanged.
pub(crate) fn absolute_path(path: &Path) -> Result<String> {
    if storage::is_remote(path) {
        return Ok(path.display().to_string());
    }
    let absolute =
        std::path::absolute(path).doing(|| format!("cannot use `{}`", path.display()))?;
    Ok(resolve_existing_symlinks(&absolute).display().to_string())
}

/// Sorts items by the absolute form of the path that `path` returns for each. Fails if a path cannot be made absolute.
pub(crate) fn sort_by_absolute_path<T>(all: &mut [T], path: fn(&T) -> &PathBuf) -> Result<()> {
    for one in &*all {
        absolute_path(path(one))?;
    }
    all.sort_by_cached_key(|one| absolute_path(path(one)).unwrap_or_default());
    Ok(())
}

/// Fails if a job is to cover all tenants of a collection, because `chosen` is empty, and the API key may not see all
/// of them.
pub(crate) async fn check_all_tenants_visible(
    session: &Session,
    client: &Client,
    name: &CollectionName,
    chosen: &[String],
) -> Result<()> {
    if !chosen.is_empty() {
        return Ok(());
    }
    session.server_handle(client).check_sees_tenants(name).await
}
