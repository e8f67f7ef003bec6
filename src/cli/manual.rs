//! `harness manual`: the pages of `docs/`, which an installed binary has nowhere else.

use super::EXIT_VALID;
use super::exit::{Exit, usage};
use super::run::print_exactly;
use config::did_you_mean;

/// The name, the title and the text of each page, in the order of the book.
static PAGES: &[(&str, &str, &str)] = include!(concat!(env!("OUT_DIR"), "/pages.rs"));

/// Print a page of the manual, or list the pages
#[derive(clap::Args, Debug)]
pub struct ManualArgs {
    /// Its name, such as first-lab, or a link to it as another page has it
    #[arg(value_name = "PAGE")]
    page: Option<String>,
}

pub fn main(args: &ManualArgs) -> Exit {
    match &args.page {
        Some(link) => print_exactly(page(link).map_err(usage)?),
        None => {
            let rows: String = PAGES.iter().map(|(name, title, _)| format!("{name:<24}{title}\n")).collect();
            print_exactly(&format!("{rows}\n`harness manual NAME` prints one.\n"));
        }
    }
    Ok(EXIT_VALID)
}

/// The text of the page that `link` leads to: `faults`, or `../reference/faults.md#kills`.
pub(super) fn page(link: &str) -> Result<&'static str, String> {
    let file = link.split('#').next().and_then(|path| path.rsplit('/').next()).unwrap_or(link);
    let wanted = file.trim_end_matches(".md");
    PAGES.iter().find(|(name, ..)| name.eq_ignore_ascii_case(wanted)).map(|(.., text)| *text).ok_or_else(
        || {
            let hint =
                did_you_mean(wanted, PAGES.iter().map(|(name, ..)| *name), "`harness manual` lists them");
            format!("the manual has no page `{}`; {hint}", wanted.escape_debug())
        },
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_page_is_found_by_its_name_and_by_a_link() {
        for (name, _, text) in PAGES {
            assert_eq!([page(name), page(&format!("../guides/{name}.md#part"))], [Ok(*text), Ok(*text)]);
        }
        assert!(page("first-lab").unwrap().contains("harness init lab2"));
        assert_eq!(
            page("fist-lab").unwrap_err(),
            "the manual has no page `fist-lab`; did you mean `first-lab`?"
        );
    }
}
