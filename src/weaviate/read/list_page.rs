//! A page of objects from a REST listing. It is parsed once into positions, and visited without building objects.

use std::borrow::Cow;
use std::ops::Range;

use bytes::Bytes;
use serde::Deserialize;
use serde_json::value::RawValue;

use crate::error::{Error, Kind, Reaction, Result};
use crate::model::{Key, ObjectId, Tenant, Times, is_too_deep};
use crate::pipe::{Vector, Visit, Walk};
use crate::weaviate::http::text::sanitize_and_truncate;
use crate::weaviate::wire::members::for_each_json_member;

/// A reply of the server with objects of one tenant.
pub(in crate::weaviate) struct RestPage {
    text: String,
    objects: Vec<RestObjectSpans>,
}

/// The positions of an object's parts in the text.
struct RestObjectSpans {
    key: Key,
    times: Times,
    properties: Option<Range<usize>>,
    vector: Option<Range<usize>>,
    vectors: Option<Range<usize>>,
}

#[derive(Deserialize)]
struct Listed<'a> {
    #[serde(borrow)]
    objects: Vec<Object<'a>>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Object<'a> {
    #[serde(borrow)]
    id: Cow<'a, str>,
    creation_time_unix: i64,
    last_update_time_unix: i64,
    #[serde(borrow)]
    properties: Option<&'a RawValue>,
    #[serde(borrow)]
    vector: Option<&'a RawValue>,
    #[serde(borrow)]
    vectors: Option<&'a RawValue>,
}

/// The error for a reply that is not the expected page.
pub(in crate::weaviate) fn invalid_page_error(why: &str) -> Error {
    // The reason may contain text of the reply, which may be long.
    let why = sanitize_and_truncate(why);
    Error::transient(format!("the server sent a page that cannot be read: {why}"))
        .with_reaction(Reaction::Suspect)
}

fn body_as_text(body: Bytes) -> Result<String> {
    match String::from_utf8(body.into()) {
        Ok(text) if text.is_empty() => Err(invalid_page_error("the reply is empty")),
        Ok(text) => Ok(text),
        Err(_) => Err(invalid_page_error("it is not UTF-8")),
    }
}

impl RestObjectSpans {
    fn parse(object: Object<'_>, text: &str, tenant: &Tenant) -> Result<Self> {
        Ok(RestObjectSpans {
            key: Key {
                tenant: tenant.clone(),
                id: ObjectId::parse(&object.id)
                    .map_err(|error| invalid_page_error(error.message()))?,
            },
            times: Times {
                created: object.creation_time_unix,
                updated: object.last_update_time_unix,
            },
            properties: object.properties.map(|raw| byte_range_within(text, raw)),
            vector: object.vector.map(|raw| byte_range_within(text, raw)),
            vectors: object.vectors.map(|raw| byte_range_within(text, raw)),
        })
    }
}

impl RestPage {
    /// Parses a reply. If it is not the expected JSON, it is an error and never an empty page. After a panic, or with
    /// a NaN in a vector, the server returns status 200 with an empty body.
    pub fn parse(body: Bytes, tenant: &Tenant) -> Result<Self> {
        let text = body_as_text(body)?;
        let listed: Listed<'_> =
            serde_json::from_str(&text).map_err(|cause| invalid_page_error(&cause.to_string()))?;
        let mut objects = Vec::with_capacity(listed.objects.len());
        for object in listed.objects {
            objects.push(RestObjectSpans::parse(object, &text, tenant)?);
        }
        Ok(RestPage { text, objects })
    }

    /// Parses the reply to a request for one object, as a page.
    pub fn parse_single_object(body: Bytes, tenant: &Tenant) -> Result<Self> {
        let text = body_as_text(body)?;
        let object: Object<'_> =
            serde_json::from_str(&text).map_err(|cause| invalid_page_error(&cause.to_string()))?;
        let objects = vec![RestObjectSpans::parse(object, &text, tenant)?];
        Ok(RestPage { text, objects })
    }

    pub fn keys(&self) -> impl Iterator<Item = &Key> {
        self.objects.iter().map(|object| &object.key)
    }

    pub fn len(&self) -> usize {
        self.objects.len()
    }

    pub fn bytes(&self) -> usize {
        self.text.len() + self.objects.len() * size_of::<RestObjectSpans>()
    }
}

/// The position of a raw value, which is a slice of `text`.
fn byte_range_within(text: &str, raw: &RawValue) -> Range<usize> {
    let start = raw.get().as_ptr() as usize - text.as_ptr() as usize;
    start..start + raw.get().len()
}

impl RestPage {
    pub fn times(&self, index: usize) -> Times {
        self.objects[index].times
    }

    /// True if a value of the object is nested too deeply to be visited.
    pub fn is_too_deep(&self, index: usize) -> bool {
        let properties = self.objects[index].properties.clone();
        properties.is_some_and(|place| is_too_deep(&self.text[place]))
    }

    pub fn walk_properties(&self, index: usize, visit: &mut dyn Visit) -> Result<()> {
        match &self.objects[index].properties {
            Some(properties) => each_member(&self.text[properties.clone()], |name, raw| {
                visit.property(name, raw)
            }),
            None => Ok(()),
        }
    }

    fn walk_vectors(&self, object: &RestObjectSpans, visit: &mut dyn Visit) -> Result<()> {
        if let Some(vector) = &object.vector {
            visit.vector(None, Vector::Json(&self.text[vector.clone()]))?;
        }
        match &object.vectors {
            Some(vectors) => each_member(&self.text[vectors.clone()], |name, raw| {
                visit.vector(Some(name), Vector::Json(raw))
            }),
            None => Ok(()),
        }
    }

    fn walk_parts(&self, index: usize, visit: &mut dyn Visit) -> Result<()> {
        let object = &self.objects[index];
        visit.object(&object.key, object.times)?;
        self.walk_properties(index, visit)?;
        self.walk_vectors(object, visit)?;
        visit.end()
    }

    /// Visits one object.
    pub fn walk_one(&self, index: usize, visit: &mut dyn Visit) -> Result<()> {
        let walked = self.walk_parts(index, visit);
        walked.map_err(|error| match error.kind() {
            // A value that cannot be written. The server caused it, so the error must not report a damaged archive.
            Kind::Difference => error
                .within(format_args!(
                    "the server sent object {}",
                    self.objects[index].key
                ))
                .with_kind(Kind::SourceRefused),
            _ => error,
        })
    }
}

impl Walk for RestPage {
    fn walk(&self, visit: &mut dyn Visit) -> Result<()> {
        (0..self.objects.len()).try_for_each(|index| self.walk_one(index, visit))
    }
}

fn each_member(json: &str, take: impl FnMut(&str, &str) -> Result<()>) -> Result<()> {
    for_each_json_member(json, take, |cause| {
        Error::transient("the server sent an object that cannot be read")
            .with_reaction(Reaction::Suspect)
            .with_cause(cause)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    struct Recorder(Vec<String>);

    impl Visit for Recorder {
        fn object(&mut self, key: &Key, times: Times) -> Result<()> {
            self.0
                .push(format!("object {key} {} {}", times.created, times.updated));
            Ok(())
        }
        fn property(&mut self, name: &str, json: &str) -> Result<()> {
            self.0.push(format!("{name}={json}"));
            Ok(())
        }
        fn vector(&mut self, name: Option<&str>, vector: Vector<'_>) -> Result<()> {
            self.0.push(format!("{name:?} {vector:?}"));
            Ok(())
        }
        fn end(&mut self) -> Result<()> {
            self.0.push("end".into());
            Ok(())
        }
    }

    fn parse(text: &str) -> Result<RestPage> {
        RestPage::parse(Bytes::copy_from_slice(text.as_bytes()), &Tenant::named("t"))
    }

    #[test]
    fn a_page_is_visited_with_unchanged_values() {
        let page = parse(concat!(
            r#"{"deprecations":[],"objects":[{"class":"A","creationTimeUnix":1,"#,
            r#""id":"00000000-0000-0000-0000-000000000007","#,
            "\n",
            r#"            "lastUpdateTimeUnix":2,"properties":{"a":1e+308,"#,
            r#""b\n":"\u0000"},"vector":[1e-45,-0],"vectors":{"n":[[1],[2]]},"#,
            r#""vectorWeights":null}],"totalResults":1}"#,
        ))
        .unwrap();
        let mut recorder = Recorder(Vec::new());
        page.walk(&mut recorder).unwrap();
        assert_eq!(
            recorder.0,
            [
                "object 00000000-0000-0000-0000-000000000007/t 1 2",
                "a=1e+308",
                "b\n=\"\\u0000\"",
                "None Json(\"[1e-45,-0]\")",
                "Some(\"n\") Json(\"[[1],[2]]\")",
                "end"
            ]
        );
    }

    #[test]
    fn an_unexpected_reply_is_an_error_and_never_an_empty_page() {
        for text in [
            "",
            "{}",
            "[]",
            "null",
            r#"{"objects":null}"#,
            r#"{"objects":[{"id":"nope"}]}"#,
            r#"{"objects":["#,
        ] {
            let error = parse(text)
                .err()
                .unwrap_or_else(|| panic!("{text} was taken for a page"));
            assert!(error.is_transient(), "{text}");
        }
        assert_eq!(parse(r#"{"objects":[]}"#).unwrap().len(), 0);
    }
}
