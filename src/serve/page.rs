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
use reports::page::{STYLE, shown};
use reports::style::one_line;

const OWN_STYLE: &str = include_str!("page.css");
/// The most characters of a cell.
const CELL_WIDTH: usize = 300;
/// The number of rows that the browser lays out together, once they come into view.
const GROUP: usize = 50;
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
    let mut out = format!(
        "<!doctype html>\n<html lang=\"en\">\n<head>\n<meta charset=\"utf-8\">\n\
         <meta name=\"viewport\" content=\"width=device-width, initial-scale=1\">\n<link rel=\"icon\" href=\"data:,\">\n\
         <title>{}</title>\n<style>\n{STYLE}{OWN_STYLE}</style>\n</head>\n<body>\n<header><h1>{}</h1></header>\n<main>\n",
        name(folder),
        way_up(root, folder),
    );
    if index.is_cut_short {
        let _ = writeln!(
            out,
            "<p class=\"missing\">Only the nearest {MOST_FOLDERS} folders were searched. Open one of them to see all that it has.</p>"
        );
    }
    if layout::is_within_foreign(folder) {
        out.push_str(
            "<p>Nodes or a submission wrote the files here, so all of them are shown as text.</p>\n",
        );
    } else if index.entries.is_empty() {
        out.push_str("<p>This folder has no runs, hunts or gradings. New ones appear when you reload.</p>\n");
    } else {
        // The folder of a run has just its own row.
        if index.entries.len() > 1 || index.entries[0].folder != folder {
            out.push_str(&filters(root, &index.entries, filter));
        }
        out.push_str(&table(root, &index.entries, filter));
    }
    out.push_str(&files(root, index));
    out.push_str("</main>\n</body>\n</html>\n");
    out
}

fn name(path: &Path) -> String {
    shown(&path.file_name().unwrap_or(path.as_os_str()).to_string_lossy())
}

fn cell(text: &str) -> String {
    shown(&one_line(text, CELL_WIDTH))
}

/// The path of `folder`, with a link to each folder above it.
fn way_up(root: &Root, folder: &Path) -> String {
    let above = folder.ancestors().skip(1).take_while(|above| above.starts_with(root.path()));
    above.fold(name(folder), |below, above| {
        format!("<a href=\"{}\">{}</a> / {below}", root.address(above), name(above))
    })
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

fn table(root: &Root, entries: &[Entry], filter: &Filter) -> String {
    let rows: Vec<String> =
        entries.iter().filter(|entry| filter.takes(root, entry)).map(|entry| row(root, entry)).collect();
    if rows.is_empty() {
        return "<p>Nothing matches these filters. <a href=\"?\">Show all</a></p>\n".to_owned();
    }
    let groups: String =
        rows.chunks(GROUP).map(|rows| format!("<tbody>\n{}</tbody>\n", rows.concat())).collect();
    let heads =
        ["verdict", "name", "result", "time (UTC)"].map(|head| format!("<th scope=\"col\">{head}</th>"));
    format!("<table id=\"index\">\n<thead><tr>{}</tr></thead>\n{groups}</table>\n", heads.concat())
}

fn row(root: &Root, entry: &Entry) -> String {
    let Entry { folder, kind, status, name, page, time, facts, remark } = entry;
    let time = *time.clamp(&SystemTime::UNIX_EPOCH, &(SystemTime::UNIX_EPOCH + LAST_TIME));
    let place = Some(root.shown(folder)).filter(|place| !place.is_empty());
    format!(
        "<tr><td><span class=\"{0}\">{0}</span></td><td><a href=\"{1}\">{2}</a><small>{3}</small></td>\
         <td>{4}<small><a href=\"{5}\">{6}</a></small></td><td>{7}</td></tr>\n",
        status.name(),
        root.address(&page.map_or_else(|| folder.clone(), |page| folder.join(page))),
        cell(if name.trim().is_empty() { "(no name)" } else { name }),
        cell(&facts.iter().fold(kind.name().to_owned(), |all, fact| all + " · " + fact)),
        cell(remark),
        root.address(folder),
        cell(place.as_deref().unwrap_or(".")),
        humantime::format_rfc3339_seconds(time).to_string().replace('T', " ").trim_end_matches('Z'),
    )
}

fn files(root: &Root, index: &Index) -> String {
    if index.files.is_empty() {
        return String::new();
    }
    let mut out = String::from("<h2>Files</h2>\n<ul id=\"files\">\n");
    for (path, listed) in index.files.iter().take(MOST_FILES) {
        let (address, name) = (root.address(path), name(path));
        let _ = match listed {
            Listed::Folder => writeln!(out, "<li><a href=\"{address}\">{name}/</a></li>"),
            Listed::File { bytes } => {
                writeln!(
                    out,
                    "<li><a href=\"{address}\">{name}</a> <span class=\"faint\">{}</span></li>",
                    size(*bytes)
                )
            }
            Listed::NotServed => {
                writeln!(out, "<li>{name} <span class=\"faint\">not a file of the served folder</span></li>")
            }
        };
    }
    out.push_str("</ul>\n");
    if index.files.len() > MOST_FILES {
        let _ = writeln!(out, "<p class=\"missing\">The folder has more files than these {MOST_FILES}.</p>");
    }
    out
}

fn size(bytes: u64) -> String {
    match bytes {
        0..1024 => format!("{bytes} B"),
        1024..0x10_0000 => format!("{} KiB", bytes.div_ceil(1024)),
        _ => format!("{:.1} MiB", bytes as f64 / f64::from(0x10_0000)),
    }
}
