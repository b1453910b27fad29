//! The runner through which cargo starts the program and the tests, and the line ends of a clone.

use support::program::{World, start};

#[test]
fn the_runner_needs_no_file_of_the_clone_and_turns_off_the_proxy_only_for_tests() {
    let lines = Vec::from_iter(include_str!("../../.cargo/config.toml").lines());
    let config: toml::Table = toml::from_str(&lines.join("\r\n")).unwrap();
    let runner = config["target"]["cfg(unix)"]["runner"].clone();
    let runner: Vec<String> = runner.try_into().unwrap();
    let world = World::with(0);
    std::fs::create_dir_all(world.at("my target/deps")).unwrap();
    for (program, printed) in [
        ("my target/sh", "own|\n"),
        ("my target/deps/sh", "*,0.0.0.0/0,::/0|own\n"),
    ] {
        std::os::unix::fs::symlink("/bin/sh", world.at(program)).unwrap();
        let mut command = world.command_of(&runner[0]);
        command
            .env_clear()
            .envs([("PATH", "/usr/bin:/bin"), ("NO_PROXY", "own")])
            .args(&runner[1..])
            .args([program, "-c", r#"echo "$NO_PROXY|$no_proxy"; exit 3"#]);
        assert_eq!(start(command).wait().with(3).stdout, printed);
    }
}

/// A shell cannot run a script with CRLF, and tests compare pages and sources line by line.
#[test]
#[ignore = "thorough"]
fn git_keeps_every_line_end_despite_autocrlf() {
    let world = World::with(0);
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
        start(git).wait().with(0);
    }
    for (name, text) in files {
        let found = std::fs::read_to_string(world.at(&format!("clone/{name}")));
        assert_eq!(found.unwrap(), text, "{name}");
    }
}
