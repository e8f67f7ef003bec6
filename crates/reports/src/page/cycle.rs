//! A cycle of transactions as boxes and arrows. They are HTML, so that long reasons wrap on a narrow screen.

use std::fmt::Write as _;

use super::html::shown;

/// Draws a cycle from its [picture in text](checks::isolation::picture), which is what the results keep.
pub(super) fn draw(picture: &str) -> String {
    // Each transaction, and the reason for the arrow that leaves it.
    let mut hops: Vec<[String; 2]> = Vec::new();
    for line in picture.lines() {
        if line.starts_with("+-> ") || line == "|    v" {
            hops.push(Default::default());
        }
        let Some([txn, reason]) = hops.last_mut() else { continue };
        let (text, row) = match (line.strip_prefix("|    "), line.get(4..)) {
            (Some(arrow), _) => (reason, arrow.get(1..).unwrap_or_default()),
            (None, Some(row)) if line != "+----+" => (txn, row),
            _ => continue,
        };
        text.extend([" ", row.trim()]);
    }
    let mut out =
        String::from("<ol class=\"cycle\" aria-label=\"A cycle: each must come before the next\">\n");
    for [txn, reason] in &hops {
        let (name, steps) = txn.trim().split_once(' ').unwrap_or((txn, ""));
        let (dependency, why) = reason.trim().split_once(": ").unwrap_or(("", reason));
        let [name, steps, dependency, why] = [name, steps, dependency, why].map(shown);
        let _ = writeln!(
            out,
            "<li><p class=\"txn\"><b>{name}</b> {steps}</p><p class=\"arrow\"><b>{dependency}</b> {why}</p></li>"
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
        let html = super::draw(&picture(&result.proofs[0]).unwrap());
        assert_eq!(html.matches("<li>").count(), 2, "{html}");
        for part in [
            "<b>T0</b> (p0) read &lt;x&gt;=[], appended 1 to y</p>",
            "<b>rw</b> T1 read y=[], so it ran before T0, which appended 1 to y.</p>",
        ] {
            assert!(html.contains(part), "{part}: {html}");
        }
    }
}
