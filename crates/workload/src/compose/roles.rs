//! Which services of a Compose file are the store, and which are needed beside it.

use std::net::Ipv4Addr;

use images::compose::{Condition, Project, Service};
use images::{Error, Image, Source};

/// Options after which an interpreter's program still follows.
const BEFORE_A_PROGRAM: [&str; 4] = ["-c", "-m", "-u", "-jar"];

/// What `[compose]` says besides the file, and what the rest of the workload says of its nodes.
#[derive(Debug, Default)]
pub(super) struct Choices {
    pub store: Option<Vec<String>>,
    pub skip: Option<Vec<String>>,
    pub jobs: Option<Vec<String>>,
    pub accept: Vec<String>,
    pub port: Option<u16>,
    /// The port for clients, and whether all nodes have it, as those of a real system do.
    pub workload_port: Option<(u16, bool)>,
    pub named_ports: Vec<(String, u16)>,
    pub has_client_program: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Role {
    Store,
    /// A server that gets faults, but no clients.
    Node,
    Job,
}

fn has(list: &Option<Vec<String>>, name: &str) -> bool {
    list.iter().flatten().any(|listed| listed == name)
}

/// The services of the store, and the others that are started. Each list is in the order of their numbers.
pub(super) fn of<'a>(project: &'a Project, choices: &Choices) -> Result<(Vec<&'a str>, Vec<&'a str>), Error> {
    let mut all: Vec<&str> = project.services.keys().map(String::as_str).collect();
    if let Some(name) = choices
        .store
        .iter()
        .chain(&choices.skip)
        .chain(&choices.jobs)
        .flatten()
        .find(|name| !all.contains(&name.as_str()))
    {
        let known = format!("its services are {}", config::list(&all, "and"));
        let help = config::did_you_mean(name, all.iter().copied(), &known);
        return Err(Error::with_help(format!("it has no service {name:?}"), help));
    }
    let lists = [("store", &choices.store), ("skip", &choices.skip), ("jobs", &choices.jobs)];
    for name in &all {
        if let [(one, _), (other, _), ..] =
            lists.iter().filter(|(_, list)| has(list, name)).collect::<Vec<_>>()[..]
        {
            return Err(Error::with_help(
                format!("{name} is in `compose.{one}` and in `compose.{other}`"),
                "remove it from one",
            ));
        }
    }
    all.retain(|name| project.services[*name].replicas() > 0);
    all.sort_by_key(|name| {
        let stem = name.trim_end_matches(|c: char| c.is_ascii_digit());
        (stem, name[stem.len()..].parse::<u64>().ok())
    });
    let wanted: Vec<&str> = all.iter().copied().filter(|name| !has(&choices.skip, name)).collect();
    let store = match &choices.store {
        Some(_) => wanted.iter().copied().filter(|name| has(&choices.store, name)).collect(),
        None => {
            let may_serve =
                |name: &&str| !has(&choices.jobs, name) && !is_awaited_to_end(project, name, &wanted);
            most_alike(project, &wanted.iter().copied().filter(may_serve).collect::<Vec<_>>())?
        }
    };
    if store.is_empty() {
        return Err(Error::new("no service is left to be the store"));
    }
    // A dashboard or a proxy is ready-made, and shows other services to people. What the authors have built may steer the store.
    let is_ready_made = |name: &str| {
        let service = &project.services[name];
        service.build.is_none()
            && !has_the_image_of(project, name, &store)
            && choices.skip.is_none()
            && !has(&choices.jobs, name)
    };
    let only_shows = |name: &&str| {
        let service = &project.services[*name];
        is_ready_made(name)
            && !service.ports.is_empty()
            && wanted.iter().any(|other| other != name && needs(project, service, other))
    };
    let dashboards: Vec<&str> = wanted.iter().copied().filter(only_shows).collect();
    let feeds_one = |name: &&str| {
        is_ready_made(name)
            && is_needed(project, name, &dashboards)
            && store.iter().any(|node| needs(project, &project.services[*name], node))
            && !is_awaited_to_end(project, name, &wanted)
    };
    let mut started: Vec<&str> = wanted
        .iter()
        .copied()
        .filter(|name| store.contains(name) || !dashboards.contains(name) && !feeds_one(name))
        .collect();
    while let Some(name) =
        wanted.iter().find(|name| !started.contains(name) && is_needed(project, name, &started))
    {
        started.push(name);
    }
    let others =
        wanted.iter().copied().filter(|name| started.contains(name) && !store.contains(name)).collect();
    Ok((store, others))
}

/// Of the service `name`, which is among those that are `started`.
pub(super) fn role(
    project: &Project,
    (name, image): (&str, &Image),
    (store, started): (&[&str], &[&str]),
    choices: &Choices,
) -> Role {
    let service = &project.services[name];
    let is_named = started
        .iter()
        .any(|other| *other != name && !mentions(project, &project.services[*other], name).is_empty());
    // A job often has the image of a server, for the tools that come with it.
    let is_backend = image.config.exposed().next().is_some()
        && !has_the_image_of(project, name, store)
        && !store.iter().any(|node| needs(project, service, node));
    match () {
        () if store.contains(&name) => Role::Store,
        () if has(&choices.jobs, name) || is_awaited_to_end(project, name, started) => Role::Job,
        () if is_named || is_backend || !service.ports.is_empty() || !service.expose.is_empty() => Role::Node,
        () => Role::Job,
    }
}

fn has_the_image_of(project: &Project, name: &str, others: &[&str]) -> bool {
    others.iter().any(|other| source(&project.services[*other]) == source(&project.services[name]))
}

fn is_awaited_to_end(project: &Project, name: &str, by: &[&str]) -> bool {
    by.iter().any(|other| {
        project.services[*other].depends_on.get(name).is_some_and(|on| on.condition == Condition::Completed)
    })
}

/// Whether one of the other services `by` depends on the service `name`, or names it.
pub(super) fn is_needed(project: &Project, name: &str, by: &[&str]) -> bool {
    by.iter().any(|other| *other != name && needs(project, &project.services[*other], name))
}

/// A path is an image that was built from the service's `build` beforehand.
pub(super) fn source(service: &Service) -> Source {
    let image = service.image.as_deref().unwrap_or_default();
    match &service.build {
        Some(build) if !image.starts_with('/') => {
            // As a workload's `build` is read, so that it is built once.
            let context = build.context.canonicalize().unwrap_or_else(|_| build.context.clone());
            Source::Build(images::Build { context, ..build.clone() })
        }
        _ => Source::of(image, ".".as_ref()),
    }
}

/// The largest set of services that are numbered alike or start the same program.
fn most_alike<'a>(project: &Project, names: &[&'a str]) -> Result<Vec<&'a str>, Error> {
    let kind = |name: &str| (source(&project.services[name]), program(&project.services[name], name));
    let mut sets: Vec<Vec<&str>> = Vec::new();
    for name in names {
        let is_like = |other: &&str| stem(other) == stem(name) || kind(other) == kind(name);
        let (like, rest): (Vec<_>, _) = sets.into_iter().partition(|set| set.iter().any(is_like));
        sets = rest;
        sets.push(like.into_iter().flatten().chain([*name]).collect());
    }
    for set in &mut sets {
        // One that is unlike the numbered others, follows them all and shows no port forms their cluster.
        let all = set.clone();
        set.retain(|name| {
            let (service, others) =
                (&project.services[*name], Vec::from_iter(all.iter().filter(|other| *other != name)));
            let follows = |other: &&&str| {
                stem(other) == stem(others[0])
                    && stem(other) != stem(name)
                    && service.depends_on.contains_key(**other)
            };
            !(others.len() > 1
                && others.iter().all(follows)
                && service.ports.is_empty()
                && service.expose.is_empty()
                && !is_needed(project, name, &all))
        });
    }
    let weight = |set: &Vec<&str>| {
        let services = || set.iter().map(|name| &project.services[*name]);
        (
            services().map(Service::replicas).fold(0, usize::saturating_add),
            services().any(|it| it.build.is_some()),
            // Kafka needs ZooKeeper, and not the other way round.
            services().any(|it| names.iter().any(|other| !set.contains(other) && needs(project, it, other))),
        )
    };
    sets.sort_by_key(|set| std::cmp::Reverse(weight(set)));
    match &sets[..] {
        [first, second, ..] if weight(first) == weight(second) => Err(Error::with_help(
            format!(
                "the store could be {} as well as {}",
                config::list(first, "and"),
                config::list(second, "and")
            ),
            format!("name the services that get clients: --set 'compose.store={first:?}'"),
        )),
        _ => Ok(names.iter().copied().filter(|name| sets[0].contains(name)).collect()),
    }
}

/// `node` for `node1`, `node-2` and `node_c`.
pub(super) fn stem(name: &str) -> &str {
    let lettered = name.rsplit_once(['-', '_']).filter(|(_, end)| end.len() == 1).map(|(stem, _)| stem);
    lettered.unwrap_or(name).trim_end_matches(|c: char| c.is_ascii_digit()).trim_end_matches(['-', '_', '.'])
}

/// The first words of its command, before those that tell nodes apart.
fn program(service: &Service, name: &str) -> Vec<String> {
    let words =
        service.entrypoint.iter().chain(&service.command).flatten().flat_map(|word| word.split_whitespace());
    let words = words.filter(|word| !BEFORE_A_PROGRAM.contains(word));
    let is_id =
        |at: usize, word: &str| word == name && (at > 0 || stem(name) != name || service.build.is_some());
    let is_common =
        |(at, word): &(usize, &str)| !word.starts_with('-') && !word.contains(':') && !is_id(*at, word);
    words
        .enumerate()
        .take_while(is_common)
        .take(4)
        .map(|(_, word)| word.replace(|c: char| c.is_ascii_digit(), ""))
        .collect()
}

/// The names that `links` of other services give to a service.
pub(super) fn linked_names<'a>(project: &'a Project, name: &'a str) -> impl Iterator<Item = &'a str> {
    let links = project.services.values().flat_map(|other| &other.links);
    links.filter_map(move |link| link.strip_prefix(name)?.strip_prefix(':'))
}

/// The host names that the file gives to a service.
pub(super) fn host_names(project: &Project, name: &str) -> Vec<String> {
    let service = &project.services[name];
    let aliases =
        service.networks.values().flatten().flat_map(|network| &network.aliases).map(String::as_str);
    let own =
        [service.hostname.as_deref(), Some(name), service.container_name.as_deref()].into_iter().flatten();
    histories::unique(own.chain(aliases).chain(linked_names(project, name)))
        .map(str::to_owned)
        .chain([format!("{}-{name}-1", project.name)])
        .collect()
}

/// The addresses that the Compose file gives to a service.
pub(super) fn fixed_addresses(service: &Service) -> impl Iterator<Item = Ipv4Addr> {
    service.networks.values().flatten().filter_map(|network| network.ipv4_address)
}

/// Where `word` stands in `text` as a whole host name or address.
fn places<'a>(text: &'a str, word: &'a str) -> impl Iterator<Item = usize> + 'a {
    let is_part = |c: char| c.is_ascii_alphanumeric() || "-_.".contains(c);
    let found = text.match_indices(word).filter(|_| !word.is_empty()).map(|(at, _)| at);
    found.filter(move |at| !text[..*at].ends_with(is_part) && !text[at + word.len()..].starts_with(is_part))
}

/// What follows each name or address of the service `other` in the command and the variables of `service`.
pub(super) fn mentions<'a>(project: &Project, service: &'a Service, other: &str) -> Vec<&'a str> {
    let mut names = host_names(project, other);
    names.extend(fixed_addresses(&project.services[other]).map(|address| address.to_string()));
    let words = service.entrypoint.iter().chain(&service.command).flatten();
    let mut rests = Vec::new();
    for text in words.chain(service.environment.values().flatten()) {
        for (name, at) in names.iter().flat_map(|name| places(text, name).map(move |at| (name, at))) {
            let (before, rest) = (&text[..at], &text[at + name.len()..]);
            // Such as /scripts/init, in contrast to http://init and dns:///init.
            let is_a_file = before.ends_with('/') && !before.ends_with("//") && !rest.starts_with(':');
            rests.extend((!is_a_file).then_some(rest));
        }
    }
    rests
}

fn needs(project: &Project, service: &Service, other: &str) -> bool {
    service.depends_on.contains_key(other) || !mentions(project, service, other).is_empty()
}
