//! Infers a chat's delivery line format. Other lines may contain messages too: input is often echoed, and some programs
//! reprint their whole history after each message.

use std::collections::HashSet;

use super::{place, search, with_controls};
use clients::client::Protocol;
use histories::history::Value;

/// A prompt that ends in `>`, possibly with a name, as in the built-in protocol `broadcast`.
const PROMPT: &str = r"prompt = '^(\w*> ?)+'";
/// Caps the patterns compared, for verbose chats.
const MAX_PATTERNS: usize = 100;

/// The input line, in protocol file syntax, if no command is needed.
const PLAIN: &str = "{{ value }}";
/// Matches no line.
const NOTHING: &str = r"(?P<value>\b\B)";

/// A pattern's score: other nodes' messages delivered, then a penalty for surplus deliveries or ones with extra text.
type Fit = (usize, isize);

/// Infers a protocol file from the nodes' `outputs` after each was given one of `messages`. `None`: no line has
/// another node's message.
pub(super) fn protocol(outputs: &[Vec<String>], messages: &[String], ids: &[String]) -> Option<String> {
    let readers = ["", PROMPT].map(|prompt| search::parse(&file(prompt, "^(?P<value>.*)$")).ok());
    let [Some(plain), Some(prompted)] = readers else { return None };
    let (mut known, mut best) = (HashSet::new(), None::<(Fit, String)>);
    for (node, lines) in outputs.iter().enumerate() {
        for (_, text) in messages.iter().enumerate().filter(|(sender, _)| *sender != node) {
            for line in lines.iter().rev().filter(|line| line.contains(text)) {
                for found in candidates(line, text, (&plain, &prompted), ids) {
                    if known.len() == MAX_PATTERNS || !known.insert(found.clone()) {
                        continue;
                    }
                    let Ok(protocol) = search::parse(&found) else { continue };
                    let fit = fit(&protocol, outputs, messages, ids);
                    if fit.0 > 0 && best.as_ref().is_none_or(|(other, _)| fit > *other) {
                        best = Some((fit, found));
                    }
                }
            }
        }
    }
    best.map(|(_, found)| found)
}

/// Protocols that parse `text` from this line, most general first.
fn candidates(
    line: &str,
    text: &str,
    (plain, prompted): (&Protocol, &Protocol),
    ids: &[String],
) -> Vec<String> {
    let last = |reader: &Protocol| {
        reader.written(&with_controls(line)).into_iter().rev().find(|part| part.contains(text))
    };
    let (Some(whole), Some(bare)) = (last(plain), last(prompted)) else { return Vec::new() };
    let (general, named) = (pattern(&bare, text, ids), pattern(&whole, text, ids));
    let only_names = named.replace(r"\S+", &names(ids));
    vec![file("", &general), file("", &named), file("", &only_names), file(PROMPT, &general)]
}

/// A pattern for this line with any message in place of `text`.
fn pattern(line: &str, text: &str, ids: &[String]) -> String {
    let ids: Vec<&str> = ids.iter().map(String::as_str).collect();
    let (before, after) = line.split_once(text).unwrap_or((line, ""));
    match (place::pattern(before, &ids), place::pattern(after.trim_end(), &ids)) {
        (before, after) if before.is_empty() && after.is_empty() => r"^(?P<value>m\d+.*)$".to_owned(),
        (before, after) if after.is_empty() => format!("{before}(?P<value>.*)$"),
        (before, after) => format!("{before}(?P<value>.*?){after}\\s*$"),
    }
}

/// A regular expression for names like these, as whole words.
fn names(ids: &[String]) -> String {
    let mut forms: Vec<String> = ids
        .iter()
        .map(|id| match id.len() == 1 && id.starts_with(|letter: char| letter.is_ascii_uppercase()) {
            true => "[A-Z]".to_owned(),
            false => place::pattern(id, &[]),
        })
        .collect();
    // More nodes may be called A, B and so on.
    if !forms.iter().any(|form| form.ends_with("+")) {
        forms.push("[A-Z]".to_owned());
    }
    forms.sort_unstable();
    forms.dedup();
    format!(r"\b(?:{})", forms.join("|"))
}

/// A protocol file with input `line`, for use until the delivery format is known.
pub(super) fn unknown(line: &str) -> String {
    with_line(&file("", NOTHING), line)
}

/// Sets the input line of an inferred protocol file.
pub(super) fn with_line(text: &str, line: &str) -> String {
    text.replace(&place::quoted(PLAIN), &place::quoted(line))
}

fn file(prompt: &str, deliver: &str) -> String {
    let prompt = if prompt.is_empty() { String::new() } else { format!("{prompt}\n") };
    format!(
        "transport = \"stdio\"\n{prompt}deliver = {}\n\n[broadcast]\nline = {}\n",
        place::quoted(deliver),
        place::quoted(PLAIN)
    )
}

/// Counts deliveries. A message that only its sender prints in this format may be an echo, printed before ordering.
fn fit(protocol: &Protocol, outputs: &[Vec<String>], messages: &[String], ids: &[String]) -> Fit {
    let ids: Vec<&str> = ids.iter().map(String::as_str).collect();
    let deliveries = |lines: &Vec<String>| -> Vec<(String, String)> {
        let parts = lines.iter().flat_map(|line| protocol.written(&with_controls(line)));
        let delivery = |part: String| match protocol.delivered(&part)?.1.value {
            Value::Text(said) => Some((said.to_string(), place::pattern(&part, &ids))),
            _ => None,
        };
        parts.filter_map(delivery).collect()
    };
    let seen: Vec<_> = outputs.iter().map(deliveries).collect();
    let (mut delivered, mut surplus) = (0, 0);
    for (sender, text) in messages.iter().enumerate() {
        let forms = |node: usize| seen[node].iter().filter(|(said, _)| said == text).map(|(_, form)| form);
        let others: Vec<usize> = (0..seen.len()).filter(|node| *node != sender).collect();
        delivered += others.iter().filter(|node| forms(**node).next().is_some()).count();
        surplus += (0..seen.len()).map(|node| forms(node).count().saturating_sub(1)).sum::<usize>();
        surplus += forms(sender)
            .filter(|own| !others.iter().any(|node| forms(*node).any(|form| form == *own)))
            .count();
    }
    let is_more = |said: &String| messages.iter().any(|text| said.contains(text) && said != text);
    surplus += seen.iter().flatten().filter(|(said, _)| is_more(said)).count();
    (delivered, -isize::try_from(surplus).unwrap_or(isize::MAX))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The pattern inferred from the outputs of A, B and C after A sent m1 and B sent m2.
    fn deliver(outputs: [&[&str]; 3]) -> String {
        let outputs = outputs.map(|lines| lines.iter().map(|line| (*line).to_owned()).collect());
        let found = protocol(&outputs, &["m1", "m2"].map(str::to_owned), &["A", "B", "C"].map(str::to_owned));
        let found = found.unwrap();
        found.lines().filter(|line| line.starts_with(['d', 'p'])).collect::<Vec<_>>().join(" ")
    }

    #[test]
    fn the_name_before_a_message_is_no_prompt() {
        let all = ["A> m1", "B> m2"];
        assert_eq!(deliver([&all; 3]), r"deliver = '\S+> (?P<value>.*)$'");
    }

    #[test]
    fn a_prompt_may_come_before_some_messages() {
        let all = ["> m1", "m2"];
        assert_eq!(deliver([&all; 3]), r"prompt = '^(\w*> ?)+' deliver = '^(?P<value>m\d+.*)$'");
    }

    #[test]
    fn what_the_sender_is_shown_at_once_is_no_delivery() {
        let (a, b) = (["sending: m1", "A: m1", "B: m2"], ["A: m1", "sending: m2", "B: m2"]);
        assert_eq!(deliver([&a, &b, &["A: m1", "B: m2"]]), r"deliver = '\b(?:[A-Z]): (?P<value>.*)$'");
    }

    #[test]
    fn what_only_the_sender_is_shown_is_no_delivery() {
        let (a, b) = (["me: m1", "B: m2"], ["A: m1", "me: m2"]);
        assert_eq!(deliver([&a, &b, &["A: m1", "B: m2"]]), r"deliver = '\b(?:[A-Z]): (?P<value>.*)$'");
    }

    #[test]
    fn the_line_is_taken_that_fits_all_messages() {
        let all = ["0 Read message m1", "['m1']", "1 Read message m2", "['m1', 'm2']"];
        assert_eq!(deliver([&all; 3]), r"deliver = '\d+ Read message (?P<value>.*)$'");
    }

    #[test]
    fn duplicates_are_not_explained_away() {
        let all = ["A: m1", "A: m1", "B: m2"];
        assert_eq!(deliver([&all; 3]), r"deliver = '\S+: (?P<value>.*)$'");
    }

    #[test]
    fn names_have_the_form_of_those_there_are() {
        let names = |ids: &[&str]| names(&ids.iter().map(|id| (*id).to_owned()).collect::<Vec<_>>());
        assert_eq!(names(&["n1", "n2"]), r"\b(?:n\d+)");
        assert_eq!(names(&["A", "B", "eve"]), r"\b(?:[A-Z]|eve)");
    }
}
