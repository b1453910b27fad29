//! The vectors that a copy leaves to its target, and what it will do that the user may not expect.

use std::collections::BTreeSet;

use jiff::Timestamp;

use crate::commands::copy::collection_plan::CollectionPlan;
use crate::commands::copy::expiry::alive;
use crate::commands::receiver::{Expiry, NewModel, undefined_vectors};
use crate::commands::session::Session;
use crate::error::Result;

impl CollectionPlan {
    /// Leaves out the vectors of an old model if the server may compute new ones, and those that only the target has. A
    /// job that continues leaves out the `recorded` ones, so that a collection never gets vectors of two models.
    pub fn choose_vectors(&mut self, recorded: Option<BTreeSet<String>>) -> Result<()> {
        if self.request.skip_vectors {
            return Ok(());
        }
        let (source, rules) = (&self.ends.found.definition, self.request.rules());
        let there = rules.merged_into(&self.there);
        let target = there.unwrap_or(&self.fitted.definition);
        self.cautions.extend(rules.lost_centroids(target)?);
        let models = NewModel::all(source, &self.fitted.definition, there)?;
        let mut left_out = BTreeSet::new();
        for vector in there.map_or(Ok(Vec::new()), |it| undefined_vectors(source, it))? {
            self.cautions
                .extend(rules.lost_vector(&vector, "any object"));
            left_out.insert(vector);
        }
        // All syncs of a standby must agree, and its record holds only --skip-vectors.
        let (flags, computes) = match self.request.sync {
            Some(_) => ("--skip-vectors --revectorize", false),
            None => ("--revectorize", self.request.revectorize),
        };
        if computes {
            left_out.extend(NewModel::outdated(&models));
            self.cautions
                .extend(NewModel::not_chosen(source, &self.fitted.definition)?);
        }
        self.selection.left_out = recorded.unwrap_or(left_out);
        for model in models {
            if self.selection.left_out.contains(&model.vector) {
                self.request.revectorize = true;
            } else {
                self.cautions.push(model.kept(flags));
            }
        }
        Ok(())
    }

    /// Counts the objects of active tenants that are alive in the source and have expired by the rule of the target.
    pub async fn find_expired(&mut self, session: &Session) -> Result<()> {
        let (source, rules) = (&self.ends.found.definition, self.request.rules());
        let there = rules.merged_into(&self.there);
        let target = there.unwrap_or(&self.fitted.definition);
        let is_same = source.value()?["objectTtlConfig"] == target.value()?["objectTtlConfig"];
        if is_same || self.is_standby {
            return Ok(());
        }
        let own_time = Timestamp::now().as_millisecond();
        let now = self.seen.server_time.unwrap_or(own_time);
        let copied = alive(self.selection.clone(), source, now)?;
        if let Some(expired) = Expiry::on_arrival(copied, target, now)? {
            let count = self.seen.count_selected(session, &expired);
            self.cautions
                .extend(count.await?.and_then(|it| rules.expired(it)));
        }
        Ok(())
    }
}
