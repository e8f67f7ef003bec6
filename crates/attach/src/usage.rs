//! Infers a program's arguments from its usage text or error output.

/// The ports of a node's peers, for programs that look for them at `localhost`.
const PEER_PORTS: &str = "{{ peers | map(attribute='port') | join(' ') }}";

/// The arguments in a line like `Usage: python3 app.py <process_id> <port>`, if unambiguous.
pub(super) fn wanted_arguments(line: &str) -> Option<String> {
    let usage = line.trim().to_lowercase();
    let rest = usage.strip_prefix("usage").or_else(|| usage.strip_prefix("use:"))?;
    if let Some((before, names)) = rest.split_once('<') {
        let closed = names.split('<').map(|name| name.trim_end_matches(|c: char| " .[]".contains(c)));
        let names = closed.map(|name| name.strip_suffix('>'));
        return arguments(names).filter(|_| !before.contains(" -"));
    }
    // Without angle brackets any word may be part of the command, so accept only: program, port, peer ports.
    let words = rest.split(|c: char| c.is_whitespace() || "[]:".contains(c));
    let words: Vec<&str> = words.filter(|word| !word.trim_matches('.').is_empty() && *word != "-h").collect();
    let (program, names) = words.split_at(words.iter().position(|word| *word == "port")?);
    let is_whole = program.len() == 1 || program.last().is_some_and(|last| last.contains(['.', '/']));
    arguments(names.iter().map(|word| Some(*word))).filter(|wanted| is_whole && wanted.contains(PEER_PORTS))
}

/// Templates for arguments with these names; multiple peers share one.
fn arguments<'n>(names: impl Iterator<Item = Option<&'n str>>) -> Option<String> {
    let argument = |name: Option<&str>| {
        let name = name?.trim_end_matches(|c: char| c == '.' || c.is_ascii_digit());
        let is_of_others = ["peer", "other", "neighbo", "remote"].iter().any(|word| name.contains(word));
        match name.rsplit(['_', '-', ' ']).next()? {
            "id" | "name" if !is_of_others => Some("{{ id }}"),
            "port" if !is_of_others => Some("{{ port }}"),
            _ if is_of_others && name.contains("port") => Some(PEER_PORTS),
            _ => None,
        }
    };
    let mut wanted: Vec<&str> = names.map(argument).collect::<Option<_>>()?;
    wanted.dedup_by(|next, last| next == last && *last == PEER_PORTS);
    Some(wanted.join(" "))
}

/// Port-only arguments, if `line` shows that the first of `added`, such as `--id`, was parsed as a number.
pub(super) fn ports_alone(line: &str, added: &str) -> Option<String> {
    // Python, Java and Go. JavaScript does not report the invalid input.
    const COMPLAINTS: [&str; 3] = ["invalid literal for int()", "NumberFormatException", "strconv."];
    let first = added.split_whitespace().next().filter(|first| first.starts_with('-'))?;
    let is_quoted = ['\'', '"'].iter().any(|quote| line.contains(&format!("{quote}{first}{quote}")));
    let is_meant = is_quoted && COMPLAINTS.iter().any(|complaint| line.contains(complaint));
    is_meant.then(|| format!("{{{{ port }}}} {PEER_PORTS}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn arguments_are_taken_from_what_a_program_says_of_its_use() {
        let wanted = |line: &str| wanted_arguments(line).unwrap_or_default();
        assert_eq!(wanted("Use: python app.py <process_id>"), "{{ id }}");
        assert_eq!(wanted("Usage: node server.js <id> <port>"), "{{ id }} {{ port }}");
        let ports = format!("{{{{ port }}}} {PEER_PORTS}");
        for clear in [
            "Usage: node.py <port> <peer_port> [<peer_port> ...]",
            "usage: ./node <port> <peer port 1> <peer port 2>",
            "Usage: node.py PORT PEER_PORT1 PEER_PORT2",
            "usage: node.py [-h] port peer_ports [peer_ports ...]",
        ] {
            assert_eq!(wanted(clear), ports, "{clear}");
        }
        for unclear in [
            "usage: app [-h] --id <id>",
            "Usage: app <port> <peers>",
            "got <id>",
            "usage: app PORT",
            "usage: app host port peer_port",
            "usage: app --fast port peer_port",
            "Usage: app <port> <peer_port> --fast",
        ] {
            assert_eq!(wanted(unclear), "", "{unclear}");
        }
    }

    #[test]
    fn a_number_in_the_place_of_the_first_flag_is_a_port() {
        let wanted = |line: &str| ports_alone(line, "--id {{ id }} --port {{ port }}").is_some();
        assert!(wanted("ValueError: invalid literal for int() with base 10: '--id'"));
        assert!(wanted("java.lang.NumberFormatException: For input string: \"--id\""));
        assert!(!wanted("ValueError: invalid literal for int() with base 10: 'A'"));
        assert!(!wanted("unrecognized arguments: '--id'"));
    }
}
