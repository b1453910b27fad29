//! A switch names the roles that it would lock out.

use elysiactl::sandbox::{Rule, When};
use serde_json::json;
use support::program::World;

use super::back_up;

#[test]
fn a_switch_names_the_roles_that_lose_access_or_says_that_it_cannot() {
    let world = World::with_objects(3);
    world.store().add_alias("Live", "Article");
    world.store().enable_roles();
    for (role, patterns) in [
        ("both", &["Article", "Next"][..]),
        ("everything", &["*"]),
        ("exact", &["Article"]),
        ("other", &["Shop"]),
        ("pattern", &["Art*"]),
    ] {
        let permissions = patterns
            .iter()
            .map(|it| json!({"action": "read_data", "data": {"collection": it}}));
        let role = json!({"name": role, "permissions": Vec::from_iter(permissions)});
        support::post(world.sandbox.addr(), "/v1/authz/roles", &role.to_string());
    }
    let restore = back_up(&world, "") + " --name Next";

    for words in [&restore, "col copy Article Next"] {
        let words = format!("{words} --switch-alias Live --dry-run");
        world
            .run(&words)
            .succeeds()
            .assert_has_words("has moved: exact, pattern; add");

        let forbidden = Rule::new(
            "GET",
            "/v1/authz/roles/",
            When::Always,
            support::status(403),
        );
        world.sandbox.faults().add(forbidden);
        world
            .run(&words)
            .succeeds()
            .assert_has_words("lacks `read_roles`");
        world.sandbox.faults().clear();
    }

    let ended = world
        .run(&format!("{restore} --switch-alias Live --force"))
        .succeeds();
    ended.assert_has_words("warning: these roles have permissions on `Article`");
}
