//! The vectors and coordinates of objects, and their nudges.

use std::collections::BTreeMap;
use std::sync::Arc;

use serde::{Deserialize, Serialize, Serializer};

use crate::error::Result;
use crate::model::{Key, Times};
use crate::pipe::{Vector, Visit, Walk, decode_vector};
use crate::weaviate::index::kinds::{CollectionIndexSettings, Index};

/// The numbers of a vector, of a multi-vector, or of coordinates.
#[derive(Clone, Debug, Default)]
pub(crate) struct Embedding {
    pub numbers: Vec<f32>,
    /// The length of each row of a multi-vector; `None` for a single vector.
    pub row_length: Option<usize>,
}

impl Embedding {
    /// Copies the numbers of a vector; `None` if it is empty.
    fn of(vector: Vector<'_>) -> Result<Option<Self>> {
        let (bytes, row_length) = match vector {
            Vector::Json(text) => {
                return decode_vector(text, &mut Vec::new())?.map_or(Ok(None), Embedding::of);
            }
            Vector::Single(bytes) => (bytes, None),
            Vector::Multi { dimensions, rows } => (rows, Some(dimensions)),
        };
        let numbers = bytes.as_chunks::<4>().0.iter();
        Ok((!bytes.is_empty()).then(|| Embedding {
            numbers: numbers.map(|it| f32::from_le_bytes(*it)).collect(),
            row_length,
        }))
    }

    /// The number of dimensions of the vector, or of each row of a multi-vector; at least 1.
    pub fn dimensions(&self) -> usize {
        self.row_length.unwrap_or(self.numbers.len()).max(1)
    }

    pub fn rows(&self) -> impl Iterator<Item = &[f32]> {
        self.numbers.chunks(self.dimensions())
    }

    /// True if all numbers are finite. Otherwise the vector has no distance to others.
    pub fn is_finite(&self) -> bool {
        self.numbers.iter().all(|it| it.is_finite())
    }

    /// The numbers, little-endian.
    pub fn bytes(&self) -> Vec<u8> {
        self.numbers
            .iter()
            .flat_map(|it| it.to_le_bytes())
            .collect()
    }

    pub(super) fn coordinates(&self) -> Coordinates {
        let number = |at| {
            self.numbers
                .get(at)
                .copied()
                .map_or(0.0, |it: f32| it.into())
        };
        Coordinates {
            latitude: number(0),
            longitude: number(1),
        }
    }

    /// Flips the lowest bit of the first finite number. A second call undoes it.
    fn flip_lowest_bit(&mut self) {
        if let Some(number) = self.numbers.iter_mut().find(|it| it.is_finite()) {
            *number = f32::from_bits(number.to_bits() ^ 1);
        }
    }
}

impl Serialize for Embedding {
    fn serialize<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
        match self.row_length {
            None => self.numbers.serialize(to),
            Some(_) => to.collect_seq(self.rows()),
        }
    }
}

/// A latitude and a longitude. The server reads them as f64 and stores them as f32.
#[derive(Serialize, Deserialize)]
pub(super) struct Coordinates {
    pub latitude: f64,
    pub longitude: f64,
}

/// Identifies a nudged value by its hash. A nudge flips one bit of a vector or of coordinates, so that the server
/// indexes the object again. Flipping the bit again gives the true value, so no data of users has to be recorded.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(in crate::weaviate) struct Nudge(u64);

impl Nudge {
    fn of(index: &Index, nudged: &Embedding) -> Self {
        let hash = blake3::hash(&[index.to_string().into_bytes(), nudged.bytes()].concat());
        let start = hash.as_bytes().first_chunk().copied();
        Nudge(u64::from_le_bytes(start.unwrap_or_default()))
    }
}

/// The vectors and the coordinates of one object.
#[derive(Clone, Debug)]
pub(crate) struct ObjectEmbeddings {
    pub key: Key,
    /// The update time, in Unix milliseconds by the server's clock.
    pub updated: i64,
    pub values: BTreeMap<Index, Embedding>,
}

impl ObjectEmbeddings {
    /// The vectors and coordinates of each of the objects, in order. `geo` names the properties with coordinates.
    pub fn of(objects: &dyn Walk, geo: &[String]) -> Result<Vec<ObjectEmbeddings>> {
        let all = Vec::new();
        let mut collector = EmbeddingCollector { geo, all };
        objects.walk(&mut collector)?;
        Ok(collector.all)
    }

    /// Changes one bit of a vector, or else of coordinates, so that the server indexes the object again. `None` if the
    /// object has neither.
    pub(in crate::weaviate) fn flip_bit_to_force_reindex(
        &mut self,
        indexes: &CollectionIndexSettings,
    ) -> Option<(Index, Nudge)> {
        let mut values = self.values.iter_mut();
        let (index, value) = values.find(|(index, _)| indexes.is_stored_as_sent(index))?;
        value.flip_lowest_bit();
        Some((index.clone(), Nudge::of(index, value)))
    }

    /// Flips back the bit that `nudge` has changed, and returns the index of that value. `None` if the object does not
    /// have the nudged value.
    pub(super) fn undo_bit_flip(&mut self, nudge: Nudge) -> Option<Index> {
        let mut values = self.values.iter_mut();
        let (index, value) = values.find(|(index, value)| Nudge::of(index, value) == nudge)?;
        value.flip_lowest_bit();
        Some(index.clone())
    }
}

struct EmbeddingCollector<'a> {
    geo: &'a [String],
    all: Vec<ObjectEmbeddings>,
}

impl EmbeddingCollector<'_> {
    fn add(&mut self, index: Index, value: Option<Embedding>) {
        if let Some((points, value)) = self.all.last_mut().zip(value) {
            points.values.insert(index, value);
        }
    }
}

impl Visit for EmbeddingCollector<'_> {
    fn object(&mut self, key: &Key, times: Times) -> Result<()> {
        self.all.push(ObjectEmbeddings {
            key: key.clone(),
            updated: times.updated,
            values: BTreeMap::new(),
        });
        Ok(())
    }

    fn needs_property(&self, name: &str) -> bool {
        self.geo.iter().any(|it| it == name)
    }

    fn property(&mut self, name: &str, json: &str) -> Result<()> {
        if self.needs_property(name) {
            let value = serde_json::from_str(json).map(|it: Coordinates| Embedding {
                numbers: vec![it.latitude as f32, it.longitude as f32],
                row_length: None,
            });
            self.add(Index::Geo(name.to_owned()), value.ok());
        }
        Ok(())
    }

    fn vector(&mut self, name: Option<&str>, vector: Vector<'_>) -> Result<()> {
        // Whoever writes a damaged vector reports it.
        let value = Embedding::of(vector).ok().flatten();
        self.add(Index::Vector(name.unwrap_or_default().to_owned()), value);
        Ok(())
    }

    fn end(&mut self) -> Result<()> {
        Ok(())
    }
}

/// Objects in some of which one vector or one pair of coordinates is replaced.
pub(super) struct ObjectsWithReplacedEmbeddings {
    pub objects: Arc<dyn Walk>,
    pub values: BTreeMap<Key, (Index, Embedding)>,
}

impl Walk for ObjectsWithReplacedEmbeddings {
    fn walk(&self, visit: &mut dyn Visit) -> Result<()> {
        self.objects
            .walk(&mut EmbeddingReplacer::new(&self.values, visit))
    }
}

/// A visitor that passes objects on, and replaces at most one vector or one pair of coordinates in each.
pub(in crate::weaviate) struct EmbeddingReplacer<'a> {
    values: &'a BTreeMap<Key, (Index, Embedding)>,
    current: Option<&'a (Index, Embedding)>,
    visit: &'a mut dyn Visit,
}

impl<'a> EmbeddingReplacer<'a> {
    pub fn new(values: &'a BTreeMap<Key, (Index, Embedding)>, visit: &'a mut dyn Visit) -> Self {
        EmbeddingReplacer {
            values,
            current: None,
            visit,
        }
    }
}

impl Visit for EmbeddingReplacer<'_> {
    fn object(&mut self, key: &Key, times: Times) -> Result<()> {
        self.current = self.values.get(key);
        self.visit.object(key, times)
    }

    fn property(&mut self, name: &str, json: &str) -> Result<()> {
        match self.current {
            Some((Index::Geo(it), value)) if it == name => {
                let json = serde_json::json!(value.coordinates()).to_string();
                self.visit.property(name, &json)
            }
            _ => self.visit.property(name, json),
        }
    }

    fn vector(&mut self, name: Option<&str>, vector: Vector<'_>) -> Result<()> {
        match self.current {
            Some((Index::Vector(it), value)) if it == name.unwrap_or_default() => {
                let rows = &value.bytes();
                let multi = |dimensions| Vector::Multi { dimensions, rows };
                let vector = value.row_length.map_or(Vector::Single(rows), multi);
                self.visit.vector(name, vector)
            }
            _ => self.visit.vector(name, vector),
        }
    }

    fn end(&mut self) -> Result<()> {
        self.visit.end()
    }
}
