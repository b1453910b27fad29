//! Which server version can do what. No other file compares versions.
//!
//! The table comes from tests on 1.19, 1.24, 1.27, 1.32, 1.36 and 1.40, and from the source code of the releases.

/// Major and minor version.
pub(crate) type Version = (u32, u32);

/// The newest tested version.
pub(crate) const NEWEST_TESTED: Version = (1, 40);

/// Something that only servers from some version on can do.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Capability {
    /// Objects are listed in the order of their ids. Older servers cannot be read.
    Cursor,
    /// Definitions and gRPC messages have today's form. Older servers are only read, over REST.
    CurrentApi,
    MultiVectors,
    BlockMaxWand,
    /// Named vectors together with an unnamed vector.
    MixedVectors,
    Muvera,
    Aliases,
    /// Requests need the permissions that docs/reference/permissions.md lists.
    CurrentPermissions,
    RotationalQuantization,
    OneBitRotationalQuantization,
    SkipDefaultQuantization,
    FlatRotationalQuantization,
    FlatSkipDefaultQuantization,
    TimeToLive,
    TokenizerDictionary,
    UniqueReferences,
    StopwordPresets,
    TextAnalyzer,
    /// A count is that of the majority of the replicas, and not that of the replica that answers.
    MajorityCount,
    FourBitRotationalQuantization,
    /// A listing above level ONE repairs a replica with the whole object. Version 1.36 writes only the parts that the
    /// listing has asked for, which destroys the object on that replica.
    WholeRepairs,
    /// The list of shards has the status of each replica.
    ReplicaStatus,
    /// Every object of a batch that a read-only shard refuses is reported as failed.
    RefusedBatches,
    /// A node stops repeating a write to another node after about 11 seconds, and not after a minute.
    ShortWriteRetries,
}

impl Capability {
    /// The first version that has it.
    pub const fn since(self) -> Version {
        let minor = match self {
            Self::Cursor => 18,
            Self::CurrentApi => 27,
            Self::MultiVectors => 29,
            Self::BlockMaxWand | Self::MixedVectors => 30,
            Self::Muvera => 31,
            Self::Aliases | Self::CurrentPermissions | Self::RotationalQuantization => 32,
            // The second one was added within version 1.32.
            Self::OneBitRotationalQuantization | Self::SkipDefaultQuantization => 33,
            Self::FlatRotationalQuantization => 34,
            Self::FlatSkipDefaultQuantization | Self::TimeToLive => 35,
            Self::TokenizerDictionary | Self::UniqueReferences => 36,
            Self::StopwordPresets | Self::TextAnalyzer | Self::MajorityCount => 37,
            Self::FourBitRotationalQuantization => 39,
            Self::WholeRepairs
            | Self::ReplicaStatus
            | Self::RefusedBatches
            | Self::ShortWriteRetries => 40,
        };
        (1, minor)
    }

    /// True if servers of this version have it; false for an unknown version.
    pub fn is_in(self, version: impl Into<Option<Version>>) -> bool {
        version.into() >= Some(self.since())
    }

    /// The first version that has it, such as `1.32`.
    pub fn first_release(self) -> String {
        let (major, minor) = self.since();
        format!("{major}.{minor}")
    }
}
