//! Tells the objects that have expired in the source from those that were deleted there.
//!
//! The time to live is the last one that a sync has accepted, so one that is set by mistake does not empty the standby.

use std::sync::Arc;

use jiff::Timestamp;

use crate::commands::copy::changes::Comparison;
use crate::commands::copy::sync::standby::Standby;
use crate::error::Result;
use crate::listing::versions::Version;
use crate::model::Key;
use crate::pipe::Selection;
use crate::receiver::TimeToLiveRule;
use crate::weaviate::MAX_CLOCK_SKEW_MS;

impl Standby<'_> {
    /// Returns the rule that says which objects of the source may have expired by now; `None` if no time to live is
    /// accepted.
    pub fn source_expiry_rule(&self) -> Result<Option<TimeToLiveRule<'_>>> {
        let passed = (Timestamp::now().as_second() - self.started) * 1_000;
        TimeToLiveRule::from_schema_at_time(
            self.source_time + passed + MAX_CLOCK_SKEW_MS,
            &self.expiry.now,
        )
    }

    /// Counts how many of the objects with these sorted keys have expired in the source. The keys are those of objects
    /// that only the standby has.
    pub async fn count_expired_in_source(
        &self,
        comparison: &Comparison,
        keys: &[Key],
    ) -> Result<u64> {
        let Some(expiry) = self.source_expiry_rule()? else {
            return Ok(0);
        };
        let record = &self.record;
        if TimeToLiveRule::expires_by_date_property(&self.expiry.now)? {
            let expired = Arc::new(expiry.narrow_selection_to_expired(Selection::default())?);
            let page = comparison.target.read_objects(keys).await?;
            // The standby may have deleted some of them already.
            let gone = keys.len().saturating_sub(page.keys.len());
            return Ok((gone + expired.of(page)?.keys.len()) as u64);
        }
        let mut starts = record.lifetimes.reader_for_keys(keys);
        let mut copied = record.source.reader_for_keys(keys);
        let mut expired = 0;
        for key in keys {
            expired += u64::from(
                match starts.version_of_key(key)?.or(copied.version_of_key(key)?) {
                    Some(Version::Updated(start)) => start <= expiry.limit,
                    // Without a recorded time, the object counts as expired only before the first complete sync, when it
                    // came and went during the first copy.
                    Some(_) => record.about.synced.is_none(),
                    None => false,
                },
            );
        }
        Ok(expired)
    }
}
