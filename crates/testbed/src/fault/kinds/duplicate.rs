//! `duplicate`: delivers datagrams twice, as after a route change.

use super::{FaultKind, datagram_fault};
use crate::fault::Toll;

pub(super) static DUPLICATE: FaultKind = FaultKind {
    name: "duplicate",
    about: "A share of the datagrams on the links arrives twice.",
    decode: |field, nodes| datagram_fault::decode(field, nodes, "duplicate", toll),
    schema: datagram_fault::schema,
    draw: |draw, target| datagram_fault::draw_any(draw, target, "duplicate", toll),
    absent_for: None,
};

fn toll(share: f64) -> Toll {
    Toll::Duplicate { share }
}
