//! `--replace` activates inactive tenants for a while, and leaves them inactive however it ends.

use elysiactl::sandbox::{Activity, Dumped};
use serde_json::json;
use support::program::{Exit, Moment, World};
use support::sample;

use super::{WRITE, back_up, import, with_tenants};

const SET_TENANTS: (&str, &str) = ("PUT", "/v1/schema/Article/tenants");

/// Spoils and deactivates these tenants. Returns the command that puts them back, and the archived objects.
fn spoil(world: &World, tenants: &[&str]) -> (String, Vec<Dumped>) {
    let before = (
        back_up(world, "") + " --replace",
        world.store().dump("Article"),
    );
    import(world, "a", &[0], &json!({"title": "spoilt"}));
    for tenant in tenants {
        import(world, tenant, &[100], &json!({"title": "spoilt"}));
        world
            .store()
            .set_activity("Article", tenant, Activity::Cold);
    }
    before
}

#[test]
#[ignore = "thorough"]
fn inactive_tenants_are_counted_saved_and_put_back() {
    let world = with_tenants();
    let tenants = Vec::from_iter("a b c d e f g h i j".split(' '));
    for tenant in &tenants[3..] {
        world.store().add_tenant("Article", tenant, Activity::Hot);
    }
    let (restore, expected) = spoil(&world, &tenants);
    let states = world.store().tenants("Article");
    let writes = world.writes();
    world
        .run(&format!("{restore} --dry-run"))
        .succeeds()
        .assert_has_words("are not in these numbers");
    assert_eq!(world.writes(), writes);

    world
        .run(&restore)
        .exits(Exit::Declined)
        .assert_has_words("objects to write 1 (1 changed, 0 missing) objects to delete 10");
    assert_eq!(world.store().tenants("Article"), states);
    assert_eq!(world.unfinished(), None);

    world
        .run(&format!("{restore} --force --verify --backup-to before"))
        .succeeds();
    assert!(world.store().dump("Article") == expected);
    assert_eq!(world.store().tenants("Article"), states);
}

#[test]
#[ignore = "thorough"]
fn after_a_kill_every_way_on_deactivates_the_tenant() {
    let ways = ["jobs resume ID", "jobs cancel ID --force", "SAME --restart"];
    for (request, ways) in sample::table(2, [SET_TENANTS, WRITE], ways) {
        for way in ways {
            let world = with_tenants();
            let (restore, expected) = spoil(&world, &["a"]);
            let restore = restore + " --tenant a --force";
            let states = world.store().tenants("Article");
            world.run_killed(&restore, 1, request, Moment::After);
            assert_ne!(world.store().tenants("Article"), states);
            let line = way.replace("ID", &world.unfinished().unwrap());
            world.run(&line.replace("SAME", &restore)).succeeds();
            assert_eq!(
                world.store().tenants("Article"),
                states,
                "{request:?} {way}"
            );
            assert_eq!(
                world.store().dump("Article") != expected,
                way.contains("cancel")
            );
            assert_eq!(world.unfinished(), None);
        }
    }
}

#[test]
#[ignore = "thorough"]
fn a_replace_that_has_yet_to_create_its_tenant_is_resumed() {
    let world = with_tenants();
    let before = world.store().dump("Article");
    let restore = back_up(&world, "") + " --replace --force --resume --tenant a";
    world.store().remove_tenant("Article", "a");
    for tenant in ["b", "c"] {
        world
            .store()
            .set_activity("Article", tenant, Activity::Cold);
    }
    world.run_killed(&restore, 1, ("POST", SET_TENANTS.1), Moment::Before);
    world.run(&restore).succeeds();
    assert!(world.store().dump("Article") == before);
}

#[test]
#[ignore = "thorough"]
fn a_clear_whose_tenant_is_gone_says_how_to_end_its_unfinished_backup() {
    let world = with_tenants();
    let clear = "col clear Article --tenant a --backup-to saved --batch-size 2 --force --resume";
    let pages = ("GET", "/v1/objects?class=Article&limit=2&");
    world.run_killed(clear, 3, pages, Moment::Before);
    world.store().remove_tenant("Article", "a");
    let cancel = format!("jobs cancel {}", world.unfinished().unwrap());
    world.run(clear).exits(Exit::NotFound).assert_says(&cancel);
    world.run(&format!("{cancel} --force")).succeeds();
    assert_eq!(world.unfinished(), None);
}

#[test]
fn a_kill_before_the_question_confirms_nothing() {
    let world = with_tenants();
    let (restore, _) = spoil(&world, &["a"]);
    let spoilt = world.store().dump("Article");
    world.run_killed(&restore, 1, SET_TENANTS, Moment::After);
    world
        .run(&format!("jobs resume {}", world.unfinished().unwrap()))
        .exits(Exit::Declined);
    assert!(world.store().dump("Article") == spoilt);
    assert_eq!(world.store().tenants("Article")["a"], Activity::Cold);
}

#[test]
#[ignore = "thorough"]
fn the_tenant_must_be_active_in_a_collection_that_is_only_referred_to() {
    let world = with_tenants();
    let author = json!({"class": "Author", "multiTenancyConfig": {"enabled": true}});
    world.store().create(&author).unwrap();
    world.store().add_tenant("Author", "a", Activity::Cold);
    let property = r#"{"name": "writer", "dataType": ["Author"]}"#;
    support::post(
        world.sandbox.addr(),
        "/v1/schema/Article/properties",
        property,
    );
    let restore = spoil(&world, &["a"]).0 + " --force";
    world.run(&restore).succeeds();
    assert_eq!(world.store().tenants("Author")["a"], Activity::Cold);
    world.store().set_activity("Author", "a", Activity::Frozen);
    super::run_curl(&world, &world.run(&restore).exits(Exit::TargetRefused));
    world.run(&restore).succeeds();
}
