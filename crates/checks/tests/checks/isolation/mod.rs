//! The isolation levels of transactions: against their definitions, on long histories, and by name.

mod anomalies;
mod corpus;
mod long;
mod lost;
mod oracle;
mod small;

use checks::isolation::{Level, Options, judge};
use checks::plain::PlainResult;
use histories::history::import;
use histories::history::transactions::Transactions;

fn read(text: &str) -> Transactions {
    import::read_transactions(text.as_bytes(), "history".as_ref(), import::Options::default(), None).unwrap()
}

fn judged(history: &Transactions, level: Level) -> PlainResult {
    judge(history, level, &Options::default()).unwrap()
}

fn kinds(result: &PlainResult) -> Vec<&'static str> {
    result.proofs.iter().map(|proof| proof.kind).collect()
}
