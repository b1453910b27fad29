//! `col restore`.

use std::collections::BTreeSet;
use std::num::NonZeroU32;
use std::path::{Path, PathBuf};

use super::super::config::Purpose;
use super::super::protect::refuse_protected;
use super::request::Connections;
use super::{Done, Run, jobs};
use crate::api::{Limits, Request, RestoreOptions};
use crate::archive::{Archive, ColumnOptions, Reading};
use crate::cli::flags::backups::destination;
use crate::cli::flags::receiver::DefinitionFlags;
use crate::cli::flags::restore::{ChoiceFlags, RestoreArgs, renames};
use crate::cli::run::access::refuse_piped_access;
use crate::cli::run::clear::BackupFirst;
use crate::commands::request::LeftOut;
use crate::commands::{self, ChosenArchives, Reshape, RestoreOperation, Session, apart};
use crate::error::{Error, IoContext, Kind, Result};
use crate::event::{Event, Reporter as _};
use crate::model::{CollectionName, Definition, Renames};
use crate::storage::{hurried, read_small_text};
use crate::weaviate::with_names;

/// Restores archives, or the one on standard input.
pub(super) async fn run(run: &Run, args: &RestoreArgs) -> Result<Done> {
    if let Some(job) = &args.retry_rejects {
        return jobs::retry_rejects(run, args, job).await;
    }
    if args.files != ["-"] {
        let done = run_files(run, args).await.unwrap_or_else(Done::from);
        return Ok(Done {
            error: done.error.map(|error| run.with_same_command(error)),
            ..done
        });
    }
    refuse_piped_access(args.access.with_access)?;
    run.refuse_pipe_with_checkpoint()?;
    run.with_input(async |file| {
        let args = RestoreArgs {
            files: vec![file],
            ..args.clone()
        };
        run_files(run, &args).await
    })
    .await
}

async fn run_files(run: &Run, args: &RestoreArgs) -> Result<Done> {
    let (typed, mut chosen) = (args, ChosenArchives::default());
    match &args.choice.from {
        Some(from) if args.choice.is_by_collection() => {
            chosen = run.choose_archives(&args.files, &args.choice, from).await?;
        }
        _ => chosen.paths = named_paths(run, &args.files, &args.choice).await?,
    }
    // A merge is asked about as a whole.
    if let Some((_, error)) = chosen.held.drain(..).next() {
        return Err(error.with_kept("nothing was changed"));
    }
    let args = &with_files(args, &chosen.paths)?;
    backup_first(run, args)?;
    let asks = args.changes_existing();
    let purpose = if asks {
        Purpose::Destroy
    } else {
        Purpose::Write
    };
    let ends = Connections::to(run.connect(purpose)?);
    let mut session = run.session(&args.job.tuning, &args.resume)?;
    run.look_first(&mut session, args.force || !asks || args.resume.resume);
    let (mut requests, mut left_out) = open_archives(run, &session, &ends, args, &chosen)?;
    let operation = |all: &[RestoreOptions]| {
        RestoreOperation::open(&session, &ends.servers().main, all.to_vec())
    };
    let mut dropped = BTreeSet::new();
    if !left_out.is_empty() && !requests.is_empty() {
        // Those that refer to a collection whose archive cannot be read.
        for (place, error) in operation(&requests)?.without_targets().await? {
            let file = requests[place].archive.display().to_string();
            left_out.push(LeftOut::of(&file, &error));
            dropped.insert(place);
        }
    }
    if asks
        && args.choice.is_by_collection()
        && !args.selection.tenants.is_empty()
        && requests.len() > 1
    {
        for place in operation(&requests)?.untouched_by_tenants().await? {
            let archived = requests[place]
                .opened
                .as_ref()
                .map(|it| &it.header().collection);
            if let Some(name) =
                archived.filter(|it| !typed.files.iter().any(|word| is_name(word, it)))
            {
                run.screen.event(&Event::Note(&format!(
                    "`{name}` has no tenants, and stays as it is"
                )));
                dropped.insert(place);
            }
        }
    }
    let mut place = 0..;
    requests.retain(|_| place.next().is_none_or(|place| !dropped.contains(&place)));
    if !args.choice.is_by_collection() {
        warn_of_losses(&session, &requests).await?;
    } else if !args.force && (args.choice.run.is_some() || args.choice.at.is_some()) {
        for request in &mut requests {
            let name = request
                .opened
                .as_ref()
                .map(|it| it.header().collection.as_str());
            let mut losses = chosen.emptied.iter();
            request.emptied = losses
                .find(|it| name == Some(&it.later.collection))
                .cloned();
        }
    }
    run.carry_out(&session, &ends, request_of(run, args, requests, left_out)?)
        .await
}

pub(super) fn request_of(
    run: &Run,
    args: &RestoreArgs,
    mut requests: Vec<RestoreOptions>,
    left_out: Vec<LeftOut>,
) -> Result<Request> {
    // The order in which the archives are named is no part of the job.
    commands::sort_by_path(&mut requests, |options| &options.archive)?;
    let mut request = Request::restore(requests).limits(run.limits(&args.job, Limits::default())?);
    (request.is_forced, request.left_out) = (args.force, left_out);
    request.access = args.access.options()?;
    request.limits.skips_index_wait = args.write.no_wait_for_index;
    Ok(request)
}

/// The options for each collection of the files, and the files that the others can do without.
pub(super) fn open_archives(
    run: &Run,
    session: &Session,
    ends: &Connections,
    args: &RestoreArgs,
    chosen: &ChosenArchives,
) -> Result<(Vec<RestoreOptions>, Vec<LeftOut>)> {
    let first = backup_first(run, args)?;
    let (mut left_out, mut requests) = (Vec::new(), Vec::new());
    let (mut files, mut archived) = (Vec::new(), Vec::new());
    for file in &args.files {
        files.extend(Archive::all_at(Path::new(file), &hurried())?);
    }
    check_one_name(args, &files)?;
    let columns = args.columns()?;
    let open = |file: &PathBuf| {
        let file = file.display().to_string();
        let all = options_of_all(session, args, &columns, &file, &ends.main.protect);
        all.into_iter().map(move |found| (file.clone(), found))
    };
    let (files, opened): (Vec<_>, Vec<_>) = files.iter().flat_map(open).unzip();
    for (file, found) in files.iter().zip(opened) {
        if let Err(error) = &found
            && error.kind() == Kind::Difference
            && let Some(hint) = commands::remedy_for_unreadable(session, Path::new(file))
        {
            return Err(Error::new(error.kind(), error.message())
                .with_kept("nothing was written")
                .with_hint(hint));
        }
        match found {
            Ok((name, request)) => {
                archived.push(name);
                requests.push(RestoreOptions {
                    backup_to: first.backup_to.clone(),
                    encrypt_to: first.encrypt_to.clone(),
                    is_append_only: first.is_append_only,
                    moved_aliases: chosen
                        .moved_aliases
                        .get(&request.archive)
                        .cloned()
                        .unwrap_or_default(),
                    ..request
                });
            }
            // Collections go back together or not at all.
            Err(error) if args.goes_back() => return Err(error),
            // Without its name, references to its collection would keep the old name and lead to the original.
            Err(error)
                if files.len() > 1 && (args.name_suffix.is_some() || !args.names.is_empty()) =>
            {
                return Err(error
                    .with_kept("nothing was written, because collections are renamed together"));
            }
            // The other archives do not need this one, or are refused because it is missing.
            Err(error) if files.len() > 1 && error.kind() != Kind::Interrupted => {
                left_out.push(LeftOut::of(file, &error));
            }
            Err(error) => return Err(error),
        }
    }
    if requests.len() == files.len() {
        check_old_names(args, &archived)?;
        assign_aliases(&args.switch_alias, &archived, &mut requests)?;
        rename_in_schemas(&archived, &mut requests)?;
    }
    Ok((requests, left_out))
}

fn backup_first(run: &Run, args: &RestoreArgs) -> Result<BackupFirst> {
    // The variable protects what is deleted, and other restores delete nothing.
    let applies = args.replace || !run.line.globals.variables.contains_key("backup-to");
    let folder = args
        .backup_to
        .as_deref()
        .filter(|_| applies)
        .map(destination)
        .transpose()?;
    if let (Some(folder), Some(from), true) = (&folder, &args.choice.from, args.replace)
        && commands::absolute(folder)? == commands::absolute(&destination(from)?)?
    {
        let message = "the archive of --backup-to would become the latest one at --from";
        return Err(Error::new(Kind::Usage, message)
            .with_kept("nothing was changed")
            .with_hint("pass another folder to --backup-to"));
    }
    BackupFirst::of(run, folder, args.append_only)
}

/// Gives each alias to its collection, which is named by its archived name or its new one.
fn assign_aliases(
    typed: &[String],
    archived: &[CollectionName],
    requests: &mut [RestoreOptions],
) -> Result<()> {
    let mut seen = BTreeSet::new();
    for word in typed {
        let (alias, named) = word
            .split_once('=')
            .map_or((word.as_str(), None), |it| (it.0, Some(it.1)));
        let mut pairs = archived.iter().zip(&mut *requests);
        let found = pairs.find(|(old, request)| match named {
            Some(named) => request
                .name
                .iter()
                .chain([*old])
                .any(|it| is_name(named, it)),
            None => archived.len() == 1,
        });
        match found {
            Some((_, request))
                if request.switch_alias.is_none() && seen.insert(CollectionName::parse(alias)?) =>
            {
                request.switch_alias = Some(alias.to_owned())
            }
            _ => {
                let message = format!("--switch-alias: `{word}` has no collection of its own");
                return Err(Error::new(Kind::Usage, message)
                    .with_kept("nothing was changed")
                    .with_hint("write ALIAS=COLLECTION, with one alias for each collection"));
            }
        }
    }
    Ok(())
}

/// The same arguments with the paths of archives that are named in another way.
pub(super) fn with_files(args: &RestoreArgs, paths: &[PathBuf]) -> Result<RestoreArgs> {
    let args = RestoreArgs {
        files: paths
            .iter()
            .map(|path| path.display().to_string())
            .collect(),
        ..args.clone()
    };
    args.check_names()?;
    Ok(args)
}

/// The paths of archives that are named one by one.
async fn named_paths(run: &Run, words: &[String], flags: &ChoiceFlags) -> Result<Vec<PathBuf>> {
    let from = flags.from.as_deref();
    // The variable narrows a choice. An archive that is named needs none.
    let is_typed = !run.line.globals.variables.contains_key("cluster-label");
    if !flags.exclude.is_empty() || flags.cluster_label.is_some() && is_typed {
        let message = "--exclude and --cluster-label need --all, --latest, --run or --at";
        return Err(
            Error::new(Kind::Usage, message).with_hint("name only the archives that you want")
        );
    }
    let found = run.find_archives(words, from).await?;
    let mut paths: Vec<PathBuf> = found.into_iter().map(PathBuf::from).collect();
    let replacements = run.replacements(&flags.use_archive, from).await?;
    if !replacements.is_empty() {
        commands::replace_archives(
            &run.looking_session()?,
            paths.iter_mut().collect(),
            &replacements,
        )?;
    }
    Ok(paths)
}

/// Warns about the named archives that come after a loss.
async fn warn_of_losses(session: &Session, requests: &[RestoreOptions]) -> Result<()> {
    let is_ours = |it: &&RestoreOptions| it.opened.as_ref().is_some_and(Archive::is_ours);
    let paths = Vec::from_iter(requests.iter().filter(is_ours).map(|it| it.archive.clone()));
    let session = session.clone();
    apart(move || {
        commands::warn_of_losses_before(&session, &paths);
        Ok(())
    })
    .await
}

/// The name of an archived collection, and what is asked for.
type Opened = Result<(CollectionName, RestoreOptions)>;

/// One entry for a file, or one for each collection of a document with several.
fn options_of_all(
    session: &Session,
    args: &RestoreArgs,
    columns: &ColumnOptions,
    file: &str,
    protect: &[String],
) -> Vec<Opened> {
    let request = match unopened(session, args, columns, file) {
        Ok(request) => request,
        Err(error) => return vec![Err(error)],
    };
    let whole = options(session, args, request.clone(), file, protect);
    let is_one_name = renames(&args.names).iter().any(|(old, _)| old.is_none());
    if is_one_name
        || !whole
            .as_ref()
            .is_err_and(|it| it.kind() == Kind::Incompatible)
    {
        return vec![whole];
    }
    let all =
        match Archive::collections_at(&request.archive, &session.context().policy, &request.told())
        {
            Ok(all) if !all.is_empty() => all,
            _ => return vec![whole],
        };
    let one = |name: &CollectionName| {
        let mut request = request.clone();
        request.reading.collections = vec![name.clone()];
        request.columns.siblings = all.iter().filter(|it| *it != name).cloned().collect();
        options(session, args, request, file, protect)
            .map_err(|error| error.within(format_args!("collection `{name}`")))
    };
    all.iter().map(one).collect()
}

/// The options that say how a file is read.
fn unopened(
    session: &Session,
    args: &RestoreArgs,
    columns: &ColumnOptions,
    file: &str,
) -> Result<RestoreOptions> {
    let definitions = match &args.schema {
        Some(file) => commands::definitions_in(session, file)?,
        None => Vec::new(),
    };
    Ok(RestoreOptions {
        reading: reading(args, definitions)?,
        columns: columns.clone(),
        subset: args.selection.subset.subset(),
        reshape: reshape(&args.definition)?,
        ..RestoreOptions::new(file)
    })
}

fn options(
    session: &Session,
    args: &RestoreArgs,
    mut request: RestoreOptions,
    file: &str,
    protect: &[String],
) -> Opened {
    let definitions = request.reading.definitions.clone();
    let archive = Archive::open_with(Path::new(file), &session.context().policy, &request.told())?;
    let archived = archive.header().collection.clone();
    let schema =
        (!definitions.is_empty()).then(|| Definition::choose(definitions, Some(&archived)));
    let has_definition = archive
        .foreign()
        .is_none_or(|foreign| !foreign.lacks_definition);
    if args.write.merge && schema.is_some() && has_definition {
        return Err(Error::new(
            Kind::Usage,
            "--schema cannot be used with --merge: the archive has a definition of its own",
        ));
    }
    let foreign = Reading {
        tenant_for_all: None,
        coerce_dates: false,
        ..request.reading.clone()
    };
    if archive.is_ours() && !(foreign.is_plain() && request.columns.is_plain()) {
        return Err(Error::new(
            Kind::Usage,
            format!(
                "`{file}` is an archive of elysiactl, which needs none of the options for files of other programs"
            ),
        ).with_hint(r#"to rename or drop a property, pass --schema-patch with a patch such as {"properties":{"old":{"name":"new"},"other":null}}"#));
    }
    let name = new_name(args, &archived)?;
    if args.write.merge || args.replace {
        refuse_protected(name.as_ref().unwrap_or(&archived).as_str(), protect)?;
    }
    request.reshape.schema = schema.transpose()?;
    let request = RestoreOptions {
        name,
        skip_data: args.skip_data,
        verify: args.verify,
        skip_vectors: args.selection.skip_vectors,
        skip_references: args.skip_references,
        revectorize: args.definition.revectorize,
        tenants: args.selection.tenants.clone(),
        merge: args.write.merge,
        replace: args.replace,
        on_conflict: args.write.on_conflict.into(),
        force_schema: args.definition.force_schema,
        opened: Some(archive),
        ..request
    };
    Ok((archived, request))
}

/// Refuses `--name NEW` for an export of the server with several collections.
fn check_one_name(args: &RestoreArgs, files: &[PathBuf]) -> Result<()> {
    match files {
        [first, _, ..] if renames(&args.names).iter().any(|(old, _)| old.is_none()) => {
            Err(Error::new(
                Kind::Usage,
                "one new name cannot be given to several collections",
            )
            .with_hint(format!(
                "name one collection of the export, such as `{}`",
                first.display()
            )))
        }
        _ => Ok(()),
    }
}

/// Lets the definitions of `--schema` refer to the new names of the group.
fn rename_in_schemas(archived: &[CollectionName], requests: &mut [RestoreOptions]) -> Result<()> {
    if requests.len() == 1 || requests.iter().all(|it| it.reshape.schema.is_none()) {
        return Ok(());
    }
    let pairs = archived.iter().zip(&*requests);
    let renames = Renames::of(pairs.filter_map(|(old, it)| Some((old.clone(), it.name.clone()?))))?;
    for schema in requests
        .iter_mut()
        .filter_map(|it| it.reshape.schema.as_mut())
    {
        *schema = with_names(schema, &renames)?;
    }
    Ok(())
}

/// Refuses `--name OLD=NEW` without an archive of `OLD`: the collection that is meant would keep its name.
fn check_old_names(args: &RestoreArgs, archived: &[CollectionName]) -> Result<()> {
    let renames = renames(&args.names);
    let old = renames.iter().filter_map(|(old, _)| old.as_deref());
    match old
        .into_iter()
        .find(|old| !archived.iter().any(|name| is_name(old, name)))
    {
        None => Ok(()),
        Some(old) => {
            let names: Vec<String> = archived.iter().map(|name| format!("`{name}`")).collect();
            let message = format!("--name: no archive has collection `{old}`");
            Err(Error::new(Kind::Usage, message)
                .with_kept("nothing was written")
                .with_hint(format!("the archives have {}", names.join(", "))))
        }
    }
}

/// The server capitalises the first letter of a name.
fn is_name(typed: &str, name: &CollectionName) -> bool {
    CollectionName::parse(typed).is_ok_and(|typed| typed == *name)
}

/// How a file of another program is to be read.
fn reading(args: &RestoreArgs, definitions: Vec<Definition>) -> Result<Reading> {
    let renames = renames(&args.names).into_iter();
    let named = renames.map(|(old, new)| CollectionName::parse(&old.unwrap_or(new)));
    let foreign = &args.foreign;
    Ok(Reading {
        definitions,
        collections: named.collect::<Result<_>>()?,
        flat: foreign.flat,
        derive_ids: foreign.derive_ids,
        tenant_for_all: foreign.tenant_for_all.clone(),
        coerce_dates: foreign.coerce_dates,
        id_column: foreign.id_column.clone(),
        vector_column: foreign.vector_column.clone(),
    })
}

/// The requested changes of the definition.
pub(super) fn reshape(args: &DefinitionFlags) -> Result<Reshape> {
    Ok(Reshape {
        schema: None,
        without_vectorizers: args.vectorizer.is_some(),
        patch: args.schema_patch.as_deref().map(read_patch).transpose()?,
        replication_factor: args.replication_factor.map(NonZeroU32::get),
        shards: args.shards.map(NonZeroU32::get),
    })
}

fn read_patch(file: &Path) -> Result<serde_json::Value> {
    let text = read_small_text(file).doing(|| format!("cannot read `{}`", file.display()))?;
    let patch: serde_json::Value = serde_json::from_str(&text).map_err(|cause| {
        Error::new(Kind::Usage, format!("`{}` is not JSON", file.display())).with_cause(cause)
    })?;
    if !patch.is_object() {
        let message = format!(
            "`{}` is not a JSON merge patch: it must be an object",
            file.display()
        );
        return Err(Error::new(Kind::Usage, message));
    }
    Ok(patch)
}

fn new_name(args: &RestoreArgs, archived: &CollectionName) -> Result<Option<CollectionName>> {
    if let Some(suffix) = &args.name_suffix {
        return CollectionName::parse(&format!("{archived}{suffix}")).map(Some);
    }
    let renames = renames(&args.names);
    let new = renames
        .iter()
        .find(|(old, _)| old.as_deref().is_none_or(|old| is_name(old, archived)));
    new.map(|(_, new)| CollectionName::parse(new)).transpose()
}
