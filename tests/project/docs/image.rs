//! Where archives go with the variables and the working folder of the container image.

use support::program::{Ended, World, start};

use crate::docs::pages;

/// Runs the program as the image would, with the world's folder as its root.
fn in_image(world: &World, words: &str) -> Ended {
    let file = std::fs::read_to_string(pages::root().join("deploy/container/Containerfile"));
    let file = file.unwrap();
    let (_, last_stage) = file.split_once("\nFROM scratch\n").unwrap();
    let inside = |path: &str| world.at(path.trim_start_matches('/'));
    let mut command = world.command(words);
    for line in last_stage.lines() {
        if let Some(variables) = line.strip_prefix("ENV ") {
            let pairs = variables.split(' ').map(|it| it.split_once('=').unwrap());
            command.envs(pairs.map(|(name, path)| (name, inside(path))));
        } else if let Some(folder) = line.strip_prefix("WORKDIR ") {
            std::fs::create_dir_all(inside(folder)).unwrap();
            command.current_dir(inside(folder));
        }
    }
    start(command).wait()
}

#[test]
fn the_output_of_a_profile_holds_in_the_image() {
    let world = World::with_objects(3);
    in_image(&world, "col backup Article").succeeds();
    assert_eq!(world.archives("data/backups").len(), 1);

    let init = format!("config init --output {}", world.at("vault"));
    world.run(&init).succeeds();
    assert_eq!(in_image(&world, "col backup -q").succeeds().stderr, "");
    assert_eq!(world.archives("vault").len(), 1);
    assert_eq!(world.archives("data/backups").len(), 1);
    in_image(&world, "status").succeeds();
}

#[test]
fn a_variable_that_overrules_the_output_of_the_profile_is_reported_despite_quiet() {
    let world = World::with_objects(3);
    let own = world.at("vault");
    let other = world.at("elsewhere");
    world.run(&format!("config init --output {own}")).succeeds();
    let said = |words: &str, output: &str| {
        let mut command = world.command(&format!("col backup -q {words}"));
        command.env("ELYSIACTL_OUTPUT", output);
        start(command).wait().succeeds().stderr
    };
    for words in ["", "Article", "--keep-last 3", "Article --schema-only"] {
        let said = said(words, &other);
        let names = ["`ELYSIACTL_OUTPUT`", &other, &own];
        assert!(names.iter().all(|it| said.contains(it)), "{words}: {said}");
    }
    assert_eq!(said("", &format!("{own}/")), "");
    assert_eq!(said("-o typed", &other), "");
}
