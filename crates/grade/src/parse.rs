//! Parses a rubric, and reports all errors with their positions.

use std::collections::BTreeMap;
use std::path::{Component, Path, PathBuf};
use std::time::Duration;

use super::rubric::{CheckPoints, ComposeRules, Credit, DIR, Rubric, RubricItem, SubmissionRules};
use clients::client::Protocol;
use cluster::sandbox::Limits;
use config::units::{show_duration, size};
use config::{self, Field, Problems, Section, Sink, Source, Table, Val, built_in, did_you_mean, list};
use histories::history::checker::Checker;
use workload::{Overrides, Workload, title};

mod groups;
mod keys;
mod references;

pub use keys::schema;
use keys::{ALTERNATIVE, ITEM, MAX_POINTS, MAX_REPEATS, SUBMISSION, TOP};

const DAY: Duration = Duration::from_secs(86_400);
/// Default limits of a node, if neither rubric nor workload sets them, so that one submission cannot starve the others.
/// Many nodes start a thread per message, and these block during a partition.
const USUAL_LIMITS: [(&str, &str); 3] = [("memory", "4GiB"), ("processes", "1000"), ("disk", "1GiB")];

/// Whether a document is a rubric rather than a workload, which has no items.
pub fn is_rubric(table: &Table) -> bool {
    table.get("item").is_some() || (table.get("submission").is_some() && table.get("cluster").is_none())
}

/// Reads the rubric at `path` and validates everything that does not depend on a submission, including its workloads.
pub fn read(path: &Path) -> Result<Rubric, Problems> {
    decode(config::read_as(path, "rubric")?, path)
}

/// Like [`read`], and also returns the rubric's text. For the path `-`, it reads standard input, and returns no text: that
/// way is for rubrics that must not be in a file which submissions could read.
pub fn read_with_text(path: &Path) -> Result<(Rubric, Option<String>), Problems> {
    if path == Path::new("-") {
        const NAME: &str = "standard input";
        let text = std::io::read_to_string(std::io::Read::take(std::io::stdin(), config::MAX_FILE_BYTES))
            .map_err(|error| Problems::whole(NAME, format!("the rubric cannot be read: {error}"), None))?;
        let text = text.trim_start_matches('\u{feff}').to_owned();
        return Ok((decode(config::parse(NAME, text)?, path)?, None));
    }
    let document = config::read_as(path, "rubric")?;
    let text = document.0.text.clone();
    Ok((decode(document, path)?, Some(text)))
}

fn decode((source, table): (Source, Table), path: &Path) -> Result<Rubric, Problems> {
    let sink = Sink::new(&source);
    let at = config::Origin::file(0..0);
    let rubric = rubric(&Section::open("", &table, &at, TOP, &sink), path);
    sink.finish(rubric)
}

fn rubric(top: &Section<'_>, path: &Path) -> Option<Rubric> {
    let name = top.required("name", "name = \"Lab 2\"").and_then(|field| named(&field));
    let about = text_of(top, "about");
    let seed = top.field("seed").map_or(Some(1), |field| field.whole(0..=i64::MAX as u64));
    let repeats = top.field("repeats").map_or(Some(1), |field| field.whole(1..=MAX_REPEATS));
    let timeout = top.field("timeout").map_or(Some(Duration::from_secs(300)), |field| time_limit(&field));
    let submission = top
        .required("submission", "[submission]")
        .and_then(|field| submission(&field.section("[submission]", SUBMISSION)?));
    let items = top.required("item", "[[item]]").and_then(|field| field.items("tables"));
    let fallback = (repeats.unwrap_or(1), timeout.unwrap_or_default());
    let items = items.map(|items| {
        let item =
            |field: &Field<'_>| item(&field.section("[[item]]", ITEM)?, path, fallback, submission.as_ref());
        items.iter().map(|field| (field.clone(), item(field))).collect::<Vec<_>>()
    });
    let mut found: Vec<RubricItem> = Vec::new();
    for (field, item) in items? {
        let item = item?;
        // Their runs would share folders.
        if found.iter().any(|other| title::file_name(&other.name) == title::file_name(&item.name)) {
            return field.refuse(format!("is a second item `{}`", item.name), "expected a `name` of its own");
        }
        found.push(item);
    }
    let mut rubric = Rubric {
        name: name?,
        about,
        seed: seed?,
        submission: submission?,
        items: found,
        references: Vec::new(),
    };
    let is_unused = |name: &&String| !rubric.items.iter().any(|item| item.programs.contains(name));
    if let Some(name) = rubric.submission.programs.keys().find(is_unused) {
        let field = top.field("submission")?.section("[submission]", SUBMISSION)?.field("programs")?;
        field.fail(
            format!("names `{name}`, which nothing would start"),
            "expected a variable in the [vars] of a workload",
        );
    }
    if rubric.points() <= 0.0 {
        let help = "give at least one check a number of points above 0".to_owned();
        top.fail("no check of the rubric is worth anything", "expected points", Some(help));
        return None;
    }
    if let Some(field) = top.field("reference") {
        rubric.references = references::all(&field, &rubric, path.parent().unwrap_or(Path::new(".")))?;
    }
    Some(rubric)
}

fn text_of(section: &Section<'_>, key: &str) -> String {
    section.field(key).and_then(|field| field.text()).unwrap_or_default().to_owned()
}

fn time_limit(field: &Field<'_>) -> Option<Duration> {
    field.duration(Duration::from_secs(1)..=DAY)
}

fn named(field: &Field<'_>) -> Option<String> {
    let text = field.text()?;
    if !title::is_title(text) {
        return field.refuse(format!("is {text:?}"), title::EXPECTED);
    }
    Some(text.to_owned())
}

fn submission(section: &Section<'_>) -> Option<SubmissionRules> {
    let compose = compose(section)?;
    let node = if compose.is_some() { String::new() } else { node(section)? };
    let (programs, requires, build) = (programs(section)?, requires(section)?, build(section)?);
    let usual = Duration::from_secs(if compose.is_some() { 600 } else { 60 });
    let build_timeout = section.field("build-timeout").map_or(Some(usual), |field| time_limit(&field))?;
    let build_network = section.field("build-network").map_or(Some(false), |field| field.truth())?;
    let env = section.field("env").map_or(Some(BTreeMap::new()), |field| texts(&field))?;
    env.iter()
        .filter(|(_, value)| !secrets::is_setting(value))
        .for_each(|(name, value)| secrets::learn(name, value));
    let limits = section.field("limits").map_or(Some(Vec::new()), |field| assignments(&field))?;
    let limits = limits.into_iter().map(|limit| format!("cluster.limits.{limit}")).collect();
    let max_size = section.field("max-size").map_or(Some(50 << 20), |field| field.unit(size, "50MiB"))?;
    let rules = SubmissionRules {
        node,
        programs,
        alternatives: Vec::new(),
        compose,
        requires,
        build,
        build_timeout,
        build_network,
        env,
        limits,
        max_size,
    };
    let Some(field) = section.field("alternative") else { return Some(rules) };
    let read: Vec<_> = field.items("tables")?.iter().map(|field| alternative(field, &rules)).collect();
    Some(SubmissionRules { alternatives: read.into_iter().collect::<Option<_>>()?, ..rules })
}

fn alternative(field: &Field<'_>, first: &SubmissionRules) -> Option<SubmissionRules> {
    let section = &field.section("[[submission.alternative]]", ALTERNATIVE)?;
    let (programs, requires, build) = (programs(section)?, requires(section)?, build(section)?);
    if requires.is_empty() || first.requires.iter().all(|file| requires.contains(file)) {
        let label = "expected `requires` here, and a file in that of [submission] which is not required here";
        field.fail("cannot be told from [submission] by its files", label);
    }
    if !programs.keys().eq(first.programs.keys()) {
        field.fail("has other `programs` than [submission]", "expected a command for each of the same names");
    }
    Some(SubmissionRules { node: node(section)?, programs, requires, build, ..first.clone() })
}

fn programs(section: &Section<'_>) -> Option<BTreeMap<String, String>> {
    let Some(field) = section.field("programs") else { return Some(BTreeMap::new()) };
    let program = |(entry, value): &(&config::Entry, Field<'_>)| {
        if entry.key == "node" {
            value.fail("is no further program", "expected `node` beside `programs`");
        }
        Some((entry.key.clone(), own_command(value)?))
    };
    field.entries("a table of commands")?.iter().map(program).collect()
}

fn requires(section: &Section<'_>) -> Option<Vec<String>> {
    let Some(field) = section.field("requires") else { return Some(Vec::new()) };
    let read: Vec<_> = field.items("file names")?.iter().map(required_file).collect();
    read.into_iter().collect()
}

/// `Some(None)`: there is no build.
fn build(section: &Section<'_>) -> Option<Option<String>> {
    section.field("build").map_or(Some(None), |field| command(&field).map(Some))
}

fn node(section: &Section<'_>) -> Option<String> {
    own_command(&section.required("node", "node = \"python3 {{ dir }}/node.py\"")?)
}

fn own_command(node: &Field<'_>) -> Option<String> {
    let text = node.text()?;
    if !text.contains(DIR) {
        return node.refuse(
            format!("is {text:?}"),
            format!("expected a command with {DIR}, the submission's folder"),
        );
    }
    Some(text.to_owned())
}

/// `Some(None)`: the rubric does not ask for a Compose file.
fn compose(section: &Section<'_>) -> Option<Option<ComposeRules>> {
    let Some(field) = section.field("compose").filter(|field| !matches!(field.node.val, Val::Bool(false)))
    else {
        section
            .field("images")
            .iter()
            .for_each(|images| images.fail("is for Compose files", "expected compose = true"));
        return Some(None);
    };
    ["node", "programs", "alternative"]
        .into_iter()
        .filter_map(|key| section.field(key))
        .for_each(|node| node.fail("cannot be combined with `compose`", "expected one of them"));
    let file = if let Val::Bool(_) = field.node.val { None } else { Some(required_file(&field)?) };
    let images =
        section.field("images").map_or(Some(Vec::new()), |images| images.items("names of images"))?;
    let images = images.iter().map(|image| image.text().map(str::to_owned)).collect::<Option<_>>()?;
    Some(Some(ComposeRules { file, images }))
}

fn required_file(field: &Field<'_>) -> Option<String> {
    let text = field.text()?;
    let inside = |part: Component<'_>| matches!(part, Component::Normal(_) | Component::CurDir);
    if text.is_empty() || !Path::new(text).components().all(inside) {
        return field.refuse(format!("is {text:?}"), "expected a path within the submission's folder");
    }
    Some(text.to_owned())
}

fn command(field: &Field<'_>) -> Option<String> {
    let text = field.text()?;
    if !shell_words::split(text).is_ok_and(|words| !words.is_empty()) {
        return field.refuse(format!("is {text:?}"), "expected a command, as in \"make\"");
    }
    Some(text.to_owned())
}

/// Decodes a table of strings, numbers and booleans as text.
fn texts(field: &Field<'_>) -> Option<BTreeMap<String, String>> {
    let Val::Table(table) = &field.node.val else { return field.wrong_type("a table") };
    let text = |entry: &config::Entry| match &entry.node.val {
        Val::Text(text) => Some((entry.key.clone(), text.clone())),
        Val::Int(_) | Val::Float(_) | Val::Bool(_) => {
            Some((entry.key.clone(), entry.node.to_toml().to_string()))
        }
        _ => field.wrong_type("a table of strings and numbers"),
    };
    table.entries.iter().map(text).collect()
}

fn item(
    section: &Section<'_>,
    rubric: &Path,
    fallback: (u64, Duration),
    rules: Option<&SubmissionRules>,
) -> Option<RubricItem> {
    let limits = rules.map_or(&[][..], |rules| &rules.limits);
    let workload = section.required("workload", "workload = \"../lab2/outage.toml\"")?;
    let beside = rubric.parent().unwrap_or(Path::new("."));
    let text = workload.text()?;
    let is_name = built_in::text(text).is_some() && !beside.join(text).is_file();
    let file = if is_name { built_in::path(text) } else { beside.join(text) };
    let stem = file.file_stem().map(|stem| stem.to_string_lossy().into_owned()).unwrap_or_default();
    let name = section.field("name").map_or(Some(stem), |field| named(&field))?;
    let repeats = section.field("repeats").map_or(Some(fallback.0), |field| field.whole(1..=MAX_REPEATS))?;
    let timeout = section.field("timeout").map_or(Some(fallback.1), |field| time_limit(&field))?;
    let mut set = section.field("set").map_or(Some(Vec::new()), |field| assignments(&field))?;
    // Its files would be looked up in the current directory, which may be that of a submission.
    let is_program = |key: &&str| {
        key.contains("checkers") && [".command", ".model", ".dir"].iter().any(|end| key.contains(end))
    };
    if let Some(key) = set.iter().filter_map(|set| set.split('=').next()).find(is_program) {
        return section.field("set")?.refuse(
            format!("changes `{key}`"),
            "expected the programs of checkers in the workload's own file",
        );
    }
    let vars = section.field("vars").map_or(Some(BTreeMap::new()), |field| texts(&field))?;
    if vars.contains_key("node") && rules.is_some_and(|rules| !rules.programs.is_empty()) {
        return section.field("vars")?.refuse(
            "cannot replace `node`",
            "expected one of `programs`, or a workload that starts your program itself",
        );
    }
    let vars: Vec<String> = vars.into_iter().map(|(name, value)| format!("{name}={value}")).collect();
    let credit =
        section.field("credit").map_or(Some("share"), |field| field.word(&["share", "all-or-nothing"]))?;
    let visible = section.field("visible").map_or(Some(true), |field| field.truth())?;
    let checks = points(&section.required("checks", "checks = { convergence = 10 }")?)?;
    let is_composed = rules.is_some_and(|rules| rules.compose.is_some());
    let (parsed, fine) = loaded((&workload, &file), section, (limits, &set), &vars, is_composed)?;
    set.extend(usual_limits(limits, &parsed.cluster.limits));
    if let Some(field) = section.field("timeout").filter(|_| timeout <= parsed.load.duration) {
        let (shown, load) = (show_duration(timeout), show_duration(parsed.load.duration));
        let label = format!("expected more than the load's {load}, and time to start and to settle");
        return field.refuse(format!("is {shown}: no run could end in that time"), label);
    }
    let known: Vec<&str> = parsed.checks.iter().map(|check| check.0.as_str()).collect();
    for check in &checks {
        if !known.contains(&check.check.as_str()) {
            let fallback = format!("expected {}", list(&known, "or"));
            let hint = did_you_mean(&check.check, known.iter().copied(), &fallback);
            let title = format!("names `{}`, which is not among the workload's [checks]", check.check);
            return section.field("checks")?.refuse(title, hint);
        }
    }
    if !fine {
        return None;
    }
    let workload = std::path::absolute(&file).unwrap_or(file);
    let protocol = workload.parent().map(|beside| beside.join(&parsed.client.protocol));
    let loaded = workload.parent().and_then(|beside| Protocol::load(&parsed.client.protocol, beside).ok());
    let programs = rules.into_iter().flat_map(|rules| rules.programs.keys());
    let mut item = RubricItem {
        name,
        about: text_of(section, "about"),
        workload,
        repeats: u32::try_from(repeats).ok()?,
        timeout,
        protocol: protocol.filter(|file| file.is_file()),
        proto_files: loaded.map(|protocol| protocol.proto_files()).unwrap_or_default(),
        checker_files: programs_of(&parsed).flat_map(own_files).chain(included_files(&parsed)).collect(),
        fixed_ports: parsed.cluster.port.is_some_and(|port| port != 0),
        programs: programs.filter(|name| parsed.vars.contains_key(*name)).cloned().collect(),
        tables: vec!["cluster".to_owned()],
        instructors_nodes: Vec::new(),
        set,
        vars,
        checks,
        credit: if credit == "share" { Credit::Share } else { Credit::AllOrNothing },
        visible,
    };
    let grouped = rules.filter(|_| !is_composed && !parsed.groups.is_empty());
    if let Some(owners) = grouped.and_then(|rules| groups::owners(&item, rules)) {
        item.tables.clear();
        for (table, own) in owners.of_submission {
            let missing = own.iter().flat_map(|own| limits.iter().cloned().chain(usual_limits(limits, own)));
            item.set.extend(missing.map(|limit| limit.replacen("cluster", &table, 1)));
            item.tables.push(table);
        }
        item.instructors_nodes = owners.instructors_nodes;
    }
    Some(item)
}

/// The files that a checker's command names. An interpreter is none of them, as it differs between machines.
fn own_files(checker: &Checker) -> impl Iterator<Item = PathBuf> {
    let is_own = |(place, file): &(usize, PathBuf)| {
        file.is_absolute()
            && file.is_file()
            && (*place > 0 || checker.command.len() == 1 || file.starts_with(&checker.dir))
    };
    checker.command.iter().map(PathBuf::from).enumerate().filter(is_own).map(|(_, file)| file)
}

fn programs_of(workload: &Workload) -> impl Iterator<Item = &Checker> {
    workload.checkers.iter().chain(workload.director.iter().map(|director| &director.program))
}

/// Built-in parts change only with the version, which is part of each fingerprint.
fn included_files(workload: &Workload) -> impl Iterator<Item = PathBuf> {
    let paths = workload.included.iter().filter(|file| file.name.ends_with(".toml"));
    paths.filter_map(|file| std::path::absolute(&file.name).ok())
}

/// Settings for the limits that are neither among the rubric's nor the workload's `own`.
fn usual_limits(rubric: &[String], own: &Limits) -> impl Iterator<Item = String> {
    let are_own = [own.memory.is_some(), own.processes.is_some(), own.disk.is_some()];
    let missing = USUAL_LIMITS.iter().zip(are_own).filter(|(_, is_own)| !is_own);
    let keys = missing.map(|((name, most), _)| (format!("cluster.limits.{name}="), most));
    keys.filter(move |(key, _)| !rubric.iter().any(|limit| limit.starts_with(key)))
        .map(|(key, most)| key + *most)
}

/// Loads the workload with the item's changes and a bundled node, as submissions are checked later. Errors in the file
/// are reported at `workload`, those caused by a change at `set` or `vars`. Also returns whether there were none.
fn loaded(
    (workload, file): (&Field<'_>, &Path),
    section: &Section<'_>,
    (limits, set): (&[String], &[String]),
    vars: &[String],
    is_composed: bool,
) -> Option<(Workload, bool)> {
    const BUNDLED: &str = "{{ harness }} node lww";
    static GRADE: workload::Command =
        workload::Command { name: "grade", needs: &[checks::Capability::Sandbox] };
    let mut overrides = Overrides { started_by: Some(&GRADE), ..Overrides::default() };
    match is_composed {
        // Such a workload needs no command of its own.
        true => overrides.sets.push(format!("cluster.command={BUNDLED}")),
        false => overrides.node = Some(BUNDLED.to_owned()),
    }
    let mut parsed = match Workload::load(file, &overrides) {
        Ok(parsed) => parsed,
        Err(problems) => {
            let (what, help) = first(&problems);
            workload.fail_help(
                format!("cannot be run: {what}"),
                "expected a workload file without mistakes",
                help,
            );
            return None;
        }
    };
    let mut fine = true;
    for (key, changes) in [("vars", vars), ("set", set)] {
        let before = overrides.clone();
        let changed = if key == "set" { &mut overrides.sets } else { &mut overrides.vars };
        // These concern the services of a submission.
        changed.extend(
            changes.iter().filter(|change| !(is_composed && change.starts_with("compose."))).cloned(),
        );
        match Workload::load(file, &overrides) {
            Ok(changed) => parsed = changed,
            Err(problems) => {
                if let Some(field) = section.field(key) {
                    let (what, help) = first(&problems);
                    let label = format!("expected changes that {} takes", file.display());
                    field.fail_help(format!("cannot be run: {what}"), label, help);
                }
                overrides = before;
                fine = false;
            }
        }
    }
    let sets = [limits, &overrides.sets].concat();
    if let Err(problems) = Workload::load(file, &Overrides { sets, ..overrides }) {
        let (what, help) = first(&problems);
        let title = format!("cannot be run under the limits of [submission]: {what}");
        workload.fail_help(title, "expected limits as a workload's [cluster.limits] has them", help);
        fine = false;
    }
    if let Some(axis) = parsed.matrix.first() {
        let help = format!("choose one: vars = {{ {} = {:?} }}", axis.name, axis.values[0]);
        let title = format!("has a [matrix] of `{}`: it is many runs, not one", axis.name);
        workload.fail_help(title, "expected a workload that is one run", Some(help));
        fine = false;
    }
    Some((parsed, fine))
}

/// The first error with its line, and a hint or the number of other errors.
fn first(errors: &Problems) -> (String, Option<String>) {
    let Some(problem) = errors.list.first() else { return (String::new(), None) };
    let place = match &problem.at {
        Some(at) if at.flag.is_some() => String::new(),
        _ => format!("{}: ", errors.place(problem)),
    };
    let label = if problem.label.is_empty() { String::new() } else { format!("; {}", problem.label) };
    let more = match errors.list.len() {
        0 | 1 => problem.help.clone(),
        all => {
            Some(format!("{} more: harness validate {}", all - 1, shell_words::quote(&errors.source.name)))
        }
    };
    (format!("{place}{}{label}", problem.title), more)
}

/// Converts `{ "load.rate" = 50 }` or `{ load = { rate = 50 } }` to `load.rate=50`.
fn assignments(field: &Field<'_>) -> Option<Vec<String>> {
    let Val::Table(_) = &field.node.val else { return field.wrong_type("a table") };
    let mut found = Vec::new();
    flatten(&field.node.val, "", &mut found, &|node| node.to_toml().to_string());
    Some(found)
}

fn flatten(value: &Val, path: &str, found: &mut Vec<String>, show: &dyn Fn(&config::Node) -> String) {
    let Val::Table(table) = value else { return };
    for entry in &table.entries {
        let path = if path.is_empty() { entry.key.clone() } else { format!("{path}.{}", entry.key) };
        match &entry.node.val {
            Val::Table(_) => flatten(&entry.node.val, &path, found, show),
            _ => found.push(format!("{path}={}", show(&entry.node))),
        }
    }
}

fn points(field: &Field<'_>) -> Option<Vec<CheckPoints>> {
    let entries = field.entries("a table of points, { convergence = 10 }")?;
    if entries.is_empty() {
        return field.refuse("is empty", "expected at least one check, { convergence = 10 }");
    }
    let point = |(entry, value): &(&config::Entry, Field<'_>)| {
        Some(CheckPoints { check: entry.key.clone(), points: value.number(0.0..=MAX_POINTS)? })
    };
    entries.iter().map(point).collect()
}
