//! Common names of timestamps and origins.

/// Names of timestamps, the most likely first.
const TIMESTAMPS: [&str; 7] = ["ts", "timestamp", "lamport", "clock", "time", "version", "ver"];
/// The number of them that always mean a clock. A `version` or a `time` may mean something else.
const CLOCKS: u8 = 4;
/// The number of them that the lab's interface uses. Under any other name the time of day may be when a value was created,
/// while something else decides which write wins.
const OF_THE_LAB: u8 = 1;
/// Names of the node that accepted a write.
const ORIGINS: [&str; 4] = ["origin", "source", "writer", "author"];
/// Names that may mean that node or the answering one.
const NODES: [&str; 4] = ["node", "replica", "server", "id"];
/// Added to the rank of a member that only has a parent with the name of a timestamp.
const INSIDE: u8 = 16;

/// The possible meanings of a member's name. Better names have lower ranks.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Meaning {
    /// The rank as a timestamp.
    pub timestamp: Option<u8>,
    /// The rank as an origin.
    pub origin: Option<u8>,
    /// Whether it may also mean the answering node.
    pub ambiguous: bool,
    /// Whether its parent has the name of a timestamp.
    pub inside: bool,
}

impl Meaning {
    /// The name at the end of a path such as `version/clock`, or `ts/1` for the second of a list.
    pub fn of(path: &str) -> Self {
        let (parents, own) = path.rsplit_once('/').unwrap_or(("", path));
        let inside = rank(&TIMESTAMPS, parents.rsplit('/').next().unwrap_or_default());
        if let (Ok(place), Some(inside)) = (own.parse::<usize>(), inside) {
            // `[9, "B"]`: the timestamp and its origin.
            return match place {
                0 => Self { timestamp: Some(inside), inside: true, ..Self::default() },
                _ => Self { origin: Some(0), inside: true, ..Self::default() },
            };
        }
        let timestamp = rank(&TIMESTAMPS, own);
        let origin = rank(&ORIGINS, own);
        let node = rank(&NODES, own).map(|rank| rank + ORIGINS.len() as u8);
        let inside = inside.map(|inside| inside + INSIDE);
        Self {
            timestamp: timestamp.or(inside),
            origin: origin.or(node).or(inside).filter(|_| timestamp.is_none()),
            ambiguous: origin.is_none() && inside.is_none(),
            inside: inside.is_some(),
        }
    }

    /// Whether a number with this name is a clock even if it never changes.
    pub fn is_clock(self) -> bool {
        self.inside || self.timestamp.is_some_and(|rank| rank < CLOCKS)
    }

    /// Whether it is the name of timestamps in the lab's interface.
    pub fn is_of_the_lab(self) -> bool {
        self.timestamp.is_some_and(|rank| rank < OF_THE_LAB)
    }
}

fn rank(list: &[&str], name: &str) -> Option<u8> {
    let words = words(name);
    let known = |known: &&str| words.split(' ').any(|word| word == *known);
    list.iter().position(known).map(|place| place as u8)
}

/// `lamportTs` and `lamport_ts` are `lamport ts`.
fn words(name: &str) -> String {
    let mut words = String::with_capacity(name.len() + 2);
    let mut was_lower = false;
    for letter in name.chars() {
        if was_lower && letter.is_uppercase() {
            words.push(' ');
        }
        match letter.is_alphanumeric() {
            true => words.extend(letter.to_lowercase()),
            false => words.push(' '),
        }
        was_lower = letter.is_lowercase();
    }
    words
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_are_recognised_by_their_words() {
        for name in
            ["ts", "lamport_ts", "lamportClock", "Timestamp", "version/clock", "ts/0", "version/counter"]
        {
            assert!(Meaning::of(name).timestamp.is_some(), "{name}");
        }
        for name in ["uptime", "count", "rev", "port", "peers/0", "ts/1"] {
            assert_eq!(Meaning::of(name).timestamp, None, "{name}");
        }
        for (name, ambiguous) in [
            ("origin", false),
            ("origin_id", false),
            ("node", true),
            ("nodeId", true),
            ("version/node", false),
            ("ts/1", false),
        ] {
            let found = Meaning::of(name);
            assert_eq!((found.origin.is_some(), found.ambiguous), (true, ambiguous), "{name}");
        }
        assert_eq!(Meaning::of("value").origin, None);
    }
}
