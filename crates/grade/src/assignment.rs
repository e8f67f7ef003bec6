//! An assignment is a folder with a rubric. Students get a part of it.

use std::path::{Path, PathBuf};

use super::outputs::names::RUBRIC;
use super::rubric::{Rubric, RubricItem};
use super::{layout, tree, unpack};

/// What is in this folder lies at the top of the handout.
pub const STARTER: &str = "starter";
/// The text, and the workloads.
const HANDED_OUT: [&str; 3] = ["README.md", "docs", "workloads"];

/// The path in the handout of the assignment's `file`, if students may get it.
pub fn place(file: &Path) -> Option<&Path> {
    let is_handed_out = HANDED_OUT.iter().any(|name| file.starts_with(name));
    file.strip_prefix(STARTER).ok().or(is_handed_out.then_some(file))
}

/// The path of `file` in the handout, if students get it from the assignment of `rubric`. Without a starter they may have no handout.
pub(super) fn in_handout(rubric: &Path, file: &Path) -> Option<PathBuf> {
    let (rubric, file) = (rubric.canonicalize().ok()?, file.canonicalize().ok()?);
    let folder =
        rubric.parent().filter(|folder| folder.join(STARTER).is_dir() && rubric.ends_with(RUBRIC))?;
    place(file.strip_prefix(folder).ok()?).map(Path::to_owned)
}

/// The files that students get of the assignment in `folder`, each with its path in the handout.
///
/// # Errors
/// The folder cannot be read, has nothing for students, or has a hidden item among their files.
pub fn handout(folder: &Path, rubric: &Rubric) -> Result<Vec<(PathBuf, PathBuf)>, String> {
    let folder = folder.canonicalize().map_err(|error| format!("{}: {error}", folder.display()))?;
    let used = |is_visible: bool| {
        let items = rubric.items.iter().filter(|item| item.visible == is_visible);
        Vec::from_iter(items.flat_map(RubricItem::files).filter_map(|file| file.canonicalize().ok()))
    };
    let shown = used(true);
    // To leave out only that file would still hand out its backups, and the modules that it imports.
    let is_exposed = |file: &PathBuf| {
        !shown.contains(file) && file.strip_prefix(&folder).is_ok_and(|file| place(file).is_some())
    };
    if let Some(file) = used(false).into_iter().find(is_exposed) {
        return Err(format!(
            "{} belongs to a hidden item, and is in a folder that students get; move it, with any copies, to a folder such as hidden/",
            file.display()
        ));
    }
    // To test the rubric, the starter may be a reference too.
    let references = rubric.references.iter().filter_map(|it| it.dir.as_ref()?.canonicalize().ok());
    let withheld = Vec::from_iter(references.filter(|dir| *dir != folder.join(STARTER)));
    let mut files = Vec::new();
    for (file, _) in tree::files(&folder).map_err(|error| error.to_string())? {
        let path = folder.join(&file);
        if !layout::is_foreign(&file)
            && !file.iter().any(|name| name == "results" || unpack::is_litter(name))
            && !withheld.iter().any(|it| path.starts_with(it))
        {
            files.extend(place(&file).map(|place| (path, place.to_owned())));
        }
    }
    if files.is_empty() {
        return Err(format!(
            "{} has nothing for students; expected README.md, docs/, starter/ or workloads/",
            folder.display()
        ));
    }
    Ok(histories::sorted(files))
}
