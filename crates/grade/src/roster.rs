//! A gradebook's CSV file as the list of a class's students, and the same table with their points.
//!
//! Points are entered only where it is certain whose they are, and out of how many. The roster affects no run and no other output.
//!
//! | export | a student is found by | the points are scaled to |
//! |---|---|---|
//! | Canvas's gradebook | `ID` and name | `Points Possible` |
//! | Moodle's grading worksheet | `Identifier` and name; a team by `Group` | `Maximum Grade` |
//! | Gradescope's scores | `Submission ID` and name, or the names of the team | `Max Points` |
//! | Blackboard's grade centre | `Username` | `Total Pts` in the heading |
//! | any other | a name, login, address or number | `Max Points`, if there is such a column |

use std::path::Path;

use unicode_normalization::UnicodeNormalization as _;

use super::score::{ClassScore, show};
use config::{decode_text, list};

pub(crate) mod sheet;
mod students;

use sheet::{Row, Sheet, columns, is_number, key};
use students::{HEADINGS, PARTICIPANT, Student};

#[derive(Debug)]
pub struct Roster {
    sheet: Sheet,
    /// The places of the headings, and of the row `Points Possible` of Canvas.
    header: usize,
    possible: Option<usize>,
    title: String,
    /// The column of the assignment; `None`: it is added.
    column: Option<usize>,
    students: Vec<Student>,
    /// For each student, the most points that the sheet allows, if it says so.
    maxima: Vec<Option<f64>>,
}

/// A roster with points. The texts are a sentence each.
#[derive(Debug, Default)]
pub struct Gradebook {
    pub csv: String,
    /// The cells that differ from the roster's.
    pub changed: Vec<String>,
    /// The students for whom there is no submission.
    pub absent: Vec<String>,
    /// Why points were not entered.
    pub open: Vec<String>,
}

/// What precedes the maximum in a [`folded`] heading of Blackboard.
const TOTAL: &str = " [total pts: ";

/// A heading without differences of case, width and spacing.
fn folded(heading: &str) -> String {
    Vec::from_iter(String::from_iter(heading.nfkc()).to_lowercase().split_whitespace()).join(" ")
}

/// Points with either decimal mark. `1,000` may be one or a thousand, so it is no number.
pub(crate) fn points(text: &str) -> Option<f64> {
    let (whole, fraction) =
        text.trim_start_matches('-').split_once(['.', ',']).unwrap_or((text.trim_start_matches('-'), "0"));
    (is_number(whole) && is_number(fraction) && fraction.len() != 3)
        .then(|| text.replace(',', ".").parse().ok())?
}

/// The sheet, and the place of its headings: the first row with the most known ones, under whichever separator gives the most.
fn table(text: &str) -> Result<(Sheet, usize), String> {
    let (known, mut best) = (HEADINGS.concat(), (0, None));
    let mut problem = "it has no column with students; expected a heading such as Student, Name, Last name, Username, Email or ID".to_owned();
    for separator in [',', ';', '\t'] {
        match Sheet::parse(text, separator) {
            Err(line) => problem = format!("line {line} has a quote that is never closed"),
            Ok(sheet) => {
                let counts = sheet.rows.iter().map(|row| columns(row, &known).count()).enumerate();
                if let Some((at, count)) =
                    counts.rev().max_by_key(|(_, count)| *count).filter(|it| it.1 > best.0)
                {
                    best = (count, Some((sheet, at)));
                }
            }
        }
    }
    best.1.ok_or(problem)
}

impl Roster {
    /// Reads the roster for the assignment with this `title`.
    ///
    /// # Errors
    /// The file cannot be read or is no roster; the sentence has its path.
    pub fn read(path: &Path, title: &str) -> Result<Self, String> {
        let read = || {
            if !path.metadata().map_err(|error| error.to_string())?.is_file() {
                return Err("expected a CSV file".to_owned());
            }
            let bytes = std::fs::read(path).map_err(|error| error.to_string())?;
            Self::parse(&decode_text(bytes).map_err(|why| format!("{why}; save it as \"CSV UTF-8\""))?, title)
        };
        read().map_err(|why| format!("{}: {why}", path.display()))
    }

    fn parse(text: &str, title: &str) -> Result<Self, String> {
        let (sheet, header) = table(text)?;
        let headings = &sheet.rows[header];
        let below = || {
            sheet.rows.iter().enumerate().skip(header + 1).filter(|(_, row)| row.texts().ne(headings.texts()))
        };
        if let Some((_, row)) = below().find(|(_, row)| row.width() > headings.width()) {
            let (line, has, expected) = (row.line, row.width(), headings.width());
            return Err(format!("line {line} has {has} cells; expected {expected}, one for each heading"));
        }
        let mut students = Vec::from_iter(below().filter_map(|(at, row)| Student::of(at, row, headings)));
        let possible =
            students.extract_if(.., |one| key(&one.shown) == "pointspossible").last().map(|one| one.row);
        if students.is_empty() {
            return Err("it has no students; expected a row for each below the headings".to_owned());
        }
        let mut roster = Roster {
            sheet,
            header,
            possible,
            title: title.to_owned(),
            column: None,
            students,
            maxima: Vec::new(),
        };
        roster.column = roster.find_column()?;
        roster.maxima =
            roster.students.iter().map(|one| roster.maximum(one.row)).collect::<Result<_, _>>()?;
        Ok(roster)
    }

    fn headings(&self) -> &Row {
        &self.sheet.rows[self.header]
    }

    fn named(&self, heading: &str) -> Option<usize> {
        columns(self.headings(), &[heading]).next()
    }

    /// Canvas adds a number to the title, as in `Lab 2 (4711)`, and Blackboard `[Total Pts: 100 Score] |4711`.
    fn find_column(&self) -> Result<Option<usize>, String> {
        if columns(self.headings(), PARTICIPANT).next().is_some() && self.named("grade").is_some() {
            return Ok(self.named("grade"));
        }
        let fits = |heading: &str| {
            let heading = &*folded(heading);
            let numbered =
                heading.rsplit_once(" (").filter(|(_, rest)| is_number(rest.trim_end_matches(')')));
            let bare = numbered.or(heading.split_once(TOTAL)).map(|(bare, _)| bare);
            bare.into_iter().chain([heading]).any(|it| it == folded(&self.title))
        };
        match Vec::from_iter(self.headings().texts().enumerate().filter(|(_, heading)| fits(heading)))[..] {
            [] => Ok(None),
            [(only, _)] => Ok(Some(only)),
            [(_, one), (_, other), ..] => {
                Err(format!("`{one}` and `{other}` both fit the rubric's name; expected one such column"))
            }
        }
    }

    /// The most points that the sheet allows in this row, if it says so.
    fn maximum(&self, row: usize) -> Result<Option<f64>, String> {
        let beside = [&format!("{}maxpoints", key(&self.title)), "maximumgrade", "maxpoints", "scale"];
        let heading = self.column.map(|at| folded(self.headings().text(at))).unwrap_or_default();
        let in_heading = heading.split_once(TOTAL);
        let (row, text) =
            match (self.possible.zip(self.column), in_heading, beside.iter().find_map(|it| self.named(it))) {
                (Some((possible, column)), ..) => (possible, self.sheet.rows[possible].text(column)),
                (_, Some((_, rest)), _) => {
                    (self.header, rest.trim_start_matches("up to ").split([' ', ']']).next().unwrap_or(rest))
                }
                (.., Some(column)) => (row, self.sheet.rows[row].text(column)),
                _ => return Ok(None),
            };
        let line = self.sheet.rows[row].line;
        let why = || {
            format!(
                "line {line} has the maximum `{text}`; expected a number above 0, such as 100, to which the points are scaled"
            )
        };
        points(text).filter(|most| *most > 0.0).map(Some).ok_or_else(why)
    }

    /// Enters the points. Other cells stay as they are.
    pub fn fill(&self, class: &ClassScore) -> Gradebook {
        let (mut book, mut sheet) = (Gradebook::default(), self.sheet.clone());
        // For each row, the submissions that may be its student's, and whether that is certain.
        let mut claims = vec![Vec::new(); sheet.rows.len()];
        for scored in &class.submissions {
            let authors = students::authors(&self.students, &scored.name).unwrap_or_else(|other| {
                book.open.push(format!("{} has the id of {}, but another name", scored.name, other.shown));
                Vec::new()
            });
            for meant in authors {
                meant.iter().for_each(|one| claims[one.row].push((scored, meant.len() == 1)));
                match meant.len() {
                    0 => book.open.push(format!("{} is by somebody who is not in the roster", scored.name)),
                    1 => {}
                    count => book.open.push(format!("{} fits {count} students of the roster", scored.name)),
                }
            }
        }
        let column = self.column.unwrap_or(self.headings().width());
        let mark = self.sheet.decimal_mark(self.sheet.rows.iter().map(|row| row.text(column)));
        let written = |points: f64| show(points).replace('.', &mark.to_string());
        if self.column.is_none() {
            (self.header..sheet.rows.len())
                .filter(|row| self.sheet.rows[*row].width() > 0)
                .for_each(|row| sheet.set(row, column, ""));
            sheet.set(self.header, column, &self.title);
            book.changed.push(format!("the column {} is new", self.title));
            if let Some((row, any)) = self.possible.zip(class.submissions.first()) {
                sheet.set(row, column, &written(any.points().1));
            }
        }
        let may_change = self.named("gradecanbechanged");
        for (Student { row, shown, .. }, most) in self.students.iter().zip(&self.maxima) {
            let cells = &self.sheet.rows[*row];
            let old = cells.text(column);
            match &claims[*row][..] {
                [] => book.absent.push(shown.clone()),
                [(_, false)] => {}
                [(scored, _)] if scored.needs_review() => {
                    book.open.push(format!("the submission of {shown} needs a review"))
                }
                [_] if may_change.is_some_and(|at| key(cells.text(at)) == "no") => {
                    book.open.push(format!("the grade of {shown} is locked"))
                }
                [_] if !["", "needsgrading"].contains(&&*key(old)) && points(old).is_none() => {
                    book.open.push(format!("{shown} has the mark {old}, which stays"))
                }
                [(scored, _)] => {
                    let (own, of) = scored.points();
                    let scale = most.filter(|most| *most != of);
                    let new = written(scale.map_or(own, |most| own * most / of));
                    if points(old) != points(&new) {
                        sheet.set(*row, column, &new);
                        let scaled = scale.map(|most| {
                            format!(" of {} ({} of {} points)", written(most), written(own), written(of))
                        });
                        let was = Some(old).filter(|old| !old.is_empty()).map(|old| format!(", was {old}"));
                        let line = cells.line;
                        book.changed.push(format!(
                            "line {line}, {shown}: {new}{}",
                            String::from_iter(scaled.into_iter().chain(was))
                        ));
                    }
                }
                several => {
                    let names: Vec<&str> = several.iter().map(|(scored, _)| scored.name.as_str()).collect();
                    book.open.push(format!("{shown} fits the submissions {}", list(&names, "and")));
                }
            }
        }
        Gradebook { csv: sheet.render(), ..book }
    }
}

#[cfg(test)]
mod tests;
