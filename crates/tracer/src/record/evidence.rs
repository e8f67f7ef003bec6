//! What a crash has taken, in the terms in which a power loss in a run reports it.

use std::collections::BTreeMap;

use super::{Change, Crash, Effect, Lost, Moment};
use crate::outcome::{Counts, Loss, LostFile, LostName};

impl Crash<'_> {
    pub fn evidence(&self, lost: &Lost) -> (Loss, Counts) {
        let (mut files, mut names) = (BTreeMap::new(), Vec::new());
        let mut end = 0;
        for piece in &lost.pieces {
            let step = &self.recording.steps[piece.0];
            let path = step.path.clone();
            match (self.change(piece.0), self.sector(*piece), &step.to) {
                (Some(Change::Write { file, .. }), Some(sector), _) => {
                    let new = || {
                        let mut earlier = self.recording.points[..self.number].iter();
                        let last_synced =
                            earlier.rfind(|it| it.moment == Moment::Sync && it.path == path).map(|it| it.at);
                        LostFile { path, bytes: 0, last_synced, content: Vec::new() }
                    };
                    let file = files.entry(*file).or_insert_with(new);
                    file.content.extend((sector.offset != end && file.bytes > 0).then_some(0));
                    file.content.extend(&sector.bytes);
                    (file.bytes, end) = (file.bytes + sector.bytes.len() as u64, sector.range().end);
                }
                (Some(Change::Names(_)), _, Some(to)) => {
                    names.push(LostName::Renamed { from: path, to: to.clone() })
                }
                (Some(Change::Names(all)), ..) if all.iter().any(|it| it.object.is_some()) => {
                    names.push(LostName::Created(path))
                }
                (Some(Change::Names(_)), ..) => names.push(LostName::Removed(path)),
                _ => {}
            }
        }
        let count = |counts: fn(&Effect) -> bool| {
            self.recording.steps[..self.point().steps].iter().filter(|step| counts(&step.effect)).count()
                as u64
        };
        let writes = count(|effect| matches!(effect, Effect::Change(Change::Write { .. })));
        let syncs = count(|effect| matches!(effect, Effect::Sync { .. } | Effect::FailedSync(_)));
        (Loss { files: files.into_values().collect(), names }, Counts { writes, syncs, ..Counts::default() })
    }
}
