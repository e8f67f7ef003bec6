//! What steps keep of their output, and its way into requests, files and the client program.

use std::collections::BTreeMap;
use std::path::Path;

use crate::context::RunContext;
use clients::client::MAX_ANSWER_BYTES;
use workload::{SetupStep, Situation, render_client, render_node_in};

/// Sets the variables of `step`, for all templates from now on.
pub(super) fn keep(shared: &RunContext, step: &SetupStep, output: &[u8]) -> Result<(), String> {
    for (name, selector) in &step.keep {
        if output.len() > MAX_ANSWER_BYTES {
            return Err(format!("its output is longer than {} MiB", MAX_ANSWER_BYTES >> 20));
        }
        let value = selector
            .find(output)
            .ok_or_else(|| format!("its output has nothing where `keep.{name}` looks"))?;
        shared.targets.protocol().set_variable(name, &value);
        let mut changes = shared.situations.changes();
        changes.kept.insert(name.clone(), value);
        changes.are_new = true;
    }
    shared.plan.ids.iter().filter(|_| !step.keep.is_empty()).try_for_each(|node| shared.write_kept(node))
}

pub(super) fn pass_to_client_program(shared: &RunContext) -> Result<(), String> {
    let kept = shared.situations.changes().kept.clone();
    let Some(((workload, _), plan)) = shared.plan.later.as_ref().zip(shared.plan.program.as_ref()) else {
        return Ok(());
    };
    let Some(program) = workload.client.program.as_ref().filter(|_| !kept.is_empty()) else { return Ok(()) };
    let folder = workload.file.parent().filter(|dir| !dir.as_os_str().is_empty()).unwrap_or(Path::new("."));
    let rendered = render_client(&program.command, folder, &workload.vars, kept.into_iter());
    let (argv, _) = rendered.map_err(|error| format!("`client.command` {}", error.message))?;
    plan.later_argv.get_or_init(|| argv);
    Ok(())
}

impl RunContext {
    /// Writes those files of `node` that have something which a step has kept. A fault may have set them back.
    pub(crate) fn write_kept(&self, node: &str) -> Result<(), String> {
        let now = self.situations.of_node(node);
        let Some(((workload, facts), place)) =
            self.plan.later.as_ref().zip(self.plan.place_of(node)).filter(|_| !now.kept.is_empty())
        else {
            return Ok(());
        };
        let files = |now| {
            render_node_in(workload, place, &facts[place], &now)
                .map(|it| it.files)
                .map_err(|error| error.to_string())
        };
        let (without, mut with) = (files(Situation { kept: BTreeMap::new(), ..now.clone() })?, files(now)?);
        with.retain(|name, text| without.get(name) != Some(text));
        if with.is_empty() { Ok(()) } else { self.backend.write(&self.plan.nodes[place].process, &with) }
    }
}
