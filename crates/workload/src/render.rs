//! Renders a node's command line, environment and files when its ports are known.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::path::{Path, PathBuf};

use config::built_in::program_instead_of;
use minijinja::Value;

use super::command::{OWN_FILE, absolute_words, absolute_words_if, check_script, find_command};
use super::template::{self, TemplateError};
use super::{Action, ClusterSpec, NodeFile, SetupStep, Workload};

/// The values that templates of a node can use.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NodeFacts {
    /// The address to listen on.
    pub host: String,
    /// The port to listen on.
    pub port: u16,
    /// Further ports by name, see [`ClusterSpec::ports`].
    pub ports: BTreeMap<String, u16>,
    /// Its own directory, absolute.
    pub dir: PathBuf,
    pub peers: Vec<PeerFacts>,
}

/// A peer of a node, with the addresses that this node must use.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PeerFacts {
    pub id: String,
    /// Its address.
    pub host: String,
    pub port: u16,
    pub ports: BTreeMap<String, u16>,
}

/// The rendered templates of a node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RenderedNode {
    /// The program (a name for PATH or an absolute path) and its arguments; never empty.
    pub argv: Vec<String>,
    /// Additional environment variables.
    pub env: BTreeMap<String, String>,
    /// The contents of files in its directory, by relative path.
    pub files: BTreeMap<String, String>,
}

/// A template that cannot be rendered.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RenderError {
    /// `cluster.command`, `cluster.env.NAME`, `cluster.files.NAME`.
    pub key: String,
    /// What is wrong.
    pub error: TemplateError,
}

impl std::fmt::Display for RenderError {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "`{}` {} ({})", self.key, self.error.message, self.error.hint)
    }
}

impl std::error::Error for RenderError {}

/// Renders the templates of the node with this index.
///
/// # Errors
/// Rare after validation, which renders with example facts: a template may fail with these facts alone.
pub fn render_node(
    workload: &Workload,
    node_index: usize,
    facts: &NodeFacts,
) -> Result<RenderedNode, RenderError> {
    let mut node = render_with(&workload.cluster, &workload.vars, node_index, facts)?;
    let bases = bases(&workload.cluster, &workload.file);
    let bases: Vec<&Path> = bases.iter().map(PathBuf::as_path).collect();
    let RenderedNode { argv, files, .. } = &mut node;
    let will_exist = |path: &Path| path.exists() || is_copied(&workload.cluster, &facts.dir, path);
    absolute_words_if(argv, &bases, |name| is_own(&workload.cluster, files, name), will_exist);
    Ok(node)
}

/// Whether `cluster.copy` will put a file at `path` in the node's directory `dir`, which is still empty.
fn is_copied(cluster: &ClusterSpec, dir: &Path, path: &Path) -> bool {
    let (Some(copy), Ok(dir)) = (&cluster.copy, dir.canonicalize()) else { return false };
    let top = path.ancestors().find(|above| above.canonicalize().is_ok_and(|above| above == dir));
    top.and_then(|top| path.strip_prefix(top).ok()).is_some_and(|inner| copy.join(inner).exists())
}

/// Whether a node's working directory will have a file of that name: copied, or created from a template.
fn is_own(cluster: &ClusterSpec, files: &BTreeMap<String, String>, name: &str) -> bool {
    let written = || files.contains_key(name.strip_prefix("./").unwrap_or(name));
    cluster.cwd.is_none() && written() || own_copy(cluster).is_some_and(|copy| copy.join(name).exists())
}

/// The folder whose copy is the node's working directory, if any.
fn own_copy(cluster: &ClusterSpec) -> Option<&PathBuf> {
    cluster.copy.as_ref().filter(|_| cluster.cwd.is_none())
}

/// Where relative paths in a command are searched: `cluster.cwd` or `cluster.copy`, the workload's folder, the current
/// directory.
pub(super) fn bases(cluster: &ClusterSpec, file: &Path) -> Vec<PathBuf> {
    let workload_dir = file.parent().filter(|dir| !dir.as_os_str().is_empty()).unwrap_or(Path::new("."));
    let mut bases: Vec<PathBuf> = cluster.cwd.iter().chain(own_copy(cluster)).cloned().collect();
    bases.extend([workload_dir.to_owned(), PathBuf::from(".")]);
    bases
}

/// Renders the command line of a setup step; `facts` are those of its node.
///
/// # Errors
/// Rare after validation, which renders with example facts: a template may fail with these facts alone.
pub fn render_setup(
    workload: &Workload,
    step: &SetupStep,
    facts: &NodeFacts,
) -> Result<Vec<String>, TemplateError> {
    let mut argv = render_step(&workload.cluster, &workload.vars, step, facts)?;
    let bases = bases(&workload.cluster, &workload.file);
    let bases: Vec<&Path> = bases.iter().map(PathBuf::as_path).collect();
    absolute_words(&mut argv, &bases, |name| is_own(&workload.cluster, &BTreeMap::new(), name));
    Ok(argv)
}

/// Like [`render_setup`], but does not make paths absolute.
pub(super) fn render_step(
    cluster: &ClusterSpec,
    vars: &BTreeMap<String, String>,
    step: &SetupStep,
    facts: &NodeFacts,
) -> Result<Vec<String>, TemplateError> {
    let values = values(cluster, vars, step.node, facts);
    match &step.action {
        Action::Run(command) => words(&template::render(command, &values)?),
        Action::Request { method, path, body } => {
            let path = template::render(path, &values)?;
            let body = body.as_ref().map(|body| template::render(body, &values)).transpose()?;
            let node = format!("http://{}:{}", facts.host, facts.port);
            // An election may be in progress. Stop retrying in time to report the refusal.
            let retry = (cluster.ready_within.as_secs_f64() * 0.8).to_string();
            let argv =
                [&harness_path(), "client", "--node", &node, "--retry", &retry, "request", method, &path];
            Ok(argv.map(str::to_owned).into_iter().chain(body).collect())
        }
    }
}

/// Renders the command line of a client program, and checks that it can be run. Relative paths are searched in `bases`.
pub(super) fn render_program(
    command: &str,
    vars: &BTreeMap<String, String>,
    bases: &[&Path],
) -> Result<Vec<String>, TemplateError> {
    let mut values: BTreeMap<String, Value> =
        vars.iter().map(|(name, value)| (name.clone(), Value::from(value.clone()))).collect();
    values.insert("harness".to_owned(), Value::from(harness_word()));
    let mut argv = words(&template::render(command, &values)?)?;
    let found = find_command(&argv[0], bases, std::env::var_os("PATH").as_deref());
    let is_built_in = |name: &str| bases.iter().any(|base| program_instead_of(&base.join(name)).is_some());
    found.and_then(|_| check_script(&argv, bases, is_built_in)).map_err(|error| TemplateError {
        message: format!("cannot be run: {}", error.message),
        hint: error.hint.unwrap_or_default(),
        range: None,
    })?;
    absolute_words(&mut argv, bases, |_| false);
    Ok(argv)
}

/// Splits a command line into words as a shell does; at least one.
fn words(text: &str) -> Result<Vec<String>, TemplateError> {
    let bad = |message: &str, hint: &str| TemplateError {
        message: message.to_owned(),
        hint: hint.to_owned(),
        range: None,
    };
    if text.contains('\0') {
        return Err(bad("holds a NUL character", "expected text"));
    }
    let argv = shell_words::split(text)
        .map_err(|_| bad("has a quote that is not closed", "expected words as a shell splits them"))?;
    if argv.first().is_none_or(String::is_empty) {
        return Err(bad("is empty", "expected a program and its arguments"));
    }
    Ok(argv)
}

/// Example values for validation.
pub(super) fn example_facts(cluster: &ClusterSpec, node_index: usize) -> NodeFacts {
    let port = |index: usize| cluster.port_of(index, cluster.port.unwrap_or(8000));
    let ports = |index: usize| {
        let at = |(name, offset): &(String, u16)| (name.clone(), port(index).saturating_add(*offset));
        cluster.ports.iter().map(at).collect::<BTreeMap<_, _>>()
    };
    let peer = |(index, id): (usize, &String)| PeerFacts {
        id: id.clone(),
        host: "127.0.0.1".into(),
        port: port(index),
        ports: ports(index),
    };
    let others = cluster.nodes.iter().enumerate().filter(|(index, _)| *index != node_index);
    NodeFacts {
        host: "127.0.0.1".to_owned(),
        port: port(node_index),
        ports: ports(node_index),
        dir: PathBuf::from("/tmp/nodes").join(&cluster.nodes[node_index]),
        peers: others.map(peer).collect(),
    }
}

/// Like [`render_node`], but does not make paths absolute.
pub(super) fn render_with(
    cluster: &ClusterSpec,
    vars: &BTreeMap<String, String>,
    node_index: usize,
    facts: &NodeFacts,
) -> Result<RenderedNode, RenderError> {
    let fail = |key: &str, error| RenderError { key: key.to_owned(), error };
    let bad = |message: String, hint: &str| TemplateError { message, hint: hint.to_owned(), range: None };
    let mut values = values(cluster, vars, node_index, facts);
    let text = template::render(&cluster.command, &values).map_err(|error| fail("cluster.command", error))?;
    let argv = words(&text).map_err(|error| fail("cluster.command", error))?;
    // Quoted only in the command, which is split into words.
    values.insert("dir".to_owned(), Value::from(facts.dir.display().to_string()));
    values.insert("harness".to_owned(), Value::from(harness_path()));
    let mut total = 0;
    let mut render = |template: &str| template::count(template::render(template, &values)?, &mut total);
    let mut env = BTreeMap::new();
    for (name, template) in &cluster.env {
        let key = format!("cluster.env.{name}");
        let value = render(template).map_err(|error| fail(&key, error))?;
        if value.contains('\0') {
            return Err(fail(&key, bad("holds a NUL character".into(), "expected text")));
        }
        env.insert(name.clone(), value);
    }
    let mut files = BTreeMap::new();
    for NodeFile { name, template } in &cluster.files {
        let key = format!("cluster.files.{name}");
        let mut text = render(template).map_err(|error| fail(&key, error))?;
        // Rendering removes the last newline.
        if template.ends_with('\n') {
            text.push('\n');
        }
        files.insert(name.clone(), text);
    }
    Ok(RenderedNode { argv, env, files })
}

/// Whether the rendered command can be run.
pub(super) fn check_command(
    cluster: &ClusterSpec,
    node: &RenderedNode,
    bases: &[PathBuf],
) -> Result<(), super::command::CommandError> {
    let bases: Vec<&Path> = bases.iter().map(PathBuf::as_path).collect();
    let path = node.env.get("PATH").map(OsString::from).or_else(|| std::env::var_os("PATH"));
    let Some(program) = node.argv.first() else { return Ok(()) };
    // The first is the node's working directory.
    let bases = |word: Option<&String>| match word.is_some_and(|word| word.starts_with(OWN_FILE)) {
        true => &bases[..1],
        false => &bases[..],
    };
    find_command(program, bases(Some(program)), path.as_deref())?;
    check_script(&node.argv, bases(node.argv.get(1)), |name| is_own(cluster, &node.files, name))
}

/// The path of this executable, quoted for a command line.
pub(super) fn harness_word() -> String {
    shell_words::quote(&harness_path()).into_owned()
}

impl Workload {
    /// Whether `vars.node` starts one of the nodes that are part of this program.
    pub fn runs_bundled_nodes(&self) -> bool {
        self.vars.get("node").is_some_and(|command| command.starts_with(&(harness_word() + " node ")))
    }
}

fn harness_path() -> String {
    std::env::current_exe().map_or_else(|_| "harness".to_owned(), |path| path.display().to_string())
}

fn values(
    cluster: &ClusterSpec,
    vars: &BTreeMap<String, String>,
    node_index: usize,
    facts: &NodeFacts,
) -> BTreeMap<String, Value> {
    let described = |peer: &PeerFacts| {
        Value::from(BTreeMap::from([
            ("id", Value::from(peer.id.clone())),
            ("host", Value::from(peer.host.clone())),
            ("port", Value::from(peer.port)),
            ("ports", Value::from(peer.ports.clone())),
            ("url", Value::from(format!("http://{}:{}", peer.host, peer.port))),
        ]))
    };
    let peers: Vec<Value> = facts.peers.iter().map(described).collect();
    let joined = |before: &str| {
        let each = facts.peers.iter().map(|peer| format!("{before}{}:{}", peer.host, peer.port));
        Value::from(each.collect::<Vec<_>>().join(","))
    };
    let id = cluster.nodes.get(node_index).cloned().unwrap_or_default();
    let itself =
        PeerFacts { id: id.clone(), host: facts.host.clone(), port: facts.port, ports: facts.ports.clone() };
    // Peers are in the nodes' order, with this one left out.
    let mut all = peers.clone();
    all.insert(node_index.min(all.len()), described(&itself));
    let dir = facts.dir.display().to_string();
    let mut values: BTreeMap<String, Value> =
        vars.iter().map(|(name, value)| (name.clone(), Value::from(value.clone()))).collect();
    values.extend([
        ("id".to_owned(), Value::from(id)),
        ("index".to_owned(), Value::from(node_index)),
        ("host".to_owned(), Value::from(facts.host.clone())),
        ("port".to_owned(), Value::from(facts.port)),
        ("ports".to_owned(), Value::from(facts.ports.clone())),
        ("peers".to_owned(), Value::from(peers)),
        ("peer_urls".to_owned(), joined("http://")),
        ("peer_addresses".to_owned(), joined("")),
        ("all".to_owned(), Value::from(all)),
        ("dir".to_owned(), Value::from(shell_words::quote(&dir).into_owned())),
        ("harness".to_owned(), Value::from(harness_word())),
    ]);
    values
}
