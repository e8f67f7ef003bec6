//! Tests with valid, malicious and damaged archives.

use std::io::Cursor;
use std::os::unix::fs::PermissionsExt as _;

use flate2::Compression;
use flate2::write::GzEncoder;
use tar::{Builder, Header};
use zip::ZipWriter;
use zip::write::SimpleFileOptions;

use super::*;

const MIB: u64 = 1 << 20;

#[derive(Clone, Copy)]
enum Kind {
    Zip,
    Tar,
    TarGz,
}

/// Unpacks `bytes` with a limit of 64 MiB. Returns the files or the error. Checks that nothing outside of the
/// folder has changed.
fn unpacked(kind: Kind, bytes: &[u8]) -> Result<Vec<String>, String> {
    let root = tempfile::tempdir().unwrap();
    let name = match kind {
        Kind::Zip => "x.ZIP",
        Kind::Tar => "x.tar",
        Kind::TarGz => "x.tgz",
    };
    let (archive, to) = (root.path().join(name), root.path().join("class/ada"));
    fs::create_dir_all(&to).unwrap();
    fs::write(root.path().join("precious"), "precious").unwrap();
    fs::write(&archive, bytes).unwrap();
    let mut allowance = Allowance::of_submission(bytes.len() as u64, 64 * MIB);
    allowance.release(bytes.len() as u64);
    let result = unpack(&archive, &to, &mut allowance);
    assert_eq!(fs::read_to_string(root.path().join("precious")).unwrap(), "precious");
    let mut beside: Vec<_> =
        fs::read_dir(root.path().join("class")).unwrap().map(|entry| entry.unwrap().file_name()).collect();
    beside.retain(|name| name != "ada");
    assert!(beside.is_empty(), "{beside:?}");
    match result {
        Ok(()) => {
            let to = crate::layout::without_wrapper(&to);
            let mut names = Vec::new();
            let mut folders = vec![to.clone()];
            while let Some(folder) = folders.pop() {
                for entry in fs::read_dir(folder).unwrap() {
                    let path = entry.unwrap().path();
                    let about = path.symlink_metadata().unwrap();
                    let name = path.strip_prefix(&to).unwrap().display().to_string();
                    let runs = about.is_file() && about.permissions().mode() & 0o111 != 0;
                    names.push(if about.is_dir() {
                        folders.push(path);
                        format!("{name}/")
                    } else if about.is_symlink() {
                        format!("{name} -> {}", fs::read_link(&path).unwrap().display())
                    } else {
                        format!("{name}{} {}", if runs { "*" } else { "" }, about.len())
                    });
                }
            }
            names.sort();
            Ok(names)
        }
        Err(UnpackError::Bad(why)) => Err(why),
        Err(error) => panic!("{error}"),
    }
}

/// Creates a tar of (type, path, link target or content). Writes headers directly, as the library refuses
/// malicious paths.
fn tarred(entries: &[(EntryType, &str, &str)]) -> Vec<u8> {
    let mut builder = Builder::new(Vec::new());
    for (kind, path, content) in entries {
        let mut header = Header::new_gnu();
        header.set_entry_type(*kind);
        header.set_mode(0o755);
        let is_link = matches!(kind, EntryType::Symlink | EntryType::Link);
        let old = header.as_old_mut();
        old.name[..path.len()].copy_from_slice(path.as_bytes());
        if is_link {
            old.linkname[..content.len()].copy_from_slice(content.as_bytes());
        }
        let data = if is_link { "" } else { *content };
        header.set_size(data.len() as u64);
        header.set_cksum();
        builder.append(&header, data.as_bytes()).unwrap();
    }
    builder.into_inner().unwrap()
}

fn zipped(entries: &[(&str, &str)]) -> Vec<u8> {
    let mut zip = ZipWriter::new(Cursor::new(Vec::new()));
    for (name, content) in entries {
        let options = SimpleFileOptions::default().unix_permissions(0o644);
        match content.strip_prefix("-> ") {
            Some(to) => zip.add_symlink(*name, to, options).unwrap(),
            None => {
                zip.start_file(*name, options).unwrap();
                zip.write_all(content.as_bytes()).unwrap();
            }
        }
    }
    zip.finish().unwrap().into_inner()
}

fn gzipped(bytes: &[u8]) -> Vec<u8> {
    let mut encoder = GzEncoder::new(Vec::new(), Compression::best());
    encoder.write_all(bytes).unwrap();
    encoder.finish().unwrap()
}

use EntryType::{Block, Char, Directory, Fifo, Link, Regular, Symlink};

#[test]
fn an_entry_for_the_top_folder_is_skipped() {
    let zip = zipped(&[("/", ""), ("node.py", "x")]);
    assert_eq!(unpacked(Kind::Zip, &zip).unwrap(), ["node.py 1"]);
}

#[test]
fn archives_are_unpacked_without_their_top_level_folder() {
    let entries = [
        (Directory, "lab/", ""),
        (Regular, "lab/node.py", "print()"),
        (Regular, "lab/lib/util.py", "x"),
        (Regular, "lab/node.py", "print(2)"),
        (Symlink, "lab/main.py", "lib/../node.py"),
        (Link, "lab/again.py", "lab/node.py"),
        (Regular, "__MACOSX/lab/._node.py", "junk"),
    ];
    let expected = ["again.py* 8", "lib/", "lib/util.py* 1", "main.py -> lib/../node.py", "node.py* 8"];
    let tar = tarred(&entries);
    assert_eq!(unpacked(Kind::Tar, &tar).unwrap(), expected);
    assert_eq!(unpacked(Kind::TarGz, &gzipped(&tar)).unwrap(), expected);
    let zip = zipped(&[
        ("lab\\node.py", "print()"),
        ("lab/lib/", ""),
        ("lab/link", "-> node.py"),
        ("lab/.DS_Store", ""),
    ]);
    assert_eq!(unpacked(Kind::Zip, &zip).unwrap(), ["lib/", "link -> node.py", "node.py 7"]);
    let flat = zipped(&[("node.py", "print()"), ("lib/util.py", "")]);
    assert_eq!(unpacked(Kind::Zip, &flat).unwrap(), ["lib/", "lib/util.py 0", "node.py 7"]);
}

#[test]
fn paths_that_lead_out_are_refused() {
    let refused = |entries: &[(EntryType, &str, &str)]| {
        let why = unpacked(Kind::Tar, &tarred(entries)).unwrap_err();
        assert_eq!(unpacked(Kind::TarGz, &gzipped(&tarred(entries))).unwrap_err(), why);
        why
    };
    assert_eq!(refused(&[(Regular, "../precious", "x")]), "\"../precious\" leads out of it");
    assert_eq!(refused(&[(Regular, "a/../../../precious", "x")]), "\"a/../../../precious\" leads out of it");
    assert_eq!(refused(&[(Regular, "/tmp/x", "x")]), "\"/tmp/x\" is an absolute path");
    // Would write through the link if links were created immediately.
    let through = [(Symlink, "a", "b"), (Regular, "a/x", "x"), (Directory, "b", "")];
    assert_eq!(refused(&through), "\"a\" is in it twice, as different things");
    let within = [(Symlink, "a", "/tmp"), (Symlink, "a/b", "x")];
    assert_eq!(refused(&within), "\"a\" is in it twice, as different things");
    assert_eq!(refused(&[(Link, "a", "../../precious")]), "\"../../precious\" leads out of it");
    assert_eq!(refused(&[(Link, "a", "nothing")]), "\"nothing\" is a link to something that is not in it");
    let through_link = [(Symlink, "l", "/etc"), (Link, "a", "l/passwd")];
    assert_eq!(refused(&through_link), "\"l/passwd\" is a link to something that is not in it");
    for kind in [Char, Block, Fifo] {
        assert_eq!(refused(&[(kind, "dev", "")]), "\"dev\" is neither file, folder nor link");
    }
    let zip = |entries: &[(&str, &str)]| unpacked(Kind::Zip, &zipped(entries)).unwrap_err();
    assert_eq!(zip(&[("../../precious", "x")]), "\"../../precious\" leads out of it");
    assert_eq!(zip(&[("C:\\windows\\x", "x")]), "\"C:/windows/x\" is an absolute path");
}

/// `python3 -m venv` makes such links.
#[test]
fn links_that_lead_out_are_kept_and_not_followed() {
    let entries = [
        (Symlink, "venv/bin/python3", "/usr/bin/python3"),
        (Link, "venv/bin/python", "venv/bin/python3"),
        (Regular, "node.py", "x"),
        (Symlink, "up", "../../precious"),
    ];
    let links = ["up -> ../../precious", "venv/", "venv/bin/", "venv/bin/python -> /usr/bin/python3"];
    let expected = [&["node.py* 1"][..], &links, &["venv/bin/python3 -> /usr/bin/python3"]].concat();
    assert_eq!(unpacked(Kind::Tar, &tarred(&entries)).unwrap(), expected);
    let zip = zipped(&[("a", "-> ../../precious"), ("b", "x")]);
    assert_eq!(unpacked(Kind::Zip, &zip).unwrap(), ["a -> ../../precious", "b 1"]);
}

#[test]
fn zip_bombs_are_detected_while_unpacking() {
    let zeroes = vec![0; 48 << 20];
    let mut zip = ZipWriter::new(Cursor::new(Vec::new()));
    zip.start_file("zeroes", SimpleFileOptions::default()).unwrap();
    zip.write_all(&zeroes).unwrap();
    let zip = zip.finish().unwrap().into_inner();
    assert!(zip.len() < 100_000, "{}", zip.len());
    let bomb = "it unpacks to more than 200 times its size, as only a bomb does";
    assert_eq!(unpacked(Kind::Zip, &zip).unwrap_err(), bomb);
    let mut builder = Builder::new(Vec::new());
    let mut header = Header::new_gnu();
    header.set_size(zeroes.len() as u64);
    builder.append_data(&mut header, "zeroes", zeroes.as_slice()).unwrap();
    let tar = builder.into_inner().unwrap();
    assert_eq!(unpacked(Kind::TarGz, &gzipped(&tar)).unwrap_err(), bomb);
    // Without compression, the size is as expected and within the limits.
    assert_eq!(unpacked(Kind::Tar, &tar).unwrap(), [format!("zeroes {}", zeroes.len())]);
    let entries = vec![(Directory, "x", ""); MOST_FILES as usize + 1];
    assert_eq!(
        unpacked(Kind::TarGz, &gzipped(&tarred(&entries))).unwrap_err(),
        "it holds more than 100000 files"
    );
    // Each entry makes many folders.
    let nested: Vec<String> = (10..100).map(|number| format!("{number}/{}", "d/".repeat(45))).collect();
    let nested: Vec<_> = nested.iter().map(|path| (Directory, path.as_str(), "")).collect();
    assert!(unpacked(Kind::TarGz, &gzipped(&tarred(&nested[..80]))).is_ok());
    assert_eq!(unpacked(Kind::TarGz, &gzipped(&tarred(&nested))).unwrap_err(), bomb);
    let deep = "d/".repeat(DEEPEST + 1);
    assert!(unpacked(Kind::Zip, &zipped(&[(&deep, "")])).unwrap_err().ends_with("is too deep"));
    let long = "n".repeat(LONGEST_PART + 1);
    assert!(unpacked(Kind::Zip, &zipped(&[(&long, "")])).unwrap_err().ends_with("is too long a name"));
}

#[test]
fn archives_above_the_size_limit_are_refused() {
    let root = tempfile::tempdir().unwrap();
    let archive = root.path().join("a.tar");
    fs::write(&archive, tarred(&[(Regular, "a", "0123456789")])).unwrap();
    let unpack = |most| {
        let to = root.path().join(format!("to{most}"));
        fs::create_dir(&to).unwrap();
        unpack(&archive, &to, &mut Allowance::of_submission(0, most))
    };
    unpack(10).unwrap();
    assert_eq!(unpack(9).unwrap_err().to_string(), "it unpacks to more than 9B (the rubric's `max-size`)");
}

#[test]
fn damaged_archives_are_refused() {
    for kind in [Kind::Zip, Kind::Tar, Kind::TarGz] {
        let why = unpacked(kind, b"PK\x03\x04 not really").unwrap_err();
        assert!(why.starts_with("it is damaged, or no archive"), "{why}");
        assert!(unpacked(kind, b"").is_err());
    }
    let whole = gzipped(&tarred(&[(Regular, "a", &"x".repeat(10_000))]));
    assert!(unpacked(Kind::TarGz, &whole[..whole.len() / 2]).is_err());
    assert_eq!(unpacked(Kind::Tar, &tarred(&[])).unwrap_err(), "it is empty");
}

proptest::proptest! {
    #![proptest_config(crate::seeded(200))]

    /// A damaged archive is refused or unpacked, but nothing is written outside.
    #[test]
    fn damaged_archives_never_write_outside(at in 0_usize..2_000, byte: u8, cut in 0_usize..2_000) {
        let tar = tarred(&[(Regular, "lab/a", "0123"), (Symlink, "lab/b", "a"), (Link, "lab/c", "lab/a")]);
        let zip = zipped(&[("lab/a", "0123"), ("lab/b", "-> a")]);
        for (kind, mut bytes) in [(Kind::Tar, tar.clone()), (Kind::TarGz, gzipped(&tar)), (Kind::Zip, zip)] {
            let length = bytes.len();
            bytes[at % length] = byte;
            bytes.truncate(length - cut % length / 4);
            let _ = unpacked(kind, &bytes);
        }
    }
}
