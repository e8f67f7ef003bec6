//! Formats values, versions, times, operations and faults for reports.

use histories::history::hash::FastSet;
use histories::history::{Life, Op, Value};
use loads::Shape;

/// The first `most` characters of a text from outside, and `…` if it has more.
pub fn cut(text: &str, most: usize) -> String {
    text.char_indices().nth(most).map_or_else(|| text.to_owned(), |(end, _)| format!("{}…", &text[..end]))
}

/// `3.214 s`
pub fn at(ns: u64) -> String {
    format!("{:.3} s", ns as f64 / 1e9)
}

/// The times of one sentence as [`at`] shows them, with more digits where two of them would look the same.
pub fn times<const N: usize>(all_ns: [u64; N]) -> [String; N] {
    let shown = |digits: usize| all_ns.map(|ns| format!("{:.digits$} s", ns as f64 / 1e9));
    let different = |shown: &[String; N]| shown.iter().collect::<FastSet<_>>().len();
    let all = all_ns.iter().collect::<FastSet<_>>().len();
    [3, 6].map(shown).into_iter().find(|shown| different(shown) == all).unwrap_or_else(|| shown(9))
}

/// `1 run`, `2 runs`
pub fn counted(count: impl TryInto<u64>, one: &str) -> String {
    counted_as(count, one, &format!("{one}s"))
}

/// `1 key ends`, `2 keys end`
pub fn counted_as(count: impl TryInto<u64>, one: &str, several: &str) -> String {
    let count = count.try_into().unwrap_or(u64::MAX);
    format!("{count} {}", if count == 1 { one } else { several })
}

/// `1,127`
pub fn grouped(count: u64) -> String {
    match count {
        0..1000 => count.to_string(),
        _ => format!("{},{:03}", grouped(count / 1000), count % 1000),
    }
}

/// `A`, `A and B`, `A, B and C`
pub fn list<S: AsRef<str>>(names: &[S]) -> String {
    match names {
        [] => String::new(),
        [only] => only.as_ref().to_owned(),
        [first @ .., last] => {
            let first: Vec<&str> = first.iter().map(AsRef::as_ref).collect();
            format!("{} and {}", first.join(", "), last.as_ref())
        }
    }
}

/// A message or a written value. Of a long one, the beginning identifies it.
pub fn brief(value: &Value) -> String {
    const MAX_CHARS: usize = 20;
    cut(&value.plain(), MAX_CHARS)
}

/// What an operation wrote or sent, as a cause names it: `k3=108`, `the delete of k3`, `m17`.
pub fn written(op: &Op) -> String {
    match (op.key.as_deref(), loads::spec(&op.f).input) {
        (Some(key), Shape::Nothing) => format!("the {} of {key}", op.f),
        (None, _) | (_, Shape::Message) => brief(&op.value),
        (Some(key), _) => format!("{key}={}", brief(&op.value)),
    }
}

/// How a process ended: `was killed`, `was stopped`, or `ended by itself (code 1)`.
pub fn ended(life: &Life) -> String {
    match (life.expected, &life.limit, life.signal, life.code) {
        (true, _, Some(9), _) => "was killed".to_owned(),
        (true, ..) => "was stopped".to_owned(),
        (_, Some(limit), ..) => format!("was stopped ({limit})"),
        (.., Some(signal), _) => format!("ended by itself (signal {signal})"),
        (.., Some(code)) => format!("ended by itself (code {code})"),
        _ => "ended by itself".to_owned(),
    }
}

/// A line of a log without the escape sequences that colour it or move the cursor (ECMA-48).
pub fn without_escapes(line: &str) -> String {
    let mut parts = line.split('\x1b');
    let first = parts.next().unwrap_or_default();
    let texts = parts.map(|part| match part.as_bytes().first() {
        Some(b'[') => {
            part[1..].split_once(|letter| ('@'..='~').contains(&letter)).map_or("", |(_, text)| text)
        }
        Some(b']') => part.split_once('\x07').map_or("", |(_, text)| text),
        _ => part.split_once(|letter| ('0'..='~').contains(&letter)).map_or("", |(_, text)| text),
    });
    std::iter::once(first).chain(texts).collect()
}

/// `3 ms`, `1.2 s`
pub fn duration(ns: u64) -> String {
    match ns {
        0..1_000_000 => "less than 1 ms".to_owned(),
        1_000_000..1_000_000_000 => format!("{} ms", ns / 1_000_000),
        _ => format!("{:.1} s", ns as f64 / 1e9),
    }
}

/// The label of a client: `p3`, unless the `nodes` beside it have such names.
pub fn client<'n>(process: u64, nodes: impl IntoIterator<Item = &'n str>) -> String {
    let is_alike = |node: &str| node.strip_prefix(['p', 'P']).is_some_and(|rest| rest.parse::<u64>().is_ok());
    if nodes.into_iter().any(is_alike) { format!("client {process}") } else { format!("p{process}") }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lists_are_joined_with_commas_and_and() {
        assert_eq!(list::<&str>(&[]), "");
        assert_eq!(list(&["A"]), "A");
        assert_eq!(list(&["A", "B"]), "A and B");
        assert_eq!(list(&["A", "B", "C"]), "A, B and C");
        assert_eq!(at(1_234_567_890), "1.235 s");
    }

    #[test]
    fn different_times_of_one_sentence_look_different() {
        assert_eq!(times([3_805_000_000, 3_806_400_000]), ["3.805 s", "3.806 s"]);
        assert_eq!(times([3_806_100_000, 3_806_400_000]), ["3.806100 s", "3.806400 s"]);
        assert_eq!(times([3_806_100_001, 3_806_100_002]), ["3.806100001 s", "3.806100002 s"]);
        assert_eq!(times([3_806_100_000; 2]), ["3.806 s", "3.806 s"]);
    }
}
