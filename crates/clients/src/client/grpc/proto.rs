//! Compiles `.proto` files.
//!
//! Many import options for code generators, such as `gogoproto/gogo.proto`, from outside their repository. Those do not
//! change what is sent. So custom options are ignored, and a missing import is an error only if a type is missing with it.

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::io;
use std::path::{Path, PathBuf};
use std::rc::Rc;

use prost_reflect::prost_types::{DescriptorProto, EnumDescriptorProto, FileDescriptorProto};
use protox::file::{File, FileResolver, GoogleFileResolver};
use protox::{Compiler, Error};

use super::schema::Schema;
use config::MAX_FILE_BYTES;

/// The key of a protocol file that has the definitions themselves, and their name in errors.
pub(in crate::client) const INLINE: &str = "proto-text";
/// The most files of one schema. The compiler follows imports by recursion.
pub(super) const MAX_FILES: usize = 200;

impl Schema {
    /// Compiles `files` and the definitions in `text`. Imports are looked for in `folders`, and then around the importing file.
    ///
    /// # Errors
    /// The first mistake, with its file, line and column.
    pub fn compile(files: &[PathBuf], text: Option<&str>, folders: &[PathBuf]) -> Result<Self, String> {
        let missing = Rc::default();
        let mut compiler = Compiler::with_file_resolver(Resolver {
            text: text.unwrap_or_default().to_owned(),
            folders: folders.to_vec(),
            missing: Rc::clone(&missing),
            opened: RefCell::default(),
        });
        let name =
            |file: &PathBuf| file.canonicalize().map_err(|error| format!("{}: {error}", file.display()));
        let names: Vec<PathBuf> = files.iter().map(name).collect::<Result<_, _>>()?;
        match compiler.open_files(names.into_iter().chain(text.map(|_| INLINE.into()))) {
            Ok(compiler) => Ok(Self(compiler.descriptor_pool())),
            Err(error) if error.file().is_none() => Err(error.to_string()),
            // Only this form has the position.
            Err(error) if error.is_parse() || missing.borrow().is_empty() => Err(format!("{error:?}")),
            Err(error) => Err(format!(
                "{error:?}; `import-paths` can say where these imports are, which were not found: {}",
                Vec::from_iter(missing.take()).join(", ")
            )),
        }
    }

    /// The files from which it was compiled.
    pub(in crate::client) fn files(&self) -> Vec<PathBuf> {
        self.0.files().map(|file| PathBuf::from(file.name())).filter(|file| file.is_absolute()).collect()
    }
}

/// Names each file by its canonical path, so that one which is reached in two ways is compiled once.
struct Resolver {
    text: String,
    folders: Vec<PathBuf>,
    missing: Rc<RefCell<BTreeSet<String>>>,
    opened: RefCell<usize>,
}

impl Resolver {
    /// An import may begin with folders that only its author has, such as the name of the repository.
    fn find(&self, import: &str, importer: &Path) -> Option<String> {
        let around = || importer.ancestors().skip(1).filter(|folder| folder.is_absolute());
        let folders = || self.folders.iter().map(PathBuf::as_path).chain(around());
        let endings = std::iter::successors(Some(import), |rest| Some(rest.split_once('/')?.1));
        let paths = endings.flat_map(|ending| folders().map(move |folder| folder.join(ending)));
        let found =
            paths.filter_map(|path| path.canonicalize().ok()).find(|path| path != importer && path.is_file());
        Some(found?.to_str()?.to_owned())
    }
}

impl FileResolver for Resolver {
    fn resolve_path(&self, path: &Path) -> Option<String> {
        path.to_str().map(str::to_owned)
    }

    fn open_file(&self, name: &str) -> Result<File, Error> {
        if self.opened.replace_with(|opened| *opened + 1) == MAX_FILES {
            return Err(Error::new(format!("more than {MAX_FILES} files are imported")));
        }
        let path = Path::new(name);
        let text = match name {
            INLINE => self.text.clone(),
            _ if path.is_absolute() => read(path).map_err(|error| Error::new(format!("{name}: {error}")))?,
            _ => return Ok(stand_in(name).into()),
        };
        let mut file = FileDescriptorProto::from(File::from_source(name, &text)?);
        for import in file.dependency.iter_mut().filter(|import| well_known(import).is_none()) {
            match self.find(import, path) {
                Some(found) => *import = found,
                None => drop(self.missing.borrow_mut().insert(import.clone())),
            }
        }
        strip_file(&mut file);
        Ok(file.into())
    }
}

fn read(path: &Path) -> io::Result<String> {
    let metadata = path.metadata()?;
    if !metadata.is_file() || metadata.len() > MAX_FILE_BYTES {
        return Err(io::Error::other(format!("expected a file of at most {} MiB", MAX_FILE_BYTES >> 20)));
    }
    config::decode_text(std::fs::read(path)?).map_err(io::Error::other)
}

fn well_known(name: &str) -> Option<FileDescriptorProto> {
    GoogleFileResolver::new().open_file(name).ok().map(Into::into)
}

/// What takes the place of an import that is not at hand: one of protobuf's own files, or an empty one.
pub(super) fn stand_in(name: &str) -> FileDescriptorProto {
    well_known(name)
        .unwrap_or_else(|| FileDescriptorProto { name: Some(name.to_owned()), ..Default::default() })
}

/// Removes the custom options of each item. Their types have no trait in common.
macro_rules! strip {
    ($items:expr) => {
        for options in $items.into_iter().filter_map(|item| item.options.as_mut()) {
            options.uninterpreted_option.retain(|option| option.name.iter().all(|part| !part.is_extension));
        }
    };
}

fn strip_file(file: &mut FileDescriptorProto) {
    file.options = None;
    file.extension.clear();
    strip!(&mut file.service);
    strip!(file.service.iter_mut().flat_map(|service| &mut service.method));
    strip_types(&mut file.message_type, &mut file.enum_type);
}

fn strip_types(messages: &mut [DescriptorProto], enums: &mut [EnumDescriptorProto]) {
    strip!(&mut *enums);
    strip!(enums.iter_mut().flat_map(|kind| &mut kind.value));
    strip!(&mut *messages);
    for message in messages {
        message.extension.clear();
        strip!(&mut message.field);
        strip!(&mut message.oneof_decl);
        strip_types(&mut message.nested_type, &mut message.enum_type);
    }
}
