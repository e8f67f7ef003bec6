//! The reader and the checks: hand-written histories, a model cluster, a brute-force oracle.

mod blame;
mod broadcast;
mod build;
mod causes;
mod chat;
mod chat_restarts;
mod cli;
#[path = "../common/mod.rs"]
#[expect(dead_code, reason = "these tests need no other program")]
mod common;
mod convert;
mod corpus;
mod counted;
mod downtime;
mod events;
mod foreign;
mod importing;
mod innocent;
mod ladder;
mod leaders;
mod less;
mod less_messages;
mod level_oracles;
mod levels;
mod linear_oracle;
mod losses;
mod objects;
mod one_version;
mod oracle;
mod partial_logs;
mod past_links;
mod power;
mod quorums;
mod quorums_busy;
mod reading;
mod refusals;
mod served;
mod sim;
mod spelling;
mod tiers;
mod topics;
mod trace;
mod unreplicated;
mod versions_shown;
