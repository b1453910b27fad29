//! The plain `age` program and DuckDB read what the program writes. `.ci/run` installs them.

use std::process::Command;

use support::program::World;

use super::encryption::secret_world;
use super::*;

fn shell(world: &World, script: &str) -> String {
    let output = Command::new("bash")
        .args(["-euo", "pipefail", "-c", script])
        .current_dir(world.path())
        .output();
    let output = output.unwrap();
    assert!(output.status.success(), "{output:?}");
    String::from_utf8(output.stdout).unwrap()
}

#[test]
#[ignore = "needs age and age-keygen"]
fn age_decrypts_an_archive_by_the_steps_in_the_manual() {
    let world = secret_world(30);
    shell(
        &world,
        "age-keygen -o backup.key && age-keygen -y backup.key > backup.pub",
    );
    let words =
        "col backup Article -o b --encrypt-to @backup.pub --compression gzip --batch-size 8";
    let archive = world.run(words).succeeds().path();
    let manual = include_str!("../../../docs/archive-format.md");
    let steps = manual
        .split("```")
        .find(|block| block.contains("age --decrypt"))
        .unwrap();
    let steps = steps.split_once('\n').unwrap().1.replace("zstd", "gzip");
    shell(&world, &format!("archive={}\n{steps}", archive.display()));
    let lines = std::fs::read_to_string(world.at("objects.jsonl")).unwrap();
    assert_eq!(lines.lines().count(), 30);
    assert!(
        world
            .store()
            .dump(ARTICLE)
            .iter()
            .all(|it| lines.contains(&it.id.to_string()))
    );
    assert!(
        restored(&world, &archive, "--decrypt-with {}/backup.key") == world.store().dump(ARTICLE)
    );
}

#[test]
#[ignore = "installs DuckDB"]
fn duckdb_gives_the_state_by_the_printed_query() {
    const SCRIPT: &str = "import duckdb, sys\n\
        for row in duckdb.sql(f'SELECT coalesce(tenant, \\'\\'), id, title FROM ({sys.argv[1]}) ORDER BY ALL').fetchall(): print(*row)";
    for world in [secret_world(60), World::with_objects(60)] {
        let night = format!(
            "col backup Article -o {} --differential --format parquet",
            world.at("it's")
        );
        let base = world.run(&night).succeeds().path();
        for seed in 0..3 {
            world.run(&night).succeeds();
            let shown = world.run(&format!(
                "backups show latest --from {} --json",
                world.at("it's")
            ));
            let query = line(&shown.succeeds(), "backup")["query"]
                .as_str()
                .unwrap()
                .to_owned();
            let arguments = ["-c", SCRIPT, &query].map(AsRef::as_ref);
            let found = support::python::with_arguments(env!("CARGO_TARGET_TMPDIR"), &arguments);
            let row = |it: Dumped| {
                let properties: Value = serde_json::from_str(&it.properties).unwrap();
                format!(
                    "{} {} {}\n",
                    it.tenant,
                    it.id,
                    properties["title"].as_str().unwrap()
                )
            };
            assert_eq!(
                found.unwrap(),
                world
                    .store()
                    .dump(ARTICLE)
                    .into_iter()
                    .map(row)
                    .collect::<String>()
            );
            if seed == 0 {
                change(world.store(), seed);
            } else {
                // A part that does not count.
                let part = &files_below(&base.join("objects.parquet"))[0];
                std::fs::copy(part, part.with_file_name("part-stray.parquet")).unwrap();
            }
        }
    }
}
