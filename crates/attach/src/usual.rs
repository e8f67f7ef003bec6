//! Common paths, bodies and commands that `harness try` probes.

/// Common paths.
pub(super) const ROOTS: [&str; 41] = [
    "/key",
    "/keys",
    "/kv",
    "/kvs",
    "/kv-store",
    "/key-value-store",
    "/store",
    "/data",
    "/value",
    "/values",
    "/put",
    "/set",
    "/write",
    "/get",
    "/read",
    "/item",
    "/items",
    "/entry",
    "/entries",
    "/db",
    "/cache",
    "/storage",
    "/records",
    "/objects",
    "",
    "/update",
    "/save",
    "/insert",
    "/kv/set",
    "/kv/put",
    "/kv/get",
    "/kv/read",
    "/api/kv",
    "/api/key",
    "/api/keys",
    "/api/data",
    "/api/store",
    "/v1/kv",
    "/v1/keys",
    "/api/v1/kv",
    "/api/v1/keys",
];
/// Bodies of writes with the key in the path.
pub(super) const VALUES: [&str; 7] = [
    r#"{"value": {{ value }}}"#,
    "{{ value }}",
    r#"{"val": {{ value }}}"#,
    r#"{"data": {{ value }}}"#,
    r#"{"v": {{ value }}}"#,
    r#"{"value": {{ value }}, "causal-metadata": null}"#,
    "value={{ value }}",
];
/// The causal context of a client that has read nothing yet.
pub(super) const EMPTY_CONTEXT: &str = r#""causal-metadata": null"#;
/// Bodies of writes without the key in the path.
pub(super) const PAIRS: [&str; 8] = [
    r#"{"key": {{ key }}, "value": {{ value }}}"#,
    r#"{"key": {{ key }}, "val": {{ value }}}"#,
    r#"{"key": {{ key }}, "data": {{ value }}}"#,
    r#"{"k": {{ key }}, "v": {{ value }}}"#,
    r#"{"name": {{ key }}, "value": {{ value }}}"#,
    r#"{"id": {{ key }}, "value": {{ value }}}"#,
    r#"{"{{ key | raw }}": {{ value }}}"#,
    "key={{ key }}&value={{ value }}",
];
/// Key and value in the query string.
pub(super) const IN_QUERY: &str = "?key={{ key }}&value={{ value | url }}";
/// Field names for the key, if an error message names the value field.
pub(super) const KEYS: [&str; 4] = ["key", "k", "name", "id"];
/// Commands for a write.
pub(super) const SETS: [&str; 7] = ["SET", "PUT", "WRITE", "STORE", "ADD", "INSERT", "SAVE"];
/// Commands for a read.
pub(super) const GETS: [&str; 5] = ["GET", "READ", "FETCH", "LOAD", "SELECT"];
/// Paths for commands in JSON.
pub(super) const COMMAND_PATHS: [&str; 6] = ["/", "/rpc", "/jsonrpc", "/api", "/command", "/execute"];
