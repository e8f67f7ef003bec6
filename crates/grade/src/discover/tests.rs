use super::*;

/// A class with these entries; those that end in `/` are folders.
fn class_of(entries: &[&str]) -> tempfile::TempDir {
    let class = tempfile::tempdir().unwrap();
    for entry in entries {
        let path = class.path().join(entry);
        fs::create_dir_all(if entry.ends_with('/') { &path } else { path.parent().unwrap() }).unwrap();
        if !entry.ends_with('/') {
            fs::write(path, "").unwrap();
        }
    }
    class
}

fn names(class: &Path) -> Vec<String> {
    discover(class, &[]).unwrap().into_iter().map(|one| one.name).collect()
}

/// Each submission as `name: upload, upload`.
fn described(class: &Path) -> Vec<String> {
    let line = |one: Submission| {
        let uploads: Vec<_> = one.uploads.iter().map(|upload| upload.name.to_string_lossy()).collect();
        format!("{}: {}", one.name, uploads.join(", "))
    };
    discover(class, &[]).unwrap().into_iter().map(line).collect()
}

#[test]
fn every_entry_but_litter_belongs_to_a_submission() {
    let class = class_of(&[
        "bob/",
        ".git/",
        "eve <b>/",
        "eve [b]/",
        "__MACOSX/",
        "ann.tar.gz",
        "ann.pdf",
        "joe.ZIP",
        "readme.txt",
        ".kim.zip",
        "._ann.tar.gz",
        ".gitkeep",
        "Thumbs.db",
        "lea.tar-1.gz",
        "max.py",
        "ned.tar.xz",
    ]);
    let mut found = names(class.path());
    assert!(found.remove(3).starts_with("eve _b_-"));
    assert_eq!(found, ["ann", "bob", "eve _b_", "joe", "kim", "lea", "max", "ned", "readme"]);
    assert_eq!(described(class.path())[0], "ann: ann.pdf, ann.tar.gz");
    fs::write(class.path().join("bob.zip"), "").unwrap();
    let twice = discover(class.path(), &[]).unwrap_err().to_string();
    assert!(twice.contains("two submissions are called `bob`"), "{twice}");
    assert!(discover(class_of(&[]).path(), &[]).unwrap_err().to_string().contains("no submissions"));
}

#[test]
fn the_files_of_the_grading_are_no_submissions() {
    let class = class_of(&["ann/", "rubric.toml", "results/grade-lab/grading.jsonl"]);
    let own = ["rubric.toml", "results/grade-lab"].map(|path| class.path().join(path));
    assert_eq!(discover(class.path(), &own).unwrap(), [Submission::at("ann", &class.path().join("ann"))]);
}

#[test]
fn long_names_are_cut_and_stay_distinct() {
    let long = ["ü", "ä"].map(|end| format!("x{}{end}/", "ü".repeat(125)));
    let names = names(class_of(&[&long[0], &long[1]]).path());
    assert!(names.len() == 2 && names.iter().all(|name| name.len() <= LONGEST), "{names:?}");
}

#[test]
fn a_list_is_read_as_any_editor_saves_it() {
    let class = class_of(&["ann.tar.gz", "bob/", "cy/"]);
    let list = class.path().join("list.txt");
    let windows = "\u{feff}ann.tar.gz\r\n# mine\r\n\r\nbob\r\n";
    let utf16 = |bytes: fn(u16) -> [u8; 2]| windows.encode_utf16().flat_map(bytes).collect::<Vec<u8>>();
    let plain = b"# mine\n\nann.tar.gz\nbob\n".to_vec();
    for bytes in [plain, windows.into(), utf16(u16::to_le_bytes), utf16(u16::to_be_bytes)] {
        fs::write(&list, bytes).unwrap();
        assert_eq!(names(&list), ["ann", "bob"]);
    }
    fs::write(&list, "ann.tar.gz\ndee.zip\n").unwrap();
    let wrong = discover(&list, &[]).unwrap_err().to_string();
    assert!(wrong.contains("list.txt:2:") && wrong.contains("dee.zip is neither"), "{wrong}");
}

#[test]
fn canvas_files_are_grouped_by_student_under_their_own_names() {
    let class = class_of(&[
        "leeann_11_5001_lab2.tar-1.gz",
        "leeann_11_5002_report.pdf",
        "raybob_LATE_12_5003_node-2.py",
        "raybob_LATE_12_5004_my_util-2.py",
        "raybob_LATE_12_5005_data-1.txt",
        "raybob_LATE_12_5006_data-2.txt",
        "raybob_13_999_lab2.zip",
        "raybob_13_1000_lab2-1.zip",
        "wucy_14_text.html",
    ]);
    let expected = [
        "leeann_11: lab2.tar.gz, report.pdf",
        "raybob_12: data-1.txt, data-2.txt, my_util.py, node.py",
        "raybob_13: lab2.zip",
        "wucy_14: text.html",
    ];
    assert_eq!(described(class.path()), expected);
    let twice = &discover(class.path(), &[]).unwrap()[2];
    assert!(twice.uploads[0].path.ends_with("raybob_13_1000_lab2-1.zip") && twice.assumed.len() == 1);
    let anonymous = class_of(&[
        "anon_x7Kp2_5001_node-3f2b8c1e-7a44-4d0e-9b1a-52c6e0d9a7f3.py",
        "anon_x7Kp2_5002_part_2_100_notes.md",
        "LATE_anon_04711_5003_node.py",
    ]);
    let expected = ["anon_04711: node.py", "anon_x7Kp2: node.py, part_2_100_notes.md"];
    assert_eq!(described(anonymous.path()), expected);
    let own_scheme = class_of(&["cs101_2026_1001_ann.zip", "cs101_2026_1002_bob.zip"]);
    assert_eq!(names(own_scheme.path()), ["cs101_2026_1001_ann", "cs101_2026_1002_bob"]);
}

#[test]
fn moodle_folders_and_files_are_grouped_by_student() {
    let class = class_of(&[
        "CS101-Lab 2-77/Ann Lee_301_assignsubmission_file_/",
        "CS101-Lab 2-77/Ann Lee_301_assignsubmission_onlinetext_/",
        "CS101-Lab 2-77/Bob Ray_302_assignsubmission_file/",
        "CS101-Lab 2-77/Cy Wu_303_assignsubmission_file_node.py",
        "CS101-Lab 2-77/Cy Wu_303_assignsubmission_file_util.py",
    ]);
    let expected = ["Ann Lee_301: file, onlinetext", "Bob Ray_302: file", "Cy Wu_303: node.py, util.py"];
    assert_eq!(described(class.path()), expected);
}

#[test]
fn the_last_attempt_on_blackboard_counts() {
    let class = class_of(&[
        "Lab 2_a_lee_attempt_2026-01-30-10-00-00.txt",
        "Lab 2_a_lee_attempt_2026-01-30-10-00-00_old.zip",
        "Lab 2_a_lee_attempt_2026-01-31-09-00-00.txt",
        "Lab 2_a_lee_attempt_2026-01-31-09-00-00_node.py",
        "Lab 2_a_lee_attempt_2026-01-31-09-00-00_notes.txt",
        "Lab 2_bray_attempt_2026-01-31-09-00-00.txt",
    ]);
    assert_eq!(described(class.path()), ["a_lee: node.py, notes.txt", "bray: "]);
}

#[test]
fn gradescope_submissions_are_named_with_their_authors() {
    let class = class_of(&["assignment_9_export/submission_1/", "assignment_9_export/submission_3/"]);
    let metadata = "---\nsubmission_1:\n  :submitters:\n  - :name: Ann Lee\n    :sid: '1'\n  - :sid: '2'\n    :name: Bob Ray\n  \
        :history:\n  - :submitters:\n    - :name: Ann Lee\nsubmission_2:\n  :submitters:\n  - :name: Cy Wu\n";
    fs::write(class.path().join("assignment_9_export/submission_metadata.yml"), metadata).unwrap();
    let expected = [
        "submission_1 (Ann Lee + Bob Ray): submission_1",
        "submission_2 (Cy Wu): ",
        "submission_3: submission_3",
    ];
    assert_eq!(described(class.path()), expected);
}

#[test]
fn names_in_any_script_stay_whole() {
    let whole = ["Jose\u{301}", "علی\u{200c}رضا", "कृष्ण", "น้ำ", "山田\u{3000}太郎"];
    let class = class_of(&whole);
    assert_eq!(names(class.path()), whole);
}
