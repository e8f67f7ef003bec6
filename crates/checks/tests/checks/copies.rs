//! The record of copies, and the verdicts that rest on it.

use checks::{CheckMode, Copies, Run, Verdict, judge};
use histories::history::{History, SentWrites};
use histories::seed::Rng;

use crate::build::quorum::quorum;
use crate::build::{Build, history};
use crate::machines::{AGREED, STOPPED};
use crate::sets::{add, done, round, settling};

const NODES: [&str; 3] = ["A", "B", "C"];

const STORED: &str = r#"{"time":315000000,"from":"A","to":"db","write":"412","message":"put k 412"}"#;
const FETCHED: &str = r#"{"time":336000000,"from":"db","to":"A","write":"412","message":"412"}"#;

impl Build {
    fn damage(self, node: &str, at: u64) -> Self {
        let down = self.harm("corrupt-file", node, [at, at + 50]).exit(node, at + 1, true);
        down.start(node, at + 50).ready(node, at + 60)
    }

    fn rejoin(self, node: &str, at: u64, leave: &str) -> Self {
        let joining = self.change("leave", node, at, leave).change("join", node, at + 30, AGREED);
        joining.exit(node, at + 31, true).start(node, at + 40).ready(node, at + 45)
    }

    /// With these lines of `sent.jsonl`, and all messages as sender, receiver and time.
    fn with_links(&self, sent: &str, messages: &[(&str, &str, u64)]) -> History {
        let rows: String =
            messages.iter().map(|(from, to, ms)| format!("{from},{to},tcp,1,{ms},{ms}\n")).collect();
        let sent = SentWrites::read(sent.as_bytes()).unwrap().with_times(rows.as_bytes()).unwrap();
        History { sent: Some(sent), ..self.parse() }
    }
}

fn verdict(history: &History, check: &str) -> Verdict {
    judge([(check, CheckMode::Required)], &Run::new(history)).remove(0).2.verdict
}

/// The oracle puts the write on each set of nodes that the contract and the answers allow, and plays the faults.
#[test]
fn a_write_may_be_gone_just_if_the_faults_can_take_all_of_its_copies() {
    let mut counts = [0; 2];
    for seed in 0..1500 {
        let mut rng = Rng::new(seed, "copies");
        let (has_disks, needed) = (rng.below(2) == 0, rng.between(1, 3));
        let mut build = quorum(if has_disks { "disk" } else { "memory" }, needed, 1);
        let (written, read) = (rng.below(3), rng.between(3, 7));
        let (mut damaged, mut taken, mut restarted) = (0_u8, Vec::new(), 0_u8);
        for turn in 0..7 {
            let (place, at) = (rng.below(3) as usize, 1000 * turn + 500);
            let (node, bit) = (NODES[place], 1 << place);
            let forgets = !has_disks || damaged & bit != 0;
            let loses;
            (build, loses) = match rng.below(7) {
                0 => (build.restart(node, at, at + 50), forgets),
                1 => (build.rejoin(node, at, AGREED), forgets),
                2 => (build.rejoin(node, at, STOPPED), true),
                3 => (build.wipe(node, at), true),
                4 => {
                    damaged |= bit;
                    (build.damage(node, at), true)
                }
                _ => continue,
            };
            if (written..read).contains(&turn) {
                taken.extend(loses.then_some(bit));
                restarted |= bit;
            }
        }
        // A asks others for the write. B shows it, from its own copy or not, and is read again in the end.
        let (at, is_local) = (1000 * written + 100, rng.below(2) == 0);
        let mut messages = vec![("B", "C", if is_local { 1 } else { at + 25 }); 5];
        messages.push(("A", "B", at + 5));
        let history = build
            .write(1, "A", ("k", 7), "", [at, at + 10])
            .read(2, "B", ("k", Some(7)), "", [at + 20, at + 30])
            .read(2, "B", ("k", None), "", [1000 * read, 1000 * read + 10])
            .with_links("", &messages);
        let known = if is_local { 0b010 & !restarted } else { 0 };
        let mut placements =
            (0..8_u8).filter(|nodes| u64::from(nodes.count_ones()) >= needed && nodes & known == known);
        let expected = placements.any(|nodes| taken.iter().fold(nodes, |left, bit| left & !bit) == 0);
        assert_eq!(Copies::of(&history).may_lack(&history.ops[0], &history.ops[2]), expected, "seed {seed}");
        counts[usize::from(expected)] += 1;
    }
    assert!(counts.iter().all(|count| *count > 300), "{counts:?}");
}

#[test]
fn a_fault_excuses_only_its_own_node_and_only_what_came_before_it() {
    let written = || history("disk").write(1, "A", ("k", 7), "1A", [310, 320]);
    for (why, build, is_lost) in [
        ("it left by agreement", written().rejoin("A", 500, AGREED), true),
        ("it was just stopped", written().rejoin("A", 500, STOPPED), false),
        ("it was wiped earlier", written().wipe("A", 100).restart("A", 500, 550), true),
        ("another was damaged", written().damage("B", 400).restart("A", 500, 550), true),
        ("it read its damaged file again", written().damage("A", 100).restart("A", 500, 550), false),
    ] {
        for check in ["lww", "durability"] {
            assert_eq!(
                build.clone().agree(&[]).judged(check).verdict == Verdict::Invalid,
                is_lost,
                "{check}: {why}"
            );
        }
    }
    let held = [("k", 7, "1A")];
    written().rejoin("A", 500, AGREED).read(2, "A", ("k", None), "", [600, 610]).agree(&held).innocent();
}

#[test]
fn an_excused_loss_hides_neither_one_at_another_node_nor_a_later_one() {
    let judged = |build, shown: [&[u64]; 3]| done(round(build, shown.map(Some), 1400)).judged("set").verdict;
    let mut damaged = settling("disk").damage("A", 500);
    damaged.contract = quorum("disk", 3, 1).contract;
    assert_eq!(judged(damaged.clone(), [&[7], &[7, 8], &[7, 8]]), Verdict::Unknown);
    assert_eq!(judged(damaged, [&[7]; 3]), Verdict::Invalid);
    let wiped = add(settling("disk").wipe("A", 500), 9, "ok", 800);
    assert_eq!(
        [judged(wiped.clone(), [&[9]; 3]), judged(wiped, [&[]; 3])],
        [Verdict::Unknown, Verdict::Invalid]
    );
}

/// A loses a write that it has shown.
fn tier(durability: &str) -> Build {
    let started = history(durability).start("db", 0).start("idle", 0);
    let written = started.write(1, "A", ("k", 412), "", [310, 320]);
    written.read(1, "A", ("k", Some(412)), "", [330, 340]).read(1, "A", ("k", None), "", [800, 810])
}

fn each_request() -> Vec<(&'static str, &'static str, u64)> {
    [315, 335, 805].map(|ms| [("A", "db", ms), ("db", "A", ms + 1)]).concat()
}

#[test]
fn a_node_that_only_tells_another_of_its_requests_holds_the_data_itself() {
    let audited = tier("disk").wipe("A", 500).with_links(STORED, &each_request());
    assert!(Copies::of(&audited).holds_data("A"));
    assert_eq!(verdict(&audited, "linearizability"), Verdict::Unknown);
}

#[test]
fn no_loss_passes_by_a_fault_at_a_node_without_clients() {
    let written = |durability| {
        let kept = history(durability).start("db", 0).write(2, "B", ("j", 5), "1B", [700, 710]);
        kept.write(1, "A", ("k", 7), "1A", [310, 320])
    };
    for (why, build, expected) in [
        ("it has no disk", written("memory").restart("db", 500, 550), Verdict::Unknown),
        ("it had files", written("disk").wipe("db", 500), Verdict::Unknown),
        ("it had none", written("disk").wipe_with("db", 500, r#"{"idle":true}"#), Verdict::Invalid),
        ("the write came later", written("disk").wipe("db", 100), Verdict::Invalid),
    ] {
        let history = build.agree(&[("j", 5, "1B")]).with_links("", &[("A", "db", 50), ("db", "A", 51)]);
        assert_eq!(verdict(&history, "lww"), expected, "{why}");
    }
}

#[test]
fn the_data_of_a_front_is_at_its_backend() {
    let sent = &format!("{STORED}\n{FETCHED}");
    for (why, build, is_lost) in [
        ("the backend was wiped", tier("disk").wipe("db", 500), false),
        ("it was damaged", tier("disk").damage("db", 500), false),
        ("it has no disk", tier("memory").restart("db", 500, 600), false),
        ("it has a disk", tier("disk").restart("db", 500, 600), true),
        ("it was wiped earlier", tier("disk").wipe("db", 100), true),
        ("the front was wiped", tier("disk").wipe("A", 500), true),
        ("the front was killed", tier("memory").restart("A", 500, 600), true),
        ("nobody talks to the wiped node", tier("disk").wipe("idle", 500), true),
    ] {
        let history = build.with_links(sent, &each_request());
        assert_eq!(
            ["A", "db", "idle"].map(|node| Copies::of(&history).holds_data(node)),
            [false, true, false]
        );
        for check in ["read-your-writes", "linearizability"] {
            let is_lost = is_lost || (check, why) == ("linearizability", "it has no disk");
            assert_eq!(verdict(&history, check) == Verdict::Invalid, is_lost, "{check}: {why}");
        }
    }
}
