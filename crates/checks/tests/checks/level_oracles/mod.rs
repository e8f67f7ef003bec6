//! Tests the consistency levels below linearizability: against brute-force oracles on small random histories, against the
//! hierarchy of levels, and on simulated stores.

mod oracle;
mod small;
mod stores;
mod versus;
