//! A backup of everything includes roles and users, and the last saved ones stay.

use elysiactl::sandbox::{Fault, Rule, When};
use serde_json::json;
use support::program::{Exit, World, start};

use super::{STATUS, follow, send};

const NIGHT: &str = "col backup --all -o n --verify --keep-last 1";

fn with_role() -> World {
    let world = World::with_objects(3);
    world.store().enable_roles();
    let role = json!({"name": "reader", "permissions": [{"action": "read_cluster"}]});
    send(&world, "POST", "authz/roles", &role);
    world
}

fn forbid_roles(world: &World) {
    let refusal = Fault::Status {
        status: 403,
        retry_after: None,
        body: json!({"error": [{"message": "forbidden"}]}).to_string(),
    };
    let rule = Rule::new("GET", "/v1/authz/roles", When::Always, refusal);
    world.sandbox.faults().add(rule);
}

#[test]
fn only_a_backup_of_everything_implies_roles() {
    let world = with_role();
    for (words, has_roles) in [
        ("--all", true),
        ("*", true),
        ("Article", false),
        ("--all --schema-only", false),
    ] {
        let ended = world.run(&format!("col backup {words}")).succeeds();
        assert_eq!(
            ended.has("the backup includes 1 role"),
            has_roles,
            "{words}"
        );
    }
}

#[test]
fn a_key_that_never_could_read_roles_raises_no_alarm() {
    let world = with_role();
    forbid_roles(&world);
    for _ in 0..2 {
        assert!(!world.run(NIGHT).succeeds().has("warning"));
    }
    assert_eq!(world.archives("n").len(), 1);
}

#[test]
fn a_backup_that_has_lost_the_roles_saves_and_prunes_and_exits_12_until_that_is_accepted() {
    let world = with_role();
    world.store().fill("Note", 3, 4, 1);
    world.run(NIGHT).succeeds();
    let with_roles = world.archives("n");
    let mut declined = world.command(NIGHT);
    declined.env("ELYSIACTL_WITH_ACCESS", "0");
    forbid_roles(&world);
    start(declined).wait().succeeds();
    let without_roles = world.archives("n");
    assert_eq!(without_roles.len(), 4);

    let failed = world
        .run(&format!("{NIGHT} --fail-fast"))
        .exits(Exit::Unauthorised);
    failed.assert_has("ELYSIACTL_WITH_ACCESS=0");
    failed.assert_has_words("with_access = false");
    let mut kept = world.archives("n");
    assert_eq!(kept.len(), 4);
    kept.retain(|it| without_roles.contains(it));
    assert_eq!(kept, with_roles);

    follow(&world, &failed, "backups prune", "").succeeds();
    world.run(NIGHT).succeeds();
    assert_eq!(world.archives("n").len(), 2);
    world.run(STATUS).succeeds();
}

#[test]
fn backups_by_name_do_not_push_out_the_last_roles() {
    let world = with_role();
    world.run(&format!("{NIGHT} --with-access")).succeeds();
    let with_roles = world.archives("n").remove(0);
    let by_name = NIGHT.replace("--all", "Article");
    world.run(&by_name).succeeds();
    world.run(&by_name).succeeds();
    let kept = world.archives("n");
    assert_eq!((kept.len(), &kept[0]), (2, &with_roles));
    let runs = std::fs::read_dir(world.at("n/.runs")).unwrap();
    let mut names = runs.map(|it| it.unwrap().file_name());
    assert!(names.any(|it| it.to_string_lossy().ends_with("access.json")));
}

#[test]
fn an_earlier_run_does_not_bring_back_an_accepted_alarm() {
    let world = with_role();
    let backup = "col backup --all -o n";
    world.run(backup).succeeds();
    world.run(backup).succeeds();
    let last_with_roles = world.archives("n").pop().unwrap();
    forbid_roles(&world);
    let failed = world.run(backup).exits(Exit::Unauthorised);
    follow(&world, &failed, "backups prune", "").succeeds();
    let remove = format!("backups rm {last_with_roles} --from n --force");
    world.run(&remove).succeeds();
    world.run(backup).succeeds();
}

#[test]
fn the_retries_after_exit_12_do_not_push_out_an_earlier_night() {
    let world = with_role();
    let night = "col backup --all -o n --verify --keep-last 3";
    world.run(night).succeeds();
    world.run(night).succeeds();
    let earlier = world.archives("n");
    forbid_roles(&world);
    for pod in 0..3 {
        let retry = format!("{night} --state-dir pod{pod}");
        world.run(&retry).exits(Exit::Unauthorised);
    }
    assert_eq!(world.archives("n")[..2], earlier);
}
