//! The short form of a list, for reports.

use std::collections::BTreeSet;

use histories::history::Value;

/// A list with more items is shortened.
const MAX_WHOLE: usize = 6;

/// The words for a list of one kind.
pub(crate) struct Listing {
    pub empty: &'static str,
    pub one: &'static str,
    pub several: &'static str,
}

impl Listing {
    /// Shortens a list to `97 entries: m1 … m195 m196`, with as many more items as tell it from the lists `beside` it.
    pub fn show(&self, items: &[Value], beside: &[Vec<Value>]) -> Value {
        let mut places = BTreeSet::new();
        for (at, one) in beside.iter().enumerate() {
            for other in &beside[..at] {
                if self.with(one, &places) == self.with(other, &places) {
                    places.extend(one.iter().zip(other).position(|(one, other)| one != other));
                }
            }
        }
        Value::Text(self.with(items, &places).into())
    }

    /// `places`: of the items to show besides those at the ends.
    fn with(&self, items: &[Value], places: &BTreeSet<usize>) -> String {
        let all = items.len();
        let ends = [0, all.saturating_sub(2), all.saturating_sub(1)];
        let is_shown = |at: &usize| all <= MAX_WHOLE || ends.contains(at) || places.contains(at);
        let mut text = match all {
            0 => return self.empty.to_owned(),
            1 => format!("1 {}:", self.one),
            _ => format!("{all} {}:", self.several),
        };
        let mut next = 0;
        for at in (0..all).filter(is_shown) {
            text += if at == next { " " } else { " … " };
            text += &match &items[at] {
                // Without its quotes it would look like the number that is missing.
                Value::Text(number) if number.parse::<f64>().is_ok() => format!("'{number}'"),
                item => item.plain(),
            };
            next = at + 1;
        }
        text
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_text_is_never_shown_as_a_number() {
        let listing = Listing { empty: "an empty set", one: "element", several: "elements" };
        let items = [Value::int(1), Value::Text("1".into()), Value::Text("m1".into())];
        assert_eq!(listing.show(&items, &[]).plain(), "3 elements: 1 '1' m1");
    }

    #[test]
    fn lists_that_differ_are_never_shown_alike() {
        let listing = Listing { empty: "an empty log", one: "entry", several: "entries" };
        let log = |swapped: usize| {
            let mut entries: Vec<Value> =
                (0..20).map(|number| Value::Text(format!("m{number}").into())).collect();
            entries.swap(swapped, swapped + 1);
            entries
        };
        let logs = [log(5), log(5), log(8), log(11)];
        let text =
            |logs: &[Vec<Value>]| logs.iter().map(|log| listing.show(log, logs).plain()).collect::<Vec<_>>();
        assert_eq!(text(&logs[..2]), ["20 entries: m0 … m18 m19"; 2]);
        let [one, same, two, three] = &text(&logs)[..] else { panic!() };
        assert_eq!(one, "20 entries: m0 … m6 … m8 … m18 m19");
        assert!(one == same && one != two && one != three && two != three, "{two} {three}");
    }
}
