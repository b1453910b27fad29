//! The header of an archive: the metadata and the definition before its objects.
//!
//! The text of a header is canonical: its hash identifies a job's archive, and any damage changes it. `object_count`,
//! `finished`, `resumed` and `sealed` have a fixed width, because they are known only at the end, when the header is
//! overwritten in place. In documents of other programs almost everything may be missing.

use jiff::Timestamp;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::error::{Error, Kind, Result};
use crate::format::{Codec, damaged};
use crate::model::{CollectionName, Definition};

/// The version of the archive format for files and folders.
pub const VERSION: &str = "1.0";
/// The version of a document that was written to a pipe: its header lacks what is known only at the end.
const STREAMED_DOCUMENT_VERSION: &str = "1.1";

/// The version of a folder with features: a base, a differential, or an encrypted one.
pub(super) const VERSION_2: &str = "2.0";

/// The members of `metadata` that a header is parsed from.
pub(super) const METADATA_NAMES: [&str; 12] = [
    "version",
    "timestamp",
    "collection",
    "weaviate_version",
    "type",
    "object_count",
    "batch_size",
    "options",
    "started",
    "finished",
    "resumed",
    "sealed",
];

/// Whether an archive has objects.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Contents {
    /// Definition and objects.
    Full,
    /// Only the definition; `object_count` is the number of objects in the collection.
    SchemaOnly,
}

impl Contents {
    /// The value of `type` in the header's metadata.
    pub fn name(self) -> &'static str {
        match self {
            Contents::Full => "full",
            Contents::SchemaOnly => "schema-only",
        }
    }
}

/// The options of the backup.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Options {
    /// `json`, `jsonl` or `parquet`; set when the archive is created.
    pub format: String,
    /// `none`, `gzip`, `zstd` or `lz4`; set when the archive is created.
    pub compression: String,
    /// The patterns that selected tenants, as typed; empty means all.
    pub tenants: Vec<String>,
    /// A hash of the names of the selected tenants; empty if all were, and in archives of earlier versions.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub tenants_hash: String,
    /// Inactive tenants that were left out.
    pub skipped_tenants: Vec<String>,
    /// The filter, as typed.
    pub filter: Option<String>,
    /// The number of the ids that selected objects, and their hash; empty without ids.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub ids: String,
    /// The selected properties; empty means all.
    pub properties: Vec<String>,
    /// False if vectors were left out.
    pub vectors: bool,
    /// False if only the schema was saved, as in the documents of the Python elysiactl; set when the archive is created.
    /// Folders and the documents of earlier versions lack it, and their seal and hash depend on that.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub include_data: Option<bool>,
    /// The collections that were backed up together, including this one; empty if it was alone.
    pub group: Vec<String>,
    /// The id of the job.
    pub job: String,
    /// The shard names of the source. A collection with tenants has hashes instead, each after a `#`.
    pub incarnation: Vec<String>,
    /// The label or the address of the cluster; empty in archives of earlier versions.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub cluster: String,
    /// The user's tags.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub tags: Vec<String>,
    /// The user's note.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub note: String,
}

impl Options {
    /// The first character of an entry of `incarnation` that is not a shard name.
    pub(crate) const NON_SHARD_ENTRY_PREFIX: char = '#';

    /// The shard names of the source; empty if they do not identify it.
    pub(crate) fn shards(&self) -> Vec<String> {
        let names = self.incarnation.iter();
        names
            .filter(|it| !it.starts_with(Self::NON_SHARD_ENTRY_PREFIX))
            .cloned()
            .collect()
    }
}

impl Default for Options {
    fn default() -> Self {
        Options {
            format: String::new(),
            compression: String::new(),
            tenants: Vec::new(),
            tenants_hash: String::new(),
            skipped_tenants: Vec::new(),
            filter: None,
            ids: String::new(),
            properties: Vec::new(),
            vectors: true,
            include_data: None,
            group: Vec::new(),
            job: String::new(),
            incarnation: Vec::new(),
            cluster: String::new(),
            tags: Vec::new(),
            note: String::new(),
        }
    }
}

/// What an archive states before its objects: the collection and its definition, and the options and times of the
/// backup.
#[derive(Clone, Debug, PartialEq)]
pub struct Header {
    /// The collection.
    pub collection: CollectionName,
    /// The server's version, or `unknown`.
    pub weaviate_version: String,
    /// Whether the archive has objects.
    pub contents: Contents,
    /// The number of objects in the archive, 0 until it is complete. Without objects, their number in the collection.
    pub object_count: u64,
    /// The maximum number of objects in a batch, 0 if unknown.
    pub batch_size: u32,
    /// The options of the backup.
    pub options: Options,
    /// The start of the backup, in whole seconds; 1970 if a foreign document does not have it.
    pub started: Timestamp,
    /// The end of the backup.
    pub finished: Option<Timestamp>,
    /// How often the backup was resumed.
    pub resumed: u32,
    /// True for a document of version 1.1, which has `object_count` and `finished` in its trailer.
    pub is_streamed: bool,
    /// The definition of the collection.
    pub definition: Definition,
}

impl Header {
    /// The header of a backup that starts at `started`.
    pub fn new(definition: Definition, contents: Contents, started: Timestamp) -> Result<Self> {
        Ok(Header {
            collection: definition.name()?,
            weaviate_version: "unknown".to_owned(),
            contents,
            object_count: 0,
            batch_size: 0,
            options: Options::default(),
            started: Timestamp::from_second(started.as_second()).unwrap_or(started),
            finished: None,
            resumed: 0,
            is_streamed: false,
            definition,
        })
    }

    /// A copy for the readers and writers of parts. It lacks the names of the skipped tenants, which may be very many.
    pub(crate) fn without_skipped_tenants(&self) -> Header {
        let mut header = self.clone();
        header.options.skipped_tenants = Vec::new();
        header
    }

    /// The header as it was before the archive was complete.
    pub(crate) fn without_final_fields(&self) -> Header {
        let object_count = match self.contents {
            Contents::Full => 0,
            Contents::SchemaOnly => self.object_count,
        };
        Header {
            object_count,
            finished: None,
            resumed: 0,
            is_streamed: false,
            ..self.clone()
        }
    }

    /// The header with which an archive of this format and compression starts.
    pub(super) fn for_new_archive(&self, format: &str, codec: Codec) -> Header {
        let mut header = self.without_final_fields();
        header.options.format = format.to_owned();
        header.options.compression = codec.name().to_owned();
        header.options.include_data = (format == "json").then_some(self.contents == Contents::Full);
        header
    }

    /// The hash that identifies this archive from the start: blake3 of the initial metadata and definition.
    pub fn hash(&self) -> String {
        blake3::hash(
            self.without_final_fields()
                .to_unclosed_json(false)
                .as_bytes(),
        )
        .to_hex()
        .to_string()
    }

    /// The header's `metadata` member as JSON text. It has the same length before and after the archive is sealed.
    pub(crate) fn metadata(&self, is_sealed: bool) -> String {
        self.metadata_json_for_version(
            if self.is_streamed {
                STREAMED_DOCUMENT_VERSION
            } else {
                VERSION
            },
            is_sealed,
        )
    }

    /// The metadata text of version 2.0. It is never written again, and so lacks what is known only at the end.
    pub(super) fn version_2_metadata_json(&self) -> String {
        let lasting = Header {
            is_streamed: true,
            ..self.clone()
        };
        lasting.metadata_json_for_version(VERSION_2, false)
    }

    fn metadata_json_for_version(&self, version: &str, is_sealed: bool) -> String {
        let finished = match &self.finished {
            Some(time) => quoted(&format_time(time)),
            None => "null".to_owned(),
        };
        let count = match (self.is_streamed, self.contents) {
            (true, Contents::Full) => String::new(),
            _ => format!(r#""object_count":{:<20},"#, self.object_count),
        };
        let resumed = self.resumed;
        let end = if self.is_streamed {
            r#""sealed":"trailer""#.to_owned()
        } else {
            format!(r#""finished":{finished:<22},"resumed":{resumed:<10},"sealed":{is_sealed:<5}"#)
        };
        // Serialising strings cannot fail.
        let options = serde_json::to_string(&self.options).unwrap_or_default();
        format!(
            concat!(
                r#"{{"version":{},"timestamp":{},"collection":{},"weaviate_version":{},"type":"{}",{}"#,
                r#""batch_size":{},"options":{},"started":{},{}}}"#
            ),
            quoted(version),
            quoted(&format_time(&self.started)),
            quoted(self.collection.as_str()),
            quoted(&self.weaviate_version),
            self.contents.name(),
            count,
            self.batch_size,
            options,
            quoted(&format_time(&self.started)),
            end,
        )
    }

    /// The header as JSON text: the start of a document; with a closing brace, the metadata file of a folder.
    pub(crate) fn to_unclosed_json(&self, is_sealed: bool) -> String {
        format!(
            r#"{{"metadata":{},"schema":{}"#,
            self.metadata(is_sealed),
            self.definition.text()
        )
    }

    /// Parses metadata of version 1.0 or 1.1, or without a version, whichever program wrote it.
    pub(crate) fn parse(metadata: &str, definition: Definition) -> Result<Self> {
        Header::parse_version(metadata, definition, &[VERSION, STREAMED_DOCUMENT_VERSION])
    }

    /// Parses metadata of one of these versions.
    pub(super) fn parse_version(
        metadata: &str,
        definition: Definition,
        versions: &[&str],
    ) -> Result<Self> {
        let found: Value = serde_json::from_str(metadata)
            .map_err(|cause| damaged("the metadata are not JSON").with_cause(cause))?;
        check_version(&found, versions)?;
        let text = |name: &str| found.get(name).and_then(Value::as_str);
        let number = |name: &str| found.get(name).and_then(Value::as_u64).unwrap_or(0);
        let time = |name: &str| text(name).map(parse_time).transpose();
        let started = match time("started")? {
            Some(started) => started,
            None => time("timestamp")?.unwrap_or(Timestamp::UNIX_EPOCH),
        };
        let options = found.get("options").cloned().unwrap_or(Value::Null);
        Ok(Header {
            collection: checked_collection_name(text("collection"), &definition)?,
            weaviate_version: text("weaviate_version").unwrap_or("unknown").to_owned(),
            contents: parse_contents(text("type"))?,
            object_count: number("object_count"),
            batch_size: u32::try_from(number("batch_size")).unwrap_or(0),
            // The options of other programs are ignored; ours are covered by the seal.
            options: serde_json::from_value(options).unwrap_or_default(),
            started,
            finished: time("finished")?,
            resumed: u32::try_from(number("resumed")).unwrap_or(0),
            is_streamed: text("version") == Some(STREAMED_DOCUMENT_VERSION),
            definition,
        })
    }
}

impl Header {
    /// Parses the metadata of another program's file into a header. A value that is not understood gets a default and
    /// is reported in `notes`, so that it does not stop a restore.
    pub(crate) fn parse_foreign_metadata(
        metadata: &str,
        definition: Definition,
        notes: &mut Vec<String>,
    ) -> Result<Self> {
        let found: Value = serde_json::from_str(metadata).unwrap_or(Value::Null);
        let text = |name: &str| found.get(name).and_then(Value::as_str);
        let number = |name: &str| found.get(name).and_then(Value::as_u64).unwrap_or(0);

        if let Some(version) = found
            .get("version")
            .filter(|it| it.as_str() != Some(VERSION))
        {
            notes.push(format!(
                "the version `{}` of the document is unknown",
                unquoted(version)
            ));
        }

        let mut times = ["started", "timestamp"].into_iter().filter_map(text);
        let started = match times.next() {
            None => Timestamp::UNIX_EPOCH,
            Some(time) => parse_time(time).unwrap_or_else(|_| {
                notes.push(format!("the time `{time}` of the document is unknown"));
                Timestamp::UNIX_EPOCH
            }),
        };

        let collection = definition.name()?;
        let is_other = |name: &&str| CollectionName::parse(name).ok().as_ref() != Some(&collection);
        if let Some(other) = text("collection").filter(is_other) {
            notes.push(format!(
                "the metadata name collection `{other}`, the schema is of `{collection}`"
            ));
        }

        let contents = parse_contents(text("type")).unwrap_or_else(|_| {
            let name = text("type").unwrap_or_default();
            notes.push(format!("the type `{name}` of the document is unknown"));
            Contents::Full
        });

        let options = found.get("options").cloned().unwrap_or(Value::Null);
        Ok(Header {
            collection,
            weaviate_version: text("weaviate_version").unwrap_or("unknown").to_owned(),
            contents: if is_foreign_schema_only(&found) {
                Contents::SchemaOnly
            } else {
                contents
            },
            object_count: number("object_count"),
            batch_size: u32::try_from(number("batch_size")).unwrap_or(0),
            options: serde_json::from_value(options).unwrap_or_default(),
            started,
            finished: text("finished").and_then(|time| parse_time(time).ok()),
            resumed: 0,
            is_streamed: false,
            definition,
        })
    }
}

/// True if the metadata of another program's backup say that it was made without objects.
pub(super) fn is_foreign_schema_only(metadata: &Value) -> bool {
    match metadata["type"].as_str() {
        None => metadata["options"]["include_data"] == false,
        name => matches!(parse_contents(name), Ok(Contents::SchemaOnly)),
    }
}

/// The value of `sealed` in this metadata JSON; `None` if it has no such member, which only our headers have.
pub(crate) fn sealed_flag(metadata: &str) -> Option<bool> {
    let metadata: Value = serde_json::from_str(metadata).ok()?;
    metadata
        .get("sealed")
        .map(|sealed| sealed.as_bool() == Some(true))
}

/// Resets the fields that are overwritten at the end to their initial values, in the bytes of a header.
///
/// The names cannot occur earlier: a quote inside a text has a backslash in front of it.
pub(crate) fn reset_final_fields(bytes: &mut [u8]) {
    let count: &[u8] = br#""type":"full","object_count":"#;
    for (name, initial) in [
        (count, format!("{:<20}", 0)),
        (br#","finished":"#, format!("{:<22}", "null")),
        (br#","resumed":"#, format!("{:<10}", 0)),
        (br#","sealed":"#, format!("{:<5}", false)),
    ] {
        let found = bytes.windows(name.len()).position(|window| window == name);
        let field = found.and_then(|at| bytes.get_mut(at + name.len()..)?.get_mut(..initial.len()));
        if let Some(field) = field {
            field.copy_from_slice(initial.as_bytes());
        }
    }
}

fn check_version(metadata: &Value, versions: &[&str]) -> Result<()> {
    match metadata.get("version") {
        None => Ok(()),
        Some(Value::String(version)) if versions.contains(&version.as_str()) => Ok(()),
        Some(version) => Err(other_version_error(format!(
            "the archive has version `{}`; this program reads versions {VERSION} and {STREAMED_DOCUMENT_VERSION}, and folders of version {VERSION_2}",
            unquoted(version)
        ))),
    }
}

fn unquoted(value: &Value) -> String {
    value
        .as_str()
        .map_or_else(|| value.to_string(), str::to_owned)
}

fn checked_collection_name(named: Option<&str>, definition: &Definition) -> Result<CollectionName> {
    let defined = definition.name()?;
    match named.map(CollectionName::parse).transpose() {
        Ok(None) => Ok(defined),
        Ok(Some(named)) if named == defined => Ok(defined),
        _ => Err(damaged(format!(
            "the metadata belong to collection `{}`, but the schema to `{defined}`",
            named.unwrap_or_default()
        ))),
    }
}

fn parse_contents(name: Option<&str>) -> Result<Contents> {
    match name {
        // The Python elysiactl writes `full-backup`.
        None | Some("full" | "full-backup") => Ok(Contents::Full),
        Some("schema-only" | "schema") => Ok(Contents::SchemaOnly),
        Some(other) => Err(Error::new(
            Kind::Incompatible,
            format!("the archive has the unknown type `{other}`"),
        )),
    }
}

/// Parses a time in the metadata. A time without a zone is UTC.
fn parse_time(text: &str) -> Result<Timestamp> {
    text.parse::<Timestamp>()
        .or_else(|_| {
            let civil: jiff::civil::DateTime = text.parse()?;
            Ok(civil.to_zoned(jiff::tz::TimeZone::UTC)?.timestamp())
        })
        .map_err(|cause: jiff::Error| damaged(format!("`{text}` is not a time")).with_cause(cause))
}

pub(super) fn format_time(time: &Timestamp) -> String {
    time.strftime("%Y-%m-%dT%H:%M:%SZ").to_string()
}

fn quoted(text: &str) -> String {
    Value::from(text).to_string()
}

/// The error for an archive that only another version of this program can read.
pub(super) fn other_version_error(message: impl Into<String>) -> Error {
    Error::new(Kind::Incompatible, message)
        .with_hint("use the version of elysiactl that wrote it, or a newer one")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn header() -> Header {
        let definition = Definition::parse(r#"{"class":"A", "x":[1]}"#.to_owned()).unwrap();
        let mut header = Header::new(definition, Contents::Full, Timestamp::now()).unwrap();
        header.options.filter = Some("a \"b\"\n".to_owned());
        header
    }

    #[test]
    fn a_header_is_read_as_written_and_keeps_its_length_and_hash_when_sealed() {
        let one = header();
        let mut two = one.clone();
        two.object_count = u64::MAX;
        two.finished = Some(one.started);
        two.resumed = u32::MAX;
        assert_eq!(
            one.to_unclosed_json(false).len(),
            two.to_unclosed_json(true).len()
        );
        assert_eq!(one.hash(), two.hash());
        for (header, is_sealed) in [(&one, false), (&two, true)] {
            let read =
                Header::parse(&header.metadata(is_sealed), header.definition.clone()).unwrap();
            assert_eq!(read, *header);
        }
    }

    #[test]
    fn a_new_document_says_whether_it_includes_data_and_an_earlier_header_stays_as_it_is() {
        for (contents, expected) in [(Contents::Full, true), (Contents::SchemaOnly, false)] {
            let header = Header {
                contents,
                ..header()
            };
            let written = |format| header.for_new_archive(format, Codec::None).metadata(true);
            let member = format!(r#","include_data":{expected}"#);
            assert!(written("json").contains(&member));
            assert!(!written("jsonl").contains("include_data"));

            let earlier = written("json").replace(&member, "");
            let read = Header::parse(&earlier, header.definition.clone()).unwrap();
            assert_eq!(read.metadata(true), earlier);
        }
    }

    #[test]
    fn another_version_is_refused() {
        let other = header()
            .metadata(false)
            .replace(r#""version":"1.0""#, r#""version":"2.0""#);
        let error = Header::parse(&other, header().definition).unwrap_err();
        assert_eq!(error.kind(), Kind::Incompatible);
        assert!(error.message().contains("`2.0`"));
    }

    #[test]
    fn foreign_metadata_may_lack_nearly_everything() {
        let read = Header::parse(
            r#"{"timestamp":"2026-02-01T10:30:00.5"}"#,
            header().definition,
        )
        .unwrap();
        assert_eq!(read.started.to_string(), "2026-02-01T10:30:00.5Z");
        assert_eq!(
            (read.weaviate_version.as_str(), read.contents),
            ("unknown", Contents::Full)
        );
    }
}
