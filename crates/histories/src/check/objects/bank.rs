//! `bank`: transfers neither make nor lose money, and overdraw no account. `bank-total` allows negative balances.
//!
//! After Jepsen's `bank` checker. A `read` returns a map of account to balance, or a list of the balances of the accounts 0, 1, 2 ….
//! Each read is judged by itself, and counts as the first of these violations that it has:
//!
//! - **lost**: a final read shows no accounts at all, although the bank was opened.
//! - **unexpected-account**: it shows an account that the bank does not have.
//! - **missing-account**: it has no balance for an account.
//! - **wrong-total**: its balances do not add up to the bank's total.
//! - **negative-balance** (`bank` only).
//!
//! The accounts and the total are those of [`CheckOptions::initial`], or else of the successful `open`, or else of the
//! first read. A single initial number is the total alone. One read need not show all accounts, as some systems do not
//! store empty ones. So where the first read stands in for `open`, a read may leave out accounts, which count as empty,
//! and may show any account that a transfer names.
//!
//! **Sound** for every system whose transfers are atomic and whose reads see a snapshot, however old. Reads that began
//! before `open` completed are ignored, since it need not be atomic. So are later reads of no accounts at all, unless
//! they are final: their snapshot may be older than the bank.
//!
//! **Not detected**: a transfer that is lost or applied twice as a whole, which keeps the total.
//!
//! Complexity: linear in the total size of all reads.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value as Json;

use super::{Violations, counts, for_each_key, proof, whole};
use crate::check::models::{Initial, show};
use crate::check::plain::{CheckOptions, PlainCheck, PlainResult, PlainViolation};
use crate::history::calls::{Call, Calls};
use crate::history::{Outcome, Value};

pub static BANK: PlainCheck = PlainCheck {
    name: "bank",
    about: "each read shows the bank's accounts, with the same total and no negative balance",
    models: &[],
    judge: |calls, options| judge(calls, options, false),
};

pub static BANK_TOTAL: PlainCheck = PlainCheck {
    name: "bank-total",
    about: "each read shows the bank's accounts, with the same total",
    models: &[],
    judge: |calls, options| judge(calls, options, true),
};

/// The balance of each account that is listed; `None` for nil.
type Balances = BTreeMap<String, Option<i128>>;

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Mistake {
    Unexpected,
    Missing,
    Total,
    Negative,
    Lost,
}

fn judge(calls: &Calls, options: &CheckOptions, allows_negative: bool) -> Result<PlainResult, String> {
    let mut violations = Violations::default();
    let (mut reads, mut transfers, mut before_open, mut found) = (0, 0, 0, [0; 5]);
    let keys = for_each_key(calls, |key, order| {
        let bank = Bank::of(calls, order, &options.initial)?;
        transfers += bank.transfers.iter().filter(|at| bank.call(**at).outcome == Outcome::Ok).count() as u64;
        // The number of reads with each mistake, and the first of them.
        let mut mistakes: BTreeMap<Mistake, (u64, u32)> = BTreeMap::new();
        for &read in &bank.reads {
            let shown = calls.values.get(bank.call(read).output);
            if bank.may_precede_open(bank.call(read), &shown) {
                before_open += 1;
                continue;
            }
            reads += 1;
            match bank.mistake(&shown)? {
                Some(Mistake::Negative) if allows_negative => found[Mistake::Negative as usize] += 1,
                Some(mistake) => mistakes.entry(mistake).or_insert((0, read)).0 += 1,
                None => {}
            }
        }
        for (mistake, (count, read)) in mistakes {
            found[mistake as usize] += count;
            violations.add(count, bank.explain(key, mistake, read)?);
        }
        Ok(())
    })?;
    if reads == 0 {
        violations.unknown = Some("no completed read of an open bank: nothing could have been found".into());
    } else if transfers == 0 {
        violations.caveat = Some("no transfer succeeded, so no money moved".into());
    }
    let stats = counts([
        ("unexpected_account", found[Mistake::Unexpected as usize]),
        ("missing_account", found[Mistake::Missing as usize]),
        ("wrong_total", found[Mistake::Total as usize]),
        ("negative_balance", found[Mistake::Negative as usize]),
        ("lost", found[Mistake::Lost as usize]),
        ("reads_before_open", before_open),
    ]);
    Ok(violations.into_result(counts([("keys", keys), ("reads", reads), ("transfers", transfers)]), stats))
}

/// One bank. The numbers of calls are indices into [`Calls::calls`], in order of invocation.
struct Bank<'a> {
    calls: &'a Calls,
    reads: Vec<u32>,
    transfers: Vec<u32>,
    /// The position at which it was open, if the history opens it; `u32::MAX` if that never succeeded.
    opened: Option<u32>,
    accounts: BTreeSet<String>,
    /// The text before each balance in a read of all accounts: `{"a":`, `,"b":` and so on.
    labels: Vec<String>,
    /// Whether the accounts were declared, so that each read must list them all.
    is_declared: bool,
    /// `None` if no read has shown a total.
    total: Option<i128>,
    /// The calls from which the accounts and the total are known; `None` for the initial value.
    accounts_from: Option<u32>,
    total_from: Option<u32>,
}

impl<'a> Bank<'a> {
    fn of(calls: &'a Calls, order: &[u32], initial: &Initial) -> Result<Self, String> {
        let call = |index: u32| &calls.calls[index as usize];
        let (mut opens, mut reads, mut transfers) = (Vec::new(), Vec::new(), Vec::new());
        for &index in order {
            match (calls.name(call(index)), call(index).outcome) {
                ("open", _) => opens.push(index),
                ("read", Outcome::Ok) => reads.push(index),
                ("transfer", _) => transfers.push(index),
                ("read" | "snapshot", _) => {}
                (other, _) => {
                    return Err(format!("a bank knows open, transfer and read; this history has `{other}`"));
                }
            }
        }
        let open = opens.iter().copied().find(|open| call(*open).outcome == Outcome::Ok);
        let opened = (!opens.is_empty()).then(|| open.map_or(u32::MAX, |open| call(open).ret));
        opens.retain(|open| call(*open).outcome != Outcome::Fail);
        if opens.iter().any(|open| call(*open).input != call(opens[0]).input) {
            return Err("a bank is opened twice, with different balances".into());
        }
        let (from, start) = match (initial, open) {
            (Initial::Registers(accounts), _) => {
                let each = accounts.iter().map(|(name, value)| Ok((name.to_string(), balance(value)?)));
                (None, each.collect::<Result<Balances, String>>()?)
            }
            (_, Some(open)) => (Some(open), balances("open", &calls.values.get(call(open).input))?),
            (_, None) => first_whole_read(calls, &reads)?,
        };
        let (total_from, total) = match initial {
            Initial::Value(total) if !total.is_nil() => (None, balance(total)?),
            _ => (from, (!start.is_empty()).then(|| sum(&start))),
        };
        let is_declared = open.is_some() || matches!(initial, Initial::Registers(_));
        let label = |(at, name): (usize, &String)| {
            format!("{}{}:", if at == 0 { '{' } else { ',' }, Json::from(name.as_str()))
        };
        let labels = start.keys().enumerate().map(label).collect();
        let accounts = start.into_keys().collect();
        let mut bank = Bank {
            calls,
            reads,
            transfers,
            opened,
            accounts,
            labels,
            is_declared,
            total,
            accounts_from: from,
            total_from,
        };
        if !is_declared {
            bank.add_accounts_of_transfers();
        }
        Ok(bank)
    }

    fn call(&self, index: u32) -> &'a Call {
        &self.calls.calls[index as usize]
    }

    fn add_accounts_of_transfers(&mut self) {
        let distinct: BTreeSet<_> = self.transfers.iter().map(|index| self.call(*index).input).collect();
        for input in distinct {
            let transfer = self.calls.values.get(input).to_json();
            let named = ["from", "to"].into_iter().filter_map(|side| transfer.get(side));
            self.accounts.extend(named.map(|account| Value::from_json(account).plain()));
        }
    }

    fn may_precede_open(&self, read: &Call, shown: &Value) -> bool {
        self.opened.is_some_and(|opened| {
            read.invoke < opened || is_empty(shown) && !self.calls.final_reads.contains(&read.invoke)
        })
    }

    fn mistake(&self, shown: &Value) -> Result<Option<Mistake>, String> {
        if self.opened.is_some() && is_empty(shown) {
            return Ok(Some(Mistake::Lost));
        }
        let (total, is_negative) = match self.sum_of_usual(shown) {
            Some(usual) => usual,
            None => {
                let shown = balances("read", shown)?;
                if self.unexpected(&shown).is_some() {
                    return Ok(Some(Mistake::Unexpected));
                }
                if self.missing(&shown).is_some() {
                    return Ok(Some(Mistake::Missing));
                }
                (sum(&shown), negative(&shown).is_some())
            }
        };
        let is_wrong = self.total.is_some_and(|expected| expected != total);
        Ok(if is_wrong { Some(Mistake::Total) } else { is_negative.then_some(Mistake::Negative) })
    }

    /// The total of a read that lists just the expected accounts with integers, and whether one is negative. Nearly all
    /// reads are such, and their canonical text is compared many times faster than a map is built.
    fn sum_of_usual(&self, shown: &Value) -> Option<(i128, bool)> {
        let Value::Json(text) = shown else { return None };
        let (mut rest, mut total, mut is_negative) = (&**text, 0, false);
        for label in &self.labels {
            rest = rest.strip_prefix(label.as_str())?;
            let (number, after) = rest.split_at(rest.bytes().position(|byte| matches!(byte, b',' | b'}'))?);
            let balance: i64 = number.parse().ok()?;
            (rest, total, is_negative) = (after, total + i128::from(balance), is_negative || balance < 0);
        }
        (rest == "}").then_some((total, is_negative))
    }

    fn unexpected<'b>(&self, shown: &'b Balances) -> Option<&'b String> {
        // Without a whole read nothing is known of the accounts.
        shown.keys().find(|name| !self.labels.is_empty() && !self.accounts.contains(*name))
    }

    fn missing<'b>(&'b self, shown: &'b Balances) -> Option<&'b String> {
        let nil = shown.iter().find_map(|(name, balance)| balance.is_none().then_some(name));
        nil.or_else(|| self.accounts.iter().find(|name| self.is_declared && !shown.contains_key(*name)))
    }

    fn explain(&self, key: &Value, mistake: Mistake, read: u32) -> Result<PlainViolation, String> {
        let shown = balances("read", &self.calls.values.get(self.call(read).output))?;
        let source = |from: Option<u32>| match from.map(|from| self.call(from)) {
            Some(call) if self.calls.name(call) == "read" => format!("p{}'s first read", call.process),
            Some(_) => "the bank as it was opened".to_owned(),
            None => "the bank at the start".to_owned(),
        };
        let named = |name: Option<&String>| name.cloned().unwrap_or_default();
        let (kind, from, what) = match mistake {
            Mistake::Lost => (
                "lost",
                self.accounts_from,
                "no accounts in the end, although the bank was opened".to_owned(),
            ),
            Mistake::Unexpected => {
                let (name, from) = (named(self.unexpected(&shown)), self.accounts_from);
                ("unexpected-account", from, format!("the account {name}, which is not in {}", source(from)))
            }
            Mistake::Missing => {
                let name = named(self.missing(&shown));
                let from = self.accounts_from.filter(|_| !shown.contains_key(&name));
                ("missing-account", from, format!("no balance for the account {name}"))
            }
            Mistake::Total => {
                let (total, expected) = (sum(&shown), self.total.unwrap_or_default());
                let what = format!(
                    "balances that add up to {total}, which is {} {} than the {expected} in {}; transfers only move money",
                    total.abs_diff(expected),
                    if total > expected { "more" } else { "less" },
                    source(self.total_from)
                );
                ("wrong-total", self.total_from, what)
            }
            Mistake::Negative => {
                let (name, balance) = negative(&shown).unwrap_or_default();
                let what =
                    format!("a balance of {balance} for the account {name}; no transfer may overdraw it");
                ("negative-balance", None, what)
            }
        };
        let seen = self.call(read);
        let ops = from.into_iter().filter(|from| *from != read).chain([read]).collect();
        let mut proof = proof(self.calls, kind, key, ops, format!("p{} read {what}", seen.process));
        let overlaps =
            |call: &Call| call.outcome == Outcome::Ok && call.invoke < seen.ret && call.ret > seen.invoke;
        proof.context =
            self.transfers.iter().copied().filter(|at| overlaps(self.call(*at))).take(3).collect();
        Ok(proof)
    }
}

/// The first read that lists accounts and has a balance for each, and its balances.
fn first_whole_read(calls: &Calls, reads: &[u32]) -> Result<(Option<u32>, Balances), String> {
    for &read in reads {
        let shown = balances("read", &calls.values.get(calls.calls[read as usize].output))?;
        if !shown.is_empty() && shown.values().all(Option::is_some) {
            return Ok((Some(read), shown));
        }
    }
    Ok((None, Balances::new()))
}

fn is_empty(shown: &Value) -> bool {
    shown.is_nil() || matches!(shown, Value::Json(text) if matches!(&**text, "{}" | "[]"))
}

fn balances(f: &str, value: &Value) -> Result<Balances, String> {
    match value.to_json() {
        Json::Null => Ok(Balances::new()),
        Json::Object(accounts) => accounts
            .into_iter()
            .map(|(name, value)| Ok((name, balance(&Value::from_json(&value))?)))
            .collect(),
        Json::Array(items) => {
            let account = |(at, item): (usize, &Json)| match item.as_array().map(Vec::as_slice) {
                Some([name, value]) => {
                    Ok((Value::from_json(name).plain(), balance(&Value::from_json(value))?))
                }
                _ => Ok((at.to_string(), balance(&Value::from_json(item))?)),
            };
            items.iter().enumerate().map(account).collect()
        }
        _ => Err(format!(
            "`{f}` of a bank has a map of account to balance, or a list of balances; this history has {}",
            show(value)
        )),
    }
}

fn balance(value: &Value) -> Result<Option<i128>, String> {
    match whole(value) {
        None if !value.is_nil() => Err(format!("an amount of money is a whole number, found {value}")),
        balance => Ok(balance),
    }
}

fn sum(balances: &Balances) -> i128 {
    balances.values().flatten().sum()
}

fn negative(balances: &Balances) -> Option<(&str, i128)> {
    balances.iter().find_map(|(name, balance)| Some((name.as_str(), balance.filter(|balance| *balance < 0)?)))
}
