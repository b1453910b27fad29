//! `-` as an archive: standard input and output.

use std::io::{IsTerminal as _, Write as _};
use std::os::unix::fs::FileTypeExt as _;
use std::path::PathBuf;

use super::{CommandContext, CommandOutcome};
use crate::error::{Error, IoContext as _, Kind, Result};
use crate::printed::{Flag, PrintedCommand, Verb};
use crate::session::pipes::{self, Delivery};
use crate::session::{Session, run_on_blocking_thread};

/// What messages call the archive on standard input.
const STDIN_NAME: &str = "standard input";

impl CommandContext {
    /// Passes a copy of the archive on standard input to `work`. Messages do not name the copy.
    pub(super) async fn with_stdin_archive(
        &self,
        work: impl AsyncFnOnce(String) -> Result<CommandOutcome>,
    ) -> Result<CommandOutcome> {
        let path = self.save_stdin_to_file().await?;
        self.screen
            .names
            .add(&path.display().to_string(), STDIN_NAME);
        let done = work(path.display().to_string()).await;
        let folder = path.parent().unwrap_or(&path).to_owned();
        if let Err(error) = self.delete_folder_unless_resumable(folder).await {
            self.screen.warn(&error.to_string());
        }
        match done {
            Ok(done) => Ok(CommandOutcome {
                error: done.error.map(|error| self.name_stdin_in_error(error)),
                ..done
            }),
            Err(error) => Err(self.name_stdin_in_error(error)),
        }
    }

    /// Rewrites an error so that it names standard input instead of its temporary copy. The copy is deleted, so a later
    /// command needs the same input again.
    fn name_stdin_in_error(&self, error: Error) -> Error {
        let error = self.screen.names.in_error(error);
        if error.can_be_salvaged() {
            return error.with_hint(format!(
                "use an undamaged copy, or save what is intact: pass the same input to `{}`",
                PrintedCommand::of(Verb::Verify, "-").with([Flag::Open("salvage", "DEST")])
            ));
        }
        error
    }

    /// Copies the archive on standard input into the state directory.
    async fn save_stdin_to_file(&self) -> Result<PathBuf> {
        if std::io::stdin().is_terminal() {
            return Err(
                Error::new(Kind::Usage, "standard input is a terminal, not an archive")
                    .with_hint("write `< FILE` or a pipe, or name the archive"),
            );
        }
        let session = self.read_only_session()?;
        let copy =
            run_on_blocking_thread(move || pipes::receive(&session, &mut std::io::stdin().lock()))
                .await?;
        // Every message then has the same path.
        std::path::absolute(&copy).doing(|| format!("cannot find `{}`", copy.display()))
    }

    /// Deletes the temporary folder of a piped archive, unless its job can be resumed.
    pub(super) async fn delete_folder_unless_resumable(&self, folder: PathBuf) -> Result<()> {
        let session = self.read_only_session()?;
        run_on_blocking_thread(move || pipes::release(&session, &folder)).await
    }

    /// A folder for an archive that goes to standard output.
    pub(super) async fn folder_for_stdout_archive(&self, session: &Session) -> Result<PathBuf> {
        if std::io::stdout().is_terminal() {
            return Err(
                Error::new(Kind::Usage, "cannot write an archive to a terminal")
                    .with_hint("write `> FILE` or a pipe, or pass a folder with --output"),
            );
        }
        // A closed standard output is replaced by /dev/null when the program starts.
        if std::fs::metadata("/dev/stdout").is_ok_and(|output| output.file_type().is_char_device())
        {
            return Err(Error::new(
                Kind::Usage,
                "standard output is closed or a device, and the archive would be lost",
            )
            .with_hint("write `> FILE` or a pipe, or pass a folder with --output"));
        }
        if self.line.output.json {
            return Err(
                Error::new(Kind::Usage, "--json and `-o -` both need standard output")
                    .with_hint("pass a folder with --output"),
            );
        }
        let session = session.clone();
        run_on_blocking_thread(move || pipes::outgoing(&session)).await
    }
}

/// A delivery that writes the bytes of an archive to standard output.
pub(super) fn delivery_to_stdout() -> Delivery {
    Delivery::by(|bytes| {
        let mut output = std::io::stdout().lock();
        output.write_all(bytes)?;
        output.flush()
    })
}
