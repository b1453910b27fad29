//! Finds the name that the user probably meant.

use strsim::levenshtein;

/// The candidate that is most similar to `typed`; `None` if none is similar enough.
pub fn closest<'a>(typed: &str, candidates: impl IntoIterator<Item = &'a str>) -> Option<&'a str> {
    let typed = typed.to_lowercase();
    // At most a third of the characters may differ.
    let limit = typed.chars().count().div_ceil(3);
    candidates
        .into_iter()
        .map(|candidate| (levenshtein(&typed, &candidate.to_lowercase()), candidate))
        .filter(|(distance, _)| *distance <= limit)
        .min()
        .map(|(_, candidate)| candidate)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_typing_error_is_recognised_but_a_different_word_is_not() {
        let names = ["Article", "Author", "ArticleCopy"];
        for typed in ["Articel", "article", "Artcle", "Articles", "Articlee"] {
            assert_eq!(closest(typed, names), Some("Article"), "{typed}");
        }
        for typed in ["Product", "", "X"] {
            assert_eq!(closest(typed, names), None, "{typed}");
        }
    }
}
