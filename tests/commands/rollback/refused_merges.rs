//! A merge with `--on-conflict fail` that is refused on its resume.

use elysiactl::sandbox::sample_id;
use serde_json::json;
use support::program::{Exit, Moment, World};
use support::sample;

use super::references::kept_in;
use super::{WRITE, import};

const FLAGS: &str = " --merge --on-conflict fail --force --resume --workers 1";

/// Kills a merge that has a conflict at some of its requests, and resumes it. `choose` gets the number of requests.
fn assert_resumes_end_the_job(source: &str, choose: fn(usize) -> Vec<usize>) {
    let world = World::with_objects(6);
    let merge = kept_in(source, &world) + FLAGS;
    import(&world, "", &[0], &json!({"title": "later"}));
    let objects = world.store().dump("Article");
    let before = world.sandbox.requests().len();
    world.run(&merge).exits(Exit::TargetRefused);
    for number in choose(world.sandbox.requests().len() - before) {
        world.run_killed(&merge, number as u64, ("", ""), Moment::Before);
        let ended = world.run(&merge).exits(Exit::TargetRefused);
        ended.assert_has_words("nothing was written, and the job is deleted");
        assert_eq!(world.unfinished(), None);
        assert!(world.store().dump("Article") == objects);
    }
}

#[test]
fn a_resumed_merge_that_has_written_nothing_ends_with_its_refusal() {
    assert_resumes_end_the_job("archive", |requests| vec![requests - 2]);
}

#[test]
fn a_refused_merge_names_the_properties_that_it_has_added() {
    let world = World::with_objects(6);
    let id = sample_id("Article", 1, 0);
    std::fs::write(world.at("a.csv"), format!("id,title,shelf\n{id},other,top")).unwrap();
    let ended = world
        .run(&format!(
            "col restore a.csv --name Article --force-schema{FLAGS}"
        ))
        .exits(Exit::TargetRefused);
    ended.assert_has_words("no object was written, any added property stays");
    let schema = world.store().definition("Article").unwrap();
    assert!(schema.to_string().contains("shelf"), "{schema}");
    assert_eq!(world.unfinished(), None);
}

#[test]
#[ignore = "thorough"]
fn a_refused_merge_ends_alike_after_a_kill_at_any_request() {
    for source in ["archive", "collection"] {
        assert_resumes_end_the_job(source, |requests| sample::one_in(5, 1..requests).collect());
    }
}

#[test]
fn a_refused_merge_stays_if_a_batch_without_a_receipt_may_be_stored() {
    let world = World::with_objects(6);
    let merge = kept_in("archive", &world) + FLAGS;
    world
        .store()
        .put("Article", "", sample_id("Article", 1, 1), None);
    world.run_killed(&merge, 1, WRITE, Moment::After);
    import(&world, "", &[0], &json!({"title": "later"}));
    world.run(&merge).exits(Exit::TargetRefused);
    assert!(world.unfinished().is_some());
}
