//! The lines of Maelstrom's protocol: `{"src":"n0","dest":"n1","body":{…}}`.

use std::borrow::Cow;

use serde::Deserialize;
use serde_json::Value as Json;
use serde_json::value::RawValue;

/// The most characters of a line that a sentence quotes.
const QUOTED_CHARS: usize = 160;
const MEMBERS: [&str; 4] = ["id", "src", "dest", "body"];

/// A message that a node has printed.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Envelope<'a> {
    pub src: Cow<'a, str>,
    pub dest: Cow<'a, str>,
    /// A JSON object.
    pub body: Cow<'a, str>,
}

/// What some lines of a node say.
#[derive(Debug, Default)]
pub(super) struct Printed<'a> {
    pub messages: Vec<Envelope<'a>>,
    /// What was understood although Maelstrom refuses it, as words that follow the name of the node.
    pub remark: Option<String>,
    /// What was not understood, in the same form. Lines after it are ignored.
    pub slip: Option<String>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Usual<'a> {
    #[serde(borrow)]
    src: Cow<'a, str>,
    #[serde(borrow)]
    dest: Cow<'a, str>,
    #[serde(borrow)]
    body: &'a RawValue,
    #[serde(rename = "id")]
    _id: Option<i64>,
}

/// The body of any message as it was printed: parsed and written again, it would have its long integers rounded.
#[derive(Deserialize)]
struct Verbatim<'a> {
    #[serde(borrow)]
    body: &'a RawValue,
}

/// Reads whole lines, without the end of the last one.
pub(super) fn read(lines: &[u8]) -> Printed<'_> {
    let mut printed = Printed::default();
    let mut start = 0;
    for end in memchr::memchr_iter(b'\n', lines).chain([lines.len()]) {
        let line = lines[start..end].trim_ascii();
        start = end + 1;
        match serde_json::from_slice(line) {
            Ok(Usual { src, dest, body, .. }) if line.starts_with(b"{") && body.get().starts_with('{') => {
                printed.messages.push(Envelope { src, dest, body: body.get().into() });
            }
            _ => printed.slip = unusual(line, &mut printed).err(),
        }
        if printed.slip.is_some() {
            break;
        }
    }
    printed
}

/// Takes what can be understood of any other line.
fn unusual(line: &[u8], printed: &mut Printed<'_>) -> Result<(), String> {
    let shown = quoted(line);
    let values: Result<Vec<Json>, _> = serde_json::Deserializer::from_slice(line).into_iter().collect();
    let values = values.ok().filter(|values| values.iter().all(Json::is_object));
    let values = values.ok_or_else(|| no_json(line, &shown))?;
    match values.len() {
        0 => printed.remark = Some("printed an empty line".to_owned()),
        1 => {}
        _ => {
            printed.remark =
                Some("printed several messages on one line, as threads without a lock do".to_owned())
        }
    }
    let mut verbatim = serde_json::Deserializer::from_slice(line).into_iter::<Verbatim<'_>>();
    for value in values {
        let wrong = |member: &str, expected: &str| {
            let found =
                value.get(member).map_or("missing".to_owned(), |found| quoted(found.to_string().as_bytes()));
            format!(
                "printed {shown}, which is no message: its `{member}` is {found}, where {expected} is expected"
            )
        };
        let name = |member: &str| {
            let name = value[member].as_str().ok_or_else(|| wrong(member, "the id of a node or client"))?;
            Ok::<_, String>(Cow::Owned(name.to_owned()))
        };
        let (src, dest) = (name("src")?, name("dest")?);
        let body =
            value.get("body").filter(|body| body.is_object()).ok_or_else(|| wrong("body", "an object"))?;
        let mut members = value.as_object().into_iter().flat_map(|members| members.keys());
        if let Some(other) = members.find(|member| !MEMBERS.contains(&member.as_str())) {
            let other = quoted(other.as_bytes());
            printed.remark = Some(format!("sent a message with {other} beside `src`, `dest` and `body`"));
        }
        let body = verbatim
            .next()
            .and_then(Result::ok)
            .map_or_else(|| body.to_string(), |it| it.body.get().to_owned());
        printed.messages.push(Envelope { src, dest, body: body.into() });
    }
    Ok(())
}

fn no_json(line: &[u8], shown: &str) -> String {
    let advice = match line {
        b"{" => "a message must be on a single line",
        [b'{', b'\'', ..] => "that is how Python shows a dict; print `json.dumps(message)`",
        _ => "standard output is for messages alone; print everything else to standard error",
    };
    format!("printed {shown} on standard output, which is no JSON object: {advice}")
}

/// The beginning of a text from a node, in backticks.
pub fn quoted(bytes: &[u8]) -> String {
    // A character has at most four bytes.
    let text = String::from_utf8_lossy(&bytes[..bytes.len().min(4 * QUOTED_CHARS + 1)]);
    let visible = |letter: char| if letter.is_control() { char::REPLACEMENT_CHARACTER } else { letter };
    let shown: String = text.chars().take(QUOTED_CHARS).map(visible).collect();
    format!("`{shown}{}`", if text.chars().nth(QUOTED_CHARS).is_some() { "…" } else { "" })
}

/// Appends a line. Names need no escapes.
pub(super) fn write(out: &mut Vec<u8>, id: u64, [src, dest]: [&str; 2], body: &[u8]) {
    let mut digits = itoa::Buffer::new();
    for part in ["{\"id\":", digits.format(id), ",\"src\":\"", src, "\",\"dest\":\"", dest, "\",\"body\":"] {
        out.extend_from_slice(part.as_bytes());
    }
    out.extend_from_slice(body);
    out.extend_from_slice(b"}\n");
}

#[cfg(test)]
mod tests {
    use super::*;

    const MESSAGE: &str = r#"{"src":"n0","dest":"c1","body":{"type":"x"}}"#;

    fn slip(line: &str) -> String {
        read(line.as_bytes()).slip.unwrap()
    }

    #[test]
    fn messages_are_read_however_they_are_spaced() {
        let lines =
            format!("{MESSAGE}\r\n {{\"body\": {{}}, \"id\": 3, \"dest\": \"\\u006e1\", \"src\": \"n0\"}}");
        let Printed { messages, remark: None, slip: None } = read(lines.as_bytes()) else { panic!() };
        assert_eq!([&messages[0].body, &messages[1].dest], [r#"{"type":"x"}"#, "n1"]);
    }

    #[test]
    fn lines_of_threads_that_ran_together_are_understood() {
        let lines = format!("{MESSAGE}{MESSAGE}\n");
        let printed = read(lines.as_bytes());
        assert_eq!((printed.messages.len(), printed.remark.is_some(), printed.slip), (2, true, None));
    }

    #[test]
    fn a_body_is_passed_on_as_it_was_printed() {
        let body = r#"{"id":1208925819614629174706177}"#;
        let line = format!(r#"{MESSAGE}{{"src":"n0","dest":"n1","body":{body},"more":1}}"#);
        assert_eq!(read(line.as_bytes()).messages[1].body, body);
    }

    #[test]
    fn each_slip_has_its_advice() {
        assert!(slip("got 17").ends_with("print everything else to standard error"));
        assert!(slip("17").ends_with("print everything else to standard error"));
        assert!(slip(r#"["n0","c1",{},1]"#).contains("no JSON object"));
        assert!(slip("{").ends_with("on a single line"));
        assert!(slip("{'src': 'n0'}").contains("json.dumps"));
        assert!(slip(r#"{"src":null,"dest":"c1","body":{}}"#).contains("its `src` is `null`"));
        assert!(slip(r#"{"src":"n0","dst":"c1","body":{}}"#).contains("its `dest` is missing"));
        assert!(slip(r#"{"src":"n0","dest":"c1","body":"{}"}"#).contains("where an object is expected"));
        assert!(slip("\x1b[31m").contains("`\u{fffd}[31m`"));
    }
}
