//! Sessions whose jobs are kept in a folder of the test.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use elysiactl::api::{Stop, Unfinished};
use elysiactl::event::{Reporter, Silent};
use elysiactl::job::Tuning;
use elysiactl::testing::journal::{StateDir, StoreKind};
use elysiactl::testing::retry::Policy;
use elysiactl::testing::session::Session;

/// Retries after microseconds, for up to 20 seconds.
pub fn fast_retries() -> Policy {
    Policy {
        first_delay: Duration::from_micros(1),
        longest_delay: Duration::from_micros(100),
        patience: Some(Duration::from_secs(20)),
        seed: 1,
        ..Policy::default()
    }
}

/// A new folder, and a session that keeps its jobs there.
pub fn folder_and_session() -> (tempfile::TempDir, Session) {
    let folder = memory_folder();
    let session = session(&folder.path().join("state"));
    (folder, session)
}

/// A session that resumes unfinished jobs, with four workers, batches of 100 objects, and no listener.
pub fn session(state: &Path) -> Session {
    session_reporting_to(state, Arc::new(Silent))
}

/// Like `session`, with a listener.
pub fn session_reporting_to(state: &Path, reporter: Arc<dyn Reporter>) -> Session {
    Session {
        state: StateDir::open(state).unwrap(),
        store: StoreKind::Sled,
        unfinished: Unfinished::Resume,
        resume_within: Duration::from_secs(24 * 3600),
        silence: Duration::from_secs(300),
        is_moved: false,
        is_dry_run: false,
        reporter,
        policy: fast_retries(),
        stop: Stop::new(Duration::from_secs(5)),
        tuning: Tuning {
            batch_size: Some(100),
            workers: Some(4),
            ..Tuning::default()
        },
        reached: None,
        wrap_destination: None,
    }
}

/// A session with the default delays and batch sizes, because a real server may need time.
pub fn session_for_real_server(state: &Path) -> Session {
    let mut session = session(state);
    session.policy = Policy {
        patience: Some(Duration::from_secs(300)),
        ..Policy::default()
    };
    session.tuning.batch_size = None;
    session
}

/// A folder in memory if 2 GB are free there: thousands of syncs take minutes on a disk. Such a folder cannot reveal a
/// missing sync; `tests/faults/crash/order.rs` records the system calls for that.
///
/// The path contains no symbolic link, so it equals the working folder that a program sees. On a Mac, the temporary
/// folder lies behind a link.
pub fn memory_folder() -> tempfile::TempDir {
    let memory = Path::new("/dev/shm");
    let room = rustix::fs::statvfs(memory).map_or(0, |about| about.f_bavail * about.f_frsize);
    let parent = if room > 2 << 30 {
        memory.to_owned()
    } else {
        std::env::temp_dir()
    };
    tempfile::tempdir_in(parent.canonicalize().unwrap()).unwrap()
}
