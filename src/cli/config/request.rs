//! The input of [`resolve`](super::resolve), and the origins of flags and variables.

use std::collections::{BTreeMap, BTreeSet};

use super::address::Address;
use super::profile::Profile;
use super::{Origin, Purpose, Sourced};
use crate::cli::flags::Environment;
use crate::cli::flags::globals::ConnectionArgs;

/// The inputs from which the connection settings are resolved: the flags, the environment, the command's purpose, and a
/// resumed job.
#[derive(Clone, Copy, Debug)]
pub struct Request<'a> {
    /// The flags.
    pub args: &'a ConnectionArgs,
    /// The variable of each flag that was set by the environment, by the flag's name.
    pub variables: &'a BTreeMap<String, String>,
    /// The environment.
    pub environment: &'a Environment,
    /// What the command does to the server.
    pub purpose: Purpose,
    /// True if a variable may name another server than `--profile` or `--env-file`.
    pub allows_two_addresses: bool,
    /// The job that the run continues, if any.
    pub job: Option<&'a OfJob>,
}

/// What the resolution of connection settings needs to know about a job that is resumed or cancelled.
#[derive(Clone, Debug)]
pub struct OfJob {
    /// The id of the job.
    pub id: String,
    /// The names of the flags whose values come from the job.
    pub flags: BTreeSet<&'static str>,
    /// True if the job has recorded its connection settings. A job of an earlier version recorded only its address.
    pub is_kept: bool,
    /// True if the job's API key is in the settings of weaviate-cli.
    pub uses_weaviate_cli: bool,
}

/// The profile in use, with its address.
pub(super) struct ChosenProfile {
    pub(super) name: Sourced<String>,
    pub(super) profile: Profile,
    pub(super) address: Option<Address>,
}

impl ChosenProfile {
    pub(super) fn origin(&self) -> Origin {
        Origin::Profile(self.name.value.clone())
    }
}

impl Request<'_> {
    pub(super) fn origin_of_flag(&self, name: &'static str) -> Origin {
        if let Some(job) = self.job.filter(|job| job.flags.contains(name)) {
            return Origin::Job(job.id.clone());
        }
        match self.variables.get(name) {
            Some(variable) => Origin::Environment(variable.clone()),
            None => Origin::Flag(name),
        }
    }

    pub(super) fn first_set_variable(&self, names: &[&str]) -> Option<Sourced<&str>> {
        names.iter().find_map(|name| {
            let value = self.environment.get(name)?;
            Some(Sourced {
                value,
                origin: Origin::Environment((*name).to_owned()),
            })
        })
    }
}
