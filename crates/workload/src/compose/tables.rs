//! Writes services as the tables `[cluster]`, `[[group]]` and `[[job]]`.

use std::path::Path;
use std::time::Duration;

use images::Source;
use images::compose::{Hook, Service};
use network::machine::Attachment;
use toml::{Table, Value};

use super::roles::{self, Choices, Role};
use super::services::{Plan, Started, is_reserved};
use crate::sections::cluster::LONGEST_STOP;
use crate::sections::networks::MOST;
use crate::template::literal;
use config::units::show_duration;

/// How long Docker lets a container take to stop, unless the file says otherwise.
const STOP_GRACE: Duration = Duration::from_secs(10);

pub(super) fn of(plan: &Plan<'_>, choices: &Choices) -> Table {
    let of_role = |role| plan.started.iter().filter(move |it| it.role == role);
    let mut cluster = nodes(&of_role(Role::Store).collect::<Vec<_>>(), &choices.named_ports);
    cluster.extend(table([("absent", list(&plan.absent)), ("doubts", list(&plan.doubts))]));

    // Services that are numbered alike are one group, so that a fault can hit `one of etcd`.
    let mut sets: Vec<(&str, Vec<&Started<'_>>)> = Vec::new();
    for service in of_role(Role::Node) {
        let name = if service.containers.len() == 1 { roles::stem(service.name) } else { service.name };
        match sets.iter_mut().find(|(stem, _)| *stem == name) {
            Some((_, set)) => set.push(service),
            None => sets.push((name, vec![service])),
        }
    }
    let is_taken = |name: &str| {
        is_reserved(name)
            || name.is_empty()
            || plan.started.iter().flat_map(|it| &it.containers).any(|(id, _)| id == name)
    };
    let group = |(stem, set): &(&str, Vec<&Started<'_>>)| {
        let name = match &set[..] {
            [only] if only.containers.len() == 1 => only.containers[0].0.clone(),
            _ if is_taken(stem) => format!("{stem}_all"),
            _ => (*stem).to_owned(),
        };
        let own = table([("name", Some(name.into())), ("clients", Some(false.into()))]);
        own.into_iter().chain(nodes(set, &[])).collect::<Table>()
    };
    let jobs = of_role(Role::Job).flat_map(|job| {
        job.containers.iter().enumerate().map(move |(replica, (id, _))| {
            let own = table([("name", Some(id.as_str().into())), ("ends", job.ends.then(|| true.into()))]);
            own.into_iter().chain(of_container(job, replica)).collect::<Table>()
        })
    });
    let (groups, jobs): (Vec<_>, Vec<_>) = (sets.iter().map(group).collect(), jobs.collect());
    table([("cluster", Some(cluster.into())), ("group", list(&groups)), ("job", list(&jobs))])
}

fn table<const N: usize>(keys: [(&str, Option<Value>); N]) -> Table {
    keys.into_iter().filter_map(|(key, value)| Some((key.to_owned(), value?))).collect()
}

fn list<T: Clone + Into<Value>>(items: &[T]) -> Option<Value> {
    (!items.is_empty()).then(|| items.to_vec().into())
}

fn unless_empty(table: Table) -> Option<Value> {
    (!table.is_empty()).then_some(Value::Table(table))
}

/// The keys for the containers of `services` as nodes. `named`: further ports that templates know by these names.
fn nodes(services: &[&Started<'_>], named: &[(String, u16)]) -> Table {
    let (mut ids, mut ports, mut own) = (Vec::new(), Vec::new(), Vec::new());
    for service in services {
        for (replica, (id, _)) in service.containers.iter().enumerate() {
            ids.push(id.clone());
            ports.push(i64::from(service.ports.all[0]));
            own.push(
                of_container(service, replica).into_iter().chain(of_node(service, replica, named)).collect(),
            );
        }
    }
    let is_same = ports.iter().all(|port| *port == ports[0]);
    let port = if is_same { ports[0].into() } else { ports.into() };
    let mut nodes =
        table([("nodes", list(&ids)), ("port", Some(port)), ("same-port", is_same.then(|| true.into()))]);
    nodes.extend(take_common(&mut own));
    let own = ids.into_iter().zip(own).filter_map(|(id, own)| Some((id, unless_empty(own)?)));
    nodes.extend(table([("only", unless_empty(own.collect()))]));
    nodes
}

/// The keys that nodes and jobs have.
fn of_container(started: &Started<'_>, replica: usize) -> Table {
    let Started { service, source, volumes, after, ready, containers, .. } = started;
    let (id, networks) = &containers[replica];
    let template = |words: &[String]| Value::from(literal(&shell_words::join(words)));
    let variables = service.environment.iter();
    let env =
        variables.clone().filter_map(|(name, value)| Some((name.clone(), literal(value.as_ref()?).into())));
    let unset: Vec<&str> =
        variables.filter(|(_, value)| value.is_none()).map(|(name, _)| name.as_str()).collect();
    // The entry point is no template, so all but its program goes to the command.
    let (entrypoint, mut command) = (service.entrypoint.as_deref(), service.command.clone());
    if let Some([_, arguments @ ..]) = entrypoint.filter(|words| words.len() > 1) {
        command = Some([arguments, &command.unwrap_or_default()].concat());
    }
    let hostname =
        service.hostname.as_deref().unwrap_or(if containers.len() == 1 { started.name } else { id });
    let gateway = networks[0].gateway.map(|gateway| gateway.to_string()).unwrap_or_default();
    let line = |(name, address): (&str, &str)| {
        format!(
            "{} {name}",
            if address == "host-gateway" { &gateway } else { address.trim_matches(['[', ']']) }
        )
    };
    let mut hosts: Vec<String> = service.extra_hosts().into_iter().map(line).collect();
    hosts.extend(service.domainname.iter().flat_map(|domain| {
        networks.iter().map(move |own| format!("{} {hostname}.{domain} {hostname}", own.address))
    }));
    table([
        match source {
            Source::Build(build) => ("build", Some(build_value(build))),
            other => ("image", Some(other.to_string().into())),
        },
        ("entrypoint", entrypoint.map(|words| words.iter().take(1).cloned().collect::<Vec<_>>().into())),
        ("command", command.as_deref().map(template)),
        ("user", service.user.as_deref().map(Value::from)),
        ("workdir", service.working_dir.as_deref().map(Value::from)),
        ("read-only", service.read_only.then(|| true.into())),
        ("names", (hostname != id).then(|| vec![hostname].into())),
        ("networks", list(&networks.iter().map(network).collect::<Vec<_>>())),
        ("extra-hosts", list(&hosts)),
        ("volumes", list(volumes)),
        ("after", list(after)),
        ("ready", ready.as_deref().map(template)),
        ("restart", restart(service).map(Value::from)),
        ("unset-env", list(&unset)),
        ("env", unless_empty(env.collect())),
    ])
}

/// The keys that jobs lack.
fn of_node(
    Started { service, ports, image, .. }: &Started<'_>,
    replica: usize,
    named: &[(String, u16)],
) -> Table {
    let named = named.iter().filter(|(_, port)| *port != ports.all[0]);
    let unnamed = ports.all[1..].iter().filter(|port| named.clone().all(|(_, named)| named != *port));
    let further = named.clone().cloned().chain(unnamed.map(|port| (format!("p{port}"), *port)));
    let further =
        further.map(|(name, port)| (name, table([("number", Some(i64::from(port).into()))]).into()));
    let publish = service.ports.iter().filter(|port| port.is_tcp() && ports.all.contains(&port.target));
    let publish = publish
        .filter_map(|port| Some((port.published(replica)?, port)))
        .collect::<std::collections::BTreeMap<_, _>>();
    let publish = publish.iter().take(MOST).map(|(own, port)| {
        let address = port
            .host_ip
            .as_ref()
            .filter(|address| address.contains('.'))
            .map(|address| format!("{address}:"));
        format!("{}{own}:{}", address.unwrap_or_default(), port.target)
    });
    let grace = service.stop_grace_period.as_deref().and_then(duration).unwrap_or(STOP_GRACE);
    // Docker begins to count when the hooks have ended.
    let grace = grace.saturating_add(if service.pre_stop.is_empty() { Duration::ZERO } else { STOP_GRACE });
    let signal = service.stop_signal.as_deref().or(image.config.stop_signal.as_deref()).unwrap_or("SIGTERM");
    let hooks = |hooks: &[Hook]| list(&hooks.iter().map(hook).collect::<Vec<_>>());
    table([
        ("ports", unless_empty(further.collect())),
        (
            "find-port",
            ports
                .asked
                .as_ref()
                .map(|asked| asked.iter().map(|port| i64::from(*port)).collect::<Vec<_>>().into()),
        ),
        ("published", list(&publish.collect::<Vec<_>>())),
        ("stop-signal", Some(signal.into())),
        ("stop-within", Some(show_duration(grace.clamp(Duration::from_millis(1), LONGEST_STOP)).into())),
        ("post-start", hooks(&service.post_start)),
        ("pre-stop", hooks(&service.pre_stop)),
    ])
}

/// A duration as Go prints it.
fn duration(text: &str) -> Option<Duration> {
    let (mut rest, mut seconds) = (text, 0.0);
    while !rest.is_empty() {
        let (number, tail) = rest.split_at(rest.find(char::is_alphabetic)?);
        let (unit, tail) = tail.split_at(tail.find(|c: char| !c.is_alphabetic()).unwrap_or(tail.len()));
        let units = [("h", 3600.0), ("m", 60.0), ("s", 1.0), ("ms", 1e-3)];
        seconds += number.parse::<f64>().ok()?
            * units.iter().find(|(name, _)| *name == unit).map_or(0.0, |(_, size)| *size);
        rest = tail;
    }
    Duration::try_from_secs_f64(seconds).ok()
}

fn restart(service: &Service) -> Option<&'static str> {
    let deployed = service.deploy.as_ref().and_then(|deploy| deploy.restart_policy.as_ref());
    match deployed
        .map(|policy| policy.condition.as_deref().unwrap_or("any"))
        .or(service.restart.as_deref())?
    {
        "always" | "unless-stopped" | "any" => Some("always"),
        policy => policy.starts_with("on-failure").then_some("on-failure"),
    }
}

fn network(Attachment { address, bits, gateway, names, is_internal }: &Attachment) -> Table {
    table([
        ("address", Some(format!("{address}/{bits}").into())),
        ("gateway", gateway.map(|gateway| gateway.to_string().into())),
        ("names", list(names)),
        ("internal", is_internal.then(|| true.into())),
    ])
}

fn hook(Hook { command, working_dir, environment }: &Hook) -> Table {
    let env = environment.iter().filter_map(|(name, value)| Some((name.clone(), value.clone()?.into())));
    table([
        ("command", Some(command.clone().into())),
        ("workdir", working_dir.as_deref().map(Value::from)),
        ("env", unless_empty(env.collect())),
    ])
}

fn build_value(build: &images::Build) -> Value {
    let text = |path: &Path| Value::from(path.display().to_string());
    let args = build.args.iter().map(|(name, value)| (name.clone(), value.as_str().into()));
    let keys = table([
        ("context", Some(text(&build.context))),
        ("dockerfile", build.dockerfile.as_deref().map(text)),
        ("target", build.target.as_deref().map(Value::from)),
        ("args", unless_empty(args.collect())),
    ]);
    if keys.len() == 1 { text(&build.context) } else { keys.into() }
}

/// Removes from `tables` what all have alike, and returns it. The variables of `env` count one by one.
fn take_common(tables: &mut [Table]) -> Table {
    let mut common = tables.first().cloned().unwrap_or_default();
    common.retain(|key, value| tables.iter().all(|table| table.get(key) == Some(value)));
    tables.iter_mut().for_each(|table| table.retain(|key, _| !common.contains_key(key)));
    let envs: Option<Vec<Table>> = tables.iter().map(|table| table.get("env")?.as_table().cloned()).collect();
    if let Some(mut envs) = envs.filter(|envs| !envs.is_empty()) {
        common.extend(table([("env", unless_empty(take_common(&mut envs)))]));
        for (own, env) in tables.iter_mut().zip(envs) {
            own.remove("env");
            own.extend(table([("env", unless_empty(env))]));
        }
    }
    common
}
