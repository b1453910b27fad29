//! The line ends of a clone.

use support::program::{World, start};

/// A shell cannot run a script with CRLF, and tests compare pages and sources line by line.
#[test]
#[ignore = "thorough"]
fn git_keeps_every_line_end_despite_autocrlf() {
    let world = World::with_objects(0);
    let files = [("job.sh", "a\n"), ("tests/data/inputs/saved.csv", "a\r\n")];
    std::fs::create_dir_all(world.at("tests/data/inputs")).unwrap();
    let attributes = (".gitattributes", include_str!("../../.gitattributes"));
    for (name, text) in files.into_iter().chain([attributes]) {
        std::fs::write(world.at(name), text).unwrap();
    }
    for words in [
        "init",
        "add .gitattributes job.sh tests",
        "checkout-index --all --prefix=clone/",
    ] {
        let mut git = world.command_of("git");
        git.args(["-c", "core.autocrlf=true"])
            .args(words.split(' '));
        start(git).wait().succeeds();
    }
    for (name, text) in files {
        let found = std::fs::read_to_string(world.at(&format!("clone/{name}")));
        assert_eq!(found.unwrap(), text, "{name}");
    }
}
