//! The demonstration at the beginning of the README.

use support::program::World;

#[test]
#[ignore = "thorough"]
fn the_demonstration_kills_a_backup_resumes_it_and_compares_the_result() {
    let world = World::with_objects(0);
    // A debug build takes this number by default.
    let objects = if cfg!(debug_assertions) {
        ""
    } else {
        "--objects 10000"
    };
    // Any request that followed this variable would be refused.
    let proxy = [("ALL_PROXY", "socks5://127.0.0.1:1")];
    let words = format!("demo {objects} --keep kept --color never");
    let ended = crate::proxies::run_with(&world, &words, &proxy).succeeds();
    let said = |words: &str| ended.stdout.matches(words).count();
    assert_eq!(said("killed (SIGKILL)"), 2, "{}", ended.stdout);
    assert_eq!(said("resumed and complete"), 2, "{}", ended.stdout);
    let (_, rest) = ended
        .stdout
        .split_once("backup: killed (SIGKILL) with ")
        .unwrap();
    let (saved, _) = rest.split_once(" of 10,000 objects saved").unwrap();
    let saved: u64 = saved.replace(',', "").parse().unwrap();
    assert!((4_000..10_000).contains(&saved), "{}", ended.stdout);
    let compared = "compared 10,000 objects of `Article` and `ArticleRestored`";
    assert_eq!(said(compared), 2, "{}", ended.stdout);
    assert_eq!(said("stored and not indexed"), 1, "{}", ended.stdout);
    assert_eq!(said("find 10,000 of 10,000"), 1, "{}", ended.stdout);
    assert!(ended.stdout.contains("nothing is missing"));
    assert_eq!(said(" took ") == 0, cfg!(debug_assertions), "{ended:#?}");
    // The demonstration starts its own server, and keeps the backups that it was asked to keep.
    assert_eq!(world.writes(), Vec::<String>::new());
    assert_eq!(world.archives("kept/backups").len(), 1);
}
