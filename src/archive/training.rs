//! Whether the PQ or SQ of a collection was trained when it was read.
//!
//! An archive records it among its notes, so that every release can read it. These texts are part of the format.

use std::collections::BTreeMap;

use crate::model::Tenant;

const NOTE_PREFIX: &str = "quantizer: ";
const STATE_NAMES: [(Option<bool>, &str); 3] = [
    (Some(true), "trained"),
    (Some(false), "untrained"),
    (None, "unknown"),
];

/// The state of the quantizer in each tenant. By default, nothing is known.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct QuantizerTrainingStates {
    usual: Option<bool>,
    exceptions: BTreeMap<Tenant, Option<bool>>,
}

impl QuantizerTrainingStates {
    /// Summarises the states of all tenants that are read.
    pub fn of(mut states: BTreeMap<Tenant, Option<bool>>) -> Self {
        let tenants_in = |state: &Option<bool>| states.values().filter(|it| *it == state).count();
        let usual = STATE_NAMES
            .map(|(state, _)| state)
            .into_iter()
            .max_by_key(tenants_in);
        let usual = usual.flatten();
        states.retain(|_, state| *state != usual);
        QuantizerTrainingStates {
            usual,
            exceptions: states,
        }
    }

    /// Whether the quantizer of this tenant was trained; `None` if that is unknown.
    pub fn is_trained(&self, tenant: &Tenant) -> Option<bool> {
        *self.exceptions.get(tenant).unwrap_or(&self.usual)
    }

    /// The states for a selection of the objects: trained becomes unknown. The selected objects may be too few to learn
    /// from, although the whole source was not.
    pub fn with_trained_as_unknown(mut self) -> Self {
        for state in self.exceptions.values_mut().chain([&mut self.usual]) {
            *state = state.filter(|is_trained| !is_trained);
        }
        self
    }

    /// The notes that record these states in an archive.
    pub fn notes(&self) -> Vec<String> {
        let mut notes = Vec::new();
        for (state, word) in STATE_NAMES {
            let named = self.exceptions.iter().filter(|(_, own)| **own == state);
            let names = Vec::from_iter(named.map(|(tenant, _)| tenant.as_str()));
            if state.is_some() && state == self.usual {
                notes.push(format!("{NOTE_PREFIX}{word}"));
            } else if !names.is_empty() {
                notes.push(format!("{NOTE_PREFIX}{word} in {}", names.join(" ")));
            }
        }
        notes
    }

    /// Reads the training states from the notes of an archive.
    pub fn from_notes(notes: &[String]) -> Self {
        let mut found = QuantizerTrainingStates::default();
        for note in notes.iter().filter_map(|it| it.strip_prefix(NOTE_PREFIX)) {
            let (word, names) = note.split_once(" in ").unwrap_or((note, ""));
            let state = STATE_NAMES
                .iter()
                .find(|(_, name)| *name == word)
                .and_then(|(state, _)| *state);
            if names.is_empty() {
                found.usual = state;
            }
            let named = names.split_whitespace().map(Tenant::named);
            found.exceptions.extend(named.map(|it| (it, state)));
        }
        found
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_notes_keep_the_state_of_every_tenant() {
        let tenants = ["a", "in", "trained", "z"].map(Tenant::named);
        for number in 0..81 {
            let state = |at: usize| STATE_NAMES[number / 3usize.pow(at as u32) % 3].0;
            let states = BTreeMap::from_iter((0..4).map(|at| (tenants[at].clone(), state(at))));
            let read = QuantizerTrainingStates::from_notes(
                &QuantizerTrainingStates::of(states.clone()).notes(),
            );
            for (tenant, state) in &states {
                assert_eq!(read.is_trained(tenant), *state, "{states:?}");
            }
        }
    }

    #[test]
    fn only_the_exceptions_are_named() {
        let states = [("a", true), ("b", false), ("c", false)];
        let states = states.map(|(name, state)| (Tenant::named(name), Some(state)));
        let notes = QuantizerTrainingStates::of(states.into()).notes();
        assert_eq!(notes, ["quantizer: trained in a", "quantizer: untrained"]);
        assert_eq!(
            QuantizerTrainingStates::of(BTreeMap::new()),
            QuantizerTrainingStates::default()
        );
    }
}
