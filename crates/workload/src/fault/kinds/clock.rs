//! `clock`: the node's clock jumps, drifts, or flips between two times.

use crate::fault::roster::Roster;
use std::time::Duration;

use serde_json::{Value as Json, json};
use tracer::Skew;

use super::kind::{Effect, Fault, FaultKind, node, optional, table};
use crate::fault::Demand;
use crate::fault::draw::Draw;
use crate::fault::fold::MAX_JUMP_NS;
use crate::fault::target::Target;
use checks::Capability;
use config::types::duration_schema;
use config::units::{self, show_duration};
use config::{Field, Key, Val, key, table_schema};

pub(super) static CLOCK: FaultKind = FaultKind {
    name: "clock",
    about: "The clock of the node and its children jumps, drifts or strobes; it is right again when `for` has passed.",
    needs: &[Capability::Tracer],
    decode,
    schema: || table_schema(KEYS, &["node"]),
    draw: draw_any,
    absent_for: None,
};

const KEYS: &[Key] = &[
    key("node", "the nodes whose clocks are wrong", Target::schema),
    key("jump", "how far the wall clock jumps, such as \"-1h\"", offset_schema),
    key(
        "drift",
        "by which share the clock runs fast, or slow if negative",
        || json!({ "type": "number", "minimum": -0.9, "maximum": 9 }),
    ),
    key("strobe", "the wall clock jumps back and forth", || table_schema(STROBE, &["by"])),
];

const STROBE: &[Key] = &[
    key("by", "how far it jumps", offset_schema),
    key("every", "the time between two jumps (default 100ms)", duration_schema),
];

const EVERY: Duration = Duration::from_millis(100);
const EXPECTED: &str = "jump = \"-1h\", drift = 0.1 or strobe = { by = \"1m\" }";

fn offset_schema() -> Json {
    let mut schema = duration_schema();
    let pattern = schema["pattern"].as_str().unwrap_or_default().replacen('^', "^\\s*[-+−]?", 1);
    (schema["pattern"], schema["description"]) =
        (pattern.into(), "a duration with a sign: \"-1h\", \"+200ms\"".into());
    schema
}

#[derive(Debug)]
struct WrongClock {
    target: Target,
    skew: Skew,
}

fn decode(field: &Field<'_>, nodes: &Roster) -> Option<Box<dyn Fault>> {
    if !matches!(field.node.val, Val::Table(_)) {
        return field.wrong_type(&format!("a table with `node` and {EXPECTED}"));
    }
    let section = field.section(&field.path, KEYS)?;
    let target = node(&section, nodes);
    let jump_ns = optional(&section, "jump", offset);
    let drift = optional(&section, "drift", |field| field.number(-0.9..=9.0));
    let strobe = optional(&section, "strobe", strobe);
    let skew = Skew { jump_ns: jump_ns?.unwrap_or(0), drift: drift?.unwrap_or(0.0), strobe: strobe? };
    if skew == Skew::default() {
        return field.refuse("leaves the clock right", format!("expected {EXPECTED}"));
    }
    Some(Box::new(WrongClock { target: target?, skew }))
}

/// Decodes a duration with a sign, as ns.
fn offset(field: &Field<'_>) -> Option<i64> {
    let parse = |text: &str| {
        let text = text.trim();
        // Text editors turn a hyphen into a minus sign.
        let (sign, rest) = match text.strip_prefix(['-', '−']) {
            Some(rest) => (-1, rest),
            None => (1, text.strip_prefix('+').unwrap_or(text)),
        };
        match i64::try_from(units::duration(rest.trim_start())?.as_nanos()) {
            Ok(0) => Err("expected more than no time".to_owned()),
            Ok(ns) if ns <= MAX_JUMP_NS => Ok(sign * ns),
            _ => Err("expected at most 50 years, \"18250d\"".to_owned()),
        }
    };
    field.unit(parse, "-1h")
}

fn strobe(field: &Field<'_>) -> Option<(i64, Duration)> {
    if !matches!(field.node.val, Val::Table(_)) {
        return field.wrong_type("a table such as { by = \"1m\", every = \"100ms\" }");
    }
    let section = field.section(&field.path, STROBE)?;
    let by_ns = section.required("by", "by = \"1m\"").and_then(|field| offset(&field));
    let every = optional(&section, "every", |field| {
        field.duration(Duration::from_millis(1)..=Duration::from_secs(3600))
    });
    Some((by_ns?, every?.unwrap_or(EVERY)))
}

/// Sizes from milliseconds to minutes are equally likely, as in Jepsen.
fn draw_any(draw: &mut Draw<'_>, target: Target) -> Box<dyn Fault> {
    let sign = if draw.rng.below(2) == 0 { -1 } else { 1 };
    let offset_ns = sign * (1_000_000 << draw.rng.between(4, 18));
    let skew = match draw.rng.below(4) {
        0 => Skew { drift: (sign * draw.rng.between(1, 10).cast_signed()) as f64 / 100.0, ..Skew::default() },
        1 => Skew {
            strobe: Some((offset_ns, Duration::from_millis(1 << draw.rng.between(2, 8)))),
            ..Skew::default()
        },
        _ => Skew { jump_ns: offset_ns, ..Skew::default() },
    };
    Box::new(WrongClock { target, skew })
}

fn show_offset(ns: i64) -> String {
    format!("{}{}", if ns < 0 { '-' } else { '+' }, show_duration(Duration::from_nanos(ns.unsigned_abs())))
}

impl Fault for WrongClock {
    fn expand(&self, draw: &mut Draw<'_>) -> Effect {
        let (nodes, skew) = (self.target.draw(draw), self.skew);
        let mut settings = vec![("node", self.target.written(&nodes, draw))];
        let mut words = Vec::new();
        if skew.jump_ns != 0 {
            settings.push(("jump", show_offset(skew.jump_ns).into()));
            words.push(format!("jumps {}", show_offset(skew.jump_ns)));
        }
        if skew.drift != 0.0 {
            settings.push(("drift", skew.drift.into()));
            // Rounded, as 0.07 times 100 is not 7.
            words.push(format!("drifts {:+}%", (skew.drift * 1e8).round() / 1e6));
        }
        if let Some((by_ns, every)) = skew.strobe {
            let (by, every) = (show_offset(by_ns), show_duration(every));
            words.push(format!("strobes {by} every {every}"));
            settings.push(("strobe", table([("by", by.into()), ("every", every.into())])));
        }
        let label = format!("clock of {} {}", nodes.join(", "), words.join(" and "));
        Effect::on_nodes(label, table(settings), nodes, |node| Demand::Clock { node, skew })
    }
}
