//! Checks an archive for damage: reads every byte, decodes every object, and compares them with the archive's
//! checksums.

use std::path::Path;

use super::open::Archive;
use super::trailer::{Frame, Hex, KeyText, Trailer};
use crate::archive::ends::unit::Unit;
use crate::error::{Error, Kind, Result};
use crate::format::{Digest, Digester, Shape, Tallies};
use crate::job::TenantTally;
use crate::pipe::{Budget, Selection};

/// The result for an undamaged archive; damage is an error.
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
    /// False if the archive lacks objects, or if it was written by another program and its number of objects is wrong.
    pub is_whole: bool,
    /// The number of missing objects that the archive itself reports.
    pub lost: u64,
}

/// Reads the whole archive at `path`. Any damaged byte is an error of kind `Difference` (or `Incompatible`, if it looks
/// like another version).
pub fn verify(path: &Path) -> Result<Verdict> {
    Archive::open(path)?.verify()
}

const UNDECRYPTED: &str = "every stored byte was checked, but decryption was not tried; pass --decrypt-with FILE for that";

const BUDGET: Budget = Budget::of(1000, 4 << 20);

impl Archive {
    /// Reads the whole archive; see [`verify`].
    pub fn verify(&self) -> Result<Verdict> {
        self.check_files()?;
        if !self.is_readable() {
            return self.verify_unread();
        }
        let mut digester = Digester::new(Shape::of(self.definition())?);
        let mut passed = 0;
        for index in 0..self.0.units.count() {
            passed += self
                .read_unit(index, &mut digester)
                .map_err(|error| self.0.blame(error, index))?;
        }
        let tallies = digester.take();
        if let Some(trailer) = self.trailer() {
            check_tallies(trailer, &tallies)?;
        }
        Ok(self.verdict(tallies, passed))
    }

    /// Checks the files of version 2.0 that no unit reads: all of them if only the envelope is open.
    fn check_files(&self) -> Result<()> {
        let Some(envelope) = self.envelope() else {
            return Ok(());
        };
        let is_unread = |file: &&Frame| file.count == 0 || !self.is_readable();
        let mut unread = envelope.files().iter().filter(is_unread);
        let checked = unread.try_for_each(|file| envelope.check(file));
        checked.map_err(|error| error.within(format_args!("`{}`", self.path().display())))
    }

    /// The verdict without a key, after the archive's own files were checked.
    fn verify_unread(&self) -> Result<Verdict> {
        if let Some(base) = self.base()? {
            base.check_files()?;
        }
        let mut verdict = self.verdict(Tallies::default(), self.object_count());
        let digest = self.trailer().and_then(|it| it.integrity.digest);
        verdict.digest = digest.map(|it| Digest(it.0)).unwrap_or_default();
        verdict.warnings.push(UNDECRYPTED.to_owned());
        Ok(verdict)
    }

    /// Compares the stored bytes of the selected units with their hashes, without decoding them. `stop` may end it
    /// early. Checks nothing in a foreign document.
    pub async fn check_stored(
        &self,
        selection: &Selection,
        mut stop: impl FnMut() -> Result<()>,
    ) -> Result<()> {
        for index in 0..self.0.units.count() {
            stop()?;
            let frame = self.0.frame(index);
            if frame.is_none_or(|frame| frame.is_touched_by(selection)) {
                let checked = self.0.units.check(index);
                checked.map_err(|error| self.0.blame(error, index))?;
            }
            tokio::task::yield_now().await;
        }
        Ok(())
    }

    /// `passed` is the number of objects that belong to other collections.
    fn verdict(&self, tallies: Tallies, passed: u64) -> Verdict {
        let mut warnings = self.warnings();
        if self
            .trailer()
            .is_some_and(|trailer| trailer.integrity.digest.is_none())
        {
            warnings.push(
                "the archive has no digest; only the checksums of its blocks were checked"
                    .to_owned(),
            );
        }
        Verdict {
            object_count: tallies.count() + passed,
            frames: self
                .trailer()
                .map_or(0, |trailer| trailer.integrity.frames.len() as u64),
            digest: tallies.digest(),
            tenants: tallies.sorted(),
            warnings,
            is_whole: self.doubt().is_none(),
            lost: self.lost(),
        }
    }

    /// Reads a whole unit; returns the number of objects that belong to other collections.
    fn read_unit(&self, index: u64, digester: &mut Digester) -> Result<u64> {
        let mut unit = Unit::open(&*self.0.units, index, 0)?;
        let (mut first, mut last, mut passed) = (None, None, 0);
        loop {
            let taken = unit.take(BUDGET)?;
            taken.objects.walk(digester)?;
            passed += taken.unreadable.len() as u64;
            first = first.or_else(|| taken.keys.first().cloned().map(KeyText));
            last = taken.keys.last().cloned().map(KeyText).or(last);
            if unit.is_over() {
                break;
            }
        }
        let frame = self.0.frame(index);
        match frame.is_none_or(|frame| (&first, &last) == (&frame.first, &frame.last)) {
            true => Ok(passed),
            false => Err(differs(
                "its ids differ from the table of contents".to_owned(),
            )),
        }
    }
}

fn check_tallies(trailer: &Trailer, found: &Tallies) -> Result<()> {
    let tenants = found.sorted();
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
        return Err(differs(match found.tenant.name() {
            Some(tenant) => {
                format!("the objects of tenant `{tenant}` differ from the archive's own digest")
            }
            None => "the objects differ from the archive's own digest".to_owned(),
        }));
    }
    let total = trailer
        .integrity
        .digest
        .is_none_or(|digest| digest == Hex(found.digest().0));
    match total && tenants.len() == said.len() && found.count() == trailer.object_count {
        true => Ok(()),
        false => Err(differs(
            "the objects differ from the archive's own counts".to_owned(),
        )),
    }
}

fn differs(message: String) -> Error {
    Error::new(Kind::Difference, message)
}
