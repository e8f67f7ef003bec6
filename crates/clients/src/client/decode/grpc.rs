//! Decoding what a protocol file says about gRPC, and holding it against the schema.

use std::path::{Path, PathBuf};

use super::values::{checked, fail, sample};
use crate::client::answer::place::Place;
use crate::client::grpc::proto::INLINE;
use crate::client::grpc::{Schema, json};
use crate::client::protocol::Operation;
use config::{Field, Section, Val};
use loads::Shape;

/// The schema that the file in `folder` gives. `None`: it has a mistake, or the nodes are to be asked.
pub(super) fn schema(top: &Section<'_>, folder: &Path) -> Option<Schema> {
    let paths = |key| -> Option<Vec<PathBuf>> {
        let fields = match top.field(key) {
            Some(field) if matches!(field.node.val, Val::List(_)) => field.items("paths")?,
            field => Vec::from_iter(field),
        };
        fields.iter().map(|field| Some(folder.join(field.text()?))).collect()
    };
    let (files, mut folders) = (paths("proto")?, paths("import-paths")?);
    let text = match top.field(INLINE) {
        Some(field) => Some(field.text()?),
        None => None,
    };
    folders.extend(text.map(|_| folder.to_owned()));
    checked(&top.field("proto").or(top.field(INLINE))?, Schema::compile(&files, text, &folders))
}

pub(super) fn method<'a>(field: &Field<'a>) -> Option<&'a str> {
    let text = field.text()?.trim_start_matches('/');
    let is_name =
        |name: &str| !name.is_empty() && name.chars().all(|c| c.is_ascii_alphanumeric() || "_.".contains(c));
    match text.split_once('/') {
        Some((service, method)) if is_name(service) && is_name(method) => Some(text),
        _ => fail(field, format!("`{text}` is not a gRPC method: expected one such as \"kv.Store/Put\"")),
    }
}

/// Finds the method of an operation without other mistakes, and reports the fields that its messages lack.
pub(super) fn bind(table: &Section<'_>, operation: &Operation, schema: Option<&Schema>) -> Option<()> {
    let input = operation.spec.map_or(Shape::Nothing, |op| op.input);
    // What these inputs look like is known only during the load.
    let has_sample = !matches!(input, Shape::Any | Shape::Steps | Shape::Offsets | Shape::Keys);
    let body = table
        .field("body")
        .zip(operation.body.as_ref().map(|body| sample(body, input)))
        .filter(|_| has_sample);
    if let Some((field, body)) = &body
        && serde_json::from_slice::<serde_json::Map<_, _>>(body).is_err()
    {
        return fail(field, "the body of a gRPC call is a JSON object, such as '{\"key\": {{ key }}}'");
    }
    let method = checked(&table.field("method")?, schema?.method(&operation.method))?;
    if let Some((field, body)) = &body {
        checked(field, json::encode(&method.input, body));
    }
    for places in operation.answer_format.outer_places() {
        let mistake =
            |place: &Place| place.pointers().iter().find_map(|it| method.may_answer(it.names()).err());
        // Of several places, one is enough.
        let mistakes: Option<Vec<String>> = places.iter().map(mistake).collect();
        if let Some(mistake) = mistakes.unwrap_or_default().first() {
            table.fail(
                format!("`[{}]` names a place that no answer has: {mistake}", operation.name),
                "",
                None,
            );
        }
    }
    operation.rpc.set(method).ok()
}
