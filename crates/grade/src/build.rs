//! Runs a command of a submission's build in a jail, and within limits.

use std::fs::File;
use std::io::{self, Read as _, Seek as _, SeekFrom};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use super::rubric::SubmissionRules;
use super::{child, tree};
use cluster::list_descendants;
use cluster::sandbox::{Isolation, Jail, Limits, Program, walk};
use config::units::show_size;
use runner::process;

/// Maximum number of lines of a build's output that are shown.
const LOG_LINES: usize = 20;
/// Number of bytes read from its end to find them.
const TAIL_BYTES: u64 = 16 << 10;
/// Maximum size of a build's output, bytes.
const LOG_BYTES: u64 = 1 << 20;
/// Maximum disk space used by a build, including temporary files, bytes.
const DISK_BYTES: u64 = 8 << 30;
const POLL: Duration = Duration::from_millis(20);
/// How often the disk space is checked.
const LOOK_EVERY: Duration = Duration::from_secs(1);
/// Resource limits of a build, if the system supports them; generous, as compilers need a lot.
const BUILD_LIMITS: Limits =
    Limits { memory: Some(4 << 30), cpu: None, processes: Some(1_000), file: Some(4 << 30), disk: None };

#[derive(Clone, Copy, Debug)]
pub struct BuildIsolation<'a> {
    /// The kinds of isolation that work here.
    pub isolation: &'a Isolation,
    /// Folders that appear empty to it.
    pub hidden: &'a [PathBuf],
    /// Whether it can have a network of its own here.
    pub own_network: bool,
}

/// Checks that the result of a build can be copied to the nodes, and that its folder has not been replaced.
pub(super) fn check_build(dir: &Path) -> Result<(), String> {
    let is_there = dir.canonicalize().is_ok_and(|real| real == *dir);
    if !is_there {
        return Err("the build has put something else in the place of its folder".to_owned());
    }
    // Build results must be copied even if the build tool marks them as a cache, as Cargo does.
    tree::make_copyable(dir)
        .map_err(|error| format!("what was built cannot be copied for the nodes: {error}"))
}

/// The jail of a build in `dir`, and the path of its directory for temporary files.
///
/// # Errors
/// Something the build needs is not accessible on this machine.
pub(super) fn jail(
    dir: &Path,
    temporary: &Path,
    (command, rules): (&str, &SubmissionRules),
    build_isolation: &BuildIsolation<'_>,
) -> io::Result<(Jail, PathBuf)> {
    static BUILDS: AtomicUsize = AtomicUsize::new(0);
    let limits = BUILD_LIMITS;
    let isolation = build_isolation.isolation;
    if !(isolation.landlock || isolation.rooms) {
        return Ok((Jail { limits, ..Jail::default() }, temporary.to_owned()));
    }
    let program = Program {
        argv: &shell_words::split(command).unwrap_or_default(),
        env: &rules.env.values().map(String::as_str).collect::<Vec<_>>(),
        dir,
        cwd: dir,
        temporary,
        shared: &[],
        hidden: build_isolation.hidden,
        number: BUILDS.fetch_add(1, Ordering::Relaxed),
        limits,
    };
    let (mut jail, temporary) = program.confine(isolation)?;
    if let Some(room) = &mut jail.room {
        room.offline = build_isolation.own_network && !rules.build_network;
    }
    Ok((jail, temporary))
}

/// Starts the build in the submission's folder.
///
/// # Errors
/// It cannot be isolated, for which the submission is not to blame.
pub(super) fn start(
    command: &str,
    (dir, rules): (&Path, &SubmissionRules),
    (jail, own_temporary): (Jail, PathBuf),
    log: &File,
) -> io::Result<Result<Child, String>> {
    let words = match shell_words::split(command) {
        Ok(words) => words,
        Err(error) => return Ok(Err(error.to_string())),
    };
    let Some((program, arguments)) = words.split_first() else {
        return Ok(Err("the build is empty".to_owned()));
    };
    let mut build = Command::new(program);
    child::clean_environment(&mut build);
    process::adopt_orphans();
    process::die_with_us(&mut build);
    child::leave_terminal(&mut build);
    child::jail(&mut build, jail, dir);
    build
        .args(arguments)
        .current_dir(dir)
        // Compilers store caches here.
        .env("XDG_CACHE_HOME", own_temporary.join("cache"))
        .env("TMPDIR", own_temporary)
        .envs(&rules.env)
        .stdin(Stdio::null());
    build.stdout(log.try_clone()?).stderr(log.try_clone()?);
    build.spawn().map(Ok).or_else(|error| {
        // Nothing of the submission has run, so what is in the log is from the harness.
        match tail(&mut log.try_clone()?)?.first() {
            Some(why) => Err(io::Error::new(error.kind(), format!("the build cannot be isolated: {why}"))),
            None => Ok(Err(format!("the build `{command}` cannot be started: {error}"))),
        }
    })
}

/// Waits for the build, and kills all processes that it leaves behind.
pub(super) fn wait(
    mut child: Child,
    command: &str,
    (dir, temporary): (&Path, &Path),
    rules: &SubmissionRules,
    log: &File,
    stop: &(dyn Fn() -> bool + Sync),
) -> Result<(), String> {
    let deadline = Instant::now() + rules.build_timeout;
    let mut looked = Instant::now();
    let ended = loop {
        let size = log.metadata().map_or(0, |log| log.len());
        let is_too_much = looked.elapsed() > LOOK_EVERY && {
            let used = disk_use(&child, &[dir.to_owned(), temporary.to_owned()]);
            looked = Instant::now();
            used.map_or(true, |used| used > DISK_BYTES)
        };
        match child.try_wait().map_err(|error| format!("the build `{command}`: {error}"))? {
            Some(status) if status.success() => break Ok(()),
            Some(status) => break Err(format!("the build `{command}` failed ({status})")),
            None if size > LOG_BYTES => {
                break Err(format!("the build `{command}` wrote more than {LOG_BYTES} bytes"));
            }
            None if is_too_much => {
                let most = show_size(DISK_BYTES);
                break Err(format!(
                    "the build `{command}` left more than {most} on the disk, too many files, or folders nested too deeply"
                ));
            }
            None if Instant::now() > deadline => {
                let seconds = rules.build_timeout.as_secs_f64();
                break Err(format!("the build `{command}` took longer than {seconds} s"));
            }
            None if stop() => break Err("the grading was interrupted".to_owned()),
            None => std::thread::sleep(POLL),
        }
    };
    child::end(&mut child);
    ended
}

/// A build's disk usage, including deleted files that are still open.
fn disk_use(build: &Child, folders: &[PathBuf]) -> io::Result<u64> {
    let mut pids: Vec<u32> =
        list_descendants(build.id().cast_signed()).into_iter().map(i32::cast_unsigned).collect();
    pids.push(build.id());
    let held: u64 = folders.first().map_or(0, |folder| walk::unlinked(folder, &pids).disk);
    Ok(walk::size(folders)? + held)
}

/// A hint for the author of the rubric, for common problems.
pub(super) fn hint(log: &[String], is_offline: bool) -> &'static str {
    /// How the C library, curl, Node.js and Java say that there is no network.
    const NO_NETWORK: &[&str] = &[
        "name resolution",
        "network is unreachable",
        "resolve host",
        "eai_again",
        "unknownhost",
        "unknown host",
    ];
    let log = log.join("\n").to_lowercase();
    if log.contains("read-only file system") {
        "; a build may write to its own folder, TMPDIR and XDG_CACHE_HOME alone, not to HOME: the rubric's `env` can tell its tools"
    } else if is_offline && NO_NETWORK.iter().any(|words| log.contains(words)) {
        "; a build has no network unless the rubric says `build-network = true`"
    } else {
        ""
    }
}

/// The last lines of a file.
pub(super) fn tail(file: &mut File) -> io::Result<Vec<String>> {
    let mut text = Vec::new();
    file.seek(SeekFrom::Start(file.metadata()?.len().saturating_sub(TAIL_BYTES)))?;
    file.take(TAIL_BYTES).read_to_end(&mut text)?;
    let text = String::from_utf8_lossy(&text);
    let lines: Vec<&str> = text.lines().collect();
    let last = &lines[lines.len().saturating_sub(LOG_LINES)..];
    Ok(last.iter().map(|line| secrets::mask(line).chars().take(300).collect()).collect())
}

#[cfg(test)]
pub(super) mod tests {
    use std::fs;

    use super::*;
    use cluster::sandbox::NodeView;

    pub fn rules() -> SubmissionRules {
        SubmissionRules { build_timeout: Duration::from_secs(60), ..Default::default() }
    }

    /// Without root, the namespace's init has the build's user, so the build can delay its exit.
    #[test]
    #[ignore = "slow tier: needs user namespaces, taskset and chrt"]
    fn nothing_of_a_build_is_alive_after_it() {
        const SLOWS: &str = "taskset -p 1 $$; for i in 1 2 3 4; do setsid sh -c 'while :; do :; done' & done; \
            taskset -p 1 1; chrt --idle --pid 0 1; exit 3";
        let folder = tempfile::tempdir().unwrap();
        let dir = folder.path();
        let log = File::options().read(true).append(true).create_new(true).open(dir.join("log")).unwrap();
        let room = NodeView { places: vec![(dir.to_owned(), dir.to_owned())], ..NodeView::default() };
        let jail = (Jail { room: Some(room), ..Jail::default() }, dir.to_owned());
        let command = format!("sh -c {}", shell_words::quote(SLOWS));
        let child = start(&command, (dir, &rules()), jail, &log).unwrap().unwrap();
        let group = child.id().to_string();
        let ended = wait(child, &command, (dir, dir), &rules(), &log, &|| false);
        assert!(ended.unwrap_err().contains("exit status: 3"));
        // The group is the fifth field (proc_pid_stat(5)).
        let is_left = |entry: fs::DirEntry| {
            let stat = fs::read_to_string(entry.path().join("stat")).unwrap_or_default();
            let fields = stat.rsplit_once(')').map_or("", |(_, fields)| fields);
            fields.split_whitespace().nth(2) == Some(&group)
        };
        assert!(!fs::read_dir("/proc").unwrap().flatten().any(is_left));
    }

    #[test]
    fn files_that_a_build_holds_without_a_name_count() {
        let folder = tempfile::tempdir().unwrap();
        let script = "exec 3>held; rm held; head -c 5000000 /dev/zero >&3; echo; read wait";
        let mut build = Command::new("sh");
        // The shell that holds it is not the build itself.
        build.args(["-c", "sh -c \"$0\"; exit", script]).current_dir(folder.path());
        let mut child = build.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap();
        child.stdout.as_mut().unwrap().read_exact(&mut [0]).unwrap();
        let used = disk_use(&child, &[folder.path().to_owned()]);
        drop(child.stdin.take());
        child.wait().unwrap();
        assert!(used.unwrap() >= 5_000_000);
    }

    #[test]
    fn a_submission_is_not_to_blame_for_a_build_that_cannot_be_isolated() {
        let folder = tempfile::tempdir().unwrap();
        let (dir, rules) = (folder.path(), rules());
        let start = |name: &str, jail: Jail| {
            let path = dir.join(name);
            let log = File::options().read(true).append(true).create_new(true).open(path).unwrap();
            start("./missing", (dir, &rules), (jail, dir.to_owned()), &log)
        };
        let missing = dir.join("missing");
        let room = NodeView { places: vec![(missing.clone(), missing)], ..NodeView::default() };
        let error = start("one.log", Jail { room: Some(room), ..Jail::default() }).unwrap_err();
        assert!(error.to_string().starts_with("the build cannot be isolated: isolation: "), "{error}");
        let why = start("other.log", Jail::default()).unwrap().unwrap_err();
        assert!(why.starts_with("the build `./missing` cannot be started: "), "{why}");
    }
}
