//! Chat processes, connected by links that can drop and cut.

use std::io::{BufRead as _, BufReader, Write as _};
use std::path::Path;
use std::process::ChildStdin;
use std::sync::{Arc, Mutex};

use crate::bundled::links::{Links, Transport};
use crate::bundled::support::{Node, eventually};
use crate::common::harness;
use crate::ports::free_port;

/// One process of a chat.
pub struct Process {
    pub node: Node,
    stdin: Option<ChildStdin>,
    /// Output since its last start.
    lines: Arc<Mutex<Vec<String>>>,
}

impl Process {
    pub fn start(&mut self) {
        let child = self.node.spawn(true);
        self.stdin = child.stdin.take();
        let lines = Arc::<Mutex<Vec<String>>>::default();
        self.lines = Arc::clone(&lines);
        let stdout = BufReader::new(child.stdout.take().unwrap());
        std::thread::spawn(move || {
            stdout.lines().map_while(Result::ok).for_each(|line| lines.lock().unwrap().push(line));
        });
    }

    /// Writes a line to stdin; lost if the process was just killed.
    pub fn say(&mut self, text: &str) {
        let _ = self.stdin.as_mut().unwrap().write_all(format!("{text}\n").as_bytes());
    }

    pub fn close_stdin(&mut self) {
        self.stdin = None;
    }

    pub fn lines(&self) -> Vec<String> {
        self.lines.lock().unwrap().clone()
    }

    /// The lines that begin with `word`, without it.
    pub fn told(&self, word: &str) -> Vec<String> {
        let lines = self.lines();
        let start = format!("{word} ");
        lines.iter().filter_map(|line| line.strip_prefix(&start)).map(str::to_owned).collect()
    }

    /// Delivered texts, in order.
    pub fn texts(&self) -> Vec<String> {
        let text = |line: &String| line.splitn(4, ' ').nth(3).unwrap().to_owned();
        self.told("DELIVER").iter().map(text).collect()
    }

    /// Waits until it has delivered a text.
    pub fn hears(&self, text: &str) {
        eventually(&format!("{} delivers {text:?}", self.node.id), || {
            if self.texts().iter().any(|heard| heard == text) { Ok(()) } else { Err(self.tail()) }
        });
    }

    /// Waits for a line that begins with `word` and contains `part`.
    pub fn tells(&self, word: &str, part: &str) {
        eventually(&format!("{} tells {word} … {part}", self.node.id), || {
            let found = self.told(word).iter().any(|line| line.contains(part));
            if found { Ok(()) } else { Err(self.tail()) }
        });
    }

    fn tail(&self) -> String {
        let lines = self.lines();
        lines[lines.len().saturating_sub(12)..].join("\n")
    }

    /// The members of its latest view.
    pub fn members(&self) -> String {
        self.told("VIEW")
            .last()
            .map_or_else(String::new, |view| view.splitn(4, ' ').nth(3).unwrap().to_owned())
    }
}

/// Peer processes p1, p2, ….
pub struct Chat {
    pub processes: Vec<Process>,
    pub links: Links,
}

impl Chat {
    /// Starts `n` processes, with `flags` appended and a link per pair. TCP bypasses the links.
    pub fn start(n: usize, flags: &[&str], root: &Path) -> Chat {
        let mut chat = Chat::new(n, flags, root);
        chat.processes.iter_mut().for_each(Process::start);
        chat.whole();
        chat
    }

    /// Does not start the processes.
    pub fn new(n: usize, flags: &[&str], root: &Path) -> Chat {
        let ports: Vec<u16> = (0..n).map(|_| free_port()).collect();
        let links =
            Links::new(&ports, if flags.contains(&"--tcp") { Transport::Direct } else { Transport::Udp });
        let processes = (0..n).map(|me| {
            let id = format!("p{}", me + 1);
            let own = [harness(), "node", "broadcast", "--id", &id, "--config", "peers"];
            let node = Node::of_command(&[&own[..], flags].concat(), &id, ports[me], root);
            let row = |to: usize| format!("p{} 127.0.0.1 {}\n", to + 1, links.port(me, to));
            std::fs::write(node.dir.join("peers"), (0..n).map(row).collect::<String>()).unwrap();
            Process { node, stdin: None, lines: Arc::default() }
        });
        Chat { processes: processes.collect(), links }
    }

    /// Waits until every view has all processes.
    pub fn whole(&self) {
        let all = self.ids();
        self.view(&(0..self.processes.len()).collect::<Vec<_>>(), &all);
    }

    fn ids(&self) -> String {
        let mut ids: Vec<&str> = self.processes.iter().map(|process| process.node.id.as_str()).collect();
        ids.sort_unstable();
        ids.join(",")
    }

    /// Waits until `ranks` have a view of `members`.
    pub fn view(&self, ranks: &[usize], members: &str) {
        for &rank in ranks {
            let process = &self.processes[rank];
            eventually(&format!("{} is in a view of {members}", process.node.id), || {
                if process.members() == members { Ok(()) } else { Err(process.tail()) }
            });
        }
    }

    /// Waits until `ranks` have delivered `count` messages, asserts equal sequences, and returns the texts.
    pub fn agree(&self, ranks: &[usize], count: usize) -> Vec<String> {
        for &rank in ranks {
            let process = &self.processes[rank];
            eventually(&format!("{} delivers {count}", process.node.id), || {
                let got = process.told("DELIVER").len();
                if got >= count { Ok(()) } else { Err(format!("{got}: {}", process.tail())) }
            });
        }
        let deliveries: Vec<_> = ranks.iter().map(|&rank| self.processes[rank].told("DELIVER")).collect();
        for other in &deliveries {
            assert_eq!(*other, deliveries[0]);
        }
        self.processes[ranks[0]].texts()
    }
}
