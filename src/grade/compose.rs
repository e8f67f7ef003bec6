//! Prepares a submission that is started by its Compose file.
//!
//! The file and its Dockerfiles are untrusted. Compose reads it, and podman builds, in the jail of a build. What the runs get is a
//! project of their own beside the submission's folder, with unpacked images and with no path that leads elsewhere.

use std::collections::HashMap;
use std::fs::{self, File};
use std::io::{self, Read as _};
use std::path::{Path, PathBuf};

use super::prepare::{self, BuildIsolation};
use super::rubric::{ComposeRules, SubmissionRules};
use super::tree;
use crate::document::{MAX_FILE_BYTES, list};
use crate::images::compose::{self, Project, Service};
use crate::images::engine::{Engine, HOW_TO_INSTALL};
use crate::images::{self, Build, Source, archive};
use crate::sandbox::Jail;
use crate::workload::{Unresolved, find_command, resolve};

/// The most images that are built for one submission.
const MOST_BUILDS: usize = 8;

/// What a run gets instead of `--node`, for the submission in `dir`.
pub(super) fn setting(dir: &Path) -> String {
    format!("compose.file={}", toml::Value::from(project_file(dir).display().to_string()))
}

/// Beside the submission's folder, where no build can write.
fn project_file(dir: &Path) -> PathBuf {
    dir.with_file_name("compose.json")
}

/// Checks that such submissions can be graded here, and gets the images that the rubric offers.
///
/// # Errors
/// What this machine lacks.
pub fn check_machine(rules: &ComposeRules, isolation: &crate::sandbox::Isolation) -> Result<(), String> {
    if !isolation.rooms || isolation.root {
        return Err(format!(
            "a submission's images are built only in namespaces of their own: {}",
            isolation.missing_namespaces()
        ));
    }
    compose::command(&[]).map_err(|error| error.to_string())?;
    podman().map_err(|error| error.to_string())?;
    let fetch = |name: &String| Engine::find()?.fetch(name).map(drop);
    rules.images.iter().try_for_each(fetch).map_err(|error| error.to_string())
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
            service.unavailable =
                service.build.as_ref().and_then(|it| check_context(&it.build, self.dir).err());
        }
        let mut built: HashMap<Build, PathBuf> = HashMap::new();
        for service in project.services.values_mut() {
            let name = service.image.take().unwrap_or_default();
            let is_offered =
                |known: &&String| known.trim_end_matches(":latest") == name.trim_end_matches(":latest");
            let folder = match (&service.build, offered.images.iter().find(is_offered)) {
                _ if service.unavailable.is_some() => continue,
                (Some(build), _) if built.contains_key(&build.build) => built[&build.build].clone(),
                (Some(_), _) if built.len() == MOST_BUILDS => {
                    return Ok(Err(format!("it has more than {MOST_BUILDS} images to build")));
                }
                (Some(build), _) => match self.build(&build.build, built.len(), offered)? {
                    Ok(folder) => built.entry(build.build.clone()).or_insert(folder).clone(),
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
        if let Err(why) = prepare::check_build(self.dir) {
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
        let (mut jail, seen) = self.jail(&words)?;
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

    /// Builds and unpacks the image with this number, and returns its folder.
    fn build(&self, build: &Build, number: usize, offered: &ComposeRules) -> Outcome<PathBuf> {
        let (mut jail, seen) = self.jail(&[podman()?.display().to_string()])?;
        jail.room.iter_mut().for_each(|room| room.builds_images = true);
        // Landlock forbids mounts. The view keeps the same places read-only.
        jail.writable = None;
        let at = |name: &str| seen.join(name).display().to_string();
        let podman = |more: Vec<String>| {
            let (home, store, run) = (format!("HOME={}", at("")), at("store"), at("run"));
            let runtime = format!("XDG_RUNTIME_DIR={run}");
            let words = [
                "env",
                &home,
                &runtime,
                "_CONTAINERS_USERNS_CONFIGURED=done",
                "podman",
                "--root",
                &store,
                "--runroot",
                &run,
            ];
            let options = [
                "--tmpdir",
                &run,
                "--cgroup-manager=cgroupfs",
                "--events-backend=none",
                "--storage-driver=overlay",
            ];
            words.into_iter().chain(options).map(str::to_owned).chain(more).collect::<Vec<_>>()
        };
        let mut steps = Vec::new();
        if number == 0 {
            // The grader's other images may be private, so the build gets a store of its own.
            for (number, name) in offered.images.iter().enumerate() {
                let file = format!("base-{number}.tar");
                Engine::find()
                    .and_then(|engine| engine.save(name, &self.own(&file)))
                    .map_err(io::Error::other)?;
                fs::set_permissions(self.own(&file), std::os::unix::fs::PermissionsExt::from_mode(0o644))?;
                steps.push(podman(["load", "--quiet", "--input", &at(&file)].map(str::to_owned).into()));
            }
        }
        let (tag, saved) = (format!("submission-{number}"), format!("image-{number}.tar"));
        let mut building: Vec<String> =
            build.arguments(&tag).iter().map(|word| word.display().to_string()).collect();
        let pull = if self.rules.build_network { "--pull=missing" } else { "--pull=never" };
        building.splice(
            1..1,
            ["--isolation=chroot", "--network=host", "--format=docker", "--layers=false", pull]
                .map(str::to_owned),
        );
        steps.extend([
            podman(building),
            podman(["save", "--quiet", "--output", &at(&saved), &tag].map(str::to_owned).into()),
        ]);
        let shown = format!(
            "podman build {}",
            build.file().strip_prefix(self.dir).unwrap_or(&build.file()).display()
        );
        let loads = steps.len() - 2;
        for (at, step) in steps.iter().enumerate() {
            match self.run(step, &shown, (jail.clone(), seen.clone()))? {
                Ok(()) => {}
                // Nothing of the submission has run yet.
                Err(why) if at < loads && !(self.stop)() => {
                    let said = prepare::tail(&mut self.log.try_clone()?)?.join("\n");
                    return Err(io::Error::other(format!(
                        "podman does not work in the jail of a build: {why}\n{said}"
                    )));
                }
                Err(why) => return Ok(Err(format!("{why}; it can build on {}", offer(offered)))),
            }
        }
        let (file, folder) = (self.own(&saved), self.dir.with_file_name(format!("image-{number}")));
        if !file.symlink_metadata().is_ok_and(|about| about.is_file()) {
            return Ok(Err(format!("`{shown}` has left no image")));
        }
        Ok(archive::unpack(&file, &folder).map(|()| folder).map_err(|error| error.what))
    }

    /// The jail for this program, and the path at which it sees its temporary files.
    fn jail(&self, words: &[String]) -> io::Result<(Jail, PathBuf)> {
        prepare::jail(self.dir, self.temporary, (&shell_words::join(&words[..1]), self.rules), self.isolation)
    }

    /// The temporary file of that name, as this process sees it.
    fn own(&self, name: &str) -> PathBuf {
        self.temporary.join("tmp").join(name)
    }

    /// `shown` names the command for the student.
    fn run(&self, words: &[String], shown: &str, jail: (Jail, PathBuf)) -> Outcome<()> {
        let started = prepare::start(&shell_words::join(words), (self.dir, self.rules), jail, self.log)?;
        let places = (self.dir, self.temporary);
        Ok(started.and_then(|child| prepare::wait(child, shown, places, self.rules, self.log, self.stop)))
    }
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
            match inside(dir, Path::new(&volume.source.take().unwrap_or_default())) {
                Ok(path) => volume.source = Some(path.display().to_string()),
                // An engine would create it.
                Err(Unresolved::Nothing) => volume.kind = "volume".to_owned(),
                Err(Unresolved::Outside) => {
                    *unavailable = Some(format!("what it mounts at {} {LEADS_OUT}", volume.target))
                }
            }
        }
    }
}
