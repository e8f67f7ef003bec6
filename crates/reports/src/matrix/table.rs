//! Formats the comparison of a matrix, one line per cell.

use super::{CellFigures, MatrixCell, MatrixSummary, Stale};
use crate::document::{Doc, Text, line, more, painted, paragraph, table, title};
use crate::evidence::duration;
use crate::sections;
use crate::style::{Paint, Style};
use checks::Verdict;
use histories::history::Level;

/// Maximum number of cells listed below the tables as not valid.
const SHOWN_CELLS: usize = 8;

/// A column: its header, and its text for each cell of the matrix.
struct Column {
    head: String,
    texts: Vec<Text>,
}

impl MatrixSummary {
    /// Formats the summary as text, with a final newline.
    pub fn render(&self, style: &Style) -> String {
        let runs: usize = self.cells.iter().map(|cell| cell.runs.len()).sum();
        let planned: usize = self.axes.iter().map(|axis| axis.values.len()).product();
        let names: Vec<&str> = self.axes.iter().map(|axis| axis.name.as_str()).collect();
        let cells = if self.cells.len() == planned {
            format!("all {planned} cells")
        } else {
            format!("{} of {planned} cells", self.cells.len())
        };
        let head =
            format!("{} · {} · {cells} · {}", self.workload, names.join(" × "), checks::counted(runs, "run"));
        let mut out = title(head) + self.table(self.columns());
        for level in self.stale_levels().into_iter().filter(|_| !self.has_unlike_loads()) {
            let heading = format!(
                "P(stale) of {} by the time since the last acknowledged write to the key",
                reads(&level)
            );
            out += self.table(self.ages(&level)).under(heading);
        }
        (out + self.not_valid()).terminal(style)
    }

    /// The axes, and then `columns`.
    fn table(&self, columns: Vec<Column>) -> Doc {
        let axes =
            self.axes.iter().map(|axis| self.column(&axis.name, |cell| shown(cell.cell.get(&axis.name))));
        let all: Vec<Column> = axes.chain(columns).collect();
        let row = |at: usize| all.iter().map(move |column| column.texts[at].clone());
        table(all.iter().map(|column| &column.head), (0..self.cells.len()).map(row))
            .with_keys(self.axes.len())
    }

    fn column<T: Into<Text>>(&self, head: impl Into<String>, text: impl Fn(&MatrixCell) -> T) -> Column {
        Column { head: head.into(), texts: self.cells.iter().map(|cell| text(cell).into()).collect() }
    }

    /// The columns for which at least one cell has a figure.
    fn columns(&self) -> Vec<Column> {
        let mut columns = self.outcomes();
        if !self.has_unlike_loads() {
            columns.extend(self.levels().iter().flat_map(|level| self.staleness(level)));
            columns.extend([self.writes(), self.latencies(), self.rates()].into_iter().flatten());
        }
        columns
    }

    /// Whether two cells have no operation in common, as in a suite. Their figures cannot be compared.
    fn has_unlike_loads(&self) -> bool {
        let all = self.operations();
        let own =
            |cell: &MatrixCell| Vec::from_iter(all.iter().filter(|f| latency(&cell.figures, f).is_some()));
        let each: Vec<_> = self.cells.iter().map(own).filter(|own| !own.is_empty()).collect();
        each.iter().any(|one| each.iter().any(|other| one.iter().all(|f| !other.contains(f))))
    }

    fn outcomes(&self) -> Vec<Column> {
        let mut columns = vec![
            self.column("verdict", |cell| painted(Paint::of(cell.verdict), verdict(cell))),
            self.column("violations", violations),
        ];
        if self.cells.iter().any(|cell| quorums(&cell.figures).is_some()) {
            columns.insert(0, self.column("R+W : N", |cell| or_dash(quorums(&cell.figures))));
        }
        columns
    }

    fn staleness(&self, level: &str) -> Vec<Column> {
        let mut columns = vec![
            self.column(format!("stale {}", reads(level)), |cell| or_dash(measured(cell, level).map(share))),
        ];
        if self.cells.iter().any(|cell| stale(cell, level).is_some()) {
            columns.push(self.column(format!("{} behind p50/max ms", reads(level)), |cell| {
                or_dash(stale(cell, level).and_then(behind))
            }));
            columns.push(self.column(format!("{} versions behind", reads(level)), |cell| {
                or_dash(stale(cell, level).map(|stale| stale.versions_behind_max.to_string()))
            }));
        }
        columns
    }

    fn writes(&self) -> Vec<Column> {
        let column = |nodes_out: u64| {
            let head = match nodes_out {
                0 => "writes ok, all nodes up".to_owned(),
                1 => "writes ok, 1 node down".to_owned(),
                several => format!("writes ok, {several} nodes down"),
            };
            self.column(head, |cell| or_dash(writes_ok(&cell.figures, nodes_out)))
        };
        self.nodes_out().into_iter().map(column).collect()
    }

    fn latencies(&self) -> Vec<Column> {
        let column =
            |f: &String| self.column(format!("{f} p50/p99 ms"), |cell| or_dash(latency(&cell.figures, f)));
        self.operations().iter().map(column).collect()
    }

    fn rates(&self) -> Vec<Column> {
        vec![
            self.column("ok", |cell| of_all(cell.figures.ok, &cell.figures)),
            self.column("fail", |cell| of_all(cell.figures.fail, &cell.figures)),
            self.column("info", |cell| of_all(cell.figures.info, &cell.figures)),
        ]
    }

    /// P(stale) of one level by age, omitting ages without reads.
    fn ages(&self, level: &str) -> Vec<Column> {
        let all = self.cells.iter().filter_map(|cell| measured(cell, level)).flat_map(|stale| &stale.by_age);
        let mut bounds: Vec<(u64, Option<u64>)> =
            all.filter(|age| age.reads > 0).map(|age| (age.from_ms, age.until_ms)).collect();
        bounds.sort_unstable_by_key(|(from_ms, _)| *from_ms);
        bounds.dedup();
        let column = |(from_ms, until_ms): (u64, Option<u64>)| {
            let head = match until_ms {
                Some(until_ms) if from_ms == 0 => format!("under {}", duration(until_ms as f64)),
                Some(until_ms) => format!("to {}", duration(until_ms as f64)),
                None => format!("over {}", duration(from_ms as f64)),
            };
            self.column(head, |cell| {
                let ages = measured(cell, level).map(|stale| stale.by_age.as_slice()).unwrap_or_default();
                let age = ages.iter().find(|age| age.from_ms == from_ms && age.reads > 0);
                or_dash(age.map(|age| percent(age.stale, age.reads)))
            })
        };
        bounds.into_iter().map(column).collect()
    }

    /// Levels for which at least one cell has reads.
    fn levels(&self) -> Vec<String> {
        let any = |f: &str| self.cells.iter().any(|cell| measured(cell, f).is_some());
        Level::NAMES.into_iter().filter(|name| any(name)).map(str::to_owned).collect()
    }

    /// Levels for which at least one cell has stale reads.
    fn stale_levels(&self) -> Vec<String> {
        let any = |f: &String| self.cells.iter().any(|cell| stale(cell, f).is_some());
        self.levels().into_iter().filter(any).collect()
    }

    fn nodes_out(&self) -> Vec<u64> {
        histories::sorted(
            self.cells.iter().flat_map(|cell| &cell.figures.writes).map(|writes| writes.nodes_out),
        )
    }

    /// Operations for which at least one cell has a latency, reads first.
    fn operations(&self) -> Vec<String> {
        let latencies = self.cells.iter().flat_map(|cell| &cell.figures.latency);
        histories::unique(latencies.map(|latency| latency.f.clone())).collect()
    }

    /// Lists the cells that are not valid with the reason, and the command to repeat the first one; or states
    /// that all are valid.
    fn not_valid(&self) -> Doc {
        let mut listed: Vec<&MatrixCell> =
            self.cells.iter().filter(|cell| cell.verdict != Verdict::Valid).collect();
        if listed.is_empty() {
            return paragraph(match self.cells.len() {
                0 => painted(Paint::Doubt, "no cell was run"),
                1 => painted(Paint::Good, "the cell was valid"),
                count => painted(Paint::Good, format!("all {count} cells were valid")),
            });
        }
        // A stable sort: worst first, then in the order in which they were run.
        listed.sort_by_key(|cell| std::cmp::Reverse(cell.verdict));
        let mut out = Doc::default();
        for cell in listed.iter().take(SHOWN_CELLS) {
            let run = cell.runs.iter().find(|run| run.verdict == cell.verdict);
            let why = run.and_then(|run| run.why.first()).map(|why| format!(": {why}")).unwrap_or_default();
            out += paragraph(painted(
                Paint::of(cell.verdict),
                format!("{} {}{why}", self.name(cell), cell.verdict.name()),
            ));
        }
        out += more(listed.len().saturating_sub(SHOWN_CELLS), "in matrix.json");
        if let Some(run) = listed[0].runs.iter().find(|run| run.verdict == listed[0].verdict) {
            out += run
                .folder
                .iter()
                .map(|folder| line(format!("All files of the first of them are in {folder}")))
                .collect();
            out += sections::rerun(&run.rerun);
        }
        out.apart()
    }

    /// Such as `W=1 R=3`.
    fn name(&self, cell: &MatrixCell) -> String {
        let pair = |name: &String| format!("{name}={}", shown(cell.cell.get(name)));
        self.axes.iter().map(|axis| pair(&axis.name)).collect::<Vec<_>>().join(" ")
    }
}

/// Formats a value; an empty one as `""`.
fn shown(value: Option<&String>) -> String {
    value.filter(|value| !value.is_empty()).cloned().unwrap_or_else(|| "\"\"".to_owned())
}

fn or_dash(text: Option<String>) -> String {
    text.unwrap_or_else(|| "–".to_owned())
}

/// Formats the reads of a level: `strong-read` as `strong reads`.
fn reads(f: &str) -> String {
    format!("{}s", f.replace('-', " "))
}

/// The reads of a level, if there are any.
fn measured<'c>(cell: &'c MatrixCell, f: &str) -> Option<&'c Stale> {
    cell.figures.staleness.iter().find(|stale| stale.f == f && stale.reads > 0)
}

/// The reads of a level, if any were stale.
fn stale<'c>(cell: &'c MatrixCell, f: &str) -> Option<&'c Stale> {
    measured(cell, f).filter(|stale| stale.stale > 0)
}

/// How long stale reads were behind, median and maximum, ms: `12.5/81.3`.
fn behind(stale: &Stale) -> Option<String> {
    Some(format!("{:.1}/{:.1}", stale.behind_p50_ms?, stale.behind_max_ms?))
}

/// Whether each read quorum intersects each write quorum: `4 > 3`.
fn quorums(figures: &CellFigures) -> Option<String> {
    let sum = figures.read_quorum? + figures.write_quorum?;
    let sign = if sum > figures.nodes { '>' } else { '≤' };
    Some(format!("{sum} {sign} {}", figures.nodes))
}

/// `valid`, or `invalid 2/3` if the runs have different verdicts.
fn verdict(cell: &MatrixCell) -> String {
    let alike = cell.runs.iter().filter(|run| run.verdict == cell.verdict).count();
    match cell.runs.len() {
        total if alike < total => format!("{} {alike}/{total}", cell.verdict.name()),
        _ => cell.verdict.name().to_owned(),
    }
}

/// Number of violations by check: `quorum 3, lww 1`.
fn violations(cell: &MatrixCell) -> String {
    let some = cell.figures.violations.iter().filter(|(_, total)| **total > 0);
    let all: Vec<String> = some.map(|(check, total)| format!("{check} {total}")).collect();
    if all.is_empty() { "none".to_owned() } else { all.join(", ") }
}

/// `none`, or the number and share of stale reads: `3 (0.4%)`.
fn share(stale: &Stale) -> String {
    match stale.stale {
        0 => "none".to_owned(),
        count => format!("{count} ({})", percent(count, stale.reads)),
    }
}

/// One decimal; never rounds to 0% or 100% unless exact.
fn percent(part: u64, whole: u64) -> String {
    let share = if whole == 0 { 0.0 } else { part as f64 / whole as f64 * 100.0 };
    match format!("{share:.1}%").as_str() {
        "0.0%" if part > 0 => "<0.1%".to_owned(),
        "0.0%" => "0%".to_owned(),
        "100.0%" if part < whole => ">99.9%".to_owned(),
        "100.0%" => "100%".to_owned(),
        text => text.to_owned(),
    }
}

fn writes_ok(figures: &CellFigures, nodes_out: u64) -> Option<String> {
    let writes = figures.writes.iter().find(|writes| writes.nodes_out == nodes_out)?;
    Some(percent(writes.ok, writes.ok + writes.fail + writes.info))
}

fn latency(figures: &CellFigures, f: &str) -> Option<String> {
    let latency = figures.latency.iter().find(|latency| latency.f == f)?;
    Some(format!("{:.1}/{:.1}", latency.p50_ms, latency.p99_ms))
}

fn of_all(part: u64, figures: &CellFigures) -> String {
    percent(part, figures.ok + figures.fail + figures.info)
}
