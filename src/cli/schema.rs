//! `harness schema`: the JSON Schemas of the files that users write, and of those that their programs read.

use std::path::{Path, PathBuf};

use clap::ValueEnum;

use super::EXIT_VALID;
use super::run::print;
use clients::client::Protocol;
use grade::parse;

/// Where `init` puts them.
const FOLDER: &str = ".schemas";

/// Print the JSON Schema of a kind of file, for editors and programs
#[derive(clap::Args, Debug)]
pub struct SchemaArgs {
    /// The kind of file. A part is one that workloads include; the schema of a history is that of each line
    #[arg(value_enum, default_value_t = Kind::Workload)]
    kind: Kind,
    /// The same as the kind `rubric`
    #[arg(long, conflicts_with = "kind")]
    rubric: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, ValueEnum)]
pub(super) enum Kind {
    Workload,
    Part,
    Protocol,
    Rubric,
    Results,
    History,
}

impl Kind {
    /// Of a file that `init` writes; `None`: it is none of these.
    pub fn of(path: &Path, text: &str) -> Option<Self> {
        let is_ours = path.extension()? == "toml" && !path.ends_with("Cargo.toml");
        let (_, table) = config::parse("", text.to_owned()).ok().filter(|_| is_ours)?;
        Some(match () {
            () if parse::is_rubric(&table) => Kind::Rubric,
            () if Protocol::is_meant(|key| table.get(key).is_some()) => Kind::Protocol,
            () if path.iter().any(|folder| folder == "parts") => Kind::Part,
            () => Kind::Workload,
        })
    }

    pub fn file(self) -> PathBuf {
        Path::new(FOLDER).join(format!("{self:?}.json").to_lowercase())
    }

    pub fn text(self) -> String {
        let schema = match self {
            Kind::Workload => workload::schema::schema(),
            Kind::Part => workload::schema::of_part(),
            Kind::Protocol => clients::client::schema(),
            Kind::Rubric => parse::schema(),
            Kind::Results => return reports::results::JSON_SCHEMA.to_owned(),
            Kind::History => return histories::history::JSON_SCHEMA.to_owned(),
        };
        format!("{schema:#}\n")
    }
}

pub fn main(SchemaArgs { kind, rubric }: SchemaArgs) -> super::exit::Exit {
    print(&if rubric { Kind::Rubric } else { kind }.text());
    Ok(EXIT_VALID)
}
