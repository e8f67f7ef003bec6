//! `harness explain`.

use checks::kinds::{self, KINDS};

use crate::cli::said;

#[test]
fn explain_tells_a_kind_or_a_check_and_suggests_the_nearest_name() {
    let explained = |args: &[&str]| {
        let said = said("explain", args);
        assert_eq!(said.code, 0, "{}", said.err);
        said.out.split_whitespace().collect::<Vec<_>>().join(" ")
    };
    let (kind, told) = (kinds::of("diverged").unwrap(), explained(&["diverged"]));
    assert!(
        [kind.rule, kind.example, kind.causes, "convergence"].iter().all(|part| told.contains(part)),
        "{told}"
    );
    let check = explained(&["serializable"]);
    assert!(check.contains("G2-item") && check.contains("G1a") && !check.contains("realtime"), "{check}");
    let all = explained(&[]);
    assert!(KINDS.iter().all(|kind| all.contains(kind.name)), "{all}");
    let wrong = said("explain", &["divergd"]);
    assert_eq!((wrong.code, wrong.out.as_str()), (2, ""));
    assert!(wrong.err.contains("did you mean `diverged`?"), "{}", wrong.err);
}
