//! Tells whether a target has cross-references, and warns of existing objects that a merge has kept without theirs.
//!
//! A job writes objects first and references later. So an object without its references was either written by a job
//! that was not finished, or by an application on purpose. Nothing tells the two apart, so a merge that keeps such an
//! object is incomplete. This module saves the ids of these objects in the job's folder, and names the commands that
//! add their references.
//!
//! An object is *unlinked* if it equals that of the source, except that it lacks references.

use crate::count::counted;
use crate::error::Result;
use crate::listing::versions::Versions;
use crate::model::{CollectionName, Tenant};
use crate::printed::PrintedCommand;
use crate::receiver::Target;
use crate::receiver::target_setup::creation::PreparedCollection;

impl Target<'_> {
    /// True if the target's schema has a property with cross-references. A schema that cannot be read gives false, but
    /// the job has refused such a schema earlier.
    pub fn has_references(&self) -> bool {
        self.definition.references().is_ok_and(|it| !it.is_empty())
    }

    /// True if a reference property of the target points to the collection `name`.
    pub fn refers_to(&self, name: &CollectionName) -> bool {
        let mut properties = self.definition.references().into_iter().flatten();
        properties.any(|property| property.targets().contains(name))
    }

    /// Opens the job's file with the keys of the existing objects that a merge has kept although they lack references.
    /// `None` if the job keeps no existing objects, or the target has no references.
    pub(in crate::receiver) fn open_unlinked_objects_file(&self) -> Result<Option<Versions>> {
        let may_keep = self.may_keep_objects()? && self.has_references();
        may_keep
            .then(|| self.open_object_keys_file("unlinked"))
            .transpose()
    }

    /// Warns of the existing objects that a merge has kept although they lack references. The warning has their number,
    /// and the commands that add the references.
    ///
    /// The ids are saved in the job's folder, in one list for each tenant, because the same id may mean another object
    /// in another tenant. `command` builds the merge command for a tenant.
    pub(in crate::receiver) async fn warn_of_missing_references(
        &self,
        made: &PreparedCollection,
        command: &(dyn Fn(&Tenant) -> PrintedCommand + Sync),
    ) -> Result<()> {
        let Some(file) = self.open_unlinked_objects_file()? else {
            return Ok(());
        };
        let (count, commands) = self.save_id_lists("unlinked", &file, made, command).await?;
        if count > 0 {
            let name = &self.name;
            let objects = counted(count, "object");
            let warning = format!(
                "kept in `{name}`: {objects} without some references. An interrupted job may have \
                 left them so, or an application may have rewritten them; unless that was \
                 intended, add the references with {commands}"
            );
            self.session.warn(&warning);
        }
        Ok(())
    }
}
