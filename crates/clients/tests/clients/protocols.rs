//! Protocol files: valid content and error messages.

use std::path::Path;

use clients::client::Protocol;

const GOOD: &str = r#"
[read]
path  = "/get/{{ key }}"
value = "/value"

[write]
path = "/put/{{ key }}"
body = '{"value": {{ value }}}'
"#;

fn parse(text: &str) -> Result<Protocol, String> {
    Protocol::parse(text, Path::new("my.toml"), "my").map_err(|problems| problems.lines())
}

#[test]
fn the_built_in_one_is_complete() {
    let protocol = Protocol::load("lab2", Path::new(".")).unwrap();
    assert_eq!(protocol.name(), "lab2");
    assert_eq!(protocol.operations().collect::<Vec<_>>(), ["read", "write"]);
    assert!(protocol.has_snapshot());
    assert!(protocol.mutates("write") && !protocol.mutates("read") && !protocol.mutates("snapshot"));
}

#[test]
fn a_short_file_suffices() {
    let protocol = parse(GOOD).unwrap();
    assert_eq!((protocol.name(), protocol.has_snapshot(), protocol.has("ready")), ("my", false, true));
}

#[test]
fn files_are_found_from_the_workloads_folder() {
    let folder = tempfile::tempdir().unwrap();
    std::fs::write(folder.path().join("mine.toml"), GOOD).unwrap();
    assert_eq!(Protocol::load("mine.toml", folder.path()).unwrap().name(), "mine");
    assert_eq!(Protocol::load("./mine.toml", folder.path()).unwrap().name(), "mine");
    let missing = Protocol::load("other.toml", folder.path()).unwrap_err().lines();
    assert!(missing.contains("other.toml: there is no such file"), "{missing}");
    assert_eq!(
        Protocol::load("lab", folder.path()).unwrap_err().lines(),
        "lab: there is no built-in protocol `lab`; did you mean `lab2`? (a file's path has a `/` or ends in `.toml`)"
    );
}

#[test]
fn the_examples_in_the_documentation_are_understood() {
    let page = std::fs::read_to_string(format!("{}/docs/reference/protocols.md", crate::ROOT)).unwrap();
    let examples: Vec<&str> =
        page.split("```toml\n").skip(1).filter_map(|rest| rest.split("```").next()).collect();
    assert!(!examples.is_empty());
    for example in examples {
        parse(example).unwrap();
    }
}

#[test]
fn mistakes_are_told_all_at_once() {
    let text = "valeu = 'text'\nkeep-alive = 3\n[read]\npath = '/{{ kye }}'\nvalue = '/v'\n[[read.answer]]\nstatus = 404\noutcome = 'mis'\n\
                [write]\npath = '/{{ key }}'\nbdy = '1'\nmehtod = 'PUT'\n";
    let error = parse(text).unwrap_err();
    let told: Vec<&str> = error.lines().map(|line| line.split(';').next().unwrap()).collect();
    assert_eq!(
        told,
        [
            "my.toml:1:1: unknown key `valeu` at the top level",
            "my.toml:2:14: `keep-alive` is an integer",
            "my.toml:4:8: there is no `kye` in a template",
            "my.toml:8:11: `read.answer.outcome` is \"mis\"",
            "my.toml:11:1: unknown key `bdy` in [write]",
            "my.toml:12:1: unknown key `mehtod` in [write]",
        ]
    );
}

#[test]
fn mistakes_are_told_with_their_place_and_the_nearest_word() {
    let cases = [
        ("[raed]\npath = '/'\n", "my.toml:1:2: unknown key `raed` at the top level; did you mean `read`?"),
        ("nmae = 'x'\n", "my.toml:1:1: unknown key `nmae` at the top level; did you mean `name`?"),
        ("name = 'x'\n", "my.toml:1:1: the file defines neither `[read]` nor `[write]`"),
        ("value = 'numbre'\n", "my.toml:1:9: `value` is \"numbre\"; did you mean `number`?"),
        (
            "transport = 'carrier pigeon'\n",
            "my.toml:1:13: `transport` is \"carrier pigeon\"; expected http, grpc, line or stdio",
        ),
        ("keep-alive = 'no'\n", "my.toml:1:14: `keep-alive` is a string; expected true or false"),
        ("read = 3\n", "my.toml:1:8: `read` is an integer; expected a table"),
        (
            "transport = 'line'\nline-end = false\n[subscribe]\nline = 'SUB {{ key }}'\n",
            "my.toml:3:1: nobody can tell where a message ends: with `line-end = false` there is no `[subscribe]`",
        ),
        (
            "[read]\nvalue = '/value'\n",
            "my.toml:1:1: [read] has no `path`; expected one, such as path = \"/read\"",
        ),
        ("[read]\npath = '/{{ key }}'\n", "my.toml:1:1: `[read]` needs `value`: where in the answer it is"),
        (
            "[history]\npath = '/messages'\nentries = '/messages'\n",
            "my.toml:1:1: `[history]` needs `value`: where in the answer it is; `value = \"\"` if an entry is nothing else",
        ),
        (
            "transport = 'line'\n[read]\nline = \"GET {{ key }}\\n\"\n",
            "my.toml:3:8: the line end is added to a request",
        ),
        (
            "[read]\npath = 'get?key={{ key }}'\n",
            "my.toml:2:8: a path starts with `/`, for instance \"/get?key={{ key }}\"",
        ),
        (
            "[read]\nvalue = '/v'\npath = '/{{ kye }}'\n",
            "my.toml:3:8: there is no `kye` in a template; did you mean `key`?",
        ),
        (
            "[read]\nvalue = '/v'\npath = '/get'\n",
            "my.toml:1:1: nothing in `[read]` contains `{{ key }}`: every key would be the same; where the answer has all keys, `entries` \
             says where",
        ),
        (
            "[write]\npath = '/{{ key }}'\n",
            "my.toml:1:1: nothing in `[write]` contains `{{ value }}`: nothing would be written",
        ),
        (
            "[read]\npath = '/{{ key }}'\nvalue = 'value'\n",
            "my.toml:3:9: `value` is not a place in an answer: expected a JSON pointer (\"/value\"), or a regular expression (\"re:…\")",
        ),
        (
            "[read]\npath = '/{{ key }}'\nvalue = 're:('\n",
            "my.toml:3:9: not a regular expression: unclosed group",
        ),
        (
            "[read]\nmethod = 'Get'\n",
            "my.toml:2:10: `Get` is not an HTTP method: expected GET, POST, PUT, DELETE …",
        ),
        (
            "[read]\npath = '/{{ key }}'\nheaders = { Host = 'x' }\n",
            "my.toml:3:13: `Host` is set by the client itself",
        ),
        (
            "[read]\npath = '/{{ key }}'\nvalue = '/v'\n[[read.answer]]\nstatus = 700\noutcome = 'ok'\n",
            "my.toml:5:10: expected a status such as 404, a class such as \"2xx\", or a list of them",
        ),
        (
            "[read]\npath = '/{{ key }}'\nvalue = '/v'\n[[read.answer]]\nstatus = 404\noutcome = 'mis'\n",
            "my.toml:6:11: `read.answer.outcome` is \"mis\"; did you mean `miss`?",
        ),
        (
            "[read]\npath = '/{{ key }}'\nvalue = '/v'\n[[read.answer]]\nstatus = 404\n",
            "my.toml:4:1: [[read.answer]] has no `outcome`; expected one, such as outcome = \"fail\"",
        ),
        (
            "[read]\npath = '/{{ key }}'\nvalue = '/v'\n[[read.answer]]\nequals = 1\noutcome = 'miss'\n",
            "my.toml:5:10: `equals` needs `at`, a place in the answer",
        ),
        (
            "[read]\npath = '/{{ key }}'\nvalue = '/v'\n[[read.answer]]\nat = '/x'\nequals = 1\nnull = true\noutcome = 'miss'\n",
            "my.toml:7:8: `null` is a second condition; a rule has one of equals, matches, exists, null",
        ),
        (
            "[write]\npath = '/{{ key }}/{{ value }}'\n[[write.answer]]\noutcome = 'miss'\n",
            "my.toml:4:11: only a read can miss",
        ),
        (
            "[delete]\npath = '/x'\n",
            "my.toml:1:1: nothing in `[delete]` contains `{{ key }}`: every key would be the same",
        ),
        (
            "[delete]\npath = '/{{ key }}'\nvalue = '/v'\n",
            "my.toml:3:1: unknown key `value` in [delete]; the keys in [delete] are method, path, headers, body, answer, ts, origin, \
             error, achieved, acks, role, term, leader, token and hint",
        ),
        (
            "[status]\npath = '/'\nterm = '/t'\n",
            "my.toml:1:1: `[status]` needs `role`: where in the answer it is",
        ),
        (
            "[status]\npath = '/'\nrole = 'role'\n",
            "my.toml:3:8: `role` is not a place in an answer: expected a JSON pointer (\"/role\"), or a regular expression (\"re:…\")",
        ),
        (
            "[status]\npath = '/'\nrole = '/r'\n",
            "my.toml:1:1: the file defines neither `[read]` nor `[write]`",
        ),
        ("leader-word = 3\n", "my.toml:1:15: `leader-word` is an integer; expected a string"),
        (
            "[ready]\npath = '/'\ntoken = '/t'\n",
            "my.toml:3:1: unknown key `token` in [ready]; the keys in [ready] are method, path, headers, body, answer and error",
        ),
        (
            "[strong-raed]\npath = '/{{ key }}'\n",
            "my.toml:1:2: unknown key `strong-raed` at the top level; did you mean `strong-read`?",
        ),
        (
            "[read]\nvalue = '/v'\npath = '/{{ key }}?t={{ tokn }}'\n",
            "my.toml:3:8: there is no `tokn` in a template; did you mean `token`?",
        ),
        (
            "prompt = '> '\n[read]\npath = '/{{ key }}'\nvalue = '/v'\n",
            "my.toml:1:10: `prompt` is not for the transport http; expected the transport line or stdio",
        ),
        (
            "transport = 'stdio'\n[broadcast]\nline = '{{ value }}'\n",
            "my.toml:1:1: the file needs `deliver`: what a node prints when it delivers a message",
        ),
        (
            "transport = 'line'\n[history]\nline = 'LOG'\n",
            "my.toml:2:1: `[history]` needs `entry`: what a line that shows an entry looks like; if the answer is JSON, `entries` says where the list is",
        ),
        ("[read\n", "my.toml:1:6: this is not TOML; unclosed table, expected `]`"),
    ];
    for (text, expected) in cases {
        assert_eq!(parse(text).unwrap_err(), expected, "in\n{text}");
    }
}
