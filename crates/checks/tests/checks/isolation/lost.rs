//! Commits that were acknowledged and never seen again are called lost, and counted.

use checks::Verdict;
use checks::isolation::Level;
use checks::plain::PlainResult;

use super::anomalies::edn;
use super::{judged, kinds, read};

fn strict(text: &str) -> PlainResult {
    judged(&read(text), Level::StrictSerializable)
}

#[test]
fn lost_commits_are_counted() {
    for (rounds, count) in [
        ("a x 1 ; a y 1 ; a z 1, a z 2 ; r x [], r y [], r z []", 3),
        // A new leader goes on without what the old one had shown.
        ("a x 1 ; a x 2 ; a x 3 ; r x [1 2 3] ; a x 4 ; r x [1 4]", 2),
        ("w x 1 ; w x 2 ; w x 3 ; w y 1 ; r x 1 ; r y nil", 3),
        ("a x 1 ; r x [] ; r x []", 1),
    ] {
        let result = strict(&edn(rounds));
        assert_eq!((kinds(&result)[0], &result.evidence["never_seen_again"]), ("lost-commit", &count.into()));
        assert!(
            result.proofs[0].story.starts_with(&format!("{count} acknowledged transaction")),
            "{result:#?}"
        );
        assert!(result.total >= count, "{result:#?}");
    }
}

#[test]
fn what_may_still_be_there_is_not_called_lost() {
    for rounds in [
        "a x 1 ; r x []",
        "a x 1 ; a x 2 ; r x [] ; r x [1 2]",
        "a x 1 ; a x 2 ; r x [1 2] | r x []",
        "a x 1, a y 1 ; a x 2, a y 2 ; r x [] ; r y [1 2]",
        "fail a x 1 ; fail a x 2 ; r x []",
        "a x 1 | a x 2 | r x []",
        "w x 1 ; w x 2 ; w x 3 ; r x 3",
        "w x 1 | w x 2 | w x 3 ; r x 1",
        "w x 1 ; w x 2 ; w x 3 ; r x 3 | r x nil",
    ] {
        let result = strict(&edn(rounds));
        assert!(!result.evidence.contains_key("never_seen_again"), "{rounds}: {result:#?}");
    }
    let lagging =
        edn("a x 1 ; a x 2 ; r x [1 2] ; r x []").replace(":value [[:r", ":final? true, :value [[:r");
    assert_eq!(kinds(&strict(&lagging)), ["G-single-realtime"]);
}

#[test]
fn a_level_that_allows_old_reads_only_tells_the_number() {
    let history = read(&edn("a x 1 ; a x 2 ; r x []"));
    let allowed = judged(&history, Level::Serializable);
    assert_eq!((allowed.verdict, &allowed.evidence["never_seen_again"]), (Verdict::Valid, &2.into()));
    let story = &judged(&history, Level::StrongSessionSerializable).proofs[0].story;
    assert!(story.contains("2 acknowledged transactions are missing"), "{story}");
}
