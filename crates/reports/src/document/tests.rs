use unicode_width::UnicodeWidthStr as _;

use super::*;
use crate::cells;
use crate::style::Style;

/// A document with `text` in every place that takes one.
fn everywhere(text: &str) -> Doc {
    let blocks = paragraph(painted(Paint::Bad, text) + link(text, text) + with_code(text))
        + line(literal(text))
        + brief(2, text, "")
        + list([text])
        + code(text)
        + log(&[text], 1)
        + command(text, text);
    title(text) + heading(text) + table([text], [[literal(text)]]) + blocks.clone() + field("rule", blocks)
}

#[test]
fn text_controls_neither_a_terminal_nor_ci() {
    for filler in 25..45 {
        let doc = everywhere(&format!("{}::error::x \x1b[2J\r\u{202e} ##[group]", "a".repeat(filler)));
        let text = doc.terminal(&Style { width: 40, ..Style::PLAIN });
        assert!(!text.contains(['\x1b', '\r', '\u{202e}']) && !text.contains("##["), "{text}");
        assert!(text.lines().all(|line| !line.trim_start().starts_with("::e")), "{text}");
    }
    let forged = everywhere("x\nVALID").terminal(&Style::PLAIN);
    assert!(forged.lines().all(|line| !line.starts_with("VALID")), "{forged}");
}

#[test]
fn text_is_no_markdown() {
    let text = everywhere("- <b>*x*</b> [a](b) @ann #1 |\n# y\x1b").markdown();
    let outside: String = text.split("```").step_by(2).flat_map(|part| part.split('`').step_by(2)).collect();
    for markup in ["<b>", "*x*", "[a]", "@", " #1", "\n# y", "\n- - ", "\x1b"] {
        assert!(!outside.contains(markup), "{markup}: {text}");
    }
    assert_eq!(table(["a"], [[literal("x|y")]]).markdown(), "| a |\n|---|\n| x\\|y |\n");
    assert_eq!((code("```") + line(literal("a`b"))).markdown(), "````text\n```\n````\n\n`` a`b ``\n");
    assert_eq!(paragraphs(["1. x", "1.5 s"]).markdown(), "1\\. x\n\n1.5 s\n");
}

#[test]
fn text_is_no_html() {
    let html = format!("<body>{}</body>", everywhere("`<script>` \" onload='x' &lt; \x1b\0").html());
    let parsed = roxmltree::Document::parse(&html).unwrap_or_else(|error| panic!("{error}: {html}"));
    assert!(parsed.descendants().all(|node| !node.has_tag_name("script") && !node.has_attribute("onload")));
    assert!(html.contains("<code>&lt;script&gt;</code>"), "{html}");
}

#[test]
fn only_a_terminal_omits_details() {
    let doc = table(cells!["a", detail("head")], [cells![Text::from("b") + detail("tail"), "cell"]]);
    for word in ["head", "tail", "cell"] {
        let shown = [doc.terminal(&Style::PLAIN), doc.markdown(), doc.html()].map(|text| text.contains(word));
        assert_eq!(shown, [false, true, true], "{word}");
    }
}

#[test]
fn choices_take_the_longest_form_that_fits_by_rank() {
    let of = |rank, forms: &[&str]| choice(rank, forms.iter().map(|form| paragraphs(form.split(' '))));
    let doc = of(2, &["a a a a", "a", ""]) + of(1, &["b b", "b"]) + line("c") + if_shortened(line("…"));
    let shown = |room| doc.on_screen(&Style::PLAIN, room).replace('\n', "");
    assert_eq!(
        [None, Some(7), Some(6), Some(4), Some(0)].map(shown),
        ["aaaabbc", "aaaabbc", "abbc…", "bbc…", "bc…"]
    );
}

#[test]
fn a_brief_paragraph_keeps_its_end() {
    let text = brief(1, "one two three four", " [x]").terminal(&Style { width: 16, ..Style::PLAIN });
    assert_eq!(text, "one two … [x]\n");
}

#[test]
fn no_table_breaks_a_word_or_exceeds_the_width() {
    // A linear congruential generator (Knuth's MMIX): the cases are the same in every run.
    let mut state = 1_u64;
    let mut below = |limit: usize| {
        state = state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
        (state >> 33) as usize % limit
    };
    for case in 0..400 {
        let style = Style { width: [80, 80, 40, 120][case % 4], ascii: case % 5 == 0, ..Style::PLAIN };
        // Any two such words fit side by side.
        let longest = 1 + below((style.width - 7) / 2);
        let columns = 1 + below(12);
        let mut cell = || {
            let word = |_| match below(8) {
                0 if !style.ascii => "語".repeat(1 + below(longest.div_ceil(2))),
                _ => "read-your-writes/".chars().cycle().take(1 + below(longest)).collect(),
            };
            (0..1 + case % 5).map(word).collect::<Vec<String>>().join(" ")
        };
        let rows: Vec<Vec<String>> = (0..3).map(|_| (0..columns).map(|_| cell()).collect()).collect();
        let (text, all) = (table(&rows[0], &rows[1..]).terminal(&style), rows.concat().join(" "));
        assert!(text.lines().all(|line| line.width() <= style.width), "case {case}:\n{text}");
        for word in all.split(' ') {
            let times = |text: &str| text.split_whitespace().filter(|other| *other == word).count();
            assert!(times(&text) >= times(&all), "case {case}: {word} is broken:\n{text}");
        }
    }
}

#[test]
fn columns_that_do_not_fit_continue_in_another_table_with_keys_and_colours() {
    let row = cells!["ann", "7", "read-your-writes", painted(Paint::Bad, "linearizability")];
    let doc = table(["who", "run", "outage", "chaos"], [row]).with_keys(2);
    let text = doc.terminal(&Style { width: 40, colour: true, ascii: false });
    assert_eq!(text.matches("│ ann ┆   7 ┆ ").count(), 2, "{text}");
    assert!(text.contains("┆ \x1b[31;1mlinearizability\x1b[0m │"), "{text}");
}

#[test]
fn a_word_wider_than_the_table_is_the_only_one_that_is_broken() {
    let long = format!("{} precedes-the-acknowledgement", "x".repeat(300));
    let text =
        table(["check", "mode", "judged"], [["read-your-writes", "required", &long]]).terminal(&Style::PLAIN);
    assert!(text.lines().all(|line| line.width() <= 80), "{text}");
    assert_eq!((text.matches('x').count(), text.matches('┌').count()), (300, 1), "{text}");
    assert!(
        ["read-your-writes", "required", "precedes-the-acknowledgement"]
            .iter()
            .all(|word| text.contains(word))
    );
}
