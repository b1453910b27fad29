//! `col diff`, and the output of comparisons.

use std::path::Path;

use serde_json::{Value, json};

use crate::archive::Archive;
use crate::cli::config::{Purpose, find_named_or_default_profile};
use crate::cli::exit::ExitCode;
use crate::cli::flags::backups::destination;
use crate::cli::flags::compare::{DiffArgs, VerifyArgs};
use crate::cli::flags::restore::{DEFAULT_ARCHIVE_FOLDER, is_path};
use crate::cli::flags::servers::TargetArgs;
use crate::cli::render::{clean, render_fields};
use crate::cli::run::archives::hint_for_latest_without_from;
use crate::cli::run::connect::override_node_addresses;
use crate::cli::run::ends::{SecondSideSettings, SideArgument, SideConnector};
use crate::cli::run::{CommandContext, CommandOutcome};
use crate::commands::AccessDifferences;
use crate::compare::diff::{Comparison, DiffRequest, Difference, End, EndTally};
use crate::count::grouped;
use crate::error::{Error, Kind, Result};
use crate::format::Part;
use crate::inventory::{self, OlderCopy};
use crate::retry::Policy;
use crate::session::run_on_blocking_thread;

pub(in crate::cli::run) async fn diff(
    run: &CommandContext,
    args: &DiffArgs,
) -> Result<CommandOutcome> {
    // Without --from, `latest` and an id are the names of collections.
    let hint_for = |word: &str| {
        let is_id = word.len() == 8
            && word
                .bytes()
                .all(|it| matches!(it, b'0'..=b'9' | b'a'..=b'f'));
        let lacks_folder = is_id && args.from.is_none() && !Path::new(word).exists();
        let hint =
            "the id of an archive needs --from with the folder or the address of the archives";
        let for_latest = if word == "latest" {
            hint_for_latest_without_from(word, args.from.as_deref())
        } else {
            None
        };
        for_latest.or(lacks_folder.then_some(hint))
    };
    let hint = hint_for(&args.one).or(hint_for(&args.two));
    compare(run, args).await.map_err(|error| match hint {
        Some(hint) if matches!(error.kind(), Kind::NotFound | Kind::Usage) => error.with_hint(hint),
        _ => error,
    })
}

async fn compare(run: &CommandContext, args: &DiffArgs) -> Result<CommandOutcome> {
    let mut lost = Vec::new();
    let request = build_diff_request(run, args, &mut lost).await?;
    let mut session = run.session_for_comparison()?;
    session.policy.patience = (!args.retry_for.is_zero()).then_some(args.retry_for);
    session.policy.first_contact = None;
    let first = run.replicas_of_profile(&args.one, &request.one, &TargetArgs::default())?;
    let first = args.replicas.applied_over(first)?;
    // Without a server on the first side, --node-url names the nodes of the second.
    let is_same_server = match (&request.one, &request.two) {
        (
            End::Collection {
                connection: one, ..
            },
            End::Collection {
                connection: two, ..
            },
        ) => one.url == two.url,
        _ => true,
    };
    let mut nodes = Vec::new();
    if !is_same_server || first.node_urls.is_empty() {
        let of_profile = run.replicas_of_profile(&args.two, &request.two, &args.server)?;
        nodes = of_profile.node_urls;
    }
    override_node_addresses(&mut nodes, &args.target_node_url)?;
    let second = first.for_second_server(&nodes, is_same_server);
    let access = if args.with_access {
        Some(AccessDifferences::read_and_compare(&session, &request).await?)
    } else {
        None
    };
    let mut found = crate::compare::diff::diff(&session, &request, [&first, &second]).await?;
    if let Some(access) = access {
        access.add_to_comparison(&mut found, request.limit);
    }
    let later = lost
        .iter()
        .map(|why| format!("what a later backup has saved, because {why}"));
    found.left_out.extend(later);
    Ok(CommandOutcome {
        code: run.show_comparison(&found)?,
        ..CommandOutcome::default()
    })
}

/// The maximum number of differences that a verification prints.
const MAX_PRINTED_DIFFERENCES: usize = 20;

/// Compares an archive with the collection on the server, for `col verify FILE --live [NAME]`. The caller has checked
/// the archive for damage.
pub(in crate::cli::run) async fn verify_live(
    run: &CommandContext,
    args: &VerifyArgs,
    path: &Path,
    name: Option<&str>,
) -> Result<ExitCode> {
    let name = match name {
        Some(name) => name.to_owned(),
        None => Archive::open(path)?.header().collection.to_string(),
    };
    let written = SideArgument::parse(&name)?;
    if let SideArgument::Archive(_) = written {
        return Err(
            Error::new(Kind::Usage, format!("`{name}` is not a collection"))
                .with_hint("use `elysiactl col diff` to compare two archives"),
        );
    }
    let servers = SideConnector {
        run,
        target: &TargetArgs::default(),
    };
    servers.refuse_unused_connection_flags(&[&written])?;
    let live = open_side(&servers, &written, None)?;
    let mut session = run.session_for_comparison()?;
    session.policy.first_contact = None;
    session.policy.patience = match args.retry_for {
        None => Policy::default().patience,
        Some(patience) => (!patience.is_zero()).then_some(patience),
    };
    let request = DiffRequest {
        one: End::Archive(path.to_owned()),
        two: live,
        limit: MAX_PRINTED_DIFFERENCES,
        skip_inactive: args.skip_inactive,
    };
    let replicas = run.replicas_of_profile(&name, &request.two, &TargetArgs::default())?;
    let replicas = args.replicas.applied_over(replicas)?;
    let found = crate::compare::diff::verify_live(&session, &request, &replicas).await?;
    run.show_comparison(&found)
}

/// Builds the request of `col diff`. Adds the sides that stand in for a lost archive to `lost`.
async fn build_diff_request(
    run: &CommandContext,
    args: &DiffArgs,
    lost: &mut Vec<OlderCopy>,
) -> Result<DiffRequest> {
    let one = resolve_side_argument(run, args, &args.one, lost).await?;
    let two = resolve_side_argument(run, args, &args.two, lost).await?;
    if let (Some(flag), SideArgument::Archive(_)) = (args.server.given(), &two) {
        return Err(Error::new(
            Kind::Usage,
            format!("{flag} does not apply to the archive `{}`", args.two),
        )
        .with_hint(format!("run the command without {flag}")));
    }
    let servers = SideConnector {
        run,
        target: &args.server,
    };
    servers.refuse_unused_connection_flags(&[&one, &two])?;
    let first = one.profile().map(|profile| (profile, args.one.as_str()));
    let request = DiffRequest {
        one: open_side(&servers, &one, None)?,
        two: open_side(
            &servers,
            &two,
            Some(SecondSideSettings {
                headers: &[],
                typed: &args.two,
                first,
            }),
        )?,
        limit: args.limit as usize,
        skip_inactive: args.skip_inactive,
    };
    Ok(request)
}

/// Resolves one side of a comparison, which may be the id of an archive.
async fn resolve_side_argument(
    run: &CommandContext,
    args: &DiffArgs,
    word: &str,
    lost: &mut Vec<OlderCopy>,
) -> Result<SideArgument> {
    let is_latest = word.starts_with("latest:")
        && matches!(
            find_named_or_default_profile(Some("latest"), &run.environment),
            Ok(None)
        );
    let from = args
        .from
        .as_deref()
        .or(is_latest.then_some(DEFAULT_ARCHIVE_FOLDER));
    if let Some(from) = from
        && !is_path(word)
    {
        let session = run.read_only_session()?;
        let from = destination(from)?;
        let exactly = word.to_owned();
        let found = run_on_blocking_thread(move || {
            inventory::find_exactly_with_stand_ins(&session, &from, &exactly)
        });
        if let (Some(path), stand_ins) = found.await? {
            lost.extend(stand_ins.older_copies.into_values());
            return Ok(SideArgument::Archive(path));
        }
    }
    SideArgument::parse(word)
}

fn open_side(
    servers: &SideConnector<'_>,
    written: &SideArgument,
    second: Option<SecondSideSettings<'_>>,
) -> Result<End> {
    let name = match written {
        SideArgument::Archive(path) => return Ok(End::Archive(path.clone())),
        SideArgument::Collection { name, .. } => name.clone(),
        SideArgument::Server(_) => return Err(Error::new(Kind::Usage, "no collection was named")),
    };
    let connected = servers.connect(written, second, Purpose::Read)?;
    Ok(End::Collection {
        connection: Box::new(connected.connection),
        name,
    })
}

impl CommandContext {
    /// Prints the differences and their number. With --quiet, prints nothing if everything is identical.
    /// Returns the exit code of the comparison.
    fn show_comparison(&self, found: &Comparison) -> Result<ExitCode> {
        let code = found.exit_code();
        for note in &found.notes {
            self.screen.note(note);
        }
        for what in &found.left_out {
            let left_out = format!("not compared: {what}");
            self.screen.warn(&left_out);
        }
        let output = &self.line.output;
        if output.quiet && !output.json && code == ExitCode::DONE.0 {
            return Ok(ExitCode::DONE);
        }
        for difference in &found.shown {
            self.screen.data_of(
                "difference",
                || clean(&difference.to_string()),
                difference_as_json(difference),
            )?;
        }
        let fields = summary_fields(found, code);
        let text = || render_fields(&fields);
        self.screen
            .data_of("comparison", text, totals_as_json(found, code))?;
        Ok(ExitCode(code))
    }
}

fn difference_as_json(difference: &Difference) -> Value {
    match difference {
        Difference::Setting { detail } => json!({"what": "setting", "detail": detail}),
        Difference::Alias { name, change } => {
            json!({"what": "alias", "name": name, "change": change.name()})
        }
        Difference::Tenant { name, one, two } => {
            json!({"what": "tenant", "name": name, "a": one, "b": two})
        }
        Difference::Object {
            key,
            change,
            parts,
            part_count,
        } => json!({
            "what": "object", "id": key.id.to_string(), "tenant": key.tenant.name(), "change": change.name(),
            "parts": parts.iter().map(differing_part_as_json).collect::<Vec<Value>>(), "part_count": part_count,
        }),
    }
}

fn differing_part_as_json(part: &Part) -> Value {
    match part {
        Part::Property { name, one, two } => json!({"property": name, "a": one, "b": two}),
        Part::VectorForm { name, one, two } => json!({"vector": name, "a": one, "b": two}),
        Part::VectorNumber {
            name,
            index,
            one,
            two,
        } => json!({
            "vector": name, "index": index,
            "a": f32::from_bits(*one), "b": f32::from_bits(*two), "a_bits": one, "b_bits": two,
        }),
    }
}

fn verdict_label(code: u8) -> &'static str {
    match code {
        0 => "identical",
        13 => "different",
        _ => "cannot be compared completely",
    }
}

fn summary_fields(found: &Comparison, code: u8) -> Vec<(String, String)> {
    let counts = &found.counts;
    let mut fields = vec![
        ("A".to_owned(), found.one.title.clone()),
        ("B".to_owned(), found.two.title.clone()),
        ("objects in A".to_owned(), grouped(found.one.objects)),
        ("objects in B".to_owned(), grouped(found.two.objects)),
    ];
    let counted = [
        ("different settings", counts.settings),
        ("different aliases", counts.aliases),
        ("different tenants", counts.tenants),
        ("objects only in A", counts.missing),
        ("objects only in B", counts.extra),
        ("different objects", counts.different),
        ("objects with a repeated id", counts.repeated),
        ("unreadable objects", counts.unreadable),
    ];
    let explained = counts.explained.iter().map(|(why, count)| (*why, *count));
    for (name, count) in counted.into_iter().chain(explained) {
        if count > 0 {
            fields.push((name.to_owned(), grouped(count)));
        }
    }
    if code == 0 {
        fields.push(("digest".to_owned(), found.one.digest.to_string()));
    }
    fields.push(("verdict".to_owned(), verdict_label(code).to_owned()));
    fields
}

fn totals_as_json(found: &Comparison, code: u8) -> Value {
    let counts = &found.counts;
    let end = |end: &EndTally| json!({"title": end.title, "objects": end.objects, "digest": end.digest.to_string()});
    json!({
        "a": end(&found.one), "b": end(&found.two), "verdict": verdict_label(code),
        "is_identical": code == 0, "differences": counts.differences(), "differences_shown": found.shown.len(),
        "different_settings": counts.settings, "different_aliases": counts.aliases, "different_tenants": counts.tenants,
        "objects_only_in_a": counts.missing, "objects_only_in_b": counts.extra, "different_objects": counts.different,
        "repeated_objects": counts.repeated, "unreadable_objects": counts.unreadable, "explained": counts.explained,
        "not_compared": found.left_out, "notes": found.notes,
    })
}
