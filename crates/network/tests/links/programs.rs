//! Small random socket programs, and all results that they can observe without a link.
//!
//! On loopback, a system call has taken effect at the other end when it returns. Therefore all possible results are found
//! by executing the steps of both ends in every order.

use std::collections::BTreeSet;
use std::io::{ErrorKind, Read, Write};
use std::net::{Shutdown, SocketAddr, TcpListener, TcpStream};
use std::thread;
use std::time::{Duration, Instant};

use histories::seed::Rng;
use socket2::SockRef;

use super::support::{LONG, patient, reset};

/// A step of one end of a connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Act {
    /// Sends a word.
    Send,
    HalfClose,
    /// Reads until a word or the end of the stream.
    Read,
    ReadToEnd,
    Close,
    /// Closes with a reset: a linger time of 0.
    Reset,
}

const WORD: &[u8] = b"word";

/// The steps of the connecting and the accepting end.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Program(pub [Vec<Act>; 2]);

/// The result of a step.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Seen {
    Written,
    /// The write failed, as the connection was closed.
    Refused,
    /// The number of bytes read, and whether the end of the stream followed.
    Read(usize, Option<Over>),
}

/// How the other end closed the connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Over {
    End,
    Reset,
}

/// The results of both ends.
pub type Outcome = [Vec<Seen>; 2];

/// Whether `seen` is `possible` if resets take time to arrive: a write may succeed before.
pub fn is_late(seen: &Outcome, possible: &Outcome) -> bool {
    let same = |(seen, possible): (&Seen, &Seen)| {
        seen == possible || (*seen, *possible) == (Seen::Written, Seen::Refused)
    };
    (0..2).all(|end| seen[end].len() == possible[end].len() && seen[end].iter().zip(&possible[end]).all(same))
}

impl Program {
    /// A random program without deadlocks.
    pub fn draw(rng: &mut Rng) -> Self {
        loop {
            let program = Self::draw_any(rng);
            if program.comes_to_an_end() {
                return program;
            }
        }
    }

    fn comes_to_an_end(&self) -> bool {
        let (mut at, mut sent, mut read, mut ended) = ([0; 2], [0; 2], [0; 2], [false; 2]);
        loop {
            let before = at;
            for (one, other) in [(0, 1), (1, 0)] {
                match self.0[one].get(at[one]) {
                    None => continue,
                    Some(Act::Read) if read[one] == sent[other] && !ended[other] => continue,
                    Some(Act::ReadToEnd) if !ended[other] => continue,
                    Some(Act::Send) => sent[one] += u32::from(!ended[one]),
                    Some(Act::Read) => read[one] = sent[other].min(read[one] + 1),
                    Some(Act::ReadToEnd) => read[one] = sent[other],
                    Some(Act::HalfClose | Act::Close | Act::Reset) => ended[one] = true,
                }
                at[one] += 1;
            }
            if at == before {
                return ended == [true; 2] && (0..2).all(|end| at[end] == self.0[end].len());
            }
        }
    }

    fn draw_any(rng: &mut Rng) -> Self {
        let end = |rng: &mut Rng| {
            let mut acts: Vec<_> = (0..rng.below(4))
                .map(|_| [Act::Send, Act::HalfClose, Act::Read, Act::ReadToEnd][rng.below(4) as usize])
                .collect();
            acts.push([Act::Close, Act::Reset][usize::from(rng.below(4) == 0)]);
            acts
        };
        Self([end(rng), end(rng)])
    }

    /// All results that are possible without a link.
    pub fn outcomes(&self) -> BTreeSet<Outcome> {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        listener.set_nonblocking(true).unwrap();
        let mut seen = BTreeSet::new();
        // The end that continues whenever both could. Each iteration changes the last choice that has an alternative.
        let mut order: Vec<usize> = Vec::new();
        loop {
            seen.insert(self.in_order(&listener, &mut order));
            while order.pop_if(|turn| *turn == 1).is_some() {}
            match order.last_mut() {
                Some(turn) => *turn = 1,
                None => return seen,
            }
        }
    }

    /// Executes the steps in `order`, then those of the connecting end first.
    fn in_order(&self, listener: &TcpListener, order: &mut Vec<usize>) -> Outcome {
        let opener = TcpStream::connect(listener.local_addr().unwrap()).unwrap();
        opener.set_nonblocking(true).unwrap();
        let mut ends = [End::new(&self.0[0]), End::new(&self.0[1])];
        ends[0].stream = Some(opener);
        let mut at = 0;
        let mut stuck: Option<Instant> = None;
        while ends.iter().any(|end| !end.is_done()) {
            let free = ends.iter().all(|end| !end.is_done());
            if free && order.len() == at {
                order.push(0);
            }
            let first = if free { order[at] } else { usize::from(ends[0].is_done()) };
            let moved = [first, 1 - first].into_iter().any(|turn| ends[turn].step(listener));
            if moved {
                at += usize::from(free);
                stuck = None;
            } else {
                // Only if the system delays an event.
                assert!(stuck.get_or_insert_with(Instant::now).elapsed() < LONG, "{self:?} is stuck");
                thread::yield_now();
            }
        }
        ends.map(|end| end.seen)
    }

    /// Runs the program several times with random pauses. `address` leads to the listener.
    pub fn run(&self, listener: &TcpListener, address: SocketAddr, times: u64, seed: u64) -> Vec<Outcome> {
        // Non-blocking, so that accepting can have a deadline.
        SockRef::from(listener).set_read_timeout(Some(LONG)).unwrap();
        let freely = |place: usize, stream: &dyn Fn() -> TcpStream| -> Vec<_> {
            let mut rng = Rng::new(seed, ["opener", "acceptor"][place]);
            let mut once = |_| {
                let mut end = End::new(&self.0[place]);
                pause(&mut rng);
                end.stream = Some(patient(stream()));
                while !end.is_done() {
                    pause(&mut rng);
                    assert!(end.step(listener), "{self:?} waits for ever after {:?}", end.seen);
                }
                end.seen
            };
            (0..times).map(&mut once).collect()
        };
        thread::scope(|scope| {
            let openers = scope.spawn(|| freely(0, &|| TcpStream::connect(address).unwrap()));
            let acceptors = freely(1, &|| listener.accept().unwrap().0);
            openers.join().unwrap().into_iter().zip(acceptors).map(|(one, other)| [one, other]).collect()
        })
    }
}

/// Pauses before some steps, so that the other end or the link can continue first.
fn pause(rng: &mut Rng) {
    match rng.below(8) {
        0 => thread::yield_now(),
        // time itself is tested
        1 => thread::sleep(Duration::from_micros(rng.below(300))),
        _ => {}
    }
}

/// One end of a connection while it executes its steps.
struct End<'a> {
    acts: &'a [Act],
    stream: Option<TcpStream>,
    read: usize,
    /// Kept from the first call that reported it: a reset is reported only once, the end of the stream every time.
    over: Option<Over>,
    seen: Vec<Seen>,
}

impl<'a> End<'a> {
    fn new(acts: &'a [Act]) -> Self {
        Self { acts, stream: None, read: 0, over: None, seen: Vec::new() }
    }

    fn is_done(&self) -> bool {
        self.acts.is_empty()
    }

    /// Executes the next step. Returns false if it would block.
    fn step(&mut self, listener: &TcpListener) -> bool {
        let Some((act, later)) = self.acts.split_first() else { return false };
        let Some(stream) = &mut self.stream else {
            let Ok((stream, _)) = listener.accept() else { return false };
            stream.set_nonblocking(true).unwrap();
            self.stream = Some(stream);
            return true;
        };
        let result = match act {
            Act::Send => stream.write_all(WORD).map(|()| WORD.len()),
            Act::HalfClose => stream.shutdown(Shutdown::Write).map(|()| 0),
            Act::Read => stream.read(&mut [0; WORD.len()][self.read..]),
            Act::ReadToEnd => stream.read(&mut [0; 64]),
            Act::Close => Ok(self.stream.take().map(drop)).map(|_| 0),
            Act::Reset => Ok(self.stream.take().map(reset)).map(|_| 0),
        };
        let kind = result.as_ref().map_err(|error| error.kind());
        if kind == Err(ErrorKind::WouldBlock) {
            return false;
        }
        if kind == Err(ErrorKind::ConnectionReset) {
            self.over.get_or_insert(Over::Reset);
        }
        self.seen.push(match act {
            Act::Read | Act::ReadToEnd => {
                let bytes = *kind.unwrap_or(&0);
                self.read += bytes;
                if bytes == 0 {
                    self.over.get_or_insert(Over::End);
                } else if *act == Act::ReadToEnd || self.read < WORD.len() {
                    return true;
                }
                Seen::Read(std::mem::take(&mut self.read), self.over.filter(|_| bytes == 0))
            }
            _ if kind.is_ok() => Seen::Written,
            _ => Seen::Refused,
        });
        self.acts = later;
        true
    }
}
