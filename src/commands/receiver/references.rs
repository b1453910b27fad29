//! The references of a target, and the objects that lack theirs.
//!
//! A job writes objects first and references later. So an object without its references was either left by a job that was
//! not finished, or written by an application on purpose. Nothing tells the two apart, so a merge that keeps such an object is
//! incomplete.

use crate::commands::inventory::quoted;
use crate::commands::listing::key_merge::KeyStream;
use crate::commands::listing::versions::Versions;
use crate::commands::receiver::Target;
use crate::commands::receiver::creation::Made;
use crate::count::counted;
use crate::error::Result;
use crate::model::{CollectionName, Key, Tenant};

/// The number of tenants for which a warning has a command.
const COMMANDS: usize = 3;

impl Target<'_> {
    /// An unreadable definition was refused earlier.
    pub fn has_references(&self) -> bool {
        self.definition.references().is_ok_and(|it| !it.is_empty())
    }

    pub fn refers_to(&self, name: &CollectionName) -> bool {
        let mut properties = self.definition.references().into_iter().flatten();
        properties.any(|property| property.targets().contains(name))
    }

    /// The objects that the merge has kept although they lack references; `None` if it keeps none.
    pub(super) fn unlinked_keys(&self) -> Result<Option<Versions>> {
        let may_keep = self.rules.keeps_existing() && self.has_references();
        may_keep.then(|| self.keys("unlinked")).transpose()
    }

    /// Counts these objects in a warning, with the commands that add their references. The same id may mean another object in
    /// another tenant, so each tenant gets its own list.
    pub(super) async fn warn_of_unlinked(
        &self,
        made: &Made,
        command: &(dyn Fn(&Tenant) -> String + Sync),
    ) -> Result<()> {
        let Some(file) = self.unlinked_keys()? else {
            return Ok(());
        };
        let others = self
            .rules
            .other_properties(&self.definition, &made.definition)?;
        let differs = self.rules.force_schema || !others.is_empty();
        let force = if differs { " --force-schema" } else { "" };
        let (mut keys, mut ids, mut count, mut commands) =
            (file.between(None, None), String::new(), 0, Vec::new());
        let mut next = keys.next().await?;
        while let Some((Key { tenant, id }, _)) = next {
            (ids, count, next) = (ids + &format!("{id}\n"), count + 1, keys.next().await?);
            if next.as_ref().is_none_or(|it| it.0.tenant != tenant) {
                let name = format!(
                    "unlinked-{}-{}.ids",
                    self.member,
                    tenant.name().unwrap_or("all")
                );
                self.folder
                    .save(&name, std::mem::take(&mut ids).as_bytes())?;
                let list = quoted(&format!("@{}", self.folder.path().join(name).display()));
                commands.push(format!(
                    "`{} --on-conflict overwrite{force} --ids {list}`",
                    command(&tenant)
                ));
            }
        }
        if commands.len() > COMMANDS {
            commands.truncate(COMMANDS);
            commands.push("the same with the list of each other tenant".to_owned());
        }
        if count > 0 {
            let (name, objects, commands) =
                (&self.name, counted(count, "object"), commands.join(" and "));
            self.session.warn(&format!("kept in `{name}`: {objects} without some references. An interrupted job may have left them so, or an application may have rewritten them; unless that was intended, add the references with {commands}"));
        }
        Ok(())
    }
}
