//! Parses a rubric, and reports all errors with their positions.

use std::path::{Path, PathBuf};
use std::time::Duration;

use super::rubric::{ComposeRules, Rubric, RubricItem, SubmissionRules, Time};
use cluster::sandbox::Limits;
use config::units::show_duration;
use config::{Field, Keys, Problems, Section, Sink, Source, Table, Val, built_in, did_you_mean, list};
use histories::history::checker::Checker;
use workload::{Overrides, Workload, title};

mod groups;
mod keys;
mod references;

pub use keys::schema;
use keys::{EXAMPLE_OF_NODE, ItemKeys, RubricKeys, StartKeys, SubmissionKeys, required_file};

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
    let rubric = rubric(&Section::open("", &table, &at, RubricKeys::keys(), &sink), path);
    sink.finish(rubric)
}

fn rubric(top: &Section<'_>, path: &Path) -> Option<Rubric> {
    let keys = RubricKeys::read_leniently(top);
    let submission = top.required("submission", "[submission]").and_then(|field| submission(&field));
    let fallback =
        keys.as_ref().map_or((1, Duration::MAX, Time::Real), |keys| (keys.repeats, keys.timeout, keys.time));
    let items = top.required("item", "[[item]]")?.each("tables", |field| {
        Some((field.clone(), item(&ItemKeys::open(field)?, path, fallback, submission.as_ref())?))
    });
    let mut found: Vec<RubricItem> = Vec::new();
    for (field, item) in items? {
        // Their runs would share folders.
        if found.iter().any(|other| title::file_name(&other.name) == title::file_name(&item.name)) {
            return field.refuse(format!("is a second item `{}`", item.name), "expected a `name` of its own");
        }
        found.push(item);
    }
    let RubricKeys { name, about, seed, .. } = keys?;
    let mut rubric =
        Rubric { name, about, seed, submission: submission?, items: found, references: Vec::new() };
    let is_unused = |name: &&String| !rubric.items.iter().any(|item| item.programs.contains(name));
    if let Some(name) = rubric.submission.programs.keys().find(is_unused) {
        let field = top.field("submission")?.get("programs")?;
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

fn submission(field: &Field<'_>) -> Option<SubmissionRules> {
    let section = &SubmissionKeys::open(field)?;
    let (keys, start) = (SubmissionKeys::read(section), StartKeys::read(section));
    let SubmissionKeys { images, build_timeout, build_network, env, limits, max_size } = keys?;
    let compose = compose(section, images)?;
    if compose.is_none() {
        section.required("node", EXAMPLE_OF_NODE)?;
    }
    let StartKeys { node, programs, requires, build } = start?;
    env.iter()
        .filter(|(_, value)| !secrets::is_setting(value))
        .for_each(|(name, value)| secrets::learn(name, value));
    let rules = SubmissionRules {
        node: node.unwrap_or_default(),
        programs,
        alternatives: Vec::new(),
        requires,
        build,
        build_timeout: build_timeout.unwrap_or(Duration::from_secs(if compose.is_some() { 600 } else { 60 })),
        compose,
        build_network,
        env,
        limits: limits.into_iter().map(|limit| format!("cluster.limits.{limit}")).collect(),
        max_size,
    };
    let Some(field) = section.field("alternative") else { return Some(rules) };
    Some(SubmissionRules { alternatives: field.each("tables", |field| alternative(field, &rules))?, ..rules })
}

fn alternative(field: &Field<'_>, first: &SubmissionRules) -> Option<SubmissionRules> {
    let section = &StartKeys::open(field)?;
    let StartKeys { node, programs, requires, build } = StartKeys::read(section)?;
    section.required("node", EXAMPLE_OF_NODE);
    if requires.is_empty() || first.requires.iter().all(|file| requires.contains(file)) {
        let label = "expected `requires` here, and a file in that of [submission] which is not required here";
        field.fail("cannot be told from [submission] by its files", label);
    }
    if !programs.keys().eq(first.programs.keys()) {
        field.fail("has other `programs` than [submission]", "expected a command for each of the same names");
    }
    Some(SubmissionRules { node: node?, programs, requires, build, ..first.clone() })
}

/// `Some(None)`: the rubric does not ask for a Compose file.
fn compose(section: &Section<'_>, images: Vec<String>) -> Option<Option<ComposeRules>> {
    let Some(field) = section.field("compose").filter(|field| !matches!(field.node.val, Val::Bool(false)))
    else {
        section.reject("images", "is for Compose files", "expected compose = true");
        return Some(None);
    };
    for key in ["node", "programs", "alternative"] {
        section.reject(key, "cannot be combined with `compose`", "expected one of them");
    }
    let file = match field.node.val {
        Val::Bool(_) => None,
        _ => Some(required_file(field.text()?.to_owned(), &field)?),
    };
    Some(Some(ComposeRules { file, images }))
}

fn item(
    section: &Section<'_>,
    rubric: &Path,
    fallback: (u32, Duration, Time),
    rules: Option<&SubmissionRules>,
) -> Option<RubricItem> {
    let limits = rules.map_or(&[][..], |rules| &rules.limits);
    let ItemKeys {
        workload: text,
        name,
        about,
        repeats,
        timeout,
        time,
        mut set,
        vars,
        checks,
        credit,
        visible,
    } = ItemKeys::read(section)?;
    let workload = section.field("workload")?;
    let beside = rubric.parent().unwrap_or(Path::new("."));
    let is_name = built_in::text(&text).is_some() && !beside.join(&text).is_file();
    let file = if is_name { built_in::path(&text) } else { beside.join(&text) };
    let name = name.unwrap_or_else(|| file.file_stem().unwrap_or_default().to_string_lossy().into_owned());
    let timeout = timeout.unwrap_or(fallback.1);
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
    if vars.contains_key("node") && rules.is_some_and(|rules| !rules.programs.is_empty()) {
        return section.field("vars")?.refuse(
            "cannot replace `node`",
            "expected one of `programs`, or a workload that starts your program itself",
        );
    }
    let vars: Vec<String> = vars.into_iter().map(|(name, value)| format!("{name}={value}")).collect();
    let is_composed = rules.is_some_and(|rules| rules.compose.is_some());
    let (parsed, fine) = loaded((&workload, &file), section, (limits, &set), &vars, is_composed)?;
    set.extend(usual_limits(limits, &parsed.cluster.limits));
    if let Some(field) = section.field("timeout").filter(|_| timeout <= parsed.load.duration) {
        let (shown, load) = (show_duration(timeout), show_duration(parsed.load.duration));
        let label = format!("expected more than the load's {load}, and time to start and to settle");
        return field.refuse(format!("is {shown}: no run could end in that time"), label);
    }
    let time = time.unwrap_or(fallback.2);
    let offer = parsed.offer().with(&checks::offer::IMAGES, is_composed);
    if let Some(why) = offer.refusal(&[checks::Capability::Simulator]).filter(|_| time == Time::Simulated) {
        return workload.refuse(
            format!("is to run in simulated time, which {why}"),
            "expected time = \"real\" in this item",
        );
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
    let loaded = parsed.load_protocol().ok();
    let programs = rules.into_iter().flat_map(|rules| rules.programs.keys());
    let mut item = RubricItem {
        name,
        about,
        in_handout: super::assignment::in_handout(rubric, &workload),
        workload,
        repeats: repeats.unwrap_or(fallback.0),
        timeout,
        time,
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
        credit,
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
