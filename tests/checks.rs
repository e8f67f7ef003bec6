//! The reader and the checks: hand-written histories, a model cluster, a brute-force oracle.

#[path = "checks/blame.rs"]
mod blame;
#[path = "checks/broadcast.rs"]
mod broadcast;
#[path = "checks/build.rs"]
mod build;
#[path = "checks/causes.rs"]
mod causes;
#[path = "checks/causes_arrival.rs"]
mod causes_arrival;
#[path = "checks/causes_deposed.rs"]
mod causes_deposed;
#[path = "checks/causes_elected.rs"]
mod causes_elected;
#[path = "checks/causes_lost.rs"]
mod causes_lost;
#[path = "checks/causes_messages.rs"]
mod causes_messages;
#[path = "checks/causes_overtaken.rs"]
mod causes_overtaken;
#[path = "checks/causes_quorum.rs"]
mod causes_quorum;
#[path = "checks/causes_reads.rs"]
mod causes_reads;
#[path = "checks/causes_repeated.rs"]
mod causes_repeated;
#[path = "checks/causes_replaced.rs"]
mod causes_replaced;
#[path = "checks/causes_restart.rs"]
mod causes_restart;
#[path = "checks/causes_rules.rs"]
mod causes_rules;
#[path = "checks/causes_sent.rs"]
mod causes_sent;
#[path = "checks/causes_shown.rs"]
mod causes_shown;
#[path = "checks/causes_terms.rs"]
mod causes_terms;
#[path = "checks/chat.rs"]
mod chat;
#[path = "checks/chat_restarts.rs"]
mod chat_restarts;
#[path = "checks/cli.rs"]
mod cli;
#[path = "checks/convert.rs"]
mod convert;
#[path = "checks/counted.rs"]
mod counted;
#[path = "checks/events.rs"]
mod events;
#[path = "checks/foreign.rs"]
mod foreign;
#[path = "checks/innocent.rs"]
mod innocent;
#[path = "checks/ladder.rs"]
mod ladder;
#[path = "checks/leaders.rs"]
mod leaders;
#[path = "checks/less.rs"]
mod less;
#[path = "checks/less_messages.rs"]
mod less_messages;
#[path = "checks/levels.rs"]
mod levels;
#[path = "checks/losses.rs"]
mod losses;
#[path = "checks/one_version.rs"]
mod one_version;
#[path = "checks/oracle.rs"]
mod oracle;
#[path = "checks/partial_logs.rs"]
mod partial_logs;
#[path = "checks/past_links.rs"]
mod past_links;
#[path = "checks/power.rs"]
mod power;
#[path = "checks/quorums.rs"]
mod quorums;
#[path = "checks/quorums_busy.rs"]
mod quorums_busy;
#[path = "checks/reading.rs"]
mod reading;
#[path = "checks/refusals.rs"]
mod refusals;
#[path = "checks/served.rs"]
mod served;
#[path = "checks/sim.rs"]
mod sim;
#[path = "checks/sim_chat.rs"]
mod sim_chat;
#[path = "checks/sim_quorum.rs"]
mod sim_quorum;
#[path = "checks/sim_views.rs"]
mod sim_views;
#[path = "checks/simulate.rs"]
mod simulate;
#[path = "checks/simulate_quorum.rs"]
mod simulate_quorum;
#[path = "checks/spelling.rs"]
mod spelling;
#[path = "checks/topics.rs"]
mod topics;
#[path = "checks/trace.rs"]
mod trace;
#[path = "checks/unreplicated.rs"]
mod unreplicated;
#[path = "checks/versions_shown.rs"]
mod versions_shown;
