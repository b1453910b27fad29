//! What a request over REST or gRPC does, as far as the judge needs to know: which tenant it lists, counts or changes.

use prost::Message;
use serde_json::Value;
use uuid::Uuid;

/// The header by which a relay tells another job from the one that it watches.
pub const BYSTANDER: &str = "x-bystander";
/// The page size that only a test of use has. If the program changes it, the judge takes such tests for checks and fails.
const PAGE_OF_TEST_OF_USE: u32 = 960;

#[derive(Clone, Debug)]
pub struct Request {
    /// The method and the path, or the fields of a call. The names have no prefix.
    pub title: String,
    /// The path and the body, in which the ids of objects are text.
    text: String,
    pub kind: Kind,
    /// True for a search by a vector, which is also a [`Kind::Look`].
    pub is_search: bool,
    /// The collections with the tenants that it concerns. A collection without tenants has one with an empty name.
    pub places: Vec<(String, String)>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    /// A page of all objects. The first page follows the id 0.
    Page {
        after: Uuid,
    },
    /// A first page of 50 objects that no second page follows. It only shows the length of the vectors.
    Sample,
    Count,
    ListTenants,
    /// A listing that only tells whether an application uses a tenant which the job wants to deactivate.
    TestOfUse,
    /// A count right before or after such a listing, which may belong to that test.
    CountBesideTestOfUse,
    /// Any other read.
    Look,
    /// Writes or deletes objects.
    Write,
    /// Deletes a collection or tenants.
    Drop,
    SetAlias,
    Other,
}

/// The fields of `SearchRequest` that tell a page from a search.
#[derive(Message)]
struct Search {
    #[prost(string, tag = "1")]
    collection: String,
    #[prost(string, tag = "10")]
    tenant: String,
    #[prost(uint32, tag = "30")]
    limit: u32,
    #[prost(string, tag = "33")]
    after: String,
    #[prost(bytes = "vec", optional, tag = "34")]
    order: Option<Vec<u8>>,
    #[prost(bytes = "vec", optional, tag = "40")]
    filters: Option<Vec<u8>>,
    #[prost(bytes = "vec", optional, tag = "43")]
    near_vector: Option<Vec<u8>>,
}

#[derive(Message)]
struct Aggregate {
    #[prost(string, tag = "1")]
    collection: String,
    #[prost(string, tag = "10")]
    tenant: String,
    #[prost(bool, tag = "20")]
    counts: bool,
    #[prost(bytes = "vec", optional, tag = "40")]
    filters: Option<Vec<u8>>,
}

/// The program takes up to 16 objects to recognise a collection, and 50 to learn the length of its vectors. Such a sample
/// compares nothing. Pages of two objects come from `--batch-size`.
fn page(after: &str, limit: u32) -> Kind {
    let after: Uuid = after.parse().unwrap_or_default();
    if after.is_nil() && matches!(limit, 0 | 1 | 3..=16) {
        return Kind::Look;
    }
    if after.is_nil() && limit == 50 {
        return Kind::Sample;
    }
    if limit == PAGE_OF_TEST_OF_USE {
        return Kind::TestOfUse;
    }
    Kind::Page { after }
}

/// Takes each sample for the start of a listing if the next request for its tenant reads a further page.
pub fn with_continued_samples(mut requests: Vec<Request>) -> Vec<Request> {
    for at in 0..requests.len() {
        let mut later = requests[at + 1..].iter();
        if requests[at].kind == Kind::Sample
            && let Some(next) = later.find(|it| it.places == requests[at].places)
            && matches!(next.kind, Kind::Page { after } if !after.is_nil())
        {
            requests[at].kind = Kind::Page { after: Uuid::nil() };
        }
    }
    requests
}

/// Marks the counts of a tenant that come right before and after the listing of a test of its use.
pub fn with_tests_of_use(mut requests: Vec<Request>) -> Vec<Request> {
    let listings =
        Vec::from_iter((0..requests.len()).filter(|at| requests[*at].kind == Kind::TestOfUse));
    for listing in listings {
        let is_read = |at: &usize| {
            let it = &requests[*at];
            matches!(
                it.kind,
                Kind::Page { .. } | Kind::Count | Kind::TestOfUse | Kind::CountBesideTestOfUse
            ) && it
                .places
                .iter()
                .any(|it| requests[listing].places.contains(it))
        };
        let neighbours = [
            (0..listing).rfind(is_read),
            (listing + 1..requests.len()).find(is_read),
        ];
        for at in neighbours.into_iter().flatten() {
            if requests[at].kind == Kind::Count {
                requests[at].kind = Kind::CountBesideTestOfUse;
            }
        }
    }
    requests
}

/// The name or the number at the start of a text.
fn word(text: &str) -> &str {
    let end = text.find(|it: char| !it.is_ascii_alphanumeric() && it != '-' && it != '_');
    &text[..end.unwrap_or(text.len())]
}

/// The word after `key`, or an empty one.
fn word_after<'a>(text: &'a str, key: &str) -> &'a str {
    text.split_once(key)
        .map_or("", |(_, rest)| word(rest.trim_start_matches([' ', '"'])))
}

impl Request {
    pub fn of_rest(prefix: &str, method: &str, path: &str, body: &str) -> Self {
        let query = serde_json::from_str::<Value>(body).ok();
        let query = query.as_ref().and_then(|it| it["query"].as_str());
        let place = |rest: &str, key| (word(rest).to_owned(), word_after(rest, key).to_owned());
        let places = match query {
            Some(query) => {
                Vec::from_iter(query.split(prefix).skip(1).map(|it| place(it, "tenant:")))
            }
            None => Vec::from_iter(
                path.split_once(prefix)
                    .map(|(_, rest)| place(rest, "tenant=")),
            ),
        };

        let is_read = matches!(method, "GET" | "HEAD");
        let has = |part: &str| path.contains(part);
        let kind = match query {
            Some(query)
                if ["where:", "near", "sort:"]
                    .iter()
                    .any(|it| query.contains(it)) =>
            {
                Kind::Look
            }
            Some(query) if query.contains("Aggregate") => Kind::Count,
            Some(query) => page(
                word_after(query, "after:"),
                word_after(query, "limit:").parse().unwrap_or(1),
            ),
            None if is_read && has("/objects?") && !has("sort=") => page(
                word_after(path, "after="),
                word_after(path, "limit=").parse().unwrap_or(1),
            ),
            None if is_read && path.ends_with("/tenants") => Kind::ListTenants,
            None if is_read => Kind::Look,
            None if has("/objects") || has("/batch") => Kind::Write,
            None if has("/aliases") => Kind::SetAlias,
            None if method == "DELETE" => Kind::Drop,
            None => Kind::Other,
        };

        Request {
            title: format!("{method} {}", query.unwrap_or(path)).replace(prefix, ""),
            text: format!("{path} {body}"),
            kind,
            is_search: query.is_some_and(|it| it.contains("near")),
            places,
        }
    }

    /// The name of a call is in compressed headers, so the fields of its message decide.
    pub fn of_grpc(prefix: &str, message: &[u8]) -> Self {
        let search = Search::decode(message).ok().filter(|it| it.limit > 0);
        let count = Aggregate::decode(message).ok().filter(|it| it.counts);
        let text = String::from_utf8_lossy(message).into_owned();
        let is_search = search.as_ref().is_some_and(|it| it.near_vector.is_some());
        let (kind, place, limit) = match (search, count) {
            (Some(it), _) => {
                let is_page =
                    it.order.is_none() && it.filters.is_none() && it.near_vector.is_none();
                let kind = if is_page {
                    page(&it.after, it.limit)
                } else {
                    Kind::Look
                };
                (kind, Some((it.collection, it.tenant)), it.limit)
            }
            (_, Some(it)) => {
                let kind = if it.filters.is_none() {
                    Kind::Count
                } else {
                    Kind::Look
                };
                (kind, Some((it.collection, it.tenant)), 0)
            }
            // Batches name ids, and the other calls do not.
            _ if text.contains("-4000-8000-") => (Kind::Write, None, 0),
            _ => (Kind::Other, None, 0),
        };
        let places = Vec::from_iter(place.map(|(name, tenant)| (name.replace(prefix, ""), tenant)));
        Request {
            title: format!("gRPC {places:?} limit {limit}"),
            text,
            kind,
            is_search,
            places,
        }
    }

    pub fn concerns(&self, collection: &str, tenant: &str) -> bool {
        self.places
            .iter()
            .any(|(name, owner)| name == collection && owner == tenant)
    }

    pub fn concerns_collection(&self, collection: &str) -> bool {
        self.places.iter().any(|(name, _)| name == collection)
    }

    pub fn names(&self, id: Uuid) -> bool {
        self.text.contains(&id.to_string())
    }

    pub fn sets_shard(&self, status: &str) -> bool {
        self.title.starts_with("PUT") && self.text.contains(&format!("\"{status}\""))
    }

    pub fn begins_listing(&self) -> bool {
        self.kind == Kind::Page { after: Uuid::nil() }
    }

    /// The full name of the scratch collection that it mentions.
    pub fn scratch(&self) -> Option<&str> {
        if self.kind != Kind::Other {
            return None;
        }
        let at = self.text.find("ELYSIACTL_drill_")?;
        Some(word(&self.text[at..]))
    }
}
