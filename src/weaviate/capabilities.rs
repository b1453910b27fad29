//! Which server version can do what. No other file compares versions.
//!
//! The table comes from tests on 1.19, 1.24, 1.27, 1.32, 1.36 and 1.38 to 1.41, and from the source code of the releases.

/// Major and minor version.
pub(crate) type Version = (u32, u32);

/// The newest tested version.
pub(crate) const NEWEST_TESTED: Version = (1, 41);

/// A version with its patch number. The default stands for an unknown one, which can do nothing.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Release {
    version: Option<Version>,
    patch: u32,
    /// False for a candidate or a development build, which may lack what its number promises.
    is_final: bool,
}

impl Release {
    pub fn version(self) -> Option<Version> {
        self.version
    }
}

impl From<&str> for Release {
    fn from(text: &str) -> Self {
        let mut numbers = text.split(['.', '-', '+']);
        let mut next = || numbers.next()?.parse::<u32>().ok();
        Release {
            version: next().zip(next()),
            patch: next().unwrap_or(0),
            is_final: !text.contains('-'),
        }
    }
}

impl From<Option<Version>> for Release {
    fn from(version: Option<Version>) -> Self {
        Release {
            version,
            ..Release::default()
        }
    }
}

impl From<Version> for Release {
    fn from(version: Version) -> Self {
        Some(version).into()
    }
}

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
    /// A shard can get more replicas than the factor of its collection.
    ReplicaMovement,
    Aliases,
    /// Requests need the permissions that docs/permissions.md lists.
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
    /// The creation of a collection with a time to live needs the permission to delete its objects.
    TimeToLivePermission,
    /// The names of new properties must not end like those of the server's own indexes.
    ReservedSuffixes,
    /// Replicas are repaired in the background whatever the definition says, and `asyncEnabled` only reports that.
    DerivedRepairFlag,
    /// A graph computes a quantized vector again that a crash has lost.
    QuantizerRecovery,
    /// The geo index keeps its coordinates in memory, and does not drop them every three seconds.
    GeoCache,
    /// All replicas give an object the same update time when references are appended to it.
    SharedAppendTime,
    /// A deletion skips the shards in which its filter matches nothing, and stops counting one above its limit.
    BoundedDeletions,
    /// A shard stays writable while it trains a quantizer, so nothing shows that a training is under way.
    TrainingWhileWritable,
    /// The role `operator_metadata_reader` is built in.
    MetadataReaderRole,
    /// A permission ignores its `object`, and covers all objects.
    WholeCollectionPermissions,
    /// A permission keeps `.*` as it was typed, and does not expand it to `..*`.
    RegexDotStar,
    /// A database user can have `expiresAt`.
    UserExpiry,
    /// A collection that configures no vector gets no vector index, and no default vectorizer.
    VectorlessCollections,
    /// The filter strategy `pathseer`.
    PathSeer,
    /// A new index with rotational quantization must have the distance cosine, dot or l2-squared.
    RqDistanceCheck,
    /// Quantizers have `rescoreFactor`, and choose their `rescoreLimit` themselves.
    AutomaticRescoring,
}

impl Capability {
    /// The first version of which every release has this capability.
    pub const fn since(self) -> Version {
        let minor = match self {
            Self::Cursor => 18,
            Self::CurrentApi => 27,
            Self::MultiVectors => 29,
            Self::BlockMaxWand | Self::MixedVectors => 30,
            Self::Muvera | Self::ReplicaMovement => 31,
            Self::Aliases | Self::CurrentPermissions | Self::RotationalQuantization => 32,
            Self::OneBitRotationalQuantization | Self::SkipDefaultQuantization => 33,
            Self::FlatRotationalQuantization => 34,
            Self::FlatSkipDefaultQuantization | Self::TimeToLive | Self::TokenizerDictionary => 35,
            Self::UniqueReferences | Self::ShortWriteRetries | Self::TimeToLivePermission => 36,
            Self::StopwordPresets | Self::TextAnalyzer | Self::MajorityCount => 37,
            Self::QuantizerRecovery | Self::ReservedSuffixes | Self::DerivedRepairFlag => 38,
            Self::SharedAppendTime => 38,
            Self::FourBitRotationalQuantization => 39,
            Self::WholeRepairs | Self::ReplicaStatus | Self::RefusedBatches | Self::GeoCache => 40,
            Self::BoundedDeletions | Self::TrainingWhileWritable => 40,
            Self::MetadataReaderRole | Self::WholeCollectionPermissions => 40,
            Self::VectorlessCollections | Self::PathSeer => 40,
            Self::UserExpiry | Self::RqDistanceCheck | Self::AutomaticRescoring => 41,
            Self::RegexDotStar => 42,
        };
        (1, minor)
    }

    /// The earlier versions that have this capability from some patch release on.
    const fn backported_in(self) -> &'static [(Version, u32)] {
        match self {
            Self::SkipDefaultQuantization => &[((1, 32), 5)],
            Self::TokenizerDictionary => &[((1, 34), 1)],
            Self::QuantizerRecovery => &[((1, 35), 19), ((1, 36), 13), ((1, 37), 2)],
            Self::ReservedSuffixes => &[((1, 35), 20), ((1, 36), 15), ((1, 37), 5)],
            Self::SharedAppendTime => &[((1, 36), 18), ((1, 37), 8)],
            Self::GeoCache | Self::RefusedBatches => &[((1, 38), 10), ((1, 39), 1)],
            Self::WholeRepairs => &[((1, 37), 14), ((1, 38), 7), ((1, 39), 0)],
            Self::BoundedDeletions => &[((1, 39), 7)],
            Self::MetadataReaderRole => &[((1, 39), 10)],
            Self::WholeCollectionPermissions => &[((1, 38), 16), ((1, 39), 6)],
            Self::RegexDotStar => &[((1, 40), 9), ((1, 41), 1)],
            _ => &[],
        }
    }

    /// True if this release has the capability. Without a patch number, true if every release of the version has it.
    pub fn is_in(self, release: impl Into<Release>) -> bool {
        let release: Release = release.into();
        let is_patched = |&(version, first): &(Version, u32)| {
            release.version == Some(version) && (release.patch, release.is_final) >= (first, true)
        };
        release.version >= Some(self.since()) || self.backported_in().iter().any(is_patched)
    }

    /// The first version that has this capability, such as `1.32`.
    pub fn first_release(self) -> String {
        let (major, minor) = self.since();
        format!("{major}.{minor}")
    }
}
