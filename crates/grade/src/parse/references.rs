//! Parses `[[reference]]`.

use std::ops::RangeInclusive;
use std::path::Path;

use super::keys::REFERENCE;
use crate::rubric::{DIR, Reference, Rubric};
use crate::score::round;
use config::{Field, Section, Val};
use workload::title;

/// The references of a rubric whose file is in the folder `beside`.
pub(super) fn all(field: &Field<'_>, rubric: &Rubric, beside: &Path) -> Option<Vec<Reference>> {
    let mut found: Vec<Reference> = Vec::new();
    for field in field.items("tables")? {
        let section = field.section("[[reference]]", REFERENCE);
        let Some(one) = section.and_then(|section| reference(&section, rubric, beside)) else { continue };
        if found.iter().any(|other| other.name == one.name) {
            field.fail(format!("is a second reference `{}`", one.name), "expected a `name` of its own");
        }
        found.push(one);
    }
    Some(found)
}

fn reference(section: &Section<'_>, rubric: &Rubric, beside: &Path) -> Option<Reference> {
    let name = section.required("name", "name = \"solution\"")?;
    if !title::is_title(name.text()?) {
        name.fail(format!("is {:?}", name.text()?), title::EXPECTED);
    }
    let points = points(&section.required("points", "points = 100")?, round(rubric.points()))?;
    let dir = section.field("dir").map_or(Some(None), |field| folder(&field, beside).map(Some))?;
    let node = section.field("node");
    match &node {
        None if dir.is_none() => {
            section.fail("the reference has no program", "expected `dir` or `node`", None)
        }
        Some(node) if rubric.submission.compose.is_some() => {
            node.fail("cannot be combined with `compose`", "expected a `dir` with a Compose file");
        }
        Some(node) if node.text()?.trim().is_empty() => node.fail("is empty", "expected a command"),
        Some(node) if dir.is_none() && node.text()?.contains(DIR) => {
            node.fail(format!("has {DIR}"), "expected a `dir` beside it");
        }
        _ => {}
    }
    let node = node.and_then(|node| node.text()).map(str::to_owned);
    Some(Reference { name: title::file_name(name.text()?), dir, node, points })
}

fn folder(field: &Field<'_>, beside: &Path) -> Option<std::path::PathBuf> {
    let beside = Path::new(".").join(beside);
    let dir = beside.join(field.text()?);
    // It is hidden from submissions, which may need the files beside the rubric.
    if let (Ok(dir), Ok(beside)) = (dir.canonicalize(), beside.canonicalize())
        && beside.starts_with(dir)
    {
        field.fail("has the rubric in it", "expected a folder with only the solution");
    }
    Some(dir)
}

fn points(field: &Field<'_>, total: f64) -> Option<RangeInclusive<f64>> {
    let number = |field: &Field<'_>| field.number(0.0..=total).map(round);
    let Val::List(_) = field.node.val else { return number(field).map(|points| points..=points) };
    match field.items("numbers")?.iter().map(number).collect::<Option<Vec<_>>>()?[..] {
        [least, most] if least <= most => Some(least..=most),
        _ => field.refuse("is no range", "expected the least and the most, as in [60, 80]"),
    }
}
