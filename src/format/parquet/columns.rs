//! The columns of an archive's Parquet files, derived from the definition.

use std::sync::Arc;

use ahash::HashMap;
use arrow_schema::{DataType, Field, FieldRef, Schema, SchemaRef, TimeUnit};
use parquet::arrow::ArrowSchemaConverter;
use parquet::basic::{Compression, Encoding, GzipLevel, ZstdLevel};
use parquet::file::properties::{EnabledStatistics, WriterProperties};
use parquet::schema::types::ColumnDescriptor;

use super::scalars::{ScalarType, UTC};
use super::{
    CREATION_TIME_COLUMN, EXACT_JSON_PREFIX, FIXED_COLUMNS, ID_COLUMN, NAMED_VECTOR_PREFIX,
    PROPERTY_PREFIX, TENANT_COLUMN, UNDECLARED_VALUES_COLUMN, UPDATE_TIME_COLUMN, VECTOR_COLUMN,
    write_error,
};
use crate::error::Result;
use crate::format::Codec;
use crate::model::{Definition, PropertyType};

/// How a property is stored in its Parquet column: as one typed value, as a list of them, or as JSON text.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum PropertyColumnType {
    One(ScalarType),
    List(ScalarType),
    Json,
}

impl PropertyColumnType {
    fn of(property: &PropertyType) -> Self {
        match ScalarType::of(&property.data_type) {
            Some(scalar) if property.is_list => PropertyColumnType::List(scalar),
            Some(scalar) => PropertyColumnType::One(scalar),
            None => PropertyColumnType::Json,
        }
    }

    fn arrow_type(self) -> DataType {
        match self {
            PropertyColumnType::One(scalar) => scalar.arrow_type(),
            PropertyColumnType::List(scalar) => {
                DataType::List(list_element_field(scalar.arrow_type()))
            }
            PropertyColumnType::Json => DataType::Utf8,
        }
    }
}

/// The Arrow field for the elements of a list column. Elements are never null: a list with a null is stored as JSON.
pub(super) fn list_element_field(data_type: DataType) -> FieldRef {
    Arc::new(Field::new("element", data_type, false))
}

/// The Arrow type of a vector column: `list<float32>`, or a list of such lists if `is_multi` is true.
pub(super) fn vector_data_type(is_multi: bool) -> DataType {
    let single = DataType::List(list_element_field(DataType::Float32));
    if is_multi {
        DataType::List(list_element_field(single))
    } else {
        single
    }
}

/// The columns of all parts of an archive and their storage settings. Created once and shared by all writers.
pub struct Columns {
    pub(super) schema: SchemaRef,
    pub(super) properties: Vec<PropertyColumnType>,
    /// True for each column with lists of vectors. The first entry is the unnamed vector.
    pub(super) vectors: Vec<bool>,
    pub(super) property_places: HashMap<String, usize>,
    pub(super) vector_places: HashMap<String, usize>,
    pub(super) settings: WriterProperties,
}

impl Columns {
    /// The columns for objects with this definition. Text is compressed with `codec`.
    pub fn of(definition: &Definition, codec: Codec) -> Result<Arc<Self>> {
        let mut columns = Columns {
            schema: Arc::new(Schema::empty()),
            properties: Vec::new(),
            vectors: vec![false],
            property_places: HashMap::default(),
            vector_places: HashMap::default(),
            settings: WriterProperties::default(),
        };
        let mut fields = fixed_fields();
        let mut exact = Vec::new();
        for property in definition.properties()? {
            if columns.property_places.contains_key(&property.name) {
                continue;
            }
            let column_type = PropertyColumnType::of(&property);
            fields.push(Field::new(
                property_column_name(&property.name),
                column_type.arrow_type(),
                true,
            ));
            if column_type != PropertyColumnType::Json {
                let name = format!("{EXACT_JSON_PREFIX}{}", property.name);
                exact.push(Field::new(name, DataType::Utf8, true));
            }
            let place = columns.properties.len();
            columns.properties.push(column_type);
            columns.property_places.insert(property.name, place);
        }
        for (name, is_multi) in definition.named_vectors()? {
            let column = format!("{NAMED_VECTOR_PREFIX}{name}");
            fields.push(Field::new(column, vector_data_type(is_multi), true));
            columns.vector_places.insert(name, columns.vectors.len());
            columns.vectors.push(is_multi);
        }
        fields.append(&mut exact);
        fields.push(Field::new(UNDECLARED_VALUES_COLUMN, DataType::Utf8, true));
        columns.schema = Arc::new(Schema::new(fields));
        columns.settings = writer_properties(&columns.schema, codec)?;
        Ok(Arc::new(columns))
    }
}

fn fixed_fields() -> Vec<Field> {
    let time = DataType::Timestamp(TimeUnit::Millisecond, Some(UTC.into()));
    vec![
        Field::new(ID_COLUMN, DataType::Utf8, false),
        Field::new(CREATION_TIME_COLUMN, time.clone(), false),
        Field::new(UPDATE_TIME_COLUMN, time, false),
        Field::new(TENANT_COLUMN, DataType::Utf8, true),
        Field::new(VECTOR_COLUMN, vector_data_type(false), true),
    ]
}

/// The column name for a property: its own name, or `property:NAME` if that has a colon or is the name of a fixed
/// column. Names that differ only in case count as equal, because several programs do not distinguish them.
fn property_column_name(name: &str) -> String {
    let is_taken = FIXED_COLUMNS
        .iter()
        .any(|fixed| fixed.eq_ignore_ascii_case(name));
    if is_taken || name.contains(':') {
        format!("{PROPERTY_PREFIX}{name}")
    } else {
        name.to_owned()
    }
}

/// The size at which a data page is closed. Small pages stay in the CPU cache while they are encoded, and smaller ones
/// than this compress worse.
const PAGE_BYTES: usize = 128 << 10;

/// Builds the Parquet writer's settings for each column: compression, encoding and statistics. Vectors are not
/// compressed: they hardly get smaller, and compressing them takes a third of the time of a part.
fn writer_properties(schema: &Schema, codec: Codec) -> Result<WriterProperties> {
    let leaves = ArrowSchemaConverter::new()
        .convert(schema)
        .map_err(write_error)?;
    let mut settings = WriterProperties::builder()
        .set_created_by(format!("elysiactl version {}", env!("CARGO_PKG_VERSION")))
        .set_compression(parquet_compression(codec))
        .set_dictionary_enabled(false)
        .set_data_page_size_limit(PAGE_BYTES)
        .set_write_batch_size(PAGE_BYTES / size_of::<f32>())
        .set_statistics_enabled(EnabledStatistics::Chunk)
        // Row groups are small, so a page index would only repeat the footer.
        .set_offset_index_disabled(true)
        .set_max_row_group_row_count(None);
    for leaf in leaves.columns() {
        let path = leaf.path().clone();
        if is_vector_column(leaf) {
            settings = settings
                .set_column_compression(path.clone(), Compression::UNCOMPRESSED)
                .set_column_encoding(path.clone(), Encoding::PLAIN);
        }
        if top_level_name(leaf) == TENANT_COLUMN {
            settings = settings.set_column_dictionary_enabled(path.clone(), true);
        }
        if !has_useful_min_max_statistics(leaf, schema) {
            settings = settings.set_column_statistics_enabled(path, EnabledStatistics::None);
        }
    }
    Ok(settings.build())
}

fn top_level_name(leaf: &ColumnDescriptor) -> &str {
    leaf.path().parts().first().map_or("", String::as_str)
}

fn is_vector_column(leaf: &ColumnDescriptor) -> bool {
    top_level_name(leaf) == VECTOR_COLUMN || top_level_name(leaf).starts_with(NAMED_VECTOR_PREFIX)
}

/// True if the column's minimum and maximum are worth storing as Parquet statistics. They are not for lists, bytes and
/// JSON text.
fn has_useful_min_max_statistics(leaf: &ColumnDescriptor, schema: &Schema) -> bool {
    let name = top_level_name(leaf);
    if name == UNDECLARED_VALUES_COLUMN || name.starts_with(EXACT_JSON_PREFIX) {
        return false;
    }
    let has_exact = || {
        let property = name.strip_prefix(PROPERTY_PREFIX).unwrap_or(name);
        schema
            .column_with_name(&format!("{EXACT_JSON_PREFIX}{property}"))
            .is_some()
    };
    match schema.field_with_name(name).map(Field::data_type) {
        Ok(DataType::List(_) | DataType::Binary) | Err(_) => false,
        Ok(_) => FIXED_COLUMNS.contains(&name) || has_exact(),
    }
}

fn parquet_compression(codec: Codec) -> Compression {
    match codec {
        Codec::None => Compression::UNCOMPRESSED,
        Codec::Gzip => Compression::GZIP(GzipLevel::default()),
        Codec::Zstd => Compression::ZSTD(ZstdLevel::default()),
        Codec::Lz4 => Compression::LZ4_RAW,
    }
}
