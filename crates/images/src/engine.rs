//! podman or Docker, as far as they make images.

use std::ffi::OsStr;
use std::path::Path;
use std::sync::OnceLock;

use crate::tool::Tool;
use crate::{Build, Error};

/// Names the engine's command, which may have arguments.
const VARIABLE: &str = "HARNESS_ENGINE";

pub const HOW_TO_INSTALL: &str =
    "install podman: `sudo apt-get install podman uidmap`, or `sudo dnf install podman`";

#[derive(Debug)]
pub struct Engine(Tool);

impl Engine {
    /// The first that answers. Docker's client is often installed without a daemon that this user may ask.
    pub fn find() -> Result<&'static Self, Error> {
        static FOUND: OnceLock<Option<Engine>> = OnceLock::new();
        let answers = |tool: &Tool| tool.run(&["version"], "").is_ok();
        let found = FOUND.get_or_init(|| Tool::find(VARIABLE, &["docker", "podman"], answers).map(Engine));
        found.as_ref().ok_or_else(|| {
            Error::with_help("neither `docker version` nor `podman version` succeeds here", HOW_TO_INSTALL)
        })
    }

    /// The id of the image of that name, if the engine has one.
    pub(crate) fn id(&self, name: &str) -> Option<String> {
        let [id, _] = self.0.run(&["image", "inspect", "--format", "{{.Id}}", "--", name], "").ok()?;
        let id = id.trim().trim_start_matches("sha256:");
        (!id.is_empty() && id.bytes().all(|byte| byte.is_ascii_hexdigit())).then(|| id.to_owned())
    }

    /// The id of the image, which is pulled if the engine does not have it.
    pub fn fetch(&self, name: &str) -> Result<String, Error> {
        if let Some(id) = self.id(name) {
            return Ok(id);
        }
        self.announce(format_args!("pulling {}", name.escape_debug()));
        let failure = format!("the image {name} is not here, and cannot be pulled");
        self.0.run(&["pull", "--", name], &failure)?;
        self.id(name).ok_or_else(|| Error::new(failure))
    }

    /// Returns the image's id.
    pub(crate) fn build(&self, build: &Build, tag: &str) -> Result<String, Error> {
        let file = build.file().display().to_string();
        self.announce(format_args!("building {}", file.escape_debug()));
        self.0.run(&build.arguments(tag), &format!("the build of {file} failed"))?;
        self.id(tag).ok_or_else(|| Error::new(format!("the build of {file} has left no image {tag}")))
    }

    /// Writes the image to a new file.
    pub fn save(&self, image: &str, to: &Path) -> Result<(), Error> {
        let arguments: [&OsStr; 5] =
            ["save".as_ref(), "--output".as_ref(), to.as_ref(), "--".as_ref(), image.as_ref()];
        self.0.run(&arguments, &format!("the image {image} cannot be saved")).map(drop)
    }

    /// These steps can take minutes.
    fn announce(&self, work: std::fmt::Arguments<'_>) {
        use std::io::Write as _;
        let _ = writeln!(std::io::stderr(), "{work} with {}", self.0.0[0]);
    }
}
