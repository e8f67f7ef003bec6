//! Random calls, against a model that keeps whole copies of everything: of each file as it is and as it was synced, and of the
//! folder after each change of a name, or trim that follows one.

use std::collections::BTreeMap;
use std::fs;
use std::ops::Range;
use std::os::unix::fs::MetadataExt as _;

use libc::{O_APPEND, O_DSYNC, O_TRUNC};
use rand_core::{Rng as _, SeedableRng as _};
use rand_pcg::Pcg64;
use tracer::FileSystem;
use tracer::old_calls::{SYS_link, SYS_rename, SYS_unlink};

use crate::node::{DISK, Node, Process};

const NAMES: [&str; 4] = ["a", "b", "c", "d"];
const SECTOR: usize = 512;
const PAGE: usize = 4096;

type Folder = BTreeMap<&'static str, Vec<u8>>;

#[derive(Clone, Default)]
struct File {
    synced: Vec<u8>,
    written: Vec<u8>,
    /// By the last ftruncate.
    set_size: usize,
}

impl File {
    fn write(&mut self, offset: usize, text: &str) {
        self.written.resize(self.written.len().max(offset + text.len()), 0);
        self.written[offset..][..text.len()].copy_from_slice(text.as_bytes());
    }

    fn sync_pages(&mut self, range: Range<usize>) {
        let pages = range.start / PAGE * PAGE..range.end.next_multiple_of(PAGE).min(self.written.len());
        self.synced.resize(self.synced.len().max(pages.end).max(self.set_size), 0);
        self.synced[pages.clone()].copy_from_slice(&self.written[pages]);
    }

    /// Whole pages are zeros at once, and the rest is as if written.
    fn punch(&mut self, range: Range<usize>) {
        let pages = range.start.next_multiple_of(PAGE)..range.end / PAGE * PAGE;
        for (bytes, range) in [(&mut self.written, range), (&mut self.synced, pages)] {
            bytes.iter_mut().take(range.end).skip(range.start).for_each(|byte| *byte = 0);
        }
    }

    /// Each sector is as it was synced or as it was written, and nothing that was synced is cut off.
    fn may_become(&self, found: &[u8], rules: FileSystem) -> bool {
        let mut sectors = (0..).step_by(SECTOR).zip(found.chunks(SECTOR));
        let mut synced = self.synced.clone();
        if rules == FileSystem::Posix {
            synced.resize(self.written.len(), 0);
        }
        (self.synced.len()..=self.written.len()).contains(&found.len())
            && sectors.all(|(at, sector)| {
                [&synced, &self.written]
                    .iter()
                    .any(|version| version.get(at..at + sector.len()) == Some(sector))
            })
    }
}

struct Model {
    rules: FileSystem,
    files: Vec<File>,
    /// The synced names first, and the present ones last. Each leads to an index of `files`.
    folders: Vec<BTreeMap<&'static str, usize>>,
    /// The trims that can be undone, oldest first: the first of `folders` that has it, the file, and what was synced before.
    trims: Vec<(usize, usize, Vec<u8>)>,
}

impl Model {
    /// Names that are links to one file stay so.
    fn new(node: &Node, folder: &Folder, rules: FileSystem) -> Self {
        let inodes: Vec<u64> =
            folder.keys().map(|name| fs::metadata(node.path(name)).unwrap().ino()).collect();
        let first = |inode| inodes.iter().position(|other| other == inode).unwrap();
        let names = folder.keys().copied().zip(inodes.iter().map(first)).collect();
        let file = |bytes: &Vec<u8>| File { synced: bytes.clone(), written: bytes.clone(), set_size: 0 };
        Self { rules, files: folder.values().map(file).collect(), folders: vec![names], trims: Vec::new() }
    }

    fn find(&self, name: &str) -> Option<usize> {
        self.folders.last().unwrap().get(name).copied()
    }

    fn change_names(&mut self) -> &mut BTreeMap<&'static str, usize> {
        self.folders.push(self.folders.last().unwrap().clone());
        self.folders.last_mut().unwrap()
    }

    fn open(&mut self, name: &'static str) -> usize {
        self.find(name).unwrap_or_else(|| {
            let file = self.files.len();
            self.files.push(File::default());
            self.change_names().insert(name, file);
            file
        })
    }

    fn sync(&mut self, files: impl IntoIterator<Item = usize>) {
        for file in files {
            self.files[file].synced = self.files[file].written.clone();
        }
        if self.rules == FileSystem::Ext4 {
            self.sync_names();
        }
    }

    fn sync_names(&mut self) {
        self.folders.drain(..self.folders.len() - 1);
        self.trims.clear();
    }

    /// The file is about to shrink, or to get a hole.
    fn trim(&mut self, file: usize) {
        if self.rules == FileSystem::Ext4 && self.folders.len() > 1 {
            self.trims.push((self.folders.len(), file, self.files[file].synced.clone()));
            self.change_names();
        }
    }

    /// What the file is in the state with this number, if that is before one of its trims.
    fn untrimmed(&self, state: usize, file: usize) -> Option<&Vec<u8>> {
        self.trims.iter().find(|trim| trim.0 > state && trim.1 == file).map(|trim| &trim.2)
    }

    fn sync_pages(&mut self, file: usize, range: Range<usize>) {
        self.files[file].sync_pages(range);
        self.sync([]);
    }

    fn resize(&mut self, file: usize, size: usize) {
        if size < self.files[file].written.len() {
            self.trim(file);
        }
        let file = &mut self.files[file];
        file.written.resize(size, 0);
        file.synced.truncate(size);
        file.set_size = size;
    }

    fn synced(&self) -> Folder {
        let synced = |file: usize| self.untrimmed(0, file).unwrap_or(&self.files[file].synced).clone();
        self.folders[0].iter().map(|(name, file)| (*name, synced(*file))).collect()
    }

    fn allows(&self, found: &Folder) -> bool {
        self.folders.iter().enumerate().any(|(state, names)| {
            names.keys().eq(found.keys())
                && names.iter().all(|(name, file)| match self.untrimmed(state, *file) {
                    Some(bytes) => *bytes == found[name],
                    None => self.files[*file].may_become(&found[name], self.rules),
                })
        })
    }
}

fn step(puppet: &Process, model: &mut Model, random: &mut Pcg64) {
    let mut below = |limit: usize| random.next_u64() as usize % limit;
    let (name, other, offset, choice) = (NAMES[below(4)], NAMES[below(4)], below(10_000), below(26));
    let text = char::from(b'a' + below(26) as u8).to_string().repeat(1 + below(5000));
    match (choice, model.find(name)) {
        (0..=1, Some(_)) => {
            puppet.call(SYS_unlink, &format!("'{name}"));
            model.change_names().remove(name);
        }
        (2..=4, Some(file)) if model.find(other) != Some(file) => {
            puppet.call(SYS_rename, &format!("'{name} '{other}"));
            let names = model.change_names();
            names.remove(name);
            names.insert(other, file);
        }
        (5, _) => {
            let (fd, file) = (puppet.open(name, O_APPEND), model.open(name));
            puppet.call(libc::SYS_writev, &format!("{fd} [{text} 1"));
            let size = model.files[file].written.len();
            model.files[file].write(size, &text);
        }
        (6, _) => {
            let (fd, file) = (puppet.open(name, O_TRUNC), model.open(name));
            model.resize(file, 0);
            puppet.write(fd, &text);
            model.files[file].write(0, &text);
        }
        (7, _) => {
            let (fd, file) = (puppet.open(name, 0), model.open(name));
            puppet.call(libc::SYS_ftruncate, &format!("{fd} {offset}"));
            model.resize(file, offset);
        }
        (8, _) => {
            let (fd, file) = (puppet.open(name, 0), model.open(name));
            puppet.sync(fd);
            model.sync([file]);
        }
        (9, Some(_)) if offset % 2 == 0 => {
            puppet.call(libc::SYS_syncfs, &puppet.open(name, 0).to_string());
            model.sync(0..model.files.len());
            model.sync_names();
        }
        (10..=13, _) => {
            // A plain write or a copy within the kernel, of which some sync.
            let syncs = offset % 3 == 0;
            let (fd, file) = (puppet.open(name, if syncs { O_DSYNC } else { 0 }), model.open(name));
            puppet.call(libc::SYS_lseek, &format!("{fd} {offset} 0"));
            if choice % 2 == 0 {
                puppet.write(fd, &text);
            } else {
                let source = puppet.call(libc::SYS_memfd_create, "'source 0");
                puppet.write_at(source, 0, &text);
                puppet.call(libc::SYS_sendfile, &format!("{fd} {source} 0 {}", text.len()));
            }
            model.files[file].write(offset, &text);
            if syncs {
                model.sync_pages(file, offset..offset + text.len());
            }
        }
        (14..=15, Some(file)) if model.find(other).is_none() => {
            puppet.call(SYS_link, &format!("'{name} '{other}"));
            model.change_names().insert(other, file);
        }
        (16, Some(file)) => {
            let (mode, length) = (libc::FALLOC_FL_PUNCH_HOLE | libc::FALLOC_FL_KEEP_SIZE, 2 * text.len());
            puppet.call(
                libc::SYS_fallocate,
                &format!("{} {mode} {} {length}", puppet.open(name, 0), offset / 2),
            );
            model.trim(file);
            model.files[file].punch(offset / 2..offset / 2 + length);
        }
        (17..=20, Some(file)) if offset / 2 + text.len() <= model.files[file].written.len() => {
            // A store to a mapping, and sometimes an msync of its first page.
            let start =
                puppet.call(libc::SYS_mmap, &format!("0 {} 3 1 {} 0", 4 * PAGE, puppet.open(name, 0)));
            let (offset, page) = (offset / 2, offset / 2 / PAGE * PAGE);
            puppet.poke(start + offset as i64, &text);
            model.files[file].write(offset, &text);
            if choice % 2 == 0 {
                puppet.call(libc::SYS_msync, &format!("{} 1 {}", start + page as i64, libc::MS_SYNC));
                model.sync_pages(file, page..page + 1);
            }
        }
        (21, _) => {
            puppet.sync_folder(".");
            model.sync_names();
        }
        _ => {
            let (fd, file) = (puppet.open(name, 0), model.open(name));
            puppet.write_at(fd, offset, &text);
            model.files[file].write(offset, &text);
        }
    }
}

/// Cuts the power after each few calls. Returns what was on the disk each time, and how often a part of the rest had survived.
fn run(rules: FileSystem, seed: u64, cuts: u64) -> (Vec<Folder>, usize) {
    let node = Node::new(DISK);
    node.tracer.set_file_system(rules);
    let mut random = Pcg64::seed_from_u64(seed);
    let (mut model, mut states, mut survivals) = (Model::new(&node, &Folder::new(), rules), Vec::new(), 0);
    for cut in 0..cuts {
        // The node is killed and started again in between.
        for _ in 0..2 {
            let puppet = node.puppet();
            (0..6).for_each(|_| step(&puppet, &mut model, &mut random));
            puppet.signal(libc::SIGKILL);
        }
        let torn = (cut % 2 == 1).then(|| random.next_u64());
        node.tracer.lose_power(torn).unwrap();
        let found: Folder =
            NAMES.into_iter().filter_map(|name| Some((name, fs::read(node.path(name)).ok()?))).collect();
        assert!(model.allows(&found), "seed {seed}, cut {cut}: no disk could leave this");
        assert!(
            torn.is_some() || found == model.synced(),
            "seed {seed}, cut {cut}: something unsynced survives"
        );
        survivals += usize::from(found != model.synced());
        model = Model::new(&node, &found, rules);
        states.push(found);
    }
    (states, survivals)
}

#[test]
fn each_cut_leaves_a_state_that_the_model_allows() {
    for rules in FileSystem::ALL {
        let (_, survivals) = run(rules, 0, 60);
        assert!(survivals > 15, "something survived only {survivals} of 30 torn cuts");
    }
}

#[test]
fn the_seed_decides_what_survives() {
    assert!(run(FileSystem::Posix, 1, 8) == run(FileSystem::Posix, 1, 8));
}

#[test]
#[ignore = "slow tier: 1,000 power losses"]
fn each_of_many_cuts_leaves_a_state_that_the_model_allows() {
    for seed in 2..12 {
        assert!(run(FileSystem::ALL[seed as usize % 2], seed, 100).1 > 0);
    }
}
