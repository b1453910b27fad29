//! The program's own jobs, as its commands run them.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use elysiactl::api::{ClearMethod, Codec, Connection, Format, Reading, Stop, Subset, Unfinished};
use elysiactl::error::Result;
use elysiactl::event::Silent;
use elysiactl::job::{ConflictPolicy, Tuning};
use elysiactl::model::CollectionName;
use elysiactl::testing::journal::{Entry, StateDir, Store, StoreKind};
use elysiactl::testing::retry::Policy;
use elysiactl::testing::session::Session;
use support::{BackupRequest, ClearRequest, RestoreRequest, api};

/// A journal that remembers nothing: what checkpoints cost is the difference to it.
struct NoJournal(u64);

impl Store for NoJournal {
    fn append(&mut self, _: &[Entry]) -> Result<()> {
        self.0 += 1;
        Ok(())
    }

    fn last_number(&self) -> u64 {
        self.0
    }
}

pub fn session(folder: &Path, workers: Option<u32>, has_journal: bool) -> Result<Session> {
    let mut state = StateDir::open(&folder.join("state"))?;
    if !has_journal {
        state = state.wrapping(|store| Box::new(NoJournal(store.last_number())));
    }
    Ok(Session {
        state,
        store: StoreKind::Sled,
        unfinished: Unfinished::Refuse,
        resume_within: Duration::from_secs(3600),
        silence: Duration::from_secs(300),
        is_moved: false,
        is_dry_run: false,
        reporter: Arc::new(Silent),
        policy: Policy::default(),
        stop: Stop::new(Duration::from_secs(5)),
        tuning: Tuning {
            workers,
            ..Tuning::default()
        },
        reached: None,
        wrap_destination: None,
    })
}

pub async fn backup(
    session: &Session,
    connection: &Connection,
    collection: &str,
    folder: &Path,
    (format, codec): (Format, Codec),
    filter: Option<&str>,
    verify: bool,
) -> Result<u64> {
    let request = BackupRequest {
        connection: connection.clone(),
        collection: CollectionName::parse(collection)?,
        destination: folder.to_owned(),
        format,
        codec,
        with_data: true,
        verify,
        with_vectors: true,
        is_group_readable: false,
        block_writes: None,
        labels: Default::default(),
        keep_last: None,
        tenants: Vec::new(),
        subset: Subset {
            filter: filter.map(str::to_owned),
            ..Subset::default()
        },
        inactive: elysiactl::api::Inactive::Refuse,
    };
    let outcome = api::backup(session, &request).await?;
    assert_eq!(outcome.exit_code, 0, "{:?}", outcome.notes);
    Ok(outcome.tally.accepted)
}

pub async fn restore(
    session: &Session,
    connection: &Connection,
    archive: &Path,
    merge: bool,
    name: &str,
) -> Result<u64> {
    let request = RestoreRequest {
        connection: connection.clone(),
        archive: archive.to_owned(),
        name: Some(CollectionName::parse(name)?),
        skip_data: false,
        verify: false,
        merge,
        on_conflict: ConflictPolicy::Overwrite,
        skip_vectors: false,
        skip_references: false,
        revectorize: false,
        tenants: Vec::new(),
        subset: Default::default(),
        reshape: Default::default(),
        reading: Reading::default(),
        force_schema: false,
    };
    let outcome = api::restore(session, &request).await?;
    assert_eq!(outcome.exit_code, 0, "{:?}", outcome.notes);
    Ok(outcome.tally.accepted)
}

pub async fn copy(
    session: &Session,
    source: &Connection,
    from: &str,
    target: &Connection,
    to: &str,
    patch: Option<serde_json::Value>,
) -> Result<u64> {
    let mut request = support::copy_request(source, target, to);
    request.reshape.patch = patch;
    request.collection = CollectionName::parse(from)?;
    let outcome = api::copy_group(session, &[request]).await?;
    assert_eq!(outcome.exit_code, 0, "{:?}", outcome.notes);
    Ok(outcome.tally.accepted)
}

pub async fn clear(
    session: &Session,
    connection: &Connection,
    collection: &str,
    method: ClearMethod,
    objects: u64,
) -> Result<u64> {
    let request = ClearRequest {
        connection: connection.clone(),
        collection: CollectionName::parse(collection)?,
        delete_schema: false,
        method,
        backup_to: None,
        inactive: elysiactl::api::ClearInactive::Refuse,
        tenants: Vec::new(),
        subset: Default::default(),
        with_new: false,
        block_writes: false,
    };
    let outcome = api::clear(session, &request, true).await?;
    assert_eq!(outcome.exit_code, 0, "{:?}", outcome.notes);
    Ok(objects)
}
