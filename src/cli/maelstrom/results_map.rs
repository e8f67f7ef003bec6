//! The results of a test as the map that Maelstrom prints, and stores as `results.edn`.

use std::collections::BTreeMap;
use std::fmt::Write as _;

use checks::Verdict;
use clients::client::maelstrom::Dialect;
use histories::history::{History, Outcome, Phase};
use reports::results::{CheckRow, Results};

/// The counts in `:workload`: the check, the name in its `stats` or `evidence`, and Maelstrom's name.
const COUNTS: [(&str, &str, &str); 7] = [
    ("set", "elements", ":attempt-count"),
    ("set", "lost", ":lost-count"),
    ("set", "stale_elements", ":stale-count"),
    ("set", "never_read", ":never-read-count"),
    ("set", "duplicated", ":duplicated-count"),
    ("unique-ids", "ids", ":acknowledged-count"),
    ("unique-ids", "duplicated", ":duplicated-count"),
];

fn edn(verdict: Verdict) -> &'static str {
    match verdict {
        Verdict::Valid => "true",
        Verdict::Invalid => "false",
        Verdict::Unknown => ":unknown",
    }
}

/// The worst verdict of those of `checks` that count.
fn worst<'r>(checks: impl Iterator<Item = &'r CheckRow>) -> Verdict {
    let counted = checks.filter(|check| check.mode.forbids_violations());
    let verdicts: Vec<Verdict> = counted.map(|check| check.verdict).collect();
    [Verdict::Invalid, Verdict::Valid]
        .into_iter()
        .find(|it| verdicts.contains(it))
        .unwrap_or(Verdict::Unknown)
}

/// A map as Clojure prints it, with one entry a line, since scripts read it with grep. `column`: where it begins.
fn map(column: usize, entries: &[(&str, String)]) -> String {
    let lines: Vec<String> = entries.iter().map(|(key, value)| format!("{key} {value}")).collect();
    format!("{{{}}}", lines.join(&format!(",\n{}", " ".repeat(column + 1))))
}

/// The entries for operations of which so many were `ok`, `fail` and `info`.
fn outcomes(is_valid: &str, [ok, fail, info]: [u64; 3]) -> Vec<(&'static str, String)> {
    vec![
        (":valid?", is_valid.to_owned()),
        (":count", (ok + fail + info).to_string()),
        (":ok-count", ok.to_string()),
        (":fail-count", fail.to_string()),
        (":info-count", info.to_string()),
    ]
}

/// The same for each kind of operation of the load.
fn by_f(history: &History, dialect: Dialect) -> String {
    const COLUMN: usize = 15;
    let heal_ns = history.phase_began_ns(Phase::Heal).unwrap_or(u64::MAX);
    let mut kinds: BTreeMap<&str, [u64; 3]> = BTreeMap::new();
    for op in history.ops.iter().filter(|op| op.is_load() && op.invoked_ns <= heal_ns) {
        let counts = kinds.entry(&op.f).or_default();
        for (count, outcome) in counts.iter_mut().zip([Outcome::Ok, Outcome::Fail, Outcome::Info]) {
            *count += u64::from(op.outcome == outcome);
        }
    }
    let names: Vec<String> =
        kinds.keys().map(|f| format!(":{}", dialect.request_type(f).unwrap_or(f))).collect();
    let entries = names.iter().zip(kinds.into_values()).map(|(name, counts)| {
        (name.as_str(), map(COLUMN + name.len() + 2, &outcomes(&(counts[0] > 0).to_string(), counts)))
    });
    map(COLUMN, &entries.collect::<Vec<_>>())
}

pub fn render(results: &Results, verdict: Verdict, (history, dialect): (&History, Dialect)) -> String {
    let load = &results.load;
    let count = load.ok + load.fail + load.info;
    let named = |name: &'static str| results.checks.iter().filter(move |check| check.name == name);
    let mut stats = outcomes(edn(worst(named("served"))), [load.ok, load.fail, load.info]);
    stats.push((":by-f", by_f(history, dialect)));
    let is_too_few =
        named("goals").flat_map(|check| &check.violations).any(|it| it.kind == "too-few-succeed");
    let is_available = !is_too_few && worst(named("always-served")) != Verdict::Invalid;
    let availability = [
        (":valid?", is_available.to_string()),
        (":ok-fraction", format!("{:?}", load.ok as f64 / count.max(1) as f64)),
    ];

    let messages = results.messages.unwrap_or_default();
    let counts = |key: &'static str, count: u64| {
        let mut entries = vec![(":send-count", count.to_string()), (":msg-count", count.to_string())];
        if key != ":clients" && messages.operations > 0 {
            entries
                .push((":msgs-per-op", format!("{:?}", (count as f64 / messages.operations as f64) as f32)));
        }
        (key, map(8 + key.len(), &entries))
    };
    let net = [
        counts(":all", messages.of_servers + messages.of_clients),
        counts(":clients", messages.of_clients),
        counts(":servers", messages.of_servers),
        (":valid?", "true".to_owned()),
    ];

    let own = || {
        results
            .checks
            .iter()
            .filter(|check| !["served", "always-served", "goals", "replies"].contains(&&*check.name))
    };
    let mut workload = Vec::new();
    let figure = |check, name: &str| {
        named(check).find_map(|check| check.stats.get(name).or(check.evidence.get(name))?.as_u64())
    };
    workload.extend(
        COUNTS.iter().filter_map(|&(check, name, key)| Some((key, figure(check, name)?.to_string()))),
    );
    if let (Some(judged), Some(lost)) = (figure("set", "judged"), figure("set", "lost")) {
        workload.push((":stable-count", judged.saturating_sub(lost).to_string()));
    }
    if let Some(latencies) = named("set").find_map(|check| check.stats.get("visible_after_ms")) {
        let quantiles = [("0", "min"), ("0.5", "p50"), ("0.95", "p95"), ("0.99", "p99"), ("1", "max")];
        let ms = |name: &str| (latencies[name].as_f64().unwrap_or_default() as u64).to_string();
        workload
            .push((":stable-latencies", map(30, &quantiles.map(|(quantile, name)| (quantile, ms(name))))));
    }
    let mut kinds = String::new();
    // A warning is no anomaly of the model that was asked for.
    let counted = own().filter(|check| check.mode.forbids_violations());
    for kind in
        histories::sorted(counted.flat_map(|check| &check.violations).map(|violation| &violation.kind))
    {
        let _ = write!(kinds, " :{kind}");
    }
    workload.push((":anomaly-types", format!("({})", kinds.trim_start())));
    let is_decided = verdict == Verdict::Valid || own().all(|check| check.verdict != Verdict::Unknown);
    let of_workload = Some(worst(own())).filter(|it| is_decided || *it == Verdict::Invalid);
    workload.push((":valid?", edn(of_workload.unwrap_or(Verdict::Unknown)).to_owned()));

    let all = [
        (":stats", map(8, &stats)),
        (":availability", map(15, &availability)),
        (":net", map(6, &net)),
        (":workload", map(11, &workload)),
        (":valid?", edn(verdict).to_owned()),
    ];
    map(0, &all) + "\n"
}
