//! What follows for the command line from [what each command needs](checks::offer).

use super::crash::CRASH;
use super::lab::LAB;
use checks::offer::{EXTERNAL, HOSTS};
use workload::Command;

/// The commands that do not work with every backend.
static COMMANDS: [&Command; 2] = [&LAB, &CRASH];

/// Hides the flags that a command always refuses. They are still read, so that it can say why.
pub(super) fn hide_refused(mut cli: clap::Command) -> clap::Command {
    for command in COMMANDS {
        for backend in [&HOSTS, &EXTERNAL].into_iter().filter(|it| it.lack(command.needs).is_some()) {
            let flag = backend.key.trim_start_matches("cluster.");
            cli = cli.mut_subcommands(|sub| {
                if sub.get_name() == command.name { sub.mut_arg(flag, |arg| arg.hide(true)) } else { sub }
            });
        }
    }
    cli
}

#[cfg(test)]
mod tests {
    use super::*;
    use checks::offer::SETTINGS;

    #[test]
    fn the_manual_has_the_table_of_needs() {
        let mut all: Vec<_> =
            COMMANDS.iter().map(|it| (format!("harness {}", it.name), it.needs.to_vec())).collect();
        all.push(("--isolation".to_owned(), crate::cli::isolation::NEEDS.to_vec()));
        all.push(("--simulate".to_owned(), crate::cli::simulate::NEEDS.to_vec()));
        let keys = workload::OF_KEYS.into_iter().chain(workload::OF_NODES.map(|(key, need, _)| (key, need)));
        all.extend(keys.map(|(key, need)| (key.to_owned(), vec![need])));
        all.extend(workload::fault::kinds::FAULTS.iter().map(|it| (it.name.to_owned(), it.needs.to_vec())));
        all.extend(checks::CHECKS.iter().map(|it| (it.name.to_owned(), it.capabilities(None))));
        let mut needs: Vec<_> = all.iter().flat_map(|(_, needs)| needs.clone()).collect();
        needs.sort_by_key(|need| *need as u8);
        needs.dedup();
        let row = |need| {
            let names =
                all.iter().filter(|(_, needs)| needs.contains(need)).map(|(name, _)| format!("`{name}`"));
            let lacking = SETTINGS.iter().filter(|it| it.lack(&[*need]).is_some()).map(|it| it.name);
            format!(
                "| {} | {} | {} |\n",
                Vec::from_iter(names).join(", "),
                need.what(),
                Vec::from_iter(lacking).join("; ")
            )
        };
        let table: String = needs.iter().map(row).collect();
        crate::cli::tests::is_unchanged("compatibility.md", |page| {
            let (head, rest) = page.split_once("|---|\n").unwrap();
            format!("{head}|---|\n{table}\n{}", rest.split_once("\n\n").unwrap().1)
        });
    }
}
