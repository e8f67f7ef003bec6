//! Validates the templates of a workload by rendering them with example values, and looks for the programs that they name.

use std::collections::BTreeMap;

use crate::render::{check_command, check_program, render_command, render_job, render_with};
use crate::{Job, Layout, Situation};
use config::{Field, Section, Table, Val};

/// What the templates are rendered with.
pub(crate) struct Trial<'a> {
    pub layout: Layout<'a>,
    pub root: &'a Table,
    /// Whether programs must be found now. With `[needs]`, the run says what is missing and how to install it.
    pub is_installed: bool,
    pub has_client_program: bool,
}

impl<'a> Trial<'a> {
    /// The nodes in `places`, which `section` declares: at the start, after a join, and as each version.
    pub fn nodes(&self, section: &Section<'a>, places: &[usize]) {
        let (layout, first) = (&self.layout, self.layout.first_situation());
        let as_version = |version: &String| Situation { version: version.clone(), ..first.clone() };
        let mut situations = vec![first.clone()];
        situations.extend(layout.versions.keys().map(as_version));
        situations
            .extend(self.root.get("members").map(|_| Situation { has_joined: true, ..Situation::default() }));
        let Some(command) = section.field("command").or_else(|| super::image::field(section)) else { return };
        for (now, place) in situations.iter().flat_map(|now| places.iter().map(move |place| (now, *place))) {
            let facts = layout.example_facts(place);
            match render_with(layout, place, &facts, now) {
                Ok(node) => {
                    if (self.is_installed || node.image.is_some())
                        && let Err(error) = check_command(layout, (place, &facts), (&node, now))
                    {
                        let culprit = self.variable_with(&command, now, &error.word).unwrap_or(command);
                        return culprit.fail_to_run(error.word, error.message, error.hint);
                    }
                }
                Err(error) => {
                    let part = |table: &str| {
                        let name =
                            error.key.strip_prefix("cluster.")?.strip_prefix(table)?.strip_prefix('.')?;
                        section.field(table).and_then(|field| field.get(name))
                    };
                    return error.error.report(
                        &["env", "files", "commands-outside"].into_iter().find_map(part).unwrap_or(command),
                    );
                }
            }
        }
        section.field("ready").iter().for_each(|ready| self.command(ready, places[0], None));
    }

    pub fn job(&self, section: &Section<'a>, job: &Job) {
        let Some((command, container)) = section
            .field("command")
            .or_else(|| super::image::field(section))
            .zip(job.spec.container.as_ref())
        else {
            return;
        };
        match render_job(job, self.layout.vars) {
            Ok((rendered, _)) => {
                if let Err(error) =
                    container.find(&rendered.argv[0], rendered.env.get("PATH"), "/none".as_ref())
                {
                    command.fail_to_run(error.word, error.message, error.hint);
                }
            }
            Err(error) => command.fail(
                format!("or `{}` {}", error.key.replace("cluster.", "job."), error.error.message),
                error.error.hint,
            ),
        }
    }

    /// The commands of `[members]`, of `[commands]` and of `run` faults.
    pub fn commands(&self, top: &Section<'a>) {
        let Some(first) = self.layout.roster.first() else { return };
        for (key, variable) in [("join", "joining"), ("leave", "leaving")] {
            let command = top.field("members").and_then(|members| members.get(key));
            command
                .iter()
                .for_each(|command| self.command(command, 0, Some((variable.to_owned(), first.clone()))));
        }
        let is_table = |field: &Field<'_>| matches!(field.node.val, Val::Table(_));
        let named = top.field("commands").filter(is_table).and_then(|field| field.entries("a table"));
        let drawn = top.field("chaos").and_then(|chaos| chaos.get("fault"));
        let lists =
            top.field("fault").into_iter().chain(drawn).filter(|it| matches!(it.node.val, Val::List(_)));
        let faults = lists.filter_map(|field| field.items("tables")).flatten();
        let runs = faults.filter_map(|fault| fault.get("run"));
        for table in named.into_iter().flatten().map(|(_, field)| field).chain(runs) {
            if let Some(request) = table.get("request") {
                if !self.has_client_program {
                    request.fail(
                        "goes to a client program, and there is none",
                        "expected `command`, or a `command` in [client]",
                    );
                }
                continue;
            }
            let commands = ["command", "undo"].into_iter().filter_map(|key| table.get(key));
            let place = self.first_place(&table);
            commands.for_each(|command| self.command(&command, place, None));
        }
    }

    /// The place of a node at which the command of `table` may run.
    fn first_place(&self, table: &Field<'_>) -> usize {
        let roster = self.layout.roster;
        let word = match table.get("node").map(|field| &field.node.val) {
            Some(Val::List(items)) => items.first().map(|item| &item.val),
            other => other,
        };
        let Some(Val::Text(word)) = word else { return 0 };
        let name = word.rsplit(' ').next().unwrap_or_default();
        let node = roster.group(name).and_then(<[String]>::first).map_or(name, String::as_str);
        roster.iter().position(|id| id == node).unwrap_or(0)
    }

    fn command(&self, field: &Field<'_>, place: usize, subject: Option<(String, String)>) {
        let (layout, Val::Text(text)) = (&self.layout, &field.node.val) else { return };
        let now = Situation { subject, ..layout.first_situation() };
        let argv = match render_command(layout, text, (place, &layout.example_facts(place)), &now) {
            Ok(argv) => argv,
            Err(error) => return error.report(field),
        };
        if self.is_installed
            && layout.cluster.outside.is_none()
            && let Err(error) = check_program(layout, place, &argv[0])
        {
            field.fail_to_run(error.word, error.message, error.hint);
        }
    }

    /// The variable that contains `word` of the rendered command.
    fn variable_with(&self, command: &Field<'a>, now: &Situation, word: &str) -> Option<Field<'a>> {
        let Val::Text(text) = &command.node.val else { return None };
        if text.contains(word) {
            return None;
        }
        let used = crate::template::variables(text).ok()?;
        let has_it = |vars: &BTreeMap<String, String>| {
            used.iter().find(|name| vars.get(*name).is_some_and(|value| value.contains(word)))
        };
        let table = |name: &str| {
            Some(Field { path: name.to_owned(), node: &self.root.get(name)?.node, sink: command.sink })
        };
        match self.layout.versions.get(&now.version).and_then(has_it) {
            Some(name) => table("versions")?.get(&now.version)?.get(name),
            None => table("vars")?.get(has_it(self.layout.vars)?),
        }
    }
}
