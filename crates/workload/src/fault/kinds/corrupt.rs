//! `corrupt`: flips bits of datagrams that a checksum did not catch, or that had none.

use super::{FaultKind, datagram_fault};
use crate::fault::Impairment;

pub(super) static CORRUPT: FaultKind = FaultKind {
    name: "corrupt",
    about: "A share of the datagrams on the links arrives with some bits flipped.",
    decode: |field, nodes| datagram_fault::decode(field, nodes, "corrupt", impairment),
    schema: datagram_fault::schema,
    draw: |draw, target| datagram_fault::draw_any(draw, target, "corrupt", impairment),
    absent_for: None,
};

fn impairment(share: f64) -> Impairment {
    Impairment::Corrupt { share }
}
