//! Lets what a workload says of its nodes hold for those that flags or a Compose file have put in their place.

use config::{Node, Problem, Table, Val};

/// Renames the nodes `before` in faults and requests. `are_replaced`: the user has not chosen the new ids for this workload, so the
/// leader and the setup follow too, and further nodes share the fate of the others.
pub(super) fn follow(root: &mut Table, before: &[String], are_replaced: bool) {
    let now = ids(root);
    if now.is_empty() {
        return;
    }
    if let Some(fault) = root.get_mut("fault") {
        rename(fault, before, &now);
        if let Some((first, further)) =
            now.split_at_checked(before.len()).filter(|_| are_replaced && !before.is_empty())
        {
            add_further(fault, first, further);
        }
    }
    rename_node_keys(root, "request", before, &now);
    if are_replaced {
        let leader = root.table_mut("cluster").and_then(|cluster| cluster.get_mut("leader"));
        leader.into_iter().for_each(|leader| rename(leader, before, &now));
        rename_node_keys(root, "setup", before, &now);
    }
}

/// Adds `further` to each list that has `all` nodes, and to the largest side of each partition of them. Otherwise they would be
/// bridges between its sides.
fn add_further(node: &mut Node, all: &[String], further: &[String]) {
    let size = |side: &Node| if let Val::List(ids) = &side.val { ids.len() } else { 0 };
    let has = |items: &[Node], id: &String| {
        items.iter().any(|item| matches!(&item.val, Val::Text(text) if text == id))
    };
    let at = node.at.clone();
    let more = further.iter().map(|id| Node { val: Val::Text(id.clone()), at: at.clone() });
    match &mut node.val {
        Val::List(items) if all.iter().all(|id| has(items, id)) => {
            let more: Vec<Node> =
                more.zip(further).filter(|(_, id)| !has(items, id)).map(|(node, _)| node).collect();
            items.extend(more);
        }
        Val::List(sides) if sides.iter().all(|side| size(side) > 0) => {
            let is_placed =
                |id: &String| sides.iter().any(|side| matches!(&side.val, Val::List(ids) if has(ids, id)));
            let is_whole = all.iter().all(is_placed) && !further.iter().any(is_placed);
            if let Some(Val::List(largest)) =
                sides.iter_mut().max_by_key(|side| size(side)).map(|side| &mut side.val)
            {
                largest.extend(more.filter(|_| is_whole));
            }
        }
        Val::List(items) => items.iter_mut().for_each(|item| add_further(item, all, further)),
        Val::Table(table) => {
            table.entries.iter_mut().for_each(|entry| add_further(&mut entry.node, all, further))
        }
        _ => {}
    }
}

/// Renames `node` in each table of the list `name`.
fn rename_node_keys(root: &mut Table, name: &str, before: &[String], now: &[String]) {
    let Some(Node { val: Val::List(tables), .. }) = root.get_mut(name) else {
        return;
    };
    for table in tables {
        let Val::Table(table) = &mut table.val else { continue };
        table.get_mut("node").into_iter().for_each(|node| rename(node, before, now));
    }
}

/// Explains duplicate nodes in faults, if [`rename`] mapped several ids to one.
pub(super) fn explain_fewer_nodes(problems: &mut [Problem], before: &[String], now: &[String]) {
    let beyond =
        before.iter().enumerate().skip(now.len()).filter(|(_, id)| !now.is_empty() && !now.contains(id));
    for (place, id) in beyond {
        let new = &now[place % now.len()];
        let names_it = |title: &str| title.split([' ', '"']).any(|word| word == new);
        for problem in
            problems.iter_mut().filter(|problem| problem.help.is_none() && names_it(&problem.title))
        {
            let (had, has) = (before.len(), now.len());
            problem.help = Some(format!(
                "the workload is made for {had} nodes; with {has}, {new} also takes the place of {id}"
            ));
        }
    }
}

pub(super) fn ids(root: &Table) -> Vec<String> {
    let nodes = root.table("cluster").and_then(|cluster| cluster.get("nodes"));
    let Some(Val::List(nodes)) = nodes.map(|entry| &entry.node.val) else { return Vec::new() };
    nodes.iter().filter_map(|node| node.val.scalar()).collect()
}

/// Replaces ids missing from `now` by the id at the same index, wrapping around if there are fewer nodes.
fn rename(node: &mut Node, before: &[String], now: &[String]) {
    match &mut node.val {
        Val::Text(text) if !now.contains(text) => {
            if let Some(place) = before.iter().position(|id| id == text) {
                text.clone_from(&now[place % now.len()]);
            }
        }
        Val::List(items) => items.iter_mut().for_each(|item| rename(item, before, now)),
        Val::Table(table) => table.entries.iter_mut().for_each(|entry| rename(&mut entry.node, before, now)),
        _ => {}
    }
}
