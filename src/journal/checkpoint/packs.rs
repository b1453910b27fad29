//! Keeps the records of a checkpoint small if a job has many files, as a restore of many collections does.
//!
//! A record holds only the files that have changed last. The others move into *packs*: blobs that each hold many files.
//! A file in the record overrules one in a pack, and a later pack overrules an earlier one. A new pack absorbs the
//! earlier ones of about its size, so the number of packs and the uploads of a file grow only with the logarithm.

use std::collections::BTreeMap;

use super::record::{Blob, Content, Folder};
use crate::error::Result;
use crate::journal::folder::is_obligation_file;

/// The number of files in a record from which they move into a pack. A job of one collection has fewer.
const FILES_PER_PACK: usize = 32;

/// Files that lie directly in the folder of a job, by name.
pub(super) type Files = BTreeMap<String, Content>;

/// The contents of the packs of one recorded folder, in the order of [`Folder::packs`].
#[derive(Default)]
pub(super) struct Packs(Vec<Files>);

impl Packs {
    /// Reads each pack of `folder` by calling `read`.
    pub fn read(folder: &Folder, read: impl Fn(&Blob) -> Result<Files>) -> Result<Self> {
        folder
            .packs
            .iter()
            .map(read)
            .collect::<Result<_>>()
            .map(Packs)
    }

    /// The recorded content of the file `name` in `folder`.
    pub fn file<'a>(&'a self, folder: &'a Folder, name: &str) -> Option<&'a Content> {
        let layers = self.0.iter().chain([&folder.files]);
        layers.rev().find_map(|it| it.get(name))
    }

    /// All recorded files of `folder`.
    pub fn all_files<'a>(&'a self, folder: &'a Folder) -> BTreeMap<&'a String, &'a Content> {
        let mut all = BTreeMap::new();
        all.extend(self.0.iter().chain([&folder.files]).flatten());
        all
    }

    /// Moves the files in the record of `folder` into a pack if they are many. `upload` stores that pack.
    ///
    /// The obligations of a finished job are always in the record, which must show whether the job has any.
    pub fn pack_if_due(
        &mut self,
        folder: &mut Folder,
        upload: impl FnOnce(&Files) -> Result<Blob>,
    ) -> Result<()> {
        let is_finished = folder.history.is_none();
        if is_finished {
            self.copy_obligations_to_record(folder);
        }
        let stays = |name: &str| is_finished && is_obligation_file(name);
        let moving = folder.files.iter().filter(|(name, _)| !stays(name));
        if moving.clone().count() < FILES_PER_PACK {
            return Ok(());
        }
        let mut pack = Files::from_iter(moving.map(|(name, it)| (name.clone(), it.clone())));
        let mut kept = self.0.len();
        while kept > 0 && self.0[kept - 1].len() < 2 * pack.len() {
            kept -= 1;
            for (name, content) in &self.0[kept] {
                pack.entry(name.clone()).or_insert_with(|| content.clone());
            }
        }
        let blob = upload(&pack)?;
        self.0.splice(kept.., [pack]);
        folder.packs.splice(kept.., [blob]);
        folder.files.retain(|name, _| stays(name));
        Ok(())
    }

    fn copy_obligations_to_record(&self, folder: &mut Folder) {
        for pack in self.0.iter().rev() {
            let candidates = pack.range("obligations.".to_owned().."obligations/".to_owned());
            for (name, content) in candidates.filter(|(name, _)| is_obligation_file(name)) {
                folder
                    .files
                    .entry(name.clone())
                    .or_insert_with(|| content.clone());
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::journal::checkpoint::record::History;

    /// The folder of an unfinished job, with every pack that was uploaded for it.
    struct Recorded {
        folder: Folder,
        packs: Packs,
        uploads: Vec<Files>,
    }

    impl Recorded {
        fn new() -> Self {
            let history = Some(History::default());
            Recorded {
                folder: Folder {
                    history,
                    ..Folder::default()
                },
                packs: Packs::default(),
                uploads: Vec::new(),
            }
        }

        fn save(&mut self, name: &str, content: Content) {
            self.folder.files.insert(name.to_owned(), content);
            let upload = |files: &Files| {
                let key = self.uploads.len().to_string();
                self.uploads.push(files.clone());
                Ok(Blob { key, hash: [0; 32] })
            };
            self.packs.pack_if_due(&mut self.folder, upload).unwrap();
        }
    }

    #[test]
    fn many_files_keep_their_last_content_in_a_small_record_and_few_packs() {
        let mut recorded = Recorded::new();
        let mut expected = Files::new();
        for step in 0..3_000_u32 {
            let name = (step * 7 % 1_100).to_string();
            let content = Content::Inline(step.to_le_bytes().into());
            recorded.save(&name, content.clone());
            expected.insert(name, content);
            assert!(recorded.folder.files.len() < FILES_PER_PACK);
            assert!(recorded.folder.packs.len() <= 6);
        }
        let Recorded {
            folder, uploads, ..
        } = recorded;
        assert!(uploads.iter().map(Files::len).sum::<usize>() < 6 * 3_000);
        let read = |it: &Blob| Ok(uploads[it.key.parse::<usize>().unwrap()].clone());
        let packs = Packs::read(&folder, read).unwrap();
        assert_eq!(packs.all_files(&folder), expected.iter().collect());
        for (name, content) in &expected {
            assert_eq!(packs.file(&folder, name), Some(content));
        }
    }

    #[test]
    fn a_pack_does_not_hide_the_obligations_of_a_finished_job() {
        let mut recorded = Recorded::new();
        recorded.save("obligations.1.json", Content::Inline(b"not empty".into()));
        for number in 0..FILES_PER_PACK {
            recorded.save(&number.to_string(), Content::Inline(Vec::new()));
        }
        assert!(!recorded.folder.files.contains_key("obligations.1.json"));
        recorded.folder.history = None;
        recorded.save("report.json", Content::Inline(Vec::new()));
        assert!(!recorded.folder.is_finished_without_obligations());
    }
}
