//! A batch of objects as a request. It is written once and sent completely or in parts.
//!
//! Each object is a separate piece of text, so any consecutive objects form a request.

use std::ops::Range;

use bytes::Bytes;

use crate::error::{Error, Kind, Result};
use crate::model::{CollectionName, IdSpelling, Key, TOO_DEEP, Times, is_too_deep};
use crate::pipe::{Buffer, Buffers, Vector, Visit};

use crate::weaviate::api::properties::{PropertyRules, ValueToWrite};
use crate::weaviate::write::request::grpc::GrpcObjectEncoder;
use crate::weaviate::write::request::rest::RestObjectEncoder;

mod grpc;
mod requirements;
mod rest;

pub use requirements::Requirements;

/// The protocol for which a batch request is encoded: REST or gRPC.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::weaviate) enum Protocol {
    Rest,
    Grpc,
}

impl Protocol {
    const fn opening(self) -> &'static [u8] {
        match self {
            Protocol::Rest => b"{\"objects\":[",
            Protocol::Grpc => b"",
        }
    }

    const fn separator(self) -> &'static [u8] {
        match self {
            Protocol::Rest => b",",
            Protocol::Grpc => b"",
        }
    }

    const fn closing(self) -> &'static [u8] {
        match self {
            Protocol::Rest => b"]}",
            Protocol::Grpc => b"",
        }
    }
}

/// The approximate size of a page, in bytes.
const TYPICAL_PAGE_BYTES: usize = 2 << 20;

/// The body of a batch request for REST or gRPC, with the key and the position of each encoded object.
pub(in crate::weaviate) struct EncodedBatchRequest {
    protocol: Protocol,
    /// The start of the request and the objects written so far.
    text: Buffer,
    /// The complete request.
    whole: Option<Bytes>,
    objects: Vec<(Key, Range<usize>)>,
}

impl EncodedBatchRequest {
    pub fn new(protocol: Protocol, buffers: &Buffers) -> Self {
        let mut text = buffers.take(TYPICAL_PAGE_BYTES);
        text.extend_from_slice(protocol.opening());
        EncodedBatchRequest {
            protocol,
            text,
            whole: None,
            objects: Vec::new(),
        }
    }

    pub fn protocol(&self) -> Protocol {
        self.protocol
    }

    pub fn len(&self) -> usize {
        self.objects.len()
    }

    pub fn keys(&self) -> impl DoubleEndedIterator<Item = &Key> + ExactSizeIterator {
        self.objects.iter().map(|(key, _)| key)
    }

    pub fn key(&self, index: usize) -> &Key {
        &self.objects[index].0
    }

    /// The size of these objects, in bytes.
    pub fn bytes_of(&self, range: Range<usize>) -> usize {
        self.objects[range]
            .iter()
            .map(|(_, place)| place.len() + 1)
            .sum()
    }

    /// The request for a part of the batch. The complete batch is returned without copying.
    pub fn body_for_range(&mut self, range: &Range<usize>) -> Bytes {
        let whole = self.finish_body();
        if *range == (0..self.objects.len()) {
            return whole;
        }
        let objects = &self.objects[range.clone()];
        let mut part = Vec::with_capacity(self.bytes_of(range.clone()) + 16);
        part.extend_from_slice(self.protocol.opening());
        for (index, (_, place)) in objects.iter().enumerate() {
            if index > 0 {
                part.extend_from_slice(self.protocol.separator());
            }
            part.extend_from_slice(&whole[place.clone()]);
        }
        part.extend_from_slice(self.protocol.closing());
        part.into()
    }

    /// Completes the request and returns it.
    pub fn finish_body(&mut self) -> Bytes {
        let text = &mut self.text;
        let closing = self.protocol.closing();
        self.whole
            .get_or_insert_with(|| {
                text.extend_from_slice(closing);
                std::mem::take(text).share()
            })
            .clone()
    }
}

/// Encodes one object in one format. Properties and vectors may come in any order.
pub(in crate::weaviate) trait EncodeObject {
    fn begin(&mut self, collection: &CollectionName, key: &Key, spelling: IdSpelling)
    -> Result<()>;
    fn property(&mut self, name: &str, json: &str) -> Result<()>;
    /// Adds a vector to the object. Returns a reason if the format does not support the vector.
    fn vector(&mut self, name: Option<&str>, vector: Vector<'_>) -> Result<Option<&'static str>>;
    /// Adds the object to the request and prepares for the next one.
    fn end(&mut self, request: &mut Vec<u8>);
}

/// A visitor that encodes the objects of a page for the server, and records which ones cannot be sent.
pub(in crate::weaviate) struct RequestWriter<'a> {
    collection: &'a CollectionName,
    id_spelling: IdSpelling,
    rules: (&'a PropertyRules, &'a Requirements),
    /// The names of the object's vectors, as far as they matter.
    vectors: Vec<String>,
    request: &'a mut EncodedBatchRequest,
    object: Box<dyn EncodeObject>,
    key: Option<Key>,
    refusal: Option<String>,
    /// For each object, why it cannot be sent; `None` if it can.
    pub refusals: Vec<Option<String>>,
}

impl<'a> RequestWriter<'a> {
    pub fn new(
        request: &'a mut EncodedBatchRequest,
        collection: &'a CollectionName,
        rules: (&'a PropertyRules, &'a Requirements),
    ) -> Self {
        RequestWriter {
            collection,
            id_spelling: IdSpelling::Usual,
            rules,
            vectors: Vec::new(),
            object: match request.protocol {
                Protocol::Rest => Box::new(RestObjectEncoder::default()),
                Protocol::Grpc => Box::new(GrpcObjectEncoder::default()),
            },
            request,
            key: None,
            refusal: None,
            refusals: Vec::new(),
        }
    }

    /// Makes the writer spell all ids in this way.
    pub fn with_id_spelling(self, id_spelling: IdSpelling) -> Self {
        RequestWriter {
            id_spelling,
            ..self
        }
    }

    fn encode_property(&mut self, name: &str, json: &str) -> Result<()> {
        if is_too_deep(json) {
            return Err(Error::new(
                Kind::Failed,
                format!("property `{name}` {TOO_DEEP}"),
            ));
        }
        match self.rules.0.normalize_value(name, json)? {
            ValueToWrite::AsRead => self.object.property(name, json),
            ValueToWrite::Other(json) => self.object.property(name, &json),
            ValueToWrite::Omit => Ok(()),
        }
    }
}

impl Visit for RequestWriter<'_> {
    fn object(&mut self, key: &Key, _: Times) -> Result<()> {
        self.key = Some(key.clone());
        self.refusal = None;
        self.vectors.clear();
        self.object.begin(self.collection, key, self.id_spelling)
    }

    /// Encodes a property. A value that cannot be encoded (an incomplete surrogate pair, 1e999) affects only its own
    /// object.
    fn property(&mut self, name: &str, json: &str) -> Result<()> {
        if self.rules.1.is_left_out(name) {
            return Ok(());
        }
        if let Some(why) = self.rules.1.why_property_is_refused(name) {
            self.refusal = Some(why);
            return Ok(());
        }
        if let Err(why) = self.encode_property(name, json) {
            self.refusal = Some(match std::error::Error::source(&why) {
                Some(cause) => format!("{why}: {cause}"),
                None => why.to_string(),
            });
        }
        Ok(())
    }

    fn misfit(&mut self, _: &str, _: &str, reason: &str) -> Result<()> {
        self.refusal = Some(reason.to_owned());
        Ok(())
    }

    fn vector(&mut self, name: Option<&str>, vector: Vector<'_>) -> Result<()> {
        if self.rules.1.need_vectors() {
            self.vectors.push(name.unwrap_or_default().to_owned());
        }
        if let Some(why) = self.object.vector(name, vector)? {
            let which = name.map_or("the vector".to_owned(), |name| format!("vector `{name}`"));
            self.refusal = Some(format!("{which} {why}"));
        }
        Ok(())
    }

    fn end(&mut self) -> Result<()> {
        if self.refusal.is_none() {
            self.refusal = self.rules.1.why_vectors_are_refused(&self.vectors);
        }
        let key = self
            .key
            .take()
            .ok_or_else(|| Error::new(Kind::Failed, "an object ended without a start"))?;
        let EncodedBatchRequest {
            protocol,
            text,
            objects,
            ..
        } = &mut *self.request;
        if !objects.is_empty() {
            text.extend_from_slice(protocol.separator());
        }
        let begin = text.len();
        self.object.end(text);
        objects.push((key, begin..text.len()));
        self.refusals.push(self.refusal.take());
        Ok(())
    }
}
