//! Prepares a submission that is started by its Compose file.
//!
//! The file and its Dockerfiles are untrusted. Compose reads it, and podman builds, in the jail of a build. What the runs get is a
//! project of their own beside the submission's folder, with unpacked images and with no path that leads elsewhere.

use std::collections::HashMap;
use std::fs::{self, File};
use std::io::{self, Read as _};
use std::path::{Path, PathBuf};

use super::build::{self, BuildIsolation};
use super::rubric::{ComposeRules, SubmissionRules};
use super::tree;
use cluster::sandbox::Jail;
use config::{MAX_FILE_BYTES, list};
use images::compose::{self, Project, Service};
use images::engine::{Engine, HOW_TO_INSTALL};
use images::{Build, Source, archive};
use workload::{Unresolved, find_command, resolve};

/// The most images that are built for one submission.
const MOST_BUILDS: usize = 8;

/// The temporary file with a setting for apt.
const APT: &str = "apt.conf";

/// What a run gets instead of `--node`, for the submission in `dir`.
pub(super) fn setting(dir: &Path) -> String {
    format!("compose.file={}", toml::Value::from(project_file(dir).display().to_string()))
}

/// Beside the submission's folder, where no build can write.
fn project_file(dir: &Path) -> PathBuf {
    dir.with_file_name("compose.json")
}

/// Gets the images that the rubric offers, and prepares a submission without mistakes: if that fails, no student is to blame.
///
/// # Errors
/// What this machine lacks.
pub fn check_machine(rules: &SubmissionRules, isolation: &BuildIsolation<'_>) -> Result<(), String> {
    let Some(offered) = &rules.compose else { return Ok(()) };
    if !isolation.isolation.rooms {
        let why = isolation.isolation.missing_namespaces();
        return Err(format!("a submission's images are built only in namespaces of their own: {why}"));
    }
    compose::command(&[]).map_err(|error| error.to_string())?;
    podman().map_err(|error| error.to_string())?;
    let obtain =
        |name: &String| images::obtain(&Source::Name(name.clone())).map_err(|error| error.to_string());
    let all = offered.images.iter().map(obtain).collect::<Result<Vec<_>, _>>()?;
    let base = offered.images.iter().zip(all).find(|(_, image)| image.find(Path::new("/bin/sh")).is_some());
    let dockerfile =
        base.map_or("FROM scratch\nCOPY . /\n".to_owned(), |(name, _)| format!("FROM {name}\nRUN :\n"));
    let trial = || {
        let work = tempfile::tempdir()?;
        let top = work.path().canonicalize()?;
        let (dir, temporary) = (&top.join("code"), &top.join("tmp"));
        fs::create_dir(dir)?;
        fs::write(dir.join("Dockerfile"), &dockerfile)?;
        fs::write(dir.join("compose.yaml"), "services: { node: { build: . } }")?;
        let mut log = File::options().read(true).append(true).create_new(true).open(top.join("log"))?;
        let preparation = Preparation { dir, temporary, rules, isolation, log: &log, stop: &|| false };
        let outcome = preparation.perform(&ComposeRules { file: None, ..offered.clone() });
        let said = build::tail(&mut log)?.join(" | ");
        tree::remove(temporary)?;
        outcome?.map_err(|why| io::Error::other(format!("{why}: {said}")))
    };
    trial().map_err(|error| {
        format!("not even a correct Compose file can be built in the jail of a build, which needs podman 4 and Linux 5.13: {error}")
    })
}

/// Docker builds in its daemon, which no jail confines.
fn podman() -> io::Result<PathBuf> {
    find_command("podman", &[], std::env::var_os("PATH").as_deref()).map_err(|_| {
        io::Error::other(format!("only podman can build a submission's images in a jail; {HOW_TO_INSTALL}"))
    })
}

/// The preparation of one submission.
pub(super) struct Preparation<'a> {
    /// The submission's folder, without links in its path.
    pub dir: &'a Path,
    /// An empty folder for temporary files.
    pub temporary: &'a Path,
    pub rules: &'a SubmissionRules,
    pub isolation: &'a BuildIsolation<'a>,
    pub log: &'a File,
    pub stop: &'a (dyn Fn() -> bool + Sync),
}

/// The outer error is one of this machine, the inner one the submission's.
type Outcome<T> = io::Result<Result<T, String>>;

impl Preparation<'_> {
    /// Writes the project for the runs.
    pub fn perform(&self, offered: &ComposeRules) -> Outcome<()> {
        let mut project = match self.read(offered)? {
            Ok(project) => project,
            Err(why) => return Ok(Err(why)),
        };
        for service in project.services.values_mut() {
            service.unavailable = service.build.as_ref().and_then(|it| check_context(it, self.dir).err());
        }
        // apt checks that it has become its own user, and a build has only one.
        fs::write(self.own(APT), "APT::Sandbox::User \"root\";\n")?;
        self.load_bases(&project, offered)?;
        let mut built: HashMap<Build, PathBuf> = HashMap::new();
        for service in project.services.values_mut() {
            let name = service.image.take().unwrap_or_default();
            let folder = match (&service.build, offered.images.iter().find(|known| is_same(known, &name))) {
                _ if service.unavailable.is_some() => continue,
                (Some(build), _) if built.contains_key(build) => built[build].clone(),
                (Some(_), _) if built.len() == MOST_BUILDS => {
                    return Ok(Err(format!("it has more than {MOST_BUILDS} images to build")));
                }
                (Some(build), _) => match self.build(build, built.len(), offered)? {
                    Ok(folder) => built.entry(build.clone()).or_insert(folder).clone(),
                    Err(why) => return Ok(Err(why)),
                },
                (None, Some(name)) => {
                    let image = images::obtain(&Source::Name(name.clone())).map_err(io::Error::other)?;
                    image.root.with_file_name("")
                }
                (None, None) => {
                    service.unavailable = Some(format!("its image {name} is not among {}", offer(offered)));
                    continue;
                }
            };
            service.image = Some(folder.display().to_string());
        }
        if let Err(why) = build::check_build(self.dir) {
            return Ok(Err(why));
        }
        // Only now, as a build may have changed the submission's folder.
        confine_mounts(&mut project, self.dir);
        fs::write(project_file(self.dir), project.to_json()).map(Ok)
    }

    fn read(&self, offered: &ComposeRules) -> Outcome<Project> {
        let files = offered
            .file
            .as_ref()
            .map_or_else(|| compose::files_in(self.dir), |file| vec![self.dir.join(file)]);
        if files.is_empty()
            || !files.iter().all(|file| inside(self.dir, file).is_ok_and(|file| file.is_file()))
        {
            let names = offered.file.clone().unwrap_or_else(|| list(&compose::NAMES, "or"));
            return Ok(Err(format!("it has no {names}")));
        }
        let mut words = compose::command(&files).map_err(io::Error::other)?;
        let path = std::env::var_os("PATH");
        let found =
            find_command(&words[0], &[], path.as_deref()).map_err(|error| io::Error::other(error.message))?;
        words[0] = found.display().to_string();
        let (mut jail, seen) = self.jail(&words[0])?;
        if let Some(room) = &mut jail.room {
            // `env_file`, `include` and `extends` can name any file, and `include` a URL.
            room.offline = true;
            room.hidden.extend(["/etc", "/opt", "/sys", "/var"].map(PathBuf::from));
        }
        // Each variable of its environment could be written into the project.
        let mut command = vec!["env".to_owned(), "-i".to_owned()];
        command.extend(self.rules.env.iter().map(|(name, value)| format!("{name}={value}")));
        command.extend(
            words.into_iter().chain(["--output".to_owned(), seen.join("project").display().to_string()]),
        );
        if self.run(&command, "docker compose config", (jail, seen))?.is_err() {
            return Ok(Err("Compose refuses its file".to_owned()));
        }
        let mut text = String::new();
        let read = tree::open(&self.own("project"))
            .and_then(|file| file.take(MAX_FILE_BYTES).read_to_string(&mut text));
        Ok(read
            .map_err(|error| error.to_string())
            .and_then(|_| Project::parse(&text).map_err(|error| error.what)))
    }

    /// Gives the builds a store of their own with the offered images that they name: the grader's other images may be private.
    /// Nothing of the submission has run yet, so the temporary folder can be trusted.
    fn load_bases(&self, project: &Project, offered: &ComposeRules) -> io::Result<()> {
        let builds = project.services.values().filter(|service| service.unavailable.is_none());
        let bases: Vec<String> = builds.flat_map(|service| &service.build).flat_map(images::bases).collect();
        let is_named = |name: &&String| bases.iter().any(|base| base.contains('$') || is_same(name, base));
        let file = self.own("base.tar");
        for name in offered.images.iter().filter(is_named) {
            Engine::find().and_then(|engine| engine.save(name, &file)).map_err(io::Error::other)?;
            let loaded = self.podman(&["load", "--quiet", "--input"], Some("base.tar"), "podman load")?;
            fs::remove_file(&file)?;
            if let Some(why) = loaded.err().filter(|_| !(self.stop)()) {
                return Err(io::Error::other(why));
            }
        }
        Ok(())
    }

    /// Builds and unpacks the image with this number, and returns its folder.
    fn build(&self, build: &Build, number: usize, offered: &ComposeRules) -> Outcome<PathBuf> {
        let (tag, saved) = (format!("localhost/submission-{number}"), format!("image-{number}.tar"));
        let arguments: Vec<String> =
            build.arguments(&tag).iter().map(|word| word.display().to_string()).collect();
        let mut arguments: Vec<&str> = arguments.iter().map(String::as_str).collect();
        let pull = if self.rules.build_network { "--pull=missing" } else { "--pull=never" };
        let apt = format!(
            "--volume={}:/etc/apt/apt.conf.d/00-one-user:ro,nosuid,nodev",
            self.jail("")?.1.join(APT).display()
        );
        // The jail is the isolation, and has the only network.
        arguments.splice(
            1..1,
            ["--isolation=chroot", "--network=host", "--format=docker", "--layers=false", pull, &apt],
        );
        let file = build.file();
        let shown = format!("podman build --file {}", file.strip_prefix(self.dir).unwrap_or(&file).display());
        if let Err(why) = self.podman(&arguments, None, &shown)? {
            let lacks = |base: &String| !offered.images.iter().any(|name| is_same(name, base));
            let base = check_context(build, self.dir)
                .ok()
                .and_then(|()| images::bases(build).into_iter().find(lacks));
            let hint = base.map(|base| format!("; {base} is not among {}", offer(offered)));
            return Ok(Err(why + &hint.filter(|_| !self.rules.build_network).unwrap_or_default()));
        }
        if let Err(why) = self.podman(&["save", "--quiet", &tag, "--output"], Some(&saved), "podman save")? {
            return Ok(Err(why));
        }
        let (file, folder) = (self.own(&saved), self.dir.with_file_name(format!("image-{number}")));
        if !file.symlink_metadata().is_ok_and(|about| about.is_file()) {
            return Ok(Err(format!("`{shown}` has left no image")));
        }
        Ok(archive::unpack(&file, &folder).map(|()| folder).map_err(|error| error.what))
    }

    /// Runs podman in the jail. The path of the temporary `file` is its last argument.
    fn podman(&self, arguments: &[&str], file: Option<&str>, shown: &str) -> Outcome<()> {
        let program = podman()?.display().to_string();
        let (mut jail, seen) = self.jail(&program)?;
        jail.room.iter_mut().for_each(|room| room.builds_images = true);
        // Landlock forbids mounts. The view keeps the same places read-only.
        jail.writable = None;
        let at = |name: &str| seen.join(name).display().to_string();
        let (home, runtime) = (format!("HOME={}", at("")), format!("XDG_RUNTIME_DIR={}", at("")));
        // It is in a user namespace already, and has to keep its files as an ordinary user does.
        let rootless = [
            "_CONTAINERS_USERNS_CONFIGURED=done",
            "_CONTAINERS_ROOTLESS_UID=1",
            "_CONTAINERS_ROOTLESS_GID=1",
        ];
        let options = [
            "--root",
            &at("store"),
            "--cgroup-manager=cgroupfs",
            "--events-backend=none",
            "--storage-driver=overlay",
        ];
        let words = [&["env", &home, &runtime][..], &rootless, &[&program], &options, arguments].concat();
        let words: Vec<String> = words.into_iter().map(str::to_owned).chain(file.map(at)).collect();
        self.run(&words, shown, (jail, seen))
    }

    /// The jail for this program, and the path at which it sees its temporary files.
    fn jail(&self, program: &str) -> io::Result<(Jail, PathBuf)> {
        build::jail(self.dir, self.temporary, (&shell_words::quote(program), self.rules), self.isolation)
    }

    /// The temporary file of that name, as this process sees it.
    fn own(&self, name: &str) -> PathBuf {
        self.temporary.join("tmp").join(name)
    }

    /// `shown` names the command for the student.
    fn run(&self, words: &[String], shown: &str, jail: (Jail, PathBuf)) -> Outcome<()> {
        let started = build::start(&shell_words::join(words), (self.dir, self.rules), jail, self.log)?;
        let places = (self.dir, self.temporary);
        Ok(started.and_then(|child| build::wait(child, shown, places, self.rules, self.log, self.stop)))
    }
}

/// Whether `written` names the image `offered`, perhaps with its registry.
fn is_same(offered: &str, written: &str) -> bool {
    let [offered, written] = [offered, written].map(|name| name.trim_end_matches(":latest"));
    written == offered
        || written.ends_with(&format!("/{offered}"))
        || offered.ends_with(&format!("/{written}"))
}

fn offer(rules: &ComposeRules) -> String {
    match &rules.images[..] {
        [] => "the images that the rubric offers, which are none".to_owned(),
        images => format!("the images that the rubric offers, {}", list(images, "and")),
    }
}

/// Where the absolute `path` leads within `dir`.
fn inside(dir: &Path, path: &Path) -> Result<PathBuf, Unresolved> {
    resolve(dir, path.strip_prefix(dir).map_err(|_| Unresolved::Outside)?)
}

const LEADS_OUT: &str = "leads out of the submission's folder";

fn check_context(build: &Build, dir: &Path) -> Result<(), String> {
    match inside(dir, &build.context).and(inside(dir, &build.file())) {
        Ok(_) => Ok(()),
        Err(Unresolved::Nothing) => Err("its `build` has no Dockerfile".to_owned()),
        Err(Unresolved::Outside) => Err(format!("its `build` {LEADS_OUT}")),
    }
}

/// Replaces each path by one without links. A service with a path outside `dir` cannot be started, which matters only if it is needed.
fn confine_mounts(project: &mut Project, dir: &Path) {
    for source in project.secrets.values_mut().chain(project.configs.values_mut()) {
        source.file = source.file.take().and_then(|file| inside(dir, &file).ok());
    }
    for Service { volumes, unavailable, .. } in project.services.values_mut() {
        for volume in volumes.iter_mut().filter(|volume| volume.kind == "bind") {
            let source = volume.source.take().unwrap_or_default();
            match inside(dir, Path::new(&source)) {
                Ok(path) => volume.source = Some(path.display().to_string()),
                // An engine would create an empty folder, for all that name it.
                Err(Unresolved::Nothing) => {
                    (volume.kind, volume.source, volume.volume.nocopy) =
                        ("volume".to_owned(), Some(source), true);
                }
                Err(Unresolved::Outside) => {
                    *unavailable = Some(format!("what it mounts at {} {LEADS_OUT}", volume.target))
                }
            }
        }
    }
}
