//! Divides the archives of a drill into groups of collections that refer to each other.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use crate::archive::Archive;
use crate::commands::request::{DrillOptions, DrillSettings};
use crate::error::{Kind, Result};
use crate::inventory::{ChosenArchives, OlderCopy};
use crate::model::{CollectionName, ReferenceGraph};
use crate::printed::{self, PrintedCommand, Verb};
use crate::session::Session;

/// The options of one drill for each group of collections that refer to each other, among the `chosen` archives.
/// `find` returns the archive of a further collection that they refer to. Blocks while it opens the archives.
pub(crate) fn group_archives_by_references(
    session: &Session,
    destination: &Path,
    chosen: ChosenArchives,
    settings: &DrillSettings,
    find: impl Fn(&CollectionName) -> Result<ChosenArchives>,
) -> Result<Vec<DrillOptions>> {
    let policy = session.context().policy;
    let mut paths = chosen.paths;
    let mut older_copies = chosen.stand_ins.older_copies;
    let mut archives = BTreeMap::new();
    let mut links = Vec::new();
    let mut known = BTreeSet::new();
    while !paths.is_empty() {
        for path in std::mem::take(&mut paths) {
            let archive = Archive::open_by(&path, &policy)?;
            let name = &archive.header().collection;
            if !settings.skip_references {
                let references = archive.last_definition().references()?;
                let targets = references.iter().flat_map(|it| it.targets());
                links.extend(targets.map(|target| (name.clone(), target.clone())));
            }
            known.insert(name.clone());
            archives.insert(name.clone(), path);
        }
        for (name, target) in links.iter().filter(|(_, it)| known.insert(it.clone())) {
            match find(target) {
                // Without an archive of `target`, the drill of this group is refused later; the other drills continue.
                Err(error) if error.kind() == Kind::NotFound => continue,
                found => {
                    let found = found?;
                    paths.extend(found.paths);
                    let older = found.stand_ins.older_copies.into_iter();
                    older_copies.extend(older.filter(|(_, it)| !it.is_deleted_since));
                }
            }
            let note = format!("`{target}` is drilled, too, because `{name}` refers to it");
            session.emit_note(&note);
        }
    }
    let links = links.iter().filter(|(_, to)| archives.contains_key(to));
    let graph = ReferenceGraph::from_iter(links.map(|(from, to)| (from, to)));
    let options = |group: Vec<&CollectionName>| {
        let superseded = group.iter().filter_map(|name| {
            let path = &archives[*name];
            let why = describe_older_copy(older_copies.get(path)?, path);
            Some((name.to_string(), why))
        });
        Some(DrillOptions {
            collection: (*group.first()?).clone(),
            destination: destination.to_owned(),
            archives: group.iter().map(|it| archives[*it].clone()).collect(),
            settings: settings.clone(),
            superseded: superseded.collect(),
        })
    };
    let groups = graph.groups(archives.keys());
    Ok(groups.into_iter().filter_map(options).collect())
}

/// Says what has become of the lost archive. If that is only incomplete, the text also offers the older one at `path`.
fn describe_older_copy(older: &OlderCopy, path: &Path) -> String {
    if older.newer.is_none() {
        return older.to_string();
    }
    let drill = PrintedCommand::of(Verb::Drill, printed::absolute(path));
    format!("{older}; back the collection up again, or drill the older archive with `{drill}`")
}
