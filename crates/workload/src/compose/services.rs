//! The services that are started, each with what it needs: its image, addresses, ports, volumes and order.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use images::compose::keys::{self, Treatment, treatment};
use images::compose::{Condition, Project, Service};
use images::{Error, Image, Source};
use network::machine::Attachment;

use super::networks::{self, Networks};
use super::ports::{self, Ports};
use super::roles::{self, Choices, Role};
use super::volumes;
use crate::fault::CLIENTS;
use crate::fault::roster::CLUSTER;
use crate::fault::target::WORDS;
use crate::sections::cluster::MAX_NODES;
use config::{did_you_mean, list};

/// A Compose file as it is run.
#[derive(Debug, Default)]
pub(super) struct Plan<'a> {
    /// The store's services come first, and each after those of its role on which it depends.
    pub started: Vec<Started<'a>>,
    /// The host names of the other services.
    pub absent: Vec<String>,
    /// What differs from Docker so that a right system may fail, in words that follow "the reason may be that".
    pub doubts: Vec<String>,
    /// What was assumed, in sentences without a full stop.
    pub notes: Vec<String>,
}

#[derive(Debug)]
pub(super) struct Started<'a> {
    pub name: &'a str,
    pub service: &'a Service,
    pub role: Role,
    /// The id and the networks of each replica.
    pub containers: Vec<(String, Vec<Attachment>)>,
    pub source: Source,
    pub image: Arc<Image>,
    pub ports: Ports,
    /// As a workload writes them.
    pub volumes: Vec<toml::Value>,
    /// The nodes and jobs that must be ready before it starts.
    pub after: Vec<String>,
    /// Its health check, if another service waits for that.
    pub ready: Option<Vec<String>>,
    /// Whether another service waits for its end.
    pub ends: bool,
}

pub(super) fn of<'a>(project: &'a Project, choices: &Choices) -> Result<Plan<'a>, Error> {
    let (store, mut others) = roles::of(project, choices)?;
    let count = store
        .iter()
        .chain(&others)
        .map(|name| project.services[*name].replicas())
        .fold(0, usize::saturating_add);
    if count > MAX_NODES {
        return Err(Error::new(format!("it has {count} containers, and a run at most {MAX_NODES} nodes")));
    }
    let (mut plan, wanted) = (Plan::default(), [store.clone(), others.clone()].concat());
    // Before any build, which takes longer.
    wanted.iter().try_for_each(|name| refuse_unsupported(project, name))?;
    refuse_misspelled(project, &choices.accept)?;
    let of_service =
        |name: &str, Error { what, help }| Error { what: format!("service {name}: {what}"), help };
    let mut images = BTreeMap::new();
    for name in &wanted {
        let service = &project.services[*name];
        let is_needed = store.contains(name)
            || service.build.is_some() && service.unavailable.is_none()
            || roles::is_needed(project, name, &wanted);
        match image(service) {
            Ok(image) => _ = images.insert(*name, image),
            Err(error) if is_needed => return Err(of_service(name, error)),
            // Whether the nodes miss a server shows in their lookups.
            Err(Error { what, .. }) if !service.ports.is_empty() => {
                plan.notes.push(format!("{name} was left out, as {what}"))
            }
            Err(Error { what, .. }) => plan
                .doubts
                .push(format!("{name} was left out, as {what} (`compose.skip` says that it is not needed)")),
        }
    }
    others.retain(|name| images.contains_key(name));
    let names = [in_order(project, &store), in_order(project, &others)].concat();
    let role = |name: &str| roles::role(project, (name, &images[name]), (&store, &names), choices);
    let mut networks = Networks::of(project, &names)?;
    for name in &names {
        let (service, image) = (&project.services[*name], Arc::clone(&images[name]));
        let is_awaited = |condition| {
            names.iter().any(|other| {
                project.services[*other].depends_on.get(*name).is_some_and(|on| on.condition == condition)
            })
        };
        let container =
            |(id, number): (String, usize)| networks.attach(name, number, &id).map(|networks| (id, networks));
        let containers = ids(project, name).into_iter().zip(1..).map(container).collect::<Result<_, _>>();
        plan.started.push(Started {
            name,
            service,
            role: role(name),
            containers: containers.map_err(|error| of_service(name, error))?,
            source: roles::source(service),
            ports: ports::of(project, (name, &image), &store, choices),
            volumes: volumes::of(project, name, &names).map_err(|error| of_service(name, error))?,
            after: awaited(project, name, &names, &role)
                .into_iter()
                .flat_map(|other| ids(project, other))
                .collect(),
            ready: is_awaited(Condition::Healthy).then(|| health_check(service, &image)).flatten(),
            ends: is_awaited(Condition::Completed),
            image,
        });
    }
    let absent: Vec<&str> =
        project.services.keys().map(String::as_str).filter(|name| !names.contains(name)).collect();
    plan.absent = absent.iter().flat_map(|name| roles::host_names(project, name)).collect();
    plan.notes.splice(..0, describe(&plan.started, &absent, choices)?);
    tell_differences(project, choices, &mut plan);
    Ok(plan)
}

fn image(service: &Service) -> Result<Arc<Image>, Error> {
    let source = roles::source(service);
    match &service.unavailable {
        Some(why) => Err(Error::new(why)),
        None if service.pull_policy.as_deref() == Some("never") && images::needs_a_pull(&source) => {
            Err(Error::new(format!("the image {source} is not here, and its `pull_policy` is never")))
        }
        None => images::obtain(&source),
    }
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

/// The services that must be ready before `name` starts. Where Docker waits only for a start, the store is not awaited, as it may not
/// be ready without those that follow; but what the store waits for is.
fn awaited<'a>(
    project: &'a Project,
    name: &str,
    started: &[&str],
    role: &dyn Fn(&str) -> Role,
) -> BTreeSet<&'a str> {
    let (mut awaited, mut open, mut seen) = (BTreeSet::new(), vec![&project.services[name]], BTreeSet::new());
    while let Some(service) = open.pop() {
        for (other, on) in service.depends_on.iter().filter(|(other, _)| started.contains(&other.as_str())) {
            if on.condition != Condition::Started || role(other) != Role::Store {
                awaited.insert(other.as_str());
            } else if seen.insert(other) {
                open.push(&project.services[other]);
            }
        }
    }
    awaited
}

/// The id of each replica of a service.
fn ids(project: &Project, name: &str) -> Vec<String> {
    match project.services[name].replicas() {
        1 if !is_reserved(name) => vec![name.to_owned()],
        replicas => (1..=replicas).map(|number| format!("{name}-{number}")).collect(),
    }
}

/// Whether workloads mean something else by it.
pub(super) fn is_reserved(name: &str) -> bool {
    WORDS.contains(&name) || [CLUSTER, CLIENTS].contains(&name)
}

/// The keys of a service, and of what it uses, that do not have the effect that they have under Docker. Each with its name.
fn unusual<'a>(project: &'a Project, name: &str) -> impl Iterator<Item = (String, Treatment)> + use<'a> {
    let service = &project.services[name];
    let mut owners = vec![String::new(), format!("services.{name}")];
    owners.extend(networks::keys(service).iter().map(|key| format!("networks.{key}")));
    owners.extend(
        service.volumes.iter().filter_map(|volume| Some(format!("volumes.{}", volume.source.as_ref()?))),
    );
    owners.extend(service.secrets.iter().map(|used| format!("secrets.{}", used.source)));
    owners.extend(service.configs.iter().map(|used| format!("configs.{}", used.source)));
    let paths = owners.into_iter().filter_map(|owner| project.unusual.get(&owner)).flatten();
    paths.map(|path| (key_at(path), treatment(path)))
}

/// One workload may serve many files, so a key is `accepted` also if this file lacks it.
fn refuse_misspelled(project: &Project, accepted: &[String]) -> Result<(), Error> {
    let of_file = project.unusual.values().flatten().cloned();
    let known: Vec<String> = of_file.chain(keys::paths()).map(|path| key_at(&path)).collect();
    let Some(wrong) = accepted.iter().find(|key| !known.contains(key)) else { return Ok(()) };
    Err(Error::with_help(
        format!("`compose.accept` has {wrong:?}, which is no key of this file or of Compose"),
        did_you_mean(wrong, known.iter().map(String::as_str), "expected a key such as `sysctls`"),
    ))
}

/// How messages and `compose.accept` name the key with this path.
fn key_at(path: &str) -> String {
    path.trim_start_matches("services.*.").replace("*.", "").escape_debug().to_string()
}

fn refuse_unsupported(project: &Project, name: &str) -> Result<(), Error> {
    unusual(project, name).try_for_each(|(key, treatment)| match treatment {
        Treatment::Refused(help) => {
            Err(Error::with_help(format!("service {name} has `{key}`, which is not supported"), help))
        }
        _ => Ok(()),
    })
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

/// Which service has which role.
///
/// # Errors
/// A client program would need a port that is not known.
fn describe(all: &[Started<'_>], absent: &[&str], choices: &Choices) -> Result<Vec<String>, Error> {
    let of_role = |role| all.iter().filter(move |it| it.role == role);
    let names = |role| of_role(role).map(|it| it.name).collect::<Vec<_>>();
    let shown = |ports: Vec<u16>, word| {
        list(&histories::unique(ports).map(|port| port.to_string()).collect::<Vec<_>>(), word)
    };
    let asked: Vec<&Vec<u16>> = of_role(Role::Store).filter_map(|it| it.ports.asked.as_ref()).collect();
    let place = match asked.iter().all(|ports| ports.len() == 1) {
        true => format!("port {}", shown(of_role(Role::Store).map(|it| it.ports.all[0]).collect(), "and")),
        false if choices.has_client_program => {
            let help = "name it with --set compose.port=NUMBER, as a client program cannot be asked";
            return Err(Error::with_help("it does not show at which port the store serves clients", help));
        }
        false if asked.iter().any(|ports| ports.is_empty()) => "the port that answers them".to_owned(),
        false => format!(
            "port {}, whichever answers them",
            shown(asked.into_iter().flatten().copied().collect(), "or")
        ),
    };
    let clients = format!(
        "clients go to {}, at {place} (`compose.store` and `compose.port` change that)",
        list(&names(Role::Store), "and")
    );
    let others = [
        (names(Role::Node), "started without clients", ""),
        (names(Role::Job), "started as jobs, which may end and which no fault hits", ""),
        (absent.to_vec(), "not started", " (`compose.skip` changes that)"),
    ];
    let others = others.into_iter().filter(|(names, ..)| !names.is_empty());
    Ok([clients]
        .into_iter()
        .chain(others.map(|(names, what, help)| format!("{what}: {}{help}", list(&names, "and"))))
        .collect())
}

fn tell_differences(project: &Project, choices: &Choices, plan: &mut Plan<'_>) {
    let (mut lifted, mut ignored) = (BTreeSet::new(), BTreeMap::<String, Vec<&str>>::new());
    for Started { name, service, role, .. } in &plan.started {
        let has_hook = *role == Role::Job && !service.post_start.is_empty();
        for (key, treatment) in
            unusual(project, name).chain(has_hook.then(|| ("post_start".to_owned(), Treatment::Differs)))
        {
            match treatment {
                // Without a service that waits for it, a health check changes nothing under Docker either.
                Treatment::Lifted if key.starts_with("healthcheck") => {}
                Treatment::Differs if !choices.accept.contains(&key) => {
                    ignored.entry(key).or_default().push(name)
                }
                _ => _ = lifted.insert(format!("`{key}`")),
            }
        }
    }
    if !lifted.is_empty() {
        plan.notes.push(format!("not enforced: {}", list(&Vec::from_iter(lifted), "and")));
    }
    for (key, mut names) in ignored {
        names.dedup();
        plan.doubts.push(format!(
            "`{key}` of {} is ignored (`compose.accept` says that it does not matter)",
            list(&names, "and")
        ));
    }
}
