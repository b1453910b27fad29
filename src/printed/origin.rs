//! What the running command passes on to the commands that it prints.
//!
//! `cli` sets it for the whole process. A program that uses the library sets nothing, and its commands get no such flags.

use std::sync::{LazyLock, PoisonError, RwLock, RwLockReadGuard};

use super::Flag;

static ORIGIN: LazyLock<RwLock<Origin>> = LazyLock::new(RwLock::default);

#[derive(Default)]
pub(super) struct Origin {
    /// The arguments of the running command, quoted for a shell and without secrets.
    pub typed: Vec<String>,
    pub server: ServerFlags,
    /// The address to which the flags in `server` lead, once the running command has connected.
    pub address: Option<String>,
    pub places: PlaceFlags,
}

/// The flags with which the running command reaches its server and opens its archives.
#[derive(Default)]
pub(crate) struct ServerFlags {
    /// The flags that select the profile and the file with variables.
    pub profile: Vec<Flag>,
    /// The flags for the address, the API key and the certificates.
    pub connection: Vec<Flag>,
    /// The flags for the gRPC address, the API key and the certificates of a copy's target.
    pub target: Vec<Flag>,
    /// The flags that decrypt archives.
    pub keys: Vec<Flag>,
}

/// The flags with which the running command finds its jobs, its archives and its other files.
#[derive(Default)]
pub(crate) struct PlaceFlags {
    /// `--state-dir`, or `--checkpoint` with the flags that open the checkpoint.
    pub jobs: Vec<Flag>,
    /// `--state-dir` if the user has typed it, or the checkpoint of a restore. A new job must go to the same place, or
    /// `status` and a repeated restore would not see it.
    pub new_jobs: Vec<Flag>,
    /// `--from` with the destination of the archives.
    pub archives: Vec<Flag>,
    /// `--cluster-label`, which selects the archives of one server.
    pub label: Vec<Flag>,
    /// The flags whose values a request does not keep as they were typed, such as the path of `--schema`. A printed
    /// command gets them only through [`Flag::AsTyped`].
    pub inputs: Vec<Flag>,
}

impl Origin {
    /// The `flag` of a printed command. A [`Flag::AsTyped`] gets its value, if the running command has one.
    pub fn with_typed_value<'a>(&'a self, flag: &'a Flag) -> &'a Flag {
        let is_meant = |it: &&Flag| matches!(flag, Flag::AsTyped(name, _) if *name == it.name());
        self.places.inputs.iter().find(is_meant).unwrap_or(flag)
    }
}

pub(super) fn current() -> RwLockReadGuard<'static, Origin> {
    ORIGIN.read().unwrap_or_else(PoisonError::into_inner)
}

fn update(change: impl FnOnce(&mut Origin)) {
    change(&mut ORIGIN.write().unwrap_or_else(PoisonError::into_inner));
}

/// Sets the arguments that `PrintedCommand::same` repeats. They must be quoted for a shell, and hold no secret.
pub(crate) fn set_typed_words(words: Vec<String>) {
    update(|origin| origin.typed = words);
}

/// Sets the flags with which printed commands reach the server from now on.
pub(crate) fn set_server_flags(flags: ServerFlags) {
    update(|origin| origin.server = flags);
}

/// Sets the address of the server that the flags of [`set_server_flags`] are meant for.
pub(crate) fn set_server_address(url: &str) {
    update(|origin| origin.address = Some(url.trim_end_matches('/').to_owned()));
}

/// Sets the flags with which printed commands find jobs and archives from now on.
pub(crate) fn set_place_flags(flags: PlaceFlags) {
    update(|origin| origin.places = flags);
}
