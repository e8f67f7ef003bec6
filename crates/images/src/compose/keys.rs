//! What becomes of each key of the Compose specification. A key that is not listed here counts as a difference.
//!
//! Some things differ from Docker for every file. Hooks and health checks do not see the node's processes.
//! The default host name is the service's. A `tmpfs` has no size. A node has no capabilities, and raw sockets
//! only for ICMP.
//!
//! If a new key is to act as under Docker, ask for its effect in a file of `tests/docker/`. `compare.py`
//! there prints the answers of both.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value as Json;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Treatment {
    /// It has the effect that it has under Docker, which may be none on what a container sees.
    Same,
    /// With the remedy.
    Refused(&'static str),
    /// A limit or a restriction that is not enforced, which cannot make a right system fail.
    Lifted,
    /// It is ignored, and a right system may fail for that.
    Differs,
}

use Treatment::{Differs, Lifted, Refused, Same};

const PREBUILT: &str = "build the image with Compose, and give the service only that `image`";
const OWN_NETWORK: &str = "each node needs a network of its own, or no fault could part them: remove it, and let the \
                           services reach each other by name";

/// Keys by the path of their table, in which `*` stands for any name. A table that has no row here is treated as a whole.
pub const KEYS: &[(&str, Treatment, &str)] = &[
    ("", Same, "version name include"),
    ("", Differs, "models"),
    (
        "services.*",
        Same,
        "annotations attach command container_name develop dns_opt domainname entrypoint env_file environment expose extends \
         extra_hosts hostname image init label_file labels links logging platform profiles pull_policy pull_refresh_after \
         read_only restart scale stdin_open stop_grace_period stop_signal tmpfs tty user working_dir",
    ),
    (
        "services.*",
        Lifted,
        "blkio_config cap_drop cgroup_parent cpu_count cpu_percent cpu_period cpu_quota cpu_rt_period cpu_rt_runtime cpu_shares \
         cpus cpuset group_add mem_limit mem_reservation mem_swappiness memswap_limit oom_kill_disable oom_score_adj pids_limit \
         security_opt shm_size storage_opt ulimits",
    ),
    (
        "services.*",
        Differs,
        "cap_add cgroup credential_spec device_cgroup_rules devices dns dns_search external_links gpus ipc isolation \
         mac_address models pid privileged runtime sysctls use_api_socket userns_mode uts",
    ),
    ("services.*", Refused(OWN_NETWORK), "network_mode"),
    ("services.*", Refused("give the volume a name, and list it in both services"), "volumes_from"),
    ("services.*", Refused("give the service an `image` instead"), "provider"),
    (
        "services.*.build",
        Same,
        "args cache_from cache_to context dockerfile labels no_cache platforms provenance pull sbom tags target",
    ),
    ("services.*.build", Lifted, "entitlements extra_hosts isolation network privileged shm_size ulimits"),
    ("services.*.build", Refused(PREBUILT), "additional_contexts dockerfile_inline secrets ssh"),
    ("services.*.configs", Same, "source target"),
    ("services.*.configs", Lifted, "gid mode uid"),
    ("services.*.depends_on.*", Same, "condition required restart"),
    ("services.*.deploy", Same, "endpoint_mode labels mode placement replicas rollback_config update_config"),
    ("services.*.deploy.resources", Lifted, "limits"),
    ("services.*.deploy.resources.reservations", Lifted, "cpus memory"),
    ("services.*.deploy.resources.reservations", Differs, "devices generic_resources"),
    ("services.*.deploy.restart_policy", Same, "condition delay window"),
    ("services.*.deploy.restart_policy", Lifted, "max_attempts"),
    ("services.*.healthcheck", Same, "disable test"),
    ("services.*.healthcheck", Lifted, "interval retries start_interval start_period timeout"),
    ("services.*.networks.*", Same, "aliases gw_priority ipv4_address priority"),
    ("services.*.networks.*", Differs, "driver_opts interface_name ipv6_address link_local_ips mac_address"),
    ("services.*.ports", Same, "app_protocol host_ip mode name protocol published target"),
    ("services.*.post_start", Same, "command environment working_dir"),
    ("services.*.post_start", Lifted, "user"),
    ("services.*.post_start", Differs, "privileged"),
    ("services.*.pre_stop", Same, "command environment working_dir"),
    ("services.*.pre_stop", Lifted, "user"),
    ("services.*.pre_stop", Differs, "privileged"),
    ("services.*.secrets", Same, "source target"),
    ("services.*.secrets", Lifted, "gid mode uid"),
    ("services.*.volumes", Same, "consistency read_only source target type"),
    ("services.*.volumes", Lifted, "tmpfs"),
    ("services.*.volumes", Refused("copy these files into the service's image"), "image"),
    ("services.*.volumes.bind", Same, "create_host_path propagation recursive selinux"),
    ("services.*.volumes.volume", Same, "labels nocopy subpath"),
    ("networks.*", Same, "attachable internal labels name"),
    ("networks.*", Differs, "driver driver_opts enable_ipv4 enable_ipv6 external"),
    ("networks.*.ipam", Differs, "driver options"),
    ("networks.*.ipam.config", Same, "aux_addresses gateway ip_range subnet"),
    ("volumes.*", Same, "labels name"),
    ("volumes.*", Differs, "external"),
    ("volumes.*", Refused("use a plain volume, a path or a `tmpfs`"), "driver driver_opts"),
    ("secrets.*", Same, "file labels name"),
    (
        "secrets.*",
        Refused("give it `file`, with a path in the project"),
        "driver driver_opts environment external template_driver",
    ),
    ("configs.*", Same, "content file labels name"),
    ("configs.*", Refused("give it `file` or `content`"), "environment external template_driver"),
];

/// Values with which a key changes nothing.
const USUAL: [(&str, &[&str]); 7] = [
    ("services.*.network_mode", &["bridge", "default"]),
    ("services.*.ipc", &["private", "shareable"]),
    ("services.*.cgroup", &["private"]),
    ("services.*.runtime", &["runc"]),
    ("networks.*.driver", &["bridge", "overlay"]),
    ("networks.*.ipam.driver", &["default"]),
    ("volumes.*.driver", &["local"]),
];

fn rows() -> impl Iterator<Item = (String, Treatment)> {
    KEYS.iter().flat_map(|(table, treatment, keys)| {
        keys.split_whitespace().map(|key| (joined(table, key), *treatment))
    })
}

fn joined(table: &str, key: &str) -> String {
    if table.is_empty() { key.to_owned() } else { format!("{table}.{key}") }
}

/// The paths of all keys of the specification.
pub fn paths() -> impl Iterator<Item = String> {
    rows().map(|(path, _)| path)
}

/// Of the key with this path, as in [`KEYS`].
pub fn treatment(path: &str) -> Treatment {
    rows().find(|(known, _)| known == path).map_or(Differs, |(_, treatment)| treatment)
}

/// The paths of the keys that are not [`Treatment::Same`], by what has them, such as `services.kv`. Those of the top level are
/// under an empty name.
pub(super) type Unusual = BTreeMap<String, BTreeSet<String>>;

pub(super) fn find_unusual(project: &Json, found: &mut Unusual) {
    let same: BTreeSet<String> =
        rows().filter(|(_, treatment)| *treatment == Same).map(|(path, _)| path).collect();
    let has_rows =
        |path: &str| KEYS.iter().any(|(table, ..)| format!("{table}.").starts_with(&format!("{path}.")));
    let mut open = vec![(String::new(), String::new(), project)];
    while let Some((owner, path, value)) = open.pop() {
        let is_usual =
            |(known, values): &(&str, &[&str])| *known == path && values.iter().any(|usual| value == usual);
        match value {
            Json::Null => {}
            // Only this one is on unless it is switched off.
            Json::Bool(truth) if *truth == path.ends_with(".enable_ipv4") => {}
            Json::Array(items) => open.extend(items.iter().map(|item| (owner.clone(), path.clone(), item))),
            Json::Object(table) if path.is_empty() || table.is_empty() || has_rows(&path) => {
                let has_names = has_rows(&joined(&path, "*"));
                for (key, value) in table.iter().filter(|(key, _)| has_names || !key.starts_with("x-")) {
                    let owner =
                        if has_names && owner.is_empty() { joined(&path, key) } else { owner.clone() };
                    open.push((owner, joined(&path, if has_names { "*" } else { key }), value));
                }
            }
            _ if same.contains(&path) || USUAL.iter().any(is_usual) => {}
            _ => _ = found.entry(owner).or_default().insert(path),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_key_is_passed_over_at_any_depth() {
        let project = serde_json::json!({
            "name": "p", "x-any": 1, "novel": 1,
            "services": { "x-kv": {
                "image": "kv", "privileged": false, "network_mode": "bridge", "environment": { "novel": "1" }, "cap_add": [],
                "novel": { "a": 1 }, "cpus": 2, "networks": { "n": { "mac_address": "m" }, "plain": null },
                "volumes": [{ "target": "/a", "volume": { "nocopy": true, "novel": true } }],
            } },
            "networks": { "n": { "driver": "macvlan", "enable_ipv4": false, "enable_ipv6": false, "ipam": {} } },
        });
        let mut found = Unusual::new();
        find_unusual(&project, &mut found);
        let found: Vec<_> = found
            .iter()
            .flat_map(|(owner, paths)| paths.iter().map(move |path| (&**owner, &**path, treatment(path))))
            .collect();
        assert_eq!(
            found,
            [
                ("", "novel", Differs),
                ("networks.n", "networks.*.driver", Differs),
                ("networks.n", "networks.*.enable_ipv4", Differs),
                ("services.x-kv", "services.*.cpus", Lifted),
                ("services.x-kv", "services.*.networks.*.mac_address", Differs),
                ("services.x-kv", "services.*.novel", Differs),
                ("services.x-kv", "services.*.volumes.volume.novel", Differs),
            ]
        );
    }
}
