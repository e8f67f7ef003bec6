//! What `17.15` means in a version that is a text: a fraction, as a clock in seconds prints it, or two numbers, as hybrid
//! logical clocks have them. After 17.9 the fraction goes back, the pair goes on.
//!
//! Only the versions of a whole run tell. Digits after the dot that begin with 0 are a fraction's, since nobody counts 01, 02;
//! those that end with 0 are a counter's, since the shortest form of a fraction has none. If all have the same length, both
//! meanings give the same order.

use crate::history::{History, Number, Op, Version};

/// Dates as numbers begin here. With a fraction they have too many digits for a float.
const DATES: i64 = 10_000_000_000_000;

/// Decides it for all versions. If it cannot be told, they are removed, since any order would be a guess.
pub fn decide(history: &mut History) {
    let (mut lengths, mut fraction, mut pair) = (0_u32, false, false);
    for version in history.ops.iter().flat_map(Op::versions) {
        if let Number::Dotted { part, digits, .. } = version.ts {
            lengths |= 1 << digits;
            fraction |= digits > 1 && part < 10_u32.pow(u32::from(digits) - 1);
            pair |= digits > 1 && part % 10 == 0;
        }
    }
    if lengths.count_ones() < 2 || (pair && !fraction) {
        return;
    }
    let as_fraction = |ts: Number| match ts {
        Number::Dotted { whole: whole @ DATES.., part: 0, .. } => Number::Int(whole),
        Number::Dotted { whole: whole @ DATES.., part, digits } => {
            Number::Dotted { whole, part: part * 10_u32.pow(9 - u32::from(digits)), digits: 9 }
        }
        _ => Number::from_f64(ts.as_f64()),
    };
    let read = |_, version: Option<Version>| match version? {
        Version { ts: ts @ Number::Dotted { .. }, origin } => {
            (fraction && !pair).then(|| Version { ts: as_fraction(ts), origin })
        }
        plain => Some(plain),
    };
    history.ops.iter_mut().for_each(|op| op.change_versions(read));
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::history::reader;
    use std::path::Path;

    /// The versions of writes with these timestamps, as text.
    fn read(shown: &[&str]) -> Vec<Option<Number>> {
        let event = |(place, ts): (usize, &&str)| {
            let head = format!(r#""process":1,"f":"write","key":"k","node":"A","value":{place}"#);
            format!(
                "{{\"index\":{},\"time\":{place},\"type\":\"invoke\",{head}}}\n{{\"index\":{},\"time\":{place},\"type\":\"ok\",{head},\"version\":{{\"ts\":\"{ts}\",\"origin\":\"A\"}}}}\n",
                2 * place,
                2 * place + 1,
            )
        };
        let text: String = shown.iter().enumerate().map(event).collect();
        let history = reader::read_from(text.as_bytes(), Path::new("by-hand")).unwrap();
        history.ops.iter().map(|op| op.version().map(|version| version.ts)).collect()
    }

    #[test]
    fn dotted_texts_are_pairs_unless_they_must_be_fractions() {
        let pairs = read(&["17.9", "17.10", "17.15", "18.0"]);
        assert!(pairs.is_sorted() && pairs[0].is_some(), "{pairs:?}");
        assert_eq!(pairs[2].unwrap().to_string(), "17.15");
        let fractions = read(&["17.05", "17.15", "17.9", "18", "18.0"]);
        assert!(fractions.is_sorted() && fractions[0].is_some(), "{fractions:?}");
        assert_eq!(fractions[3], fractions[4]);
        assert_eq!(read(&["17.9", "17.15"]), [None, None], "nobody can tell");
        assert!(read(&["17.05", "17.15", "17.90"]).is_sorted());
    }
}
