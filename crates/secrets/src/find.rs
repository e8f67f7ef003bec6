//! Tells credentials by their names, and by their places in a text.

use std::ops::Range;
use std::sync::LazyLock;

use aho_corasick::AhoCorasick;
use regex::Regex;

/// What each mark begins with: `[secret]`, `[secret:NAME]` or `[secret:NAME@FILE]`. It needs no escape in JSON, TOML or HTML.
pub const MARK: &str = "[secret";
/// What follows these names is a credential, however plain it looks.
const CERTAIN: &str =
    r"pass(?:word|wd|phrase|code)|secret|authorization|requirepass|masterauth|(?:\b|_)(?:pass|pwd?)";
/// These are also the names of harmless things, such as fencing tokens, so the value has to look like a credential too.
const POSSIBLE: &str = r"token|cookie|auth|credentials?|(?:api|access|secret|private|[a-z0-9][_.-])key";

// The patterns in this file are fixed, so they compile.
static CERTAIN_NAME: LazyLock<Regex> =
    LazyLock::new(|| Regex::new(&format!("(?i-u)(?:{CERTAIN})$")).unwrap());
// As above.
static POSSIBLE_NAME: LazyLock<Regex> =
    LazyLock::new(|| Regex::new(&format!("(?i-u){CERTAIN}|{POSSIBLE}|licen[sc]e")).unwrap());

/// Most texts have none of these, and need no pattern to be compiled or run.
static HINTS: LazyLock<AhoCorasick> = LazyLock::new(|| {
    let hints = "pass pw secret auth token cookie credential bearer @ _key -key .key ikey skey tkey ekey";
    // So few words fit any automaton.
    AhoCorasick::builder().ascii_case_insensitive(true).build(hints.split(' ')).unwrap()
});

static PLACES: LazyLock<Regex> = LazyLock::new(|| {
    let value = r#"\\"([^"\\\n]*)|"((?:[^"\\\n]|\\.)*)|'([^'\n]*)|([^ \t\r\n"'\\&,;)}\]]+)"#;
    let name = format!(r"(?i-u:[\w.-]*?(?:{CERTAIN}|{POSSIBLE}))");
    let places = [
        // A mark is no credential, though it reads like one.
        r"\[secret:[^\]\s]*\]".to_owned(),
        format!(r#"(?<name>{name})\\?["']?(?<sign>[ \t]*[=:][ \t]*|[ \t]+)(?:Bearer |Basic )?(?:{value})"#),
        r#"://[^/ \t\r\n:@"']*:([^/ \t\r\n"',]+)@"#.to_owned(),
        r"://([A-Za-z0-9_-]{16,})@".to_owned(),
        r"<(?i-u:password|secret)>([^<\s]+)</".to_owned(),
        r"Bearer ([A-Za-z0-9._~+/=-]{8,})".to_owned(),
    ];
    // As above.
    Regex::new(&places.join("|")).unwrap()
});

/// Passwords in flags that mean something else to other programs, as `-u` and `-p` do to Docker.
static LOGINS: LazyLock<Regex> = LazyLock::new(|| {
    let login = |program: &str, flag: &str, user: &str| {
        let value = format!(r#"'{user}([^'\n]+)|\\?"{user}([^"\\\n]+)|{user}([^\s"'\\]+)"#);
        format!(r"(?-u:\b)(?:{program})(?: [^\n|;]*?)? (?:{flag})(?:{value})")
    };
    let logins = [
        login("curl|etcdctl", "-u ?|--user[ =]", r#"[^\s:"'\[]*:"#),
        login("(?:mysql|mariadb)(?:-?admin|-?dump)?", "-p", ""),
    ];
    // As above.
    Regex::new(&logins.join("|")).unwrap()
});

/// Whether a search for `value` finds nothing else. A word such as `postgres` is masked only where it stands as a credential.
pub fn is_distinctive(value: &str) -> bool {
    let is_word = value.bytes().all(|byte| byte.is_ascii_lowercase());
    let has_letter = value.chars().any(char::is_alphabetic);
    has_letter && (value.len() >= 12 || value.len() >= 6 && !is_word)
}

static ADDRESSES_OR_VERSION: LazyLock<Regex> = LazyLock::new(|| {
    // As above.
    Regex::new(r"(?-u)^(?:(?:(?:[a-z]+://)?[a-z0-9.-]+:\d+,?)+|v?\d+(?:\.\d+)+[a-z0-9.-]*)$").unwrap()
});

/// Whether a value is a number, a short word, a path, a list of addresses or a version, such as the `2` of `WRITE_QUORUM`.
pub fn is_setting(value: &str) -> bool {
    value.len() < 8
        || value.starts_with(['/', '.'])
        || !value.chars().any(char::is_alphabetic)
        || value.len() <= 24
            && value.bytes().all(|byte| byte.is_ascii_lowercase() || b"-_., ".contains(&byte))
        || value.contains([':', '.']) && ADDRESSES_OR_VERSION.is_match(value)
}

/// Whether a variable that was kept out of a Compose file may be a secret. Those of Compose itself name containers and files.
pub fn is_private(name: &str, value: &str) -> bool {
    !name.starts_with("COMPOSE_") && !is_setting(value)
}

/// Whether `value`, under this name, is a credential.
pub fn is_credential(name: &str, value: &str) -> bool {
    // A template, a variable of a shell, a path, or what is masked already.
    let stands_for_another = value.starts_with(['{', '$', '%', '*', '[', '<', '/']) || value.contains(MARK);
    let is_switch = ["", "true", "false", "yes", "no", "on", "off", "null", "none", "0", "1"]
        .iter()
        .any(|it| value.eq_ignore_ascii_case(it));
    // Such as the hint for a violation named `stale-token`.
    let is_sentence = value.contains(' ') && value.ends_with('.');
    !stands_for_another
        && !is_switch
        && (HINTS.is_match(name) || name.to_ascii_lowercase().contains("licen"))
        && (CERTAIN_NAME.is_match(name) || POSSIBLE_NAME.is_match(name) && !is_setting(value) && !is_sentence)
}

/// Whether `value` is as random as a key that a program has made, whatever its name.
pub fn is_random(value: &str) -> bool {
    let kinds = [u8::is_ascii_lowercase, u8::is_ascii_uppercase, u8::is_ascii_digit];
    value.len() >= 20
        && !value.starts_with('/')
        && value.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"_+/=-".contains(&byte))
        && kinds.iter().all(|kind| value.bytes().filter(kind).count() >= 2)
}

/// The name and the place of each credential in `text`: in assignments, flags, members, headers, logins and URLs.
pub fn credentials(text: &str) -> Vec<(&str, Range<usize>)> {
    let (mut all, mut from) = (Vec::new(), 0);
    while let Some(found) = HINTS.is_match(&text[from..]).then(|| PLACES.captures_at(text, from)).flatten() {
        let (name, sign) = (found.name("name"), found.name("sign").map_or("=", |it| it.as_str()));
        let Some(value) = found.iter().flatten().last() else { break };
        let (word, mut place) = (name.map_or("password", |it| it.as_str()), value.range());
        // After a space it is a word of a sentence, but for flags, settings of Redis, and SQL.
        let is_quoted =
            text[..place.start].ends_with(['\'', '"']) && !text[..place.start - 1].ends_with(['\'', '"']);
        let is_given = !sign.trim().is_empty()
            || word.starts_with('-')
            || is_quoted
            || ["requirepass", "masterauth"].contains(&word);
        let is_verb = word == "pass" && sign == ": " && !is_quoted && !is_distinctive(value.as_str());
        let is_login = word == "AUTH" && sign.trim().is_empty();
        if is_login {
            place.end = text[place.start..].find(['"', '\n']).map_or(text.len(), |end| place.start + end);
        }
        let is_found = is_login && !text[place.clone()].starts_with(MARK)
            || is_given && !is_verb && is_credential(word, value.as_str());
        from = if is_found { place.end } else { name.map_or(place.end, |it| it.end()) };
        all.extend(is_found.then_some((word.trim_start_matches('-'), place)));
    }
    if ["curl ", "etcdctl ", "mysql", "mariadb"].iter().any(|program| text.contains(program)) {
        let values = LOGINS.captures_iter(text).filter_map(|found| found.iter().flatten().last());
        all.extend(
            values.filter(|it| is_credential("password", it.as_str())).map(|it| ("password", it.range())),
        );
        all.sort_by_key(|(_, place)| place.start);
        all.dedup_by(|(_, later), (_, earlier)| later.start < earlier.end);
    }
    all
}
