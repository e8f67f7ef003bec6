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
        decode::decode_changed(config::read(path)?, path, overrides)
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

/// Adds the cell to the titles of its errors.
fn in_cell(mut errors: WorkloadErrors, cell: &[(String, String)]) -> WorkloadErrors {
    let pairs: Vec<String> = cell.iter().map(|(name, value)| format!("{name} = {value}")).collect();
    for problem in &mut errors.list {
        problem.title = format!("with {}: {}", pairs.join(", "), problem.title);
    }
    errors
}
