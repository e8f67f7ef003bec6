//! The record of all steps. With a byte of the running hash for each, a replay finds the step at which it diverges, and can verify a
//! part of a run.

use std::fs::{self, File};
use std::io::{self, Write as _};

use tracer::ptrace::Call;

use crate::job::{Job, SCHEDULE};

pub struct Schedule {
    hash: u64,
    steps: Vec<u8>,
    expected: Option<Vec<u8>>,
    file: File,
}

impl Schedule {
    pub fn new(job: &Job) -> io::Result<Self> {
        let expected = job.expected.as_ref().map(fs::read).transpose()?;
        Ok(Self { hash: 0, steps: Vec::new(), expected, file: File::create(job.folder.join(SCHEDULE))? })
    }

    /// Adds a step, and returns whether it is the expected one.
    pub fn add(&mut self, now: u64, call: &Call) -> bool {
        for word in [now, call.tid.0 as u64, call.number as u64] {
            self.hash = (self.hash.rotate_left(29) ^ word).wrapping_mul(0x9e37_79b9_7f4a_7c15);
        }
        self.steps.push((self.hash >> 56) as u8);
        self.expected.as_ref().is_none_or(|expected| expected.get(self.steps.len() - 1) == self.steps.last())
    }

    /// Writes the file, and returns the number of steps and their hash.
    pub fn finish(&mut self) -> io::Result<(u64, u64)> {
        self.file.write_all(&self.steps).map(|()| (self.steps.len() as u64, self.hash))
    }
}
