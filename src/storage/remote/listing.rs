//! Leaves the keys out of a listing that the client of a store cannot represent, such as `a//b` or `a/../b`.
//!
//! It would refuse the whole listing. No archive has such a key, so they belong to other programs.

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
