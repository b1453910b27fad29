//! Tests the guarantees of the storage in a local folder.

use super::*;
use std::os::unix::fs::PermissionsExt as _;

fn folder() -> (tempfile::TempDir, Local) {
    let folder = tempfile::tempdir().unwrap();
    let local = Local::at(folder.path().join("deep/er"));
    local.make_folder("").unwrap();
    (folder, local)
}

#[test]
fn a_rename_never_replaces() {
    let (_folder, local) = folder();
    local.put("a", b"a").unwrap();
    local.put("b", b"b").unwrap();
    assert_eq!(local.rename("a", "b").unwrap_err().kind(), Kind::Mismatch);
    local.make_folder("c").unwrap();
    local.make_folder("d").unwrap();
    assert_eq!(local.rename("c", "d").unwrap_err().kind(), Kind::Mismatch);
    local.rename("a", "e").unwrap();
    assert_eq!(
        local
            .list("")
            .unwrap()
            .iter()
            .map(|(name, _)| name.as_str())
            .collect::<Vec<_>>(),
        ["b", "c", "d", "e"]
    );
}

#[test]
fn new_files_and_folders_are_private() {
    let (_folder, local) = folder();
    local.put("a", b"a").unwrap();
    let mode = |key: &str| fs::metadata(local.path(key)).unwrap().permissions().mode() & 0o777;
    assert_eq!((mode("a"), mode("")), (0o600, 0o700));
}

#[test]
fn the_group_may_read_what_is_made_for_it() {
    let folder = tempfile::tempdir().unwrap();
    let local = Local::at(folder.path().join("deep/er")).readable_by_group();
    local.make_folder("archive").unwrap();
    local.put("archive/a", b"a").unwrap();
    local.write("archive/b", b"b").unwrap().sync().unwrap();
    local.append_file("c").unwrap();
    // It is made private before it is opened.
    local.append_file("c").unwrap();
    let mode = |key: &str| fs::metadata(local.path(key)).unwrap().permissions().mode() & 0o777;
    assert_eq!(["", "archive"].map(mode), [0o750; 2]);
    assert_eq!(["archive/a", "archive/b", "c"].map(mode), [0o640; 3]);
}

#[test]
fn the_working_folder_can_be_a_destination() {
    let here = Local::at("");
    assert!(here.free_bytes().unwrap() > 0);
    assert!(here.exists("Cargo.toml").unwrap());
    here.make_folder("").unwrap();
    assert_eq!(here.path("name"), PathBuf::from("name"));
}

#[test]
fn symbolic_links_are_not_followed_and_opened_files_become_private() {
    use std::os::unix::fs::symlink;
    let (folder, local) = folder();
    let victim = folder.path().join("victim");
    fs::write(&victim, "victim").unwrap();
    for key in ["part", ".whole.tmp", "whole"] {
        symlink(&victim, local.path(key)).unwrap();
    }
    assert!(local.append_file("part").is_err());
    local.put("whole", b"new").unwrap();
    assert_eq!(fs::read(&victim).unwrap(), b"victim");
    assert_eq!(fs::read(local.path("whole")).unwrap(), b"new");
    fs::write(local.path("open"), "").unwrap();
    fs::set_permissions(local.path("open"), fs::Permissions::from_mode(0o666)).unwrap();
    local.append_file("open").unwrap();
    let mode = fs::metadata(local.path("open"))
        .unwrap()
        .permissions()
        .mode();
    assert_eq!(mode & 0o777, 0o600);
    symlink(folder.path().join("nowhere"), local.path("dangling")).unwrap();
    assert!(local.exists("dangling").unwrap(), "the name is taken");
    assert_eq!(
        local.rename("whole", "dangling").unwrap_err().kind(),
        Kind::Mismatch
    );
}

#[test]
fn a_check_and_a_failed_put_leave_nothing_behind() {
    let (_folder, local) = folder();
    assert_eq!(local.check_writable().unwrap(), None);
    local.make_folder("taken").unwrap();
    assert!(local.put("taken", b"x").is_err());
    assert_eq!(local.list("").unwrap().len(), 1);
}

#[test]
fn several_writers_of_one_object_do_not_disturb_each_other() {
    let (_folder, local) = folder();
    std::thread::scope(|scope| {
        for writer in b'a'..b'e' {
            let local = &local;
            scope.spawn(move || {
                for length in 1..100 {
                    local.put("x", &vec![writer; length]).unwrap();
                }
            });
        }
    });
    let bytes = fs::read(local.path("x")).unwrap();
    assert_eq!(bytes, vec![bytes[0]; 99]);
    assert_eq!(local.list("").unwrap().len(), 1);
}

#[test]
fn put_replaces_the_whole_object_and_leaves_no_temporary_file() {
    let (_folder, local) = folder();
    local.put("a", b"longer").unwrap();
    local.put("a", b"new").unwrap();
    assert_eq!(fs::read(local.path("a")).unwrap(), b"new");
    assert_eq!(local.list("").unwrap(), [("a".to_owned(), 3)]);
    local.remove("a").unwrap();
    local.remove("a").unwrap();
    assert!(!local.exists("a").unwrap());
    assert_eq!(local.read("a").err().unwrap().kind(), Kind::NotFound);
}
