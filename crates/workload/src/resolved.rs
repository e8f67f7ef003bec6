//! `workload.toml` in the results: the workload as it was run, with overrides and defaults.

use std::path::Path;

use toml::{Table as Toml, Value};

use super::sections::image;
use super::{ClusterSpec, Workload};
use clients::client::Protocol;
use config::Table;
use config::units::show_duration;
use loads::Keys;

/// `workload` as TOML that loads as the same workload with the same schedule, from any folder: `root`, the document with
/// its defaults, and what was decided when it was decoded.
pub(super) fn resolved(workload: &Workload, root: &Table, workload_dir: &Path) -> String {
    let Workload { cluster, client, load, .. } = workload;
    let mut document = root.to_toml();
    document.remove("matrix");
    // TOML would require an empty list before the first table.
    document.retain(|_, value| value.as_array().is_none_or(|items| !items.is_empty()));
    document.insert("name".to_owned(), workload.name.as_str().into());
    document.insert("seed".to_owned(), integer(workload.seed));
    document.insert("vars".to_owned(), table(&workload.vars, |value| value.as_str().into()));

    let of_groups = document.get_mut("group").and_then(Value::as_array_mut).into_iter().flatten();
    for table in of_groups.filter_map(Value::as_table_mut) {
        image::anchor(table, workload_dir);
        let name = table.get("name").and_then(Value::as_str);
        let group = workload.groups.iter().find(|group| Some(group.name.as_str()) == name);
        table.extend(
            group
                .into_iter()
                .flat_map(|group| provisions(&group.spec))
                .map(|(key, value)| (key.to_owned(), value)),
        );
    }

    let of_jobs = document.get_mut("job").and_then(Value::as_array_mut).into_iter().flatten();
    of_jobs.filter_map(Value::as_table_mut).for_each(|table| image::anchor(table, workload_dir));
    for (name, version) in document.get_mut("versions").and_then(Value::as_table_mut).into_iter().flatten() {
        let has_image = workload.layout().of_nodes().any(|spec| spec.upgraded.contains_key(name));
        version
            .as_table_mut()
            .filter(|_| has_image)
            .into_iter()
            .for_each(|table| image::anchor(table, workload_dir));
    }

    let of_cluster = document.get_mut("cluster").and_then(Value::as_table_mut);
    of_cluster.into_iter().for_each(|table| image::anchor(table, workload_dir));

    for checker in &workload.checkers {
        let table = document.get_mut("checkers").and_then(|all| all.get_mut(&checker.name)?.as_table_mut());
        table.into_iter().for_each(|table| _ = table.insert("dir".to_owned(), shown(&checker.dir)));
    }

    if let Some((director, Value::Table(table))) =
        workload.director.as_ref().zip(document.get_mut("director"))
    {
        table.insert("dir".to_owned(), shown(&director.program.dir));
    }

    // Naming the default must not make it another workload, or a hunt would not resume.
    if let Some(Value::Table(table)) = document.get_mut("cluster")
        && cluster.file_system == tracer::FileSystem::default()
    {
        table.remove("file-system");
    }

    let mut put = |name: &str, key: &str, value: Value| {
        let is_empty =
            value.as_table().is_some_and(Toml::is_empty) || value.as_array().is_some_and(Vec::is_empty);
        if let Some(Value::Table(table)) = document.get_mut(name).filter(|_| !is_empty) {
            table.insert(key.to_owned(), value);
        }
    };
    provisions(cluster).into_iter().for_each(|(key, value)| put("cluster", key, value));
    put("cluster", "shared", cluster.shared.iter().map(|folder| shown(folder)).collect::<Vec<_>>().into());
    if Protocol::is_path(&client.protocol)
        && let Ok(path) = std::path::absolute(workload_dir.join(&client.protocol))
    {
        put("client", "protocol", shown(&path));
    }
    client.probe.iter().for_each(|period| put("client", "probe", show_duration(*period).into()));
    put("load", "keys", integer(load.keys));
    if load.kind.keys != Keys::Topics && !(load.kind.counts_writes)(&load.inputs) {
        put("load", "rotate", load.rotate.map_or("never".to_owned(), show_duration).into());
    }
    put(
        "load",
        "mix",
        table(load.mix.iter().map(|(name, weight)| (name, weight)), |weight| integer(*weight)),
    );
    put("load", "route", table(&load.routes, |route| route.name().into()));
    // Cannot fail, as all types used are supported by TOML.
    toml::to_string_pretty(&super::concealed::conceal("", Value::Table(document)))
        .unwrap_or_else(|error| format!("# the workload cannot be written: {error}\n"))
}

/// The keys that name files or folders, as they can be read from anywhere.
fn provisions(spec: &ClusterSpec) -> Vec<(&'static str, Value)> {
    let files =
        table(spec.files.iter().map(|file| (&file.name, &file.template)), |text| text.as_str().into());
    let folders = [("copy", &spec.copy), ("cwd", &spec.cwd)].into_iter();
    let folders = folders.filter_map(|(key, path)| Some((key, shown(path.as_ref()?))));
    folders.chain((!spec.files.is_empty()).then_some(("files", files))).collect()
}

fn shown(path: &Path) -> Value {
    path.display().to_string().into()
}

fn integer(value: impl Into<u64>) -> Value {
    Value::Integer(i64::try_from(value.into()).unwrap_or(i64::MAX))
}

fn table<'a, T: 'a>(
    entries: impl IntoIterator<Item = (&'a String, &'a T)>,
    value: impl Fn(&T) -> Value,
) -> Value {
    Value::Table(entries.into_iter().map(|(name, entry)| (name.clone(), value(entry))).collect())
}
