//! Divides the keys of an end into ranges that are read in parallel.

use crate::archive::Archive;
use crate::job::{Bounds, Tuning};
use crate::model::{Key, Tenant};

/// The number of objects at which a range of tenants takes no further tenant, so that little is read ahead.
const OBJECTS: u64 = 128;
/// The most tenants in one range of keys. The number is limited because even an empty tenant takes a request.
const TENANTS: usize = 16;

/// Divides all keys into consecutive ranges of a few whole tenants each, by the tenants' object counts.
pub(super) fn key_ranges_by_tenants(counts: &[(Tenant, u64)]) -> Vec<Bounds> {
    let mut counts: Vec<&(Tenant, u64)> = counts.iter().collect();
    counts.sort();
    let mut ranges = Vec::new();
    let mut after = None;
    let mut tenants = 0;
    let mut objects = 0;
    let last = counts.pop();
    for (tenant, count) in counts {
        tenants += 1;
        objects = count.saturating_add(objects);
        if tenants >= TENANTS || objects >= OBJECTS {
            let border = Key::last_in(tenant);
            let until = Some(border.clone());
            let after = after.replace(border);
            ranges.push(Bounds::Keys { after, until });
            tenants = 0;
            objects = 0;
        }
    }
    ranges.extend(last.map(|_| Bounds::Keys { after, until: None }));
    ranges
}

/// Makes the first lane start where `range` starts, and the last lane end where `range` ends. `range` must overlap the
/// tenants of every lane.
pub(super) fn clamp_lanes_to_range(lanes: &mut [Bounds], range: &Bounds) {
    let Bounds::Keys { after, until } = range else {
        return;
    };
    if let Some(Bounds::Keys { after: start, .. }) = lanes.first_mut() {
        start.clone_from(after);
    }
    if let Some(Bounds::Keys { until: end, .. }) = lanes.last_mut() {
        end.clone_from(until);
    }
}

/// The most ranges of keys that a comparison works on at the same time.
const MOST_RANGES: u32 = 4;
/// The least average number of objects in a range. Smaller ranges save no time, because the last page of a range
/// reaches into the next one.
const SMALLEST_RANGE: u64 = 2_000;
/// The bytes of memory that the comparison of one range needs: the pages of both ends, and one frame or part of the
/// archive.
const MEMORY_OF_RANGE: u64 = 32 << 20;

/// A frame or part of an archive that is not empty, with its last key and its number of objects.
pub(super) struct Span<'a> {
    pub last: &'a Key,
    pub unit: u64,
    objects: u64,
}

/// Returns the frames or parts of an archive in the order of their keys. Returns `None` if they overlap or their keys
/// are not recorded, as in a file that was edited or written by another program.
pub(super) fn frames_in_key_order(archive: &Archive) -> Option<Vec<Span<'_>>> {
    let mut spans = Vec::new();
    for (frame, unit) in archive.trailer()?.integrity.frames.iter().zip(0..) {
        match (&frame.first, &frame.last) {
            (Some(first), Some(last)) => spans.push((&first.0, &last.0, unit, frame.count)),
            _ if frame.count == 0 => {}
            _ => return None,
        }
    }
    spans.sort();
    let is_ordered = spans.iter().all(|(first, last, ..)| first <= last)
        && spans.windows(2).all(|pair| pair[0].1 < pair[1].0);
    let span = |(_, last, unit, objects)| Span {
        last,
        unit,
        objects,
    };
    is_ordered.then(|| spans.into_iter().map(span).collect())
}

/// Divides all keys into ranges with whole frames or parts and about the same number of objects. The limits on workers,
/// rate and memory also limit the number of ranges.
pub(super) fn even_key_ranges(spans: &[Span<'_>], tuning: &Tuning) -> Vec<Bounds> {
    let total: u128 = spans.iter().map(|span| u128::from(span.objects)).sum();
    let is_paced = tuning
        .objects_per_second
        .or(tuning.bytes_per_second)
        .is_some();
    let workers = tuning.workers.unwrap_or(MOST_RANGES).min(MOST_RANGES);
    let count = u128::from(if is_paced { 1 } else { workers })
        .min(u128::from(tuning.max_memory / MEMORY_OF_RANGE))
        .min(total / u128::from(SMALLEST_RANGE));
    let mut cuts = Vec::new();
    let mut before = 0;
    for span in spans.split_last().map_or(&[][..], |(_, others)| others) {
        before += u128::from(span.objects);
        let next = cuts.len() as u128 + 1;
        if next < count && before * count >= total * next {
            cuts.push(span.last.clone());
        }
    }
    Bounds::divide_all_keys_at(cuts)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::ObjectId;

    fn tenants(counts: impl IntoIterator<Item = u64>) -> Vec<(Tenant, u64)> {
        let counts = (0..).zip(counts);
        let named = counts.map(|(at, count): (u32, u64)| (format!("t{at:04}"), count));
        named
            .map(|(name, count)| (Tenant::named(&name), count))
            .collect()
    }

    /// The last tenant of each lane except the last lane.
    fn borders(ranges: &[Bounds]) -> Vec<String> {
        let until = ranges.iter().filter_map(|range| match range {
            Bounds::Keys { until, .. } => until.as_ref(),
            Bounds::Frames { .. } => None,
        });
        until.map(|key| key.tenant.to_string()).collect()
    }

    #[test]
    fn an_archive_is_cut_into_even_ranges_within_the_limits() {
        let keys: Vec<Key> = (1..=20)
            .map(|id| Key::of(ObjectId::from_u128(id)))
            .collect();
        let cuts = |objects: u64, tuning: Tuning| -> Vec<usize> {
            let span = |(last, unit)| Span {
                last,
                unit,
                objects,
            };
            let spans: Vec<Span<'_>> = keys.iter().zip(0..).map(span).collect();
            let ranges = even_key_ranges(&spans, &tuning);
            let within = |range| {
                keys.iter()
                    .filter(|key| Bounds::contains_key(range, key))
                    .count()
            };
            ranges.iter().map(within).collect()
        };

        let usual = Tuning::default;
        assert_eq!(cuts(1_000, usual()), [5, 5, 5, 5]);
        assert_eq!(cuts(200, usual()), [10, 10]);
        assert_eq!(cuts(199, usual()), [20]);
        assert_eq!(cuts(u64::MAX, usual()), [5, 5, 5, 5]);

        let workers = Some(2);
        let max_memory = 40 << 20;
        let objects_per_second = Some(5.0);
        assert_eq!(cuts(1_000, Tuning { workers, ..usual() }), [10, 10]);
        assert_eq!(
            cuts(
                1_000,
                Tuning {
                    max_memory,
                    ..usual()
                }
            ),
            [20]
        );
        assert_eq!(
            cuts(
                1_000,
                Tuning {
                    objects_per_second,
                    ..usual()
                }
            ),
            [20]
        );
    }

    #[test]
    fn lanes_are_adjacent_and_cover_every_key() {
        let ranges = key_ranges_by_tenants(&tenants((0..500).map(|at| at % 90)));
        assert!(ranges.len() > 100);
        let mut before = None;
        for range in &ranges {
            let Bounds::Keys { after, until } = range else {
                panic!("{range:?}");
            };
            assert_eq!(*after, before);
            assert!(!range.is_empty());
            assert!(until.as_ref().is_none_or(|key| key.id == ObjectId::MAX));
            before = until.clone();
        }
        assert_eq!(before, None, "the last one is open");
    }

    #[test]
    fn a_lane_has_a_limited_number_of_objects_and_tenants() {
        let ranges =
            |counts: &[u64]| borders(&key_ranges_by_tenants(&tenants(counts.iter().copied())));
        assert_eq!(ranges(&[0; 40]), ["t0015", "t0031"]);
        assert_eq!(ranges(&[100, 27, 1, 5, u64::MAX, 7]), ["t0002", "t0004"]);
        assert_eq!(ranges(&[1_000]), [""; 0]);
    }

    #[test]
    fn tenants_may_be_listed_in_any_order() {
        let mut counted = tenants([50; 20]);
        let ordered = key_ranges_by_tenants(&counted);
        counted.reverse();
        assert_eq!(key_ranges_by_tenants(&counted), ordered);
    }
}
