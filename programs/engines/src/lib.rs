//! An engine as a node: one request on each line of standard input, one answer on standard output.

use std::fs::File;
use std::io;

use serde_json::{Value, json};

pub type Result<T> = std::result::Result<T, Box<dyn std::error::Error>>;

/// Makes the names in these folders durable, which most engines leave to their caller.
pub fn sync_folders(folders: &[&str]) -> io::Result<()> {
    folders.iter().try_for_each(|folder| File::open(folder)?.sync_all())
}

/// Answers requests until the input ends. When `write` returns `Ok`, the value must survive a power loss.
pub fn serve(
    read: impl Fn(&str) -> Result<Option<Vec<u8>>>,
    write: impl Fn(&str, &[u8]) -> Result<()>,
) -> Result<()> {
    // The first line, `init`, gets no answer.
    for line in io::stdin().lines().skip(1) {
        let request: Value = serde_json::from_str(&line?)?;
        let key = request["key"].as_str().unwrap_or_default();
        let mut answer = match request["f"].as_str() {
            Some("read") => match read(key) {
                Ok(bytes) => json!({ "type": "ok", "value": bytes.as_deref().map(decode) }),
                Err(error) => json!({ "type": "fail", "error": error.to_string() }),
            },
            Some("write") => match write(key, request["value"].to_string().as_bytes()) {
                Ok(()) => json!({ "type": "ok" }),
                Err(error) => json!({ "type": "info", "error": error.to_string() }),
            },
            _ => json!({ "type": "fail", "error": "no such operation" }), // will do for `ready`
        };
        answer["id"] = request["id"].clone();
        println!("{answer}");
    }
    Ok(())
}

/// A damaged value is passed on as text, so that the checks see it.
fn decode(bytes: &[u8]) -> Value {
    serde_json::from_slice(bytes).unwrap_or_else(|_| String::from_utf8_lossy(bytes).into())
}
