//! Cleans texts of a server or a library for display, and recognises those that the transport must act on.

/// The text for display: at most 300 characters, without control characters.
pub(in crate::weaviate) fn sanitize_and_truncate(text: &str) -> String {
    let mut words: String = text
        .trim()
        .chars()
        .map(|letter| if letter.is_control() { ' ' } else { letter })
        .take(301)
        .collect();
    if words.chars().count() > 300 {
        words.pop();
        words.push('…');
    }
    words
}

pub(in crate::weaviate) fn innermost_cause(error: &(dyn std::error::Error + 'static)) -> String {
    let mut error = error;
    while let Some(source) = error.source() {
        error = source;
    }
    let text = error.to_string();
    text.split_once(" (os error")
        .map_or(text.clone(), |(words, _)| words.to_lowercase())
}

/// True if this is the server's text for a shard that accepts no writes.
pub(in crate::weaviate) fn is_read_only(said: &str) -> bool {
    said.contains("store is read-only") || said.contains("shard is read-only")
}

/// True if this is the server's text for a write under `OPERATIONAL_MODE=ReadOnly` or `ScaleOut`.
pub(in crate::weaviate) fn is_read_only_mode_message(said: &str) -> bool {
    said.contains("mode is enabled temporally at the config level: write operations")
}
