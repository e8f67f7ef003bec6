//! Keeps printed text from being a command to the CI system that reads the log.
//!
//! GitHub's runner obeys `::name::` at the start of a line and `##[name]` anywhere in it. Azure Pipelines has `##vso[…]`,
//! and TeamCity `##teamcity[…]`. With them, a node could forge annotations, or hide the rest of the log.

/// How a character is written so that it is no part of a command.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Escape {
    /// With a backslash before it, for people.
    Text,
    /// So that a reader of JSON gets the same strings.
    Json,
    /// So that a reader of XML gets the same text.
    Xml,
}

/// Escapes one character of each command in `text`. Any word counts as the start of a line, as the text may be wrapped
/// later.
pub fn defuse(text: &str, escape: Escape) -> String {
    let is_letter = |letter: char| letter.is_ascii_alphabetic();
    let mut out = String::with_capacity(text.len());
    let mut copied = 0;
    for (at, mark) in text.match_indices([':', '[']) {
        let (before, rest) = text.split_at(at);
        let is_command = match mark {
            "[" => before.trim_end_matches(is_letter).ends_with("##"),
            _ => {
                rest.strip_prefix("::").is_some_and(|name| name.starts_with(is_letter))
                    && before.chars().next_back().is_none_or(|last| !last.is_ascii_graphic())
            }
        };
        if is_command {
            let code = mark.as_bytes()[0];
            out.push_str(&text[copied..at]);
            out.push_str(&match escape {
                Escape::Text => format!("\\{mark}"),
                Escape::Json => format!("\\u{code:04x}"),
                Escape::Xml => format!("&#{code};"),
            });
            copied = at + 1;
        }
    }
    out + &text[copied..]
}

#[cfg(test)]
mod tests {
    use super::*;

    const COMMANDS: &str = "::error::a\n\u{a0}::stop-commands::b x##[group]c ###vso[task.complete]";

    #[test]
    fn commands_are_escaped_once() {
        let text = defuse(COMMANDS, Escape::Text);
        assert_eq!(text, "\\::error::a\n\u{a0}\\::stop-commands::b x##\\[group]c ###vso\\[task.complete]");
        assert_eq!(defuse(&text, Escape::Text), text);
    }

    #[test]
    fn other_text_is_unchanged() {
        let text = "std::io at ::1 and [::]:80, #[test] ## Title [1] x :: Int";
        assert_eq!(defuse(text, Escape::Text), text);
    }

    #[test]
    fn json_and_xml_keep_their_meaning() {
        let json = defuse(&serde_json::json!([COMMANDS]).to_string(), Escape::Json);
        assert_eq!(serde_json::from_str::<[String; 1]>(&json).unwrap(), [COMMANDS]);
        let xml = defuse(&format!("<a>\n{COMMANDS}</a>"), Escape::Xml);
        assert_eq!(roxmltree::Document::parse(&xml).unwrap().root_element().text().unwrap().trim(), COMMANDS);
        for text in [json, xml] {
            assert!(
                !text.contains("##[") && !text.lines().any(|line| line.trim().starts_with("::")),
                "{text}"
            );
        }
    }
}
