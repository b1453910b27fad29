//! Fuzzes documents and the files that describe folders. They are sealed again where a wrong seal would hide later
//! checks.

use serde_json::Value;

use super::memory::{Files, Memory};
use super::*;
use crate::archive::header::reset_final_fields;
use crate::archive::layout::document::bytes as document;
use crate::archive::reseal::reseal_in;
use crate::archive::trailer::{compute_seal_hash, hex};
use crate::fuzz::{fuzz, test_data};

const FOREIGN: &str = concat!(
    r#"{"metadata":{"version":"1.0","timestamp":"2026-02-01T10:30:00","collection":"Article","#,
    r#""type":"full","object_count":2},"#,
    "\n",
    r#""schema":{"class":"Article","properties":[{"name":"count","dataType":["int"]},"#,
    r#"{"name":"nested","dataType":["object"],"nestedProperties":[{"name":"a","#,
    r#""dataType":["number[]"]}]}],"vectorConfig":{}},"#,
    "\n",
    r#""tenants":[{"name":"a","status":"HOT"}],"aliases":["B"],"notes":["n"],"#,
    "\n",
    r#""objects":[{"id":"00000000-0000-0000-0000-000000000001","class":"Article","#,
    r#""properties":{"count":1,"nested":{"a":[1.5]}},"vector":[1,2]},"#,
    "\n",
    r#"{"id":"00000000-0000-0000-0000-000000000002","tenant":"a","class":"article","#,
    r#""vectors":{"x":[[1],[2]]},"creationTimeUnix":5}],"object_count":2}"#,
);

/// A storage with one file.
pub(in crate::archive) fn holding(key: &str, bytes: &[u8]) -> Arc<dyn Storage> {
    Arc::new(Memory::of([(key.to_owned(), bytes.to_vec())].into()))
}

/// The name and the files of a small archive.
fn made(format: Format, codec: Codec) -> (String, Files) {
    let memory = Memory::default();
    let objects = Vec::from_iter((0..7).map(object));
    let path = make_in(Arc::new(memory.clone()), format, codec, &objects, 4);
    (path.display().to_string(), memory.files())
}

pub(in crate::archive) fn our_document(codec: Codec) -> Vec<u8> {
    let (name, mut files) = made(Format::Json, codec);
    files.remove(&name).unwrap()
}

fn documents() -> Vec<Vec<u8>> {
    let foreign = Codec::ALL.map(|codec| codec.compress(FOREIGN.as_bytes()).unwrap());
    let seeds = foreign.into_iter().chain(Codec::ALL.map(our_document));
    seeds.chain(test_data("inputs", 8 << 10)).collect()
}

/// Opens an archive and reads all of it, as a verification and a restore do.
pub(in crate::archive) fn read_whole(
    storage: &Arc<dyn Storage>,
    key: &str,
    file_options: &ForeignFileOptions,
) -> bool {
    let Ok(archive) = Archive::detect_layout_and_open(storage.clone(), key, file_options) else {
        return false;
    };
    let _ = (
        archive.warnings(),
        archive.source().split_into_even_ranges(3),
    );
    let verdict = archive.verify();
    let objects = read_all(&archive, BUDGET);
    if let Ok(verdict) = &verdict {
        assert_eq!(verdict.object_count, archive.object_count());
    }
    verdict.is_ok() && objects.is_ok()
}

fn read_document(input: &[u8]) -> bool {
    let storage = holding("document", input);
    let _ = document::recover_header(&*storage, "document");
    read_whole(&storage, "document", &ForeignFileOptions::default())
}

fuzz!(documents_of_anybody, documents(), read_document);

/// Reseals a document, and checks that it is undamaged afterwards.
fn reseal_document(input: &[u8]) -> bool {
    let storage = holding("document", input);
    let Ok(sealed) = now(reseal_in(storage.clone(), "document")) else {
        return false;
    };
    let verdict = Archive::open_in(storage, "document").unwrap().verify();
    assert_eq!(verdict.unwrap().object_count, sealed.object_count);
    true
}

fuzz!(resealed_documents, documents(), reseal_document);

fn plain_document() -> Archive {
    Archive::open_in(holding("document", &our_document(Codec::None)), "document").unwrap()
}

fn contents() -> [String; 2] {
    let archive = plain_document();
    let members = archive.trailer().unwrap().to_json_without_braces().unwrap();
    [format!("{{{members}}}"), archive.header().metadata(true)]
}

/// Reads a document with a changed table of contents and a matching seal.
fn reader_of_contents() -> impl FnMut(&[u8]) -> bool {
    let archive = plain_document();
    let whole = our_document(Codec::None);
    let head = document::encode_header(Codec::None, archive.header(), true);
    let last = archive.trailer().unwrap().integrity.frames.last().unwrap();
    let end = last.offset + last.length;
    move |input: &[u8]| {
        reset_final_fields(&mut input.to_vec());
        let text = String::from_utf8_lossy(input);
        let header = Header::parse(&text, definition()).is_ok();
        let Ok(trailer) = Trailer::parse(&text) else {
            return header;
        };
        let (tail, _) =
            document::encode_trailer_and_seal(Codec::None, &head, &trailer, end).unwrap();
        let storage = holding("document", &[&whole[..end as usize], &tail].concat());
        read_whole(&storage, "document", &ForeignFileOptions::default()) | header
    }
}

fuzz!(contents_behind_their_seal, contents(), reader_of_contents());

/// Folder archives in which one file at a time is replaced. The first byte of an input chooses the file.
struct Folders {
    /// The files of the archives. The manifests lack their seals.
    files: Files,
    /// The files that describe the archives.
    keys: Vec<String>,
    is_version_2: bool,
}

impl Folders {
    fn of(mut files: Files, is_version_2: bool) -> Self {
        for (_, manifest) in files
            .iter_mut()
            .filter(|(key, _)| key.ends_with("/manifest.json"))
        {
            manifest.truncate(memchr::memmem::rfind(manifest, b",\"seal\":").unwrap());
            manifest.push(b'}');
        }
        let keys = files.keys().filter(|key| !key.contains("/objects."));
        Folders {
            keys: keys.cloned().collect(),
            files,
            is_version_2,
        }
    }

    fn version_1() -> Self {
        Folders::of(made(Format::Jsonl, Codec::None).1, false)
    }

    /// A base, and a differential that keeps two of its objects, changes two, deletes two and adds one.
    fn version_2() -> Self {
        let memory = Memory::default();
        let temp = tempfile::tempdir().unwrap();
        let storage: Arc<dyn Storage> = Arc::new(memory.clone());

        let write = |base: Option<Base>, workspace: Workspace, numbers: &[u64]| {
            let features = Features {
                series: Some("series".to_owned()),
                base,
                encryption: None,
            };
            let plain = unfinished(storage.clone(), Format::Jsonl, Codec::None);
            let opening =
                OpeningFiles::new(plain.header(), ("jsonl", Codec::None), features, Vec::new());
            workspace.save("created", &true).unwrap();
            let archive = UnfinishedArchive::new_version_2(
                storage.clone(),
                opening.unwrap(),
                Some(workspace),
            )
            .unwrap();
            let objects: Vec<Object> = numbers.iter().copied().map(object).collect();
            let receipts = write_all(
                &archive.create(SinkOptions::default()).unwrap(),
                &objects,
                3,
            );
            archive.seal(&refs(&receipts), &ending(), true).unwrap();
            archive.publish().unwrap();
            Archive::open_in(storage.clone(), archive.name()).unwrap()
        };

        let base = write(
            None,
            Workspace::at(&temp.path().join("base")),
            &[0, 1, 2, 3, 4, 5],
        );

        let workspace = Workspace::at(&temp.path().join("differential"));
        let index = base.load_base_index(&temp.path().join("no copy")).unwrap();
        let entries: Vec<ObjectIndexEntry> =
            index.entries.after(None).map(Result::unwrap).collect();
        for (list, entries) in [
            (DifferentialListKind::Unchanged, &entries[..2]),
            (DifferentialListKind::Outdated, &entries[2..]),
        ] {
            let mut writer = workspace.writer(list).unwrap();
            entries
                .iter()
                .for_each(|it| writer.add(it.clone()).unwrap());
            workspace.finish_and_save_list(list, writer).unwrap();
        }

        let base = Base {
            name: base.place().1.to_owned(),
            seal: base.hash().to_owned(),
            objects: 6,
            bytes: base.bytes(),
            files: 2,
        };
        write(Some(base), workspace, &[2, 4, 6]);
        Folders::of(memory.files(), true)
    }

    fn seeds(&self) -> Vec<Vec<u8>> {
        let seed = |(key, number): (&String, u8)| [&[number][..], &self.files[key]].concat();
        self.keys.iter().zip(0..).map(seed).collect()
    }

    /// The files with the input in its place and with correct checksums, and the name of the changed archive.
    fn with(&self, input: &[u8]) -> Option<(Files, &str)> {
        let (number, bytes) = input.split_first()?;
        let key = &self.keys[usize::from(*number) % self.keys.len()];
        let (name, path) = key.split_once('/')?;
        let mut files = self.files.clone();
        files.insert(key.clone(), bytes.to_vec());
        if self.is_version_2 && !matches!(path, "manifest.json" | "metadata.json") {
            let manifest = files.get_mut(&format!("{name}/manifest.json"))?;
            let mut value: Value = serde_json::from_slice(manifest).ok()?;
            let listed = value["outline"]["integrity"]["frames"].as_array_mut()?;
            let file = listed.iter_mut().find(|file| file["path"] == path)?;
            file["length"] = bytes.len().into();
            file["blake3"] = hex(blake3::hash(bytes).as_bytes()).into();
            *manifest = value.to_string().into_bytes();
        }
        for name in self
            .keys
            .iter()
            .filter_map(|key| key.strip_suffix("/manifest.json"))
        {
            let file = |path: &str| &files[&format!("{name}/{path}")][..];
            let metadata = file("metadata.json");
            let manifest = file("manifest.json");
            let body = manifest.strip_suffix(b"}")?;
            let seal = if self.is_version_2 {
                compute_seal_hash(&[metadata], &[], body)
            } else {
                let trailer: Trailer = serde_json::from_slice(manifest).ok()?;
                compute_seal_hash(
                    &[metadata, file("schema.json")],
                    &trailer.integrity.frames,
                    body,
                )
            };
            let sealed = [body, format!(",\"seal\":\"{}\"}}\n", hex(&seal)).as_bytes()].concat();
            files.insert(format!("{name}/manifest.json"), sealed);
        }
        Some((files, name))
    }

    fn reader(self) -> impl FnMut(&[u8]) -> bool {
        let temp = tempfile::tempdir().unwrap();
        move |input: &[u8]| {
            let Some((files, name)) = self.with(input) else {
                return false;
            };
            let storage: Arc<dyn Storage> = Arc::new(Memory::of(files));
            if let Ok(Some(archive)) = Archive::find_ours(&storage, name) {
                let _ = (archive.verify(), archive.replica_read_guarantee());
                let index = archive.load_base_index(&temp.path().join("no copy"));
                let _ = index.map(|index| index.entries.after(None).count());
            }
            let is_read = read_whole(&storage, name, &ForeignFileOptions::default());
            let _ = now(reseal_in(storage, name));
            is_read
        }
    }
}

fuzz!(
    files_of_a_folder,
    Folders::version_1().seeds(),
    Folders::version_1().reader()
);
fuzz!(
    files_of_version_2,
    Folders::version_2().seeds(),
    Folders::version_2().reader()
);
