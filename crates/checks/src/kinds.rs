//! The kinds of violation. Their one source is `crates/checks/violations.md`, so that reports, `harness explain` and the manual agree.
//!
//! An entry there is a heading with its names, and four paragraphs: the rule, a list of headlines, `Example:` and `Usual causes:`.
//! In a headline, `N` is the count, and `key(s)` and `was/were` follow it in number.

use std::sync::LazyLock;

use crate::findings::text::grouped;
use crate::isolation::Level;

/// A kind of violation.
#[derive(Debug)]
pub struct Kind {
    /// As in [`Violation::kind`](crate::Violation::kind).
    pub name: &'static str,
    /// Lower is more basic: a node that does not run, then data that is wrong or lost, then orders.
    pub rank: usize,
    /// The title of the section that has it: `Lost data`.
    pub group: &'static str,
    /// What was promised, in one sentence that holds for every check that reports this kind.
    pub rule: &'static str,
    pub headlines: Vec<Headline>,
    pub example: &'static str,
    pub causes: &'static str,
}

/// How some checks sum up their violations of one kind.
#[derive(Debug)]
pub struct Headline {
    /// Their names in backticks, or that of a workload of Maelstrom's which has words of its own.
    pub of: &'static str,
    template: &'static str,
}

/// All kinds, by rank.
pub static KINDS: LazyLock<Vec<Kind>> = LazyLock::new(|| parse(include_str!("../violations.md")));

/// The kind with this name.
pub fn of(kind: &str) -> Option<&'static Kind> {
    KINDS.iter().find(|known| known.name == kind)
}

impl Kind {
    pub fn is_reported_by(&self, check: &str) -> bool {
        self.headlines.iter().any(|headline| headline.is_of(check))
    }

    /// What went wrong, in the words of the first of `reporters` that has any. `None`: the count is not known.
    pub fn headline(&self, reporters: &[&str], count: Option<u64>) -> String {
        let own =
            reporters.iter().find_map(|name| self.headlines.iter().find(|headline| headline.is_of(name)));
        own.or(self.headlines.first()).map(|headline| headline.with(count)).unwrap_or_default()
    }
}

impl Headline {
    /// The names in [`Headline::of`].
    pub fn names(&self) -> impl Iterator<Item = &'static str> {
        quoted(self.of)
    }

    fn is_of(&self, check: &str) -> bool {
        let level = Level::from_name(check).filter(|_| self.of.ends_with("and stronger levels"));
        let is_implied =
            |name| level.zip(Level::from_name(name)).is_some_and(|(own, named)| own.implies(named));
        self.names().any(|name| name == check || is_implied(name))
    }

    fn with(&self, count: Option<u64>) -> String {
        let is_one = count == Some(1);
        let word = |(at, word): (usize, &str)| match (word, word.split_once('/')) {
            ("N", _) => {
                count.map_or_else(|| if at == 0 { "One or more" } else { "one or more" }.to_owned(), grouped)
            }
            (_, Some((one, several))) => if is_one { one } else { several }.to_owned(),
            _ => word.replace("(s)", if is_one { "" } else { "s" }),
        };
        self.template.split(' ').enumerate().map(word).collect::<Vec<_>>().join(" ")
    }
}

fn quoted(text: &'static str) -> impl Iterator<Item = &'static str> {
    text.split('`').skip(1).step_by(2)
}

/// What an entry lacks stays empty, which a test finds.
fn parse(page: &'static str) -> Vec<Kind> {
    let mut kinds = Vec::new();
    for section in page.split("\n## ").skip(1) {
        let group = section.lines().next().unwrap_or_default();
        for entry in section.split("\n### ").skip(1) {
            let lines = || entry.lines().filter(|line| !line.is_empty());
            let after = |label: &str| lines().find_map(|line| line.strip_prefix(label)).unwrap_or_default();
            for name in quoted(lines().next().unwrap_or_default()) {
                let headlines = lines().filter_map(|line| line.strip_prefix("- ")?.split_once(": "));
                kinds.push(Kind {
                    name,
                    rank: kinds.len(),
                    group,
                    rule: lines().nth(1).unwrap_or_default(),
                    headlines: headlines.map(|(of, template)| Headline { of, template }).collect(),
                    example: after("Example: "),
                    causes: after("Usual causes: "),
                });
            }
        }
    }
    kinds
}
