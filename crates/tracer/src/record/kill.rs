//! Joins the records of two processes with a kill between them. What the first had not synced is still only in the cache.

use std::collections::HashMap;

use super::{Change, Crash, Effect, Id, Kind, Recording, Scope};

impl Crash<'_> {
    /// `later` began on the files of this point, without a loss. The result begins with the steps that were not durable here.
    pub fn continued(&self, later: Recording) -> Recording {
        let (earlier, end) = (self.recording, self.point().steps);
        let first = self.unsynced().first().copied().unwrap_or(end);
        let mut initial = earlier.initial.clone();
        (0..first).filter_map(|step| self.change(step)).for_each(|change| initial.apply(change));
        let mut then = initial.clone();
        (first..end).filter_map(|step| self.change(step)).for_each(|change| then.apply(change));

        // The two records number their objects apart, but had the same one at each path.
        let by_path = |tree: &super::Tree| -> HashMap<_, Id> {
            let named = tree.paths().into_iter().filter_map(|(path, id)| Some((path, id?)));
            tree.fixed().map(|(path, id)| (path.clone(), id)).chain(named).collect()
        };
        let known = by_path(&then);
        let same: HashMap<Id, Id> = by_path(&later.initial)
            .into_iter()
            .filter_map(|(path, id)| Some((id, *known.get(&path)?)))
            .collect();
        let mut ids = Vec::new();
        for (id, object) in later.initial.objects.into_iter().enumerate() {
            ids.push(same.get(&id).copied().unwrap_or(initial.objects.len()));
            match initial.objects.get_mut(ids[id]) {
                // The later process has read a folder of which the first knew only some names.
                Some(old @ (Kind::Fixed(_), _)) => *old = object,
                Some(_) => {}
                None => initial.objects.push(object),
            }
        }
        for ((folder, name), object) in later.initial.names {
            if !then.names.contains_key(&(ids[folder], name.clone())) {
                initial.names.insert((ids[folder], name), object.map(|id| ids[id]));
            }
        }

        let mut steps = earlier.steps[first..end].to_vec();
        let inherited = steps.len();
        steps.extend(later.steps);
        steps[inherited..].iter_mut().for_each(|step| renumber(&mut step.effect, &ids));
        let mut points = later.points;
        points.iter_mut().for_each(|point| point.steps += inherited);
        Recording { initial, steps, points, inherited, ..later }
    }
}

fn renumber(effect: &mut Effect, ids: &[Id]) {
    match effect {
        Effect::Change(
            Change::Write { file: id, .. } | Change::Resize { file: id, .. } | Change::Attributes(id, _),
        ) => {
            *id = ids[*id];
        }
        Effect::Change(Change::Names(names)) => {
            for naming in names {
                (naming.folder, naming.object) = (ids[naming.folder], naming.object.map(|id| ids[id]));
            }
        }
        Effect::Sync { scope, .. } | Effect::FailedSync(scope) => match scope {
            Scope::Data(id, _) | Scope::Full(id, _) | Scope::Direct(id, _) => *id = ids[*id],
            Scope::All => {}
        },
        Effect::Failed | Effect::ShortWrite => {}
    }
}
