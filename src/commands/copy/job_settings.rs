//! Records the options of a copy in its job: the identity that every attempt must match, and the flags that stay in
//! force once any attempt was given them.

use std::collections::BTreeSet;
use std::time::Duration;

use serde_json::json;

use crate::commands::copy::{BlockWrites, CopyOptions};
use crate::compare::verify::stage;
use crate::error::{Error, Kind, Result};
use crate::job::{Identity, JobKind, Member};
use crate::journal::{Flag, Note, NoteName, State};
use crate::model::Definition;
use crate::receiver::{COPY_SWITCH_ALIAS, Reshape};
use crate::recorded::RecordedJob;
use crate::recorded::notes::{CATCH_UP, FORCE_SCHEMA};
use crate::recorded::setting_names::{REFERENCES, SCHEMA, SYNC};

/// The name of the identity's setting that holds the value of `--tenant-for-all`.
const TENANT_FOR_ALL: &str = "tenant for all";

/// The flag that is set once a sync has passed its checks and begins to write to its standbys.
pub(super) const CHANGES_STANDBYS: Flag = Flag::new(NoteName::CHANGES_STANDBYS);
/// The note with the longest time for which `--block-writes` may block writes, in milliseconds.
const BLOCK_WRITES: Note<u64> = Note::new(NoteName::BLOCK_WRITES);
/// The note with the value of `--drain`: how long the source stays blocked after an alias is switched, in milliseconds.
const DRAIN: Note<u64> = Note::new(NoteName::DRAIN);
/// The flag in the job's state that is set if any attempt was given `--leave-blocked`.
const LEAVE_BLOCKED: Flag = Flag::new(NoteName::LEAVE_BLOCKED);
/// The flag in the job's state that is set if `--revectorize` was given, or the user has confirmed its cost.
const REVECTORIZE: Flag = Flag::new(NoteName::REVECTORIZE);
/// The names of the vectors that the job does not copy, because the target computes or keeps its own. They are
/// separated by commas.
const VECTORS_LEFT_OUT: Note<String> = Note::new(NoteName::VECTORS_LEFT_OUT);

/// Builds the identity of a copy: the options that a later attempt must match to resume the job.
pub(super) fn job_identity_of_copy(requests: &[CopyOptions]) -> Result<Identity> {
    let request = first_entry_or_error(requests)?;

    // Every option is named, so that a new one does not compile until it is decided here.
    let CopyOptions {
        tenants,
        inactive,
        subset,
        skip_vectors,
        skip_references,
        merge,
        on_conflict,
        tenant_for_all,
        coerce_dates,
        sync,
        reshape_hash,
        // These options differ between the collections of a job, and are read from each of them below.
        collection: _,
        name: _,
        reshape: _,
        // The job's state has notes for these options, so a later attempt may add them.
        verify: _,
        catch_up: _,
        switch_alias: _,
        block_writes: _,
        force_schema: _,
        revectorize: _,
        // These options follow from others, or concern only the checks before the job starts.
        moved: _,
        adopts: _,
        is_matched: _,
    } = request;

    let sources: Vec<String> = requests
        .iter()
        .map(|it| it.collection.to_string())
        .collect();
    let targets: Vec<&str> = requests.iter().map(|it| it.name.as_str()).collect();
    let plain = Identity::of(JobKind::Copy, &sources.join(", "), &targets.join(", "));

    let mut settings: Vec<(String, String)> = inactive.to_identity_setting().into_iter().collect();
    let is_reshaped = requests.iter().any(|it| !it.reshape.is_empty());
    // Each collection may get a different part of the schema patch, so each has its own hash.
    let mut hashes = Vec::from_iter(requests.iter().map(|it| hash_schema_changes(&it.reshape)));
    hashes.dedup();
    let hash = is_reshaped.then(|| hashes.join(" "));
    let hash = hash.or_else(|| reshape_hash.clone());
    settings.extend(hash.map(|hash| (SCHEMA.to_owned(), hash)));

    if *skip_references {
        settings.push((REFERENCES.to_owned(), "no".to_owned()));
    }
    if let Some(name) = tenant_for_all {
        settings.push((TENANT_FOR_ALL.to_owned(), name.clone()));
    }
    if *coerce_dates {
        settings.push(("coerce dates".to_owned(), "yes".to_owned()));
    }
    if sync.is_some() {
        settings.push((SYNC.to_owned(), "yes".to_owned()));
    }

    Ok(subset.add_to_job_identity(Identity {
        collections: if sources.len() > 1 {
            sources
        } else {
            Vec::new()
        },
        settings,
        tenants: tenants.clone(),
        with_vectors: !*skip_vectors,
        merge: *merge,
        conflict: *on_conflict,
        ..plain
    }))
}

/// Returns the entry of the job's first collection, which stands for all because they share servers and settings. Fails
/// if there is none.
pub(super) fn first_entry_or_error<T>(group: &[T]) -> Result<&T> {
    group
        .first()
        .ok_or_else(|| Error::new(Kind::Usage, "no collection was named"))
}

/// True if the job gives its targets a schema that the user has changed.
pub(super) fn has_user_schema_changes(state: &State) -> bool {
    RecordedJob::of(state)
        .settings()
        .schema_change_hash()
        .is_some()
}

/// True if any attempt of the job has named an alias with `--switch-alias` for one of its collections.
pub(super) fn switches_aliases(state: &State) -> bool {
    let mut members = (0..).zip(state.spec.identity.targets());
    members.any(|(member, _)| COPY_SWITCH_ALIAS.of_member(member).is_in(state))
}

fn hash_schema_changes(reshape: &Reshape) -> String {
    let changes = json!([
        reshape.schema.as_ref().map(Definition::text),
        reshape.patch,
        reshape.replication_factor,
        reshape.shards,
        reshape.without_vectorizers,
    ]);
    blake3::hash(changes.to_string().as_bytes()).to_hex()[..16].to_owned()
}

/// Records in the job's state the options that a later attempt may add, such as `--verify` and `--catch-up`.
pub(super) fn record_options_in_state(request: &CopyOptions, member: Member, state: &mut State) {
    if request.verify {
        stage::WANTED.set(state);
    }
    if request.force_schema {
        FORCE_SCHEMA.set(state);
    }
    if request.catch_up || request.block_writes.is_some() {
        CATCH_UP.set(state);
    }
    if let Some(alias) = &request.switch_alias {
        COPY_SWITCH_ALIAS.of_member(member).set(state, alias);
    }
    if let Some(block) = &request.block_writes {
        BLOCK_WRITES.set(state, &whole_millis(block.at_most));
        if let Some(drain) = block.drain {
            DRAIN.set(state, &whole_millis(drain));
        }
        if block.stays {
            LEAVE_BLOCKED.set(state);
        }
    }
    if request.revectorize {
        REVECTORIZE.set(state);
    }
}

/// Converts a duration to whole milliseconds, rounded down.
pub(super) fn whole_millis(time: Duration) -> u64 {
    u64::try_from(time.as_millis()).unwrap_or(u64::MAX)
}

/// Records in the state of a new job the vectors of one collection that it does not copy.
pub(super) fn record_skipped_vectors(
    left_out: &BTreeSet<String>,
    member: Member,
    state: &mut State,
) {
    if !left_out.is_empty() {
        let names = Vec::from_iter(left_out.iter().cloned()).join(",");
        VECTORS_LEFT_OUT.of_member(member).set(state, &names);
    }
}

/// Returns the names of the vectors of one collection that the job does not copy, as its state records them.
pub(super) fn recorded_skipped_vectors(state: &State, member: Member) -> Result<BTreeSet<String>> {
    let noted = VECTORS_LEFT_OUT.of_member(member).of(state)?;
    let names = noted.iter().flat_map(|names| names.split(','));
    Ok(names.map(str::to_owned).collect())
}

/// Returns the settings of `--block-writes` from the job's state; `None` if no attempt was given that flag.
pub(super) fn recorded_write_block_settings(state: &State) -> Result<Option<BlockWrites>> {
    let limit = BLOCK_WRITES.of(state)?;
    let drain = DRAIN.of(state)?;
    Ok(limit.map(|limit| BlockWrites {
        at_most: Duration::from_millis(limit),
        stays: LEAVE_BLOCKED.is_in(state),
        drain: drain.map(Duration::from_millis),
    }))
}

/// Adds to a request the options that any attempt of the job was given, such as `--verify` and `--switch-alias`.
pub(in crate::commands) fn apply_recorded_options(
    request: &mut CopyOptions,
    member: Member,
    state: &State,
) -> Result<()> {
    request.verify |= stage::WANTED.is_in(state);
    request.force_schema |= FORCE_SCHEMA.is_in(state);
    request.revectorize |= REVECTORIZE.is_in(state);
    request.switch_alias = COPY_SWITCH_ALIAS.of_member(member).of(state)?;
    request.block_writes = recorded_write_block_settings(state)?;
    // `--block-writes` sets the flag for catching up too, so the flag alone does not show that `--catch-up` was given.
    request.catch_up |= CATCH_UP.is_in(state) && request.block_writes.is_none();
    Ok(())
}
