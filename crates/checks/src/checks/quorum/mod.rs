//! `quorum`: checks a store with write quorum W and read quorum R.
//!
//! **Definition.** Gifford, *Weighted Voting for Replicated Data*, SOSP 1979: W of the N replicas hold an acknowledged
//! write, a strong read asks R of them, and with R + W > N the two sets intersect. Violations:
//!
//! - `impossible-quorum`: an answer claims more replicas than could be reached;
//! - `stale-strong-read`, `deleted-value-returned`: with R + W > N, a strong read shows something older than a write,
//!   or a delete, that was acknowledged before the read was invoked;
//! - `lost-acknowledged`: no replica has an acknowledged write, or a newer one, at the end, although the declared
//!   durability does not let all W holders lose it;
//! - `too-few-replicas`: the final states show that fewer than W replicas ever had an acknowledged write;
//! - `two-values-one-version`: two acknowledged writes of a key have the same version, so that no replica can tell which one
//!   is newer;
//! - `strong-read-without-quorum`: a strong read was answered while fewer than R replicas could be reached;
//! - `refused-with-quorum`: no write was acknowledged although a majority with W replicas could serve.
//!
//! **Complexity.** O(n log n) for n operations, plus edges of faults × nodes.
//!
//! **Soundness.** The fault record bounds which nodes could be reached; [`reach`](crate::facts::reach) lists the assumptions.
//! The submodules justify each kind of violation. Writes of unknown outcome may take effect at any time and prove
//! nothing.

pub mod anomaly;
mod identity;
mod impossible;
pub mod lost;
mod refused;
pub mod stale;
mod unmet;
mod unseen;
pub mod violation;

use crate::counts;
use crate::facts::quorums::DeclaredQuorums;
use crate::facts::reach::Reach;
use crate::findings::Findings;
use crate::findings::proofs::beside_others;
use crate::{Check, CheckMode, DetectedMistake, Need};

pub static QUORUM: Check = Check {
    name: "quorum",
    about: "W replicas hold what is acknowledged, strong reads see it where R + W > N, and a majority that can talk serves.",
    needs: &[Need::DoneWrites, Need::Status, Need::EveryNode],
    notices: &[DetectedMistake::LostWrites, DetectedMistake::StrongReads],
    default_mode: |history| history.contract.write_quorum.map(|_| CheckMode::Required),
    check: |run| {
        let (history, facts) = (run.history, run.facts());
        let reach = Reach::new(history);
        let declared = DeclaredQuorums::of(history);
        let mut findings = Findings::new();
        let claims = impossible::judge(facts, &reach, declared, &mut findings);
        let reads = stale::judge(facts, declared, &mut findings);
        identity::judge(facts, &mut findings);
        let alone = unmet::judge(facts, &reach, declared, &mut findings);
        let (finals, unclear, why_not) = match run.finals() {
            Ok(finals) => {
                let (judged, unclear) = lost::judge(facts, finals, declared, &mut findings);
                (judged, unclear.reason(facts, finals), finals.too_few(facts))
            }
            Err(reason) => (0, None, Some(reason.to_owned())),
        };
        let windows = refused::judge(facts, &reach, declared, &mut findings);
        let acked_writes = facts.writes.iter().filter(|write| write.acked_by_quorum()).count() as u64;
        let unknown = if declared.nodes == 0 {
            Some("the history does not say which nodes there are".to_owned())
        } else if declared.write.is_none() && claims.claims == 0 {
            Some(
                "no answer claims a write quorum, and the workload declares none: `write-quorum` in `[cluster]` says how many replicas \
                 that is"
                    .to_owned(),
            )
        } else if windows.deaf.is_some() {
            windows.deaf
        } else if windows.undecided_ns > 0 {
            Some(format!(
                "for {:.1} s no write was acknowledged although W replicas could be reached, but the nodes waited for a CPU: whether \
                 they had the time to elect a leader shows on a machine that is less busy",
                windows.undecided_ns as f64 / 1e9
            ))
        // That a majority served says nothing of what became of the writes.
        } else if claims.bounded + reads.judged + finals == 0 && (acked_writes > 0 || windows.judged == 0) {
            let why_not = why_not.unwrap_or_else(|| match acked_writes {
                0 => "no write was acknowledged".to_owned(),
                _ => "no final state could be compared with an acknowledged write".to_owned(),
            });
            Some(format!(
                "no write was answered while fewer than W nodes could be reached, no strong read followed a write, and {why_not}; a \
                 partition (in `[[fault]]`) or `strong-read` (in `mix` of `[load]`) puts it to the test"
            ))
        } else if reads.doubtful.is_some() {
            reads.doubtful
        } else if alone.unlimited > 0 {
            Some(format!(
                "{} strong reads were answered while fewer than R replicas could be reached. A leader may do that until others \
                 can have elected another: `elect-within` in `[cluster]` says how long that takes, unless `leader` is fixed",
                alone.unlimited
            ))
        } else if alone.starved > 0 {
            Some(format!(
                "{} strong reads were answered after fewer than R replicas could be reached for as long as an election may take. \
                 But the nodes waited for a CPU: whether the leader knew that it was too late shows on a machine that is less busy",
                alone.starved
            ))
        } else {
            unclear.or_else(|| unseen::reason(history, facts, declared))
        };
        let mut evidence = counts([
            ("acked_writes", acked_writes),
            ("claims", claims.claims),
            ("claims_while_cut_off", claims.bounded),
            ("strong_reads", reads.judged),
            ("final_writes", finals),
        ]);
        // Windows are judged only if an election time is declared.
        if history.contract.elect_within_ms.is_some() {
            evidence.insert("windows".into(), windows.judged.into());
        }
        beside_others(
            findings.conclude(facts, evidence, unknown),
            "two-values-one-version",
            "refused-with-quorum",
        )
    },
    ..Check::DEFAULT
};
