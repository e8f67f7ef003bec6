//! Draws the faults of `--nemesis` as Maelstrom does, and writes them as the `[[fault]]` tables of a workload.

use toml::{Table, Value};

use super::flags::Nemesis;
use histories::seed::Rng;
use workload::fault::schedule::MAX_SCHEDULED;

/// Each kind begins and ends in turn, with gaps that are uniform from 0 to twice `interval_ms`. The first partition begins at once.
pub fn faults(
    kinds: &[Nemesis],
    nodes: &[String],
    [duration_ms, interval_ms]: [u64; 2],
    seed: u64,
) -> Vec<Value> {
    let mut faults = Vec::new();
    for (kind, name) in
        [(Nemesis::Partition, "partition"), (Nemesis::Kill, "kill"), (Nemesis::Pause, "pause")]
    {
        if !kinds.contains(&kind) || kind == Nemesis::Partition && nodes.len() < 2 {
            continue;
        }
        let mut rng = Rng::new(seed, name);
        let gap = |rng: &mut Rng| rng.between(1, 2 * interval_ms);
        // Nodes must have done something before a kill or a pause can show anything.
        let mut at_ms = if kind == Nemesis::Partition { 0 } else { gap(&mut rng).min(duration_ms / 2) };
        // One more than the limit is enough for the workload to be refused.
        while at_ms < duration_ms && faults.len() <= MAX_SCHEDULED {
            let target =
                if kind == Nemesis::Partition { shape(nodes, &mut rng) } else { target(nodes, &mut rng) };
            let mut fault =
                Table::from_iter([("at".to_owned(), format!("{at_ms}ms").into()), (name.to_owned(), target)]);
            let for_ms = gap(&mut rng);
            if at_ms + for_ms < duration_ms {
                fault.insert("for".to_owned(), format!("{for_ms}ms").into());
            }
            faults.push(fault.into());
            at_ms += for_ms + gap(&mut rng);
        }
    }
    faults
}

/// One node, halves, a third or a ring; but none that would cut no link among so few nodes.
fn shape(nodes: &[String], rng: &mut Rng) -> Value {
    let isolate = |nodes: Value| Table::from_iter([("isolate".to_owned(), nodes)]).into();
    let mut third = nodes.to_vec();
    rng.shuffle(&mut third);
    third.truncate((nodes.len() - 1) / 3);
    let mut shapes: Vec<Value> = vec![isolate("one".into()), "halves".into()];
    shapes.extend((nodes.len() >= 3).then(|| "ring".into()));
    shapes.extend((!third.is_empty()).then(|| isolate(third.into())));
    shapes.swap_remove(rng.below(shapes.len() as u64) as usize)
}

fn target(nodes: &[String], rng: &mut Rng) -> Value {
    let targets = ["one", "majority", "all", "minority"];
    targets[rng.below(if nodes.len() >= 3 { 4 } else { 3 }) as usize].into()
}
