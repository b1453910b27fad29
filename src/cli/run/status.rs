//! `status`, and how findings are printed.

use std::collections::BTreeMap;

use serde_json::json;

use super::{Done, Run};
use crate::cli::config::Purpose;
use crate::cli::flags::backups::destination;
use crate::cli::flags::env_file;
use crate::cli::flags::setup::StatusArgs;
use crate::cli::flags::values::expand_list;
use crate::cli::render::clean;
use crate::commands::{self, Finding, RemedyFlags, StatusRequest, quoted};
use crate::count::{counted, grouped};
use crate::error::{Error, Kind, Result};
use crate::model::Selector;

/// The number of problems, and of facts, that each topic has on the screen.
const MOST_SHOWN: usize = 2;

pub(super) async fn run(run: &Run, args: &StatusArgs) -> Result<Done> {
    let connected = run.connect(Purpose::Read)?;
    let mut session = run.looking_session()?;
    session.state = run.jobs()?;
    let from = commands::absolute_path(&destination(&args.scope.from)?)?;
    let selector = Selector {
        names: args.scope.collections.clone(),
        all: args.scope.collections.is_empty(),
        exclude: expand_list(&args.exclude)?,
        with_references: false,
    };
    let request = StatusRequest {
        remedy_flags: remedy_words(run, args, &selector, &from),
        from: from.into(),
        label: args.scope.cluster_label.clone(),
        is_of_profile: run.from_profile.table.is_some(),
        skips_inactive: (run.from_profile.table.as_ref())
            .is_some_and(|it| it.is_on("skip_inactive")),
        is_narrowed: is_narrowed(run, &selector),
        selector,
        max_age: args.max_age,
        max_drill_age: args.max_drill_age,
        max_lag: args.max_lag.unwrap_or(args.max_age),
    };
    let findings =
        commands::collect_status_findings(&session, &connected.connection, &request).await?;
    run.print_findings(&findings)?;
    match findings.iter().filter(|it| it.is_problem).count() {
        0 => Ok(Done::default()),
        count => Err(Error::new(
            Kind::Difference,
            format!("found {}", counted(count as u64, "problem")),
        )),
    }
}

/// True if the selection is not that of the profile.
fn is_narrowed(run: &Run, selector: &Selector) -> bool {
    let table = run.from_profile.table.clone().unwrap_or_default();
    selector.names != table.words("collections") || selector.exclude != table.words("exclude")
}

/// Leaves out what the profile says.
fn remedy_words(run: &Run, args: &StatusArgs, selector: &Selector, from: &str) -> RemedyFlags {
    let table = run.from_profile.table.clone().unwrap_or_default();
    let has_table = run.from_profile.table.is_some();
    let place = |flag: &str| {
        if has_table {
            String::new()
        } else {
            format!(" --{flag} {}", quoted(from))
        }
    };
    let mut backup = String::new();
    if selector.all && !has_table {
        backup += " --all";
    }
    if selector.names != table.words("collections") {
        backup += &format!(" {}", quoted(&selector.names.join(",")));
    }
    if !selector.exclude.is_empty() && selector.exclude != table.words("exclude") {
        backup += &format!(" --exclude {}", quoted(&selector.exclude.join(",")));
    }
    let mut output = String::new();
    for key in ["activate_tenants", "verify", "resume"] {
        let is_contradicted = key == "activate_tenants" && table.is_on("skip_inactive");
        if !table.is_on(key) && !is_contradicted {
            output += &format!(" --{}", key.replace('_', "-"));
        }
    }
    output += &(place("output") + &run.repeated_paths("state_dir checkpoint"));
    let label = args.scope.cluster_label.as_deref();
    let label = label.filter(|it| Some(*it) != table.text("cluster_label"));
    let offloaded = if table.is_on("skip_inactive") {
        ""
    } else if table.is_on("activate_tenants") {
        // A typed --skip-inactive overrules the profile's setting.
        " --activate-tenants --skip-inactive"
    } else {
        " --skip-inactive"
    };
    RemedyFlags {
        offloaded,
        profile: run.profile_flags(),
        server: run.server_flags(),
        from: place("from"),
        label: label
            .map(|it| format!(" --cluster-label {}", quoted(it)))
            .unwrap_or_default(),
        backup: backup + &output,
        output,
    }
}

impl Run {
    /// The flags with which a printed command gets the settings of this one.
    pub(super) fn profile_flags(&self) -> String {
        let mut flags = self.repeated("profile");
        let file = self.environment.get(env_file::USED);
        flags.extend(file.map(|it| format!(" --env-file {}", quoted(it))));
        flags
    }

    /// The flags that reach the server, besides those of the profile.
    pub(super) fn server_flags(&self) -> String {
        let files = self.repeated_paths("api_key_file token_file ca_cert client_cert client_key");
        self.repeated("url grpc_url") + &files
    }

    /// Those of these flags that are given, for a printed command. They are named as their members.
    pub(super) fn repeated(&self, ids: &str) -> String {
        self.repeated_as(ids, str::to_owned)
    }

    pub(super) fn repeated_paths(&self, ids: &str) -> String {
        self.repeated_as(ids, |path| {
            commands::absolute_path(path.as_ref()).unwrap_or_else(|_| path.to_owned())
        })
    }

    fn repeated_as(&self, ids: &str, shown: fn(&str) -> String) -> String {
        let flag = |id: &str| {
            let value = shown(&self.line.given(id)?.pop()?.to_string_lossy());
            Some(format!(" --{} {}", id.replace('_', "-"), quoted(&value)))
        };
        ids.split(' ').filter_map(flag).collect()
    }

    pub(super) fn print_findings(&self, all: &[Finding]) -> Result<()> {
        let shows_all = self.line.output.json || self.line.output.verbose > 0;
        let (mut shown, mut hidden) = (BTreeMap::new(), BTreeMap::new());
        for mut finding in all.iter().cloned() {
            let count = shown
                .entry((finding.topic, finding.is_problem))
                .or_insert(0);
            *count += 1;
            if *count > MOST_SHOWN && !shows_all {
                *hidden.entry(finding.topic).or_insert(0) += 1;
                continue;
            }
            finding.remedy = finding
                .remedy
                .map(|it| self.screen.names.in_text(&it).into_owned());
            self.screen
                .data_of("finding", || lines(&finding), json!(finding))?;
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

fn lines(finding: &Finding) -> String {
    let mark = match (finding.is_problem, finding.is_note) {
        (true, _) => "PROBLEM",
        (false, true) => "note",
        (false, false) => "ok",
    };
    let mut text = format!(
        "{mark:7}  {:11}  {}",
        finding.topic,
        clean(&finding.message)
    );
    let label = if mark == "ok" { "" } else { "fix: " };
    let remedy = finding.remedy.iter();
    text.extend(remedy.map(|it| format!("\n{:22}{label}{}", "", clean(it))));
    text
}
