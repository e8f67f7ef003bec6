//! The page of a folder. It has no script: filters are part of its address, so they last over a reload.

use std::fmt::Write as _;
use std::path::Path;
use std::time::{Duration, SystemTime};

use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use serde::Deserialize;

use super::entry::{Entry, Status};
use super::index::{Index, Listed, MOST_FILES, MOST_FOLDERS};
use super::layout::{self, Kind};
use super::root::Root;
use reports::cells;
use reports::document::html::{page, shown};
use reports::document::{Doc, Text, link, list, painted, paragraph, paragraphs, table, title};
use reports::style::{Paint, one_line};

const OWN_STYLE: &str = include_str!("page.css");
/// The most characters of a cell.
const CELL_WIDTH: usize = 300;
/// The last second of the year 9999. The clock of a file can say anything, and later times cannot be written.
const LAST_TIME: Duration = Duration::from_secs(253_402_300_799);

/// Which rows are shown. An empty field lets all pass.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
pub(super) struct Filter {
    verdict: String,
    kind: String,
    /// Words that a row must all have.
    search: String,
}

impl Filter {
    fn takes(&self, root: &Root, entry: &Entry) -> bool {
        let text = || {
            let (folder, facts) = (root.shown(&entry.folder), entry.facts.join(" "));
            format!("{} {folder} {facts} {}", entry.name, entry.remark).to_lowercase()
        };
        (self.verdict.is_empty() || self.verdict == entry.status.name())
            && (self.kind.is_empty() || self.kind == entry.kind.name())
            && self.search.split_whitespace().all(|word| text().contains(&word.to_lowercase()))
    }

    /// The address of the same page with this filter, for an attribute.
    fn address(&self) -> String {
        let fields = [("verdict", &self.verdict), ("kind", &self.kind), ("search", &self.search)];
        let set = fields.into_iter().filter(|(_, value)| !value.is_empty());
        let pairs: Vec<String> = set
            .map(|(name, value)| format!("{name}={}", utf8_percent_encode(value, NON_ALPHANUMERIC)))
            .collect();
        format!("?{}", pairs.join("&amp;"))
    }
}

pub(super) fn render(root: &Root, folder: &Path, index: &Index, filter: &Filter) -> String {
    let cut = format!(
        "Only the nearest {MOST_FOLDERS} folders were searched. Open one of them to see all that it has."
    );
    let mut out = paragraphs(index.is_cut_short.then(|| painted(Paint::Doubt, cut))).html();
    if layout::is_within_foreign(folder) {
        out += &paragraph("Nodes or a submission wrote the files here, so all of them are shown as text.")
            .html();
    } else if index.entries.is_empty() {
        out +=
            &paragraph("This folder has no runs, hunts or gradings. New ones appear when you reload.").html();
    } else {
        // The folder of a run has just its own row.
        if index.entries.len() > 1 || index.entries[0].folder != folder {
            out += &filters(root, &index.entries, filter);
        }
        out += &format!("<div id=\"index\">{}</div>\n", entries(root, &index.entries, filter).html());
    }
    let (head, files) = (title(way_up(root, folder)).html(), files(root, index).html());
    let body = format!("<header>{head}</header>\n<main>\n{out}<div id=\"files\">{files}</div>\n</main>\n");
    page(&name(folder), "'none'", OWN_STYLE, &body)
}

fn name(path: &Path) -> String {
    path.file_name().unwrap_or(path.as_os_str()).to_string_lossy().into_owned()
}

/// The path of `folder`, with a link to each folder above it.
fn way_up(root: &Root, folder: &Path) -> Text {
    let above = folder.ancestors().skip(1).take_while(|above| above.starts_with(root.path()));
    above.fold(name(folder).into(), |below, above| link(&root.address(above), name(above)) + " / " + below)
}

fn filters(root: &Root, entries: &[Entry], filter: &Filter) -> String {
    // A link for each value of a field, with the number of rows that it leads to.
    let choices = |label: &str, names: &[&str], field: fn(&mut Filter) -> &mut String| {
        let mut links = String::new();
        for name in std::iter::once("").chain(names.iter().copied()) {
            let mut chosen = filter.clone();
            let is_current = std::mem::replace(field(&mut chosen), name.to_owned()) == name;
            let count = entries.iter().filter(|entry| chosen.takes(root, entry)).count();
            if count > 0 || is_current || name.is_empty() {
                let (address, text) = (chosen.address(), if name.is_empty() { "all" } else { name });
                let _ = write!(
                    links,
                    " <a href=\"{address}\" aria-current=\"{is_current}\">{text} <b>{count}</b></a>"
                );
            }
        }
        format!("<nav aria-label=\"{label}\"><span class=\"faint\">{label}</span>{links}</nav>\n")
    };
    format!(
        "<form id=\"filters\" role=\"search\">\n{}{}<input type=\"hidden\" name=\"verdict\" value=\"{}\">\
         <input type=\"hidden\" name=\"kind\" value=\"{}\">\n<span><input type=\"search\" name=\"search\" value=\"{}\" \
         aria-label=\"words to search for\" placeholder=\"name, seed, finding\"> <button>Search</button></span>\n</form>\n",
        choices("verdict", &Status::ALL.map(Status::name), |filter| &mut filter.verdict),
        choices("kind", &Kind::ALL.map(Kind::name), |filter| &mut filter.kind),
        shown(&filter.verdict),
        shown(&filter.kind),
        shown(&filter.search),
    )
}

fn entries(root: &Root, entries: &[Entry], filter: &Filter) -> Doc {
    let rows = entries.iter().filter(|entry| filter.takes(root, entry)).map(|entry| row(root, entry));
    match table(["verdict", "name", "result", "time (UTC)"], rows) {
        none if none.is_empty() => {
            paragraph(Text::from("Nothing matches these filters. ") + link("?", "Show all"))
        }
        table => table,
    }
}

fn row(root: &Root, entry: &Entry) -> Vec<Text> {
    let Entry { folder, kind, status, name, page, time, facts, remark } = entry;
    let cell = |text: &str| Text::from(one_line(text, CELL_WIDTH));
    let paint = match status {
        Status::Judged(verdict) => Paint::of(*verdict),
        Status::Graded => Paint::Strong,
        Status::Unfinished => Paint::Faint,
        Status::Unreadable => Paint::Doubt,
    };
    let page = root.address(&page.map_or_else(|| folder.clone(), |page| folder.join(page)));
    let name = link(&page, cell(if name.trim().is_empty() { "(no name)" } else { name }));
    let facts = cell(&facts.iter().fold(kind.name().to_owned(), |all, fact| all + " · " + fact));
    let path = root.shown(folder);
    let path = link(&root.address(folder), cell(if path.is_empty() { "." } else { &path }));
    let time = *time.clamp(&SystemTime::UNIX_EPOCH, &(SystemTime::UNIX_EPOCH + LAST_TIME));
    cells![
        painted(paint, status.name()),
        name + painted(Paint::Faint, facts),
        cell(remark) + painted(Paint::Faint, path),
        humantime::format_rfc3339_seconds(time).to_string().replace('T', " ").trim_end_matches('Z'),
    ]
}

fn files(root: &Root, index: &Index) -> Doc {
    let items = index.files.iter().take(MOST_FILES).map(|(path, listed)| match listed {
        Listed::Folder => link(&root.address(path), name(path) + "/"),
        Listed::File { bytes } => {
            link(&root.address(path), name(path)) + " " + painted(Paint::Faint, size(*bytes))
        }
        Listed::NotServed => {
            Text::from(name(path)) + painted(Paint::Faint, " not a file of the served folder")
        }
    });
    let more = (index.files.len() > MOST_FILES)
        .then(|| format!("The folder has more files than these {MOST_FILES}."));
    list(items).under("Files") + paragraphs(more.map(|more| painted(Paint::Doubt, more)))
}

fn size(bytes: u64) -> String {
    match bytes {
        0..1024 => format!("{bytes} B"),
        1024..0x10_0000 => format!("{} KiB", bytes.div_ceil(1024)),
        _ => format!("{:.1} MiB", bytes as f64 / f64::from(0x10_0000)),
    }
}
