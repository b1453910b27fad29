//! Completes a command line from the backup table of its profile. Flags and variables win over the table, except that
//! their tags to keep are added to those of the table.
//!
//! The table is about one server and one destination. A backup of another server takes nothing from it, and its
//! retention holds nowhere else.

use std::ffi::OsString;
use std::path::Path;
use std::time::Duration;

use super::CommandContext;
use crate::cli::config::address::Address;
use crate::cli::config::backups::{BackupTable, RETENTION_KEYS, flag_name_for_key};
use crate::cli::config::profile::Profile;
use crate::cli::config::{find_named_or_default_profile, places, require_profile_if_named};
use crate::cli::flags::backups::destination;
use crate::cli::flags::draft::DraftCommandLine;
use crate::cli::flags::restore::is_path;
use crate::cli::flags::{
    CommandLine, Environment, Refusal, env_file, retention_time, values, variable_name_for_flag,
};
use crate::commands::request::KeptPeriods;
use crate::error::{Error, Kind, Result};
use crate::weaviate::Connection;

const BACKUP_COMMAND: &str = "col backup";
const STATUS_COMMAND: &str = "status";

/// The flags that limit a backup to a part of its collections.
const PARTIAL_BACKUP_FLAGS: &str = "tenant where ids property skip-vectors schema-only partition";

/// What the profile's backup table adds to a command besides flags.
#[derive(Default)]
pub(super) struct ProfileAdditions {
    /// The table, if the command uses its destination.
    pub table: Option<BackupTable>,
    /// True if a backup goes to the destination of the table, and the user has not typed it.
    pub is_output_implied: bool,
    /// True if the table chooses the collections of a backup, because the user has typed no name.
    pub are_names_implied: bool,
    /// True if the table has `with_access = false`, so that no backup implies roles and users.
    pub declines_access: bool,
    /// The address of the server whose backups the table describes.
    pub server: Option<String>,
    pub periods: KeptPeriods,
    pub keep_jobs: Option<Duration>,
    /// Why a backup takes nothing from the table.
    pub note: Option<String>,
    pub warnings: Vec<String>,
    /// The warnings that `--quiet` does not hide.
    pub loud_warnings: Vec<String>,
}

/// Parses the words together with those of the profile.
pub(super) fn parse_with_profile_flags(
    words: &[OsString],
    environment: &Environment,
    added: &mut ProfileAdditions,
) -> Result<CommandLine, Refusal> {
    let as_typed = || CommandLine::parse(words.to_vec(), environment);
    // Without such a table, a command that needs no server does not depend on the file.
    let text = places::config_file(environment)
        .and_then(|path| environment.read_settings_file(&path).ok());
    let text = text.filter(|text| mentions_backup_table(text));
    let Some(mut draft) = text.and_then(|_| DraftCommandLine::of(words, environment)) else {
        return as_typed();
    };
    let Err(error) = added.add_profile_flags(&mut draft, environment) else {
        return CommandLine::parse(draft.into_words(), environment);
    };
    match as_typed() {
        Err(help @ Refusal::Text { .. }) => Err(help),
        _ => Err(Refusal::Usage(error)),
    }
}

/// True if the text of config.toml seems to have a backup table, even if the text cannot be parsed.
fn mentions_backup_table(text: &str) -> bool {
    let names_it = |line: &str| {
        let (key, value) = line.split_once('=').unwrap_or((line, ""));
        key.contains("backup") || value.contains('{') && value.contains("backup")
    };
    text.lines()
        .filter(|line| !line.trim_start().starts_with('#'))
        .any(names_it)
}

impl ProfileAdditions {
    fn add_profile_flags(
        &mut self,
        draft: &mut DraftCommandLine<'_>,
        environment: &Environment,
    ) -> Result<()> {
        let path = draft.path.clone();
        let is_concerned = match path.as_str() {
            BACKUP_COMMAND => draft.typed_or_environment_value("output").as_deref() != Some("-"),
            STATUS_COMMAND | "jobs prune" => true,
            "col verify" if draft.positional_arguments().is_empty() => true,
            "col restore" | "col verify" | "col create" => {
                chooses_archives_by_collection(draft) || has_only_non_file_arguments(draft)
            }
            "col diff" => {
                has_latest_argument(draft)
                    && matches!(
                        find_named_or_default_profile(Some("latest"), environment),
                        Ok(None)
                    )
            }
            path => path.starts_with("backups "),
        };
        if !is_concerned {
            return Ok(());
        }

        let is_complete_backup = path == BACKUP_COMMAND
            && (draft.is_on_command_line("all") || !draft.positional_arguments().is_empty());
        let profile = match require_profile_if_named(
            draft.typed_or_environment_value("profile").as_deref(),
            environment,
        ) {
            // It reports the mistake when it connects, and then runs its hooks.
            Err(_) if is_complete_backup => return Ok(()),
            profile => profile?,
        };
        let Some(table) = &profile.backup else {
            return Ok(());
        };

        if [BACKUP_COMMAND, STATUS_COMMAND].contains(&path.as_str())
            && let Some(why) = server_mismatch_message(draft, &profile, environment)?
        {
            if is_complete_backup {
                self.note = Some(format!(
                    "{why}, so the profile's backup settings do not apply"
                ));
                return Ok(());
            }
            if draft.is_flag_set("from") {
                return Ok(());
            }
            let mut variables = env_file::ADDRESSES.iter();
            if let Some(variable) = variables.find(|it| environment.get(it).is_some())
                && draft.is_flag_set("profile")
                && !draft.is_on_command_line("url")
            {
                let hint = format!("unset `{variable}` to use the server of the profile");
                return Err(Error::new(Kind::Usage, why).with_hint(hint));
            }
            return Err(Error::new(Kind::Usage, why).with_hint(if path == STATUS_COMMAND {
                "pass the --profile of that server, or --from with the destination of its archives"
            } else {
                "pass the --profile of that server, or name the collections and the destination"
            }));
        }

        let given = draft.typed_or_environment_value(if path == BACKUP_COMMAND {
            "output"
        } else {
            "from"
        });
        let is_own = given.is_none_or(|it| {
            normalised_destination(&it) == table.text("output").and_then(normalised_destination)
        });
        self.table = is_own.then(|| table.clone());
        let url = if is_own { profile.url.as_deref() } else { None };
        self.server = url.and_then(|url| {
            Connection::to(Address::parse(url).ok()?.to_string())
                .address()
                .ok()
        });

        match path.as_str() {
            BACKUP_COMMAND => {
                self.add_backup_flags(draft, table, profile.append_only, environment)?
            }
            "jobs prune" => add_flags_from_table(draft, table, "keep_jobs"),
            _ if is_own => add_archive_command_flags(draft, table),
            _ => {}
        }
        Ok(())
    }

    fn add_backup_flags(
        &mut self,
        draft: &mut DraftCommandLine<'_>,
        table: &BackupTable,
        is_append_only: bool,
        environment: &Environment,
    ) -> Result<()> {
        if self.table.is_none() && !draft.is_on_command_line("output") {
            let used = draft
                .typed_or_environment_value("output")
                .unwrap_or_default();
            let own = table.text("output").unwrap_or_default();
            self.loud_warnings.push(format!(
                "`ELYSIACTL_OUTPUT` sends this backup to `{used}`, and not to `{own}` as the profile says; \
                 the profile's retention does not apply there"
            ));
        }

        self.is_output_implied = self.table.is_some() && !draft.is_on_command_line("output");
        let is_whole = !PARTIAL_BACKUP_FLAGS
            .split(' ')
            .any(|flag| draft.is_flag_set(flag));
        self.declines_access = table.text("with_access").is_some() && !table.is_on("with_access");
        add_inactive_tenant_flags(draft, table);
        add_flags_from_table(
            draft,
            table,
            "output cluster_label format verify resume resume_within",
        );

        if draft.positional_arguments().is_empty() {
            self.are_names_implied = true;
            add_flags_from_table(draft, table, "exclude");
            match table.values_of("collections") {
                [] => draft.add_flag_unless_overridden("all", &[true.to_string()]),
                _ if draft.is_flag_set("all") => {}
                names => draft.add_positional_arguments(names),
            }
            if is_whole {
                add_flags_from_table(draft, table, "with_access");
            }
            if is_whole && self.table.is_some() {
                add_flags_from_table(draft, table, "metrics_file");
            }
        }

        if self.table.is_some() && draft.is_flag_set("keep-last") {
            add_kept_tags(draft, table);
        }
        if !is_whole {
            return Ok(());
        }

        if draft.typed_or_environment_value("format").as_deref() != Some("json") {
            add_flags_from_table(draft, table, "differential");
        }
        if draft.is_flag_set("differential") {
            add_flags_from_table(draft, table, "full_every");
        }
        self.keep_jobs = parse_setting(table, "keep_jobs", environment, values::duration)?;

        if !table.has_retention() || is_append_only || draft.is_flag_set("append-only") {
            return Ok(());
        }
        let why_not = match &self.table {
            None => return Ok(()),
            Some(_) if !draft.is_flag_set("verify") => "the backup is not verified",
            Some(_) => {
                if !draft.is_flag_set("keep-last") {
                    add_kept_tags(draft, table);
                }
                add_flags_from_table(draft, table, "keep_last");
                self.periods = periods_to_keep(table, environment)?;
                let within = setting_text(table, "keep_within", environment);
                self.loud_warnings
                    .extend(within.and_then(retention_time::ambiguous_unit_warning));
                return Ok(());
            }
        };
        self.warnings.push(format!(
            "the retention of the profile deletes nothing, because {why_not}"
        ));
        Ok(())
    }
}

impl CommandContext {
    /// The backup table of the profile, if that profile is for the server of `connection`.
    pub(super) fn backup_settings_for_server(
        &self,
        connection: &Connection,
    ) -> Option<BackupTable> {
        let profile = self.profile().ok()?;
        let used = Address::parse(&connection.address().ok()?).ok()?;
        let is_own = |url: &str| Address::parse(url).is_ok_and(|it| it.is_same_server(&used));
        if profile.url.as_deref().is_none_or(is_own) {
            profile.backup
        } else {
            None
        }
    }
}

/// Adds the flags for inactive tenants from the backup table. In the table, `activate_every` wins over the older keys
/// `activate_tenants` and `skip_inactive`.
fn add_inactive_tenant_flags(draft: &mut DraftCommandLine<'_>, table: &BackupTable) {
    add_flags_from_table(draft, table, "activate_every");
    if draft.typed_or_environment_value("activate-every").is_some()
        || table.text("activate_every").is_some()
    {
        return;
    }
    // Who asks to skip inactive tenants does not want the profile to activate them.
    if !draft.is_flag_set("skip-inactive") || table.is_on("skip_inactive") {
        add_flags_from_table(draft, table, "activate_tenants");
    }
    add_flags_from_table(draft, table, "skip_inactive");
}

/// Adds `--from` from the backup table to a command that looks for archives. Depending on the command, it also adds the
/// cluster label, the age limits, the retention rules and the collections.
fn add_archive_command_flags(draft: &mut DraftCommandLine<'_>, table: &BackupTable) {
    draft.add_flag_unless_overridden("from", table.values_of("output"));
    match draft.path.as_str() {
        "col restore" if chooses_archives_by_collection(draft) => {
            add_flags_from_table(draft, table, "cluster_label")
        }
        "backups rm" => add_kept_tags(draft, table),
        STATUS_COMMAND | "backups check" | "backups drill" | "backups prune" => {
            add_flags_from_table(draft, table, "cluster_label max_age max_drill_age max_lag");
            add_kept_tags(draft, table);
            add_flags_from_table(draft, table, RETENTION_KEYS);
            // What is retired must be typed.
            if draft.positional_arguments().is_empty() && !draft.is_flag_set("retire") {
                add_flags_from_table(draft, table, "exclude");
                draft.add_positional_arguments(table.values_of("collections"));
            }
        }
        _ => {}
    }
}

fn add_flags_from_table(draft: &mut DraftCommandLine<'_>, table: &BackupTable, keys: &str) {
    keys.split(' ').for_each(|key| {
        draft.add_flag_unless_overridden(&flag_name_for_key(key), table.values_of(key))
    });
}

fn add_kept_tags(draft: &mut DraftCommandLine<'_>, table: &BackupTable) {
    draft.append_flag_values(
        &flag_name_for_key("keep_tags"),
        table.values_of("keep_tags"),
    );
}

fn chooses_archives_by_collection(draft: &DraftCommandLine<'_>) -> bool {
    draft.is_on_command_line("all")
        || ["latest", "run", "at"]
            .iter()
            .any(|flag| draft.is_flag_set(flag))
}

/// True if an end of a comparison is written like `latest:COLLECTION`.
fn has_latest_argument(draft: &DraftCommandLine<'_>) -> bool {
    draft
        .positional_arguments()
        .iter()
        .any(|it| it.starts_with("latest:"))
}

/// True if the command has positional arguments, and none of them is a path, a glob, `@FILE`, `-` or an existing file.
fn has_only_non_file_arguments(draft: &DraftCommandLine<'_>) -> bool {
    let is_file = |word: &String| {
        is_path(word) || word == "-" || word.contains(['*', '?', '@']) || Path::new(word).exists()
    };
    let names = draft.positional_arguments();
    !names.is_empty() && !names.iter().any(is_file)
}

/// A form of a destination that is the same for all its spellings, for comparisons.
fn normalised_destination(typed: &str) -> Option<String> {
    let absolute = crate::live::lookup::absolute_path(&destination(typed).ok()?).ok()?;
    Some(absolute.trim_end_matches('/').to_owned())
}

/// The message that a flag or a variable names another server than the profile; `None` if none does.
fn server_mismatch_message(
    draft: &DraftCommandLine<'_>,
    profile: &Profile,
    environment: &Environment,
) -> Result<Option<String>> {
    let set = env_file::ADDRESSES
        .iter()
        .find_map(|name| environment.get(name));
    let typed = draft.typed_or_environment_value("url");
    let Some((own, used)) = profile.url.as_deref().zip(typed.as_deref().or(set)) else {
        return Ok(None);
    };
    let own = Address::parse(own)?;
    let used = Address::parse(used)?;
    Ok((!own.is_same_server(&used))
        .then(|| format!("the backups of the profile are for {own}, but the command uses {used}")))
}

/// The retention periods from the backup table and its variables, so that a scheduled backup keeps what `backups prune`
/// would keep.
fn periods_to_keep(table: &BackupTable, environment: &Environment) -> Result<KeptPeriods> {
    let count = |key| {
        parse_setting(table, key, environment, str::parse::<u32>).map(Option::unwrap_or_default)
    };
    Ok(KeptPeriods {
        daily: count("keep_daily")?,
        weekly: count("keep_weekly")?,
        monthly: count("keep_monthly")?,
        yearly: count("keep_yearly")?,
        within: parse_setting(
            table,
            "keep_within",
            environment,
            parse_retention_allowing_zero,
        )?
        .unwrap_or_default(),
    })
}

/// Parses `keep_within` and also accepts 0, with which a variable turns the table's rule off.
fn parse_retention_allowing_zero(text: &str) -> Result<Duration, String> {
    match values::duration(text)? {
        Duration::ZERO => Ok(Duration::ZERO),
        _ => retention_time::parse(text),
    }
}

/// The value of a setting from its environment variable, or else from the backup table.
fn setting_text<'a>(
    table: &'a BackupTable,
    key: &str,
    environment: &'a Environment,
) -> Option<&'a str> {
    environment
        .get(&variable_name_for_flag(&flag_name_for_key(key)))
        .or(table.text(key))
}

/// Parses a setting of the backup table for which a backup has no flag. Its variable still takes precedence.
fn parse_setting<T, E>(
    table: &BackupTable,
    key: &str,
    environment: &Environment,
    parse: fn(&str) -> Result<T, E>,
) -> Result<Option<T>> {
    let variable = variable_name_for_flag(&flag_name_for_key(key));
    let text = setting_text(table, key, environment);
    let invalid = |text| {
        Error::new(
            Kind::Usage,
            format!("`{variable}` has the invalid value `{text}`"),
        )
    };
    text.map(|text| parse(text).map_err(|_| invalid(text)))
        .transpose()
}
