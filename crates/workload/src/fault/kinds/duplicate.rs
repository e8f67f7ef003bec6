//! `duplicate`: delivers datagrams twice, as after a route change.

use super::datagram_fault;
use super::kind::FaultKind;
use crate::fault::Impairment;
use checks::Capability;

pub(super) static DUPLICATE: FaultKind = FaultKind {
    name: "duplicate",
    about: "A share of the datagrams on the links arrives twice.",
    needs: &[Capability::Messages],
    decode: |field, nodes| datagram_fault::decode(field, nodes, "duplicate", impairment),
    schema: datagram_fault::schema,
    draw: |draw, target| datagram_fault::draw_any(draw, target, "duplicate", impairment),
    absent_for: None,
};

fn impairment(share: f64) -> Impairment {
    Impairment::Duplicate { share }
}
