//! Checks that a figure which stands in two places is the same in both.

use crate::docs::pages;

fn read(path: &str) -> String {
    std::fs::read_to_string(pages::root().join(path)).unwrap()
}

/// The numbers in a text, such as `100,000` and `1.27`. A word like `S3` is none.
fn figures(text: &str) -> Vec<&str> {
    let words = text.split(|letter: char| !letter.is_alphanumeric() && !".,".contains(letter));
    let words = words.map(|word| word.trim_end_matches(['.', ',']));
    let numbers = words.filter(|word| word.starts_with(|first: char| first.is_ascii_digit()));
    numbers.collect()
}

/// The figures in the prose of a README that stand in no section to which their line links.
fn unfounded_figures(readme: &str) -> Vec<String> {
    let page = pages::root().join("README.md");
    let mut found = Vec::new();
    for line in readme.split("```").step_by(2).flat_map(str::lines) {
        let linked = pages::links(line).filter_map(|target| pages::linked_text(&page, target));
        let linked = linked.collect::<Vec<_>>().join("\n");
        let prose: String = line.split('`').step_by(2).collect();
        let mut own = figures(&prose);
        let known = figures(&linked);
        own.retain(|figure| !known.contains(figure));
        found.extend(own.into_iter().map(str::to_owned));
    }
    found
}

#[test]
fn each_figure_of_the_readme_stands_in_the_page_to_which_it_links() {
    assert_eq!(unfounded_figures(&read("README.md")), [""; 0]);
}

#[test]
fn a_figure_without_a_source_is_found() {
    let text = "`--dims 63` [Apache](LICENSE) 2.0 took 127,001 s.\nIt is 2.0.\n```\n5\n```";
    assert_eq!(unfounded_figures(text), ["127,001", "2.0"]);
}

#[test]
fn the_page_on_installing_names_the_versions_of_rust() {
    let page = read("docs/start.md");
    for (file, key) in [
        ("Cargo.toml", "rust-version = \""),
        ("rust-toolchain.toml", "channel = \""),
    ] {
        let text = read(file);
        let version = text.split_once(key).unwrap().1.split('"').next().unwrap();
        let version = version.trim_end_matches(".0");
        assert!(figures(&page).contains(&version), "{file}: {version}");
    }
}
