//! `networks` and `publish`: nodes in images that are connected as an engine connects containers.

use std::net::Ipv4Addr;

use network::machine::{Attachment, Published, Wiring};
use serde_json::{Value as Json, json};

use super::image::texts;
use super::{names_schema, text_schema, truth_schema};
use crate::Layout;
use config::{Field, Key, Section, key, table_schema};

/// The most networks and published ports of a node. Each port has a link from every other node.
pub(crate) const MOST: usize = 16;

const KEYS: &[Key] = &[
    key(
        "address",
        "the node's address with the length of the network's prefix: `172.18.0.2/16`",
        text_schema,
    ),
    key(
        "gateway",
        "the address at which ports are published (default: the first of the network)",
        text_schema,
    ),
    key("names", "what the others in this network call the node", names_schema),
    key(
        "internal",
        "whether an engine too would let nothing out of the network (default false)",
        truth_schema,
    ),
];

pub(super) fn schema() -> Json {
    json!({ "type": "array", "maxItems": MOST, "items": table_schema(KEYS, &["address"]) })
}

/// An address with the length of its prefix.
pub(crate) fn subnet(text: &str) -> Option<Attachment> {
    let (address, bits) = text.split_once('/')?;
    let (address, bits) =
        (address.parse::<Ipv4Addr>().ok()?, bits.parse::<u8>().ok().filter(|bits| (8..=30).contains(bits))?);
    let first = Ipv4Addr::from((address.to_bits() & !(u32::MAX >> bits)) + 1);
    let is_usable = (1..224).contains(&address.octets()[0]) && !address.is_loopback();
    is_usable.then_some(Attachment {
        address,
        bits,
        gateway: Some(first),
        names: Vec::new(),
        is_internal: false,
    })
}

pub(super) fn wiring(section: &Section<'_>) -> Option<Wiring> {
    let items = |key| {
        let Some(field) = section.field(key) else { return Some(Vec::new()) };
        let items = field.items(key)?;
        (items.len() <= MOST)
            .then_some(items)
            .or_else(|| field.refuse("is too long", format!("expected at most {MOST}")))
    };
    let attachments: Vec<_> = items("networks")?.iter().map(attachment).collect::<Option<_>>()?;
    if let Some(field) =
        section.field("published").filter(|_| attachments.is_empty() && section.field("only").is_none())
    {
        return field.refuse("is for a node with `networks`", "expected that key too");
    }
    Some(Wiring { attachments, published: items("published")?.iter().map(published).collect::<Option<_>>()? })
}

fn attachment(item: &Field<'_>) -> Option<Attachment> {
    const EXAMPLE: &str = "expected an address of IPv4 in a network of /8 to /30, such as \"172.18.0.2/16\"";
    let section = item.section(&item.path, KEYS)?;
    let field = section.required("address", "address = \"172.18.0.2/16\"")?;
    let text = field.text()?;
    let mut own = subnet(text).or_else(|| field.refuse(format!("is {text:?}"), EXAMPLE))?;
    if let Some(field) = section.field("gateway") {
        let gateway = field.text()?.parse().ok().filter(|gateway| own.contains(*gateway));
        own.gateway =
            Some(gateway.or_else(|| {
                field.refuse("is not in the network", format!("expected an address in {text}"))
            })?);
    }
    if [own.gateway, Some(own.broadcast())].contains(&Some(own.address)) {
        return field.refuse(
            format!("is {text:?}"),
            "expected another address than the gateway's and that for broadcast",
        );
    }
    own.names = texts(&section, "names")?.unwrap_or_default();
    let is_name = |name: &String| {
        name.len() < 254
            && name.split('.').all(|label| (1..64).contains(&label.len()))
            && !name.contains(char::is_whitespace)
    };
    // Nobody could ask for the others.
    own.names.retain(is_name);
    own.is_internal = section.field("internal").map_or(Some(false), |field| field.truth())?;
    Some(own)
}

fn published(item: &Field<'_>) -> Option<Published> {
    let text = item.text()?;
    let port = |text: &str| text.parse().ok().filter(|port| (1..u16::MAX).contains(port));
    let read = || match text.split(':').collect::<Vec<_>>()[..] {
        [own, target] => Some(Published { address: None, port: port(own)?, target: port(target)? }),
        [address, own, target] => {
            let address = Some(address.parse::<Ipv4Addr>().ok()?)
                .filter(|it| !it.is_loopback() && !it.is_unspecified());
            Some(Published { address, port: port(own)?, target: port(target)? })
        }
        _ => None,
    };
    read().or_else(|| {
        item.refuse(format!("is {text:?}"), "expected \"PORT:TARGET\" or \"ADDRESS:PORT:TARGET\"")
    })
}

/// Why the networks of all nodes and jobs do not fit together, if so.
pub(super) fn conflict(layout: &Layout<'_>) -> Option<String> {
    let nodes = layout.roster.iter().zip(layout.of_nodes());
    let all: Vec<_> = nodes
        .chain(layout.jobs.iter().map(|job| (&job.name, &job.spec)))
        .map(|(id, spec)| (id, &spec.wiring))
        .collect();
    let (with, _) = all.iter().find(|(_, wiring)| !wiring.attachments.is_empty())?;
    if let Some((without, _)) = all.iter().find(|(_, wiring)| wiring.attachments.is_empty()) {
        return Some(format!("{with} has `networks`, and {without} has none"));
    }
    let attached: Vec<_> =
        all.iter().flat_map(|(id, wiring)| wiring.attachments.iter().map(move |it| (id, it))).collect();
    for (at, (id, own)) in attached.iter().enumerate() {
        for (other, its) in
            attached[..at].iter().filter(|(_, its)| own.contains(its.address) || its.contains(own.address))
        {
            if own.address == its.address {
                return Some(format!("{other} and {id} have the address {}", own.address));
            }
            if (own.bits, own.gateway) != (its.bits, its.gateway) || id == other {
                return Some(format!(
                    "the networks of {} at {other} and of {} at {id} overlap",
                    its.address, own.address
                ));
            }
        }
    }
    let published: Vec<_> =
        all.iter().flat_map(|(id, wiring)| wiring.published.iter().map(move |it| (id, it.port))).collect();
    published.iter().enumerate().find_map(|(at, (id, port))| {
        let (other, _) = published[..at].iter().find(|(_, earlier)| earlier == port)?;
        Some(format!("{other} and {id} publish the port {port}"))
    })
}
