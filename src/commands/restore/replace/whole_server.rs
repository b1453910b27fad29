//! `--replace` with `--all`: holds back the collections that need a decision, and names what the server has beyond the backup.

use std::collections::BTreeSet;

use crate::commands::request::LeftOut;
use crate::commands::restore::opening::OpenedArchives;
use crate::commands::restore::replacement_checks::extend_hint_for_refused_options;
use crate::commands::restore::{ArchivePlan, RestoreOperation};
use crate::error::{AdvisedOption, Error, Kind, Remedy, Result};
use crate::model::{Reached, ReferenceGraph, is_meant};
use crate::printed::{PrintedCommand, Verb};
use crate::receiver::{version_supports_aliases, visible_aliases};
use crate::session::Session;
use crate::session::server::Server;

impl OpenedArchives {
    /// Leaves out the collections that cannot be replaced. `excluded` are the patterns of `--exclude`. Changes nothing.
    pub async fn leave_out_unreplaceable(
        &mut self,
        session: &Session,
        server: &Server,
        excluded: &[String],
    ) -> Result<()> {
        let group = RestoreOperation::open_archives(session, server, self.requests.clone())?
            .plan_targets()
            .await?;
        warn_of_items_beyond_backup(session, &group, excluded).await?;

        let mut errors = Vec::new();
        let mut collections = Vec::new();
        for (place, planned) in group.iter().enumerate() {
            let target = &planned.target;
            let mut checked = planned.refuse_moved_aliases(session, true).await;
            let mut referred = target.fitted.definition.referred_collections()?;
            if let Some(found) = target.schema_to_merge_into() {
                referred.extend(found.referred_collections()?);
                if !target.rules.force_schema {
                    let hint = differing_schema_hint(planned);
                    checked =
                        checked.and(target.check_schema_allows_merge(session, found).map_err(
                            |error| match error.remedy() {
                                Some(Remedy::UseOptions(all))
                                    if all.contains(&AdvisedOption::SchemaPatch) =>
                                {
                                    extend_hint_for_refused_options(&planned.request, error)
                                }
                                _ => error.with_hint(hint),
                            },
                        ));
                }
            }

            collections.push((&target.name, referred));
            match checked {
                Err(error) if matches!(error.kind(), Kind::Usage | Kind::Incompatible) => {
                    errors.push((place, error));
                }
                checked => checked?,
            }
        }

        // A replace deletes objects, so it can break references in both directions.
        let held = Vec::from_iter(errors.iter().map(|(place, _)| *place));
        for Reached {
            collection: place,
            cause,
        } in ReferenceGraph::among(&collections).linked(&held)
        {
            let kind = errors
                .iter()
                .find(|(failed, _)| *failed == cause)
                .map_or(Kind::Failed, |(_, error)| error.kind());
            let name = &group[place].target.name;
            let cause = &group[cause].target.name;
            let error = Error::new(
                kind,
                format!("`{name}` is not replaced, because references link it to `{cause}`"),
            );
            errors.push((
                place,
                error.with_hint(format!("it follows once you have decided about `{cause}`")),
            ));
        }

        let places = BTreeSet::from_iter(errors.iter().map(|(place, _)| *place));
        // The last error becomes that of the command, so the order is reversed to end with a cause and not with a
        // consequence.
        for (place, error) in errors.into_iter().rev() {
            let name = group[place].target.name.as_str();
            self.left_out.push(LeftOut::from_error(
                name,
                &error.with_kept(format!("`{name}` was not changed")),
            ));
        }
        self.remove_requests_at(&places);
        Ok(())
    }
}

async fn warn_of_items_beyond_backup(
    session: &Session,
    group: &[ArchivePlan],
    excluded: &[String],
) -> Result<()> {
    let Some(first) = group.first().map(|it| &it.target) else {
        return Ok(());
    };
    let policy = session.context().policy;
    let mut collections = Vec::new();
    let mut aliases = Vec::new();
    let is_excluded = |name: &str| excluded.iter().any(|it| is_meant(it, name));
    let archive_of = |name: &str| {
        group.iter().find(|planned| {
            planned.target.name.as_str() == name
                || planned.archive.header().collection.as_str() == name
        })
    };

    for definition in policy
        .run("list collections", || first.client.collections())
        .await?
    {
        collections.push(definition.name()?.to_string());
    }
    collections.retain(|it| !is_excluded(it) && archive_of(it).is_none());

    if version_supports_aliases(&first.version) {
        for (alias, name) in visible_aliases(&policy, &first.client).await? {
            let has_it = |it: &ArchivePlan| it.archive.aliases().contains(&alias);
            match group.iter().find(|it| has_it(it)) {
                _ if archive_of(&name).is_some_and(has_it) => {}
                Some(it) => session.warn(&format!(
                    "alias `{alias}` leads to `{name}`, but to `{}` in the backup",
                    it.archive.header().collection
                )),
                None if is_excluded(&name) => {}
                None => aliases.push(format!("{alias} (of {name})")),
            }
        }
    }

    for (what, names) in [("collections", collections), ("aliases", aliases)] {
        if !names.is_empty() {
            session.warn(&format!(
                "these {what} are not in the backup, and stay on the server: {}",
                names.join(", ")
            ));
        }
    }
    Ok(())
}

/// The hint for a collection whose schema differs from the archived one. A restore of some tenants is not told to delete
/// the collection, because it would not bring the other tenants back.
fn differing_schema_hint(planned: &ArchivePlan) -> String {
    let force = "pass --force-schema to add missing properties and keep the other settings";
    if !planned.request.tenants.is_empty() {
        return force.to_owned();
    }
    format!(
        "{force}; or, to get the archived schema, delete the collection with `{}` and run this \
         command again",
        PrintedCommand::of(Verb::Remove, &planned.target.name)
    )
}
