//! Files as editors save them: they mean the same, or the message names the cause.

use workload::{Overrides, Workload};

use crate::{BASE, edited, parse};

/// What `text` means, or its errors, if it is saved as `save` does it together with the template that it names.
fn meaning(text: &str, save: impl Fn(&str) -> Vec<u8>) -> Result<String, String> {
    let folder = tempfile::tempdir().unwrap();
    std::fs::write(folder.path().join("w.toml"), save(text)).unwrap();
    std::fs::write(folder.path().join("start.j2"), save("#!/bin/sh\necho {{ id }}\n")).unwrap();
    let workload = Workload::load(&folder.path().join("w.toml"), &Overrides::default());
    let cluster = workload.map_err(|errors| errors.to_string())?.cluster;
    Ok(format!("{:?} {:?}", cluster.command, cluster.files))
}

fn utf16(text: &str, bytes: fn(u16) -> [u8; 2]) -> Vec<u8> {
    text.encode_utf16().flat_map(bytes).collect()
}

#[test]
fn encodings_and_line_ends_change_nothing() {
    let files = "files = { a = \"\"\"\nGrüße\n{{ id }}\n\"\"\", b = { file = \"start.j2\" } }\n[client]";
    let text = edited("[client]", files);
    let plain = meaning(&text, |text| text.into()).unwrap();
    let ways: [fn(&str) -> Vec<u8>; 5] = [
        |text| format!("\u{feff}{text}").into(),
        |text| text.replace('\n', "\r\n").into(),
        |text| text.replace('\n', "\r").into(),
        |text| utf16(&format!("\u{feff}{text}").replace('\n', "\r\n"), u16::to_le_bytes),
        |text| utf16(&format!("\u{feff}{text}"), u16::to_be_bytes),
    ];
    for (way, save) in ways.into_iter().enumerate() {
        assert_eq!(meaning(&text, save).as_ref(), Ok(&plain), "way {way}");
    }
    let unmarked = meaning(BASE, |text| utf16(text, u16::to_le_bytes)).unwrap_err();
    assert!(
        unmarked.contains("without a byte order mark") && unmarked.contains("save it as UTF-8"),
        "{unmarked}"
    );
}

#[test]
fn typographic_characters_are_named() {
    for (typed, advice) in [
        ("name = “base”", "“ is a typographic quote: replace it with \""),
        ("name = ‘base’", "‘ is a typographic quote: replace it with '"),
        ("name\u{a0}= \"base\"", "U+00A0, a no-break or invisible space"),
    ] {
        let errors = parse(&edited("name = \"base\"", typed)).unwrap_err().to_string();
        assert!(errors.contains(advice), "{errors}");
    }
}

#[test]
fn a_name_may_be_in_any_language() {
    let named =
        |name: &str| parse(&edited("\"base\"", &format!("\"{name}\""))).map(|workload| workload.name).ok();
    for name in ["Übung", "U\u{308}bung 2", "分区", "сбой-1"] {
        assert_eq!(named(name).as_deref(), Some(name));
    }
    for name in ["Übung/2", " a", "a\u{202e}b", "a\\nb", ".ü"] {
        assert_eq!(named(name), None, "{name}");
    }
}
