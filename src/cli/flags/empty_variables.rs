//! Refuses an empty variable that was to limit a deletion.
//!
//! An empty variable usually counts as unset. But a container that gets `ELYSIACTL_TENANT` from a missing value must
//! not clear every tenant. So a command that deletes or overwrites refuses such a variable, as it refuses the empty flag.

use clap::parser::ValueSource;
use clap::{Arg, ArgMatches, Command};

use super::environment::{
    Environment, flags_conflict, innermost_subcommand, variable_name_for_flag,
};
use super::receiver::OnConflict;
use crate::cli::usage::usage_error_nothing_changed;
use crate::error::Result;

const SELECTION: &[&str] = &["tenant", "where", "ids"];
const SELECTION_AND_BACKUP: &[&str] = &["tenant", "where", "ids", "backup-to"];

/// True if the merge with the `given` flags only adds objects. A catch-up also deletes some.
fn keeps_existing(given: &ArgMatches) -> bool {
    let policy = given.try_get_one::<OnConflict>("on_conflict");
    let catches_up = |id| matches!(given.try_get_one::<bool>(id), Ok(Some(true)));
    matches!(policy, Ok(Some(OnConflict::Skip | OnConflict::Fail)))
        && !["catch_up", "block_writes"].into_iter().any(catches_up)
}

/// Fails if the command deletes or overwrites, and the variable of a flag that limits this is set and empty. A flag that
/// is given takes precedence over the variable, and so does one that conflicts with it. `program` must have parsed
/// `matches`.
pub(super) fn refuse_empty_limits(
    program: &Command,
    matches: &ArgMatches,
    environment: &Environment,
) -> Result<()> {
    let (command, given) = innermost_subcommand(program, matches);
    let is_given =
        |arg: &Arg| given.value_source(arg.get_id().as_str()) == Some(ValueSource::CommandLine);
    let find = |flag: &str| {
        command
            .get_arguments()
            .find(|it| it.get_long() == Some(flag))
    };
    let has = |flag: &str| find(flag).is_some_and(is_given);
    let limits = match command.get_name() {
        "clear" => SELECTION_AND_BACKUP,
        "restore" if has("replace") => SELECTION_AND_BACKUP,
        "restore" | "copy" if has("merge") && !keeps_existing(given) || has("sync") => SELECTION,
        _ => return Ok(()),
    };

    for &flag in limits {
        let variable = variable_name_for_flag(flag);
        let is_overruled = |arg: &Arg| {
            let mut others = command.get_arguments().filter(|other| is_given(other));
            is_given(arg) || others.any(|other| flags_conflict(command, arg, other))
        };
        if environment.is_set_and_empty(&variable) && !find(flag).is_none_or(is_overruled) {
            let message = format!("`{variable}` is empty, and this command deletes or overwrites");
            let hint = format!("give `{variable}` a value, or unset it to do without --{flag}");
            return Err(usage_error_nothing_changed(message).with_hint(hint));
        }
    }
    Ok(())
}
