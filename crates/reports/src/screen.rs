//! Shortens a report to fit on one screen.

/// Number of lines of a screen.
pub const LINES: usize = 50;

/// The advice below a report that was shortened.
pub const MORE: &str = "To see all that was found, add --verbose.\n";

/// A part of a report in several forms, each shorter than the previous one. The last one is always shown.
#[derive(Clone)]
pub struct ReportPart {
    /// Longest first; each ends with a newline or is empty.
    pub forms: Vec<String>,
    /// Parts with a lower rank are given space first.
    pub rank: u8,
}

impl ReportPart {
    /// Creates a part with a single form.
    pub fn fixed(text: String) -> Self {
        ReportPart { forms: vec![text], rank: 0 }
    }
}

fn lines(text: &str) -> usize {
    text.lines().count()
}

/// Joins the parts, each in the longest form that fits in `room` lines (`None`: unlimited). Also returns
/// whether any part was shortened.
fn fit(parts: &[ReportPart], room: Option<usize>) -> (String, bool) {
    let shortest = |part: &ReportPart| part.forms.len().saturating_sub(1);
    let Some(room) = room else {
        return (parts.iter().filter_map(|part| part.forms.first()).map(String::as_str).collect(), false);
    };
    let mut chosen: Vec<usize> = parts.iter().map(shortest).collect();
    let size = |part: usize, form: usize| parts[part].forms.get(form).map_or(0, |text| lines(text));
    let mut order: Vec<usize> = (0..parts.len()).collect();
    order.sort_by_key(|part| parts[*part].rank);
    for part in order {
        let others: usize =
            (0..parts.len()).filter(|other| *other != part).map(|other| size(other, chosen[other])).sum();
        let fits = |form: &usize| others + size(part, *form) <= room;
        chosen[part] = (0..parts[part].forms.len()).find(fits).unwrap_or(chosen[part]);
    }
    let text = parts.iter().zip(&chosen).filter_map(|(part, form)| part.forms.get(*form));
    (text.map(String::as_str).collect(), chosen.iter().any(|form| *form > 0))
}

/// Like [`fit`]. The argument of `parts` tells whether to mention that there is more.
pub fn fitted(parts: impl Fn(bool) -> Vec<ReportPart>, room: Option<usize>) -> String {
    match fit(&parts(false), room) {
        (text, false) => text,
        (_, true) => fit(&parts(true), room).0,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parts_are_shown_in_the_longest_form_that_fits_by_rank() {
        let part = |rank: u8, forms: &[&str]| ReportPart {
            forms: forms.iter().map(|form| (*form).to_owned()).collect(),
            rank,
        };
        let parts = [
            part(2, &["a\na\na\n", "a\na\n", ""]),
            part(1, &["b\nb\n", "b\n"]),
            ReportPart::fixed("c\n".to_owned()),
        ];
        assert_eq!(fit(&parts, None), ("a\na\na\nb\nb\nc\n".to_owned(), false));
        assert_eq!(fit(&parts, Some(6)), ("a\na\na\nb\nb\nc\n".to_owned(), false));
        assert_eq!(fit(&parts, Some(5)), ("a\na\nb\nb\nc\n".to_owned(), true));
        assert_eq!(fit(&parts, Some(4)), ("b\nb\nc\n".to_owned(), true));
        assert_eq!(fit(&parts, Some(2)), ("b\nc\n".to_owned(), true));
        assert_eq!(fit(&parts, Some(0)), ("b\nc\n".to_owned(), true), "the least is always said");
    }
}
