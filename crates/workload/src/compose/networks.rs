//! The networks of the started containers, with an address and names for each in each.

use std::collections::{BTreeMap, BTreeSet};
use std::net::Ipv4Addr;

use images::Error;
use images::compose::{Network, Project, Service};
use network::machine::Attachment;

use super::roles;
use crate::sections::networks::subnet;

/// The keys of the networks of a service, in the order of its interfaces.
pub(super) fn keys(service: &Service) -> Vec<&str> {
    let mut keys: Vec<&str> = service.networks.keys().map(String::as_str).collect();
    keys.sort_by_key(|key| service.networks[*key].as_ref().map_or(0, |own| own.priority.saturating_neg()));
    if keys.is_empty() { vec!["default"] } else { keys }
}

fn fixed(service: &Service, key: &str) -> Option<Ipv4Addr> {
    service.networks.get(key)?.as_ref()?.ipv4_address
}

/// Gives out addresses, as an engine does.
pub(super) struct Networks<'a> {
    project: &'a Project,
    /// By their keys: the network, and the part of it from which addresses are given.
    pools: BTreeMap<&'a str, [Attachment; 2]>,
    taken: BTreeSet<Ipv4Addr>,
}

impl<'a> Networks<'a> {
    pub fn of(project: &'a Project, started: &[&str]) -> Result<Self, Error> {
        let services = || started.iter().map(|name| &project.services[*name]);
        let (mut pools, mut open) = (BTreeMap::new(), Vec::new());
        for key in histories::unique(services().flat_map(keys)) {
            let config = declared(project, key).into_iter().flat_map(|network| &network.ipam.config);
            let pool = config.into_iter().find(|pool| pool.subnet.contains('.'));
            let around_fixed =
                || services().find_map(|service| fixed(service, key)).map(|it| format!("{it}/24"));
            let Some(text) = pool.map(|pool| pool.subnet.clone()).or_else(around_fixed) else {
                open.push(key);
                continue;
            };
            let refusal = || {
                Error::with_help(
                    format!("the network {key} has the subnet {text}"),
                    "expected one of /8 to /30",
                )
            };
            let mut network = subnet(&text).ok_or_else(refusal)?;
            network.gateway = pool.and_then(|pool| pool.gateway.as_ref()?.parse().ok()).or(network.gateway);
            let range =
                pool.and_then(|pool| subnet(pool.ip_range.as_ref()?)).unwrap_or_else(|| network.clone());
            pools.insert(key, [network, range]);
        }
        let usual = (18..32)
            .map(|second| format!("172.{second}.0.0/16"))
            .chain((0..=255).map(|third| format!("192.168.{third}.0/24")));
        let overlaps = |new: &Attachment| {
            pools.values().any(|[own, _]| own.contains(new.address) || new.contains(own.address))
        };
        let free: Vec<Attachment> =
            usual.filter_map(|text| subnet(&text)).filter(|new| !overlaps(new)).collect();
        if free.len() < open.len() {
            return Err(Error::with_help("no subnet is left for its networks", "give each one a `subnet`"));
        }
        pools.extend(open.into_iter().zip(free).map(|(key, network)| (key, [network.clone(), network])));
        let gateways = pools.values().filter_map(|[network, _]| network.gateway);
        let taken = project.services.values().flat_map(roles::fixed_addresses).chain(gateways).collect();
        Ok(Self { project, pools, taken })
    }

    /// Connects the container of the service `name` with this number, from 1, which is the node `id`.
    pub fn attach(&mut self, name: &str, number: usize, id: &str) -> Result<Vec<Attachment>, Error> {
        let (project, service) = (self.project, &self.project.services[name]);
        let container =
            service.container_name.clone().unwrap_or_else(|| format!("{}-{name}-{number}", project.name));
        let attach = |key: &str| {
            let [network, range] = &self.pools[key];
            let first = range.address.to_bits() & !(u32::MAX >> range.bits);
            let mut addresses = (first + 1..range.broadcast().to_bits()).map(Ipv4Addr::from);
            let address =
                fixed(service, key).or_else(|| addresses.find(|address| self.taken.insert(*address)));
            let address =
                address.ok_or_else(|| Error::new(format!("the network {key} has too few addresses")))?;
            if !network.contains(address) {
                return Err(Error::new(format!(
                    "its address {address} is not in the subnet of the network {key}"
                )));
            }
            let declared = declared(project, key);
            let domain =
                declared.and_then(|it| it.name.clone()).unwrap_or_else(|| format!("{}_{key}", project.name));
            let aliases = service
                .networks
                .get(key)
                .into_iter()
                .flatten()
                .flat_map(|own| own.aliases.iter().map(String::as_str));
            let own = [&*container, name, id].into_iter().chain(service.hostname.as_deref());
            let names = histories::unique(own.chain(aliases).chain(roles::linked_names(project, name)));
            let names: Vec<String> =
                names.flat_map(|name| [format!("{name}.{domain}"), name.to_owned()]).collect();
            Ok(Attachment {
                address,
                names,
                is_internal: declared.is_some_and(|it| it.internal),
                ..network.clone()
            })
        };
        keys(service).into_iter().map(attach).collect()
    }
}

fn declared<'a>(project: &'a Project, key: &str) -> Option<&'a Network> {
    project.networks.get(key)?.as_ref()
}
