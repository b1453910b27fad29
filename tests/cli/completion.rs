//! Completions: what a shell offers after Tab.

use std::io::Read as _;
use std::net::TcpListener;
use std::process::Command;

use support::program::{Exit, Moment, World, start};

/// What bash offers for the last word of a line, and what it prints.
fn offered(world: &World, line: &str, variables: &[(&str, &str)]) -> Vec<String> {
    let bin = world.path().join("bin");
    if !bin.exists() {
        std::fs::create_dir(&bin).unwrap();
        let program = env!("CARGO_BIN_EXE_elysiactl");
        std::os::unix::fs::symlink(program, bin.join("elysiactl")).unwrap();
    }
    let script = format!(
        "eval \"$(elysiactl completions bash)\"\nCOMP_WORDS=({line})\nCOMP_CWORD=$((${{#COMP_WORDS[@]}} - 1))\n\
         _clap_complete_elysiactl elysiactl \"${{COMP_WORDS[COMP_CWORD]}}\" \"\"\nprintf '%s\\n' \"${{COMPREPLY[@]}}\""
    );
    let mut bash = Command::new("bash");
    bash.args(["--norc", "-c", &script])
        .current_dir(world.path())
        .env_clear();
    let settings = world.command("");
    bash.envs(
        settings
            .get_envs()
            .filter_map(|(name, value)| Some((name, value?))),
    );
    let path = std::env::var("PATH").unwrap();
    bash.env("PATH", format!("{}:{path}", bin.display()));
    bash.envs(variables.iter().copied());
    bash.stdout(std::process::Stdio::piped())
        .stderr(std::process::Stdio::piped());
    let ended = start(bash).wait().succeeds();
    assert_eq!(ended.stderr, "", "{line}");
    ended.stdout.lines().map(str::to_owned).collect()
}

#[test]
#[ignore = "thorough"]
fn tab_offers_commands_flags_collections_jobs_and_archives() {
    let world = World::with_objects(230);
    world.store().fill("Author", 1, 4, 1);
    let patient = [("ELYSIACTL_COMPLETION_LIMIT", "1m")];
    let offered = |line: &str| offered(&world, line, &patient);
    assert_eq!(offered("elysiactl col ba"), ["backup"]);
    assert_eq!(offered("elysiactl col backup --batch-s"), ["--batch-size"]);
    assert_eq!(offered("elysiactl col backup --format p"), ["parquet"]);
    assert_eq!(offered("elysiactl col backup A"), ["Article", "Author"]);
    assert_eq!(offered("elysiactl col diff Article Au"), ["Author"]);

    let archive = world.run("col backup Article").succeeds().path();
    let archive = archive.strip_prefix(".").unwrap().display().to_string();
    assert_eq!(
        offered("elysiactl col verify backups/Art"),
        [archive.as_str()]
    );
    let done = world.jobs()[0].job.to_string();
    assert_eq!(offered("elysiactl backups show ''"), [done.as_str()]);
    assert_eq!(offered("elysiactl col verify --from backups ''")[0], done);

    let page = ("GET", "/v1/objects?class=Article&limit=40");
    let words = "col backup Article -o killed --batch-size 40 --workers 1";
    world.run_killed(words, 2, page, Moment::Before);
    let unfinished = world.unfinished().unwrap();
    assert_eq!(offered("elysiactl jobs resume ''")[0], unfinished);
    assert!(!offered("elysiactl jobs resume ''").contains(&done));
    assert!(offered("elysiactl jobs show ''").contains(&done));
}

#[test]
fn without_a_server_tab_offers_the_flags_and_prints_nothing() {
    let world = World::with_objects(1);
    // It accepts connections and never answers.
    let silent = TcpListener::bind("127.0.0.1:0").unwrap();
    let silent_url = format!("http://{}", silent.local_addr().unwrap());
    std::thread::spawn(move || {
        for stream in silent.incoming().flatten() {
            let _ = std::thread::spawn(move || { &stream }.read_to_end(&mut Vec::new()));
        }
    });
    for url in ["http://127.0.0.1:1", silent_url.as_str(), "nonsense"] {
        let offered = offered(&world, "elysiactl col backup ''", &[("WEAVIATE_URL", url)]);
        assert!(offered.contains(&"--all".to_owned()), "{url}: {offered:?}");
        assert!(!offered.contains(&"Article".to_owned()), "{url}");
    }
    world.run("completions tcl").exits(Exit::Usage);
    for shell in ["zsh", "fish", "elvish", "powershell"] {
        let script = world.run(&format!("completions {shell}")).succeeds().stdout;
        assert!(
            script.contains(&format!("\"{shell}\"")) || script.contains(&format!("={shell} ")),
            "{script}"
        );
    }
}
