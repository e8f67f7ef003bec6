//! Parses `[[reference]]`.

use std::ops::RangeInclusive;
use std::path::Path;

use super::keys::ReferenceKeys;
use crate::rubric::{DIR, Reference, Rubric};
use crate::score::round;
use config::{Field, Keys, Section, Val};
use workload::title;

/// The references of a rubric whose file is in the folder `beside`.
pub(super) fn all(field: &Field<'_>, rubric: &Rubric, beside: &Path) -> Option<Vec<Reference>> {
    let mut found: Vec<Reference> = Vec::new();
    for field in field.items("tables")? {
        let section = ReferenceKeys::open(&field);
        let Some(one) = section.and_then(|section| reference(&section, rubric, beside)) else { continue };
        if found.iter().any(|other| other.name == one.name) {
            field.fail(format!("is a second reference `{}`", one.name), "expected a `name` of its own");
        }
        found.push(one);
    }
    Some(found)
}

fn reference(section: &Section<'_>, rubric: &Rubric, beside: &Path) -> Option<Reference> {
    let ReferenceKeys { name, dir, node } = ReferenceKeys::read(section)?;
    let points = points(&section.required("points", "points = 100")?, round(rubric.points()))?;
    match &node {
        None if dir.is_none() => {
            section.fail("the reference has no program", "expected `dir` or `node`", None)
        }
        Some(_) if rubric.submission.compose.is_some() => {
            section.reject(
                "node",
                "cannot be combined with `compose`",
                "expected a `dir` with a Compose file",
            );
        }
        Some(node) if node.trim().is_empty() => section.reject("node", "is empty", "expected a command"),
        Some(node) if dir.is_none() && node.contains(DIR) => {
            section.reject("node", format!("has {DIR}"), "expected a `dir` beside it");
        }
        _ => {}
    }
    let dir = dir.map(|name| folder(section, &name, beside));
    Some(Reference { name: title::file_name(&name), dir, node, points })
}

fn folder(section: &Section<'_>, name: &str, beside: &Path) -> std::path::PathBuf {
    let beside = Path::new(".").join(beside);
    let dir = beside.join(name);
    // It is hidden from submissions, which may need the files beside the rubric.
    if let (Ok(dir), Ok(beside)) = (dir.canonicalize(), beside.canonicalize())
        && beside.starts_with(dir)
    {
        section.reject("dir", "has the rubric in it", "expected a folder with only the solution");
    }
    dir
}

fn points(field: &Field<'_>, total: f64) -> Option<RangeInclusive<f64>> {
    let number = |field: &Field<'_>| field.number(0.0..=total).map(round);
    let Val::List(_) = field.node.val else { return number(field).map(|points| points..=points) };
    match field.items("numbers")?.iter().map(number).collect::<Option<Vec<_>>>()?[..] {
        [least, most] if least <= most => Some(least..=most),
        _ => field.refuse("is no range", "expected the least and the most, as in [60, 80]"),
    }
}
