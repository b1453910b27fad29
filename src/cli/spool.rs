//! Writes to terminals and pipes on threads of their own, so that no job waits for a reader.
//!
//! Each terminal or pipe has one queue. So standard output, standard error and the log keep their order if they lead to
//! the same reader, and do not wait for each other if not. Files are written directly, so that a full disk is an error.
//! Text is dropped only if its reader is gone, whether that was a pipe or a terminal.

use std::collections::VecDeque;
use std::io::Write;
use std::os::fd::AsFd;
use std::sync::{Arc, Condvar, MutexGuard, OnceLock, PoisonError};
use std::time::{Duration, Instant};

use rustix::fs::{FileType, Stat, fstat};
use rustix::io::Errno;

use crate::sync::Mutex;

/// How long all writers together wait for a reader in the life of the process. A reader that keeps up therefore has each
/// line before the job continues, and SIGKILL loses none.
const READER_WAIT_BUDGET: Duration = Duration::from_millis(250);
/// From this many waiting bytes on, a long listing on standard output waits instead of filling the memory.
const MAX_QUEUED_BYTES: usize = 16 << 20;
const POLL_INTERVAL: Duration = Duration::from_millis(20);

static SPOOLS: OnceLock<Vec<Arc<BackgroundOutputQueue>>> = OnceLock::new();

/// The text that waits for one terminal or pipe.
pub(super) struct BackgroundOutputQueue {
    file: Stat,
    queue: Mutex<Queue>,
    changed: Condvar,
}

#[derive(Default)]
struct Queue {
    /// Each text, and whether it is for standard output.
    texts: VecDeque<(Vec<u8>, bool)>,
    /// The bytes that are not written yet, and how many of them are for standard output.
    bytes: usize,
    data_bytes: usize,
    waited: Duration,
}

/// Starts the threads that write standard error and standard output in the background. The process must call [`flush`]
/// before it exits.
pub(super) fn start() {
    SPOOLS.get_or_init(|| {
        let mut all = Vec::from_iter(BackgroundOutputQueue::start(std::io::stderr()));
        if !all
            .iter()
            .any(|it| it.writes_to_same_file(std::io::stdout()))
        {
            all.extend(BackgroundOutputQueue::start(std::io::stdout()));
        }
        all
    });
}

/// Waits until everything is written, or until `is_late`. Returns true if nothing is left for standard output.
pub(super) fn flush(is_late: impl Fn() -> bool) -> bool {
    let all = || SPOOLS.get().into_iter().flatten();
    for spool in all() {
        while spool.backlog() > 0 && !is_late() {
            drop(spool.wait_until_written(POLL_INTERVAL));
        }
    }
    all().all(|it| it.queue.lock().data_bytes == 0)
}

impl BackgroundOutputQueue {
    /// The queue for the terminal or pipe that `stream` leads to; `None` if the stream is written directly.
    pub fn of(stream: impl AsFd) -> Option<&'static BackgroundOutputQueue> {
        SPOOLS
            .get()?
            .iter()
            .find(|it| it.writes_to_same_file(&stream))
            .map(|it| &**it)
    }

    fn start(stream: impl AsFd + Send + 'static) -> Option<Arc<BackgroundOutputQueue>> {
        let file = fstat(&stream).ok()?;
        let is_pipe = matches!(
            FileType::from_raw_mode(file.st_mode),
            FileType::Fifo | FileType::Socket
        );
        // A terminal that is already closed answers with an I/O error.
        let is_terminal = matches!(
            rustix::termios::tcgetwinsize(&stream),
            Ok(_) | Err(Errno::IO)
        );
        if !is_pipe && !is_terminal {
            return None;
        }
        let spool = Arc::new(BackgroundOutputQueue {
            file,
            queue: Mutex::default(),
            changed: Condvar::new(),
        });
        let shared = spool.clone();
        let thread = std::thread::Builder::new().name("output".to_owned());
        thread.spawn(move || shared.write_forever(stream)).ok()?;
        Some(spool)
    }

    fn writes_to_same_file(&self, stream: impl AsFd) -> bool {
        fstat(stream).is_ok_and(|it| (it.st_dev, it.st_ino) == (self.file.st_dev, self.file.st_ino))
    }

    /// The number of bytes that the reader has not taken yet.
    pub fn backlog(&self) -> usize {
        self.queue.lock().bytes
    }

    /// Adds text to the queue. `is_data` is true for standard output.
    pub fn push(&self, text: Vec<u8>, is_data: bool) {
        let mut queue = self.wait_while(|it| is_data && it.data_bytes > MAX_QUEUED_BYTES);
        queue.bytes += text.len();
        queue.data_bytes += if is_data { text.len() } else { 0 };
        queue.texts.push_back((text, is_data));
        self.changed.notify_all();
    }

    fn write_forever(&self, stream: impl AsFd) {
        loop {
            let next = self.wait_while(|it| it.texts.is_empty()).texts.pop_front();
            let (text, is_data) = next.unwrap_or_default();
            let mut rest = &text[..];
            while !rest.is_empty() {
                match rustix::io::write(&stream, rest) {
                    Ok(written) => rest = &rest[written..],
                    // Another process may have made the stream non-blocking.
                    Err(Errno::INTR | Errno::AGAIN) => std::thread::sleep(POLL_INTERVAL),
                    Err(_) => break,
                }
            }
            let mut queue = self.queue.lock();
            queue.bytes -= text.len();
            queue.data_bytes -= if is_data { text.len() } else { 0 };
            self.changed.notify_all();
        }
    }

    fn wait_while(&self, holds: impl FnMut(&mut Queue) -> bool) -> MutexGuard<'_, Queue> {
        let queue = self.changed.wait_while(self.queue.lock(), holds);
        queue.unwrap_or_else(PoisonError::into_inner)
    }

    fn wait_until_written(&self, limit: Duration) -> MutexGuard<'_, Queue> {
        let queue = self.queue.lock();
        let waited = self
            .changed
            .wait_timeout_while(queue, limit, |it| it.bytes > 0);
        waited.unwrap_or_else(PoisonError::into_inner).0
    }
}

/// A writer that adds its text to a [`BackgroundOutputQueue`], and never fails.
pub(super) struct QueuedOutputWriter {
    pub spool: &'static BackgroundOutputQueue,
    /// True for standard output.
    pub is_data: bool,
}

impl Write for QueuedOutputWriter {
    fn write(&mut self, bytes: &[u8]) -> std::io::Result<usize> {
        self.spool.push(bytes.to_vec(), self.is_data);
        Ok(bytes.len())
    }

    fn flush(&mut self) -> std::io::Result<()> {
        let began = Instant::now();
        let left = READER_WAIT_BUDGET.saturating_sub(self.spool.queue.lock().waited);
        let mut queue = self.spool.wait_until_written(left);
        queue.waited += began.elapsed();
        Ok(())
    }
}
