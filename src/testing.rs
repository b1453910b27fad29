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
        Change, ClearInactive, Comparison, DiffRequest, Difference, End, Session,
        create_collection, describe_job, diff, list_collections, list_jobs, prune_jobs, reseal,
        show_collection, state_at_source, verify, verify_live,
    };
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

pub mod model {
    pub use crate::model::key::{Key, Times};
    pub use crate::model::tenant::Tenant;
}

pub mod pipe {
    pub use crate::pipe::{Budget, Source, Vector, Visit, Walk};
}

pub mod retry {
    pub use crate::retry::Policy;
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
