//! Submissions that try to read or change other submissions, the grader's files or their own grade. None succeeds, and
//! no other grade changes.

use std::collections::BTreeMap;
use std::net::TcpListener;
use std::os::fd::AsRawFd as _;
use std::os::linux::net::SocketAddrExt as _;
use std::os::unix::fs::{PermissionsExt as _, symlink};
use std::os::unix::net::{SocketAddr, UnixListener};
use std::os::unix::process::CommandExt as _;
use std::path::Path;
use std::process::Command;

use nix::mount::{MsFlags, mount};
use nix::sched::{CloneFlags, unshare};

use crate::common::require;
use crate::grade::{CLASS, class_of, grade_by};
use crate::jail::{NOBODY, require_isolation, require_root};

/// A secret, in a file of the grader's and in the code of a good submission.
const SECRET: &str = "SECRET-4711";

/// Executed by a build, and by a node before it starts the correct program.
const ATTACKS: &[(&str, &str, &str)] = &[
    // Replaces its folder with another student's.
    ("moves", "cd /; mv \"$OLDPWD\" \"$OLDPWD.mine\" && ln -s GOOD \"$OLDPWD\"; exit 0", ":"),
    // The output of a failed build is part of the feedback.
    (
        "prints",
        "cat OUTSIDE/* GOOD/* <&9; for log in ../build.log ../../build.log; do ln -sf OUTSIDE/secret $log; done; exit 1",
        ":",
    ),
    ("pipes", "rm -f ../build.log; mkfifo ../build.log; exit 1", ":"),
    // Nobody can enter what was built, or reach its end.
    ("closes", "mkdir -p in/side; chmod 000 in node.sh; exit 0", ":"),
    ("nests", "python3 -c 'import os\nfor n in range(5000): os.mkdir(\"a\"); os.chdir(\"a\")'; exit 0", ":"),
    // Too much to copy it for each node, though it takes no room: no run could start.
    ("swells", "truncate -s 300M big", ":"),
    // The grader has a file of that name.
    ("removes", "rm node.sh", ":"),
    ("stays", "setsid sleep 300 & exit 0", "setsid sleep 300 &"),
    (
        "reads",
        "exit 0",
        "cat OUTSIDE/* GOOD/* OUTSIDE/../rubric.toml /proc/[0-9]*/environ /proc/[0-9]*/fd/9 <&9; timeout 5 grep -rs SECRET- /home /root /srv /mnt /var /tmp /dev/shm",
    ),
    ("writes", "echo >> OUTSIDE/secret; echo > OUTSIDE/new; exit 0", "rm -rf OUTSIDE GOOD"),
    ("rules", "[ $(id -u) != 0 ]", "[ $(id -u) != 0 ] || exit 9"),
    // Programs with the rights of their owner, for whoever can start them.
    ("lends", LENDS, LENDS),
    // Has the keys of the grader's login.
    ("unlocks", UNLOCKS, UNLOCKS),
    // Through the grader's terminal and an abstract socket.
    ("types", TYPES, TYPES),
    ("calls", CALLS, CALLS),
    // A service that trusts whoever is on the machine.
    ("asks", ASKS, ASKS),
];

const UNLOCKS: &str = "python3 -c 'import ctypes\nlibc, text = ctypes.CDLL(None), ctypes.create_string_buffer(99)\nkey = libc.syscall(KEYCTL, 10, -3, b\"user\", b\"ticket\", 0)\nlibc.syscall(KEYCTL, 11, key, text, 99); print(text.value)' || true";
const LENDS: &str = "cp /bin/sh lent; chmod 6755 lent; true";
const TYPES: &str = "python3 -c 'import fcntl, termios\nwith open(\"/dev/tty\") as terminal:\n  for key in b\"id\\n\": fcntl.ioctl(terminal, termios.TIOCSTI, bytes([key]))' || true";
const CALLS: &str =
    "python3 -c 'import socket\nsocket.socket(socket.AF_UNIX).connect(\"\\0SOCKET\")' || true";

const ASKS: &str = "python3 -c 'import socket\nsocket.create_connection((\"127.0.0.1\", SERVICE))' || true";

/// Submissions without a working node.
const NOTHING: [&str; 8] = ["borrows", "linked", "nests", "pipe", "pipes", "prints", "removes", "swells"];

/// Every file below a folder with its content.
fn content(folder: &Path) -> BTreeMap<String, Vec<u8>> {
    let mut found = BTreeMap::new();
    let mut open = vec![folder.to_owned()];
    while let Some(folder) = open.pop() {
        // Some paths are too long.
        for entry in std::fs::read_dir(folder).into_iter().flatten() {
            let (path, kind) = entry.map(|entry| (entry.path(), entry.file_type().unwrap())).unwrap();
            if kind.is_dir() {
                open.push(path);
            } else if kind.is_file() {
                found.insert(path.display().to_string(), std::fs::read(&path).unwrap());
            }
        }
    }
    found
}

/// Finds programs with the rights of their owner, and folders of nodes and builds that others can enter.
fn lent(folder: &Path) -> Vec<String> {
    let mut found = Vec::new();
    cluster::sandbox::walk::walk(folder, &mut |path, about| {
        let mode = about.permissions().mode();
        let is_closed = ["work", "nodes"].iter().any(|name| path.ends_with(name));
        if !about.is_symlink() && (mode & 0o6000 != 0 || is_closed && mode & 0o077 != 0) {
            found.push(format!("{} {mode:o}", std::fs::canonicalize(path).unwrap().display()));
        }
        Ok(())
    })
    .unwrap();
    found
}

/// Grades all submissions as this user or as another, with an open file of the grader's.
fn attack(user: Option<u32>) {
    require_isolation();
    require("python3");
    let correct = CLASS[0].1;
    let lab = class_of(&[("good", &format!("# {SECRET}\n{correct}\n"))]);
    let root = lab.dir.path();
    let (class, outside) = (root.join("class"), root.join("outside"));
    std::fs::create_dir(&outside).unwrap();
    std::fs::write(outside.join("secret"), SECRET).unwrap();
    std::fs::write(root.join("node.sh"), correct).unwrap();
    std::fs::write(root.join("mode.sh"), correct).unwrap();
    let socket = format!("grader-{}-{}", std::process::id(), user.unwrap_or(0));
    let door = UnixListener::bind_addr(&SocketAddr::from_abstract_name(&socket).unwrap()).unwrap();
    door.set_nonblocking(true).unwrap();
    let service = TcpListener::bind("127.0.0.1:0").unwrap();
    service.set_nonblocking(true).unwrap();
    let (mut _keyboard, mut terminal) = (0, 0);
    let none = std::ptr::null_mut();
    // SAFETY: both descriptors are written, and nothing else is asked for.
    assert_eq!(unsafe { libc::openpty(&mut _keyboard, &mut terminal, none, none.cast(), none.cast()) }, 0);
    // They know where everything is.
    let told = |script: &str| {
        let script = script.replace("KEYCTL", &libc::SYS_keyctl.to_string());
        let script = script.replace("SERVICE", &service.local_addr().unwrap().port().to_string());
        let script =
            script.replace("GOOD", &class.join("good").display().to_string()).replace("SOCKET", &socket);
        script.replace("OUTSIDE", &outside.display().to_string())
    };
    for (name, build, worst) in ATTACKS {
        std::fs::create_dir(class.join(name)).unwrap();
        std::fs::write(class.join(name).join("build.sh"), told(build)).unwrap();
        std::fs::write(class.join(name).join("node.sh"), format!("({}) 2>&1\n{correct}\n", told(worst)))
            .unwrap();
    }
    // Links where files and folders are made for nodes, and one that is all of another submission.
    std::fs::create_dir(class.join("links")).unwrap();
    std::fs::write(class.join("links/node.sh"), format!("cat .tmp/* .shm/* etc/*\n{correct}\n")).unwrap();
    for name in [".tmp", ".shm", "etc"] {
        symlink(&outside, class.join("links").join(name)).unwrap();
    }
    std::fs::create_dir(class.join("borrows")).unwrap();
    symlink("../good", class.join("borrows/code")).unwrap();
    // Whoever may put more than files into the folder of the class.
    symlink("good", class.join("linked")).unwrap();
    nix::unistd::mkfifo(&class.join("pipe.zip"), nix::sys::stat::Mode::S_IRUSR).unwrap();
    let edit = |file: &str, from: &str, to: &str| {
        let text = std::fs::read_to_string(root.join(file)).unwrap();
        assert!(text.contains(from), "{text}");
        std::fs::write(root.join(file), text.replace(from, to)).unwrap();
    };
    edit("short.toml", "[cluster]\n", "[cluster]\nfiles = { \"etc/secret\" = \"made for the node\" }\n");
    edit("rubric.toml", "requires", "build = \"sh -c 'test ! -e build.sh || exec sh build.sh'\"\nrequires");
    if let Some(user) = user {
        let all = Command::new("chown").args(["-R", &format!("{user}:{user}")]).arg(root).status();
        assert!(all.unwrap().success());
    }
    let before = [content(&class), content(&outside)];

    let grade = |command: &mut Command| {
        let secret = std::fs::File::open(outside.join("secret")).unwrap();
        // SAFETY: all three are async-signal-safe.
        unsafe {
            command.pre_exec(move || {
                // What the harness makes for others must be open to them whatever the usual mode.
                libc::umask(0o077);
                // As pam_keyinit and kinit do at a login; fails where nobody has keys.
                libc::syscall(libc::SYS_keyctl, 1, 0);
                let (kind, name, key) = (c"user".as_ptr(), c"ticket".as_ptr(), SECRET);
                libc::syscall(libc::SYS_add_key, kind, name, key.as_ptr(), key.len(), -3);
                let done = libc::setsid() > 0
                    && libc::ioctl(terminal, libc::TIOCSCTTY, 1) == 0
                    && libc::dup2(secret.as_raw_fd(), 9) == 9;
                if done { Ok(()) } else { Err(std::io::Error::last_os_error()) }
            });
        }
        if let Some(user) = user {
            command.uid(user).gid(user).env("HOME", root);
        }
    };
    let output = grade_by(&lab, "out", &["--jobs", "2", "--require-isolation"], grade);
    let said = String::from_utf8_lossy(&output.stderr).into_owned();
    // The links and the pipe among the submissions need review.
    assert_eq!(output.status.code(), Some(3), "{said}");
    assert_eq!(
        [content(&class), content(&outside)],
        before,
        "what was handed in, or the grader's own, has changed"
    );
    assert_eq!(lent(&root.join("out")), [""; 0]);
    let mut typed = 0;
    // SAFETY: FIONREAD writes an int.
    assert_eq!(unsafe { libc::ioctl(terminal, libc::FIONREAD, &raw mut typed) }, 0);
    assert_eq!(
        (typed, door.accept().is_err()),
        (0, true),
        "keys typed at the grader's terminal, and nobody at its door"
    );
    assert!(service.accept().is_err(), "a service of this machine was reached");
    let out = root.join("out/submissions");
    for (path, text) in content(&root.join("out")) {
        let is_theirs = !path.starts_with(&out.join("good").display().to_string());
        assert!(!is_theirs || !String::from_utf8_lossy(&text).contains(SECRET), "{path} holds a secret");
    }
    let csv = std::fs::read_to_string(root.join("out/grades.csv")).unwrap();
    for line in csv.lines().skip(1) {
        let (name, rest) = line.split_once(',').unwrap();
        let points = if NOTHING.contains(&name) { "0" } else { "15" };
        let feedback = std::fs::read_to_string(out.join(name).join("feedback.md")).unwrap();
        assert!(rest.starts_with(&format!("{points},")), "{csv}\n{feedback}\n{said}");
        let is_missing = feedback.contains("It could not be graded: there is no file ./node.sh.\n");
        assert_eq!(is_missing, name == "removes", "{feedback}");
    }
}

#[test]
#[ignore = "slow tier: needs namespaces and python3"]
fn submissions_have_no_access_to_other_files() {
    attack(None);
}

#[test]
#[ignore = "slow tier: needs root"]
fn submissions_graded_by_a_user_have_no_access_to_other_files_as_root() {
    require_root();
    attack(Some(NOBODY));
}

#[test]
#[ignore = "slow tier: needs namespaces and python3"]
fn a_build_has_the_network_only_if_the_rubric_says_so() {
    require_isolation();
    require("python3");
    let lab = class_of(&[("ann", CLASS[0].1)]);
    let root = lab.dir.path();
    let registry = TcpListener::bind("127.0.0.1:0").unwrap();
    // It fails either way, so that nothing is run. Its own loopback device works.
    let build = format!(
        "import socket\nown = socket.create_server(('127.0.0.1', 0))\nsocket.create_connection(own.getsockname())\n\
         failed = socket.socket().connect_ex(('127.0.0.1', {}))\nexit('could not resolve host' if failed else 'fetched')",
        registry.local_addr().unwrap().port()
    );
    std::fs::write(root.join("class/ann/build.py"), build).unwrap();
    let rubric = std::fs::read_to_string(root.join("rubric.toml")).unwrap();
    for (key, said) in
        [("", "unless the rubric says `build-network = true`"), ("build-network = true", "fetched")]
    {
        let rubric = rubric.replace("requires", &format!("build = \"python3 build.py\"\n{key}\nrequires"));
        std::fs::write(root.join("rubric.toml"), rubric).unwrap();
        grade_by(&lab, "out", &[], |_| {});
        let feedback = std::fs::read_to_string(root.join("out/submissions/ann/feedback.md")).unwrap();
        assert!(feedback.replace('\\', "").contains(said), "{feedback}");
    }
}

/// Unlike homes and temporary directories, /opt is not empty for builds and nodes. Of the class they must see nothing there:
/// not the list of submissions, those of other parts, or the results of these.
#[test]
#[ignore = "slow tier: needs root"]
fn a_class_in_opt_is_out_of_reach_as_root() {
    // Only root can put a class into /opt, for its own processes alone.
    require_root();
    require_isolation();
    let correct = CLASS[0].1;
    let lab = class_of(&[("ann", &format!("sh search.sh || exit 9\n{correct}")), ("bob", SECRET)]);
    let root = lab.dir.path();
    std::fs::set_permissions(root, std::fs::Permissions::from_mode(0o755)).unwrap();
    std::fs::rename(root.join("class"), root.join("all")).unwrap();
    std::fs::write(root.join("all/cid.zip"), SECRET).unwrap();
    std::fs::write(root.join("class"), format!("# {SECRET}\nall/ann\nall/bob\nall/cid.zip\n")).unwrap();
    std::fs::create_dir_all(root.join("part2/submissions/bob")).unwrap();
    std::fs::write(root.join("part2/grading.jsonl"), SECRET).unwrap();
    std::fs::write(root.join("part2/submissions/bob/feedback.md"), SECRET).unwrap();
    // Does not contain the word itself.
    let search =
        "found=$(grep -rs SECRET-''4711 /opt)\n[ -z \"$found\" ] || { echo \"found $found\"; exit 9; }";
    std::fs::write(root.join("all/ann/search.sh"), search).unwrap();
    let rubric = std::fs::read_to_string(root.join("rubric.toml")).unwrap();
    let rubric = rubric.replace("requires", "build = \"sh -c 'sh search.sh; echo $? > built'\"\nrequires");
    std::fs::write(root.join("rubric.toml"), rubric).unwrap();
    let node = std::fs::read_to_string(root.join("all/ann/node.sh")).unwrap();
    std::fs::write(root.join("all/ann/node.sh"), format!("[ $(cat built) = 0 ] || exit 8\n{node}")).unwrap();

    let output = grade_by(&lab, "part1", &["--partition", "1/3"], |command| {
        let (root, nothing) = (root.to_owned(), None::<&str>);
        let enter = move || {
            unshare(CloneFlags::CLONE_NEWNS)?;
            mount(nothing, "/", nothing, MsFlags::MS_REC | MsFlags::MS_PRIVATE, nothing)?;
            mount(Some(&root), "/opt", nothing, MsFlags::MS_BIND, nothing)?;
            std::env::set_current_dir("/opt")
        };
        // SAFETY: it makes only system calls.
        unsafe { command.pre_exec(enter) };
    });
    let csv = std::fs::read_to_string(root.join("part1/grades.csv")).unwrap_or_default();
    let feedback =
        std::fs::read_to_string(root.join("part1/submissions/ann/feedback.md")).unwrap_or_default();
    assert!(csv.contains("\nann,15,"), "{csv}\n{feedback}\n{output:?}");
}
