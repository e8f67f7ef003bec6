//! Adapts a workload to a leader-based store: write routing and available reads.

use std::sync::LazyLock;

use regex::Regex;

use super::TryOutcome;
use super::place::{self, quoted};
use checks::Need;
use clients::client::protocol::BUILT_IN;
use clients::client::{Answer, Exchange, Protocol};
use clients::load::Route;
use histories::history::Level;
use histories::history::Outcome;
use loads::register::{READ, WRITE};
use workload::Workload;

/// Where writes have to go, if only one node takes them.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Writer {
    /// To a fixed node, judging by the responses.
    Fixed(String),
    /// To the leader: the others respond "not leader" or name it.
    Elected { node: String, refusal: Refusal },
}

/// The nodes at which writes may be tried: the declared leader, or all.
pub(super) fn places(workload: &Workload) -> Vec<usize> {
    let cluster = &workload.cluster;
    let may_lead =
        |place: &usize| cluster.leader.as_ref().is_none_or(|leader| *leader == cluster.nodes[*place]);
    (0..cluster.nodes.len()).filter(may_lead).collect()
}

/// What a rejection reveals about the node and the writer.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Refusal {
    /// Whether the node has no write path, like replicas of a fixed primary.
    lacks_path: bool,
    /// Whether the node names the leader or responds "not leader".
    pub is_for_leader: bool,
    /// The location of the leader's name, if the protocol defines none: `/leader`.
    hint: Option<String>,
    /// A rule condition that matches such rejections, if a run would not treat them as definite failures.
    pub(super) rule: Option<String>,
}

impl Refusal {
    /// `leads`: whether a text names the node that takes writes.
    pub(super) fn of(answer: &Answer, exchange: &Exchange, leads: impl Fn(&str) -> bool) -> Self {
        let said = exchange.answered.as_deref().unwrap_or_default();
        let is_moved = exchange.location.as_deref().is_some_and(&leads);
        let is_hinted = is_moved || answer.hints.iter().any(|hint| leads(hint));
        let is_name = |text: &str| !text.contains(' ') && leads(text);
        let member = || {
            let json = serde_json::from_str(said).ok()?;
            place::member(&json, &|_, member| member.as_str().is_some_and(is_name))
        };
        let hint = (!is_hinted).then(|| member().or_else(|| named_in_text(said, &leads))).flatten();
        let follows = FOLLOWS.as_ref().and_then(|follows| follows.find(said));
        let is_open = answer.outcome == Outcome::Info;
        let rule = match (follows, &hint, exchange.status) {
            (.., Some(status)) if is_moved => is_open.then(|| format!("status = {status}")),
            _ if !is_open && answer.raw.is_none() => None,
            (Some(follows), ..) => Some(format!("body = {}", quoted(&regex::escape(follows.as_str())))),
            (None, Some(hint), Some(status @ 300..)) => {
                Some(format!("status = {status}\nat = {}", quoted(hint)))
            }
            _ => None,
        };
        Self {
            lacks_path: lacks_path(exchange),
            is_for_leader: is_hinted || hint.is_some() || follows.is_some(),
            hint,
            rule,
        }
    }
}

impl Writer {
    /// `refusals`: from all nodes but `node`, at least one. `has_roles`: whether responses identify the leader.
    pub(super) fn new(node: &str, refusals: &[Refusal], has_roles: impl FnOnce() -> bool) -> Self {
        let lack_path = refusals.iter().all(|refusal| refusal.lacks_path);
        let is_elected = refusals.iter().any(|refusal| refusal.is_for_leader) || !lack_path && has_roles();
        let node = node.to_owned();
        if !is_elected {
            return Self::Fixed(node);
        }
        let hint = refusals.iter().find_map(|refusal| refusal.hint.clone());
        let rule = refusals.iter().find_map(|refusal| refusal.rule.clone());
        Self::Elected { node, refusal: Refusal { hint, rule, ..Refusal::default() } }
    }
}

impl TryOutcome {
    /// Routes writes to the only node that accepts them.
    pub(super) fn send_writes_to(&mut self, workload: &Workload, protocol: &Protocol, writer: Writer) {
        if workload.cluster.leader.is_some() {
            return;
        }
        let (node, refusal) = match writer {
            Writer::Fixed(node) => {
                self.notes.push(format!("Only {node} takes writes."));
                self.sets.push(format!("cluster.leader={node}"));
                self.only_report(workload, Need::Roles, "Nobody is elected in its place");
                return;
            }
            Writer::Elected { node, refusal } => (node, refusal),
        };
        let what = format!("Only {node} takes writes");
        self.send_to_leader(workload, protocol, (&what, refusal), |f| protocol.mutates(f));
    }

    /// Routes reads to the leader `node`, as the others reject them.
    pub(super) fn send_reads_to_leader(
        &mut self,
        workload: &Workload,
        protocol: &Protocol,
        (node, refusal): (&str, Refusal),
    ) {
        let what = format!("Only {node} answers reads");
        self.send_to_leader(workload, protocol, (&what, refusal), |f| Level::from_name(f).is_some());
        self.make_optional(workload, &[Need::EveryNode], "The others do not show what they hold");
    }

    /// `refusal`: how followers reject the selected operations.
    fn send_to_leader(
        &mut self,
        workload: &Workload,
        protocol: &Protocol,
        (what, refusal): (&str, Refusal),
        is_meant: impl Fn(&str) -> bool,
    ) {
        let meant: Vec<&String> = workload.load.mix.iter().map(|(f, _)| f).filter(|f| is_meant(f)).collect();
        let astray = meant.iter().filter(|f| workload.load.route(f) != Route::Leader);
        let sets: Vec<String> = astray.map(|f| format!("load.route.{f}=leader")).collect();
        if !sets.is_empty() {
            self.notes.push(format!("{what}, as the leader, so they go to whoever leads."));
            self.sets.extend(sets);
        }
        if let Some(rule) = refusal.rule {
            self.take_for_refusal(protocol, &meant, &rule);
        }
        let Some(hint) = refusal.hint else { return };
        let line = format!("hint = {}", quoted(&hint));
        match &mut self.protocol {
            Some(text) => {
                for f in meant {
                    let table = format!("[{f}]\n");
                    *text = text.replacen(&table, &format!("{table}{line}\n"), 1);
                }
            }
            None => self.notes.push(format!(
                "The others name the leader: `{line}` in `[{}]` of the protocol file says where.",
                meant.first().map_or(WRITE.name, |f| f.as_str())
            )),
        }
    }

    /// Treats responses matching `rule` as rejections of the operations `meant`.
    fn take_for_refusal(&mut self, protocol: &Protocol, meant: &[&String], rule: &str) {
        let built_in = BUILT_IN.iter().find(|(name, _)| *name == protocol.name());
        if let (None, Some((_, text))) = (&self.protocol, built_in) {
            self.sets.retain(|set| !set.starts_with("client.protocol="));
            self.protocol = Some((*text).to_owned());
        }
        let Some(text) = &mut self.protocol else {
            let f = meant.first().map_or(WRITE.name, |f| f.as_str());
            let rule = rule.replace('\n', "` and `");
            self.notes.push(format!(
                "The others leave it to the leader and do nothing. The protocol file has to say so: `[[{f}.answer]]` \
                 with `{rule}` and `outcome = \"fail\"`."
            ));
            return;
        };
        for f in meant {
            let table = format!("\n[[{f}.answer]]");
            let rule = format!(
                "{table}         # left to the leader: nothing was done\n{rule}\noutcome = \"fail\"\n"
            );
            // Insert first, as the first matching rule wins.
            let at = text.find(&table).unwrap_or(text.len());
            text.insert_str(at, &rule);
        }
    }
}

/// Matches "not the leader" rejections, but not "no leader".
static FOLLOWS: LazyLock<Option<Regex>> = LazyLock::new(|| {
    let leader = r"(?:current[\s_-]*)?(?:leader|primary|master)(?:error|exception)?\b";
    let not = r"\b(?:not|only)[\s_-]*(?:the|a)?[\s_-]*";
    Regex::new(&format!(r"(?i)^(?:moved|redirect)\b|{not}{leader}")).ok()
});

/// Patterns that capture the leader's name, simplest first.
const NAMED: [&str; 3] = [
    r"(?i)(?:leader|primary|master|moved|redirect)\W+(\S+)\s*$",
    r"(?i).*(?:leader|primary|master|moved|redirect)\w*\W+(?:(?:is|at|to|try|ask|use|node)\W+)*([\w.:/-]*\w)",
    r"(?i)([\w.:/-]*\w) (?:is the|leads)\b",
];

/// The place of the leader's name in a text. `leads`: whether a word names it.
fn named_in_text(said: &str, leads: impl Fn(&str) -> bool) -> Option<String> {
    let finds = |pattern: &&str| {
        let found = Regex::new(pattern).ok().and_then(|regex| Some(regex.captures(said)?.get(1)?.as_str()));
        found.is_some_and(&leads)
    };
    NAMED.into_iter().find(finds).map(|pattern| format!("re:{pattern}"))
}

fn lacks_path(exchange: &Exchange) -> bool {
    matches!(exchange.status, Some(404 | 405 | 501))
}

/// A workload with other reads, and the overrides for it.
pub(super) struct PlainReads {
    pub workload: Workload,
    pub sets: Vec<String>,
    pub note: String,
}

/// The workload with plain reads and writes, which any store has, instead of reads whose guarantee cannot be detected.
/// `None`: it has no such reads.
pub(super) fn with_plain_reads(workload: &Workload) -> Option<PlainReads> {
    let read = workload.load.mix.iter().map(|(f, _)| f).find(|f| f.ends_with("-read"))?;
    let note = format!("What `{read}` promises cannot be detected, so the load has plain reads and writes.");
    let mut plain = workload.clone();
    plain.load.mix = vec![(READ.name.to_owned(), 1), (WRITE.name.to_owned(), 1)];
    let mut sets = vec!["load.mix={ read = 1, write = 1 }".to_owned()];
    plain.load.routes.retain(|f, _| f == WRITE.name);
    if plain.load.route(WRITE.name) == Route::Leader {
        sets.push("load.route={ write = \"leader\" }".to_owned());
    }
    // Any replica may serve plain reads, so they may be stale. Set even if this workload does not require the check,
    // since the flags are reused with other workloads.
    for (need, mode) in [(Need::LastWrites, "reported"), (Need::OwnWrites, "optional")] {
        let lacking = workload.checks.iter().filter(|(name, _)| workload.check_needs(name, need));
        sets.extend(lacking.map(|(name, _)| format!("checks.{name}={mode}")));
    }
    Some(PlainReads { workload: plain, sets, note })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn refusal(status: Option<u16>, said: &str, outcome: Outcome) -> Refusal {
        let asked = "PUT try3 730103".to_owned();
        let exchange = Exchange { asked, status, answered: Some(said.to_owned()), location: None };
        let leads = |text: &str| text == "A" || text.ends_with("10.0.0.1:8000");
        Refusal::of(&Answer::broken(outcome, &histories::history::Value::Nil, said), &exchange, leads)
    }

    #[test]
    fn a_follower_says_that_it_is_none_that_leads() {
        let is_for_leader = |said: &str| refusal(None, said, Outcome::Info).is_for_leader;
        for said in [
            "not the leader",
            "NOT_LEADER",
            "NotLeaderException",
            "I am not the current leader",
            "Only the leader answers",
            "not a master",
            "MOVED 10.0.0.1:8000",
        ] {
            assert!(is_for_leader(said), "{said}");
        }
        for other in [
            "no leader elected",
            "my index is broken",
            "cannot connect to the leader",
            "A leader is missing",
            "10.0.0.1:8000 did not answer",
        ] {
            assert!(!is_for_leader(other), "{other}");
        }
    }

    #[test]
    fn a_refusal_shows_where_it_names_the_leader() {
        let found = |status, said| {
            let refusal = refusal(status, said, Outcome::Info);
            (refusal.hint.unwrap_or_default(), refusal.rule.unwrap_or_default())
        };
        for said in [
            "NOT_LEADER 10.0.0.1:8000",
            "MOVED 10.0.0.1:8000",
            "A is the leader",
            "not the leader; A is",
            "not the leader. The leader is A.",
            r#"{"error": "not leader, ask http://10.0.0.1:8000"}"#,
        ] {
            let (hint, _) = found(None, said);
            let regex = Regex::new(hint.strip_prefix("re:").unwrap_or("no hint")).unwrap();
            assert!(
                ["A", "10.0.0.1:8000", "http://10.0.0.1:8000"].contains(&&regex.captures(said).unwrap()[1]),
                "{said}"
            );
        }
        assert_eq!(found(None, "NOT_LEADER 10.0.0.1:8000").1, "body = \"NOT_LEADER\"");
        assert_eq!(found(None, "not leader, term 1"), (String::new(), "body = \"not leader\"".to_owned()));
        let nested = r#"{"error": {"code": 7, "leader": "A"}}"#;
        let at = "/error/leader".to_owned();
        assert_eq!(found(Some(503), nested), (at, "status = 503\nat = \"/error/leader\"".to_owned()));
        // A run already handles 4xx statuses.
        assert_eq!(refusal(Some(409), "not the leader", Outcome::Fail).rule, None);
    }
}
