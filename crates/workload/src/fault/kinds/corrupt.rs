//! `corrupt`: flips bits of datagrams that a checksum did not catch, or that had none.

use super::datagram_fault;
use super::kind::FaultKind;
use crate::fault::Impairment;
use checks::Capability;

pub(super) static CORRUPT: FaultKind = FaultKind {
    name: "corrupt",
    about: "A share of the datagrams on the links arrives with some bits flipped.",
    needs: &[Capability::Messages],
    decode: |field, nodes| datagram_fault::decode(field, nodes, "corrupt", impairment),
    schema: datagram_fault::schema,
    draw: |draw, target| datagram_fault::draw_any(draw, target, "corrupt", impairment),
    absent_for: None,
};

fn impairment(share: f64) -> Impairment {
    Impairment::Corrupt { share }
}
