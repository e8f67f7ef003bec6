//! `decisions.csv`: points that a person gives, for a check or on top of all. The file is the user's, and no grading changes it.

use std::io::ErrorKind;
use std::path::Path;

use super::record::Decision;
use super::roster::points;
use super::roster::sheet::{Row, Sheet, columns};
use super::rubric::Rubric;
use super::score::{round, show};
use config::{decode_text, did_you_mean, list};

/// Its name in the output folder.
pub const FILE: &str = "decisions.csv";

/// The decisions in the output folder `out` about the class with these `submissions`.
///
/// # Errors
/// The file has a mistake; the sentence has its path and line.
pub fn read(out: &Path, rubric: &Rubric, submissions: &[String]) -> Result<Vec<Decision>, String> {
    let path = out.join(FILE);
    let text = match std::fs::read(&path) {
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(Vec::new()),
        Err(error) => Err(error.to_string()),
        Ok(bytes) => decode_text(bytes).map_err(|why| format!("{why}; save it as \"CSV UTF-8\"")),
    };
    text.and_then(|text| parse(&text, rubric, submissions))
        .map_err(|why| format!("{}: {why}", path.display()))
}

fn parse(text: &str, rubric: &Rubric, submissions: &[String]) -> Result<Vec<Decision>, String> {
    let separator = text.chars().find(|letter| [',', ';', '\t'].contains(letter)).unwrap_or(',');
    let sheet = Sheet::parse(text, separator)
        .map_err(|line| format!("line {line} has a quote that is never closed"))?;
    let mut rows = sheet.rows.iter().filter(|row| row.width() > 0);
    let Some(header) = rows.next() else { return Ok(Vec::new()) };
    let places = Decision::HEADINGS.map(|heading| columns(header, &[heading]).next());
    let [Some(_), _, _, Some(_), _] = places else {
        return Err(format!(
            "line {}: expected the headings {}",
            header.line,
            list(&Decision::HEADINGS, "and")
        ));
    };
    let of = columns(header, &["of"]).next();
    let mut all: Vec<Decision> = Vec::new();
    for row @ Row { line, .. } in rows {
        let cells = places.map(|place| place.map_or("", |place| row.text(place)));
        if row.width() > header.width() {
            return Err(format!(
                "line {line} has more cells than headings; expected quotes around a cell with `{separator}`"
            ));
        }
        let of = of.and_then(|place| points(row.text(place)));
        let Some(new) =
            decision(cells, of, rubric, submissions).map_err(|why| format!("line {line}: {why}"))?
        else {
            continue;
        };
        if new.check.is_some()
            && all.iter().any(|old| (&old.submission, &old.check) == (&new.submission, &new.check))
        {
            return Err(format!("line {line} decides a check for the second time; expected one row for it"));
        }
        all.push(new);
    }
    Ok(all)
}

/// `of`: the check's points when it was reviewed. `None`: the row has no points yet.
fn decision(
    [submission, item, check, given, note]: [&str; 5],
    of: Option<f64>,
    rubric: &Rubric,
    submissions: &[String],
) -> Result<Option<Decision>, String> {
    if given.is_empty() {
        return Ok(None);
    }
    let unknown = |what: &str, name: &str, known: Vec<&str>| {
        format!(
            "there is no {what} `{name}`; {}",
            did_you_mean(name, known, "expected a name as in grades.csv")
        )
    };
    // Outputs put a quote before what a spreadsheet would take for a formula.
    let is = |name: &str, cell: &str| name == cell || cell.strip_prefix('\'') == Some(name);
    let submission = submissions
        .iter()
        .find(|name| is(name, submission))
        .ok_or_else(|| unknown("submission", submission, submissions.iter().map(String::as_str).collect()))?;
    let points = points(given.trim_start_matches('+'))
        .map(round)
        .ok_or_else(|| format!("`{given}` is no number of points; expected one such as 7.5"))?;
    let mut decision =
        Decision { submission: submission.clone(), check: None, points, note: note.to_owned() };
    if !(item.is_empty() && check.is_empty()) {
        let names = || rubric.items.iter().map(|it| it.name.as_str()).collect();
        let item = rubric
            .items
            .iter()
            .find(|it| is(&it.name, item))
            .ok_or_else(|| unknown("item", item, names()))?;
        let names = Vec::from_iter(item.checks.iter().map(|it| it.check.as_str()));
        let check = item.checks.iter().find(|it| it.check == check || check.is_empty() && names.len() == 1);
        let check =
            check.ok_or_else(|| format!("expected a check of {}: {}", item.name, list(&names, "or")))?;
        let most = show(check.points);
        if let Some(of) = of.map(show).filter(|of| *of != most) {
            return Err(format!(
                "these points are out of {of}, but the check is now worth {most}; expected that under `of`"
            ));
        }
        if !(0.0..=check.points).contains(&points) {
            return Err(format!(
                "{given} points for {} in {}; expected 0 to {most}, or a row without item and check",
                check.check, item.name
            ));
        }
        decision.check = Some((item.name.clone(), check.check.clone()));
    }
    Ok(Some(decision))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::journal::KnownResults;
    use crate::rubric::{CheckPoints, RubricItem};
    use crate::score::score;

    /// Ann's points, and whether she needs a review, if none of her runs has taken place.
    fn decided(text: &str) -> Result<(f64, bool), String> {
        let checks = [("convergence", 10.0), ("lww", 5.0)]
            .map(|(check, points)| CheckPoints { check: check.into(), points });
        let item =
            RubricItem { name: "outage".into(), repeats: 1, checks: checks.into(), ..RubricItem::default() };
        let (rubric, names) =
            (Rubric { items: vec![item], ..Rubric::default() }, ["ann".to_owned(), "bob".to_owned()]);
        let known = KnownResults { decisions: parse(text, &rubric, &names)?, ..KnownResults::default() };
        let ann = score(&rubric, &names, &known).submissions.remove(0);
        Ok((ann.points().0, ann.needs_review()))
    }

    #[test]
    fn a_row_decides_a_check_or_adds_points() {
        let head = "submission,item,check,points,note\n";
        assert_eq!(
            decided(&format!("{head}ann,outage,lww,4,ok\nann,outage,convergence,,\nbob,,,9,")),
            Ok((4.0, true))
        );
        assert_eq!(
            decided(&format!("{head}ann,outage,lww,4\nann,outage,convergence,10\nann,,,-1.5,late")),
            Ok((12.5, false))
        );
        assert_eq!(decided("Points;Submission;Why\n\n2,5;ann;a report\n;;\n"), Ok((2.5, true)));
        assert_eq!(decided(&format!("{head}ann,,,-3,late")), Ok((0.0, true)));
        assert_eq!(decided(&format!("{head}ann,,,50,bonus")), Ok((15.0, true)));
    }

    #[test]
    fn a_mistake_is_named_with_its_line() {
        for (rows, said) in [
            ("anne,,,1", "line 2: there is no submission `anne`; did you mean `ann`?"),
            ("ann,outage,,1", "line 2: expected a check of outage"),
            ("ann,outage,lww,6", "expected 0 to 5"),
            ("ann,,,full", "`full` is no number"),
            ("ann,,,2,5,late", "line 2 has more cells"),
            ("ann,outage,lww,1\nann,outage,lww,2", "line 3 decides a check for the second time"),
        ] {
            let error = decided(&format!("submission,item,check,points,note\n{rows}")).unwrap_err();
            assert!(error.contains(said), "{error}");
        }
        let outdated = decided("submission,item,check,points,of\nann,outage,lww,2,2").unwrap_err();
        assert!(outdated.contains("out of 2, but the check is now worth 5"), "{outdated}");
        assert!(decided("ann,,,1").unwrap_err().contains("expected the headings"));
    }
}
