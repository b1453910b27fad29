//! The real program, killed with SIGKILL or stopped by a signal while the sandbox serves a request, and then resumed.
//! The result must be that of an undisturbed run.

mod changed_archives;
mod moments;
mod once;
mod replica_crashes;
mod searches;
mod short_attempts;
mod short_reads;
mod signals;
mod stops;
mod terminals;
mod verify;
