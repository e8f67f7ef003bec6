use super::*;
use crate::grade::score::{CheckScore, ItemScore, SubmissionScore};

/// The first submission has 1 point, the second 2, and so on. One that is called `open` needs a review.
fn filled(roster: &str, submissions: &[&str]) -> Gradebook {
    let scored = |(name, points): (&&str, u8)| {
        let checks =
            vec![CheckScore { points: (*name != "open").then_some(points.into()), ..CheckScore::default() }];
        SubmissionScore {
            name: (*name).to_owned(),
            refused: None,
            items: vec![ItemScore { checks, ..ItemScore::default() }],
        }
    };
    let class = ClassScore { submissions: submissions.iter().zip(1..).map(scored).collect() };
    Roster::parse(roster).unwrap().fill("Lab 2", &class)
}

fn last_column(book: &Gradebook) -> Vec<&str> {
    book.csv.lines().filter_map(|line| line.rsplit(',').next()).collect()
}

#[test]
fn the_exports_of_platforms_get_their_points() {
    let canvas = "Student,ID,Section,Lab 2 (77)\n    Points Possible,,,100\n\"Lee, Ann\",1001,A,\n\"Lee, Ann\",1002.0,A,\n\"Roe, Bo\",1003,A,EX";
    let book = filled(canvas, &["leeann_1002", "leeann_1001", "roebo_999"]);
    assert_eq!(last_column(&book), ["Lab 2 (77)", "100", "2", "1", "EX"]);
    assert_eq!(book.absent, ["Roe, Bo"]);
    assert_eq!(book.open, ["roebo_999 is by somebody who is not in the roster"]);
    let worksheet = "Identifier,Full name,Grade\nParticipant 301,Ann Lee,";
    assert_eq!(last_column(&filled(worksheet, &["Ann Lee_301"])), ["Grade", "1"]);
    let moodle = "Grades\n\nFirst name;Surname;ID number;Email address;\nAnn;O'Lee;;\nBo;Roe;42\nCy;Fox;;CF@example.org";
    assert_eq!(last_column(&filled(moodle, &["Ann O_Lee_301", "0042", "cf"])), ["Lab 2", "1", "2", "3"]);
    let gradescope = "Name\tSubmission ID\nAnn\t5\nBo\t5\nCy Fox\t\nDi\t";
    let book = filled(gradescope, &["submission_5", "submission_6 (Cy Fox + Di)"]);
    assert_eq!(last_column(&book), ["Lab 2", "1", "1", "2", "2"]);
}

#[test]
fn points_that_are_not_certain_are_not_entered() {
    let book = filled(
        "Name,Username\nAnn Lee,a1\nAnn Lee,a2\nBo Roe,bo\n=Cy,open",
        &["lee-ann", "bo", "Bo Roe", "open"],
    );
    assert_eq!(last_column(&book), ["Lab 2", "", "", "", ""]);
    assert_eq!((book.open.len(), book.absent.len()), (3, 0), "{book:?}");
    assert!(book.csv.contains("\n'=Cy,"));
}

#[test]
fn what_is_no_roster_is_refused_with_the_reason() {
    for (text, why) in [
        ("a,b\n1,2", "no column with students"),
        ("Name,ID\n", "no students"),
        ("Name,ID\n\"Ann,1\nBo,2", "line 2 has a quote"),
        ("Name,ID\n\nLee, Ann,1", "line 3 has 3 cells"),
    ] {
        assert!(Roster::parse(text).unwrap_err().contains(why), "{text}");
    }
}

#[test]
fn a_name_matches_however_its_accents_are_composed() {
    let roster = Roster::parse("Name\nJos\u{e9} Ruiz\nJose Ruiz\n").unwrap();
    let rows: Vec<usize> = roster.authors("Jose\u{301} Ruiz")[0].iter().map(|one| one.row).collect();
    assert_eq!(rows, [0]);
}
