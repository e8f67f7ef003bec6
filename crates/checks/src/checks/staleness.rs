//! `staleness`: how outdated reads were.
//!
//! **Definition.** Probabilistically bounded staleness (Bailis et al., *Probabilistically Bounded Staleness for
//! Practical Partial Quorums*, VLDB 2012), measured: a read is stale if it returns a version below that of a write to
//! the key that had been acknowledged, at any node, before the read was invoked. The number of such writes is its
//! distance in *versions*; the time since the first of them was acknowledged is its distance in time. P(stale) is given
//! by the time since the last acknowledged write to the key. Each read level has its own statistics.
//!
//! Eventually consistent stores promise no bound, so the verdict is `valid` if anything was measured.
//!
//! **Complexity.** O(n log n): one Fenwick tree per key over the ranks of its versions.
//!
//! **Soundness.** Not needed for a verdict. The statistics only include reads and acknowledged writes with known
//! versions, compared as in [`stamp`](crate::facts::stamp). Versions with equal timestamps and no origins count as equal.

use hdrhistogram::Histogram;
use serde_json::{Value as Json, json};

use crate::counts;
use crate::facts::groups::Groups;
use crate::facts::{Facts, ObservationId, WriteId};
use crate::findings::conclusion;
use crate::{Check, CheckMode, CheckResult, Measures};
use histories::history::Level;

/// Upper bounds of the age buckets for P(stale), ms since the last acknowledged write.
const AGES_MS: [u64; 6] = [1, 10, 100, 1_000, 10_000, u64::MAX];
/// Age buckets per read level, finer below 100 ms.
const FINE_MS: [u64; 12] = [1, 2, 5, 10, 20, 50, 100, 200, 500, 1_000, 10_000, u64::MAX];

pub static STALENESS: Check = Check {
    name: "staleness",
    about: "How many versions and how long the reads were behind the acknowledged writes.",
    of_whole_run: true,
    measures: Measures::Staleness,
    default_mode: |_| Some(CheckMode::Reported),
    counted: &[("stale_reads", "of them stale", "of them stale")],
    check: |run| {
        if let Some(plain) = run.history.without_guesses() {
            return STALENESS.check(&plain);
        }
        let facts = run.facts();
        let mut evidence = Statistics::new(&AGES_MS);
        let mut levels: Vec<(Level, &str, Statistics)> =
            Level::ALL.into_iter().map(|level| (level, level.name(), Statistics::new(&FINE_MS))).collect();
        for (writes, reads) in by_key(facts) {
            evidence.measure(facts, &writes, &reads);
            for (level, _, evidence) in &mut levels {
                let reads: Vec<ObservationId> =
                    reads.iter().copied().filter(|id| facts.observation(*id).is_at(*level)).collect();
                evidence.measure(facts, &writes, &reads);
            }
        }
        let (reads, stale) = evidence.totals();
        let mut stats = evidence.stats();
        let levels = levels.iter().filter(|(_, _, evidence)| evidence.totals().0 > 0);
        let levels = levels.map(|(_, name, evidence)| ((*name).to_owned(), Json::Object(evidence.stats())));
        stats.insert("levels".into(), Json::Object(levels.collect()));
        let unknown = (reads == 0).then(|| {
            let advice = run.setup.versions();
            format!("no read of known version came after an acknowledged write to its key; {advice}")
        });
        let evidence = counts([("reads", reads), ("stale_reads", stale)]);
        CheckResult { stats, ..conclusion(Vec::new(), 0, evidence, unknown) }
    },
    ..Check::DEFAULT
};

/// For each key: acknowledged writes by time of acknowledgement, and reads by time of invocation.
fn by_key<'f>(facts: &'f Facts) -> impl Iterator<Item = (Vec<WriteId>, Vec<ObservationId>)> + 'f {
    let writes = (0..).zip(&facts.writes).filter(|(_, write)| write.acked() && write.stamp.is_some());
    let writes = Groups::new(facts.keys.all().len(), writes.map(|(id, write)| (write.key, id)));
    let reads = (0..).zip(&facts.observations);
    let reads =
        reads.filter(|(_, read)| read.op.snapshot().is_none() && (read.is_nil() || read.stamp.is_some()));
    let reads = Groups::new(facts.keys.all().len(), reads.map(|(id, read)| (read.key, id)));
    facts.keys.all().filter_map(move |key| {
        let (mut writes, mut reads) = (writes.of(key).to_vec(), reads.of(key).to_vec());
        writes.sort_by_key(|id| facts.write(*id).acked_ns());
        reads.sort_by_key(|id| facts.observation(*id).asked_ns());
        (!writes.is_empty()).then_some((writes, reads))
    })
}

struct Statistics {
    versions: Histogram<u64>,
    behind_us: Histogram<u64>,
    /// Upper bounds of the age buckets, ms, ascending; the last one is never reached.
    bounds_ms: &'static [u64],
    /// (reads, stale reads) per age bucket.
    ages: Vec<(u64, u64)>,
}

impl Statistics {
    fn new(bounds_ms: &'static [u64]) -> Self {
        let histogram = || {
            // `Histogram::new` fails only above 5 digits.
            #[expect(clippy::expect_used)]
            Histogram::new(3).expect("3 digits are a valid precision")
        };
        let ages = vec![(0, 0); bounds_ms.len()];
        Statistics { versions: histogram(), behind_us: histogram(), bounds_ms, ages }
    }

    /// (reads, stale reads)
    fn totals(&self) -> (u64, u64) {
        self.ages.iter().fold((0, 0), |(reads, stale), age| (reads + age.0, stale + age.1))
    }

    fn measure(&mut self, facts: &Facts, writes: &[WriteId], reads: &[ObservationId]) {
        if reads.is_empty() {
            return;
        }
        let stamp = |id: &WriteId| facts.write(*id).stamp;
        let ranks = histories::sorted(writes.iter().filter_map(stamp));
        let mut missed = MissedWrites::new(ranks.len());
        let mut acked = writes.iter().peekable();
        let mut last_ns = None;
        for read in reads.iter().map(|id| facts.observation(*id)) {
            while let Some(id) = acked.next_if(|id| facts.write(**id).acked_ns() < read.asked_ns()) {
                let acked_ns = facts.write(*id).acked_ns();
                let rank = ranks.partition_point(|rank| Some(*rank) < stamp(id));
                missed.add(ranks.len() - 1 - rank, acked_ns);
                last_ns = Some(acked_ns);
            }
            let Some(last_ns) = last_ns else { continue };
            // Number of ranks certainly above the version read.
            let above = ranks.len() - ranks.partition_point(|rank| !facts.is_below(read, *rank));
            let (versions, first_ns) = missed.among_first(above);
            let age_ms = (read.asked_ns() - last_ns) / 1_000_000;
            let bucket = self.bounds_ms.partition_point(|bound| *bound <= age_ms).min(self.ages.len() - 1);
            self.ages[bucket].0 += 1;
            self.ages[bucket].1 += u64::from(versions > 0);
            // The histogram resizes itself; this fails only above 2^64.
            let _ = self.versions.record(versions);
            if versions > 0 {
                let _ = self.behind_us.record((read.asked_ns() - first_ns) / 1_000);
            }
        }
    }

    fn stats(&self) -> serde_json::Map<String, Json> {
        let (reads, stale) = self.totals();
        let share = |stale: u64, reads: u64| if reads == 0 { 0.0 } else { stale as f64 / reads as f64 };
        let ms = |us: u64| us as f64 / 1e3;
        let mut from = 0;
        let ages = self.bounds_ms.iter().zip(&self.ages).map(|(bound, (reads, stale))| {
            let until = (*bound != u64::MAX).then_some(*bound);
            let row =
                json!({"from_ms": from, "until_ms": until, "reads": reads, "p_stale": share(*stale, *reads)});
            from = *bound;
            row
        });
        let ages: Vec<Json> = ages.collect();
        let behind = |quantile| ms(self.behind_us.value_at_quantile(quantile));
        let stats = json!({
            "reads": reads,
            "stale_reads": stale,
            "p_stale": share(stale, reads),
            "versions_behind": {
                "p50": self.versions.value_at_quantile(0.5),
                "p99": self.versions.value_at_quantile(0.99),
                "max": self.versions.max(),
            },
            "behind_ms": {"p50": behind(0.5), "p99": behind(0.99), "max": ms(self.behind_us.max())},
            "by_age": ages,
        });
        match stats {
            Json::Object(stats) => stats,
            _ => serde_json::Map::new(),
        }
    }
}

/// Fenwick tree over version ranks, greatest version first: number of writes among the first n ranks, and the earliest
/// time of acknowledgement.
struct MissedWrites {
    tree: Vec<(u64, u64)>,
}

impl MissedWrites {
    fn new(ranks: usize) -> Self {
        MissedWrites { tree: vec![(0, u64::MAX); ranks + 1] }
    }

    fn add(&mut self, rank: usize, acked_ns: u64) {
        let mut place = rank + 1;
        while let Some((count, first_ns)) = self.tree.get_mut(place) {
            *count += 1;
            *first_ns = acked_ns.min(*first_ns);
            place += place.isolate_lowest_one();
        }
    }

    fn among_first(&self, ranks: usize) -> (u64, u64) {
        let (mut count, mut first_ns) = (0, u64::MAX);
        let mut place = ranks;
        while place > 0 {
            count += self.tree[place].0;
            first_ns = first_ns.min(self.tree[place].1);
            place -= place.isolate_lowest_one();
        }
        (count, first_ns)
    }
}
