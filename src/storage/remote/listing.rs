//! Checks and cleans the listings of a store before its client reads them.
//!
//! The client takes any XML for a listing, also an error that comes with status 200. And it refuses a whole listing for
//! a key that it cannot represent, such as `a//b` or `a/../b`. No archive has such a key, so those are left out.

use http::Method;
use object_store::client::HttpRequest;
use object_store::path::Path;

/// The XML tags of the entries in listings of S3, Google and Azure, each with the tag that holds the entry's name.
const ENTRY_AND_NAME_TAGS: [(&str, &str); 4] = [
    ("Contents", "Key"),
    ("CommonPrefixes", "Prefix"),
    ("Blob", "Name"),
    ("BlobPrefix", "Name"),
];

pub(super) fn is_listing(request: &HttpRequest) -> bool {
    let mut query = request.uri().query().unwrap_or_default().split('&');
    request.method() == Method::GET && query.any(|it| matches!(it, "list-type=2" | "comp=list"))
}

/// True if `text` closes the root element of a listing. Some stores name that element after the operation, such as
/// `ListObjectsV2Output`, or give it a namespace.
pub(super) fn is_whole_listing(text: &str) -> bool {
    let Some(tag) = text
        .split('<')
        .skip(1)
        .find(|it| !it.starts_with(['?', '!']))
    else {
        return false;
    };
    let root = tag
        .split([' ', '\t', '\r', '\n', '/', '>'])
        .next()
        .unwrap_or_default();
    let name = root.rsplit(':').next().unwrap_or_default();
    let is_closed = tag.trim_end().ends_with("/>") || text.contains(&format!("</{root}"));
    (name.starts_with("List") || name == "EnumerationResults") && is_closed
}

pub(super) fn without_unrepresentable_keys(listing: &[u8]) -> String {
    let mut text = String::from_utf8_lossy(listing).into_owned();
    for (entry, name) in ENTRY_AND_NAME_TAGS {
        let [start, end, name] = [
            format!("<{entry}>"),
            format!("</{entry}>"),
            format!("<{name}>"),
        ];
        let kept = text.split_inclusive(&end).map(|piece| {
            let before_foreign = || {
                let (before, entry) = piece.strip_suffix(&end)?.split_once(&start)?;
                let (key, _) = entry.split_once(&name)?.1.split_once('<')?;
                is_unrepresentable_key(key).then_some(before)
            };
            before_foreign().unwrap_or(piece)
        });
        text = kept.collect();
    }
    text
}

/// True if the client cannot represent this key, such as `a//b`. `key` is escaped for XML.
fn is_unrepresentable_key(key: &str) -> bool {
    let mut escaped = key.split("&#").skip(1).filter_map(|rest| {
        let (number, _) = rest.split_once(';')?;
        let (digits, base) = number.strip_prefix('x').map_or((number, 10), |it| (it, 16));
        u8::from_str_radix(digits, base).ok()
    });
    key.starts_with('/') || Path::parse(key).is_err() || escaped.any(|it| it.is_ascii_control())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_closed_listing_is_whole() {
        for (text, is_whole) in [
            (
                "<?xml version=\"1.0\"?>\n<ListBucketResult xmlns=\"http://a/\"><Name/></ListBucketResult>\n",
                true,
            ),
            (
                "\u{feff}<EnumerationResults><Blobs/></EnumerationResults>",
                true,
            ),
            ("<s3:ListBucketResult />", true),
            ("<ListBucketResult><Name>a</Name>", false),
            ("<Error><Code>InternalError</Code></Error>", false),
            ("", false),
        ] {
            assert_eq!(is_whole_listing(text), is_whole, "{text}");
        }
    }
}
