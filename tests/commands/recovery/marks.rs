//! What a restore or a backup says and records if it cannot take a tenant to be saved or whole.

use elysiactl::sandbox::Activity::{Cold, Frozen};
use elysiactl::sandbox::sample_definition;
use support::budget;
use support::program::{Exit, Moment, World};

use super::points::{night, objects_in, write};
use super::shop::{archives, flip, follow, newest, problems, tenanted, write_profiles};

const WHICH_BACKUP: &str = "make the next backup with --activate-tenants";

fn site(tenants: &[&str], keys: &str) -> World {
    let world = tenanted(tenants);
    write_profiles(&world, &[("default", &world, keys)]);
    world
}

#[test]
#[ignore = "thorough"]
fn a_restore_from_a_copied_archive_without_a_profile_says_which_backup_to_make() {
    for (flag, warns) in [
        ("--skip-inactive", true),
        ("--activate-every 7d", true),
        ("--activate-tenants", false),
    ] {
        let world = tenanted(&["a", "b"]);
        let archive = world
            .run(&format!("col backup Doc -o out {flag}"))
            .succeeds()
            .path();
        std::fs::copy(world.path().join(archive), world.at("copy")).unwrap();
        let replace = "col restore ./copy --tenant b --replace --force";
        assert!(!world.run(replace).succeeds().stderr.contains(WHICH_BACKUP));
        write(&world, "b", 1);
        world.store().set_activity("Doc", "b", Cold);
        let replaced = world.run(replace).succeeds();
        assert_eq!(
            replaced.stderr.contains(WHICH_BACKUP),
            warns,
            "{replaced:#?}"
        );
    }
}

#[test]
fn a_destination_that_refuses_the_mark_causes_a_warning_and_the_other_one_gets_its_mark() {
    let world = site(&["a", "b"], "skip_inactive = true");
    let archive = world.run("col backup Doc -o other").succeeds().path();
    write(&world, "b", 1);
    world.run("col backup").succeeds();
    // A mark that cannot be read makes the folder of the archive fail, whoever runs the test.
    let mark = world.at("other/.Doc_job-1.restored");
    std::fs::create_dir(mark).unwrap();
    let replace = format!(
        "col restore {} --tenant b --replace --force",
        archive.display()
    );
    let replaced = world.run(&replace).succeeds();
    replaced.assert_says("cannot record that tenants of `Doc` were restored");
    replaced.assert_says(WHICH_BACKUP);
    assert!(has_mark(&world));
}

#[test]
#[ignore = "thorough"]
fn a_replace_takes_the_copy_before_a_damaged_holder_only_with_the_printed_time() {
    let world = site(&["a", "b"], "skip_inactive = true\nformat = 'jsonl'");
    night(&world, "ab");
    // `--at` counts in seconds.
    let second = jiff::Timestamp::now().as_second();
    while jiff::Timestamp::now().as_second() == second {
        std::thread::sleep(std::time::Duration::from_millis(20));
    }
    write(&world, "b", 1);
    night(&world, "b");
    let mut parts = std::fs::read_dir(newest(&world, "Doc").join("objects")).unwrap();
    night(&world, "a");
    flip(&parts.next().unwrap().unwrap().path());
    let replace = "col restore --all --tenant b --replace --force";
    let before = world.writes();
    let refused = world.run(replace).exits(Exit::Incompatible);
    refused.assert_says(&format!("`{}` is damaged", archives(&world, "Doc")[1]));
    assert_eq!(world.writes(), before);
    let time = refused
        .stderr
        .split("`--at ")
        .nth(1)
        .unwrap()
        .split('`')
        .next()
        .unwrap();
    world.run(&format!("{replace} --at {time}")).succeeds();
    assert_eq!(objects_in(&world, "b"), 10);
}

#[test]
fn the_merge_after_a_loss_warns_of_the_tenants_that_it_cannot_count() {
    budget::raise_to(14);
    let world = site(
        &["a", "b", "c", "d", "e"],
        "activate_every = '7d'\nformat = 'jsonl'",
    );
    (0..2).for_each(|_| night(&world, "abc"));
    for tenant in ["a", "b", "c"] {
        world.store().remove_tenant("Doc", tenant);
    }
    night(&world, "");
    world.store().set_activity("Doc", "e", Frozen);
    let remedy = problems(&world)[0]["remedy"].as_str().unwrap().to_owned();
    let merged = follow(&world, &remedy, 0, "--force").succeeds();
    merged.assert_says("not counted: 1 inactive or offloaded tenant of `Doc`");
}

/// A collection that has lost its active tenant `a`, while each of the `sleeping` tenants has lost one of its ten objects
/// unseen. Returns it with the merge that `status` prints.
fn site_after_partial_loss(sleeping: &[&str]) -> (World, String) {
    let world = site(
        &[&["a"], sleeping].concat(),
        "activate_every = '7d'\nformat = 'jsonl'",
    );
    (0..20 * sleeping.len() as u128).for_each(|id| write(&world, "a", id));
    (0..2).for_each(|_| night(&world, "a"));
    world.store().remove_tenant("Doc", "a");
    for tenant in sleeping {
        let mut all = world.store().dump("Doc").into_iter();
        let object = all.find(|it| it.tenant == *tenant).unwrap();
        world.store().put("Doc", tenant, object.id, None);
    }
    night(&world, "");
    let remedy = problems(&world)[0]["remedy"].as_str().unwrap().to_owned();
    (world, remedy)
}

#[test]
#[ignore = "thorough"]
fn the_merge_after_a_loss_names_a_shrunken_tenant_also_through_another_address() {
    let (world, remedy) = site_after_partial_loss(&["z"]);
    let other = world.sandbox.url().replace("127.0.0.1", "localhost");
    let merged =
        follow(&world, &remedy, 0, &format!("--force --url {other}")).exits(Exit::Incomplete);
    merged.assert_says("fewer objects than their older archives: z");
}

#[test]
#[ignore = "thorough"]
fn the_command_for_many_shrunken_tenants_repairs_them_all() {
    let names = Vec::from_iter((0..25).map(|it| format!("z{it}")));
    let names = Vec::from_iter(names.iter().map(String::as_str));
    let (world, remedy) = site_after_partial_loss(&names);
    let merged = follow(&world, &remedy, 0, "--force").exits(Exit::Incomplete);
    let advice = merged.stderr.split_once("add them with").unwrap().1;
    follow(&world, advice, 0, "--force").succeeds();
    assert!(names.iter().all(|it| objects_in(&world, it) == 10));
}

#[test]
#[ignore = "thorough"]
fn a_replace_takes_the_archive_before_a_lost_one_only_if_the_user_chooses_it() {
    let world = site(&["a", "b"], "activate_every = '7d'\nformat = 'jsonl'");
    night(&world, "ab");
    write(&world, "b", 1);
    night(&world, "ab");
    std::fs::remove_dir_all(newest(&world, "Doc")).unwrap();
    let replace = "col restore --all --tenant b --replace --force";
    let refused = world.run(replace).exits(Exit::Incompatible);
    assert_eq!(objects_in(&world, "b"), 11);
    let choice = refused.stderr.split_once("choose it with `").unwrap().1;
    let choice = choice.split_once('`').unwrap().0;
    world.run(&format!("{replace} {choice}")).succeeds();
    assert_eq!(objects_in(&world, "b"), 10);
}

#[test]
#[ignore = "thorough"]
fn a_prune_keeps_the_mark_for_the_first_backup_while_that_is_unfinished() {
    let world = site(&["a", "b"], "skip_inactive = true\nformat = 'jsonl'");
    let archive = world.run("col backup Doc -o other").succeeds().path();
    write(&world, "b", 1);
    world.store().set_activity("Doc", "b", Cold);
    let deactivation = ("PUT", "/v1/schema/Doc/tenants");
    let backup = "col backup --activate-tenants";
    world.run_killed(backup, 4, deactivation, Moment::After);
    let archive = archive.display();
    let replace = format!("col restore {archive} --tenant b --replace --force");
    world.run(&replace).succeeds();
    assert!(has_mark(&world));
    world.store().create(&sample_definition("Other")).unwrap();
    world.run("col backup Other --keep-last 1").succeeds();
    world.run("backups prune --keep-last 1 --force").succeeds();
    assert!(has_mark(&world));
}

const MERGE: &str = "col restore --all --merge --on-conflict skip --force --resume";

/// A saved collection whose tenant `b` has then `lost` some objects, and a stopped backup that has read that state.
fn site_with_stopped_backup(lost: usize) -> World {
    let world = site(&["a", "b"], "skip_inactive = true\nformat = 'jsonl'");
    night(&world, "ab");
    let own = world
        .store()
        .dump("Doc")
        .into_iter()
        .filter(|it| it.tenant == "b");
    for object in own.take(lost) {
        world.store().put("Doc", "b", object.id, None);
    }
    world.store().set_activity("Doc", "b", Cold);
    let deactivation = ("PUT", "/v1/schema/Doc/tenants");
    world.run_killed(
        "col backup --activate-tenants",
        4,
        deactivation,
        Moment::After,
    );
    assert!(has_file_ending_in(&world, ".partial"));
    world
}

fn has_mark(world: &World) -> bool {
    has_file_ending_in(world, ".restored")
}

fn has_file_ending_in(world: &World, ending: &str) -> bool {
    let mut files = std::fs::read_dir(world.at("out")).unwrap();
    files.any(|it| it.unwrap().path().to_string_lossy().ends_with(ending))
}

#[test]
#[ignore = "thorough"]
fn a_killed_merge_beside_a_stopped_backup_marks_its_tenant_however_it_ends() {
    for ending in ["resume", "resume without local files", "cancel"] {
        let world = site_with_stopped_backup(1);
        world.run_killed(MERGE, 1, ("POST", "/v1/batch/objects"), Moment::After);
        let job = world.jobs().into_iter().find(|it| it.spec.identity.merge);
        let job = job.unwrap().job;
        if ending == "resume without local files" {
            std::fs::remove_dir_all(world.state_dir().join(format!("jobs/{job}/versions")))
                .unwrap();
        }
        match ending {
            "cancel" => world.run(&format!("jobs cancel {job} --force")).succeeds(),
            _ => world.run(MERGE).succeeds(),
        };
        assert_eq!(objects_in(&world, "b"), 10);
        assert!(has_mark(&world), "{ending}");
    }
}

#[test]
fn a_merge_beside_a_stopped_backup_leaves_a_mark_only_if_it_has_written() {
    for lost in [0, 1] {
        let world = site_with_stopped_backup(lost);
        world.run(MERGE).succeeds();
        assert_eq!(has_mark(&world), lost > 0);
    }
}
