//! Restricts writes and signals with Landlock.

use std::io;
use std::path::{Path, PathBuf};

use landlock::{
    ABI, Access as _, AccessFs, CompatLevel, Compatible as _, PathBeneath, PathFd, Ruleset, RulesetAttr as _,
    RulesetCreatedAttr as _, RulesetStatus, Scope,
};

/// Devices that programs expect to have, and to which they write.
pub(super) const DEVICES: [&str; 6] =
    ["/dev/null", "/dev/zero", "/dev/full", "/dev/random", "/dev/urandom", "/dev/tty"];

/// Restricts this process and its descendants: they may write only below `writable`, and may not signal
/// outside processes or connect to their abstract sockets (unix(7)), which file permissions do not cover.
/// Restrictions that this kernel does not support are omitted; see [`probe`].
pub(super) fn restrict(writable: &[PathBuf]) -> io::Result<()> {
    let status = ruleset(writable).map_err(|error| os_error(&error))?;
    match status {
        RulesetStatus::NotEnforced => {
            Err(io::Error::new(io::ErrorKind::Unsupported, "this kernel has no Landlock"))
        }
        RulesetStatus::FullyEnforced | RulesetStatus::PartiallyEnforced => Ok(()),
    }
}

/// The error of the system that caused another one.
fn os_error(error: &landlock::RulesetError) -> io::Error {
    let first: &dyn std::error::Error = error;
    let mut causes = std::iter::successors(Some(first), |error| error.source());
    let number = causes.find_map(|error| error.downcast_ref::<io::Error>()?.raw_os_error());
    number.map_or_else(|| io::Error::other(error.to_string()), io::Error::from_raw_os_error)
}

fn ruleset(writable: &[PathBuf]) -> Result<RulesetStatus, landlock::RulesetError> {
    let abi = ABI::V6;
    let mut rules = Ruleset::default()
        .set_compatibility(CompatLevel::BestEffort)
        .handle_access(AccessFs::from_write(abi))?
        .scope(Scope::Signal)?
        .scope(Scope::AbstractUnixSocket)?
        .create()?;
    for path in writable.iter().map(PathBuf::as_path).chain(DEVICES.iter().map(Path::new)) {
        // A path that does not exist cannot be written to anyway.
        let Ok(folder) = PathFd::new(path) else { continue };
        let access = if path.is_dir() { AccessFs::from_all(abi) } else { AccessFs::from_file(abi) };
        rules = rules.add_rule(PathBeneath::new(folder, access & AccessFs::from_write(abi)))?;
    }
    Ok(rules.restrict_self()?.ruleset)
}

/// Whether writes and signals are actually refused, as (files, signals). Tested in a separate thread, with a file to which
/// everybody may write.
pub(super) fn probe(file: &Path) -> io::Result<(bool, bool)> {
    let file = file.to_owned();
    let parent = nix::unistd::getppid();
    let test = move || {
        match restrict(&[]) {
            Err(error) if super::is_refusal(&error) => return Ok((false, false)),
            restricted => restricted?,
        }
        let opened = std::fs::OpenOptions::new().write(true).open(&file);
        let files = opened.is_err_and(|error| error.kind() == io::ErrorKind::PermissionDenied);
        // Signal 0 only checks permissions.
        let signals = nix::sys::signal::kill(parent, None) == Err(nix::errno::Errno::EPERM);
        Ok((files, signals))
    };
    let tested = std::thread::Builder::new().spawn(test)?.join();
    tested.unwrap_or_else(|_| Err(io::Error::other("the thread panicked")))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    #[ignore = "slow tier: needs Landlock"]
    fn only_the_given_directories_are_writable() {
        let dir = tempfile::tempdir().unwrap();
        let (own, other) = (dir.path().join("own"), dir.path().join("other"));
        std::fs::create_dir(&own).unwrap();
        std::fs::write(&other, "mine").unwrap();
        let (inside, theirs) = (own.clone(), other.clone());
        let tried = std::thread::spawn(move || {
            restrict(std::slice::from_ref(&inside)).expect("this test needs Landlock");
            let wrote = std::fs::write(inside.join("a"), "a")
                .and_then(|()| std::fs::rename(inside.join("a"), inside.join("b")));
            let kept = std::fs::write(&theirs, "x").is_err() && std::fs::remove_file(&theirs).is_err();
            (
                wrote.is_ok(),
                kept,
                std::fs::read_to_string(&theirs).is_ok(),
                std::fs::write("/dev/null", "x").is_ok(),
            )
        });
        assert_eq!(tried.join().unwrap(), (true, true, true, true));
        assert_eq!(std::fs::read_to_string(&other).unwrap(), "mine");
        assert!(probe(&other).unwrap().0);
    }
}
