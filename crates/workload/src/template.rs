//! Templates with variables such as `{{ id }}`.

use std::collections::BTreeMap;
use std::io::Write;
use std::ops::Range;
use std::sync::LazyLock;

use minijinja::value::ValueKind;
use minijinja::{Environment, ErrorKind, Template, UndefinedBehavior, Value};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use super::bounded;
use config::{Field, did_you_mean, list};

/// The longest result of a template, in bytes.
const MAX_RENDERED: usize = 64 << 10;
/// The most that all variables may become together, and all files and environment variables of a node, in bytes.
const MAX_TOTAL: usize = 1 << 20;

/// The variables in a node's templates in addition to `[vars]`.
pub const NODE_NAMES: &[&str] = &[
    "id",
    "index",
    "host",
    "port",
    "ports",
    "peers",
    "peer_urls",
    "peer_addresses",
    "all",
    "dir",
    "harness",
];

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TemplateError {
    /// What is wrong.
    pub message: String,
    /// A suggestion.
    pub hint: String,
    /// The part of the template that caused the error, in bytes.
    pub range: Option<Range<usize>>,
}

impl TemplateError {
    /// A mistake in the template as a whole.
    pub(crate) fn whole(message: impl Into<String>, hint: impl Into<String>) -> Self {
        Self { message: message.into(), hint: hint.into(), range: None }
    }

    /// Reports it as a mistake in `field`, whose value the template is.
    pub(crate) fn report(&self, field: &Field<'_>) {
        let at = self.range.clone().map_or_else(|| field.node.at.clone(), |range| field.part(range));
        field.sink.fail(&at, format!("`{}` {}", field.path, self.message), self.hint.clone(), None);
    }

    /// Whether the limit on memory, stack, time or total size was exceeded.
    pub(super) fn is_of_limit(&self) -> bool {
        self.hint == LESS
    }
}

/// The hint for a template that exceeds one of these limits.
const LESS: &str = "expected a template that does less";
/// The error message for a template that prints a list or a table.
const STRUCTURED: &str = "prints a list or a table instead of text";

static ENVIRONMENT: LazyLock<Environment<'static>> = LazyLock::new(|| {
    let mut environment = Environment::new();
    environment.set_undefined_behavior(UndefinedBehavior::Strict);
    environment.set_debug(true);
    environment.set_recursion_limit(50);
    // A list has no textual form that a program would understand.
    environment.set_formatter(|out, state, value| match value.kind() {
        ValueKind::Seq | ValueKind::Map => {
            Err(minijinja::Error::new(ErrorKind::InvalidOperation, STRUCTURED))
        }
        _ => minijinja::escape_formatter(out, state, value),
    });
    environment
});

fn parse(template: &str) -> Result<Template<'_, '_>, TemplateError> {
    let environment: &Environment<'_> = &ENVIRONMENT;
    environment.template_from_str(template).map_err(|error| explain(&error, template))
}

/// Whether `template` only inserts variables, their members, or one member of each peer, as most do. That cannot exceed a
/// limit unnoticed, and so needs no process of its own.
fn only_inserts(template: &str) -> bool {
    let is_path = |text: &str| {
        text.len() <= 32 && text.chars().all(|c| c.is_ascii_alphanumeric() || "_.[]".contains(c))
    };
    let is_insertion = |tag: &str| match *tag.split('|').map(str::trim).collect::<Vec<_>>() {
        [path] => is_path(path),
        ["peers" | "all", member, "join(',')" | "join(' ')"] => member
            .strip_prefix("map(attribute='")
            .and_then(|rest| rest.strip_suffix("')"))
            .is_some_and(is_path),
        _ => false,
    };
    let mut tags = template.split("{{").skip(1);
    !template.contains("{%")
        && tags.all(|tag| tag.split_once("}}").is_some_and(|(inside, _)| is_insertion(inside)))
}

/// Does `work`, which parses or renders `template`, within the limits of memory, stack and time.
fn within_limits<T: Serialize + DeserializeOwned>(
    template: &str,
    work: impl FnOnce() -> Result<T, TemplateError>,
) -> Result<T, TemplateError> {
    if only_inserts(template) {
        return work();
    }
    // A forked process would wait forever for another thread to finish this.
    LazyLock::force(&ENVIRONMENT);
    let exceeded = |message| TemplateError::whole(message, LESS);
    bounded::run(work).map_err(exceeded)?
}

/// Adds the size of `rendered` to the `total` of the texts that are kept together.
///
/// # Errors
/// The total exceeds [`MAX_TOTAL`].
pub fn count(rendered: String, total: &mut usize) -> Result<String, TemplateError> {
    *total += rendered.len();
    (*total <= MAX_TOTAL).then_some(rendered).ok_or_else(|| {
        TemplateError::whole(
            format!("and those before it become longer than {} MiB together", MAX_TOTAL >> 20),
            LESS,
        )
    })
}

/// A template that renders as `text`.
pub fn literal(text: &str) -> String {
    match ["{{", "{%", "{#"].iter().any(|mark| text.contains(mark)) || text.ends_with(['\n', '\r']) {
        true => format!("{{{{ {} }}}}", serde_json::Value::from(text)),
        false => text.to_owned(),
    }
}

/// The variables that `template` uses.
pub fn variables(template: &str) -> Result<Vec<String>, TemplateError> {
    within_limits(template, || find_variables(template))
}

fn find_variables(template: &str) -> Result<Vec<String>, TemplateError> {
    let mut names = parse(template)?.undeclared_variables(false);
    // The engine overlooks the variables in what is sliced.
    if let Ok(parsed) = parse(&without_slices(template)) {
        names.extend(parsed.undeclared_variables(false));
    }
    Ok(histories::sorted(names))
}

/// A template with the same variables, and a subscript in place of each slice: `id[1+0]` for `id[1:]`.
fn without_slices(template: &str) -> String {
    let (mut out, mut open) = (String::new(), Vec::new());
    for (at, letter) in template.char_indices() {
        match letter {
            '[' | '(' | '{' => open.push(letter),
            ']' | ')' | '}' => drop(open.pop()),
            ':' if open.last() == Some(&'[') => {
                out.push_str(if out.trim_end().ends_with('[') { "0+" } else { "+" });
                out.extend(template[at + 1..].trim_start().starts_with([':', ']']).then_some('0'));
                continue;
            }
            _ => {}
        }
        out.push(letter);
    }
    out
}

/// Renders `template` with `values`.
///
/// # Errors
/// The syntax is wrong, a variable is unknown, or a limit is exceeded.
pub fn render(template: &str, values: &BTreeMap<String, Value>) -> Result<String, TemplateError> {
    within_limits(template, || render_here(template, values))
}

fn render_here(template: &str, values: &BTreeMap<String, Value>) -> Result<String, TemplateError> {
    for name in find_variables(template)? {
        if !values.contains_key(&name) && !is_function(&name) {
            let known: Vec<&str> = values.keys().map(String::as_str).collect();
            return Err(unknown_variable(template, &name, &known));
        }
    }
    // Any word may be a variable: the engine also overlooks that of `{% set id = id | lower %}`.
    let words = template.split(|c: char| !c.is_alphanumeric() && c != '_');
    let used: BTreeMap<String, Value> =
        words.filter_map(|word| Some((word.to_owned(), values.get(word)?.clone()))).collect();
    let parsed = parse(template)?;
    let mut out = Bounded(Vec::new());
    parsed.render_captured_to(Value::from(used), &mut out).map_err(|error| match error.kind() {
        ErrorKind::WriteFailure => TemplateError::whole(
            format!("becomes longer than {} KiB", MAX_RENDERED >> 10),
            "expected a shorter text",
        ),
        _ => explain(&error, template),
    })?;
    String::from_utf8(out.0).map_err(|_| TemplateError::whole("does not become text", "expected UTF-8"))
}

pub fn unknown_variable(template: &str, name: &str, known: &[&str]) -> TemplateError {
    let fallback = format!("expected {}", list(known, "or"));
    TemplateError {
        message: format!("uses an unknown variable `{name}`"),
        hint: did_you_mean(name, known.iter().copied(), &fallback),
        range: find_word(template, name),
    }
}

/// Whether `name` is a template function such as `range`: these count as undeclared variables.
pub fn is_function(name: &str) -> bool {
    ENVIRONMENT.globals().any(|(known, _)| known == name)
}

/// The first occurrence of `name` as a whole word after a `{`.
fn find_word(template: &str, name: &str) -> Option<Range<usize>> {
    let part = |c: char| c.is_alphanumeric() || c == '_';
    let mut starts = template.match_indices(name).map(|(start, _)| start).filter(|start| {
        let before = template[..*start].chars().next_back();
        let after = template[start + name.len()..].chars().next();
        !before.is_some_and(part) && !after.is_some_and(part) && template[..*start].contains('{')
    });
    starts.next().map(|start| start..start + name.len())
}

fn explain(error: &minijinja::Error, template: &str) -> TemplateError {
    let detail = error.detail().map_or_else(|| error.kind().to_string(), str::to_owned);
    // The range of an unclosed tag is empty, at the end of the text.
    let range = error.range().filter(|range| range.start < range.end && range.end <= template.len());
    if error.detail() == Some(STRUCTURED) {
        let hint = "expected `peer_addresses`, `peer_urls`, one member (`peers[0].port`), \
                    JSON (`peers | tojson`) or a loop: `{% for peer in peers %}{{ peer.url }} {% endfor %}`";
        return TemplateError { message: detail, hint: hint.to_owned(), range };
    }
    let message = match error.kind() {
        ErrorKind::UndefinedError => format!("uses an undefined value ({detail})"),
        _ => format!("is a bad template: {detail}"),
    };
    TemplateError { message, hint: "here".to_owned(), range }
}

/// A buffer of at most [`MAX_RENDERED`] bytes.
struct Bounded(Vec<u8>);

impl Write for Bounded {
    fn write(&mut self, bytes: &[u8]) -> std::io::Result<usize> {
        if self.0.len() + bytes.len() > MAX_RENDERED {
            return Err(std::io::ErrorKind::FileTooLarge.into());
        }
        self.0.extend_from_slice(bytes);
        Ok(bytes.len())
    }

    fn flush(&mut self) -> std::io::Result<()> {
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn with(names: &[(&str, &str)]) -> BTreeMap<String, Value> {
        names.iter().map(|(name, value)| ((*name).to_owned(), Value::from(*value))).collect()
    }

    #[test]
    fn errors_have_a_range() {
        let error = render("--port {{ prot }}", &with(&[("port", "1")])).unwrap_err();
        assert_eq!(error.message, "uses an unknown variable `prot`");
        assert_eq!(error.hint, "did you mean `port`?");
        assert_eq!(error.range, Some(10..14));
        let error = render("{{ id | nosuch }}", &with(&[("id", "1")])).unwrap_err();
        assert!(error.message.contains("nosuch"), "{error:?}");
        assert!(error.range.is_some());
        assert!(render("{{ id", &with(&[("id", "1")])).is_err());
        let peers = BTreeMap::from([("peers".to_owned(), Value::from(vec!["10.0.0.2", "10.0.0.3"]))]);
        let error = render("--peers {{ peers }}", &peers).unwrap_err();
        assert_eq!(error.message, "prints a list or a table instead of text");
        assert!(error.hint.contains("peer_addresses") && error.range.is_some(), "{error:?}");
        assert_eq!(render("{{ peers | join(' ') }}", &peers).unwrap(), "10.0.0.2 10.0.0.3");
        assert_eq!(render("{{ peers | tojson }}", &peers).unwrap(), r#"["10.0.0.2", "10.0.0.3"]"#);
    }

    #[test]
    fn a_variable_is_found_wherever_it_stands() {
        for (template, text) in [
            ("{{ id[1:] }}", "12"),
            ("[a:b] {{ id[:-1] }}", "[a:b] n1"),
            ("{{ (id | upper)[ : : -1 ][1:2] }}", "1"),
            ("{{ {'a': id}['a'][:] }}", "n12"),
        ] {
            assert_eq!(variables(template).unwrap(), ["id"], "{template}");
            assert_eq!(render(template, &with(&[("id", "n12")])).unwrap(), text);
        }
        assert_eq!(render("{% set id = id | upper %}{{ id }}", &with(&[("id", "n1")])).unwrap(), "N1");
        assert_eq!(render("{{ di[1:] }}", &with(&[])).unwrap_err().message, "uses an unknown variable `di`");
    }

    #[test]
    fn templates_are_bounded() {
        for greedy in [
            "{% for i in range(90000) %}{% for j in range(90000) %}x{% endfor %}{% endfor %}",
            "{{ 'x' * 90000 }}",
            "{{ '%099999999999d' | format(1) }}",
        ] {
            assert!(render(greedy, &BTreeMap::new()).is_err(), "{greedy}");
        }
        assert_eq!(render("{% for i in range(3) %}{{ i }}{% endfor %}", &BTreeMap::new()).unwrap(), "012");
    }
}
