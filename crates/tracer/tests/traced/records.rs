//! Crash states that are built from a record, against copies of the real files and against the rules one by one.

use std::collections::{BTreeMap, BTreeSet, HashSet};
use std::fs;
use std::path::Path;
use std::time::Duration;

use libc::{O_APPEND, O_DIRECT, O_DSYNC, O_TRUNC};
use rand_core::{Rng as _, SeedableRng as _};
use rand_pcg::Pcg64;
use tracer::FileSystem::{self, Ext4, Posix};
use tracer::old_calls::{SYS_link, SYS_mkdir, SYS_open, SYS_rename, SYS_unlink};
use tracer::record::{
    Entry, Failure, Files, Lost, Moment, Pattern, Point, Recording, Sector, Taping, Tear, Timeline,
};

use crate::edges::{SYNC, WRITE, submit};
use crate::node::{DISK, Node, Process, wait_until};

/// The content of each file, by its path in the node's folder.
pub type Folder = BTreeMap<String, Vec<u8>>;

pub fn begin(node: &Node, files: Files, mut failing: Option<Failure>) -> Process {
    let fails = Box::new(move |failure, _: &Path| failing.take_if(|wanted| *wanted == failure).is_some());
    node.tracer
        .record(Taping { root: "/".into(), files, pause: Duration::ZERO, fails, kills: Box::new(|_| false) })
        .unwrap();
    node.puppet()
}

pub fn end(node: &Node) -> Recording {
    let (recording, error) = node.tracer.take_record();
    assert!(error.is_none(), "{error:?}");
    recording
}

pub fn real(node: &Node) -> Folder {
    let (mut files, mut folders) = (Folder::new(), vec![node.path("")]);
    while let Some(folder) = folders.pop() {
        for path in fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().path()) {
            match path.is_dir() {
                true => folders.push(path),
                false => _ = files.insert(name(node, &path), fs::read(&path).unwrap()),
            }
        }
    }
    files
}

fn name(node: &Node, path: &Path) -> String {
    path.strip_prefix(node.path("")).unwrap().display().to_string()
}

fn plain(node: &Node, files: &Files) -> Folder {
    let content = |entry: &Entry| match entry {
        Entry::File(_, content) => Some(content.to_vec()),
        _ => None,
    };
    let of = |entry: &Entry| {
        if let Entry::HardLink(first) = entry { content(&files.0[first]) } else { content(entry) }
    };
    files.0.iter().filter_map(|(path, entry)| Some((name(node, path), of(entry)?))).collect()
}

fn states(node: &Node, recording: &Recording, point: usize, model: FileSystem) -> BTreeSet<Folder> {
    let timeline = Timeline::new(recording, model);
    let crash = timeline.crash(recording, point);
    crash
        .distinct_patterns()
        .into_iter()
        .map(|pattern| plain(node, &crash.files(&crash.lose(pattern))))
        .collect()
}

/// Whether a power loss at the end of `recording` can leave `found`, by any loss and not only by those that a search tries. No two
/// writes may have the same letter, so that it is plain which data has survived. All choices of the rest are tried.
pub fn allows(node: &Node, recording: &Recording, model: FileSystem, found: &Folder) -> bool {
    let timeline = Timeline::new(recording, model);
    let crash = timeline.crash(recording, recording.points.len() - 1);
    let is_in = |sector: &Sector, file: &Vec<u8>| {
        file.iter().skip(sector.offset as usize).zip(&sector.bytes).any(|(one, other)| one == other)
    };
    let is_seen =
        |piece| crash.sector(piece).is_some_and(|sector| found.values().any(|file| is_in(sector, file)));
    let mut losses = HashSet::from([crash.keeping(is_seen)]);
    for also in crash.pieces().iter().filter(|piece| crash.sector(**piece).is_none()) {
        let with = |lost: &Lost| crash.keeping(|piece| piece == *also || !lost.has(piece));
        losses.extend(losses.iter().filter(|lost| lost.has(*also)).map(with).collect::<Vec<_>>());
    }
    losses.iter().any(|lost| plain(node, &crash.files(lost)) == *found)
}

/// Each file as `name=` and its runs of equal bytes.
pub fn shown(folder: &Folder) -> String {
    let run = |run: &[u8]| format!("{}{}", if run[0] == 0 { '_' } else { run[0] as char }, run.len());
    let file = |(name, bytes): (&String, &Vec<u8>)| {
        format!("{name}={}", bytes.chunk_by(u8::eq).map(run).collect::<String>())
    };
    folder.iter().map(file).collect::<Vec<_>>().join(" ")
}

/// All states at the end of `script`, in each model.
fn outcomes(failing: Option<Failure>, script: impl Fn(&Process)) -> [Vec<String>; 2] {
    let node = Node::new(DISK);
    script(&begin(&node, Files::default(), failing));
    let recording = end(&node);
    [Ext4, Posix].map(|model| {
        let all = states(&node, &recording, recording.points.len() - 1, model);
        all.iter().map(shown).collect::<BTreeSet<_>>().into_iter().collect()
    })
}

/// A file that exists for good, with this content.
fn stored(puppet: &Process, name: &str, text: &str) -> i64 {
    let fd = puppet.store(name, text);
    puppet.sync_folder(".");
    fd
}

/// One random call, which may fail. Only with `is_any` may it do what the live disk takes for durable.
fn act(puppet: &Process, random: &mut Pcg64, letter: char, is_any: bool) {
    let mut below = |count: u64| (random.next_u64() % count) as usize;
    let names = ["a", "b", "c", "d/a", "d/b"];
    let (name, other) = (names[below(5)], names[below(5)]);
    let (text, offset) = (letter.to_string().repeat(1 + below(1500)), below(6000));
    let open = |flags: i32| {
        puppet.attempt(SYS_open, &format!("'{name} {} 420", flags | libc::O_RDWR | libc::O_CREAT))
    };
    let on = |fd: i64, call: i64, rest: String| {
        puppet.attempt(call, format!("{fd} {rest}").trim_end());
        puppet.attempt(libc::SYS_close, &fd.to_string());
    };
    match below(if is_any { 13 } else { 10 }) {
        0 | 1 => on(open(O_APPEND), libc::SYS_write, format!("'{text} {}", text.len())),
        2 | 3 => on(open(0), libc::SYS_pwrite64, format!("'{text} {} {offset}", text.len())),
        4 | 5 => on(open(0), libc::SYS_fsync, String::new()),
        6 if name == other && !is_any => {}
        6 => _ = puppet.attempt(SYS_rename, &format!("'{name} '{other}")),
        7 => _ = puppet.attempt(SYS_unlink, &format!("'{name}")),
        8 => _ = puppet.attempt(SYS_mkdir, "'d 493"),
        9 => puppet.sync_folder("."),
        10 => on(open(0), libc::SYS_ftruncate, offset.to_string()),
        11 => on(open(O_TRUNC), libc::SYS_write, format!("'{text} {}", text.len())),
        _ => _ = puppet.attempt(SYS_link, &format!("'{name} '{other}")),
    }
}

#[test]
fn a_state_that_loses_nothing_is_the_real_folder_and_can_be_installed() {
    for seed in 0..20 {
        let (node, mut random) = (Node::new(DISK), Pcg64::seed_from_u64(seed));
        fs::write(node.path("a"), "there before").unwrap();
        fs::create_dir(node.path("d")).unwrap();
        let (before, puppet) = (real(&node), begin(&node, Files::default(), None));
        let mut copies = Vec::new();
        for _ in 0..12 {
            ('a'..'e').for_each(|letter| act(&puppet, &mut random, letter, true));
            puppet.call(libc::SYS_sync, "");
            copies.push(real(&node));
        }
        let recording = end(&node);
        let timeline = Timeline::new(&recording, Posix);
        let points = (0..recording.points.len()).filter(|point| recording.points[*point].call == "sync");
        assert_eq!(points.clone().count(), copies.len());
        for (point, copy) in points.zip(copies) {
            let mut files = timeline.crash(&recording, point).files(&Lost::default());
            files.fill_in(&recording.found);
            files.install(&Path::to_owned).unwrap();
            assert!(real(&node) == copy, "seed {seed}, point {point}");
        }
        recording.found.install(&Path::to_owned).unwrap();
        assert!(real(&node) == before, "seed {seed}");
    }
}

#[test]
fn a_power_loss_in_a_run_leaves_a_state_that_posix_allows() {
    for seed in 0..40 {
        let perform = |puppet: Process| {
            let mut random = Pcg64::seed_from_u64(seed);
            ('a'..'m').for_each(|letter| act(&puppet, &mut random, letter, false));
        };
        let (live, recorded) = (Node::new(DISK), Node::new(DISK));
        perform(live.puppet());
        live.cut();
        perform(begin(&recorded, Files::default(), None));
        assert!(
            allows(&recorded, &end(&recorded), Posix, &real(&live)),
            "seed {seed}: {}",
            shown(&real(&live))
        );
    }
}

/// By the definition: the kernel has written each sector at some moment since the last sync, with what it held then.
#[test]
fn each_sector_of_each_state_is_as_it_was_at_some_time_since_the_sync() {
    let mut count = 0;
    for seed in 0..30 {
        let (node, mut random) = (Node::new(DISK), Pcg64::seed_from_u64(seed));
        let puppet = begin(&node, Files::default(), None);
        let fd = stored(&puppet, "a", &"o".repeat(3000));
        let mut copies = vec![real(&node).remove("a").unwrap()];
        for letter in ["p", "q", "r", "s", "t"] {
            let offset = random.next_u64() as usize % (copies[copies.len() - 1].len() + 1);
            puppet.write_at(fd, offset, &letter.repeat(1 + random.next_u64() as usize % 5000));
            copies.push(real(&node).remove("a").unwrap());
        }
        let recording = end(&node);
        for model in [Ext4, Posix] {
            for state in states(&node, &recording, recording.points.len() - 1, model) {
                count += 1;
                assert!(state["a"].len() >= 3000);
                for (number, sector) in state["a"].chunks(512).enumerate() {
                    let was_so = |copy: &Vec<u8>| {
                        let mut then = copy.chunks(512).nth(number).unwrap_or_default().to_vec();
                        // The size may be ahead of the data.
                        then.resize(sector.len().max(then.len()), 0);
                        then == sector
                    };
                    assert!(copies.iter().any(was_so), "seed {seed}, {model:?}, sector {number}");
                }
            }
        }
    }
    assert!(count > 1500, "{count}");
}

#[test]
fn three_writes_to_different_sectors_survive_in_all_eight_ways() {
    let [ext4, posix] = outcomes(None, |puppet| {
        let fd = stored(puppet, "a", &"o".repeat(1536));
        [(0, "p"), (512, "q"), (1024, "r")]
            .iter()
            .for_each(|(at, letter)| puppet.write_at(fd, *at, &letter.repeat(512)));
    });
    assert_eq!((ext4.len(), &ext4), (8, &posix));
}

#[test]
fn only_posix_leaves_zeros_in_the_middle_of_an_append() {
    let [ext4, posix] =
        outcomes(None, |puppet| puppet.write(stored(puppet, "a", &"o".repeat(512)), &"n".repeat(1024)));
    assert_eq!(ext4, ["a=o512", "a=o512_1024", "a=o512n1024", "a=o512n512", "a=o512n512_512"]);
    assert_eq!(Vec::from_iter(posix.iter().filter(|state| !ext4.contains(state))), ["a=o512_512n512"]);
}

#[test]
fn on_ext4_a_sync_commits_the_journal_only_as_far_as_its_file_needs() {
    let is_saved = |sync: &dyn Fn(&Process, i64, i64)| {
        let [ext4, _] = outcomes(None, |puppet| {
            let (other, moved) = (stored(puppet, "other", "oo"), stored(puppet, "a", "o"));
            puppet.call(SYS_rename, "'a 'b");
            sync(puppet, other, moved);
        });
        ext4.iter().all(|state| state.starts_with("b="))
    };
    let data_of = |puppet: &Process, fd: i64| _ = puppet.call(libc::SYS_fdatasync, &fd.to_string());
    assert!(
        is_saved(&|puppet, _, _| puppet.sync_folder(".")) && is_saved(&|puppet, _, moved| puppet.sync(moved))
    );
    assert!(
        !is_saved(&|puppet, other, _| puppet.sync(other))
            && !is_saved(&|puppet, _, moved| data_of(puppet, moved))
    );
    for (offset, expected) in [(0, false), (2, true)] {
        let writes = |puppet: &Process, other, _| {
            puppet.write_at(other, offset, "n");
            data_of(puppet, other);
        };
        assert_eq!(is_saved(&writes), expected);
    }
}

/// Writes a page of this letter with `O_DIRECT`.
pub fn write_directly(puppet: &Process, name: &str, letter: char, offset: usize) {
    let buffer =
        puppet.call(libc::SYS_mmap, &format!("0 4096 3 {} -1 0", libc::MAP_PRIVATE | libc::MAP_ANONYMOUS));
    puppet.poke(buffer, &letter.to_string().repeat(4096));
    puppet.call(libc::SYS_pwrite64, &format!("{} {buffer} 4096 {offset}", puppet.open(name, O_DIRECT)));
}

#[test]
fn on_ext4_a_direct_write_is_durable_in_place_and_otherwise_with_the_journal() {
    let states = |offset, commits: bool| {
        let [ext4, _] = outcomes(None, |puppet| {
            stored(puppet, "a", &"o".repeat(4096));
            write_directly(puppet, "a", 'n', offset);
            commits.then(|| puppet.sync_folder("."));
        });
        ext4
    };
    assert_eq!(states(0, false), ["a=n4096"]);
    assert_eq!(states(4096, false)[0], "a=o4096");
    assert_eq!(states(4096, true), ["a=o4096n4096"]);
}

#[test]
fn only_posix_reorders_names_and_not_those_of_one_file() {
    let [ext4, posix] = outcomes(None, |puppet| {
        stored(puppet, "a", "o");
        stored(puppet, "x", "p");
        puppet.call(SYS_link, "'a 'b");
        puppet.call(SYS_unlink, "'a");
        puppet.call(SYS_unlink, "'x");
    });
    assert_eq!(ext4, ["a=o1 b=o1 x=p1", "a=o1 x=p1", "b=o1", "b=o1 x=p1"]);
    assert!(
        posix.contains(&"a=o1".to_owned()) && posix.iter().all(|state| state.contains("o1")),
        "{posix:?}"
    );
}

#[test]
fn a_sync_does_not_cover_what_is_written_while_it_waits() {
    let node = Node::new(DISK);
    let (fails, kills) = (Box::new(|_, _: &Path| false), Box::new(|_: &_| false));
    let pause = Duration::from_secs(1);
    node.tracer.record(Taping { root: "/".into(), files: Files::default(), pause, fails, kills }).unwrap();
    let (syncer, writer) = (node.puppet(), node.puppet());
    let (synced, written) = (syncer.open("a", O_APPEND), writer.open("a", O_APPEND));
    syncer.write(synced, "o");
    syncer.send(&format!("call {} {synced}", libc::SYS_fsync));
    let call = || fs::read_to_string(format!("/proc/{}/syscall", syncer.pid)).unwrap();
    wait_until("the sync has begun", || call().starts_with(&format!("{} ", libc::SYS_fsync)));
    // The tracer takes a call of the writer only after that of the syncer, or with it.
    writer.open("a", 0);
    writer.write(written, "n");
    assert_eq!(syncer.next(), Some(0));
    let recording = end(&node);
    let all = states(&node, &recording, recording.points.len() - 1, Ext4);
    assert_eq!(Vec::from_iter(all.iter().map(shown)), ["a=o1", "a=o1_1", "a=o1n1"]);
}

/// By the definition: a kill leaves the cache alone, so two records with a kill between them are like one.
#[test]
fn a_record_that_is_continued_after_a_kill_has_the_states_of_an_unbroken_one() {
    for seed in 0..30 {
        let (whole, parted) = (Node::new(DISK), Node::new(DISK));
        let perform = |puppet: &Process, letters: std::ops::Range<char>| {
            let mut random = Pcg64::seed_from_u64(seed + letters.start as u64 * 100);
            letters.for_each(|letter| act(puppet, &mut random, letter, true));
        };
        let puppet = begin(&whole, Files::default(), None);
        [('a'..'i'), ('i'..'o')].into_iter().for_each(|letters| perform(&puppet, letters));
        perform(&begin(&parted, Files::default(), None), 'a'..'i');
        let (unbroken, first) = (end(&whole), end(&parted));
        let timeline = Timeline::new(&first, Posix);
        let kill = timeline.crash(&first, first.points.len() - 1);
        perform(&begin(&parted, kill.files(&Lost::default()), None), 'i'..'o');
        let continued = kill.continued(end(&parted));
        for (one, other) in
            [((&whole, &unbroken), (&parted, &continued)), ((&parted, &continued), (&whole, &unbroken))]
        {
            for state in states(one.0, one.1, one.1.points.len() - 1, Ext4).iter().step_by(3) {
                assert!(allows(other.0, other.1, Ext4, state), "seed {seed}: {}", shown(state));
            }
        }
    }
}

#[test]
fn a_state_keeps_times_and_the_attributes_of_folders() {
    let node = Node::new(DISK);
    let puppet = begin(&node, Files::default(), None);
    puppet.call(SYS_mkdir, "'d 493");
    stored(&puppet, "d/a", "o");
    puppet.call(libc::SYS_setxattr, "'d 'user.label 'x 1 0");
    puppet.call(libc::SYS_utimensat, "-100 'd/a {1000,0,2000,0");
    puppet.sync_folder(".");
    let recording = end(&node);
    let timeline = Timeline::new(&recording, Ext4);
    timeline
        .crash(&recording, recording.points.len() - 2)
        .files(&Lost::default())
        .install(&Path::to_owned)
        .unwrap();
    assert_eq!(
        fs::metadata(node.path("d/a")).unwrap().modified().unwrap(),
        std::time::UNIX_EPOCH + Duration::from_secs(2000)
    );
    assert_eq!(node.puppet().call(libc::SYS_getxattr, "'d 'user.label 0 0"), 1);
}

#[test]
fn a_node_is_killed_before_the_call_of_its_point() {
    let node = Node::new(DISK);
    let (fails, kills) =
        (Box::new(|_, _: &Path| false), Box::new(|point: &Point| point.moment == Moment::Rename));
    node.tracer
        .record(Taping { root: "/".into(), files: Files::default(), pause: Duration::ZERO, fails, kills })
        .unwrap();
    let puppet = node.puppet();
    puppet.store("a", "o");
    puppet.send(&format!("call {} 'a 'b", SYS_rename));
    assert_eq!((puppet.next(), shown(&real(&node))), (None, "a=o1".to_owned()));
    end(&node);
}

#[test]
fn only_posix_needs_a_sync_of_the_folder() {
    let [ext4, posix] = outcomes(None, |puppet| _ = puppet.store("a", "n"));
    assert_eq!((ext4, posix), (vec!["a=n1".to_owned()], vec![String::new(), "a=n1".to_owned()]));
}

#[test]
fn a_rename_over_a_file_can_overtake_the_data_but_on_ext4_not_the_size() {
    let [ext4, posix] = outcomes(None, |puppet| {
        stored(puppet, "a", "o");
        puppet.write(puppet.open("new", 0), "n");
        puppet.call(SYS_rename, "'new 'a");
    });
    assert_eq!(ext4, ["a=_1", "a=n1", "a=o1", "a=o1 new=", "a=o1 new=n1"]);
    assert_eq!(posix[0], "a=");
    let after = |commits: usize| {
        let [ext4, _] = outcomes(None, |puppet| {
            stored(puppet, "a", "o");
            puppet.write(puppet.open("new", 0), "n");
            puppet.call(SYS_rename, "'new 'a");
            (0..commits).for_each(|number| _ = puppet.store(&format!("other{number}"), "o"));
        });
        ext4.len()
    };
    assert_eq!((after(2), after(3)), (2, 1));
}

#[test]
fn a_write_that_syncs_covers_only_its_pages() {
    let [ext4, _] = outcomes(None, |puppet| {
        let fd = stored(puppet, "a", &"o".repeat(8192));
        puppet.write_at(fd, 0, "p");
        puppet.write_at(fd, 4096, "q");
        puppet.write_at(puppet.open("a", O_DSYNC), 8191, "r");
    });
    assert_eq!(ext4, ["a=o4096q1o4094r1", "a=p1o4095q1o4094r1"]);
}

#[test]
fn stores_to_a_mapping_are_lost_outside_the_range_of_an_msync() {
    let [ext4, _] = outcomes(None, |puppet| {
        let fd = stored(puppet, "a", "o");
        puppet.call(libc::SYS_ftruncate, &format!("{fd} {}", 8 << 20));
        let address = puppet.call(libc::SYS_mmap, &format!("0 {} 3 1 {fd} 0", 8 << 20));
        puppet.poke(address, "p");
        puppet.poke(address + (6 << 20), "q");
        puppet.call(libc::SYS_msync, &format!("{address} 4096 {}", libc::MS_SYNC));
    });
    assert_eq!(ext4, ["a=p1_6291455q1_2097151", "a=p1_8388607"]);
}

#[test]
fn a_request_of_linux_aio_is_recorded() {
    let [ext4, _] = outcomes(None, |puppet| {
        let fd = stored(puppet, "a", "oo");
        assert_eq!(submit(puppet, fd, &[(WRITE, 0, 0, "p"), (SYNC, 0, 0, ""), (WRITE, 0, 1, "q")]), 3);
    });
    assert_eq!(ext4, ["a=p1o1", "a=p1q1"]);
}

#[test]
fn on_posix_a_failed_sync_drops_its_pages_unless_they_are_written_again() {
    let script = |writes_again: bool| {
        move |puppet: &Process| {
            let fd = puppet.open("a", 0);
            puppet.write(fd, "n");
            assert_eq!(puppet.attempt(libc::SYS_fsync, &fd.to_string()), -i64::from(libc::EIO));
            if writes_again {
                puppet.write_at(fd, 0, "n");
            }
            puppet.sync(fd);
            puppet.sync_folder(".");
        }
    };
    let [ext4, posix] = outcomes(Some(Failure::Sync), script(false));
    assert_eq!(ext4, ["a=n1"]);
    assert_eq!(posix, ["a=", "a=_1", "a=n1"]);
    assert_eq!(outcomes(Some(Failure::Sync), script(true))[1], ["a=n1"]);
}

#[test]
fn a_full_disk_takes_a_part_of_one_write_and_refuses_the_rest_once() {
    let node = Node::new(DISK);
    fs::write(node.path("a"), "o").unwrap();
    let puppet = begin(&node, Files::default(), Some(Failure::FullDisk));
    let write = format!("{} '{} 5000", puppet.open("a", O_APPEND), "n".repeat(5000));
    assert_eq!(
        [(); 3].map(|()| puppet.attempt(libc::SYS_write, &write)),
        [4095, -i64::from(libc::ENOSPC), 5000]
    );
    end(&node);
}

#[test]
fn syncs_renames_and_truncations_are_points() {
    let node = Node::new(DISK);
    let puppet = begin(&node, Files::default(), None);
    let fd = puppet.store("a", "oo");
    puppet.call(libc::SYS_ftruncate, &format!("{fd} 5"));
    puppet.call(SYS_rename, "'a 'b");
    puppet.open("b", O_TRUNC);
    let moments: Vec<Moment> = end(&node).points.iter().map(|point| point.moment).collect();
    assert_eq!(moments, [Moment::Sync, Moment::Rename, Moment::Truncation, Moment::End]);
}

#[test]
fn a_file_that_is_emptied_through_a_link_is_whole_at_the_point_before() {
    let node = Node::new(DISK);
    fs::write(node.path("data"), "oo").unwrap();
    std::os::unix::fs::symlink("data", node.path("link")).unwrap();
    begin(&node, Files::default(), None).open("link", O_TRUNC);
    let recording = end(&node);
    assert_eq!(Vec::from_iter(states(&node, &recording, 0, Ext4).iter().map(shown)), ["data=o2"]);
}

#[test]
fn a_change_that_was_not_seen_spoils_the_record() {
    let node = Node::new(DISK);
    begin(&node, Files::default(), None).store("a", "o");
    fs::write(node.path("a"), "n").unwrap();
    let error = node.tracer.take_record().1.unwrap().to_string();
    assert!(error.ends_with("/a was changed in a way that cannot be traced"), "{error}");
}

#[test]
fn a_loss_tells_how_it_divides_a_page() {
    let node = Node::new(DISK);
    let puppet = begin(&node, Files::default(), None);
    let fd = stored(&puppet, "a", &"o".repeat(4096));
    puppet.write_at(fd, 0, "p");
    puppet.write_at(fd, 512, "q");
    puppet.write_at(fd, 4096, &"r".repeat(8192));
    let recording = end(&node);
    let timeline = Timeline::new(&recording, Ext4);
    let crash = timeline.crash(&recording, recording.points.len() - 1);
    let torn = |bytes| Pattern::TornBefore { change: 2, unit: 1, bytes };
    let tears =
        [Pattern::AllBut(1), torn(4096), Pattern::AllBut(0), torn(512)].map(|it| crash.tear(&crash.lose(it)));
    assert_eq!(tears, [Tear::None, Tear::None, Tear::Page, Tear::Append]);
}
