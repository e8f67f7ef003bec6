//! Which services of a Compose file are the store, and which are needed beside it.

use std::collections::BTreeSet;

use images::compose::{Project, Service};
use images::{Error, Source};

/// Options after which an interpreter's program still follows.
const BEFORE_A_PROGRAM: [&str; 4] = ["-c", "-m", "-u", "-jar"];

/// What `[compose]` says besides the file.
#[derive(Debug, Default)]
pub(super) struct Choices {
    pub store: Option<Vec<String>>,
    pub skip: Option<Vec<String>>,
    pub port: Option<u16>,
}

/// The names of services, each list in the order of their numbers.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Roles<'a> {
    pub store: Vec<&'a str>,
    /// They run, but get no clients.
    pub others: Vec<&'a str>,
    pub skipped: Vec<&'a str>,
}

pub(super) fn of<'a>(project: &'a Project, choices: &Choices) -> Result<Roles<'a>, Error> {
    let mut all: Vec<&str> = project.services.keys().map(String::as_str).collect();
    if let Some(name) =
        choices.store.iter().chain(&choices.skip).flatten().find(|name| !all.contains(&name.as_str()))
    {
        let known = format!("its services are {}", config::list(&all, "and"));
        let help = config::did_you_mean(name, all.iter().copied(), &known);
        return Err(Error::with_help(format!("it has no service {name:?}"), help));
    }
    all.retain(|name| project.services[*name].replicas() > 0);
    all.sort_by_key(|name| {
        let stem = name.trim_end_matches(|c: char| c.is_ascii_digit());
        (stem, name[stem.len()..].parse::<u64>().ok())
    });
    let has = |list: &Option<Vec<String>>, name: &str| list.iter().flatten().any(|listed| listed == name);
    let wanted: Vec<&str> = all.iter().copied().filter(|name| !has(&choices.skip, name)).collect();
    let store = match &choices.store {
        Some(_) => wanted.iter().copied().filter(|name| has(&choices.store, name)).collect(),
        None => most_alike(project, &wanted)?,
    };
    if store.is_empty() {
        return Err(Error::new("no service is left to be the store"));
    }
    // A dashboard is ready-made, and only watches. What the authors have built may steer the store without being named.
    let is_own = |name: &&str| {
        let service = &project.services[*name];
        service.build.is_some()
            || store.iter().any(|node| source(&project.services[*node]) == source(service))
    };
    let mut started: BTreeSet<&str> =
        wanted.iter().copied().filter(|name| choices.skip.is_some() || is_own(name)).collect();
    while let Some(name) = wanted.iter().find(|name| {
        !started.contains(*name)
            && started.iter().any(|other| needs(project, &project.services[*other], name))
    }) {
        started.insert(name);
    }
    let (others, skipped) =
        all.iter().filter(|name| !store.contains(name)).partition(|name| started.contains(*name));
    Ok(Roles { store, others, skipped })
}

/// A path is an image that was built from the service's `build` beforehand.
pub(super) fn source(service: &Service) -> Source {
    let image = service.image.as_deref().unwrap_or_default();
    match &service.build {
        Some(build) if !image.starts_with('/') => {
            // As a workload's `build` is read, so that it is built once.
            let context = build.build.context.canonicalize().unwrap_or_else(|_| build.build.context.clone());
            Source::Build(images::Build { context, ..build.build.clone() })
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
    let weight = |set: &Vec<&str>| {
        let services = || set.iter().map(|name| &project.services[*name]);
        (
            services().map(Service::replicas).fold(0, usize::saturating_add),
            services().any(|it| it.build.is_some()),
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
fn stem(name: &str) -> &str {
    let lettered = name.rsplit_once(['-', '_']).filter(|(_, end)| end.len() == 1).map(|(stem, _)| stem);
    lettered.unwrap_or(name).trim_end_matches(|c: char| c.is_ascii_digit()).trim_end_matches(['-', '_', '.'])
}

/// The first words of its command, before those that tell nodes apart.
fn program(service: &Service, name: &str) -> Vec<String> {
    let words =
        service.entrypoint.iter().chain(&service.command).flatten().flat_map(|word| word.split_whitespace());
    let words = words.filter(|word| !BEFORE_A_PROGRAM.contains(word));
    let is_common = |word: &&str| !word.starts_with('-') && !word.contains(':') && *word != name;
    words.take_while(is_common).take(4).map(|word| word.replace(|c: char| c.is_ascii_digit(), "")).collect()
}

/// The host names of a service, the first of which is its own `hostname` or else `name`.
pub(super) fn host_names(project: &Project, name: &str) -> Vec<String> {
    let service = &project.services[name];
    let aliases =
        service.networks.values().flatten().flat_map(|network| &network.aliases).map(String::as_str);
    let links = project.services.values().flat_map(|other| &other.links);
    let linked = links.filter_map(|link| link.strip_prefix(name)?.strip_prefix(':'));
    let own =
        [service.hostname.as_deref(), Some(name), service.container_name.as_deref()].into_iter().flatten();
    histories::unique(own.chain(aliases).chain(linked)).map(str::to_owned).collect()
}

/// The addresses that the Compose file gives to a service.
pub(super) fn fixed_addresses(service: &Service) -> impl Iterator<Item = &String> {
    service.networks.values().flatten().filter_map(|network| network.ipv4_address.as_ref())
}

/// Where `word` stands in `text` as a whole host name or address.
pub(super) fn places<'a>(text: &'a str, word: &'a str) -> impl Iterator<Item = usize> + 'a {
    let is_part = |c: char| c.is_ascii_alphanumeric() || "-_.".contains(c);
    let found = text.match_indices(word).map(|(at, _)| at);
    found.filter(move |at| !text[..*at].ends_with(is_part) && !text[at + word.len()..].starts_with(is_part))
}

/// What follows each name or address of the service `other` in the command and the variables of `service`.
pub(super) fn mentions<'a>(project: &Project, service: &'a Service, other: &str) -> Vec<&'a str> {
    let mut names = host_names(project, other);
    names.extend(fixed_addresses(&project.services[other]).cloned());
    let words = service.entrypoint.iter().chain(&service.command).flatten();
    let mut rests = Vec::new();
    for text in words.chain(service.environment.values().flatten()) {
        rests.extend(names.iter().flat_map(|name| places(text, name).map(|at| &text[at + name.len()..])));
    }
    rests
}

fn needs(project: &Project, service: &Service, other: &str) -> bool {
    service.depends_on.contains_key(other) || !mentions(project, service, other).is_empty()
}
