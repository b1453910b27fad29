//! `--verify` without a private key: compares the collection with the hashes that were made while the archive was written.

use std::collections::BTreeMap;

use serde_json::json;

use crate::commands::backup::job::Backup;
use crate::commands::compare::diff::{Change, LATE};
use crate::commands::compare::verify::stage::Verification;
use crate::commands::listing::key_merge::{KeyMerge, Pair};
use crate::count::{counted, grouped};
use crate::error::Result;
use crate::format::{Digest, Shape};
use crate::job::{Job, Verdict};
use crate::model::Times;

/// The maximum number of differences that are named.
const NAMED: u64 = 10;

const UNDECRYPTED: &str = "decryption was not tried: every stored byte was checked, and the collection was compared with the hashes that were made while writing";

impl Backup<'_> {
    pub(super) async fn compare_with_index(&self, job: &Job) -> Result<Verification> {
        let (index, since, mut lacking) = (self.index(job)?, self.since()?, 0);
        let shape = Shape::of(&self.definition_at_start()?)?;
        let mut pairs = KeyMerge::new(index, self.live_versions(Some(shape))?);
        let (mut findings, mut explained) = (Vec::new(), BTreeMap::<&str, u64>::new());
        let (mut digests, mut objects, mut differences) = ([Digest::default(); 2], 0_u64, 0);
        while let Some((key, pair)) = pairs.next().await? {
            let (archived, live, change) = match pair {
                Pair::First(old) => (Some(old), None, Change::Missing),
                Pair::Second(now) => (None, Some(now), Change::Extra),
                Pair::Both(old, now) => (Some(old), Some(now), Change::Different),
            };
            let hashes = [
                archived.as_ref().map(|it| it.hash),
                live.and_then(|it| it.hash),
            ];
            for (sum, hash) in digests.iter_mut().zip(hashes) {
                *sum = sum.plus(Digest(hash.unwrap_or_default()));
            }
            objects += u64::from(live.is_some());
            if archived.is_some() && hashes[0] == hashes[1] {
                continue;
            }
            let then = archived.map(|it| Times {
                created: 0,
                updated: it.updated,
            });
            match since.explanation(change, &key, [then, live.map(|it| it.times)]) {
                Some(why) => *explained.entry(why).or_default() += 1,
                None => {
                    differences += 1;
                    lacking += u64::from(change == Change::Extra);
                    let named = format!("archive and collection differ in object {key}");
                    findings.extend((differences <= NAMED).then_some(named));
                }
            }
        }
        if lacking > 0 && lacking == differences && self.are_late(&since, job, None).await? {
            *explained.entry(LATE).or_default() += std::mem::take(&mut differences);
            findings.clear();
        }
        if differences > NAMED {
            findings.push(format!(
                "and {}",
                counted(differences - NAMED, "more difference")
            ));
        }
        let reasons = explained.iter();
        findings.extend(reasons.map(|(why, count)| format!("{why}: {}", grouped(*count))));
        findings.push(UNDECRYPTED.to_owned());
        let report = json!({
            "objects": objects, "digest": digests[1].to_string(), "differences": differences,
            "explained": explained, "is_decrypted": false,
        });
        self.folder.write_verification(&report.to_string())?;
        Ok(Verification {
            verdict: match differences {
                0 => Verdict::Complete,
                _ => Verdict::Different,
            },
            findings,
            digests: Some(digests.map(|digest| digest.to_string())),
        })
    }
}
