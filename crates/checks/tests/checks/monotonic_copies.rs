//! `monotonic-copies` against an oracle that compares all pairs of reads.

use crate::build::history;
use checks::Verdict;

/// The node and the times of each write. The third overlaps the second, and another node takes the fourth.
const WRITES: [(&str, [u64; 2]); 4] = [("A", [10, 20]), ("A", [30, 50]), ("A", [40, 60]), ("C", [70, 80])];
/// The reads at B. The first two overlap.
const READS: [[u64; 2]; 3] = [[100, 120], [110, 130], [500, 510]];

#[test]
fn a_copy_goes_back_only_if_one_process_shows_two_writes_of_one_node_against_their_order() {
    for case in 0..128 {
        let (shown, restarts) = ([case % 4, case / 4 % 4, case / 16 % 4], case >= 64);
        let mut build = history("memory");
        for (place, (node, times)) in WRITES.into_iter().enumerate() {
            build = build.write(place as u64, node, ("x", place as i64 + 1), "", times);
        }
        for (place, times) in READS.into_iter().enumerate() {
            build = build.read(10 + place as u64, "B", ("x", Some(shown[place] as i64 + 1)), "", times);
        }
        if restarts {
            build = build.restart("B", 200, 300);
        }
        let goes_back = |earlier: usize, later: usize| {
            let [(first_at, first), (second_at, second)] = [earlier, later].map(|read| WRITES[shown[read]]);
            !restarts && READS[earlier][1] < READS[later][0] && first_at == second_at && second[1] < first[0]
        };
        let is_wrong = (0..9).any(|pair| goes_back(pair / 3, pair % 3));
        let build = build.agree(&[("x", 4, "")]);
        let expected = Vec::from_iter(is_wrong.then_some("version-backwards"));
        assert_eq!(build.kinds("monotonic-copies"), expected, "{shown:?}, {restarts}");
        match shown {
            [0, 1, 2] => assert_eq!(build.judge("monotonic-copies").verdict, Verdict::Valid),
            [2, 2, 2] => assert_eq!(build.judge("monotonic-copies").verdict, Verdict::Unknown),
            _ => {}
        }
    }
}
