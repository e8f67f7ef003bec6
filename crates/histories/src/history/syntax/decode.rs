//! Turns a file as it was saved into UTF-8: gzip is unpacked, UTF-16 is converted.

use std::io::{self, Cursor, Read};

use encoding_rs_io::DecodeReaderBytesBuilder;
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
    let unmarked = match start[..] {
        [1..0x80, 0, 1..0x80, 0, ..] => Some(encoding_rs::UTF_16LE),
        [0, 1..0x80, 0, 1..0x80, ..] => Some(encoding_rs::UTF_16BE),
        _ => None,
    };
    Ok(Box::new(DecodeReaderBytesBuilder::new().encoding(unmarked).utf8_passthru(true).build(input)))
}

/// The first bytes, and the whole input again.
fn peek<'a>(mut input: impl Read + 'a) -> io::Result<(Vec<u8>, Box<dyn Read + 'a>)> {
    let mut start = Vec::new();
    input.by_ref().take(5).read_to_end(&mut start)?;
    Ok((start.clone(), Box::new(Cursor::new(start).chain(input))))
}
