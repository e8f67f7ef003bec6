//! The schemas that `harness schema` prints and `harness init` attaches, against the files that they are for.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use serde_json::{Value as Json, json};

#[path = "../common/validator.rs"]
mod validator;
use validator::Validator;

fn harness(words: &[&str], folder: &Path) -> Vec<u8> {
    let output =
        Command::new(env!("CARGO_BIN_EXE_harness")).args(words).current_dir(folder).output().unwrap();
    assert!(output.status.success(), "{output:?}");
    output.stdout
}

fn of(kind: &str) -> Validator {
    Validator::new(serde_json::from_slice(&harness(&["schema", kind], Path::new("."))).unwrap())
}

fn files(path: PathBuf) -> Vec<PathBuf> {
    fs::read_dir(&path)
        .map_or_else(|_| vec![path.clone()], |all| all.flat_map(|it| files(it.unwrap().path())).collect())
}

#[test]
fn the_built_in_parts_and_protocols_fit_theirs() {
    for (kind, folder, wrong) in
        [("part", "parts/", json!({"lod": {}})), ("protocol", "protocols/", json!({"read": {"pth": "/"}}))]
    {
        let (schema, all) = (
            of(kind),
            Vec::from_iter(config::built_in::FILES.iter().filter(|(name, _)| name.starts_with(folder))),
        );
        assert!(all.len() > 10 && !schema.is_valid(&wrong));
        for (name, text) in all {
            assert_eq!(schema.error(&toml::from_str(text).unwrap()), None, "{name}");
        }
    }
}

#[test]
fn stored_results_and_histories_fit_theirs() {
    let (results, history, mut count) = (of("results"), of("history"), 0);
    for path in files(Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/stored")) {
        let (schema, most) = match path.file_name().unwrap().to_str().unwrap() {
            "results.json" => (&results, 1),
            "history.jsonl" => (&history, 100),
            _ => continue,
        };
        for document in
            serde_json::Deserializer::from_slice(&fs::read(&path).unwrap()).into_iter::<Json>().take(most)
        {
            assert_eq!(schema.error(&document.unwrap()), None, "{}", path.display());
        }
        count += 1;
    }
    assert!(count > 20 && !results.is_valid(&json!({})) && !history.is_valid(&json!({"type": "done"})));
}

#[test]
fn each_file_of_init_names_a_schema_that_it_fits() {
    let folder = tempfile::tempdir().unwrap();
    for words in [
        &["init", "lab2", "own", "--with-rubric"][..],
        &["init", "own", "handout"],
        &["init", "storage", "flat"],
    ] {
        harness(words, folder.path());
    }
    let (all, mut schemas) = (files(folder.path().to_owned()), std::collections::BTreeMap::new());
    for path in all.iter().filter(|path| path.extension().is_some_and(|it| it == "toml")) {
        let text = fs::read_to_string(path).unwrap();
        let named = path
            .with_file_name(text.lines().next().unwrap().strip_prefix("#:schema ").unwrap())
            .canonicalize()
            .unwrap();
        let schema = schemas.entry(named).or_insert_with_key(|named| {
            Validator::new(serde_json::from_slice(&fs::read(named).unwrap()).unwrap())
        });
        assert_eq!(schema.error(&toml::from_str(&text).unwrap()), None, "{}", path.display());
    }
    assert_eq!(schemas.len(), 6);
}
