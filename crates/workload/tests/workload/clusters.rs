//! Groups, members, versions and commands: their templates, their mistakes, and what `[chaos]` draws.

use std::collections::BTreeSet;

use workload::fault::{Demand, Work};
use workload::{NodeFacts, PeerFacts, Situation, Workload, render_node_in};

use super::errors::Page;
use super::parse;
use super::plain::written;

const BASE: &str = r#"vars = { flag = "old" }

[cluster]
nodes   = ["A", "B", "C", "D"]
command = "echo {{ flag }} {{ joined }} {{ members | map(attribute='id') | join(',') }} {{ peers | length }} {{ groups.side[0].ports.web }}"

[[group]]
name    = "side"
nodes   = ["s1", "s2", "s3"]
command = "echo {{ index }} {{ peers | map(attribute='id') | join(',') }} {{ groups.cluster | length }}"
ports   = { web = { number = 80 } }
clients = false

[members]
spare = ["D"]
leave = "echo {{ leaving.id }}"

[versions.v2]
flag = "new"

[commands.look]
command = "ls"
undo    = "ls -l"

[client]
protocol = "lab2"

[load]
duration = "20s"

[checks]
convergence = "required"
"#;

/// `BASE` with one fault for each line, a second apart.
fn with_faults(faults: &[&str]) -> String {
    let tables = faults.iter().zip(1..).map(|(fault, at)| format!("[[fault]]\nat = \"{at}s\"\n{fault}\n"));
    format!("{BASE}{}", tables.collect::<String>())
}

fn command(workload: &Workload, place: usize, now: &Situation) -> String {
    let others = workload.roster.iter().enumerate().filter(|(other, _)| *other != place);
    let peer = |(_, id): (usize, &String)| PeerFacts {
        id: id.clone(),
        host: "h".into(),
        port: 1,
        ports: [("web".into(), 80)].into(),
    };
    let facts = NodeFacts {
        host: "h".into(),
        port: 1,
        ports: [].into(),
        dir: "/none".into(),
        peers: others.map(peer).collect(),
    };
    render_node_in(workload, place, &facts, now).unwrap().argv[1..].join(" ")
}

#[test]
fn templates_know_their_group_the_members_and_their_version() {
    let workload = parse(BASE).unwrap();
    let first = workload.layout().first_situation();
    assert_eq!(command(&workload, 0, &first), "old False A,B,C 3 80");
    assert_eq!(command(&workload, 5, &first), "1 s1,s3 4");
    let later = Situation {
        kept: Default::default(),
        outside: vec!["B".into()],
        has_joined: true,
        version: "v2".into(),
        subject: None,
    };
    assert_eq!(command(&workload, 3, &later), "new True A,C,D 3 80");
}

#[test]
fn targets_are_drawn_within_a_group_or_among_the_members_of_the_moment() {
    let faults = [
        "kill = 'side'",
        "pause = 'minority of side'",
        "pause = 'majority'",
        "join = 'D'",
        "leave = 'A'",
        "pause = 'one'",
    ];
    let mut hit = [(); 6].map(|()| BTreeSet::new());
    for seed in 0..40 {
        let workload = parse(&format!("seed = {seed}\n{}", with_faults(&faults))).unwrap();
        workload.faults.iter().zip(&mut hit).for_each(|(fault, hit)| hit.extend(fault.target.clone()));
        written(&workload);
    }
    let hit = hit.map(|nodes| Vec::from_iter(nodes).join(" "));
    assert_eq!(hit, ["s1 s2 s3", "s1 s2 s3", "A B C", "D", "A", "B C D"]);
}

#[test]
fn chaos_draws_only_changes_that_can_be_and_keeps_a_majority_of_the_first_members() {
    let mut kinds = BTreeSet::new();
    for seed in 0..60 {
        let chaos = "[chaos]\nfaults = ['join', 'leave', 'upgrade', 'run', 'kill']\nevery = '500ms'\n";
        let workload = parse(&format!("seed = {seed}\n{BASE}{chaos}")).unwrap();
        let mut members = BTreeSet::from(["A", "B", "C"]);
        for fault in &workload.faults {
            kinds.insert(fault.f);
            match &fault.demands[..] {
                [Demand::Maintained { node, work: Work::Join }] => {
                    assert!(members.insert(node), "seed {seed}")
                }
                [Demand::Maintained { node, work: Work::Leave }] => {
                    assert!(members.remove(&**node), "seed {seed}")
                }
                _ => assert!(members.contains(&*fault.target[0]), "seed {seed}: {}", fault.label),
            }
            assert!(members.len() >= 2, "seed {seed}");
        }
        written(&workload);
    }
    assert_eq!(kinds.len(), 5);
}

#[test]
fn mistakes() {
    let mut page = Page::default();
    let faults: [&[&str]; 13] = [
        &["kill = 'D'"],
        &["kill = 'sid'"],
        &["kill = 'one of sid'"],
        &["kill = 'leader of side'"],
        &["join = 'A'"],
        &["leave = 'D'"],
        &["leave = 's1'"],
        &["leave = 'A'", "leave = 'leader'", "leave = 'C'"],
        &["join = 'D'\nfor = '1s'"],
        &["upgrade = { node = 'A', to = 'v3' }"],
        &["run = 'look'"],
        &["run = { node = 'A', command = 'echo {{ leaving.id }}' }"],
        &["run = { request = 'compact' }"],
    ];
    faults.iter().for_each(|faults| page.add(&faults.join(", "), parse(&with_faults(faults))));
    for (from, to) in [
        ("name    = \"side\"", "name = \"A\""),
        ("clients = false", "after = [\"side\"]"),
        ("clients = false", "after = [\"sid\"]"),
        ("clients = false", "durability = \"memory\""),
        ("number = 80 }", "number = 8004 }"),
        ("spare = [\"D\"]", "spare = [\"A\", \"B\", \"C\", \"D\"]"),
        ("flag = \"new\"", "flg = \"new\""),
        ("convergence =", "elections ="),
    ] {
        page.add(to, parse(&BASE.replace(from, to)));
    }
    insta::assert_snapshot!(page.0);
}

#[test]
fn a_stored_workload_keeps_its_variable_of_a_name_that_templates_got_later() {
    let workload = parse(&BASE.replace("flag = \"old\"", "flag = \"old\", joined = \"own\"")).unwrap();
    assert_eq!(command(&workload, 0, &workload.layout().first_situation()), "old own A,B,C 3 80");
}
