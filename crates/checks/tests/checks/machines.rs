//! Verdicts and causes after power losses, damaged files and failing disks.

use std::path::Path;

use checks::{CheckMode, CheckResult, Run, Verdict, judge};
use histories::history::Durability;
use histories::history::reader;
use reports::results::{Failure, Untested};
use reports::{Results, RunFacts};

use crate::build::{Build, history};
use crate::events;

impl Build {
    pub fn harm(mut self, f: &str, node: &str, times: [u64; 2]) -> Self {
        self.events.extend(events::fault(f, times, &format!(r#"["{node}"]"#), &format!("{f} {node}"), ""));
        self
    }

    pub fn exit(self, node: &str, ms: u64, is_expected: bool) -> Self {
        let how = if is_expected { r#""signal":9,"expected":true"# } else { r#""code":1,"log":["bad wal"]"# };
        self.event(ms, "exit", Some(node), &format!(r#"{{"pid":1,{how}}}"#))
    }

    pub fn start(self, node: &str, ms: u64) -> Self {
        self.event(ms, "start", Some(node), r#"{"pid":1}"#)
    }

    pub fn ready(self, node: &str, ms: u64) -> Self {
        self.event(ms, "ready", Some(node), "{}")
    }

    /// A loses its power from 500 to 600 ms, and with it the bytes of `values` in a file last synced at `synced_ms`.
    fn power_loss(self, loser: &str, values: &str, synced_ms: u64) -> Self {
        let file =
            format!(r#"{{"path":"data/wal","bytes":40,"synced_ns":{synced_ms}000000,"values":[{values}]}}"#);
        let seen = format!(
            r#"{{"of_fault":500,"node":"{loser}","what":"power-loss","writes":2,"syncs":1,"files":[{file}],"names":[]}}"#
        );
        let down = self.harm("power-loss", "A", [500, 600]).exit("A", 501, true);
        down.event(502, "machine", None, &seen).start("A", 600).ready("A", 610)
    }

    pub fn judged(&self, check: &str) -> CheckResult {
        let mut record = reader::read_from(self.text().as_bytes(), Path::new("h")).unwrap();
        judge([(check, CheckMode::Required)], &Run::prepared(&mut record)).remove(0).2
    }
}

fn written() -> Build {
    history("disk").write(1, "A", ("k7", 412), "1A", [310, 320])
}

fn cause(build: Build) -> String {
    let result = build.agree(&[]).judged("durability");
    assert_eq!(result.verdict, Verdict::Invalid);
    let lost = result.violations.iter().find(|violation| violation.kind == "lost-acknowledged");
    lost.unwrap().cause.to_string()
}

#[test]
fn the_cause_of_an_unsynced_write_names_the_file_and_its_last_sync() {
    assert_eq!(
        cause(written().power_loss("A", r#""412""#, 190)),
        "A acknowledged k7=412 at 0.320 s; its bytes were in `data/wal`, last synced at 0.190 s, when the power failed at 0.500 s."
    );
}

#[test]
fn a_proof_of_two_reads_has_that_cause_too() {
    let build = written().read(2, "A", ("k7", Some(412)), "1A", [400, 410]).power_loss("A", r#""412""#, 190);
    let result = build.read(2, "A", ("k7", None), "", [700, 710]).judged("monotonic-reads");
    assert!(result.violations[0].cause.contains("its bytes were in `data/wal`"), "{result:?}");
}

#[test]
fn a_lost_name_is_no_cause_since_the_write_need_not_have_depended_on_it() {
    let seen = r#"{"of_fault":500,"node":"A","what":"power-loss","writes":2,"syncs":2,"files":[],"names":["creation of node.pid"]}"#;
    let down = written().harm("power-loss", "A", [500, 600]).exit("A", 501, true);
    let cause = cause(down.event(502, "machine", None, seen).start("A", 600));
    assert!(!cause.contains("node.pid") && !cause.contains("synced"), "{cause}");
}

#[test]
fn a_power_loss_is_not_blamed_for_a_write_that_it_did_not_take() {
    let survived = written().read(2, "B", ("k7", Some(412)), "1A", [700, 710]);
    for (why, build) in [
        ("other bytes were lost", written().power_loss("A", r#""4120""#, 190)),
        ("only another node lost its copy", written().power_loss("B", r#""412""#, 190)),
        ("the file was synced after the write", written().power_loss("A", r#""412""#, 400)),
        ("it was still read afterwards", survived.power_loss("A", r#""412""#, 190)),
    ] {
        assert!(!cause(build).contains("power failed"), "{why}");
    }
}

/// What becomes of one process of A.
#[derive(Clone, Copy, Debug, PartialEq)]
enum Life {
    Killed,
    LosesPower,
    ServesAndCrashes,
    /// It opens its port, reads its files and ends.
    OpensAndFails,
    Fails,
    /// The last two are for the last process, which is started by the heal.
    Runs,
    Hangs,
}

fn with_lives(durability: &str, lives: &[Life]) -> Build {
    let mut build = history(durability);
    for (number, life) in (0..).zip(lives) {
        let ms = if number + 1 == lives.len() as u64 { 1001 } else { 200 * number };
        if number > 0 {
            build = build.start("A", ms);
        }
        if !matches!(life, Life::Fails | Life::Hangs) {
            build = build.ready("A", ms + 10);
        }
        build = match life {
            Life::Killed => build.harm("kill", "A", [ms + 50, ms + 99]).exit("A", ms + 51, true),
            Life::LosesPower => build.harm("power-loss", "A", [ms + 50, ms + 99]).exit("A", ms + 51, true),
            Life::ServesAndCrashes => {
                build.read(number, "A", ("k", None), "", [ms + 20, ms + 30]).exit("A", ms + 50, false)
            }
            Life::OpensAndFails | Life::Fails => build.exit("A", ms + 50, false),
            Life::Runs | Life::Hangs => build,
        };
    }
    build
}

#[test]
fn recovery_agrees_with_its_definition_on_all_short_series_of_processes() {
    use Life::*;
    let earlier = [Killed, LosesPower, ServesAndCrashes, OpensAndFails, Fails];
    let mut verdicts = Vec::new();
    for number in 0..earlier.len().pow(3) {
        for last in [Runs, Hangs, ServesAndCrashes, OpensAndFails, Fails] {
            let lives = [earlier[number % 5], earlier[number / 5 % 5], earlier[number / 25], last];
            let has_run = |life: &&Life| !matches!(life, OpensAndFails | Fails | Hangs);
            let expected = match (lives.iter().rfind(has_run), last) {
                _ if !lives.contains(&LosesPower) => Verdict::Unknown,
                (Some(LosesPower), Hangs) => Verdict::Unknown,
                (Some(LosesPower), _) => Verdict::Invalid,
                _ => Verdict::Valid,
            };
            assert_eq!(with_lives("disk", &lives).judged("recovery").verdict, expected, "{lives:?}");
            assert_ne!(
                with_lives("memory", &lives).judged("recovery").verdict,
                Verdict::Invalid,
                "{lives:?}"
            );
            verdicts.push(expected);
        }
    }
    assert!(
        [Verdict::Valid, Verdict::Invalid, Verdict::Unknown].iter().all(|verdict| verdicts.contains(verdict))
    );
}

#[test]
fn a_node_that_does_not_start_is_shown_with_its_log_unless_its_file_was_damaged() {
    let build = with_lives("disk", &[Life::LosesPower, Life::Fails]);
    let story = &build.judged("recovery").violations[0].story;
    assert!(story.ends_with("it ended by itself (code 1). Its log ends with: `bad wal`."), "{story}");
    let damaged = build.harm("corrupt-file", "A", [60, 70]).judged("recovery");
    assert_eq!((damaged.verdict, damaged.excused), (Verdict::Unknown, 1));
}

#[test]
fn a_node_may_refuse_a_damaged_file_but_not_serve_what_nobody_wrote() {
    let held = [("k7", 412, "1A")];
    let stopped = |f| written().harm(f, "C", [500, 600]).exit("C", 501, true).start("C", 600);
    let refusing = |f| {
        let settling = stopped(f).exit("C", 650, false).event(1001, "phase", None, "\"settle\"");
        let shown = settling.snapshot("A", &held, [1400, 1410]).snapshot("B", &held, [1400, 1410]);
        shown.event(1501, "phase", None, "\"done\"").judged("convergence").verdict
    };
    assert_eq!([refusing("corrupt-file"), refusing("kill")], [Verdict::Valid, Verdict::Invalid]);
    let serving = stopped("corrupt-file").ready("C", 610).ends(&held, &held, &[("k7", 413, "1A")]);
    assert!(serving.kinds("convergence").contains(&"phantom-value"));
    assert_eq!(serving.kinds("durability"), ["phantom-value"]);
}

#[test]
fn a_node_that_a_failing_disk_ends_is_promised_no_more_than_a_killed_one() {
    let crashed = history("memory").exit("A", 550, false).start("A", 600);
    assert_eq!(crashed.parse().durability(), Durability::Disk);
    assert_eq!(crashed.harm("disk", "A", [500, 600]).parse().durability(), Durability::Memory);
}

#[test]
fn a_node_whose_damaged_log_is_shorter_is_not_blamed_but_one_that_invents_a_value_is() {
    let stopped = |f| written().harm(f, "A", [500, 600]).exit("A", 501, true).start("A", 600);
    let forgets = |build: Build| build.read(2, "A", ("k7", None), "", [700, 710]);
    let damaged = stopped("corrupt-file").ready("A", 610).write(4, "A", ("k9", 5), "", [100, 110]);
    let refusing = stopped("corrupt-file").exit("A", 650, false).read(2, "B", ("k7", None), "", [700, 710]);
    let lost_at = |ms: u64| {
        let acknowledged = forgets(damaged.clone()).write(3, "A", ("k8", 1), "", [ms, ms + 10]);
        acknowledged.read(3, "A", ("k8", None), "", [ms + 20, ms + 30])
    };
    for (why, build, verdict) in [
        ("its log is shorter", forgets(damaged.clone()), Verdict::Unknown),
        ("it was only killed", forgets(stopped("kill").ready("A", 610)), Verdict::Invalid),
        ("the damaged node never ran again", refusing, Verdict::Invalid),
        (
            "nobody wrote that",
            forgets(damaged.clone()).read(3, "A", ("k8", Some(9)), "", [800, 810]),
            Verdict::Invalid,
        ),
        ("it lost a write before the damage", lost_at(400), Verdict::Invalid),
        ("it lost a write after the damage", lost_at(800), Verdict::Invalid),
    ] {
        assert_eq!(build.judged("linearizability").verdict, verdict, "{why}");
    }
}

impl Build {
    fn suspended(self, [from, until]: [u64; 2]) -> Self {
        self.event(until, "suspended", None, &format!(r#"{{"ms":{0},"watched_ms":{0}}}"#, until - from))
    }

    /// The results of a run without checks.
    fn results(&self, failures: Vec<Failure>) -> Results {
        let mut record = reader::read_from(self.text().as_bytes(), Path::new("h")).unwrap();
        let facts = RunFacts { failures, ..RunFacts::default() };
        Results::build(&Run::prepared(&mut record), Vec::new(), facts)
    }

    /// A loses its power, and nothing with it, after so many `writes`, of which all or none were before the load.
    fn empty_power_loss(mut self, writes: u64, is_idle: bool) -> Self {
        let evidence = format!(r#","evidence":{{"idle":{is_idle}}}"#);
        self.events.extend(events::fault("power-loss", [500, 600], r#"["A"]"#, "power loss of A", &evidence));
        let seen = format!(
            r#"{{"of_fault":500,"node":"A","what":"power-loss","writes":{writes},"syncs":0,"files":[],"names":[]}}"#
        );
        self.event(502, "machine", None, &seen)
    }
}

#[test]
fn a_fault_that_tested_nothing_leaves_the_run_unknown() {
    use Untested::*;
    let paused = || written().harm("pause", "B", [300, 400]);
    let in_memory = history("memory").write(1, "A", ("k7", 412), "1A", [310, 320]);
    for (why, build, untested, code) in [
        ("it met a write", paused(), None, 0),
        ("the harness stood still in it", paused().suspended([330, 390]), Some(Suspended), 3),
        ("it was overdue", paused().suspended([100, 299]), Some(Suspended), 3),
        ("the harness stood still after it", paused().suspended([500, 900]), None, 0),
        ("no operation ran", written().harm("pause", "B", [500, 600]), Some(NoLoad), 3),
        ("it was lifted at once", written().harm("pause", "B", [315, 316]), Some(NoLoad), 3),
        ("another pause met a write", paused().harm("pause", "B", [500, 600]), Some(NoLoad), 0),
        ("a kill tests earlier writes", written().harm("kill", "A", [500, 600]), None, 0),
        ("there were none", written().harm("kill", "A", [100, 200]), Some(NoLoad), 3),
        ("all was synced", written().empty_power_loss(3, false), None, 0),
        ("no write was ever seen", history("disk").empty_power_loss(0, true), Some(Unwritten), 3),
        ("the acknowledged write was not seen", written().empty_power_loss(3, true), Some(Unwritten), 3),
        ("it tests the start", history("disk").empty_power_loss(3, true), None, 0),
        ("no disk is promised", in_memory.empty_power_loss(0, true), None, 0),
    ] {
        let results = build.results(Vec::new());
        assert_eq!((results.faults.last().unwrap().untested, results.exit_code), (untested, code), "{why}");
    }
}

#[test]
fn a_suspension_excuses_what_depends_on_time_and_nothing_else() {
    let held = [("k7", 412, "1A")];
    let lagging = written().read(2, "C", ("k7", None), "", [700, 710]).ends(&held, &held, &[]);
    let suspended = lagging.clone().suspended([1100, 1300]);
    assert_eq!(lagging.judged("convergence").verdict, Verdict::Invalid);
    assert_eq!(suspended.judged("convergence").verdict, Verdict::Unknown);
    assert_eq!(suspended.judged("linearizability").verdict, Verdict::Invalid);
    let timed_out = || vec![Failure { what: "node B never became ready".into(), ..Failure::default() }];
    let results = suspended.results(timed_out());
    assert_eq!(
        (results.exit_code, results.suspended_ms, lagging.results(timed_out()).exit_code),
        (3, 200, 4)
    );
}

impl Build {
    /// `node` is wiped for 100 ms from `at`.
    pub fn wipe(self, node: &str, at: u64) -> Self {
        self.wipe_with(node, at, "{}")
    }

    pub fn wipe_with(self, node: &str, at: u64, evidence: &str) -> Self {
        let line = |edge: &str| {
            format!(
                r#"{{"fault":{at},"edge":"{edge}","target":["{node}"],"took_effect":true,"evidence":{evidence}}}"#
            )
        };
        let down = self.event(at, "wipe", None, &line("begin")).exit(node, at + 1, true);
        down.event(at + 99, "wipe", None, &line("end")).start(node, at + 100).ready(node, at + 110)
    }
}

#[test]
fn a_wipe_excuses_what_only_wiped_nodes_held_and_no_more() {
    let lost = |build: Build| build.agree(&[]).judged("durability");
    let alone = lost(written().wipe("A", 500));
    assert_eq!((alone.verdict, alone.excused), (Verdict::Unknown, 1));
    let shown = written().read(2, "B", ("k7", Some(412)), "1A", [400, 410]);
    assert_eq!(lost(shown.wipe("A", 500)).verdict, Verdict::Invalid, "B held it");
    assert_eq!(
        lost(written().restart("A", 400, 450).wipe("B", 500)).verdict,
        Verdict::Invalid,
        "A kept its disk"
    );
}

#[test]
fn only_a_wiped_node_may_refuse_to_run() {
    let ends = |node| written().wipe("A", 500).exit(node, 5_000, false).judged("crashes").verdict;
    assert_eq!(ends("A"), Verdict::Valid);
    assert_ne!(ends("B"), Verdict::Valid);
    let served = written().wipe("A", 500).write(2, "A", ("k8", 1), "1A", [700, 710]);
    assert_ne!(
        served.exit("A", 5_000, false).judged("crashes").verdict,
        Verdict::Valid,
        "it had not refused"
    );
    let without_files = written().wipe_with("A", 500, r#"{"idle":true}"#).exit("A", 5_000, false);
    assert_ne!(without_files.judged("crashes").verdict, Verdict::Valid, "it has lost nothing");
}

impl Build {
    /// A `join` or `leave` of `node` at `at`. `end`: the members of its last line besides those that name it.
    pub fn change(self, f: &str, node: &str, at: u64, end: &str) -> Self {
        let line =
            |edge: &str, more: &str| format!(r#"{{"fault":{at},"edge":"{edge}","target":["{node}"]{more}}}"#);
        self.event(at, f, None, &line("begin", "")).event(at + 20, f, None, &line("end", end))
    }
}

pub const AGREED: &str = r#","took_effect":true"#;
const FAILED: &str = r#","took_effect":false"#;
pub const STOPPED: &str = r#","took_effect":true,"evidence":{"exits":{"A":{"signal":15}}}"#;

#[test]
fn only_a_leave_to_which_a_system_with_disks_has_agreed_must_keep_what_its_node_held() {
    let lost = |durability, end| {
        let left =
            history(durability).write(1, "A", ("k7", 412), "1A", [310, 320]).change("leave", "A", 500, end);
        ["durability", "lww"].map(|check| left.clone().agree(&[]).judged(check).verdict == Verdict::Invalid)
    };
    assert_eq!(lost("disk", AGREED), [true; 2]);
    assert_eq!([lost("disk", FAILED), lost("disk", STOPPED), lost("memory", AGREED)], [[false; 2]; 3]);
}

#[test]
fn only_the_final_members_have_to_agree_and_to_keep_running() {
    let held = [("k7", 412, "1A")];
    let empty_at_c = |build: Build| build.ends(&held, &held, &[]).judged("convergence").verdict;
    let left = |end| written().change("leave", "C", 500, end);
    assert_eq!([empty_at_c(left(AGREED)), empty_at_c(left(FAILED))], [Verdict::Valid; 2]);
    assert_eq!(empty_at_c(left(AGREED).change("join", "C", 700, AGREED)), Verdict::Invalid);
    assert_eq!(empty_at_c(left(AGREED).change("join", "C", 700, FAILED)), Verdict::Valid);
    let ends = |build: Build, node| build.exit(node, 9_000, false).judged("crashes").verdict;
    assert_eq!([ends(left(AGREED), "C"), ends(left(AGREED), "B")], [Verdict::Valid, Verdict::Invalid]);
    assert_eq!(ends(left(AGREED).change("join", "C", 700, AGREED), "C"), Verdict::Invalid);
    let mut joined =
        history("disk").write(1, "A", ("k7", 412), "1A", [310, 320]).change("join", "C", 400, AGREED);
    joined.events.retain(|(_, line)| !(line.contains("start") && line.contains("\"C\"")));
    let replaced = joined.start("C", 410).change("leave", "A", 500, STOPPED);
    assert_eq!(empty_at_c(replaced), Verdict::Invalid, "B has what A took, and C has to fetch it");
    assert_eq!(left(AGREED).agree(&held).judged("elections").verdict, Verdict::Unknown);
}

#[test]
fn a_wiped_node_that_refuses_all_clients_is_no_replica() {
    let held = [("k7", 412, "1A")];
    let empty_at_b = |build: Build| build.ends(&held, &[], &held).judged("convergence").verdict;
    let asked = |answer| written().wipe("B", 500).write_as(answer, 2, "B", ("k7", 412), "1A", [700, 710]);
    assert_eq!(empty_at_b(asked("fail")), Verdict::Valid);
    assert_eq!(empty_at_b(asked("ok")), Verdict::Invalid, "it serves clients");
    assert_eq!(empty_at_b(written().wipe("B", 500)), Verdict::Invalid, "no client has asked it");
}

/// Only a refusal that no working follower gives shows that the wiped B stays away.
#[test]
fn a_wiped_node_that_refuses_as_a_follower_may_be_a_replica() {
    let held = [("k7", 412, "1A")];
    let (role, referral) = (r#"{"role":"follower"}"#, r#"{"role":"follower","leader":"A"}"#);
    let read = |build: Build, node: &str, ms: u64, answer: &str, claim: &str| {
        let head = format!(r#""process":{ms},"f":"read","key":"k9","node":"{node}""#);
        let asked = build.raw(ms, &format!(r#"{head},"type":"invoke""#));
        asked.raw(ms + 1, &format!(r#"{head},"type":"{answer}","claim":{claim}"#))
    };
    for bits in 0..32 {
        let [refers, is_routed, is_paused, c_serves, agrees] = [1, 2, 4, 8, 16].map(|bit| bits & bit != 0);
        let mut build =
            read(written().wipe("B", 500), "B", 700, "fail", if refers { referral } else { role });
        for ms in [710, 720] {
            build = read(build, "C", ms, if c_serves { "ok" } else { "fail" }, role);
        }
        if is_paused {
            build.events.extend(events::fault("pause", [690, 705], r#"["B"]"#, "pause B", ""));
        }
        let build =
            build.promising(serde_json::json!({"to_leader": Vec::from_iter(is_routed.then_some("read"))}));
        let build =
            build.ends(&held, if agrees { &held } else { &[] }, &held).event(90_000, "ending", None, "{}");
        let stays_away = !(refers || is_routed || is_paused);
        let expected = if agrees || stays_away { Verdict::Valid } else { Verdict::Unknown };
        assert_eq!(build.judged("convergence").verdict, expected, "{bits:05b}");
    }
}

#[test]
fn a_stale_read_after_a_wipe_is_excused_only_if_no_copy_need_be_left() {
    let stale = |copies: u64, wiped: &[(&str, u64)]| {
        let written =
            crate::build::quorum::quorum("disk", copies, 1).write(1, "A", ("k7", 412), "", [310, 320]);
        let wiped =
            wiped.iter().fold(written.restart("C", 330, 350), |build, (node, at)| build.wipe(node, *at));
        wiped.read(2, "B", ("k7", None), "", [900, 910]).judged("linearizability").verdict
    };
    assert_eq!(stale(1, &[("A", 400)]), Verdict::Unknown);
    assert_eq!(stale(2, &[("A", 400)]), Verdict::Invalid, "a second node had it on its disk");
    assert_eq!(stale(2, &[("A", 400), ("A", 600)]), Verdict::Invalid, "one node is wiped twice");
    assert_eq!(stale(2, &[("A", 400), ("B", 600)]), Verdict::Unknown);
    assert_eq!(stale(2, &[("A", 400), ("B", 1000)]), Verdict::Invalid, "the second wipe came too late");
}

#[test]
fn a_value_with_one_changed_byte_is_traced_to_the_damaged_file_of_its_node() {
    let told = |damaged: &str, shown: i64| {
        let held = [("k", 1_000_000_000_000_000_007, "1A")];
        let written = history("disk").write(0, "A", ("k", held[0].1), "1A", [100, 110]);
        let build = written.harm("corrupt-file", damaged, [500, 600]).exit(damaged, 501, true);
        let build = build.start(damaged, 600).ready(damaged, 610).ends(&held, &held, &[("k", shown, "1A")]);
        let found = build.judged("convergence").violations;
        found.into_iter().find(|violation| violation.kind == "phantom-value").unwrap().cause.to_string()
    };
    let cause =
        "A file of C was damaged at 0.500 s, and C then served k=1000000000000000007 with one byte changed.";
    assert_eq!(told("C", 1_000_000_004_000_000_007), cause);
    assert_eq!([told("B", 1_000_000_004_000_000_007), told("C", 1_000_000_044_000_000_007)], ["", ""]);
}
