//! The name server that an engine gives its containers (RFC 1035). It knows the machines that share a network with the one that asks.

use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;

use tokio::net::UdpSocket;

use crate::machine::{Attachment, Machine};
use crate::state::Core;

/// Where Docker has it, which some configurations spell out.
pub const RESOLVER: Ipv4Addr = Ipv4Addr::new(127, 0, 0, 11);

/// Docker Desktop gives these names to the machine that runs the containers.
const OF_THE_HOST: [&str; 2] = ["host.docker.internal", "gateway.docker.internal"];
/// No server outside knows names that end so.
const PRIVATE: [&str; 8] =
    ["arpa", "example", "internal", "invalid", "local", "localdomain", "localhost", "test"];

/// Types of records.
const A: u16 = 1;
const PTR: u16 = 12;
const HEADER: usize = 12;

/// Answers the questions of `node` until the network ends. `absent`: as in [`Options`](crate::Options).
pub(super) fn serve(
    core: &Arc<Core>,
    node: usize,
    machines: &[Machine],
    absent: Vec<String>,
) -> io::Result<()> {
    let socket = machines[node].inside.run(|| {
        let socket = socket2::Socket::new(socket2::Domain::IPV4, socket2::Type::DGRAM, None)?;
        // The node may be a name server itself.
        socket.set_reuse_address(true)?;
        socket.set_nonblocking(true)?;
        socket.bind(&SocketAddr::from((RESOLVER, 53)).into()).map(|()| socket)
    })?;
    let _runtime = core.handle.enter();
    let socket = UdpSocket::from_std(socket.into())?;
    let everyone: Vec<Attachment> = machines.iter().flat_map(Machine::attachments).cloned().collect();
    let (own, core) = (machines[node].attachments().to_vec(), Arc::clone(core));
    tokio::spawn(async move {
        let (mut query, mut rng) =
            ([0; 512], histories::seed::Rng::new(core.seed, &format!("resolver {node}")));
        loop {
            let Ok((length, asker)) = socket.recv_from(&mut query).await else { continue };
            let Some((name, kind, question)) = question(&query[..length]) else { continue };
            let mut records = records(&name, kind, &own, &everyone);
            // As an engine does, which spreads the requests to replicas.
            records.iter_mut().for_each(|records| rng.shuffle(records));
            let is_absent = || absent.iter().any(|own| own.eq_ignore_ascii_case(&name));
            let is_open = own.iter().any(|network| !network.is_internal);
            if records.is_none() && (is_absent() || is_open && is_outside(&name, &everyone)) {
                core.note_way_out(node, &name.escape_debug());
            }
            // The asker repeats its question.
            let _ = socket.send_to(&answer(question, kind, records), asker).await;
        }
    });
    Ok(())
}

/// The name and the type that are asked for, and the query until the end of its question.
fn question(query: &[u8]) -> Option<(String, u16, &[u8])> {
    let (mut labels, mut at) = (Vec::new(), HEADER);
    while let length @ 1.. = usize::from(*query.get(at)?) {
        labels.push(String::from_utf8_lossy(query.get(at + 1..=at + length)?).to_lowercase());
        at += 1 + length;
    }
    let whole = query.get(..at + 5)?;
    Some((labels.join("."), u16::from_be_bytes([whole[at + 1], whole[at + 2]]), whole))
}

/// The data of each record of that type; `None`: there is no such name.
fn records(name: &str, kind: u16, own: &[Attachment], everyone: &[Attachment]) -> Option<Vec<Vec<u8>>> {
    if let Some(reversed) = name.strip_suffix(".in-addr.arpa") {
        let address = Ipv4Addr::from(reversed.parse::<Ipv4Addr>().ok()?.to_bits().swap_bytes());
        let known =
            everyone.iter().find(|it| it.address == address && own.iter().any(|own| own.contains(address)));
        let labels = known?.names.first()?.split('.').chain([""]);
        let spelled = labels.flat_map(|label| [label.len() as u8].into_iter().chain(label.bytes())).collect();
        return Some(Vec::from_iter((kind == PTR).then_some(spelled)));
    }
    let in_network = |network: &Attachment| {
        let is_named = |it: &&Attachment| it.names.iter().any(|own| own.eq_ignore_ascii_case(name));
        let named = everyone.iter().filter(|it| network.contains(it.address)).filter(is_named);
        let host = network.gateway.filter(|_| OF_THE_HOST.contains(&name));
        Some(named.map(|it| it.address).chain(host).collect::<Vec<_>>()).filter(|found| !found.is_empty())
    };
    let addresses = own.iter().find_map(in_network)?;
    Some(addresses.iter().filter(|_| kind == A).map(|address| address.octets().to_vec()).collect())
}

/// Whether a server outside might know the name.
fn is_outside(name: &str, everyone: &[Attachment]) -> bool {
    let Some(((first, _), (_, last))) = name.split_once('.').zip(name.rsplit_once('.')) else { return false };
    let is_known = everyone.iter().flat_map(|it| &it.names).any(|known| known.eq_ignore_ascii_case(first));
    !is_known && !PRIVATE.contains(&last) && last.bytes().all(|byte| byte.is_ascii_alphabetic())
}

fn answer(question: &[u8], kind: u16, records: Option<Vec<Vec<u8>>>) -> Vec<u8> {
    const NO_SUCH_NAME: u8 = 3;
    let (mut answer, code) = (question.to_vec(), if records.is_none() { NO_SUCH_NAME } else { 0 });
    let records = records.unwrap_or_default();
    answer[2..HEADER].copy_from_slice(&[0x81, 0x80 | code, 0, 1, 0, records.len() as u8, 0, 0, 0, 0]);
    for data in records {
        // The name is that of the question, the class the Internet, and the time to live Docker's 600 s.
        answer.extend([0xc0, HEADER as u8, 0, kind as u8, 0, 1, 0, 0, 2, 88, 0, data.len() as u8]);
        answer.extend(data);
    }
    answer
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_is_known_only_in_its_network_and_has_the_addresses_of_all_replicas() {
        let at = |address: &str, names: &[&str]| Attachment {
            names: names.iter().map(ToString::to_string).collect(),
            ..Attachment::plain(address.parse().unwrap())
        };
        let all = [at("10.0.1.2", &["kv-1.net", "KV"]), at("10.0.1.3", &["kv"]), at("10.0.2.2", &["db"])];
        let ask = |name, kind| records(name, kind, &all[..1], &all);
        assert_eq!(ask("kv", A), Some(vec![vec![10, 0, 1, 2], vec![10, 0, 1, 3]]));
        assert_eq!((ask("kv", 28), ask("db", A)), (Some(Vec::new()), None));
        assert_eq!(ask("2.1.0.10.in-addr.arpa", PTR), Some(vec![b"\x04kv-1\x03net\0".to_vec()]));
        let outside =
            ["example.com", "db", "db.other", "kv.local", "10.0.0.1"].map(|name| is_outside(name, &all));
        assert_eq!(outside, [true, false, false, false, false]);

        let query = [&[7; HEADER][..], b"\x02Kv\x03net\0\0\x01\0\x01"].concat();
        assert_eq!(question(&query), Some(("kv.net".to_owned(), A, &query[..])));
        assert!((0..query.len()).all(|length| question(&query[..length]).is_none()));
    }
}
