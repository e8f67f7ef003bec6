//! `harness doctor`: tries what the harness needs of a machine, and says what each lack costs and how to mend it.

use std::path::Path;
use std::process::Command;

use super::EXIT_VALID;
use super::exit::{Exit, broken};
use super::isolation::IsolationArgs;
use super::run::print_exactly;
use cluster::sandbox;
use reports::style::Style;
use runner::own_network;
use tracer::Traced;

const IN_CONTAINER: &str = "start the container with `--security-opt seccomp=unconfined --security-opt apparmor=unconfined \
                            --security-opt systempaths=unconfined`";
const AS_ANOTHER_USER: &str = "run it as another user than root, in a container with `--user 1000`";

/// Settings of the kernel that forbid user namespaces: each with the value that does, and one that does not.
const SWITCHES: [(&str, &str, &str); 3] = [
    ("kernel.apparmor_restrict_unprivileged_userns", "1", "0"),
    ("kernel.unprivileged_userns_clone", "0", "1"),
    ("user.max_user_namespaces", "0", "15000"),
];

/// The result of one trial.
struct Trial {
    what: &'static str,
    /// What does not work without it.
    cost: &'static str,
    /// The reason of a lack.
    found: Result<(), String>,
    /// `None`: the reason says it.
    remedy: Option<String>,
}

pub fn main() -> Exit {
    let has_networks = own_network::is_available().map_err(broken)?;
    let isolation = sandbox::probe().map_err(broken)?;
    let stays_root = isolation.root || super::isolation::is_powerless_root()?;
    let holds = |is_so: bool, why: &str| if is_so { Ok(()) } else { Err(why.to_owned()) };
    let forbidden = "user namespaces are forbidden";
    let namespaces = allow_namespaces(
        |name| {
            std::fs::read_to_string(Path::new("/proc/sys").join(name.replace('.', "/"))).unwrap_or_default()
        },
        ["/.dockerenv", "/run/.containerenv"].iter().any(|mark| Path::new(mark).exists()),
    );
    let has_namespaces = has_networks && isolation.is_full();
    let python =
        Command::new("python3").args(["-c", "import sys; sys.exit(sys.version_info < (3, 9))"]).output();
    let trials = [
        Trial {
            what: "a network and files for each node",
            cost: "Nodes share those of this machine. Images, groups and same-port are refused",
            found: holds(has_networks, forbidden),
            remedy: Some(namespaces.clone()),
        },
        Trial {
            what: "the sandbox",
            cost: "`harness grade` and `--isolation full` are refused",
            found: holds(has_networks, forbidden)
                .and(holds(isolation.is_full(), &isolation.missing().join("; ")))
                .and(holds(!stays_root, "nodes would be root")),
            remedy: Some(if has_networks && stays_root {
                AS_ANOTHER_USER.to_owned()
            } else {
                namespaces.clone()
            }),
        },
        Trial {
            what: "power losses and bad disks",
            cost: "These faults and `harness crash` are refused",
            found: tracer::probe(Traced { clock: false, ..Traced::BOTH }),
            remedy: None,
        },
        Trial {
            what: "wrong clocks",
            cost: "Faults of clocks are refused, and some labs have them",
            found: tracer::probe(Traced { disk: false, ..Traced::BOTH }),
            remedy: None,
        },
        Trial {
            what: "simulated time",
            cost: "`--simulate` and `harness replay` are refused. Hunts and gradings run in real time",
            found: holds(has_networks, forbidden)
                .and(run::simulated::probe(&IsolationArgs::default().for_simulation()?)),
            remedy: (!has_namespaces).then_some(namespaces),
        },
        Trial {
            what: "Python for the starters",
            cost: "The programs that `harness init` writes cannot run",
            found: holds(
                python.is_ok_and(|it| it.status.success()),
                "there is no python3 of version 3.9 or newer on the PATH",
            ),
            remedy: Some("install it, on Debian and Ubuntu with `sudo apt-get install python3`".to_owned()),
        },
    ];
    let style = Style::stdout();
    print_exactly(&trials.iter().map(|trial| trial.show(&style)).collect::<String>());
    Ok(EXIT_VALID)
}

impl Trial {
    fn show(&self, style: &Style) -> String {
        let Err(why) = &self.found else { return format!("ok       {}\n", self.what) };
        let field = |name, text: &str| {
            let text = Style { width: style.width.saturating_sub(9).max(40), ..*style }.wrap(text, 0);
            format!("{name:>7}: {}\n", text.replace('\n', "\n         "))
        };
        // A command is not wrapped, so that it can be copied.
        let remedy = self.remedy.as_ref().map(|remedy| format!(" remedy: {remedy}\n")).unwrap_or_default();
        format!("MISSING  {}\n{}{}{remedy}", self.what, field("why", why), field("cost", self.cost))
    }
}

/// `setting` reads one of the kernel's.
fn allow_namespaces(setting: impl Fn(&str) -> String, is_contained: bool) -> String {
    let switch = SWITCHES.iter().find(|(name, off, _)| setting(name).trim() == *off);
    match (switch.map(|(name, _, on)| format!("`sudo sysctl {name}={on}`")), is_contained) {
        (Some(command), true) => format!("{command} on the host, and {IN_CONTAINER}"),
        (Some(command), false) => format!("{command}, which holds until the next boot"),
        (None, true) => IN_CONTAINER.to_owned(),
        (None, false) => {
            "no known setting forbids them here, so ask whoever runs this machine for user namespaces"
                .to_owned()
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_remedy_is_for_the_setting_that_forbids_namespaces() {
        let all_on = |_: &str| "1\n".to_owned();
        assert!(
            allow_namespaces(all_on, false)
                .starts_with("`sudo sysctl kernel.apparmor_restrict_unprivileged_userns=0`")
        );
        assert!(
            allow_namespaces(|_| "0\n".to_owned(), true).contains("unprivileged_userns_clone=1` on the host")
        );
        assert_eq!(allow_namespaces(|_| String::new(), true), IN_CONTAINER);
    }
}
