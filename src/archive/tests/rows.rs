//! A third layout, used only by tests, whose parts have binary rows: no code outside this file knows it.

use serde::{Deserialize, Serialize};

use super::memory::Memory;
use super::*;
use crate::archive::layout::folder::FolderLayout;
use crate::archive::layout::folder::part_format::PartFormat;
use crate::archive::layout::{Encoder, Layout, Location, UnitPage, UnitReader};
use crate::error::{Error, Kind};
use crate::pipe::{Buffer, Buffers};

/// An object as it is stored: properties have the numbers of their names in a schema that is fixed at the start.
#[derive(Serialize, Deserialize)]
struct Row {
    key: (String, u128),
    times: (i64, i64),
    properties: Vec<(usize, String)>,
    vectors: Vec<(Option<String>, usize, Vec<u8>)>,
}

struct Rows;

/// The property names that a part may have, from the definition in the header.
fn schema(header: &Header) -> Vec<String> {
    let definition: serde_json::Value = serde_json::from_str(header.definition.text()).unwrap();
    let properties = definition["properties"].as_array().unwrap();
    let name = |property: &serde_json::Value| property["name"].as_str().unwrap().to_owned();
    properties.iter().map(name).collect()
}

impl PartFormat for Rows {
    fn name(&self) -> &'static str {
        "rows"
    }

    fn codec(&self) -> Codec {
        Codec::None
    }

    fn folder(&self) -> &'static str {
        "objects.rows"
    }

    fn extension(&self) -> String {
        ".rows".to_owned()
    }

    fn encoder(&self, header: &Header, part_bytes: u64) -> Result<Box<dyn Encoder>> {
        Ok(Box::new(RowEncoder {
            schema: schema(header),
            objects: Collect::default(),
            stored: Vec::new(),
            most: part_bytes as usize,
        }))
    }

    fn reader(&self, header: &Header, stored: Buffer, _: &Buffers) -> Result<Box<dyn UnitReader>> {
        let rows: Vec<Row> = postcard::from_bytes(&stored)
            .map_err(|_| Error::new(Kind::Difference, "these are no rows"))?;
        let schema = schema(header);
        let object = |row: Row| Object {
            key: Key {
                tenant: Tenant::named(&row.key.0),
                id: ObjectId::from_u128(row.key.1),
            },
            times: Times {
                created: row.times.0,
                updated: row.times.1,
            },
            properties: (row.properties.into_iter())
                .map(|(name, json)| (schema[name].clone(), json))
                .collect(),
            vectors: row.vectors,
        };
        let mut objects: Vec<Object> = rows.into_iter().map(object).collect();
        objects.reverse();
        Ok(Box::new(RowReader(objects)))
    }
}

/// Encodes the rows of a part. Columns are known only after the last row, so nothing is written before the end.
struct RowEncoder {
    schema: Vec<String>,
    objects: Collect,
    stored: Vec<u8>,
    most: usize,
}

impl Visit for RowEncoder {
    fn object(&mut self, key: &Key, times: Times) -> Result<()> {
        self.objects.object(key, times)
    }

    fn property(&mut self, name: &str, json: &str) -> Result<()> {
        self.objects.property(name, json)
    }

    fn vector(&mut self, name: Option<&str>, vector: Vector<'_>) -> Result<()> {
        self.objects.vector(name, vector)
    }

    fn end(&mut self) -> Result<()> {
        self.objects.end()
    }
}

impl Encoder for RowEncoder {
    fn is_full(&self) -> bool {
        self.objects.0.len() * 100 >= self.most
    }

    fn finish(&mut self) -> Result<&[u8]> {
        let column = |name: &str| self.schema.iter().position(|known| known == name).unwrap();
        let row = |object: &Object| Row {
            key: (
                object.key.tenant.name().unwrap_or_default().to_owned(),
                object.key.id.to_u128(),
            ),
            times: (object.times.created, object.times.updated),
            properties: (object.properties.iter())
                .map(|(name, json)| (column(name), json.clone()))
                .collect(),
            vectors: object.vectors.clone(),
        };
        let rows: Vec<Row> = self.objects.0.iter().map(row).collect();
        self.stored = postcard::to_stdvec(&rows).unwrap();
        Ok(&self.stored)
    }

    fn restart(&mut self) {
        self.objects.0.clear();
    }
}

/// The remaining objects in reverse order.
struct RowReader(Vec<Object>);

impl UnitReader for RowReader {
    fn take(&mut self, budget: Budget) -> Result<UnitPage> {
        let left = self.0.len().saturating_sub(budget.objects as usize);
        let mut objects = self.0.split_off(left);
        objects.reverse();
        let page = page(objects);
        Ok(UnitPage {
            keys: page.keys,
            objects: page.objects,
            bytes: page.bytes,
            unreadable: page.unreadable,
        })
    }

    fn skip(&mut self, count: u64) -> Result<()> {
        self.0.truncate(self.0.len().saturating_sub(count as usize));
        Ok(())
    }
}

fn objects(count: u64) -> Vec<Object> {
    let mut objects: Vec<Object> = (0..count).map(object).collect();
    // The definition of these tests does not have this property.
    for object in &mut objects {
        object.properties.retain(|(name, _)| name != "nested");
    }
    objects
}

#[test]
fn another_layout_needs_only_an_implementation_of_the_trait() {
    let memory = Memory::default();
    let storage: Arc<dyn Storage> = Arc::new(memory.clone());
    let layout: Arc<dyn Layout> = Arc::new(FolderLayout(Arc::new(Rows)));
    let started = "2026-02-01T10:30:00Z".parse().unwrap();
    let header = Header::new(definition(), Contents::Full, started).unwrap();
    let unfinished = UnfinishedArchive::of_layout(storage.clone(), header, layout.clone());

    let sink = unfinished.create(SinkOptions::default()).unwrap();
    let mut receipts = write_all(&sink, &objects(20), 4);
    // The process ended after the last part was written, before its receipt was recorded.
    receipts.pop();
    let sink = unfinished
        .reopen(&refs(&receipts), SinkOptions::default())
        .unwrap();
    let last = &objects(20)[16..];
    receipts.push(write_batch(&sink, &lane(2, 7), last.to_vec()).unwrap());
    unfinished.seal(&refs(&receipts), &ending(), true).unwrap();
    unfinished.publish().unwrap();

    let at = Location::new(&storage, unfinished.name());
    let archive = Archive::open_with_layout(&*layout, &at).unwrap();
    let verdict = archive.verify().unwrap();
    assert_eq!((verdict.object_count, verdict.frames), (20, 5));
    let mut found = read_all(&archive, BUDGET).unwrap();
    found.sort_by_key(|object| object.times.created);
    assert_eq!(found, objects(20));

    let files = memory.files();
    let is_part = |name: &&String| name.contains("/objects.rows/");
    let part = files.keys().find(is_part).unwrap();
    let mut damaged = files[part].clone();
    damaged[9] ^= 1;
    memory.put(part, &damaged).unwrap();
    let error = Archive::open_with_layout(&*layout, &at).unwrap().verify();
    assert_eq!(error.unwrap_err().kind(), Kind::Difference);
}
