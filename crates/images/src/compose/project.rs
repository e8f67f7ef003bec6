//! The services of a Compose file (<https://github.com/compose-spec/compose-spec/blob/main/spec.md>).

use std::collections::BTreeMap;
use std::net::Ipv4Addr;
use std::path::PathBuf;

use serde::{Deserialize, Serialize};
use serde_json::Value as Json;

use super::keys::{Unusual, find_unusual};
use crate::{Build, Error};

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Project {
    pub name: String,
    pub services: BTreeMap<String, Service>,
    pub networks: BTreeMap<String, Option<Network>>,
    pub volumes: BTreeMap<String, Option<NamedVolume>>,
    pub secrets: BTreeMap<String, FileSource>,
    pub configs: BTreeMap<String, FileSource>,
    /// The keys that do not have the effect that they have under Docker.
    #[serde(rename = "x-unusual")]
    pub unusual: Unusual,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Service {
    pub image: Option<String>,
    pub build: Option<Build>,
    pub pull_policy: Option<String>,
    pub entrypoint: Option<Vec<String>>,
    pub command: Option<Vec<String>>,
    /// Without a value, a variable is not set, also if the image sets it.
    pub environment: BTreeMap<String, Option<String>>,
    pub user: Option<String>,
    pub working_dir: Option<String>,
    pub hostname: Option<String>,
    pub domainname: Option<String>,
    pub container_name: Option<String>,
    /// Other services, each perhaps with a further name after a colon.
    pub links: Vec<String>,
    /// A list of `NAME=ADDRESS`; older versions of Compose print a colon, or a table.
    pub extra_hosts: Json,
    pub networks: BTreeMap<String, Option<Attachment>>,
    pub ports: Vec<Port>,
    pub expose: Vec<String>,
    pub volumes: Vec<Volume>,
    /// Each perhaps with options after a colon.
    pub tmpfs: Vec<String>,
    pub read_only: bool,
    pub secrets: Vec<FileUse>,
    pub configs: Vec<FileUse>,
    pub depends_on: BTreeMap<String, Dependency>,
    pub healthcheck: Option<Healthcheck>,
    pub post_start: Vec<Hook>,
    pub pre_stop: Vec<Hook>,
    pub restart: Option<String>,
    pub stop_signal: Option<String>,
    /// As Go prints it: `1m30s`.
    pub stop_grace_period: Option<String>,
    pub scale: Option<usize>,
    pub deploy: Option<Deploy>,
    /// Why its image cannot be had, if that was found out beforehand.
    #[serde(rename = "x-unavailable")]
    pub unavailable: Option<String>,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Network {
    pub name: Option<String>,
    pub internal: bool,
    pub ipam: Ipam,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Ipam {
    pub config: Vec<Pool>,
}

/// Addresses of either version of IP.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Pool {
    pub subnet: String,
    pub ip_range: Option<String>,
    pub gateway: Option<String>,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Attachment {
    pub aliases: Vec<String>,
    pub ipv4_address: Option<Ipv4Addr>,
    pub priority: i64,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Port {
    /// The port in the container.
    pub target: u16,
    /// A port of the machine, or a range of which each replica gets one.
    #[serde(default)]
    pub published: Json,
    pub host_ip: Option<String>,
    pub protocol: Option<String>,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct NamedVolume {
    pub name: Option<String>,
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
    pub volume: VolumeOptions,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct VolumeOptions {
    pub nocopy: bool,
    pub subpath: Option<PathBuf>,
}

/// Where a secret or a configuration comes from.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct FileSource {
    pub file: Option<PathBuf>,
    pub content: Option<String>,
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
    pub condition: Condition,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Condition {
    #[default]
    #[serde(rename = "service_started")]
    Started,
    #[serde(rename = "service_healthy")]
    Healthy,
    #[serde(rename = "service_completed_successfully")]
    Completed,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Healthcheck {
    pub test: Vec<String>,
    pub disable: bool,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Hook {
    pub command: Vec<String>,
    pub working_dir: Option<String>,
    pub environment: BTreeMap<String, Option<String>>,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Deploy {
    pub replicas: Option<usize>,
    pub restart_policy: Option<RestartPolicy>,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct RestartPolicy {
    pub condition: Option<String>,
}

impl Project {
    /// # Errors
    /// It is not what `docker compose config --format json` prints.
    pub fn parse(json: &str) -> Result<Self, Error> {
        let refuse = |error: serde_json::Error| {
            let help = "expected what `docker compose config --format json` prints";
            Error::with_help(format!("the services cannot be understood: {error}"), help)
        };
        // Compose doubles each dollar sign, so that its output is a Compose file again.
        let json = json.trim_start_matches('\u{feff}').replace("$$", "$");
        let mut project: Self = serde_json::from_str(&json).map_err(refuse)?;
        find_unusual(&serde_json::from_str(&json).map_err(refuse)?, &mut project.unusual);
        // One build must be one source, however it is spelled.
        for build in project.services.values_mut().filter_map(|it| it.build.as_mut()) {
            build.dockerfile.take_if(|file| file.as_os_str() == "Dockerfile");
        }
        // One service may build the image that others name.
        let tag = |service: &Service| Some(service.image.as_ref()?.trim_end_matches(":latest").to_owned());
        let builds = project.services.values().filter_map(|service| tag(service).zip(service.build.clone()));
        let builds: BTreeMap<String, Build> = builds.collect();
        for service in project.services.values_mut().filter(|service| service.build.is_none()) {
            service.build = tag(service).and_then(|tag| builds.get(&tag).cloned());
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

    /// Each name of `extra_hosts` with its address.
    pub fn extra_hosts(&self) -> Vec<(&str, &str)> {
        let listed = self.extra_hosts.as_array().into_iter().flatten().filter_map(Json::as_str);
        let named = self.extra_hosts.as_object().into_iter().flatten();
        let listed = listed.filter_map(|line| line.split_once('=').or_else(|| line.split_once(':')));
        listed.chain(named.filter_map(|(name, address)| Some((name.as_str(), address.as_str()?)))).collect()
    }
}

impl Port {
    pub fn is_tcp(&self) -> bool {
        self.protocol.as_deref().is_none_or(|protocol| protocol == "tcp")
    }

    /// The port of the machine for the replica with this index. `None`: the engine would choose one.
    pub fn published(&self, replica: usize) -> Option<u16> {
        let text = self.published.as_str().map_or_else(|| self.published.to_string(), str::to_owned);
        let (first, last) = text.split_once('-').unwrap_or((&text, &text));
        (first.parse().ok()?..=last.parse().ok()?).nth(replica).filter(|port| *port > 0)
    }
}
