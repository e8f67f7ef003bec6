//! The user as whom a program of an image runs.

use std::path::Path;
use std::sync::LazyLock;

use regex::Regex;

use crate::tool::read_text;
use crate::{Error, Image};

/// How entry scripts go on as another user.
static CHANGES_USER: LazyLock<Regex> = LazyLock::new(|| {
    // The pattern is constant and valid.
    Regex::new(r#"(?:gosu|su-exec|--reuid|--userspec)[ =]+["']?([A-Za-z0-9_-]+)"#).expect("a valid pattern")
});

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct User {
    pub uid: u32,
    pub gid: u32,
    pub home: String,
}

impl Image {
    /// The user that `text` names, as `USER` does: a name or a number, and perhaps a group after a colon. Empty is root.
    ///
    /// # Errors
    /// The image has no such name.
    pub fn user(&self, text: &str) -> Result<User, Error> {
        let (name, group) = text.split_once(':').map_or((text, None), |(name, group)| (name, Some(group)));
        let name = if name.is_empty() || name == "root" { "0" } else { name };
        let row = |file: &str, name: &str| {
            let text = self.text(file);
            let mut rows = text.lines().map(|line| line.split(':').map(str::to_owned).collect::<Vec<_>>());
            rows.find(|row| row.len() > 2 && (row[0] == name || row[2] == name)).unwrap_or_default()
        };
        // The highest number is no id (setuid(2)).
        let number = |text: &str| text.parse().ok().filter(|id| *id != u32::MAX);
        let id = |name: &str, row: &[String], file: &str| {
            let id = number(name).or_else(|| number(row.get(2)?));
            id.ok_or_else(|| Error::new(format!("{file} of the image does not have {name:?}")))
        };
        let entry = row("/etc/passwd", name);
        let gid = match group {
            Some(group) => id(group, &row("/etc/group", group), "/etc/group")?,
            None => entry.get(3).and_then(|gid| number(gid)).unwrap_or(0),
        };
        let home = entry.get(5).filter(|home| !home.is_empty()).map_or("/", String::as_str).to_owned();
        Ok(User { uid: id(name, &entry, "/etc/passwd")?, gid, home })
    }

    /// The user to whom `script`, a file from [`Image::program`], changes if it is started as root. A node has one user
    /// for its whole life, so it starts as that one, which such scripts allow.
    pub fn user_of_script(&self, script: &Path) -> Option<String> {
        let text = read_text(script).ok().filter(|text| text.starts_with("#!"))?;
        let mut named = CHANGES_USER.captures_iter(&text).map(|found| found[1].to_owned());
        named.find(|name| self.user(name).is_ok_and(|user| user.uid != 0))
    }
}
