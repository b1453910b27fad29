//! Checks the options and archives that `--replace` and `--switch-alias` refuse. Both put an archive in the place of
//! live data, so applications lose whatever it lacks.

use crate::archive::{Archive, Contents};
use crate::commands::request::RestoreOptions;
use crate::count::some_of;
use crate::error::{AdvisedOption, Error, Kind, Remedy, Result};
use crate::inventory::left_out_tenant_names;
use crate::inventory::record::has_recorded_difference;
use crate::job::ConflictPolicy;
use crate::printed;

/// The text `--replace` or `--switch-alias`, whichever flag the request has; `None` if it has neither.
fn replace_or_switch_flag(request: &RestoreOptions) -> Option<&'static str> {
    let switch = request.switch_alias.as_ref().map(|_| "--switch-alias");
    request.replace.then_some("--replace").or(switch)
}

const RESHAPING: &str = "changes of the schema";

/// The options that cannot be used with `--replace` or `--switch-alias`, each as a pair of whether the request has it
/// and its name.
fn incompatible_options(request: &RestoreOptions) -> Vec<(bool, &'static str)> {
    let mut excluded = vec![
        (request.skip_data, "--skip-data"),
        (request.subset.selects_objects(), "--where or --ids"),
        (!request.subset.properties.is_empty(), "--property"),
        (
            request.skip_vectors && (request.replace || !request.revectorize),
            "--skip-vectors",
        ),
    ];
    if request.replace {
        excluded.extend([
            (request.switch_alias.is_some(), "--switch-alias"),
            (request.skip_references, "--skip-references"),
            (
                request.on_conflict != ConflictPolicy::Overwrite,
                "--on-conflict",
            ),
            (!request.reshape.is_empty(), RESHAPING),
        ]);
    } else {
        excluded.extend([
            (request.merge, "--merge"),
            (!request.tenants.is_empty(), "--tenant"),
        ]);
    }
    excluded
}

/// True if this restore, which has `--replace` or `--switch-alias`, refuses an `option` that a hint advises. The
/// answers follow the list of [`incompatible_options`].
fn is_advised_option_refused(request: &RestoreOptions, option: AdvisedOption) -> bool {
    match option {
        AdvisedOption::Property | AdvisedOption::SkipVectors => true,
        AdvisedOption::SkipReferences
        | AdvisedOption::OnConflict
        | AdvisedOption::Schema
        | AdvisedOption::SchemaPatch
        | AdvisedOption::Vectorizer
        | AdvisedOption::ReplicationFactor => request.replace,
        AdvisedOption::Tenant => !request.replace,
        AdvisedOption::Revectorize => false,
    }
}

/// If the hint of `error` advises options that this restore would refuse, extends the hint by how to use them all the
/// same. The checks that write such hints do not know which options are refused, because they serve every kind of
/// restore and copy.
pub(super) fn extend_hint_for_refused_options(request: &RestoreOptions, error: Error) -> Error {
    let (Some(_), Some(Remedy::UseOptions(advised))) =
        (replace_or_switch_flag(request), error.remedy())
    else {
        return error;
    };
    // A restore with `--switch-alias` may leave the vectors out if the server computes new ones.
    let is_usable = !request.replace && advised.contains(&AdvisedOption::Revectorize);
    let mut refused = Vec::from_iter(
        advised
            .iter()
            .filter(|it| is_advised_option_refused(request, **it)),
    );
    if is_usable || refused.is_empty() {
        return error;
    }
    refused.sort();
    let flags = Vec::from_iter(refused.iter().map(|it| it.flag())).join(" or ");
    let change = if request.replace {
        "pass --merge in the place of --replace"
    } else {
        "leave out --switch-alias"
    };
    // The completed hint has no remedy, so the other collections of a group do not complete it again.
    let hint = format!(
        "{}; to use {flags}, {change}",
        error.hint().unwrap_or_default()
    );
    error.with_hint(hint)
}

pub(super) fn refuse_incompatible_options(request: &RestoreOptions) -> Result<()> {
    let refuse =
        |message: String| Err(Error::new(Kind::Usage, message).with_kept("nothing was changed"));
    if request.backup_to.is_some() && !request.replace {
        return refuse("--backup-to needs --replace".to_owned());
    }
    let excluded = incompatible_options(request);
    match replace_or_switch_flag(request).zip(excluded.iter().find(|(is_set, _)| *is_set)) {
        Some((flag, (_, other))) => {
            let refused = refuse(format!("{flag} cannot be used with {other}"));
            refused.map_err(|error| {
                if *other == RESHAPING {
                    error.with_hint(
                        "to apply --schema-patch or another such change, pass --merge instead, \
                     or restore under a new --name",
                    )
                } else {
                    error
                }
            })
        }
        None => Ok(()),
    }
}

/// True if this restore would be accepted with `--replace` in the place of `--merge` and `--on-conflict`.
pub(super) fn would_accept_replace(request: &RestoreOptions, archive: &Archive) -> bool {
    let request = RestoreOptions {
        replace: true,
        on_conflict: ConflictPolicy::Overwrite,
        ..request.clone()
    };
    refuse_incompatible_options(&request).is_ok()
        && require_whole_archive(&request, archive).is_ok()
}

pub(super) fn require_whole_archive(request: &RestoreOptions, archive: &Archive) -> Result<()> {
    let Some(flag) = replace_or_switch_flag(request) else {
        return Ok(());
    };
    let header = archive.header();
    let options = &header.options;
    let mut hint = format!(
        "choose another archive from `{}`, or restore this one beside the collection with --name \
         alone",
        printed::backups_ls()
    );
    let gaps = match &request.tenant_sources {
        Some(sources) => Vec::from_iter(sources.gaps.iter().map(|it| it.to_sentence())),
        None => {
            let left_out = left_out_tenant_names(archive);
            Vec::from_iter((!left_out.is_empty()).then(|| some_of(&left_out)))
        }
    };

    let why = if request.replace && !archive.is_ours() {
        hint = "pass --merge in the place of --replace, or restore it beside the collection with --name alone".to_owned();
        "was written by another program, so nothing shows that it is complete"
    } else if header.contents != Contents::Full {
        "has only the schema"
    } else if !options.vectors && (request.replace || !request.revectorize) {
        "has no vectors"
    } else if options.filter.is_some() || !options.ids.is_empty() {
        "has only selected objects"
    } else if !options.properties.is_empty() {
        "has only selected properties"
    } else if archive.doubt().is_some() || archive.is_ours() && !archive.is_complete() {
        "is incomplete"
    } else if !options.tenants.is_empty() && request.tenants.is_empty() {
        hint = "to replace only these tenants, pass --replace with --tenant '*'".to_owned();
        "has only selected tenants"
    } else if !request.replace && !request.is_holder_search_pending(archive) && !gaps.is_empty() {
        if !request.is_restore_point {
            hint =
                "to take them from older archives, name the collection with --latest and --from, \
                    and this archive with --use-archive"
                    .to_owned();
        }
        &format!("lacks inactive tenants ({})", gaps.join("; "))
    } else if has_recorded_difference(archive, &**archive.place().0)? {
        "differed from its collection when it was made"
    } else {
        return Ok(());
    };

    let message = format!(
        "{flag} needs a whole archive, and `{}` {why}",
        request.archive.display()
    );
    Err(Error::new(Kind::Incompatible, message)
        .with_kept("nothing was changed")
        .with_hint(hint))
}
