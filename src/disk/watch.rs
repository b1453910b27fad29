//! Learns of new names in a large folder without listing it again.
//!
//! The kernel queues an event before the call that has made the name returns, so nothing is seen late. It does not know
//! what other hosts do, so a folder on a network file system is not watched.

use std::path::Path;

/// A folder with fewer names is listed faster than a watch is ended.
const LARGE: usize = 64;

/// Tells its owner whether a folder must be listed.
#[derive(Debug, Default)]
pub(crate) struct Watch {
    events: Option<system::Events>,
    /// The number of names in the last listing; `None` until that is complete.
    listed: Option<usize>,
}

impl Watch {
    /// The names that have appeared since the last call; some may be gone again. After `None` the caller must list the
    /// folder, and then call [`Watch::note_listing`].
    pub fn new_names(&mut self, folder: &Path) -> Option<Vec<String>> {
        let listed = self.listed?;
        let names = self.events.as_ref().and_then(|it| it.take(folder));
        if names.is_none() {
            self.listed = None;
            self.events = (listed >= LARGE)
                .then(|| system::Events::of(folder))
                .flatten();
        }
        names
    }

    pub fn note_listing(&mut self, names: usize) {
        self.listed = Some(names);
    }
}

#[cfg(target_os = "linux")]
mod system {
    use std::fs::File;
    use std::mem::MaybeUninit;
    use std::os::fd::OwnedFd;
    use std::os::unix::fs::MetadataExt as _;
    use std::path::Path;

    use rustix::fs::inotify::{self, CreateFlags, WatchFlags};
    use rustix::io::Errno;

    /// ext4, XFS, Btrfs, ZFS, tmpfs and OverlayFS, as statfs(2) numbers them.
    const LOCAL: [u32; 6] = [
        0xef53,
        0x5846_5342,
        0x9123_683e,
        0x2fc1_2fc1,
        0x0102_1994,
        0x794c_7630,
    ];

    #[derive(Debug)]
    pub(super) struct Events {
        queue: OwnedFd,
        /// While it is open, no other folder gets its number.
        folder: File,
    }

    impl Events {
        pub fn of(path: &Path) -> Option<Self> {
            let folder = File::open(path).ok()?;
            if !LOCAL.contains(&(rustix::fs::fstatfs(&folder).ok()?.f_type as u32)) {
                return None;
            }
            let queue = inotify::init(CreateFlags::CLOEXEC | CreateFlags::NONBLOCK).ok()?;
            inotify::add_watch(&queue, path, WatchFlags::CREATE | WatchFlags::MOVED_TO).ok()?;
            Some(Events { queue, folder })
        }

        /// `None` if events were lost, or if `path` is now another folder.
        pub fn take(&self, path: &Path) -> Option<Vec<String>> {
            let watched = self.folder.metadata().ok()?;
            let there = path.metadata().ok()?;
            if (watched.dev(), watched.ino()) != (there.dev(), there.ino()) {
                return None;
            }
            let mut buffer = [MaybeUninit::uninit(); 4096];
            let mut names = Vec::new();
            let mut reader = inotify::Reader::new(&self.queue, &mut buffer);
            loop {
                match reader.next() {
                    // The event of a full queue has no name.
                    Ok(event) => names.push(event.file_name()?.to_string_lossy().into_owned()),
                    Err(errno) => return (errno == Errno::AGAIN).then_some(names),
                }
            }
        }
    }
}

#[cfg(not(target_os = "linux"))]
mod system {
    use std::path::Path;

    #[derive(Debug)]
    pub(super) enum Events {}

    impl Events {
        pub fn of(_: &Path) -> Option<Self> {
            None
        }

        pub fn take(&self, _: &Path) -> Option<Vec<String>> {
            None
        }
    }
}
