//! The file for node_exporter's textfile collector. It is replaced as a whole and readable by everybody.

use std::fs;
use std::io::{ErrorKind, Write};
use std::path::{Path, PathBuf};

use crate::disk;
use crate::disk::SyncFile as _;
use crate::error::{Error, IoContext, Kind, Result};

/// Every file with our metrics begins with this.
const EXPECTED_CONTENT_PREFIX: &str = "# HELP elysiactl_";

/// The file with the metrics.
pub(super) struct MetricsTextFile {
    path: PathBuf,
}

impl MetricsTextFile {
    /// Prepares to write the metrics to `path`. Fails with [`Kind::Usage`] if the folder is not writable, or if the
    /// file is unreadable or holds anything but metrics of elysiactl.
    pub fn open(path: &Path) -> Result<Self> {
        let refused = |error: Error| error.with_kind(Kind::Usage);
        let folder = match path.parent() {
            Some(folder) if !folder.as_os_str().is_empty() => folder,
            _ => Path::new("."),
        };
        disk::probe(folder, |_| Ok(())).map_err(refused)?;
        let found = match disk::open_regular(path).and_then(std::io::read_to_string) {
            Err(cause) if cause.kind() == ErrorKind::NotFound => String::new(),
            found => found
                .doing(|| format!("cannot read `{}`", path.display()))
                .map_err(refused)?,
        };
        if !found.is_empty() && !found.starts_with(EXPECTED_CONTENT_PREFIX) {
            let what = format!(
                "`{}` is not a file with metrics of elysiactl",
                path.display()
            );
            return Err(refused(Error::new(Kind::Usage, what)));
        }
        Ok(MetricsTextFile {
            path: path.to_owned(),
        })
    }

    /// The file's name as a label value: without its extension, and with `_` for each character that needs escaping.
    pub fn file_name_as_label(&self) -> String {
        let name = self.path.file_stem().unwrap_or_default().to_string_lossy();
        name.replace(['"', '\\', '\n'], "_")
    }

    /// Reads the metrics that the last run wrote; empty if the file cannot be read.
    pub fn read(&self) -> String {
        fs::read_to_string(&self.path).unwrap_or_default()
    }

    /// Replaces the metrics file with `text` atomically.
    pub fn write(&self, text: &str) -> Result<()> {
        let doing = || format!("cannot write the metrics to `{}`", self.path.display());
        // Two runs may write at the same time. The name must not end in `.prom`, which node_exporter would read.
        let hidden = disk::temporary(&self.path);
        let temporary = hidden.with_added_extension(std::process::id().to_string());
        let replace = || {
            let mut file = disk::new_temporary(&temporary)?;
            file.write_all(text.as_bytes())?;
            disk::set_mode(&file, 0o644)?;
            file.sync_contents()?;
            fs::rename(&temporary, &self.path)
        };
        replace().doing(doing).inspect_err(|_| {
            // An incomplete file must not stay.
            let _ = fs::remove_file(&temporary);
        })
    }
}
