//! Delays, by a queue of netem for each peer.
//!
//! The queues hang below a root that lets all other packets pass at once. Only a rule of the [firewall](super::firewall) sends a
//! packet into one, so a delay expires as a cut does.

use std::path::Path;

use super::tool::Tool;
use crate::remote::protocol::Rules;

/// The handle of the root. Those of the queues follow.
const ROOT: usize = 0x7a00;
/// A class of the root only sorts packets.
const UNLIMITED: &str = "htb rate 30gbit burst 16m cburst 16m quantum 65536";
/// netem drops what exceeds its limit, which is 1000 packets by default.
const NETEM: &str = "netem limit 1000000";

pub(super) struct Queues {
    tc: Tool,
    /// The devices by which the peers are reached. Each has the queues of all.
    devices: Vec<String>,
    peers: usize,
}

fn handle(peer: usize) -> String {
    format!("{:x}:", ROOT + 1 + peer)
}

impl Queues {
    /// The class whose packets go into the queue of this peer.
    pub fn class(peer: usize) -> String {
        format!("{ROOT:x}:{:x}", peer + 1)
    }

    pub fn create(folder: &Path, rules: &Rules, nft: &Tool) -> Result<Self, String> {
        let (ip, mut devices) = (Tool::find("ip", "iproute2")?, Vec::new());
        for address in rules.peers.iter().flat_map(|peer| &peer.addresses) {
            let route = ip.run(&["route", "get", &address.to_string()], "")?;
            devices
                .extend(route.split_whitespace().skip_while(|word| *word != "dev").nth(1).map(str::to_owned));
        }
        let tc = Tool::find("tc", "iproute2")?.with_rights_of(nft, &["qdisc", "show"])?;
        let queues = Self { tc, devices: histories::sorted(devices), peers: rules.peers.len() };
        let root = format!("{ROOT:x}:");
        for device in &queues.devices {
            // The kernel's own have the handle 0.
            if let Some(other) =
                queues.listed(device)?.iter().find(|qdisc| qdisc["root"] == true && qdisc["handle"] != "0:")
            {
                let kind = other["kind"].as_str().unwrap_or_default();
                return Err(format!(
                    "its device {device} has a qdisc ({kind}), which a delay would replace. Leave out the delay or, if nobody needs \
                     that qdisc, remove it there: sudo tc qdisc del dev {device} root"
                ));
            }
            // Unlike `replace`, this fails if one has come meanwhile.
            queues.order(&format!("qdisc add dev {device} root handle {root} htb")).map_err(lacks)?;
            queues.tc.run_in_the_end(&format!("qdisc del dev {device} root handle {root}"), folder)?;
            for peer in 0..queues.peers {
                let (class, handle) = (Self::class(peer), handle(peer));
                queues
                    .order(&format!("class add dev {device} parent {root} classid {class} {UNLIMITED}"))
                    .map_err(lacks)?;
                queues
                    .order(&format!("qdisc add dev {device} parent {class} handle {handle} {NETEM}"))
                    .map_err(lacks)?;
            }
        }
        Ok(queues)
    }

    pub fn change(&self, before: &Rules, rules: &Rules) -> Result<(), String> {
        for (peer, (was, now)) in before.peers.iter().zip(&rules.peers).enumerate() {
            if (was.delay, was.jitter) == (now.delay, now.jitter) || (now.delay + now.jitter).is_zero() {
                continue;
            }
            // netem's jitter goes to both sides.
            let [mean, spread] =
                [now.delay + now.jitter / 2, now.jitter / 2].map(|it| format!("{}us", it.as_micros()));
            for device in &self.devices {
                let (class, handle) = (Self::class(peer), handle(peer));
                self.order(&format!(
                    "qdisc change dev {device} parent {class} handle {handle} {NETEM} delay {mean} {spread}"
                ))?;
            }
        }
        Ok(())
    }

    /// For each peer, the bytes that have passed its queue or are in it.
    pub fn delayed_bytes(&self) -> Result<Vec<u64>, String> {
        let all =
            self.devices.iter().map(|device| self.listed(device)).collect::<Result<Vec<_>, _>>()?.concat();
        let bytes = |peer| {
            let own = all.iter().filter(|qdisc| qdisc["handle"] == handle(peer));
            own.flat_map(|qdisc| ["bytes", "backlog"].map(|count| qdisc[count].as_u64().unwrap_or_default()))
                .sum()
        };
        Ok((0..self.peers).map(bytes).collect())
    }

    /// The name of a device has no spaces.
    fn order(&self, line: &str) -> Result<(), String> {
        self.tc.run(&Vec::from_iter(line.split(' ')), "").map(drop)
    }

    fn listed(&self, device: &str) -> Result<Vec<serde_json::Value>, String> {
        let listed = self.tc.run(&["-json", "-s", "qdisc", "show", "dev", device], "")?;
        serde_json::from_str(&listed).map_err(|error| format!("tc: {error}"))
    }
}

fn lacks(why: String) -> String {
    format!(
        "it cannot delay packets, which needs htb and netem in its kernel ({why}). Leave out the delay, or install the kernel's \
         further modules there; on Ubuntu: sudo apt-get install linux-modules-extra-$(uname -r)"
    )
}
