//! Reads a workload from a file or a text.

use std::path::Path;

use super::{Cells, Overrides, Workload, WorkloadErrors, decode};

impl Workload {
    /// Reads a workload file, applies `overrides` and validates the result, including templates and the existence of
    /// programs.
    ///
    /// # Errors
    /// All errors found, each with its position and a suggestion.
    pub fn load(path: &Path, overrides: &Overrides) -> Result<Workload, WorkloadErrors> {
        let document = config::read(path).map_err(|errors| instead_of_a_workload(path).unwrap_or(errors))?;
        decode::decode_changed(document, path, overrides)
    }

    /// Like [`Workload::load`], from a text. Relative paths in it refer to the folder of `path`.
    pub fn parse(text: &str, path: &Path, overrides: &Overrides) -> Result<Workload, WorkloadErrors> {
        let document = config::parse(&path.display().to_string(), text.to_owned())?;
        decode::decode_changed(document, path, overrides)
    }

    /// Loads a workload for each cell of `[matrix]`, all with the same seed.
    ///
    /// # Errors
    /// All errors of the file itself, or those of the first invalid cell.
    pub fn load_cells(path: &Path, overrides: &Overrides) -> Result<Cells, WorkloadErrors> {
        let whole = Workload::load(path, overrides)?;
        let axes = whole.matrix.clone();
        if axes.is_empty() {
            return Ok(Cells { axes, list: vec![(Vec::new(), whole)] });
        }
        let mut list = Vec::new();
        for cell in whole.cells() {
            let overrides = Overrides { seed: Some(whole.seed), cell: cell.clone(), ..overrides.clone() };
            let workload = Workload::load(path, &overrides).map_err(|errors| in_cell(errors, &cell))?;
            list.push((cell, workload));
        }
        Ok(Cells { axes, list })
    }
}

/// What to say of a Compose file or a Dockerfile that was given as the workload.
fn instead_of_a_workload(path: &Path) -> Option<WorkloadErrors> {
    let (name, shown) = (path.file_name().filter(|_| path.is_file())?.to_str()?, path.display().to_string());
    let (what, flag) = match path.extension().and_then(|end| end.to_str()) {
        Some("yaml" | "yml") => ("a Compose file", format!("--compose {}", shell_words::quote(&shown))),
        _ if name == "Dockerfile" => {
            ("a Dockerfile", "--set cluster.build=\"$PWD\" --node 'ITS COMMAND'".to_owned())
        }
        _ => return None,
    };
    let title = format!("{what} says how nodes start, and a workload is needed to say what is done to them");
    Some(WorkloadErrors::whole(
        &shown,
        title,
        Some(format!("name one from `harness list`: harness run outage {flag}")),
    ))
}

/// Adds the cell to the titles of its errors.
fn in_cell(mut errors: WorkloadErrors, cell: &[(String, String)]) -> WorkloadErrors {
    let pairs: Vec<String> = cell.iter().map(|(name, value)| format!("{name} = {value}")).collect();
    for problem in &mut errors.list {
        problem.title = format!("with {}: {}", pairs.join(", "), problem.title);
    }
    errors
}
