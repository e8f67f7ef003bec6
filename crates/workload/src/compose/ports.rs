//! The ports of a service: those that get proxies, and those at which it may serve clients.

use images::Image;
use images::compose::{Project, Service};

use super::roles::{self, Choices};
use crate::sections::networks::MOST;

/// The first port of a service of which none is known.
const UNKNOWN: u16 = cluster::ports::UNSHARED;

#[derive(Debug)]
pub(super) struct Ports {
    /// The one for clients, or the likeliest, comes first. The relay carries all that are not here.
    pub all: Vec<u16>,
    /// Those at which it is asked whether it serves clients, before any other; `None`: the first is certain.
    pub asked: Option<Vec<u16>>,
}

fn number(text: &str) -> Option<u16> {
    text.split(|c: char| !c.is_ascii_digit()).next()?.parse().ok().filter(|port| *port > 0)
}

/// The ports of lines such as `80`, `7000-7005` and `53/udp`. `only_tcp`: without those of other protocols.
fn exposed<'a>(lines: impl Iterator<Item = &'a String>, only_tcp: bool) -> Vec<u16> {
    let range = |text: &String| {
        Some(number(text)?..=text.split_once('-').map_or(number(text), |(_, last)| number(last))?)
    };
    let is_wanted = |text: &&String| !only_tcp || !text.contains('/') || text.ends_with("/tcp");
    lines.filter(is_wanted).filter_map(range).flatten().take(MOST).collect()
}

/// The ports that follow the name of the service `name` in the commands and variables of `others`.
fn mentioned<'a>(project: &Project, name: &str, others: impl Iterator<Item = &'a Service>) -> Vec<u16> {
    let mentions = others.flat_map(|other| roles::mentions(project, other, name));
    mentions.filter_map(|rest| number(rest.strip_prefix(':')?)).collect()
}

/// Those of its own settings, such as RAFT_PORT=7000 and `--raft-port 7000`.
fn of_settings(service: &Service) -> Vec<u16> {
    let words: Vec<&String> = service.entrypoint.iter().chain(&service.command).flatten().collect();
    let options = words.windows(2).map(|pair| (pair[0].as_str(), pair[1].as_str()));
    let variables =
        service.environment.iter().filter_map(|(name, value)| Some((name.as_str(), value.as_deref()?)));
    let settings = variables.chain(options).chain(words.iter().filter_map(|word| word.split_once('=')));
    let is_port = |name: &str| name.to_lowercase().split(['-', '_']).any(|word| word == "port");
    settings
        .filter(|(name, _)| is_port(name))
        .filter_map(|(_, value)| value.parse().ok().filter(|port| *port > 0))
        .collect()
}

fn published(service: &Service) -> Vec<u16> {
    service.ports.iter().filter(|port| port.is_tcp() && port.target > 0).map(|port| port.target).collect()
}

/// `store`: the services that get clients.
pub(super) fn of(
    project: &Project,
    (name, image): (&str, &Image),
    store: &[&str],
    choices: &Choices,
) -> Ports {
    let service = &project.services[name];
    let declared = |only_tcp| {
        let (own, of_image) =
            (exposed(service.expose.iter(), only_tcp), exposed(image.config.exposed(), only_tcp));
        [published(service), own, of_settings(service), of_image].concat()
    };
    let told = mentioned(project, name, project.services.values());
    let known: Vec<u16> = declared(true).into_iter().chain(told.iter().copied()).collect();
    let is_store = store.contains(&name);
    let of_workload =
        choices.workload_port.filter(|(port, is_the_systems)| *is_the_systems || known.contains(port));
    let certain = choices.port.or(of_workload.map(|(port, _)| port)).filter(|_| is_store);

    // What all of the store publish is meant for clients. Otherwise a port may be there for a dashboard.
    let mut asked = published(service);
    if store.iter().any(|node| published(&project.services[*node]).is_empty()) || !is_store {
        let peers = store.iter().filter(|peer| **peer != name).map(|peer| &project.services[*peer]);
        let (of_peers, mut all) = (mentioned(project, name, peers), known);
        // A port that only peers name is asked last, as strange requests may harm it.
        let others: Vec<u16> =
            all.extract_if(.., |port| asked.contains(port) || !of_peers.contains(port)).collect();
        asked = if others.is_empty() { all } else { others };
    }
    let asked: Vec<u16> = histories::unique(asked).take(MOST).collect();
    let first =
        certain.or(asked.first().copied()).or(choices.workload_port.map(|(port, _)| port)).unwrap_or(UNKNOWN);
    let of_udp = service.ports.iter().map(|port| port.target);
    let rest = published(service)
        .into_iter()
        .chain(asked.iter().copied())
        .chain(told)
        .chain(declared(false))
        .chain(of_udp);
    let all =
        histories::unique([first].into_iter().chain(rest).filter(|port| *port > 0)).take(MOST).collect();
    Ports { all, asked: certain.is_none().then_some(asked) }
}
