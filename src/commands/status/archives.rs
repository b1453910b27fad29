//! What `status` says about the archives: missing and old ones, losses, drills, and what can be restored.

use std::collections::{BTreeMap, BTreeSet};

use super::finding::{Finding, few, roughly, since};
use super::server::ServerState;
use super::{RemedyWords, StatusRequest};
use crate::catalog::{DrillMark, Entry};
use crate::commands::inventory::{CheckedCollection, Overview, quoted};
use crate::count::{counted, grouped};
use crate::error::Result;
use crate::model::CollectionName;

type Checked<'a> = BTreeMap<&'a str, &'a CheckedCollection>;

/// Without a `server`, the archives say which collections there are.
pub(super) fn judge(
    request: &StatusRequest,
    overview: &Overview,
    server: Option<&ServerState>,
) -> Vec<Finding> {
    let checked: Checked<'_> = overview
        .collections
        .iter()
        .map(|it| (it.freshness.collection.as_str(), it))
        .collect();
    let named = Vec::from_iter(
        request
            .selector
            .names
            .iter()
            .flat_map(|it| CollectionName::parse(it)),
    );
    let mut expected: BTreeSet<&str> = named.iter().map(CollectionName::as_str).collect();
    match server {
        Some(server) => {
            let is_behind_alias = |name: &&String| server.aliases.values().any(|it| it == *name);
            let own = server.collections.iter().filter(|it| !is_behind_alias(it));
            expected.extend(own.chain(server.aliases.keys()).map(String::as_str));
        }
        None => expected.extend(checked.keys().copied()),
    }
    expected.retain(|name| request.selector.selects(name));
    let mut all = backups(request, overview, &checked, &expected);
    all.extend(server.and_then(|server| deleted(&request.words, &checked, &expected, server)));
    all.extend(
        server
            .into_iter()
            .flat_map(|it| losses_since_backup(&request.words, &checked, it)),
    );
    for (loss, accept) in &overview.losses {
        all.push(shrunk(
            &request.words,
            &loss.earlier,
            loss.to_string(),
            accept,
        ));
    }
    all.extend(restorable(request, overview));
    expected.retain(|name| {
        checked
            .get(name)
            .is_some_and(|it| it.freshness.last.is_some())
    });
    all.extend(drills(request, &overview.drills, &expected));
    all
}

/// `accept` is the command for a loss that is intended.
fn shrunk(words: &RemedyWords, before: &Entry, message: String, accept: &str) -> Finding {
    let RemedyWords {
        profile,
        server,
        from,
        ..
    } = words;
    let file = quoted(&before.file);
    let remedy = format!(
        "`elysiactl col restore {file} --merge --on-conflict newer{profile}{server}{from}`; then, or if the loss is intended, `{accept}`"
    );
    Finding::problem("shrunk", message, remedy).about(&[&before.collection])
}

/// The collections that have at most half of the objects of their last archive.
fn losses_since_backup(
    words: &RemedyWords,
    checked: &Checked<'_>,
    server: &ServerState,
) -> Vec<Finding> {
    let judge = |(name, count): (&String, &Result<Option<u64>>)| {
        let last = &checked.get(name.as_str())?.freshness.last.as_ref()?.entry;
        let now = match count {
            Ok(count) => {
                count.filter(|it| last.object_count > 0 && *it <= last.object_count / 2)?
            }
            Err(error) => {
                return Some(
                    Finding::note("shrunk", format!("`{name}` was not counted: {error}"))
                        .about(&[name]),
                );
            }
        };
        let message = format!(
            "`{name}` has {}, and its last archive {}",
            counted(now, "object"),
            grouped(last.object_count)
        );
        Some(shrunk(words, last, message, &backup_command(words)))
    };
    server.counts.iter().filter_map(judge).collect()
}

fn backup_command(words: &RemedyWords) -> String {
    let RemedyWords {
        profile,
        server,
        label,
        backup,
        ..
    } = words;
    format!("elysiactl col backup{backup}{profile}{server}{label}")
}

fn backups(
    request: &StatusRequest,
    overview: &Overview,
    checked: &Checked<'_>,
    expected: &BTreeSet<&str>,
) -> Vec<Finding> {
    let command = backup_command(&request.words);
    let age = roughly(request.max_age);
    let too_old = format!("no complete archive from the last {age}");
    let fault = |name: &str| match checked.get(name).filter(|it| it.freshness.last.is_some()) {
        None => Some("no complete archive"),
        Some(it) if it.missed_by.is_some() => Some("no usable archive from the last run"),
        Some(it) if !it.freshness.is_fresh => Some(too_old.as_str()),
        Some(_) => (!overview.verified.contains(name)).then_some("not verified"),
    };
    let mut by_fault: BTreeMap<Option<&str>, Vec<&str>> = BTreeMap::new();
    for name in expected {
        by_fault.entry(fault(name)).or_default().push(name);
    }
    let mut all = Vec::new();
    for (fault, names) in by_fault {
        let count = counted(names.len() as u64, "collection");
        let finding = match fault {
            Some(fault) => Finding::problem(
                "backups",
                format!("{fault}: {}", few(&names)),
                format!("`{command}`"),
            ),
            None => Finding::fact(
                "backups",
                format!("{count} with a verified archive from the last {age}"),
            ),
        };
        all.push(finding.about(&names));
    }
    let damage = expected
        .iter()
        .find_map(|name| checked.get(name)?.damage.as_ref());
    all.extend(
        damage.map(|it| Finding::problem("backups", it, format!("`{command} --with-access`"))),
    );
    all
}

/// Applications delete collections. That is a problem only if one is named, or if none is left.
fn deleted(
    words: &RemedyWords,
    checked: &Checked<'_>,
    expected: &BTreeSet<&str>,
    state: &ServerState,
) -> Option<Finding> {
    let archived = checked.iter().filter(|(_, it)| it.freshness.last.is_some());
    let mut names = Vec::from_iter(archived.map(|(name, _)| *name));
    names.retain(|it| !state.collections.contains(*it) && !state.aliases.contains_key(*it));
    if names.is_empty() {
        return None;
    }
    let message = format!("archived, but not on the server: {}", few(&names));
    let missed = names.iter().filter(|it| expected.contains(*it));
    let missed = Vec::from_iter(missed.map(|it| format!(" {it}"))).concat();
    if missed.is_empty() && !expected.is_empty() {
        return Some(Finding::note("backups", message).about(&names));
    }
    let RemedyWords {
        profile,
        server,
        from,
        label,
        ..
    } = words;
    let remedy = format!(
        "`elysiactl col restore{missed} --latest --verify --resume{profile}{server}{from}{label}`"
    );
    Some(Finding::problem("shrunk", message, remedy).about(&names))
}

fn restorable(request: &StatusRequest, overview: &Overview) -> Vec<Finding> {
    let last = overview
        .collections
        .iter()
        .filter_map(|it| it.freshness.last.as_ref());
    let last: Vec<&Entry> = last.map(|it| &it.entry).collect();
    let names = Vec::from_iter(last.iter().map(|it| it.collection.as_str()));
    let others = Vec::from_iter(overview.other_clusters.iter().map(String::as_str));
    let place = request.from.display();
    let message = match last.iter().map(|it| it.timestamp).min() {
        Some(oldest) => {
            let objects = last
                .iter()
                .map(|it| it.object_count)
                .fold(0, u64::saturating_add);
            let (objects, age) = (counted(objects, "object"), roughly(since(oldest)));
            format!(
                "`{place}` can restore {}: {objects}, at most {age} old",
                few(&names)
            )
        }
        None if others.is_empty() => format!("`{place}` has no complete archive"),
        None => format!(
            "`{place}` has archives of other clusters, which --cluster-label selects: {}",
            few(&others)
        ),
    };
    let mut all = vec![Finding {
        is_note: names.is_empty(),
        ..Finding::fact("destination", message).about(&names)
    }];
    if !overview.unreadable.is_empty() {
        let files = few(&Vec::from_iter(
            overview.unreadable.iter().map(String::as_str),
        ));
        all.push(Finding::note(
            "destination",
            format!("not counted, because they cannot be opened: {files}"),
        ));
    }
    all
}

fn drills(request: &StatusRequest, marks: &[DrillMark], expected: &BTreeSet<&str>) -> Vec<Finding> {
    let mut last: BTreeMap<&str, &DrillMark> = BTreeMap::new();
    last.extend(marks.iter().map(|it| (it.collection.as_str(), it)));
    let (mut failed, mut due, mut passed) = (Vec::new(), Vec::new(), Vec::new());
    for &name in expected {
        match (last.get(name), request.max_drill_age) {
            (Some(mark), _) if !mark.is_passed() => failed.push(name),
            (mark, Some(most)) if mark.is_none_or(|it| since(it.time) > most) => due.push(name),
            (mark, _) => passed.extend(mark.map(|it| it.time)),
        }
    }
    let RemedyWords {
        profile,
        from,
        label,
        ..
    } = &request.words;
    let remedy = format!(
        "`elysiactl backups drill --resume{profile}{from}{label}` with the --url of a spare server"
    );
    let too_old = format!(
        "no drill in the last {}",
        roughly(request.max_drill_age.unwrap_or_default())
    );
    let mut all = Vec::new();
    for (fault, names) in [
        ("the last drill has not passed", failed),
        (too_old.as_str(), due),
    ] {
        if !names.is_empty() {
            all.push(
                Finding::problem("drill", format!("{fault}: {}", few(&names)), &remedy)
                    .about(&names),
            );
        }
    }
    if let Some(oldest) = passed.iter().min() {
        let (count, age) = (
            counted(passed.len() as u64, "collection"),
            roughly(since(*oldest)),
        );
        all.push(Finding::fact(
            "drill",
            format!("{count} passed, at most {age} ago"),
        ));
    } else if all.is_empty() {
        all.push(Finding::note("drill", "none yet"));
    }
    all
}
