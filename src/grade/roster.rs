//! A gradebook's CSV file as the list of a class's students, and the same table with their points.
//!
//! Points are entered only where it is certain whose they are. The roster affects no run and no other output.

use std::path::Path;

use unicode_normalization::UnicodeNormalization as _;

use super::outputs::csv_line;
use super::score::{ClassScore, show};
use config::{decode_text, list};

mod sheet;

// Headings, as `key` gives them.
const NAME: &[&str] = &["student", "name", "fullname", "studentname"];
const FIRST_NAME: &[&str] = &["firstname", "givenname"];
const LAST_NAME: &[&str] = &["lastname", "surname", "familyname"];
const ACCOUNT: &[&str] =
    &["id", "sid", "studentid", "idnumber", "sisuserid", "sisloginid", "username", "email", "emailaddress"];
/// Of Moodle's grading worksheet, with cells such as `Participant 301`.
const PARTICIPANT: &[&str] = &["identifier"];
/// Of Gradescope.
const SUBMISSION: &[&str] = &["submissionid"];

#[derive(Debug)]
pub struct Roster {
    header: Vec<String>,
    /// Each is as long as the header.
    rows: Vec<Vec<String>>,
    students: Vec<Student>,
}

/// Texts are empty where the roster has nothing.
#[derive(Debug)]
struct Student {
    row: usize,
    shown: String,
    /// The [`key`] of the name, beginning with each of its words, as the family name may come first or last.
    names: Vec<String>,
    /// Logins, addresses and numbers, as [`account`] gives them.
    accounts: Vec<String>,
    /// The number that Canvas or Moodle puts into the names of files.
    number: String,
    /// Gradescope's number of the submission, which a team shares.
    submission: String,
}

/// A roster with points.
#[derive(Debug)]
pub struct Gradebook {
    pub csv: String,
    /// The students for whom there is no submission.
    pub absent: Vec<String>,
    /// Why points were not entered, a sentence each.
    pub open: Vec<String>,
}

/// What remains of a name when case, spaces and punctuation are ignored. macOS spells accents in the names of files as separate marks.
fn key(text: &str) -> String {
    let counts = |c: &char| !(c.is_whitespace() || c.is_ascii_punctuation() || *c == '’');
    text.nfkd().filter(counts).flat_map(char::to_lowercase).collect()
}

/// Spreadsheets drop the zeros at the start of a number, and may add `.0`.
fn account(text: &str) -> String {
    let whole = text.trim_end_matches('0').strip_suffix(['.', ',']).unwrap_or(text);
    if is_number(whole) { whole.trim_start_matches('0').to_owned() } else { text.to_lowercase() }
}

fn is_number(text: &str) -> bool {
    !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit())
}

fn columns(header: &[String], headings: &[&str]) -> Vec<usize> {
    (0..header.len()).filter(|at| headings.contains(&key(&header[*at]).as_str())).collect()
}

impl Student {
    /// `None`: the row is about something else, as are those below the header of Canvas.
    fn of(row: usize, cells: &[String], header: &[String]) -> Option<Self> {
        let all = |headings| {
            columns(header, headings).into_iter().map(|at| cells[at].as_str()).filter(|cell| !cell.is_empty())
        };
        let cell = |headings| all(headings).next().unwrap_or_default();
        let name = match (cell(FIRST_NAME), cell(LAST_NAME)) {
            ("", "") => cell(NAME).to_owned(),
            (first, "") => format!("{first} {}", cell(NAME)),
            (first, last) => format!("{first} {last}"),
        };
        let shown =
            [name.trim(), cell(ACCOUNT), cell(PARTICIPANT)].into_iter().find(|text| !text.is_empty())?;
        let words: Vec<String> = name.split(|c: char| c.is_whitespace() || c == ',').map(key).collect();
        let is_canvas = !columns(header, &["section", "sisuserid", "sisloginid"]).is_empty();
        let number = cell(if is_canvas { &["id"] } else { PARTICIPANT });
        (key(shown) != "pointspossible").then(|| Student {
            row,
            shown: shown.to_owned(),
            names: (0..words.len()).map(|at| words[at..].concat() + &words[..at].concat()).collect(),
            accounts: all(ACCOUNT).flat_map(|it| it.split('@').take(1).chain([it])).map(account).collect(),
            number: account(number.trim_start_matches(|c: char| !c.is_ascii_digit())),
            submission: account(cell(SUBMISSION)),
        })
    }

    fn is_called(&self, name: &str) -> bool {
        let name = key(name);
        !name.is_empty() && self.names.contains(&name)
    }
}

impl Roster {
    /// # Errors
    /// The file cannot be read or is no roster; the sentence has its path.
    pub fn read(path: &Path) -> Result<Self, String> {
        let read = || {
            if !path.metadata().map_err(|error| error.to_string())?.is_file() {
                return Err("expected a CSV file".to_owned());
            }
            let bytes = std::fs::read(path).map_err(|error| error.to_string())?;
            Self::parse(&decode_text(bytes).map_err(|why| format!("{why}; save it as \"CSV UTF-8\""))?)
        };
        read().map_err(|why| format!("{}: {why}", path.display()))
    }

    fn parse(text: &str) -> Result<Self, String> {
        let known = [NAME, FIRST_NAME, LAST_NAME, ACCOUNT, PARTICIPANT].concat();
        // The header is the first row with the most known headings, under whichever separator gives the most.
        let (mut most, mut table) = (0, Vec::new());
        let mut problem = "it has no column with students; expected a heading such as Student, Name, Last name, Username, Email or ID".to_owned();
        for separator in [',', ';', '\t'] {
            let rows = sheet::rows(text, separator).unwrap_or_else(|line| {
                problem = format!("line {line} has a quote that is never closed");
                Vec::new()
            });
            for (at, (_, row)) in rows.iter().enumerate() {
                let count = columns(row, &known).len();
                if count > most {
                    (most, table) = (count, rows[at..].to_vec());
                }
            }
        }
        let mut table = table.into_iter();
        let (_, mut header) = table.next().ok_or(problem)?;
        while header.pop_if(|heading| heading.is_empty()).is_some() {}
        let mut rows = Vec::new();
        for (line, mut row) in table {
            if row.iter().skip(header.len()).any(|cell| !cell.is_empty()) {
                return Err(format!(
                    "line {line} has {} cells; expected {}, one for each heading",
                    row.len(),
                    header.len()
                ));
            }
            row.resize(header.len(), String::new());
            rows.extend((row != header).then_some(row));
        }
        let students: Vec<Student> =
            rows.iter().enumerate().filter_map(|(at, row)| Student::of(at, row, &header)).collect();
        if students.is_empty() {
            return Err("it has no students; expected a row for each below the headings".to_owned());
        }
        Ok(Roster { header, rows, students })
    }

    /// For each author of the submission with this name, the students who may be meant.
    fn authors(&self, name: &str) -> Vec<Vec<&Student>> {
        let those = |fits: &dyn Fn(&Student) -> bool| {
            self.students.iter().filter(|one| fits(one)).collect::<Vec<_>>()
        };
        let rest = name.strip_prefix("submission_").unwrap_or_default();
        let (number, team) = rest.split_once(' ').unwrap_or((rest, ""));
        if is_number(number) {
            return match those(&|one| one.submission == number) {
                all if all.is_empty() => {
                    team.split(" + ").map(|name| those(&|one| one.is_called(name))).collect()
                }
                all => all.into_iter().map(|one| vec![one]).collect(),
            };
        }
        let whole = those(&|one| one.accounts.contains(&account(name)) || one.is_called(name));
        match name.rsplit_once('_').filter(|(_, number)| whole.is_empty() && is_number(number)) {
            // Somebody with the same name and another number is somebody else.
            Some((name, number)) => {
                vec![those(&|one| one.number == number || one.number.is_empty() && one.is_called(name))]
            }
            None => vec![whole],
        }
    }

    /// The column for the assignment with this title. Canvas adds a number to it, as in `Lab 2 (4711)`.
    fn column(&self, title: &str) -> Option<usize> {
        if !columns(&self.header, PARTICIPANT).is_empty() {
            return columns(&self.header, &["grade"]).pop();
        }
        self.header.iter().position(|heading| {
            let numbered =
                heading.rsplit_once(" (").filter(|(_, rest)| is_number(rest.trim_end_matches(')')));
            heading.eq_ignore_ascii_case(title)
                || numbered.is_some_and(|(bare, _)| bare.eq_ignore_ascii_case(title))
        })
    }

    /// Enters the points of the assignment with this `title`. Other cells stay as they are.
    pub fn fill(&self, title: &str, class: &ClassScore) -> Gradebook {
        let (mut absent, mut open) = (Vec::new(), Vec::new());
        // For each row, the submissions that may be its student's, and whether that is certain.
        let mut claims = vec![Vec::new(); self.rows.len()];
        for scored in &class.submissions {
            for meant in self.authors(&scored.name) {
                meant.iter().for_each(|one| claims[one.row].push((scored, meant.len() == 1)));
                match meant.len() {
                    0 => open.push(format!("{} is by somebody who is not in the roster", scored.name)),
                    1 => {}
                    count => open.push(format!("{} fits {count} students of the roster", scored.name)),
                }
            }
        }
        let (mut header, mut rows) = (self.header.clone(), self.rows.clone());
        let column = self.column(title).unwrap_or_else(|| {
            header.push(title.to_owned());
            rows.iter_mut().for_each(|row| row.push(String::new()));
            self.header.len()
        });
        for Student { row, shown, .. } in &self.students {
            match &claims[*row][..] {
                [] => absent.push(shown.clone()),
                [(_, false)] => {}
                [(scored, _)] if scored.needs_review() => {
                    open.push(format!("the submission of {shown} needs a review"))
                }
                [(scored, _)] => rows[*row][column] = show(scored.points().0),
                several => {
                    let names: Vec<&str> = several.iter().map(|(scored, _)| scored.name.as_str()).collect();
                    open.push(format!("{shown} fits the submissions {}", list(&names, "and")));
                }
            }
        }
        // Without the byte order mark, Excel garbles names.
        let csv = [header].iter().chain(&rows).fold("\u{feff}".to_owned(), |csv, row| csv + &csv_line(row));
        Gradebook { csv, absent, open }
    }
}

#[cfg(test)]
mod tests;
