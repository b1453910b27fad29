//! `status`, and how findings are printed.

use std::collections::BTreeMap;

use serde_json::json;

use super::{CommandContext, CommandOutcome};
use crate::cli::config::Purpose;
use crate::cli::flags::backups::destination;
use crate::cli::flags::setup::StatusArgs;
use crate::cli::flags::values::{self, expand_list};
use crate::cli::render::clean;
use crate::cli::wrap::MIN_WRAP_COLUMNS;
use crate::commands::{self, Finding, RemedyFlags, StatusRequest};
use crate::count::{counted, grouped};
use crate::error::{Error, Kind, Result};
use crate::model::Selector;
use crate::printed::{Flag, PrintedCommand, Verb};

/// The maximum number of problems, and of other findings, that `status` prints for each topic in its short output.
const MAX_FINDINGS_PER_TOPIC: usize = 2;

pub(super) async fn run(run: &CommandContext, args: &StatusArgs) -> Result<CommandOutcome> {
    let connected = run.connect(Purpose::Read)?;
    let mut session = run.read_only_session()?;
    session.state = run.read_only_state_dir()?;
    let from = crate::live::lookup::absolute_path(&destination(&args.scope.from)?)?;
    let selector = Selector {
        names: args.scope.collections.clone(),
        all: args.scope.collections.is_empty(),
        exclude: expand_list(&args.exclude)?,
        with_references: false,
    };
    let table = run.from_profile.table.clone().unwrap_or_default();
    let activate_every = table
        .text("activate_every")
        .and_then(|it| values::duration(it).ok());
    let request = StatusRequest {
        remedy_flags: remedy_flags(run, args, &selector, &from),
        from: from.into(),
        label: args.scope.cluster_label.clone(),
        is_of_profile: run.from_profile.table.is_some(),
        skips_inactive: table.is_on("skip_inactive") && activate_every.is_none(),
        activate_every,
        is_narrowed: selection_differs_from_profile(run, &selector),
        selector,
        max_age: args.max_age,
        max_drill_age: args.max_drill_age,
        max_lag: args.max_lag.unwrap_or(args.max_age),
    };
    let findings =
        commands::collect_status_findings(&session, &connected.connection, &request).await?;
    run.print_findings(&findings)?;
    match findings.iter().filter(|it| it.is_problem).count() {
        0 => Ok(CommandOutcome::default()),
        count => Err(Error::new(
            Kind::Difference,
            format!("found {}", counted(count as u64, "problem")),
        )),
    }
}

/// True if `selector` names or excludes other collections than the profile's backup table does.
fn selection_differs_from_profile(run: &CommandContext, selector: &Selector) -> bool {
    let table = run.from_profile.table.clone().unwrap_or_default();
    selector.names != table.values_of("collections")
        || selector.exclude != table.values_of("exclude")
}

/// The flags for the commands that `status` suggests, without those that the profile already sets.
fn remedy_flags(
    run: &CommandContext,
    args: &StatusArgs,
    selector: &Selector,
    from: &str,
) -> RemedyFlags {
    let table = run.from_profile.table.clone().unwrap_or_default();
    let place = run.from_profile.table.is_none().then(|| from.to_owned());
    let mut backup = PrintedCommand::new(Verb::Backup);
    if selector.all && place.is_some() {
        backup = backup.with([Flag::All]);
    }
    if selector.names != table.values_of("collections") {
        backup = backup.operands([selector.names.join(",")]);
    }
    if !selector.exclude.is_empty() && selector.exclude != table.values_of("exclude") {
        backup = backup.with([Flag::Exclude(selector.exclude.join(","))]);
    }
    let skips_offloaded = table.is_on("skip_inactive") || table.text("activate_every").is_some();
    let has_tenant_rule = table.is_on("activate_tenants") || skips_offloaded;
    let output = [
        (!has_tenant_rule).then_some(Flag::ActivateTenants),
        (!table.is_on("verify")).then_some(Flag::Verify),
        (!table.is_on("resume")).then_some(Flag::Resume),
        place.clone().map(Flag::Output),
    ];
    let output = output.into_iter().flatten();
    let label = args.scope.cluster_label.clone();
    let offloaded = if skips_offloaded {
        Vec::new()
    } else if table.is_on("activate_tenants") {
        // A typed --skip-inactive overrules the profile's setting.
        vec![Flag::ActivateTenants, Flag::SkipInactive]
    } else {
        vec![Flag::SkipInactive]
    };
    RemedyFlags {
        from: place.map(Flag::From),
        label: label
            .filter(|it| Some(it.as_str()) != table.text("cluster_label"))
            .map(Flag::ClusterLabel),
        backup,
        output: Vec::from_iter(output.chain(run.path_flags_to_repeat("state_dir checkpoint"))),
        offloaded,
    }
}

impl CommandContext {
    pub(super) fn print_findings(&self, all: &[Finding]) -> Result<()> {
        let shows_all = self.line.output.json || self.line.output.verbose > 0;
        let mut shown = BTreeMap::new();
        let mut hidden = BTreeMap::new();
        let mut above = Vec::new();
        let width = self.screen.table_width();
        for mut finding in all.iter().cloned() {
            let count = shown
                .entry((finding.topic, finding.is_problem))
                .or_insert(0);
            *count += 1;
            if *count > MAX_FINDINGS_PER_TOPIC && !shows_all && !finding.is_always_shown {
                *hidden.entry(finding.topic).or_insert(0) += 1;
                continue;
            }
            finding.remedy = finding
                .remedy
                .map(|it| self.screen.names.in_text(&it).into_owned());
            // Each JSON line is read alone, so it keeps its command.
            let mut data = json!(finding);
            data["level"] = finding.level().into();
            let reference = same_as_above_text(&finding, &above);
            above.push(finding.clone());
            finding.remedy = reference.or(finding.remedy);
            self.screen
                .data_of("finding", || format_finding(&finding, width), data)?;
        }
        if hidden.is_empty() {
            return Ok(());
        }
        let more = Vec::from_iter(
            hidden
                .into_iter()
                .map(|(topic, count)| format!("{topic} ({})", grouped(count))),
        );
        self.screen
            .table(&format!("-v shows more: {}", more.join(", ")))
    }
}

/// A text such as "the same as above" that replaces the remedy of `finding`, if one of the findings `above` it has the
/// same remedy.
fn same_as_above_text(finding: &Finding, above: &[Finding]) -> Option<String> {
    let has_same_fix = |it: &Finding| it.remedy.is_some() && it.remedy == finding.remedy;
    let first = above.iter().find(|it| has_same_fix(it))?;
    Some(if finding.ends_job {
        "the command for this job above also undoes this".to_owned()
    } else if above.last().is_some_and(has_same_fix) {
        "the same as above".to_owned()
    } else {
        format!("the same as above, for \"{}\"", first.message)
    })
}

/// Formats a finding, with its remedy below it. It is not wrapped here. For a narrow terminal, and for a pipe or a file
/// (`terminal_width` is `None`), each command of the remedy gets its own line.
fn format_finding(finding: &Finding, terminal_width: Option<usize>) -> String {
    let mark = if finding.is_problem {
        "PROBLEM"
    } else {
        finding.level()
    };
    let mut text = format!(
        "{mark:7}  {:11}  {}",
        finding.topic,
        clean(&finding.message)
    );
    let label = if mark == "ok" || finding.is_remedy_for_later {
        ""
    } else {
        "fix: "
    };
    if let Some(remedy) = &finding.remedy {
        // Where the screen wraps the text, it also gives each command a line of its own.
        let steps = if terminal_width.is_some_and(|it| it >= MIN_WRAP_COLUMNS) {
            clean(remedy)
        } else {
            one_step_per_line(&clean(remedy), 22 + label.len())
        };
        text += &format!("\n{:22}{label}{steps}", "");
    }
    text
}

/// Breaks a remedy with several commands after each semicolon, and before an "and" between two commands.
fn one_step_per_line(remedy: &str, indent: usize) -> String {
    if remedy.matches("`elysiactl").count() < 2 {
        return remedy.to_owned();
    }
    let gap = format!("\n{:indent$}", "");
    let parts = remedy.split('`').enumerate().map(|(at, part)| match part {
        _ if at % 2 == 1 => part.to_owned(),
        " and " | " and then " => format!("{gap}{}", part.trim_start()),
        _ => part.replace("; ", &format!(";{gap}")),
    });
    Vec::from_iter(parts).join("`")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cli::wrap::wrapped;

    #[test]
    fn the_commands_of_a_fix_begin_in_one_column_of_a_terminal() {
        let remedy = "run `elysiactl jobs resume 7f`; or `elysiactl jobs cancel 7f`";
        let finding = Finding::problem("jobs", "a job is unfinished", remedy);
        let text = wrapped(&format_finding(&finding, Some(80)), 80);
        let columns: Vec<usize> = text.lines().filter_map(|it| it.find("elysiactl")).collect();
        assert_eq!(columns, [26, 26], "{text}");
        assert_eq!(format_finding(&finding, None).lines().count(), 3);
    }
}
