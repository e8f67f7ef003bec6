//! The isolation levels of transactions: against their definitions, on long histories, by name, and as a command.

mod anomalies;
mod command;
mod corpus;
mod long;
mod lost;
mod oracle;
mod small;

use harness::check::isolation::{Level, Options, judge};
use harness::check::plain::PlainResult;
use harness::history::import;
use harness::history::transactions::Transactions;

fn read(text: &str) -> Transactions {
    import::read_transactions(text.as_bytes(), "history".as_ref(), import::Options::default(), None).unwrap()
}

fn judged(history: &Transactions, level: Level) -> PlainResult {
    judge(history, level, &Options::default()).unwrap()
}

fn kinds(result: &PlainResult) -> Vec<&'static str> {
    result.proofs.iter().map(|proof| proof.kind).collect()
}
