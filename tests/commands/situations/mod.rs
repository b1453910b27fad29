//! Restore, merge, replace and copy write into a collection by the same rules. Each situation runs for each command that can
//! meet it.

mod files;
mod runbook;
mod scene;

use elysiactl::sandbox::Activity::{Cold, Frozen, Hot};
use serde_json::json;
use support::program::Exit;

use scene::{Scene, Verb, WRITE, document, id};

/// The first command of each row runs in the quick tier.
macro_rules! table {
    ($($situation:ident: $first:ident $($verb:ident)*;)*) => {$(
        #[allow(non_snake_case)]
        mod $situation {
            #[test]
            fn $first() {
                super::$situation(&super::Scene::new(super::Verb::$first));
            }
            $(
                #[test]
                #[ignore = "thorough"]
                fn $verb() {
                    super::$situation(&super::Scene::new(super::Verb::$verb));
                }
            )*
        }
    )*};
}

table! {
    inactive_tenants_are_borrowed: Merge Restore Replace Copy MergingCopy;
    a_cancellation_gives_tenants_back: Merge Restore Replace Copy MergingCopy;
    a_tenant_that_others_write_to_stays_active: Merge Restore Replace Copy MergingCopy;
    an_offloaded_tenant_is_refused_by_the_plan: Merge Restore Replace Copy MergingCopy;
    a_deleted_tenant_stops_no_other: Merge Replace MergingCopy;
    a_foreign_alias_protects_the_target: Restore Copy;
    an_older_alias_is_no_obstacle: Restore Merge Replace Copy MergingCopy;
    a_mistyped_alias_names_the_right_one: Copy;
    a_deleted_target_means_a_new_job: Restore Merge Replace Copy MergingCopy;
    an_added_property_is_no_obstacle: Merge MergingCopy;
    an_omitted_reference_is_kept: Merge MergingCopy;
    a_reference_that_is_omitted_during_the_job_is_kept: Replace;
    references_that_a_cancelled_job_owes_are_a_loss: Merge MergingCopy;
    some_properties_erase_no_others: Merge MergingCopy;
    a_job_restarts_before_its_first_write: Restore Merge Copy MergingCopy;
    a_job_restarts_after_it_has_deactivated_its_tenants: Restore;
    a_property_that_appears_during_the_job_is_kept: Replace;
    a_job_resumes_in_empty_tenants: Merge Replace MergingCopy;
    a_refused_reference_costs_no_other: MergingCopy;
    an_empty_selection_is_verified: Restore Merge Copy MergingCopy;
}

const SET_USERS: (&str, &str) = ("PUT", "/v1/schema/User/tenants");

fn inactive_tenants_are_borrowed(scene: &Scene) {
    scene.spoil();
    scene.set_b(Cold);
    scene.store().add_tenant("Doc", "unrelated", Cold);
    let writes = scene.world.writes();
    scene
        .run("--dry-run")
        .succeeds()
        .assert_has_words("tenants of `User` are activated, and deactivated afterwards: b");
    assert_eq!(scene.world.writes(), writes);
    scene.run("--verify").succeeds();
    scene.assert_complete();
    assert_eq!(scene.states_of_b(), [Cold, Cold]);
}

fn a_cancellation_gives_tenants_back(scene: &Scene) {
    scene.spoil();
    scene.set_b(Cold);
    let job = scene.kill("", 1, SET_USERS);
    assert_eq!(scene.states_of_b()[1], Hot);
    scene.world.run(&format!("jobs cancel {job}")).succeeds();
    assert_eq!(scene.states_of_b(), [Cold, Cold]);
}

fn a_tenant_that_others_write_to_stays_active(scene: &Scene) {
    scene.spoil();
    scene.set_b(Cold);
    let job = scene.kill("", 1, SET_USERS);
    let states = scene.states_of_b();
    scene.put("User", "b", 101, &json!({"title": "later"}));
    if scene.target == "Doc" {
        scene.put("Doc", "b", 9, &document("later"));
    }
    let code = if scene.verb == Verb::Replace {
        Exit::Incomplete
    } else {
        Exit::Done
    };
    scene
        .world
        .run(&format!("jobs resume {job}"))
        .exits(code)
        .assert_has_words("tenants of `User` stay active");
    assert_eq!(scene.states_of_b(), states);
}

fn an_offloaded_tenant_is_refused_by_the_plan(scene: &Scene) {
    scene.store().set_activity("User", "b", Frozen);
    let writes = scene.world.writes();
    for flags in ["--dry-run", ""] {
        scene
            .run(flags)
            .exits(Exit::TargetRefused)
            .assert_has_words("`b` of `User` is offloaded");
    }
    assert_eq!(scene.world.writes(), writes);
    scene.run("--tenant a").succeeds();
}

fn a_deleted_tenant_stops_no_other(scene: &Scene) {
    scene.spoil();
    scene.put("Doc", "a", 9, &document("surplus"));
    let store = scene.store().clone();
    scene
        .world
        .at_request(1, WRITE, move || store.remove_tenant("Doc", "a"));
    scene
        .run("--verify")
        .exits(Exit::Incomplete)
        .assert_has_words("tenants that were deleted during the job: a");
    assert_eq!(scene.store().dump("Doc"), scene.expected[3..]);
    assert!(!scene.store().tenants("Doc").contains_key("a"));
}

fn a_foreign_alias_protects_the_target(scene: &Scene) {
    scene.store().add_alias("Live", "Kept");
    let flags = "--switch-alias Live --batch-size 2";
    let job = scene.kill(flags, 3, WRITE);
    scene.put("Next", "b", 3, &document("later"));
    let before = scene.store().dump("Next");
    for alias in ["Other", "Live"] {
        scene.store().add_alias("Other", "Kept");
        scene.store().add_alias(alias, "Next");
        for line in [
            scene.line(&format!("{flags} --resume")),
            scene.line(&format!("{flags} --restart")),
            format!("jobs cancel {job} --remove-target --force"),
        ] {
            scene
                .world
                .run(&line)
                .exits(Exit::Mismatch)
                .assert_has_words("point the alias");
        }
        assert_eq!(scene.store().dump("Next"), before);
    }
    scene
        .world
        .run(&format!("jobs cancel {job}"))
        .succeeds()
        .assert_has_words("--merge --on-conflict skip");
}

fn an_older_alias_is_no_obstacle(scene: &Scene) {
    scene.spoil();
    scene.store().add_alias("Live", scene.target);
    scene.kill("--batch-size 2", 2, WRITE);
    scene.run("--resume").succeeds();
    scene.assert_complete();
}

fn a_mistyped_alias_names_the_right_one(scene: &Scene) {
    scene.store().add_alias("Live", "Kept");
    let warning = "`Live` still leads to `Kept`";
    scene
        .run("--switch-alias Liev --dry-run")
        .succeeds()
        .assert_has_words(warning);
    let ended = scene.run("--switch-alias Liev").succeeds();
    assert!(
        ended
            .stderr
            .split_once("now leads to")
            .unwrap()
            .1
            .contains(warning),
        "{ended:#?}"
    );
}

fn a_deleted_target_means_a_new_job(scene: &Scene) {
    scene.run("--resume").succeeds();
    scene
        .world
        .run(&format!("col rm {} --force", scene.target))
        .succeeds();
    scene.run("--resume").succeeds();
    scene.assert_complete();
}

fn an_added_property_is_no_obstacle(scene: &Scene) {
    let mut later = document("first");
    later["mood"] = "calm".into();
    scene.put("Doc", "a", 1, &later);
    for policy in ["fail", "skip", "newer"] {
        scene.store().put("Doc", "b", id(3), None);
        scene
            .run(&format!("--on-conflict {policy} --verify"))
            .succeeds();
        assert_eq!(scene.store().count("Doc"), 6);
    }
    scene.run("").exits(Exit::Incompatible);
    if scene.verb == Verb::MergingCopy {
        scene.put("Kept", "a", 1, &document("newer"));
        scene
            .run("--on-conflict newer")
            .exits(Exit::Incomplete)
            .assert_has_words("would lose the value");
    }
    assert!(scene.properties("a", 1).contains("calm"));
}

fn an_omitted_reference_is_kept(scene: &Scene) {
    scene.put("Doc", "a", 1, &json!({"title": "first"}));
    scene.put("Doc", "b", 1, &document("later"));
    scene
        .run("--on-conflict skip --verify")
        .exits(Exit::Incomplete);
    let ended = scene
        .run("--on-conflict newer --verify")
        .exits(Exit::Incomplete);
    ended.assert_has_words("1 object without some references");
    assert!(!scene.properties("a", 1).contains("beacon"));
    let printed = ended
        .stderr
        .split('`')
        .find(|it| it.contains("--ids"))
        .unwrap();
    scene
        .world
        .run(&(shlex::split(printed).unwrap()[1..].join(" ") + " --force"))
        .succeeds();
    assert!(
        scene.properties("a", 1).contains("beacon") && scene.properties("b", 1).contains("later")
    );
}

fn a_reference_that_is_omitted_during_the_job_is_kept(scene: &Scene) {
    scene.spoil();
    scene.kill("", 1, WRITE);
    scene.put("Doc", "b", 1, &json!({"title": "first"}));
    scene
        .run("--resume")
        .exits(Exit::Incomplete)
        .assert_has_words("not overwritten: 1 object");
    assert!(!scene.properties("b", 1).contains("beacon"));
}

fn references_that_a_cancelled_job_owes_are_a_loss(scene: &Scene) {
    scene.spoil();
    let job = scene.kill("--on-conflict skip", 1, WRITE);
    scene.world.run(&format!("jobs cancel {job}")).succeeds();
    scene
        .run("--on-conflict skip")
        .exits(Exit::Incomplete)
        .assert_has_words("without some of its references");
}

fn some_properties_erase_no_others(scene: &Scene) {
    scene.spoil();
    let before = scene.store().dump("Doc");
    for flags in ["--property title --dry-run", "--property title"] {
        scene
            .run(flags)
            .exits(Exit::Incompatible)
            .assert_has_words("would lose properties");
    }
    assert_eq!(scene.store().dump("Doc"), before);
    scene
        .run(&format!("--property title --ids {} --verify", id(3)))
        .succeeds();
    assert_eq!(scene.store().count("Doc"), 6);
}

fn an_empty_selection_is_verified(scene: &Scene) {
    scene.set_b(Cold);
    scene.run(r#"--where title="none" --verify"#).succeeds();
    assert_eq!(scene.store().count("Next"), 0);
    assert_eq!(scene.states_of_b(), [Cold, Cold]);
}

fn a_job_restarts_before_its_first_write(scene: &Scene) {
    scene.kill(
        "",
        1,
        ("POST", &format!("/v1/schema/{}/tenants", scene.target)),
    );
    scene.run("--restart").succeeds();
    scene.assert_complete();
}

fn a_job_resumes_in_empty_tenants(scene: &Scene) {
    for it in &scene.expected {
        scene.store().put("Doc", &it.tenant, it.id, None);
    }
    scene.store().set_activity("Doc", "a", Cold);
    scene.set_b(Cold);
    let job = scene.kill("", 1, WRITE);
    scene.world.run(&format!("jobs resume {job}")).succeeds();
    scene.assert_complete();
    assert!(scene.store().tenants("Doc").values().all(|it| *it == Cold));
}

fn a_refused_reference_costs_no_other(scene: &Scene) {
    for name in ["Kept", "Doc"] {
        let path = format!("/v1/schema/{name}/properties");
        let property = r#"{"name": "for", "dataType": ["User"]}"#;
        support::post(scene.world.sandbox.addr(), &path, property);
    }
    let [kept, deleted] =
        [100, 101].map(|it| json!({"beacon": format!("weaviate://localhost/User/{}", id(it))}));
    scene.put("User", "a", 101, &json!({}));
    scene.put(
        "Kept",
        "a",
        4,
        &json!({"by": [kept, deleted], "for": [kept, deleted]}),
    );
    scene.store().put("User", "a", id(101), None);
    scene.run("").succeeds();
    assert_eq!(scene.properties("a", 4).matches("beacon").count(), 2);
}

fn a_job_restarts_after_it_has_deactivated_its_tenants(scene: &Scene) {
    let world = &scene.world;
    for tenant in ["a", "b"] {
        scene.store().set_activity("Doc", tenant, Cold);
    }
    world
        .run("col backup Doc -o cold --activate-tenants")
        .succeeds();
    let restore = "col restore --from cold --latest Doc --name Next --force --restart";
    world.run_killed(
        restore,
        1,
        ("PUT", "/v1/schema/Next/tenants"),
        support::program::Moment::After,
    );
    assert_eq!(scene.store().tenants("Next"), scene.store().tenants("Doc"));
    world.run(restore).succeeds();
    scene.assert_complete();
}

fn a_property_that_appears_during_the_job_is_kept(scene: &Scene) {
    scene.spoil();
    scene.kill("", 1, WRITE);
    scene.put("Doc", "b", 2, &json!({"title": "later", "mood": "fine"}));
    scene
        .run("--resume")
        .exits(Exit::Incomplete)
        .assert_has_words("changed after the comparison");
    assert!(scene.properties("b", 2).contains("fine"));
}
