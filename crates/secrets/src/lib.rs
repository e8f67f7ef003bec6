//! Keeps credentials out of what the harness stores and prints.
//!
//! The process knows the secrets of its environment, and learns others from the files and flags that it reads. Text passes
//! [`mask`] on its way to a file or a stream. A workload has to run again, so it passes [`conceal`], whose marks [`reveal`] looks up.
//!
//! This crate is internal to the harness, and its items may change in any version.

mod find;

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, BufRead as _, BufReader, BufWriter, Read as _, Seek as _, Write as _};
use std::path::{Path, PathBuf};
use std::sync::{LazyLock, PoisonError, RwLock, RwLockReadGuard};

use aho_corasick::{AhoCorasick, MatchKind};
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, percent_decode_str, utf8_percent_encode};

use find::MARK;
pub use find::{is_credential, is_private, is_setting};

/// A variable of this name and a further one declares its value a secret, under the further name.
pub const VARIABLE: &str = "HARNESS_SECRET_";
/// So many letters of a secret are masked also where a text was cut.
const FRAGMENT: usize = 5;
const IN_URL: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'_').remove(b'.').remove(b'~');
const IN_PATH: &AsciiSet = &IN_URL.remove(b'/');

struct Secret {
    name: String,
    value: String,
    /// Where it can be looked up again. `None`: in the environment.
    file: Option<PathBuf>,
    /// Whether a workload has its mark.
    is_concealed: bool,
}

#[derive(Default)]
struct Known {
    secrets: Vec<Secret>,
    /// Finds each spelling of the distinctive ones, and has the place of its secret.
    finder: Option<(AhoCorasick, Vec<usize>)>,
}

static KNOWN: LazyLock<RwLock<Known>> = LazyLock::new(|| {
    let mut known = Known::default();
    let pairs = std::env::vars_os()
        .filter_map(|(name, value)| Some((name.into_string().ok()?, value.into_string().ok()?)));
    for (name, value) in BTreeMap::from_iter(pairs) {
        match name.strip_prefix(VARIABLE) {
            Some(name) => known.add(name, &value, None),
            None if is_credential(&name, &value) || find::is_random(&value) => known.add(&name, &value, None),
            None => {
                let placed = find::credentials(&value).into_iter().map(|(word, place)| (word, &value[place]));
                // The address of a webhook is its credential.
                let of_url = value.split('/').filter(|part| value.contains("://") && find::is_random(part));
                placed
                    .chain(of_url.map(|part| (&*name, part)))
                    .for_each(|(name, it)| known.add(name, it, None));
            }
        }
    }
    known.index();
    RwLock::new(known)
});

fn known() -> RwLockReadGuard<'static, Known> {
    KNOWN.read().unwrap_or_else(PoisonError::into_inner)
}

fn change<T>(change: impl FnOnce(&mut Known) -> T) -> T {
    let mut known = KNOWN.write().unwrap_or_else(PoisonError::into_inner);
    let (count, done) = (known.secrets.len(), change(&mut known));
    if known.secrets.len() > count {
        known.index();
    }
    done
}

impl Known {
    /// Names are unique within a file. Each file has all its secrets, so that their names do not depend on other files.
    fn add(&mut self, name: &str, value: &str, file: Option<&Path>) {
        let beside = || self.secrets.iter().filter(|secret| secret.file.as_deref() == file);
        let is_known =
            if file.is_some() { beside().any(|it| it.value == value) } else { self.of(value).is_some() };
        if is_known || value.is_empty() {
            return;
        }
        let plain = name.replace(|letter: char| !letter.is_ascii_alphanumeric(), "_").to_ascii_uppercase();
        let mut names = std::iter::once(plain.clone()).chain((2..).map(|number| format!("{plain}_{number}")));
        let name = names.find(|name| beside().all(|secret| secret.name != *name)).unwrap_or_default();
        self.secrets.push(Secret {
            name,
            value: value.to_owned(),
            file: file.map(Path::to_owned),
            is_concealed: false,
        });
    }

    fn of(&self, value: &str) -> Option<usize> {
        self.secrets.iter().position(|secret| secret.value == value)
    }

    fn index(&mut self) {
        let distinctive =
            self.secrets.iter().enumerate().filter(|(_, secret)| find::is_distinctive(&secret.value));
        let spellings = distinctive.flat_map(|(place, Secret { value, .. })| {
            let json = serde_json::Value::from(value.as_str()).to_string();
            let whole = [
                value.clone(),
                json[1..json.len() - 1].to_owned(),
                utf8_percent_encode(value, IN_URL).to_string(),
            ];
            // Logs have the lines of a private key one by one.
            let lines = value.lines().filter(|line| find::is_random(line)).map(str::to_owned);
            whole.into_iter().chain(lines).map(move |spelling| (spelling, place))
        });
        let (spellings, places): (Vec<String>, Vec<usize>) = spellings.unzip();
        let finder = AhoCorasick::builder().match_kind(MatchKind::LeftmostLongest).build(&spellings);
        self.finder = finder.ok().zip(Some(places)).filter(|_| !spellings.is_empty());
    }

    /// Where known secrets are in `text`, each with its place among them.
    fn find(&self, text: &[u8]) -> Vec<(std::ops::Range<usize>, usize)> {
        let Some((finder, places)) = &self.finder else { return Vec::new() };
        finder.find_iter(text).map(|found| (found.range(), places[found.pattern()])).collect()
    }
}

/// `text` with the mark beside each range in its place. The ranges are in order.
fn replaced(
    text: Cow<'_, str>,
    marks: impl IntoIterator<Item = (std::ops::Range<usize>, String)>,
) -> Cow<'_, str> {
    let (mut out, mut from) = (String::new(), 0);
    for (range, mark) in marks {
        out.extend([&text[from..range.start], &mark]);
        from = range.end;
    }
    if from == 0 { text } else { (out + &text[from..]).into() }
}

/// Makes `value` a secret.
pub fn learn(name: &str, value: &str) {
    change(|known| known.add(name, value, None));
}

/// Learns the credentials in a text that is in no file.
pub fn learn_text(text: &str) {
    find::credentials(text).into_iter().for_each(|(name, place)| learn(name, &text[place]));
}

/// Learns the value that another program has read for `name`, if a secret has that name. Escapes may have changed it.
pub fn learn_as_read(name: &str, value: &str) {
    if !is_setting(value) && known().secrets.iter().any(|secret| secret.name.eq_ignore_ascii_case(name)) {
        learn(name, value);
    }
}

/// The lines `NAME=VALUE` of `text` that have a credential. In a file of variables, that is each value that is no setting.
fn assigned(text: &str, is_of_variables: bool) -> impl Iterator<Item = (&str, &str)> {
    text.lines().map(str::trim).filter(|line| !line.starts_with('#')).filter_map(move |line| {
        let (name, value) = line.trim_start_matches("export ").split_once('=')?;
        let (name, value) = (name.trim(), value.split(" #").next()?.trim().trim_matches(['"', '\'']));
        let is_name = name.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"_.-".contains(&byte));
        (is_name && is_credential(name, value) || is_of_variables && is_private(name, value))
            .then_some((name, value))
    })
}

/// Learns the credentials in `text`, the content of `file`.
pub fn learn_file(file: &Path, text: &str) {
    let file = std::path::absolute(file).ok();
    let is_of_variables = file.iter().all(|it| {
        it.extension().is_none_or(|end| !["toml", "json", "yml", "yaml"].iter().any(|it| end == *it))
    });
    let variables = assigned(text, is_of_variables);
    let found = find::credentials(text).into_iter().map(|(name, place)| (name, &text[place]));
    let all: Vec<(&str, &str)> = variables.chain(found).collect();
    if !all.is_empty() {
        change(|known| all.iter().for_each(|(name, value)| known.add(name, value, file.as_deref())));
    }
}

/// Whether secrets were learned from `file`.
pub fn are_in(file: &Path) -> bool {
    known().secrets.iter().any(|secret| secret.file.as_deref() == Some(file))
}

/// Replaces the known secrets by their names. Texts that differ still do afterwards, so this may be applied to data.
pub fn mask_known(text: &str) -> Cow<'_, str> {
    let known = known();
    let marks = known
        .find(text.as_bytes())
        .into_iter()
        .map(|(range, at)| (range, format!("{MARK}:{}]", known.secrets[at].name)));
    replaced(text.into(), marks)
}

/// Whether [`mask_known`] would change `bytes`.
pub fn has_known(bytes: &[u8]) -> bool {
    known().finder.as_ref().is_some_and(|(finder, _)| finder.is_match(bytes))
}

/// Replaces the known secrets, also a part of one where `text` was cut, and whatever else stands in the place of a credential.
pub fn mask(text: &str) -> Cow<'_, str> {
    let text = mask_fragments(mask_known(text));
    let marks =
        Vec::from_iter(find::credentials(&text).into_iter().map(|(_, place)| (place, format!("{MARK}]"))));
    replaced(text, marks)
}

fn mask_fragments(text: Cow<'_, str>) -> Cow<'_, str> {
    let known = known();
    if known.finder.is_none() {
        return text;
    }
    let (start, end) = (text.find('…').map(|at| at + '…'.len_utf8()), text.trim_end_matches('…').len());
    let values =
        || known.secrets.iter().map(|secret| &secret.value).filter(|value| find::is_distinctive(value));
    let cuts =
        |value: &str| Vec::from_iter((1..value.len().min(200)).filter(|at| value.is_char_boundary(*at)));
    let begun = values()
        .filter(|value| value.get(..FRAGMENT).is_some_and(|first| text.contains(first)))
        .flat_map(|value| {
            cuts(value).into_iter().filter(|at| *at >= FRAGMENT && text[..end].ends_with(&value[..*at]))
        });
    let last = begun.max().map(|length| end - length..end);
    let first = start.and_then(|start| {
        let ended = values().flat_map(|value| cuts(value).into_iter().map(move |at| &value[at..]));
        let length = ended
            .filter(|rest| rest.len() >= FRAGMENT && text[start..].starts_with(rest))
            .map(str::len)
            .max()?;
        Some(start..start + length).filter(|first| last.as_ref().is_none_or(|last| first.end <= last.start))
    });
    replaced(text, first.into_iter().chain(last).map(|range| (range, format!("{MARK}]"))))
}

/// [`mask`] for the value of a variable or a key.
pub fn mask_value<'t>(name: &str, value: &'t str) -> Cow<'t, str> {
    if is_credential(name, value) && !has_known(value.as_bytes()) {
        format!("{MARK}]").into()
    } else {
        mask(value)
    }
}

/// [`mask`] for each text in `json`.
pub fn mask_json(json: &mut serde_json::Value) {
    match json {
        serde_json::Value::String(text) => *text = mask(text).into_owned(),
        serde_json::Value::Array(items) => items.iter_mut().for_each(mask_json),
        serde_json::Value::Object(members) => members.values_mut().for_each(mask_json),
        _ => {}
    }
}

/// Replaces `path` by the masked text of `log`, which another process has written there. A log without a secret stays, so a
/// daemon that holds it open can go on writing.
pub fn mask_file(mut log: &File, path: &Path) -> io::Result<()> {
    const LONGEST_LINE: u64 = 1 << 20;
    log.rewind()?;
    let (mut from, mut line, masked) = (BufReader::new(log), Vec::new(), path.with_extension("masked"));
    let mut to = BufWriter::new(File::create_new(&masked)?);
    let mut has_changed = false;
    while (&mut from).take(LONGEST_LINE).read_until(b'\n', &mut line)? > 0 {
        let text = String::from_utf8_lossy(&line);
        let shown = mask(&text);
        has_changed |= shown != text;
        to.write_all(shown.as_bytes())?;
        line.clear();
    }
    to.flush()?;
    if has_changed { std::fs::rename(masked, path) } else { std::fs::remove_file(masked) }
}

/// The value of the key `name` of a workload, with marks that [`reveal`] can look up.
pub fn conceal(name: &str, value: &str) -> String {
    learn_value(name, value);
    let places = Vec::from_iter(find::credentials(value).into_iter().map(|(_, place)| place));
    let whole = (is_credential(name, value)
        || known().secrets.iter().any(|it| it.name.eq_ignore_ascii_case(name) && it.value == value))
    .then_some(0..value.len());
    change(|known| {
        let placed = whole
            .into_iter()
            .chain(places)
            .filter_map(|place| Some((place.clone(), known.of(&value[place])?)));
        // Another spelling would come back as the value itself.
        let found = known
            .find(value.as_bytes())
            .into_iter()
            .filter_map(|(place, _)| Some((place.clone(), known.of(&value[place])?)));
        let mut all: Vec<_> = placed.chain(found).collect();
        all.sort_by_key(|(place, _)| (place.start, std::cmp::Reverse(place.end)));
        all.dedup_by(|(later, _), (earlier, _)| later.start < earlier.end);
        let marks = all.into_iter().map(|(place, at)| {
            // A file is still there when the environment is another one.
            let at = known
                .secrets
                .iter()
                .position(|it| it.value == known.secrets[at].value && it.file.is_some())
                .unwrap_or(at);
            let Secret { name, file, is_concealed, .. } = &mut known.secrets[at];
            *is_concealed = true;
            let file =
                file.iter().map(|file| format!("@{}", utf8_percent_encode(&file.to_string_lossy(), IN_PATH)));
            (place, format!("{MARK}:{name}{}]", String::from_iter(file)))
        });
        replaced(value.into(), marks).into_owned()
    })
}

/// Learns what is a credential of the value of the key `name`.
pub fn learn_value(name: &str, value: &str) {
    if name.ends_with(".env") {
        assigned(value, true).for_each(|(name, value)| learn(name, value));
    }
    if is_credential(name, value) { learn(name, value) } else { learn_text(value) }
}

/// Replaces the marks in `text` by their values.
///
/// # Errors
/// The name of one that is neither in its file nor in the environment.
pub fn reveal(text: &str) -> Result<Cow<'_, str>, String> {
    let mark = |(start, opening): (usize, &str)| {
        let inner = text[start + opening.len()..].split_once(']')?.0;
        let (name, file) = inner.split_once('@').map_or((inner, None), |(name, file)| (name, Some(file)));
        let file = file.map(|file| PathBuf::from(&*percent_decode_str(file).decode_utf8_lossy()));
        let value = look_up(name, file.as_deref()).ok_or_else(|| name.to_owned());
        name.bytes()
            .all(|byte| byte.is_ascii_alphanumeric() || byte == b'_')
            .then(|| Ok((start..start + opening.len() + inner.len() + 1, value?)))
    };
    let marks: Result<Vec<_>, String> = text.match_indices(&format!("{MARK}:")).filter_map(mark).collect();
    Ok(replaced(text.into(), marks?))
}

fn look_up(name: &str, file: Option<&Path>) -> Option<String> {
    let find = |file: Option<&Path>| {
        let known = known();
        known
            .secrets
            .iter()
            .find(|it| it.name == name && it.file.as_deref() == file)
            .map(|it| it.value.clone())
    };
    if let Some(file) = file.filter(|file| file.is_file() && !are_in(file)) {
        learn_file(file, &std::fs::read_to_string(file).unwrap_or_default());
    }
    find(file).or_else(|| find(None)).or_else(|| std::env::var(name).ok().inspect(|value| learn(name, value)))
}

/// The variables with which another harness can look up the marks of this one.
pub fn for_child() -> Vec<(String, String)> {
    let known = known();
    let needed = known.secrets.iter().filter(|secret| secret.is_concealed && secret.file.is_none());
    needed.map(|secret| (format!("{VARIABLE}{}", secret.name), secret.value.clone())).collect()
}

#[cfg(test)]
mod tests;
