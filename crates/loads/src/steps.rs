//! The steps of a transaction, in the form that Jepsen gives them: `["append", "k1", 17]`, `["w", "k1", 17]` and
//! `["r", "k1", null]`.

use std::sync::Arc;

use histories::history::Value;

/// What a step does to its key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Action {
    Append,
    Write,
    Read,
}

histories::named!(Action { Append = "append", Write = "w", Read = "r" });

/// `load.style`: what the keys of transactions hold.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Style {
    /// Lists, so that a read shows the order of all earlier writes to its key.
    #[default]
    Append,
    /// Single values.
    Register,
}

histories::named!(Style { Append = "append", Register = "register" });

impl Style {
    /// How its transactions change a key.
    pub fn change(self) -> Action {
        match self {
            Style::Append => Action::Append,
            Style::Register => Action::Write,
        }
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Step {
    pub action: Action,
    pub key: Arc<str>,
    /// What is written or was read. It is null in a read that has no answer yet, and in one of a key that has no value.
    pub value: Value,
}

impl Step {
    pub fn read(key: &Arc<str>) -> Self {
        Self { action: Action::Read, key: Arc::clone(key), value: Value::Nil }
    }

    pub fn writes(&self) -> bool {
        self.action != Action::Read
    }

    /// The elements of a list that was read, or else its value, if it has one.
    pub fn values(&self) -> Vec<Value> {
        match self.value.items() {
            Some(elements) => elements.collect(),
            None if self.value.is_nil() => Vec::new(),
            None => vec![self.value.clone()],
        }
    }

    /// The steps in `list`; `None` if it is anything else than a list of steps.
    pub fn all(list: &Value) -> Option<Vec<Step>> {
        let step = |item: Value| {
            let members: Vec<Value> = item.items()?.collect();
            let [Value::Text(action), Value::Text(key), value] = &members[..] else { return None };
            Some(Step { action: Action::from_name(action)?, key: Arc::clone(key), value: value.clone() })
        };
        list.items()?.map(step).collect()
    }

    /// The input or the output that consists of `steps`.
    pub fn list(steps: &[Step]) -> Value {
        Value::from_json(&steps.iter().map(|step| step.to_value().to_json()).collect())
    }

    fn to_value(&self) -> Value {
        let members =
            [Value::Text(self.action.name().into()), Value::Text(Arc::clone(&self.key)), self.value.clone()];
        Value::from_json(&members.iter().map(Value::to_json).collect())
    }

    /// Makes sure that `output` is `input` with nothing changed but the values of its reads. A check would take anything else
    /// for a mistake of the system.
    ///
    /// # Errors
    /// What was expected instead.
    pub fn must_answer(input: &Value, output: &Value) -> Result<(), String> {
        let asked = Step::all(input).unwrap_or_default();
        let Some(answered) = Step::all(output).filter(|answered| answered.len() == asked.len()) else {
            return Err("expected all steps of the request, each as [action, key, value]".to_owned());
        };
        let has = |action: Action| asked.iter().any(|step| step.action == action);
        for (number, (step, answer)) in (1_usize..).zip(asked.iter().zip(&answered)) {
            let is_same = step.action == answer.action && step.key == answer.key;
            let is_list = answer.value.items().is_some();
            let expected = if !is_same || step.writes() && step.value != answer.value {
                step.to_value().to_string()
            } else if step.writes() || answer.value.is_nil() {
                continue;
            } else if has(Action::Append) && !is_list {
                "a read of a list or of null".to_owned()
            } else if has(Action::Write) && is_list {
                "a read of a single value or of null".to_owned()
            } else {
                continue;
            };
            return Err(format!("expected {expected} as step {number}, not {}", answer.to_value()));
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn value(text: &str) -> Value {
        Value::Json(text.into())
    }

    #[test]
    fn steps_are_read_as_they_are_written() {
        let list = value(r#"[["append","k1",17],["r","k1",[16,17]],["w","k2","apple"],["r","k3",null]]"#);
        assert_eq!(Step::list(&Step::all(&list).unwrap()), list);
        for other in [r#"[["r","k1"]]"#, r#"[["read","k1",null]]"#, r#"[["r",1,null]]"#, r#"{"r":"k1"}"#] {
            assert_eq!(Step::all(&value(other)), None, "{other}");
        }
    }

    #[test]
    fn an_answer_differs_only_in_what_was_read() {
        let asked = value(r#"[["append","k1",17],["r","k2",null]]"#);
        let said = |answer| Step::must_answer(&asked, &value(answer)).err().unwrap_or_default();
        for read in ["null", "[]", "[15,16]"] {
            let answer = value(&format!(r#"[["append","k1",17],["r","k2",{read}]]"#));
            assert_eq!(Step::must_answer(&asked, &answer), Ok(()));
        }
        assert!(said(r#"[["r","k2",[16]]]"#).starts_with("expected all steps"));
        assert_eq!(
            said(r#"[["append","k1",null],["r","k2",[16]]]"#),
            r#"expected ["append","k1",17] as step 1, not ["append","k1",null]"#
        );
        assert!(said(r#"[["append","k1",17],["r","k1",[17]]]"#).contains("as step 2"));
        assert!(said(r#"[["append","k1",17],["r","k2","15,16"]]"#).contains("a read of a list"));
    }
}
