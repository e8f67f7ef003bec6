//! Renders a document for a terminal or a log, and shortens it to fit on a screen.

use super::grid;
use super::letters::{self, BLANK, Letter, Wrap, coloured, joined, letters, shortened_letters, width};
use super::tree::{Block, Doc, Text};
use crate::ci_log::{Escape, defuse};
use crate::style::{Paint, Style, one_line};

/// The least width of a label with its colon and a blank, so that the fields of all findings are aligned.
const MARGIN: usize = 9;
/// The indentation of code, and of the further lines of a paragraph.
const INDENT: usize = 2;

/// Consecutive lines of the output, in each form that they can take.
struct Part {
    rank: u8,
    forms: Vec<Vec<String>>,
    only_if_shortened: bool,
}

impl Doc {
    /// The whole document, with a final newline.
    pub fn terminal(&self, style: &Style) -> String {
        text(lines(&self.whole(), style))
    }

    /// The document with each [`choice`](super::choice) in the longest form that fits in `room` lines. `None`: all of it.
    pub fn on_screen(&self, style: &Style, room: Option<usize>) -> String {
        let Some(room) = room else { return self.terminal(style) };
        let is_fixed = |block: &Block| !matches!(block, Block::Choice { .. } | Block::IfShortened(_));
        let form = |doc: &Doc| lines(&doc.whole(), style);
        let part = |blocks: &[Block]| {
            let (rank, forms) = match blocks {
                [Block::Choice { rank, forms }] => (*rank, forms.iter().map(form).collect()),
                [Block::IfShortened(doc)] => (0, vec![form(doc)]),
                fixed => (0, vec![lines(&Vec::from_iter(fixed), style)]),
            };
            Part { rank, forms, only_if_shortened: matches!(blocks, [Block::IfShortened(_)]) }
        };
        let mut parts: Vec<Part> =
            self.0.chunk_by(|one, next| is_fixed(one) && is_fixed(next)).map(part).collect();
        let whole = parts.iter().filter(|part| !part.only_if_shortened).flat_map(|part| part.forms.first());
        if whole.clone().map(Vec::len).sum::<usize>() <= room {
            return text(whole.flatten().cloned().collect());
        }
        // Each part begins in its shortest form, which is shown in any case.
        let mut chosen: Vec<Vec<String>> =
            parts.iter_mut().map(|part| part.forms.pop().unwrap_or_default()).collect();
        let mut by_rank = Vec::from_iter(parts.into_iter().enumerate());
        by_rank.sort_by_key(|(_, part)| part.rank);
        for (at, part) in by_rank {
            let others = chosen.iter().map(Vec::len).sum::<usize>() - chosen[at].len();
            if let Some(form) = part.forms.into_iter().find(|form| others + form.len() <= room) {
                chosen[at] = form;
            }
        }
        text(chosen.concat())
    }
}

impl Style {
    /// Wraps a single sentence, indenting all lines but the first by `hang` columns. There is no final newline.
    pub fn wrap(&self, text: &str, hang: usize) -> String {
        let wrap = Wrap { width: self.width, hang, breaks_words: false };
        let lines = wrap.lines(&joined(&letters(&text.into(), self)));
        Vec::from_iter(lines.iter().map(|line| coloured(line, self))).join("\n")
    }
}

fn text(lines: Vec<String>) -> String {
    // Breaking a word, or joining spans, may have formed what CI takes for a command.
    defuse(&lines.into_iter().map(|line| line + "\n").collect::<String>(), Escape::Text)
}

fn lines(blocks: &[&Block], style: &Style) -> Vec<String> {
    let label = |block: &Block| if let Block::Field(label, _) = block { Some(label.len()) } else { None };
    let mut out = Vec::new();
    for run in blocks.chunk_by(|one, next| label(one).is_some() && label(next).is_some()) {
        let longest = run.iter().filter_map(|block| label(block)).max().unwrap_or(0);
        for block in run {
            out.extend(match block {
                Block::Field(label, body) => field(label, body, MARGIN.max(longest + 2), style),
                block => of_block(block, style, false),
            });
        }
    }
    out
}

fn field(label: &str, body: &Block, margin: usize, style: &Style) -> Vec<String> {
    let body = of_block(body, &Style { width: style.width - margin, ..*style }, true);
    let beside = |(at, line): (usize, String)| match at == 0 && !label.is_empty() {
        true => {
            let blanks = " ".repeat(margin - 2 - label.len());
            format!("{blanks}{} {line}", style.paint(Paint::Faint, &format!("{label}:")))
        }
        false => format!("{:margin$}{line}", "").trim_end().to_owned(),
    };
    body.into_iter().enumerate().map(beside).collect()
}

/// `in_field`: the margin sets the block apart already, so it needs no indentation or bullets, but must not overflow.
fn of_block(block: &Block, style: &Style, in_field: bool) -> Vec<String> {
    let read = |text: &Text| if in_field { shortened_letters(text, style) } else { letters(text, style) };
    let hanging = Wrap { width: style.width, hang: INDENT, breaks_words: in_field };
    let prose = Wrap { hang: if in_field { 0 } else { INDENT }, ..hanging };
    let wrapped =
        |wrap: Wrap, line: Vec<Letter>| if line.is_empty() { Vec::new() } else { wrap.lines(&line) };
    let strong = |text: &Text| {
        let letters = joined(&read(text)).into_iter();
        wrapped(hanging, letters.map(|(letter, paint)| (letter, paint.or(Some(Paint::Strong)))).collect())
    };
    let indented = |text: &str| {
        let lines = text.lines().map(|line| format!("{:INDENT$}{line}", ""));
        Vec::from_iter(lines.map(|line| read(&line.trim_end().into())))
    };
    let lines = match block {
        Block::Title(text) => strong(text),
        Block::Heading(text) => [vec![Vec::new()], strong(text)].concat(),
        Block::Paragraph(text) => wrapped(prose, joined(&read(text))),
        Block::Line(text) => vec![joined(&letters(text, style))],
        Block::Brief { lines, text, end } => Wrap { breaks_words: true, ..prose }
            .truncated(*lines, [&joined(&read(text)), &read(&"…".into()), &read(end)]),
        Block::List(items) => {
            let bullet = if in_field { &[][..] } else { &[('-', None), BLANK] };
            items.iter().flat_map(|item| hanging.lines(&[bullet, &joined(&read(item))].concat())).collect()
        }
        Block::Code(text) if in_field => {
            letters::lines(&read(&text.into())).flat_map(|line| hanging.lines(line)).collect()
        }
        Block::Code(text) => indented(text),
        Block::Log(lines) => {
            let quoted = |line: &String| one_line(&style.text(line.trim_end()), style.width - 4);
            lines.iter().map(|line| read(&format!("  | {}", quoted(line)).trim_end().into())).collect()
        }
        Block::Command { purpose, command } => {
            let (purpose, beside) = (joined(&read(&format!("{purpose}:").into())), read(&command.into()));
            match width(&purpose) + 1 + width(&beside) <= style.width && !command.contains('\n') {
                true => vec![[purpose, beside].join(&BLANK)],
                false => [wrapped(prose, purpose), indented(command)].concat(),
            }
        }
        Block::Table(table) => return grid::draw(table, style),
        Block::Field(_, body) => return of_block(body, style, in_field),
        Block::Choice { .. } | Block::IfShortened(_) => Vec::new(),
    };
    lines.iter().map(|line| coloured(line, style)).collect()
}
