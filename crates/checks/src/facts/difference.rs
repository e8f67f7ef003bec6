//! Tells in which bytes a damaged value differs from the written one that it resembles most.

use crate::facts::{Facts, Observation};
use histories::history::Value;

/// Values with fewer equal bytes may have them by chance.
const MIN_EQUAL: usize = 16;

/// A sentence with a space before it, or nothing.
pub fn describe(facts: &Facts, observation: &Observation) -> String {
    let Value::Text(shown) = observation.value else { return String::new() };
    let texts = facts.writes.iter().filter_map(|write| match &write.op.value {
        Value::Text(text) => Some((&**text, write.key == observation.key)),
        _ => None,
    });
    let own = texts.clone().filter(|(_, is_own)| *is_own).map(|(text, _)| text);
    between(shown, own, texts.map(|(text, _)| text))
        .map(|sentence| format!(" {sentence}"))
        .unwrap_or_default()
}

/// `own`: the values of its key. `all`: those of any key.
fn between<'t>(
    shown: &str,
    own: impl Iterator<Item = &'t str>,
    mut all: impl Iterator<Item = &'t str>,
) -> Option<String> {
    let equal = |text: &str| text.bytes().zip(shown.bytes()).filter(|(one, other)| one == other).count();
    let nearest = own.max_by_key(|text| equal(text))?;
    if equal(nearest) < MIN_EQUAL.max(shown.len().min(nearest.len()) / 8) {
        return None;
    }
    let head = |text: &str| format!("{}…", text.chars().take(12).collect::<String>());
    let (name, written, shown) = (head(nearest), nearest.as_bytes(), shown.as_bytes());
    let mut places = (0..shown.len().min(written.len())).filter(|at| shown[*at] != written[*at]);
    let Some(first) = places.next() else {
        return Some(format!(
            "It is like {name}, but has {} bytes in the place of {}.",
            shown.len(),
            written.len()
        ));
    };
    let last = places.next_back().unwrap_or(first);
    let other = &shown[first..=last];
    let source = match all.find(|text| text.as_bytes().get(first..=last) == Some(other)) {
        _ if other.iter().all(|byte| *byte == 0) => ", which are zeros".to_owned(),
        Some(text) if other.len() >= MIN_EQUAL => format!(", which are those of {}", head(text)),
        _ => String::new(),
    };
    Some(format!("It differs from {name} in bytes {first} to {last} of {}{source}.", written.len()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_damaged_value_is_traced_to_what_was_written() {
        let [old, new] = ["v1.", "v2."]
            .map(|head| head.chars().chain(loads::padding(head)).take(1024).collect::<String>());
        let told = |shown: &str| between(shown, [&*old, &*new].into_iter(), [&*old, &*new].into_iter());
        let (old_head, new_head) = (&old[..12], &new[..12]);
        assert_eq!(
            told(&format!("{}{}", &new[..768], &old[768..])).unwrap(),
            format!(
                "It differs from {new_head}… in bytes 768 to 1023 of 1024, which are those of {old_head}…."
            )
        );
        assert!(
            told(&format!("{}{}", &new[..512], "\0".repeat(512)))
                .unwrap()
                .ends_with("512 to 1023 of 1024, which are zeros.")
        );
        assert!(told(&new[..100]).unwrap().ends_with("has 100 bytes in the place of 1024."));
        assert_eq!(told(&"?".repeat(1024)), None);
    }
}
