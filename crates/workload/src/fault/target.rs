//! Targets of faults.

use serde_json::{Value as Json, json};

use super::draw::Draw;
use super::roles::{ResolvedRole, Role};
use config::{Field, Val, list, nearest};

/// Reserved words for targets; nodes cannot have these names.
pub const WORDS: &[&str] =
    &["one", "random", "minority", "majority", "all", "leader", "follower", "followers"];

/// The nodes at which a fault is aimed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Target {
    /// These nodes.
    Names(Vec<String>),
    /// One random node.
    One,
    /// A random non-empty set of nodes.
    Random,
    /// A random set of nodes, as large as possible while leaving a majority.
    Minority,
    /// A random set of nodes, the smallest that is a majority.
    Majority,
    All,
    /// The nodes that have this role when the fault begins.
    Role(Role),
}

/// Number of nodes in the largest minority.
pub fn minority(nodes: usize) -> usize {
    nodes.saturating_sub(1) / 2
}

impl Target {
    /// Decodes a node's name, a list of names or a word.
    pub fn decode(field: &Field<'_>, nodes: &[String]) -> Option<Target> {
        match &field.node.val {
            Val::Text(text) => match text.as_str() {
                "one" => Some(Target::One),
                "random" => Some(Target::Random),
                "minority" if minority(nodes.len()) == 0 => {
                    let title = format!("= \"minority\": a minority of {} nodes is nobody", nodes.len());
                    field.fail(title, "expected another target");
                    None
                }
                "minority" => Some(Target::Minority),
                "majority" => Some(Target::Majority),
                "all" => Some(Target::All),
                "follower" | "followers" if nodes.len() < 2 => {
                    field.fail(format!("= {text:?}: of one node, none follows"), "expected another target");
                    None
                }
                // The roles of moments are not reserved, so a node may have such a name.
                word if Role::from_name(word).is_some() && nodes.iter().all(|node| node != word) => {
                    Role::from_name(word).map(Target::Role)
                }
                _ => node(field, nodes).map(|name| Target::Names(vec![name])),
            },
            Val::List(_) => names(field, nodes).map(Target::Names),
            _ => field.wrong_type(&format!("a node, a list of nodes, or one of {}", list(WORDS, "or"))),
        }
    }

    /// Draws the target nodes, in the workload's order; not empty if there are nodes.
    pub fn draw(&self, draw: &mut Draw<'_>) -> Vec<String> {
        let count = draw.nodes.len();
        let size = match self {
            Target::Names(names) => return names.clone(),
            Target::All => return draw.nodes.to_vec(),
            Target::Role(role) => return nodes_with_role(*role, draw),
            Target::Random => {
                // Each non-empty subset is equally likely for up to 63 nodes.
                let bits = draw.rng.between(1, (1_u64 << count.min(63)) - 1);
                let chosen =
                    |(index, node): (usize, &String)| (bits >> (index % 63) & 1 == 1).then(|| node.clone());
                return draw.nodes.iter().enumerate().filter_map(chosen).collect();
            }
            Target::One => 1,
            Target::Minority => minority(count).max(1),
            Target::Majority => count / 2 + 1,
        };
        let mut order: Vec<usize> = (0..count).collect();
        draw.rng.shuffle(&mut order);
        order.truncate(size);
        order.sort_unstable();
        order.into_iter().map(|index| draw.nodes[index].clone()).collect()
    }

    /// How a workload names `drawn`, the nodes that were drawn for this target. It is called after all draws of a fault:
    /// one with a role is drawn again when it begins, so all its targets stay as they were given.
    pub fn written(&self, drawn: &[String], draw: &Draw<'_>) -> toml::Value {
        let names = |names: &[String]| match names {
            [only] => only.as_str().into(),
            _ if names.len() == draw.nodes.len() => "all".into(),
            _ => names.to_vec().into(),
        };
        match self {
            _ if draw.resolved.is_empty() => names(drawn),
            Target::Names(given) => names(given),
            Target::One => "one".into(),
            Target::Random => "random".into(),
            Target::Minority => "minority".into(),
            Target::Majority => "majority".into(),
            Target::All => "all".into(),
            Target::Role(role) => role.name().into(),
        }
    }

    /// The node names, if they are fixed.
    pub fn fixed<'a>(&'a self, nodes: &'a [String]) -> Option<&'a [String]> {
        match self {
            Target::Names(names) => Some(names),
            Target::All => Some(nodes),
            _ => None,
        }
    }

    /// JSON Schema of a target.
    pub fn schema() -> Json {
        json!({
            "description": "a node, a list of nodes, or one of the words one, random, minority, majority, all; leader, \
                            follower, followers: whoever is when the fault begins; with `when` also candidate, sender, receiver",
            "anyOf": [{ "type": "string", "minLength": 1 }, Target::names_schema()]
        })
    }

    /// JSON Schema of a list of nodes.
    pub fn names_schema() -> Json {
        json!({ "type": "array", "minItems": 1, "uniqueItems": true, "items": { "type": "string", "minLength": 1 } })
    }
}

/// The nodes with the role `role`, or the role's name if they are unknown.
fn nodes_with_role(role: Role, draw: &mut Draw<'_>) -> Vec<String> {
    let nodes = match (role, draw.roles) {
        (Role::Candidate | Role::Sender | Role::Receiver, _) => {
            draw.in_moment.iter().filter(|(has, _)| *has == role).map(|(_, node)| node.clone()).collect()
        }
        (_, None) => Vec::new(),
        (Role::Leader, Some(roles)) => vec![roles.leader.clone()],
        (Role::Follower, Some(roles)) => draw.rng.pick(&roles.followers).cloned().into_iter().collect(),
        (Role::Followers, Some(roles)) => roles.followers.clone(),
    };
    draw.resolved.push(ResolvedRole { word: role.name(), nodes: nodes.clone() });
    if nodes.is_empty() { vec![role.name().to_owned()] } else { nodes }
}

/// Decodes one node's name.
pub fn node(field: &Field<'_>, nodes: &[String]) -> Option<String> {
    let text = field.text()?;
    if nodes.iter().any(|node| node == text) {
        return Some(text.to_owned());
    }
    if WORDS.contains(&text) {
        field.fail(format!("= {text:?} is not a node"), format!("expected {}", list(nodes, "or")));
        return None;
    }
    let words = nodes.iter().map(String::as_str).chain(WORDS.iter().copied());
    let title = format!("names a node that does not exist: {text:?}");
    match nearest(text, words) {
        Some(near) => field.fail(title, format!("did you mean `{near}`?")),
        None => field.fail_help(
            title,
            format!("the nodes are {}", list(nodes, "and")),
            Some(format!("other targets are {}", list(WORDS, "and"))),
        ),
    }
    None
}

/// Decodes a list of distinct nodes, at least one.
pub fn names(field: &Field<'_>, nodes: &[String]) -> Option<Vec<String>> {
    let items = field.items("nodes")?;
    if items.is_empty() {
        field.fail("is empty", "expected at least one node");
        return None;
    }
    let mut seen: Vec<String> = Vec::new();
    let mut fine = true;
    for item in &items {
        match node(item, nodes) {
            Some(name) if seen.contains(&name) => {
                item.fail(format!("names {name:?} a second time"), "each node once");
                fine = false;
            }
            Some(name) => seen.push(name),
            None => fine = false,
        }
    }
    // In the workload's order, so that equal sets have equal labels.
    fine.then(|| nodes.iter().filter(|node| seen.contains(node)).cloned().collect())
}

#[cfg(test)]
mod tests {
    use super::*;
    use histories::seed::Rng;

    #[test]
    fn drawn_targets_have_the_size_that_their_word_says() {
        for count in 1..8_usize {
            let nodes: Vec<String> = (0..count).map(|index| format!("n{index}")).collect();
            for seed in 0..50 {
                let size =
                    |target: Target| target.draw(&mut Draw::new(&nodes, Rng::new(seed, "target"))).len();
                assert_eq!(size(Target::One), 1);
                assert_eq!(size(Target::All), count);
                assert!(size(Target::Majority) * 2 > count);
                assert!((1..=count).contains(&size(Target::Random)));
                if count > 2 {
                    assert!(size(Target::Minority) * 2 < count);
                    assert_eq!(size(Target::Minority), (count - 1) / 2);
                }
            }
        }
    }
}
