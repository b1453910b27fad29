//! What a restore will do that the user may not expect: erase vectors, keep those of another model, write expired objects.

use crate::commands::receiver::NewModel;
use crate::commands::receiver::{Caution, Expiry};
use crate::commands::restore::ArchivePlan;
use crate::commands::session::Session;
use crate::count::counted;
use crate::error::Result;

impl ArchivePlan {
    /// Reads the archive if the answer depends on its objects. The job needs that summary anyway.
    pub(super) async fn find_cautions(&self, session: &Session) -> Result<Vec<Caution>> {
        let (request, archive, rules) = (&self.request, &self.archive, self.rules());
        let mut all = self.wanted.cautions.clone();
        if !request.moves_objects(archive) || request.retry.is_some() {
            return Ok(all);
        }
        let (precheck, there) = (self.precheck(session), rules.merged_into(&self.there));
        let target = there.unwrap_or(&self.fitted.definition);
        all.extend(rules.lost_centroids(target)?);
        let computed = precheck.computed_again(there)?;
        for model in precheck.new_models(there)? {
            if !computed.contains(&model.vector) {
                all.push(model.kept("--revectorize"));
            }
        }
        if request.revectorize && request.moves_vectors(archive) {
            all.extend(NewModel::not_chosen(
                archive.last_definition(),
                &self.fitted.definition,
            )?);
        }
        if precheck.optional_vectors(there)?.is_empty() && !Expiry::is_by_property(target)? {
            return Ok(all);
        }
        // The job reports an archive that cannot be read, and continues with the others.
        let Ok(contents) = precheck.contents(there).await else {
            return Ok(all);
        };
        for (vector, missing) in precheck.missing_vectors(contents, there)? {
            all.extend(rules.lost_vector(&vector, &counted(missing, "object")));
        }
        all.extend(rules.expired(contents.expired));
        Ok(all)
    }
}
