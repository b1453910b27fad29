//! Draws the progress bar through the spool of standard error, and skips pictures while the terminal is behind.

use std::io::{Result, stderr};

use indicatif::{ProgressDrawTarget, TermLike};
use rustix::termios::tcgetwinsize;

use crate::cli::spool::BackgroundOutputQueue;
use crate::sync::Mutex;

const FRAMES_PER_SECOND: u8 = 20;

/// The target that draws the progress bar on standard error, through the output queue if that stream has one.
pub(super) fn stderr_draw_target() -> ProgressDrawTarget {
    let direct = ProgressDrawTarget::stderr();
    if direct.is_hidden() || BackgroundOutputQueue::of(stderr()).is_none() {
        return direct;
    }
    ProgressDrawTarget::term_like_with_hz(
        Box::<SpooledProgressTerminal>::default(),
        FRAMES_PER_SECOND,
    )
}

/// A terminal for indicatif that collects each drawing of the progress bar and queues it as one text. indicatif erases
/// the last drawing, writes the text of the next, and flushes.
#[derive(Debug, Default)]
struct SpooledProgressTerminal(Mutex<ProgressBarFrame>);

#[derive(Debug, Default)]
struct ProgressBarFrame {
    /// The codes that erase the last picture that was not skipped.
    erasure: String,
    text: String,
    follows_skipped: bool,
}

impl SpooledProgressTerminal {
    fn erase(&self, code: &str, times: usize) -> Result<()> {
        let mut picture = self.0.lock();
        if !picture.follows_skipped {
            picture.erasure += &code.repeat(times);
        }
        Ok(())
    }
}

impl TermLike for SpooledProgressTerminal {
    fn width(&self) -> u16 {
        let columns = tcgetwinsize(stderr()).ok().map(|it| it.ws_col);
        columns.filter(|it| *it > 0).unwrap_or(80)
    }

    fn move_cursor_up(&self, rows: usize) -> Result<()> {
        self.erase("\x1b[1A", rows)
    }

    fn move_cursor_down(&self, rows: usize) -> Result<()> {
        self.erase("\x1b[1B", rows)
    }

    fn move_cursor_right(&self, columns: usize) -> Result<()> {
        self.erase("\x1b[1C", columns)
    }

    fn move_cursor_left(&self, columns: usize) -> Result<()> {
        self.erase("\x1b[1D", columns)
    }

    fn clear_line(&self) -> Result<()> {
        self.erase("\r\x1b[2K", 1)
    }

    fn write_line(&self, text: &str) -> Result<()> {
        self.write_str(&format!("{text}\n"))
    }

    fn write_str(&self, text: &str) -> Result<()> {
        self.0.lock().text += text;
        Ok(())
    }

    fn flush(&self) -> Result<()> {
        let mut picture = self.0.lock();
        let text = std::mem::take(&mut picture.text);
        // An empty picture makes room for other lines, so it is never skipped.
        let spool =
            BackgroundOutputQueue::of(stderr()).filter(|it| text.is_empty() || it.backlog() == 0);
        picture.follows_skipped = spool.is_none();
        if let Some(spool) = spool {
            let all = std::mem::take(&mut picture.erasure) + &text;
            spool.push(all.into_bytes(), false);
        }
        Ok(())
    }
}
