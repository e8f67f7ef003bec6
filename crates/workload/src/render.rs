//! Renders a node's command line, environment and files when its ports are known.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::path::{Path, PathBuf};

use config::built_in::program_instead_of;
use minijinja::Value;

use super::command::{CommandError, OWN_FILE, absolute_words, absolute_words_if, check_script, find_command};
use super::layout::{Layout, NodeFacts, Situation};
use super::template::{self, TemplateError};
use super::{ClusterSpec, Job, NodeFile, Workload};
use checks::Capability;
use clients::client::steps::StepRequest;

/// The name and the text of each built-in file that a command names.
type BuiltIn = Vec<(String, &'static str)>;

/// The start of a range of Unicode for private use. While a command is split into words, it holds the punctuation of kept output.
const SHIELD: u32 = 0xF_0000;

/// The rendered templates of a node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RenderedNode {
    /// The program (a name for PATH or an absolute path) and its arguments; never empty.
    pub argv: Vec<String>,
    /// Additional environment variables.
    pub env: BTreeMap<String, String>,
    /// The contents of files in its directory, by relative path.
    pub files: BTreeMap<String, String>,
    /// The files of its image.
    pub image: Option<PathBuf>,
    /// The variables of the commands that run beside its image, if they do.
    pub outside: Option<BTreeMap<String, String>>,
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
    render_node_in(workload, node_index, facts, &workload.layout().first_situation())
}

/// Like [`render_node`], for a later start.
///
/// # Errors
/// As for [`render_node`].
pub fn render_node_in(
    workload: &Workload,
    place: usize,
    facts: &NodeFacts,
    now: &Situation,
) -> Result<RenderedNode, RenderError> {
    let layout = workload.layout();
    let (mut node, spec) = (render_with(&layout, place, facts, now)?, layout.spec_of(place).0);
    let bases = bases(spec, &workload.file);
    let bases: Vec<&Path> = bases.iter().map(PathBuf::as_path).collect();
    let RenderedNode { argv, files, .. } = &mut node;
    let will_exist = |path: &Path| path.exists() || is_copied(spec, &facts.dir, path);
    if spec.container.is_none() {
        absolute_words_if(argv, &bases, |name| is_own(spec, files, name), will_exist);
    }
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

/// Renders the request of a step that goes to the node in `place`.
///
/// # Errors
/// Rare after validation, which renders with example facts: a template may fail with these facts alone.
pub fn render_request(
    layout: &Layout<'_>,
    request: &StepRequest,
    (place, facts): (usize, &NodeFacts),
    now: &Situation,
) -> Result<StepRequest, TemplateError> {
    let mut values = values(layout, place, facts, now);
    values.extend(now.kept.iter().map(|(name, text)| (name.clone(), Value::from(text.clone()))));
    let render = |text: &String| template::render(text, &values);
    let header = |(name, text): &(String, String)| match render(text)? {
        text if text.contains(char::is_control) => {
            Err(TemplateError::whole("has a header of several lines", "expected one"))
        }
        text => Ok((name.clone(), text)),
    };
    Ok(StepRequest {
        method: request.method.clone(),
        path: render(&request.path)?,
        headers: request.headers.iter().map(header).collect::<Result<_, _>>()?,
        body: request.body.as_ref().map(render).transpose()?,
    })
}

/// Renders a command of the user that runs at the node in `place`.
///
/// # Errors
/// As for [`render_request`].
pub fn render_command(
    layout: &Layout<'_>,
    command: &str,
    (place, facts): (usize, &NodeFacts),
    now: &Situation,
) -> Result<Vec<String>, TemplateError> {
    let argv = words_of_action(&template::render(command, &values(layout, place, facts, now))?)?;
    Ok(with_absolute_paths(argv, layout, place))
}

fn with_absolute_paths(mut argv: Vec<String>, layout: &Layout<'_>, place: usize) -> Vec<String> {
    let spec = layout.spec_of(place).0;
    if spec.container.is_some() {
        return argv;
    }
    let bases = bases(spec, layout.file);
    let bases: Vec<&Path> = bases.iter().map(PathBuf::as_path).collect();
    let files = spec.files.iter().map(|file| (file.name.clone(), String::new())).collect();
    absolute_words(&mut argv, &bases, |name| is_own(spec, &files, name));
    argv
}

/// The words of the client program's `command`, and the built-in files that they name. Its files are relative to `folder` or to the
/// current directory.
///
/// # Errors
/// It cannot be rendered, or not be run.
pub fn render_client(
    command: &str,
    folder: &Path,
    vars: &BTreeMap<String, String>,
    kept: impl Iterator<Item = (String, String)>,
) -> Result<(Vec<String>, BuiltIn), TemplateError> {
    let vars = vars.clone().into_iter().chain(kept.map(|(name, text)| (name, as_one_word(&text)))).collect();
    let (mut argv, mut built_in) = (render_program(command, &vars, &[folder, Path::new(".")])?, Vec::new());
    for word in &mut argv {
        if let Some(text) = program_instead_of(&folder.join(&*word)) {
            // The copy is in the working directory, whichever folder the workload takes it from.
            *word = word.rsplit('/').next().unwrap_or_default().to_owned();
            built_in.push((word.clone(), text));
        }
    }
    Ok((argv, built_in))
}

/// Renders the command line of a client program, and checks that it can be run. Relative paths are searched in `bases`.
pub(super) fn render_program(
    command: &str,
    vars: &BTreeMap<String, String>,
    bases: &[&Path],
) -> Result<Vec<String>, TemplateError> {
    let mut argv = words(&render_with_vars(command, vars)?)?;
    let found = find_command(&argv[0], bases, std::env::var_os("PATH").as_deref());
    let is_built_in = |name: &str| bases.iter().any(|base| program_instead_of(&base.join(name)).is_some());
    found.and_then(|_| check_script(&argv, bases, is_built_in)).map_err(|error| {
        TemplateError::whole(format!("cannot be run: {}", error.message), error.hint.unwrap_or_default())
    })?;
    absolute_words(&mut argv, bases, |_| false);
    Ok(argv)
}

/// Renders a template that knows only `[vars]` and `harness`.
pub(super) fn render_with_vars(text: &str, vars: &BTreeMap<String, String>) -> Result<String, TemplateError> {
    let mut values: BTreeMap<String, Value> =
        vars.iter().map(|(name, value)| (name.clone(), Value::from(value.clone()))).collect();
    values.insert("harness".to_owned(), Value::from(harness_word()));
    template::render(text, &values)
}

/// The [`words`] of a command whose exit code is all that shows whether it did its work.
fn words_of_action(text: &str) -> Result<Vec<String>, TemplateError> {
    let is_program = |word: &str| {
        word.starts_with("./") || find_command(word, &[], std::env::var_os("PATH").as_deref()).is_ok()
    };
    let Some(operator) = crate::operators::first(text, is_program) else { return words(text) };
    Err(TemplateError::whole(
        format!("has `{operator}`, but no shell runs it"),
        "write `sh -c '…'` around the command, or quote what is meant as an argument",
    ))
}

/// Splits a command line into words as a shell does; at least one.
fn words(text: &str) -> Result<Vec<String>, TemplateError> {
    let bad = TemplateError::whole;
    if text.contains('\0') {
        return Err(bad("holds a NUL character", "expected text"));
    }
    let argv = shell_words::split(text)
        .map_err(|_| bad("has a quote that is not closed", "expected words as a shell splits them"))?;
    if argv.first().is_none_or(String::is_empty) {
        return Err(bad("is empty", "expected a program and its arguments"));
    }
    Ok(argv.iter().map(|word| unshielded(word)).collect())
}

/// What a node or a step has printed is text, also within quotes: [`words`] neither splits it nor finds operators in it.
fn as_one_word(text: &str) -> String {
    let is_special = |letter: &char| " \t\r\n'\"\\#;|&<>$`".contains(*letter);
    text.chars()
        .map(|letter| {
            Some(letter)
                .filter(is_special)
                .and_then(|it| char::from_u32(SHIELD + u32::from(it)))
                .unwrap_or(letter)
        })
        .collect()
}

fn unshielded(word: &str) -> String {
    let plain =
        |letter: char| u8::try_from(u32::from(letter).wrapping_sub(SHIELD)).map_or(letter, char::from);
    word.chars().map(plain).collect()
}

/// Like [`render_node`], but does not make paths absolute.
pub(super) fn render_with(
    layout: &Layout<'_>,
    place: usize,
    facts: &NodeFacts,
    now: &Situation,
) -> Result<RenderedNode, RenderError> {
    let (spec, values) = (layout.spec_of(place).0, values(layout, place, facts, now));
    render_spec(
        (spec, &now.version),
        (layout.hostname(place), &facts.dir),
        layout.cluster.outside.as_ref(),
        values,
    )
}

/// The command and the variables of a job, and the words of its `ready`. Its templates know only `[vars]`.
///
/// # Errors
/// A template cannot be rendered.
pub fn render_job(
    job: &Job,
    vars: &BTreeMap<String, String>,
) -> Result<(RenderedNode, Option<Vec<String>>), RenderError> {
    let ready = job.spec.ready.as_ref().map(|ready| words(&render_with_vars(ready, vars)?)).transpose();
    let ready = ready.map_err(|error| RenderError { key: "cluster.ready".to_owned(), error })?;
    let values = vars.iter().map(|(name, value)| (name.clone(), Value::from(value.clone()))).collect();
    Ok((render_spec((&job.spec, ""), (job.hostname(), Path::new("/")), None, values)?, ready))
}

/// Renders the templates of `cluster` as it is with a version. `outside`: as in [`ClusterSpec`].
fn render_spec(
    (cluster, version): (&ClusterSpec, &str),
    (hostname, dir): (&str, &Path),
    outside: Option<&BTreeMap<String, String>>,
    mut values: BTreeMap<String, Value>,
) -> Result<RenderedNode, RenderError> {
    let fail = |key: &str, error| RenderError { key: key.to_owned(), error };
    let (container, command) = cluster.as_version(version);
    let text = template::render(command, &values).map_err(|error| fail("cluster.command", error))?;
    let entrypoint = container.iter().map(|container| shell_words::join(&container.entrypoint) + " ");
    let text: String = entrypoint.chain([text]).collect();
    let argv = if cluster.offer().has(Capability::Processes) { words(&text) } else { Ok(Vec::new()) };
    let argv = argv.map_err(|error| fail("cluster.command", error))?;
    // Quoted only in the command, which is split into words.
    values.insert("dir".to_owned(), Value::from(dir.display().to_string()));
    values.insert("harness".to_owned(), Value::from(harness_path()));
    for value in values.values_mut() {
        if let Some(text) = value.as_str() {
            *value = unshielded(text).into();
        }
        // The harness has quoted it, when it made the name of a file absolute.
        let quoted = value.as_str().and_then(|text| text.strip_prefix("'/")).and(value.as_str());
        if let Some(Ok([path])) =
            quoted.and_then(|text| shell_words::split(text).ok()).map(<[String; 1]>::try_from)
        {
            *value = path.into();
        }
    }
    let mut total = 0;
    let mut render = |template: &str| template::count(template::render(template, &values)?, &mut total);
    let mut variables = |table: &str, templates: &BTreeMap<String, String>| {
        let variable = |(name, template): (&String, &String)| {
            let key = format!("cluster.{table}.{name}");
            match render(template).map_err(|error| fail(&key, error))? {
                value if value.contains('\0') => {
                    Err(fail(&key, TemplateError::whole("holds a NUL character", "expected text")))
                }
                value => Ok((name.clone(), value)),
            }
        };
        templates.iter().map(variable).collect::<Result<BTreeMap<_, _>, _>>()
    };
    let mut env = container.map(|it| it.environment(hostname)).unwrap_or_default();
    env.extend(variables("env", &cluster.env)?);
    let outside =
        outside.filter(|_| container.is_some()).map(|env| variables("commands-outside", env)).transpose()?;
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
    Ok(RenderedNode { argv, env, files, image: container.map(|it| it.image.root.clone()), outside })
}

/// Whether the node in `place` has the program of a command that runs beside it.
pub(super) fn check_program(layout: &Layout<'_>, place: usize, word: &str) -> Result<(), CommandError> {
    let spec = layout.spec_of(place).0;
    if let Some(container) = &spec.container {
        return container.find(word, spec.env.get("PATH"), &layout.example_facts(place).dir);
    }
    let bases = bases(spec, layout.file);
    let bases: Vec<&Path> = bases.iter().map(PathBuf::as_path).collect();
    find_command(word, &bases, std::env::var_os("PATH").as_deref()).map(drop)
}

/// Whether the rendered command of the node in `place` can be run.
pub(super) fn check_command(
    layout: &Layout<'_>,
    (place, facts): (usize, &NodeFacts),
    (node, now): (&RenderedNode, &Situation),
) -> Result<(), CommandError> {
    let cluster = layout.spec_of(place).0;
    if let Some(container) = cluster.as_version(&now.version).0 {
        return container.find(&node.argv[0], node.env.get("PATH"), &facts.dir);
    }
    let bases = bases(cluster, layout.file);
    let bases: Vec<&Path> = bases.iter().map(PathBuf::as_path).collect();
    let path = node.env.get("PATH").map(OsString::from).or_else(|| std::env::var_os("PATH"));
    let Some(program) = node.argv.first() else { return Ok(()) };
    // The first is the node's working directory.
    let bases = |word: Option<&String>| match word.is_some_and(|word| word.starts_with(OWN_FILE)) {
        true => &bases[..1],
        false => &bases[..],
    };
    // The node's directory is filled only when the run begins.
    let in_dir = |word: &str| {
        let name = Path::new(word).strip_prefix(&facts.dir).ok().and_then(Path::to_str);
        name.is_some_and(|name| is_own(cluster, &node.files, name))
    };
    if !in_dir(program) {
        find_command(program, bases(Some(program)), path.as_deref())?;
    }
    let finds = |name: &str| in_dir(name) || is_own(cluster, &node.files, name);
    check_script(&node.argv, bases(node.argv.get(1)), finds)
}

/// The path of this executable, quoted for a command line.
pub(super) fn harness_word() -> String {
    shell_words::quote(&harness_path()).into_owned()
}

impl Workload {
    /// Whether `vars.node` starts one of the nodes that are part of this program.
    pub fn runs_bundled_nodes(&self) -> bool {
        let is_bundled = |command: &String| command.starts_with(&(harness_word() + " node "));
        self.offer().has(Capability::Processes) && self.vars.get("node").is_some_and(is_bundled)
    }
}

fn harness_path() -> String {
    std::env::current_exe().map_or_else(|_| "harness".to_owned(), |path| path.display().to_string())
}

/// The variables of a command line.
fn values(layout: &Layout<'_>, place: usize, facts: &NodeFacts, now: &Situation) -> BTreeMap<String, Value> {
    let mut values = layout.values(place, facts, now);
    values.extend(now.kept.iter().map(|(name, text)| (name.clone(), Value::from(as_one_word(text)))));
    let dir = facts.dir.display().to_string();
    values.insert("dir".to_owned(), Value::from(shell_words::quote(&dir).into_owned()));
    values.insert("harness".to_owned(), Value::from(harness_word()));
    values
}
