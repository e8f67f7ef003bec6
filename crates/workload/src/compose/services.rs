//! The services that are started, each with what it needs: its image, ports, volumes and order.

use std::collections::BTreeMap;
use std::path::Path;

use images::compose::{Project, Service};
use images::{Error, Image, Source};

use super::roles::{self, Choices, Roles};
use crate::sections::cluster::MAX_NODES;
use config::list;

/// Each port has a link for each pair of nodes.
const MOST_PORTS: usize = 16;

/// Keys that change nothing for a run, so that it is not worth saying that they are ignored.
const HARMLESS: [&str; 7] = ["labels", "logging", "tty", "stdin_open", "pull_policy", "init", "env_file"];

/// A service that is started.
#[derive(Debug)]
pub(super) struct Started<'a> {
    pub name: &'a str,
    pub service: &'a Service,
    pub is_store: bool,
    /// One for each replica, with its host names.
    pub nodes: Vec<(String, Vec<String>)>,
    pub source: Source,
    /// The first is the one for clients.
    pub ports: Vec<u16>,
    /// As a workload writes them.
    pub volumes: Vec<String>,
    /// The nodes that must be ready before it starts.
    pub after: Vec<String>,
    /// Its health check, if another service waits for that.
    pub ready: Option<Vec<String>>,
}

/// The store's services come first, and each after those of its kind on which it depends.
pub(super) fn of<'a>(
    project: &'a Project,
    choices: &Choices,
    notes: &mut Vec<String>,
) -> Result<Vec<Started<'a>>, Error> {
    let roles = roles::of(project, choices)?;
    let names = [in_order(project, &roles.store), in_order(project, &roles.others)].concat();
    let count = names.iter().map(|name| project.services[*name].replicas()).fold(0, usize::saturating_add);
    if count > MAX_NODES {
        return Err(Error::new(format!("it has {count} containers, and a run at most {MAX_NODES} nodes")));
    }
    // Before any build, which takes longer.
    names.iter().try_for_each(|name| refuse_unsupported(project, name, &names))?;
    let mut all = Vec::new();
    for name in &names {
        let (service, is_store) = (&project.services[*name], roles.store.contains(name));
        let source = roles::source(service);
        let of_service = |Error { what, help }| Error { what: format!("service {name}: {what}"), help };
        let image =
            service.unavailable.as_ref().map_or_else(|| images::obtain(&source), |why| Err(Error::new(why)));
        let image = image.map_err(of_service)?;
        let ports = ports(project, name, &image, choices.port.filter(|_| is_store)).map_err(of_service)?;
        let waits =
            |other: &Service| other.depends_on.get(*name).is_some_and(|on| on.condition == "service_healthy");
        let is_awaited = names.iter().any(|other| waits(&project.services[*other]));
        // Nodes of the store start in order anyway, and one of them may not be ready without the others.
        let after = service.depends_on.iter().filter(|(other, on)| {
            let is_peer = is_store && roles.store.contains(&other.as_str());
            names.contains(&other.as_str()) && (on.condition == "service_healthy" || !is_peer)
        });
        all.push(Started {
            name,
            service,
            is_store,
            nodes: nodes(project, name),
            source,
            ports,
            volumes: volumes(project, name, &names).map_err(of_service)?,
            after: after.flat_map(|(other, _)| nodes(project, other)).map(|(id, _)| id).collect(),
            ready: is_awaited.then(|| health_check(service, &image)).flatten(),
        });
    }
    notes.splice(..0, describe(&all, &roles));
    Ok(all)
}

fn in_order<'a>(project: &Project, names: &[&'a str]) -> Vec<&'a str> {
    let (mut rest, mut ordered) = (names.to_vec(), Vec::new());
    while !rest.is_empty() {
        let is_free = |name: &&str| {
            !project.services[*name].depends_on.keys().any(|other| rest.contains(&other.as_str()))
        };
        // Compose refuses a circle.
        ordered.push(rest.remove(rest.iter().position(is_free).unwrap_or(0)));
    }
    ordered
}

/// What would make the system behave otherwise than under Compose, so that it could be blamed for it.
fn refuse_unsupported(project: &Project, name: &str, started: &[&str]) -> Result<(), Error> {
    let service = &project.services[name];
    let refuse = |what: &str, help: &str| Err(Error::with_help(format!("service {name} {what}"), help));
    if let Some(mode) = service.network_mode.as_deref().filter(|mode| !["bridge", "default"].contains(mode)) {
        let help = "each node needs a network of its own, or no fault could part them: remove it, and let the services \
                    reach each other by name";
        return refuse(&format!("has `network_mode: {mode}`"), help);
    }
    if service.others.contains_key("volumes_from") {
        return refuse("has `volumes_from`", "give the volume a name, and list it in both services");
    }
    let unusual = service.build.iter().flat_map(|build| build.others.keys());
    for key in unusual
        .filter(|key| ["dockerfile_inline", "additional_contexts", "secrets", "ssh"].contains(&key.as_str()))
    {
        if matches!(roles::source(service), Source::Build(_)) {
            return refuse(
                &format!("is built with `{key}`"),
                "build it with Compose, and give the service only that `image`",
            );
        }
    }
    let is_job = |other: &&str| {
        project.services[*other]
            .depends_on
            .get(name)
            .is_some_and(|on| on.condition == "service_completed_successfully")
    };
    if started.iter().any(is_job) {
        return refuse("is a job that ends, and a node must keep running", &how_to_skip(name));
    }
    let is_told =
        started.iter().any(|other| !roles::mentions(project, &project.services[*other], name).is_empty());
    if let Some(address) = roles::fixed_addresses(service).next().filter(|_| !is_told && started.len() > 1) {
        let help = "nodes get other addresses, which replace the fixed ones only in `command` and `environment`: use the \
                    service's name in other files, and remove `ipv4_address`";
        return refuse(&format!("has the fixed address {address}, which no command or variable names"), help);
    }
    Ok(())
}

fn how_to_skip(name: &str) -> String {
    format!(
        "leave it out with --set 'compose.skip=[{name:?}]', and let a [[setup]] step do its work if it has any"
    )
}

fn nodes(project: &Project, name: &str) -> Vec<(String, Vec<String>)> {
    let (names, replicas) = (roles::host_names(project, name), project.services[name].replicas());
    let replica = |number: usize| {
        let id = if replicas == 1 { name.to_owned() } else { format!("{name}-{number}") };
        // Compose names each container after the project too.
        let container = (replicas > 1).then(|| format!("{}-{name}-{number}", project.name));
        let own = (replicas > 1 && project.services[name].hostname.is_none()).then(|| id.clone());
        (id, own.into_iter().chain(names.iter().cloned()).chain(container).collect())
    };
    (1..=replicas).map(replica).collect()
}

/// Compose lets services reach every port, but a link must be declared. What is missing here is found when the nodes listen.
fn ports(project: &Project, name: &str, image: &Image, chosen: Option<u16>) -> Result<Vec<u16>, Error> {
    let service = &project.services[name];
    let number = |text: &str| text.split(|c: char| !c.is_ascii_digit()).next()?.parse::<u16>().ok();
    let range = |text: &String| {
        Some(number(text)?..=text.split_once('-').map_or(number(text), |(_, last)| number(last))?)
    };
    let mentions = project.services.values().flat_map(|other| roles::mentions(project, other, name));
    let mut found: Vec<u16> =
        chosen.into_iter().chain(service.ports.iter().map(|port| port.target)).collect();
    found.extend(service.expose.iter().filter_map(range).flatten());
    let (told, exposed): (Vec<u16>, Vec<u16>) = (
        mentions.filter_map(|rest| number(rest.strip_prefix(':')?)).collect(),
        image.config.exposed().filter_map(range).flatten().collect(),
    );
    // An image that all nodes share may expose the ports of all.
    found.extend(told.iter().filter(|port| exposed.contains(port)).chain(&exposed).chain(&told));
    // Its own settings, such as RAFT_PORT=7000 and `--raft-port 7000`.
    let words: Vec<&String> = service.entrypoint.iter().chain(&service.command).flatten().collect();
    let options = words.windows(2).map(|pair| (pair[0].as_str(), pair[1].as_str()));
    let variables =
        service.environment.iter().filter_map(|(name, value)| Some((name.as_str(), value.as_deref()?)));
    let settings = variables.chain(options).chain(words.iter().filter_map(|word| word.split_once('=')));
    let is_port = |name: &str| name.to_lowercase().split(['-', '_']).any(|word| word == "port");
    found.extend(
        settings.filter(|(name, _)| is_port(name)).filter_map(|(_, value)| value.parse::<u16>().ok()),
    );
    let ports: Vec<u16> = histories::unique(found).filter(|port| *port > 0).take(MOST_PORTS).collect();
    if ports.is_empty() {
        let help =
            format!("give it `expose` if it listens; if it is a client or a job, {}", how_to_skip(name));
        return Err(Error::with_help("it has no port", help));
    }
    Ok(ports)
}

fn volumes(project: &Project, name: &str, started: &[&str]) -> Result<Vec<String>, Error> {
    let service = &project.services[name];
    let mut volumes = Vec::new();
    for volume in &service.volumes {
        let users = |source: &str| {
            let uses = |other: &&Service| other.volumes.iter().any(|it| it.source.as_deref() == Some(source));
            started
                .iter()
                .map(|other| &project.services[*other])
                .filter(uses)
                .map(Service::replicas)
                .sum::<usize>()
        };
        let source = match (volume.kind.as_str(), volume.source.as_deref()) {
            // An engine creates a folder that is missing.
            ("bind", Some(path)) => Path::new(path).exists().then(|| path.to_owned()),
            // With the prefix, no name can be taken for a path.
            ("volume", Some(name)) => (users(name) > 1).then(|| format!("volume-{name}")),
            ("volume" | "tmpfs", _) => None,
            (kind, _) => return Err(Error::new(format!("a volume of the type `{kind}` is not supported"))),
        };
        volumes.push(mount(source, &volume.target)?);
    }
    let files =
        [(&service.secrets, &project.secrets, "/run/secrets"), (&service.configs, &project.configs, "/")];
    for (uses, sources, folder) in files {
        for used in uses {
            let file = sources.get(&used.source).and_then(|source| source.file.as_ref());
            let file = file.ok_or_else(|| {
                Error::with_help(
                    format!("{} is no file", used.source),
                    "give it `file`, with a path in the project",
                )
            })?;
            let place = Path::new(folder).join(used.target.as_ref().unwrap_or(&used.source));
            volumes.push(mount(Some(file.display().to_string()), &place.to_string_lossy())?);
        }
    }
    Ok(volumes)
}

/// An item of `volumes` in a workload.
fn mount(source: Option<String>, place: &str) -> Result<String, Error> {
    // A part of it would be read as the source.
    if !place.starts_with('/') || place.contains(':') {
        return Err(Error::with_help(
            format!("it mounts something at {place:?}"),
            "expected an absolute path without a colon",
        ));
    }
    Ok(source.map_or_else(|| place.to_owned(), |source| format!("{source}:{place}")))
}

fn health_check(service: &Service, image: &Image) -> Option<Vec<String>> {
    let of_image = image.config.healthcheck.as_ref().map(|check| &check.test);
    let test = match &service.healthcheck {
        Some(check) if check.disable => None,
        Some(check) if !check.test.is_empty() => Some(&check.test),
        _ => of_image,
    };
    match test?.split_first()? {
        (kind, words) if kind == "CMD" => Some(words.to_vec()),
        (kind, words) if kind == "CMD-SHELL" => Some(vec!["/bin/sh".into(), "-c".into(), words.join(" ")]),
        _ => None,
    }
}

/// What was assumed and ignored.
fn describe(all: &[Started<'_>], roles: &Roles<'_>) -> Vec<String> {
    let mut ports: Vec<u16> = all.iter().filter(|it| it.is_store).map(|it| it.ports[0]).collect();
    ports.dedup();
    let ports: Vec<String> = ports.iter().map(u16::to_string).collect();
    let mut notes = vec![format!(
        "clients go to {}, at port {} (`compose.store` and `compose.port` change that)",
        list(&roles.store, "and"),
        list(&ports, "and")
    )];
    if !roles.others.is_empty() {
        notes.push(format!("started without clients: {}", list(&roles.others, "and")));
    }
    if !roles.skipped.is_empty() {
        notes.push(format!("not started: {} (`compose.skip` changes that)", list(&roles.skipped, "and")));
    }
    let mut remarks: BTreeMap<String, Vec<&str>> = BTreeMap::new();
    for Started { name, service, ready, volumes, .. } in all {
        let deployed = service.deploy.iter().flat_map(|deploy| &deploy.others);
        let deployed = deployed.filter(|(_, value)| value.as_object().is_none_or(|table| !table.is_empty()));
        let keys =
            service.others.keys().filter(|key| !key.starts_with("x-") && !HARMLESS.contains(&key.as_str()));
        let keys = keys.cloned().chain(deployed.map(|(key, _)| format!("deploy.{key}")));
        let ignored = keys.map(|key| match key.as_str() {
            "restart" => "`restart` is ignored, as it would undo kills".to_owned(),
            key => format!("`{key}` is ignored"),
        });
        let has_copies = volumes.iter().any(|volume| volume.starts_with('/') && volume.contains(":/"));
        let others = [
            (
                service.healthcheck.is_some() && ready.is_none(),
                "`healthcheck` is not run, as no service waits for it",
            ),
            (has_copies, "each node gets its own copy of what is mounted from this machine"),
            (
                service.volumes.iter().any(|volume| volume.kind == "tmpfs"),
                "a `tmpfs` keeps its files over a restart",
            ),
            (roles::fixed_addresses(service).next().is_some(), "the node's address replaces `ipv4_address`"),
            (service.networks.len() > 1, "all nodes are in one network"),
        ];
        for remark in
            ignored.chain(others.into_iter().filter(|(holds, _)| *holds).map(|(_, text)| text.to_owned()))
        {
            remarks.entry(remark).or_default().push(name);
        }
    }
    let shown = |(remark, names): (String, Vec<&str>)| match names.len() == all.len() {
        true => remark,
        false => format!("for {}, {remark}", list(&names, "and")),
    };
    notes.extend(remarks.into_iter().map(shown));
    notes
}
