//! The students of a roster, and whose a submission is.

use unicode_normalization::UnicodeNormalization as _;
use unicode_normalization::char::is_combining_mark;

use super::sheet::{Row, columns, is_number, key};

// Headings, as `key` gives them.
const NAME: &[&str] = &["student", "name", "fullname", "studentname"];
const FIRST_NAME: &[&str] = &["firstname", "givenname"];
const LAST_NAME: &[&str] = &["lastname", "surname", "familyname"];
const ACCOUNT: &[&str] =
    &["id", "sid", "studentid", "idnumber", "sisuserid", "sisloginid", "username", "email", "emailaddress"];
/// Of Moodle's grading worksheet, with cells such as `Participant 301`.
pub(super) const PARTICIPANT: &[&str] = &["identifier"];
pub(super) const HEADINGS: [&[&str]; 5] = [NAME, FIRST_NAME, LAST_NAME, ACCOUNT, PARTICIPANT];

/// Texts are empty where the roster has nothing.
#[derive(Debug)]
pub(super) struct Student {
    pub row: usize,
    pub shown: String,
    /// The [`key`] of the name, beginning with each of its words, as the family name may come first or last.
    names: Vec<String>,
    /// Logins, addresses and numbers, as [`account`] gives them.
    accounts: Vec<String>,
    /// The number that Canvas or Moodle puts into the names of files.
    number: String,
    /// The [`key`] of the team in Moodle.
    group: String,
    /// Gradescope's number of the submission, which a team shares.
    submission: String,
}

/// Spreadsheets drop the zeros at the start of a number, and may add `.0`.
fn account(text: &str) -> String {
    let whole = text.trim_end_matches('0').strip_suffix(['.', ',']).unwrap_or(text);
    if is_number(whole) { whole.trim_start_matches('0').to_owned() } else { text.to_lowercase() }
}

impl Student {
    /// `None`: the row names nobody.
    pub fn of(row: usize, cells: &Row, header: &Row) -> Option<Self> {
        let all =
            |headings| columns(header, headings).map(|at| cells.text(at)).filter(|cell| !cell.is_empty());
        let cell = |headings| all(headings).next().unwrap_or_default();
        let name = match (cell(FIRST_NAME), cell(LAST_NAME), cell(NAME)) {
            // Moodle's name for each student under anonymous marking.
            ("", "", "") => cell(PARTICIPANT).trim_end_matches(|c: char| c.is_ascii_digit()).to_owned(),
            ("", "", name) => name.to_owned(),
            (first, "", last) | (first, last, _) => format!("{first} {last}"),
        };
        let is_anonymous = cell(PARTICIPANT).starts_with(&name);
        let shown = [if is_anonymous { "" } else { name.trim() }, cell(ACCOUNT), cell(PARTICIPANT)];
        let words: Vec<String> =
            name.split([' ', '\u{a0}', ',']).map(key).filter(|word| !word.is_empty()).collect();
        let is_canvas = columns(header, &["section", "sisuserid", "sisloginid"]).next().is_some();
        let number = cell(if is_canvas { &["id"] } else { PARTICIPANT });
        Some(Student {
            row,
            shown: shown.into_iter().find(|text| !text.is_empty())?.to_owned(),
            names: (0..words.len()).map(|at| words[at..].concat() + &words[..at].concat()).collect(),
            accounts: all(ACCOUNT).flat_map(|it| it.split('@').take(1).chain([it])).map(account).collect(),
            number: account(number.trim_start_matches(|c: char| !c.is_ascii_digit())),
            group: if cell(PARTICIPANT).is_empty() { String::new() } else { key(cell(&["group"])) },
            submission: account(cell(&["submissionid"])),
        })
    }

    /// Whether `name`, beside this student's id, is no other person's. Platforms may drop its accents, and put the team before it.
    fn agrees(&self, name: &str) -> bool {
        let bare = |text: &str| String::from_iter(text.nfkd().filter(|c| !is_combining_mark(*c)));
        let name = bare(&key(name));
        let own = name.strip_prefix(&bare(&self.group)).unwrap_or(&name);
        self.names.is_empty() || self.names.iter().any(|it| [&*name, own].contains(&&*bare(it)))
    }
}

/// For each author of the submission with this name, the students who may be meant.
///
/// # Errors
/// The student whose id it has, beside another name.
pub(super) fn authors<'s>(students: &'s [Student], name: &str) -> Result<Vec<Vec<&'s Student>>, &'s Student> {
    let those = |fits: &dyn Fn(&Student) -> bool| Vec::from_iter(students.iter().filter(|one| fits(one)));
    let called = |name: &str| {
        let name = key(name);
        those(&|one| one.names.contains(&name))
    };
    let each = |team: Vec<&'s Student>| team.into_iter().map(|one| vec![one]).collect();
    let rest = name.strip_prefix("submission_").unwrap_or_default();
    let (number, team) = rest.split_once(' ').unwrap_or((rest, ""));
    if is_number(number) {
        let all = those(&|one| one.submission == number);
        return match all
            .iter()
            .find(|one| !team.is_empty() && !team.split(" + ").any(|name| one.agrees(name)))
        {
            Some(other) => Err(other),
            None if all.is_empty() => Ok(team.split(" + ").map(called).collect()),
            None => Ok(each(all)),
        };
    }
    let (whole, login) = (key(name), account(name));
    let whole = those(&|one| one.accounts.contains(&login) || one.names.contains(&whole));
    let Some((name, number)) =
        name.rsplit_once('_').filter(|(_, number)| whole.is_empty() && is_number(number))
    else {
        return Ok(vec![whole]);
    };
    // The number beside the name of a team is the team's, and may be a student's too.
    let group = key(name);
    let team = those(&|one| !group.is_empty() && one.group == group);
    let numbered = those(&|one| one.number == number);
    match numbered.iter().find(|one| !one.agrees(name)) {
        None if !numbered.is_empty() => Ok(vec![numbered]),
        _ if !team.is_empty() => Ok(each(team)),
        Some(other) => Err(other),
        // Somebody with the same name and another number is somebody else.
        None => Ok(vec![called(name).into_iter().filter(|one| one.number.is_empty()).collect()]),
    }
}
