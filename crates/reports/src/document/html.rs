//! Renders a document as HTML, and has what pages need to put forms and pictures around it.

use super::tree::{Block, Doc, Span, Table, Text, capitalised};
use crate::shorten;
use crate::style::{Paint, clean};

/// The style sheet that all pages share.
pub const STYLE: &str = include_str!("../page/page.css");
/// The number of rows in each `tbody`, which a browser can lay out once it comes into view.
const GROUP: usize = 50;

/// A self-contained page. `scripts` is the source of scripts in its content security policy, which blocks all else.
pub fn page(title: &str, scripts: &str, more_style: &str, body: &str) -> String {
    format!(
        "<!doctype html>\n<html lang=\"en\">\n<head>\n<meta charset=\"utf-8\">\n\
         <meta name=\"viewport\" content=\"width=device-width, initial-scale=1\">\n\
         <meta http-equiv=\"Content-Security-Policy\" content=\"default-src 'none'; img-src data:; style-src 'unsafe-inline'; script-src {scripts}\">\n\
         <link rel=\"icon\" href=\"data:,\">\n<title>{}</title>\n<style>\n{STYLE}{more_style}</style>\n</head>\n<body>\n{body}</body>\n</html>\n",
        shown(title)
    )
}

impl Doc {
    pub fn html(&self) -> String {
        self.whole().into_iter().map(of_block).collect()
    }
}

fn of_block(block: &Block) -> String {
    let pre = |text: &str| format!("<pre tabindex=\"0\">{}</pre>\n", shown(text));
    match block {
        Block::Title(text) => format!("<h1>{}</h1>\n", inline(text)),
        Block::Heading(text) if text.is_empty() => String::new(),
        Block::Heading(text) => format!("<h2>{}</h2>\n", inline(text)),
        Block::Paragraph(text) | Block::Line(text) => format!("<p>{}</p>\n", inline(text)),
        Block::Brief { text, end, .. } => format!("<p>{}{}</p>\n", inline(text), inline(end)),
        Block::List(items) => {
            let items: String = items.iter().map(|item| format!("<li>{}</li>", inline(item))).collect();
            format!("<ul>{items}</ul>\n")
        }
        Block::Code(text) => pre(text),
        Block::Log(lines) => pre(&lines.join("\n")),
        Block::Command { purpose, command } => format!("<p>{}:</p>\n{}", shown(purpose), pre(command)),
        Block::Table(table) => of_table(table),
        Block::Field("", body) => of_block(body),
        Block::Field(label, body) => {
            format!("<div data-field=\"{label}\"><b>{}</b> {}</div>\n", capitalised(label), of_block(body))
        }
        Block::Choice { .. } | Block::IfShortened(_) => String::new(),
    }
}

/// It scrolls horizontally on a narrow screen. On a phone each row becomes a card, whose lines are labelled with `data-name`.
fn of_table(Table { header, rows, .. }: &Table) -> String {
    let name = |head: &Text| head.0.iter().map(|span| shown(&span.text)).collect();
    let names: Vec<String> = header.iter().map(name).collect();
    let head: String = names.iter().map(|name| format!("<th scope=\"col\">{name}</th>")).collect();
    let cell = |(name, cell): (&String, &Text)| {
        let cell = cell.clone().map(|span| Span { text: shorten::text(&span.text), ..span });
        format!("<td data-name=\"{name}\">{}</td>", inline(&cell).replace('\n', "<br>"))
    };
    let row = |row: &Vec<Text>| format!("<tr>{}</tr>\n", String::from_iter(names.iter().zip(row).map(cell)));
    let group = |rows: &[Vec<Text>]| format!("<tbody>\n{}</tbody>", String::from_iter(rows.iter().map(row)));
    let groups: String = rows.chunks(GROUP).map(group).collect();
    format!(
        "<div class=\"wide\" tabindex=\"0\"><table><thead><tr>{head}</tr></thead>{groups}</table></div>\n"
    )
}

fn inline(text: &Text) -> String {
    let of_piece = |(piece, is_code): (&str, bool)| match is_code {
        true => format!("<code>{}</code>", escape(piece)),
        false => escape(piece),
    };
    let of_span = |span: &Span| {
        let text: String = span.pieces(&clean(&span.text)).into_iter().map(of_piece).collect();
        let text = match &span.link {
            Some(address) => format!("<a href=\"{}\">{text}</a>", shown(address)),
            None => text,
        };
        let class = match span.paint {
            Some(Paint::Good) => "valid",
            Some(Paint::Bad) => "invalid",
            Some(Paint::Doubt) => "unknown",
            Some(Paint::Faint) => "faint",
            Some(Paint::Strong) => return format!("<strong>{text}</strong>"),
            None => return text,
        };
        format!("<span class=\"{class}\">{text}</span>")
    };
    text.0.iter().map(of_span).collect()
}

/// Escapes text as the content of an element or a quoted attribute.
pub fn escape(text: &str) -> String {
    let mut out = String::with_capacity(text.len());
    for letter in text.chars() {
        match letter {
            '&' => out.push_str("&amp;"),
            '<' => out.push_str("&lt;"),
            '>' => out.push_str("&gt;"),
            '"' => out.push_str("&quot;"),
            '\'' => out.push_str("&#39;"),
            letter => out.push(letter),
        }
    }
    out
}

/// Makes untrusted text safe to show.
pub fn shown(text: &str) -> String {
    escape(&clean(text))
}
