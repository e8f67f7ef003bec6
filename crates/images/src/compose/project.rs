//! The services of a Compose file (<https://github.com/compose-spec/compose-spec/blob/main/spec.md>).

use std::collections::BTreeMap;
use std::path::PathBuf;

use serde::{Deserialize, Serialize};
use serde_json::Value as Json;

use crate::{Build, Error};

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Project {
    pub name: String,
    pub services: BTreeMap<String, Service>,
    pub secrets: BTreeMap<String, FileSource>,
    pub configs: BTreeMap<String, FileSource>,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Service {
    pub image: Option<String>,
    pub build: Option<ServiceBuild>,
    pub entrypoint: Option<Vec<String>>,
    pub command: Option<Vec<String>>,
    /// Without a value, a variable is not set.
    pub environment: BTreeMap<String, Option<String>>,
    pub user: Option<String>,
    pub working_dir: Option<String>,
    pub hostname: Option<String>,
    pub container_name: Option<String>,
    /// Other services, each perhaps with a further name after a colon.
    pub links: Vec<String>,
    pub networks: BTreeMap<String, Option<Attachment>>,
    pub network_mode: Option<String>,
    pub ports: Vec<Port>,
    pub expose: Vec<String>,
    pub volumes: Vec<Volume>,
    pub secrets: Vec<FileUse>,
    pub configs: Vec<FileUse>,
    pub depends_on: BTreeMap<String, Dependency>,
    pub healthcheck: Option<Healthcheck>,
    pub scale: Option<usize>,
    pub deploy: Option<Deploy>,
    /// Why its image cannot be had, if that was found out beforehand.
    #[serde(rename = "x-unavailable")]
    pub unavailable: Option<String>,
    /// The keys that have no meaning here.
    #[serde(flatten)]
    pub others: BTreeMap<String, Json>,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct ServiceBuild {
    #[serde(flatten)]
    pub build: Build,
    #[serde(flatten)]
    pub others: BTreeMap<String, Json>,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Attachment {
    pub aliases: Vec<String>,
    pub ipv4_address: Option<String>,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Port {
    /// The port in the container.
    pub target: u16,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Volume {
    /// `volume`, `bind` or `tmpfs`.
    #[serde(rename = "type")]
    pub kind: String,
    /// The name of a volume, or an absolute path.
    pub source: Option<String>,
    pub target: String,
    pub read_only: bool,
}

/// Where a secret or a configuration comes from.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct FileSource {
    pub file: Option<PathBuf>,
}

/// Where a service sees a secret or a configuration.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct FileUse {
    pub source: String,
    pub target: Option<String>,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Dependency {
    /// `service_started`, `service_healthy` or `service_completed_successfully`.
    pub condition: String,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Healthcheck {
    pub test: Vec<String>,
    pub disable: bool,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Deploy {
    pub replicas: Option<usize>,
    #[serde(flatten)]
    pub others: BTreeMap<String, Json>,
}

impl Project {
    /// # Errors
    /// It is not what `docker compose config --format json` prints.
    pub fn parse(json: &str) -> Result<Self, Error> {
        // Compose doubles each dollar sign, so that its output is a Compose file again.
        let project = serde_json::from_str(&json.trim_start_matches('\u{feff}').replace("$$", "$"));
        let mut project: Self = project.map_err(|error| {
            let help = "expected what `docker compose config --format json` prints";
            Error::with_help(format!("the services cannot be understood: {error}"), help)
        })?;
        // One build must be one source, however it is spelled.
        for ServiceBuild { build, .. } in project.services.values_mut().filter_map(|it| it.build.as_mut()) {
            build.dockerfile.take_if(|file| file.as_os_str() == "Dockerfile");
        }
        Ok(project)
    }

    /// The text that [`Project::parse`] reads.
    pub fn to_json(&self) -> String {
        // It has only strings as keys.
        serde_json::to_string_pretty(self).unwrap_or_default().replace('$', "$$")
    }
}

impl Service {
    pub fn replicas(&self) -> usize {
        self.deploy.as_ref().and_then(|deploy| deploy.replicas).or(self.scale).unwrap_or(1)
    }
}
