//! Mistakes in a document, and how they are displayed.

use std::fmt;

use annotate_snippets::renderer::DecorStyle;
use annotate_snippets::{AnnotationKind, Group, Level, Origin as Place, Renderer, Snippet};

use super::{Origin, Source};

/// The most mistakes that are shown; the rest is counted.
const MAX_SHOWN: usize = 20;

/// One mistake.
#[derive(Clone, Debug, PartialEq)]
pub struct Problem {
    /// What is wrong, naming the key.
    pub title: String,
    /// Its position; `None`: the document as a whole.
    pub at: Option<Origin>,
    /// What was expected; shown at the caret.
    pub label: String,
    /// A suggestion.
    pub help: Option<String>,
    /// If it is a command that cannot be run: the word that names no usable file, and what is wrong with that.
    pub unrunnable: Option<Box<(String, String)>>,
}

impl Problem {
    /// A mistake at `at`, without a suggestion.
    pub fn at(at: Origin, title: impl Into<String>, label: impl Into<String>) -> Self {
        Problem { title: title.into(), at: Some(at), label: label.into(), help: None, unrunnable: None }
    }

    /// A mistake in the document as a whole.
    pub fn whole(title: impl Into<String>, help: Option<String>) -> Self {
        Problem { title: title.into(), at: None, label: String::new(), help, unrunnable: None }
    }
}

/// In one line, without its position.
impl fmt::Display for Problem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.title)?;
        let rest = [Some(&self.label), self.help.as_ref()].into_iter().flatten();
        rest.filter(|text| !text.is_empty()).try_for_each(|text| write!(f, "; {text}"))
    }
}

/// Every mistake found in one document.
#[derive(Clone, Debug)]
pub struct Problems {
    /// The document.
    pub source: Source,
    /// At least one: first those in the file, by position, then those in flags.
    pub list: Vec<Problem>,
}

impl Problems {
    /// One mistake about the document as a whole, for example that it could not be read.
    pub fn whole(name: &str, title: String, help: Option<String>) -> Self {
        let problem = Problem::whole(title, help);
        Problems { source: Source { name: name.to_owned(), text: String::new() }, list: vec![problem] }
    }

    /// Where `problem` is: `file:line:column`, counted from 1 and in characters, or the flag.
    pub fn place(&self, problem: &Problem) -> String {
        match &problem.at {
            Some(Origin { flag: Some(flag), .. }) => flag.to_string(),
            Some(at) => {
                let Source { name, text } = self.source.of(at);
                let before = &text[..underlined_range(text, at).start];
                let column = before.chars().rev().take_while(|c| *c != '\n').count() + 1;
                format!("{name}:{}:{column}", before.matches('\n').count() + 1)
            }
            None => self.source.name.clone(),
        }
    }

    /// The mistakes, each in one line after its place.
    pub fn lines(&self) -> String {
        let line = |problem: &Problem| format!("{}: {problem}", self.place(problem));
        self.list.iter().map(line).collect::<Vec<_>>().join("\n")
    }

    /// The text to print, without a line break at the end. `colour` adds terminal colours.
    pub fn render(&self, colour: bool) -> String {
        let renderer = if colour { Renderer::styled() } else { Renderer::plain() };
        let renderer = renderer.decor_style(DecorStyle::Ascii).term_width(110);
        let shown = self.list.iter().take(MAX_SHOWN);
        let mut text: Vec<String> = shown.map(|problem| renderer.render(&[self.group(problem)])).collect();
        if let Some(more) = self.list.len().checked_sub(MAX_SHOWN).filter(|more| *more > 0) {
            text.push(format!("… and {more} more mistakes"));
        }
        text.join("\n\n")
    }

    fn group<'a>(&'a self, problem: &'a Problem) -> Group<'a> {
        let mut group = Group::with_title(Level::ERROR.primary_title(problem.title.as_str()));
        match &problem.at {
            None => group = group.element(Place::path(self.source.name.as_str())),
            Some(at) => {
                let text = at.flag.as_deref().unwrap_or(&self.source.of(at).text);
                let mark = AnnotationKind::Primary.span(underlined_range(text, at));
                let mark = if problem.label.is_empty() { mark } else { mark.label(problem.label.as_str()) };
                let snippet = Snippet::source(text).annotation(mark);
                // A flag has no file name and no line number.
                group = group.element(match &at.flag {
                    Some(_) => snippet.line_numbering(false),
                    None => snippet.path(self.source.of(at).name.as_str()),
                });
            }
        }
        match &problem.help {
            Some(help) => group.element(Level::HELP.message(help.as_str())),
            None => group,
        }
    }
}

/// The range to underline: within the text, on character boundaries, and only the first line.
fn underlined_range(text: &str, at: &Origin) -> std::ops::Range<usize> {
    let start = text.floor_char_boundary(at.range.start);
    let end = text.floor_char_boundary(at.range.end.max(at.range.start));
    let line = text[start..end].find(['\n', '\r']).unwrap_or(end - start);
    start..start + line
}

impl fmt::Display for Problems {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.render(false))
    }
}

impl std::error::Error for Problems {}
