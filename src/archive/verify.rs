//! Checks an archive for damage: reads every byte, decodes every object, and compares them with the archive's
//! checksums.

use std::borrow::Cow;
use std::path::Path;
use std::sync::atomic::{AtomicU64, Ordering};
use std::thread;

use super::open::Archive;
use super::trailer::{Frame, Hex, Trailer};
use crate::archive::ends::unit::UnitReadCursor;
use crate::error::{Error, IoContext as _, Result};
use crate::format::{Digest, Digester, Shape, Tallies, damaged};
use crate::job::TenantTally;
use crate::pipe::{Budget, Selection};

/// The result of verifying an archive that has no damage. Damage is reported as an error instead.
#[derive(Clone, Debug)]
pub struct Verdict {
    /// The number of objects.
    pub object_count: u64,
    /// The number of frames or parts; 0 for a foreign document.
    pub frames: u64,
    /// The digest of all objects, computed again.
    pub digest: Digest,
    /// Count and digest of each tenant, sorted by name.
    pub tenants: Vec<TenantTally>,
    /// What could not be checked.
    pub warnings: Vec<String>,
    /// False if the archive lacks objects or may lack some, or if it was written by another program and its number of objects is wrong.
    pub is_whole: bool,
    /// The number of missing objects that the archive itself reports.
    pub lost: u64,
}

/// Reads the whole archive at `path`. Any damaged byte is an error of kind `Difference` (or `Incompatible`, if it looks
/// like another version).
pub fn verify(path: &Path) -> Result<Verdict> {
    Archive::open(path)?.verify()
}

const NOT_DECRYPTED_NOTE: &str = "every stored byte was checked, but decryption was not tried; pass --decrypt-with FILE for that";

/// How much is decoded at a time: little enough to stay in the cache of a core.
const PAGE_BUDGET: Budget = Budget::of(1000, 512 << 10);

/// The maximum number of threads that verify an archive. Each thread holds a unit in memory.
const MAX_THREADS: u64 = 6;

impl Archive {
    /// Reads the whole archive; see [`verify`].
    pub fn verify(&self) -> Result<Verdict> {
        self.verify_non_object_files()?;
        if !self.is_readable() {
            return self.verify_without_key();
        }
        let (tallies, passed) = self.tally_units_in_parallel()?;
        if let Some(trailer) = self.trailer() {
            check_tallies(trailer, &tallies.sorted())?;
        }
        Ok(self.verdict(tallies, passed))
    }

    /// Like [`Archive::verify`], after a comparison has read the archive and computed the tallies `tenants`. The units
    /// that the comparison has read are not decoded again if the tallies agree with the archive's own digests.
    pub(crate) fn verify_after_comparison(&self, tenants: &[TenantTally]) -> Result<()> {
        let read = self.0.read_whole.lock().clone();
        let others = (0..self.0.units.count()).filter(|index| !read.contains(index));
        let (mut tallies, _) = self.tally_units(others, &AtomicU64::new(u64::MAX))?;
        // The tenants may be very many, so they are copied only if the other units add to them.
        let found = if tallies.list().is_empty() {
            Cow::Borrowed(tenants)
        } else {
            tallies.merge(tenants);
            Cow::Owned(tallies.into_sorted())
        };
        match self.trailer() {
            Some(trailer) if check_tallies(trailer, &found).is_ok() => {
                self.verify_non_object_files()
            }
            _ => self.verify().map(drop),
        }
    }

    /// True if these counts and digests of sorted tenants are those that the archive states.
    pub(crate) fn matches_tallies(&self, tenants: &[TenantTally]) -> bool {
        self.trailer().is_some_and(|trailer| {
            let mut tallies = Tallies::default();
            for (found, said) in tenants.iter().zip(&trailer.integrity.tenants) {
                let vectors = found.vectors.as_deref().or(said.vectors.as_deref());
                tallies.add(&found.tenant, found.count, Digest(found.digest), vectors);
            }
            tallies.list().len() == tenants.len()
                && check_tallies(trailer, &tallies.into_sorted()).is_ok()
        })
    }

    /// Compares the stored bytes with their checksums without decoding them. Skips the units that a source has already
    /// read completely. An error from `stop` ends the check early.
    pub(crate) fn verify_stored_checksums(&self, stop: impl Fn() -> Result<()>) -> Result<()> {
        if self.is_readable() {
            let read = self.0.read_whole.lock().clone();
            for index in (0..self.0.units.count()).filter(|it| !read.contains(it)) {
                stop()?;
                self.0.verify_unit_checksum(index)?;
            }
            return self.verify_non_object_files();
        }
        let check_envelope = |archive: &Archive| {
            let Some(envelope) = archive.locked_archive() else {
                return Ok(());
            };
            let named = |error: Error| error.within(format_args!("`{}`", archive.path().display()));
            for file in envelope.files() {
                stop()?;
                envelope.verify_file_checksum(file).map_err(named)?;
            }
            envelope.verify_all_added_key_files().map_err(named)
        };
        check_envelope(self)?;
        self.open_base_archive()?
            .map_or(Ok(()), |base| check_envelope(&base))
    }

    /// Reads all units, a range of them on each core. Returns their tallies and the number of objects that belong to
    /// other collections, or the error of the first damaged unit.
    fn tally_units_in_parallel(&self) -> Result<(Tallies, u64)> {
        let units = self.0.units.count();
        let cores = thread::available_parallelism().map_or(1, |cores| cores.get() as u64);
        // A file of another program may be a single stream.
        let threads = if self.is_ours() {
            cores.min(MAX_THREADS).min(units).max(1)
        } else {
            1
        };
        let damaged = &AtomicU64::new(u64::MAX);
        let read = |at: u64| {
            let range = units * at / threads..units * (at + 1) / threads;
            self.tally_units(range, damaged)
        };
        thread::scope(|scope| {
            let start = |at| thread::Builder::new().spawn_scoped(scope, move || read(at));
            let others: std::io::Result<Vec<_>> = (1..threads).map(start).collect();
            let others = others.doing(|| "cannot start a thread".to_owned())?;
            let (mut tallies, mut passed) = read(0)?;
            for other in others {
                let joined = other.join();
                let more = joined.unwrap_or_else(|panic| std::panic::resume_unwind(panic))?;
                tallies.merge(more.0.list());
                passed += more.1;
            }
            Ok((tallies, passed))
        })
    }

    /// Reads these units, and returns their tallies and the number of objects of other collections. Stops early if
    /// another thread has found an earlier unit `damaged`; then that error is the result.
    fn tally_units(
        &self,
        units: impl Iterator<Item = u64>,
        damaged: &AtomicU64,
    ) -> Result<(Tallies, u64)> {
        let mut digester = Digester::new(Shape::of(self.definition())?);
        let mut passed = 0;
        for index in units.take_while(|index| *index < damaged.load(Ordering::Relaxed)) {
            passed += self.digest_unit(index, &mut digester).map_err(|error| {
                damaged.fetch_min(index, Ordering::Relaxed);
                self.0.record_and_explain_damage(error, index)
            })?;
        }
        Ok((digester.take(), passed))
    }

    /// Verifies the checksums of those files of a version 2.0 archive that hold no objects. If the objects cannot be
    /// read, verifies all files.
    fn verify_non_object_files(&self) -> Result<()> {
        let Some(envelope) = self.locked_archive() else {
            return Ok(());
        };
        let is_unread = |file: &&Frame| file.count == 0 || !self.is_readable();
        let mut unread = envelope.files().iter().filter(is_unread);
        let checked = unread.try_for_each(|file| envelope.verify_file_checksum(file));
        let checked = checked.and_then(|()| envelope.verify_all_added_key_files());
        checked.map_err(|error| error.within(format_args!("`{}`", self.path().display())))
    }

    /// Finishes the verification of an encrypted archive without a key, after its own files were checked: checks the
    /// files of its base, and returns a verdict that warns that nothing was decrypted.
    fn verify_without_key(&self) -> Result<Verdict> {
        if let Some(base) = self.open_base_archive()? {
            base.verify_non_object_files()?;
        }
        let mut verdict = self.verdict(Tallies::default(), self.object_count());
        let digest = self.trailer().and_then(|it| it.integrity.digest);
        verdict.digest = digest.map(|Hex(bytes)| Digest(bytes)).unwrap_or_default();
        verdict.warnings.push(NOT_DECRYPTED_NOTE.to_owned());
        Ok(verdict)
    }

    /// Compares the stored bytes of the selected units with their hashes, without decoding them. `stop` may end it
    /// early. Checks nothing in a foreign document.
    pub async fn check_stored(
        &self,
        selection: &Selection,
        mut stop: impl FnMut() -> Result<()>,
    ) -> Result<()> {
        for index in 0..self.unit_count() {
            stop()?;
            self.verify_unit_if_selected(index, selection)?;
            tokio::task::yield_now().await;
        }
        Ok(())
    }

    /// The number of frames or parts; a file of another program has one.
    pub(crate) fn unit_count(&self) -> u64 {
        self.0.units.count()
    }

    /// Like [`Archive::check_stored`], for one unit. Returns the number of its objects, selected or not.
    pub(crate) fn verify_unit_if_selected(&self, index: u64, selection: &Selection) -> Result<u64> {
        if self
            .1
            .unit_may_contain_selected(index, self.0.frame(index), selection)
        {
            self.0.verify_unit_checksum(index)?;
        }
        Ok(self.0.units.objects(index).unwrap_or(0))
    }

    /// Builds the result of a verification that has found no damage. `passed` is the number of objects that belong to
    /// other collections.
    fn verdict(&self, tallies: Tallies, passed: u64) -> Verdict {
        let mut warnings = self.warnings();
        if self
            .trailer()
            .is_some_and(|trailer| trailer.integrity.digest.is_none())
        {
            warnings.push(
                "the archive has no digest; only the checksums of its frames were checked"
                    .to_owned(),
            );
        }
        let unmeasured = self.unmeasured_replicas_reason();
        warnings.extend(unmeasured.map(str::to_owned));
        Verdict {
            object_count: tallies.count() + passed,
            frames: self
                .trailer()
                .map_or(0, |trailer| trailer.integrity.frames.len() as u64),
            digest: tallies.digest(),
            tenants: tallies.sorted(),
            warnings,
            is_whole: self.doubt().is_none() && unmeasured.is_none(),
            lost: self.lost(),
        }
    }

    /// Passes all objects of a unit to `digester`, and checks its first and last key. Returns the number of objects
    /// that belong to other collections.
    fn digest_unit(&self, index: u64, digester: &mut Digester) -> Result<u64> {
        let mut unit = UnitReadCursor::open(&*self.0.units, index, 0)?;
        let mut passed = 0;
        loop {
            let taken = unit.take(PAGE_BUDGET)?;
            taken.objects.walk(digester)?;
            passed += taken.unreadable.len() as u64;
            if unit.is_fully_read() {
                break;
            }
        }
        let frame = self.0.frame(index);
        frame.map_or(Ok(()), |frame| unit.check_first_and_last_key(frame))?;
        Ok(passed)
    }
}

/// Fails unless the counts and digests of these sorted tenants are those of the table of contents.
fn check_tallies(trailer: &Trailer, tenants: &[TenantTally]) -> Result<()> {
    let said = &trailer.integrity.tenants;
    let differing = tenants.iter().zip(said).find(|(found, said)| {
        found.tenant != said.tenant
            || found.count != said.count
            || said.vectors.is_some() && said.vectors != found.vectors
            || said
                .digest
                .is_some_and(|digest| digest != Hex(found.digest))
    });
    if let Some((found, _)) = differing {
        return Err(damaged(match found.tenant.name() {
            Some(tenant) => {
                format!("the objects of tenant `{tenant}` differ from the archive's own digest")
            }
            None => "the objects differ from the archive's own digest".to_owned(),
        }));
    }
    let digests = tenants.iter().map(|it| Digest(it.digest));
    let sum = Hex(digests.fold(Digest::default(), Digest::plus).0);
    let count: u64 = tenants.iter().map(|it| it.count).sum();
    let total = trailer.integrity.digest.is_none_or(|digest| digest == sum);
    if total && tenants.len() == said.len() && count == trailer.object_count {
        Ok(())
    } else {
        Err(damaged("the objects differ from the archive's own counts"))
    }
}
