//! Carries out one order for each line of its input, and prints one number for each.

use std::ffi::CString;
use std::io;
use std::os::unix::process::CommandExt as _;
use std::ptr::null_mut;
use std::thread;

use tracer::old_calls::{
    SYS_creat, SYS_link, SYS_mkdir, SYS_open, SYS_rename, SYS_rmdir, SYS_symlink, SYS_time, SYS_unlink,
};

use super::waits;

pub fn run() {
    for line in io::stdin().lines() {
        let line = line.unwrap();
        let words: Vec<&str> = line.split(' ').collect();
        let answer = match words[..] {
            ["call", number, ref arguments @ ..] => call(number.parse().unwrap(), arguments),
            ["address", argument] => value(argument),
            ["word", address] => unsafe { *(value(address) as *const i64) },
            ["poke", address, text] => {
                unsafe { (value(address) as *mut u8).copy_from(text.as_ptr(), text.len()) };
                0
            }
            ["read", "gettimeofday"] => {
                let mut time = libc::timeval { tv_sec: 0, tv_usec: 0 };
                unsafe { libc::gettimeofday(&raw mut time, null_mut()) };
                time.tv_sec * waits::SECOND + time.tv_usec * 1000
            }
            ["read", "time"] => (unsafe { libc::time(null_mut()) }) * waits::SECOND,
            ["read", "raw-gettimeofday"] => {
                raw(|time| unsafe { libc::syscall(libc::SYS_gettimeofday, time, 0_u64) }, 1000)
            }
            ["read", "raw-clock_gettime"] => {
                raw(|time| unsafe { libc::syscall(libc::SYS_clock_gettime, 0_u64, time) }, 1)
            }
            ["read", "raw-time"] => raw(|time| unsafe { libc::syscall(SYS_time, time) }, 0),
            ["read", clock] => waits::now(clock.parse().unwrap()),
            ["wait", way, clock, span] => waits::wait(way, clock.parse().unwrap(), span.parse().unwrap()),
            ["enter", fd] => tracer::enter(fd.parse().unwrap(), crate::node::DISK).map(|()| 0).unwrap(),
            // Prints how often a clock went back until the next line came.
            ["race"] => race(),
            // Another thread than the first starts the puppet again, which gives the answer.
            ["exec"] => panic!("{:?}", thread::spawn(|| super::command("second-puppet").exec()).join()),
            // The child takes the further orders.
            ["fork"] => match unsafe { libc::fork() } {
                0 => 0,
                _ => loop {
                    unsafe { libc::pause() };
                },
            },
            _ => panic!("no order {line}"),
        };
        println!("{answer}");
    }
}

fn race() -> i64 {
    let clocks = [libc::CLOCK_MONOTONIC, libc::CLOCK_MONOTONIC_COARSE, libc::CLOCK_BOOTTIME];
    let (mut last, mut steps_back) = ([0; 3], 0);
    let mut input = libc::pollfd { fd: 0, events: libc::POLLIN, revents: 0 };
    println!("0");
    while unsafe { libc::poll(&raw mut input, 1, 0) } == 0 {
        for (index, clock) in clocks.into_iter().enumerate().cycle().take(300) {
            let now = waits::now(clock);
            steps_back += i64::from(now < last[index]);
            last[index] = now;
        }
    }
    steps_back
}

fn raw(read: impl Fn(*mut [i64; 2]) -> i64, unit_ns: i64) -> i64 {
    let mut time = [0; 2];
    assert!(read(&raw mut time) >= 0);
    time[0] * waits::SECOND + time[1] * unit_ns
}

/// An argument is a number, a text after `'`, a list of one buffer with the text after `[`, or numbers with commas after `{`.
fn value(argument: &str) -> i64 {
    let leak = |text: &str| CString::new(text).unwrap().into_raw() as i64;
    match argument.split_at(1) {
        ("'", text) => leak(text),
        ("[", text) => Box::into_raw(Box::new([leak(text), text.len() as i64])) as i64,
        ("{", words) => words.split(',').map(value).collect::<Vec<_>>().leak().as_ptr() as i64,
        _ => argument.parse().unwrap(),
    }
}

/// The call that has replaced an old one.
#[expect(non_upper_case_globals, reason = "the names of the C library")]
fn modern(number: i64, arguments @ [a, b, c, ..]: [i64; 6]) -> (i64, [i64; 6]) {
    let here = libc::AT_FDCWD.into();
    match number {
        SYS_open => (libc::SYS_openat, [here, a, b, c, 0, 0]),
        SYS_creat => {
            (libc::SYS_openat, [here, a, (libc::O_CREAT | libc::O_WRONLY | libc::O_TRUNC).into(), b, 0, 0])
        }
        SYS_mkdir => (libc::SYS_mkdirat, [here, a, b, 0, 0, 0]),
        SYS_unlink => (libc::SYS_unlinkat, [here, a, 0, 0, 0, 0]),
        SYS_rmdir => (libc::SYS_unlinkat, [here, a, libc::AT_REMOVEDIR.into(), 0, 0, 0]),
        SYS_link => (libc::SYS_linkat, [here, a, here, b, 0, 0]),
        SYS_symlink => (libc::SYS_symlinkat, [a, here, b, 0, 0, 0]),
        SYS_rename => (libc::SYS_renameat2, [here, a, here, b, 0, 0]),
        _ => (number, arguments),
    }
}

/// An error is negative.
fn call(number: i64, arguments: &[&str]) -> i64 {
    let mut values = [0_i64; 6];
    for (slot, argument) in values.iter_mut().zip(arguments) {
        *slot = value(argument);
    }
    let (number, [a, b, c, d, e, f]) =
        if cfg!(target_arch = "x86_64") { (number, values) } else { modern(number, values) };
    match unsafe { libc::syscall(number, a, b, c, d, e, f) } {
        -1 => -i64::from(io::Error::last_os_error().raw_os_error().unwrap()),
        result => result,
    }
}
