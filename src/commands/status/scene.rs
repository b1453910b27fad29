//! What `status` compares: the choice that a restore would make, and the server.

use std::collections::{BTreeMap, BTreeSet};

use super::past::Past;
use super::recovery::Recovery;
use super::server::ServerState;
use super::{RemedyWords, StatusRequest};
use crate::catalog::{Choice, Chosen, Entry};
use crate::commands::inventory::{CheckedCollection, Overview};
use crate::model::CollectionName;
use crate::weaviate::TenantStatus;

pub(super) struct Scene<'a> {
    pub request: &'a StatusRequest,
    /// `None` if the destination does not exist.
    pub overview: Option<&'a Overview>,
    pub choice: &'a Choice<'a>,
    /// The address of the server.
    pub address: &'a str,
    /// `None` if it cannot be reached.
    pub server: Option<&'a ServerState>,
    /// The collections that an unfinished job writes to. What they lack is a symptom.
    pub unfinished: &'a BTreeSet<String>,
    pub past: &'a Past,
    pub recovery: &'a Recovery<'a>,
}

impl<'a> Scene<'a> {
    /// The names in the request that are no patterns.
    pub fn named(&self) -> BTreeSet<String> {
        let names = self.request.selector.names.iter();
        let names = names.flat_map(|it| CollectionName::parse(it));
        let names = names.map(|it| it.to_string());
        names
            .filter(|it| self.request.selector.selects(it))
            .collect()
    }

    /// The names that the next backup is to save. Without a server, the archives say which there are.
    pub fn expected(&self) -> BTreeSet<String> {
        let (selector, mut all) = (&self.request.selector, self.named());
        match self.server {
            Some(server) => {
                let behind =
                    BTreeSet::from_iter(all.iter().filter_map(|it| server.aliases.get(it)));
                let own = server.collections.iter().filter(|it| !behind.contains(it));
                all.extend(own.filter(|it| selector.selects(it)).cloned());
            }
            None => {
                let selected = self.choice.selected(selector).into_iter();
                all.extend(
                    selected
                        .filter(|it| it.1.absence.is_none())
                        .map(|it| it.0.to_owned()),
                );
            }
        }
        all
    }

    /// The judged collections, by the names in their backups and by their own.
    pub fn checked(&self) -> BTreeMap<&'a str, &'a CheckedCollection> {
        let all = || self.overview.into_iter().flat_map(|it| &it.collections);
        let by_own =
            all().filter_map(|it| Some((&it.freshness.last.as_ref()?.entry.collection, it)));
        let by_name = all().map(|it| (&it.freshness.collection, it));
        by_own
            .chain(by_name)
            .map(|(name, it)| (name.as_str(), it))
            .collect()
    }

    /// The collections whose obstacles count. `col restore --all` does not look at the profile's list.
    pub fn restored(&self) -> Vec<&'a Chosen<'a>> {
        match self.request.is_narrowed {
            true => Vec::from_iter(
                self.choice
                    .selected(&self.request.selector)
                    .into_iter()
                    .map(|it| it.1),
            ),
            false => self.choice.collections.values().collect(),
        }
    }

    pub fn entry(&self, place: usize) -> &'a Entry {
        self.choice.holdings.entry(place)
    }

    /// True if an unfinished job writes to this collection, or to the one behind this alias.
    pub fn is_unfinished(&self, name: &str) -> bool {
        let behind = self.server.and_then(|it| it.aliases.get(name));
        self.unfinished
            .contains(behind.map_or(name, String::as_str))
    }

    pub fn backup_command(&self) -> String {
        let RemedyWords {
            profile,
            server,
            label,
            backup,
            ..
        } = &self.request.words;
        let offloaded = self.flags_for_offloaded();
        format!("elysiactl col backup{backup}{offloaded}{profile}{server}{label}")
    }

    /// The flags without which a backup of this server would exit with 3.
    pub fn flags_for_offloaded(&self) -> &str {
        if self.has_offloaded_tenants() {
            self.request.words.offloaded
        } else {
            ""
        }
    }

    pub fn has_offloaded_tenants(&self) -> bool {
        let tenants = self.server.into_iter().flat_map(|it| it.tenants.values());
        let mut states = tenants.flatten();
        states.any(|it| !matches!(it.1, TenantStatus::Hot | TenantStatus::Cold))
    }
}
