//! `lock`: never two holders at a time. `fencing`: tokens grow, and the guarded resource refuses an old one.
//!
//! `acquire` returns a fencing token, or nil if the system has none. `write` takes `{"token": T, "value": V}`.
//!
//! A client is **known to hold** a lock from the completion of its `acquire` to the invocation of its `release`, if that
//! release succeeded. Otherwise it may have lost the lock at any time, with its connection for example, and only held
//! it at some moment of its `acquire`.
//!
//! - **two-holders** (`lock`): an `acquire` succeeded from start to end while another client was known to hold the lock,
//!   or two clients were known to hold it at the same time.
//! - **old-token** (`fencing`): two holders got the same token, or one got a smaller token than an `acquire` that had
//!   completed before its own began. A holder that acquires again without a release may get its token again,
//!   also as the new process that it becomes after an operation of unknown outcome.
//! - **stale-write** (`fencing`): a write was accepted under a smaller token than a write that had been accepted before
//!   it began (Kleppmann 2016, "How to do distributed locking").
//!
//! **Sound**: `lock` for every lock that only its holder can release, and `fencing` also for locks with a lease. Only
//! successful operations take part in a proof.
//!
//! A lock may be granted to a second client before the release of the first, which then fails. That is how a broken lock
//! looks, but also one whose holder has lost its session, so `lock` is `unknown`.
//!
//! `fencing` is `unknown` if clients wrote, but no write under an overtaken token was accepted or refused: a resource that
//! ignores tokens would have given the same answers. A write that [failed with an error](Call::output) is neither.
//! If writes under current tokens fail too, there must be so many refusals that chance does not explain them.
//!
//! **Not detected**: a lock that is refused although it is free.
//!
//! Complexity: O(n log n).

use std::cmp::Reverse;

use serde::Deserialize;

use super::{Highest, Violations, counts, for_each_key, proof, whole};
use crate::check::models::show;
use crate::check::plain::{CheckOptions, PlainCheck, PlainResult};
use crate::history::calls::{Call, Calls, ValueId};
use crate::history::hash::FastMap;
use crate::history::reader::STALE_TOKEN;
use crate::history::{Outcome, Value};

pub static LOCK: PlainCheck = PlainCheck {
    name: "lock",
    about: "a lock never has two holders at a time",
    models: &[],
    judge: judge_holders,
};

pub static FENCING: PlainCheck = PlainCheck {
    name: "fencing",
    about: "tokens grow from holder to holder, and no write is accepted under an older token than an earlier write",
    models: &[],
    judge: judge_tokens,
};

/// A successful `acquire`. The numbers are indices into [`Calls::calls`].
struct Grant {
    acquire: u32,
    /// The successful release by the same client, if that was its next step that may have changed the lock.
    release: Option<u32>,
    /// The client's first release, if that failed.
    failed_release: Option<u32>,
    /// Whether the client already had a grant with this token and had not released it.
    is_repeated: bool,
}

/// The operations on one lock, in order of invocation. Only those of known outcome are listed.
#[derive(Default)]
struct Lock {
    grants: Vec<Grant>,
    refused: Vec<u32>,
    writes: Vec<u32>,
}

impl Lock {
    fn of(calls: &Calls, order: &[u32]) -> Result<Lock, String> {
        let mut lock = Lock::default();
        // For each process, the index in `grants` of the grant that it has not released.
        let mut held: FastMap<u32, usize> = FastMap::default();
        for &index in order {
            let call = &calls.calls[index as usize];
            match (calls.name(call), call.outcome) {
                ("acquire" | "lock", Outcome::Ok) => {
                    let before = held.insert(call.process, lock.grants.len());
                    let token = before.map(|at| calls.calls[lock.grants[at].acquire as usize].output);
                    let is_repeated = token == Some(call.output);
                    lock.grants.push(Grant {
                        acquire: index,
                        release: None,
                        failed_release: None,
                        is_repeated,
                    });
                }
                ("acquire" | "lock", Outcome::Fail) => lock.refused.push(index),
                ("release" | "unlock", Outcome::Ok) => {
                    if let Some(at) = held.remove(&call.process) {
                        lock.grants[at].release = Some(index);
                    }
                }
                ("release" | "unlock", Outcome::Fail) => {
                    if let Some(at) = held.get(&call.process) {
                        lock.grants[*at].failed_release.get_or_insert(index);
                    }
                }
                ("acquire" | "lock" | "release" | "unlock", Outcome::Info) => {
                    held.remove(&call.process);
                }
                ("write", Outcome::Ok | Outcome::Fail) => lock.writes.push(index),
                ("write" | "snapshot", _) => {}
                (other, _) => {
                    return Err(format!(
                        "a lock knows acquire, write and release; this history has `{other}`"
                    ));
                }
            }
        }
        Ok(lock)
    }

    /// Pairs of an `acquire` whose release failed, and another that was granted before that release began.
    fn taken_away(&self, calls: &Calls) -> Vec<[u32; 2]> {
        let call = |index: u32| &calls.calls[index as usize];
        let believed = Highest::of(self.grants.iter().filter_map(|grant| {
            let release = grant.failed_release.filter(|_| grant.release.is_none())?;
            Some((call(grant.acquire).ret, (call(release).invoke, grant.acquire)))
        }));
        let pair = |grant: &Grant| {
            let Call { invoke, ret, .. } = *call(grant.acquire);
            believed.before(invoke).filter(|(end, _)| *end > ret).map(|(_, first)| [first, grant.acquire])
        };
        self.grants.iter().filter_map(pair).collect()
    }

    fn release_of(&self, acquire: u32) -> Option<u32> {
        let at = self.grants.binary_search_by_key(&acquire, |grant| grant.acquire);
        self.grants[at.ok()?].release
    }
}

fn judge_holders(calls: &Calls, _: &CheckOptions) -> Result<PlainResult, String> {
    let call = |index: u32| &calls.calls[index as usize];
    let mut violations = Violations::default();
    let (mut granted, mut released, mut contended) = (0, 0, 0);
    let mut taken_away = Vec::new();
    let keys = for_each_key(calls, |key, order| {
        let lock = Lock::of(calls, order)?;
        let holds = lock.grants.iter().filter_map(|grant| Some((grant.acquire, grant.release?)));
        granted += lock.grants.len() as u64;
        taken_away.extend(lock.taken_away(calls));
        released += holds.clone().count() as u64;
        let holds = Highest::of(
            holds.map(|(acquire, release)| (call(acquire).ret, (call(release).invoke, acquire, release))),
        );
        // The acquire and release of a client that is known to hold the lock from before `from` until after `to`.
        let holder = |from: u32, to: u32| {
            holds.before(from).filter(|(end, ..)| *end > to).map(|(_, acquire, release)| [acquire, release])
        };
        let attempts = lock.grants.iter().map(|grant| &grant.acquire).chain(&lock.refused);
        contended += attempts.filter(|at| holder(call(**at).ret, call(**at).ret).is_some()).count() as u64;
        let clashes = lock.grants.iter().filter_map(|grant| {
            let Call { invoke, ret, .. } = *call(grant.acquire);
            let throughout = holder(invoke, ret).map(|other| (grant.acquire, None, other));
            throughout.or_else(|| Some((grant.acquire, Some(grant.release?), holder(ret, ret)?)))
        });
        let clashes: Vec<(u32, Option<u32>, [u32; 2])> = clashes.collect();
        if let Some(&(acquire, release, other)) = clashes.iter().min_by_key(|clash| clash.1.is_some()) {
            let (first, second) = (call(other[0]).process, call(acquire).process);
            let story = match release {
                None => format!(
                    "p{second} acquired the lock while p{first} held it: p{first} had acquired it before, and released it only afterwards"
                ),
                Some(_) => format!(
                    "p{first} and p{second} held the lock at the same time: both had acquired it before either began to release it"
                ),
            };
            let ops = other.into_iter().chain([acquire]).chain(release).collect();
            violations.add(clashes.len() as u64, proof(calls, "two-holders", key, ops, story));
        }
        Ok(())
    })?;
    if let Some([first, second]) = taken_away.first().map(|pair| pair.map(call)) {
        violations.unknown = Some(format!(
            "p{} acquired the lock (operation {}) before p{} began to release it (acquired in operation {}), and that release failed. \
             A lock without a lease must not do that; one with a lease or a session promises only `fencing`",
            second.process, second.invoke, first.process, first.invoke
        ));
    } else if released == 0 {
        violations.unknown =
            Some("no client acquired a lock and released it: none is known to have held one".into());
    } else if contended == 0 {
        violations.unknown =
            Some("no client asked for a lock while another held it: nothing could have been found".into());
    }
    let evidence = counts([("keys", keys), ("grants", granted), ("contended_attempts", contended)]);
    let stats = counts([
        ("two_holders", violations.total),
        ("not_released", granted - released),
        ("taken_away", taken_away.len() as u64),
    ]);
    Ok(violations.into_result(evidence, stats).given_up_if(!taken_away.is_empty()))
}

/// A token, and the index of the call that has it.
type Token = (i128, u32);

/// Refusals show nothing if random failures, at the rate that was seen, give as many with a higher probability than this.
const BY_CHANCE: f64 = 0.01;

/// What the failures of writes show of the resource.
#[derive(Default)]
struct Failures {
    /// Writes under an overtaken token that were refused.
    stale: u64,
    /// The same, but those that no accepted write separates count once, as one outage may have failed them all.
    stale_apart: usize,
    /// Writes under an overtaken token that failed with an error.
    unclear: usize,
    /// Writes whose token was current, and how many of them failed. It was if its holder was the newest and had not begun to
    /// release it, or if a later write under no greater token was accepted.
    current: u32,
    current_failed: u32,
}

impl Failures {
    /// Adds the writes under one lock. Each list is in order of invocation.
    fn add(&mut self, calls: &Calls, lock: &Lock, granted: &[Token], accepted: &[Token], failed: &[Token]) {
        let call = |token: &Token| &calls.calls[token.1 as usize];
        let (refused, unclear): (Vec<Token>, Vec<Token>) =
            failed.iter().partition(|write| call(write).output == ValueId::NIL);
        self.unclear += overtaken(calls, accepted, &unclear).len();

        let accepted_before =
            |write: &Token| accepted.partition_point(|it| call(it).invoke < call(write).invoke);
        let mut stale: Vec<Token> = overtaken(calls, accepted, &refused).iter().map(|pair| pair.1).collect();
        self.stale += stale.len() as u64;
        stale.dedup_by_key(|write| accepted_before(write));
        self.stale_apart += stale.len();

        // With positions and tokens reversed, the highest before a position is the lowest after it.
        let lowest = Highest::of(accepted.iter().map(|write| (!call(write).invoke, Reverse(write.0))));
        let newest = Highest::of(granted.iter().map(|grant| (call(grant).invoke, *grant)));
        let is_current = |write: &&Token| {
            let ret = call(write).ret;
            let is_held = |(token, acquire): Token| {
                token == write.0
                    && lock.release_of(acquire).is_none_or(|at| ret < calls.calls[at as usize].invoke)
            };
            newest.before(ret).is_some_and(is_held) || lowest.before(!ret).is_some_and(|low| low.0 <= write.0)
        };
        let [passed, failed] =
            [accepted, &refused].map(|writes| writes.iter().filter(is_current).count() as u32);
        self.current += passed + failed;
        self.current_failed += failed;
    }

    /// Why they do not show that the resource compares tokens.
    fn doubt(&self) -> Option<String> {
        let Failures { stale, stale_apart, unclear, current, current_failed } = *self;
        let rate = f64::from(current_failed) / f64::from(current.max(1));
        if stale == 0 && unclear == 0 {
            Some(
                "no write under an old token was answered after a newer holder's write: a resource that ignores tokens would have \
                 passed too. Fewer keys and more clients make such writes likelier"
                    .into(),
            )
        } else if stale == 0 {
            Some(format!(
                "writes under an old token failed ({unclear}), but none is known to have failed for its token: a client program \
                 or an outage may have failed them. Send each write, and give exactly the error `{STALE_TOKEN}` when the resource \
                 refuses one for its token. If there are faults, leave pauses between them"
            ))
        } else {
            (rate.powf(stale_apart as f64) > BY_CHANCE).then(|| {
                format!(
                    "writes under an old token failed ({stale}), but so did {current_failed} of {current} under a current one, so \
                     that may be chance. A longer run would tell"
                )
            })
        }
    }
}

fn judge_tokens(calls: &Calls, _: &CheckOptions) -> Result<PlainResult, String> {
    let call = |index: u32| &calls.calls[index as usize];
    let mut violations = Violations::default();
    let (mut granted, mut written, mut old, mut stale, mut comparable) = (0, 0, 0, 0, false);
    let mut failures = Failures::default();
    let unknown = calls.calls.iter().filter(|call| call.outcome == Outcome::Info);
    let ended: FastMap<u32, u32> = unknown.map(|call| (call.process, call.invoke)).collect();
    let keys = for_each_key(calls, |key, order| {
        let lock = Lock::of(calls, order)?;
        let mut tokens: Vec<Token> = Vec::new();
        for grant in lock.grants.iter().filter(|grant| !grant.is_repeated) {
            let token = token("acquire", &calls.values.get(call(grant.acquire).output))?;
            tokens.extend(token.map(|token| (token, grant.acquire)));
        }
        let (mut accepted, mut failed): (Vec<Token>, Vec<Token>) = Default::default();
        for &write in &lock.writes {
            let token = token_of_write(&calls.values.get(call(write).input))?;
            let list = if call(write).outcome == Outcome::Ok { &mut accepted } else { &mut failed };
            list.extend(token.map(|token| (token, write)));
        }
        granted += tokens.len() as u64;
        written += accepted.len() as u64;
        comparable |= tokens.len() > 1 || accepted.iter().any(|(token, _)| *token != accepted[0].0);

        let mut clashes = overtaken(calls, &tokens, &tokens);
        tokens.sort_unstable();
        let may_be_one_client = |earlier: u32, later: u32| {
            ended.get(&call(earlier).process).is_some_and(|end| *end < call(later).invoke)
                && lock.release_of(earlier).is_none()
        };
        let equal =
            tokens.windows(2).filter(|two| two[0].0 == two[1].0 && !may_be_one_client(two[0].1, two[1].1));
        clashes.extend(equal.map(|two| (two[0], two[1])));
        clashes.sort_by_key(|(_, (_, later))| *later);
        clashes.dedup_by_key(|(_, (_, later))| *later);
        old += clashes.len() as u64;
        if let Some(&((high, earlier), (low, later))) = clashes.first() {
            let (first, second) = (call(earlier).process, call(later).process);
            let story = match high == low {
                true => format!("p{first} acquired the lock with the token {high}, and so did p{second}"),
                false => format!(
                    "p{first} had acquired the lock with the token {high}, yet p{second} acquired it afterwards with the smaller token {low}"
                ),
            };
            // A holder may get its token again, unless it has released the lock or got another token in between.
            let ends_hold = |grant: &Grant| {
                let is_between =
                    (earlier..later).contains(&grant.acquire) && call(grant.acquire).process == first;
                let has_other_token = call(grant.acquire).output != call(earlier).output;
                has_other_token.then_some(grant.acquire).or(grant.release).filter(|_| is_between)
            };
            let end =
                (first == second && high == low).then(|| lock.grants.iter().find_map(ends_hold)).flatten();
            let ops = [earlier, later].into_iter().chain(end).collect();
            violations.add(clashes.len() as u64, proof(calls, "old-token", key, ops, story));
        }

        failures.add(calls, &lock, &tokens, &accepted, &failed);
        let clashes = overtaken(calls, &accepted, &accepted);
        stale += clashes.len() as u64;
        if let Some(&((high, earlier), (low, later))) = clashes.first() {
            let story = format!(
                "p{}'s write under the token {high} had been accepted, yet p{}'s later write under the older token {low} was accepted too",
                call(earlier).process,
                call(later).process
            );
            let mut proof = proof(calls, "stale-write", key, vec![earlier, later], story);
            let grants = tokens.iter().filter(|(token, _)| [low, high].contains(token));
            proof.context = grants.map(|(_, acquire)| *acquire).take(2).collect();
            violations.add(clashes.len() as u64, proof);
        }
        Ok(())
    })?;
    if !comparable {
        violations.unknown =
            Some("no lock had two holders with a token: nothing could have been found".into());
    } else if stale == 0 && calls.calls.iter().any(|call| calls.name(call) == "write") {
        violations.unknown = failures.doubt();
    }
    let evidence = counts([("keys", keys), ("tokens", granted), ("accepted_writes", written)]);
    let stats =
        counts([("old_tokens", old), ("stale_writes", stale), ("stale_writes_refused", failures.stale)]);
    Ok(violations.into_result(evidence, stats))
}

/// Pairs of a call of `earlier` and a call of `later` that began after it had completed, and has a smaller token.
fn overtaken(calls: &Calls, earlier: &[Token], later: &[Token]) -> Vec<(Token, Token)> {
    let call = |token: &Token| &calls.calls[token.1 as usize];
    let highest = Highest::of(earlier.iter().map(|token| (call(token).ret, *token)));
    let pair = |low: &Token| Some((highest.before(call(low).invoke).filter(|high| high.0 > low.0)?, *low));
    later.iter().filter_map(pair).collect()
}

/// Some clients answer `true` where there is no token.
fn token(f: &str, value: &Value) -> Result<Option<i128>, String> {
    match whole(value) {
        None if !matches!(value, Value::Nil | Value::Bool(_)) => {
            Err(format!("the token of `{f}` is a whole number or nil; this history has {value}"))
        }
        token => Ok(token),
    }
}

fn token_of_write(input: &Value) -> Result<Option<i128>, String> {
    #[derive(Deserialize)]
    struct Write {
        token: serde_json::Value,
    }
    if let Value::Json(text) = input
        && let Ok(write) = serde_json::from_str::<Write>(text)
    {
        return token("write", &Value::from_json(&write.token));
    }
    Err(format!("`write` takes a map with a token and a value; this history has {}", show(input)))
}
