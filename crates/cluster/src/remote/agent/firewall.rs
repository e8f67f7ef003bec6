//! Cuts and packet loss, by a table of nftables that only this agent uses.
//!
//! Packets are dropped where they arrive: a sender would be told of a drop on its own host. The rules see only packets from the
//! address of a peer, to or from a port of one of the two nodes. Each rule that does harm also asks for a set whose elements expire.

use std::collections::BTreeSet;
use std::fmt::Display;
use std::net::Ipv4Addr;
use std::time::{Duration, Instant};

use super::queues::Queues;
use super::tool::Tool;
use crate::remote::protocol::{Counts, Host, Rules};

const EXPIRES_AFTER: Duration = Duration::from_secs(12);
const RENEWED_AFTER: Duration = Duration::from_secs(3);
/// The counters of each peer.
const COUNTERS: [&str; 4] = ["passed", "connects", "cut", "lost"];
/// Shares are in these parts.
const PARTS: f64 = 1e6;

pub(super) struct Firewall {
    nft: Tool,
    table: String,
    own: BTreeSet<Ipv4Addr>,
    rules: Rules,
    written: Instant,
    queues: Option<Queues>,
}

impl Firewall {
    pub fn create(host: &Host, rules: Rules, delays: bool) -> Result<Self, String> {
        let nft = Tool::find("nft", "nftables")?.with_rights(&["list", "tables"])?;
        let table = host.folder.file_name().unwrap_or_default().to_string_lossy().replace('.', "_");
        nft.run_in_the_end(&format!("delete table ip {table}"), &host.folder)?;
        let queues = delays.then(|| Queues::create(&host.folder, &rules, &nft)).transpose()?;
        let own = host.addresses.iter().copied().collect();
        let mut firewall = Self { nft, table, own, rules: rules.clone(), written: Instant::now(), queues };
        // Whether the kernel has all that a fault may need is known only once it has checked such rules.
        let mut worst = rules.clone();
        worst.peers.iter_mut().for_each(|peer| (peer.is_cut, peer.loss) = (true, 0.5));
        let checked =
            firewall.nft.run(&["--check", "-f", "-"], &script(&firewall.table, &firewall.own, &worst));
        checked.map_err(|why| format!("its nftables refuses the rules: {why}"))?;
        firewall.write(rules).map(|()| firewall)
    }

    pub fn rules(&self) -> &Rules {
        &self.rules
    }

    pub fn replace(&mut self, rules: Rules) -> Result<(), String> {
        if rules == self.rules {
            return Ok(());
        }
        self.queues.iter().try_for_each(|queues| queues.change(&self.rules, &rules))?;
        self.write(rules)
    }

    /// Keeps the rules from expiring.
    pub fn renew(&mut self) -> Result<(), String> {
        if !does_harm(&self.rules) || self.written.elapsed() < RENEWED_AFTER {
            return Ok(());
        }
        // It fails if somebody has removed the table, which writing would hide.
        self.count()?;
        self.write(self.rules.clone())
    }

    fn write(&mut self, rules: Rules) -> Result<(), String> {
        let began = Instant::now();
        self.nft.run(&["-f", "-"], &script(&self.table, &self.own, &rules))?;
        if does_harm(&self.rules) && self.written.elapsed() >= EXPIRES_AFTER {
            return Err("the rules of a fault expired before they were renewed".to_owned());
        }
        (self.rules, self.written) = (rules, began);
        Ok(())
    }

    pub fn count(&self) -> Result<Vec<Counts>, String> {
        let listed = self.nft.run(&["--json", "list", "counters", "table", "ip", &self.table], "");
        let listed = listed.map_err(|why| format!("its table of nftables cannot be read: {why}"))?;
        let listed: serde_json::Value = serde_json::from_str(&listed).map_err(|error| error.to_string())?;
        let delayed = self.queues.as_ref().map(Queues::delayed_bytes).transpose()?.unwrap_or_default();
        let counts = |peer: usize| {
            let count = |kind: &str, unit: &str| {
                let mut counters = listed["nftables"].as_array()?.iter().map(|item| &item["counter"]);
                counters.find(|counter| counter["name"] == format!("{kind}_{peer}"))?[unit].as_u64()
            };
            Some(Counts {
                passed_packets: count("passed", "packets")?,
                passed_bytes: count("passed", "bytes")?,
                cut_connects: count("connects", "packets")?,
                cut_packets: count("cut", "packets")?,
                lost_packets: count("lost", "packets")?,
                delayed_bytes: delayed.get(peer).copied().unwrap_or_default(),
            })
        };
        let all: Option<_> = (0..self.rules.peers.len()).map(counts).collect();
        all.ok_or_else(|| "its table of nftables has lost its counters".to_owned())
    }
}

fn does_harm(rules: &Rules) -> bool {
    rules.peers.iter().any(|peer| peer.is_cut || peer.loss > 0.0 || !(peer.delay + peer.jitter).is_zero())
}

fn set(items: impl IntoIterator<Item = impl Display>) -> String {
    format!("{{ {} }}", items.into_iter().map(|item| item.to_string()).collect::<Vec<_>>().join(", "))
}

/// One transaction that makes the table what `rules` say, and keeps its counters.
fn script(table: &str, own: &BTreeSet<Ipv4Addr>, rules: &Rules) -> String {
    let table = format!("ip {table}");
    let leased: BTreeSet<_> = rules.peers.iter().flat_map(|peer| &peer.addresses).collect();
    let leased = leased.iter().map(|address| format!("{address} timeout {}s", EXPIRES_AFTER.as_secs()));
    let mut lines = vec![
        format!("add table {table}"),
        format!("flush table {table}"),
        format!("add set {table} leased {{ type ipv4_addr; flags timeout; }}"),
        format!("flush set {table} leased"),
        format!("add element {table} leased {}", set(leased)),
        // Before address translation, which would hand the packets to a container.
        format!("add chain {table} arriving {{ type filter hook prerouting priority -300; }}"),
        format!("add chain {table} leaving {{ type filter hook postrouting priority 300; }}"),
    ];
    let (own, ports) = (set(own), set(&rules.ports));
    for (at, peer) in rules.peers.iter().enumerate() {
        lines.extend(COUNTERS.map(|kind| format!("add counter {table} {kind}_{at}")));
        lines.push(format!("add chain {table} from_{at}"));
        let (addresses, its_ports) = (set(&peer.addresses), set(&peer.ports));
        let mut rule = |chain: &str, rule: String| lines.push(format!("add rule {table} {chain} {rule}"));
        let from = format!("ip saddr {addresses} ip daddr {own} meta l4proto {{ tcp, udp }}");
        let chain = format!("from_{at}");
        rule("arriving", format!("{from} th dport {ports} jump {chain}"));
        rule("arriving", format!("{from} th dport != {ports} th sport {its_ports} jump {chain}"));
        if peer.is_cut {
            rule(
                &chain,
                format!("ip saddr @leased tcp flags & (syn | ack) == syn counter name connects_{at} drop"),
            );
            rule(&chain, format!("ip saddr @leased counter name cut_{at} drop"));
        }
        if peer.loss > 0.0 {
            // nft refuses to compare with a number that cannot be drawn, such as `PARTS`.
            let last = (peer.loss * PARTS).ceil() - 1.0;
            rule(
                &chain,
                format!("ip saddr @leased numgen random mod {PARTS} <= {last} counter name lost_{at} drop"),
            );
        }
        rule(&chain, format!("counter name passed_{at}"));
        if !(peer.delay + peer.jitter).is_zero() {
            let to = format!("ip daddr {addresses} ip daddr @leased meta l4proto {{ tcp, udp }}");
            for port in [format!("dport {its_ports}"), format!("sport {ports}")] {
                rule("leaving", format!("{to} th {port} meta priority set {}", Queues::class(at)));
            }
        }
    }
    lines.join("\n") + "\n"
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::remote::protocol::Peer;

    #[test]
    fn every_rule_that_does_harm_expires_and_every_way_to_it_names_a_port() {
        let peer = Peer {
            addresses: [Ipv4Addr::new(192, 0, 2, 2)].into(),
            ports: [8001].into(),
            is_cut: true,
            loss: 0.25,
            delay: Duration::from_millis(5),
            ..Peer::default()
        };
        let rules = Rules { ports: [8000].into(), peers: vec![peer] };
        let script = script("harness_x", &[Ipv4Addr::new(192, 0, 2, 1)].into(), &rules);
        let with = |word: &str| script.lines().filter(|line| line.contains(word)).collect::<Vec<_>>();
        let harmful = [with(" drop"), with("priority set")].concat();
        assert_eq!(harmful.iter().map(|line| line.contains("@leased")).collect::<Vec<_>>(), [true; 5]);
        assert_eq!(with("add element"), ["add element ip harness_x leased { 192.0.2.2 timeout 12s }"]);
        let is_narrow = |line: &&str| line.contains("{ 192.0.2.2 }") && line.contains("port { 800");
        assert_eq!(with(" jump ").iter().map(is_narrow).collect::<Vec<_>>(), [true; 2]);
        assert!(script.lines().all(|line| line.contains(" ip harness_x")), "{script}");
    }
}
