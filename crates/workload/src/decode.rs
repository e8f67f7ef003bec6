//! Decodes and validates a workload file. Collects all errors.

use std::hash::{BuildHasher, Hasher};
use std::path::Path;

use serde_json::json;

use super::other_nodes::{self, explain_fewer_nodes, ids};
use super::render::harness_word;
use super::request::RequestKeys;
use super::sections::client::{self, ClientKeys};
use super::sections::cluster::{self, LimitKeys};
use super::sections::load::{self, LoadKeys};
use super::sections::maelstrom::{self, MaelstromKeys};
use super::sections::nodes::Nodes;
use super::sections::{by_any_name, by_identifier, by_plain_name, program, watches, with_either};
use super::{ClusterSpec, Overrides, Settle, Workload, WorkloadErrors, compose, resolved, sections, vars};
use crate::fault::roles::Role;
use crate::fault::when::When;
use crate::fault::{chaos, command, schedule};
use checks::evidence::Situation;
use checks::{CHECKS, CheckMode, Need};
use clients::load::{LoadSpec, Route};
use config::types::{by_hand, one_of, scalar, text, texts, truth, whole};
use config::{Keys, Node, Origin, Problem, Section, Sink, Source, Table, Val, keys, table_schema};
use histories::history::Harm;

keys! {
    pub(super) struct Document {
        /// the workload's name in reports and in the results folder (default: the file's name)
        "name" = text().with(json!({ "pattern": "^[^\\s./]([^/]*[^\\s/])?$" }));
        /// a description in a sentence
        "about" about: String = text().or_empty();
        /// files whose keys it has too: paths relative to it, or built-in names. They may use its variables
        "include" = by_hand(|| json!({ "anyOf": [text().schema(), texts().schema()] }));
        /// a path in the root of the project. Other paths are then relative to that root, which is looked for from this file upwards,
        /// so the file can be moved
        "root-has" = text();
        /// the seed of all random choices: the same seed gives the same operations and faults (default: random; it is printed
        /// and recorded)
        "seed" seed: Option<u64> = whole(0..=i64::MAX as u64);
        /// variables for templates; `--var name=value` changes one, and `--node CMD` is short for `--var node=CMD`
        "vars" = by_hand(|| by_identifier(scalar().schema()));
        /// the nodes, how they are started, and what the system promises
        "cluster" = ClusterSpec::table();
        /// a Compose file, whose services replace the nodes of `[cluster]` and the groups
        "compose" = compose::ComposeKeys::table();
        /// further nodes, with their own command; each table has `name`, and any key of `[cluster]` that concerns a node
        "group" = by_hand(|| table_schema(&sections::group::keys(), &[])).list("tables");
        /// containers that run beside the nodes, may end, and get no faults; each table has `name`, and the keys of an image
        "job" = by_hand(|| table_schema(&sections::job::keys(), &[]))
            .list("tables")
            .with(json!({ "maxItems": cluster::MAX_NODES }));
        /// spare nodes, and the commands for `join` and `leave`
        "members" = sections::maintenance::MemberKeys::table();
        /// a table for each version that `upgrade` can go to, with the variables of `[vars]` that differ, or another `image` or `build`
        "versions" = by_hand(|| by_plain_name(by_any_name(scalar().schema())));
        /// a table for each command that `run` can name, and that `[chaos]`, hunts and the live cluster can use
        "commands" = by_hand(|| by_plain_name(table_schema(command::KEYS, &[])));
        /// what must be installed; the run ends with exit code 4 if it is not
        "needs" = sections::needs::NeedKeys::table();
        /// steps that are performed in order before the load, some also after each later start; each has either `run` or `request`
        "setup" = by_hand(|| with_either(sections::setup::StepKeys::schema(), "run", "request")).list("tables");
        /// how clients communicate with nodes
        "client" = by_hand(client::schema);
        /// with `protocol = "maelstrom"`: the nodes' network, and the figures that they must reach
        "maelstrom" = MaelstromKeys::table();
        /// what clients do
        "load" = by_hand(load::schema).or("{}");
        /// single requests beside the load, recorded and checked like all others
        "request" = RequestKeys::table().list("tables");
        /// whether each of them is sent at its time, even if an earlier one to its node has no answer yet
        "requests-overlap" requests_overlap: bool = truth().or_empty();
        /// what the faults and requests are to bring about; a run in which one does not occur is not valid
        "situations" situations: Vec<Situation> = one_of(&Situation::ALL).list("situations").or_empty();
        /// faults at fixed times; each has `at` and exactly one kind, such as `kill`
        "fault" = by_hand(schedule::schema);
        /// a schedule of faults chosen at random by the seed, in addition to those at fixed times;
        /// `harness validate --schedule --seed N` prints it
        "chaos" = by_hand(|| table_schema(chaos::KEYS, &[]));
        /// a program of your own that decides on operations and faults while the run goes on
        "director" = sections::director::DirectorKeys::table();
        /// variables with a list of values each: the workload runs once per combination
        "matrix" = by_hand(sections::matrix::schema);
        /// which nodes may stop themselves, and who serves what under which faults
        "promises" = sections::promises::PromiseKeys::table();
        /// how long the run waits for the replicas to agree, and for nodes to serve, once the load has ended and all faults are healed
        "settle" settle: Settle = Settle::table().or("{}");
        /// a table for each check of your own, which is a program; it is `required` unless `[checks]` gives it another mode
        "checkers" = by_hand(sections::checkers::schema);
        /// the checks to run, each with its mode: `required`, `optional`, `reported` or `expected-to-fail`
        "checks" = by_hand(sections::checks_schema);
        /// advice for each kind of violation, which reports show with it: `diverged = "See rule 6."`
        "hints" = by_hand(sections::hints::schema);
    }
}

/// Keys that a document must have.
pub(super) const REQUIRED: &[&str] = &["cluster", "client"];

pub(super) fn decode_changed(
    (source, root): (Source, Table),
    path: &Path,
    overrides: &Overrides,
) -> Result<Workload, WorkloadErrors> {
    let is_of_include =
        |flag: &&String| flag.split(['=', '.']).next().is_some_and(|key| key.trim() == "include");
    if let Some(flag) = overrides.sets.iter().chain(&overrides.unsets).find(is_of_include) {
        let help = "put a variable in the file's name, such as \"{{ nemesis }}.toml\", and choose with --var";
        let title =
            format!("`{flag}` has no effect, as flags change a workload after its files are included");
        return Err(WorkloadErrors::whole(&source.name, title, Some(help.to_owned())));
    }
    let (mut root, included) = super::include::resolve(&source, root, path, overrides)?;
    let mut problems = Vec::new();
    for path in &overrides.unsets {
        problems.extend(config::unset(&mut root, path).err());
    }
    let before = ids(&root);
    // The other flags change the nodes that the Compose file gives.
    let (first, sets): (Vec<_>, Vec<_>) = overrides.sets.iter().partition(|set| set.starts_with("compose"));
    problems.extend(first.into_iter().filter_map(|set| config::set(&mut root, set).err()));
    if let Some((title, help)) = compose::conflict(&root, overrides) {
        return Err(WorkloadErrors::whole(&source.name, title, Some(help)));
    }
    let assumed = match compose::apply(&mut root, &source, folder_of(path)) {
        Ok(assumed) => assumed,
        Err(list) => return Err(WorkloadErrors { source, list: [problems, list].concat() }),
    };
    for set in sets {
        problems.extend(config::set(&mut root, set).err());
        sections::each_node::give_way(&mut root, set);
    }
    for name in ["fault", "chaos", "request", "situations", "director"]
        .into_iter()
        .filter(|_| overrides.ignores_faults)
    {
        // It need not be there.
        let _ = config::unset(&mut root, name);
    }
    if let Some(refusal) =
        overrides.started_by.and_then(|command| sections::unmet::of_command(&root, command))
    {
        return Err(WorkloadErrors { source, list: vec![refusal] });
    }
    let are_replaced = sections::at::replace_nodes(&mut root);
    other_nodes::follow(&mut root, &before, are_replaced || !assumed.is_empty());
    let now = ids(&root);
    sections::matrix::choose(&mut root, overrides);
    vars::override_vars(&mut root, overrides, &mut problems);
    problems.extend(super::concealed::reveal(&mut root));
    spell_out_defaults(&mut root);
    let mut workload = decode(&source, &root, problems, path, overrides).map_err(|mut errors| {
        explain_fewer_nodes(&mut errors.list, &before, &now);
        errors
    })?;
    workload.included = included;
    if workload.cluster.may_lose_tail && !overrides.ignores_faults {
        workload
            .cluster
            .doubts
            .push("`may-lose-tail` allows losses that only `harness crash` can judge".to_owned());
    }
    let guessed = histories::sorted(workload.containers().filter_map(|it| it.guessed_user.clone()));
    let of_user = |user| {
        format!(
            "an entry script changes to the user {user}, so its nodes start as that one (`user` changes that)"
        )
    };
    let doubts =
        workload.cluster.doubts.iter().map(|doubt| format!("a violation would be unknown, because {doubt}"));
    workload.assumed = assumed.into_iter().chain(guessed.into_iter().map(of_user)).chain(doubts).collect();
    Ok(workload)
}

/// Adds the defaults that `workload.toml` shows. A hunt resumes only if that file is the same, so new keys are not added here.
fn spell_out_defaults(root: &mut Table) {
    root.fill(Document::keys());
    let protocol = root.table("client").and_then(|client| client.get("protocol"));
    if protocol.is_some_and(|entry| entry.node.val.is_word(clients::client::maelstrom::NAME)) {
        root.or_insert("maelstrom", "{}");
        root.table_mut("client").into_iter().for_each(|client| client.or_insert("timeout", "5s"));
    }
    let has_own_faults = root.table("chaos").is_some_and(|chaos| chaos.get("fault").is_some());
    let mut fill = |table, keys: &[config::Key], names: &[&str]| {
        let named = || keys.iter().filter(|key| names.contains(&key.name));
        root.table_mut(table).into_iter().for_each(|table| table.fill(named()));
    };
    fill("cluster", ClusterSpec::keys(), &["durability", "ready-within", "limits"]);
    fill("client", ClientKeys::keys(), &["timeout"]);
    fill("load", LoadKeys::keys(), &["kind", "clients", "rate", "duration", "burst", "sessions"]);
    fill("maelstrom", MaelstromKeys::keys(), &["topology", "latency", "latency-dist"]);
    fill("settle", Settle::keys(), &["within", "at-most", "promised"]);
    // The first key has the default kinds.
    root.table_mut("chaos")
        .into_iter()
        .for_each(|table| table.fill(&chaos::KEYS[usize::from(has_own_faults)..]));
    if let Some(limits) = root.table_mut("cluster").and_then(|cluster| cluster.table_mut("limits")) {
        limits.fill(LimitKeys::keys());
    }
    sections::group::fill(root);
}

fn folder_of(path: &Path) -> &Path {
    path.parent().filter(|dir| !dir.as_os_str().is_empty()).unwrap_or(Path::new("."))
}

/// Decodes a document. `problems`: errors of the overrides.
fn decode(
    source: &Source,
    root: &Table,
    problems: Vec<Problem>,
    path: &Path,
    overrides: &Overrides,
) -> Result<Workload, WorkloadErrors> {
    let sink = Sink::in_folder(source, folder_of(path));
    for problem in problems {
        sink.push(problem);
    }
    let workload = decode_all(root, path, overrides, &sink);
    sink.finish(workload)
}

fn decode_all(root: &Table, path: &Path, overrides: &Overrides, sink: &Sink<'_>) -> Option<Workload> {
    let start = Origin::file(0..0);
    let top = Section::open("", root, &start, Document::keys(), sink);
    let workload_dir = folder_of(path);

    let name = name(&top, path, sink);
    let Document { about, seed: file_seed, settle, requests_overlap, situations } =
        Document::read_leniently(&top)?;
    let vars = vars::decode(top.field("vars").as_ref(), &harness_word());

    let cluster_section = section(&top, "cluster", ClusterSpec::keys(), "nodes and command");
    let kept = sections::setup::kept_names(root);
    let read = |section| sections::nodes::nodes((&top, root), section, (vars.as_ref(), &kept), path);
    let Nodes { cluster, groups, jobs, mut roster, versions, needs, setup } =
        cluster_section.as_ref().map(read).unwrap_or_default();
    let nodes = roster.as_ref().map(|roster| roster.replicas().to_vec());
    let client_section = section(&top, "client", ClientKeys::keys(), "protocol = \"lab2\"");
    let client = client_section.as_ref().and_then(|section| client::client(section, vars.as_ref(), &kept));
    let (mut client, protocol) = client.unzip();
    let mut protocol = protocol.flatten();
    let load_section = section(&top, "load", LoadKeys::keys(), "");
    let duration = load_section.as_ref().and_then(load::read_duration);
    let mut load =
        load_section.as_ref().and_then(|section| load::load(section, duration, protocol.as_deref()));
    if let Some((file, load)) =
        protocol.as_ref().zip(load.as_ref()).filter(|(file, load)| file.is_for(load.kind))
    {
        match (file.for_load(load.kind), client_section.as_ref().and_then(|it| it.field("protocol"))) {
            (Ok(fitted), _) => protocol = Some(fitted.into()),
            (Err((what, expected)), field) => field?.fail(format!("does not fit the load: {what}"), expected),
        }
    }
    if let Some((field, client)) = top.field("maelstrom").zip(client.as_mut()) {
        if client.protocol != clients::client::maelstrom::NAME {
            field.fail(
                "is for nodes that speak Maelstrom's protocol",
                "expected protocol = \"maelstrom\" in [client]",
            );
        } else if let Some((of_load, load)) = load_section.as_ref().zip(load.as_ref()) {
            client.maelstrom = maelstrom::maelstrom(&field, (of_load, load));
            protocol = client.program_protocol(load);
            let ids = cluster_section.as_ref().and_then(|section| section.field("nodes")).zip(nodes.as_ref());
            ids.into_iter().for_each(|(field, nodes)| maelstrom::check_ids(&field, nodes));
        }
    }
    let is_library = client.as_ref().is_some_and(|client| client.is_library());
    let program = client.as_ref().and_then(|client| client.program.as_ref());
    let is_shared = program.map(|program| program.shared).or(is_library.then_some(true));
    if let (Some(section), Some(load), Some(is_shared)) = (&load_section, &mut load, is_shared) {
        watches::of_program(section, load, is_shared, nodes.as_ref().map_or(0, Vec::len));
    }
    let command = client_section.as_ref().and_then(|section| section.field("command"));
    let lines =
        client_section.as_ref().and_then(|it| it.field(if is_library { "protocol" } else { "command" }));
    if let (Some(lines), Some(client), Some(cluster), Some(load)) = (&lines, &mut client, &cluster, &load) {
        // A program is asked only for what the workload needs.
        if cluster.leader.is_none() && needs_status(root, load) {
            client.probe.get_or_insert(default_probe(root));
        }
        match &client.program {
            Some(program) => program::check(lines, program, roster.as_deref().unwrap_or_default(), load),
            None => program::check_load(lines, load),
        }
        protocol = client.program_protocol(load);
    }
    let protocol = protocol.as_deref();
    if let (Some(section), Some(load), Some(protocol)) = (&load_section, &load, protocol) {
        watches::check(section, load, protocol);
    }
    if let (Some(load), Some(protocol), true) =
        (&mut load, protocol, cluster.as_ref().is_some_and(|cluster| cluster.leader.is_some()))
    {
        // Other nodes refuse writes.
        let writes = load.mix.iter().filter(|(name, _)| protocol.mutates(name));
        for (name, _) in writes {
            load.routes.entry(name.clone()).or_insert(Route::Leader);
        }
    }

    let requests = match (top.field("request"), &nodes, protocol, duration) {
        (Some(field), Some(nodes), Some(protocol), Some(duration)) => {
            let style = load.as_ref().map(|load| load.style);
            super::request::decode(&field, nodes, (protocol, style), duration)
        }
        _ => Some(Vec::new()),
    };
    let seed = overrides.seed.or(file_seed).unwrap_or_else(drawn_seed);
    let mut faults = Vec::new();
    let (mut warnings, mut drawn_kinds) = (Vec::new(), Vec::new());
    roster.iter_mut().for_each(|roster| roster.has_own_clients = command.is_none());
    let planned = top.field("fault").map(|field| schedule::decode(&field, roster.as_ref(), duration));
    let chaos = top.field("chaos").and_then(|field| chaos::decode(&field, roster.as_ref(), duration));
    if let (Some(nodes), Some(duration)) = (&roster, duration) {
        faults = schedule::expand(&planned.unwrap_or_default(), nodes, duration, seed);
        // Before `[chaos]` is expanded, whose faults may overlap.
        warnings = schedule::overlaps(&faults);
        if let Some(chaos) = chaos {
            drawn_kinds = chaos.kinds();
            let left_out = chaos.expand(nodes, duration, seed, &mut faults).into_iter();
            warnings.extend(left_out.map(|kind| {
                format!(
                    "[chaos] finds no room for a `{kind}`; a longer load or a shorter `every` gives it some"
                )
            }));
        }
    }
    if let Some(file) =
        client.as_ref().and(client_section).and_then(|section| section.field("protocol")?.text())
        && let Some(name) = client::stand_in(file, workload_dir)
    {
        warnings.push(format!("there is no file {file} here; using the built-in protocol {name}"));
    }
    let has_size = load_section.as_ref().is_some_and(|section| section.field("size").is_some());
    if has_size && load.as_ref().is_some_and(|load| !load.kind.has_messages()) {
        warnings.push("`load.size` is the length of messages and has no effect here; that of values is `load.value-size`".into());
    }
    let mut matrix = match top.field("matrix") {
        Some(field) => sections::matrix::matrix(&field, root),
        None => Some(Vec::new()),
    };
    if let Some(axes) = &mut matrix {
        axes.retain(|axis| overrides.cell.iter().all(|(name, _)| *name != axis.name));
    }
    let declared = top.field("promises").zip(roster.as_ref().zip(load.as_ref()));
    let promised =
        declared.and_then(|(field, (roster, load))| sections::promises::promises(&field, roster, load));
    let (promises, may_restart) = promised.unwrap_or((Default::default(), true));
    let declared = top.field("checkers").zip(vars.as_ref());
    let checkers = declared.map(|(field, vars)| sections::checkers::checkers(&field, vars));
    let declared = top.field("director").zip(vars.as_ref());
    let director = declared.and_then(|(field, vars)| sections::director::director(&field, vars));
    let directed = || director.iter().flat_map(|director| &director.faults).map(|kind| kind.name);
    // Also those with a mistake, which is told once.
    let own = root.table("checkers").into_iter().flat_map(|table| &table.entries).map(|entry| &*entry.key);
    let names: Vec<&str> = CHECKS.iter().map(|check| check.name).chain(own).collect();
    let has_checkers = names.len() > CHECKS.len();
    let checks = match top.field("checks") {
        None if has_checkers => Some(Vec::new()),
        _ => section(&top, "checks", &names, "convergence = \"required\"").and_then(|all| {
            let section = all.without(&names[CHECKS.len()..]);

            if let Some((load, protocol)) = load.as_ref().zip(protocol) {
                watches::refuse_check(&section, load, protocol);
            }
            let mut specs = cluster.iter().chain(groups.iter().map(|group| &group.spec));
            let is_unsearched = specs.all(|spec| spec.forbid_in_log.is_empty());

            let asked = section.field(checks::FORBIDDEN_LINES.name);
            if let Some(field) = asked.filter(|_| is_unsearched && sink.count() == 0) {
                field
                    .fail("has nothing to search for", "expected forbid-in-log = [\"^panic:\"] in [cluster]");
            }
            sections::checks(&all, &section, load.as_ref())
        }),
    };
    let hints =
        top.field("hints").map(|field| sections::hints::hints(&field, has_checkers)).unwrap_or_default();

    if let (Some(client), Some(load), Some(protocol)) = (&mut client, &load, protocol)
        && client.probe.is_none()
        && protocol.has("status")
        && (needs_status(root, load) || director.is_some())
    {
        client.probe = Some(default_probe(root));
    }
    if let Some((roster, protocol)) = roster.as_ref().zip(protocol) {
        sections::nodes::refuse_protocol(
            &top,
            roster,
            faults.iter().map(|it| it.f).chain(directed()),
            protocol,
        );
    }
    if protocol.is_some_and(sections::nodes::is_on_pipes)
        && faults.iter().any(|fault| fault.kills_process())
        && let Some(field) = top.field("fault").or_else(|| top.field("chaos"))
    {
        field.fail(
            format!("is not possible: {}", crate::fault::ONE_PROGRAM),
            "expected a kill of whole nodes",
        );
    }
    let mut workload = Workload {
        name: name?,
        about,
        seed,
        file: path.to_owned(),
        included: Vec::new(),
        is_from_flags: false,
        is_built_in: config::built_in::workloads().any(|(_, text)| text == sink.source.text),
        vars: vars?,
        cluster: cluster?,
        groups,
        jobs,
        roster: roster?,
        versions,
        needs,
        setup,
        kept,
        client: client?,
        load: load?,
        traced: crate::fault::traced(&faults),
        faults,
        requests: requests?,
        requests_overlap,
        situations,
        settle: Settle { at_most: settle.at_most.max(settle.within), ..settle },
        promises,
        may_restart,
        drawn_kinds,
        checks: checks?,
        checkers: checkers.unwrap_or_default(),
        director,
        hints,
        matrix: matrix?,
        warnings,
        assumed: Vec::new(),
        resolved: String::new(),
    };
    if let Some(protocol) = protocol {
        sections::unmet::check(&top, &workload, protocol);
    }
    workload.traced.disk |= workload.does(Harm::LosesUnsynced) || workload.does(Harm::FailsDisk);
    // A director may order any fault of its kinds.
    workload.traced.reads |= workload
        .director
        .as_ref()
        .is_some_and(|it| it.faults.iter().any(|kind| Harm::of(kind.name) == Some(Harm::FailsDisk)));
    workload.traced.clock |= workload.does(Harm::MovesClock);
    if workload.does(Harm::LosesUnsynced) {
        workload.imply_recovery(CheckMode::Required);
    }
    workload.imply_checks();
    if let Some(section) = cluster_section.filter(|_| sink.count() == 0) {
        super::backend::check_hosts(&section, &workload);
    }
    if sink.count() == 0 {
        workload.resolved = resolved::resolved(&workload, root, workload_dir);
    }
    Some(workload)
}

/// Whether a route, a promise, a check or the target of a fault or request depends on the leader.
fn needs_status(root: &Table, load: &LoadSpec) -> bool {
    let key = |table, name| root.table(table).is_some_and(|table| table.get(name).is_some());
    load.routes.values().any(|route| *route == Route::Leader)
        || key("cluster", "elect-within")
        || awaits_election(root)
        || CHECKS.iter().any(|check| check.needs.contains(&Need::Status) && key("checks", check.name))
        || ["fault", "chaos", "request"]
            .into_iter()
            .any(|table| root.get(table).is_some_and(|entry| names_a_role(&entry.node)))
}

fn default_probe(root: &Table) -> std::time::Duration {
    if awaits_election(root) { client::ELECTION_PROBE } else { client::DEFAULT_PROBE }
}

/// Whether a fault waits for a moment of an election.
fn awaits_election(root: &Table) -> bool {
    let Some(Val::List(faults)) = root.get("fault").map(|entry| &entry.node.val) else { return false };
    faults.iter().any(|fault| {
        let Val::Table(fault) = &fault.val else { return false };
        let when = fault.get("when").map(|entry| &entry.node.val);
        matches!(when, Some(Val::Text(word)) if When::from_word(word).is_some_and(When::needs_status))
    })
}

/// Whether a fault selects its targets by role.
fn names_a_role(node: &Node) -> bool {
    match &node.val {
        Val::Text(text) => {
            text.starts_with("leader of ")
                || Role::from_name(text).is_some_and(|role| role.moment().is_none())
        }
        Val::List(items) => items.iter().any(names_a_role),
        Val::Table(table) => table.entries.iter().any(|entry| names_a_role(&entry.node)),
        _ => false,
    }
}

/// The table `name`; its absence is a mistake. `example` is for the message.
fn section<'a>(
    top: &Section<'a>,
    name: &str,
    keys: &[impl AsRef<str>],
    example: &str,
) -> Option<Section<'a>> {
    let title = format!("[{name}]");
    let Some(field) = top.field(name) else {
        let help = format!("add {title} with {example}");
        top.sink().push(Problem::whole(format!("the workload has no {title}"), Some(help)));
        return None;
    };
    field.section(&title, keys)
}

fn name(top: &Section<'_>, path: &Path, sink: &Sink<'_>) -> Option<String> {
    if let Some(field) = top.field("name") {
        let name = field.text()?;
        // With a slash it would read like the name of a built-in workload.
        if !super::title::is_title(name) || name.contains('/') {
            return field
                .refuse(format!("is {name:?}"), "expected one line of text without / and without a . first");
        }
        return Some(name.to_owned());
    }
    let stem =
        path.file_stem().and_then(|stem| stem.to_str()).filter(|stem| sections::is_workload_name(stem));
    if stem.is_none() {
        let title = "the workload has no `name`, and the file's cannot name a folder";
        sink.push(Problem::whole(title, Some("add a line such as name = \"outage\"".to_owned())));
    }
    stem.map(str::to_owned)
}

/// A random seed, short enough to type.
fn drawn_seed() -> u64 {
    std::hash::RandomState::new().build_hasher().finish() % 1_000_000_000
}
