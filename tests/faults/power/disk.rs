//! A disk that keeps only what POSIX promises.
//!
//! The content of a file is durable after a sync of the file, and a name after a sync of its folder. Of the rest, a
//! power cut keeps any part: each sector of a write, each new length, and each creation, rename and deletion. A rename
//! is atomic. After a failed sync, a later one does not write the same data again, as on Linux.

use std::collections::{BTreeMap, BTreeSet};
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

use fastrand::Rng;

const SECTOR: usize = 512;

/// The content of a folder by relative paths; `None` is a folder.
pub type Files = BTreeMap<PathBuf, Option<Vec<u8>>>;

/// A file or folder, whatever its name. The top folder is 0.
type Inode = usize;
/// A folder and a name in it.
type Name = (Inode, PathBuf);

/// What a call does to its path.
#[derive(Clone)]
pub enum Call {
    CreateFile,
    CreateFolder,
    Write(usize, Vec<u8>),
    Resize(usize),
    Rename(PathBuf),
    Delete,
    Sync,
    FailedSync,
}

/// A call with the inodes that its paths had at the time.
struct Change {
    call: Call,
    path: PathBuf,
    inode: Inode,
    old_name: Option<Name>,
    new_name: Option<Name>,
}

/// The percentage of unsynced changes that a power cut loses.
#[derive(Clone, Copy, Debug)]
pub struct Loss {
    pub names: u8,
    pub lengths: u8,
    pub sectors: u8,
    pub seed: u64,
}

impl Loss {
    pub const NOTHING: Loss = Loss::of(0, 0, 0);
    pub const ALL: Loss = Loss::of(100, 100, 100);
    /// Files have their names and lengths, and zeros for content.
    pub const CONTENT: Loss = Loss::of(0, 0, 100);

    const fn of(names: u8, lengths: u8, sectors: u8) -> Loss {
        Loss {
            names,
            lengths,
            sectors,
            seed: 0,
        }
    }

    pub fn random(random: &mut Rng) -> Loss {
        let mut share = || [0, 10, 50, 50, 100][random.usize(..5)];
        let loss = Loss::of(share(), share(), share());
        Loss {
            seed: random.u64(..),
            ..loss
        }
    }
}

/// A file in the page cache and on the disk.
#[derive(Default)]
struct File {
    cached: Vec<u8>,
    stored: Vec<u8>,
    stored_length: usize,
}

impl File {
    fn write(&mut self, offset: usize, bytes: &[u8], mut is_kept: impl FnMut() -> bool) {
        let end = offset + bytes.len();
        self.cached.resize(self.cached.len().max(end), 0);
        self.cached[offset..end].copy_from_slice(bytes);
        for sector in offset / SECTOR..end.div_ceil(SECTOR) {
            if !is_kept() {
                continue;
            }
            let range = sector * SECTOR..self.cached.len().min((sector + 1) * SECTOR);
            self.stored.resize(self.stored.len().max(range.end), 0);
            self.stored[range.clone()].copy_from_slice(&self.cached[range]);
        }
    }
}

/// All changes of a folder, in their order.
#[derive(Default)]
pub struct Disk {
    changes: Vec<Change>,
    names: BTreeMap<Name, Inode>,
}

impl Disk {
    /// A disk on which these files are durable.
    pub fn with(files: &Files) -> Disk {
        let mut disk = Disk::default();
        for (path, content) in files {
            if let Some(bytes) = content {
                disk.push(path, Call::CreateFile);
                disk.push(path, Call::Write(0, bytes.clone()));
                disk.push(path, Call::Sync);
            } else {
                disk.push(path, Call::CreateFolder);
            }
            disk.push(path.parent().unwrap(), Call::Sync);
        }
        disk
    }

    /// The number of calls so far.
    pub fn calls(&self) -> usize {
        self.changes.len()
    }

    fn inode(&self, path: &Path) -> Inode {
        let below = |folder, name: &std::ffi::OsStr| {
            let inode = self.names.get(&(folder, name.into()));
            *inode.unwrap_or_else(|| panic!("the creation of {path:?} was not recorded"))
        };
        path.iter().fold(0, below)
    }

    fn name(&self, path: &Path) -> Name {
        let folder = self.inode(path.parent().unwrap());
        (folder, path.file_name().unwrap().into())
    }

    pub fn push(&mut self, path: &Path, call: Call) {
        let (inode, old_name, new_name) = match &call {
            Call::CreateFile | Call::CreateFolder => (self.calls() + 1, None, Some(path)),
            Call::Rename(to) => (self.inode(path), Some(path), Some(to.as_path())),
            Call::Delete => (self.inode(path), Some(path), None),
            _ => (self.inode(path), None, None),
        };
        let [old_name, new_name] = [old_name, new_name].map(|path| Some(self.name(path?)));
        if let Some(name) = &old_name {
            self.names.remove(name);
        }
        self.names.extend(new_name.clone().map(|it| (it, inode)));
        self.changes.push(Change {
            call,
            path: path.to_owned(),
            inode,
            old_name,
            new_name,
        });
    }

    /// The call with this number, for a report.
    pub fn describe(&self, number: usize) -> String {
        let Change { call, path, .. } = &self.changes[number];
        let what = match call {
            Call::CreateFile | Call::CreateFolder => "create".to_owned(),
            Call::Write(offset, bytes) => format!("write {} at {offset}", bytes.len()),
            Call::Resize(length) => format!("resize to {length}"),
            Call::Rename(to) => format!("rename to {}", to.display()),
            Call::Delete => "delete".to_owned(),
            Call::Sync => "sync".to_owned(),
            Call::FailedSync => "failed sync".to_owned(),
        };
        format!("{}: {what}", path.display())
    }

    /// The files after a power cut that comes after this number of calls.
    pub fn after_cut(&self, calls: usize, loss: Loss) -> Files {
        let changes = &self.changes[..calls];
        let mut random = Rng::with_seed(loss.seed);
        let mut survives = |percent: u8| random.u8(..100) >= percent;
        let mut names = BTreeMap::new();
        let mut files = BTreeMap::<Inode, File>::new();

        for (change, durable) in changes.iter().zip(durability(changes)) {
            let inode = change.inode;
            match &change.call {
                Call::CreateFile => _ = files.insert(inode, File::default()),
                Call::Write(offset, bytes) => {
                    let file = files.get_mut(&inode).unwrap();
                    file.write(*offset, bytes, || durable.data || survives(loss.sectors));
                    if durable.metadata || survives(loss.lengths) {
                        file.stored_length = file.cached.len();
                    }
                }
                Call::Resize(length) => {
                    let file = files.get_mut(&inode).unwrap();
                    file.cached.resize(*length, 0);
                    if durable.metadata || survives(loss.lengths) {
                        file.stored.truncate(*length);
                        file.stored_length = *length;
                    }
                }
                _ => {}
            }
            let changes_name = change.old_name.is_some() || change.new_name.is_some();
            if changes_name && (durable.metadata || survives(loss.names)) {
                names.retain(|_, named| *named != inode);
                names.extend(change.new_name.clone().map(|name| (name, inode)));
            }
        }

        let mut found = Files::new();
        let mut folders = vec![(0, PathBuf::new())];
        while let Some((folder, path)) = folders.pop() {
            for ((_, name), inode) in names.iter().filter(|(name, _)| name.0 == folder) {
                let content = files.remove(inode).map(|mut file| {
                    file.stored.resize(file.stored_length, 0);
                    file.stored
                });
                if content.is_none() {
                    folders.push((*inode, path.join(name)));
                }
                found.insert(path.join(name), content);
            }
        }
        found
    }
}

/// The parts of a change that a later sync has covered.
struct Durable {
    /// Its name or length.
    metadata: bool,
    data: bool,
}

fn durability(changes: &[Change]) -> Vec<Durable> {
    let mut synced = BTreeSet::new();
    let mut failed = BTreeSet::new();
    let mut all = Vec::new();
    for change in changes.iter().rev() {
        match change.call {
            Call::Sync => {
                synced.insert(change.inode);
                failed.remove(&change.inode);
            }
            Call::FailedSync => _ = failed.insert(change.inode),
            _ => {}
        }
        let name = change.new_name.as_ref().or(change.old_name.as_ref());
        let metadata = synced.contains(name.map_or(&change.inode, |(folder, _)| folder));
        let data = metadata && !failed.contains(&change.inode);
        all.push(Durable { metadata, data });
    }
    all.reverse();
    all
}

/// The content of a real folder.
pub fn read(top: &Path) -> Files {
    let mut files = Files::new();
    let mut folders = vec![top.to_owned()];
    while let Some(folder) = folders.pop() {
        for entry in std::fs::read_dir(folder).unwrap() {
            let path = entry.unwrap().path();
            let content = path.is_file().then(|| std::fs::read(&path).unwrap());
            files.insert(path.strip_prefix(top).unwrap().to_owned(), content);
            folders.extend(path.is_dir().then_some(path));
        }
    }
    files
}

/// Replaces the content of a real folder.
pub fn write(top: &Path, files: &Files) {
    for entry in std::fs::read_dir(top).unwrap() {
        let path = entry.unwrap().path();
        let removed = std::fs::remove_file(&path).or_else(|_| std::fs::remove_dir_all(&path));
        removed.unwrap();
    }
    for (path, content) in files {
        let path = top.join(path);
        let (written, mode) = match content {
            Some(bytes) => (std::fs::write(&path, bytes), 0o600),
            None => (std::fs::create_dir(&path), 0o700),
        };
        written.unwrap();
        std::fs::set_permissions(path, PermissionsExt::from_mode(mode)).unwrap();
    }
}

#[test]
fn a_power_cut_keeps_what_is_synced_and_any_part_of_the_rest() {
    let file = Path::new("file");
    let temporary = Path::new("temporary");
    let mut disk = Disk::with(&Files::from([(file.into(), Some(vec![1]))]));
    let contents = |disk: &Disk| {
        let mut random = Rng::with_seed(1);
        let cut = |_| disk.after_cut(disk.calls(), Loss::random(&mut random))[file].clone();
        (0..500).filter_map(cut).collect::<BTreeSet<_>>()
    };
    let sectors = |first: u8, second: u8| [[first; SECTOR], [second; SECTOR]].concat();
    disk.push(temporary, Call::CreateFile);
    disk.push(temporary, Call::Write(0, sectors(2, 3)));
    disk.push(temporary, Call::Rename(file.into()));
    let torn = [(0, 0), (2, 0), (0, 3), (2, 3)].map(|(first, second)| sectors(first, second));
    let all = torn.into_iter().chain([vec![], vec![1]]);
    assert_eq!(contents(&disk), all.collect());
    disk.push(file, Call::Sync);
    assert_eq!(contents(&disk), [vec![1], sectors(2, 3)].into());
    disk.push(Path::new(""), Call::Sync);
    assert_eq!(contents(&disk), [sectors(2, 3)].into());
    disk.push(file, Call::Write(0, vec![4; SECTOR]));
    disk.push(file, Call::FailedSync);
    disk.push(file, Call::Sync);
    assert_eq!(contents(&disk), [sectors(2, 3), sectors(4, 3)].into());
}
