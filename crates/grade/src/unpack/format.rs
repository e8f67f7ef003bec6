//! Tells archives by their content, because students and platforms rename them freely.

use std::fs::File;
use std::io::{self, BufRead, Read, Seek as _};
use std::path::Path;
use std::sync::LazyLock;

use regex::bytes::Regex;

/// The size of a tar's header, which is the longest signature, bytes.
const BLOCK: usize = 512;
/// Maximum memory of the xz decoder, KiB. `xz -9` needs a quarter of it, but an archive can ask for 4 GiB.
const XZ_MEMORY_KIB: u32 = 256 << 10;
/// Extensions of documents and programs that are zips inside, and are meant to stay whole.
const NOT_ARCHIVES: [&str; 14] = [
    "docx", "xlsx", "pptx", "odt", "ods", "odp", "pages", "key", "numbers", "epub", "jar", "war", "whl",
    "pyz",
];

/// The extension of an archive. Canvas and browsers number a second copy as `x.tar-1.gz` and `x.tar (1).gz`.
static EXTENSION: LazyLock<Regex> = LazyLock::new(|| {
    let pattern = r"(?i)(\.tar(-\d+| ?\(\d+\))?)?\.(zip|tar|gz|tgz|xz|txz|bz2|tbz2?|zst|tzst|7z|rar)$";
    // The pattern is constant and valid.
    Regex::new(pattern).expect("a valid pattern")
});

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Format {
    Zip,
    Tar,
    /// A tar or a single file.
    Compressed(Compression),
    /// A known format that cannot be unpacked, with its name.
    Unsupported(&'static str),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Compression {
    Gzip,
    Bzip2,
    Xz,
    Zstd,
}

impl Format {
    /// The format of a file, which is rewound afterwards; `None`: it is not an archive.
    pub(super) fn of(file: &mut File) -> io::Result<Option<Self>> {
        let start = start(file)?;
        file.rewind()?;
        Ok(Self::of_start(&start))
    }

    pub(super) fn of_start(start: &[u8]) -> Option<Self> {
        Some(match start {
            _ if is_tar(start) => Format::Tar,
            [b'P', b'K', 3, 4, ..] | [b'P', b'K', 5, 6, ..] | [b'P', b'K', 7, 8, ..] => Format::Zip,
            [0x1f, 0x8b, ..] => Format::Compressed(Compression::Gzip),
            [b'B', b'Z', b'h', b'1'..=b'9', ..] => Format::Compressed(Compression::Bzip2),
            [0xfd, b'7', b'z', b'X', b'Z', 0, ..] => Format::Compressed(Compression::Xz),
            [0x28, 0xb5, 0x2f, 0xfd, ..] => Format::Compressed(Compression::Zstd),
            [b'7', b'z', 0xbc, 0xaf, ..] => Format::Unsupported("7z"),
            [b'R', b'a', b'r', b'!', 0x1a, ..] => Format::Unsupported("RAR"),
            _ => return None,
        })
    }
}

impl Compression {
    pub(super) fn decoder(self, source: impl BufRead + 'static) -> io::Result<Box<dyn Read>> {
        Ok(match self {
            Compression::Gzip => Box::new(flate2::bufread::MultiGzDecoder::new(source)),
            Compression::Bzip2 => Box::new(bzip2::bufread::MultiBzDecoder::new(source)),
            Compression::Xz => Box::new(lzma_rust2::XzReader::new_mem_limit(source, true, XZ_MEMORY_KIB)),
            Compression::Zstd => {
                Box::new(ruzstd::decoding::StreamingDecoder::new(source).map_err(io::Error::other)?)
            }
        })
    }
}

/// Reads as much as is needed to tell the format.
pub(super) fn start(source: &mut dyn Read) -> io::Result<Vec<u8>> {
    let mut start = Vec::new();
    source.take(BLOCK as u64).read_to_end(&mut start)?;
    Ok(start)
}

/// Old tars have no signature, but every header has a checksum. An empty tar consists of zeroes.
fn is_tar(start: &[u8]) -> bool {
    if start.len() < BLOCK {
        return false;
    }
    let mut header = tar::Header::from_byte_slice(&start[..BLOCK]).clone();
    let stated = header.cksum().ok();
    header.set_cksum();
    stated == header.cksum().ok() || start.iter().all(|byte| *byte == 0)
}

fn format_of(path: &Path) -> Option<Format> {
    let extension = path.extension().unwrap_or_default();
    if NOT_ARCHIVES.iter().any(|whole| extension.eq_ignore_ascii_case(whole)) {
        return None;
    }
    let mut file = crate::tree::open(path).ok()?;
    file.metadata().ok().filter(|about| about.is_file())?;
    Format::of(&mut file).ok()?
}

/// Whether a file is an archive by its content, or claims to be one by its name.
pub fn is_archive(path: &Path) -> bool {
    EXTENSION.is_match(path.as_os_str().as_encoded_bytes()) || format_of(path).is_some()
}

/// Whether a file is an archive, and not of a format that is known to be unsupported.
pub fn is_supported(path: &Path) -> bool {
    is_archive(path) && !matches!(format_of(path), Some(Format::Unsupported(_)))
}

/// A file's name without its extension, which has two parts in `x.tar.gz`.
pub fn stem(path: &Path) -> &[u8] {
    let name = path.file_name().unwrap_or_default().as_encoded_bytes();
    match EXTENSION.find(name) {
        Some(extension) if extension.start() > 0 => &name[..extension.start()],
        _ => path.file_stem().unwrap_or_default().as_encoded_bytes(),
    }
}
