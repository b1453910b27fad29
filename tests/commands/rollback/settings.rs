//! No job changes the settings of a collection that is in use, or trains its quantizer by the way.

use elysiactl::sandbox::{Activity, Fault, Rule, Settings, When, sample_definition};
use serde_json::json;
use support::program::{Exit, Moment, World};

use super::{WRITE, back_up, import};

const UPDATE: &str = "PUT /v1/schema/Article";

/// `Article` with the tenants `a` and `b`, which are created and activated automatically.
fn automatic(has_quantizer: bool) -> World {
    let world = World::new(Settings::default());
    let mut definition = sample_definition("Article");
    definition["multiTenancyConfig"] =
        json!({"enabled": true, "autoTenantCreation": true, "autoTenantActivation": true});
    definition["vectorIndexConfig"] = json!({"sq": {"enabled": has_quantizer}});
    world.store().create(&definition).unwrap();
    for tenant in ["a", "b"] {
        world.store().add_tenant("Article", tenant, Activity::Hot);
    }
    world.store().fill("Article", 20, 4, 1);
    world
}

#[test]
#[ignore = "thorough"]
fn a_backup_a_merge_and_a_replace_update_no_schema() {
    let world = automatic(true);
    let restore = back_up(&world, "--block-writes");
    for words in [
        format!("{restore} --replace --tenant a"),
        format!("{restore} --merge --tenant a"),
    ] {
        import(&world, "a", &[0], &json!({"title": "spoilt"}));
        world.run(&format!("{words} --force")).succeeds();
    }
    assert!(!world.writes().iter().any(|it| it == UPDATE));
    assert_eq!(world.store().compressed_shards("Article"), [""; 0]);
}

#[test]
#[ignore = "thorough"]
fn a_copy_and_a_clear_block_writes_without_an_update_of_the_schema() {
    let world = automatic(true);
    world.run("col copy Article Copy --block-writes").succeeds();
    assert_eq!(world.store().compressed_shards("Article"), [""; 0]);
    world
        .run("col clear Article --backup-to out --block-writes --force")
        .succeeds();
    let writes = world.writes();
    let deletion = writes
        .iter()
        .position(|it| it == "DELETE /v1/schema/Article");
    assert!(!writes[..deletion.unwrap()].iter().any(|it| it == UPDATE));
}

#[test]
fn a_tenant_that_is_created_after_the_last_pass_of_a_copy_is_reported() {
    let world = automatic(true);
    world.store().add_alias("Live", "Article");
    let store = world.store().clone();
    world.at_request(1, ("PUT", "/v1/aliases"), move || {
        store.add_tenant("Article", "new", Activity::Hot)
    });
    let ended = world.run("col copy Article Copy --block-writes --switch-alias Live --drain 1ms");
    ended
        .exits(Exit::Incomplete)
        .assert_has_words("tenant `new` of `Article` was created or activated");
}

#[test]
fn a_tenant_that_is_created_during_a_block_is_reported() {
    let world = automatic(true);
    let store = world.store().clone();
    let sign_up = move || store.add_tenant("Article", "new", Activity::Hot);
    let once = std::sync::Mutex::new(Some(sign_up));
    let store = world.store().clone();
    world.sandbox.on_request(move |request| {
        if request.path.starts_with("/v1/objects")
            && store.read_only_shards("Article").len() == 2
            && let Some(sign_up) = once.lock().unwrap().take()
        {
            sign_up();
        }
    });
    let ended = world
        .run("col backup Article -o out --block-writes")
        .exits(Exit::Incomplete);
    ended.assert_has_words("shard `new` of `Article` may have accepted writes");
}

#[test]
#[ignore = "thorough"]
fn a_new_collection_has_its_final_settings_from_the_start() {
    let world = automatic(false);
    let restore = back_up(&world, "") + " --resume";
    world.run("col rm Article --force").succeeds();
    world.run_killed(&restore, 1, WRITE, Moment::Before);
    let settings = &world.store().definition("Article").unwrap()["multiTenancyConfig"];
    assert!(settings["autoTenantCreation"] == true && settings["autoTenantActivation"] == true);
    world.run(&restore).succeeds();
    assert!(!world.writes().iter().any(|it| it == UPDATE));
}

#[test]
#[ignore = "thorough"]
fn a_tenant_that_is_deleted_while_its_batch_waits_is_not_created_again() {
    for flags in ["--replace", "--merge"] {
        let world = automatic(false);
        let restore = back_up(&world, "");
        import(&world, "a", &[0], &json!({"title": "spoilt"}));
        let store = world.store().clone();
        let refusal = Fault::ResetBefore;
        world.at_request(1, WRITE, move || store.remove_tenant("Article", "a"));
        world
            .sandbox
            .faults()
            .add(Rule::new(WRITE.0, WRITE.1, When::Nth(1..=1), refusal));
        let ended = world
            .run(&format!("{restore} {flags} --force --workers 1"))
            .exits(Exit::Incomplete);
        ended.assert_has_words("tenants that were deleted during the job: a");
        assert_eq!(
            Vec::from_iter(world.store().tenants("Article").into_keys()),
            ["b"]
        );
    }
}
