//! `drop`: loses datagrams, as on a bad line or at a router whose queue is full.

use super::datagram_fault;
use super::kind::FaultKind;
use crate::fault::Impairment;
use checks::Capability;

pub(super) static DROP: FaultKind = FaultKind {
    name: "drop",
    about: "A share of the datagrams on the links is lost.",
    needs: &[Capability::Links],
    decode: |field, nodes| datagram_fault::decode(field, nodes, "drop", impairment),
    schema: datagram_fault::schema,
    draw: |draw, target| datagram_fault::draw_any(draw, target, "drop", impairment),
    absent_for: None,
};

fn impairment(share: f64) -> Impairment {
    Impairment::Drop { share }
}
