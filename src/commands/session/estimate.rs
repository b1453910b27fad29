//! Estimates the size and the number of requests for a dry run from a small sample.
//!
//! If the sample cannot be read, the estimate is unknown, but the dry run does not fail.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use crate::archive::{Archive, Format, Selection};
use crate::commands::session::Session;
use crate::count::{counted, grouped};
use crate::engine;
use crate::error::{Error, Kind, Result};
use crate::event::Plan;
use crate::format::{Codec, Framing, LineWriter, Vectors};
use crate::job::{Bounds, Lane};
use crate::model::{CollectionName, Key, Times};
use crate::pipe::{Budget, Sink, Source, Vector, Visit};
use crate::weaviate::CollectionSink;

const SAMPLE: Budget = Budget::of(100, 4 << 20);
/// The page whose time is measured.
const TIMED: Budget = Budget::of(1_000, 4 << 20);

/// More tenants would take more requests and improve the estimate little.
pub(in crate::commands) const SAMPLED_TENANTS: usize = 3;

/// Requests for checks, counts and stages around the data: about the same number in every job.
const AROUND: u64 = 10;

/// How objects are written.
#[derive(Clone, Copy)]
pub(in crate::commands) struct Spelling {
    pub format: Format,
    pub codec: Codec,
}

/// As the objects are sent over the network.
pub(in crate::commands) const JSON: Spelling = Spelling {
    format: Format::Json,
    codec: Codec::None,
};

/// Some objects in the format of the archive.
struct Sample {
    objects: u64,
    /// The size of the text.
    bytes: u64,
    /// The size after compression.
    stored: u64,
}

/// The number of requests per page and per tenant.
#[derive(Clone, Copy)]
pub(in crate::commands) struct Cost {
    /// For each page of objects.
    pub per_page: u64,
    /// The maximum number of objects in a page.
    pub most_in_page: u32,
    /// For each tenant; at least one tenant is counted.
    pub per_tenant: u64,
}

/// Adds size and requests to the plan of a job that moves `objects` objects in `tenants` tenants.
pub(in crate::commands) async fn describe<S: Source>(
    session: &Session,
    plan: &mut Plan,
    (source, spelling): (&S, Spelling),
    (objects, tenants): (u64, u64),
    cost: Cost,
) {
    let sample = match objects {
        0 => Some(Sample::NONE),
        _ => Sample::take(source, spelling).await.ok(),
    };
    let Some(sample) = sample.filter(|sample| sample.objects > 0 || objects == 0) else {
        plan.words("size estimate", "unknown: a sample could not be read");
        return;
    };
    let size = match objects {
        0 => "the schema only".to_owned(),
        _ => sample.size_of(objects),
    };
    plan.words("size estimate", size)
        .member("size_bytes_estimate", sample.bytes_of(objects));
    let page = engine::usual_page(
        &session.tuning,
        cost.most_in_page,
        objects,
        sample.bytes_per_object(),
    );
    let pages = objects.div_ceil(page) * cost.per_page;
    let requests = pages + tenants.max(1) * cost.per_tenant + AROUND;
    plan.words("requests", format!("about {}", grouped(requests)))
        .member("requests_estimate", requests);
}

/// Says in the place of an estimate that the objects are in inactive tenants.
pub(in crate::commands) fn describe_uncounted(plan: &mut Plan) {
    plan.words(
        "size estimate",
        "unknown: inactive tenants cannot be counted",
    );
}

/// The estimated time to read this number of objects, from the time of one page.
pub(in crate::commands) async fn time_to_read<S: Source>(
    source: &S,
    objects: u64,
) -> Result<Duration> {
    let page = u64::from(TIMED.objects);
    let lane = Lane::alone(Bounds::ALL_KEYS);
    let began = Instant::now();
    if objects > page {
        source.fetch(&lane, &lane.cursor, TIMED).await?;
    }
    let pages = u32::try_from(objects / page).unwrap_or(u32::MAX);
    Ok(began.elapsed().saturating_mul(pages))
}

/// Adds a time to a plan in whole seconds, at least one: an estimate is not more precise.
pub(in crate::commands) fn describe_block(plan: &mut Plan, time: Duration, when: &str) {
    let (words, seconds) = about_seconds(time);
    plan.words("writes refused", format!("for about {words}, {when}"))
        .member("blocked_seconds_estimate", seconds);
    plan.words("auto-schema", "if it is on, a write with a new property during the block breaks that property until a restart");
}

/// A rounded time in words, and its seconds.
pub(in crate::commands) fn about_seconds(time: Duration) -> (String, u64) {
    let seconds = time.as_secs_f64().ceil().max(1.0) as u64;
    let words = humantime::format_duration(Duration::from_secs(seconds));
    (words.to_string(), seconds)
}

/// Adds size and requests to the plan of a restore.
pub(in crate::commands) async fn describe_restore(
    session: &Session,
    plan: &mut Plan,
    archive: &Archive,
    selection: &Selection,
    objects: u64,
) {
    let cost = Cost {
        per_page: 1,
        most_in_page: CollectionSink::MAX_PAGE_OBJECTS,
        per_tenant: 1,
    };
    let all = archive.tenants().len();
    let tenants = selection.tenants.as_ref().map_or(all, BTreeSet::len) as u64;
    let source = archive.source().only(selection.clone());
    describe(session, plan, (&source, JSON), (objects, tenants), cost).await;
}

impl Sample {
    const NONE: Sample = Sample {
        objects: 0,
        bytes: 0,
        stored: 0,
    };

    /// Reads the start of the first lane, which is representative because ids are random in most collections.
    async fn take<S: Source>(source: &S, spelling: Spelling) -> Result<Sample> {
        let Some(bounds) = source.lanes().into_iter().next() else {
            return Ok(Sample::NONE);
        };
        let lane = Lane::alone(bounds);
        let page = source.fetch(&lane, &lane.cursor, SAMPLE).await?;
        let mut lines = spelling.lines();
        page.objects.walk(&mut lines)?;
        let text = lines.0.text();
        Ok(Sample {
            objects: page.keys.len() as u64,
            bytes: text.len() as u64,
            stored: spelling.codec.compress(text)?.len() as u64,
        })
    }

    fn bytes_per_object(&self) -> u64 {
        self.bytes / self.objects.max(1)
    }

    fn bytes_of(&self, objects: u64) -> u64 {
        if objects == 0 || objects == self.objects {
            return self.stored;
        }
        let bytes = u128::from(self.stored) * u128::from(objects) / u128::from(self.objects.max(1));
        u64::try_from(bytes).unwrap_or(u64::MAX)
    }

    fn size_of(&self, objects: u64) -> String {
        if objects <= self.objects {
            return about(self.stored);
        }
        format!(
            "{}, from a sample of {}",
            about(self.bytes_of(objects)),
            counted(self.objects, "object")
        )
    }
}

impl Spelling {
    fn lines(self) -> Lines {
        let (vectors, framing) = match self.format {
            Format::Json => (Vectors::Decimal, Framing::Array),
            // Parquet columns take about as much space as compressed lines.
            Format::Jsonl | Format::Parquet => (Vectors::Base64, Framing::Lines),
        };
        Lines(LineWriter::new("Collection", vectors, framing))
    }
}

/// Writes lines as an archive does.
struct Lines(LineWriter);

impl Visit for Lines {
    fn object(&mut self, key: &Key, times: Times) -> Result<()> {
        self.0.object(key, times)
    }

    fn property(&mut self, name: &str, json: &str) -> Result<()> {
        self.0.property(name, json)
    }

    fn vector(&mut self, name: Option<&str>, vector: Vector<'_>) -> Result<()> {
        self.0.vector(name, vector)
    }

    fn end(&mut self) -> Result<()> {
        self.0.end()
    }
}

/// Two digits in powers of ten; the estimate is not more precise.
fn about(bytes: u64) -> String {
    let units = ["B", "kB", "MB", "GB", "TB", "PB"];
    let (mut value, mut unit) = (bytes as f64, 0);
    while value >= 995.0 && unit + 1 < units.len() {
        value /= 1000.0;
        unit += 1;
    }
    let decimals = usize::from(value < 9.95 && unit > 0);
    let rounded = match value >= 100.0 {
        true => (value / 10.0).round() * 10.0,
        false => value,
    };
    format!("about {rounded:.decimals$} {}", units[unit])
}

/// Refuses to block writes for an estimated `time` above the limit.
pub(in crate::commands) fn check_block(
    name: &CollectionName,
    time: Duration,
    limit: Duration,
) -> Result<()> {
    if time <= limit {
        return Ok(());
    }
    let message = format!(
        "writes to `{name}` would be refused for about {}; --block-writes-at-most allows {}",
        about_seconds(time).0,
        humantime::format_duration(limit)
    );
    Err(Error::new(Kind::Usage, message)
        .with_kept("nothing was written")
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
            assert_eq!(about(bytes), text);
        }
    }

    #[test]
    fn a_sample_is_extrapolated_unless_it_is_complete() {
        let sample = Sample {
            objects: 100,
            bytes: 10_000,
            stored: 4_000,
        };
        assert_eq!(sample.size_of(100), "about 4.0 kB");
        assert_eq!(
            sample.size_of(1_000_000),
            "about 40 MB, from a sample of 100 objects"
        );
        assert_eq!(sample.bytes_per_object(), 100);
    }
}
