//! What is replaced, and what never is.

use std::fs;
use std::io::ErrorKind;
use std::os::unix::fs::symlink;
use std::path::Path;

use super::*;

fn read(root: &Path, name: &str) -> String {
    fs::read_to_string(root.join(name)).unwrap()
}

#[test]
fn only_what_was_written_and_not_changed_since_is_replaced() {
    let folder = tempfile::tempdir().unwrap();
    let root = folder.path();
    let write =
        |name: &str, text: &str| OwnFiles::of(root).write(Path::new(name), text).map_err(|it| it.kind());
    for name in ["deep/own", "edited", "linked"] {
        write(name, "first").unwrap();
    }
    fs::write(root.join("edited"), "firsT").unwrap();
    fs::write(root.join("mine"), "first").unwrap();
    fs::remove_file(root.join("linked")).unwrap();
    symlink("mine", root.join("linked")).unwrap();
    symlink("nowhere", root.join("dangling")).unwrap();
    // That it has the same text does not make it the harness's.
    write("mine", "first").unwrap();
    for name in ["edited", "mine", "linked", "dangling", "deep"] {
        assert_eq!(write(name, "second"), Err(ErrorKind::AlreadyExists), "{name}");
    }
    write("deep/own", "second").unwrap();
    assert_eq!(["deep/own", "edited", "mine"].map(|name| read(root, name)), ["second", "firsT", "first"]);
    assert!(root.join("linked").is_symlink() && !root.join("nowhere").exists());
}

#[test]
fn a_name_of_the_users_is_passed_over_each_time() {
    let folder = tempfile::tempdir().unwrap();
    let root = folder.path();
    fs::write(root.join("a.svg"), "mine").unwrap();
    fs::create_dir(root.join("work")).unwrap();
    for text in ["first", "second"] {
        let mut files = OwnFiles::of(root);
        assert_eq!(files.write_beside(Path::new("a.svg"), text).unwrap(), root.join("a-2.svg"));
        assert_eq!(files.claim_beside(Path::new("work")).unwrap(), root.join("work-2"));
        fs::create_dir_all(root.join("work-2")).unwrap();
        assert_eq!(files.unused(Path::new("a.svg")), Path::new("a-3.svg"));
    }
    assert_eq!([read(root, "a.svg"), read(root, "a-2.svg")], ["mine", "second"]);
}

#[test]
fn an_adopted_file_is_copied_before_it_is_replaced() {
    let folder = tempfile::tempdir().unwrap();
    let (root, name) = (folder.path(), Path::new("grades.csv"));
    fs::write(root.join(name), "old").unwrap();
    OwnFiles::of(root).adopt(name).unwrap();
    OwnFiles::of(root).write(name, "new").unwrap();
    assert_eq!([read(root, "grades.csv"), read(root, ".harness-earlier/grades.csv")], ["new", "old"]);
    fs::write(root.join(name), "edited").unwrap();
    OwnFiles::of(root).adopt(name).unwrap();
    assert!(OwnFiles::of(root).write(name, "newer").is_err());
}

#[test]
fn a_file_is_taken_for_a_journal_only_if_it_begins_like_one() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("journal");
    for (text, is_journal) in [("", true), ("{\"re", true), ("{\"record\":1}\n", true), ("mine", false)] {
        fs::write(&path, text).unwrap();
        assert_eq!(file::journal(&path, "{\"record\":").is_ok(), is_journal, "{text}");
    }
}

#[test]
fn only_a_link_to_a_run_is_pointed_elsewhere() {
    let folder = tempfile::tempdir().unwrap();
    let (root, run) = (folder.path(), Path::new("2026-01-31T10-15-00Z-seed1"));
    fs::write(root.join("file"), "mine").unwrap();
    symlink("file", root.join("link")).unwrap();
    symlink("echo/20240101T101500.000Z", root.join("of-maelstrom")).unwrap();
    let names = ["file", "link", "of-maelstrom", "new", "new"];
    assert_eq!(
        names.map(|name| file::point(&root.join(name), run).is_ok()),
        [false, false, true, true, true]
    );
    assert_eq!(read(root, "link"), "mine");
    assert_eq!(root.join("of-maelstrom").read_link().unwrap(), run);
}
