//! The tutorials, followed to the letter in an empty folder.
//!
//! A block after a line that ends with "as `NAME`:" is saved as that file, and one after "to `NAME`:" is appended to it. Each line of
//! an `sh` block is run, and must end with exit code 0, or with the one that its comment names.

use std::fs;
use std::io::Write as _;

use regex::Regex;

use crate::common::{harness, require};
use crate::support::{Lab, cases};

fn follow(page: &str) {
    require("python3");
    let text = fs::read_to_string(format!("{}/docs/tutorials/{page}", env!("CARGO_MANIFEST_DIR"))).unwrap();
    let lab = Lab::new("tutorial");
    let [bin, folder] = ["bin", "reader"].map(|name| lab.dir.path().join(name));
    [&bin, &folder].iter().for_each(|path| fs::create_dir(path).unwrap());
    std::os::unix::fs::symlink(harness(), bin.join("harness")).unwrap();
    let block = Regex::new(r"(?ms)(?:\b(as|to) `([^`\n]+)`:\s*)?^```(\w*)\n(.*?)^```").unwrap();
    let mut commands = 0;
    for found in block.captures_iter(&text) {
        if let Some(path) = found.get(2).map(|name| folder.join(name.as_str())) {
            let is_new = &found[1] == "as";
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            let file =
                if is_new { fs::File::create(path) } else { fs::File::options().append(true).open(path) };
            file.unwrap().write_all(found[4].as_bytes()).unwrap();
            continue;
        }
        for line in found[4].lines().filter(|_| &found[3] == "sh") {
            eprintln!("{page}: {line}");
            let mut shell = lab.command_for("sh");
            shell.env("PATH", format!("{}:{}", bin.display(), std::env::var("PATH").unwrap()));
            shell.args(["-c", line]).current_dir(&folder);
            let code = line.rsplit_once("# exit code ").map_or(0, |(_, code)| code.parse().unwrap());
            lab.start_command(shell).wait().expect_code(code);
            commands += 1;
        }
    }
    assert!(commands >= 3, "only {commands} commands were recognised in {page}");
    lab.nothing_left();
}

cases! {
    #[ignore = "slow tier: needs python3"]
    can_be_followed {
        by_a_student => follow("first-lab.md"),
        by_an_instructor => follow("grade-a-class.md"),
        by_an_author => follow("own-assignment.md"),
        by_an_engineer => follow("own-system.md"),
        with_three_replicas => follow("three-replicas.md"),
    }
}
