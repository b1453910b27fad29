//! `backups drill`, and what the other commands show of it.

use std::num::NonZeroU32;
use std::path::Path;
use std::time::Duration;

use jiff::Timestamp;
use serde_json::{Value, json};

use crate::api::{Limits, Request};
use crate::catalog::DrillMark;
use crate::cli::config::Purpose;
use crate::cli::flags::backups::{DrillArgs, destination};
use crate::cli::flags::restore::split_archive_path;
use crate::cli::numbers;
use crate::cli::render::narrow_table::NarrowTableLayout;
use crate::cli::run::request::Connections;
use crate::cli::run::{CommandContext, CommandOutcome};
use crate::commands::request::{DrillSettings, LeftOut, Work};
use crate::commands::{self, DrillResult};
use crate::count::{grouped, some_of};
use crate::error::{Error, Kind, Result};
use crate::inventory::{self, ArchiveChoice, Archived, Freshness, Scope};
use crate::model::Selector;
use crate::printed::{Flag, PrintedCommand, Verb};
use crate::session::{Session, run_on_blocking_thread};

pub(super) async fn run(run: &CommandContext, args: &DrillArgs) -> Result<CommandOutcome> {
    let settings = DrillSettings {
        min_recall: args.min_recall,
        same_cluster: args.same_cluster,
        skip_references: args.skip_references,
        force_schema: args.force_schema,
        replication_factor: args.replication_factor.map(NonZeroU32::get),
    };

    let session = run.session_for_archive_selection()?;
    let mut from = destination(&args.scope.from)?;
    let mut names = args.scope.collections.clone();
    let mut cluster = args.scope.cluster_label.clone();
    let mut named = None;
    if let Some(word) = args.archive_path()
        && let Some((folder, file)) = split_archive_path(word, &args.scope.from)?
    {
        from.clone_from(&folder);
        let session = session.clone();
        let (Archived { entry, .. }, path) =
            run_on_blocking_thread(move || inventory::show_archive(&session, &folder, &file))
                .await?;
        names = vec![entry.collection];
        cluster = Some(entry.cluster);
        named = Some(path);
    }

    let selector = Selector {
        names: names.clone(),
        all: args.scope.collections.is_empty(),
        exclude: args.exclude.clone(),
        with_references: !args.skip_references,
    };

    let exclude = args.exclude.clone();
    let own_server = run.from_profile.server.clone();
    let jobs = run.read_only_state_dir().ok();
    let groups = run_on_blocking_thread(move || {
        let latest = |collections, exclude| {
            let cluster = cluster.clone();
            let choice = ArchiveChoice {
                scope: Scope {
                    collections,
                    cluster,
                },
                exclude,
                own_server: own_server.clone(),
                is_for_drill: true,
                ..ArchiveChoice::default()
            };
            inventory::choose_archives(&session, &from, &choice)
        };
        let mut chosen = latest(names.clone(), exclude).map_err(|error| {
            let error = match &jobs {
                Some(jobs) => commands::mention_job_without_archive(jobs, error),
                None => error,
            };
            inventory::as_loss_of_last_archive(&session, &from, &names, error)
        })?;
        if let Some(path) = named {
            if !chosen.paths.contains(&path) {
                return Err(not_latest_archive_error(&path));
            }
            chosen.stand_ins.retain(|it| *it != path);
        }
        let held = chosen.held.iter();
        let left_out = Vec::from_iter(held.map(|(name, error)| LeftOut::from_error(name, error)));
        let groups =
            commands::group_archives_by_references(&session, &from, chosen, &settings, |name| {
                latest(vec![name.to_string()], Vec::new())
            })?;
        Ok((groups, left_out))
    });

    let (groups, left_out) = groups
        .await
        .map_err(|error| match run.read_only_state_dir() {
            Ok(jobs) => {
                let error = commands::mention_job_without_archive(&jobs, error);
                commands::mention_stopped_drill(&jobs, error)
            }
            Err(_) => error,
        })?;
    let mut request = Request::new(
        Work::Drill(groups),
        run.override_limits_with_tuning(&args.tuning, Limits::default()),
    );
    request.selector = Some(selector);
    request.left_out = left_out;

    let ends = Connections::to(run.connect(Purpose::Write)?);
    let session = run.session_for_jobs(&args.tuning, &args.resume)?;
    run.run_new_request(&session, &ends, request).await
}

/// The error for a drill of another archive than the last complete one. A passed drill vouches for the recovery of a
/// collection, so it takes only the archive that a recovery would take.
fn not_latest_archive_error(path: &Path) -> Error {
    let path = path.display();
    let restore =
        PrintedCommand::of(Verb::Restore, &path).with([Flag::Open("name", "NEW"), Flag::Verify]);
    let message = format!(
        "a drill takes the last complete archive of a collection, and `{path}` is another one"
    );
    Error::new(Kind::Usage, message).with_hint(format!("to try this archive, run `{restore}`"))
}

impl CommandContext {
    /// Prints one row for each collection, and sets its metrics.
    pub(super) fn report_drill_results(&self, results: &[DrillResult]) -> Result<()> {
        if let Some(metrics) = self.screen.metrics() {
            results.iter().for_each(|it| metrics.record_drill(&it.mark));
        }
        let output = &self.line.output;
        if output.json {
            let print = |it: &DrillResult| {
                self.screen
                    .data_of("drill", String::new, result_as_json(it))
            };
            return results.iter().try_for_each(print);
        }
        if results.is_empty() || output.quiet && results.iter().all(|it| it.mark.is_passed()) {
            return Ok(());
        }
        let heading = [
            "collection",
            "archive",
            "objects",
            "restore",
            "recall@10",
            "result",
        ];
        let table = NarrowTableLayout {
            numbers: &[2, 3, 4],
            names: 1,
            // The name of an archive begins with that of its collection.
            optional: &[0],
            wanted_name: usize::MAX,
        };
        let rows = results.iter().map(drill_row_cells).collect();
        let width = self.screen.table_width().unwrap_or(usize::MAX);
        self.screen.table(&table.render(&heading, rows, width))
    }
}

fn drill_row_cells(DrillResult { mark, objects, .. }: &DrillResult) -> Vec<String> {
    let took = mark.restore_seconds;
    let took = took.and_then(|seconds| Duration::try_from_secs_f64(seconds).ok());
    let dash = || "-".to_owned();
    vec![
        mark.collection.clone(),
        mark.archive.clone(),
        grouped(*objects),
        took.map_or_else(dash, numbers::duration),
        mark.recall.map_or_else(dash, |it| format!("{it:.3}")),
        result_label(mark).to_owned(),
    ]
}

fn result_as_json(result: &DrillResult) -> Value {
    let vectors = result.vectors.iter().map(|it| {
        json!({"name": it.vector, "distance": it.distance, "searches": it.searched.len(), "recall": it.recall})
    });
    let mut line = drill_record_as_json(Some(&result.mark));
    line["collection"] = result.mark.collection.as_str().into();
    line["objects"] = result.objects.into();
    line["vectors"] = vectors.collect();
    line
}

fn result_label(mark: &DrillMark) -> &'static str {
    match mark.exit_code {
        0 => "passed",
        3 => "incomplete",
        _ => "failed",
    }
}

/// The record of a drill as JSON, in the form that all commands print.
pub(super) fn drill_record_as_json(mark: Option<&DrillMark>) -> Value {
    let members = |mark: &DrillMark| {
        json!({
            "archive": mark.archive,
            "drilled": mark.time.to_string(),
            "result": result_label(mark),
            "restore_seconds": mark.restore_seconds,
            "recall": mark.recall,
        })
    };
    mark.map_or(Value::Null, members)
}

/// The table cell that shows the result and the date of a drill, such as `passed 2026-02-01`.
pub(super) fn drill_record_cell(mark: Option<&DrillMark>) -> String {
    let words = |it: &DrillMark| format!("{} {}", result_label(it), it.time.strftime("%Y-%m-%d"));
    mark.map_or("-".to_owned(), words)
}

/// The drills at a destination, oldest first.
#[derive(Default)]
pub(super) struct DrillHistory(pub Vec<DrillMark>);

impl DrillHistory {
    pub fn of_archive(&self, Archived { entry, .. }: &Archived) -> Option<&DrillMark> {
        let mut marks = self.0.iter();
        marks.rfind(|it| it.archive == entry.file && it.seal == entry.seal)
    }

    fn last_of_collection(&self, found: &Freshness) -> Option<&DrillMark> {
        let mut own = self.0.iter().filter(|it| it.cluster == found.cluster);
        own.rfind(|it| it.collection == found.collection || found.archived.contains(&it.collection))
    }
}

/// What `--max-drill-age` adds to `backups check`: one column and one condition. Without the flag it adds nothing.
pub(super) struct RecentDrillRequirement {
    max_age: Option<Duration>,
    drills: DrillHistory,
}

impl RecentDrillRequirement {
    pub async fn read(max_age: Option<Duration>, session: &Session, from: &Path) -> Result<Self> {
        let mut drills = DrillHistory::default();
        if max_age.is_some() {
            let session = session.clone();
            let from = from.to_owned();
            drills.0 =
                run_on_blocking_thread(move || inventory::list_drills(&session, &from)).await?;
        }
        Ok(RecentDrillRequirement { max_age, drills })
    }

    pub fn column_headings(&self) -> &'static [&'static str] {
        self.max_age.map_or(&[], |_| &["drill"])
    }

    pub fn last_drill_json_values(&self, found: &Freshness) -> Vec<Value> {
        Vec::from_iter(
            self.max_age
                .map(|_| drill_record_as_json(self.drills.last_of_collection(found))),
        )
    }

    pub fn last_drill_cells(&self, found: &Freshness) -> Vec<String> {
        Vec::from_iter(
            self.max_age
                .map(|_| drill_record_cell(self.drills.last_of_collection(found))),
        )
    }

    /// Fails unless the last drill of every collection has passed, recently enough.
    pub fn check(&self, all: &[Freshness], now: Timestamp) -> Result<()> {
        let Some(max_age) = self.max_age else {
            return Ok(());
        };
        let fault = |found: &Freshness| {
            let why = match self.drills.last_of_collection(found) {
                None => "was never drilled".to_owned(),
                Some(last) if !last.is_passed() => "has not passed its last drill".to_owned(),
                Some(last) if now.duration_since(last.time).unsigned_abs() > max_age => {
                    let max_age = humantime::format_duration(max_age);
                    format!("has no drill from the last {max_age}")
                }
                Some(_) => return None,
            };
            Some(format!("`{}` {why}", found.collection))
        };
        let faults: Vec<String> = all.iter().filter_map(fault).collect();
        if faults.is_empty() {
            return Ok(());
        }
        let faults: Vec<&str> = faults.iter().map(String::as_str).collect();
        Err(Error::new(Kind::Difference, some_of(&faults))
            .with_hint("look at the output of the last `backups drill`, or schedule one"))
    }
}
