//! What a service mounts, as the items of `volumes` in a workload.

use std::path::{Path, PathBuf};

use images::Error;
use images::compose::{Project, Volume};
use toml::{Table, Value};

/// What is mounted.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Source {
    /// The name of a volume; `None`: it is on this machine.
    volume: Option<String>,
    /// Within that.
    path: PathBuf,
}

impl Source {
    fn of(project: &Project, volume: &Volume) -> Option<Self> {
        let source = volume.source.as_ref().filter(|source| !source.is_empty())?;
        if volume.kind == "bind" {
            let path = Path::new(source);
            return Some(Self {
                volume: None,
                path: path.canonicalize().unwrap_or_else(|_| path.to_owned()),
            });
        }
        let name = project
            .volumes
            .get(source)
            .and_then(|declared| declared.as_ref()?.name.as_ref())
            .unwrap_or(source);
        Some(Self { volume: Some(name.clone()), path: volume.volume.subpath.clone().unwrap_or_default() })
    }

    fn has(&self, other: &Self) -> bool {
        self.volume == other.volume && other.path.starts_with(&self.path)
    }
}

/// `started`: all services that run.
pub(super) fn of(project: &Project, name: &str, started: &[&str]) -> Result<Vec<Value>, Error> {
    let service = &project.services[name];
    let of_service = |name: &&str| {
        let service = &project.services[*name];
        let sources = service.volumes.iter().filter_map(|volume| Source::of(project, volume));
        sources.flat_map(|source| vec![source; service.replicas()]).collect::<Vec<_>>()
    };
    let all: Vec<Source> = started.iter().flat_map(of_service).collect();
    let mut volumes = Vec::new();
    for volume in &service.volumes {
        let mut keys: Vec<(&str, Value)> = match (volume.kind.as_str(), Source::of(project, volume)) {
            ("tmpfs", _) => vec![("tmpfs", true.into())],
            ("bind" | "volume", Some(source)) => mounted(&source, volume, &all)?,
            ("volume", None) if volume.volume.nocopy => {
                return Err(Error::with_help("it has a volume with `nocopy` and no name", "give it a name"));
            }
            ("volume", None) => Vec::new(),
            (kind, _) => return Err(Error::new(format!("a volume of the type `{kind}` is not supported"))),
        };
        keys.extend(volume.read_only.then(|| ("read-only", true.into())));
        volumes.push(table(&volume.target, keys));
    }
    let folders =
        service.tmpfs.iter().map(|line| line.split_once(':').map_or(line.as_str(), |(place, _)| place));
    volumes.extend(folders.map(|place| table(place, vec![("tmpfs", true.into())])));
    for (uses, sources, folder) in
        [(&service.secrets, &project.secrets, "/run/secrets"), (&service.configs, &project.configs, "/")]
    {
        for used in uses {
            let content =
                sources.get(&used.source).and_then(|source| match (&source.file, &source.content) {
                    (Some(file), _) => Some(("from", shown(file))),
                    (None, text) => Some(("text", text.clone()?.into())),
                });
            let refusal = || {
                Error::with_help(
                    format!("{} is no file", used.source),
                    "give it `file`, with a path in the project",
                )
            };
            let place = Path::new(folder).join(used.target.as_ref().unwrap_or(&used.source));
            volumes.push(table(
                &place.to_string_lossy(),
                vec![content.ok_or_else(refusal)?, ("read-only", true.into())],
            ));
        }
    }
    Ok(volumes)
}

/// The keys for `source`, which is one of `all` that containers mount.
fn mounted(source: &Source, volume: &Volume, all: &[Source]) -> Result<Vec<(&'static str, Value)>, Error> {
    let on_this_machine = source.volume.is_none();
    let is_special = ["/proc", "/sys", "/dev"].iter().any(|top| source.path.starts_with(top))
        && !source.path.starts_with("/dev/shm/")
        || source.path.exists() && !source.path.is_dir() && !source.path.is_file()
        || source.path.ends_with("docker.sock")
        || source.path.parent().is_none();
    if on_this_machine && is_special {
        let help = "containers get copies of files and folders, and nothing of this machine's kernel or engine: remove it";
        return Err(Error::with_help(
            format!("it mounts {}, which cannot be copied", source.path.display()),
            help,
        ));
    }
    // An engine creates a folder that is missing.
    let from = |path: &Path| {
        if on_this_machine && path.exists() { ("from", shown(path)) } else { ("empty", true.into()) }
    };
    let is_alone = all.iter().filter(|other| other.has(source) || source.has(other)).count() == 1;
    match from(&source.path) {
        copy @ ("from", _) if is_alone => return Ok(vec![copy]),
        _ if is_alone && !on_this_machine && !volume.volume.nocopy && volume.volume.subpath.is_none() => {
            return Ok(Vec::new());
        }
        _ => {}
    }
    let around = all.iter().enumerate().filter(|(_, other)| other.has(source));
    let (number, outermost) =
        around.min_by_key(|(_, other)| other.path.as_os_str().len()).unwrap_or((0, source));
    let called =
        outermost.volume.as_deref().map_or(&*outermost.path, Path::new).file_name().unwrap_or_default();
    let called: String = called
        .to_string_lossy()
        .chars()
        .filter(|c| c.is_ascii_alphanumeric() || "-_".contains(*c))
        .take(40)
        .collect();
    let mut keys = vec![("name", format!("{}-{called}", number + 1).into())];
    let subpath =
        source.path.strip_prefix(&outermost.path).ok().filter(|subpath| !subpath.as_os_str().is_empty());
    keys.extend(subpath.map(|subpath| ("subpath", shown(subpath))));
    keys.extend((on_this_machine || volume.volume.nocopy).then(|| from(&outermost.path)));
    Ok(keys)
}

fn shown(path: &Path) -> Value {
    path.display().to_string().into()
}

fn table(place: &str, keys: Vec<(&str, Value)>) -> Value {
    [("at", place.into())]
        .into_iter()
        .chain(keys)
        .map(|(key, value)| (key.to_owned(), value))
        .collect::<Table>()
        .into()
}
