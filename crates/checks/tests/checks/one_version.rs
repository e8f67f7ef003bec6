//! Two writes under one version in a store with quorums: what proves it, and what a correct store may answer.

use checks::find;
use histories::history::sent::SentWrite;
use histories::history::{History, SentWrites};

use crate::build::Build;
use crate::build::quorum::{Said, quorum};
use crate::causes::sent::sent;

/// A takes twelve writes of j one after the other; `version` of each, by the time in ms.
fn earlier(version: impl Fn(u64) -> u64) -> Build {
    (0..12).fold(quorum("disk", 2, 2), |build, count| {
        let ms = 500 + 100 * count;
        let said = Said { f: "write", ..Said::write("j", 100 + count as i64, "", "") };
        build.does(1, "A", Said { version: &version(ms).to_string(), ..said }, [ms, ms + 10])
    })
}

/// One more for each write.
fn count(ms: u64) -> u64 {
    (ms - 400) / 100
}

/// A takes 501 and 502 under k, both with `version`.
fn twins(build: Build, version: &str, second: [u64; 2]) -> Build {
    let build = build.does(2, "A", Said::write("k", 501, version, ""), [2_000, 2_050]);
    build.does(3, "A", Said::write("k", 502, version, ""), second)
}

const MEANWHILE: [u64; 2] = [2_010, 2_060];

/// The causes of the violations, if A has sent B these messages.
fn causes(build: &Build, messages: [&str; 2]) -> Vec<String> {
    let [one, other] = messages.map(str::to_owned);
    let one = SentWrite { message: one, ..sent("A", "B", "501", 2_020) };
    let other = SentWrite { message: other, ..sent("A", "B", "502", 2_030) };
    let history = History { sent: Some(SentWrites::new([one, other], true)), ..build.parse() };
    let found = find("quorum").unwrap().check(&history).violations;
    assert!(found.iter().all(|violation| violation.kind == "two-values-one-version"), "{found:#?}");
    found.iter().map(|violation| violation.cause.to_string()).collect()
}

const ALIKE: [&str; 2] =
    [r#"POST /put {"k":"k","v":501,"ver":13}"#, r#"POST /put {"k":"k","v":502,"ver":13}"#];

#[test]
fn the_store_itself_has_both_under_one_version() {
    let build = twins(earlier(count), "13", MEANWHILE);
    let told = format!(
        "A took two writes of one key at the same time, and read the same last version for both. It sent `{}` and `{}`.",
        ALIKE[0], ALIKE[1]
    );
    assert_eq!(causes(&build, ALIKE), [told]);
    let read = |build: Build, value, version, ms| {
        build.does(4, "B", Said::strong("k", Some(value), version), [ms, ms + 10])
    };
    let both = read(read(build.clone(), 501, "13", 2_100), 502, "13", 2_200);
    assert_eq!(both.kinds("quorum"), ["two-values-one-version"]);
    assert!(read(build, 502, "13", 2_200).kinds("quorum").is_empty());
}

#[test]
fn answers_may_have_the_version_of_a_later_write() {
    let build = twins(earlier(count), "13", MEANWHILE);
    assert!(build.kinds("quorum").is_empty());
    let own = r#"POST /put {"k":"k","v":501,"ver":12,"last":13}"#;
    let next = r#"POST /put {"k":"k","v":502,"ver":13,"last":13}"#;
    assert!(causes(&build, [own, next]).is_empty());
    let batch = r#"POST /put {"ver":13,"all":[501,502]}"#;
    assert!(causes(&build, [batch, batch]).is_empty(), "they are one step");
}

#[test]
fn versions_may_begin_anew() {
    let build = twins(earlier(count), "13", MEANWHILE);
    let deleted = |ms: u64| build.clone().does(5, "A", Said::delete("k", ""), [ms, ms + 5]);
    assert!(causes(&deleted(2_040), ALIKE).is_empty());
    assert_eq!(causes(&deleted(1_900), ALIKE).len(), 1, "both came after it");
    assert!(causes(&twins(earlier(count), "13", [2_100, 2_110]), ALIKE).is_empty(), "in a later term");
    assert!(causes(&build.restart("A", 2_052, 2_055), ALIKE).is_empty());
}

#[test]
fn a_number_that_is_no_version() {
    let alike = |number: &str| ALIKE.map(|message| message.replace("13", number));
    let told = |version: &dyn Fn(u64) -> u64, number: &str| {
        let [one, other] = alike(number);
        causes(&twins(earlier(version), number, MEANWHILE), [&one, &other]).len()
    };
    assert_eq!(told(&count, "13"), 1);
    assert_eq!(told(&|_| 3, "3"), 0, "a term, or the number of replicas");
    assert_eq!(told(&|ms| 1_700_000 + ms / 1_000, "1700002"), 0, "seconds");
    assert_eq!(told(&|ms| 1_700_000_000 + ms, "1700002015"), 0, "milliseconds");
}
