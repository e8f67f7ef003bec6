//! Rewrites the paths in a workload's settings, so that the file means the same in another folder.

use std::path::{Component, Path, PathBuf};

use toml::{Table, Value};

use clients::client::Protocol;
use config::built_in::program_instead_of;
use workload::{OWN_FILE, map_words};

/// Makes the files that commands name absolute, if they are in one of `bases`. Those in a node's own directory stay as they are.
pub fn anchor(settings: &mut Table, bases: &[&Path]) {
    let cluster = settings.get("cluster").cloned().unwrap_or_else(|| Table::new().into());
    let folder = ["cwd", "copy"].into_iter().find_map(|key| cluster.get(key)?.as_str()).map(Path::new);
    let is_own = |name: &str| {
        name.starts_with(OWN_FILE)
            || cluster.get("files").is_some_and(|files| files.get(name.trim_start_matches("./")).is_some())
            || folder.is_some_and(|folder| folder.join(name).exists())
    };
    map_commands(settings, &|name, is_of_client| {
        let is_path = name.contains(['/', '.']) && !matches!(name, "." | "..") && !name.starts_with('/');
        if !is_path || !is_of_client && is_own(name) {
            return None;
        }
        let is_there = |path: &PathBuf| path.exists() || program_instead_of(path).is_some();
        std::path::absolute(bases.iter().map(|base| base.join(name)).find(is_there)?).ok()
    });
}

/// Makes the paths of the project relative to `folder`, so that they hold in a copy of the project. That is the Git repository
/// which has `folder`, or else the current directory.
pub fn relate(settings: &mut Table, folder: &Path) {
    let Ok(folder) = folder.canonicalize() else { return };
    let here =
        std::env::current_dir().ok().filter(|here| folder.starts_with(here) && here.parent().is_some());
    let repository = folder.ancestors().find(|above| above.join(".git").exists());
    let project = repository.or(here.as_deref()).unwrap_or(&folder);
    let related = |name: &str| {
        let path = Path::new(name);
        // The last part stays: a link to an interpreter selects its environment.
        let path = match path.file_name() {
            Some(file) => path.parent()?.canonicalize().ok()?.join(file),
            None => path.canonicalize().ok()?,
        };
        (name.starts_with('/') && path.starts_with(project) && path.exists())
            .then(|| relative(&path, &folder))
    };
    map_commands(settings, &|name, _| related(name));
    for (_, checker) in settings.get_mut("checkers").and_then(Value::as_table_mut).into_iter().flatten() {
        if let Some(dir) = checker.get_mut("dir")
            && let Some(path) = dir.as_str().and_then(related)
        {
            *dir = path.display().to_string().into();
        }
    }
    for (table, key) in [
        ("director", "dir"),
        ("cluster", "copy"),
        ("cluster", "cwd"),
        ("cluster", "build"),
        ("cluster", "image"),
        ("cluster", "shared"),
        ("client", "protocol"),
    ] {
        let values = match settings.get_mut(table).and_then(|table| table.get_mut(key)) {
            Some(Value::Array(values)) => values.iter_mut().collect(),
            other => Vec::from_iter(other),
        };
        for value in values {
            let name = value.as_str().filter(|name| table != "client" || Protocol::is_path(name));
            if let Some(path) = name.and_then(related) {
                *value = path.display().to_string().into();
            }
        }
    }
}

/// `path` as seen from `folder`, beginning with `.` or `..`. Both are absolute.
fn relative(path: &Path, folder: &Path) -> PathBuf {
    let shared = path.components().zip(folder.components()).take_while(|(one, other)| one == other).count();
    let up = folder.components().skip(shared).map(|_| Component::ParentDir);
    let start = (folder.components().count() == shared).then_some(Component::CurDir);
    start.into_iter().chain(up).chain(path.components().skip(shared)).collect()
}

/// Replaces the words of all commands for which `replace` has a path. It is also told whether they may be those of the client program
/// or a checker, which do not run in a node's directory.
pub fn map_commands(settings: &mut Table, replace: &dyn Fn(&str, bool) -> Option<PathBuf>) {
    let text = |table: &str, key: &str| {
        settings.get(table).and_then(|table| table.get(key)).map(Value::to_string).unwrap_or_default()
    };
    // The harness looks for files only in commands.
    let elsewhere = text("cluster", "env") + &text("cluster", "files");
    let of_client = text("client", "command")
        + &text("director", "command")
        + &settings.get("checkers").map(Value::to_string).unwrap_or_default();
    // The files of a node in an image are the image's.
    let has_image = |table: &Value| table.get("image").or(table.get("build")).is_some();
    let is_in_image = settings.get("cluster").is_some_and(|cluster| {
        let mut own = cluster.get("only").and_then(Value::as_table).into_iter().flat_map(Table::values);
        has_image(cluster) || own.any(has_image)
    });
    let map = |value: Option<&mut Value>, is_of_client: bool| {
        if let Some(Value::String(command)) = value.filter(|_| is_of_client || !is_in_image) {
            *command = map_words(command, &|name| replace(name, is_of_client));
        }
    };
    for (table, value) in settings.iter_mut() {
        match (table.as_str(), value) {
            ("cluster" | "client", value) => {
                map(value.get_mut("command"), table == "client");
                let own = value.get_mut("only").and_then(Value::as_table_mut).into_iter().flatten();
                own.for_each(|(_, node)| map(node.get_mut("command"), false));
            }
            ("setup", Value::Array(steps)) => {
                steps.iter_mut().for_each(|step| map(step.get_mut("run"), false))
            }
            ("vars", Value::Table(vars)) => {
                for (name, value) in vars.iter_mut().filter(|(name, _)| !uses(&elsewhere, name)) {
                    map(Some(value), uses(&of_client, name));
                }
            }
            _ => {}
        }
    }
}

/// Whether a template seems to print the variable `name`.
fn uses(template: &str, name: &str) -> bool {
    let expressions = template.split("{{").skip(1).filter_map(|rest| rest.split("}}").next());
    let mut words = expressions.flat_map(|text| text.split(|c: char| !c.is_alphanumeric() && c != '_'));
    words.any(|word| word == name)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_command_in_an_image_names_no_file_of_this_machine() {
        let text = "client.command = 'cat src/lib.rs'\n[cluster]\nonly.A = { build = '.', command = 'cat src/lib.rs' }";
        let mut settings: Table = text.parse().unwrap();
        anchor(&mut settings, &[Path::new(concat!(env!("CARGO_MANIFEST_DIR"), "/../.."))]);
        assert_eq!(settings["cluster"]["only"]["A"]["command"].as_str(), Some("cat src/lib.rs"));
        assert!(settings["client"]["command"].as_str().unwrap().contains("/src/lib.rs"));
    }

    #[test]
    fn the_files_of_a_project_are_found_from_another_folder_of_it() {
        let project = tempfile::tempdir().unwrap();
        let root = project.path().canonicalize().unwrap();
        for folder in [".git", "tests", "my src"] {
            std::fs::create_dir(root.join(folder)).unwrap();
        }
        for file in ["my src/node.py", "client.py", "node.conf", "own.conf", "api.toml"] {
            std::fs::write(root.join(file), "").unwrap();
        }
        let text = format!(
            r#"
            vars = {{ node = "/bin/sh 'my src/node.py'", conf = "node.conf" }}
            setup = [{{ run = "sh client.py --missing=none.txt" }}]
            checkers.mine = {{ command = "python3 client.py", dir = "{0}" }}
            client = {{ command = "python3 client.py", protocol = "{0}/api.toml" }}
            [cluster]
            command = "{{{{ node }}}} --conf=node.conf own.conf {{{{ peers | join(' client.py ') }}}}"
            env = {{ CONF = "{{{{ conf }}}}" }}
            files = {{ "own.conf" = "" }}
            "#,
            root.display()
        );
        let mut settings: Table = text.parse().unwrap();
        anchor(&mut settings, &[&root]);
        assert_eq!(
            settings["client"]["command"].as_str().unwrap(),
            format!("python3 {}/client.py", root.display())
        );
        relate(&mut settings, &root.join("tests"));
        let text = |table: &str, key: &str| settings[table][key].as_str().unwrap();
        assert_eq!(text("vars", "node"), "/bin/sh '../my src/node.py'");
        assert_eq!(text("vars", "conf"), "node.conf");
        assert_eq!(
            text("cluster", "command"),
            "{{ node }} --conf=../node.conf own.conf {{ peers | join(' client.py ') }}"
        );
        assert_eq!(settings["checkers"]["mine"]["dir"].as_str(), Some(".."));
        assert_eq!(text("client", "protocol"), "../api.toml");
        assert_eq!(settings["setup"][0]["run"].as_str().unwrap(), "sh ../client.py --missing=none.txt");
        assert_eq!(relative(&root.join("client.py"), &root), Path::new("./client.py"));
    }
}
