//! Turns the files that a user has named into one request for each collection. A job is identified by its archives and its
//! targets, so their headers are read here, once. The requests carry the open archives to the job.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use super::RestoreOperation;
use super::damage::unreadable_archive_hint;
use super::target_name::default_target_name;
use crate::archive::{Archive, Reading};
use crate::commands::request::{LeftOut, RestoreOptions};
use crate::error::{Error, Kind, Result};
use crate::format::values::json::list_first_names_for_message;
use crate::inventory::{ChosenArchives, warn_of_earlier_unaccepted_losses};
use crate::model::{CollectionName, Definition, Renames};
use crate::receiver::Reshape;
use crate::session::server::Server;
use crate::session::{Session, run_on_blocking_thread};
use crate::weaviate::with_names;

/// The options that the user has given for all archives of one restore command.
pub(crate) struct CommonRestoreOptions<'a> {
    /// The options that all archives share: everything but the archive, the new name, the schema and the alias.
    pub options: RestoreOptions,
    /// The values of `--name`: pairs of the old name, if the user has given it, and the new name.
    pub names: Vec<(Option<String>, String)>,
    pub name_suffix: Option<&'a str>,
    /// The values of `--switch-alias`, each `ALIAS` or `ALIAS=COLLECTION`.
    pub switch_aliases: &'a [String],
    /// A check that fails for an existing collection that must not be changed.
    pub check_target: &'a (dyn Fn(&CollectionName) -> Result<()> + Sync),
}

/// The request for each collection that is restored, and the files that are left out because they cannot be used.
#[derive(Default)]
pub(crate) struct OpenedArchives {
    pub requests: Vec<RestoreOptions>,
    pub left_out: Vec<LeftOut>,
}

/// The result of opening one archive: the name of its collection, and the request that restores it.
type OpenedArchive = Result<(CollectionName, RestoreOptions)>;

impl CommonRestoreOptions<'_> {
    pub fn open_chosen_archives(
        &self,
        session: &Session,
        chosen: &ChosenArchives,
    ) -> Result<OpenedArchives> {
        let mut all = OpenedArchives::default();
        let mut archived = Vec::new();
        let mut files = Vec::new();
        for path in &chosen.paths {
            files.extend(Archive::all_at(path, &session.policy_before_job())?);
        }
        self.refuse_one_name_for_many(&files)?;
        let open = |file: &PathBuf| {
            let found = self.open_collections_in_file(session, file);
            let file = file.clone();
            found.into_iter().map(move |found| (file.clone(), found))
        };
        let opened = Vec::from_iter(files.iter().flat_map(open));
        let count = opened.len();
        for (file, found) in opened {
            match found {
                Ok((name, mut request)) => {
                    let moved = chosen.moved_aliases.get(&request.archive);
                    request.moved_aliases = moved.cloned().unwrap_or_default();
                    request.superseded_by = chosen.superseded.get(&request.archive).cloned();
                    request.doubtful_source =
                        chosen.doubtful_sources.get(&request.archive).cloned();
                    request.record_stand_in(&chosen.stand_ins);
                    request.has_later_backup = chosen.outdated.contains(&request.archive);
                    request.is_restore_point = chosen.points.contains(&request.archive);
                    archived.push(name);
                    all.requests.push(request);
                }
                Err(error) => all
                    .left_out
                    .push(self.skip_archive_or_fail(session, &file, error, count)?),
            }
        }
        if all.left_out.is_empty() {
            self.refuse_unknown_old_names(&archived)?;
            assign_switch_aliases(self.switch_aliases, &archived, &mut all.requests)?;
            rename_references_in_schemas(&archived, &mut all.requests)?;
            self.mention_unused_schemas(session, &archived, &all.requests)?;
        }
        divide_schema_patch(&mut all.requests)?;
        Ok(all)
    }

    /// Names the collections that the file of `--schema` defines beside the `archived` ones. A single schema is used
    /// whatever its name.
    fn mention_unused_schemas(
        &self,
        session: &Session,
        archived: &[CollectionName],
        requests: &[RestoreOptions],
    ) -> Result<()> {
        let given = &self.options.reading.definitions;
        let mut unused = Vec::new();
        for name in given.iter().map(Definition::name) {
            let name = name?;
            let is_target = requests.iter().any(|it| it.name.as_ref() == Some(&name));
            unused.extend((!is_target && !archived.contains(&name)).then(|| name.to_string()));
        }
        if given.len() > 1 && !unused.is_empty() {
            session.emit_note(&format!(
                "--schema has other collections, which this restore does not create: {}",
                list_first_names_for_message(unused.iter())
            ));
        }
        Ok(())
    }

    /// Builds the record which says that `file` is left out of the restore because of `error`. Fails instead if the
    /// restore, which has `count` collections in all, cannot go on without that file.
    fn skip_archive_or_fail(
        &self,
        session: &Session,
        file: &Path,
        error: Error,
        count: usize,
    ) -> Result<LeftOut> {
        if error.kind() == Kind::Difference
            && let Some(hint) = unreadable_archive_hint(session, file, self.options.replace)
        {
            return Err(Error::new(error.kind(), error.message())
                .with_nothing_written()
                .with_hint(hint));
        }
        // `--replace` and `--switch-alias` roll all collections back together, or none.
        if count == 1 || self.options.replace || !self.switch_aliases.is_empty() {
            return Err(error);
        }
        // The name of the unreadable collection is unknown, so references to it would keep the old name and lead to the
        // original.
        if self.name_suffix.is_some() || !self.names.is_empty() {
            return Err(
                error.with_kept("nothing was written, because collections are renamed together")
            );
        }
        if error.kind() == Kind::Interrupted {
            return Err(error);
        }
        Ok(LeftOut::from_error(&file.display().to_string(), &error))
    }

    /// Opens `file`, and returns one result for it, or one for each collection if it is a document with several.
    fn open_collections_in_file(&self, session: &Session, file: &Path) -> Vec<OpenedArchive> {
        let request = RestoreOptions {
            archive: file.to_owned(),
            ..self.options.clone()
        };
        let whole = self
            .open_one_collection(session, request.clone())
            .and_then(|(name, opened)| self.leave_out_unchosen(session, name, opened));
        let is_incompatible = whole
            .as_ref()
            .is_err_and(|it| it.kind() == Kind::Incompatible);
        if self.has_new_name_without_old() || !is_incompatible {
            return vec![whole];
        }
        let all = match Archive::collections_in_combined_file(
            file,
            &session.context().policy,
            &request.foreign_file_options(),
        ) {
            Ok(all) if !all.is_empty() => all,
            _ => return vec![whole],
        };
        let one = |name: &CollectionName| {
            let mut request = request.clone();
            request.reading.collections = vec![name.clone()];
            request.columns.siblings = all.iter().filter(|it| *it != name).cloned().collect();
            self.open_one_collection(session, request)
                .map_err(|error| error.within(format_args!("collection `{name}`")))
        };
        all.iter().map(one).collect()
    }

    /// Opens a file again without the objects of its other collections, if `--name` has chosen among several. In a file
    /// that is about one collection, objects of another class remain a fault.
    fn leave_out_unchosen(
        &self,
        session: &Session,
        name: CollectionName,
        mut request: RestoreOptions,
    ) -> OpenedArchive {
        let may_have_others = |it: &Archive| !it.is_ours() && it.doubt().is_some();
        if !request.reading.collections.contains(&name)
            || !request.opened.as_ref().is_some_and(may_have_others)
        {
            return Ok((name, request));
        }
        let mut unchosen = request.foreign_file_options();
        unchosen.reading.collections.clear();
        unchosen.reading.definitions.clear();
        let mut others = match Archive::collections_in_combined_file(
            &request.archive,
            &session.context().policy,
            &unchosen,
        ) {
            // Some tables can only be read with their schema.
            Err(error) if error.kind() == Kind::Incompatible => BTreeSet::new(),
            all => all?,
        };
        if !others.remove(&name) {
            return Ok((name, request));
        }
        let names = Vec::from_iter(others.iter().map(ToString::to_string));
        session.emit_note(&format!(
            "--name chooses `{name}`, so the other collections of the file are left out: {}",
            list_first_names_for_message(names.iter())
        ));
        request.reading.collections = vec![name];
        request.columns.siblings = others;
        self.open_one_collection(session, request)
    }

    fn open_one_collection(&self, session: &Session, mut request: RestoreOptions) -> OpenedArchive {
        let definitions = request.reading.definitions.clone();
        let archive = Archive::open_with(
            &request.archive,
            &session.context().policy,
            &request.foreign_file_options(),
        )?;
        let archived = archive.header().collection.clone();
        let schema =
            (!definitions.is_empty()).then(|| Definition::choose(definitions, Some(&archived)));
        let has_definition = archive
            .foreign()
            .is_none_or(|foreign| !foreign.lacks_definition);

        if request.merge && schema.is_some() && has_definition {
            return Err(Error::new(
                Kind::Usage,
                "--schema cannot be used with --merge: the archive has a schema of its own",
            ));
        }
        let foreign = Reading {
            tenant_for_all: None,
            coerce_dates: false,
            ..request.reading.clone()
        };
        if archive.is_ours() && !(foreign.is_plain() && request.columns.has_no_user_options()) {
            return Err(Error::new(
                Kind::Usage,
                format!(
                    "`{}` is an archive of elysiactl, which needs none of the options for files of other programs",
                    request.archive.display()
                ),
            ).with_hint(r#"to rename or drop a property, pass --schema-patch with a patch such as {"properties":{"old":{"name":"new"},"other":null}}"#));
        }
        request.name = self.new_collection_name(session, &request, &archive)?;
        // A restore of tenants may yet leave out a collection without any. The whole request is checked again.
        let may_stay = !request.tenants.is_empty() && !archive.definition().has_tenants()?;
        if (request.merge || request.replace) && !may_stay {
            (self.check_target)(request.name.as_ref().unwrap_or(&archived))?;
        }
        request.reshape.schema = schema.transpose()?;
        request.opened = Some(archive);
        Ok((archived, request))
    }

    /// True if the user has passed `--name NEW` without an old name, which fits only a single collection.
    fn has_new_name_without_old(&self) -> bool {
        self.names.iter().any(|(old, _)| old.is_none())
    }

    /// The name of the target; `None` if it keeps the archived name without being told to.
    fn new_collection_name(
        &self,
        session: &Session,
        request: &RestoreOptions,
        archive: &Archive,
    ) -> Result<Option<CollectionName>> {
        let archived = &archive.header().collection;
        let mut names = self.names.iter();
        let new = names.find(|(old, _)| {
            old.as_deref()
                .is_none_or(|old| typed_name_matches_collection(old, archived))
        });
        if let Some((_, new)) = new {
            return CollectionName::parse(new).map(Some);
        }
        let suffix = self.name_suffix.unwrap_or_default();
        let name = default_target_name(session, request, archive, suffix)?;
        Ok((name != *archived || self.name_suffix.is_some()).then_some(name))
    }

    /// Refuses `--name NEW` for an export of the server with several collections.
    fn refuse_one_name_for_many(&self, files: &[PathBuf]) -> Result<()> {
        match files {
            [first, _, ..] if self.has_new_name_without_old() => Err(Error::new(
                Kind::Usage,
                "one new name cannot be given to several collections",
            )
            .with_hint(format!(
                "name one collection of the export, such as `{}`",
                first.display()
            ))),
            _ => Ok(()),
        }
    }

    /// Refuses `--name OLD=NEW` if no archive has `OLD`, because the collection that the user means would keep its
    /// name.
    fn refuse_unknown_old_names(&self, archived: &[CollectionName]) -> Result<()> {
        let mut old = self.names.iter().filter_map(|(old, _)| old.as_deref());
        let Some(old) = old.find(|old| {
            !archived
                .iter()
                .any(|name| typed_name_matches_collection(old, name))
        }) else {
            return Ok(());
        };
        let names: Vec<String> = archived.iter().map(|name| format!("`{name}`")).collect();
        let message = format!("--name: no archive has collection `{old}`");
        Err(Error::new(Kind::Usage, message)
            .with_nothing_written()
            .with_hint(format!("the archives have {}", names.join(", "))))
    }
}

impl OpenedArchives {
    /// Leaves out of the restore the collections that refer to a collection whose archive cannot be read.
    pub async fn leave_out_dependents(&mut self, session: &Session, server: &Server) -> Result<()> {
        if self.left_out.is_empty() || self.requests.is_empty() {
            return Ok(());
        }
        let operation = RestoreOperation::open_archives(session, server, self.requests.clone())?;
        let mut places = BTreeSet::new();
        for (place, error) in operation.archives_lacking_reference_targets().await? {
            let file = self.requests[place].archive.display().to_string();
            self.left_out.push(LeftOut::from_error(&file, &error));
            places.insert(place);
        }
        self.remove_requests_at(&places);
        Ok(())
    }

    /// Drops the collections without tenants from a restore of only some tenants. A collection stays in the restore if
    /// the user has `named` it, or if it is missing on the server and a restored collection refers to it.
    pub async fn drop_unneeded_tenantless_collections(
        &mut self,
        session: &Session,
        server: &Server,
        named: &[String],
    ) -> Result<()> {
        if self.requests.len() < 2 || self.requests.iter().all(|it| it.tenants.is_empty()) {
            return Ok(());
        }
        let operation = RestoreOperation::open_archives(session, server, self.requests.clone())?;
        let mut places = BTreeSet::new();
        let mut names = Vec::new();
        for place in operation.collections_needing_no_write().await? {
            let archived = archived_collection_name(&self.requests[place]);
            if let Some(name) = archived
                && !named
                    .iter()
                    .any(|word| typed_name_matches_collection(word, name))
            {
                names.push(name.to_string());
                places.insert(place);
            }
        }
        match names.as_slice() {
            [] => {}
            [name] => session.emit_note(&format!("`{name}` has no tenants, and stays as it is")),
            _ => session.emit_note(&format!(
                "{} have no tenants, and stay as they are",
                list_first_names_for_message(names.iter())
            )),
        }
        self.remove_requests_at(&places);
        Ok(())
    }

    pub(super) fn remove_requests_at(&mut self, places: &BTreeSet<usize>) {
        let mut place = 0..;
        self.requests
            .retain(|_| place.next().is_none_or(|place| !places.contains(&place)));
    }

    /// Marks the requests whose archives have no objects and come after a loss, so that the user is asked before they
    /// are restored.
    pub fn mark_archives_emptied_by_loss(&mut self, chosen: &ChosenArchives) {
        for request in &mut self.requests {
            let name = archived_collection_name(request).map(CollectionName::as_str);
            let mut losses = chosen.emptied.iter();
            request.emptied = losses
                .find(|it| name == Some(&it.later.collection))
                .cloned();
        }
    }

    /// Warns about each archive that was made after its collection had lost objects. Also notes which archives have a
    /// later backup. It is meant for archives that the user has named one by one.
    pub async fn warn_of_shrunk_archives(&mut self, session: &Session) -> Result<()> {
        let is_ours = |it: &&RestoreOptions| it.opened.as_ref().is_some_and(Archive::is_ours);
        let ours = self.requests.iter().filter(is_ours);
        let paths = Vec::from_iter(ours.map(|it| it.archive.clone()));
        let session = session.clone();
        let outdated =
            run_on_blocking_thread(move || Ok(warn_of_earlier_unaccepted_losses(&session, &paths)))
                .await?;
        for request in &mut self.requests {
            request.has_later_backup = outdated.contains(&request.archive);
        }
        Ok(())
    }
}

fn archived_collection_name(request: &RestoreOptions) -> Option<&CollectionName> {
    request.opened.as_ref().map(|it| &it.header().collection)
}

/// Gives each alias of `--switch-alias` to the request of its collection, which the user names by its archived name or
/// its new one.
fn assign_switch_aliases(
    typed: &[String],
    archived: &[CollectionName],
    requests: &mut [RestoreOptions],
) -> Result<()> {
    let mut seen = BTreeSet::new();
    for word in typed {
        let (alias, named) = word
            .split_once('=')
            .map_or((word.as_str(), None), |(alias, named)| (alias, Some(named)));
        let mut pairs = archived.iter().zip(&mut *requests);
        let found = pairs.find(|(old, request)| match named {
            Some(named) => request
                .name
                .iter()
                .chain([*old])
                .any(|it| typed_name_matches_collection(named, it)),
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

/// Gives each collection the part of `--schema-patch` that fits it.
fn divide_schema_patch(requests: &mut [RestoreOptions]) -> Result<()> {
    let group = requests.iter_mut().filter_map(|request| {
        let archived = request.opened.as_ref()?.last_definition();
        let schema = request.reshape.schema.as_ref().unwrap_or(archived).clone();
        Some((&mut request.reshape, schema))
    });
    Reshape::divide_patch_among_collections(group.collect())
}

/// Rewrites the references in the schemas of `--schema`, so that they use the new names of the restored collections.
fn rename_references_in_schemas(
    archived: &[CollectionName],
    requests: &mut [RestoreOptions],
) -> Result<()> {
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

/// True if the `typed` text means the collection `name`. The server capitalises the first letter of a name, so the two
/// may differ in that.
fn typed_name_matches_collection(typed: &str, name: &CollectionName) -> bool {
    CollectionName::parse(typed).is_ok_and(|typed| typed == *name)
}
