//! The ends of the second pass of a restore.

use crate::commands::listing::reconcile;
use crate::commands::receiver::{FirstPass, Overwriting, SecondPassOf, second_pass_ends};
use crate::commands::restore::facts::MemberFacts;
use crate::commands::restore::member::Member;
use crate::commands::restore::references::WrittenObjects;
use crate::engine::Ends;
use crate::error::Result;
use crate::job::Job;

/// The ends for those collections of the `group` that are `open`.
pub(super) async fn ends(
    group: &[Member<'_>],
    open: Vec<(&Member<'_>, &MemberFacts)>,
    job: &Job,
) -> Result<Ends> {
    let (mut expected, mut all) = (0, Vec::new());
    for (member, facts) in open {
        if !member.has_references()? {
            continue;
        }
        let (mut source, mut existing) = (member.reference_source(job, facts)?, None);
        if member.overwrites_later()? {
            member.target.confirm_grpc().await?;
            source = source.showing_all();
            existing = Some(overwriting(member, facts, job)?);
        }
        expected += facts.taken()?.expected;
        all.push(SecondPassOf {
            target: &member.target,
            source,
            references: member.second_pass_sink(facts)?,
            existing,
        });
    }
    let targets = Vec::from_iter(group.iter().map(|it| &it.target));
    Ok(second_pass_ends(&targets, all)?.expecting(Some(expected)))
}

fn overwriting(member: &Member<'_>, facts: &MemberFacts, job: &Job) -> Result<Overwriting> {
    let written = WrittenObjects::of(job, member.number);
    let rejected = reconcile::read_rejected(&member.target.folder, member.number)?;
    Ok(Overwriting {
        sink: member.overwrite_sink(facts)?,
        first_pass: Box::new(move |lane, page| {
            let all = page
                .keys
                .iter()
                .zip(written.starting_at(lane, lane.objects, page));
            let outcomes = all.map(|(key, is_written)| {
                if is_written {
                    FirstPass::Written
                } else if rejected.contains(key) {
                    FirstPass::Rejected
                } else {
                    FirstPass::Left
                }
            });
            Ok(outcomes.collect())
        }),
    })
}
