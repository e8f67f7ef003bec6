//! The first screen of `harness --help`: where to begin, and the commands by task.

use std::fmt::Write as _;

use reports::style::Style;

pub(super) const GROUPS: [(&str, &[&str]); 6] = [
    ("Test a system", &["run", "try", "init", "list", "validate", "lab"]),
    ("Understand a failure", &["report", "explain", "trace", "shrink", "replay", "serve"]),
    ("Search for rare bugs", &["hunt", "crash"]),
    ("Teach and learn", &["grade", "glomers", "maelstrom"]),
    ("Recorded histories", &["check", "convert"]),
    ("Tools", &["manual", "doctor", "node", "client", "selftest", "schema", "completions", "man"]),
];

/// It comes last, where a small terminal still shows it.
const BEGINNING: &str = "  harness run outage      test the bundled store while one of its nodes is down
  harness init lab2       write a starter node, and the tests that it must pass
  harness manual          list the pages of the manual";

/// The columns before what a command does.
const MARGIN: usize = 15;

/// clap has headings for flags, but none for commands.
pub(super) fn grouped(cli: clap::Command) -> clap::Command {
    let (heading, literal) = (*cli.get_styles().get_header(), *cli.get_styles().get_literal());
    let mut text = String::from("{about}\n\n{usage-heading} {usage}\n");
    for (title, names) in GROUPS {
        let _ = writeln!(text, "\n{heading}{title}:{heading:#}");
        for command in names.iter().filter_map(|name| cli.find_subcommand(name)) {
            let about = command.get_about().map(ToString::to_string).unwrap_or_default();
            let about = Style { width: 80 - MARGIN, ..Style::PLAIN }.wrap(&about, 0);
            let about = about.replace('\n', &format!("\n{:MARGIN$}", ""));
            let _ = writeln!(text, "  {literal}{:1$}{literal:#}{about}", command.get_name(), MARGIN - 2);
        }
    }
    cli.help_template(format!(
        "{text}\n{heading}Options:{heading:#}\n{{options}}\n\n{heading}To begin:{heading:#}\n{BEGINNING}"
    ))
}
