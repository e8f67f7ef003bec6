//! A node with its own users, pids and mounts, which is no child of the tracer's process.

use std::fs;
use std::os::fd::AsRawFd as _;
use std::os::unix::fs::symlink;
use std::os::unix::process::CommandExt as _;

use tracer::LostName;
use tracer::old_calls::{SYS_open, SYS_rename, SYS_unlink};

use crate::node::{DISK, Node, Process, require};
use crate::programs::VARIABLE;

/// A puppet in new namespaces, after the shell has run `mounts` there.
fn puppet_in_namespaces(node: &Node, mounts: &str) -> Process {
    let entrance = node.tracer.entrance().unwrap();
    let fd = entrance.as_raw_fd();
    let mut command = require("unshare");
    command.args(["--user", "--map-root-user", "--mount", "--pid", "--fork", "sh", "-ec"]);
    command.arg(format!("{mounts}; {VARIABLE}=puppet \"$0\"; true")).arg(std::env::current_exe().unwrap());
    let inherit = move || {
        unsafe { libc::fcntl(fd, libc::F_SETFD, 0) };
        Ok(())
    };
    let puppet = Process::start(unsafe { command.pre_exec(inherit) }.current_dir(node.path("")));
    puppet.ask(&format!("enter {fd}"));
    puppet
}

#[test]
#[ignore = "slow tier: needs user namespaces"]
fn an_overlay_is_restored_after_its_namespace_has_ended() {
    let node = Node::new(DISK);
    for folder in ["data", "upper", "work"] {
        fs::create_dir(node.path(folder)).unwrap();
    }
    for file in ["data/changed", "data/removed", "data/moved", "data/mapped"] {
        fs::write(node.path(file), "below").unwrap();
    }
    let mount = "mount -t overlay -o lowerdir=data,upperdir=upper,workdir=work,userxattr none data";
    let puppet = puppet_in_namespaces(&node, mount);
    let (reader, fd) = (puppet.call(SYS_open, "'data/changed 0"), puppet.open("data/changed", 0));
    puppet.write(fd, "above");
    puppet.sync(reader);
    puppet.write(fd, "-lost");
    let mapped = puppet.open("data/mapped", 0);
    let address = puppet.call(libc::SYS_mmap, &format!("0 4096 3 {} {mapped} 0", libc::MAP_SHARED));
    puppet.write(mapped, "saved");
    puppet.call(libc::SYS_msync, &format!("{address} 4096 {}", libc::MS_SYNC));
    puppet.call(SYS_unlink, "'data/removed");
    puppet.call(SYS_rename, "'data/moved 'data/changed");
    puppet.open("data/new", 0);
    puppet.send(&format!("call {} 0", libc::SYS_exit_group));
    assert_eq!(puppet.next(), None);

    let loss = node.cut();
    let renamed = LostName::Renamed { from: node.path("data/moved"), to: node.path("data/changed") };
    let (removed, created) = (node.path("data/removed"), node.path("data/new"));
    assert_eq!(loss.names, [LostName::Removed(removed), renamed, LostName::Created(created)]);
    let upper =
        ["changed", "mapped", "removed", "moved", "new"].map(|name| node.read(&format!("upper/{name}")));
    let expected = [Some("above"), Some("saved"), Some("below"), Some("below"), None];
    assert_eq!(upper.each_ref().map(Option::as_deref), expected);
}

#[test]
#[ignore = "slow tier: needs user namespaces"]
fn links_and_parents_do_not_lead_out_of_the_nodes_root() {
    let node = Node::new(DISK);
    // The same absolute path exists for the tracer and for the node, and means different folders.
    let outside = node.path("outside");
    let inside = node.path("jail").join(outside.strip_prefix("/").unwrap());
    for folder in [&outside, &inside] {
        fs::create_dir_all(folder).unwrap();
    }
    symlink(&outside, node.path("jail/link")).unwrap();
    let puppet = puppet_in_namespaces(&node, "true");
    puppet.call(libc::SYS_chroot, "'jail");
    puppet.call(libc::SYS_chdir, "'/");
    for (path, name) in [("link/one", "one"), ("/link/two", "two"), ("../../link/three", "three")] {
        puppet.open(path, 0);
        fs::write(outside.join(name), "foreign").unwrap();
    }
    assert_eq!(node.cut().names, ["one", "two", "three"].map(|name| LostName::Created(outside.join(name))));
    assert_eq!((fs::read_dir(inside).unwrap().count(), fs::read_dir(outside).unwrap().count()), (0, 3));
}
