use std::io::Write as _;
use std::os::unix::fs::MetadataExt as _;

use super::*;
use crate::Image;

/// An entry's name, kind, and content or target.
type Entry<'a> = (&'a str, EntryType, &'a str);

const FILE: EntryType = EntryType::Regular;

fn tar_of<'a>(entries: impl IntoIterator<Item = (&'a str, EntryType, &'a [u8])>) -> Vec<u8> {
    let mut builder = tar::Builder::new(Vec::new());
    for (name, kind, content) in entries {
        let mut header = tar::Header::new_old();
        // The library would refuse to write the names that an attacker would choose.
        header.as_old_mut().name[..name.len()].copy_from_slice(name.as_bytes());
        let data = if kind == FILE { content } else { &[] };
        if kind != FILE {
            header.as_old_mut().linkname[..content.len()].copy_from_slice(content);
        }
        header.set_entry_type(kind);
        header.set_mode(0o4555);
        header.set_mtime(1);
        header.set_size(data.len() as u64);
        header.set_cksum();
        builder.append(&header, data).unwrap();
    }
    builder.into_inner().unwrap()
}

fn zipped(bytes: &[u8]) -> Vec<u8> {
    let mut encoder = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::fast());
    encoder.write_all(bytes).unwrap();
    encoder.finish().unwrap()
}

/// Every second layer is compressed.
fn archive_of(layers: &[&[Entry<'_>]], config: &str) -> Vec<u8> {
    let names: Vec<String> = (0..layers.len()).map(|number| format!("{number}/layer.tar")).collect();
    let manifest = serde_json::json!([{ "Config": "c.json", "Layers": names }]).to_string();
    let layer = |(number, entries): (usize, &&[Entry<'_>])| {
        let bytes = tar_of(entries.iter().map(|(name, kind, content)| (*name, *kind, content.as_bytes())));
        if number % 2 == 1 { zipped(&bytes) } else { bytes }
    };
    let layers: Vec<Vec<u8>> = layers.iter().enumerate().map(layer).collect();
    let members = names.iter().zip(&layers).map(|(name, bytes)| (name.as_str(), FILE, bytes.as_slice()));
    tar_of(
        members.chain([("c.json", FILE, config.as_bytes()), ("./manifest.json", FILE, manifest.as_bytes())]),
    )
}

fn unpacked(folder: &Path, archive: &[u8]) -> Result<Image, Error> {
    let work = tempfile::tempdir_in(folder).unwrap().keep();
    fs::write(work.join("image.tar"), archive).unwrap();
    unpack(&work.join("image.tar"), &work.join("image"))?;
    Image::open(&work.join("image"))
}

#[test]
fn later_layers_replace_and_remove_what_earlier_ones_have() {
    let folder = tempfile::tempdir().unwrap();
    let lower: &[Entry<'_>] = &[
        ("usr/bin/old", FILE, "old"),
        ("bin", EntryType::Symlink, "/usr/bin"),
        ("data/deep/lower", FILE, "lower"),
        ("gone/file", FILE, "gone"),
        ("kind/file", FILE, "in a folder"),
    ];
    let upper: &[Entry<'_>] = &[
        ("bin/new", FILE, "new"),
        ("bin/same", EntryType::Link, "usr/bin/old"),
        ("data/deep/upper", FILE, "upper"),
        ("data/.wh..wh..opq", FILE, ""),
        (".wh.gone", FILE, ""),
        ("kind", FILE, "a file now"),
    ];
    let archive = archive_of(&[lower, upper], "{}");
    for archive in [zipped(&archive), archive] {
        let image = unpacked(folder.path(), &archive).unwrap();
        let paths =
            ["/usr/bin/new", "/bin/same", "/data/deep/upper", "/data/deep/lower", "/gone/file", "/kind"];
        assert_eq!(paths.map(|path| image.text(path)), ["new", "old", "upper", "", "", "a file now"]);
        let about = image.find(Path::new("/bin/new")).unwrap().metadata().unwrap();
        assert_eq!((about.mode() & 0o7777, about.mtime(), about.uid()), (0o755, 1, image.owner));
    }
}

#[test]
fn an_archive_of_the_oci_with_frames_of_zstd_is_unpacked_whole() {
    let layer = |entries: &[Entry<'_>]| {
        tar_of(entries.iter().map(|(name, kind, content)| (*name, *kind, content.as_bytes())))
    };
    let lower = layer(&[("again/lower", FILE, "lower"), ("pipe", EntryType::Fifo, "")]);
    let upper = layer(&[("again/upper", FILE, "upper"), (".wh.again", FILE, ""), ("last", FILE, "last")]);
    let frame =
        |part: &[u8]| ruzstd::encoding::compress_to_vec(part, ruzstd::encoding::CompressionLevel::Fastest);
    let skipped = b"\x50\x2a\x4d\x18\x02\0\0\0ab".to_vec();
    let upper = [frame(&upper[..1024]), skipped.clone(), frame(&upper[1024..]), skipped].concat();
    let manifest = br#"{"config":{"digest":"s:c"},"layers":[{"digest":"s:1"},{"digest":"s:2"}]}"#;
    let index = br#"{"manifests":[{"digest":"s:m"}]}"#;
    let members = [
        ("index.json", &index[..]),
        ("blobs/s/m", manifest),
        ("blobs/s/c", b"{}"),
        ("blobs/s/1", &lower),
        ("blobs/s/2", &upper),
    ];
    let folder = tempfile::tempdir().unwrap();
    let image = unpacked(folder.path(), &tar_of(members.map(|(name, bytes)| (name, FILE, bytes)))).unwrap();
    assert_eq!(["/again/lower", "/again/upper", "/last"].map(|path| image.text(path)), ["", "upper", "last"]);
    assert_eq!(image.root.join("pipe").metadata().unwrap().mode() & libc::S_IFMT, libc::S_IFIFO);
}

#[test]
fn nothing_outside_is_read_written_or_removed() {
    let folder = tempfile::tempdir().unwrap();
    let outside = folder.path().join("outside");
    fs::create_dir(&outside).unwrap();
    fs::write(outside.join("mine"), "mine").unwrap();
    let (absolute, mine) = (outside.to_str().unwrap(), outside.join("mine"));
    let links = [("a", EntryType::Symlink, absolute), ("r", EntryType::Symlink, "../../../outside")];
    let attempts = [
        ("../../../outside/mine", FILE, "theirs"),
        (mine.to_str().unwrap(), FILE, "theirs"),
        ("a/mine", FILE, "theirs"),
        ("r/mine", FILE, "theirs"),
        ("a/.wh.mine", FILE, ""),
        ("r/.wh..wh..opq", FILE, ""),
        (".wh...", FILE, ""),
        ("copy", EntryType::Link, "a/mine"),
        ("copy", EntryType::Link, "../../../outside/mine"),
        ("etc", EntryType::Symlink, absolute),
        ("a", EntryType::Directory, ""),
    ];
    let before = outside.metadata().unwrap();
    for attempt in attempts {
        let image = unpacked(folder.path(), &archive_of(&[&links, &[attempt]], "{}"));
        assert!(image.is_ok() || attempt.1 == EntryType::Link, "{attempt:?}: {image:?}");
        assert!(image.iter().all(|image| image.text("/copy").is_empty() && image.text("/a/mine") != "mine"));
        assert_eq!(fs::read_to_string(&mine).unwrap(), "mine", "{attempt:?}");
        let now = outside.metadata().unwrap();
        let count = fs::read_dir(&outside).unwrap().count();
        assert_eq!((count, now.mode(), now.uid()), (1, before.mode(), before.uid()), "{attempt:?}");
    }
}

#[test]
fn what_is_no_image_for_this_machine_is_named() {
    let folder = tempfile::tempdir().unwrap();
    let why = |archive: &[u8]| unpacked(folder.path(), archive).unwrap_err().to_string();
    assert!(why(&tar_of([("bin/sh", FILE, &b"from docker export"[..])])).contains("it has no manifest.json"));
    assert!(why(&[7; 2000]).contains("it is no tar archive"));
    assert!(why(&archive_of(&[], r#"{"architecture":"s390x"}"#)).starts_with("the image is for linux/s390x"));
}

#[test]
fn users_are_those_of_the_image() {
    let folder = tempfile::tempdir().unwrap();
    let files: &[Entry<'_>] = &[
        ("etc/passwd", FILE, "root:x:0:0::/root:/bin/sh\nredis:x:999:998::/data:/bin/sh\n"),
        ("etc/group", FILE, "staff:x:50:\n"),
        ("bin/entry", FILE, "#!/bin/sh\n# gosu is needed\nexec gosu redis \"$0\" \"$@\"\n"),
    ];
    let image = unpacked(folder.path(), &archive_of(&[files], "{}")).unwrap();
    let user = |text| image.user(text).ok().map(|user| (user.uid, user.gid, user.home));
    assert_eq!(user(""), Some((0, 0, "/root".into())));
    assert_eq!(user("redis"), Some((999, 998, "/data".into())));
    assert_eq!(user("999:staff"), Some((999, 50, "/data".into())));
    assert_eq!(user("65532:65532"), Some((65532, 65532, "/".into())));
    assert_eq!((user("nobody"), user("redis:wheel")), (None, None));
    let script = image.program("entry", Path::new("/"), "/usr/bin:/bin").unwrap();
    assert_eq!(image.user_of_script(&script).as_deref(), Some("redis"));
}
