//! Tests from a class as it was downloaded to the folder that is graded.

use std::collections::BTreeMap;
use std::io::{Cursor, Write as _};
use std::os::unix::fs::PermissionsExt as _;
use std::time::Duration;

use proptest::prelude::*;

use super::*;
use crate::discover::{self, Download};

/// Files by their paths.
type Files = BTreeMap<String, Vec<u8>>;

fn files(entries: &[(&str, &[u8])]) -> Files {
    entries.iter().map(|(path, content)| ((*path).to_owned(), content.to_vec())).collect()
}

fn rules(requires: &[&str]) -> SubmissionRules {
    SubmissionRules {
        node: "python3 {{ dir }}/node.py".to_owned(),
        programs: Default::default(),
        alternatives: Vec::new(),
        compose: None,
        requires: requires.iter().map(|file| (*file).to_owned()).collect(),
        build: None,
        build_timeout: Duration::from_secs(60),
        build_network: false,
        env: BTreeMap::new(),
        limits: Vec::new(),
        max_size: 1 << 20,
    }
}

fn zipped(files: &Files) -> Vec<u8> {
    let mut zip = zip::ZipWriter::new(Cursor::new(Vec::new()));
    for (path, content) in files {
        zip.start_file(path.as_str(), zip::write::SimpleFileOptions::default()).unwrap();
        zip.write_all(content).unwrap();
    }
    zip.finish().unwrap().into_inner()
}

fn tarred(files: &Files) -> Vec<u8> {
    let mut tar = tar::Builder::new(Vec::new());
    for (path, content) in files {
        let mut header = tar::Header::new_gnu();
        header.set_size(content.len() as u64);
        header.set_mode(0o644);
        tar.append_data(&mut header, path, content.as_slice()).unwrap();
    }
    tar.into_inner().unwrap()
}

fn gzipped(bytes: &[u8]) -> Vec<u8> {
    let mut encoder = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::fast());
    encoder.write_all(bytes).unwrap();
    encoder.finish().unwrap()
}

fn bzipped(bytes: &[u8]) -> Vec<u8> {
    let mut encoder = bzip2::write::BzEncoder::new(Vec::new(), bzip2::Compression::fast());
    encoder.write_all(bytes).unwrap();
    encoder.finish().unwrap()
}

fn prefixed(prefix: &str, files: Files) -> Files {
    files.into_iter().map(|(path, content)| (format!("{prefix}{path}"), content)).collect()
}

/// What is graded: the files, with `*` after the name of those that can be executed, and what was assumed.
type Taken = Result<(Files, Vec<String>), String>;

/// Takes the only submission of a class, which is a folder or one zip.
fn taken_from(class: &Files, rules: &SubmissionRules, as_zip: bool) -> Taken {
    let root = tempfile::tempdir().unwrap();
    let on_disk =
        if as_zip { files(&[("class", &zipped(class))]) } else { prefixed("class/", class.clone()) };
    for (path, content) in on_disk {
        let path = root.path().join(path);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(path, content).unwrap();
    }
    let (class, out) = (root.path().join("class"), root.path().join("out"));
    let download = Download::unpack(&class, &out).unwrap();
    let found = download
        .as_ref()
        .map_or_else(|| discover::discover(&class, &[]), |zip| zip.submissions(&rules.requires));
    let found = found.unwrap();
    let [submission] = &found[..] else { panic!("{found:?}") };
    let (dir, mut assumed) = (out.join("work/code"), Vec::new());
    match take(submission, rules, &dir, &mut assumed) {
        Ok(()) => {}
        Err(Refusal::Submission(why) | Refusal::Incomplete(why)) => return Err(why),
        Err(Refusal::Machine(error)) => panic!("{error}"),
    }
    let entry = |(path, about): (PathBuf, fs::Metadata)| {
        let runs = if about.permissions().mode() & 0o111 == 0 { "" } else { "*" };
        (format!("{}{runs}", path.display()), fs::read(dir.join(path)).unwrap())
    };
    Ok((tree::files(&dir).unwrap().into_iter().map(entry).collect(), assumed))
}

/// Takes a submission that is a folder with these files, and must have `node.py`.
fn taken(entries: &[(&str, &[u8])]) -> Taken {
    taken_from(&prefixed("ann/", files(entries)), &rules(&["node.py"]), false)
}

const RUN: &str = "#!/bin/sh\nexec python3 node.py\n";

/// One thing that students do to their files before they hand them in.
fn packed(mut all: Files, step: u8, level: usize) -> Files {
    let archive = |name: &str, bytes: Vec<u8>| Files::from([(format!("lab{level}{name}"), bytes)]);
    match step {
        0 => prefixed(&format!("Lab 2 ü{level}/"), all),
        1 => {
            let mut all = prefixed("code/", all);
            all.extend(files(&[
                ("report.pdf", b"%PDF"),
                ("report.docx", &zipped(&files(&[("node.py", b"no")]))),
            ]));
            all
        }
        2 => {
            all.extend(files(&[("__MACOSX/._node.py", b"x"), ("._node.py", b"x"), (".DS_Store", b"x")]));
            all
        }
        3 => archive(".zip", zipped(&all)),
        4 => archive(
            ".ZIP",
            zipped(&all.into_iter().map(|(path, content)| (path.replace('/', "\\"), content)).collect()),
        ),
        5 => archive(".tar.gz", tarred(&all)),
        6 => archive(".tar-1.gz", gzipped(&tarred(&all))),
        7 => archive(".zip", gzipped(&gzipped(&tarred(&all)))),
        8 => archive("", bzipped(&tarred(&all))),
        _ => {
            let tar = tarred(&all);
            let level = ruzstd::encoding::CompressionLevel::Fastest;
            archive(".tar.zst", ruzstd::encoding::compress_to_vec(tar.as_slice(), level))
        }
    }
}

/// The class with one student's files, as a platform delivers it.
fn delivered(all: Files, platform: u8) -> Files {
    // Some platforms take no folders.
    let flat = || match all.keys().any(|path| path.contains('/')) {
        true => files(&[("upload.zip", &zipped(&all))]),
        false => all.clone(),
    };
    match platform {
        0 => prefixed("ann/", all),
        1 => files(&[("ann.zip", &zipped(&all))]),
        2 => prefixed("leeann_LATE_1001_5001_", flat()),
        3 => prefixed("Ann Lee_301_assignsubmission_file_/", all),
        4 => prefixed("Ann Lee_301_assignsubmission_file_", flat()),
        5 => {
            let mut class = prefixed("Lab 2_alee_attempt_2026-01-31-09-00-00_", flat());
            class.extend(files(&[("Lab 2_alee_attempt_2026-01-31-09-00-00.txt", b"Name: Ann Lee (alee)")]));
            class
        }
        _ => {
            let mut class = prefixed("submission_7/", all);
            class.extend(files(&[(
                "submission_metadata.yml",
                b"submission_7:\n  :submitters:\n  - :name: Ann\n",
            )]));
            prefixed("assignment_1_export/", class)
        }
    }
}

proptest! {
    #![proptest_config(crate::seeded(300))]

    /// Runs see nothing but this folder, so equal folders get equal points.
    #[test]
    fn the_same_folder_is_graded_however_it_was_packed(
        steps in prop::collection::vec(0_u8..10, 0..4),
        platform in 0_u8..7,
        (on_windows, has_library, as_zip) in any::<(bool, bool, bool)>(),
    ) {
        let text = |text: &str| if on_windows { text.replace('\n', "\r\n") } else { text.to_owned() };
        let mut program = files(&[("node.py", b"import util\n"), ("util.py", b"x = 1\n")]);
        if has_library {
            program.extend(files(&[("lib/data.gz", &gzipped(b"1\r\n")), ("lib/old/node.py", b"old")]));
        }
        let mut expected = program.clone();
        expected.insert("run.sh*".to_owned(), RUN.into());
        program.insert("run.sh".to_owned(), text(RUN).into());
        program.insert("node.py".to_owned(), text("import util\n").into());
        let all = steps.iter().enumerate().fold(program, |all, (level, step)| packed(all, *step, level));
        // In a zip, one folder without a platform's name is taken for the wrapper of a class.
        let taken = taken_from(&delivered(all, platform), &rules(&["node.py"]), as_zip && platform != 0);
        prop_assert_eq!(taken.map(|(files, _)| files), Ok(expected));
    }
}

#[test]
fn a_tar_compressed_by_xz_is_unpacked() {
    let (files, assumed) = taken(&[("lab2.tar.xz", include_bytes!("lab2.tar.xz"))]).unwrap();
    assert_eq!(files["node.py"], b"print()\n");
    assert_eq!(assumed, ["The program was taken from lab2.tar.xz/lab2."]);
}

#[test]
fn a_file_under_nearly_the_required_name_is_renamed() {
    for name in ["Node.py", "node-1.py", "node (2).py", "node.py.txt"] {
        let (graded, assumed) = taken(&[(name, b"x"), ("util.py", b"y")]).unwrap();
        assert_eq!(graded, files(&[("node.py", b"x"), ("util.py", b"y")]));
        assert_eq!(assumed, [format!("{name} was taken as node.py.")]);
    }
    assert_eq!(taken(&[("node (1).py", b"copy"), ("node.py", b"x")]).unwrap().0["node.py"], b"x");
    for requires in [&["node.py"][..], &[]] {
        let alone = taken_from(&files(&[("ann.py", b"x")]), &rules(requires), false).unwrap();
        assert_eq!(alone, (files(&[("node.py", b"x")]), vec!["ann.py was taken as node.py.".to_owned()]));
    }
}

#[test]
fn required_files_may_be_split_between_an_archive_and_its_side() {
    let class =
        files(&[("ann/code.zip", &zipped(&files(&[("lab/src/node.py", b"x")]))), ("ann/README.md", b"y")]);
    let (graded, _) = taken_from(&class, &rules(&["./src/node.py", "README.md"]), false).unwrap();
    assert_eq!(graded, files(&[("README.md", b"y"), ("src/node.py", b"x")]));
}

#[test]
fn without_required_files_the_commands_tell_the_folder() {
    let class =
        files(&[("ann/lab.zip", &zipped(&files(&[("a/b/Makefile", b"all:\r\n"), ("a/notes.txt", b"")])))]);
    let built = |build: &str| SubmissionRules { build: Some(build.to_owned()), ..rules(&[]) };
    assert_eq!(taken_from(&class, &built("make"), false).unwrap().0, files(&[("Makefile", b"all:\n")]));
    assert!(taken_from(&class, &built("true"), false).unwrap().0.contains_key("b/Makefile"));
}

#[test]
fn a_zip_with_one_program_is_one_submission() {
    let program = files(&[("node.py", b"x"), ("util.py", b"y")]);
    for class in [program.clone(), prefixed("lab/", program.clone())] {
        assert_eq!(taken_from(&class, &rules(&["node.py"]), true).unwrap().0, program);
    }
}

#[test]
fn what_is_unclear_is_refused_with_what_is_there() {
    let refused = |entries: &[(&str, &[u8])]| taken(entries).unwrap_err();
    assert_eq!(
        refused(&[("a.zip", &zipped(&files(&[("src/main.py", b"")]))), ("venv/site-packages/node.py", b"")]),
        "it has no node.py; it has a.zip/src/main.py, venv/site-packages/node.py"
    );
    assert_eq!(
        refused(&[("final/node.py", b"2"), ("first/node.py", b"1")]),
        "it is not clear which of these is meant: final/node.py, first/node.py"
    );
    assert!(taken(&[("a/node.py", b"same"), ("b/node.py", b"same")]).is_ok());
    assert_eq!(
        refused(&[("lab.zip", b"Rar!\x1a\x07\x01\x00")]),
        "the archive lab.zip cannot be used: it is a RAR archive, and only zip and tar can be unpacked; \
         it has no node.py; it has lab.zip"
    );
    let unreadable = taken_from(&files(&[("ann.7z", b"7z\xbc\xaf\x27\x1c")]), &rules(&[]), false);
    assert!(unreadable.unwrap_err().contains("it is a 7z archive"));
}

#[test]
fn a_download_inside_the_class_is_not_taken_for_one_student() {
    let download =
        files(&[("Ann_1_assignsubmission_file_/node.py", b"x"), ("Bob_2_assignsubmission_file_/a.zip", b"")]);
    let taken = taken_from(&files(&[("all.zip", &zipped(&download))]), &rules(&["node.py"]), false);
    assert!(taken.unwrap_err().starts_with("it looks like the download of a whole class"));
}

#[test]
fn limits_hold_for_all_archives_of_a_submission_together() {
    let inside = |inner: &[(&str, &[u8])]| taken(&[("outer.zip", &zipped(&files(inner)))]).unwrap_err();
    let large = gzipped(&vec![b'x'; 600 << 10]);
    assert!(inside(&[("a.gz", &large), ("b.gz", &large)]).contains("it unpacks to more than 1MiB"));
    assert!(inside(&[("a.zip", &zipped(&files(&[("../../node.py", b"")])))]).contains("leads out of it"));
    let deep = (0..=MOST_ARCHIVES).fold(files(&[("node.py", b"")]), |all, level| packed(all, 3, level));
    let why = taken_from(&prefixed("ann/", deep), &rules(&["node.py"]), false).unwrap_err();
    assert!(why.starts_with("its program is not in the first 16 archives"), "{why}");
}

#[test]
fn no_file_is_moved_through_a_link() {
    let root = tempfile::tempdir().unwrap();
    let (ann, outside) = (root.path().join("ann"), root.path().join("outside"));
    [&ann, &outside].iter().for_each(|folder| fs::create_dir(folder).unwrap());
    fs::write(ann.join("node.py"), "x").unwrap();
    std::os::unix::fs::symlink(&outside, ann.join("src")).unwrap();
    let taken = take(
        &Submission::at("ann", &ann),
        &rules(&["src/node.py"]),
        &root.path().join("work/code"),
        &mut Vec::new(),
    );
    assert!(matches!(taken, Err(Refusal::Incomplete(_))) && !outside.join("node.py").exists());
}

#[test]
fn a_program_inside_that_of_an_alternative_is_not_guessed_to_be_the_one() {
    let both = SubmissionRules { alternatives: vec![rules(&["Makefile"])], ..rules(&["node.py"]) };
    let taken = |paths: [&str; 2]| {
        taken_from(&prefixed("ann/", files(&paths.map(|path| (path, &b"x"[..])))), &both, false)
    };
    assert_eq!(
        taken(["Makefile", "starter/node.py"]).unwrap_err(),
        "it is not clear which of these is meant: Makefile, starter/node.py"
    );
    assert!(taken(["Makefile", "node.py"]).is_ok() && taken(["report/Makefile", "node.py"]).is_ok());
}
