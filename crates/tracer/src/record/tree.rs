//! Files by their identity, with names apart from contents, since a crash can lose either without the other.

use std::collections::{BTreeMap, HashMap};
use std::ffi::OsString;
use std::ops::Range;
use std::path::{Path, PathBuf};

use super::{Attributes, Content, Entry, Files, Sector};

/// The number of a file, folder or link within one record.
pub type Id = usize;

/// What a name leads to from now on.
#[derive(Clone, Debug)]
pub struct Naming {
    pub folder: Id,
    pub name: OsString,
    pub object: Option<Id>,
}

#[derive(Clone, Debug)]
pub enum Change {
    /// `sectors` has only those parts of `range` that differ from what was there. `size` is that of the file before.
    Write {
        file: Id,
        range: Range<u64>,
        size: u64,
        sectors: Vec<Sector>,
    },
    Resize {
        file: Id,
        from: u64,
        to: u64,
    },
    /// All or none of them happen.
    Names(Vec<Naming>),
    /// It is never lost.
    Attributes(Id, Attributes),
}

#[derive(Clone, Debug)]
pub enum Kind {
    File(Content),
    Folder,
    SymbolicLink(PathBuf),
    /// A folder that was there before and stays at this path. Only the names in it that the node has touched are known.
    Fixed(PathBuf),
}

#[derive(Clone, Debug, Default)]
pub struct Tree {
    /// By [`Id`], also those that have no name.
    pub objects: Vec<(Kind, Attributes)>,
    /// By folder and name. `None`: nothing is there.
    pub names: BTreeMap<(Id, OsString), Option<Id>>,
}

impl Tree {
    pub fn content(&self, file: Id) -> Option<&Content> {
        match &self.objects[file].0 {
            Kind::File(content) => Some(content),
            _ => None,
        }
    }

    pub fn content_mut(&mut self, file: Id) -> Option<&mut Content> {
        match &mut self.objects[file].0 {
            Kind::File(content) => Some(content),
            _ => None,
        }
    }

    /// Carries out all of a change.
    pub fn apply(&mut self, change: &Change) {
        match change {
            Change::Write { file, sectors, .. } => {
                if let Some(content) = self.content_mut(*file) {
                    sectors.iter().for_each(|sector| content.write(sector));
                }
            }
            Change::Resize { file, to, .. } => {
                self.content_mut(*file).into_iter().for_each(|it| it.resize(*to))
            }
            Change::Names(names) => {
                let pair = |Naming { folder, name, object }: &Naming| ((*folder, name.clone()), *object);
                self.names.extend(names.iter().map(pair));
            }
            Change::Attributes(object, attributes) => self.objects[*object].1 = attributes.clone(),
        }
    }

    /// All that has a path.
    pub fn files(&self) -> Files {
        let mut first_names: HashMap<Id, PathBuf> = HashMap::new();
        let entry = |(path, object): (PathBuf, Option<Id>)| {
            let entry = match object.map(|id| (id, &self.objects[id])) {
                None => Entry::Absent,
                Some((id, (Kind::File(content), attributes))) => match first_names.get(&id) {
                    Some(first) => Entry::HardLink(first.clone()),
                    None => {
                        first_names.insert(id, path.clone());
                        Entry::File(attributes.clone(), content.clone())
                    }
                },
                Some((_, (Kind::SymbolicLink(target), _))) => Entry::SymbolicLink(target.clone()),
                Some((_, (Kind::Folder | Kind::Fixed(_), attributes))) => Entry::Folder(attributes.clone()),
            };
            (path, entry)
        };
        Files(self.paths().into_iter().map(entry).collect())
    }

    /// The folders that stay at their paths.
    pub(super) fn fixed(&self) -> impl Iterator<Item = (&PathBuf, Id)> {
        let all = self.objects.iter().enumerate();
        all.filter_map(|(id, (kind, _))| if let Kind::Fixed(path) = kind { Some((path, id)) } else { None })
    }

    /// What each known name leads to.
    pub(super) fn paths(&self) -> BTreeMap<PathBuf, Option<Id>> {
        let mut paths = BTreeMap::new();
        self.fixed().for_each(|(path, id)| self.list(id, path, &mut paths));
        paths
    }

    fn list(&self, folder: Id, path: &Path, into: &mut BTreeMap<PathBuf, Option<Id>>) {
        for ((_, name), object) in self.names.range((folder, OsString::new())..(folder + 1, OsString::new()))
        {
            let path = path.join(name);
            if let Some(inner) = object.filter(|id| matches!(self.objects[*id].0, Kind::Folder)) {
                self.list(inner, &path, into);
            }
            into.insert(path, *object);
        }
    }
}
