//! Makes a vDSO with the stub in it. All 64-bit processes have the same vDSO, so it is made once, from that of this process.

use std::collections::BTreeMap;
use std::fs;
use std::io;
use std::ops::Range;

use super::stub;

/// Offsets in the structures of ELF (elf(5)).
const E_PHOFF: usize = 32;
const E_SHOFF: usize = 40;
const E_PHNUM: usize = 56;
const E_SHNUM: usize = 60;
const PROGRAM_HEADER: usize = 56;
const P_FILESZ: usize = 32;
const P_MEMSZ: usize = 40;
const SECTION_HEADER: usize = 64;
const SH_TYPE: usize = 4;
const SH_OFFSET: usize = 24;
const SH_SIZE: usize = 32;
const SH_LINK: usize = 40;
const SHT_DYNSYM: usize = 11;
const SYMBOL: usize = 24;
const ST_VALUE: usize = 8;

pub(super) struct Vdso {
    pub(super) original: Vec<u8>,
    pub(super) patched: Vec<u8>,
    /// The offset of the stub.
    pub(super) stub: usize,
}

fn unsupported(reason: &str) -> io::Error {
    io::Error::new(io::ErrorKind::Unsupported, reason)
}

fn own() -> io::Result<Vec<u8>> {
    let maps = fs::read("/proc/self/maps")?;
    let range = addresses(&String::from_utf8_lossy(&maps))
        .ok_or_else(|| unsupported("this kernel has no vDSO, so start it without `vdso=0`"))?;
    // SAFETY: the kernel keeps the vDSO mapped and readable.
    Ok(unsafe { std::slice::from_raw_parts(range.start as *const u8, range.len()) }.to_vec())
}

/// The offset of each function, by its name.
pub fn vdso_functions() -> io::Result<BTreeMap<String, usize>> {
    let image = Image(own()?);
    let symbols = image.symbols().into_iter().flatten();
    Ok(symbols.filter_map(|(name, symbol)| Some((name, image.get(symbol + ST_VALUE, 8)?))).collect())
}

impl Vdso {
    pub(super) fn new() -> io::Result<Self> {
        let original = own()?;
        let stub = original.len().saturating_sub(stub::LENGTH);
        let patched = patch(Image(original.clone()), stub).ok_or_else(|| {
            unsupported("the vDSO of this kernel has no room for another clock, so try another kernel")
        })?;
        Ok(Self { original, patched, stub })
    }
}

fn addresses(maps: &str) -> Option<Range<usize>> {
    let line = maps.lines().find(|line| line.ends_with(" [vdso]"))?;
    let (start, end) = line.split(' ').next()?.split_once('-')?;
    Some(usize::from_str_radix(start, 16).ok()?..usize::from_str_radix(end, 16).ok()?)
}

struct Image(Vec<u8>);

impl Image {
    fn get(&self, offset: usize, length: usize) -> Option<usize> {
        Some(
            self.0
                .get(offset..offset + length)?
                .iter()
                .rfold(0, |value, byte| value << 8 | usize::from(*byte)),
        )
    }

    fn set(&mut self, offset: usize, length: usize, value: usize) -> Option<()> {
        self.0.get_mut(offset..offset + length)?.copy_from_slice(&value.to_le_bytes()[..length]);
        Some(())
    }

    /// The name of each symbol, without its processor's prefix, and the offset of its entry.
    fn symbols(&self) -> Option<Vec<(String, usize)>> {
        let sections = self.headers(E_SHOFF, E_SHNUM, SECTION_HEADER)?;
        let table = *sections.iter().find(|header| self.get(*header + SH_TYPE, 4) == Some(SHT_DYNSYM))?;
        let names = self.get(sections.get(self.get(table + SH_LINK, 4)?)? + SH_OFFSET, 8)?;
        let first = self.get(table + SH_OFFSET, 8)?;
        let named = |symbol| {
            let name = self.0.get(names + self.get(symbol, 4)?..)?.split(|byte| *byte == 0).next()?;
            Some((
                String::from_utf8_lossy(name)
                    .trim_start_matches("__vdso_")
                    .trim_start_matches("__kernel_")
                    .to_owned(),
                symbol,
            ))
        };
        (first..first + self.get(table + SH_SIZE, 8)?).step_by(SYMBOL).map(named).collect()
    }

    /// The offsets of the headers in a table, given the fields that have its start and their number.
    fn headers(&self, start: usize, count: usize, length: usize) -> Option<Vec<usize>> {
        let start = self.get(start, 8)?;
        Some((0..self.get(count, 2)?).map(|index| start + index * length).collect())
    }
}

/// The vDSO is linked at address 0, so addresses in it are offsets.
fn patch(mut image: Image, start: usize) -> Option<Vec<u8>> {
    let size = image.0.len();
    let segments = image.headers(E_PHOFF, E_PHNUM, PROGRAM_HEADER)?;
    let loaded = segments.into_iter().find(|header| image.get(*header, 4) == Some(libc::PT_LOAD as usize))?;
    if image.get(loaded + P_MEMSZ, 8)? > start {
        return None;
    }
    image.set(loaded + P_FILESZ, 8, size)?;
    image.set(loaded + P_MEMSZ, 8, size)?;

    let sections = image.headers(E_SHOFF, E_SHNUM, SECTION_HEADER)?;
    let mut original = None;
    for (name, symbol) in image.symbols()? {
        let entry = match name.as_bytes() {
            b"clock_gettime" => {
                original = image.get(symbol + ST_VALUE, 8);
                stub::CLOCK_GETTIME
            }
            b"gettimeofday" => stub::GETTIMEOFDAY,
            b"time" => stub::TIME,
            _ => continue,
        };
        image.set(symbol + ST_VALUE, 8, start + entry)?;
    }

    // Only debuggers read the section headers, so the stub may take their place. The second field is `e_shstrndx` too.
    if sections.last()? + SECTION_HEADER > start {
        image.set(E_SHOFF, 8, 0)?;
        image.set(E_SHNUM, 4, 0)?;
    }
    image.0[start..].copy_from_slice(&stub::CODE);
    image.set(start, 8, original?.wrapping_sub(start))?;
    Some(image.0)
}
