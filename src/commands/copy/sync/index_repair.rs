//! Records in a standby's record that its indexes are repaired, so that the next sync does not take the new update
//! times for writes of another program.

use std::sync::Arc;

use crate::commands::copy::changes::End;
use crate::commands::copy::sync::record::StandbyRecord;
use crate::error::Result;
use crate::format::Shape;
use crate::listing::versions::Version;
use crate::live::handle::CollectionHandle;
use crate::model::{Definition, Key};
use crate::receiver::ContentHasher;
use crate::session::Session;
use crate::weaviate::Client;

/// The number of objects that are read at once.
const AT_ONCE: usize = 32;

/// The open record of a standby whose indexes `col check --repair` is repairing. No sync of that standby can run while
/// the record is open.
pub(in crate::commands) struct RepairedStandby<'a> {
    session: &'a Session,
    client: Arc<Client>,
    definition: Definition,
    record: StandbyRecord,
}

impl<'a> RepairedStandby<'a> {
    /// Opens the record of a standby for a repair of its indexes; `None` if this state directory does not know the
    /// collection as a standby.
    pub fn open_if_recorded_standby(
        session: &'a Session,
        client: &Arc<Client>,
        definition: &Definition,
    ) -> Result<Option<Self>> {
        let record = StandbyRecord::open_by_name_and_address(
            session,
            &definition.name()?,
            client.address(),
        )?;
        Ok(record.map(|record| RepairedStandby {
            session,
            client: client.clone(),
            definition: definition.clone(),
            record,
        }))
    }

    /// Durably records that the objects with these sorted keys are about to be written again with the contents that
    /// they have. An object that another program has changed is left out, so that the next sync still notices it.
    pub async fn record_rewrite_intents(&self, keys: &[Key]) -> Result<()> {
        let about = &self.record.about;
        let name = self.definition.name()?;
        let shape = Shape::of(&self.definition)?;
        let hasher =
            ContentHasher::ignoring_properties(shape.clone(), self.definition.reference_names()?);
        let live = CollectionHandle::new(self.session, &self.client, &name, &self.definition);
        let end = End::new(live, &[], about.syncs_vectors(), shape);
        let mut intents = Vec::new();
        for keys in keys.chunks(AT_ONCE) {
            self.session.stop.check()?;
            let page = end.read_objects(keys).await?;
            let found = hasher.hash_objects(&*page.objects)?;
            for (key, expected) in keys
                .iter()
                .zip(self.record.recorded_versions_and_intents(keys)?)
            {
                if let Some(content) = found.get(key)
                    && expected.version == Some(Version::Updated(content.times.updated))
                {
                    intents.push((
                        key.clone(),
                        Version::Updated(content.checksum_without_references()),
                    ));
                }
            }
        }
        if intents.is_empty() {
            return Ok(());
        }
        self.record.record_intents(intents)
    }
}
