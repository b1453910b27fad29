//! The inner items that the tests and benchmarks of this repository use. Other programs must not rely on them.

#![allow(
    missing_docs,
    reason = "each item has its documentation where it is defined"
)]

pub mod archive {
    pub use crate::archive::{
        Archive, Contents, Ending, Header, SinkOptions, UnfinishedArchive, verify,
    };
}

pub mod catalog {
    pub use crate::catalog::cached;
}

pub mod cli {
    pub use crate::cli::exit::ExitCode;
    pub use crate::cli::{CommandLine, Environment, Refusal, command};
}

pub mod commands {
    pub use crate::commands::{
        ClearInactive, create_collection, describe_job, list_collections, prune_jobs,
        show_collection,
    };
}

pub mod compare {
    pub use crate::compare::diff::{
        Change, Comparison, DiffRequest, Difference, End, diff, verify_live,
    };
    pub use crate::compare::verify::archive::{reseal, verify};
}

pub mod engine {
    pub use crate::engine::threads;
}

pub mod format {
    pub use crate::format::{
        Both, Digest, Digester, Encoder, Framing, LineWriter, Lines, Part, Shape, Vectors,
    };
}

pub mod job {
    pub use crate::job::lane::{Bounds, Conflicts, Cursor, Lane, Receipt, Written};
    pub use crate::job::spec::{Identity, Spec};
    pub use crate::job::step::{Facts, Step};
}

pub mod journal {
    pub use crate::journal::{Entry, Listed, Obligation, State, StateDir, Store, StoreKind};
}

pub mod live {
    pub use crate::live::identity::state_with_source_as_target as state_at_source;
}

pub mod model {
    pub use crate::model::key::{Key, Times};
    pub use crate::model::tenant::Tenant;
}

pub mod pipe {
    pub use crate::pipe::{Budget, Source, Vector, Visit, Walk};
}

pub mod recorded {
    pub use crate::recorded::list_jobs;
}

pub mod retry {
    pub use crate::retry::Policy;
}

pub mod session {
    pub use crate::session::Session;
}

pub mod storage {
    pub use crate::storage::{AppendFile, Call, Handle, Hooked, Local, Storage, Written};
}

pub mod weaviate {
    pub use crate::weaviate::{
        Client, CollectionSource, GrpcMethod, ReadPlan, Replicas, Role, ShardStatus,
        definitions_match,
    };
}
