//! Writes services as the tables `[cluster]` and `[[group]]`.

use images::Source;
use toml::{Table, Value};

use super::roles;
use super::services::Started;
use crate::template::literal;

pub(super) fn of(all: &[Started<'_>]) -> Table {
    let (store, others): (Vec<_>, Vec<_>) = all.iter().partition(|service| service.is_store);
    let ids = |service: &Started<'_>| service.nodes.iter().map(|(id, _)| id.clone()).collect::<Vec<_>>();
    let first_ids: Vec<String> = store.iter().flat_map(|service| ids(service)).collect();
    let address = |service: &Started<'_>| match first_ids.iter().position(|id| *id == service.nodes[0].0) {
        Some(index) if others.is_empty() => format!("{{{{ all[{index}].host }}}}"),
        Some(index) => format!("{{{{ groups.cluster[{index}].host }}}}"),
        None => format!("{{{{ groups[{:?}][0].host }}}}", service.name),
    };
    let addresses =
        all.iter().flat_map(|it| roles::fixed_addresses(it.service).map(|fixed| (fixed, address(it))));
    let addresses: Vec<(&String, String)> = addresses.collect();

    let nodes = store.iter().flat_map(|service| service.nodes.iter().map(move |node| (*service, node)));
    let (mut ports, mut own) = (Vec::new(), Vec::new());
    for (service, (id, names)) in nodes {
        ports.push(i64::from(service.ports[0]));
        own.push(keys(service, Some(names).filter(|names| **names != [id.as_str()]), &addresses));
    }
    let mut cluster = Table::from_iter([("nodes".to_owned(), first_ids.clone().into())]);
    match ports.iter().all(|port| *port == ports[0]) {
        true => cluster.extend([("port".to_owned(), ports[0].into()), ("same-port".to_owned(), true.into())]),
        false => cluster.extend([("port".to_owned(), ports.into())]),
    }
    cluster.extend(take_common(&mut own));
    let own: Table = first_ids
        .iter()
        .cloned()
        .zip(own)
        .filter(|(_, own)| !own.is_empty())
        .map(|(id, own)| (id, own.into()))
        .collect();
    cluster.extend((!own.is_empty()).then(|| ("only".to_owned(), own.into())));

    let group = |service: &&Started<'_>| {
        let common =
            |name: &&String| service.nodes.iter().all(|(id, names)| names.contains(name) && id != *name);
        let names: Vec<String> = service.nodes[0].1.iter().filter(common).cloned().collect();
        let mut group = Table::from_iter([
            ("name".to_owned(), service.name.into()),
            ("nodes".to_owned(), ids(service).into()),
            ("clients".to_owned(), false.into()),
            ("port".to_owned(), i64::from(service.ports[0]).into()),
            ("same-port".to_owned(), true.into()),
        ]);
        let names = if service.nodes.len() == 1 { &service.nodes[0].1 } else { &names };
        group.extend(keys(
            service,
            Some(names).filter(|names| **names != [service.nodes[0].0.as_str()]),
            &addresses,
        ));
        Value::Table(group)
    };
    let groups: Vec<Value> = others.iter().map(group).collect();
    let groups = (!groups.is_empty()).then(|| ("group".to_owned(), groups.into()));
    [("cluster".to_owned(), cluster.into())].into_iter().chain(groups).collect()
}

/// The keys of one node. `addresses`: fixed addresses, each with the template that replaces it.
fn keys(started: &Started<'_>, names: Option<&Vec<String>>, addresses: &[(&String, String)]) -> Table {
    let Started { service, source, ports, volumes, after, ready, .. } = started;
    let template = |text: &str| {
        let mut template = literal(text);
        // Text that had to be quoted stays as it is.
        for (fixed, new) in addresses.iter().filter(|_| literal(text) == text) {
            let places: Vec<usize> = roles::places(&template, fixed).collect();
            places.into_iter().rev().for_each(|at| template.replace_range(at..at + fixed.len(), new));
        }
        Value::from(template)
    };
    let list = |items: &Vec<String>| (!items.is_empty()).then(|| Value::from(items.clone()));
    let table = |table: Table| (!table.is_empty()).then_some(Value::Table(table));
    let env = service
        .environment
        .iter()
        .filter_map(|(name, value)| Some((name.clone(), template(value.as_ref()?))));
    let further = ports[1..].iter().map(|port| {
        (format!("p{port}"), Table::from_iter([("number".to_owned(), i64::from(*port).into())]).into())
    });
    // The entry point is no template, so all but its program goes to the command.
    let (entrypoint, mut command) = (service.entrypoint.as_deref(), service.command.clone());
    if let Some([_, arguments @ ..]) = entrypoint.filter(|words| words.len() > 1) {
        command = Some([arguments, &command.unwrap_or_default()].concat());
    }
    let keys = [
        match source {
            Source::Build(build) => ("build", Some(build_value(build))),
            other => ("image", Some(other.to_string().into())),
        },
        ("entrypoint", entrypoint.map(|words| words.iter().take(1).cloned().collect::<Vec<_>>().into())),
        ("command", command.map(|words| template(&shell_words::join(words)))),
        ("user", service.user.as_deref().map(Value::from)),
        ("workdir", service.working_dir.as_deref().map(Value::from)),
        ("names", names.and_then(list)),
        ("volumes", list(volumes)),
        ("after", list(after)),
        ("ready", ready.as_ref().map(|words| template(&shell_words::join(words)))),
        ("ports", table(further.collect())),
        ("env", table(env.collect())),
    ];
    keys.into_iter().filter_map(|(key, value)| Some((key.to_owned(), value?))).collect()
}

fn build_value(build: &images::Build) -> Value {
    let text = |path: &std::path::Path| Value::from(path.display().to_string());
    let args: Table = build.args.iter().map(|(name, value)| (name.clone(), value.as_str().into())).collect();
    let more = [
        ("dockerfile", build.dockerfile.as_deref().map(text)),
        ("target", build.target.as_deref().map(Value::from)),
        ("args", (!args.is_empty()).then(|| args.into())),
    ];
    let more: Table = more.into_iter().filter_map(|(key, value)| Some((key.to_owned(), value?))).collect();
    match more.is_empty() {
        true => text(&build.context),
        false => {
            [("context".to_owned(), text(&build.context))].into_iter().chain(more).collect::<Table>().into()
        }
    }
}

/// Removes from `tables` what all have alike, and returns it. The variables of `env` count one by one.
fn take_common(tables: &mut [Table]) -> Table {
    let mut common = tables.first().cloned().unwrap_or_default();
    common.retain(|key, value| tables.iter().all(|table| table.get(key) == Some(value)));
    tables.iter_mut().for_each(|table| table.retain(|key, _| !common.contains_key(key)));
    let envs: Option<Vec<Table>> = tables.iter().map(|table| table.get("env")?.as_table().cloned()).collect();
    if let Some(mut envs) = envs.filter(|envs| !envs.is_empty()) {
        let env = take_common(&mut envs);
        common.extend((!env.is_empty()).then(|| ("env".to_owned(), env.into())));
        for (table, env) in tables.iter_mut().zip(envs) {
            table.remove("env");
            table.extend((!env.is_empty()).then(|| ("env".to_owned(), env.into())));
        }
    }
    common
}
