//! The runner through which cargo starts the program and the tests.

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
