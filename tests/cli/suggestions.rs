//! Hints for mistyped commands, variables and addresses.

use std::io::{Read as _, Write as _};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use support::program::{Exit, World, start};

#[test]
fn no_suggestion_leads_to_a_deletion() {
    let world = World::with_objects(1);
    for words in [
        "jobs rm 7",
        "backups clear",
        "col clean Article",
        "prune",
        "col rm Article --forse",
        "col rm Article2 --force",
    ] {
        let said = world.run(words).stderr;
        assert!(
            said.contains("hint:") && !said.contains("did you mean") && !said.contains("--force"),
            "{said}"
        );
    }
}

#[test]
fn no_suggestion_names_an_unlike_or_opposite_flag() {
    let world = World::with_objects(1);
    for (words, hint) in [
        ("col backup Article --no-verify", "col backup --help"),
        ("col copy A B --replace", "col copy --help"),
        ("col backup Article --from x", "col backup --help"),
        ("col backup Article --verfy", "did you mean `--verify`?"),
        (
            "col verify --live archive",
            "put --live after the arguments",
        ),
    ] {
        let said = world.run(words).exits(Exit::Usage).stderr;
        assert!(said.contains(hint), "{said}");
    }
}

#[test]
fn a_restore_of_a_collection_names_latest() {
    let world = World::with_objects(1);
    world.run("col backup Article").succeeds();
    for words in ["col restore Article", "col restore Article --from backups"] {
        assert!(
            world
                .run(words)
                .exits(Exit::NotFound)
                .stderr
                .contains("add --latest")
        );
    }
}

#[test]
fn only_a_variable_near_a_known_one_gets_a_warning() {
    let world = World::with_objects(1);
    let mut command = world.command("jobs ls");
    for name in ["ENCRPYT_TO", "ENCRYPT", "ENCRYPT_TO", "JOB", "OUR_TEAM"] {
        command.env(format!("ELYSIACTL_{name}"), "x");
    }
    let said = start(command).wait().succeeds().stderr;
    let counts =
        ["warning:", "did you mean `ELYSIACTL_ENCRYPT_TO`?"].map(|it| said.matches(it).count());
    assert_eq!(counts, [2, 2], "{said}");
}

#[test]
fn the_first_retry_has_the_hint() {
    let world = World::with_objects(1);
    world.sandbox.refuse_connections(Duration::from_secs(3600));
    let said = world.start("col backup Article -v").says("; retry 2 in");
    assert_eq!(
        said.matches("hint: start the server or check --url")
            .count(),
        1,
        "{said}"
    );
}

#[test]
fn a_dry_run_names_the_variable_that_asks_for_it() {
    let world = World::with_objects(1);
    let mut command = world.command("col backup Article");
    command.env("ELYSIACTL_DRY_RUN", "1");
    assert!(
        start(command)
            .wait()
            .succeeds()
            .stderr
            .contains("`ELYSIACTL_DRY_RUN` is set")
    );
}

#[test]
fn rm_says_what_to_do_with_an_archive_that_cannot_be_opened() {
    let world = World::with_objects(1);
    let path = world
        .run("col backup Article --format jsonl")
        .succeeds()
        .path();
    std::fs::remove_file(world.path().join(&path).join("manifest.json")).unwrap();
    let words = format!("backups rm {} --force", path.file_name().unwrap().display());
    assert!(
        world
            .run(&words)
            .exits(Exit::Usage)
            .stderr
            .contains("by hand")
    );
}

#[test]
fn a_first_guess_leads_on() {
    let world = World::with_objects(1);
    for (words, hint) in [
        (
            "col backup Article --keep-daily 3",
            "`elysiactl backups prune`",
        ),
        ("col backup Article --keep 3", "--keep-last"),
        ("col backup Article ./out", "-o "),
        ("completion bash", "`elysiactl completions`"),
        ("snapshots", "`elysiactl backups ls`"),
        ("version", "`elysiactl --version`"),
        ("jobs logs", "`elysiactl jobs show"),
        ("col clear Article -y", "--force"),
        ("col restore x --overwrite", "--merge"),
    ] {
        let said = world.run(words).exits(Exit::Usage).stderr;
        assert!(
            said.contains(hint) && !said.contains("--keep-tag"),
            "{said}"
        );
    }
    assert!(world.archives("backups").is_empty());
}

#[test]
fn the_commands_that_hints_about_archives_name_work() {
    let world = World::with_objects(1);
    world.run("col backup Article").succeeds();
    for words in [
        "backups ls backups",
        "col verify Article",
        "backups check --max-age 1d",
    ] {
        let said = world.run(words).stderr;
        let command = said.split('`').find_map(|it| it.strip_prefix("elysiactl "));
        assert!(
            world
                .run(command.expect(&said))
                .succeeds()
                .stdout
                .contains("Article")
        );
    }
}

#[test]
fn the_grpc_port_in_the_url_is_recognised() {
    let port = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let world = World::with_objects(0);
    let address = port.local_addr().unwrap();
    let is_over = AtomicBool::new(false);
    let said = std::thread::scope(|scope| {
        scope.spawn(|| {
            for mut connection in port
                .incoming()
                .flatten()
                .take_while(|_| !is_over.load(Ordering::SeqCst))
            {
                // A gRPC server answers anything with the settings of HTTP/2.
                let _ = connection.read(&mut [0; 4096]);
                let _ = connection.write_all(&[0, 0, 0, 4, 0, 0, 0, 0, 0]);
            }
        });
        let said = world.run(&format!("col ls --url http://{address}")).stderr;
        is_over.store(true, Ordering::SeqCst);
        std::net::TcpStream::connect(address).unwrap();
        said
    });
    assert!(said.contains("the gRPC port to --grpc-url"), "{said}");
}
