//! Stands for the harness: it traces a puppet, prints the pids of all its children, and waits to be killed.

use std::{fs, io};

use crate::node::{DISK, Node};

pub fn run() {
    let node = Node::new(DISK);
    let puppet = node.puppet();
    // It cannot be removed after SIGKILL.
    fs::remove_dir(node.path("")).unwrap();
    // Unlike a puppet that reads, this one does not notice that its input ends.
    puppet.send(&format!("call {}", libc::SYS_ppoll));
    let own = std::process::id().to_string();
    for entry in fs::read_dir("/proc").unwrap().flatten() {
        let status = fs::read_to_string(entry.path().join("status")).unwrap_or_default();
        if status.lines().any(|line| line.strip_prefix("PPid:\t") == Some(&own)) {
            println!("{}", entry.file_name().display());
        }
    }
    println!("0");
    io::stdin().lines().for_each(drop);
}
