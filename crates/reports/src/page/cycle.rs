//! A cycle of transactions as boxes and arrows. They are HTML, so that long reasons wrap on a narrow screen.

use std::fmt::Write as _;

use super::html::shown;
use checks::isolation::{Edge, MAX_DRAWN};

/// Draws each transaction, and the arrow that leaves it.
pub(super) fn draw(cycle: &[Edge]) -> String {
    let mut out =
        String::from("<ol class=\"cycle\" aria-label=\"A cycle: each must come before the next\">\n");
    for (count, Edge { from, steps, dependency, reason, .. }) in (1..=MAX_DRAWN).zip(cycle) {
        let [steps, dependency, mut reason] = [steps, dependency, reason].map(|text| shown(text));
        if count == MAX_DRAWN && cycle.len() > count {
            let _ = write!(reason, " and so on, through {} more", cycle.len() - count);
        }
        let _ = writeln!(
            out,
            "<li><p class=\"txn\"><b>T{from}</b> {steps}</p><p class=\"arrow\"><b>{dependency}</b> {reason}</p></li>"
        );
    }
    out + "</ol>\n"
}

#[cfg(test)]
mod tests {
    use checks::isolation::{Level, Options, judge, picture};
    use histories::history::import;

    #[test]
    fn each_transaction_has_a_box_and_each_arrow_its_whole_reason() {
        let history = r#"
            {:process 0, :type :invoke, :f :txn, :value [[:r "<x>" nil] [:append :y 1]]}
            {:process 1, :type :invoke, :f :txn, :value [[:r :y nil] [:append "<x>" 1]]}
            {:process 0, :type :ok, :f :txn, :value [[:r "<x>" []] [:append :y 1]]}
            {:process 1, :type :ok, :f :txn, :value [[:r :y []] [:append "<x>" 1]]}"#;
        let history =
            import::read_transactions(history.as_bytes(), "skew".as_ref(), Default::default(), None);
        let result = judge(&history.unwrap(), Level::Serializable, &Options::default()).unwrap();
        let cycle = &result.cycles[result.proofs[0].kind];
        assert_eq!(*cycle, crate::older::cycle(&picture(&result.proofs[0]).unwrap()));
        let html = super::draw(cycle);
        assert_eq!(html.matches("<li>").count(), 2, "{html}");
        for part in [
            "<b>T0</b> (p0) read &lt;x&gt;=[], appended 1 to y</p>",
            "<b>rw</b> T1 read y=[], so it ran before T0, which appended 1 to y.</p>",
        ] {
            assert!(html.contains(part), "{part}: {html}");
        }
    }
}
