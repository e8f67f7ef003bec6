//! `bank`: money is moved between the accounts of a bank, whose total must stay the same.

use histories::history::Value;
use histories::seed::Rng;

use crate::generator::{Generator, Invoke, Turn};
use crate::load::Load;
use crate::op::{Effect, OpSpec, Shape};

const ACCOUNTS: [&str; 5] = ["0", "1", "2", "3", "4"];
const FIRST_BALANCE: i64 = 100;
/// Large enough that accounts run empty within some hundred transfers.
const MAX_AMOUNT: u64 = 50;

/// Creates the accounts with their balances.
static OPEN: OpSpec = OpSpec::changing("open", Effect::Other, Shape::Record(&ACCOUNTS));
/// It fails if there is too little money.
static TRANSFER: OpSpec = OpSpec {
    may_fail: true,
    ..OpSpec::changing("transfer", Effect::Other, Shape::Record(&["from", "to", "amount"]))
};
/// Returns the balances of all accounts. It is a transaction, and may conflict.
static READ: OpSpec = OpSpec { may_fail: true, output: Shape::Map, ..OpSpec::reading("read") };

pub static BANK: Load = Load {
    name: "bank",
    about: "moves money between accounts and reads them all",
    ops: &[&TRANSFER, &READ, &OPEN],
    default_mix: &[(&TRANSFER, 1), (&READ, 1)],
    always: &[&READ, &OPEN],
    setup: |banks| {
        let balances = OPEN.input.of(&ACCOUNTS.map(|_| Value::int(FIRST_BALANCE)));
        banks.iter().map(|bank| Invoke::new(&OPEN, bank, balances.clone())).collect()
    },
    generator: |settings| {
        Box::new(Teller(Rng::new(settings.seed, &format!("transfers-{}", settings.client))))
    },
    parts: |balances| {
        let balances = balances.to_json();
        let accounts = balances.as_object().into_iter().flatten();
        accounts.map(|(account, balance)| Value::Text(format!("{account}: {balance}").into())).collect()
    },
    shows_change: |op| {
        let has_moved = |place| OPEN.input.member(op.output(), place) != Value::int(FIRST_BALANCE);
        *op.f == *READ.name && (0..ACCOUNTS.len()).any(has_moved)
    },
    ..Load::DEFAULT
};

#[derive(Debug)]
struct Teller(Rng);

impl Generator for Teller {
    fn next(&mut self, turn: Turn) -> Invoke {
        if !turn.op.mutates() {
            return Invoke::new(&READ, &turn.key, Value::Nil);
        }
        let accounts = ACCOUNTS.len() as u64;
        let from = self.0.below(accounts);
        let to = (from + self.0.between(1, accounts - 1)) % accounts;
        let members = [from, to, self.0.between(1, MAX_AMOUNT)].map(|number| Value::int(number as i64));
        Invoke::new(&TRANSFER, &turn.key, TRANSFER.input.of(&members))
    }
}
