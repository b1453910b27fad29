//! The pages of README and docs.

use std::path::{Path, PathBuf};
use std::sync::LazyLock;

/// The folder of the project.
pub fn root() -> &'static Path {
    static NAMED: LazyLock<Option<String>> =
        LazyLock::new(|| std::env::var("CARGO_MANIFEST_DIR").ok());
    Path::new(NAMED.as_deref().unwrap_or(env!("CARGO_MANIFEST_DIR")))
}

/// README and every page of docs, sorted.
pub fn all() -> Vec<PathBuf> {
    let mut pages = vec![root().join("README.md")];
    let mut open = vec![root().join("docs")];
    while let Some(folder) = open.pop() {
        for entry in std::fs::read_dir(folder).unwrap() {
            let path = entry.unwrap().path();
            match path.extension().is_some_and(|ending| ending == "md") {
                true => pages.push(path),
                false if path.is_dir() => open.push(path),
                false => {}
            }
        }
    }
    pages.sort();
    pages
}

/// Checks that a page has this text, or writes it if `UPDATE_DOCS` is set.
#[track_caller]
pub fn is_current(path: &Path, text: &str) {
    if std::env::var_os("UPDATE_DOCS").is_some() {
        return std::fs::write(path, text).unwrap();
    }
    let found = std::fs::read_to_string(path).unwrap_or_default();
    let mut lines = found.lines().zip(text.lines());
    let differs = lines.find(|(found, expected)| found != expected);
    assert!(
        found == text,
        "`{}` is out of date; run `UPDATE_DOCS=1 cargo test --test project docs::`\nfirst difference: {differs:#?}",
        path.display()
    );
}

#[test]
fn the_readme_is_short_and_every_page_is_in_the_summary() {
    let readme = std::fs::read_to_string(root().join("README.md")).unwrap();
    assert!(readme.lines().count() <= 150, "{}", readme.lines().count());
    let docs = root().join("docs");
    let summary = std::fs::read_to_string(docs.join("SUMMARY.md")).unwrap();
    for page in all() {
        let Ok(name) = page.strip_prefix(&docs) else {
            continue;
        };
        let link = format!("({})", name.display());
        let is_linked = name == Path::new("SUMMARY.md") || summary.contains(&link);
        assert!(is_linked, "{link} is not in SUMMARY.md");
    }
}

/// The name by which a link finds a heading.
fn anchor(line: &str) -> Option<String> {
    let heading = line.strip_prefix('#')?.trim_start_matches('#').trim();
    let mut anchor = heading.to_lowercase().replace(' ', "-");
    anchor.retain(|letter| letter.is_alphanumeric() || "-_".contains(letter));
    Some(anchor)
}

#[test]
fn every_link_to_a_file_or_a_heading_is_valid() {
    for page in all() {
        let text = std::fs::read_to_string(&page).unwrap();
        for link in text.split("](").skip(1) {
            let target = link.split(')').next().unwrap();
            let (file, heading) = target.split_once('#').unwrap_or((target, ""));
            if file.contains("://") {
                continue;
            }
            let path = match file {
                "" => page.clone(),
                file => page.with_file_name(file),
            };
            let linked = std::fs::read_to_string(&path).unwrap_or_default();
            let has_heading =
                heading.is_empty() || linked.lines().filter_map(anchor).any(|it| it == heading);
            assert!(
                path.exists() && has_heading,
                "{}: `{target}`",
                page.display()
            );
        }
    }
}
