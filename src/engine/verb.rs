//! How the engine sees a kind of job: its stages, its passes over the data, and the two ends of each pass.

use std::future::Future;

use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::engine::ends::Ends;
use crate::error::{Error, Kind, Restart, Result};
use crate::job::{Facts, Job, Member, Pass, Summary};
use crate::journal::JobFolder;

/// A stage of a verb. The journal stores its name, so a name must never change its meaning.
pub trait Stage: Copy + Send + Sync {
    /// The name under which the journal records the stage. It is unique within the verb.
    fn name(self) -> &'static str;

    /// The text that the progress display shows during the stage, in the imperative, until the stage reports something
    /// more exact.
    fn activity(self) -> &'static str {
        self.name()
    }
}

/// The results of a verb's stages that a resume needs: one struct for each verb.
pub trait Learned: Clone + Default + Serialize + DeserializeOwned + Send + Sync {
    /// The version of the stored form of these results. A job with another version cannot be resumed.
    const VERSION: u32;
}

/// One kind of job, such as a backup, as the engine runs it: its stages, and the source and sink of each pass. Every
/// method must be safe to repeat, because the engine calls it again after a crash.
pub trait Verb: Send + Sync {
    /// The type that lists the verb's stages.
    type Stage: Stage;
    /// The results of the verb's finished stages, which the journal keeps.
    type Facts: Learned;

    /// Returns the stages that run before the first pass, in order, as far as the results so far determine them. The
    /// engine skips those that are finished.
    fn before(&self, facts: &Self::Facts) -> Result<Vec<Self::Stage>>;

    /// Returns the stages that run after the last pass, in order. There must be at least one.
    fn after(&self, facts: &Self::Facts) -> Result<Vec<Self::Stage>>;

    /// The passes over the data, in order. A pass begins when the last lane of the previous one is finished.
    fn passes(&self) -> Vec<Pass> {
        vec![Pass::Objects]
    }

    /// Returns the collections of the job that cannot continue if the given one fails.
    fn dependents(&self, _: Member) -> Vec<Member> {
        Vec::new()
    }

    /// The number of collections in the job.
    fn members(&self) -> u32 {
        1
    }

    /// Runs a stage, and returns `facts` with the stage's results added. It must be safe to run a stage again.
    fn run(
        &self,
        stage: Self::Stage,
        job: &Job,
        facts: Self::Facts,
    ) -> impl Future<Output = Result<Self::Facts>> + Send;

    /// Opens the source and the sink of a pass. The engine calls it once in every attempt that works on the pass.
    fn ends(
        &self,
        pass: Pass,
        job: &Job,
        facts: &Self::Facts,
    ) -> impl Future<Output = Result<Ends>> + Send;

    /// Tries to delete objects from the target after a pass has met the server's limit on the number of objects.
    /// Returns true if it has deleted some, so that the pass may succeed once the server has counted again.
    fn make_room(&self, _: &Job, _: &Self::Facts) -> impl Future<Output = Result<bool>> + Send {
        async { Ok(false) }
    }

    /// Returns the verdict, the counts and the notes of the finished job, from its final state; an error if that state
    /// does not determine them.
    fn summary(&self, job: &Job, facts: &Self::Facts) -> Result<Summary>;
}

#[derive(serde::Serialize, serde::Deserialize)]
struct Versioned<F> {
    version: u32,
    facts: F,
}

/// Encodes the results of the stages for the journal.
pub(super) fn encode_facts<F: Learned>(folder: &JobFolder, facts: &F) -> Result<Facts> {
    let version = F::VERSION;
    let bytes = serde_json::to_vec(&Versioned { version, facts });
    let bytes = bytes.map_err(|cause| {
        Error::new(Kind::Failed, "cannot record the progress of the job").with_cause(cause)
    })?;
    folder.keep_facts(bytes)
}

/// Decodes the results of the job's finished stages from the journal. Unreadable results are an error, never an empty
/// default.
pub(crate) fn decode_facts<F: Learned>(folder: &JobFolder, job: &Job) -> Result<F> {
    let Some(bytes) = folder.read_facts(&job.facts)? else {
        return if job.stages.is_empty() {
            Ok(F::default())
        } else {
            Err(damaged_journal_error("its recorded results are missing"))
        };
    };
    let versioned: Versioned<serde::de::IgnoredAny> = parse_facts(&bytes)?;
    if versioned.version == F::VERSION {
        parse_facts::<Versioned<F>>(&bytes).map(|read| read.facts)
    } else {
        Err(Error::new(
            Kind::Incompatible,
            format!(
                "the state of the job has version {}; this program reads version {}",
                versioned.version,
                F::VERSION
            ),
        )
        .with_restart_hint(
            Restart::pass_to("start over")
                .preceded_by("use the release of elysiactl that started the job, or "),
        ))
    }
}

fn parse_facts<T: DeserializeOwned>(bytes: &[u8]) -> Result<T> {
    let parsed = serde_json::from_slice(bytes);
    parsed.map_err(|cause| {
        damaged_journal_error("cannot read its recorded results").with_cause(cause)
    })
}

fn damaged_journal_error(why: &str) -> Error {
    Error::new(
        Kind::JournalDamaged,
        format!("the journal is damaged: {why}"),
    )
    .with_restart_hint(Restart::pass_to("start over"))
}
