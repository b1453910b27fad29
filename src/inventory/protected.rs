//! Archives that retention keeps for the sake of others: bases, and the last ones that a key is known to open.

use std::collections::{BTreeMap, BTreeSet};

use crate::archive::encryption::Recipients;
use crate::catalog::{is_differential_archive_name, swap_full_and_diff};
use crate::error::Error;
use crate::inventory::archived::Archived;
use crate::inventory::listing::Outlines;

/// Indexes into a list of archives, each with the reason to keep that archive.
pub(super) type Reasons = Vec<(usize, String)>;

/// Returns the archives of `group` that are kept because an encryption recipient may be mistyped, or its key lost.
/// Those are the last archive that somebody has decrypted or that is not encrypted, and the last archive for each
/// earlier set of recipients. `group` has the oldest archive first.
pub(super) fn kept_against_key_loss(
    archives: &[Archived],
    group: &[usize],
    outlines: &Outlines,
) -> Reasons {
    let mut good = group.to_vec();
    good.retain(|at| archives[*at].status().is_good());
    let outline = |at: usize| outlines.get(&archives[at].entry.file);
    let recipients = |at: usize| Some(&outline(at)?.features.encryption.as_ref()?.recipients);
    let is_readable = |at: &&usize| {
        let verification = archives[**at].verification.as_ref();
        recipients(**at).is_none() || verification.is_some_and(|it| it.is_decrypted())
    };
    let why = "no newer archive was ever decrypted; check one with `elysiactl col verify --decrypt-with FILE`";
    let mut kept = Reasons::from_iter(
        good.iter()
            .rfind(is_readable)
            .map(|at| (*at, why.to_owned())),
    );
    let current = good.last().and_then(|at| recipients(*at));
    // A key file is of use only if somebody has the key.
    let mut decrypted = good.iter().filter(is_readable);
    let proven = current.filter(|&keys| decrypted.any(|at| recipients(*at) == Some(keys)));
    let last_of_each = good.iter().filter_map(|at| Some((recipients(*at)?, *at)));
    for (earlier, at) in last_of_each.collect::<BTreeMap<&Recipients, usize>>() {
        let is_rekeyed = proven.zip(outline(at));
        let is_rekeyed =
            is_rekeyed.is_some_and(|(now, it)| it.key_files.contains(&now.key_file_name()));
        if current != Some(earlier) && !is_rekeyed {
            kept.push((at, format!("the last archive for {earlier}")));
        }
    }
    kept
}

/// Returns the base of every differential except the `deleted` ones, each with the last differential that needs it. A
/// differential that cannot be opened is assumed to need the last base before it.
pub(super) fn bases_needed_by_differentials<'a>(
    outlines: &'a Outlines,
    unreadable: &'a [(String, Error)],
    deleted: &BTreeSet<&str>,
) -> BTreeMap<&'a str, &'a str> {
    let kept = outlines
        .iter()
        .filter(|(file, _)| !deleted.contains(file.as_str()));
    let known = kept.filter_map(|(file, it)| Some((&it.features.base.as_ref()?.name, file)));
    let unreadable = unreadable
        .iter()
        .map(|(file, _)| file)
        .filter(|it| is_differential_archive_name(it));
    let guessed = unreadable.filter_map(|file| {
        let mut before = outlines.range(..=swap_full_and_diff(file));
        Some((
            before.rfind(|(_, outline)| outline.features.is_base())?.0,
            file,
        ))
    });
    let all = guessed.chain(known);
    all.map(|(base, file)| (base.as_str(), file.as_str()))
        .collect()
}
