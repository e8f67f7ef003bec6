//! The bytes of a file. Copies share their pages, and zeros take no room, since engines reserve large files.

use std::collections::BTreeMap;
use std::fs::File;
use std::io;
use std::ops::Range;
use std::os::unix::fs::FileExt as _;
use std::sync::Arc;

use super::{PAGE, SECTOR};

type Page = [u8; PAGE as usize];
const ZEROS: Page = [0; PAGE as usize];

/// Bytes within one sector.
#[derive(Clone, Debug)]
pub struct Sector {
    pub offset: u64,
    pub bytes: Box<[u8]>,
}

impl Sector {
    pub fn range(&self) -> Range<u64> {
        self.offset..self.offset + self.bytes.len() as u64
    }
}

/// Equal bytes give equal values: no page is all zeros, and none has anything beyond the size.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct Content {
    size: u64,
    /// By their number.
    pages: BTreeMap<u64, Arc<Page>>,
}

impl Content {
    pub fn size(&self) -> u64 {
        self.size
    }

    /// The memory that it takes, in bytes.
    pub fn weight(&self) -> u64 {
        self.pages.len() as u64 * PAGE
    }

    pub fn to_vec(&self) -> Vec<u8> {
        let pages = (0..self.size.div_ceil(PAGE)).flat_map(|number| self.page(number));
        pages.copied().take(self.size as usize).collect()
    }

    /// Whether it has these bytes, of which none is zero.
    pub fn contains(&self, bytes: &[u8]) -> bool {
        let pairs =
            self.pages.keys().map(|number| [self.page(*number).as_slice(), self.page(number + 1)].concat());
        pairs.into_iter().any(|pair| pair.windows(bytes.len()).take(PAGE as usize).any(|part| part == bytes))
    }

    fn page(&self, number: u64) -> &Page {
        self.pages.get(&number).map_or(&ZEROS, |page| page)
    }

    pub fn write(&mut self, Sector { offset, bytes }: &Sector) {
        self.size = self.size.max(offset + bytes.len() as u64);
        self.change(offset / PAGE, |page| {
            page[(offset % PAGE) as usize..][..bytes.len()].copy_from_slice(bytes)
        });
    }

    pub fn resize(&mut self, size: u64) {
        if size < self.size {
            self.pages.split_off(&size.div_ceil(PAGE));
            self.change(size / PAGE, |page| page[(size % PAGE) as usize..].fill(0));
        }
        self.size = size;
    }

    fn change(&mut self, number: u64, change: impl FnOnce(&mut Page)) {
        let page = Arc::make_mut(self.pages.entry(number).or_insert_with(|| Arc::new(ZEROS)));
        change(page);
        if *page == ZEROS {
            self.pages.remove(&number);
        }
    }

    /// Those parts of `bytes`, written at `offset`, that change something.
    pub fn differences(&self, mut offset: u64, mut bytes: &[u8]) -> Vec<Sector> {
        let mut sectors = Vec::new();
        while !bytes.is_empty() {
            let page = &self.page(offset / PAGE)[(offset % PAGE) as usize..];
            let is_same =
                |length: usize| offset + length as u64 <= self.size && page[..length] == bytes[..length];
            let mut length = bytes.len().min(page.len());
            if !is_same(length) {
                // What is overwritten can reach the disk without the size that the rest needs.
                let end = (offset + 1).next_multiple_of(SECTOR);
                length =
                    length.min((if offset < self.size { end.min(self.size) } else { end } - offset) as usize);
                sectors.extend((!is_same(length)).then(|| Sector { offset, bytes: bytes[..length].into() }));
            }
            (offset, bytes) = (offset + length as u64, &bytes[length..]);
        }
        sectors
    }

    /// The offsets of the pages within `range` that have anything but zeros.
    pub fn pages_in(&self, range: Range<u64>) -> impl Iterator<Item = u64> {
        self.pages.range(range.start / PAGE..range.end.div_ceil(PAGE)).map(|(number, _)| number * PAGE)
    }

    /// `file` must be empty.
    pub fn save(&self, file: &File) -> io::Result<()> {
        file.set_len(self.size)?;
        let pages: Vec<_> = self.pages.iter().collect();
        // Each run is copied, so none is longer than 1 MiB.
        for run in pages.chunks(256).flat_map(|part| part.chunk_by(|(one, _), (next, _)| **next == **one + 1))
        {
            let offset = run[0].0 * PAGE;
            let bytes = run.iter().map(|(_, page)| page.as_slice()).collect::<Vec<_>>().concat();
            file.write_all_at(&bytes[..bytes.len().min((self.size - offset) as usize)], offset)?;
        }
        Ok(())
    }
}
