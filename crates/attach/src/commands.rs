//! Detects the input a chat needs before a message: a command or menu number from its output.

use std::sync::{Arc, LazyLock};
use std::time::Duration;

use regex::Regex;

use super::{OUTPUT_LINES, Running, deliveries, search};
use clients::client::Request;
use histories::history::Value;
use loads::broadcast::SEND;

/// Common names of a broadcast command.
const SENDS: &str =
    "send|say|msg|message|broadcast|bcast|multicast|mcast|chat|post|publish|enviar|envoyer|senden|diffuser";
/// How many commands are tried.
const MAX_TRIED: usize = 8;
/// Timeout for another node to print a message.
const SHOWN_LIMIT: Duration = Duration::from_secs(2);

/// The input line, in protocol file syntax, that makes the first node broadcast. `None`: no command in its output
/// works, even after `help`.
pub(super) fn find(system: &Running) -> Option<String> {
    let output = |node: &String| system.readable(&system.shared.cluster.log_tail(node, OUTPUT_LINES));
    let (first, others) = system.nodes.split_first()?;
    let type_in = |line: &str, text: &str| {
        let protocol = Arc::new(search::parse(&deliveries::unknown(line)).ok()?);
        let message = Value::Text(text.into());
        system.ask(0, &protocol, &Request::new(SEND.name, "", &message), SHOWN_LIMIT);
        Some(())
    };
    let becomes = |is_so: &dyn Fn() -> bool| system.allow(SHOWN_LIMIT).retry(is_so, |is_so| *is_so);
    let mut texts = (93_000..).map(|number| format!("m{number}"));
    let mut try_all = |lines: &[String]| {
        lines.iter().take(MAX_TRIED).zip(&mut texts).find_map(|(line, text)| {
            type_in(line, &text)?;
            let is_shown = || others.iter().any(|node| output(node).iter().any(|line| line.contains(&text)));
            becomes(&is_shown).then(|| line.clone())
        })
    };
    let known = named(&output(first));
    try_all(&known).or_else(|| {
        type_in("{{ value }}", "help")?;
        let new =
            || named(&output(first)).into_iter().filter(|line| !known.contains(line)).collect::<Vec<_>>();
        becomes(&|| !new().is_empty());
        try_all(&new())
    })
}

/// The commands mentioned in `output`, those with an argument first: `send <text>`.
fn named(output: &[String]) -> Vec<String> {
    static COMMAND: LazyLock<Option<Regex>> =
        LazyLock::new(|| Regex::new(&format!(r"(?i)(?:^|[^\w/])([/:!]?(?:{SENDS}))\b(\s*[<\[{{(])?")).ok());
    static ENTRY: LazyLock<Option<Regex>> =
        LazyLock::new(|| Regex::new(&format!(r"(?i)^\W*(\d+)\W.*\b(?:{SENDS})\b")).ok());
    let (Some(command), Some(entry)) = (&*COMMAND, &*ENTRY) else { return Vec::new() };
    let (mut usages, mut others) = (Vec::new(), Vec::new());
    for line in output {
        for found in command.captures_iter(line) {
            let list = if found.get(2).is_some() { &mut usages } else { &mut others };
            list.push(format!("{} {{{{ value }}}}", &found[1]));
        }
        others.extend(entry.captures(line).map(|found| format!("{}\n{{{{ value }}}}", &found[1])));
    }
    histories::unique(usages.into_iter().chain(others)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn commands_are_found_in_what_a_program_prints() {
        let named = |lines: &[&str]| named(&lines.iter().map(|line| (*line).to_owned()).collect::<Vec<_>>());
        let usage = ["Digite 'send <mensagem>' para enviar uma mensagem", "Comandos: send, queue"];
        assert_eq!(named(&usage), ["send {{ value }}", "enviar {{ value }}"]);
        assert_eq!(named(&["/msg TEXT - talk", "/quit"]), ["/msg {{ value }}"]);
        assert_eq!(named(&["[2] Send"]), ["Send {{ value }}", "2\n{{ value }}"]);
        assert!(named(&["Unknown command: m1", "listening on 5000"]).is_empty());
    }
}
