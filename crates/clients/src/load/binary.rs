//! Keys and numbers in binary formats: pickle, MessagePack, CBOR, BSON, Protocol Buffers, Avro, Java's streams, `struct`.
//!
//! No format is parsed. All of these write a key as it is and a number in one of a few ways, so each place near a key is
//! read in each way. The caller keeps a number only if a client has written it to that key.

use std::ops::Range;

use histories::history::sent::words;

/// How far from its key a value is looked for, bytes.
const NEAR: usize = 48;

/// Whether `bytes` has non-text bytes. For speed, non-ASCII letters count as such.
pub(crate) fn is_binary(bytes: &[u8]) -> bool {
    // Without an early exit the loop is vectorised.
    bytes.iter().fold(false, |is_binary, byte| is_binary | !matches!(byte, b'\t'..=b'\r' | b' '..=b'~'))
}

/// Where keys may be: each word, and each part of one that has its length before it and ends in a digit, as those of a load
/// do. The bytes around a key may be letters.
pub(super) fn keys(bytes: &[u8]) -> impl Iterator<Item = Range<usize>> {
    words(bytes).flat_map(move |(start, word)| {
        let whole = start..start + word.len();
        let parts = whole.clone().filter_map(move |at| {
            // MessagePack and CBOR have the type in the other bits.
            let ([.., length, 0, 0, 0] | [.., length]) = bytes[..at] else { return None };
            let part = at..at + usize::from(length & 0x1f);
            let is_part = part.end <= start + word.len() && part.len() < word.len();
            (is_part && bytes[part.clone()].last().is_some_and(u8::is_ascii_digit)).then_some(part)
        });
        std::iter::once(whole).chain(parts)
    })
}

/// Every number that may be written near `key`, with where it begins. Those after the key come first, the nearest first.
pub(super) fn numbers_near(bytes: &[u8], key: Range<usize>) -> impl Iterator<Item = (usize, i64)> {
    let after = key.end..bytes.len().min(key.end + NEAR);
    let before = key.start.saturating_sub(NEAR)..key.start;
    after
        .chain(before.rev())
        .flat_map(|at| numbers(&bytes[at..]).into_iter().flatten().map(move |number| (at, number)))
}

/// The number at the beginning of `bytes`, read in each way. Integers of 8 bytes contain one of 4.
fn numbers(bytes: &[u8]) -> [Option<i64>; 6] {
    let (four, eight) = (bytes.first_chunk().copied(), bytes.first_chunk().copied());
    let whole = |float: f64| (float.fract() == 0.0).then_some(float as i64);
    let varint = varint(bytes);
    [
        four.map(u32::from_le_bytes).map(i64::from),
        four.map(u32::from_be_bytes).map(i64::from),
        eight.map(f64::from_le_bytes).and_then(whole),
        eight.map(f64::from_be_bytes).and_then(whole),
        varint,
        // Zigzag: the lowest bit is the sign.
        varint.filter(|number| number % 2 == 0).map(|number| number / 2),
    ]
}

/// Seven bits in each byte, the lowest first; the highest bit says that another byte follows (LEB128).
fn varint(bytes: &[u8]) -> Option<i64> {
    let last = bytes.iter().take(5).position(|byte| byte & 0x80 == 0)?;
    Some(bytes[..=last].iter().rev().fold(0, |number, byte| number << 7 | i64::from(byte & 0x7f)))
}
