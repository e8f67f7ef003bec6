//! Renders a document as GitHub's Markdown. Nothing in its texts is interpreted as Markdown or HTML.

use super::tree::{Block, Doc, Markup, Span, Table, Text, capitalised};
use crate::shorten;
use crate::style::{Paint, clean};

/// Maximum length of a code block, in bytes.
const CODE_LIMIT: usize = 16 << 10;

impl Doc {
    pub fn markdown(&self) -> String {
        self.markdown_sections().join("\n")
    }

    /// The text from each heading to the next, with a final newline.
    pub(crate) fn markdown_sections(&self) -> Vec<String> {
        let section = |blocks: &[&Block]| {
            let texts = blocks.iter().map(|block| of_block(block)).filter(|text| !text.is_empty());
            Vec::from_iter(texts).join("\n\n") + "\n"
        };
        let begins_section = |block: &Block| matches!(block, Block::Heading(text) if !text.is_empty());
        self.whole().chunk_by(|_, next| !begins_section(next)).map(section).collect()
    }
}

fn of_block(block: &Block) -> String {
    match block {
        Block::Title(text) => format!("## {}", inline(text)),
        Block::Heading(text) if text.is_empty() => String::new(),
        Block::Heading(text) => format!("### {}", inline(text)),
        Block::Paragraph(text) | Block::Line(text) => paragraph(text),
        Block::Brief { text, end, .. } => paragraph(text) + &inline(end),
        Block::List(items) => {
            Vec::from_iter(items.iter().map(|item| format!("- {}", paragraph(item)))).join("\n")
        }
        Block::Code(text) => fenced(text),
        Block::Log(lines) => fenced(&lines.join("\n")),
        Block::Command { purpose, command } => {
            format!("{}:\n\n{}", paragraph(&purpose.into()), fenced(command))
        }
        Block::Table(table) => of_table(table),
        Block::Field("", body) => of_block(body),
        Block::Field(label, body) => {
            let is_inline = matches!(**body, Block::Paragraph(_) | Block::Line(_) | Block::Brief { .. });
            format!("**{}**{}{}", capitalised(label), if is_inline { " " } else { "\n\n" }, of_block(body))
        }
        Block::Choice { .. } | Block::IfShortened(_) => String::new(),
    }
}

fn of_table(Table { header, rows, .. }: &Table) -> String {
    // Code cannot escape the `|` that would end its cell.
    let plain = |span: Span| Span { text: shorten::text(&span.text), markup: Markup::None, ..span };
    let line = |cells: &Vec<Text>| {
        let cells = cells.iter().map(|cell| inline(&cell.clone().map(plain)));
        format!("| {} |", Vec::from_iter(cells).join(" | "))
    };
    let rule = "|---".repeat(header.len()) + "|";
    Vec::from_iter([line(header), rule].into_iter().chain(rows.iter().map(line))).join("\n")
}

/// Text at the start of a line, where it must not begin a list, a rule or indented code.
fn paragraph(text: &Text) -> String {
    let mut out = inline(text).trim().to_owned();
    let rest = out.trim_start_matches(|letter: char| letter.is_ascii_digit());
    let is_numbered = rest.starts_with(['.', ')']) && rest[1..].chars().next().is_none_or(|next| next == ' ');
    if is_numbered || out.starts_with(['-', '+']) {
        out.insert(out.len() - rest.len(), '\\');
    }
    out
}

fn inline(text: &Text) -> String {
    let of_piece = |(piece, is_code): (&str, bool)| match is_code && !piece.is_empty() {
        true if piece.contains('`') => format!("{0} {piece} {0}", fence(piece, 1)),
        true => format!("`{piece}`"),
        false => escape(piece),
    };
    let of_span = |span: &Span| {
        let text: String =
            span.pieces(&clean(&span.text).replace('\n', " ")).into_iter().map(of_piece).collect();
        match span.paint {
            Some(Paint::Good) => format!("✅ {text}"),
            Some(Paint::Bad) => format!("❌ {text}"),
            Some(Paint::Doubt) => format!("⚠️ {text}"),
            Some(Paint::Strong) => format!("**{text}**"),
            Some(Paint::Faint) | None => text,
        }
    };
    text.0.iter().map(of_span).collect()
}

fn escape(text: &str) -> String {
    let mut out = String::with_capacity(text.len());
    for letter in text.chars() {
        match letter {
            '<' => out.push_str("&lt;"),
            '>' => out.push_str("&gt;"),
            '&' => out.push_str("&amp;"),
            // Otherwise GitHub would notify a user, and link a number to an issue.
            '@' => out.push_str("&#64;"),
            '\\' | '`' | '*' | '_' | '[' | ']' | '#' | '|' | '~' | '!' | '$' => out.extend(['\\', letter]),
            letter => out.push(letter),
        }
    }
    out
}

fn fenced(text: &str) -> String {
    let mut text = clean(text);
    if text.len() > CODE_LIMIT {
        text.truncate(text.floor_char_boundary(CODE_LIMIT));
        text.push('…');
    }
    format!("{0}text\n{text}\n{0}", fence(&text, 3))
}

/// At least `least` backticks, and more than stand together in `text`, so that the text cannot close them.
fn fence(text: &str, least: usize) -> String {
    let longest = text.split(|letter| letter != '`').map(str::len).max().unwrap_or(0);
    "`".repeat(least.max(longest + 1))
}
