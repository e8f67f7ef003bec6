//! A correct single copy of what each load works on, and well-formed nonsense in the place of its answers.

use std::collections::BTreeMap;

use loads::{Effect, Invoke, Shape};
use serde_json::{Value as Json, json};

#[derive(Clone, Default)]
pub struct Store {
    /// A single value, or the list of what was added.
    pub held: BTreeMap<String, Json>,
    committed: BTreeMap<String, i64>,
    /// The token of each lock that is held, and the greatest one that its resource has accepted.
    locks: BTreeMap<String, (Option<i64>, i64)>,
    last_number: i64,
}

fn list(value: &mut Json) -> &mut Vec<Json> {
    if value.is_null() {
        *value = json!([]);
    }
    value.as_array_mut().unwrap()
}

fn members(value: &Json) -> impl Iterator<Item = (&String, i64)> {
    value.as_object().unwrap().iter().map(|(key, offset)| (key, offset.as_i64().unwrap()))
}

impl Store {
    /// The output; `None` if the operation is rightly refused. A new load needs a line here only for an operation whose
    /// `OpSpec` does not tell what it does.
    pub fn perform(&mut self, asked: &Invoke) -> Option<Json> {
        let (op, input) = (asked.op, asked.input.to_json());
        if op.effect == Effect::Other || op.effect == Effect::None && op.has_input() {
            return self.by_name(asked, input);
        }
        let held = self.held.entry(asked.key.to_string()).or_default();
        match op.effect {
            Effect::Replaces => *held = input.clone(),
            Effect::Adds => list(held).push(input.clone()),
            Effect::Removes => *held = Json::Null,
            Effect::Swaps if *held == input[0] => *held = input[1].clone(),
            Effect::Swaps => return None,
            Effect::Increases => *held = json!(held.as_i64().unwrap_or(0) + input.as_i64().unwrap()),
            Effect::Takes if list(held).is_empty() => return Some(Json::Null),
            Effect::Takes => return Some(list(held).remove(0)),
            Effect::None | Effect::Other => {
                return Some(match op.output {
                    Shape::List => json!(list(held)),
                    Shape::Log => list(held).iter().map(|message| json!({"value": message})).collect(),
                    Shape::Integer => json!(held.as_i64().unwrap_or(0)),
                    _ => held.clone(),
                });
            }
        }
        Some(input)
    }

    fn by_name(&mut self, asked: &Invoke, input: Json) -> Option<Json> {
        let key = asked.key.to_string();
        match asked.op.name {
            "echo" => {}
            "generate" => return Some(json!(self.next_number())),
            "open" => drop(self.held.insert(key, input.clone())),
            "transfer" => {
                let (bank, amount) = (self.held.get_mut(&key)?, input["amount"].as_i64()?);
                let [from, to] = ["from", "to"].map(|end| input[end].to_string());
                bank[&from] = json!(Some(bank[&from].as_i64()? - amount).filter(|left| *left >= 0)?);
                bank[&to] = json!(bank[&to].as_i64()? + amount);
            }
            "acquire" => {
                let token = self.next_number();
                let (holder, _) = self.locks.entry(key).or_default();
                return holder.is_none().then(|| json!(holder.insert(token)));
            }
            "release" => {
                self.locks.entry(key).or_default().0.take_if(|token| input == *token)?;
            }
            "write" => {
                let (_, accepted) = self.locks.entry(key).or_default();
                *accepted = input["token"].as_i64().filter(|token| token >= accepted)?;
            }
            "txn" => return Some(input.as_array()?.iter().map(|step| self.step(step)).collect()),
            "send" => {
                let log = list(self.held.entry(key).or_default());
                log.push(input);
                return Some(json!(log.len()));
            }
            "poll" => {
                let from = |(key, from): (&String, i64)| {
                    let all = (1..).zip(list(self.held.entry(key.clone()).or_default()).clone());
                    (key.clone(), json!(all.filter(|(offset, _)| *offset >= from).collect::<Vec<_>>()))
                };
                return Some(Json::Object(members(&input).map(from).collect()));
            }
            "commit" => members(&input).for_each(|(key, offset)| {
                let committed = self.committed.entry(key.clone()).or_default();
                *committed = offset.max(*committed);
            }),
            "list-committed" => {
                let listed =
                    self.committed.iter().filter(|(key, _)| input.as_array().unwrap().contains(&json!(key)));
                return Some(json!(listed.collect::<BTreeMap<_, _>>()));
            }
            other => panic!("the simulated store has to learn what `{other}` does"),
        }
        Some(input)
    }

    fn step(&mut self, step: &Json) -> Json {
        let held = self.held.entry(step[1].as_str().unwrap().to_owned()).or_default();
        match step[0].as_str().unwrap() {
            "append" => list(held).push(step[2].clone()),
            "w" => *held = step[2].clone(),
            _ => return json!([step[0], step[1], held]),
        }
        step.clone()
    }

    fn next_number(&mut self) -> i64 {
        self.last_number += 1;
        self.last_number
    }
}

/// Something of the form of `output` that no client has written. `noise` differs from answer to answer.
pub fn garbage(shape: Shape, output: Json, noise: i64) -> Json {
    let number = -1000 - noise % 7;
    let each = |value: &dyn Fn(i64) -> Json| {
        Json::Object(
            (0..).zip(output.as_object().unwrap().keys()).map(|(at, key)| (key.clone(), value(at))).collect(),
        )
    };
    match shape {
        Shape::Nothing => output,
        Shape::Offset | Shape::Token => json!(-number),
        Shape::List => json!([number]),
        Shape::Log => json!([{"value": format!("x{number}")}]),
        Shape::Message => json!(format!("x{number}")),
        Shape::Map => each(&|at| json!(at - number)),
        Shape::Offsets => each(&|_| json!(-number)),
        Shape::Polled => each(&|_| json!([[-number, number]])),
        Shape::Steps => {
            let read = |step: &Json| if step[2].is_array() { json!([number]) } else { json!(number) };
            let is_read = |step: &Json| step[0] == "r" && !step[2].is_null();
            let steps = output.as_array().unwrap().iter();
            steps
                .map(|step| if is_read(step) { json!(["r", step[1], read(step)]) } else { step.clone() })
                .collect()
        }
        _ => json!(number),
    }
}
