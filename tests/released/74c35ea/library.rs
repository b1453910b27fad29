//! A program that was written against the library of `74c35ea`. If it no longer compiles, mend the library.
//!
//! Its struct literals name every field and its matches have no wildcard, so a new field or variant breaks it.

use std::path::Path;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use elysiactl::archive::{Format, Reading};
use elysiactl::cli::args::collections::ColCommand;
use elysiactl::cli::args::{self, Cli, Command, Environment, Invocation};
use elysiactl::commands::{
    BackupRequest, ClearInactive, ClearMethod, ClearRequest, CopyRequest, Inactive, Labels,
    Outcome, Reshape, RestoreRequest, Session, Subset, Unfinished, backup, clear, copy, list_jobs,
    plan_clear, restore, resume_job,
};
use elysiactl::engine::Stop;
use elysiactl::error::Kind;
use elysiactl::event::{Event, Reporter};
use elysiactl::format::Codec;
use elysiactl::job::{ConflictPolicy, JobKind, Tuning};
use elysiactl::journal::{Obligation, StateDir, StoreKind};
use elysiactl::model::CollectionName;
use elysiactl::retry::Policy;
use elysiactl::sandbox::{Fault, Rule, Sandbox, Settings, When};

/// Remembers the starts and ends of jobs.
#[derive(Default)]
struct Listener(Mutex<Vec<String>>);

impl Reporter for Listener {
    fn event(&self, event: &Event<'_>) {
        let text = match event {
            Event::Started {
                job: _,
                kind,
                subject: _,
                total: _,
                kept: _,
                is_resumed,
            } => {
                let start = if *is_resumed { "resume" } else { "start" };
                format!("{start} {}", verb(*kind))
            }
            Event::Finished { job: _, summary } => format!("end {}", summary.verdict.exit_code()),
            Event::Slot(_)
            | Event::Planned(_)
            | Event::Differences(_)
            | Event::Partial
            | Event::Stage { doing: _ }
            | Event::Fetched {
                lane: _,
                objects: _,
            }
            | Event::Intended { lane: _, seq: _ }
            | Event::Applied {
                lane: _,
                seq: _,
                took: _,
            }
            | Event::Committed {
                lane: _,
                seq: _,
                tally: _,
            }
            | Event::Load(_)
            | Event::Compared {
                objects: _,
                total: _,
            }
            | Event::Split {
                parent: _,
                child: _,
            }
            | Event::Retry {
                doing: _,
                error: _,
                tries: _,
                delay: _,
            }
            | Event::Reject { key: _, reason: _ }
            | Event::Warning(_)
            | Event::Note(_)
            | Event::Stopping => return,
        };
        self.0.lock().unwrap().push(text);
    }
}

fn verb(kind: JobKind) -> &'static str {
    match kind {
        JobKind::Backup => "backup",
        JobKind::Restore => "restore",
        JobKind::Clear => "clear",
        JobKind::Copy => "copy",
    }
}

fn created_collection(obligation: &Obligation) -> Option<&str> {
    match obligation {
        Obligation::CreatedCollection {
            url: _,
            name,
            shards: _,
        } => Some(name),
        Obligation::WokenTenants {
            url: _,
            collection: _,
            tenants: _,
        }
        | Obligation::PinnedFlags {
            url: _,
            collection: _,
            flags: _,
        }
        | Obligation::BlockedWrites {
            url: _,
            collection: _,
            shards: _,
            flags: _,
            stays: _,
        }
        | Obligation::ScratchCollection {
            url: _,
            name: _,
            shards: _,
        }
        | Obligation::DroppedCollection {
            url: _,
            name: _,
            shards: _,
        }
        | Obligation::PartialFile { path: _ } => None,
    }
}

fn session(folder: &Path, listener: Arc<Listener>) -> Session {
    Session {
        state: StateDir::open(&folder.join("state")).unwrap(),
        store: StoreKind::Sled,
        unfinished: Unfinished::Resume,
        resume_within: Duration::from_secs(3600),
        silence: Duration::from_secs(300),
        is_moved: false,
        is_dry_run: false,
        reporter: listener,
        policy: Policy {
            first_delay: Duration::from_millis(1),
            longest_delay: Duration::from_millis(1),
            ..Policy::default()
        },
        stop: Stop::new(Duration::from_secs(5)),
        tuning: Tuning {
            batch_size: Some(10),
            workers: Some(1),
            objects_per_second: None,
            bytes_per_second: None,
            max_memory: 256 << 20,
            part_bytes: None,
        },
        reached: None,
        wrap_destination: None,
    }
}

fn name(text: &str) -> CollectionName {
    CollectionName::parse(text).unwrap()
}

fn everything() -> Subset {
    Subset {
        filter: None,
        ids: None,
        may_lack_ids: false,
        properties: Vec::new(),
    }
}

fn unchanged() -> Reshape {
    Reshape {
        schema: None,
        without_vectorizers: false,
        patch: None,
        replication_factor: None,
        shards: None,
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_program_of_the_release_backs_up_restores_resumes_copies_and_clears() {
    let sandbox = Sandbox::start(Settings::default()).await.unwrap();
    let store = sandbox.store();
    store.fill("Article", 30, 4, 1);
    let mut connection = sandbox.connection();
    connection.transport = elysiactl::weaviate::Transport::Rest;
    let (folder, listener) = (tempfile::tempdir().unwrap(), Arc::new(Listener::default()));
    let session = session(folder.path(), listener.clone());

    let request = BackupRequest {
        connection: connection.clone(),
        collection: name("Article"),
        group: Vec::new(),
        destination: folder.path().join("out"),
        format: Format::Json,
        codec: Codec::None,
        with_data: true,
        verify: true,
        with_vectors: true,
        is_group_readable: false,
        labels: Labels {
            tags: Vec::new(),
            note: String::new(),
            cluster: String::new(),
        },
        delivery: None,
        keep_last: None,
        tenants: Vec::new(),
        subset: everything(),
        inactive: Inactive::Refuse,
        block_writes: None,
    };
    let Outcome {
        exit_code,
        tally,
        notes: _,
        archive,
        unarchived,
    } = backup(&session, &request).await.unwrap();
    assert_eq!((exit_code, tally.accepted, unarchived), (0, 30, 0));

    let request = RestoreRequest {
        connection: connection.clone(),
        archive: archive.unwrap(),
        name: Some(name("Restored")),
        skip_data: false,
        verify: true,
        skip_vectors: false,
        skip_references: false,
        revectorize: false,
        tenants: Vec::new(),
        subset: everything(),
        merge: false,
        on_conflict: ConflictPolicy::Overwrite,
        force_schema: false,
        reshape: unchanged(),
        reading: Reading::default(),
        retry: None,
    };
    let away = Fault::Status {
        status: 503,
        retry_after: None,
        body: String::new(),
    };
    let from_the_second = When::Nth(2..=u64::MAX);
    sandbox.faults().add(Rule::new(
        "POST",
        "/v1/batch/objects",
        from_the_second,
        away,
    ));
    let mut impatient = session.clone();
    impatient.policy.patience = Some(Duration::from_millis(200));
    let error = restore(&impatient, &request).await.unwrap_err();
    assert_eq!(error.kind(), Kind::Exhausted, "{error}");
    sandbox.faults().clear();
    let mut jobs = list_jobs(&session.state).unwrap();
    jobs.retain(|job| !job.state.as_ref().unwrap().is_done);
    let obligations = session.state.obligations_of(&jobs[0].id).unwrap();
    assert_eq!(
        obligations.iter().find_map(created_collection),
        Some("Restored")
    );
    let outcome = resume_job(&session, &jobs[0].id, &connection)
        .await
        .unwrap();
    assert_eq!((outcome.exit_code, outcome.tally.accepted), (0, 30));
    assert_eq!(store.dump("Restored"), store.dump("Article"));

    let request = CopyRequest {
        source: connection.clone(),
        source_reached: None,
        collection: name("Article"),
        target: connection.clone(),
        name: name("Copied"),
        tenants: Vec::new(),
        subset: everything(),
        inactive: Inactive::Refuse,
        skip_vectors: false,
        revectorize: false,
        skip_references: false,
        merge: false,
        on_conflict: ConflictPolicy::Overwrite,
        force_schema: false,
        reshape: unchanged(),
        verify: false,
        catch_up: false,
        switch_alias: None,
        block_writes: None,
    };
    assert_eq!(copy(&session, &request).await.unwrap().exit_code, 0);
    assert_eq!(store.dump("Copied"), store.dump("Article"));

    let request = ClearRequest {
        connection,
        collection: name("Copied"),
        delete_schema: false,
        method: ClearMethod::Auto,
        tenants: Vec::new(),
        subset: everything(),
        backup_to: None,
        inactive: ClearInactive::Refuse,
        with_new: false,
        block_writes: false,
    };
    let plan = plan_clear(&session, &request).await.unwrap();
    assert_eq!(clear(&session, &request, plan).await.unwrap().exit_code, 0);
    assert_eq!((store.count("Copied"), store.count("Article")), (0, 30));

    assert_eq!(
        listener.0.lock().unwrap().join(", "),
        "start backup, end 0, start restore, resume restore, end 0, start copy, end 0, start clear, end 0"
    );
    sandbox.stop().await;
}

fn command_of(words: &str) -> &'static str {
    let words = words.split(' ').map(Into::into);
    let Invocation { cli, variables: _ } = args::parse(words, &Environment::default()).unwrap();
    let Cli {
        command,
        connection: _,
        output: _,
    } = cli;
    match command {
        Command::Col(ColCommand::Backup(_)) => "backup",
        Command::Col(ColCommand::Restore(_)) => "restore",
        Command::Col(ColCommand::Clear(_)) => "clear",
        Command::Col(ColCommand::Copy(_)) => "copy",
        Command::Col(
            ColCommand::Ls(_)
            | ColCommand::Show(_)
            | ColCommand::Create(_)
            | ColCommand::Rm(_)
            | ColCommand::Verify(_)
            | ColCommand::Diff(_),
        ) => "col",
        Command::Backups(_)
        | Command::Jobs(_)
        | Command::Health
        | Command::Config(_)
        | Command::Completions(_)
        | Command::Man(_)
        | Command::Sandbox(_)
        | Command::Demo(_) => "other",
    }
}

#[test]
fn a_program_of_the_release_parses_command_lines() {
    assert_eq!(command_of("elysiactl col backup Article"), "backup");
    assert_eq!(command_of("elysiactl col restore a.json"), "restore");
    assert_eq!(command_of("elysiactl col clear Article"), "clear");
    assert_eq!(command_of("elysiactl col copy Article Copy"), "copy");
    assert_eq!(command_of("elysiactl col ls"), "col");
    assert_eq!(command_of("elysiactl jobs ls"), "other");
}
