//! The pages of README and docs.

use std::path::{Path, PathBuf};
use std::sync::LazyLock;

/// The folder of the project.
pub fn root() -> &'static Path {
    static NAMED: LazyLock<Option<String>> =
        LazyLock::new(|| std::env::var("CARGO_MANIFEST_DIR").ok());
    Path::new(NAMED.as_deref().unwrap_or(env!("CARGO_MANIFEST_DIR")))
}

/// The Markdown files in a folder of the project and below it.
fn markdown_files(folder: &str) -> Vec<PathBuf> {
    let mut files = Vec::new();
    let mut open = vec![root().join(folder)];
    while let Some(folder) = open.pop() {
        for entry in std::fs::read_dir(folder).unwrap() {
            let path = entry.unwrap().path();
            if path.extension().is_some_and(|ending| ending == "md") {
                files.push(path);
            } else if path.is_dir() {
                open.push(path);
            }
        }
    }
    files
}

/// README and every page of docs, sorted.
pub fn all() -> Vec<PathBuf> {
    let mut pages = markdown_files("docs");
    pages.push(root().join("README.md"));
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

/// The words of a file as `wc -w` counts them, so with its code and the bars of its tables.
fn words_in(file: &Path) -> usize {
    let text = std::fs::read_to_string(file).unwrap();
    text.split_whitespace().count()
}

#[test]
fn the_manual_has_at_most_22_pages_and_30_000_words() {
    let mut pages = all();
    pages.retain(|page| !page.ends_with("commands.md"));
    let words: usize = pages.iter().map(|page| words_in(page)).sum();
    assert!(pages.len() <= 22, "{} pages", pages.len());
    assert!(words <= 30_000, "{words} words");
}

#[test]
fn the_changelog_has_at_most_3_000_words() {
    let words = words_in(&root().join("CHANGELOG.md"));
    assert!(words <= 3_000, "{words} words");
}

#[test]
fn no_page_names_a_release() {
    let changelog = std::fs::read_to_string(root().join("CHANGELOG.md")).unwrap();
    let sections = changelog.split("\n## ").skip(1);
    let releases = Vec::from_iter(sections.filter_map(|it| it.split_whitespace().next()));
    assert!(releases.contains(&"0.1.0"), "{releases:?}");
    for page in all() {
        let text = std::fs::read_to_string(&page).unwrap();
        let words = text.split(|letter: char| !letter.is_alphanumeric() && letter != '.');
        let named = words
            .map(|it| it.trim_end_matches('.'))
            .find(|it| releases.contains(it));
        assert_eq!(named, None, "{}", page.display());
    }
}

/// The name by which a link finds a heading.
fn anchor(line: &str) -> Option<String> {
    let heading = line.strip_prefix('#')?.trim_start_matches('#').trim();
    let mut anchor = heading.to_lowercase().replace(' ', "-");
    anchor.retain(|letter| letter.is_alphanumeric() || "-_".contains(letter));
    Some(anchor)
}

/// The targets of the links in a text that stay in the repository.
pub fn links(text: &str) -> impl Iterator<Item = &str> {
    let targets = text.split("](").skip(1);
    let targets = targets.map(|rest| rest.split(')').next().unwrap());
    targets.filter(|target| !target.contains("://"))
}

/// The text to which a link of `page` leads: a whole file, or the lines from a heading to the next one.
/// `None` if the link is broken.
pub fn linked_text(page: &Path, target: &str) -> Option<String> {
    let (file, heading) = target.split_once('#').unwrap_or((target, ""));
    let path = match file {
        "" => page.to_owned(),
        // The design notes link from the root, so that they can move with their code.
        file if file.starts_with('/') => root().join(&file[1..]),
        file => page.with_file_name(file),
    };
    let text = std::fs::read_to_string(&path).unwrap_or_default();
    if heading.is_empty() {
        return path.exists().then_some(text);
    }
    let mut lines = text.lines();
    lines.find(|line| anchor(line).is_some_and(|it| it == heading))?;
    let section: Vec<&str> = lines.take_while(|line| !line.starts_with("##")).collect();
    Some(section.join("\n"))
}

#[test]
fn every_link_to_a_file_or_a_heading_is_valid() {
    let others = "ARCHITECTURE.md CHANGELOG.md CONTRIBUTING.md SECURITY.md \
        benches/README.md tests/README.md tests/scripts/README.md tests/simulation/README.md";
    let others = others.split(' ').map(|name| root().join(name));
    let notes = [markdown_files("src"), markdown_files("deploy")].concat();
    let mut broken = Vec::new();
    for page in all().into_iter().chain(others).chain(notes) {
        let text = std::fs::read_to_string(&page).unwrap();
        let targets = links(&text).filter(|target| linked_text(&page, target).is_none());
        broken.extend(targets.map(|target| format!("{}: {target}", page.display())));
    }
    assert!(broken.is_empty(), "{broken:#?}");
}

/// The texts of the links into `src`, except those that are called "design notes".
fn links_into_the_code(text: &str) -> Vec<&str> {
    let mut found = Vec::new();
    for (at, _) in text.match_indices("](") {
        let (before, link) = text.split_at(at);
        let target = links(link.split_inclusive(')').next().unwrap()).next();
        let is_in_code = target.is_some_and(|it| it.split('/').any(|folder| folder == "src"));
        let name = before.rsplit('[').next().unwrap();
        if is_in_code && !name.eq_ignore_ascii_case("design notes") {
            found.push(name);
        }
    }
    found
}

/// An installed program has no sources, so a task must not depend on them.
#[test]
fn the_manual_links_into_the_code_only_for_design_notes() {
    let sample = "[Design notes](../src/a.md), [these steps](../src/b.md#c), [a page](src.md)";
    assert_eq!(links_into_the_code(sample), ["these steps"]);
    for page in all() {
        let text = std::fs::read_to_string(&page).unwrap();
        assert_eq!(links_into_the_code(&text), [""; 0], "{}", page.display());
    }
}

#[test]
fn every_page_that_the_sources_name_exists() {
    let mut count = 0;
    for (path, text) in crate::layers::product() {
        for (at, _) in text.match_indices("docs/") {
            let is_outside = |letter: char| !letter.is_alphanumeric() && !"/-.#".contains(letter);
            let target = text[at..].split(is_outside).next().unwrap();
            if target.contains(".md") {
                let found = linked_text(&root().join("README.md"), target.trim_end_matches('.'));
                assert!(found.is_some(), "src/{path}: {target}");
                count += 1;
            }
        }
    }
    assert!(count > 5, "{count} pages are named");
}
