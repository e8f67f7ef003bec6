//! The interface on machines that cannot trace: everything refuses, and no [`Tracer`] can exist.

use std::convert::Infallible;
use std::env::consts::{ARCH, OS};
use std::io;
use std::os::fd::{OwnedFd, RawFd};
use std::path::{Path, PathBuf};

use crate::outcome::{Counts, Loss};
use crate::record::{Recording, Taping};
use crate::settings::{Disk, EditListener, FileSystem, Point, Skew, Traced};

fn refusal() -> io::Error {
    let reason = format!("tracing a node needs Linux on x86-64, and this is {OS} on {ARCH}");
    io::Error::new(io::ErrorKind::Unsupported, reason)
}

pub fn probe(_what: Traced) -> Result<(), String> {
    Err(refusal().to_string())
}

pub fn enter(_entrance: RawFd, _what: Traced) -> io::Result<()> {
    Err(io::ErrorKind::Unsupported.into())
}

#[derive(Debug)]
pub struct Tracer(Infallible);

impl Tracer {
    pub fn start(_name: &str, _what: Traced, _untouched: impl Into<crate::Untouched>) -> io::Result<Self> {
        Err(refusal())
    }

    pub fn entrance(&self) -> io::Result<OwnedFd> {
        match self.0 {}
    }

    pub fn checkpoint(&self) {
        match self.0 {}
    }

    pub fn stall_syncs(&self) {
        match self.0 {}
    }

    pub fn stall_at(
        &self,
        _id: u64,
        _point: Point,
        _number: u64,
        _matches: Box<dyn Fn(&Path) -> bool + Send>,
        _reached: Box<dyn FnOnce(PathBuf) + Send>,
    ) {
        match self.0 {}
    }

    pub fn remove_trap(&self, _id: u64) {
        match self.0 {}
    }

    pub fn release_syncs(&self) {
        match self.0 {}
    }

    pub fn lose_power(&self, _torn: Option<u64>) -> io::Result<Loss> {
        match self.0 {}
    }

    pub fn set_file_system(&self, _model: FileSystem) {
        match self.0 {}
    }

    pub fn set_disk(&self, _disk: Disk) {
        match self.0 {}
    }

    pub fn set_clock(&self, _skew: Skew) {
        match self.0 {}
    }

    pub fn report_edits(&self, _listener: EditListener) {
        match self.0 {}
    }

    pub fn record(&self, _taping: Taping) -> io::Result<()> {
        match self.0 {}
    }

    pub fn restart_record(&self, _folder: &Path) {
        match self.0 {}
    }

    pub fn record_stop(&self) {
        match self.0 {}
    }

    pub fn peek_record(&self) -> Recording {
        match self.0 {}
    }

    pub fn take_record(&self) -> (Recording, Option<io::Error>) {
        match self.0 {}
    }

    pub fn counts(&self) -> Counts {
        match self.0 {}
    }
}
