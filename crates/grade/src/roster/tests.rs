use super::*;
use crate::score::{CheckScore, ItemScore, SubmissionScore};

/// The first submission has 1 point of 10, the second 2, and so on. One that is called `open` needs a review.
fn filled(roster: &str, submissions: &[&str]) -> Gradebook {
    let scored = |(name, points): (&&str, u8)| {
        let checks = vec![CheckScore {
            points: (*name != "open").then_some(points.into()),
            of: 10.0,
            ..CheckScore::default()
        }];
        SubmissionScore {
            name: (*name).to_owned(),
            items: vec![ItemScore { checks, ..ItemScore::default() }],
            ..SubmissionScore::default()
        }
    };
    let class = ClassScore { submissions: submissions.iter().zip(1..).map(scored).collect() };
    Roster::parse(roster, "Lab 2").unwrap().fill(&class)
}

fn last_column(book: &Gradebook) -> Vec<&str> {
    book.csv.lines().filter_map(|line| line.rsplit(',').next()).collect()
}

#[test]
fn the_exports_of_platforms_get_their_points() {
    let canvas = "Student,ID,Section,Lab 2 (77)\n    Points Possible,,,100\n\"Lee, Ann\",1001,A,\n\"Lee, Ann\",1002.0,A,\n\"Roe, Bo\",1003,A,EX";
    let book = filled(canvas, &["leeann_1002", "leeann_1001", "roebo_999"]);
    assert_eq!(last_column(&book), ["Lab 2 (77)", "100", "20", "10", "EX"]);
    assert_eq!(book.absent, ["Roe, Bo"]);
    assert_eq!(book.open, ["roebo_999 is by somebody who is not in the roster"]);
    let worksheet = "Identifier,Full name,Grade\nParticipant 301,Ann Lee,";
    assert_eq!(last_column(&filled(worksheet, &["Ann Lee_301"])), ["Grade", "1"]);
    let moodle = "Grades\n\nFirst name;Surname;ID number;Email address;\nAnn;O'Lee;;\nBo;Roe;42\nCy;Fox;;CF@example.org";
    let book = filled(moodle, &["Ann O_Lee_301", "0042", "cf"]);
    assert!(
        book.csv.ends_with("address;Lab 2\r\nAnn;O'Lee;;;1\r\nBo;Roe;42;;2\r\nCy;Fox;;CF@example.org;3\r\n"),
        "{book:?}"
    );
    let gradescope = "Name,Submission ID,Max Points\nAnn,5,10\nBo,5,10\nCy Fox,,5\nDi,,5";
    let book = filled(gradescope, &["submission_5", "submission_6 (Cy Fox + Di)"]);
    assert_eq!(last_column(&book), ["Lab 2", "1", "1", "1", "1"]);
    let blackboard = "Username,LAB ２ [TOTAL PTS: 25 Score] |4711\nalee,Needs Grading";
    assert_eq!(
        filled(blackboard, &["alee"]).changed,
        ["line 2, alee: 2.5 of 25 (1 of 10 points), was Needs Grading"]
    );
}

#[test]
fn name_and_id_must_agree() {
    let worksheet = "Identifier,Full name,Group,Grade\nParticipant 1,Ann Lee,Red,\nParticipant 2,Bob Roe,Blue,\nParticipant 3,Çy Poe,Red,";
    assert_eq!(last_column(&filled(worksheet, &["Red_2"])), ["Grade", "1", "", "1"]);
    assert_eq!(last_column(&filled(worksheet, &["Blue-Bob Roe_2", "Cy Poe_3"])), ["Grade", "", "1", "2"]);
    let book = filled(worksheet, &["Green_2"]);
    assert_eq!(
        (book.open, book.changed),
        (vec!["Green_2 has the id of Bob Roe, but another name".to_owned()], vec![])
    );
    let anonymous = "Identifier,Grade\nParticipant 1,\nParticipant 2,";
    assert_eq!(last_column(&filled(anonymous, &["Participant_1", "Red_2"])), ["Grade", "1", ""]);
    assert_eq!(last_column(&filled("Name,Submission ID\nAnn,5", &["submission_5 (Bo)"])), ["Lab 2", ""]);
}

#[test]
fn only_cells_with_points_change() {
    let sheet = "\u{feff}sep=;\r\n\r\nName;Minus;\"Lab 2\";Note\r\nAnn;-1,5;8,5; =A1 \r\nBo;;EX;\"a\"\"b\nc\"\r\nCy;0;3,00;\r\n";
    let sheet = sheet
        .replace("Note", "Max Points;Note")
        .replace("8,5;", "8,5;25;")
        .replace("EX;", "EX;10;")
        .replace("3,00;", "3,00;10;");
    let book = filled(&decode_text(sheet.clone().into()).unwrap(), &["Ann", "Bo", "Cy"]);
    assert_eq!(book.csv, sheet.replace("8,5", "2,5"));
    assert_eq!(book.changed, ["line 4, Ann: 2,5 of 25 (1 of 10 points), was 8,5"]);
    assert_eq!(book.open, ["Bo has the mark EX, which stays"]);
}

#[test]
fn points_that_are_not_certain_are_not_entered() {
    let book = filled(
        "Name,Username\nAnn Lee,a1\nAnn Lee,a2\nBo Roe,bo\n=Cy,open",
        &["lee-ann", "bo", "Bo Roe", "open"],
    );
    assert_eq!(last_column(&book), ["Lab 2", "", "", "", ""]);
    assert_eq!((book.open.len(), book.absent.len()), (3, 0), "{book:?}");
}

#[test]
fn what_is_no_roster_is_refused_with_the_reason() {
    for (text, why) in [
        ("a,b\n1,2", "no column with students"),
        ("Name,ID\n", "no students"),
        ("Name,ID\n\"Ann,1\nBo,2", "line 2 has a quote"),
        ("Name,ID\n\nLee, Ann,1", "line 3 has 3 cells"),
        ("Identifier,Grade,Scale\nParticipant 1,,Pass", "line 2 has the maximum `Pass`"),
        ("Name,Lab 2 (1),Lab 2 (2)\nAnn", "both fit"),
    ] {
        assert!(Roster::parse(text, "Lab 2").unwrap_err().contains(why), "{text}");
    }
}

#[test]
fn a_name_matches_however_its_accents_are_composed() {
    assert_eq!(
        last_column(&filled("Name\nJos\u{e9} Ruiz\nJose Ruiz\n", &["Jose\u{301} Ruiz"])),
        ["Lab 2", "1", ""]
    );
}
