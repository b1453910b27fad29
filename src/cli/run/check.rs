//! `col check`.

use serde_json::json;

use crate::api::{Limits, Outcomes, Request};
use crate::cli::config::Purpose;
use crate::cli::flags::check::CheckArgs;
use crate::cli::flags::job::ResumeArgs;
use crate::cli::render::clean;
use crate::cli::run::archives::looks_like_archive;
use crate::cli::run::backup::inactive_tenant_policy;
use crate::cli::run::connect::override_node_addresses;
use crate::cli::run::request::Connections;
use crate::cli::run::several::choose_collections;
use crate::cli::run::{CommandContext, CommandOutcome, unfinished_job_policy};
use crate::commands::request::{CheckOptions, LeftOut, Work};
use crate::commands::{self, CheckReport};
use crate::count::{counted, grouped};
use crate::error::{Error, Kind, Result};
use crate::event::{Event, Reporter};
use crate::job::Verdict;
use crate::live::indexes::Miss;
use crate::model::Selector;
use crate::printed::{Flag, PrintedCommand, Verb};
use crate::session::server::Server;
use crate::session::{Outcome, Session};
use crate::weaviate::Index;

pub(super) async fn run(run: &CommandContext, args: &CheckArgs) -> Result<CommandOutcome> {
    let mut limits =
        Limits::default().retry_for((!args.retry_for.is_zero()).then_some(args.retry_for));
    override_node_addresses(&mut limits.replicas.node_urls, &args.node_url)?;
    let result = if args.repair {
        repair(run, args, limits).await
    } else {
        check(run, args, limits).await
    };
    let explain = |error| with_col_verify_hint(error, &args.names);
    let mut done = result.map_err(explain)?;
    done.error = done.error.map(explain);
    Ok(done)
}

/// Points to `col verify` if a name was refused, and one of the `names` looks like an archive. Such a name is not refused
/// in advance, because `latest` may also be a collection or a namespace.
fn with_col_verify_hint(error: Error, names: &[String]) -> Error {
    let Some(archive) = names.iter().find(|it| looks_like_archive(it)) else {
        return error;
    };
    let hint = format!(
        "this command checks a collection on the server; to check an archive, run `{}`",
        PrintedCommand::of(Verb::Verify, archive)
    );
    match error.kind() {
        Kind::Usage | Kind::NotFound => error.with_hint(hint),
        Kind::SourceRefused | Kind::TargetRefused => error.with_further_hint(&hint),
        _ => error,
    }
}

async fn repair(run: &CommandContext, args: &CheckArgs, limits: Limits) -> Result<CommandOutcome> {
    let ends = Connections::to(run.connect(Purpose::Destroy)?);
    let mut session = limits.session_with_limits(&run.session_for_changes_without_job()?);
    session.unfinished = unfinished_job_policy(&ResumeArgs {
        resume: args.resume,
        restart: args.restart,
        moved: args.moved,
    });
    session.is_moved = args.moved;
    run.fail_fast_if_interactive(&mut session);
    let (all, unmatched) = options_per_chosen_collection(&session, &ends, args).await?;
    let mut request = Request::new(Work::Repair(all), limits);
    request.left_out = unmatched;
    request.is_forced = args.force;
    request.selector = Some(selector(args));
    run.run_new_request(&session, &ends, request).await
}

async fn check(
    run: &CommandContext,
    args: &CheckArgs,
    mut limits: Limits,
) -> Result<CommandOutcome> {
    let ends = Connections::to(run.connect(Purpose::Read)?);
    ends.add_nodes_of_profiles(&mut limits);
    let session = limits.session_with_limits(&run.read_only_session()?);
    let server = Server {
        replicas: limits.replicas,
        ..ends.servers().main
    };

    let mut outcomes = Outcomes::default();
    let mut unfindable = 0;
    let mut verdict = Verdict::Complete;
    let mut damaged = Vec::new();
    let (all, unmatched) = options_per_chosen_collection(&session, &ends, args).await?;
    for pattern in unmatched {
        outcomes.add_job_result(&*run.screen, &pattern.subject, Err(pattern.to_error()));
    }

    for options in all {
        let name = options.collection.as_str();
        let screen = &run.screen;
        let is_json = run.line.output.json;
        let on_miss = |miss: &Miss| {
            if is_json {
                screen.data_of("unfindable", String::new, index_miss_as_json(name, miss))?;
            }
            Ok(())
        };
        match commands::check_indexes(&session, &server, &options, &on_miss).await {
            Ok(report) => {
                print_check_report(run, name, &report)?;
                unfindable += report.unfindable;
                damaged.extend((report.repairable > 0).then(|| name.to_owned()));
                verdict = verdict.max(report.verdict());
            }
            Err(error) => outcomes.add_job_result(&*run.screen, name, Err(error)),
        }
        if outcomes.is_interrupted() {
            return Ok(outcomes.into());
        }
    }

    let outcome = if unfindable > 0 {
        let message = format!("searches miss {}", counted(unfindable, "stored object"));
        let hint = if damaged.is_empty() {
            "the indexes have these objects, and a repair does not keep duplicates from cutting objects off".to_owned()
        } else {
            // A repair would ask for each healthy collection, too.
            let same = PrintedCommand::same().narrowed("check", &args.names, &damaged);
            let repair = same.with([Flag::Repair, Flag::Resume]);
            format!("to repair the indexes, run `{repair}`")
        };
        Err(Error::new(Kind::Difference, message).with_hint(hint))
    } else {
        Ok(Outcome {
            exit_code: verdict.exit_code(),
            ..Outcome::default()
        })
    };
    outcomes.add_job_result(&*run.screen, "check", outcome);
    Ok(outcomes.into())
}

/// The check options for each chosen collection, and the patterns that match no collection.
async fn options_per_chosen_collection(
    session: &Session,
    ends: &Connections,
    args: &CheckArgs,
) -> Result<(Vec<CheckOptions>, Vec<LeftOut>)> {
    let chosen = choose_collections(session, &ends.main.connection, &selector(args)).await?;
    let options = |collection| CheckOptions {
        collection,
        tenants: args.tenants.clone(),
        inactive: inactive_tenant_policy(args.activate_tenants, args.skip_inactive),
    };
    let all = chosen.names.into_iter().map(options).collect();
    Ok((all, chosen.unmatched))
}

fn index_miss_as_json(collection: &str, miss: &Miss) -> serde_json::Value {
    let key = &miss.key;
    let (index, name) = match &miss.index {
        Index::Vector(name) => ("vector", Some(name).filter(|it| !it.is_empty())),
        Index::Geo(name) => ("geo", Some(name)),
        Index::Ids => ("filter", None),
    };
    json!({"collection": collection, "tenant": key.tenant.name(), "id": key.id.to_string(), "index": index, "name": name, "is_indexed": miss.is_cut_off})
}

fn print_check_report(run: &CommandContext, name: &str, report: &CheckReport) -> Result<()> {
    let notes = report.describe_gaps_and_causes();
    let without_vector = Vec::from_iter(report.describe_missing_vectors());
    let members = json!({
        "collection": name,
        "objects": report.objects,
        "objects_unfindable": report.unfindable,
        "objects_missing_from_index": report.missing,
        "is_complete": report.has_searched_everything(),
        "tenants_not_checked": Vec::from_iter(report.inactive.iter().chain(&report.closed)),
        "notes": Vec::from_iter(notes.iter().chain(&without_vector).map(String::as_str).chain([CheckReport::LIMIT])),
    });

    let text = || {
        let result = match report.verdict() {
            Verdict::Complete if !without_vector.is_empty() => {
                "no index lacks a stored vector".to_owned()
            }
            Verdict::Complete => "none is missed by searches".to_owned(),
            Verdict::Incomplete => "the check is incomplete".to_owned(),
            Verdict::Different => format!("{} missed by searches", grouped(report.unfindable)),
        };
        let objects = counted(report.objects, "object");
        let mut text = format!("`{name}`: {objects}, {result}; {}", CheckReport::LIMIT);
        text.extend(
            report
                .describe_misses()
                .chain(without_vector.iter().cloned())
                .map(|line| format!("\n  {}", clean(&line))),
        );
        text
    };

    run.screen.data_of("index_check", text, members)?;
    for note in &notes {
        let note = &format!("`{name}`: {note}");
        run.screen.event(&if report.has_searched_everything() {
            Event::Note(note)
        } else {
            Event::Warning(note)
        });
    }
    Ok(())
}

fn selector(args: &CheckArgs) -> Selector {
    Selector {
        names: args.names.clone(),
        ..Selector::default()
    }
}
