//! Text lines of the transports `line` (TCP) and `stdio` (a process's standard input and output).

use regex::Regex;

use super::answer::{self, Answer, ValueKind, to_value};
use super::template::Template;
use histories::history::{Entry, Number, Value};
use serde_json::Value as Json;

/// The request line of an operation, and the format of its answer.
#[derive(Clone, Debug)]
pub(super) struct LineFormat {
    /// The line to send, without its end.
    pub line: Template,
    /// Pattern of the answer's last line; `None`: the answer is one line.
    pub end: Option<Regex>,
}

/// Pattern of lines with a message. The group `value` is the message; `key`, `offset` and `ts` are optional.
#[derive(Clone, Debug)]
pub(super) struct MessagePattern(Regex);

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct ParsedMessage<'a> {
    /// The topic, if the line has one.
    pub key: Option<&'a str>,
    pub entry: Entry,
}

impl MessagePattern {
    /// A pattern with a group `value`.
    pub fn new(regex: Regex) -> Result<Self, String> {
        const GROUPS: [&str; 4] = ["value", "key", "offset", "ts"];
        if let Some(unknown) = regex.capture_names().flatten().find(|name| !GROUPS.contains(name)) {
            let hint = super::template::suggest(unknown, &GROUPS);
            return Err(format!("unknown group `{unknown}`{hint}"));
        }
        if !regex.capture_names().flatten().any(|name| name == "value") {
            return Err("the pattern needs a group `(?P<value>…)`: the message".into());
        }
        Ok(Self(regex))
    }

    /// The message in `line`; `None` if the pattern does not match.
    pub fn read<'a>(&self, line: &'a str, kind: ValueKind) -> Option<ParsedMessage<'a>> {
        let found = self.0.captures(line)?;
        let text = |name: &str| found.name(name).map(|group| group.as_str());
        let ts = text("ts").and_then(|ts| {
            let json = serde_json::from_str::<Json>(ts).ok()?;
            Number::from_json(&json)
        });
        let entry = Entry {
            value: to_value(&text("value")?.into(), kind),
            offset: text("offset").and_then(|offset| offset.parse().ok()),
            ts,
        };
        Some(ParsedMessage { key: text("key"), entry })
    }

    /// An `ok` history of all entries in `body`. Lines with another topic than `key` are skipped.
    pub fn entries(&self, body: &str, key: &str, kind: ValueKind) -> Answer {
        let seen = body.lines().filter_map(|line| self.read(line, kind));
        let of_key = seen.filter(|seen| seen.key.is_none_or(|named| named == key));
        let entries: Vec<Entry> = of_key.map(|seen| seen.entry).collect();
        // The last line only marks the end.
        let mut before_the_last = body.trim_end().lines().rev().skip(1);
        match before_the_last.find(|line| !line.trim().is_empty()) {
            Some(line) if entries.is_empty() => Answer {
                error: Some(line.to_owned()),
                raw: Some(answer::quote(body.as_bytes())),
                ..Answer::shown(entries)
            },
            _ => Answer::shown(entries),
        }
    }
}

/// Removes from lines what is meant for a terminal: escape sequences, prompts, carriage returns.
#[derive(Clone, Debug)]
pub(super) struct LineCleaner {
    escapes: Regex,
    /// Sequences that erase the line, after which a program writes on it again.
    erasures: Regex,
    prompt: Option<Regex>,
}

impl LineCleaner {
    /// Removes escape sequences and all matches of `prompt` at the beginning of a line.
    pub fn new(prompt: Option<Regex>) -> Self {
        // ECMA-48: CSI sequences; OSC strings, ended by BEL or ST; DCS, SOS, PM and APC strings, ended by ST. ECMA-35: all
        // other escapes, such as the choice of a character set with which `tput sgr0` ends every coloured line.
        let escapes = Regex::new(concat!(
            r"\x1b\[[0-?]*[ -/]*[@-~]",
            r"|\x1b\][^\x07\x1b]*(\x07|\x1b\\)",
            r"|\x1b[PX^_][^\x1b]*\x1b\\",
            r"|\x1b[ -/]+[0-~]|\x1b[0-Z\\-~]",
            r"|[\r\x07\x08]",
        ));
        let erasures = Regex::new(r"\r(\x1b\[[\d;]*m)*\x1b\[[02]?K|\x1b\[2K");
        // Constant patterns, covered by a test.
        let [escapes, erasures] =
            [escapes, erasures].map(|regex| regex.unwrap_or_else(|error| unreachable!("{error}")));
        Self { escapes, erasures, prompt }
    }

    /// Splits a line at the escape sequences that erase it.
    pub fn split_erased<'t>(&self, line: &'t str) -> impl Iterator<Item = &'t str> + use<'t, '_> {
        self.erasures.split(line).filter(move |part| !part.is_empty() || line.is_empty())
    }

    /// The line without escape sequences, but with prompts. A sequence between two words is replaced by a space: a
    /// colour often ends right after the message.
    pub fn with_prompt(&self, line: &str) -> String {
        let (mut text, mut rest) = (String::new(), 0);
        for escape in self.escapes.find_iter(line) {
            text.push_str(&line[rest..escape.start()]);
            rest = escape.end();
            if text.ends_with(char::is_alphanumeric) && line[rest..].starts_with(char::is_alphanumeric) {
                text.push(' ');
            }
        }
        text + &line[rest..]
    }

    /// The line without escape sequences and prompts.
    pub fn read(&self, line: &str) -> String {
        let mut text = self.with_prompt(line);
        while let Some(found) = self.prompt.as_ref().and_then(|prompt| prompt.find(&text))
            && found.start() == 0
            && found.end() > 0
        {
            text.drain(..found.end());
        }
        text
    }

    /// Splits `text` after a message of the load (`m17`, also with its padding) at its beginning; `None` if nothing follows it.
    /// Programs often print a text and its line end separately, so the output of another thread may come in between.
    /// Letters and digits after the message are part of it, unless they are a prompt.
    pub fn split<'t>(&self, text: &'t str) -> Option<(&'t str, &'t str)> {
        let number = text.strip_prefix('m')?;
        let after = number.trim_start_matches(|digit: char| digit.is_ascii_digit());
        let after = after.strip_prefix('.').map_or(after, |rest| {
            let padding = loads::padding(&text[..text.len() - rest.len()]);
            &rest[rest.chars().zip(padding).take_while(|(letter, expected)| letter == expected).count()..]
        });
        let message = &text[..text.len() - after.len()];
        let apart = !after.chars().next()?.is_alphanumeric() || self.read(after) != after;
        (apart && message.len() > 1).then_some((message, after))
    }
}

/// Whether a value contains no line end, which would end the request.
pub(super) fn fits_a_line(value: &Value) -> bool {
    match value {
        Value::Text(text) => !text.contains(['\n', '\r']),
        _ => true,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn escapes_and_prompts_are_removed() {
        let plain = LineCleaner::new(Some(Regex::new(r"^(you)?> ").unwrap()));
        let lines = [
            ("\u{1b}[32m[A] hello\u{1b}[0m", "[A] hello"),
            ("> > [A] m1", "[A] m1"),
            ("\r\u{1b}[2Kyou> [B] 2 > 1", "[B] 2 > 1"),
            ("\u{1b}]0;chat\u{7}[C] x", "[C] x"),
            // What `tput sgr0`, `tput sc`, `tput rc` and `tput smkx` print, and a reset.
            ("\u{1b}[1m[A] m1\u{1b}(B\u{1b}[m", "[A] m1"),
            ("\u{1b}7\u{1b}8\u{1b}=\u{1b}c[A] m1", "[A] m1"),
            // A device control string, ended by ST.
            ("\u{1b}P1$r0m\u{1b}\\[A] m1", "[A] m1"),
            ("[B] m1\u{1b}[0m\u{1b}[1mpop", "[B] m1 pop"),
            ("plain", "plain"),
        ];
        for (line, expected) in lines {
            assert_eq!(plain.read(line), expected, "{line:?}");
        }
    }

    #[test]
    fn messages_are_read_from_lines() {
        let shown = MessagePattern::new(
            Regex::new(r"^MSG (?P<key>\S+) \S+ (?P<offset>\d+) (?P<ts>\S+) (?P<value>.*)$").unwrap(),
        );
        let shown = shown.unwrap();
        let seen = shown.read("MSG t1 id7 12 1700.5 hello there", ValueKind::Number).unwrap();
        assert_eq!(seen.key, Some("t1"));
        assert_eq!(seen.entry.value, Value::Text("hello there".into()));
        assert_eq!((seen.entry.offset, seen.entry.ts), (Some(12), Some(Number::Float(1700.5))));
        assert_eq!(shown.read("OK subscribed t1", ValueKind::Number), None);
        let wrong = |pattern: &str| MessagePattern::new(Regex::new(pattern).unwrap()).unwrap_err();
        assert!(wrong("(?P<valeu>.*)").contains("did you mean `value`?"));
        assert!(wrong(".*").contains("(?P<value>…)"));
    }
}
