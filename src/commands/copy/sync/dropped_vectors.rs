//! Refuses to sync a standby that still indexes a named vector which its source has dropped.
//!
//! The source removes such a vector from all its objects. A sync would do the same, and the standby may have the last
//! copy.

use super::record::START_OVER;
use super::standby::Standby;
use crate::archive::vector_hashes::indexed_vectors;
use crate::error::{Error, Kind, Result};
use crate::printed::quoted;
use crate::weaviate::dropped_vectors;

impl Standby<'_> {
    /// Fails if the source has dropped a vector that the standby indexes. The error concerns this standby alone.
    pub fn refuse_dropped_vectors(&self) -> Result<()> {
        let Some([in_source, in_standby]) = self.find_dropped_vector()? else {
            return Ok(());
        };
        let source = &self.request.collection;
        let name = &self.request.name;
        let message = format!(
            "`{source}` has dropped the vector `{in_source}`, and standby `{name}` still has it"
        );
        let mut hint = START_OVER.to_owned();
        // No request drops an unnamed vector.
        if !in_standby.is_empty() {
            let address = self.target.address();
            let url = quoted(&format!(
                "{address}/v1/schema/{name}/vectors/{in_standby}/index"
            ));
            hint = format!(
                "if that is intended, drop it there too: `curl -X DELETE {url}`, with \
                 -H \"Authorization: Bearer KEY\" if the server needs a key; {hint}"
            );
        }
        Err(Error::new(Kind::Incompatible, message)
            .with_kept("nothing was changed")
            .with_hint(hint)
            .of_refused_standby(name.as_str()))
    }

    /// The names that such a vector has in the source and in the standby. A patch may have renamed it.
    fn find_dropped_vector(&self) -> Result<Option<[String; 2]>> {
        let request = self.request;
        // The server removes a vector from the schema once the drop has ended, so only the record still has it.
        let before = &self.record.about.source_definition;
        let present = indexed_vectors(&self.now.source)?;
        let mut gone = [before.vectors()?.named, dropped_vectors(&self.now.source)?].concat();
        gone.retain(|it| !present.contains(it));
        if gone.is_empty() || request.skip_vectors {
            return Ok(None);
        }

        let standby = &self.now.target;
        let conversion =
            (request.reshape).derive_object_conversion(before, standby, request.coerce_dates)?;
        let conversion = conversion.unwrap_or_default();
        let indexed = indexed_vectors(standby)?;
        Ok(gone.into_iter().find_map(|name| {
            let renamed = conversion.vectors.get(&name).cloned();
            let there = renamed.unwrap_or(Some(name.clone()))?;
            (there.is_empty() || indexed.contains(&there)).then_some([name, there])
        }))
    }
}
