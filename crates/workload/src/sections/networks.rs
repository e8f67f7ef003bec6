//! `networks` and `publish`: nodes in images that are connected as an engine connects containers.

use std::net::Ipv4Addr;

use network::machine::{Attachment, Published};
use serde_json::json;

use config::types::{Type, text, texts, truth};
use config::{Field, Keys, keys};

/// The most networks and published ports of a node. Each port has a link from every other node.
pub(crate) const MOST: usize = 16;

keys! {
    struct NetworkKeys {
        /// the node's address with the length of the network's prefix: `172.18.0.2/16`
        "address" address: String = text().required("address = \"172.18.0.2/16\"");
        /// the address at which ports are published (default: the first of the network)
        "gateway" gateway: Option<String> = text();
        /// what the others in this network call the node
        "names" names: Vec<String> = texts().or_empty();
        /// whether an engine too would let nothing out of the network
        "internal" is_internal: bool = truth().or(false);
    }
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

pub(super) fn attachments() -> Type<Vec<Attachment>> {
    limited(NetworkKeys::table().and_then(attachment).list("networks"))
}

pub(super) fn published_ports() -> Type<Vec<Published>> {
    limited(text().and_then(published).list("ports"))
}

fn limited<T: 'static>(list: Type<Vec<T>>) -> Type<Vec<T>> {
    list.with(json!({ "maxItems": MOST })).and_then(|items, field| match items.len() {
        ..=MOST => Some(items),
        _ => field.refuse("is too long", format!("expected at most {MOST}")),
    })
}

fn attachment(keys: NetworkKeys, item: &Field<'_>) -> Option<Attachment> {
    const EXAMPLE: &str = "expected an address of IPv4 in a network of /8 to /30, such as \"172.18.0.2/16\"";
    let NetworkKeys { address: text, gateway, mut names, is_internal } = keys;
    let refuse = |expected| item.get("address")?.refuse(format!("is {text:?}"), expected);
    let mut own = subnet(&text).or_else(|| refuse(EXAMPLE))?;
    if let Some(gateway) = gateway {
        own.gateway = gateway.parse().ok().filter(|gateway| own.contains(*gateway));
        if own.gateway.is_none() {
            return item
                .get("gateway")?
                .refuse("is not in the network", format!("expected an address in {text}"));
        }
    }
    if [own.gateway, Some(own.broadcast())].contains(&Some(own.address)) {
        return refuse("expected another address than the gateway's and that for broadcast");
    }
    let is_name = |name: &String| {
        name.len() < 254
            && name.split('.').all(|label| (1..64).contains(&label.len()))
            && !name.contains(char::is_whitespace)
    };
    // Nobody could ask for the others.
    names.retain(is_name);
    Some(Attachment { names, is_internal, ..own })
}

fn published(text: String, item: &Field<'_>) -> Option<Published> {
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
