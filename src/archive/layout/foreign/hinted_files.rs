//! The names of files in the `jq` and `sed` commands of hints.

/// The placeholder in a hint for a file that its command cannot read as it is.
pub(super) const ANY_FILE: &str = "FILE";
/// The files that the commands in hints write.
pub(super) const JOINED_DOCUMENT: &str = "joined.json";
pub(super) const JOINED_LINES: &str = "joined.jsonl";
pub(super) const QUOTED_TABLE: &str = "quoted.tsv";
