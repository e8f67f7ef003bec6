//! `unique-ids`: no id is issued twice.
//!
//! After Jepsen's `unique-ids` checker: no two successful `generate` operations return the same id. **Sound** by
//! definition. Failed operations and those of unknown outcome returned no id and are ignored. Ids that were rounded on
//! import (integers beyond 64 bits) may look equal although they differ, so they make the verdict `unknown`, not
//! `invalid`.
//!
//! Each key is a separate generator. Complexity: linear; about 60 bytes per id.

use super::{ByValue, Violations, counts, for_each_key, is_exact, proof};
use crate::check::models::show;
use crate::check::plain::{CheckOptions, PlainCheck, PlainResult};
use crate::history::Outcome;
use crate::history::calls::{Calls, ValueId};

/// The operations that returned one id.
#[derive(Default)]
struct IdUses {
    first: u32,
    second: Option<u32>,
    times: u64,
}

pub static UNIQUE_IDS: PlainCheck =
    PlainCheck { name: "unique-ids", about: "no id is issued twice", models: &[], judge };

fn judge(calls: &Calls, _: &CheckOptions) -> Result<PlainResult, String> {
    let mut violations = Violations::default();
    let (mut issued, mut comparable, mut duplicated, mut most) = (0, false, 0, 0);
    let keys = for_each_key(calls, |key, order| {
        let mut ids: ByValue<IdUses> = ByValue::default();
        for index in order {
            let call = &calls.calls[*index as usize];
            match calls.name(call) {
                "snapshot" => continue,
                "generate" => {}
                other => {
                    return Err(format!("the check `unique-ids` knows generate; this history has `{other}`"));
                }
            }
            if call.outcome != Outcome::Ok {
                continue;
            }
            if call.output == ValueId::NIL {
                return Err(format!("`generate` by p{} completed without an id", call.process));
            }
            let id = ids.entry(calls.values.get(call.output));
            match id.times {
                0 => id.first = *index,
                1 => id.second = Some(*index),
                _ => {}
            }
            id.times += 1;
            issued += 1;
        }
        comparable |= ids.entries.len() > 1 || ids.entries.iter().any(|(_, id)| id.times > 1);
        let (mut count, mut worst) = (0, None);
        for (value, id) in ids.entries.iter().filter(|(_, id)| id.times > 1) {
            if !is_exact(value) {
                violations.unknown.get_or_insert_with(|| {
                    format!("ids such as {} are too large to be told apart", show(value))
                });
                continue;
            }
            count += 1;
            most = most.max(id.times);
            if worst.is_none_or(|(_, times)| id.times > times) {
                worst = Some(((value, id), id.times));
            }
        }
        duplicated += count;
        if let Some(((value, id), times)) = worst {
            let ops: Vec<u32> = [id.first].into_iter().chain(id.second).collect();
            let whose = |index: u32| calls.calls[index as usize].process;
            let often =
                if times > 2 { format!("; it was issued {times} times in all") } else { String::new() };
            let story = format!(
                "p{} was given the id {}, and so was p{}{often}",
                whose(id.first),
                show(value),
                whose(id.second.unwrap_or(id.first)),
            );
            violations.add(count, proof(calls, "duplicated", key, ops, story));
        }
        Ok(())
    })?;
    if !comparable {
        violations.unknown = Some("fewer than two ids were issued: nothing could have been found".into());
    }
    let evidence = counts([("keys", keys), ("ids", issued)]);
    Ok(violations
        .into_result(evidence, counts([("duplicated", duplicated), ("most_times", most)]))
        .given_up_if(comparable))
}
