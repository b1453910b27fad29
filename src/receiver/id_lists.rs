//! Saves the ids of objects that need a repair in the job's folder, and builds the commands that write only these
//! objects again.

use crate::error::Result;
use crate::listing::key_merge::KeyStream;
use crate::listing::versions::Versions;
use crate::model::{Key, Tenant};
use crate::printed::{Flag, PrintedCommand};
use crate::receiver::Target;
use crate::receiver::target_setup::creation::PreparedCollection;

/// The maximum number of commands, one for each tenant, that a message shows.
const MAX_COMMANDS_IN_MESSAGE: usize = 3;

impl Target<'_> {
    /// Saves the ids of the objects in `file` as lists whose names begin with `topic`. Returns their number, and the
    /// words for the commands that overwrite them.
    ///
    /// Each tenant has its own list, because the same id may mean another object in another tenant. `command` builds
    /// the merge command for a tenant.
    pub(in crate::receiver) async fn save_id_lists(
        &self,
        topic: &str,
        file: &Versions,
        made: &PreparedCollection,
        command: &(dyn Fn(&Tenant) -> PrintedCommand + Sync),
    ) -> Result<(u64, String)> {
        let others = self
            .rules
            .preserved_target_only_properties(&self.definition, &made.definition)?;
        let differs = self.rules.force_schema || !others.is_empty();

        let mut keys = file.reader_for_range(None, None);
        let mut ids = String::new();
        let mut count = 0;
        let mut commands = Vec::new();
        let mut next = keys.next().await?;
        while let Some((Key { tenant, id }, _)) = next {
            ids += &format!("{id}\n");
            count += 1;
            next = keys.next().await?;
            if next.as_ref().is_none_or(|(key, _)| key.tenant != tenant) {
                let name = format!(
                    "{topic}-{}-{}.ids",
                    self.member,
                    tenant.name().unwrap_or("all")
                );
                self.folder
                    .save_file(&name, std::mem::take(&mut ids).as_bytes())?;
                let list = format!("@{}", self.folder.path().join(name).display());
                let merge = command(&tenant)
                    .with([Flag::on_conflict("overwrite")])
                    .with(differs.then_some(Flag::ForceSchema))
                    .with([Flag::Ids(list)]);
                commands.push(format!("`{merge}`"));
            }
        }

        if commands.len() > MAX_COMMANDS_IN_MESSAGE {
            commands.truncate(MAX_COMMANDS_IN_MESSAGE);
            commands.push("the same with the list of each other tenant".to_owned());
        }
        Ok((count, commands.join(" and ")))
    }
}
