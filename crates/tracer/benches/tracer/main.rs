//! What tracing costs: writes, syncs and readings of the clock, each beside the same call in an untraced process.
//!
//! `cargo bench -p fault-harness-tracer`

use std::fs::File;
use std::hint::black_box;
use std::io::{self, Read as _, Write as _};
use std::os::fd::AsRawFd as _;
use std::os::unix::fs::FileExt as _;
use std::os::unix::process::CommandExt as _;
use std::process::{Command, Stdio};
use std::time::{Instant, SystemTime};

use tracer::{Skew, Traced, Tracer};

const BOTH: Traced = Traced::BOTH;
const MEASURE: &str = "--measure";
const MEBIBYTE: u64 = 1 << 20;
const SAMPLES: usize = 1001;

fn main() -> io::Result<()> {
    if std::env::args().any(|argument| argument == MEASURE) {
        return measure();
    }
    tracer::probe(BOTH).map_err(io::Error::other)?;
    let tracer = Tracer::start("bench", BOTH, Vec::new())?;
    // With drift a reading costs the most.
    tracer.set_clock(Skew { drift: 1e-6, ..Skew::default() });
    let (untraced, traced) = (run(None)?, run(Some(&tracer))?);
    println!("| call | untraced, µs | traced, µs | ratio |\n|---|---|---|---|");
    for ((name, untraced), (_, traced)) in untraced.into_iter().zip(traced) {
        println!("| {name} | {untraced:.2} | {traced:.2} | {:.1} |", traced / untraced);
    }
    Ok(())
}

/// The name of each call, and its median in microseconds.
fn run(tracer: Option<&Tracer>) -> io::Result<Vec<(String, f64)>> {
    // The folder for temporary files may be in memory, where a sync costs nothing.
    let folder = tempfile::tempdir_in(env!("CARGO_TARGET_TMPDIR"))?;
    let mut command = Command::new(std::env::current_exe()?);
    command.arg(MEASURE).current_dir(&folder).stdout(Stdio::piped());
    if let Some(entrance) = tracer.map(Tracer::entrance).transpose()? {
        // SAFETY: `enter` makes only system calls.
        unsafe { command.pre_exec(move || tracer::enter(entrance.as_raw_fd(), BOTH)) };
    }
    let (mut child, mut text) = (command.spawn()?, String::new());
    child.stdout.take().ok_or(io::ErrorKind::BrokenPipe)?.read_to_string(&mut text)?;
    // A tracer reaps its own.
    if tracer.is_none() {
        child.wait()?;
    }
    let row =
        |line: &str| line.split_once('\t').and_then(|(name, time)| Some((name.into(), time.parse().ok()?)));
    text.lines().map(|line| row(line).ok_or_else(|| io::Error::other(line))).collect()
}

fn measure() -> io::Result<()> {
    time("read the clock", 1000, |_| {
        black_box(SystemTime::now());
        Ok(())
    })?;
    let (_reader, mut pipe) = io::pipe()?;
    time("write 10 bytes to a pipe", 1, |_| pipe.write_all(&[1; 10]))?;
    for mebibytes in [1, 16, 256] {
        let mut file = File::create(format!("{mebibytes}"))?;
        for _ in 0..mebibytes {
            file.write_all(&vec![1; MEBIBYTE as usize])?;
        }
        file.sync_all()?;
        // Each write goes to another page, which has to be saved first.
        let scattered = |sample: u64| sample * 7919 * 4096 % (mebibytes * MEBIBYTE);
        time(&format!("overwrite 100 bytes and sync, {mebibytes} MiB"), 1, |sample| {
            file.write_all_at(&[2; 100], scattered(sample))?;
            file.sync_data()
        })?;
        time(&format!("append 100 bytes, {mebibytes} MiB"), 1, |_| file.write_all(&[3; 100]))?;
    }
    Ok(())
}

fn time(name: &str, calls: u32, mut call: impl FnMut(u64) -> io::Result<()>) -> io::Result<()> {
    let mut samples = Vec::new();
    for sample in 0..SAMPLES as u64 {
        let began = Instant::now();
        (0..calls).try_for_each(|_| call(sample))?;
        samples.push(began.elapsed());
    }
    samples.sort();
    writeln!(io::stdout(), "{name}\t{}", samples[SAMPLES / 2].as_secs_f64() * 1e6 / f64::from(calls))
}
