//! Estimates for the plan of a job: its size, its number of requests, and how long it would block writes.
//!
//! Size and requests are extrapolated for a dry run from a small sample of objects. If the sample cannot be read, the
//! estimate is unknown, but the dry run does not fail. The time of a block is extrapolated from the time to read one
//! page.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use crate::archive::{Archive, Format, Selection};
use crate::count::{counted, grouped};
use crate::engine;
use crate::error::{Error, Kind, Result};
use crate::event::Plan;
use crate::format::{Codec, Framing, LineWriter, Vectors};
use crate::job::{Bounds, Lane};
use crate::model::CollectionName;
use crate::pipe::{Budget, Sink, Source};
use crate::session::Session;
use crate::weaviate::CollectionSink;

/// The limits of the sample from which the size of a job is estimated: at most 100 objects and 4 MiB.
const SAMPLE_LIMITS: Budget = Budget::of(100, 4 << 20);
/// The limits of the page that is read and timed to estimate how long it takes to read a whole collection.
const TIMED_PAGE_LIMITS: Budget = Budget::of(1_000, 4 << 20);

/// The number of tenants from which the sample for an estimate is read. More tenants would take more requests and
/// improve the estimate little.
pub(crate) const SAMPLED_TENANTS: usize = 3;

/// The estimated number of requests that a job makes besides moving objects, for checks, counts and other stages. It is
/// about the same in every job.
const OVERHEAD_REQUESTS: u64 = 10;

/// The format and the compression in which sampled objects are encoded to estimate the size of a job.
#[derive(Clone, Copy)]
pub(crate) struct SampleEncoding {
    pub format: Format,
    pub codec: Codec,
}

/// Uncompressed JSON, the encoding for estimating the size of objects that are sent over the network.
pub(crate) const UNCOMPRESSED_JSON: SampleEncoding = SampleEncoding {
    format: Format::Json,
    codec: Codec::None,
};

/// The number and the encoded size of a few objects, from which the size of a whole job is extrapolated.
struct ObjectSizeSample {
    objects: u64,
    /// The size of the sampled objects as text before compression, in bytes.
    bytes: u64,
    /// The size of the sampled objects after compression, in bytes.
    stored: u64,
}

/// How many requests a kind of job makes for each page of objects and for each tenant. A dry run estimates the total
/// from these numbers.
#[derive(Clone, Copy)]
pub(crate) struct RequestCost {
    /// The number of requests for each page of objects.
    pub per_page: u64,
    /// The maximum number of objects in a page.
    pub most_in_page: u32,
    /// The number of requests for each tenant. A collection without tenants counts as one tenant.
    pub per_tenant: u64,
}

/// Reads a sample from `source`, and adds the estimated size and number of requests to the plan of a job that moves
/// `objects` objects in `tenants` tenants.
pub(crate) async fn add_estimates_to_plan<S: Source>(
    session: &Session,
    plan: &mut Plan,
    source: &S,
    spelling: SampleEncoding,
    objects: u64,
    tenants: u64,
    cost: RequestCost,
) {
    let sample = match objects {
        0 => Some(ObjectSizeSample::EMPTY),
        _ => ObjectSizeSample::read_from_source(source, spelling)
            .await
            .ok(),
    };
    let Some(sample) = sample.filter(|sample| sample.objects > 0 || objects == 0) else {
        plan.words("size estimate", "unknown: a sample could not be read");
        return;
    };
    let size = match objects {
        0 => "the schema only".to_owned(),
        _ => sample.size_estimate_text(objects),
    };
    plan.words("size estimate", size).member(
        "size_bytes_estimate",
        sample.extrapolate_compressed_size(objects),
    );
    let page = engine::usual_page(
        &session.tuning,
        cost.most_in_page,
        objects,
        sample.bytes_per_object(),
    );
    let pages = objects.div_ceil(page) * cost.per_page;
    let requests = pages + tenants.max(1) * cost.per_tenant + OVERHEAD_REQUESTS;
    plan.words("requests", format!("about {}", grouped(requests)))
        .member("requests_estimate", requests);
}

/// Adds to a plan that its size cannot be estimated, because the objects are in inactive tenants, which the server does
/// not count.
pub(crate) fn add_unknown_size_line(plan: &mut Plan) {
    plan.words(
        "size estimate",
        "unknown: inactive tenants cannot be counted",
    );
}

/// Estimates how long it takes to read `objects` objects from `source`, by timing the read of one page. The estimate is
/// about zero if all objects fit in that page.
pub(crate) async fn estimate_read_time<S: Source>(source: &S, objects: u64) -> Result<Duration> {
    let page = u64::from(TIMED_PAGE_LIMITS.objects);
    let lane = Lane::alone(Bounds::ALL_KEYS);
    let began = Instant::now();
    if objects > page {
        source.fetch(&lane, &lane.cursor, TIMED_PAGE_LIMITS).await?;
    }
    let pages = u32::try_from(objects / page).unwrap_or(u32::MAX);
    Ok(began.elapsed().saturating_mul(pages))
}

/// Adds to a plan for about how long and `when` the job will block writes, and a caution about auto-schema during the
/// block. The time is in whole seconds, at least one, because an estimate is not more precise.
pub(crate) fn add_write_block_estimate(plan: &mut Plan, time: Duration, when: &str) {
    let (words, seconds) = round_up_to_seconds(time);
    plan.words("writes refused", format!("for about {words}, {when}"))
        .member("blocked_seconds_estimate", seconds);
    let caution = "do not add properties while writes are blocked, or Weaviate needs a restart";
    plan.words("auto-schema", caution);
}

/// Rounds an estimated time up to whole seconds, at least one. Returns it as text for the user, and as a number.
pub(crate) fn round_up_to_seconds(time: Duration) -> (String, u64) {
    let seconds = time.as_secs_f64().ceil().max(1.0) as u64;
    let words = humantime::format_duration(Duration::from_secs(seconds));
    (words.to_string(), seconds)
}

/// Adds the estimated size and number of requests to the plan of a restore, from a sample of the selected objects in
/// the archive.
pub(crate) async fn add_restore_estimate(
    session: &Session,
    plan: &mut Plan,
    archive: &Archive,
    selection: &Selection,
    objects: u64,
) {
    let cost = RequestCost {
        per_page: 1,
        most_in_page: CollectionSink::MAX_PAGE_OBJECTS,
        per_tenant: 1,
    };
    let all = archive.tenants().len();
    let tenants = selection.tenants.as_ref().map_or(all, BTreeSet::len) as u64;
    let source = archive.source().only(selection.clone());
    add_estimates_to_plan(
        session,
        plan,
        &source,
        UNCOMPRESSED_JSON,
        objects,
        tenants,
        cost,
    )
    .await;
}

impl ObjectSizeSample {
    /// The sample of a source without objects.
    const EMPTY: ObjectSizeSample = ObjectSizeSample {
        objects: 0,
        bytes: 0,
        stored: 0,
    };

    /// Reads and measures a sample of objects from the start of the source's first lane. That start is representative,
    /// because ids are random in most collections.
    async fn read_from_source<S: Source>(
        source: &S,
        spelling: SampleEncoding,
    ) -> Result<ObjectSizeSample> {
        let Some(bounds) = source.lanes().into_iter().next() else {
            return Ok(ObjectSizeSample::EMPTY);
        };
        let lane = Lane::alone(bounds);
        let page = source.fetch(&lane, &lane.cursor, SAMPLE_LIMITS).await?;
        let mut lines = spelling.new_line_writer();
        page.objects.walk(&mut lines)?;
        let text = lines.text();
        Ok(ObjectSizeSample {
            objects: page.keys.len() as u64,
            bytes: text.len() as u64,
            stored: spelling.codec.compress(text)?.len() as u64,
        })
    }

    /// The average size of a sampled object before compression.
    fn bytes_per_object(&self) -> u64 {
        self.bytes / self.objects.max(1)
    }

    /// Extrapolates the compressed size of the sample to `objects` objects, in bytes.
    fn extrapolate_compressed_size(&self, objects: u64) -> u64 {
        if objects == 0 || objects == self.objects {
            return self.stored;
        }
        let bytes = u128::from(self.stored) * u128::from(objects) / u128::from(self.objects.max(1));
        u64::try_from(bytes).unwrap_or(u64::MAX)
    }

    /// The estimated size of `objects` objects as text for the plan. The text names the size of the sample, unless the
    /// sample has all objects.
    fn size_estimate_text(&self, objects: u64) -> String {
        if objects <= self.objects {
            return approximate_size_text(self.stored);
        }
        format!(
            "{}, from a sample of {}",
            approximate_size_text(self.extrapolate_compressed_size(objects)),
            counted(self.objects, "object")
        )
    }
}

impl SampleEncoding {
    /// Creates a writer that turns objects into text of about the size that they have in this format.
    fn new_line_writer(self) -> LineWriter {
        let (vectors, framing) = match self.format {
            Format::Json => (Vectors::Decimal, Framing::Array),
            // Parquet columns take about as much space as compressed lines.
            Format::Jsonl | Format::Parquet => (Vectors::Base64, Framing::Lines),
        };
        LineWriter::new("Collection", vectors, framing)
    }
}

/// Formats a number of bytes as text such as "about 120 MB", in decimal units and mostly with two significant digits,
/// because an estimate is not more precise.
fn approximate_size_text(bytes: u64) -> String {
    let units = ["B", "kB", "MB", "GB", "TB", "PB"];
    let mut value = bytes as f64;
    let mut unit = 0;
    while value >= 995.0 && unit + 1 < units.len() {
        value /= 1000.0;
        unit += 1;
    }
    let decimals = usize::from(value < 9.95 && unit > 0);
    let rounded = if value >= 100.0 {
        (value / 10.0).round() * 10.0
    } else {
        value
    };
    format!("about {rounded:.decimals$} {}", units[unit])
}

/// Fails if the estimated `time` for which writes to the collection would be blocked exceeds `limit`, the value of
/// `--block-writes-at-most`.
pub(crate) fn check_write_block_limit(
    name: &CollectionName,
    time: Duration,
    limit: Duration,
) -> Result<()> {
    if time <= limit {
        return Ok(());
    }
    let message = format!(
        "writes to `{name}` would be refused for about {}; --block-writes-at-most allows {}",
        round_up_to_seconds(time).0,
        humantime::format_duration(limit)
    );
    Err(Error::new(Kind::Usage, message)
        .with_nothing_written()
        .with_hint("pass a higher --block-writes-at-most"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sizes_have_two_digits() {
        let cases = [
            (0, "about 0 B"),
            (7, "about 7 B"),
            (994, "about 990 B"),
            (999, "about 1.0 kB"),
            (9_949, "about 9.9 kB"),
            (9_951, "about 10 kB"),
            (123_456_789, "about 120 MB"),
            (u64::MAX, "about 18450 PB"),
        ];
        for (bytes, text) in cases {
            assert_eq!(approximate_size_text(bytes), text);
        }
    }

    #[test]
    fn a_sample_is_extrapolated_unless_it_is_complete() {
        let sample = ObjectSizeSample {
            objects: 100,
            bytes: 10_000,
            stored: 4_000,
        };
        assert_eq!(sample.size_estimate_text(100), "about 4.0 kB");
        assert_eq!(
            sample.size_estimate_text(1_000_000),
            "about 40 MB, from a sample of 100 objects"
        );
        assert_eq!(sample.bytes_per_object(), 100);
    }
}
