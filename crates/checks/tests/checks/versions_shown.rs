//! What is said of versions where too few are shown to judge by them.

use checks::find;
use histories::history::History;
use histories::history::spelling::Spelling;

use crate::build::{Build, history};

/// Five writes of one key. `acks`: how many of the answers show the version. `read`: what a later read shows.
fn reason(acks: usize, read: &str, is_tried: bool) -> String {
    let write = |build: Build, place: usize| {
        let (ms, version) = (100 + 20 * place as u64, format!("{}A", place + 1));
        build.write(0, "A", ("k", place as i64), if place < acks { &version } else { "" }, [ms, ms + 10])
    };
    let build = (0..5).fold(history("disk"), write).read(0, "A", ("k", Some(4)), read, [300, 310]);
    let history = build.agree(&[("k", 4, read)]).parse();
    let spelling = is_tried.then(Spelling::default);
    find("lww").unwrap().check(&History { spelling, ..history }).reason.unwrap()
}

#[test]
fn advice_about_versions_is_true_where_some_are_shown() {
    for is_tried in [false, true] {
        let told = |acks, read| reason(acks, read, is_tried);
        assert!(told(0, "").contains("show no versions"), "{}", told(0, ""));
        for (acks, read, how) in [
            (0, "5A", "reads show versions, but the answers to writes do not"),
            (2, "", "some answers show versions, and others do not"),
            (1, "5A", "some answers show versions, and others do not"),
        ] {
            let told = told(acks, read);
            assert!(told.contains(how) && !told.contains("show no versions"), "{told}");
        }
    }
}
