//! Inferred conflict resolution rules: each must explain all of a node's choices.

use checks::{Violation, find};
use histories::history::sent::SentWrite;
use histories::history::{History, SentWrites};
use histories::seed::Rng;

use crate::build::history;
use crate::causes::sent::{answered, cause, sent};

const NODES: [&str; 3] = ["A", "B", "C"];

/// A write that a node handles: when it comes and when it is answered, ms.
#[derive(Clone)]
struct Taken {
    write: usize,
    span: [u64; 2],
}

/// A write to a key: by which node, its value and its timestamp.
#[derive(Clone, Debug)]
struct Written {
    key: String,
    node: usize,
    value: i64,
    ts: u64,
}

impl Written {
    fn version(&self) -> String {
        format!("{}{}", self.ts, NODES[self.node])
    }
}

/// Whether a received write replaces the stored one.
type Replaces = fn(new: &Written, old: &Written) -> bool;

fn is_greater(new: &Written, old: &Written) -> bool {
    (new.ts, new.node) > (old.ts, old.node)
}

/// Three nodes that write to each key at the same time and send each other what they took.
#[derive(Default)]
struct Cluster {
    writes: Vec<Written>,
    /// For each node and key: what it handled, in this order.
    taken: Vec<[Vec<Taken>; 3]>,
}

impl Cluster {
    const KEYS: usize = 24;

    fn new(rng: &mut Rng) -> Self {
        let mut cluster = Cluster::default();
        for key in 0..Self::KEYS {
            let (start, first, ts) = (20 + 40 * key as u64, cluster.writes.len(), rng.between(3, 120));
            for node in 0..3 {
                let ts = if rng.below(2) == 0 { ts } else { rng.between(3, 120) };
                let value = 1000 + cluster.writes.len() as i64;
                cluster.writes.push(Written { key: format!("k{key}"), node, value, ts });
            }
            cluster.taken.push([0, 1, 2].map(|node| {
                let mut others: Vec<usize> =
                    (first..first + 3).filter(|write| *write != first + node).collect();
                if rng.below(2) == 0 {
                    others.reverse();
                }
                // Some come while the node still handles the one before.
                let apart = if rng.below(4) == 0 { 1 } else { 6 };
                let own = Taken { write: first + node, span: [start, start + 4] };
                let others = (0..).zip(others).map(|(place, write)| {
                    let came = start + 10 + apart * place;
                    Taken { write, span: [came, came + 3] }
                });
                std::iter::once(own).chain(others).collect()
            }));
        }
        cluster
    }

    /// What each node holds in the end of each key.
    fn held(&self, replaces: Replaces) -> Vec<[usize; 3]> {
        let of_node = |taken: &Vec<Taken>| {
            let writes = taken.iter().map(|taken| taken.write);
            writes
                .reduce(|old, new| if replaces(&self.writes[new], &self.writes[old]) { new } else { old })
                .unwrap()
        };
        self.taken.iter().map(|nodes| [0, 1, 2].map(|node| of_node(&nodes[node]))).collect()
    }

    /// The causes of what the checks find if this is what the nodes hold in the end.
    fn causes(&self, held: &[[usize; 3]], has_links: bool) -> Vec<String> {
        let mut build = history("disk").tie("higher");
        let mut messages = Vec::new();
        for (place, written) in self.writes.iter().enumerate() {
            let own = &self.taken[place / 3][written.node][0];
            build = build.write(
                written.node as u64,
                NODES[written.node],
                (&written.key, written.value),
                &written.version(),
                own.span,
            );
        }
        for (to, taken) in self.taken.iter().flat_map(|nodes| nodes.iter().enumerate()) {
            messages.extend(taken[1..].iter().map(|taken| {
                let written = &self.writes[taken.write];
                let sent = sent(NODES[written.node], NODES[to], &written.value.to_string(), taken.span[0]);
                answered(sent, taken.span[1], "200 {}")
            }));
        }
        let versions: Vec<String> = self.writes.iter().map(Written::version).collect();
        let ends = [0, 1, 2].map(|node| {
            let held = held.iter().map(|nodes| nodes[node]);
            held.map(|id| (&*self.writes[id].key, self.writes[id].value, &*versions[id])).collect::<Vec<_>>()
        });
        let sent = has_links.then(|| SentWrites::new(messages, true));
        let history = History { sent, ..build.ends(&ends[0], &ends[1], &ends[2]).parse() };
        let found =
            ["convergence", "lww"].map(|check| find(check).unwrap().check(&history).violations).concat();
        let of_choices = |violation: &&Violation| {
            ["diverged", "lost-update", "wrong-tie-winner"].contains(&violation.kind)
        };
        found.iter().filter(of_choices).map(|violation| violation.cause.to_string()).collect()
    }
}

/// Phrases that state a rule. Single events are reported in the past tense.
const ALWAYS: [&str; 12] = [
    "does not",
    "let older writes replace",
    "compares",
    "keeps",
    "takes",
    "shows",
    "stores",
    "ignore",
    "always",
    "each time",
    "wins",
    "rule",
];

/// Nodes that nearly always keep the greatest version: no cause may state another rule.
#[test]
fn a_rule_that_a_node_followed_nearly_always_is_not_denied() {
    let mut told = 0;
    for seed in 0..60 {
        let mut rng = Rng::new(seed, "exceptions");
        let cluster = Cluster::new(&mut rng);
        let mut held = cluster.held(is_greater);
        for _ in 0..rng.between(1, 3) {
            let (key, node) = (rng.below(Cluster::KEYS as u64) as usize, rng.below(3) as usize);
            held[key][node] = 3 * key + rng.below(3) as usize;
        }
        for has_links in [true, false] {
            for cause in cluster.causes(&held, has_links) {
                let rule = ALWAYS.iter().find(|word| cause.contains(**word));
                assert_eq!(rule, None, "seed {seed}, links: {has_links}: {cause}");
                told += u32::from(!cause.is_empty());
            }
        }
    }
    assert!(told > 60, "only {told} causes were told");
}

/// Nodes that always follow a wrong rule: it is named, and no other one.
#[test]
fn a_rule_that_explains_every_choice_is_named() {
    let first_of_ties: Replaces = |new, old| new.ts > old.ts;
    let last_to_come: Replaces = |_, _| true;
    let as_text: Replaces = |new, old| (new.ts.to_string(), new.node) > (old.ts.to_string(), old.node);
    let rules = [
        ("does not decide a tie by origin", first_of_ties),
        ("let older writes replace newer ones", last_to_come),
        ("compares timestamps as text", as_text),
    ];
    for (place, (text, replaces)) in rules.into_iter().enumerate() {
        let mut named = 0;
        for seed in 0..20 {
            let cluster = Cluster::new(&mut Rng::new(seed, "rules"));
            let causes = cluster.causes(&cluster.held(replaces), true);
            named += u32::from(causes.iter().any(|cause| cause.contains(text)));
            let others = rules.iter().enumerate().filter(|(other, _)| *other != place);
            for (other, _) in others.map(|(_, rule)| rule) {
                // What came last may be the loser of a tie.
                let implied = (place, *other) == (1, rules[0].0);
                let wrong = causes.iter().find(|cause| cause.contains(other) && !implied);
                assert_eq!(wrong, None, "seed {seed}: nodes that {text}");
            }
        }
        assert!(named >= 18, "\"{text}\" was named in {named} of 20 runs");
    }
}

/// C gets from A and B, in each of `keys`: the first write and its version, the second one, and how long after the first it comes, ms.
/// It handles each for 3 ms.
fn told(keys: &[([&str; 2], u64, usize)]) -> String {
    let mut build = history("disk").tie("higher");
    let names: Vec<String> = (0..keys.len()).map(|place| format!("k{place}")).collect();
    let (mut messages, mut ends) = (Vec::<SentWrite>::new(), [Vec::new(), Vec::new()]);
    for (place, (name, (versions, apart, kept))) in names.iter().zip(keys).enumerate() {
        let start = 20 + 40 * place as u64;
        let number = |version: &str| version[..version.len() - 1].parse::<u64>().unwrap();
        for (which, version) in versions.iter().enumerate() {
            let (node, value) = (&version[version.len() - 1..], 100 + 2 * place as i64 + which as i64);
            build = build.write(u64::from(node == "B"), node, (name, value), version, [start, start + 4]);
            let came = start + 10 + apart * which as u64;
            let other = if node == "A" { "B" } else { "A" };
            messages.push(answered(sent(node, "C", &value.to_string(), came), came + 3, "200 {}"));
            messages.push(answered(sent(node, other, &value.to_string(), came), came + 3, "200 {}"));
        }
        let greatest = usize::from((number(versions[1]), versions[1]) > (number(versions[0]), versions[0]));
        for (end, which) in ends.iter_mut().zip([greatest, *kept]) {
            end.push((name.as_str(), 100 + 2 * place as i64 + which as i64, versions[which]));
        }
    }
    cause(build.ends(&ends[0], &ends[0], &ends[1]).parse(), messages, ("convergence", "diverged"))
}

#[test]
fn writes_that_a_node_handled_at_the_same_time() {
    // The greatest version came first, last, and first again; 9 is greater than 10 as text.
    let right = [(["5B", "5A"], 10, 0), (["6A", "6B"], 10, 1), (["8A", "7B"], 10, 0), (["9A", "10B"], 10, 1)];
    let wrong = |apart| [(["20B", "20A"], apart, 1), (["31A", "30B"], apart, 1)];
    let rights: Vec<_> = right.iter().cycle().take(20).copied().collect();
    let two_steps = "C was handling 140 (0.830–0.833 s) and 141 (0.831–0.834 s) at the same time. Where it handled the greatest \
                     version by itself it kept that, for each of 20 keys: it compares and stores in two steps, and another write can \
                     come in between.";
    assert_eq!(told(&[&rights[..], &wrong(1)].concat()), two_steps);
    let apart = told(&[&rights[..], &wrong(10)].concat());
    assert!(!apart.contains("two steps"), "both were handled one after the other: {apart}");
    let one = told(&[&rights[..], &wrong(1)[..1], &wrong(10)[1..]].concat());
    assert!(!one.contains("two steps"), "the other was handled after it: {one}");
    let few = told(&[&right[..], &wrong(1)].concat());
    assert!(!few.contains("two steps"), "it may be a coincidence: {few}");
}

#[test]
fn timestamps_that_are_compared_as_text() {
    let keys =
        [(["9A", "35B"], 10, 0), (["141B", "98A"], 10, 1), (["20A", "31B"], 10, 1), (["44A", "41B"], 10, 0)];
    assert_eq!(told(&keys), "C compares timestamps as text: it keeps 9 against 35 and 98 against 141.");
    let other = told(&[&keys[..], &[(["99A", "100B"], 10, 1)]].concat());
    assert!(!other.contains("as text"), "it kept 100 against 99: {other}");
    assert!(!told(&keys[1..]).contains("as text"), "once may be a coincidence");
}

#[test]
fn a_write_that_was_sent_with_two_timestamps() {
    let told = |to_b: &str, kind: (&str, &str)| {
        let build = history("disk").write(0, "A", ("k", 7), "362A", [100, 110]).write(
            0,
            "A",
            ("k", 8),
            "423A",
            [200, 210],
        );
        let (new, anew) = ([("k", 8, "423A")], [("k", 7, "816A")]);
        let send = |to, ms, ts: &str| SentWrite {
            message: format!("POST /replicate {{\"key\": \"k\", \"value\": 7, \"ts\": {ts}}}"),
            ..sent("A", to, "7", ms)
        };
        let messages = vec![send("C", 120, "362"), send("B", 700, to_b)];
        cause(build.tie("higher").ends(&new, &anew, &new).parse(), messages, kind)
    };
    let anew = "A sent 7 to C with ts 362 at 0.120 s, but sent it to B with ts 816 at 0.700 s.";
    let kinds = [("convergence", "diverged"), ("lww", "relabelled")];
    assert_eq!(kinds.map(|kind| told("816", kind)), [anew, anew]);
    for kind in kinds {
        assert!(!told("362", kind).contains("ts 816"), "B changed it: {}", told("362", kind));
    }
}
