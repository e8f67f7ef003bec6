//! Messages as JSON.
//!
//! This is not ProtoJSON, in which a template would depend on the type of each field: it refuses the number 17 for a
//! string, and takes the key `k1` in a field of bytes for base64. Here a value is converted to the type of its field, and
//! bytes are text.

use base64::prelude::{BASE64_STANDARD, Engine as _};
use prost::Message as _;
use prost_reflect::{DynamicMessage, FieldDescriptor, Kind, MessageDescriptor, ReflectMessage as _, Value};
use serde_json::Value as Json;

use crate::client::template::suggest;

/// The member of a failed call's answer that has the name of its status. No field can have a name with a hyphen.
pub const STATUS: &str = "grpc-status";
/// The member that has its message.
pub const MESSAGE: &str = "grpc-message";
/// The member that has its other headers and trailers.
pub(super) const METADATA: &str = "grpc-metadata";
/// Marks bytes that are no text.
const BINARY: &str = "base64:";

/// The message of type `kind` that the JSON `text` describes. The error says what does not fit.
pub(in crate::client) fn encode(kind: &MessageDescriptor, text: &[u8]) -> Result<Vec<u8>, String> {
    let json = serde_json::from_slice(text).map_err(|error| format!("the body is not JSON: {error}"))?;
    Ok(message(kind, &json)?.encode_to_vec())
}

/// The JSON of a message of type `kind`.
pub(in crate::client) fn decode(kind: &MessageDescriptor, bytes: &[u8]) -> Result<Json, String> {
    match DynamicMessage::decode(kind.clone(), bytes) {
        Ok(message) => Ok(members(&message)),
        Err(error) => Err(format!("the answer is no {}: {error}", kind.name())),
    }
}

pub(super) fn no_such_field(kind: &MessageDescriptor, name: &str) -> String {
    let fields: Vec<FieldDescriptor> = kind.fields().collect();
    let names: Vec<&str> = fields.iter().map(FieldDescriptor::name).collect();
    let hint = if names.is_empty() { ", nor any other".to_owned() } else { suggest(name, &names) };
    format!("{} has no field `{name}`{hint}", kind.name())
}

fn message(kind: &MessageDescriptor, json: &Json) -> Result<DynamicMessage, String> {
    let members =
        json.as_object().ok_or_else(|| format!("expected an object for {}, not {json}", kind.name()))?;
    let mut message = DynamicMessage::new(kind.clone());
    for (name, json) in members {
        let field = kind.get_field_by_name(name).or_else(|| kind.get_field_by_json_name(name));
        let field = field.ok_or_else(|| no_such_field(kind, name))?;
        // A session's token is empty until it has one.
        if json.is_null() || json == "" && !matches!(field.kind(), Kind::String | Kind::Bytes) {
            continue;
        }
        let rival =
            field.containing_oneof().and_then(|oneof| oneof.fields().find(|it| message.has_field(it)));
        if let Some(rival) = rival {
            return Err(format!("{} takes only one of `{}` and `{name}`", kind.name(), rival.name()));
        }
        message.try_set_field(&field, whole(&field, json)?).map_err(|error| error.to_string())?;
    }
    Ok(message)
}

/// The value of a field, which may be a map or a list.
fn whole(field: &FieldDescriptor, json: &Json) -> Result<Value, String> {
    let wrong = |expected| format!("expected {expected} for `{}`, not {json}", field.name());
    match field.kind() {
        Kind::Message(entry) if field.is_map() => {
            let pair = |(key, json): (&String, &Json)| {
                let key = single(&entry.map_entry_key_field(), &key.as_str().into())?.into_map_key();
                Ok((key.ok_or_else(|| wrong("other keys"))?, single(&entry.map_entry_value_field(), json)?))
            };
            let members = json.as_object().ok_or_else(|| wrong("an object"))?;
            members.iter().map(pair).collect::<Result<_, _>>().map(Value::Map)
        }
        _ if field.is_list() => {
            let items = json.as_array().ok_or_else(|| wrong("a list"))?;
            items.iter().map(|item| single(field, item)).collect::<Result<_, _>>().map(Value::List)
        }
        _ => single(field, json),
    }
}

fn single(field: &FieldDescriptor, json: &Json) -> Result<Value, String> {
    let text = plain(json);
    // A rounded integer would be read back as a value that nobody wrote.
    let is_exact = |float: f64| text.parse::<i128>().ok().is_none_or(|integer| float as i128 == integer);
    let value = match field.kind() {
        Kind::Message(kind) => Some(Value::Message(message(&kind, json)?)),
        Kind::String => Some(Value::String(text)),
        Kind::Bytes => match text.strip_prefix(BINARY) {
            Some(encoded) => BASE64_STANDARD.decode(encoded).ok().map(|bytes| Value::Bytes(bytes.into())),
            None => Some(Value::Bytes(text.into())),
        },
        Kind::Bool => text.parse().ok().map(Value::Bool),
        Kind::Int32 | Kind::Sint32 | Kind::Sfixed32 => text.parse().ok().map(Value::I32),
        Kind::Int64 | Kind::Sint64 | Kind::Sfixed64 => text.parse().ok().map(Value::I64),
        Kind::Uint32 | Kind::Fixed32 => text.parse().ok().map(Value::U32),
        Kind::Uint64 | Kind::Fixed64 => text.parse().ok().map(Value::U64),
        Kind::Float => text.parse::<f32>().ok().filter(|float| is_exact((*float).into())).map(Value::F32),
        Kind::Double => text.parse().ok().filter(|float| is_exact(*float)).map(Value::F64),
        Kind::Enum(kind) => {
            let named = kind.get_value_by_name(&text).map(|value| value.number());
            named.or_else(|| text.parse().ok()).map(Value::EnumNumber)
        }
    };
    value.ok_or_else(|| {
        format!("`{}` has the type {:?}, which cannot hold {json}", field.name(), field.kind())
    })
}

fn plain(json: &Json) -> String {
    json.as_str().map_or_else(|| json.to_string(), str::to_owned)
}

/// A field with its default is shown, although it is not sent: `success: false` is what a rule looks for.
/// Such a default is not taken for a hint, token, role, term, version or number of `acks`.
fn members(message: &DynamicMessage) -> Json {
    let kind = message.descriptor();
    let fields = kind.fields().filter(|field| !field.supports_presence() || message.has_field(field));
    fields.map(|field| (field.name().to_owned(), shown(&message.get_field(&field), &field.kind()))).collect()
}

fn shown(value: &Value, kind: &Kind) -> Json {
    match value {
        Value::Bool(truth) => (*truth).into(),
        Value::I32(number) => (*number).into(),
        Value::I64(number) => (*number).into(),
        Value::U32(number) => (*number).into(),
        Value::U64(number) => (*number).into(),
        Value::F32(number) => (*number).into(),
        Value::F64(number) => (*number).into(),
        Value::String(text) => text.as_str().into(),
        Value::Bytes(bytes) => match std::str::from_utf8(bytes) {
            Ok(text) if !text.starts_with(BINARY) => text.into(),
            _ => format!("{BINARY}{}", BASE64_STANDARD.encode(bytes)).into(),
        },
        Value::EnumNumber(number) => {
            let known = kind.as_enum().and_then(|kind| kind.get_value(*number));
            known.map_or_else(|| (*number).into(), |known| known.name().into())
        }
        Value::Message(message) => members(message),
        Value::List(items) => items.iter().map(|item| shown(item, kind)).collect(),
        Value::Map(map) => {
            let kind = kind.as_message().map_or(Kind::String, |entry| entry.map_entry_value_field().kind());
            let mut pairs: Vec<_> = map.iter().collect();
            pairs.sort_unstable_by_key(|(key, _)| *key);
            pairs
                .into_iter()
                .map(|(key, value)| (plain(&shown(&key.clone().into(), &kind)), shown(value, &kind)))
                .collect()
        }
    }
}
