//! Each link of the documentation, and each page that a source file names, leads to a file and to a heading in it.

use std::fs;
use std::path::Path;

use regex::Regex;

use super::{files, report, root};

/// The anchor of a heading, as GitHub and mdBook make it.
fn anchor(heading: &str) -> String {
    let kept = heading.trim().chars().filter(|letter| letter.is_alphanumeric() || " -_".contains(*letter));
    kept.collect::<String>().to_lowercase().replace(' ', "-")
}

fn exists(page: &Path, wanted: Option<&str>) -> bool {
    let Some(wanted) = wanted else { return page.exists() };
    let text = fs::read_to_string(page).unwrap_or_default();
    let prose = text.split("\n```").step_by(2).flat_map(str::lines);
    prose.filter(|line| line.starts_with('#')).any(|line| anchor(line.trim_start_matches('#')) == wanted)
}

#[test]
fn no_link_of_the_documentation_leads_nowhere() {
    let link = Regex::new(r"\]\(([^)#:\s]*)(?:#([^)]*))?\)").unwrap();
    let mut pages = files(&root().join("docs"), &["md"]);
    let others = ["README.md", "ARCHITECTURE.md", "CONTRIBUTING.md", "CHANGELOG.md", "results/README.md"];
    pages.extend(others.map(|name| root().join(name)));
    let mut problems = Vec::new();
    for page in pages {
        for hit in link.captures_iter(&fs::read_to_string(&page).unwrap()) {
            let target = if hit[1].is_empty() { page.clone() } else { page.with_file_name(&hit[1]) };
            if !exists(&target, hit.get(2).map(|it| it.as_str())) {
                problems.push(format!("{}: {}", page.display(), &hit[0]));
            }
        }
    }
    report("links that lead nowhere:", problems);
}

#[test]
fn messages_and_comments_name_pages_that_exist() {
    let named = Regex::new(r"[\s(`](docs/[\w/-]+\.md)(?:#([\w-]+))?").unwrap();
    let mut problems = Vec::new();
    for folder in ["src", "crates", "workloads", "programs"] {
        for path in files(&root().join(folder), &["rs", "toml", "py", "js"]) {
            for hit in named.captures_iter(&fs::read_to_string(&path).unwrap()) {
                if !exists(&root().join(&hit[1]), hit.get(2).map(|it| it.as_str())) {
                    problems.push(format!("{}: {}", path.display(), &hit[0]));
                }
            }
        }
    }
    report("pages that do not exist:", problems);
}

/// An installed binary has no `docs/`.
#[test]
fn messages_cite_a_page_by_the_command_that_shows_it() {
    let cited = Regex::new(r"`harness manual ([a-z-]+)`|[ (]docs/\w+/[\w-]+\.md").unwrap();
    let contents = fs::read_to_string(root().join("docs/SUMMARY.md")).unwrap();
    let mut problems = Vec::new();
    for path in
        ["src", "crates", "workloads"].iter().flat_map(|folder| files(&root().join(folder), &["rs", "toml"]))
    {
        let text = fs::read_to_string(&path).unwrap();
        let shipped = text
            .split("#[cfg(test)]\nmod tests")
            .next()
            .filter(|_| !path.to_string_lossy().contains("/tests"));
        for line in shipped.unwrap_or_default().lines().filter(|line| !line.trim_start().starts_with("//")) {
            let is_shown = |name: &str| {
                ["/", "("].iter().any(|before| contents.contains(&format!("{before}{name}.md)")))
            };
            let wrong = cited
                .captures_iter(line)
                .filter(|hit| !hit.get(1).is_some_and(|name| is_shown(name.as_str())));
            problems.extend(wrong.map(|hit| format!("{}: {}", path.display(), &hit[0])));
        }
    }
    report("pages that `harness manual` does not show:", problems);
}
