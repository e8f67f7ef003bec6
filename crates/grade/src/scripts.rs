//! Repairs what Windows and zip programs do to scripts: line ends, byte order marks and lost execute permissions.

use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};

use super::layout;
use super::rubric::SubmissionRules;
use super::tree::{self, TreeError};
use workload::OWN_FILE;

const BYTE_ORDER_MARK: &[u8] = b"\xef\xbb\xbf";

/// The files that were changed.
#[derive(Debug, Default)]
pub(super) struct Repaired {
    pub line_ends: Vec<PathBuf>,
    pub permissions: Vec<PathBuf>,
}

/// Repairs the scripts and programs in `dir`, which no process of the submission can change meanwhile. Other files may be
/// data, and stay as they are.
pub(super) fn repair(dir: &Path, rules: &SubmissionRules) -> Result<Repaired, TreeError> {
    let words = |command: &str| shell_words::split(command).unwrap_or_default();
    let nodes = layout::commands(rules).map(|command| words(&command.replace(OWN_FILE, "./")));
    let commands: Vec<Vec<String>> = nodes.chain(rules.build.as_deref().map(words)).collect();
    let named: Vec<PathBuf> = commands.iter().flatten().filter_map(|word| layout::relative(word)).collect();
    let programs = commands.iter().filter_map(|words| words.first().filter(|program| program.contains('/')));
    let programs: Vec<PathBuf> = programs.filter_map(|program| layout::relative(program)).collect();
    let mut repaired = Repaired::default();
    for (file, about) in tree::files(dir)? {
        let path = dir.join(&file);
        let content = fs::read(&path).map_err(tree::failed(&file))?;
        let text = content.strip_prefix(BYTE_ORDER_MARK).unwrap_or(&content);
        let is_script =
            text.starts_with(b"#!") || file.extension().is_some_and(|extension| extension == "sh");
        let is_read_by_lines = is_script || named.contains(&file) || layout::plain_name(&file) == "makefile";
        if is_read_by_lines && !text.contains(&0) {
            let is_line_end = |at: usize| text[at..].starts_with(b"\r\n");
            let unix: Vec<u8> = (0..text.len()).filter(|at| !is_line_end(*at)).map(|at| text[at]).collect();
            if unix != content {
                fs::write(&path, unix).map_err(tree::failed(&file))?;
                repaired.line_ends.push(file.clone());
            }
        }
        let is_program = is_script || text.starts_with(b"\x7fELF") || programs.contains(&file);
        if is_program && about.permissions().mode() & 0o111 != 0o111 {
            fs::set_permissions(&path, fs::Permissions::from_mode(0o755)).map_err(tree::failed(&file))?;
            repaired.permissions.push(file);
        }
    }
    Ok(repaired)
}
