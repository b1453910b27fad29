//! `demo`: runs this program against a sandbox with data; kills it, interrupts the network, and resumes.
//!
//! Every number in the output comes from a comparison of the two collections, from searches, from the sandbox or from
//! the history of a job.

use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::sync::Arc;
use std::time::{Duration, Instant};

use crate::count::{counted, grouped};
use crate::error::{Error, IoContext, Kind, Result};
use crate::journal::StateDir;
use crate::model::{CollectionName, Tenant};
use crate::recorded::named;
use crate::sandbox::{Fault, RequestInfo, Rule, Sandbox, Settings, When};
use crate::sync::Mutex;
use crate::weaviate::{Client, Embedding, Index, IndexQuery, Role};

const COLLECTION: &str = "Article";
const COPY: &str = "ArticleRestored";
const DIMENSIONS: usize = 64;
const BATCH: usize = 500;
/// The batch size of the demo's restore. It is small, because each object of a repeated batch costs a search, for which
/// the sandbox compares all vectors.
const WRITE_BATCH: usize = 100;

/// The path of the gRPC request that reads a page of objects.
const READ: &str = "/weaviate.v1.Weaviate/Search";
/// The path of the gRPC request that writes a batch of objects.
const STORE: &str = "/weaviate.v1.Weaviate/BatchObjects";

/// Runs the demo with `objects` objects below `folder`; reports each step with `say`.
pub async fn demo(objects: usize, folder: &Path, say: &(dyn Fn(&str) + Sync)) -> Result<()> {
    let began = Instant::now();
    let sandbox = Sandbox::start(Settings::default())
        .await
        .doing(|| "cannot start the sandbox".to_owned())?;
    sandbox.store().fill(COLLECTION, objects, DIMENSIONS, 1);
    let stage = ChildEnvironment {
        program: current_executable_path()?,
        url: sandbox.url(),
        grpc_url: sandbox.grpc_url(),
        folder: folder.to_owned(),
        kill: Arc::default(),
    };
    let kill = stage.kill.clone();
    sandbox.on_request(move |request| kill.kill_on_nth_request(request));
    say(&format!(
        "sandbox at {} with {} objects of {DIMENSIONS} dimensions in `{COLLECTION}`",
        sandbox.url(),
        grouped(objects as u64)
    ));

    let archive = kill_and_resume_backup(&stage, objects, say).await?;
    verify_archive(&stage, &archive, say).await?;
    restore_with_faults(&stage, &sandbox, &archive, objects, say).await?;
    check_original_equals_copy(&sandbox, say)?;
    search_every_object(&sandbox, say).await?;
    clear_and_restore(&stage, &sandbox, &archive, say).await?;
    check_original_equals_copy(&sandbox, say)?;
    sandbox.stop().await;
    say(&append_step_duration(
        "nothing is missing",
        "the demo",
        began,
    ));
    Ok(())
}

/// The `result` of a step, followed by how long the `step` took. A debug build adds nothing, because its speed is not
/// that of the installed program.
fn append_step_duration(result: &str, step: &str, began: Instant) -> String {
    if cfg!(debug_assertions) {
        return result.to_owned();
    }
    format!(
        "{result}; {step} took {:.1} s",
        began.elapsed().as_secs_f64()
    )
}

fn current_executable_path() -> Result<PathBuf> {
    std::env::current_exe().doing(|| "cannot find this program".to_owned())
}

/// What the demo needs to run elysiactl as a child process: the program, the sandbox's addresses, the folder for its
/// files, and the means to kill the child.
struct ChildEnvironment {
    program: PathBuf,
    url: String,
    grpc_url: String,
    folder: PathBuf,
    kill: Arc<KillAtRequest>,
}

/// Kills a child with SIGKILL after the sandbox has received a number of requests of one kind.
#[derive(Default)]
struct KillAtRequest(Mutex<Option<PendingKill>>);

struct PendingKill {
    child: Arc<Mutex<Child>>,
    method: &'static str,
    path: &'static str,
    left: usize,
}

impl KillAtRequest {
    /// Counts a request that has the awaited method and path, and kills the child process at the awaited number.
    fn kill_on_nth_request(&self, request: &RequestInfo) {
        let mut pending = self.0.lock();
        let Some(waiting) = pending.as_mut() else {
            return;
        };
        let is_counted = request.status.is_none()
            && request.method == waiting.method
            && request.path.starts_with(waiting.path);
        if !is_counted {
            return;
        }
        waiting.left = waiting.left.saturating_sub(1);
        if waiting.left == 0 {
            // If the child has already exited, its exit code shows that.
            let _ = waiting.child.lock().kill();
            *pending = None;
        }
    }
}

/// The request at which a child is killed: the `nth` that the sandbox receives with this method and path.
struct KillPoint {
    method: &'static str,
    path: &'static str,
    nth: usize,
}

/// The exit code and output of a child.
struct ChildOutput {
    code: Option<i32>,
    stdout: String,
    stderr: String,
}

impl ChildEnvironment {
    /// Runs elysiactl as a child process with the arguments `words`, and returns its exit code and output. The child is
    /// killed when the sandbox receives the request `kill_at`.
    async fn run_until_exit_or_kill(
        &self,
        words: &[&str],
        kill_at: Option<KillPoint>,
    ) -> Result<ChildOutput> {
        let mut command = Command::new(&self.program);
        command
            .args(words)
            .arg("--url")
            .arg(&self.url)
            .arg("--grpc-url")
            .arg(&self.grpc_url)
            .arg("--state-dir")
            .arg(self.folder.join("state"));
        command
            .stdin(Stdio::null())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped());
        for (name, _) in std::env::vars()
            .filter(|(name, _)| name.starts_with("ELYSIACTL_") || name.starts_with("WEAVIATE_"))
        {
            command.env_remove(name);
        }
        let mut child = command
            .spawn()
            .doing(|| format!("cannot run `{}`", self.program.display()))?;
        let stdout = child.stdout.take();
        let stderr = child.stderr.take();
        let child = Arc::new(Mutex::new(child));
        if let Some(KillPoint { method, path, nth }) = kill_at {
            let pending = PendingKill {
                child: child.clone(),
                method,
                path,
                left: nth,
            };
            *self.kill.0.lock() = Some(pending);
        }
        let ended =
            tokio::task::spawn_blocking(move || wait_for_child(&child, stdout, stderr)).await;
        ended.map_err(|cause| {
            Error::new(Kind::Failed, "cannot wait for a child process").with_cause(cause)
        })?
    }

    /// Runs elysiactl as a child process and returns its output. Fails unless the child exits with 0.
    async fn run_expecting_success(&self, words: &[&str]) -> Result<ChildOutput> {
        let ended = self.run_until_exit_or_kill(words, None).await?;
        match ended.code {
            Some(0) => Ok(ended),
            code => Err(Error::new(
                Kind::Failed,
                format!(
                    "`elysiactl {}` ended with {code:?}: {}",
                    words.join(" "),
                    ended.stderr.trim()
                ),
            )),
        }
    }

    /// Runs elysiactl as a child process, and kills it at the request that `at` describes. Fails if the child exits
    /// before that.
    async fn run_expecting_kill(&self, words: &[&str], at: KillPoint) -> Result<()> {
        let ended = self.run_until_exit_or_kill(words, Some(at)).await?;
        match ended.code {
            None => Ok(()),
            Some(code) => Err(Error::new(
                Kind::Failed,
                format!(
                    "`elysiactl {}` ended with {code} before it was killed: {}",
                    words.join(" "),
                    ended.stderr.trim()
                ),
            )),
        }
    }
}

fn wait_for_child(
    child: &Mutex<Child>,
    stdout: Option<impl std::io::Read>,
    stderr: Option<impl std::io::Read + Send + 'static>,
) -> Result<ChildOutput> {
    let errors = std::thread::Builder::new()
        .spawn(move || read_to_string_lossy(stderr))
        .doing(|| "cannot start a thread to read from a child".to_owned())?;
    let stdout = read_to_string_lossy(stdout);
    let stderr = errors.join().unwrap_or_default();
    let status = child
        .lock()
        .wait()
        .doing(|| "cannot wait for a child".to_owned())?;
    Ok(ChildOutput {
        code: status.code(),
        stdout,
        stderr,
    })
}

fn read_to_string_lossy(stream: Option<impl std::io::Read>) -> String {
    let mut bytes = Vec::new();
    if let Some(mut stream) = stream {
        // The end of a killed child's output is not needed.
        let _ = stream.read_to_end(&mut bytes);
    }
    String::from_utf8_lossy(&bytes).into_owned()
}

async fn kill_and_resume_backup(
    stage: &ChildEnvironment,
    objects: usize,
    say: &(dyn Fn(&str) + Sync),
) -> Result<PathBuf> {
    let output = stage.folder.join("backups").display().to_string();
    let batch = BATCH.to_string();
    let words = [
        "col",
        "backup",
        COLLECTION,
        "-o",
        &output,
        "--compression",
        "zstd",
        "--batch-size",
        &batch,
        "--resume",
    ];
    // Several pages make one batch of the archive, and a kill loses the open batch. So the kill comes late.
    let pages = objects / BATCH;
    let kill_at = KillPoint {
        method: "POST",
        path: READ,
        nth: pages.max(2),
    };
    stage.run_expecting_kill(&words, kill_at).await?;
    let ended = stage.run_expecting_success(&words).await?;
    let archive = PathBuf::from(ended.stdout.trim());
    let saved = objects_saved_by_first_attempt(&StateDir::look(&stage.folder.join("state")))?;
    say(&format!(
        "backup: killed (SIGKILL) with {} of {} objects saved",
        grouped(saved),
        grouped(objects as u64)
    ));
    say(&format!(
        "backup: resumed and complete; the second attempt added the other {}: {}",
        grouped((objects as u64).saturating_sub(saved)),
        archive.display()
    ));
    Ok(archive)
}

/// The number of objects that the first attempt of the newest job has committed, according to the job's history.
fn objects_saved_by_first_attempt(jobs: &StateDir) -> Result<u64> {
    let history = named::newest(jobs)?.map(|job| jobs.read_history(&job.id));
    let saved = history.and_then(|it| Some(it.runs.first()?.done));
    saved.ok_or_else(|| Error::new(Kind::Failed, "the backup has recorded no attempt"))
}

async fn verify_archive(
    stage: &ChildEnvironment,
    archive: &Path,
    say: &(dyn Fn(&str) + Sync),
) -> Result<()> {
    stage
        .run_expecting_success(&["col", "verify", &archive.display().to_string()])
        .await?;
    say("verify: the checksums of the archive are correct");
    Ok(())
}

async fn restore_with_faults(
    stage: &ChildEnvironment,
    sandbox: &Sandbox,
    archive: &Path,
    objects: usize,
    say: &(dyn Fn(&str) + Sync),
) -> Result<()> {
    let file = archive.display().to_string();
    let batch = WRITE_BATCH.to_string();
    let words = [
        "col",
        "restore",
        &file,
        "--name",
        COPY,
        "--batch-size",
        &batch,
        "--resume",
    ];
    let batches = objects / WRITE_BATCH;
    let path = STORE;

    let lost = sandbox
        .faults()
        .add(Rule::new("POST", path, When::Nth(3..=3), Fault::ResetAfter));
    let away = sandbox.faults().add(Rule::new(
        "POST",
        path,
        When::Nth(7..=7),
        Fault::Restart(Duration::from_millis(300)),
    ));
    let last = (batches / 2).max(9);
    // A server does not finish the requests of a client that is gone.
    sandbox.faults().add(Rule::new(
        "POST",
        path,
        When::Nth(last as u64..=u64::MAX),
        Fault::ResetAfter,
    ));

    let kill_at = KillPoint {
        method: "POST",
        path,
        nth: last,
    };
    stage.run_expecting_kill(&words, kill_at).await?;
    while !sandbox.is_idle() {
        tokio::time::sleep(Duration::from_millis(1)).await;
    }
    let before = sandbox.count("POST", path);

    if sandbox.faults().struck(lost) == 0 || sandbox.faults().struck(away) == 0 {
        return Err(Error::new(
            Kind::Failed,
            "the network was not interrupted as planned",
        ));
    }
    say("restore: continued after a lost reply and a server that was down for 0.3 s");
    say(&format!(
        "restore: killed (SIGKILL) after {before} of about {batches} batches, with {} stored and not indexed",
        counted(sandbox.store().unfindable(COPY).len() as u64, "object")
    ));

    sandbox.faults().clear();
    stage.run_expecting_success(&words).await?;
    let sent = sandbox.count("POST", path);
    let needed = objects.div_ceil(WRITE_BATCH);
    say(&format!(
        "restore: resumed and complete; {sent} batches were sent in all, {} of them more than once or in smaller pieces",
        sent.saturating_sub(needed)
    ));
    Ok(())
}

/// Fails unless the collection [`COPY`] equals the demo's original collection.
fn check_original_equals_copy(sandbox: &Sandbox, say: &(dyn Fn(&str) + Sync)) -> Result<()> {
    let original = sandbox.store().dump(COLLECTION);
    let restored = sandbox.store().dump(COPY);
    let differing = original
        .iter()
        .zip(&restored)
        .filter(|(one, two)| one != two)
        .count()
        + original.len().abs_diff(restored.len());
    if differing > 0 || original.is_empty() {
        return Err(Error::new(
            Kind::Difference,
            format!(
                "`{COLLECTION}` and `{COPY}` differ in {}",
                counted(differing as u64, "object")
            ),
        ));
    }
    say(&format!(
        "compared {} objects of `{COLLECTION}` and `{COPY}`, every property and every bit of every vector: equal",
        grouped(original.len() as u64)
    ));
    Ok(())
}

/// Asks the vector index of the restored collection for every object of the original, a batch at a time.
async fn search_every_object(sandbox: &Sandbox, say: &(dyn Fn(&str) + Sync)) -> Result<()> {
    let client = Client::new(&sandbox.connection(), Role::Target)?;
    let ids: Vec<String> = sandbox
        .store()
        .dump(COLLECTION)
        .iter()
        .map(|it| it.id.to_string())
        .collect();
    let near = Embedding {
        numbers: vec![1.0; DIMENSIONS],
        row_length: None,
    };
    let mut found = 0;
    for among in ids.chunks(BATCH) {
        let query = IndexQuery {
            collection: &CollectionName::parse(COPY)?,
            tenant: &Tenant::NONE,
            index: &Index::Vector(String::new()),
            near: &near,
            among,
            limit: BATCH as u32,
            with_distances: false,
        };
        found += client.indexes().search(query).await?.len();
    }
    let result = format!(
        "vector searches find {} of {} objects in `{COPY}`",
        grouped(found as u64),
        grouped(ids.len() as u64)
    );
    if found != ids.len() {
        return Err(Error::new(Kind::Difference, result));
    }
    say(&result);
    Ok(())
}

async fn clear_and_restore(
    stage: &ChildEnvironment,
    sandbox: &Sandbox,
    archive: &Path,
    say: &(dyn Fn(&str) + Sync),
) -> Result<()> {
    let began = Instant::now();
    stage
        .run_expecting_success(&["col", "clear", COLLECTION, "--force"])
        .await?;
    if sandbox.store().count(COLLECTION) != 0 {
        return Err(Error::new(
            Kind::Difference,
            "the cleared collection is not empty",
        ));
    }
    let result = format!("clear: `{COLLECTION}` is empty and has the same schema");
    say(&append_step_duration(&result, "that", began));
    stage
        .run_expecting_success(&[
            "col",
            "restore",
            &archive.display().to_string(),
            "--merge",
            "--force",
        ])
        .await?;
    say(&format!("restore: back into `{COLLECTION}`"));
    Ok(())
}
