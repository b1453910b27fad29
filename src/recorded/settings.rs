//! Reads what the identity of a job stores as text: its named settings and its joined lists.

use super::kind::ExactKind;
use super::setting_names as names;
use crate::count::join_names_for_display;
use crate::job::Identity;

/// The separator between the sources, the targets and the hashes of a job with several collections.
const SEPARATOR: &str = ", ";

/// What a job does with inactive tenants.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum InactiveTenants {
    Refused,
    Activated,
    /// A backup activates those that `--activate-every` must read.
    ActivatedWhenDue,
    /// They are activated by a job of the first release, which is not converted yet.
    Woken,
    /// A clear keeps them with their objects.
    Kept,
    /// The job does not look into them: a backup or a copy leaves them out, and a clear deletes them uncounted.
    Unread,
}

/// The settings of a recorded job, or of the job that a command asks for.
#[derive(Clone, Copy)]
pub(crate) struct JobSettings<'a>(&'a Identity);

impl<'a> JobSettings<'a> {
    pub fn of(identity: &'a Identity) -> Self {
        JobSettings(identity)
    }

    /// Rewrites the settings of a job of the first release in today's words.
    pub fn convert_from_first_release(identity: &mut Identity) {
        for (name, value) in &mut identity.settings {
            if name == names::INACTIVE_TENANTS && value == "woken" {
                "activated".clone_into(value);
            }
        }
    }

    fn value(self, name: &str) -> Option<&'a str> {
        self.0.setting_value(name)
    }

    /// True if the destination of the backup is append-only.
    pub fn is_append_only(self) -> bool {
        self.value(names::APPEND_ONLY).is_some()
    }

    /// True if the Unix group may read the archive of the backup.
    pub fn is_group_readable(self) -> bool {
        self.value(names::READERS).is_some()
    }

    /// True if the backup goes to a pipe, so that it cannot be resumed.
    pub fn is_piped(self) -> bool {
        self.value(names::OUTPUT).is_some()
    }

    /// True if the backup or the clear has `--block-writes`.
    pub fn blocks_writes(self) -> bool {
        self.value(names::WRITES).is_some()
    }

    /// True if the restore has `--replace`.
    pub fn replaces(self) -> bool {
        self.value(names::REPLACE).is_some()
    }

    /// True if the restore has `--backup-to`.
    pub fn backs_up_first(self) -> bool {
        self.value(names::BACKUP_FIRST).is_some()
    }

    /// True if the restore writes a tenant of its archive under another name.
    pub fn moves_tenant(self) -> bool {
        self.value(names::MOVED_TENANT).is_some()
    }

    /// True if the job leaves cross-references out.
    pub fn skips_references(self) -> bool {
        self.value(names::REFERENCES).is_some()
    }

    /// True if the clear also deletes the objects that are written after its start.
    pub fn deletes_new_objects(self) -> bool {
        self.value(names::NEW_OBJECTS).is_some()
    }

    /// The label of the cluster that the backup reads.
    pub fn cluster_label(self) -> Option<&'a str> {
        self.value(names::CLUSTER_LABEL)
    }

    /// The note that the backup stores in its archive.
    pub fn note(self) -> Option<&'a str> {
        self.value(names::NOTE)
    }

    /// The hash of the user's changes to the schema of a restore or a copy; `None` without changes.
    pub fn schema_change_hash(self) -> Option<&'a str> {
        self.value(names::SCHEMA)
    }

    /// How the restore reads the files of other programs; `None` for the defaults.
    pub fn reading_as_json(self) -> Option<&'a str> {
        self.value(names::READING)
    }

    /// The id of the earlier job whose rejected objects the restore sends again.
    pub fn retried_job(self) -> Option<&'a str> {
        self.value(names::RETRIED)
    }

    /// The method of the clear, by its name on the command line.
    pub fn clear_method(self) -> Option<&'a str> {
        self.value(names::METHOD)
    }

    /// True if the clear deletes the objects by their ids, and so keeps the collection.
    pub fn clears_by_id(self) -> bool {
        self.clear_method() == Some("by-id")
    }

    /// True if the job has `--ids`.
    pub fn selects_ids(self) -> bool {
        self.value(Identity::IDS).is_some()
    }

    /// The tags that the backup stores in its archive.
    pub fn tags(self) -> impl Iterator<Item = &'a str> {
        self.value(names::TAGS)
            .unwrap_or_default()
            .split_terminator(',')
    }

    pub fn inactive_tenants(self) -> InactiveTenants {
        match self.value(names::INACTIVE_TENANTS) {
            None => InactiveTenants::Refused,
            Some("activated") => InactiveTenants::Activated,
            Some("activated when due") => InactiveTenants::ActivatedWhenDue,
            Some("woken") => InactiveTenants::Woken,
            Some("left as they are") => InactiveTenants::Kept,
            Some(_) => InactiveTenants::Unread,
        }
    }

    /// True if the job activates inactive tenants: all of them, or those that `--activate-every` must read.
    pub fn activates_tenants(self) -> bool {
        matches!(
            self.inactive_tenants(),
            InactiveTenants::Activated | InactiveTenants::ActivatedWhenDue
        )
    }

    /// True if `other` treats inactive tenants in another way, and is equal in all else.
    pub fn differs_only_in_inactive_tenants(self, other: &Identity) -> bool {
        matches!(&self.0.differences(other)[..], [(name, ..)] if name == names::INACTIVE_TENANTS)
    }

    /// The alias that the restore switches to `target`.
    pub fn alias_of(self, target: &str) -> Option<&'a str> {
        self.value(&format!("{}{target}", names::ALIAS_OF))
    }

    /// True if the restore switches an alias to any of its targets.
    pub fn switches_alias(self) -> bool {
        self.0
            .settings
            .iter()
            .any(|(name, _)| name.starts_with(names::ALIAS_OF))
    }

    /// The collections or archives that the job reads. A path that contains the separator comes in pieces.
    pub fn sources(self) -> impl Iterator<Item = &'a str> {
        self.0.source.split(SEPARATOR)
    }

    /// The hash of each archive that the job reads.
    pub(super) fn archive_hashes(self) -> impl Iterator<Item = &'a str> {
        self.0.archive_hash.split(SEPARATOR)
    }

    /// The job's source between backticks, shortened if it lists many archives or collections.
    pub fn quoted_source(self) -> String {
        self.quote(&self.0.source)
    }

    /// The job's target between backticks, shortened if it lists many collections.
    pub fn quoted_target(self) -> String {
        self.quote(&self.0.target)
    }

    fn quote(self, end: &str) -> String {
        let mut all: Vec<&str> = end.split(SEPARATOR).collect();
        // A path may contain the separator itself.
        if all.len() != self.0.collections.len() {
            all = vec![end];
        }
        all.dedup();
        format!("`{}`", join_names_for_display(&all))
    }

    /// The names and values of the settings that differ from the defaults, for `jobs show`. Those that only identify
    /// the job or its kind are left out.
    pub fn unusual(self) -> Vec<(String, String)> {
        let usual = Identity::of(self.0.kind, &self.0.source, &self.0.target);
        let mut shown = Vec::new();
        for (name, value, _) in self.0.differences(&usual) {
            match (name.as_str(), value.as_str()) {
                ("collections" | "archive hash" | names::DRILL | names::REPAIR, _) => {}
                ("format", "json") | ("compression", "none") => {}
                (names::SCHEMA, _) if ExactKind::of(self.0) == ExactKind::Deletion => {}
                (names::SCHEMA, _) => shown.push(("schema".to_owned(), "changed".to_owned())),
                _ => shown.push((name, value)),
            }
        }
        shown
    }
}
