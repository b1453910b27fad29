//! Chooses the runs that a reader needs, and sorts them into scratch files when they are too many.
//!
//! If keys come in random order, each run spans nearly all keys, and each lookup would read the whole file. So the runs
//! are then merged into *layers*, as in a log-structured merge tree. A layer is a scratch file of short runs that do not
//! overlap, so a key costs one short read in each layer that has it. Keys that come in order need no layer.
//!
//! Layers are derived from the file and end with the process. They never change, so a reader keeps what it began with.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use super::id_filter::IdFilter;
use super::reader::VersionReader;
use super::runs::SortedRun;
use crate::error::{IoContext, Result};
use crate::model::Key;

/// A reader may need this many runs of the file without being a reason to sort them.
const FEW_RUNS: usize = 16;
/// The same for a file that has layers, and so is known to be used out of order.
const FEW_RUNS_BESIDE_LAYERS: usize = 4;
/// Runs are sorted once readers have needed them this many times over, which costs about as much as sorting them.
const MAX_REREADS: u64 = 8;
/// The maximum size of the runs that a reader or a merge holds at once. In memory, they take about twice as much.
const MAX_OPEN_BYTES: u64 = 2 << 20;
/// The number of versions in each run of a layer. Shorter runs would make lookups faster, and need more memory.
const SHORT_RUN: usize = 64;
/// Each layer is at least this many times as large as the next, so there are only a few.
const LAYER_RATIO: u64 = 8;

/// The keys that a reader is for.
#[derive(Clone, Copy)]
pub(super) enum Wanted<'a> {
    /// These sorted keys.
    Keys(&'a [Key]),
    /// The keys that are greater than `after` and up to `until`.
    Range {
        after: Option<&'a Key>,
        until: Option<&'a Key>,
    },
}

impl Wanted<'_> {
    /// True if a wanted key may lie from `first` to `last`.
    fn overlaps(self, first: &Key, last: &Key) -> bool {
        match self {
            Wanted::Keys(keys) => {
                keys.first().is_some_and(|it| it <= last)
                    && keys.last() >= Some(first)
                    && keys
                        .get(keys.partition_point(|it| it < first))
                        .is_some_and(|it| it <= last)
            }
            Wanted::Range { after, until } => {
                after.is_none_or(|it| it < last) && until.is_none_or(|it| first <= it)
            }
        }
    }

    /// Leaves out the wanted keys that do not lie from `first` to `last`.
    fn narrowed_to(self, first: &Key, last: &Key) -> Self {
        let Wanted::Keys(keys) = self else {
            return self;
        };
        let keys = &keys[keys.partition_point(|it| it < first)..];
        Wanted::Keys(&keys[..keys.partition_point(|it| it <= last)])
    }

    /// True if a wanted key may have one of these `ids`.
    fn may_be_among(self, ids: &IdFilter) -> bool {
        match self {
            Wanted::Keys(keys) => keys.iter().any(|key| ids.may_contain(key.id)),
            Wanted::Range { .. } => true,
        }
    }

    /// Adds the wanted runs of a `layer` to `found`, by bisection.
    fn search(self, layer: &[ShortRun], found: &mut Vec<SortedRun>) {
        let Some((first, last)) = layer.first().zip(layer.last()) else {
            return;
        };
        if !self.overlaps(&first.run.first, &last.run.last) {
            return;
        }
        let wanted = self.narrowed_to(&first.run.first, &last.run.last);
        if layer.len() > 1 {
            let (left, right) = layer.split_at(layer.len() / 2);
            wanted.search(left, found);
            wanted.search(right, found);
        } else if wanted.may_be_among(&first.ids) {
            found.push(first.run.clone());
        }
    }
}

/// A run of a layer.
struct ShortRun {
    run: SortedRun,
    ids: IdFilter,
}

/// Knows where the keys of a file of versions are.
pub(super) struct Index {
    /// The folder for scratch files.
    folder: PathBuf,
    /// The older part of the file, oldest layer first.
    layers: Vec<Vec<ShortRun>>,
    /// The runs of the file that are in no layer, oldest first.
    recent: Vec<SortedRun>,
    /// How many bytes of the file readers have needed because of the order of keys, since sorting last failed.
    reread_bytes: u64,
    /// The size of the intact part of the file.
    pub end: u64,
}

impl Index {
    pub fn new(folder: &Path) -> Self {
        Index {
            folder: folder.to_owned(),
            layers: Vec::new(),
            recent: Vec::new(),
            reread_bytes: 0,
            end: 0,
        }
    }

    pub fn clear(&mut self) {
        *self = Index::new(&self.folder);
    }

    /// Notes a run that was appended to the file.
    pub fn push(&mut self, run: SortedRun) {
        self.end = run.end;
        self.recent.push(run);
    }

    /// The runs that have the last versions of the `wanted` keys.
    pub fn runs_for(&mut self, wanted: Wanted<'_>) -> Vec<SortedRun> {
        let mut found = self.recent_runs_for(wanted);
        let few = if self.layers.is_empty() {
            FEW_RUNS
        } else {
            FEW_RUNS_BESIDE_LAYERS
        };
        if found.len() > few {
            let open_bytes = most_bytes_at_one_key(&found);
            self.reread_bytes += match wanted {
                Wanted::Keys(_) => size_bytes(&found),
                Wanted::Range { .. } => open_bytes,
            };
            if open_bytes > MAX_OPEN_BYTES
                || self.reread_bytes > MAX_REREADS * size_bytes(&self.recent)
            {
                // What is not sorted stays among the recent runs, so a failure changes no answer.
                if let Err(error) = self.sort_recent_runs() {
                    self.reread_bytes = 0;
                    tracing::debug!("ids are looked up without an index: {error}");
                }
                found = self.recent_runs_for(wanted);
            }
        }
        for layer in &self.layers {
            wanted.search(layer, &mut found);
        }
        found
    }

    fn recent_runs_for(&self, wanted: Wanted<'_>) -> Vec<SortedRun> {
        let all = self.recent.iter();
        all.filter(|it| wanted.overlaps(&it.first, &it.last))
            .cloned()
            .collect()
    }

    /// Moves the recent runs into layers, in portions that fit into memory.
    fn sort_recent_runs(&mut self) -> Result<()> {
        while let Some(start) = self.recent.first().map(|it| it.offset) {
            let count = self
                .recent
                .partition_point(|it| it.offset - start < MAX_OPEN_BYTES);
            let mut runs = self.recent[..count].to_vec();
            let mut kept = self.layers.len();
            for layer in self.layers.iter().rev() {
                let older = layer.iter().map(|it| &it.run);
                if size_bytes(older.clone()) >= LAYER_RATIO * size_bytes(&runs) {
                    break;
                }
                kept -= 1;
                runs.extend(older.cloned());
            }
            let layer = self.write_layer(runs, start)?;
            self.layers.splice(kept.., [layer]);
            self.recent.drain(..count);
        }
        Ok(())
    }

    /// Merges `runs` into a new layer with this `rank`. Deletions stay, because they hide versions in older layers.
    fn write_layer(&self, runs: Vec<SortedRun>, rank: u64) -> Result<Vec<ShortRun>> {
        let failure = || format!("cannot write a file in `{}`", self.folder.display());
        let file = Arc::new(crate::disk::unnamed_file(&self.folder).doing(failure)?);
        let mut reader = VersionReader::new(&self.folder, runs, None, None);
        let mut entries = std::iter::from_fn(|| reader.next_entry().transpose());
        let mut layer: Vec<ShortRun> = Vec::new();
        loop {
            let some = entries
                .by_ref()
                .take(SHORT_RUN)
                .collect::<Result<Vec<_>>>()?;
            let offset = layer.last().map_or(0, |it| it.run.end);
            let Some(run) = SortedRun::write(&some, &file, offset, failure)? else {
                layer.shrink_to_fit();
                return Ok(layer);
            };
            layer.push(ShortRun {
                run: SortedRun { rank, ..run },
                ids: IdFilter::of(some.iter().map(|(key, _)| key.id)),
            });
        }
    }
}

fn size_bytes<'r>(runs: impl IntoIterator<Item = &'r SortedRun>) -> u64 {
    runs.into_iter().map(SortedRun::size_bytes).sum()
}

/// The greatest total size of runs that span the same key, which a reader holds in memory together.
pub(super) fn most_bytes_at_one_key(runs: &[SortedRun]) -> u64 {
    let mut edges = Vec::new();
    for run in runs {
        let bytes = run.size_bytes().cast_signed();
        edges.extend([(&run.first, false, bytes), (&run.last, true, -bytes)]);
    }
    edges.sort_unstable();
    let mut open = 0;
    let mut most = 0;
    for (_key, _is_end, change) in edges {
        open += change;
        most = open.max(most);
    }
    most.unsigned_abs()
}
