//! `harness schema`: the JSON Schema of workload files, and of rubrics.

use super::EXIT_VALID;
use super::run::print;
use grade::parse;
use workload::schema;

/// Print the JSON Schema of workload files, for editors
#[derive(clap::Args, Debug)]
pub struct SchemaArgs {
    /// Print the schema of rubrics for `harness grade` instead
    #[arg(long)]
    rubric: bool,
}

pub fn main(SchemaArgs { rubric }: SchemaArgs) -> super::exit::Exit {
    let text = format!("{:#}\n", if rubric { parse::schema() } else { schema::schema() });
    print(&text);
    Ok(EXIT_VALID)
}
