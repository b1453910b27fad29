//! The program carries the manual: `help -k` prints its pages, and messages name them by that command.

use std::collections::BTreeSet;

use support::program::{Exit, World};

use crate::docs::pages;
use crate::docs::recipes::read;

#[test]
#[ignore = "thorough"]
fn every_page_is_listed_and_printed() {
    let world = World::with_objects(0);
    let list = world.run("help -k").succeeds().stdout;
    for page in pages::all() {
        let name = page.file_stem().unwrap().to_str().unwrap().to_lowercase();
        if name == "summary" {
            continue;
        }
        assert!(list.contains(&format!("\n  {name} ")), "{name}: {list}");
        let text = std::fs::read_to_string(&page).unwrap();
        let printed = world.run(&format!("help -k {name}")).succeeds().stdout;
        assert_eq!(printed.lines().next(), text.lines().next());
        let last = text
            .lines()
            .rfind(|it| !it.is_empty() && !it.starts_with("!["));
        assert_eq!(printed.lines().last(), last);
        assert!(!printed.contains("<!--"), "{name}");
    }
}

#[test]
fn no_sentence_leads_to_a_picture_that_the_program_leaves_out() {
    let mut leading = Vec::new();
    for page in pages::all() {
        let text = std::fs::read_to_string(&page).unwrap();
        let lines = text.lines().map(str::trim);
        let lines = Vec::from_iter(lines.filter(|it| !it.is_empty() && !it.starts_with("<!--")));
        for pair in lines.windows(2) {
            if pair[1].starts_with("![") && pair[0].ends_with(':') {
                leading.push(format!("{}: {}", page.display(), pair[0]));
            }
        }
    }
    assert!(leading.is_empty(), "{leading:#?}");
}

#[test]
fn a_section_is_printed_with_its_subsections_and_without_the_next_one() {
    let world = World::with_objects(0);
    for page in ["recover", "recover.md"] {
        let words = format!("help -k {page}#one-collection-was-deleted");
        let printed = world.run(&words).succeeds().stdout;
        assert!(
            printed.starts_with("## One collection was deleted\n"),
            "{printed}"
        );
        assert!(
            printed.contains("\n### ") && !printed.contains("\n## "),
            "{printed}"
        );
    }
}

#[test]
fn an_unknown_page_or_section_is_answered_with_the_choices() {
    let world = World::with_objects(0);
    let page = world.run("help -k runbok").exits(Exit::Usage);
    page.assert_says("no page `runbok`").assert_says("recover");
    let section = world.run("help -k recover#nothing").exits(Exit::Usage);
    section.assert_says("recover#one-collection-was-deleted");
    world
        .run("help col backup")
        .succeeds()
        .assert_has("--resume");
}

#[test]
fn every_page_and_section_that_a_message_names_is_printed() {
    let mut named = BTreeSet::new();
    for (path, source) in crate::layers::product() {
        let lines = source.lines().map(str::trim);
        let code = Vec::from_iter(lines.filter(|it| !it.starts_with("//")));
        let code = code.join("\n").replace("\\\n", "");
        // An installed program has no folder `docs`.
        let has_path = code.contains(" docs/") || code.contains("\"docs/");
        assert!(
            !has_path || path == "cli/run/manual.rs",
            "src/{path} prints the path of a page"
        );
        let links = code.split("help -k ").skip(1);
        named.extend(links.map(|rest| rest.split('`').next().unwrap().to_owned()));
    }
    named.retain(|link| !link.starts_with("PAGE"));

    assert!(named.len() > 4, "{named:?}");
    let world = World::with_objects(0);
    for link in named {
        world.run(&format!("help -k {link}")).succeeds();
    }
}

#[test]
fn the_build_stage_of_the_image_has_the_pages() {
    let file = read("deploy/container/Containerfile");
    let (before, _) = file.split_once("cargo build").unwrap();
    let copies = before.lines().filter(|line| line.starts_with("COPY "));
    let copied = Vec::from_iter(copies.flat_map(str::split_whitespace));
    for source in ["README.md", "CHANGELOG.md", "docs/*.md"] {
        assert!(copied.contains(&source), "{source}");
    }
}
