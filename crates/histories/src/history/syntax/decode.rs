//! Turns a file as it was saved into UTF-8: gzip is unpacked, UTF-16 is converted.

use std::io::{self, Cursor, Read};

use flate2::read::MultiGzDecoder;

/// How the files of other compressors begin.
const PACKED: [(&[u8], &str); 4] =
    [(b"PK\x03\x04", "zip"), (b"\xfd7zXZ", "xz"), (b"\x28\xb5\x2f\xfd", "zstd"), (b"BZh", "bzip2")];

/// The text of `input`, whether it is plain, compressed with gzip, or UTF-16 as PowerShell's `>` writes it.
///
/// # Errors
/// If `input` cannot be read, or is compressed in another way.
pub fn decoded<'a>(input: impl Read + 'a) -> io::Result<Box<dyn Read + 'a>> {
    let (mut start, mut input) = peek(input)?;
    if start.starts_with(&[0x1f, 0x8b]) {
        (start, input) = peek(MultiGzDecoder::new(input))?;
    }
    if let Some((_, name)) = PACKED.iter().find(|(magic, _)| start.starts_with(magic)) {
        let why = format!("it is packed with {name}: expected text or gzip; unpack it first");
        return Err(io::Error::new(io::ErrorKind::InvalidData, why));
    }
    // Without a byte order mark, the first two characters of a history are ASCII.
    let unit = match start[..] {
        [0xFF, 0xFE, ..] | [1..0x80, 0, 1..0x80, 0, ..] => u16::from_le_bytes,
        [0xFE, 0xFF, ..] | [0, 1..0x80, 0, 1..0x80, ..] => u16::from_be_bytes,
        _ => return Ok(input),
    };
    Ok(Box::new(Utf16 { input, unit, undecoded: Vec::new(), text: Cursor::default() }))
}

/// The first bytes, and the whole input again.
fn peek<'a>(mut input: impl Read + 'a) -> io::Result<(Vec<u8>, Box<dyn Read + 'a>)> {
    let mut start = Vec::new();
    input.by_ref().take(5).read_to_end(&mut start)?;
    Ok((start.clone(), Box::new(Cursor::new(start).chain(input))))
}

/// Fails on damaged text. `encoding_rs_io` would replace it, and so make different values equal.
struct Utf16<R> {
    input: R,
    unit: fn([u8; 2]) -> u16,
    /// The first half of a surrogate pair, whose second half is in the next chunk.
    undecoded: Vec<u8>,
    text: Cursor<Vec<u8>>,
}

impl<R: Read> Read for Utf16<R> {
    fn read(&mut self, into: &mut [u8]) -> io::Result<usize> {
        const CHUNK: usize = 16 * 1024;
        if self.text.position() == self.text.get_ref().len() as u64 {
            let mut bytes = std::mem::take(&mut self.undecoded);
            let ended = self.input.by_ref().take(CHUNK as u64).read_to_end(&mut bytes)? < CHUNK;
            let mut units: Vec<u16> = bytes.as_chunks().0.iter().map(|pair| (self.unit)(*pair)).collect();
            if !ended && units.pop_if(|last| (0xD800..0xDC00).contains(last)).is_some() {
                self.undecoded = bytes.split_off(bytes.len() - 2);
            }
            let text = String::from_utf16(&units).ok().filter(|_| bytes.len().is_multiple_of(2));
            let broken = || io::Error::new(io::ErrorKind::InvalidData, "it begins as UTF-16, but is not");
            self.text = Cursor::new(text.ok_or_else(broken)?.into_bytes());
        }
        self.text.read(into)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_surrogate_pair_may_span_two_chunks() {
        for front in ["ab", "abc"] {
            let text = front.to_owned() + &"🦀".repeat(10_000);
            for order in [u16::to_le_bytes, u16::to_be_bytes] {
                let bytes: Vec<u8> = text.encode_utf16().flat_map(order).collect();
                assert_eq!(io::read_to_string(decoded(&bytes[..]).unwrap()).unwrap(), text);
                assert!(io::read_to_string(decoded(&bytes[..bytes.len() - 1]).unwrap()).is_err());
            }
        }
    }
}
