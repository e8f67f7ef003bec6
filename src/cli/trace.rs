//! `harness trace RESULT VALUE`: the path of one value through the cluster.

use std::path::PathBuf;

use clap::Args;

use super::EXIT_VALID;
use super::exit::{Exit, usage};
use histories::history::reader;
use reports::style::Style;
use reports::trace;

/// Follow one written value through the cluster, message by message
#[derive(Args, Clone, Debug)]
pub struct TraceArgs {
    /// A run's folder or its history.jsonl
    #[arg(value_name = "RESULT")]
    result: PathBuf,
    /// A written value, such as 100412, or a key for a list of its writes
    #[arg(value_name = "VALUE|KEY")]
    wanted: String,
}

pub fn main(args: &TraceArgs) -> Exit {
    let file = if args.result.is_dir() { args.result.join("history.jsonl") } else { args.result.clone() };
    let record = reader::read(&file).map_err(usage)?;
    super::run::print(&trace::render(&record, &args.wanted, &Style::stdout()).map_err(usage)?);
    Ok(EXIT_VALID)
}
