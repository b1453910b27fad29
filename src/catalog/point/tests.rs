//! Tests the rules of restore points as functions, on nights that are built without any I/O.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use jiff::Timestamp;
use serde_json::json;

use super::*;
use crate::catalog::entry::tests::entry;
use crate::catalog::{
    CatalogArchive, Condition, HistoryKey, Holdings, RestoreMark, TenantHash, TenantsFromArchive,
    TenantsOfArchive, describe_left_out_tenants,
};
use crate::model::Definition;

const HERE: &str = "http://here";

fn hash(name: char) -> TenantHash {
    TenantHash::from_name(&name.to_string())
}

/// The archives of one collection with their records. Each tenant's name is one letter.
#[derive(Default)]
struct Nights {
    is_encrypted: bool,
    /// The value of `--activate-every` in seconds. The backups are an hour apart.
    activate_every: Option<u64>,
    archives: Vec<CatalogArchive>,
    records: Vec<PointRecord>,
    marks: Vec<RestoreMark>,
}

impl Nights {
    fn holdings(&self) -> Holdings {
        Holdings::new(self.archives.clone(), Vec::new(), Timestamp::MAX)
    }

    fn lists(&self) -> impl Fn(usize) -> crate::error::Result<Arc<TenantsOfArchive>> {
        |at| {
            Ok(Arc::new(TenantsOfArchive::of_record(
                self.records[at].clone(),
            )))
        }
    }

    /// The record with which a backup of these tenants starts.
    fn start(&self, tenants: &str) -> PointRecord {
        let holdings = self.holdings();
        let history = holdings.archives_of_history(HistoryKey::of(&entry("A", "x", 0)));
        let start = holdings.last_saved_tenants(&history, tenants.chars().map(hash), &self.lists());
        let mut start = start.unwrap();
        start.apply_marks(&self.marks, HERE, |it| holdings.find_named(it).is_some());
        start
    }

    /// Makes a verified backup that reads `objects` from each tenant in `read`, and finds all of them inactive.
    fn back_up(&mut self, read: &str, objects: u64, left_out: &str) {
        let mut record = self.start(&[read, left_out].concat());
        let found = || ReadTenant {
            objects,
            is_resting: true,
        };
        let own = BTreeMap::from_iter(read.chars().map(|it| (hash(it), found())));
        let others = BTreeMap::from_iter(left_out.chars().map(|it| (hash(it), false)));
        let shrunk = record.holders_of_shrunken_tenants(&own, self.is_encrypted);
        record.finish(&own, &others, true);
        if self.is_encrypted {
            record.hide_counts();
        }
        let mut made = entry("A", "x", 3_600 * (self.archives.len() as u32 + 1));
        made.file = format!("A_full{}", made.timestamp.strftime("_%Y%m%d_%H%M%S"));
        made.object_count = objects * own.len() as u64;
        if !left_out.is_empty() {
            made.selection = describe_left_out_tenants(others.len(), left_out, true);
        }
        let context = BackupContext {
            address: HERE.to_owned(),
            activate_every: self.activate_every,
            shrunk,
            ..BackupContext::default()
        };
        self.archives.push(CatalogArchive {
            is_verified: true,
            summary: Some(Arc::new(PointSummary::of(&record, context))),
            ..CatalogArchive::new(made, Condition::Good)
        });
        let stored = serde_json::to_string(&record).unwrap();
        self.records.push(serde_json::from_str(&stored).unwrap());
        assert_eq!(self.records.last(), Some(&record));
    }

    /// Marks the tenant `x` as restored from the first archive, to the server at `address`.
    fn restore(&mut self, address: &str, is_created: bool) {
        let mut tenants = TenantsFromArchive {
            source: Some(ArchiveRef::to(&self.archives[0].entry, None)),
            ..TenantsFromArchive::default()
        };
        tenants.changed.extend((!is_created).then_some(hash('x')));
        tenants
            .created
            .extend(is_created.then_some((hash('x'), Some(20))));
        self.marks.push(RestoreMark {
            id: format!("job{}-1", self.marks.len()),
            address: address.to_owned(),
            cluster: "x".to_owned(),
            is_whole: true,
            tenants: vec![tenants],
            ..RestoreMark::default()
        });
    }

    /// The number of the holder that the last record names for a tenant, and whether it is outdated.
    fn holder(&self, tenant: char) -> (Option<usize>, bool) {
        let line = &self.records.last().unwrap().tenants[&hash(tenant)];
        let holder = line.holder().and_then(|it| self.holdings().find_named(it));
        (holder, line.outdated.is_some())
    }

    fn due(&self, tenants: &str) -> String {
        let start = self.start(tenants);
        tenants
            .chars()
            .filter(|it| !start.may_rest(&hash(*it), |_| true))
            .collect()
    }

    /// The archives that the restore point of the last one needs.
    fn needed(&self) -> Vec<usize> {
        let kept = BTreeSet::from([self.archives.len() - 1]);
        let needed = self
            .holdings()
            .archives_needed_by_restore_points(&kept, &self.lists());
        needed.unwrap().into_keys().collect()
    }

    fn has_loss(&self) -> bool {
        let last = self.archives.len() - 1;
        self.holdings()
            .losses
            .last_archive_before_loss(last)
            .is_some()
    }
}

#[test]
fn a_holder_passes_from_record_to_record_until_its_tenant_is_read_or_deleted() {
    let mut nights = Nights::default();
    nights.back_up("xyz", 20, "");
    nights.back_up("y", 20, "x");
    nights.back_up("", 0, "xyz");
    assert_eq!(
        ['x', 'y', 'z'].map(|it| nights.holder(it).0),
        [Some(0), Some(1), None]
    );
    assert_eq!(nights.due("xyzn"), "zn");
    assert_eq!(nights.needed(), [0, 1]);
    assert_eq!(nights.holdings().point_size(2).exact(), Some(40));
}

#[test]
fn retention_reads_no_record_while_all_holders_are_verified() {
    let mut nights = Nights::default();
    nights.back_up("xy", 20, "");
    nights.back_up("x", 20, "y");
    nights.back_up("y", 20, "x");
    let refuse = |_| panic!("a record was read");
    let needed = nights
        .holdings()
        .archives_needed_by_restore_points(&[2].into(), &refuse);
    assert_eq!(Vec::from_iter(needed.unwrap().into_keys()), [1]);
    nights.archives[1].is_verified = false;
    assert_eq!(nights.needed(), [0, 1]);
    let unreadable = |_| Ok(Arc::default());
    let needed = nights
        .holdings()
        .archives_needed_by_restore_points(&[2].into(), &unreadable);
    assert_eq!(Vec::from_iter(needed.unwrap().into_keys()), [0, 1]);
}

#[test]
fn a_mark_counts_until_a_backup_that_has_seen_it_reads_the_tenant() {
    for (address, is_outdated) in [(HERE, true), ("http://spare", false)] {
        let mut nights = Nights::default();
        nights.back_up("xy", 20, "");
        nights.back_up("x", 30, "y");
        nights.restore(address, false);
        let is_spent = |it: &Nights| {
            it.holdings()
                .is_mark_spent(&it.marks[0], &[it.archives.len() - 1])
        };
        for _ in 0..2 {
            assert_eq!(nights.due("xy"), "x");
            nights.back_up("", 0, "xy");
            assert_eq!(nights.holder('x'), (Some(1), is_outdated));
            assert!(!is_spent(&nights));
        }
        nights.back_up("x", 20, "y");
        assert!(is_spent(&nights));
        assert_eq!(nights.due("xy"), "");
    }
}

#[test]
fn only_a_restore_to_the_same_server_gives_a_deleted_tenant_its_holder_back() {
    for (address, holder) in [(HERE, Some(0)), ("http://spare", None)] {
        let mut nights = Nights::default();
        nights.back_up("xy", 20, "");
        nights.back_up("y", 20, "");
        nights.restore(address, true);
        nights.back_up("y", 20, "x");
        assert_eq!(nights.holder('x'), (holder, false));
        assert_eq!(nights.due("x"), "x");
    }
}

#[test]
fn a_damaged_mark_outdates_every_tenant() {
    let mut nights = Nights::default();
    nights.back_up("xy", 20, "");
    nights.marks.push(RestoreMark {
        is_damaged: true,
        ..RestoreMark::default()
    });
    nights.back_up("", 0, "xy");
    assert_eq!(
        [nights.holder('x'), nights.holder('y')],
        [(Some(0), true); 2]
    );
}

#[test]
fn an_encrypted_archive_without_a_record_leaves_the_holder_unknown_and_stays() {
    let mut old = CatalogArchive::new(entry("A", "x", 1), Condition::Good);
    old.tenants = Arc::new(TenantsOfArchive {
        left_out: Some(BTreeSet::new()),
        ..TenantsOfArchive::default()
    });
    let holdings = Holdings::new(vec![old.clone()], Vec::new(), Timestamp::MAX);
    let start = holdings.last_saved_tenants(&[0], [hash('x')], &|_| Ok(old.tenants.clone()));
    let mut record = start.unwrap();
    assert_eq!(record.tenants[&hash('x')].copy, LastCopy::Unknown);
    assert!(record.candidates[0].names(&old.entry) && !record.may_rest(&hash('x'), |_| true));
    let read = ReadTenant {
        objects: 1,
        is_resting: true,
    };
    record.finish(&[(hash('x'), read)].into(), &BTreeMap::new(), true);
    assert_eq!(record.candidates, []);
}

#[test]
fn without_counts_an_alarm_compares_tenants_or_the_totals_of_the_same_ones() {
    for (read, objects, left_out, is_loss) in [
        ("a", 20, "cdefghij", false),
        ("ab", 20, "cdefghij", false),
        ("ab", 10, "cdefghij", true),
        ("", 0, "abcdef", false),
        ("", 0, "abcde", true),
    ] {
        let mut nights = Nights {
            is_encrypted: true,
            ..Nights::default()
        };
        nights.back_up("abcdefghij", 20, "");
        nights.back_up("ab", 20, "cdefghij");
        nights.back_up(read, objects, left_out);
        assert_eq!(nights.has_loss(), is_loss, "{read} {objects} {left_out}");
    }
}

#[test]
fn the_archive_whose_own_objects_are_gone_stays_without_an_alarm() {
    let mut nights = Nights::default();
    nights.back_up("abcdefghij", 20, "");
    nights.back_up("a", 20, "bcdefghij");
    nights.back_up("a", 0, "bcdefghij");
    assert!(!nights.has_loss());
    assert_eq!(
        nights.holdings().archives_before_possible_losses(),
        [1].into()
    );
}

#[test]
fn tenants_that_shrank_shortly_before_a_loss_are_found_and_their_archives_stay() {
    for (hours, expected) in [(1, vec![(0, 'b')]), (2, vec![(0, 'b'), (1, 'a')])] {
        let mut nights = Nights {
            activate_every: Some(hours * 3_600),
            ..Nights::default()
        };
        nights.back_up("abcde", 20, "");
        nights.back_up("a", 20, "bcde");
        nights.back_up("a", 0, "bcde");
        nights.back_up("c", 30, "abde");
        nights.back_up("b", 19, "acde");
        nights.back_up("bcde", 0, "a");
        let holdings = nights.holdings();
        let onset = holdings.onset_of_loss_after(4).unwrap();
        let found =
            holdings.tenants_shrunk_during(&onset, "abcde".chars().map(hash), &nights.lists());
        let expected = expected
            .into_iter()
            .map(|(place, tenant)| (place, [hash(tenant)].into()));
        assert_eq!(found.unwrap(), Some(expected.collect()), "{hours}");
        assert!(holdings.archives_before_possible_losses().contains(&3));
        nights.archives[4].is_accepted = true;
        assert_eq!(
            nights.holdings().onset_of_loss_after(4).unwrap().archives,
            [0; 0]
        );
    }
}

#[test]
fn an_accepted_loss_covers_only_the_tenants_that_had_been_read_when_it_showed() {
    let mut nights = Nights {
        activate_every: Some(5 * 3_600),
        ..Nights::default()
    };
    nights.back_up("abc", 20, "");
    nights.back_up("a", 0, "bc");
    nights.back_up("b", 0, "ac");
    nights.archives[0].is_accepted = true;
    let holdings = nights.holdings();
    let onset = holdings.onset_of_loss_after(2).unwrap();
    let found = holdings.tenants_shrunk_during(&onset, "abc".chars().map(hash), &nights.lists());
    assert_eq!(found.unwrap(), Some([(0, [hash('b')].into())].into()));
    let kept = holdings.archives_around_recent_shrinkage(&[2].into());
    assert_eq!(Vec::from_iter(kept), [0, 1, 2]);
}

#[test]
fn the_earlier_copy_of_a_shrunken_tenant_stays_until_a_loss_would_have_shown() {
    // The third backup reads `objects` in `a`, which had 20. The fourth reads the tenants in `read`.
    for (hours, is_encrypted, objects, read, expected) in [
        (2, false, 19, "a", vec![0, 1, 2]),
        (2, false, 20, "a", vec![]),
        (2, true, 20, "a", vec![0, 1, 2, 3]),
        (1, false, 19, "a", vec![]),
        (2, false, 19, "ab", vec![]),
    ] {
        let mut nights = Nights {
            is_encrypted,
            activate_every: Some(hours * 3_600),
            ..Nights::default()
        };
        nights.back_up("ab", 20, "");
        nights.back_up("a", 20, "b");
        nights.back_up("a", objects, "b");
        nights.back_up(read, 20, if read == "a" { "b" } else { "" });
        let holdings = nights.holdings();
        let found = holdings.archives_around_recent_shrinkage(&[3].into());
        assert_eq!(Vec::from_iter(found), expected, "{hours} {objects} {read}");
        let retired = holdings.archives_around_recent_shrinkage(&BTreeSet::new());
        assert!(retired.is_empty());
    }
}

#[test]
fn tenants_in_use_count_as_shrunk_only_if_together_they_have_lost_a_tenth() {
    let mut nights = Nights::default();
    nights.back_up("abc", 100, "");
    let mut record = nights.start("abc");
    record.note_tenant_active(&hash('a'));
    record.note_tenant_active(&hash('b'));
    for (counts, has_shrunk) in [
        ([81, 100, 100], false),
        ([90, 90, 100], true),
        ([80, 500, 100], true),
        ([100, 100, 99], true),
    ] {
        let found = counts.map(|objects| ReadTenant {
            objects,
            is_resting: false,
        });
        let read = BTreeMap::from_iter("abc".chars().map(hash).zip(found));
        let holders = record.holders_of_shrunken_tenants(&read, false);
        assert_eq!(holders.len(), usize::from(has_shrunk), "{counts:?}");
    }
}

#[test]
fn an_ended_holder_stays_while_a_tenant_of_that_name_is_unread() {
    let mut nights = Nights::default();
    nights.back_up("xy", 20, "");
    nights.back_up("xy", 20, "");
    nights.back_up("y", 20, "n");
    assert_eq!(nights.needed(), [0; 0]);
    nights.back_up("y", 20, "xn");
    assert_eq!((nights.holder('x').0, nights.needed()), (None, vec![1]));
    nights.archives[1].is_verified = false;
    assert_eq!(nights.needed(), [0, 1]);
    nights.back_up("xy", 20, "n");
    assert_eq!(nights.needed(), [0; 0]);
}

#[test]
fn a_schema_shape_fits_only_a_schema_that_has_gained_properties() {
    let schema = |properties: &[(&str, &str)], model: &str| {
        let properties = properties
            .iter()
            .map(|(name, data_type)| json!({"name": name, "dataType": [data_type]}));
        let vectors = json!({"v": {"vectorizer": {"text2vec-ollama": {"model": model}}}});
        let class = json!({"class": "A", "properties": Vec::from_iter(properties), "vectorConfig": vectors});
        Definition::parse(class.to_string()).unwrap()
    };
    let shape = SchemaShape::of(&schema(&[("a", "text")], "m")).unwrap();
    assert!(shape.fits(&schema(&[("a", "text"), ("b", "int")], "m")));
    assert!(!shape.fits(&schema(&[("a", "int")], "m")));
    assert!(!shape.fits(&schema(&[("a", "text")], "n")));
    assert!(!shape.fits(&schema(&[], "m")));
    assert!(!SchemaShape::default().fits(&schema(&[], "m")));
}
